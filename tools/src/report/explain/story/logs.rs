//! The rules for the output of programs.
//!
//! A server prints hundreds of lines at each start and at each election. Of use are those that it does not print while
//! all is well, so a line is unusual only if it is the first of its shape, and comes after the trouble began.

use std::collections::BTreeSet;

use builtin::{OutputPart, OutputParts};
use seedbed::trace::{Kind, Payload, Record};

use super::facts::Facts;
use super::groups::{Group, by_turns, lists, shape, singly};
use crate::report::explain::output;

/// The most lines of one node, or near one event.
const MAX_LINES: usize = 4;

/// The lines that a test has printed itself, the latest first.
pub(super) fn of_test(facts: &Facts<'_>) -> Vec<Group> {
    let mut parts = OutputParts::default();
    let mut is_own = |line: &str| parts.of(line) == OutputPart::Own && !line.trim().is_empty();
    let own = Vec::from_iter(facts.past().rev().filter(|(_, record)| line(record).is_some_and(&mut is_own)));
    singly(own.into_iter().rev().map(|(event, _)| event))
}

/// The last lines of different shapes of each node, those of the failing one first. A server that cannot serve often
/// says why, and repeats it. If a result is wrong, the last lines are of no interest. What a client prints to stdout
/// are the results of its operations, which are told as such.
pub(super) fn last(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    if records[facts.at].kind == Kind::Op && !facts.cited.is_empty() && facts.node.is_some() {
        return Vec::new();
    }
    let lines = facts.events(|it| line(it).is_some() && (output::is_stderr(it) || !facts.is_of_client(it)));
    let groups = lists(lines, |&event| (&records[event].node, line(&records[event]).map(shape)));
    let (own, others): (Vec<Group>, _) =
        groups.into_iter().partition(|it| records[it[0]].node.as_deref() == facts.node);
    own.into_iter().take(MAX_LINES).chain(by_turns(&lists(others, |it| &records[it[0]].node), MAX_LINES)).collect()
}

/// The unusual lines of the servers that are nearest to the damage, to each fault, crash and change of role, and to the
/// failure.
pub(super) fn unusual(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    let since_ns = facts.faults().next().map_or(facts.damaged_ns(), |fault| fault.from);
    let mut shapes = BTreeSet::from([String::new()]);
    let is_new = |(_, record): &(usize, &Record)| {
        line(record).is_some_and(|line| !facts.is_of_client(record) && shapes.insert(shape(without_time(line))))
    };
    let lines = facts.past().rev().filter(is_new).filter(|(_, record)| record.at_ns >= since_ns);
    let mut lines = Vec::from_iter(lines.map(|(event, _)| event));

    let is_turn = |record: &Record| matches!(record.payload, Payload::Undo(_) | Payload::Boot { .. });
    let damage = records.partition_point(|record| record.at_ns < facts.damaged_ns());
    let moments = facts.spans.iter().map(|span| span.event).chain(facts.events(is_turn)).chain([damage, facts.at]);
    let moments = Vec::from_iter(moments);
    let nearest = |event: &usize| moments.iter().map(|moment| (moment.abs_diff(*event), *moment)).min();
    lines.sort_by_cached_key(nearest);
    let by_moment = lists(lines, |event| nearest(event).map(|(_, moment)| moment));
    singly(by_turns(&lists(by_turns(&by_moment, MAX_LINES), |event| &records[*event].node), MAX_LINES))
}

/// The line that a program has printed.
fn line(record: &Record) -> Option<&str> {
    if let Payload::Output { line, .. } = &record.payload { Some(line) } else { None }
}

/// A line without the time of day at its beginning, and without what precedes that. The story has a time of its own.
pub(super) fn without_time(line: &str) -> &str {
    let is_time =
        |part: &[u8]| part.iter().zip(b"00:00:00").all(|(c, of)| c == of || c.is_ascii_digit() && *of == b'0');
    // A date and a process take no more room, and no message begins with them.
    let time = line.as_bytes().windows(8).take(24).position(is_time).filter(|_| !line.starts_with('{'));
    time.and_then(|time| line[time..].split_once(' '))
        .map_or(line, |(_, rest)| rest.trim_start().trim_start_matches("UTC "))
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
