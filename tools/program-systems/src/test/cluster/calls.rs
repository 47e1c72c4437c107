//! Carries the calls of functions from the test to its nodes, and their results back.
//!
//! They pass through no network. A call belongs to one incarnation of its node, and has no result if that ends first.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use seedbed::sync::oneshot;
use seedbed::time;
use seedbed_linux::program::Replies;
use serde_json::{Value, json};

use super::TestCluster;
use super::protocol::{Exposed, Invocation};

/// How long the test waits for a node to expose a handle, or for a trigger to match.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The calls of one incarnation of a node. Dropping it ends them without a result.
#[derive(Default)]
pub(super) struct Mailbox(RefCell<State>);

#[derive(Default)]
struct State {
    /// The id of the process that has exposed the handles.
    process: Option<u32>,
    /// Where the calls go, by the type of their handle.
    inboxes: BTreeMap<String, Replies>,
    /// The calls that have not returned, by their numbers.
    open: BTreeMap<usize, OpenCall>,
}

struct OpenCall {
    handle: String,
    /// The function with its argument, until the node has exposed the handle.
    unsent: Option<Value>,
    result: oneshot::Sender<Value>,
}

impl Mailbox {
    pub(super) fn expose(&self, Exposed { handle, process }: Exposed, inbox: Replies) {
        let mut state = self.0.borrow_mut();
        // After `kill_process`, a new process runs in the same incarnation.
        if state.process.replace(process) != Some(process) {
            state.inboxes.clear();
            state.open.retain(|_, call| call.unsent.is_some());
        }
        state.inboxes.insert(handle, inbox);
        state.send_calls();
    }

    pub(super) fn finish(&self, number: usize, result: Value) {
        if let Some(call) = self.0.borrow_mut().open.remove(&number) {
            _ = call.result.send(result);
        }
    }

    fn add(&self, number: usize, call: OpenCall) {
        let mut state = self.0.borrow_mut();
        state.open.insert(number, call);
        state.send_calls();
    }

    fn is_unsent(&self, number: usize) -> bool {
        self.0.borrow().open.get(&number).is_some_and(|call| call.unsent.is_some())
    }
}

impl State {
    fn send_calls(&mut self) {
        for (number, call) in &mut self.open {
            if let Some(inbox) = self.inboxes.get(&call.handle)
                && let Some(function) = call.unsent.take()
            {
                inbox.send(&json!({ "number": number, "function": function }).to_string());
            }
        }
    }
}

impl TestCluster {
    /// Begins a call, and returns the number of its result. That is what the node sends, or null if the node is down.
    pub(super) async fn invoke(&self, Invocation { name, handle, function }: Invocation) -> Result<usize, String> {
        let mailbox = self.server(&name)?.mailbox().await;
        let unexposed = format!(
            "expected `{name}` to expose a handle of the type `{handle}` within {WAIT_TIMEOUT:?}; call `expose` in the \
             function of that node"
        );
        let (sender, mut result) = oneshot::channel();
        let call = OpenCall { handle, unsent: Some(function), result: sender };

        let number = self.next_deferred();
        if let Some(mailbox) = &mailbox {
            mailbox.add(number, call);
        }
        let mailbox = mailbox.as_ref().map(Rc::downgrade).unwrap_or_default();
        Ok(self.defer(async move {
            let result = match time::timeout(WAIT_TIMEOUT, &mut result).await {
                Ok(result) => result,
                Err(_) if mailbox.upgrade().is_some_and(|mailbox| mailbox.is_unsent(number)) => return Err(unexposed),
                // The function itself may take any time.
                Err(_) => result.await,
            };
            Ok(result.unwrap_or(Value::Null))
        }))
    }
}
