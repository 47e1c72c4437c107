//! The text that precedes the timeline of a narrative: the check's explanation, and a few lines that describe the
//! missed write, such as:
//!
//! ```text
//! client-0's put { key: "k", value: "a" } was acknowledged by server-0 at 0.052s,
//! but client-0's get { key: "k" }, answered by server-0 at 0.241s, does not reflect it.
//! ```

use std::ops::Range;

use seedbed::history::{Ended, Line};

use super::facts::Facts;
use super::groups::Group;
use super::times::Precision;
use super::values::clip_value;
use super::{cited, threads};
use crate::base::text;
use crate::report::explain::exchange;

/// The maximum number of lines of the check's explanation that a narrative repeats.
const MAX_EXPLANATION_LINES: usize = 9;
/// The maximum length of the line that says what a waiting client has tried. Its last error may quote a long reply.
const MAX_ATTEMPTS_BYTES: usize = 200;
/// The number of lines with which the explanation of a linearizability violation summarises it.
const SUMMARY_LINES: usize = 2;

/// The start of the line with which a failed cluster test introduces the output of a node.
const LAST_OUTPUT: &str = "the last output of ";

/// The lines of the check's explanation that the narrative repeats.
pub(super) fn explanation(facts: &Facts<'_>) -> Vec<String> {
    let failure = facts.failure;
    let mut lines: Vec<String> = failure.explanation.lines().map(str::to_owned).collect();

    let have_servers_stalled = facts.run.has_programs() && !facts.is_single_node_test() && failure.kind.is_liveness();
    if have_servers_stalled {
        // Such an explanation has a title, an indented line for each waiting client, and then the stacks of all
        // programs, which may take hundreds of lines. Only the first two parts are kept.
        let client_lines = lines.iter().skip(1).take_while(|line| line.starts_with(' ')).count();
        let kept = 1 + client_lines;
        for line in &mut lines[..kept] {
            *line = text::clipped(MAX_ATTEMPTS_BYTES, line);
        }
        let stacks = kept..lines.len();
        omit(&mut lines, stacks, " with the stacks and output of the programs");
    } else if lines.len() > MAX_EXPLANATION_LINES
        && let Some(output) = lines.iter().position(|line| line.starts_with(LAST_OUTPUT))
    {
        // If only its end were cut, an earlier line would look like the last one.
        let rest = output.min(MAX_EXPLANATION_LINES)..lines.len();
        omit(&mut lines, rest, "");
    } else {
        // A linearizability violation has a summary, then the legal operations, and the illegal ones last. So its
        // middle is omitted, whereas other explanations lose their end.
        let kept = if failure.linearization().is_some() { SUMMARY_LINES } else { MAX_EXPLANATION_LINES };
        let excess = lines.len().saturating_sub(MAX_EXPLANATION_LINES);
        omit(&mut lines, kept..kept + excess, "");
    }
    lines
}

/// Replaces a range of lines by one line that gives their number, followed by `remark`.
fn omit(lines: &mut Vec<String>, range: Range<usize>, remark: &str) {
    if !range.is_empty() {
        let gap = format!("... {}{remark}: see `dst replay`", text::count(range.len() as u64, "more line"));
        lines.splice(range, [gap]);
    }
}

/// Describes the missed write, and says which faults and preemptions the timeline omits.
pub(super) fn lines(facts: &Facts<'_>, timeline: &[Group], precision: Precision) -> Vec<String> {
    let mut lines = describe_damage(facts, precision);

    // Another check may describe the same wrong step better.
    let mut later = facts.run.report.later_failures.iter();
    if let Some(twin) = later.find(|it| it.at_ns == facts.failure.at_ns && it.mentions.comparison().is_some()) {
        lines.push(format!("`{}` fails at the same time: {}", twin.signature, clip_value(&twin.explanation)));
    }

    lines.extend(describe_hidden_faults(facts, timeline));

    let count = facts.run.report.programs.preemptions.len();
    if count > threads::FEW_PREEMPTIONS && !threads::preemptions(facts).is_empty() {
        let advice = "The longest are listed, but they may be irrelevant; `dst shrink` finds those that matter.";
        lines.push(format!("The run has {count} preemptions. {advice}"));
    }
    lines
}

/// Says how many faults have no line of their own, if any.
fn describe_hidden_faults(facts: &Facts<'_>, timeline: &[Group]) -> Option<String> {
    let omitted = facts.faults().filter(|fault| !timeline.iter().any(|group| group.contains(&fault.event))).count();
    let has_line = |event| timeline.iter().any(|group| group[0] == event);
    let statement = if omitted > 0 {
        format!("This timeline omits {}", text::count(omitted as u64, "more fault"))
    } else if !facts.faults().all(|fault| has_line(fault.event)) {
        format!("The run has {} faults, and those of one kind share a line", facts.faults().count())
    } else {
        return None;
    };
    let advice = if facts.run.may_be_shrunk { "" } else { "; `dst shrink` removes those that do not matter" };
    Some(format!("{statement}{advice}."))
}

/// Names the missed write and the operation that has missed it. Returns no lines for other kinds of failure.
fn describe_damage(facts: &Facts<'_>, precision: Precision) -> Vec<String> {
    let Some(damage) = &facts.damage else { return Vec::new() };
    let write = &facts.history[damage.main_write];
    let read = &facts.history[damage.missed_by];

    // A transaction may legally miss a concurrent one. Then only the cycle as a whole is wrong, and the check explains
    // that.
    let is_concurrent = write.ended_ns.is_some_and(|ended_ns| read.invoked_ns <= ended_ns);
    if facts.failure.cycle().is_some() && is_concurrent {
        return Vec::new();
    }

    let write_line = match describe_reply(facts, write, precision) {
        // It is no fault to miss a write that is still in progress, unless something shows that it had taken effect.
        Some(_) if write.ended_ns > Some(read.invoked_ns) => format!("{} took effect before its reply,", name(write)),
        Some(reply) => format!("{} was acknowledged {reply},", name(write)),
        None => format!("{} took effect without a reply,", name(write)),
    };
    let read_line = match describe_reply(facts, read, precision) {
        Some(reply) => format!("but {}, answered {reply}, does not reflect it.", name(read)),
        None => format!("but {} does not reflect it.", name(read)),
    };
    let mut lines = vec![write_line, read_line];

    if let [first, .., last] = damage.writes[..] {
        let first = &facts.history[first];
        let last = &facts.history[last];
        let from = precision.format(first.invoked_ns);
        let to = precision.format(last.ended_ns.unwrap_or(last.invoked_ns));
        lines.push(format!("In all, {} writes from {from} to {to} are {}.", damage.writes.len(), damage.fate()));
    }
    if let Some(paused) = cited::paused_operation(facts) {
        lines.push(format!("In between, {} resumed after a pause.", name(&facts.history[paused])));
    }
    lines
}

/// Names an operation by its client and its input.
fn name(operation: &Line) -> String {
    format!("{}'s {}", operation.node, clip_value(&operation.input))
}

/// Says who has answered a successful operation and when, as in `by server-0 at 0.052s`.
fn describe_reply(facts: &Facts<'_>, operation: &Line, precision: Precision) -> Option<String> {
    if operation.outcome != Some(Ended::Ok) {
        return None;
    }
    let ended_ns = operation.ended_ns?;
    let time = precision.format(ended_ns);
    match exchange::replying_server(facts.run, operation) {
        Some(server) => Some(format!("by {server} at {time}")),
        None => Some(format!("at {time}")),
    }
}
