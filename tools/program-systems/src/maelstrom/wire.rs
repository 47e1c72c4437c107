//! Carries Maelstrom's messages over the simulated network. Each line that a node prints gets an `id`, and travels as
//! one datagram.

use std::fmt::Display;

use seedbed::codec::{self, Description};
use seedbed::net::UdpSocket;
use seedbed::trace::{Data, Fields};
use seedbed::{Addr, NodeId, node, observe};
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

/// The error codes of Maelstrom's `doc/protocol.md` that the services send or the clients interpret.
pub(super) const NOT_SUPPORTED: i64 = 10;
pub(super) const MALFORMED_REQUEST: i64 = 12;
pub(super) const KEY_DOES_NOT_EXIST: i64 = 20;
pub(super) const PRECONDITION_FAILED: i64 = 22;

seedbed::event! {
    /// A node or a service has sent a message that involves no client.
    "maelstrom.sent" => pub(super) struct Sent {
        /// The `type` of its body.
        kind: String,
    }
}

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

    /// The address of an id such as `n0`, `c1` or `lin-kv`. The result is `None` for an unknown id, and for
    /// [`INITIALIZER`].
    pub(super) fn address(&self, id: &str) -> Option<Addr> {
        let node = if let Some(number) = number_after('n', id) {
            self.nodes.get(number)?
        } else if let Some(number) = number_after('c', id) {
            self.clients.get(number.checked_sub(1)?)?
        } else if SERVICES.contains(&id) {
            &self.service
        } else {
            return None;
        };
        Some(node.port(PORT))
    }

    pub(super) fn send(&self, line: String, to: Addr) {
        codec::describe(line.as_bytes(), || describe(&line));
        self.socket.send_to(line, to);
    }

    /// Receives the next message. The sending node has already checked that it is valid.
    pub(super) async fn receive(&self) -> Json {
        let datagram = self.socket.recv_from().await;
        str::from_utf8(&datagram.payload).unwrap_or_default().parse().unwrap_or_default()
    }
}

/// Emits [`Sent`] for a message of this type. As in Maelstrom's statistics, `src` and `dest` decide whether it counts,
/// so a client's request that a node forwards unchanged does not.
pub(super) fn count_message(src: &str, dest: &str, kind: &Json) {
    if [src, dest].iter().all(|id| number_after('c', id).is_none()) {
        observe!(Sent { kind: kind.as_str().unwrap_or_default().to_owned() });
    }
}

/// The number in an id that begins with `prefix`. Spellings such as `n01` and `n+1` are not valid ids.
fn number_after(prefix: char, id: &str) -> Option<usize> {
    let digits = id.strip_prefix(prefix)?;
    if digits != "0" && digits.starts_with(['0', '+']) {
        return None;
    }
    digits.parse().ok()
}

/// Formats a message. It has an `id`, because Maelstrom's messages have one, and some nodes rely on that.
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
        Some(other) => other.to_string(),
        None => "message".to_owned(),
    };
    let ids = ["msg_id", "in_reply_to"].into_iter().filter_map(|key| body.remove_entry(key));
    let ids: String = ids.map(|(key, value)| format!(", {key}: {value}")).collect();

    // If one end is a service, it is shown as the first field, since all services are on one node.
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

/// The beginning of a text that may be too long for an error message.
pub(super) fn excerpt(text: impl Display) -> String {
    text.to_string().chars().take(400).collect()
}
