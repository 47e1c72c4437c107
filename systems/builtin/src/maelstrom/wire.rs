//! Maelstrom's messages on our network: each line is one datagram, as it was printed.

use std::fmt::Display;

use seedbed::codec::{self, Description};
use seedbed::net::UdpSocket;
use seedbed::trace::{Data, Fields};
use seedbed::{Addr, NodeId, node};
use serde_json::Value as Json;

/// The roles. `node-0` has the id `n0`, and `client-0` has `c1`.
pub(super) const NODE: &str = "node";
pub(super) const CLIENT: &str = "client";
pub(super) const SERVICE: &str = "service";

/// The id that sends the initialization requests. It is not a node of the network, so faults do not affect its
/// messages.
pub(super) const INITIALIZER: &str = "c0";

/// The ids of the services, which are all on one node.
pub(super) const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

const PORT: u16 = 1;

/// The socket of the running node, and the addresses of all ids.
pub(super) struct Wire {
    pub socket: UdpSocket,
    pub nodes: Vec<NodeId>,
    pub clients: Vec<NodeId>,
    service: NodeId,
}

impl Wire {
    pub(super) fn open() -> Wire {
        let socket = UdpSocket::bind(PORT).expect("a client has one workload at a time");
        Wire { socket, nodes: node::of_role(NODE), clients: node::of_role(CLIENT), service: node::of_role(SERVICE)[0] }
    }

    pub(super) fn address(&self, id: &str) -> Option<Addr> {
        let number = |prefix| {
            let is_plain = |digits: &&str| *digits == "0" || !digits.starts_with(['0', '+']);
            id.strip_prefix(prefix).filter(is_plain)?.parse::<usize>().ok()
        };
        let node = match (number('n'), number('c')) {
            (Some(number), _) => self.nodes.get(number)?,
            (_, Some(number)) => self.clients.get(number.checked_sub(1)?)?,
            _ => SERVICES.contains(&id).then_some(&self.service)?,
        };
        Some(node.port(PORT))
    }

    pub(super) fn send(&self, line: String, to: Addr) {
        codec::describe(line.as_bytes(), || describe(&line));
        self.socket.send_to(line, to);
    }

    /// The next message. The node that printed it has checked that it is one.
    pub(super) async fn receive(&self) -> Json {
        serde_json::from_slice(&self.socket.recv_from().await.payload).unwrap_or_default()
    }
}

/// A message of ours. Maelstrom's have an `id` too, on which some nodes rely.
pub(super) fn message(id: u64, src: &str, dest: &str, body: &Json) -> String {
    format!(r#"{{"id":{id},"src":"{src}","dest":"{dest}","body":{body}}}"#)
}

/// Describes a message as in `cas { from: 1, key: 0, to: 2 }, msg_id: 7`. A timeline shows only the type and its
/// fields.
fn describe(line: &str) -> Description {
    let mut message: Json = serde_json::from_str(line).unwrap_or_default();
    let Json::Object(mut body) = message["body"].take() else {
        return Description { name: String::new(), text: String::new(), data: Data::Unit.into() };
    };
    let name = match body.remove("type") {
        Some(Json::String(name)) => name,
        other => other.map_or("message".to_owned(), |name| name.to_string()),
    };
    let ids = ["msg_id", "in_reply_to"].into_iter().filter_map(|key| body.remove_entry(key));
    let ids: String = ids.map(|(key, value)| format!(", {key}: {value}")).collect();
    let service = ["src", "dest"].into_iter().find(|key| SERVICES.iter().any(|id| message[key] == *id));
    let service = service.map(|key| (key.to_owned(), message[key].take()));
    // Values are shown as JSON, since that is what the program has printed.
    let field = |(key, value): (String, Json)| {
        (key.into(), value.as_u64().map_or_else(|| Data::Verbatim(value.to_string()), Data::Unsigned))
    };
    let fields: Vec<_> = service.into_iter().chain(body).map(field).collect();
    let data = Data::named(name.clone(), if fields.is_empty() { Fields::Unit } else { Fields::Struct(fields) });
    Description { name, text: format!("{data}{ids}"), data: data.into() }
}

/// The beginning of a text of any length.
pub(super) fn excerpt(text: impl Display) -> String {
    text.to_string().chars().take(400).collect()
}
