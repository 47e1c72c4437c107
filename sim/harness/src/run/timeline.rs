//! The faults of a plan before it runs, as far as the seed alone decides them.
//!
//! The times, actions and durations of a timed [`Rule`] do not depend on the run. Only the run can tell the targets,
//! and the times of rules with a trigger.

use std::sync::mpsc;

use check::sort;
use seedbed_core::base::collections::Map;
use seedbed_core::base::seed::Seed;
use seedbed_core::base::{Phase, Time};
use seedbed_core::trace::{Kind, Payload, Record, Recorder};

use super::injector::Rule;
use super::options::{Capture, Variant, Worker};
use super::prepare::Run;
use super::{Execution, RunError, Scope};
use crate::scenario::action::{Action, What};
use crate::scenario::after::After;
use crate::scenario::{Plan, Scenario, Targets};
use crate::system::DynSystem;

/// One planned occurrence of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// The name of the rule.
    pub rule: String,
    /// Virtual nanoseconds since the run began, as in its trace, if that is known.
    pub at_ns: Option<u64>,
    /// The duration in nanoseconds, or `None` if the fault lasts until the end of the main phase. It is
    /// [`FOREVER_NS`](crate::scenario::FOREVER_NS) for a fault that is never undone.
    pub lasts_ns: Option<u64>,
    /// What ends the fault before that duration is over, if the rule has `until`.
    pub until: Option<String>,
    /// The trigger or condition, if the rule has one.
    pub waits_for: Option<String>,
    /// The fault, with its targets as written in the scenario.
    pub what: String,
}

/// The maximum number of listed occurrences of one rule.
const MAX_OCCURRENCES: usize = 1_000;

/// Returns the time at which the main phase of a run begins, in virtual nanoseconds, or `None` if the setup fails. If
/// the setup phase has a workload, this function executes that phase.
///
/// # Errors
///
/// Fails like [`run()`](super::run()).
pub fn main_begins(system: &dyn DynSystem, scenario: &Scenario, seed: u64) -> Result<Option<u64>, RunError> {
    let plan = scenario.plan_for(system, &system.description(), seed)?;
    if plan.workloads.iter().all(|workload| workload.phase != Phase::Setup) {
        return Ok(Some(0));
    }
    let (sender, phases) = mpsc::channel();
    let record = move |record: Record| drop(sender.send((record.payload, record.at_ns)));
    let recorder = Some(Recorder::new(Box::new(record)).only([Kind::Phase]));
    let run = Run::plan(system, scenario, seed, Variant::default(), Worker::default())?;
    run.execute(Execution { scope: Scope::Start, ..Execution::default() }, Capture { recorder, ..Capture::default() })?;
    Ok(phases.try_iter().find(|(phase, _)| *phase == Payload::Phase(Phase::Main)).map(|(_, at)| at))
}

/// Returns the faults that are planned for a seed: first the timed rules in chronological order, then the first
/// occurrence of each triggered rule. `begins` is the start of the main phase; see [`main_begins`].
pub fn timeline(plan: &Plan, seed: u64, begins: u64) -> Vec<Planned> {
    let seed = plan.frozen().map_or(seed, |frozen| frozen.seed);
    let rules = Rule::from_entries(&plan.faults, Seed(seed));
    let main = plan.run.main.nanos();
    let mut times: Map<&str, Vec<u64>> = Map::new();
    // A rule may wait for a later rule. One pass for each rule resolves every chain.
    for _ in 0..=rules.len() {
        for rule in &rules {
            let known = known_times(rule, main, &rules, &times);
            times.insert(&rule.name, known);
        }
    }
    let mut planned: Vec<Planned> = Vec::new();
    for rule in &rules {
        let known = &times[rule.name.as_str()];
        planned.extend(known.iter().enumerate().map(|(i, at)| one(rule, i as u64, Some(begins + at))));
        if known.is_empty() {
            planned.push(one(rule, 0, None));
        }
    }
    sort::by_key(&mut planned, |planned| planned.at_ns.unwrap_or(u64::MAX));
    planned
}

/// The due times of a rule that are known in advance.
fn known_times(rule: &Rule, main: u64, rules: &[Rule], times: &Map<&str, Vec<u64>>) -> Vec<u64> {
    // A skipped occurrence does not count, so the rule may fire at any of its times.
    let may_fire = if rule.entry.during.is_some() { u64::MAX } else { rule.max_firings() };
    let most = usize::try_from(may_fire).unwrap_or(MAX_OCCURRENCES).min(MAX_OCCURRENCES);
    let mut known = Vec::new();
    if let Some(first) = rule.first_due() {
        let mut at = first;
        while at < main && known.len() < most {
            known.push(at);
            match rule.interval_after(known.len() as u64) {
                Some(later) => at = at.saturating_add(later),
                None => break,
            }
        }
    } else if let (Some(after), None) = (&rule.entry.after, &rule.entry.when)
        && let Some(other) = rules.iter().find(|other| other.name == after.get_ref().rule())
    {
        let starts = times.get(other.name.as_str()).into_iter().flatten().enumerate();
        let ends = starts.filter_map(|(i, at)| match after.get_ref() {
            After::Start { .. } => Some(*at),
            After::End(_) => Some(at.saturating_add(length(other, i as u64)?)),
        });
        known.extend(ends.map(|at| at.saturating_add(rule.entry.delay.nanos())).filter(|at| *at < main));
        // A later fault may end sooner.
        sort::ascending(&mut known);
        known.truncate(most);
    }
    known
}

/// The duration of a rule's i-th occurrence as waiting rules see it, if that is known.
fn length(rule: &Rule, i: u64) -> Option<u64> {
    let Some((_, what)) = rule.alternative(i) else { return Some(0) };
    match what {
        What::Fault(fault) if fault.is_momentary() => Some(0),
        _ if rule.entry.until.is_some() => None,
        What::Fault(_) => Some(rule.lasts(i).unwrap_or(0)),
        What::Nemesis(nemesis) if nemesis.takes_time() => rule.lasts(i),
        // The number of its steps depends on the cluster.
        What::Nemesis(_) => None,
    }
}

fn one(rule: &Rule, i: u64, at_ns: Option<u64>) -> Planned {
    let list = |targets: &Targets| targets.to_string();
    let what = match rule.alternative(i) {
        Some((_, What::Fault(fault))) => fault.describe(list),
        Some((_, What::Nemesis(nemesis))) => nemesis.describe(list),
        None => Action::NOTHING.to_owned(),
    };
    let mut waits: Vec<String> = Vec::new();
    if let Some(when) = &rule.entry.when {
        waits.push(when.get_ref().to_string());
        waits.extend(rule.entry.at.as_ref().map(|at| format!("from {} on", at.get_ref())));
        waits.extend(rule.entry.every.as_ref().map(|every| format!("at intervals of {}", every.get_ref())));
    }
    if at_ns.is_none() {
        let relation = if rule.entry.when.is_some() { "after " } else { "" };
        waits.extend(rule.entry.after.as_ref().map(|after| format!("{relation}{}", after.get_ref())));
        if rule.entry.delay > Time::ZERO {
            waits.push(format!("and {} more", rule.entry.delay));
        }
    }
    waits.extend(rule.entry.during.as_ref().map(|during| format!("while `{}` is active", during.get_ref())));
    let waits_for = (!waits.is_empty()).then(|| waits.join(", "));
    let until = rule.entry.until.as_ref().map(|until| until.get_ref().to_string());
    Planned { rule: rule.name.clone(), at_ns, lasts_ns: rule.lasts(i), until, waits_for, what }
}
