//! The built-in client for any server: it only connects.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim::history::Op;
use sim::net::TcpStream;
use sim::{Client, NoArgs, NodeId, OpError, node, rand, time};

use super::params::{CLIENT, Params};

/// For a connection, and for a reply.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);

/// The built-in client that opens and closes TCP connections.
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

pub(super) async fn open(node: NodeId, port: u16) -> Result<TcpStream, OpError> {
    time::timeout(TIMEOUT, TcpStream::connect(node.port(port))).await.ok().and_then(Result::ok).ok_or(OpError::Failed)
}

async fn attempt(cx: &Client<Params>, node: NodeId, port: u16) -> bool {
    let is_open = cx.record(Connection(node), async { open(node, port).await.map(drop) }).await.is_ok();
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
