//! The nodes' side of a story: protocol events, the failing node's last steps, roles and faults.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::trace::{Data, FaultClass, Kind};

use super::logs::printed;
use super::message::{body_text, truncated, walk};
use super::{Narrator, Sentence};
use crate::base::text;
use crate::report::explain::spans::{self, SpanKind};
use crate::report::explain::{exchange, output};

impl Narrator<'_> {
    /// Describes the events that the invariant saw, if its explanation names their numbers.
    pub(super) fn tell_invariant_events(&mut self) {
        let Some(failure) = self.run.failure() else { return };
        let words = failure.explanation.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        let named: BTreeSet<u64> = words.filter_map(|word| word.parse().ok()).filter(|number| *number > 0).collect();
        let mut first: BTreeMap<(&str, u64), usize> = BTreeMap::new();
        let mut last: BTreeMap<&str, usize> = BTreeMap::new();
        for (event, record) in self.run.records[..self.at].iter().enumerate() {
            let Some(reported) = record.event() else { continue };
            let name = reported.name.as_str();
            if !failure.subscriptions.contains(&name) {
                continue;
            }
            for field in walk(&reported.data) {
                if let (Some(_), Data::Unsigned(number)) = field
                    && named.contains(number)
                {
                    first.entry((name, *number)).or_insert(event);
                }
            }
            last.insert(name, event);
        }
        let events: BTreeSet<usize> = first.into_values().chain(last.into_values()).collect();
        for event in events {
            self.tell_event(event, 75);
        }
    }

    fn tell_event(&mut self, event: usize, weight: u32) {
        let record = &self.run.records[event];
        let node = record.node.as_deref().unwrap_or_default();
        let text = format!("{node} reports {}{}", truncated(&record.text), self.unaware_note(event));
        self.add(event, weight, text);
    }

    /// A remark if the event is outside the causal cone, so that the failing node cannot know of it.
    fn unaware_note(&self, event: usize) -> String {
        match self.node {
            Some(node) if !self.in_cone[event] && self.run.records[event].node.as_deref() != Some(node) => {
                format!("; {node} does not know of it")
            }
            _ => String::new(),
        }
    }

    /// Describes the failing node's steps since its last message, and the last message from each peer.
    pub(super) fn tell_last_step(&mut self) {
        let Some(node) = self.node else { return };
        let run = self.run;
        let is_noise =
            |event: usize| run.has_programs() && run.records[event].message().is_some_and(exchange::is_control);
        let own = |event: &usize| run.records[*event].node.as_deref() == Some(node) && !is_noise(*event);
        let received = |event: &usize| own(event) && run.records[*event].kind == Kind::Recv;
        let Some(begin) = (0..self.at).rev().find(|event| received(event) && self.in_cone[*event]) else { return };
        // For each content: the first send, the receivers, and whether any copy has arrived.
        let mut sent: BTreeMap<String, (usize, Vec<&str>, bool)> = BTreeMap::new();
        for event in (begin..self.at).filter(own) {
            let record = &run.records[event];
            match (record.kind, record.message()) {
                // A message outside the cone still waits in its socket.
                (Kind::Recv, Some(message)) if self.in_cone[event] => {
                    let from = &run.nodes[message.from.node.index()];
                    self.add(event, 84, format!("{node} receives {} from {from}", self.summary(event)));
                }
                (Kind::Send, Some(message)) => {
                    let known = sent.entry(body_text(message)).or_insert((event, Vec::new(), false));
                    known.1.push(&run.nodes[message.to.node.index()]);
                    known.2 |= self.fates.get(&message.number).is_some_and(|fates| fates[0] < self.at);
                }
                (Kind::Event, _) => self.tell_event(event, 82),
                _ => {}
            }
        }
        for (event, to, has_arrived) in sent.into_values() {
            let yet = match (has_arrived, to.len()) {
                (true, _) => "",
                (false, 1) => "; it has not arrived when the check fails",
                (false, _) => "; none has arrived when the check fails",
            };
            self.add(event, 83, format!("{node} sends {} to {}{yet}", self.summary(event), to.join(", ")));
        }
        if self.clients.contains(node) {
            return;
        }
        let mut peers = BTreeMap::new();
        for event in (0..begin).rev().filter(received) {
            let from = run.records[event].message().map_or("", |message| &run.nodes[message.from.node.index()]);
            if !self.clients.contains(from) && from != node && !from.starts_with("operator") {
                peers.entry(from).or_insert(event);
            }
        }
        for (from, event) in peers {
            self.tell_losses(from, node, event);
            self.add(event, 64, format!("{node} hears from {from} for the last time: {}", self.summary(event)));
        }
    }

    /// The last lines of each node's programs: more of the failing node, and before those of the others. What a
    /// client prints to stdout are the results of its operations, which are told as such.
    pub(super) fn tell_output(&mut self) {
        let (run, at) = (self.run, self.at);
        for node in &run.nodes {
            let (lines, weight) = if Some(&**node) == self.node { (4, 81) } else { (2, 50) };
            let is_client = self.clients.contains(&**node);
            let all = output::of(run, node).filter(|(_, record)| !is_client || output::is_stderr(record));
            for (event, record) in all.rev().filter(|(event, _)| *event < at).take(lines) {
                self.add(event, weight, printed(record));
            }
        }
    }

    /// Describes the messages from one node to another that were lost between the event `since` and the failure.
    fn tell_losses(&mut self, from: &str, to: &str, since: usize) {
        let run = self.run;
        let mut losses = (since..self.at).filter_map(|event| {
            let message = run.records[event].message().filter(|it| !run.has_programs() || !exchange::is_control(it))?;
            let is_on_link = run.nodes[message.from.node.index()] == from && run.nodes[message.to.node.index()] == to;
            Some((event, message.lost.as_ref().filter(|_| is_on_link)?))
        });
        let Some((event, why)) = losses.next() else { return };
        let more = match losses.count() {
            0 => String::new(),
            more => format!(" (and {more} more)"),
        };
        let text = format!("{from}'s {} to {to} is lost: {why}{more}", self.summary(event));
        self.put(event, Sentence { text, lost: true, weight: 66 });
    }

    /// Roles, crashes and faults that matter: since the first operation of the story began, and the last role before
    /// that.
    pub(super) fn tell_roles(&mut self, began: u64, told: &BTreeSet<&str>) {
        // Faults of uninvolved clients are left out.
        let others: BTreeSet<&str> =
            self.history.iter().map(|line| &*line.node).filter(|node| !told.contains(node)).collect();
        let spans = spans::of(self.run);
        let before = spans.iter().rposition(|span| span.kind == SpanKind::Role && span.from < began);
        for (place, span) in spans.iter().enumerate() {
            if span.event > self.at || (span.from < began && before != Some(place) && span.to < began) {
                continue;
            }
            let node = span.node.map_or("", |node| &self.run.nodes[node]);
            let lasts = if span.to < self.run.report.virtual_ns {
                format!(" for {}", text::short(span.to - span.from))
            } else {
                String::new()
            };
            match span.kind {
                SpanKind::Role => {
                    let text = format!("{node} becomes {}{}", span.text, self.unaware_note(span.event));
                    self.add(span.event, 80, text);
                }
                SpanKind::Down => self.add(span.event, 72, format!("{node} is down{lasts}: {}", span.text)),
                SpanKind::Paused if Some(node) == self.node => {
                    self.add(span.event, 85, format!("{node} is paused{lasts}"))
                }
                SpanKind::Paused => {}
                SpanKind::Fault => {
                    let Some(fault) = span.fault(self.run) else { continue };
                    let weight = match fault.class {
                        // A stall, a slow disk or a signal leaves no other record, and may have begun long before.
                        FaultClass::Disk | FaultClass::Terminate => 70,
                        // The node's time down is told instead.
                        FaultClass::PowerLoss => continue,
                        _ if span.from < began => continue,
                        // A partition names all nodes, so it is told even if some of them are not involved.
                        _ if fault.nodes().any(|node| others.contains(node))
                            && fault.class != FaultClass::Partition =>
                        {
                            continue;
                        }
                        _ => 40,
                    };
                    self.add(span.event, weight, format!("fault: {}{lasts}", span.text));
                }
            }
        }
    }
}
