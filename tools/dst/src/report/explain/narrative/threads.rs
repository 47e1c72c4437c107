//! The parts of a narrative that concern threads: the preemptions that may have revealed a race, and the stacks of the
//! goroutines at the failure.
//!
//! A *site* is an instruction or a system call at which the simulator can preempt a thread. The `place` of a preemption
//! is its location in the source code, if that is known.

use check::sort;
use seedbed::existing_tests::is_test_failure;
use seedbed::trace::{Goroutines, Payload, Preemption, Record};

use super::facts::Facts;
use super::groups::{Group, singletons};
use crate::base::text::{self, count};
use crate::exec::recording::Recording;

/// If a run has at most this many preemptions at sites, as a shrunk run does, the narrative includes all of them.
pub(super) const FEW_PREEMPTIONS: usize = 8;

/// The number of preemptions that the narrative includes if the run has more than that.
const LONGEST_PREEMPTIONS: usize = 3;

/// The maximum number of stacks of goroutines, and of frames in each. The trace and the page have all of them.
const MAX_STACKS: usize = 12;
const MAX_FRAMES: usize = 8;

/// Selects all preemptions if there are few, and otherwise the longest suspicious ones. The longest comes first.
pub(super) fn preemptions(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records[..first_sign_of_failure(facts)];
    let are_few = (1..=FEW_PREEMPTIONS).contains(&facts.run.report.programs.preemptions.len());
    // A fault is a likelier cause than any one of many preemptions.
    if !are_few && records.iter().any(|record| matches!(record.payload, Payload::Fault(_))) {
        return Vec::new();
    }

    let mut by_length = Vec::new();
    for (event, record) in records.iter().enumerate() {
        let Payload::Preemption(preemption) = &record.payload else { continue };
        let Some(away_ns) = preemption.away_ns else { continue };
        if record.node.is_some() && (are_few || is_suspicious(facts, record, preemption)) {
            by_length.push((away_ns, event));
        }
    }
    sort::ascending(&mut by_length);

    let limit = if are_few { FEW_PREEMPTIONS } else { LONGEST_PREEMPTIONS };
    let longest_first = by_length.into_iter().rev().map(|(_, event)| event);
    singletons(longest_first.take(limit))
}

/// The places at which the fault `preempt` has held threads, those nearest to the damage first.
pub(super) fn holds(facts: &Facts<'_>) -> Vec<Group> {
    let is_hold = |record: &Record| matches!(&record.payload, Payload::Preemption(it) if it.away_ns.is_none());
    let mut holds = Vec::from_iter(facts.latest_events(is_hold));
    sort::by_key(&mut holds, |&event| facts.run.records[event].at_ns.abs_diff(facts.damaged_ns()));
    singletons(holds)
}

/// The event after which nothing can have caused the failure. A Go test goes on after it has failed, so this is the
/// moment at which its goroutines were recorded.
fn first_sign_of_failure(facts: &Facts<'_>) -> usize {
    match last_goroutine_dump(facts.run, facts.failure_event) {
        Some(dump) if is_test_failure(&facts.failure.kind) => dump.event,
        _ => facts.failure_event,
    }
}

/// Whether a preemption has hit a server's own code, which is the code that has source lines, since the first cited
/// operation began. In a run without servers, such as a test, the code of the clients counts.
fn is_suspicious(facts: &Facts<'_>, record: &Record, preemption: &Preemption) -> bool {
    let has_servers = facts.run.nodes.len() > facts.clients.len();
    if has_servers && facts.is_on_client(record) {
        return false;
    }
    let invocations_ns = facts.cited.iter().map(|&op| facts.history[op].invoked_ns);
    let since_ns = invocations_ns.min().unwrap_or(facts.failure.at_ns);
    record.at_ns >= since_ns && preemption.place.is_some()
}

/// Says which thread was preempted, for how long, and where in its code.
pub(super) fn describe_preemption(node: &str, preemption: &Preemption) -> String {
    let Preemption { thread, away_ns, place, site } = preemption;
    let Some(away_ns) = away_ns else {
        let whereabouts = Vec::from_iter([site, place].into_iter().flatten().map(String::as_str));
        return format!("on {node}, {thread} is held {}", whereabouts.join(" "));
    };
    let place = match (place, site) {
        (Some(place), _) => place.clone(),
        (None, Some(site)) => format!("at {site}"),
        (None, None) => String::new(),
    };
    // A preemption at a site is recorded when it begins, and any other preemption only if threads have run during it.
    let others = if site.is_some() { "" } else { ", and others ran" };
    format!("on {node}, {thread} was preempted for {} {place}{others}", text::short(*away_ns))
}

/// The stacks that were recorded on one node at one moment, when a Go program failed.
struct GoroutineDump<'a> {
    /// The event of the first stack.
    event: usize,
    at_ns: u64,
    node: &'a str,
    stacks: Vec<&'a Goroutines>,
}

fn last_goroutine_dump(run: &Recording, failure_event: usize) -> Option<GoroutineDump<'_>> {
    let mut last: Option<GoroutineDump<'_>> = None;
    for (event, record) in run.records[..failure_event].iter().enumerate() {
        let Payload::Goroutines(stack) = &record.payload else { continue };
        let node = record.node.as_deref().unwrap_or_default();
        match &mut last {
            Some(dump) if dump.at_ns == record.at_ns && dump.node == node => dump.stacks.push(stack),
            _ => last = Some(GoroutineDump { event, at_ns: record.at_ns, node, stacks: vec![stack.as_ref()] }),
        }
    }
    last
}

/// The lines that show the goroutines of the last Go program that has failed, followed by an empty line.
pub(super) fn goroutine_stacks(run: &Recording, failure_event: usize) -> Vec<String> {
    let Some(dump) = last_goroutine_dump(run, failure_event) else { return Vec::new() };
    let mut lines = vec![format!("goroutines on {} at {}", dump.node, seedbed::Stamp(dump.at_ns))];
    for stack in dump.stacks.iter().take(MAX_STACKS) {
        lines.push(format!("  {}", stack.title()));
        lines.extend(stack.lines().iter().take(MAX_FRAMES).map(|frame| format!("    {frame}")));
    }
    if dump.stacks.len() > MAX_STACKS {
        let more = dump.stacks.len() - MAX_STACKS;
        lines.push(format!("  ... {}: see `dst replay --trace`", count(more as u64, "more stack")));
    }
    lines.push(String::new());
    lines
}
