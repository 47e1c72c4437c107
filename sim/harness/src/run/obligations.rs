//! The obligations of a run, with their counts, and the excuses that the run has used.
//!
//! A single run need not meet any of them. A sweep adds them up, and requires that each has taken effect.

use std::collections::BTreeMap;
use std::ops::Range;

use seedbed_core::api::history::Entry;
use seedbed_core::base::{FailureKind, NodeId, Phase};
use seedbed_core::fault::Fault;
use seedbed_core::observation::assertion::PREFIX;
use seedbed_core::world;
use serde::{Deserialize, Serialize};

use super::judge::Judged;
use super::phases::Ended;
use crate::scenario::counters::STATES_OPENED;
use crate::scenario::plan::{FaultRule, Panics, What, WorkloadTable};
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
    /// Why it had no effect in one of the runs, if that is known.
    pub reason: Option<String>,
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
            reason: None,
        }
    }
}

/// A line for each action that was started, and never succeeded.
pub(super) fn failed_actions(obligations: &[Obligation]) -> impl Iterator<Item = String> {
    let failed =
        obligations.iter().filter(|it| it.kind == ObligationKind::Action && it.attempts > 0 && it.effects == 0);
    failed.map(|it| format!("the action {} was started, but never succeeded", it.name))
}

/// Whether a `[[fault]]` entry can start an action.
fn starts(rule: &FaultRule, action: &str) -> bool {
    let is_action = |what: &What| matches!(what, What::Fault(Fault::Action { name, .. }) if name == action);
    rule.what.get_ref().all().into_iter().any(is_action)
}

impl Judged<'_> {
    /// The obligations and the excuses of the run. It can be called only once.
    pub(super) fn account(&self) -> (Vec<Obligation>, Excuses) {
        let Ledger { attempts, mut excuses, inapplicable } = take_ledger();
        let ended = &self.ended;
        let run = ended.prepared.run;

        let mut all = ended.of_system(attempts);
        if ended.prepared.attempt.is_some() {
            // It has neither the faults nor the workloads of its scenario, and ends early.
            all.retain(|obligation| obligation.effects > 0);
        } else {
            all.extend(ended.of_faults());
            all.extend(ended.of_settings());
            all.extend(run.plan.workloads.iter().map(|workload| ended.of_workload(workload)));
        }
        let has_passed = self.failures.is_empty() && self.declared.is_none() && self.vacuous.is_none();
        let check = |name: &String| {
            let has_found = self
                .failures
                .iter()
                .any(|it| matches!(&it.kind, FailureKind::Violation { oracle, .. } if oracle == name));
            let checked = Attempts { made: 1, effective: u64::from(has_passed || has_found) };
            Obligation { is_optional: true, ..Obligation::new(ObligationKind::Check, name, checked) }
        };
        let is_counted = |name: &&String| all.iter().any(|it| it.kind == ObligationKind::Check && it.name == **name);
        let checks = Vec::from_iter(run.description.checks.iter().filter(|name| !is_counted(name)).map(check));
        all.extend(checks.into_iter().filter(|check| !inapplicable.contains(&check.name.as_str())));
        all.extend(ended.of_assertions());
        // A declared failure is what its scenario is about, and ends the run early.
        if self.declared.is_some() {
            all.iter_mut().for_each(|obligation| obligation.is_optional = true);
        }

        let uses = [
            (Excuse::RestartedPanic, ended.count("panic.restarted")),
            (Excuse::RestartedExit, ended.count("exit.restarted")),
            (Excuse::AllowedPanics, u64::from(run.plan.run.panics == Panics::Allow)),
        ];
        excuses.extend(uses.into_iter().filter(|(_, uses)| *uses > 0));
        (all, excuses)
    }
}

impl Ended<'_> {
    fn count(&self, counter: &str) -> u64 {
        self.counters.get(counter).copied().unwrap_or(0)
    }

    /// The span of an entry's name, unless the swarm has generated the entry or the system has suggested it.
    fn span_of_entry(&self, name: Range<usize>) -> Option<Range<usize>> {
        let draft = self.prepared.run.scenario.draft();
        let is_generated = ["swarm", "system"].iter().any(|table| draft.span_of(&[table]).as_ref() == Some(&name));
        (!is_generated).then_some(name)
    }

    /// Gives an obligation the place that declares it.
    fn declared_at(&self, span: Option<Range<usize>>, obligation: Obligation) -> Obligation {
        let source = self.prepared.run.scenario.draft().source();
        let (path, line) = span.map(|span| source.line_of(&span)).unzip();
        Obligation { line, base: path.filter(|path| *path != source.path()).map(str::to_owned), ..obligation }
    }

    /// Whether `[expect]` has a bound on a counter, which then replaces the obligation that the counter measures.
    fn has_bound(&self, counter: &str) -> bool {
        let expect = &self.prepared.run.plan.expect;
        expect.run.contains_key(counter) || expect.sweep.contains_key(counter)
    }

    /// What the system has declared or counted, its actions, and the kinds of operation that clients have invoked.
    fn of_system(&self, mut counts: BTreeMap<(ObligationKind, String), Attempts>) -> Vec<Obligation> {
        let run = self.prepared.run;
        let mut operations = BTreeMap::<&str, Attempts>::new();
        for (_, entry) in self.finished.history.after_setup() {
            let attempts = operations.entry(entry.kind).or_default();
            attempts.made += 1;
            attempts.effective += u64::from(entry.is_ok());
        }
        counts.extend(operations.into_iter().map(|(kind, it)| ((ObligationKind::Operation, kind.to_owned()), it)));

        let mut all = Vec::new();
        for declared in &run.description.obligations {
            let attempts = counts.remove(&(declared.kind, declared.name.clone())).unwrap_or_default();
            let path = Vec::from_iter(["system"].into_iter().chain(declared.key.split('.')));
            let draft = run.scenario.draft();
            let span = (1..=path.len()).rev().find_map(|len| draft.span_of(&path[..len]));
            let obligation = Obligation::new(declared.kind, &declared.name, attempts);
            let obligation = self.declared_at(span, Obligation { is_optional: declared.is_optional, ..obligation });
            all.extend(if declared.kind == ObligationKind::Action {
                self.of_action(obligation)
            } else {
                Some(obligation)
            });
        }
        for ((kind, name), attempts) in counts {
            let span = if kind == ObligationKind::Action { self.span_that_requires(&name) } else { None };
            let is_required =
                span.is_some() || kind == ObligationKind::Operation && !self.has_bound(&format!("op.{name}.ok"));
            all.push(
                self.declared_at(
                    span,
                    Obligation { is_optional: !is_required, ..Obligation::new(kind, &name, attempts) },
                ),
            );
        }
        all
    }

    /// The assertions `always` of programs, which include the guarantees of client programs.
    fn of_assertions(&self) -> Vec<Obligation> {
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

    /// The obligation for an action that the system has declared, in view of the entries that start it.
    fn of_action(&self, obligation: Obligation) -> Option<Obligation> {
        if self.span_that_requires(&obligation.name).is_some() {
            return Some(obligation);
        }
        let plan = &self.prepared.run.plan;
        let is_left_to_swarm = self.prepared.run.scenario.draft().span_of(&["swarm"]).is_some();
        if plan.faults.iter().any(|rule| rule.optional && starts(rule, &obligation.name)) {
            Some(Obligation { is_optional: true, ..obligation })
        } else if is_left_to_swarm {
            // A swarm need not draw the action, but the action must work if it does.
            Some(self.declared_at(None, obligation)).filter(|it| it.attempts > 0)
        } else {
            Some(obligation)
        }
    }

    /// The span of the first `[[fault]]` entry that starts this action, and is not optional.
    fn span_that_requires(&self, action: &str) -> Option<Range<usize>> {
        let required = self.prepared.run.plan.faults.iter().filter(|rule| !rule.optional);
        let mut starting = required.filter(|rule| starts(rule, action));
        starting.find_map(|rule| self.span_of_entry(rule.name.as_ref()?.span()))
    }

    /// The triggers and the faults of the `[[fault]]` entries. Those of the swarm share the name `swarm`.
    fn of_faults(&self) -> Vec<Obligation> {
        let mut all = Vec::new();
        let mut of_swarm = Attempts::default();
        for (rule, obligations) in self.prepared.run.plan.faults.iter().zip(self.prepared.injector.obligations()) {
            let span = rule.name.as_ref().and_then(|name| self.span_of_entry(name.span()));
            for obligation in obligations {
                if span.is_some() {
                    all.push(self.declared_at(span.clone(), Obligation { is_optional: rule.optional, ..obligation }));
                } else if obligation.kind != ObligationKind::Trigger {
                    of_swarm.made += obligation.attempts;
                    of_swarm.effective += obligation.effects;
                }
            }
        }
        let of_swarm = Obligation { is_optional: true, ..Obligation::new(ObligationKind::Fault, "swarm", of_swarm) };
        all.extend(Some(of_swarm).filter(|it| it.attempts > 0));
        all
    }

    /// The settings that cause faults without a `[[fault]]` entry, as far as the file itself has them.
    fn of_settings(&self) -> impl Iterator<Item = Obligation> {
        let plan = &self.prepared.run.plan;
        let draft = self.prepared.run.scenario.draft();
        let network = plan.network.get_ref();
        let disk = &plan.disk;
        let settings = [
            ("crash_states", plan.crash_states.is_some(), STATES_OPENED),
            ("run.failpoints", plan.run.failpoints, "failpoints.fired"),
            ("network.loss", network.loss > 0.0, "net.lost"),
            ("disk.read_error", disk.read_error > 0.0, "disk.read_errors"),
            ("disk.write_error", disk.write_error > 0.0, "disk.write_errors"),
            ("disk.sync_error", disk.sync_error > 0.0, "disk.sync_errors"),
            ("disk.corrupt_read", disk.corrupt_read > 0.0, "disk.corrupt_reads"),
            ("disk.misdirect", disk.misdirect > 0.0, "disk.misdirected"),
        ];
        settings.into_iter().filter(|(_, is_set, _)| *is_set).filter_map(move |(key, _, counter)| {
            let span = draft.span_of(&Vec::from_iter(key.split('.')))?;
            let kind = if counter == STATES_OPENED { ObligationKind::CrashState } else { ObligationKind::RandomFault };
            let attempts = Attempts { made: self.count(counter), effective: self.count(counter) };
            let obligation =
                Obligation { is_optional: self.has_bound(counter), ..Obligation::new(kind, key, attempts) };
            Some(self.declared_at(Some(span), obligation))
        })
    }

    /// A workload is attempted on each of its clients. It takes effect unless that client has invoked operations in the
    /// workload's phase, and none has succeeded.
    fn of_workload(&self, workload: &WorkloadTable) -> Obligation {
        let history = &self.finished.history;
        let nodes = &self.prepared.nodes;
        let (setup, later) = history.entries().split_at(history.entries().len() - history.after_setup().count());
        let entries = match workload.phase {
            Phase::Setup => Some(setup),
            Phase::Main => history.has_ended_setup().then_some(later),
            Phase::Final => {
                self.finished.healed_ns.map(|healed| &later[later.partition_point(|it| it.invoked < healed)..])
            }
        };
        let mut attempts = Attempts::default();
        let clients = of_role(nodes, self.prepared.instance.client_role().as_deref());
        let is_chosen = |client: &NodeId| workload.runs_on(&nodes[client.index()]);
        for (entries, client) in entries.into_iter().cycle().zip(clients.into_iter().filter(is_chosen)) {
            let mut own = entries.iter().filter(|entry| entry.node == client).peekable();
            attempts.made += 1;
            attempts.effective += u64::from(own.peek().is_none() || own.any(Entry::is_ok));
        }
        let span = self.span_of_entry(workload.name.span());
        let obligation = Obligation::new(ObligationKind::Workload, workload.name.get_ref(), attempts);
        self.declared_at(span.clone(), Obligation { is_optional: workload.optional || span.is_none(), ..obligation })
    }
}
