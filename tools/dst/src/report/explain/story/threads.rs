//! The parts of a story that concern threads: the preemptions that may have revealed a race, and the stacks of the
//! goroutines at the failure.

use check::sort;
use seedbed::trace::{Goroutines, Payload, Preemption, Record};
use toolchains::test::is_test_failure;

use super::facts::Facts;
use super::groups::{Group, singletons};
use crate::base::text::{self, count};
use crate::exec::recording::Recording;

/// If a run has at most this many preemptions at sites, as a shrunk run does, the story includes all of them.
pub(super) const FEW: usize = 8;

/// The number of preemptions that the story includes if the run does not have [few](FEW).
const LONGEST: usize = 3;

/// The most stacks of goroutines, and the most frames of each. The trace and the page have all of them.
const MAX_STACKS: usize = 12;
const MAX_FRAMES: usize = 8;

/// Selects all preemptions if there are [few](FEW). Otherwise it selects the longest ones since the first cited
/// operation that are in a server's own code, which is the code that has source lines. In a run without servers, such
/// as a test, those of the clients count. If a run with many preemptions also has faults, none is selected, because the
/// faults are the likelier cause.
pub(super) fn preemptions(facts: &Facts<'_>) -> Vec<Group> {
    let run = facts.run;
    let clients = &facts.clients;
    let has_servers = run.nodes.len() > clients.len();
    let are_few = (1..=FEW).contains(&run.report.programs.preemptions.len());
    // A Go test goes on after its first failure, but nothing that follows can have caused that.
    let goroutines = last_goroutines(run, facts.at);
    let end = match goroutines.first() {
        Some((event, _)) if is_test_failure(&facts.failure.kind) => *event,
        _ => facts.at,
    };
    let records = &run.records[..end];
    if !are_few && records.iter().any(|record| matches!(record.payload, Payload::Fault(_))) {
        return Vec::new();
    }

    let began = facts.cited.iter().map(|&op| facts.history[op].invoked_ns).min().unwrap_or(facts.failure.at_ns);
    let mut selected = Vec::new();
    for (event, record) in records.iter().enumerate() {
        let (Payload::Preemption(preemption), Some(node)) = (&record.payload, &record.node) else { continue };
        let is_suspect = record.at_ns >= began && !(has_servers && clients.contains(&**node));
        if are_few || (is_suspect && preemption.place.is_some()) {
            selected.push((preemption.away_ns, event));
        }
    }
    sort::ascending(&mut selected);
    singletons(selected.into_iter().rev().take(if are_few { FEW } else { LONGEST }).map(|(_, event)| event))
}

/// Describes a preemption.
pub(super) fn sentence(node: &str, Preemption { thread, away_ns, place, site }: &Preemption) -> String {
    let place = place.clone().or_else(|| Some(format!("at {}", site.as_ref()?))).unwrap_or_default();
    // A preemption at a site is recorded when it begins, and any other preemption only if threads have run
    // during it.
    let others = if site.is_some() { "" } else { ", and others ran" };
    format!("on {node}, {thread} was preempted for {} {place}{others}", text::short(*away_ns))
}

/// The goroutines of the last program that has failed, with their events. There are none unless it is a Go program.
fn last_goroutines(run: &Recording, failed_at: usize) -> Vec<(usize, &Goroutines)> {
    let recorded = run.records[..failed_at].iter().enumerate().filter_map(|(event, record)| match &record.payload {
        Payload::Goroutines(goroutines) => Some((event, &**goroutines)),
        _ => None,
    });
    let moment = |event: usize| (run.records[event].at_ns, &run.records[event].node);
    let recorded = Vec::from_iter(recorded);
    recorded.chunk_by(|(one, _), (other, _)| moment(*one) == moment(*other)).last().unwrap_or_default().to_vec()
}

/// The lines that show the [last goroutines](last_goroutines), and an empty one after them.
pub(super) fn goroutines(run: &Recording, failed_at: usize) -> Vec<String> {
    let last = last_goroutines(run, failed_at);
    let Some(&Record { at_ns, ref node, .. }) = last.first().map(|(event, _)| &run.records[*event]) else {
        return Vec::new();
    };
    let mut lines = vec![format!("goroutines on {} at {}", node.as_deref().unwrap_or_default(), seedbed::Stamp(at_ns))];
    for (_, goroutines) in last.iter().take(MAX_STACKS) {
        lines.push(format!("  {}", goroutines.title()));
        lines.extend(goroutines.lines().iter().take(MAX_FRAMES).map(|frame| format!("    {frame}")));
    }
    if last.len() > MAX_STACKS {
        let more = last.len() - MAX_STACKS;
        lines.push(format!("  ... {}: see `dst replay --trace`", count(more as u64, "more stack")));
    }
    lines.push(String::new());
    lines
}
