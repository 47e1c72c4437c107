//! The requests and replies of an operation as messages, and what has become of each.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::trace::Kind;

use super::{Narrator, Sentence};
use crate::base::text;

/// A message that takes longer is late.
const LATE_NS: u64 = 100_000_000;

/// Equal messages to or from different peers are one broadcast, or its replies, if they are at most this far apart.
/// Later ones are retries.
const BROADCAST_NS: u64 = 5_000_000;

/// The messages of an operation that have the same direction and content.
#[derive(Default)]
struct Copies<'a> {
    /// The first message that was exchanged with each peer of the broadcast, in the order of their events.
    peers: Vec<(&'a str, usize)>,
    count: usize,
}

impl Narrator<'_> {
    /// Describes the requests and replies of an operation. Equal messages share one sentence, which names all peers of
    /// a broadcast. Of a long piece of a stream, only the first segment appears.
    pub(super) fn tell_messages(&mut self, op: usize, weight: u32) {
        let (run, client) = (self.run, &self.history[op].node);
        // A reply that causes nothing came too late, and may belong to an earlier operation.
        let causes: BTreeSet<u64> = self.during(op).flat_map(|(_, record)| record.causes.iter().copied()).collect();
        let (mut distinct, mut flowing) = (BTreeMap::<_, Copies<'_>>::new(), None);
        for (event, record) in self.during(op) {
            let is_used = record.kind == Kind::Send || record.kind == Kind::Recv && causes.contains(&(event as u64));
            let Some(message) = record.message().filter(|_| is_used) else { continue };
            let flow = message.segment.filter(|segment| segment.len > 0).map(|_| (message.from, message.to));
            let key = (record.kind, &message.content);
            if flow.is_none() || flow != flowing || distinct.contains_key(&key) {
                let peer = if record.kind == Kind::Send { message.to } else { message.from };
                let (copies, peer) = (distinct.entry(key).or_default(), &*run.nodes[peer.node.index()]);
                copies.count += 1;
                let began = copies.peers.first().map_or(record.at_ns, |(_, first)| run.records[*first].at_ns);
                if record.at_ns - began <= BROADCAST_NS && copies.peers.iter().all(|(known, _)| *known != peer) {
                    copies.peers.push((peer, event));
                }
            }
            flowing = flow;
        }
        for ((kind, _), Copies { peers, count }) in distinct {
            let repeats = if count > peers.len() { format!(" ({count} times in all)") } else { String::new() };
            let (event, summary) = (peers[0].1, self.summary(peers[0].1));
            if kind == Kind::Send {
                let (to, lost) = self.receivers(&peers);
                let text = format!("{client} sends {summary} {to}{repeats}");
                self.put(event, Sentence { text, lost, weight: weight - 2 });
            } else {
                let from = Vec::from_iter(peers.iter().map(|(peer, _)| *peer)).join(", ");
                let answer = if peers.len() > 1 { "answer" } else { "answers" };
                self.add(event, weight - 4, format!("{from} {answer} {client}: {summary}{repeats}"));
            }
        }
    }

    /// The receivers of equal messages, grouped by the fates of these, and whether any message was lost: `to server-0;
    /// and to server-1, server-2, but it is lost: partitioned`.
    fn receivers(&self, peers: &[(&str, usize)]) -> (String, bool) {
        let mut by_fate: BTreeMap<(String, bool), Vec<&str>> = BTreeMap::new();
        for (peer, sent) in peers {
            by_fate.entry(self.fate(*sent)).or_default().push(peer);
        }
        let groups = Vec::from_iter(by_fate.iter().map(|((fate, _), peers)| format!("to {}{fate}", peers.join(", "))));
        (groups.join("; and "), by_fate.keys().any(|(_, is_lost)| *is_lost))
    }

    /// A remark on a late or lost message, and whether the message was lost.
    pub(super) fn fate(&self, sent: usize) -> (String, bool) {
        let record = &self.run.records[sent];
        let Some(message) = record.message() else { return (String::new(), false) };
        let fates = self.fates.get(&message.number).map_or(&[][..], Vec::as_slice);
        let arrival =
            fates.iter().map(|&event| (event, &self.run.records[event])).find(|(_, of)| of.kind == Kind::Recv);
        match (arrival, fates.first()) {
            (Some((event, _)), _) if event > self.at => (", where it has not arrived yet".to_owned(), false),
            (Some((_, of)), _) if of.at_ns - record.at_ns > LATE_NS => {
                (format!(", where it arrives {} later", text::short(of.at_ns - record.at_ns)), false)
            }
            (Some(_), _) => (String::new(), false),
            (None, Some(&event)) => {
                let why = self.run.records[event].message().and_then(|message| message.lost.clone());
                (format!(", but it is lost: {}", why.unwrap_or_default()), true)
            }
            (None, None) => (", where it never arrives".to_owned(), true),
        }
    }
}
