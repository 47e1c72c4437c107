//! Runs the program of a node. Its standard output goes to the network, and the network to its standard input. Each
//! incarnation is first sent `init`, and for the workload `broadcast` also `topology`.

use std::borrow::Cow;
use std::rc::Rc;

use seedbed::net::Datagram;
use seedbed::{codec, node, observe, select};
use seedbed_linux::program::{Child, Program};
use serde::Deserialize;
use serde_json::{Map, Value as Json, json};

use super::params::{Params, Workload};
use super::wire::{self, INITIALIZER, SERVICES, Wire, excerpt};
use crate::violations::report_violation;

seedbed::event! {
    /// A node has sent a message to a node or to a service.
    "maelstrom.sent" => pub(super) struct Sent {
        /// The `type` of its body.
        kind: String,
    }
}

/// The fields of a message that are needed to route it. The rest only has to be valid JSON.
#[derive(Deserialize)]
struct Envelope<'a> {
    #[serde(borrow)]
    src: Cow<'a, str>,
    #[serde(borrow)]
    dest: Cow<'a, str>,
    body: Head,
}

/// The fields of a body that any message can have.
#[derive(Deserialize)]
#[serde(expecting = "an object")]
struct Head {
    #[serde(rename = "type", default)]
    kind: Json,
    #[serde(default)]
    in_reply_to: Json,
}

struct Node {
    params: Rc<Params>,
    wire: Wire,
    /// The type and the `msg_id` of the initialization request that the program has yet to answer.
    unanswered: Option<(&'static str, u64)>,
    /// The messages that wait for the end of the initialization.
    held: Vec<Datagram>,
}

/// The code that a node runs at each boot.
pub(super) async fn serve(params: Rc<Params>) {
    let mut program = Program::new(params.executable().expect("the scenario was checked").name()).args(&params.args);
    for path in &params.mounts {
        program = program.mount(path, path);
    }
    for (name, value) in &params.env {
        program = program.env(name, value);
    }

    let mut this = Node { params, wire: Wire::open(), unanswered: None, held: Vec::new() };
    let talk = async |child: &mut Child| {
        this.begin_step(child, "init");
        loop {
            select! {
                line = child.next_line() => match line {
                    Some(line) => this.route(child, line),
                    None => return,
                },
                datagram = this.wire.socket.recv_from() => this.deliver(child, datagram),
            }
        }
    };
    program.serve_piped(talk).await;
}

impl Node {
    /// Sends the program the initialization request of the type `step`.
    fn begin_step(&mut self, child: &mut Child, step: &'static str) {
        let msg_id = self.unanswered.map_or(1, |(_, previous)| previous + 1);
        self.unanswered = Some((step, msg_id));
        self.params.shared.borrow_mut().unanswered.insert(node::this(), Some(step));

        let id = |index: usize| format!("n{index}");
        let count = self.wire.nodes.len();
        let own = id(self.wire.nodes.iter().take_while(|node| **node != node::this()).count());
        let body = if step == "init" {
            json!({ "type": step, "msg_id": msg_id, "node_id": own, "node_ids": (0..count).map(id).collect::<Json>() })
        } else {
            let neighbours = |node| self.params.topology.unwrap_or_default().neighbours(node, count).map(id).collect();
            let topology: Map<_, _> = (0..count).map(|node| (id(node), neighbours(node))).collect();
            json!({ "type": step, "msg_id": msg_id, "topology": topology })
        };
        child.write_line(&wire::message(msg_id, INITIALIZER, &own, &body));
    }

    /// Ends the initialization, and delivers the messages that have waited for that.
    fn finish_initialization(&mut self, child: &mut Child) {
        self.unanswered = None;
        self.params.shared.borrow_mut().unanswered.insert(node::this(), None);
        for datagram in std::mem::take(&mut self.held) {
            self.deliver(child, datagram);
        }
    }

    /// Passes a message to the program, or holds it until the program is initialized.
    ///
    /// Under Maelstrom, no client sends a request before `init_ok`, and nobody broadcasts before `topology_ok`. That
    /// must also hold after a restart. Other messages are passed at once, since a node may need its peers and the
    /// services to initialize itself.
    fn deliver(&mut self, child: &mut Child, datagram: Datagram) {
        let line = str::from_utf8(&datagram.payload).unwrap_or_default();
        let is_early = || {
            let is_request = || serde_json::from_str(line).is_ok_and(|it: Envelope| it.body.in_reply_to.is_null());
            self.wire.clients.contains(&datagram.from.node)
                || (self.params.workload == Workload::Broadcast && is_request())
        };
        if self.unanswered.is_some() && is_early() { self.held.push(datagram) } else { child.write_line(line) }
    }

    /// Checks a line that the program has printed, and sends it to its destination.
    fn route(&mut self, child: &mut Child, line: String) {
        let Envelope { src, dest, body } = match parse(&line) {
            Ok(envelope) => envelope,
            Err(why) => {
                let expected = "a JSON object with `src`, `dest` and `body` in each line of standard output";
                let help = "print all other output to standard error";
                return report_violation(
                    "bad-message",
                    format!("expected {expected}, found `{}`: {why}; {help}", excerpt(line)),
                );
            }
        };

        // The source need not be this node, because nodes forward requests unchanged.
        if self.wire.address(&src).is_none() && src != INITIALIZER {
            return self.report_unknown_id("unknown-source", "src", &line);
        }
        if dest == INITIALIZER {
            return self.answered(child, &body, &line);
        }
        let Some(to) = self.wire.address(&dest) else {
            return self.report_unknown_id("unknown-destination", "dest", &line);
        };

        self.wire.send(line, to);
        if !self.wire.clients.contains(&to.node) {
            observe!(Sent { kind: if let Json::String(kind) = body.kind { kind } else { String::new() } });
        }
    }

    fn report_unknown_id(&self, about: &'static str, key: &str, line: &str) {
        let last_node = self.wire.nodes.len() - 1;
        let last_client = self.wire.clients.len();
        let expected = format!("a `{key}` among n0 to n{last_node}, c0 to c{last_client}, {}", SERVICES.join(", "));
        report_violation(about, format!("expected {expected}, found `{}`", excerpt(line)));
    }

    /// Handles the program's reply to an initialization request.
    fn answered(&mut self, child: &mut Child, body: &Head, line: &str) {
        let Some((step, msg_id)) = self.unanswered else { return };
        // Maelstrom ignores a second reply to `init`.
        if step == "topology" && body.in_reply_to == msg_id - 1 {
            return;
        }
        if body.kind != format!("{step}_ok") || body.in_reply_to != msg_id {
            let expected = format!("the `type` {step}_ok and the `in_reply_to` {msg_id} in the reply to `{step}`");
            return report_violation("bad-reply", format!("expected {expected}, found `{}`", excerpt(line)));
        }
        if step == "init" && self.params.workload == Workload::Broadcast {
            self.begin_step(child, "topology");
        } else {
            self.finish_initialization(child);
        }
    }
}

fn parse(line: &str) -> Result<Envelope<'_>, String> {
    if line.len() as u64 >= codec::LIMIT {
        return Err(format!("a message must be shorter than {} MiB", codec::LIMIT >> 20));
    }
    // serde would also accept an array, and take its elements as the fields.
    if !line.trim_start().starts_with('{') {
        return Err("it does not begin with `{`".to_owned());
    }
    serde_json::from_str(line).map_err(|error| error.to_string())
}
