//! Collects the obligations of a run, and the excuses that it has used.
//!
//! An *obligation* is something that a scenario declares, such as a fault, a workload or a check. Each run counts how
//! often it was *attempted*, and how many attempts *took effect*: a partition, for example, takes effect if it stops a
//! message. A single run need not meet any obligation. A sweep adds up the counts, and requires an effect for each
//! obligation that is not optional.

use std::collections::BTreeMap;
use std::ops::Range;

use seedbed_core::api::history::Entry;
use seedbed_core::base::{FailureKind, Phase};
use seedbed_core::fault::Fault;
use seedbed_core::observation::assertion::PREFIX;
use seedbed_core::world;
use serde::{Deserialize, Serialize};

use super::ended::Ended;
pub(crate) use super::injector::DRAWN;
use super::judge::Judged;
use crate::scenario::action::What;
use crate::scenario::counters::STATES_OPENED;
use crate::scenario::fault_rule::FaultRule;
use crate::scenario::plan::{Panics, WorkloadTable};
use crate::system::obligations::{Attempts, Ledger, take_ledger};
use crate::system::{Excuse, Excuses, ObligationKind, of_role};

/// Something that a scenario declares, with its counts in one run or in several.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Obligation {
    /// What sort of thing it is.
    pub kind: ObligationKind,
    /// Its name, such as that of a `[[fault]]` entry.
    pub name: String,
    /// The line of the scenario that declares it, if there is one.
    pub line: Option<usize>,
    /// The file that has this line, if it is one that the scenario extends.
    pub base: Option<String>,
    /// Whether a sweep may pass although it has never taken effect.
    #[serde(rename = "optional")]
    pub is_optional: bool,
    /// The number of runs that had it. Draws can leave an entry out of a run.
    pub runs: u64,
    /// How often it was attempted.
    pub attempts: u64,
    /// How many of the attempts took effect.
    pub effects: u64,
    /// The number of runs in which it took effect.
    pub effective_runs: u64,
    /// Whether it is a fault that no run has injected at all.
    #[serde(rename = "skipped")]
    pub is_skipped: bool,
    /// Why it had no effect in one of the runs, if that is known.
    pub reason: Option<String>,
    /// For a situation, where the runs that have missed it stopped, sorted by step.
    pub stops: Vec<Stop>,
}

/// The runs that did not get past one step on the way to a situation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Stop {
    /// The name of the `[[fault]]` entry that did not fire.
    pub step: String,
    /// The number of such runs.
    pub runs: u64,
    /// Why it did not fire in one of them, with the closest match of its trigger.
    pub reason: String,
}

impl Obligation {
    /// A required obligation of one run, without a place.
    pub(super) fn new(kind: ObligationKind, name: &str, Attempts { made, effective }: Attempts) -> Obligation {
        let name = name.to_owned();
        Obligation {
            kind,
            name,
            line: None,
            base: None,
            is_optional: false,
            runs: 1,
            attempts: made,
            effects: effective,
            effective_runs: u64::from(effective > 0),
            is_skipped: false,
            reason: None,
            stops: Vec::new(),
        }
    }

    fn optional_if(self, is_optional: bool) -> Obligation {
        Obligation { is_optional, ..self }
    }

    fn is_failed_action(&self) -> bool {
        self.kind == ObligationKind::Action && self.attempts > 0 && self.effects == 0
    }
}

/// A line for each action that was started, and never succeeded.
pub(super) fn failed_actions(obligations: &[Obligation]) -> impl Iterator<Item = String> {
    let failed = obligations.iter().filter(|obligation| obligation.is_failed_action());
    failed.map(|action| format!("the action {} was started, but never succeeded", action.name))
}

/// Whether a `[[fault]]` entry can start an action.
fn can_start(rule: &FaultRule, action: &str) -> bool {
    let is_action = |what: &What| matches!(what, What::Fault(Fault::Action { name, .. }) if name == action);
    rule.what.get_ref().all().into_iter().any(is_action)
}

impl Judged<'_> {
    /// The obligations and the excuses of the run. It can be called only once.
    pub(super) fn take_obligations(&self) -> (Vec<Obligation>, Excuses) {
        let Ledger { attempts, mut excuses, inapplicable, invariants, required, .. } = take_ledger();
        let ended = &self.ended;
        let run = ended.prepared.run;

        let mut all = ended.system_obligations(attempts);
        for obligation in &mut all {
            obligation.is_optional &=
                !required.iter().any(|(kind, name)| *kind == obligation.kind && *name == obligation.name);
        }
        if ended.prepared.attempt.is_some() {
            // This run has injected one fault into a test suite, in place of the faults and workloads of its scenario.
            all.retain(|obligation| obligation.effects > 0);
        } else {
            all.extend(ended.fault_obligations());
            all.extend(run.plan.expect.reaches.keys().filter_map(|name| ended.prepared.injector.situation(name)));
            all.extend(ended.prepared.injector.obligations_of_files());
            all.extend(ended.obligations_of_settings());
            all.extend(run.plan.workloads.iter().map(|workload| ended.workload_obligation(workload)));
        }

        // The system may have counted the evaluations of a check itself.
        let is_counted = |name: &str| all.iter().any(|other| other.kind == ObligationKind::Check && other.name == name);
        let mut checks = Vec::new();
        for name in &run.description.checks {
            if !is_counted(name) && !inapplicable.contains(&name.as_str()) {
                let has_evidence = match invariants.iter().find(|(invariant, _)| invariant == name) {
                    Some((_, evidence)) => evidence.exists(),
                    None => !ended.lacks_crash_states(name),
                };
                checks.push(self.check_obligation(name, has_evidence));
            }
        }
        all.extend(checks);
        all.extend(ended.assertion_obligations());

        // A declared failure is what its scenario is about, and ends the run early.
        if self.declared.is_some() {
            for obligation in &mut all {
                obligation.is_optional = true;
            }
        }

        let uses = [
            (Excuse::RestartedPanic, ended.count("panic.restarted")),
            (Excuse::PanicAtDiskError, ended.count("panic.at_disk_error")),
            (Excuse::RestartedExit, ended.count("exit.restarted")),
            (Excuse::AllowedPanics, u64::from(run.plan.run.panics == Panics::Allow)),
        ];
        excuses.extend(uses.into_iter().filter(|(_, uses)| *uses > 0));
        (all, excuses)
    }

    /// Returns the obligation of a check. It takes effect if it has evidence and the run passes, or if it finds a
    /// violation.
    fn check_obligation(&self, name: &str, has_evidence: bool) -> Obligation {
        let has_passed = self.failures.is_empty() && self.declared.is_none() && self.vacuous.is_none();
        let mut kinds = self.failures.iter().map(|failure| &failure.kind);
        let has_found = kinds.any(|kind| matches!(kind, FailureKind::Violation { oracle, .. } if oracle == name));
        let attempts = Attempts { made: 1, effective: u64::from((has_evidence && has_passed) || has_found) };
        Obligation::new(ObligationKind::Check, name, attempts).optional_if(true)
    }
}

impl Ended<'_> {
    fn count(&self, counter: &str) -> u64 {
        self.counters.get(counter).copied().unwrap_or(0)
    }

    /// Whether a check is one of crash states, and has opened none.
    fn lacks_crash_states(&self, check: &str) -> bool {
        let run = self.prepared.run;
        let is_chosen = run.plan.crash_states.as_ref().is_some_and(|table| table.of == check);
        run.description.crash_state_checks.contains_key(check) && !(is_chosen && self.count(STATES_OPENED) > 0)
    }

    /// Returns the span of an entry's name if the user has written the entry. An entry that a swarm has generated has
    /// the span of the whole table `[swarm]`, and one that the system has suggested has that of `[system]`.
    fn span_of_entry(&self, name: Range<usize>) -> Option<Range<usize>> {
        let draft = self.prepared.run.scenario.draft();
        let is_generated = ["swarm", "system"].iter().any(|table| draft.span_of(&[table]).as_ref() == Some(&name));
        (!is_generated).then_some(name)
    }

    /// Gives an obligation the place that declares it.
    fn declared_at(&self, span: Option<Range<usize>>, obligation: Obligation) -> Obligation {
        let Some(span) = span else { return obligation };
        let source = self.prepared.run.scenario.draft().source();
        let (path, line) = source.line_of(&span);
        let base = (path != source.path()).then(|| path.to_owned());
        Obligation { line: Some(line), base, ..obligation }
    }

    /// Whether `[expect]` has a bound on a counter, which then replaces the obligation that the counter measures.
    fn has_bound(&self, counter: &str) -> bool {
        let expect = &self.prepared.run.plan.expect;
        expect.run.contains_key(counter) || expect.sweep.contains_key(counter)
    }

    /// Returns the obligations that the system has declared or counted, and one for each kind of operation.
    fn system_obligations(&self, mut counts: BTreeMap<(ObligationKind, String), Attempts>) -> Vec<Obligation> {
        for (kind, attempts) in self.attempts_by_operation() {
            counts.insert((ObligationKind::Operation, kind.to_owned()), attempts);
        }

        let mut all = Vec::new();
        for declared in &self.prepared.run.description.obligations {
            let attempts = counts.remove(&(declared.kind, declared.name.clone())).unwrap_or_default();
            let obligation = Obligation::new(declared.kind, &declared.name, attempts).optional_if(declared.is_optional);
            let obligation = self.declared_at(self.span_in_system(&declared.key), obligation);
            if declared.kind == ObligationKind::Action {
                all.extend(self.action_obligation(obligation));
            } else {
                all.push(obligation);
            }
        }

        // The remaining counts were not declared. Only actions and operations can be required nevertheless.
        for ((kind, name), attempts) in counts {
            let obligation = Obligation::new(kind, &name, attempts);
            all.push(match kind {
                ObligationKind::Action => match self.span_that_requires(&name) {
                    Some(span) => self.declared_at(Some(span), obligation),
                    None => obligation.optional_if(true),
                },
                ObligationKind::Fault if name == DRAWN && attempts.effective == 0 => {
                    Obligation { reason: self.prepared.injector.skipped_draws(), ..obligation.optional_if(true) }
                }
                ObligationKind::Operation => {
                    let successes = format!("op.{name}.ok");
                    let is_only_answered = attempts.effective == 0 && self.count(&successes) > 0;
                    let reason =
                        is_only_answered.then(|| "each answer said that its condition does not hold".to_owned());
                    Obligation { reason, ..obligation.optional_if(self.has_bound(&successes)) }
                }
                _ => obligation.optional_if(true),
            });
        }
        all
    }

    /// Counts the invocations and the effects of each kind of operation after the setup.
    fn attempts_by_operation(&self) -> BTreeMap<&str, Attempts> {
        let mut operations = BTreeMap::<&str, Attempts>::new();
        for (_, entry) in self.finished.history.after_setup() {
            let attempts = operations.entry(entry.kind).or_default();
            attempts.made += 1;
            attempts.effective += u64::from(entry.took_effect());
        }
        operations
    }

    /// The span of a dotted key below `[system]`, or else that of its nearest ancestor in the file.
    fn span_in_system(&self, key: &str) -> Option<Range<usize>> {
        let mut path = vec!["system"];
        path.extend(key.split('.'));
        let draft = self.prepared.run.scenario.draft();
        (1..=path.len()).rev().find_map(|len| draft.span_of(&path[..len]))
    }

    /// The assertions `always` of programs, which include the guarantees of client programs.
    fn assertion_obligations(&self) -> Vec<Obligation> {
        let mut all = Vec::new();
        world::with(|world| {
            let assertions = &world.probes.of_programs;
            for (message, applies) in assertions.checks.iter() {
                let name = format!("{PREFIX}{message}");
                if self.prepared.run.plan.expect.is_unreachable(&name) {
                    continue;
                }
                let evaluated = u64::from(assertions.held.contains(&name));
                let obligation =
                    Obligation::new(ObligationKind::Check, message, Attempts { made: evaluated, effective: evaluated });
                all.push(Obligation { runs: u64::from(*applies), ..obligation });
            }
        });
        all
    }

    /// Adjusts the obligation of a declared action to the `[[fault]]` entries that start it. Returns `None` if this run
    /// has no such obligation.
    fn action_obligation(&self, obligation: Obligation) -> Option<Obligation> {
        if self.span_that_requires(&obligation.name).is_some() {
            return Some(obligation);
        }
        let plan = &self.prepared.run.plan;
        if plan.faults.iter().any(|rule| rule.optional && can_start(rule, &obligation.name)) {
            return Some(obligation.optional_if(true));
        }

        // Without a swarm, nothing can start the action. It stays required, so that the sweep reports that.
        let has_swarm = self.prepared.run.scenario.draft().span_of(&["swarm"]).is_some();
        if !has_swarm {
            return Some(obligation);
        }

        // A swarm need not draw the action, but the action must work if it does. A sweep wants more failed attempts
        // before it enforces an obligation that has no line.
        if obligation.attempts == 0 {
            return None;
        }
        Some(Obligation { line: None, base: None, ..obligation })
    }

    /// The span of the first `[[fault]]` entry that starts this action, and is not optional.
    fn span_that_requires(&self, action: &str) -> Option<Range<usize>> {
        let required = self.prepared.run.plan.faults.iter().filter(|rule| !rule.optional);
        let mut starting = required.filter(|rule| can_start(rule, action));
        starting.find_map(|rule| self.span_of_entry(rule.name.as_ref()?.span()))
    }

    /// The triggers and the faults of the `[[fault]]` entries. Those of the swarm share the name `swarm`.
    fn fault_obligations(&self) -> Vec<Obligation> {
        let mut all = Vec::new();
        let mut of_swarm = Attempts::default();
        for (rule, obligations) in self.prepared.run.plan.faults.iter().zip(self.prepared.injector.obligations()) {
            let span = rule.name.as_ref().and_then(|name| self.span_of_entry(name.span()));
            for obligation in obligations {
                if span.is_some() {
                    all.push(self.declared_at(span.clone(), obligation.optional_if(rule.optional)));
                } else if obligation.kind != ObligationKind::Trigger {
                    of_swarm.made += obligation.attempts;
                    of_swarm.effective += obligation.effects;
                }
            }
        }
        if of_swarm.made > 0 {
            all.push(Obligation::new(ObligationKind::Fault, "swarm", of_swarm).optional_if(true));
        }
        all
    }

    /// The settings that cause faults without a `[[fault]]` entry, as far as the file itself has them.
    fn obligations_of_settings(&self) -> Vec<Obligation> {
        let plan = &self.prepared.run.plan;
        let network = plan.network.get_ref();
        let disk = &plan.disk;
        let needs_failpoints = plan.run.failpoints && !self.prepared.run.description.has_failpoints_in_programs;
        let settings = [
            self.setting_obligation("crash_states", plan.crash_states.is_some(), STATES_OPENED),
            self.setting_obligation("run.failpoints", needs_failpoints, "failpoints.fired"),
            self.setting_obligation("network.loss", network.loss > 0.0, "net.lost"),
            self.setting_obligation("network.mtu", network.mtu.is_some(), "net.too_large"),
            self.setting_obligation("disk.read_error", disk.read_error > 0.0, "disk.read_errors"),
            self.setting_obligation("disk.write_error", disk.write_error > 0.0, "disk.write_errors"),
            self.setting_obligation("disk.sync_error", disk.sync_error > 0.0, "disk.sync_errors"),
            self.setting_obligation("disk.corrupt_read", disk.corrupt_read > 0.0, "disk.corrupt_reads"),
            self.setting_obligation("disk.misdirect", disk.misdirect > 0.0, "disk.misdirected"),
        ];
        settings.into_iter().flatten().collect()
    }

    /// Returns the obligation of the setting `key`, if it is enabled in the file itself. `counter` counts its effects.
    fn setting_obligation(&self, key: &str, is_enabled: bool, counter: &str) -> Option<Obligation> {
        if !is_enabled {
            return None;
        }
        let span = self.prepared.run.scenario.draft().span_of(&Vec::from_iter(key.split('.')))?;
        let kind = if counter == STATES_OPENED { ObligationKind::CrashState } else { ObligationKind::RandomFault };
        let attempts = Attempts { made: self.count(counter), effective: self.count(counter) };
        let obligation = Obligation::new(kind, key, attempts).optional_if(self.has_bound(counter));
        Some(self.declared_at(Some(span), obligation))
    }

    /// A workload is attempted on each of its clients. It takes effect unless that client has invoked operations in the
    /// workload's phase, and none has succeeded.
    fn workload_obligation(&self, workload: &WorkloadTable) -> Obligation {
        let nodes = &self.prepared.nodes;
        let mut clients = of_role(nodes, self.prepared.instance.client_role().as_deref());
        clients.retain(|client| workload.runs_on(&nodes[client.index()]));

        let mut attempts = Attempts::default();
        if let Some(operations) = self.operations_for_phase(workload.phase) {
            for client in clients {
                let has_invoked = operations.iter().any(|entry| entry.node == client);
                let has_succeeded = operations.iter().any(|entry| entry.node == client && entry.is_ok());
                attempts.made += 1;
                attempts.effective += u64::from(has_succeeded || !has_invoked);
            }
        }

        let span = self.span_of_entry(workload.name.span());
        let is_optional = workload.optional || span.is_none();
        let obligation = Obligation::new(ObligationKind::Workload, workload.name.get_ref(), attempts);
        self.declared_at(span, obligation.optional_if(is_optional))
    }

    /// Returns the operations that the workloads of a phase may have invoked, or `None` if the phase never began.
    fn operations_for_phase(&self, phase: Phase) -> Option<&[Entry]> {
        let history = &self.finished.history;
        let in_setup = history.entries().len() - history.after_setup().count();
        let (setup, later) = history.entries().split_at(in_setup);
        match phase {
            Phase::Setup => Some(setup),
            Phase::Main => history.has_ended_setup().then_some(later),
            Phase::Final => {
                let healed = self.finished.healed_ns?;
                let first = later.partition_point(|entry| entry.invoked < healed);
                Some(&later[first..])
            }
        }
    }
}
