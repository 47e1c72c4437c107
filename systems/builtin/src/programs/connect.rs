//! The built-in client for any server: it only connects.

use std::time::Duration;

use schemars::JsonSchema;
use seedbed::history::Op;
use seedbed::net::{self, TcpStream};
use seedbed::{Client, NoArgs, NodeId, OpError, node, rand, time};
use serde::{Deserialize, Serialize};

use super::params::{CLIENT, Params};

/// For a connection, and for a reply.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);

/// The built-in client that opens TCP connections, and closes each when the server has accepted it.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Connect {
    /// A node, or a role.
    #[serde(default = "server")]
    pub server: String,
    /// Its port.
    #[schemars(range(min = 1))]
    port: u16,
}

pub(super) fn server() -> String {
    "server".to_owned()
}

/// A connection to a node.
#[derive(Clone, Debug, Hash, Serialize)]
pub(super) struct Connection(NodeId);

impl Op for Connection {
    type Ret = ();
    const KINDS: &'static [&'static str] = &["connect"];
}

/// The node of this name, or the nodes of this role.
fn nodes(server: &str) -> Vec<NodeId> {
    node::lookup(server).map_or_else(|| node::of_role(server), |node| vec![node])
}

pub(super) fn draw(server: &str) -> NodeId {
    let nodes = nodes(server);
    nodes[rand::below(nodes.len() as u64) as usize]
}

/// Opens a connection, or says why that has failed.
pub(super) async fn open(node: NodeId, port: u16) -> Result<TcpStream, String> {
    match time::timeout(TIMEOUT, TcpStream::connect(node.port(port))).await {
        Ok(connected) => connected.map_err(|error| format!("cannot connect to {}:{port}: {error}", node.name())),
        Err(_) => Err(format!("cannot connect to {}:{port}: timed out", node.name())),
    }
}

/// Opens a connection, and waits until the server accepts one. The handshake alone shows only that a socket listens.
pub(super) async fn get_accepted(node: NodeId, port: u16) -> Result<(), String> {
    let before = net::accepted(node.port(port));
    let _stream = open(node, port).await?;
    let accepted = async {
        let mut pause = Duration::from_millis(1);
        while net::accepted(node.port(port)) == before {
            time::sleep(pause).await;
            pause *= 2;
        }
    };
    let unaccepted = |_| format!("{} listens on port {port}, but does not call accept", node.name());
    time::timeout(TIMEOUT, accepted).await.map_err(unaccepted)
}

async fn attempt(cx: &Client<Params>, node: NodeId, port: u16) -> bool {
    let call = cx.invoke(Connection(node));
    let outcome = get_accepted(node, port).await.inspect_err(|error| call.note_error(error));
    let is_open = outcome.is_ok();
    call.end_with(outcome.map_err(|_| OpError::Failed));
    time::sleep(rand::duration(Duration::ZERO, Duration::from_millis(100))).await;
    is_open
}

fn settings(params: &Params) -> &Connect {
    params.roles[CLIENT].connect.as_ref().expect("only a client with `connect` has these workloads")
}

/// Connects to one server after another.
pub(super) async fn any(cx: Client<Params>, _: NoArgs) {
    let Connect { server, port } = settings(&cx.params);
    while cx.running() {
        attempt(&cx, draw(server), *port).await;
    }
}

/// Connects to each server, until that succeeds.
pub(super) async fn all(cx: Client<Params>, _: NoArgs) {
    let Connect { server, port } = settings(&cx.params);
    for node in nodes(server) {
        while !attempt(&cx, node, *port).await {}
    }
}
