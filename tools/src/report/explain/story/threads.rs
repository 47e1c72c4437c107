//! The threads' side of a story: the preemptions that can reveal a race, and the goroutines at a failure.

use seedbed::trace::{Goroutines, Payload, Preemption, Record};

use super::facts::Facts;
use super::groups::{Group, singly};
use crate::base::text::{self, count};
use crate::exec::recording::Recording;

/// A run with at most this many preemptions at sites has all of them told. A shrunk run has so few.
pub(super) const FEW: usize = 8;

/// The number of preemptions that are told of any other run.
const LONGEST: usize = 3;

/// The most stacks of goroutines, and the most frames of each. The trace and the page have all of them.
const MAX_STACKS: usize = 12;
const MAX_FRAMES: usize = 8;

/// All preemptions if they are few. Otherwise the longest ones since the damage in the servers' own code, which is the
/// code that has source lines; without servers, as in a test, the clients count. If the run has faults, none of these
/// are told, because the faults are the likelier cause.
pub(super) fn preemptions(facts: &Facts<'_>) -> Vec<Group> {
    let (run, clients) = (facts.run, &facts.clients);
    let has_servers = run.nodes.len() > clients.len();
    let are_few = (1..=FEW).contains(&run.report.preemptions.len());
    // A Go test goes on after its first failure, but nothing that follows can have caused that.
    let goroutines = last_goroutines(run, facts.at);
    let end = goroutines.first().filter(|_| builtin::is_test_failure(&facts.failure.kind)).map_or(facts.at, |it| it.0);
    let records = &run.records[..end];
    if !are_few && records.iter().any(|record| matches!(record.payload, Payload::Fault(_))) {
        return Vec::new();
    }
    let began = facts.cited.iter().map(|&op| facts.history[op].invoked_ns).min().unwrap_or(facts.failure.at_ns);
    let mut told = Vec::new();
    for (event, record) in records.iter().enumerate() {
        let (Payload::Preemption(preemption), Some(node)) = (&record.payload, &record.node) else { continue };
        let is_suspect = record.at_ns >= began && !(has_servers && clients.contains(&**node));
        if are_few || is_suspect && preemption.place.is_some() {
            told.push((preemption.away_ns, event));
        }
    }
    told.sort_unstable();
    singly(told.into_iter().rev().take(if are_few { FEW } else { LONGEST }).map(|(_, event)| event))
}

/// Describes a preemption.
pub(super) fn sentence(node: &str, Preemption { thread, away_ns, place, site }: &Preemption) -> String {
    let place = place.clone().or_else(|| Some(format!("at {}", site.as_ref()?))).unwrap_or_default();
    // A preemption at a site is recorded when it begins, and any other only if threads have run during it.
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
    if let more @ 1.. = last.len().saturating_sub(MAX_STACKS) {
        lines.push(format!("  ... {}: see `dst replay --trace`", count(more as u64, "more stack")));
    }
    lines.push(String::new());
    lines
}
