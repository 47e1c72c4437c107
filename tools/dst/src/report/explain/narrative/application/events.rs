//! Chooses the events that a narrative shows for one interaction of an application: its calls, its faults and its
//! unusual output. It also finds the calls that the interaction would have made without faults.
//!
//! An *interaction* is one request of a test with the calls between services that follow it. A *clue* is a word of the
//! failed assertion, such as `account-47`, that also occurs in calls; the rarer and longer it is, the greater its
//! *weight*. A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of
//! the run, and each group becomes one sentence.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use check::sort;
use seedbed::trace::{Kind, Payload, Record};

use super::Application;
use crate::report::explain::narrative::calls::Call;
use crate::report::explain::narrative::groups::{Group, group_by, interleave, shape, singletons};
use crate::report::explain::narrative::interactions::Interaction;
use crate::report::explain::narrative::logs;

/// The maximum number of sentences for each of an interaction's failed calls, faults and successful calls.
const MAX_PER_CATEGORY: usize = 16;
/// The maximum number of sentences for the output of the services during an interaction.
const MAX_OUTPUT_LINES: usize = 3;

impl Application<'_> {
    /// The events of an interaction, the most informative first.
    pub(crate) fn events(&self, interaction: &Interaction) -> Vec<Group> {
        let root = self.root_call(interaction);
        let mut groups = singletons([root.request.event, root.end()]);

        let faults = group_by(self.faults_during(interaction), |&event| &self.facts.run.records[event].text);
        let categories = [
            self.failed_calls(interaction),
            faults,
            self.unusual_output(interaction),
            self.successful_calls(interaction),
        ];
        groups.extend(interleave(&categories, MAX_PER_CATEGORY));
        groups
    }

    /// The failed calls of the services. Calls of one kind that have failed in the same way share a group.
    fn failed_calls(&self, interaction: &Interaction) -> Vec<Group> {
        let failed = self.inner_calls(interaction).filter(|call| call.has_failed());
        let groups = group_by(failed, |call| (self.kind(call), call.reply.is_some()));
        groups.into_iter().map(|calls| calls.into_iter().map(Call::end).collect()).collect()
    }

    /// The successful calls of the services, those with the heaviest clues first.
    fn successful_calls(&self, interaction: &Interaction) -> Vec<Group> {
        let mut calls: Vec<&Call> = self.inner_calls(interaction).filter(|call| !call.has_failed()).collect();
        calls.sort_by_cached_key(|call| {
            // An SQL statement and its arguments may be consecutive calls, so the clues of the next call count too.
            let mut texts = call.texts().to_vec();
            if let Some(next) = self.next_on_connection(interaction, call) {
                texts.extend(next.texts());
            }
            Reverse(self.clues.weight(&texts))
        });
        singletons(calls.into_iter().map(Call::end))
    }

    /// The call of an interaction that directly follows `call` on the same connection.
    fn next_on_connection(&self, interaction: &Interaction, call: &Call) -> Option<&Call> {
        self.all_calls(interaction)
            .find(|next| next.previous.is_some_and(|previous| self.calls[previous].end() == call.end()))
    }

    /// The lines of the services whose shape never occurs before the first fault, those with clues first.
    fn unusual_output(&self, interaction: &Interaction) -> Vec<Group> {
        let records = &self.facts.run.records;
        let usual_shapes: BTreeSet<String> =
            records[..self.first_fault].iter().filter_map(log_message).map(shape).collect();

        let mut lines: Vec<(usize, &str)> = Vec::new();
        for event in interaction.events.clone() {
            let Some(line) = log_message(&records[event]) else { continue };
            if !usual_shapes.contains(&shape(line)) && !self.facts.is_on_client(&records[event]) {
                lines.push((event, line));
            }
        }
        lines.sort_by_cached_key(|&(_, line)| Reverse(self.clues.weight(&[line])));

        let events = lines.into_iter().map(|(event, _)| event);
        let mut groups = group_by(events, |&event| log_message(&records[event]).map(shape));
        groups.truncate(MAX_OUTPUT_LINES);
        groups
    }

    /// The events of an interaction that are faults.
    pub(super) fn faults_during(&self, interaction: &Interaction) -> Vec<usize> {
        interaction.events.clone().filter(|&event| is_fault(&self.facts.run.records[event])).collect()
    }

    /// All faults of the run, the nearest to an interaction first. Instant faults, such as resets, come last.
    pub(crate) fn nearest_faults(&self, interaction: &Interaction) -> Vec<Group> {
        let start_ns = self.facts.run.records[interaction.events.start].at_ns;
        let mut faults = Vec::from_iter(self.facts.faults());
        sort::by_key(&mut faults, |fault| (fault.from == fault.to, fault.distance(start_ns)));
        singletons(faults.iter().map(|fault| fault.event))
    }

    /// The calls that the same kind of request has led to before the first fault, and that this interaction lacks.
    /// For example, `POST /orders` has always led to an `INSERT` and a `PUBLISH`, but now only the `INSERT` succeeds.
    pub(crate) fn missing_calls(&self, interaction: &Interaction) -> Vec<&Call> {
        let request_kind = self.kind(self.root_call(interaction));
        let successful = self.all_calls(interaction).filter(|call| !call.has_failed());
        let successful_kinds = Vec::from_iter(successful.map(|call| self.kind(call)));

        // Compare with each fault-free interaction for the same kind of request.
        let mut differences: Vec<Vec<&Call>> = Vec::new();
        for other in &self.interactions {
            let is_fault_free = other.events.end <= self.first_fault;
            if is_fault_free && self.kind(self.root_call(other)) == request_kind {
                let only_in_other = self.inner_calls(other).filter(|call| !successful_kinds.contains(&self.kind(call)));
                differences.push(only_in_other.collect());
            }
        }
        // The smallest difference has the fewest calls that are there by chance.
        differences.into_iter().min_by_key(Vec::len).unwrap_or_default()
    }

    /// The missing calls of an interaction that are made later, as by a job that had to wait. They are recognized by
    /// their kind, and by a value that they share with the assertion.
    pub(crate) fn delayed_calls(&self, interaction: &Interaction) -> Vec<Group> {
        let values = self.clues.with_digits();
        let missing_kinds = Vec::from_iter(self.missing_calls(interaction).into_iter().map(|call| self.kind(call)));

        // A later call must contain a value of the assertion, and so have a weight of at least 1. If the interaction
        // has tried such a call in vain, a true repetition has the same values, so it must weigh as much as that try.
        let tries = self.all_calls(interaction).filter(|call| missing_kinds.contains(&self.kind(call)));
        let lightest_try = tries.map(|call| values.weight(&call.texts())).min();
        let min_weight = lightest_try.unwrap_or(0).max(1);

        let mut delayed = Vec::new();
        for call in self.calls.iter().filter(|call| call.end() >= interaction.events.end) {
            if values.weight(&call.texts()) >= min_weight && missing_kinds.contains(&self.kind(call)) {
                delayed.push(call.end());
            }
        }
        singletons(delayed)
    }
}

/// The line that a program has printed, without its timestamp.
fn log_message(record: &Record) -> Option<&str> {
    logs::line(record).map(logs::without_time)
}

/// Whether a record is the injection of a fault, or one of its effects on a node.
fn is_fault(record: &Record) -> bool {
    record.kind == Kind::Fault && matches!(record.payload, Payload::Fault(_) | Payload::None)
}
