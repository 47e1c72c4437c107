//! The links between servers. Crates seldom say what they expect of links, so scenarios draw among three kinds: raw
//! datagrams, datagrams in order (`[network] order = "fifo"`), and connections. The weakest kind that a defect needs is
//! part of its report.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use seedbed::net::{ConnectionEvent, Connections, UdpSocket};
use seedbed::{NodeId, codec};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Input, ServerId};

const PORT: u16 = 1;
/// About an election timeout: some outages break connections and keep the leader, and others do the reverse.
const TIMEOUT: Duration = Duration::from_millis(60);

pub fn node_of(server: ServerId) -> NodeId {
    NodeId::new(server as u16 - 1)
}

pub fn server_of(node: NodeId) -> ServerId {
    node.index() as u64 + 1
}

enum Port {
    Datagrams(UdpSocket),
    Connections(Connections),
}

pub struct Links {
    port: Port,
    broken: BTreeSet<NodeId>,
}

impl Links {
    pub fn bind(connections: bool) -> Links {
        let port = match connections {
            true => Connections::bind(PORT, TIMEOUT).map(Port::Connections),
            false => UdpSocket::bind(PORT).map(Port::Datagrams),
        };
        Links { port: port.expect("the port is free"), broken: BTreeSet::new() }
    }

    pub fn send<M: Serialize + Debug>(&self, messages: Vec<(ServerId, M)>) {
        for (to, message) in messages {
            tracing::debug!("to {to}: {message:?}");
            let (bytes, to) = (codec::encode(&message).expect("messages are small"), node_of(to).port(PORT));
            match &self.port {
                Port::Datagrams(port) => port.send_to(bytes, to),
                Port::Connections(port) => port.send_to(bytes, to),
            }
        }
    }

    /// Cancel-safe.
    pub async fn recv<M: DeserializeOwned>(&mut self) -> Input<M> {
        loop {
            let event = match &mut self.port {
                Port::Datagrams(port) => ConnectionEvent::Message(port.recv_from().await),
                Port::Connections(port) => port.recv().await,
            };
            match event {
                ConnectionEvent::Message(datagram) => {
                    let message = codec::decode(&datagram.payload).expect("only servers send to the port");
                    return Input::Message(server_of(datagram.from.node), message);
                }
                ConnectionEvent::Broken(peer) => {
                    self.broken.insert(peer.node);
                    return Input::Disconnected(server_of(peer.node));
                }
                ConnectionEvent::Opened(peer) if self.broken.remove(&peer.node) => {
                    return Input::Reconnected(server_of(peer.node));
                }
                ConnectionEvent::Opened(_) => {}
            }
        }
    }
}
