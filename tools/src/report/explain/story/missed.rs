//! The writes that a program has lost or has not shown, in a story.

use seedbed::Stamp;
use seedbed::history::{Ended, Line, OpClass};
use seedbed::trace::{Kind, Payload};

use super::Narrator;
use super::message::clipped;
use crate::report::explain::damage::Damage;
use crate::report::explain::exchange;

impl Narrator<'_> {
    /// The damage in two or three lines, which lead the story.
    pub(super) fn headline(&self) -> Vec<String> {
        let Some(damage) = &self.damage else { return Vec::new() };
        let [write, by] = [damage.nearest, damage.by].map(|op| &self.history[op]);
        let name = |line: &Line| format!("{}'s {}", line.node, clipped(&line.input));
        let end = |line: &Line| {
            let server = exchange::server(self.run, line).map_or(String::new(), |server| format!(" by {server}"));
            line.ended_ns.filter(|_| line.outcome == Some(Ended::Ok)).map(|at| format!("{server} at {}", Stamp(at)))
        };
        let acknowledged =
            end(write).map_or("had no answer and took effect".to_owned(), |end| format!("was acknowledged{end}"));
        let answered = end(by).map_or(String::new(), |end| format!(", answered{end},"));
        let mut lines = vec![
            format!("{} {acknowledged},", name(write)),
            format!("but {}{answered} does not reflect it.", name(by)),
        ];
        if let [first, .., last] = damage.writes[..] {
            let [from, to] = [first, last].map(|op| Stamp(self.history[op].invoked_ns));
            lines.push(format!("In all, {} writes from {from} to {to} are {}.", damage.writes.len(), damage.fate()));
        }
        lines
    }

    /// Describes the end of the first and of the last missed write, which show how far the damage reaches.
    pub(super) fn tell_extent(&mut self) {
        let Some(Damage { writes, .. }) = &self.damage else { return };
        for op in [writes[0], writes[writes.len() - 1]] {
            self.tell_completion(op, 88);
        }
    }

    /// What the sentence about the end of an operation says of its part in the damage.
    pub(super) fn missed_note(&self, op: usize) -> Option<String> {
        let damage = self.damage.as_ref()?;
        let (place, count, fate) = (damage.writes.binary_search(&op).ok()?, damage.writes.len(), damage.fate());
        Some(match place {
            _ if count == 1 => format!("; this is the {fate} write"),
            0 => format!("; the first of {count} {fate} writes"),
            _ if place + 1 == count => format!("; the last of {count} {fate} writes"),
            _ => format!("; one of {count} {fate} writes"),
        })
    }

    /// The last acknowledged write before the last fault. It stands in for the lost ones where a check, as that of a
    /// counter, cannot tell which they are.
    pub(super) fn last_write(&self) -> Option<usize> {
        let records = &self.run.records[..=self.at];
        let fault = records.iter().rfind(|record| matches!(record.payload, Payload::Fault(_)));
        let fault = fault.filter(|_| records[self.at].kind == Kind::Op)?;
        self.history.iter().rposition(|line| {
            let is_write = OpClass::of_kind(&line.kind) == OpClass::Write;
            is_write && line.outcome == Some(Ended::Ok) && line.ended_ns <= Some(fault.at_ns)
        })
    }
}
