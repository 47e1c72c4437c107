//! The rules for the output of programs.
//!
//! A server prints hundreds of lines at each start and at each election. The useful lines are those that it does not
//! print while all is well. So a line counts as *unusual* only if it is the first of its [`shape`], and does not
//! precede the first fault.

use std::collections::BTreeSet;

use seedbed::trace::{Kind, Payload, Record};
use toolchains::test::output::{OutputPart, OutputParts};

use super::facts::Facts;
use super::groups::{Group, group_by, interleave, shape, singletons};
use crate::report::explain::output;

/// The most lines of one node, or near one event.
const MAX_LINES: usize = 4;

/// The lines that a test has printed itself, the latest first.
pub(super) fn of_test(facts: &Facts<'_>) -> Vec<Group> {
    let mut parts = OutputParts::default();
    let mut own = Vec::new();
    // `parts` has state, and must see the lines in the order in which they were printed.
    for (event, record) in facts.past().rev() {
        let Some(line) = line(record) else { continue };
        if parts.of(line) == OutputPart::Own && !line.trim().is_empty() {
            own.push(event);
        }
    }
    singletons(own.into_iter().rev())
}

/// The last lines of each node, one of each shape, beginning with the failing node. A server that cannot serve often
/// says why, and repeats it.
///
/// Nothing is returned if an operation had a wrong result, for which the last lines are of no interest. The stdout of
/// clients is left out, because it has the results of their operations, which other rules describe.
pub(super) fn last(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    if records[facts.at].kind == Kind::Op && !facts.cited.is_empty() && facts.node.is_some() {
        return Vec::new();
    }
    let lines = facts.events(|it| line(it).is_some() && (output::is_stderr(it) || !facts.is_of_client(it)));
    let groups = group_by(lines, |&event| (&records[event].node, line(&records[event]).map(shape)));
    let (own, others): (Vec<Group>, _) =
        groups.into_iter().partition(|it| records[it[0]].node.as_deref() == facts.node);
    own.into_iter().take(MAX_LINES).chain(interleave(&group_by(others, |it| &records[it[0]].node), MAX_LINES)).collect()
}

/// The unusual lines of the servers that are nearest to the damage, to each fault, crash and change of role, and to the
/// failure.
pub(super) fn unusual(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    let since_ns = facts.faults().next().map_or(facts.damaged_ns(), |fault| fault.from);
    // A line without words has the empty shape, and is never unusual.
    let mut shapes = BTreeSet::from([String::new()]);
    let mut lines = Vec::new();
    for (event, record) in facts.past().rev() {
        let Some(line) = line(record) else { continue };
        if facts.is_of_client(record) {
            continue;
        }
        let is_new = shapes.insert(shape(without_time(line)));
        if is_new && record.at_ns >= since_ns {
            lines.push(event);
        }
    }

    let is_recovery = |record: &Record| matches!(record.payload, Payload::Undo(_) | Payload::Boot { .. });
    let damage = records.partition_point(|record| record.at_ns < facts.damaged_ns());
    let moments = facts.spans.iter().map(|span| span.event).chain(facts.events(is_recovery)).chain([damage, facts.at]);
    let moments = Vec::from_iter(moments);
    let nearest = |event: &usize| moments.iter().map(|moment| (moment.abs_diff(*event), *moment)).min();
    lines.sort_by_cached_key(nearest);
    let by_moment = group_by(lines, |event| nearest(event).map(|(_, moment)| moment));
    // Limit the lines near each moment, and then those of each node.
    let by_node = group_by(interleave(&by_moment, MAX_LINES), |event| &records[*event].node);
    singletons(interleave(&by_node, MAX_LINES))
}

/// The line that a program has printed.
pub(super) fn line(record: &Record) -> Option<&str> {
    if let Payload::Output { line, .. } = &record.payload { Some(line) } else { None }
}

/// Removes the timestamp at the beginning of a log line, and whatever precedes it, since the story shows its own times.
/// A line of JSON is left as it is.
pub(super) fn without_time(line: &str) -> &str {
    if line.starts_with('{') {
        return line;
    }
    let is_time =
        |part: &[u8]| part.iter().zip(b"00:00:00").all(|(c, of)| c == of || (c.is_ascii_digit() && *of == b'0'));
    // The time must begin within the first 24 bytes, which leaves room for a process id and a date. A later one is part
    // of the message.
    let time = line.as_bytes().windows(8).take(24).position(is_time);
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
