//! A node: its program's standard output goes to the network, and the network to its standard input.

use std::borrow::Cow;
use std::rc::Rc;

use seedbed::net::Datagram;
use seedbed::program::{Child, Program};
use seedbed::{codec, node, observe, select};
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

/// What the network needs of a line. All else is only checked to be JSON.
#[derive(Deserialize)]
struct Envelope<'a> {
    #[serde(borrow)]
    src: Cow<'a, str>,
    #[serde(borrow)]
    dest: Cow<'a, str>,
    body: Head,
}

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
    /// The type and the `msg_id` of the request of the initialization that the program has yet to answer.
    unanswered: Option<(&'static str, u64)>,
    /// The messages that wait for the end of the initialization.
    held: Vec<Datagram>,
}

/// The code of a node. Each incarnation is initialized.
pub(super) async fn serve(params: Rc<Params>) {
    let program = Program::new(params.executable().expect("the scenario was checked").name()).args(&params.args);
    let program = params.mounts.iter().fold(program, |program, path| program.mount(path, path));
    let program = params.env.iter().fold(program, |program, (name, value)| program.env(name, value));
    let mut this = Node { params, wire: Wire::open(), unanswered: None, held: Vec::new() };
    let talk = async |child: &mut Child| {
        this.ask(child, Some("init"));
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
    /// Begins a step of the initialization, or ends the last one.
    fn ask(&mut self, child: &mut Child, step: Option<&'static str>) {
        self.params.shared.borrow_mut().unanswered.insert(node::this(), step);
        self.unanswered = step.map(|step| (step, self.unanswered.map_or(1, |(_, msg_id)| msg_id + 1)));
        let Some((step, msg_id)) = self.unanswered else {
            return std::mem::take(&mut self.held).into_iter().for_each(|datagram| self.deliver(child, datagram));
        };
        let (id, count) = (|index: usize| format!("n{index}"), self.wire.nodes.len());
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

    /// Under Maelstrom no client speaks before `init_ok`, and nobody broadcasts before `topology_ok`. A restart must
    /// not break that. But a node may need its peers and the services to initialize itself.
    fn deliver(&mut self, child: &mut Child, datagram: Datagram) {
        let line = str::from_utf8(&datagram.payload).unwrap_or_default();
        let is_early = || {
            let is_request = || serde_json::from_str(line).is_ok_and(|it: Envelope| it.body.in_reply_to.is_null());
            self.wire.clients.contains(&datagram.from.node)
                || (self.params.workload == Workload::Broadcast && is_request())
        };
        if self.unanswered.is_some() && is_early() { self.held.push(datagram) } else { child.write_line(line) }
    }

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
        // The source may be another id: nodes forward requests so.
        let (from, to) = (self.wire.address(&src), self.wire.address(&dest));
        let ends = [("unknown-source", "src", &src, from), ("unknown-destination", "dest", &dest, to)];
        if let Some((about, key, ..)) = ends.into_iter().find(|(.., id, at)| at.is_none() && *id != INITIALIZER) {
            let (nodes, clients, services) = (self.wire.nodes.len() - 1, self.wire.clients.len(), SERVICES.join(", "));
            let expected = format!("a `{key}` among n0 to n{nodes}, c0 to c{clients}, {services}");
            return report_violation(about, format!("expected {expected}, found `{}`", excerpt(&line)));
        }
        let Some(to) = to else { return self.answered(child, &body, &line) };
        self.wire.send(line, to);
        if !self.wire.clients.contains(&to.node) {
            observe!(Sent { kind: if let Json::String(kind) = body.kind { kind } else { String::new() } });
        }
    }

    /// Takes a message for the initializer.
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
        self.ask(child, (step == "init" && self.params.workload == Workload::Broadcast).then_some("topology"));
    }
}

fn parse(line: &str) -> Result<Envelope<'_>, String> {
    if line.len() as u64 >= codec::LIMIT {
        return Err(format!("a message must be shorter than {} MiB", codec::LIMIT >> 20));
    }
    // serde would take an array for the fields in their order.
    if !line.trim_start().starts_with('{') {
        return Err("it does not begin with `{`".to_owned());
    }
    serde_json::from_str(line).map_err(|error| error.to_string())
}
