//! Replaces the times of faults by event triggers, and measures how necessary each fault is.
//!
//! A timed fault hits the critical moment with one seed only. An event trigger hits that moment with other seeds too,
//! and names it.

use std::cmp::Reverse;

use anyhow::Result;
use seedbed::scenario::{FaultEntry, When};
use seedbed::system::NodeSpec;
use seedbed::{Report, Time};
use toml::Value;

use super::candidate::Candidate;
use super::case::Case;
use super::judge::Judge;
use super::passes::{faults, nodes};
use super::values::{rename, without_each};
use crate::analysis::rate::Rate;

/// The number of seeds over which a failure rate is measured.
pub(crate) const SEEDS: u64 = 20;

/// The number of seeds for a cheap case that fails rarely. `dst retest` needs its rate.
const RARE_FAILURE_SEEDS: u64 = 400;

/// A native run with this many events takes about 10 ms.
const MAX_CHEAP_RUN_EVENTS: u64 = 10_000;

/// Cases with more faults keep their times: trying triggers would take too many runs.
const MAX_FAULTS: usize = 5;

/// The number of events before each fault that are tried as triggers.
const EVENTS: usize = 3;

/// The number of seeds with which a fault is tried alone.
const ALONE_SEEDS: u64 = 4;

/// A trigger replaces a time if this many more seeds fail. A smaller gain may be chance.
const MIN_GAIN: u64 = 3;

/// With how many of [`SEEDS`] seeds a case fails.
pub(crate) struct Necessity {
    /// With all its faults.
    pub with: u64,
    /// Without each of them.
    pub without: Vec<u64>,
    /// The rate with all faults, from more seeds if few of these fail and the runs are cheap.
    pub rate: Rate,
}

/// Measures the failure rate of the case, with all faults and without each.
///
/// # Errors
///
/// If the runs cannot be made.
pub(crate) fn necessity(judge: &Judge<'_>, case: &Case, report: &Report) -> Result<Necessity> {
    let with = judge.rate(case, SEEDS)?;
    let mut without = Vec::new();
    for others in without_each(&case.file.faults).take_while(|_| !judge.batch.stop.is_interrupted()) {
        without.push(judge.rate(&faults::replaced_by(others).build(case), SEEDS)?);
    }
    let is_cheap = !report.has_programs() && report.events <= MAX_CHEAP_RUN_EVENTS;
    let rate = if with < SEEDS / 4 && is_cheap && !judge.batch.stop.is_interrupted() {
        Rate { failed: judge.rate(case, RARE_FAILURE_SEEDS)?, runs: RARE_FAILURE_SEEDS }
    } else {
        Rate { failed: with, runs: SEEDS }
    };
    Ok(Necessity { with, without, rate })
}

/// Candidates with a single fault and an event trigger. One fault at the right moment may replace several timed faults.
///
/// # Errors
///
/// If the run cannot be made.
pub(crate) fn alone(judge: &Judge<'_>, case: &Case) -> Result<Vec<Candidate>> {
    let mut all = Vec::new();
    for index in 0..case.file.faults.len().min(MAX_FAULTS) {
        let Some(at) = time_of(&case.file.faults[index]) else { continue };
        for variant in by_event(judge, case, index, at)? {
            all.extend(faults::replaced_by(vec![variant]).with_seed_offsets(0..ALONE_SEEDS));
        }
    }
    Ok(all)
}

/// Replaces the time of each fault by an event trigger, if more seeds then fail. Returns whether anything has changed.
///
/// # Errors
///
/// If the runs cannot be made.
pub(crate) fn follow_events(judge: &mut Judge<'_>, case: &mut Case, report: &mut Report) -> Result<bool> {
    let mut has_changed = false;
    for index in 0..case.file.faults.len() {
        let Some(at) = time_of(&case.file.faults[index]) else { continue };
        if case.file.faults.len() > MAX_FAULTS || judge.cutoff().is_some() {
            break;
        }

        // These lists begin with the current case, and get each variant that still fails with its seed.
        let mut failing = vec![case.clone()];
        let mut reports = vec![report.clone()];
        let mut untried = Vec::new();
        for variant in by_event(judge, case, index, at)? {
            untried.push(Candidate::of_file(move |file| file.faults[index] = variant.clone()));
        }
        while let Some(accepted) = judge.first(case, &untried)? {
            reports.push(accepted.report);
            failing.push(accepted.case);
            untried.drain(..=accepted.index);
        }
        if failing.len() == 1 {
            continue;
        }

        let rates = failing.iter().map(|case| judge.rate(case, SEEDS)).collect::<Result<Vec<u64>>>()?;
        // The first candidate wins a tie.
        let best = (0..rates.len()).max_by_key(|&nth| (rates[nth], Reverse(nth))).expect("there are several cases");
        if rates[best] >= rates[0] + MIN_GAIN {
            *case = failing.swap_remove(best);
            *report = reports.swap_remove(best);
            has_changed = true;
        }
    }
    Ok(has_changed)
}

/// The time in the main phase of a fault that waits for nothing else.
fn time_of(fault: &FaultEntry) -> Option<u64> {
    if fault.when.is_some() || fault.call.is_some() { None } else { fault.at.map(Time::nanos) }
}

/// Returns the variants of the fault at `index` that follow one of the last events before its time `at`.
/// Events on the first node that the fault hits come first, and then events on any node.
fn by_event(judge: &Judge<'_>, case: &Case, index: usize, at: u64) -> Result<Vec<FaultEntry>> {
    let observations = judge.observations(case)?;
    let nodes = nodes::of(&case.file.system, judge.entry).unwrap_or_default();
    let now = observations.main_ns + at;
    // Each trigger has its distance from the fault, and the node that the fault can call `self`.
    let mut triggers = Vec::new();
    if let Some(node) = first_node(&case.file.faults[index].what, &nodes) {
        for (when, gap) in observations.triggers_before(now, Some(&node), EVENTS) {
            triggers.push((when, gap, Some(node.clone())));
        }
    }
    for (when, gap) in observations.triggers_before(now, None, EVENTS) {
        triggers.push((when, gap, None));
    }

    let mut all = Vec::new();
    for (when, gap, node) in triggers {
        // The first occurrence of the event is the simpler trigger, so it is tried before the exact one.
        let first = When { nth: None, ..when.clone() };
        for when in [first, when] {
            let mut fault = case.file.faults[index].clone();
            fault.at = None;
            fault.when = Some(when);
            if gap > 0 {
                fault.delay = Some(Time::from_nanos(gap));
            }
            if let Some(node) = &node {
                rename(&mut fault.what, node, "self");
            }
            if !all.contains(&fault) {
                all.push(fault);
            }
        }
    }
    Ok(all)
}

/// The first node that a fault names.
fn first_node(what: &Value, nodes: &[NodeSpec]) -> Option<String> {
    match what {
        Value::String(name) => nodes.iter().any(|node| node.name == *name).then(|| name.clone()),
        Value::Array(parts) => parts.iter().find_map(|part| first_node(part, nodes)),
        Value::Table(table) => table.values().find_map(|part| first_node(part, nodes)),
        _ => None,
    }
}
