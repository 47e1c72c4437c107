//! The rules for the output of programs, and for the logs of native systems.
//!
//! The user's own code logs what its author finds important, so any line with [new values](changes) is shown. But a
//! server prints hundreds of lines at each start and at each election. One of those counts as *unusual* only if it is
//! the first of its [`shape`], and does not precede the first fault.
//!
//! A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of the run,
//! and each group becomes one sentence. The *damage* is the moment at which the trouble began, such as the write that a
//! later read has missed.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex_lite::Regex;
use seedbed::existing_tests::output::{OutputPart, OutputParts};
use seedbed::trace::{Kind, Payload, Record};

use super::facts::Facts;
use super::groups::{Group, group_by, interleave, shape, singletons};
use super::trail;
use crate::report::explain::output;

/// The maximum number of lines that are selected for one node, or near one event.
const MAX_LINES: usize = 4;
/// The form of a time of day in a log line, where `0` stands for any digit.
const TIME_PATTERN: &[u8] = b"00:00:00";
/// A timestamp begins within this many bytes, which leaves room for a process id and a date. A later time is part of
/// the message.
const MAX_TIME_OFFSET: usize = 24;

static TIME_OF_DAY: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\d\d:\d\d:\d\d([.,]\d+)?").expect("it is valid"));
static VERBOSE_LEVEL: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\b(DEBUG|TRACE)\b").expect("it is valid"));

/// The lines that a test has printed itself, the latest first.
pub(super) fn test_output(facts: &Facts<'_>) -> Vec<Group> {
    let mut parts = OutputParts::default();
    let mut own = Vec::new();
    // `parts` has state, and must see the lines in the order in which they were printed.
    for (event, record) in facts.records_in_order() {
        let Some(line) = line(record) else { continue };
        if parts.of(line) == OutputPart::Own && !line.trim().is_empty() {
            own.push(event);
        }
    }
    singletons(own.into_iter().rev())
}

/// The lines that matter in the user's own logs, in three classes: those that have a failing value, those after the
/// first fault that their node has not printed before with the same values, and such lines of the levels below `INFO`.
/// A class has a list for each statement. The same line on several nodes shares a sentence.
pub(super) fn changes(facts: &Facts<'_>) -> [Vec<Vec<Group>>; 3] {
    let first = facts.after_first_fault().next().map_or(facts.failure_event, |(event, _)| event);
    let values = trail::failing_values(facts);
    let mut seen = BTreeSet::new();
    let mut classes = [Vec::new(), Vec::new(), Vec::new()];
    for (event, record) in facts.records_in_order().filter(|(_, it)| it.kind == Kind::Log && it.node.is_some()) {
        let is_native = !facts.run.has_programs() && record.payload == Payload::None;
        let Some(printed) = line(record).or(is_native.then_some(&record.text)) else { continue };
        let text = TIME_OF_DAY.replace_all(&plain(printed), "").into_owned();
        let is_new = seen.insert((&record.node, text.clone()));
        if !is_own_line(facts, record, printed) {
            continue;
        }
        if values.iter().any(|value| value.since_ns <= record.at_ns && value.is_in(text.as_bytes())) {
            classes[0].push((event, text));
        } else if is_new && event >= first {
            classes[if VERBOSE_LEVEL.is_match(&text) { 2 } else { 1 }].push((event, text));
        }
    }
    classes.map(|lines| {
        let events = |same: &Vec<(usize, String)>| same.iter().map(|(event, _)| *event).collect();
        let statements = group_by(group_by(lines, |(_, text)| text.clone()), |same| shape(&same[0].1));
        statements.iter().map(|statement| statement.iter().map(events).collect()).collect()
    })
}

/// A line without its colours.
pub(super) fn plain(line: &str) -> String {
    anstream::adapter::strip_str(line).to_string()
}

/// Whether a line comes neither from libtest nor from the test's panic, which the explanation has already.
pub(super) fn is_own_line(facts: &Facts<'_>, record: &Record, line: &str) -> bool {
    let is_quoted = facts.is_on_client(record) && output::is_stderr(record) && facts.failure.explanation.contains(line);
    !line.trim().is_empty() && !is_quoted && OutputParts::default().of(line) == OutputPart::Own
}

/// The last lines of each node, one of each shape, beginning with the failing node. A server that cannot serve often
/// says why, and repeats it.
///
/// Nothing is returned if an operation had a wrong result, for which the last lines are of no interest. The stdout of
/// clients is left out, because it has the results of their operations, which other rules describe.
pub(super) fn last_lines(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    let is_wrong_result =
        records[facts.failure_event].kind == Kind::Op && !facts.cited.is_empty() && facts.failing_node.is_some();
    if is_wrong_result {
        return Vec::new();
    }

    let lines = facts
        .latest_events(|record| line(record).is_some() && (output::is_stderr(record) || !facts.is_on_client(record)));
    let groups = group_by(lines, |&event| (&records[event].node, line(&records[event]).map(shape)));
    let (mut on_failing_node, elsewhere): (Vec<Group>, Vec<Group>) =
        groups.into_iter().partition(|group| records[group[0]].node.as_deref() == facts.failing_node);

    on_failing_node.truncate(MAX_LINES);
    let by_node = group_by(elsewhere, |group| &records[group[0]].node);
    [on_failing_node, interleave(&by_node, MAX_LINES)].concat()
}

/// The unusual lines of the servers that are nearest to the [`turning_points`] of the run.
pub(super) fn unusual_lines(facts: &Facts<'_>) -> Vec<Group> {
    let points = turning_points(facts);
    let mut lines = all_unusual_lines(facts);
    lines.sort_by_cached_key(|&event| {
        let point = nearest_point(&points, event);
        (point.abs_diff(event), point)
    });

    // Limit the lines near each turning point, and then the lines of each node.
    let by_point = group_by(lines, |&event| nearest_point(&points, event));
    let by_node = group_by(interleave(&by_point, MAX_LINES), |&event| &facts.run.records[event].node);
    singletons(interleave(&by_node, MAX_LINES))
}

/// The events of all unusual lines of the servers, in order.
fn all_unusual_lines(facts: &Facts<'_>) -> Vec<usize> {
    let since_ns = facts.faults().next().map_or(facts.damaged_ns(), |fault| fault.from);
    // A line without words has the empty shape, and is never unusual.
    let mut shapes = BTreeSet::from([String::new()]);
    let mut lines = Vec::new();
    for (event, record) in facts.records_in_order() {
        let Some(line) = line(record) else { continue };
        if facts.is_on_client(record) {
            continue;
        }
        let is_new = shapes.insert(shape(without_time(line)));
        if is_new && record.at_ns >= since_ns {
            lines.push(event);
        }
    }
    lines
}

/// The events around which output is of interest: the damage, the failure, and each fault, crash, recovery and change
/// of role.
fn turning_points(facts: &Facts<'_>) -> BTreeSet<usize> {
    let damage = facts.run.records.partition_point(|record| record.at_ns < facts.damaged_ns());
    let mut points = BTreeSet::from([damage, facts.failure_event]);
    points.extend(facts.spans.iter().map(|span| span.event));
    points.extend(facts.latest_events(|record| matches!(record.payload, Payload::Undo(_) | Payload::Boot { .. })));
    points
}

fn nearest_point(points: &BTreeSet<usize>, event: usize) -> usize {
    points.iter().copied().min_by_key(|point| point.abs_diff(event)).expect("the failure is a turning point")
}

/// The line that a program has printed.
pub(super) fn line(record: &Record) -> Option<&str> {
    if let Payload::Output { line, .. } = &record.payload { Some(line) } else { None }
}

/// Removes the timestamp at the beginning of a log line, and whatever precedes it, since the narrative shows its own
/// times. A line of JSON is left as it is.
pub(super) fn without_time(line: &str) -> &str {
    if line.starts_with('{') {
        return line;
    }
    let mut candidates = line.as_bytes().windows(TIME_PATTERN.len()).take(MAX_TIME_OFFSET);
    let Some(time_start) = candidates.position(is_time_of_day) else { return line };
    let Some((_, message)) = line[time_start..].split_once(' ') else { return line };
    message.trim_start().trim_start_matches("UTC ")
}

fn is_time_of_day(bytes: &[u8]) -> bool {
    bytes.iter().zip(TIME_PATTERN).all(|(byte, expected)| match expected {
        b'0' => byte.is_ascii_digit(),
        _ => byte == expected,
    })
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
