//! The workloads of a client that has neither `operations` nor a program. They only check that the servers accept
//! connections, so they suit any protocol.

use std::time::Duration;

use seedbed::history::Op;
use seedbed::{Client, NoArgs, NodeId, OpError, rand, time};
use serde::Serialize;

use crate::servers::config::connect::Connect;
use crate::servers::config::params::Params;
use crate::servers::server;
use crate::servers::wire::stream::get_accepted;

/// The longest pause between two attempts.
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// A connection to a node.
#[derive(Clone, Debug, Hash, Serialize)]
pub(crate) struct Connection(NodeId);

impl Op for Connection {
    type Ret = ();
    const KINDS: &'static [&'static str] = &["connect"];
}

/// Connects to a node, records the outcome, and pauses. Returns whether the node has accepted the connection.
async fn attempt(cx: &Client<Params>, node: NodeId) -> bool {
    let call = cx.invoke(Connection(node));
    let Connect { port, timeout, .. } = cx.params.connect();
    let outcome = get_accepted(node, port.expect("it has been validated"), timeout.duration()).await;
    if let Err(error) = &outcome {
        call.note_error(error);
    }
    let is_accepted = outcome.is_ok();
    call.end_with(outcome.map_err(|_| OpError::Failed));
    time::sleep(rand::duration(Duration::ZERO, MAX_PAUSE)).await;
    is_accepted
}

/// The workload `connect`: it connects to random servers until its phase ends.
pub(crate) async fn any(cx: Client<Params>, _: NoArgs) {
    while cx.running() && cx.params.is_set_up() {
        attempt(&cx, cx.params.draw_server(None).id).await;
    }
}

/// The workload `connect-all`: it connects to each surviving server, until that succeeds.
pub(crate) async fn all(cx: Client<Params>, _: NoArgs) {
    for node in server::surviving(&cx.params) {
        while !attempt(&cx, node.id).await {}
    }
}
