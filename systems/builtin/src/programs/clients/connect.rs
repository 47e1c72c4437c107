//! The built-in client for any server: it only connects.

use std::time::Duration;

use seedbed::history::Op;
use seedbed::{Client, NoArgs, NodeId, OpError, rand, time};
use serde::Serialize;

use crate::programs::config::connect::Connect;
use crate::programs::config::params::Params;
use crate::programs::server;
use crate::programs::wire::stream::get_accepted;

/// A connection to a node.
#[derive(Clone, Debug, Hash, Serialize)]
pub(crate) struct Connection(NodeId);

impl Op for Connection {
    type Ret = ();
    const KINDS: &'static [&'static str] = &["connect"];
}

async fn attempt(cx: &Client<Params>, node: NodeId) -> bool {
    let call = cx.invoke(Connection(node));
    let Connect { port, timeout, .. } = cx.params.connect();
    let outcome = get_accepted(node, port.expect("it has been validated"), timeout.duration()).await;
    let is_open = outcome.as_ref().inspect_err(|error| call.note_error(error)).is_ok();
    call.end_with(outcome.map_err(|_| OpError::Failed));
    time::sleep(rand::duration(Duration::ZERO, Duration::from_millis(100))).await;
    is_open
}

/// Connects to one server after another.
pub(crate) async fn any(cx: Client<Params>, _: NoArgs) {
    while cx.running() && cx.params.is_set_up() {
        attempt(&cx, cx.params.draw_server().id).await;
    }
}

/// Connects to each server, until that succeeds.
pub(crate) async fn all(cx: Client<Params>, _: NoArgs) {
    for node in server::surviving(&cx.params) {
        while !attempt(&cx, node.id).await {}
    }
}
