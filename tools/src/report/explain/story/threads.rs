//! The threads' side of a story: the preemptions that can reveal a race, and the goroutines at a failure.

use seedbed::trace::{Goroutines, Payload, Preemption, Record};

use super::Narrator;
use crate::base::text::{self, count};
use crate::exec::recording::Recording;

/// A run with at most this many preemptions at sites has all of them told. A shrunk run has so few.
const FEW: usize = 8;

/// The number of preemptions that are told of any other run.
const LONGEST: usize = 3;

/// The most stacks of goroutines, and the most frames of each. The trace and the page have all of them.
const MAX_STACKS: usize = 12;
const MAX_FRAMES: usize = 3;

impl Narrator<'_> {
    /// Tells all preemptions if they are few. Otherwise it tells the longest ones since `began` in the servers' own
    /// code, which is the code that has source lines; without servers, as in a test, the clients count. If the run has
    /// faults, it tells none of these, because the faults are the likelier cause. Returns a line for the headline if it
    /// has told only some of the preemptions that can be shrunk away.
    pub(super) fn tell_preemptions(&mut self, began: u64) -> Option<String> {
        let (run, clients) = (self.run, &self.clients);
        let has_servers = run.nodes.len() > clients.len();
        let at_sites = run.report.preemptions.len();
        let are_few = (1..=FEW).contains(&at_sites);
        // A Go test goes on after its first failure, but nothing that follows can have caused that.
        let is_of_failed_test = run.failure().is_some_and(|failure| builtin::is_test_failure(&failure.kind));
        let end = last_goroutines(run, self.at).first().filter(|_| is_of_failed_test).map_or(self.at, |first| first.0);
        let records = &run.records[..end];
        if !are_few && records.iter().any(|record| matches!(record.payload, Payload::Fault(_))) {
            return None;
        }
        let mut told = Vec::new();
        for (event, record) in records.iter().enumerate() {
            let (Payload::Preemption(preemption), Some(node)) = (&record.payload, &record.node) else { continue };
            let is_suspect = record.at_ns >= began && !(has_servers && clients.contains(&**node));
            if are_few || is_suspect && preemption.place.is_some() {
                told.push((preemption.away_ns, event, sentence(node, preemption)));
            }
        }
        told.sort_unstable();
        let told = told.into_iter().rev().take(if are_few { FEW } else { LONGEST });
        told.for_each(|(_, event, text)| self.add(event, 86, text));
        let advice = "The longest are listed, but they may be irrelevant; `dst shrink` finds those that matter.";
        (at_sites > FEW).then(|| format!("The run has {at_sites} preemptions. {advice}"))
    }
}

fn sentence(node: &str, Preemption { thread, away_ns, place, site }: &Preemption) -> String {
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

/// The lines that show the [last goroutines](last_goroutines).
pub(super) fn goroutines(run: &Recording, failed_at: usize) -> Vec<String> {
    let last = last_goroutines(run, failed_at);
    let Some(&Record { at_ns, ref node, .. }) = last.first().map(|(event, _)| &run.records[*event]) else {
        return Vec::new();
    };
    let mut lines = vec![format!("goroutines on {} at {}", node.as_deref().unwrap_or_default(), seedbed::Stamp(at_ns))];
    for (_, goroutines) in last.iter().take(MAX_STACKS) {
        lines.push(format!("  {}", goroutines.title()));
        lines.extend(goroutines.frames.iter().take(MAX_FRAMES).map(|frame| format!("    {frame}")));
    }
    if let more @ 1.. = last.len().saturating_sub(MAX_STACKS) {
        lines.push(format!("  ... {}: see `dst replay --trace`", count(more as u64, "more stack")));
    }
    lines
}
