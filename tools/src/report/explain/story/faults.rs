//! The faults, crashes and roles of a run of programs.
//!
//! A program reports little of its state, so nothing shows which fault has mattered. All are told, and if they are too
//! many, those nearest to the damage.

use seedbed::trace::Payload;

use super::Narrator;
use crate::base::text;
use crate::report::explain::spans::{self, Span, SpanKind};

/// The most faults, and the most changes of role.
const MAX_FAULTS: usize = 10;
const MAX_ROLES: usize = 8;

impl Narrator<'_> {
    /// Describes the faults and what they have done to the nodes. Returns how many faults are left out.
    pub(super) fn tell_faults(&mut self, damaged_ns: u64) -> usize {
        let run = self.run;
        let mut spans = spans::of(run);
        spans.retain(|span| span.event <= self.at);
        let first_ns = spans.iter().find(|span| span.kind == SpanKind::Fault).map_or(u64::MAX, |span| span.from);
        self.tell_role_changes(&spans, first_ns.min(damaged_ns), damaged_ns);

        let is_fault_of = |span: &Span, down: &Span| {
            let node = down.node.map(|node| &*run.nodes[node]);
            span.from == down.from && span.fault(run).is_some_and(|fault| fault.nodes().any(|name| Some(name) == node))
        };
        let is_told = |span: &&Span| match span.kind {
            SpanKind::Fault => true,
            SpanKind::Down => !spans.iter().any(|fault| is_fault_of(fault, span)),
            SpanKind::Paused | SpanKind::Role => false,
        };
        let mut told: Vec<&Span> = spans.iter().filter(is_told).collect();
        told.sort_by_key(|span| span.from.saturating_sub(damaged_ns).max(damaged_ns.saturating_sub(span.to)));
        for span in told.iter().take(MAX_FAULTS) {
            let is_over = span.to < run.report.virtual_ns && span.to > span.from;
            let lasts = if is_over { format!(" for {}", text::short(span.to - span.from)) } else { String::new() };
            let text = match span.node {
                Some(node) => format!("{} is down{lasts}: {}", run.nodes[node], span.text),
                None => format!("fault: {}{lasts}", span.text),
            };
            self.add(span.event, 110, text);
            // After a crash or a kill, the end is a boot, which says no more than the duration.
            if !spans.iter().any(|down| down.kind == SpanKind::Down && is_fault_of(span, down)) {
                self.tell_end(span);
            }
        }
        told.iter().skip(MAX_FAULTS).filter(|span| span.kind == SpanKind::Fault).count()
    }

    fn tell_end(&mut self, span: &Span) {
        let Some(fault) = span.fault(self.run) else { return };
        let is_end = |event: &usize| matches!(&self.run.records[*event].payload, Payload::Undo(it) if **it == *fault);
        if let Some(event) = (span.event..self.at).find(is_end) {
            self.add(event, 71, format!("the fault ends: {}", span.text));
        }
    }

    /// Describes the roles that nodes still had at `since_ns`, and the later changes. A node that only repeats its role
    /// is left out.
    fn tell_role_changes(&mut self, spans: &[Span], since_ns: u64, damaged_ns: u64) {
        let mut roles: Vec<Span> = Vec::new();
        for span in spans.iter().filter(|span| span.kind == SpanKind::Role) {
            match roles.iter_mut().rfind(|role| role.node == span.node) {
                Some(role) if role.text == span.text && role.to == span.from => role.to = span.to,
                _ => roles.push(span.clone()),
            }
        }
        roles.retain(|role| role.to >= since_ns);
        roles.sort_by_key(|role| role.from.saturating_sub(damaged_ns).max(damaged_ns.saturating_sub(role.to)));
        for role in roles.iter().take(MAX_ROLES) {
            let node = role.node.map_or("", |node| &self.run.nodes[node]);
            self.add(role.event, 101, format!("{node} becomes {}", role.text));
        }
    }
}
