//! The writes that a program has lost or has not shown, in a story.

use seedbed::Stamp;
use seedbed::history::{Ended, OpClass};
use seedbed::trace::{Kind, Payload};

use super::Narrator;
use super::message::clipped;
use crate::report::explain::damage::Damage;
use crate::report::explain::exchange;

impl Narrator<'_> {
    /// The damage in two or three lines, which lead the story.
    pub(super) fn headline(&self) -> Vec<String> {
        let Some(damage) = &self.damage else { return Vec::new() };
        let describe = |op: usize, verb: &str| {
            let line = &self.history[op];
            let server = exchange::server(self.run, line).map_or(String::new(), |server| format!(" by {server}"));
            let ended = match line.ended_ns.filter(|_| line.outcome == Some(Ended::Ok)) {
                Some(at) => format!("{verb}{server} at {}", Stamp(at)),
                None => format!("begun at {}, with an unknown outcome", Stamp(line.invoked_ns)),
            };
            format!("{}'s {}, {ended}", line.node, clipped(&line.input))
        };
        let mut lines = vec![format!("{}: {}", damage.fate(), describe(damage.nearest, "acknowledged"))];
        if let [first, .., last] = damage.writes[..] {
            let [from, to] = [first, last].map(|op| Stamp(self.history[op].invoked_ns));
            lines.push(format!("  one of {} such writes, from {from} to {to}", damage.writes.len()));
        }
        let by = if damage.is_lost { "as seen by" } else { "by" };
        lines.push(format!("  {by} {}", describe(damage.by, "answered")));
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
