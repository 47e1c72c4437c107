//! Event triggers in place of times, and the necessity of each fault.
//!
//! A timed fault hits the critical moment with one seed only. An event trigger hits that moment with other seeds too,
//! and names it.

use std::cmp::Reverse;

use anyhow::Result;
use seedbed::scenario::{FaultEntry, When};
use seedbed::system::NodeSpec;
use seedbed::{Report, Time};
use toml::Value;

use super::case::Case;
use super::judge::Judge;
use super::passes::nodes;
use super::values::rename;

/// The number of seeds over which a failure rate is measured.
pub(crate) const SEEDS: u64 = 20;

/// Cases with more faults keep their times: trying triggers would take too many runs.
const MAX_FAULTS: usize = 5;

/// The number of events before each fault that are tried as triggers.
const EVENTS: usize = 3;

/// The number of seeds with which a fault is tried alone.
const ALONE_SEEDS: u64 = 4;

/// A trigger replaces a time if this many more seeds fail. A smaller gain may be chance.
const MIN_GAIN: u64 = 3;

/// How often a case fails, of [`SEEDS`] seeds.
pub(crate) struct Necessity {
    /// With all its faults.
    pub with: u64,
    /// Without each of them.
    pub without: Vec<u64>,
}

/// Measures the failure rate of the case, with all faults and without each.
///
/// # Errors
///
/// If the runs cannot be made.
pub(crate) fn necessity(judge: &mut Judge<'_>, case: &Case) -> Result<Necessity> {
    let without = |index| case.without_fault(index);
    let cases: Vec<Case> = std::iter::once(case.clone()).chain((0..case.file.faults.len()).map(without)).collect();
    let mut rates = judge.rates(&cases, SEEDS)?;
    let with = rates.remove(0);
    Ok(Necessity { with, without: rates })
}

/// Candidates with a single fault and an event trigger. One fault at the right moment may replace several timed faults.
///
/// # Errors
///
/// If the run cannot be made.
pub(crate) fn alone(judge: &Judge<'_>, case: &Case) -> Result<Vec<Case>> {
    let mut all = Vec::new();
    for index in 0..case.file.faults.len().min(MAX_FAULTS) {
        let Some(at) = time_of(&case.file.faults[index]) else { continue };
        for variant in by_event(judge, case, index, at)? {
            let alone = variant.with(|file| file.faults = vec![file.faults[index].clone()]);
            all.extend((0..ALONE_SEEDS).map(|n| Case { seed: case.seed.wrapping_add(n), ..alone.clone() }));
        }
    }
    Ok(all)
}

/// Puts an event in the place of a fault's time where more seeds fail then. Returns whether anything has changed.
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
        let mut open = by_event(judge, case, index, at)?;
        let mut failing = vec![case.clone()];
        let mut reports = vec![report.clone()];
        while let Some((taken, report)) = judge.first(&open)? {
            reports.push(report);
            failing.push(open.remove(taken));
            open.drain(..taken);
        }
        let rates = if failing.len() > 1 { judge.rates(&failing, SEEDS)? } else { Vec::new() };
        // The first candidate wins a tie.
        let best = rates.iter().enumerate().max_by_key(|(index, rate)| (**rate, Reverse(*index)));
        if let Some((best, _)) = best.filter(|(_, rate)| **rate >= rates[0] + MIN_GAIN) {
            *case = failing.swap_remove(best);
            *report = reports.swap_remove(best);
            has_changed = true;
        }
    }
    Ok(has_changed)
}

/// The time of a fault that waits for nothing else.
fn time_of(fault: &FaultEntry) -> Option<u64> {
    fault.at.filter(|_| fault.when.is_none()).map(Time::nanos)
}

/// The case with a fault that follows one of the last events before it, on its own nodes or on any.
fn by_event(judge: &Judge<'_>, case: &Case, index: usize, at: u64) -> Result<Vec<Case>> {
    let observations = judge.observations(case)?;
    let nodes = nodes::of(case, judge.entry).unwrap_or_default();
    let hit = first_node(&case.file.faults[index].what, &nodes);
    let now = observations.main_ns + at;
    let own =
        hit.iter().flat_map(|node| observations.before(now, Some(node), EVENTS)).map(|found| (found, hit.clone()));
    let others = observations.before(now, None, EVENTS).into_iter().map(|found| (found, None));
    let mut all = Vec::new();
    for ((when, gap), node) in own.chain(others) {
        let first = When { nth: None, ..when.clone() };
        for when in [first, when] {
            let mut case = case.clone();
            let fault = &mut case.file.faults[index];
            fault.at = None;
            fault.when = Some(when);
            if gap > 0 {
                fault.delay = Some(Time::from_nanos(gap));
            }
            if let Some(node) = &node {
                rename(&mut fault.what, node, "self");
            }
            if !all.contains(&case) {
                all.push(case);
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
