//! The text that precedes the timeline of a story: the check's explanation, and a few lines that describe the missed
//! write.

use seedbed::history::{Ended, Line};

use super::facts::Facts;
use super::groups::Group;
use super::times::Precision;
use super::values::clipped;
use super::{operations, threads};
use crate::base::text;
use crate::report::explain::exchange;

/// The maximum number of lines of the check's explanation that a story repeats.
const MAX_EXPLANATION_LINES: usize = 9;
/// The maximum length of the line that says what a waiting client has tried. Its last error may quote a long reply.
const MAX_ATTEMPTS_BYTES: usize = 200;

/// The lines of the check's explanation that the story repeats.
pub(super) fn explanation(facts: &Facts<'_>, precision: Precision) -> Vec<String> {
    let failure = facts.failure;
    // Times are shortened only in the explanation of a history checker. Other checks may print numbers that merely look
    // like virtual times.
    let whole =
        if failure.details.is_some() { &precision.applied_to(&failure.explanation) } else { &failure.explanation };
    let mut lines: Vec<String> = whole.lines().map(str::to_owned).collect();
    let have_servers_stalled = facts.run.has_programs() && !facts.is_of_test() && failure.kind.is_liveness();
    let omitted = if have_servers_stalled {
        // The indented lines of the clients are followed by the stacks of all programs, which may be hundreds.
        let clients = lines.iter().skip(1).take_while(|line| line.starts_with(' ')).count();
        for line in &mut lines[..=clients] {
            *line = text::clipped(MAX_ATTEMPTS_BYTES, line);
        }
        1 + clients..lines.len()
    } else {
        // A linearizability violation has two lines of summary, then the legal operations, and the illegal ones last.
        // So its middle is omitted, whereas other explanations lose their end.
        let kept = if failure.linearization().is_some() { 2 } else { MAX_EXPLANATION_LINES };
        kept..kept + lines.len().saturating_sub(MAX_EXPLANATION_LINES)
    };
    if !omitted.is_empty() {
        let about = if have_servers_stalled { " with the stacks and output of the programs" } else { "" };
        let gap = format!("... {}{about}: see `dst replay`", text::count(omitted.len() as u64, "more line"));
        lines.splice(omitted, [gap]);
    }
    lines
}

/// The damage, and what the timeline leaves out.
pub(super) fn of(facts: &Facts<'_>, story: &[Group], precision: Precision) -> Vec<String> {
    let mut lines = damage(facts, precision);
    let omitted_faults = facts.faults().filter(|fault| story.iter().all(|group| group[0] != fault.event)).count();
    if omitted_faults > 0 {
        let more = text::count(omitted_faults as u64, "more fault");
        lines.push(format!("This timeline omits {more}; `dst shrink` removes those that do not matter."));
    }
    let count = facts.run.report.programs.preemptions.len();
    if count > threads::FEW && !threads::preemptions(facts).is_empty() {
        let advice = "The longest are listed, but they may be irrelevant; `dst shrink` finds those that matter.";
        lines.push(format!("The run has {count} preemptions. {advice}"));
    }
    lines
}

fn damage(facts: &Facts<'_>, precision: Precision) -> Vec<String> {
    let Some(damage) = &facts.damage else { return Vec::new() };
    let [write, by] = [damage.nearest, damage.by].map(|op| &facts.history[op]);
    // A transaction may legally miss a concurrent one. Then only the cycle as a whole is wrong, and the check explains
    // that.
    if facts.failure.cycle().is_some() && Some(by.invoked_ns) <= write.ended_ns {
        return Vec::new();
    }
    let name = |line: &Line| format!("{}'s {}", line.node, clipped(&line.input));
    let end = |line: &Line| {
        let server = exchange::server(facts.run, line).map_or(String::new(), |server| format!(" by {server}"));
        let ended_ns = line.ended_ns.filter(|_| line.outcome == Some(Ended::Ok));
        ended_ns.map(|at| format!("{server} at {}", precision.time(at)))
    };
    let acknowledged =
        end(write).map_or("took effect without a reply".to_owned(), |end| format!("was acknowledged{end}"));
    let answered = end(by).map_or(String::new(), |end| format!(", answered{end},"));
    let mut lines =
        vec![format!("{} {acknowledged},", name(write)), format!("but {}{answered} does not reflect it.", name(by))];
    if let [first, .., last] = damage.writes[..] {
        let first = &facts.history[first];
        let last = &facts.history[last];
        let [from, to] = [first.invoked_ns, last.ended_ns.unwrap_or(last.invoked_ns)].map(|at| precision.time(at));
        lines.push(format!("In all, {} writes from {from} to {to} are {}.", damage.writes.len(), damage.fate()));
    }
    if let Some(paused) = operations::paused(facts) {
        lines.push(format!("In between, {} resumed after a pause.", name(&facts.history[paused])));
    }
    lines
}
