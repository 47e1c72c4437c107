//! A program as a client: it prints its operations as the events of a history of the model `kv`.

use std::cell::RefCell;
use std::collections::BTreeMap;

use check::jepsen::Value;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim::Client;
use sim::history::{self, Call, Op};
use sim::models::{KvOp, KvRet};

use super::nodes::{self, complain};
use super::output;
use super::params::{CLIENT, Params};
use super::template::Template;

/// Arguments of `program`.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ClientArgs {
    /// Arguments after those of the role.
    args: Vec<Template>,
}

/// Runs the program of the role `client` until it exits, or prints a line after the end of its phase.
pub(super) async fn run(cx: Client<Params>, ClientArgs { args }: ClientArgs) {
    let mut child = nodes::program(&cx.params.roles[CLIENT]).args(args.iter().map(Template::fill)).spawn();
    let (params, open) = (cx.params.clone(), RefCell::default());
    child.close_stdin();
    child.watch(move |line, is_error| {
        if !is_error && let Err(expected) = record(&mut open.borrow_mut(), line) {
            let (line, help) = (line.chars().take(400).collect::<String>(), "print all else to standard error");
            complain("bad-history", format!("expected {expected}, found the line `{line}`; {help}"));
        }
        output::observe(&params.events, line);
    });
    while child.next_line().await.is_some() {
        if !cx.running() {
            return;
        }
    }
    if let code @ 1.. = child.wait().await {
        complain("client-exit", format!("its program has exited with code {code}"));
    }
}

/// The operation that each process of a program has invoked, and not completed.
type Open = BTreeMap<Value, (KvOp, Call<KvOp>)>;

/// Records an invocation or a completion. An error says what was expected.
fn record(open: &mut Open, line: &str) -> Result<(), &'static str> {
    let event: Value = line.parse().map_err(|_| "an event of a history, in JSON or EDN")?;
    let field = |name| event.field(name).unwrap_or(&Value::Nil);
    let text = |name| match field(name) {
        Value::Nil => None,
        Value::String(text) => Some(text.to_string()),
        other => Some(format!("<{other}>")),
    };
    let what = field("type").name().filter(|what| ["invoke", "ok", "fail", "info"].contains(what));
    let what = what.ok_or("a `type` that is invoke, ok, fail or info")?;
    let process = event.field("process").ok_or("a `process`")?;
    if what == "invoke" {
        let (key, value) = (text("key").ok_or("a `key`")?, text("value").ok_or("a `value`"));
        let op = match field("f").name() {
            Some("get") => KvOp::Get { key },
            Some("put") => KvOp::Put { key, value: value? },
            Some("append") => KvOp::Append { key, value: value? },
            _ => return Err("an `f` that is get, put or append"),
        };
        let earlier = open.insert(process.clone(), (op.clone(), history::invoke(op)));
        return earlier.map_or(Ok(()), |_| Err("the completion of the open operation of this process"));
    }
    let (op, call) = open.remove(process).ok_or("an invocation of this process before a completion")?;
    if field("f").name() != Some(op.kind()) || text("key").is_some_and(|key| key != op.key()) {
        return Err("the `f` and the `key` of the invocation");
    }
    match (what, op) {
        ("ok", KvOp::Get { .. }) => call.ok(KvRet::Value(text("value").unwrap_or_default())),
        ("ok", _) => call.ok(KvRet::Done),
        ("fail", _) => call.fail(),
        _ => call.unknown(),
    }
    Ok(())
}
