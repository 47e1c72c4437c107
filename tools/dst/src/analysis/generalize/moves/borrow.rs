//! The move that takes a fault from a run of the original scenario.
//!
//! Shrinking keeps the faults that one seed needs, which may be a poor cause with any other: a lossy link that happened
//! to depose the leader. The original scenario often has a more direct one, such as a partition. The move repeats such a
//! fault, since a short pattern that recurs has many chances to meet the right moment.

use std::collections::BTreeMap;

use seedbed::Time;
use seedbed::scenario::Every;

use super::times::{fixed, lengthen_main};
use super::{Edit, faults, targets, unused_name};
use crate::analysis::generalize::timers::rounded;
use crate::analysis::shrink::passes::kinds::kind_of;
use crate::analysis::shrink::passes::work::main_ns;

/// The main phase has room for this many firings.
const ROUNDS: u64 = 3;

/// Adds a periodic copy of one of the original faults, in addition to the present faults or in place of some.
pub(super) fn borrow(edit: &mut Edit<'_>) -> Option<()> {
    let context = edit.context;
    let rules = context.rules;
    // With a node gone for good, a swarm allows fewer faults on the others.
    let has_permanent_fault = edit.case.file.faults.iter().any(|fault| fault.lasts == Some(Every::Forever));
    if context.decisive_ns.start > 0 || has_permanent_fault {
        return None;
    }

    // Each rule of the original gets a similar chance, however often it has fired.
    let candidates = || rules.faults.iter().chain(&rules.further_faults).filter(|(it, _)| rules.may_multiply(it));
    let mut firings = BTreeMap::new();
    candidates().for_each(|(_, strike)| *firings.entry(&strike.rule).or_insert(0.0) += 1.0);
    let kept_kinds = Vec::from_iter(edit.case.file.faults.iter().map(kind_of));
    let (original, strike) = edit.dice.weighted(candidates().map(|candidate| {
        let (fault, strike) = candidate;
        let relevance = if kept_kinds.contains(&kind_of(fault)) { 2.0 } else { 1.0 };
        (candidate, relevance / f64::powf(firings[&strike.rule], 0.7))
    }))?;

    let extent = edit.dice.unit();
    if extent < 0.25 {
        edit.case.file.faults.clear();
    } else if extent < 0.5 && !edit.case.file.faults.is_empty() {
        faults::drop(edit)?;
    }

    let mut fault = original.clone();
    fault.name = unused_name(edit, kind_of(original)?);
    fault.at = Some(Time::ZERO);
    if let Some(when) = &mut fault.when {
        when.nth = None;
    }

    let mut length_ns = 0;
    let is_background = fault.lasts.is_none() && !strike.is_momentary && fault.when.is_none();
    if !is_background {
        let timeout_ns = rules.timeout_ns as f64;
        let lasts_ns = fixed(fault.lasts).map(|ns| rounded((ns as f64).min(timeout_ns)));
        let period_ns = rounded(lasts_ns.unwrap_or(0) as f64 + timeout_ns * edit.dice.magnitude(0.02, 0.5));
        let first_ns = rounded(timeout_ns * edit.dice.magnitude(0.1, 0.6));
        fault.lasts = lasts_ns.map(|ns| Every::Fixed(Time::from_nanos(ns.max(1))));
        fault.at = Some(Time::from_nanos(first_ns));
        fault.every = Some(Every::Fixed(Time::from_nanos(period_ns)));
        length_ns = first_ns + ROUNDS * period_ns;
    }
    edit.case.file.faults.push(fault);
    targets::describe_as(edit, edit.case.file.faults.len() - 1, strike, None)?;
    lengthen_main(edit, length_ns.saturating_sub(main_ns(&edit.case)).cast_signed())
}
