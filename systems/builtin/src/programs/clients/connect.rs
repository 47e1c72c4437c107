//! The built-in client for any server: it only connects.

use std::pin::pin;
use std::time::Duration;

use seedbed::history::Op;
use seedbed::{Client, NoArgs, NodeId, OpError, net, rand, time};
use serde::Serialize;
use tokio::io::AsyncWriteExt;

use crate::programs::params::Params;
use crate::programs::requests::{self, Connect};

/// A connection to a node.
#[derive(Clone, Debug, Hash, Serialize)]
pub(in crate::programs) struct Connection(NodeId);

impl Op for Connection {
    type Ret = ();
    const KINDS: &'static [&'static str] = &["connect"];
}

/// Opens a connection, and waits until the server accepts one. The handshake alone shows only that a socket listens.
pub(in crate::programs) async fn get_accepted(node: NodeId, port: u16, timeout: Duration) -> Result<(), String> {
    let before = net::accepted(node.port(port));
    let mut stream = requests::connect(node, port, timeout).await?;
    let accepted = async {
        let mut pause = Duration::from_millis(1);
        while net::accepted(node.port(port)) == before {
            time::sleep(pause).await;
            pause *= 2;
        }
    };
    let mut accepted = pin!(accepted);
    if time::timeout(timeout / 2, &mut accepted).await.is_ok() {
        return Ok(());
    }
    // With `TCP_DEFER_ACCEPT`, the server sees a connection only when data or its end arrives. The end is valid in
    // every protocol. It does not come at once, since some servers log it as an error.
    let _ = stream.shutdown().await;
    let unaccepted = |_| format!("{} listens on port {port}, but does not call accept", node.name());
    time::timeout(timeout / 2, accepted).await.map_err(unaccepted)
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
pub(in crate::programs) async fn any(cx: Client<Params>, _: NoArgs) {
    while cx.running() && cx.params.is_set_up() {
        attempt(&cx, cx.params.draw_server().id).await;
    }
}

/// Connects to each server, until that succeeds.
pub(in crate::programs) async fn all(cx: Client<Params>, _: NoArgs) {
    for node in cx.params.surviving_servers() {
        while !attempt(&cx, node.id).await {}
    }
}
