//! Runs the program of a node. Its standard output goes to the network, and the network to its standard input. Each
//! incarnation is first sent `init`, and for the workload `broadcast` also `topology`.

use std::rc::Rc;

use protocols::maelstrom::{Envelope, Head};
use seedbed::net::Datagram;
use seedbed::{codec, node, select};
use seedbed_linux::program::{Child, Program};
use serde_json::{Map, Value as Json, json};

use super::params::{Params, Workload};
use super::wire::{self, INITIALIZER, SERVICES, Wire, excerpt};
use crate::violations::report_violation;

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
        child.write_line(&wire::message(self.params.next_message_id(), INITIALIZER, &own, &body));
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
            let is_request = || Envelope::parse(line).is_ok_and(|it| it.body.in_reply_to.is_null());
            self.wire.clients.contains(&datagram.from.node)
                || (self.params.workload == Workload::Broadcast && is_request())
        };
        if self.unanswered.is_some() && is_early() { self.held.push(datagram) } else { child.write_line(line) }
    }

    /// Checks a line that the program has printed, and sends it to its destination.
    fn route(&mut self, child: &mut Child, line: String) {
        let Envelope { src, dest, body, has_id } = match parse(&line) {
            Ok(envelope) => envelope,
            Err(why) => return report_bad_message(&line, &why),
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

        let id = self.params.next_message_id();
        let message = if has_id {
            // Maelstrom replaces the `id` of a message that a node forwards.
            let message: Json = serde_json::from_str(&line).unwrap_or_default();
            wire::message(id, &src, &dest, &message["body"])
        } else {
            // Most lines are passed on without building their bodies, which may have megabytes.
            format!(r#"{{"id":{id},{}"#, &line.trim_start()[1..])
        };
        if message.len() as u64 >= codec::LIMIT {
            return report_bad_message(&line, &too_long());
        }
        self.wire.send(message, to);
        wire::count_message(&src, &dest, &body.kind);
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

fn report_bad_message(line: &str, why: &str) {
    let expected = "a JSON object with `src`, `dest` and `body` in each line of standard output";
    let help = "print all other output to standard error";
    report_violation("bad-message", format!("expected {expected}, found `{}`: {why}; {help}", excerpt(line)));
}

fn too_long() -> String {
    format!("a message must be shorter than {} MiB", codec::LIMIT >> 20)
}

fn parse(line: &str) -> Result<Envelope<'_>, String> {
    if line.len() as u64 >= codec::LIMIT {
        return Err(too_long());
    }
    Envelope::parse(line)
}
