//! Fills a story with events, by applying the rules in order of priority.
//!
//! Each rule proposes groups of events, the most informative first. The number of groups that are taken from each rule
//! is limited, which leaves room for the later rules.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::trace::Kind;
use toolchains::test::CLUSTER_BEGAN;
use toolchains::test::suite::is_suite_failure;

use super::application::Application;
use super::facts::Facts;
use super::groups::Group;
use super::{deliveries, faults, logs, operations, steps, subjects, threads, trail};
use crate::catalog::programs;

/// Leaves room for the title, the explanation, the headline and the footer within 60 lines.
const MAX_SENTENCES: usize = 38;
/// An application also needs room for the comparison with a request without faults.
const MAX_OF_APPLICATION: usize = 32;

/// The events of the story, in order.
pub(super) fn of(facts: &Facts<'_>, application: Option<&Application<'_>>) -> Vec<Group> {
    let room = if application.is_some() { MAX_OF_APPLICATION } else { MAX_SENTENCES };
    let mut story = Selection { facts, room, groups: BTreeMap::new(), covered: BTreeSet::new() };
    story.add(1, [vec![facts.at]]);
    if let Some(application) = application {
        story.add_application(application);
        return story.groups.into_values().collect();
    }
    story.add(faults::MAX_FAULTS, faults::injected(facts));
    story.add(10, faults::actions(facts));
    story.add(threads::FEW, threads::preemptions(facts));
    story.add(8, faults::consequences(facts));
    story.add(6, deliveries::disturbed(facts));
    story.add(16, operations::outlines(facts));
    story.add(10, trail::steps(facts));
    if facts.is_of_test() {
        story.add(MAX_SENTENCES, logs::of_test(facts));
    } else if facts.run.report.system == programs::TEST {
        // In a cluster test, any emitted event may be what a trigger, a wait or an invariant has seen.
        let is_emitted = |name: &str| name != CLUSTER_BEGAN && !name.starts_with("sim.");
        story.add(5, facts.events(|record| record.event().is_some_and(|it| is_emitted(&it.name))).map(|it| vec![it]));
        story.add(12, logs::of_test(facts));
        story.add(12, operations::exchanges(facts));
    } else if facts.run.has_programs() {
        story.add(8, steps::roles(facts, |_| 1));
        story.add(6, steps::observed(facts));
        story.add(10, logs::last(facts));
        story.add(10, logs::unusual(facts));
        story.add(12, operations::exchanges(facts));
    } else {
        story.add(4, steps::observed(facts));
        story.add(4, subjects::files(facts));
        story.add(12, subjects::touching(facts));
        story.add(6, steps::chain(facts));
        let nodes = Vec::from_iter(story.groups.keys().flat_map(|event| facts.nodes(*event)));
        story.add(3, steps::roles(facts, |node| nodes.iter().filter(|it| **it == node).count()));
        story.add(6, operations::exchanges(facts));
        story.add(4, steps::reactions(facts));
        story.add(14, steps::of_suspects(facts));
    }
    if !facts.has_verdict() {
        // No check points to an event, so the story shows what the clients did last.
        let operations = facts.past().filter(|(_, record)| record.kind == Kind::Op);
        story.add(6, operations.map(|(event, _)| vec![event]));
    }

    story.groups.into_values().collect()
}

struct Selection<'f, 'a> {
    facts: &'f Facts<'a>,
    /// The most sentences.
    room: usize,
    groups: BTreeMap<usize, Group>,
    /// The events that a sentence describes or counts.
    covered: BTreeSet<usize>,
}

impl Selection<'_, '_> {
    /// An application outlasts most of its faults, so the requests have priority here.
    fn add_application(&mut self, application: &Application<'_>) {
        if let Some(disturbed) = application.disturbed() {
            self.add(1, application.faults(disturbed));
            self.add(18, application.events(disturbed));
            for later in application.after(disturbed).take(3) {
                self.add(4, application.events(later));
            }
            return;
        }
        let facts = self.facts;
        let witness = application.witness();
        let suspects = application.suspects();
        self.add(8, application.events(witness));
        // Without a clue, the witness is the request that a fault has hit, and the next one may show the damage.
        if application.has_no_clue() {
            self.add(4, application.after(witness).take(1).flat_map(|next| application.events(next)));
        }
        self.add(14, suspects.iter().take(1).flat_map(|interaction| application.events(interaction)));
        let suspect = suspects.first().unwrap_or(&witness);
        self.add(2, application.delayed_calls(suspect));
        // A run with few faults has probably been shrunk, and needs them all.
        let nearest = application.faults(suspect);
        let count = if nearest.len() <= 6 { nearest.len() } else { 3 };
        self.add(count, nearest.into_iter().take(count));
        // Lost data and exits may matter much later, unlike a failed lookup.
        self.add(2, faults::consequences(facts).into_iter().filter(|it| facts.run.records[it[0]].kind != Kind::Fault));
        self.add(2, threads::preemptions(facts));
        if !is_suite_failure(&facts.failure.kind) {
            self.add(6, logs::last(facts));
        }
        for interaction in suspects.iter().skip(1) {
            // A fragment of an interaction would look as if calls were missing.
            let events = application.events(interaction);
            if self.groups.len() + events.len() <= self.room {
                self.add(events.len(), events);
            }
        }
    }

    /// Adds the first `most` groups that the story does not have yet.
    fn add(&mut self, most: usize, groups: impl IntoIterator<Item = Group>) {
        let facts = self.facts;
        let limit = self.room.min(self.groups.len() + most);
        // One sentence covers both the sending of a message and its arrival or loss, so these are identified by the
        // event of the sending. The arrival of a duplicate counts as an event of its own.
        let origin = |event: usize| {
            let record = &facts.run.records[event];
            let is_duplicate = facts.fates.get(&event).is_some_and(|fate| fate.is_duplicate);
            let is_arrival_or_loss = matches!(record.kind, Kind::Recv | Kind::Drop) && !is_duplicate;
            let mut causes = record.causes.iter().map(|cause| *cause as usize);
            causes.find(|cause| is_arrival_or_loss && facts.run.records[*cause].kind == Kind::Send).unwrap_or(event)
        };
        for group in groups.into_iter().filter(|group| group[0] <= facts.at) {
            if self.groups.len() >= limit {
                break;
            }
            let is_new = self.covered.insert(origin(group[0]));
            let is_disturbed = facts.fates.contains_key(&group[0]);
            if !is_new && !is_disturbed {
                continue;
            }
            // The messages in a disturbed group differ in their contents, so another rule may still select one of them.
            if !is_disturbed {
                self.covered.extend(group.iter().map(|event| origin(*event)));
            }
            self.groups.entry(group[0]).or_insert(group);
        }
    }
}
