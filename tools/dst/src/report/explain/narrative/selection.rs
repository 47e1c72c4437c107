//! Fills a narrative with events, by applying the rules in order of priority.
//!
//! Each rule proposes groups of events, the most informative first. The number of groups that are taken from each rule
//! is limited, which leaves room for the later rules. For example, `add_up_to(10, trail::steps(facts))` spends
//! at most ten sentences on the trail of a failing value.
//!
//! The numbers in this file are such budgets of sentences. They add up to more than a narrative holds, so the order of
//! the calls decides which rules are left out when it is full.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::existing_tests::MARKS;
use seedbed::existing_tests::suite::is_suite_failure;
use seedbed::trace::Kind;

use super::application::Application;
use super::assertion::Assertion;
use super::facts::Facts;
use super::faults::FEW_FAULTS;
use super::groups::{Group, fold_frequent, fold_repetitions, singletons};
use super::interactions::Interaction;
use super::subjects::history;
use super::values::content;
use super::{deliveries, faults, interruptions, logs, operations, responses, steps, threads, trail};
use crate::catalog::programs;

/// The room for the rules that have a budget.
const MAX_SENTENCES: usize = 38;
/// The reactions of a system and the lines of its logs are shown whole, unless the narrative would exceed this length.
const MAX_WITH_OWN_WORDS: usize = 80;
/// Logs that need more sentences than this are folded, since they mostly repeat warnings.
const MAX_LOG_SENTENCES: usize = 30;
/// The lines with a failing value have a room of their own, so that verbose ones among them displace no others.
const MAX_VALUE_SENTENCES: usize = 12;
/// An application also needs room for the comparison with a request without faults.
const MAX_APPLICATION_SENTENCES: usize = 32;
/// The number of faults that are sure to be shown if a run has more than [`FEW_FAULTS`].
const NEAREST_FAULTS: usize = 3;
/// The number of faults of a shrunk run that each get a sentence.
const MAX_SHRUNK_FAULTS: usize = 12;
/// The number of interactions that are shown after the one that an attempt has disturbed.
const LATER_INTERACTIONS: usize = 3;

/// Selects the events of the narrative, and returns them in the order of the run.
pub(super) fn select(facts: &Facts<'_>, application: Option<&Application<'_>>) -> Vec<Group> {
    let capacity = if application.is_some() { MAX_APPLICATION_SENTENCES } else { MAX_SENTENCES };
    let mut selection = Selection { facts, capacity, groups: BTreeMap::new(), covered: BTreeSet::new() };
    selection.add(vec![facts.failure_event]);
    match application {
        None => selection.fill_for_system(),
        Some(application) => match application.disturbed_interaction() {
            Some(disturbed) => selection.fill_for_attempt(application, disturbed),
            None => selection.fill_for_application(application),
        },
    }
    fold_repetitions(facts, selection.groups.into_values())
}

/// The events that have been selected so far.
struct Selection<'f, 'a> {
    facts: &'f Facts<'a>,
    /// The maximum number of groups. Each group becomes one sentence.
    capacity: usize,
    /// The groups, by the event that their sentence describes.
    groups: BTreeMap<usize, Group>,
    /// The events that a sentence describes or counts, as returned by [`canonical_event`].
    covered: BTreeSet<usize>,
}

impl Selection<'_, '_> {
    /// Applies the rules for any run without an application's test suite.
    fn fill_for_system(&mut self) {
        let facts = self.facts;
        let is_shrunk = facts.faults().count() <= if facts.run.may_be_shrunk { MAX_SHRUNK_FAULTS } else { FEW_FAULTS };
        self.add_up_to(if is_shrunk { MAX_SHRUNK_FAULTS } else { NEAREST_FAULTS }, faults::injected(facts));
        self.add_up_to(2, faults::last_restart(facts));
        self.add_up_to(3, singletons(facts.assertion.iter().flat_map(Assertion::events)));
        // The other faults share a line for each kind, unless another rule has selected them by then.
        let unselected = |selection: &Self| faults::by_kind(facts, |event| !selection.covered.contains(&event));
        let reserved = unselected(self).len().min(self.capacity / 2);
        self.capacity -= reserved;
        self.add_up_to(NEAREST_FAULTS, threads::holds(facts));
        self.add_up_to(threads::FEW_PREEMPTIONS, threads::preemptions(facts));
        if is_shrunk {
            self.add_effects_of_faults(3);
        }

        self.add_up_to(2, steps::observed_events(facts));
        self.add_up_to(if facts.run.has_programs() { 16 } else { 10 }, operations::outlines(facts));
        if !facts.run.has_programs() {
            self.add_up_to(2, steps::causal_chain(facts));
        }
        self.add_up_to(10, trail::steps(facts));
        self.add_up_to(4, history::file_operations(facts));
        self.add_up_to(if facts.run.has_programs() { 8 } else { 18 }, history::events(facts));

        self.add_effects_of_faults(if is_shrunk { 5 } else { 3 });
        self.unfold_last_repetitions(3);
        self.add_up_to(4, responses::to_arrivals(facts, &self.leads()));
        let has_lead = facts.subjects.have_history() || !facts.trail.is_empty() || facts.damage.is_some();
        if facts.run.has_programs() && !has_lead {
            let is_only_lead = is_shrunk && !facts.has_witnesses();
            self.add_up_to(if is_only_lead { 14 } else { 6 }, interruptions::around_faults(facts));
        }

        if facts.is_single_node_test() {
            self.add_up_to(MAX_SENTENCES, logs::test_output(facts));
        } else if facts.run.report.system == programs::TEST {
            self.fill_for_cluster_test();
        } else if facts.run.has_programs() {
            self.fill_for_programs();
        } else {
            self.fill_for_native_system();
        }

        if !facts.has_verdict() {
            // No check points to an event, so the narrative shows what the clients did last.
            self.add_up_to(6, singletons(facts.latest_events(|record| record.kind == Kind::Op)));
        }
        self.capacity += reserved;
        self.add_up_to(reserved, unselected(self));
    }

    /// Adds up to `count` sentences for each kind of effect.
    fn add_effects_of_faults(&mut self, count: usize) {
        self.add_up_to(count, faults::action_requests(self.facts));
        self.add_up_to(count, faults::consequences(self.facts));
        self.add_up_to(count, deliveries::disturbed(self.facts));
    }

    fn fill_for_cluster_test(&mut self) {
        let facts = self.facts;
        // A trigger, a wait or an invariant may have reacted to any event that the test's own code has emitted.
        let is_emitted = |name: &str| !MARKS.contains(&name) && !name.starts_with("sim.");
        let emitted = facts.latest_events(|record| record.event().is_some_and(|event| is_emitted(&event.name)));
        self.add_up_to(5, singletons(emitted));
        self.add_up_to(8, responses::handling(facts, &self.leads()));
        let has_lead = facts.faults().next().is_some() && !facts.has_witnesses();
        self.add_up_to(if has_lead { 4 } else { 12 }, operations::exchanges(facts));
        self.capacity += MAX_WITH_OWN_WORDS - MAX_SENTENCES;
        let [with_value, with_changes, verbose] = logs::changes(facts);
        self.add_folded(MAX_VALUE_SENTENCES, [with_value]);
        self.add_folded(MAX_LOG_SENTENCES, [with_changes, verbose]);
    }

    fn fill_for_programs(&mut self) {
        let facts = self.facts;
        self.add_up_to(8, steps::roles(facts));
        self.add_up_to(4, steps::observed_events(facts));
        self.add_up_to(10, logs::last_lines(facts));
        self.add_up_to(10, logs::unusual_lines(facts));
        self.add_up_to(12, operations::exchanges(facts));
    }

    fn fill_for_native_system(&mut self) {
        let facts = self.facts;
        self.add_up_to(2, steps::observed_events(facts));
        self.add_up_to(4, steps::causal_chain(facts));
        if facts.failure.kind.is_liveness() {
            self.add_up_to(15, steps::last_of_each_server(facts));
        }
        self.add_up_to(3, steps::roles(facts));
        self.add_up_to(6, operations::exchanges(facts));

        self.capacity += MAX_WITH_OWN_WORDS - MAX_SENTENCES;
        let reactions = steps::reactions(facts, |event| !self.covered.contains(&canonical_event(facts, event)));
        // A native system records all levels, although nobody has asked for the verbose ones.
        let [with_value, with_changes, _] = logs::changes(facts);
        self.add_folded(MAX_WITH_OWN_WORDS, [reactions]);
        self.add_folded(MAX_VALUE_SENTENCES, [with_value]);
        self.add_folded(MAX_LOG_SENTENCES, [with_changes]);
    }

    /// Adds classes of statements in at most `count` sentences. A class gets the room that those before it leave.
    fn add_folded<const N: usize>(&mut self, count: usize, classes: [Vec<Vec<Group>>; N]) {
        let limit = self.capacity.min(self.groups.len() + count);
        for statements in classes {
            let room = limit.saturating_sub(self.groups.len());
            self.add_up_to(room, fold_frequent(statements, room));
        }
    }

    /// The selected events that have a subject or a failing value in them, the latest first.
    fn leads(&self) -> Vec<usize> {
        let is_lead = |event: &usize| self.facts.subjects.weight(*event) > 0 || self.facts.trail.contains_key(event);
        self.groups.keys().copied().rev().filter(is_lead).collect()
    }

    /// Gives up to `count` messages a sentence for their last repetition, if other leads precede it. A late retry can
    /// undo those, so its place in the order must be visible.
    fn unfold_last_repetitions(&mut self, count: usize) {
        let limit = self.capacity.min(self.groups.len() + count);
        let leads = self.leads();
        for &first in leads.iter().filter(|&&event| self.facts.run.records[event].kind == Kind::Recv) {
            let last = *self.groups[&first].last().expect("a group has an event");
            if self.groups.len() < limit && leads.iter().any(|&other| first < other && other < last) {
                self.groups.entry(first).and_modify(|group| _ = group.pop());
                self.groups.entry(last).or_insert(vec![last]);
            }
        }
    }

    /// Applies the rules for an attempt, which is a run of a test suite with a single fault in a known interaction.
    fn fill_for_attempt(&mut self, application: &Application<'_>, disturbed: &Interaction) {
        self.add_up_to(1, application.nearest_faults(disturbed));
        self.add_up_to(18, application.events(disturbed));
        for later in application.interactions_after(disturbed).take(LATER_INTERACTIONS) {
            self.add_up_to(4, application.events(later));
        }
    }

    /// Applies the rules for a test suite under any number of faults. An application survives most of its faults, so
    /// the requests have priority here. The module `application` defines *witness* and *suspect*.
    fn fill_for_application(&mut self, application: &Application<'_>) {
        let facts = self.facts;
        let witness = application.witness();
        self.add_up_to(8, application.events(witness));
        // Without a clue, the witness is the request that a fault has hit, and the next one may show the damage.
        if application.has_no_clue()
            && let Some(next) = application.interactions_after(witness).next()
        {
            self.add_up_to(4, application.events(next));
        }

        let suspects = application.suspects();
        if let Some(first) = suspects.first() {
            self.add_up_to(14, application.events(first));
        }
        let main_suspect = suspects.first().copied().unwrap_or(witness);
        self.add_up_to(2, application.delayed_calls(main_suspect));

        let mut nearest_faults = application.nearest_faults(main_suspect);
        if nearest_faults.len() > FEW_FAULTS {
            nearest_faults.truncate(NEAREST_FAULTS);
        }
        self.add_up_to(nearest_faults.len(), nearest_faults);

        // Lost data and exits may matter much later, unlike a failed lookup.
        let mut consequences = faults::consequences(facts);
        consequences.retain(|group| facts.run.records[group[0]].kind != Kind::Fault);
        self.add_up_to(2, consequences);
        self.add_up_to(2, threads::holds(facts));
        self.add_up_to(2, threads::preemptions(facts));
        if !is_suite_failure(&facts.failure.kind) {
            self.add_up_to(6, logs::last_lines(facts));
        }

        // Further suspects are added only in full, because a fragment would look as if calls were missing.
        for interaction in suspects.iter().skip(1) {
            let events = application.events(interaction);
            if self.groups.len() + events.len() <= self.capacity {
                self.add_up_to(events.len(), events);
            }
        }
    }

    /// Adds the first `count` groups that the narrative does not have yet, as far as its capacity allows.
    fn add_up_to(&mut self, count: usize, groups: Vec<Group>) {
        let limit = self.capacity.min(self.groups.len() + count);
        for group in groups {
            if self.groups.len() >= limit {
                break;
            }
            self.add(group);
        }
    }

    /// Adds a group, unless it follows the failure or another sentence covers it.
    fn add(&mut self, group: Group) {
        let facts = self.facts;
        let event = group[0];
        if event > facts.failure_event {
            return;
        }

        let is_new = self.covered.insert(canonical_event(facts, event));
        if facts.disturbances.contains_key(&event) {
            // A loss or a delay gets a sentence even if the sending has one. The rest of the group is not marked as
            // covered: those messages differ in their contents, so another rule may still select one of them.
            let content_of = |event: usize| content(facts, &facts.run.records[event]);
            let is_counted = |other: &Group| {
                let is_disturbed = facts.disturbances.contains_key(&other[0]);
                is_disturbed && other.contains(&event) && content_of(other[0]) == content_of(event)
            };
            if !self.groups.values().any(is_counted) {
                self.groups.entry(event).or_insert(group);
            }
        } else if is_new {
            self.covered.extend(group.iter().map(|&similar| canonical_event(facts, similar)));
            self.groups.entry(event).or_insert(group);
        }
    }
}

/// Maps the arrival or loss of a message to its sending, because one sentence covers both. Any other event, and the
/// arrival of a duplicate, stands for itself.
fn canonical_event(facts: &Facts<'_>, event: usize) -> usize {
    let records = &facts.run.records;
    let is_duplicate = facts.disturbances.get(&event).is_some_and(|disturbance| disturbance.is_duplicate);
    if is_duplicate || !matches!(records[event].kind, Kind::Recv | Kind::Drop) {
        return event;
    }
    let mut causes = records[event].causes.iter().map(|&cause| cause as usize);
    causes.find(|&cause| records[cause].kind == Kind::Send).unwrap_or(event)
}
