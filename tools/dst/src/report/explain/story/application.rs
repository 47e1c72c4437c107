//! The rules for an application, whose client is a test suite.
//!
//! A test often fails long after the request that has done the damage. These rules lead back to it by the [`Clues`] of
//! the assertion. They select whole [interactions].

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use check::sort;

use seedbed::trace::{Kind, Payload, Record};

use super::calls::{self, Call};
use super::clues::Clues;
use super::facts::Facts;
use super::groups::{Group, group_by, interleave, shape, singletons};
use super::interactions::{self, Interaction};
use super::logs;
use crate::report::explain::exchange;

/// The most bytes of a request or a reply that share a line.
const MAX_BYTES: usize = 110;
/// The most lines that compare an interaction with one without faults.
const MAX_COMPARED: usize = 5;

/// The calls of an application, and what the failed assertion says about them.
pub(super) struct Application<'f> {
    facts: &'f Facts<'f>,
    calls: Vec<Call>,
    clues: Clues,
    /// The event at which the last execution of the tests has begun.
    last_execution: usize,
    first_fault: usize,
    interactions: Vec<Interaction>,
}

impl<'f> Application<'f> {
    /// `None` if the run has no test suite, or the tests have sent no request.
    pub(super) fn of(facts: &'f Facts<'f>) -> Option<Application<'f>> {
        let calls = facts.run.has_suite.then(|| calls::of(&facts.run.records[..facts.at]))?;
        let last_execution = facts.events(exchange::is_invocation).next()?;
        let first_fault = facts.faults().next().map_or(facts.at, |fault| fault.event);
        let assertion = facts.failure.mentions.assertion.as_ref().unwrap_or(&facts.failure.explanation);
        let clues = Clues::of(assertion, &calls, last_execution, first_fault.min(last_execution));
        let interactions = interactions::of(facts, &calls);
        (!interactions.is_empty()).then_some(Application {
            facts,
            calls,
            clues,
            last_execution,
            first_fault,
            interactions,
        })
    }

    fn calls_of(&self, interaction: &Interaction) -> impl Iterator<Item = &Call> {
        [&interaction.root].into_iter().chain(&interaction.inner).map(|call| &self.calls[*call])
    }

    fn texts(&self, interaction: &Interaction) -> Vec<&str> {
        self.calls_of(interaction).flat_map(Call::texts).collect()
    }

    /// What is the same for calls that differ only in their values.
    fn kind(&self, call: &Call) -> (&str, &str, String) {
        (self.facts.name(call.caller), self.facts.name(call.callee), shape(&call.request.text))
    }

    /// The interaction that the one fault of an attempt has hit.
    pub(super) fn disturbed(&self) -> Option<&Interaction> {
        self.facts.run.report.programs.points.as_ref()?;
        self.interactions.iter().rfind(|it| it.events.start <= self.first_fault)
    }

    /// The interactions that follow one, in their order.
    pub(super) fn after(&self, interaction: &Interaction) -> impl Iterator<Item = &Interaction> {
        self.interactions.iter().filter(|it| it.root > interaction.root)
    }

    /// Whether the assertion has nothing in common with any call.
    pub(super) fn has_no_clue(&self) -> bool {
        self.calls.iter().all(|call| self.clues.weight(&call.texts()) == 0)
    }

    /// The node that was called when the fault of an attempt struck.
    pub(super) fn disturbed_callee(&self) -> Option<&str> {
        self.disturbed()?;
        let call = self.calls.iter().filter(|call| call.end() <= self.first_fault).max_by_key(|call| call.end())?;
        Some(self.facts.name(call.callee))
    }

    /// The interaction in which the failing test has most likely seen what it complains of. If the clues do not decide,
    /// it is one with a failed call, or one whose request shares words with the name of the test.
    pub(super) fn witness(&self) -> &Interaction {
        let strong = self.clues.strong();
        let test = self.facts.failure.signature.to_lowercase();
        let rank = |it: &&Interaction| {
            let texts = self.calls[it.root].texts();
            let weights = [strong.weight(&texts), strong.weight(&texts[..1]), self.clues.weight(&texts)];
            let request = shape(texts[0]).to_lowercase();
            let shared = request.split(' ').filter(|word| word.len() > 3 && test.contains(word)).count();
            (it.events.start > self.last_execution, weights, self.calls_of(it).any(Call::has_failed), shared)
        };
        self.interactions.iter().max_by_key(rank).expect("an application has interactions")
    }

    /// The call from which the witness has got its data.
    pub(super) fn source(&self) -> &Call {
        let root = &self.calls[self.witness().root];
        let answered = self.calls_of(self.witness()).filter(|call| !call.has_failed() && call.end() < root.end());
        answered.max_by_key(|call| self.clues.weight(&call.texts())).unwrap_or(root)
    }

    /// The earlier interactions that may have done the damage, the most likely first.
    ///
    /// These are the ones whose requests have a strong clue, above all if a fault has hit them, and the one in which
    /// the clues first appear. If no fault has hit any of them, the last interactions that were hit are added.
    pub(super) fn suspects(&self) -> Vec<&Interaction> {
        if let Some(disturbed) = self.disturbed() {
            return vec![disturbed];
        }
        let strong = self.clues.strong();
        let records = &self.facts.run.records;
        let witness = self.witness().root;
        let earlier = || self.interactions.iter().filter(|it| it.root < witness).rev();
        let has_fault = |it: &Interaction| records[it.events.clone()].iter().any(is_fault);
        let fault_score =
            |it: &Interaction| u8::from(has_fault(it)) + 2 * u8::from(self.calls_of(it).any(Call::has_failed));
        let origin = earlier().max_by_key(|it| strong.weight(&self.texts(it)));
        let origin = origin.filter(|it| strong.weight(&self.texts(it)) > 0 && it.events.end > self.first_fault);

        let has_clue = |it: &&Interaction| self.calls_of(it).any(|call| strong.weight(&[&call.request.text]) > 0);
        let mut suspects = Vec::from_iter(origin.into_iter().chain(earlier().filter(has_clue)));
        let until = origin.map_or(usize::MAX, |it| it.root);
        let distance = |it: &Interaction| it.root.abs_diff(until);
        if suspects.iter().all(|it| fault_score(it) == 0) {
            suspects.extend(earlier().filter(|it| it.root < until && fault_score(it) > 1).take(2));
        }
        suspects.sort_by_cached_key(|it| (Reverse(fault_score(it)), distance(it)));
        // Repetitions add nothing, and one kind of request must not displace the others.
        let distinct = group_by(suspects, |it| self.texts(it)).into_iter().map(|equal| equal[0]);
        interleave(&group_by(distinct, |it| self.kind(&self.calls[it.root])), 2)
    }

    /// The calls, faults and unusual output of an interaction, the most informative first.
    pub(super) fn events(&self, interaction: &Interaction) -> Vec<Group> {
        let records = &self.facts.run.records;
        let root = &self.calls[interaction.root];
        let (failed, mut others): (Vec<_>, Vec<_>) = self.calls_of(interaction).skip(1).partition(|it| it.has_failed());
        // A statement and its arguments may be consecutive calls, so a call also has the weight of the next.
        others.sort_by_cached_key(|call| {
            let next =
                self.calls_of(interaction).find(|it| it.previous.is_some_and(|it| self.calls[it].end() == call.end()));
            Reverse(self.clues.weight(&[call.texts(), next.map_or([""; 2], Call::texts)].concat()))
        });
        let failed = group_by(failed, |call| (self.kind(call), call.reply.is_some()));
        let failed = failed.iter().map(|similar| similar.iter().map(|call| call.end()).collect()).collect();
        let faults = interaction.events.clone().filter(|event| is_fault(&records[*event]));
        let others = singletons(others.iter().map(|call| call.end()));
        let rest = interleave(
            &[failed, group_by(faults, |it| &records[*it].text), self.output(interaction.events.clone()), others],
            16,
        );
        [singletons([root.request.event, root.end()]), rest].concat()
    }

    /// The lines of the services that have a shape which never occurs without faults, those with clues first.
    fn output(&self, events: Range<usize>) -> Vec<Group> {
        let records = &self.facts.run.records;
        let line = |event: usize| logs::line(&records[event]).map(logs::without_time);
        let usual = BTreeSet::from_iter((0..self.first_fault).filter_map(line).map(shape));
        let is_unusual = |event: &usize| line(*event).is_some_and(|line| !usual.contains(&shape(line)));
        let mut lines = Vec::from_iter(events.filter(is_unusual).filter(|it| !self.facts.is_of_client(&records[*it])));
        lines.sort_by_cached_key(|event| Reverse(self.clues.weight(line(*event).as_slice())));
        group_by(lines, |event| line(*event).map(shape)).into_iter().take(3).collect()
    }

    /// The calls that an interaction lacks and that are made later, as by a job that had to wait. They are recognized
    /// by their kind, and by a value of the assertion.
    pub(super) fn delayed_calls(&self, interaction: &Interaction) -> Vec<Group> {
        let values = self.clues.values();
        let kinds = Vec::from_iter(self.lacking(interaction).map(|it| self.kind(it)));
        let later = self.calls.iter().filter(|call| call.end() >= interaction.events.end);
        let weight = |call: &&Call| values.weight(&call.texts());
        // If the interaction has attempted such a call, its repetition must match the assertion at least as well.
        let attempts = self.calls_of(interaction).filter(|call| kinds.contains(&self.kind(call)));
        let least = attempts.map(|call| weight(&call)).min().unwrap_or(0).max(1);
        singletons(later.filter(|call| weight(call) >= least && kinds.contains(&self.kind(call))).map(Call::end))
    }

    /// The faults, those nearest to an interaction first. Those without a duration, such as resets, come last.
    pub(super) fn faults(&self, interaction: &Interaction) -> Vec<Group> {
        let run = self.facts.run;
        let mut faults = Vec::from_iter(self.facts.faults());
        let at_ns = run.records[interaction.events.start].at_ns;
        sort::by_key(&mut faults, |it| (it.from == it.to, it.distance(at_ns)));
        singletons(faults.iter().map(|fault| fault.event))
    }

    /// The calls that the same kind of request has led to before the first fault, and that this interaction lacks.
    fn lacking(&self, interaction: &Interaction) -> impl Iterator<Item = &Call> {
        let root = &self.calls[interaction.root];
        let done = Vec::from_iter(self.calls_of(interaction).filter(|it| !it.has_failed()).map(|it| self.kind(it)));
        let fault_free = self.interactions.iter().filter(|it| it.events.end <= self.first_fault);
        let alike = fault_free.filter(|it| self.kind(&self.calls[it.root]) == self.kind(root));
        let lacking = |it| Vec::from_iter(self.calls_of(it).skip(1).filter(|call| !done.contains(&self.kind(call))));
        // The most similar interaction has the fewest calls that are there by chance.
        alike.map(lacking).min_by_key(Vec::len).into_iter().flatten()
    }

    /// Lists the calls that an interaction lacks.
    pub(super) fn comparison(&self, interaction: &Interaction) -> Vec<String> {
        let lacking = Vec::from_iter(self.lacking(interaction));
        let request = self.clues.excerpt(&self.calls[interaction.root].request.text, MAX_BYTES);
        let title = lacking.first().map(|_| format!("without faults, a request like `{request}` also led to:"));
        title.into_iter().chain(lacking.iter().take(MAX_COMPARED).map(|it| format!("  {}", self.call(it)))).collect()
    }

    /// The sentence for an event of a call, and whether it tells of a loss. The call of a test has two sentences, since
    /// the calls of the services lie between its request and its reply.
    pub(super) fn sentence(&self, event: usize) -> Option<(String, bool)> {
        let call = self.calls.iter().find(|call| call.request.event == event || call.end() == event)?;
        let (caller, callee, _) = self.kind(call);
        let [request, reply] = call.texts().map(|text| self.clues.excerpt(text, MAX_BYTES * 3 / 2));
        let text = if !self.facts.clients.contains(caller) || call.reply.is_none() {
            self.call(call)
        } else if event == call.request.event {
            format!("{caller} asks {callee} `{request}`")
        } else {
            format!("{callee} answers {caller} `{reply}`{}", if call.has_failed() { ", which is lost" } else { "" })
        };
        Some((text, event == call.end() && call.has_failed()))
    }

    fn call(&self, call: &Call) -> String {
        let (caller, callee, _) = self.kind(call);
        let [request, reply] = call.texts().map(|text| self.clues.excerpt(text, MAX_BYTES));
        let outcome = match &call.reply {
            _ if call.request.bytes.is_empty() => return format!("{caller} cannot connect to {}", call.address),
            Some(it) if !it.has_arrived => format!("; the reply `{reply}` is lost"),
            Some(_) if reply.is_empty() => String::new(),
            Some(_) => format!(" and gets `{reply}`"),
            None if call.request.has_arrived => " and gets no reply".to_owned(),
            None => ", but the request is lost".to_owned(),
        };
        format!("{caller} asks {callee} `{request}`{outcome}")
    }
}

/// Whether a record is the injection of a fault, or one of its effects on a node.
fn is_fault(record: &Record) -> bool {
    record.kind == Kind::Fault && matches!(record.payload, Payload::Fault(_) | Payload::None)
}
