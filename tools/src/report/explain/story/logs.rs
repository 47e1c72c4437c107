//! The lines of the servers' logs that may explain a failure.
//!
//! A server prints hundreds of lines at each start and at each election. Of use are those that it does not print while
//! all is well, so a line counts only if it is the first of its shape, and comes after the trouble began. Among these,
//! the story prefers the words with which servers report trouble, the servers of the operations, and lines that closely
//! follow a fault or a change of role.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use builtin::{OutputPart, OutputParts};
use seedbed::trace::{Payload, Record};

use super::Narrator;
use super::message::clipped;
use crate::base::text;
use crate::report::explain::output;
use crate::report::explain::spans::{self, SpanKind};

/// The most lines, and the most of one node.
const MAX_LINES: usize = 10;
const MAX_OF_NODE: usize = 4;
/// The most lines of a test, whose story has little else.
const MAX_OF_TEST: usize = 24;
/// The most warnings that lead the story of a liveness failure.
const MAX_WARNINGS: usize = 3;
/// A line is near an event if it is at most this far from it.
const NEAR_NS: u64 = 100_000_000;

/// Parts of the words with which servers report that data is gone.
const DAMAGE: [&str; 9] =
    ["corrupt", "truncat", "discard", "flush", "diverg", "rollback", "mismatch", "invalid", "redo done"];
/// Likewise, that another server takes over, or that a peer or a client is gone.
const CHANGE: [&str; 13] = [
    "failover",
    "promot",
    "elected",
    "switch",
    "new leader",
    "timeline",
    "expir",
    "revok",
    "lost",
    "down",
    "timeout",
    "timed out",
    "inactive",
];
const TROUBLE: [&str; 5] = ["warn", "wrn", "err", "fail", "fatal"];

impl Narrator<'_> {
    /// Describes the last lines that a test has printed itself.
    pub(super) fn tell_test_output(&mut self) {
        let mut parts = OutputParts::default();
        let lines = self.run.records[..self.at].iter().enumerate().filter_map(|(event, record)| {
            let Payload::Output { line, .. } = &record.payload else { return None };
            (parts.of(line) == OutputPart::Own && !line.trim().is_empty()).then_some((event, line.trim()))
        });
        for (event, line) in Vec::from_iter(lines).into_iter().rev().take(MAX_OF_TEST) {
            self.add(event, 81, format!("the test prints: {}", clipped(without_time(line))));
        }
    }

    /// The warnings that the servers have printed during the phase in which the clients made no progress, the latest
    /// first. A server that cannot serve often says why, and repeats it.
    pub(super) fn warnings(&self) -> Vec<String> {
        let records = &self.run.records[..self.at];
        let began = records.iter().rposition(|record| matches!(record.payload, Payload::Phase(_))).unwrap_or(0);
        let mut by_shape: BTreeMap<String, (usize, &str, BTreeSet<&str>, u64)> = BTreeMap::new();
        for (event, record) in records.iter().enumerate().skip(began) {
            let (Payload::Output { line, .. }, Some(node)) = (&record.payload, record.node.as_deref()) else {
                continue;
            };
            let shape = shape(&without_time(line).to_lowercase());
            let is_warning = shape.split(' ').any(|word| TROUBLE.iter().any(|start| word.starts_with(start)));
            if is_warning && !self.clients.contains(node) {
                let (last, last_line, nodes, count) = by_shape.entry(shape).or_default();
                (*last, *last_line, *count) = (event, without_time(line), *count + 1);
                nodes.insert(node);
            }
        }
        let mut warnings = Vec::from_iter(by_shape.into_values());
        warnings.sort_by_key(|(last, ..)| Reverse(*last));
        let lines = warnings.into_iter().take(MAX_WARNINGS).map(|(_, line, nodes, count)| {
            format!("  {} ({}): {}", Vec::from_iter(nodes).join(", "), text::count(count, "time"), clipped(line))
        });
        let mut lines = Vec::from_iter(lines);
        if !lines.is_empty() {
            lines.insert(0, "While the clients were waiting, the servers printed:".to_owned());
        }
        lines
    }

    /// Describes the servers' most telling lines since the first fault, or since `damaged_ns` if there is none.
    /// `involved` are the servers of the story's operations.
    pub(super) fn tell_logs(&mut self, damaged_ns: u64, involved: &BTreeSet<&str>) {
        let run = self.run;
        let spans = spans::of(run);
        let since_ns = spans.iter().find(|span| span.kind == SpanKind::Fault).map_or(damaged_ns, |span| span.from);
        let ends = |span: &spans::Span| [span.from, if span.kind == SpanKind::Role { span.from } else { span.to }];
        let moments: Vec<u64> = spans.iter().flat_map(ends).chain([damaged_ns]).collect();

        let (mut shapes, mut words, mut ranked) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        for (event, record) in run.records[..self.at].iter().enumerate() {
            let (Payload::Output { line, .. }, Some(node)) = (&record.payload, record.node.as_deref()) else {
                continue;
            };
            let line = without_time(line).to_lowercase();
            let shape = shape(&line);
            if self.clients.contains(node) || shape.is_empty() || !shapes.insert(shape) || record.at_ns < since_ns {
                continue;
            }
            // A word counts once, or else the many steps of one failover would fill the story.
            let is_involved = involved.contains(node);
            let mut has = |list: &[&'static str]| {
                let new = list.iter().filter(|word| line.contains(*word) && words.insert((**word, is_involved)));
                new.count().min(1)
            };
            let is_near = moments.iter().any(|at| at.abs_diff(record.at_ns) <= NEAR_NS);
            let weight = (4 * has(&DAMAGE)).max(3 * has(&CHANGE)).max(has(&TROUBLE));
            ranked.push((weight + usize::from(is_involved) + usize::from(is_near), Reverse(event)));
        }
        ranked.sort_by_key(|rank| Reverse(*rank));
        let mut counts: BTreeMap<Option<&str>, usize> = BTreeMap::new();
        let has_room = |(_, Reverse(event)): &(usize, Reverse<usize>)| {
            let count = counts.entry(run.records[*event].node.as_deref()).or_default();
            *count += 1;
            *count <= MAX_OF_NODE
        };
        // The best lines displace the lesser parts of operations, and the others only fill the story.
        for ((_, Reverse(event)), weight) in
            ranked.into_iter().filter(has_room).take(MAX_LINES).zip((0..=85).rev().step_by(3))
        {
            self.add(event, weight, printed(&run.records[event]));
        }
    }
}

/// The sentence for a line of output.
pub(super) fn printed(record: &Record) -> String {
    let node = record.node.as_deref().unwrap_or_default();
    let stream = if output::is_stderr(record) { "stderr" } else { "stdout" };
    let line = if let Payload::Output { line, .. } = &record.payload { line } else { &record.text };
    format!("{node} prints to {stream}: {}", clipped(without_time(line)))
}

/// A line without the time of day at its beginning, and without what precedes that. The story has a time of its own.
fn without_time(line: &str) -> &str {
    let is_time =
        |part: &[u8]| part.iter().zip(b"00:00:00").all(|(c, of)| c == of || c.is_ascii_digit() && *of == b'0');
    // A date and a process take no more room, and no message begins with them.
    let time = line.as_bytes().windows(8).take(24).position(is_time).filter(|_| !line.starts_with('{'));
    time.and_then(|time| line[time..].split_once(' '))
        .map_or(line, |(_, rest)| rest.trim_start().trim_start_matches("UTC "))
}

/// The words of a line that have no digit, which stay the same from one occurrence to the next.
fn shape(line: &str) -> String {
    let words = line.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    words.filter(|word| word.chars().all(char::is_alphabetic)).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::without_time;

    #[test]
    fn only_a_time_at_the_beginning_is_removed() {
        assert_eq!(without_time("100:M 01 Jan 2026 00:00:01.306 * Ready"), "* Ready");
        assert_eq!(without_time("2026-01-01T00:00:02.083Z  WARN slow"), "WARN slow");
        for line in
            ["the lease of this client ends at 00:00:09 today", r#"{"ts":"00:00:02", "level":"warn"}"#, "00:00:02"]
        {
            assert_eq!(without_time(line), line);
        }
    }
}
