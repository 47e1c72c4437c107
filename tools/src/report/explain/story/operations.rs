//! The clients' side of a story: the operations involved, and the path of their requests.

use std::collections::BTreeMap;

use seedbed::Stamp;
use seedbed::check::Invocation;
use seedbed::history::{Ended, Line};
use seedbed::trace::{Data, Kind, Payload, Record};

use super::logs::printed;
use super::message::{body, carrier, clipped, list, numbers};
use super::{Narrator, Sentence};
use crate::base::text;
use crate::report::explain::damage::find;
use crate::report::explain::{exchange, output};

impl<'a> Narrator<'a> {
    /// Whether an operation has no place in any order that explains the history.
    fn is_blamed(&self, line: &Line) -> bool {
        let details = self.run.failure().and_then(|failure| failure.linearization());
        let mut steps = details.into_iter().flat_map(|details| &details.operations);
        steps.any(|step| step.place.is_none() && (step.process, step.invoked_ns) == (line.process, line.invoked_ns))
    }

    /// The operations that the failure is about, the most important first.
    pub(super) fn subjects(&self) -> Vec<usize> {
        let find = |process, invoked_ns| find(self.history, Invocation { process, invoked_ns });
        if let Some(damage) = self.damage.as_ref().filter(|_| self.run.failure().is_some_and(|it| it.cycle().is_none()))
        {
            return [damage.by, damage.nearest].into_iter().chain(self.paused()).chain(self.witness()).collect();
        }
        if let Some(details) = self.run.failure().and_then(|failure| failure.linearization()) {
            let stuck = details.operations.iter().filter(|step| step.place.is_none()).take(2);
            // Before that, the operations that left the state as it was then.
            let states =
                std::iter::once(Some(&details.before)).chain(details.operations.iter().map(|of| of.state.as_ref()));
            let changed = details.operations.iter().zip(states).filter(|(of, before)| of.state.as_ref() != *before);
            let placed: Vec<_> = changed.map(|(of, _)| of).filter(|of| of.place.is_some()).collect();
            let mut changes = placed.into_iter().rev().filter_map(|step| find(step.process, step.invoked_ns));
            let earlier = changes.next().into_iter().chain(self.witness()).chain(changes).take(3);
            return stuck.filter_map(|step| find(step.process, step.invoked_ns)).chain(earlier).collect();
        }
        if let Some(cycle) = self.run.failure().and_then(|failure| failure.cycle()) {
            let members = cycle.transactions.iter().filter_map(|one| find(one.process, one.invoked_ns)).take(4);
            let mut subjects = Vec::from_iter(members);
            // The read that reveals a lost write need not be a part of the cycle.
            if let Some(damage) = self.damage.as_ref().filter(|damage| !subjects.contains(&damage.by)) {
                subjects.insert(0, damage.by);
            }
            return subjects;
        }
        if let named @ [_, ..] = &self.named()[..]
            && self.stuck().is_empty()
        {
            return named.iter().copied().chain(self.last_write().filter(|op| !named.contains(op))).collect();
        }
        let at_ns = self.run.records[self.at].at_ns;
        let under_way = |node: &str, at_ns: u64| {
            self.history.iter().rposition(|line| line.node == node && line.invoked_ns <= at_ns)
        };
        let Some(node) = self.node else { return self.stuck() };
        if let Some(op) = under_way(node, at_ns) {
            return vec![op];
        }
        // A server: the request that it was about to answer.
        let request =
            self.run.records[..self.at].iter().enumerate().rev().filter(|(event, _)| self.in_cone[*event]).find_map(
                |(_, record)| {
                    let message = record.message().filter(|_| record.kind == Kind::Recv)?;
                    let client = &self.run.nodes[message.from.node.index()];
                    (record.node.as_deref() == Some(node)).then(|| under_way(client, record.at_ns)).flatten()
                },
            );
        request.into_iter().collect()
    }

    /// The first operation that has seen the effect of a write with an unknown outcome, if that write has left the last
    /// state of the linearizable prefix. Without this operation, the write might never have happened.
    fn witness(&self) -> Option<usize> {
        let details = self.run.failure()?.linearization()?;
        let placed: Vec<_> = details.operations.iter().filter(|step| step.place.is_some()).collect();
        match placed.chunk_by(|one, other| one.state == other.state).last()? {
            [write, read, ..] if write.ended_ns.is_none() => {
                find(self.history, Invocation { process: read.process, invoked_ns: read.invoked_ns })
            }
            _ => None,
        }
    }

    /// The operations that ended at the times which the failure names, the last first. Programs report no events that
    /// would lead to them.
    fn named(&self) -> Vec<usize> {
        let Some(failure) = self.run.failure().filter(|_| self.has_programs()) else { return Vec::new() };
        let is_named = |at: u64| failure.explanation.contains(&format!(" {}", Stamp(at)));
        (0..self.history.len()).rev().filter(|&op| self.history[op].ended_ns.is_some_and(is_named)).take(4).collect()
    }

    /// Describes the first datagrams that a program has sent in vain while it served an operation.
    pub(super) fn tell_lost_datagrams(&mut self, op: usize) {
        let (run, line) = (self.run, &self.history[op]);
        let Some((sent, _)) = self.request(op).filter(|_| self.has_programs()) else { return };
        let server = run.records[sent].message().map(|request| request.to.node);
        let during = run.records.iter().enumerate().skip(sent).take_while(|(_, of)| Some(of.at_ns) <= line.ended_ns);
        let lost = during.filter_map(|(event, record)| {
            let message = record.message().filter(|it| Some(it.from.node) == server && it.segment.is_none())?;
            Some((event, [message.from, message.to].map(|end| &run.nodes[end.node.index()]), message.lost.as_ref()?))
        });
        for (event, [from, to], why) in lost.take(4) {
            let text = format!("{from}'s {} to {to} is lost: {why}", self.summary(event));
            self.put(event, Sentence { text, lost: true, weight: 66 });
        }
    }

    /// The operations that never ended, of the clients that were waiting: a lack of progress shows on no node.
    fn stuck(&self) -> Vec<usize> {
        let Some(failure) = self.run.failure() else { return Vec::new() };
        let waiting = failure.kind.waiting_nodes();
        let is_stuck =
            |line: &Line| line.outcome != Some(Ended::Ok) && line.ended_ns.is_none_or(|at| at >= failure.at_ns);
        let stuck = self.history.iter().enumerate().filter(|(_, line)| is_stuck(line) && waiting.contains(&line.node));
        stuck.map(|(op, _)| op).take(2).collect()
    }

    /// The records of an operation up to the failure.
    pub(super) fn during(&self, op: usize) -> impl Iterator<Item = (usize, &'a Record)> + use<'a> {
        let end = self.run.records[self.at].at_ns;
        exchange::during(self.run, &self.history[op]).take_while(move |(_, record)| record.at_ns <= end)
    }

    /// What a client program has complained of during an operation, such as a retry. A noted reply has the output of
    /// its command already, and the story of a test has all of its output.
    fn complaints(&self, op: usize) -> impl Iterator<Item = (usize, &'a Record)> + use<'a> {
        let has_reply = self.during(op).any(|(_, record)| matches!(record.payload, Payload::Reply { .. }));
        let is_told = has_reply || self.is_of_test();
        self.during(op).filter(move |(_, record)| !is_told && output::is_stderr(record))
    }

    /// The last operation of the linearizable prefix that has a complaint. A retry may have taken effect twice, and
    /// long before a read shows that.
    pub(super) fn troubled(&self) -> Option<usize> {
        let placed = self.run.failure()?.linearization()?.operations.iter().rev().filter(|step| step.place.is_some());
        let mut ops = placed
            .filter_map(|step| find(self.history, Invocation { process: step.process, invoked_ns: step.invoked_ns }));
        ops.find(|&op| self.complaints(op).next().is_some())
    }

    /// Describes the response to an operation, or that it has none.
    pub(super) fn tell_completion(&mut self, op: usize, weight: u32) {
        let line = &self.history[op];
        let (client, input) = (&line.node, &line.input);
        let is_end = |record: &Record| record.kind == Kind::Op && Some(record.at_ns) == line.ended_ns;
        let Some((event, _)) = self.during(op).skip(1).filter(|(_, record)| is_end(record)).last() else { return };
        let text = match (&line.output, line.outcome) {
            (Some(output), _) => {
                let output = if self.has_programs() { clipped(output) } else { text::clipped(500, output) };
                format!("{client}'s {input} returns {output}")
            }
            (None, Some(Ended::Failed)) => format!("{client} is told that {input} did not happen"),
            _ => format!("{client} gives up, and does not know whether {input} happened"),
        };
        let note = self.missed_note(op);
        self.put(event, Sentence { lost: note.is_some(), text: text + &note.unwrap_or_default(), weight });
    }

    /// Describes an operation from its invocation to its response.
    pub(super) fn tell_operation(&mut self, op: usize, weight: u32) {
        let line = &self.history[op];
        let (client, input) = (&line.node, &line.input);
        if let Some((event, _)) = self.during(op).next().filter(|(_, record)| record.at_ns == line.invoked_ns) {
            let note = if self.is_blamed(line) { ", which cannot be linearized" } else { "" };
            self.add(event, weight, format!("{client} begins {input}{note}"));
        }
        self.tell_completion(op, weight - 1);
        for (event, record) in self.complaints(op).take(2) {
            self.add(event, weight - 3, printed(record));
        }
        // The messages of a test are those that it sends to itself.
        if !(self.is_of_test() || self.has_programs() && self.tell_exchange(op, weight)) {
            self.tell_messages(op, weight);
        }
    }

    /// The last request of an operation, which carries its command: the event, and the body if it has one.
    fn request(&self, op: usize) -> Option<(usize, Option<&'a Data>)> {
        let request = self.during(op).filter(|(_, record)| record.kind == Kind::Send).last()?;
        // A segment is a piece of a stream, and has no fields to compare.
        let message = request.1.message().filter(|message| message.segment.is_none())?;
        Some((request.0, body(message)))
    }

    /// Different requests of other clients with the same identifiers as the request of `op`: operation, event,
    /// identifiers.
    pub(super) fn collisions(&self, op: usize) -> Vec<(usize, usize, String)> {
        let Some((_, Some(request))) = self.request(op) else { return Vec::new() };
        let ids = numbers(request);
        if ids.is_empty() {
            return Vec::new();
        }
        let mut found: BTreeMap<&str, (usize, usize, String)> = BTreeMap::new();
        for (event, record) in self.run.records[..self.at].iter().enumerate().rev() {
            let (Some(message), Some(node)) = (record.message(), record.node.as_deref()) else { continue };
            if record.kind != Kind::Send || node == self.history[op].node || !self.clients.contains(node) {
                continue;
            }
            let Some(other) = body(message) else { continue };
            if other != request && other.name() == request.name() && numbers(other) == ids && self.in_cone[event] {
                let line = self.history.iter().rposition(|line| line.node == node && line.invoked_ns <= record.at_ns);
                if let Some(line) = line {
                    found.entry(node).or_insert((line, event, list(&ids, " and ")));
                }
            }
        }
        let mut found: Vec<_> = found.into_values().collect();
        found.sort_by_key(|(_, event, _)| std::cmp::Reverse(*event));
        found.truncate(2);
        found
    }

    /// Describes how servers forward the command of an operation. Envelopes with different numbers are different
    /// copies.
    pub(super) fn tell_forwarding(&mut self, op: usize) {
        let Some((first, Some(request))) = self.request(op) else { return };
        // A short command such as `Get("k")` does not identify its operation.
        if request.to_string().len() <= 12 {
            return;
        }
        let client = &self.history[op].node;
        let from = self.during(op).next().map_or(first, |(event, _)| event);
        let mut copies: BTreeMap<String, usize> = BTreeMap::new();
        for (event, record) in self.run.records[..self.at].iter().enumerate().skip(from) {
            let Some(message) = record.message().filter(|_| record.kind == Kind::Send) else { continue };
            if record.node.as_deref() == Some(client) {
                continue;
            }
            if let Some(envelope) = message.data.as_ref().and_then(|data| carrier(data, request)) {
                copies.entry(envelope).or_insert(event);
            }
        }
        let is_one = copies.len() == 1;
        for (envelope, event) in copies.into_iter().take(4) {
            let record = &self.run.records[event];
            let node = record.node.as_deref().unwrap_or_default();
            let to = record.message().map_or("", |message| &self.run.nodes[message.to.node.index()]);
            let name = request.name().unwrap_or_default();
            let text = format!("{node} passes {client}'s {name} on to {to}, as {envelope}");
            self.add(event, if is_one { 58 } else { 97 }, text);
        }
    }
}
