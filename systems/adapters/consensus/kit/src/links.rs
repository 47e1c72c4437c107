//! The links between servers. Crates seldom say what they expect of links, so scenarios draw among three kinds: raw
//! datagrams, datagrams in order (`[network] order = "fifo"`), and connections. The weakest kind that a defect needs is
//! part of its report.

use std::fmt::Debug;

use seedbed::net::UdpSocket;
use seedbed::{NodeId, codec, node};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::connections::{Connections, Event};
use crate::{Input, ServerId};

const PORT: u16 = 1;

pub fn node_of(server: ServerId) -> NodeId {
    NodeId::new(server as u16 - 1)
}

pub fn server_of(node: NodeId) -> ServerId {
    node.index() as u64 + 1
}

pub enum Links {
    Datagrams(UdpSocket),
    Connections(Connections),
}

impl Links {
    pub fn bind(connections: bool) -> Links {
        if connections {
            Links::Connections(Connections::bind(PORT, &node::of_role("server")).expect("the port is free"))
        } else {
            Links::Datagrams(UdpSocket::bind(PORT).expect("the port is free"))
        }
    }

    pub fn send<M: Serialize + Debug>(&self, messages: Vec<(ServerId, M)>) {
        for (to, message) in messages {
            tracing::debug!("to {to}: {message:?}");
            let bytes = codec::encode(&message).expect("messages are small");
            match self {
                Links::Datagrams(socket) => socket.send_to(bytes, node_of(to).port(PORT)),
                Links::Connections(connections) => connections.send_to(bytes, node_of(to)),
            }
        }
    }

    /// Cancel-safe.
    pub async fn recv<M: DeserializeOwned>(&mut self) -> Input<M> {
        let (peer, event) = match self {
            Links::Datagrams(socket) => {
                let datagram = socket.recv_from().await;
                (datagram.from.node, Event::Message(datagram.payload))
            }
            Links::Connections(connections) => connections.recv().await,
        };
        let peer = server_of(peer);
        match event {
            Event::Message(bytes) => Input::Message(peer, codec::decode(&bytes).expect("only servers send here")),
            Event::Broken => Input::Disconnected(peer),
            Event::Reopened => Input::Reconnected(peer),
        }
    }
}
