//! A client's connection to the nodes. It sends one request at a time, and records its outcome in the history.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use seedbed::system::boot_count;
use seedbed::{OpError, Time, history, node, time};
use serde_json::Value as Json;

use super::params::{Params, Workload};
use super::requests::Request;
use super::wire::{self, Wire, excerpt};
use crate::violations::report_violation;

/// The codes of errors after which an operation has certainly not happened. All others are indefinite.
const DEFINITE: [i64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];

/// Those of them with which a healthy node answers: a missing or existing key, a failed precondition, and a conflict.
const CONFLICTS: [i64; 4] = [20, 21, 22, 30];

/// The pause between two attempts in the final phase.
pub(super) const RETRY: Duration = Duration::from_millis(100);

seedbed::node_local! {
    /// The last `msg_id`. Each incarnation has a range of its own, so that a late reply to an earlier one cannot match.
    static MSG_ID: Cell<u64> = Cell::new(u64::from(boot_count() - 1) * 10_000_000);
}

pub(super) struct Connection {
    pub params: Rc<Params>,
    /// The index of the node that is asked.
    pub node: usize,
    /// A description of the last request that did not succeed.
    pub last_error: String,
    id: String,
    wire: Wire,
}

impl Connection {
    pub(super) fn open(params: Rc<Params>) -> Connection {
        let wire = Wire::open();
        let index = wire.clients.iter().take_while(|client| **client != node::this()).count();
        Connection {
            node: index % params.nodes,
            params,
            last_error: String::new(),
            id: format!("c{}", index + 1),
            wire,
        }
    }

    /// Performs an operation, and records it. Returns its result, or `None` unless it succeeds.
    pub(super) async fn perform<R: Request>(&mut self, op: R) -> Option<R::Ret> {
        let workload = self.params.workload;
        let call = history::invoke(op.clone());
        let mut request = op.body(workload);
        let reply = self.exchange(&mut request).await;

        let node = self.node;
        let found = || reply.as_ref().map_or("no reply in time".to_owned(), excerpt);
        let outcome = match reply.as_ref().map(|reply| outcome(&op, workload, &request, reply)) {
            Some(Ok(outcome)) => outcome,
            Some(Err(expected)) => {
                let text = format!("expected {expected} in the reply of n{node} to {request}, found {}", found());
                report_violation("bad-reply", text);
                Err(OpError::Unknown)
            }
            None => Err(OpError::Unknown),
        };
        if outcome.is_err() {
            self.last_error = format!("n{node} answered {request} with {}", found());
        }
        let is_conflict = reply.as_ref().is_some_and(|reply| CONFLICTS.iter().any(|code| reply["code"] == *code));
        match outcome.clone() {
            Err(OpError::Failed) if is_conflict => call.refuse(),
            outcome => call.end_with(outcome),
        }

        if reply.is_some_and(|reply| is_ok(&request, &reply)) && !op.is_read() {
            self.params.shared.borrow_mut().has_changed = true;
        }
        outcome.ok()
    }

    /// Pauses, and chooses another node for the next attempt.
    pub(super) async fn turn_to_the_next_node(&mut self) {
        self.node = (self.node + 1) % self.params.nodes;
        time::sleep(RETRY).await;
    }

    /// Gives a request its `msg_id`, and sends it. Returns the body of the reply, which may come from any node, or
    /// `None` after a timeout.
    async fn exchange(&self, request: &mut Json) -> Option<Json> {
        let msg_id = MSG_ID.with(|last| {
            last.set(last.get() + 1);
            last.get()
        });
        let dest = format!("n{}", self.node);
        request["msg_id"] = msg_id.into();
        self.wire
            .send(wire::message(self.params.next_message_id(), &self.id, &dest, request), self.wire.address(&dest)?);
        let reply = async {
            loop {
                let body = self.wire.receive().await["body"].take();
                // A reply without `in_reply_to` is returned too, since it would otherwise appear only as a timeout.
                if body["in_reply_to"] == msg_id || (!body["in_reply_to"].is_u64() && is_ok(request, &body)) {
                    return body;
                }
            }
        };
        let default = Duration::from_secs(if self.params.workload == Workload::LinKv { 1 } else { 5 });
        time::timeout(self.params.timeout.map_or(default, Time::duration), reply).await.ok()
    }
}

/// Whether a reply has the type of its request with `_ok` appended.
fn is_ok(request: &Json, reply: &Json) -> bool {
    reply["type"].as_str().and_then(|kind| kind.strip_suffix("_ok")) == request["type"].as_str()
}

/// Interprets a reply as the outcome of its operation. An error describes what was expected instead.
fn outcome<R: Request>(
    op: &R,
    workload: Workload,
    request: &Json,
    reply: &Json,
) -> Result<Result<R::Ret, OpError>, &'static str> {
    if !reply["in_reply_to"].is_u64() {
        Err("an integer as `in_reply_to`")
    } else if reply["type"] == "error" {
        let code = reply["code"].as_i64().ok_or("an integer as `code`")?;
        Ok(op.result_of_error(code).ok_or(if DEFINITE.contains(&code) { OpError::Failed } else { OpError::Unknown }))
    } else if is_ok(request, reply) {
        op.result(workload, reply).map(Ok)
    } else {
        Err("the `type` of the request with `_ok`, or `error`,")
    }
}

#[test]
fn an_error_is_definite_or_not_by_its_code() {
    use serde_json::json;
    let op = seedbed::models::CounterOp::Add { by: 1 };
    let of = |code: Json| {
        outcome(
            &op,
            Workload::GCounter,
            &op.body(Workload::GCounter),
            &json!({ "type": "error", "in_reply_to": 1, "code": code }),
        )
    };
    assert_eq!([11, 14, 30].map(|code| of(code.into())), [const { Ok(Err(OpError::Failed)) }; 3]);
    assert_eq!([0, 13, 1000].map(|code| of(code.into())), [const { Ok(Err(OpError::Unknown)) }; 3]);
    assert_eq!(of("11".into()), Err("an integer as `code`"));
}
