//! The moves that shift and stretch faults.

use seedbed::Time;
use seedbed::scenario::{Every, FaultEntry};

use super::{Edit, acts_on_match, follows};
use crate::analysis::generalize::timers::rounded;
use crate::analysis::shrink::case::Case;
use crate::analysis::shrink::passes::work::{main_ns, set_main};

/// The longest main phase, in timeouts of the system, unless the original was longer. The time that a system has to
/// recover is meant for outages of such a length.
const MAX_MAIN: u64 = 12;

/// A duration in nanoseconds, if it is given and fixed.
pub(super) fn fixed(every: Option<Every>) -> Option<u64> {
    let Every::Fixed(time) = every? else { return None };
    Some(time.nanos())
}

/// A time that is later by a step, or earlier, but not negative. From 10 ms on, it is a number of milliseconds.
pub(super) fn moved(time_ns: u64, step_ns: i64) -> Time {
    let ns = time_ns.saturating_add_signed(step_ns);
    Time::from_nanos(if ns < 10_000_000 { rounded(ns as f64) } else { (ns + 500_000) / 1_000_000 * 1_000_000 })
}

/// A random step in either direction, from a tiny part of the system's timeout to half of it.
fn step(edit: &mut Edit<'_>) -> i64 {
    let size = rounded(edit.context.rules.timeout_ns as f64 * edit.dice.magnitude(0.003, 0.5)).cast_signed();
    if edit.dice.chance(0.5) { size } else { -size }
}

/// Moves one fault, and those that follow it.
pub(super) fn shift(edit: &mut Edit<'_>) -> Option<()> {
    let index = edit.pick(|_| true)?;
    let step_ns = step(edit);
    let fault = &mut edit.case.file.faults[index];
    let moves_at = fault.at.is_some() && (fault.when.is_none() || acts_on_match(fault) || edit.dice.chance(0.3));
    if moves_at {
        fault.at = Some(moved(fault.at?.nanos(), step_ns));
    } else if !acts_on_match(fault) {
        // A short delay aims at a short window, for which most steps are too long.
        let delay_ns = fault.delay.map_or(0, Time::nanos);
        let scaled = (delay_ns as f64 * edit.dice.pick([-1.0, -0.5, 0.5, 1.0])?) as i64;
        fault.delay = Some(moved(delay_ns, if edit.dice.chance(0.5) { scaled } else { step_ns }));
    }
    Some(())
}

/// Inserts or removes time just before a fault begins or ends, and moves all that comes later.
pub(super) fn stretch(edit: &mut Edit<'_>) -> Option<()> {
    let course = edit.context.course;
    let faults = &edit.case.file.faults;
    let strikes = faults.iter().filter_map(|fault| course.strike(fault));
    let moments = Vec::from_iter(strikes.flat_map(|strike| [Some(strike.at_ns), strike.end_ns]).flatten());
    let moment_ns =
        edit.dice.pick(moments.iter().copied().filter(|moment| *moment >= edit.context.decisive_ns.start))?;

    let zero_ns = course.strikes.all.first()?.zero_ns;
    let gap_ns =
        moment_ns.saturating_sub(moments.iter().copied().filter(|it| *it < moment_ns).max().unwrap_or(zero_ns));
    let proposed_ns = if edit.dice.chance(0.3) {
        (gap_ns as f64 * edit.dice.pick([-0.8, -0.5, 0.5, 1.0])?) as i64
    } else {
        step(edit)
    };
    let step_ns = proposed_ns.max(-gap_ns.cast_signed());

    let before = edit.case.file.faults.clone();
    for fault in &mut edit.case.file.faults {
        let Some(strike) = course.strike(fault) else { continue };
        if strike.at_ns < moment_ns {
            if let Some(lasts_ns) = fixed(fault.lasts).filter(|_| strike.end_ns >= Some(moment_ns)) {
                fault.lasts = Some(Every::Fixed(moved(lasts_ns, step_ns).max(Time::from_nanos(1))));
            }
        } else if fault.after.is_none() {
            fault.at = fault.at.map(|at| moved(at.nanos(), step_ns));
        } else if fault.when.is_none() {
            // A follower moves by itself if the fault that it follows does.
            let leader = before.iter().find(|other| other.name.as_ref().is_some_and(|name| follows(fault, name)))?;
            if course.strike(leader)?.at_ns < moment_ns {
                fault.delay = Some(moved(fault.delay.map_or(0, Time::nanos), step_ns));
            }
        }
    }
    lengthen_main(edit, step_ns)
}

/// Changes how long a fault lasts, or how often it is repeated.
pub(super) fn length(edit: &mut Edit<'_>) -> Option<()> {
    let context = edit.context;
    let is_open = |fault: &&mut FaultEntry| {
        let strike = context.course.strike(fault);
        let can_end =
            strike.is_some_and(|it| !it.is_momentary && it.end_ns.is_none_or(|end| end >= context.decisive_ns.start));
        can_end && fault.lasts != Some(Every::Forever)
    };
    if edit.dice.chance(0.25) && edit.case.file.faults.iter().any(|fault| fault.every.is_some()) {
        return period(edit);
    }

    let fault = edit.dice.pick(edit.case.file.faults.iter_mut().filter(is_open))?;
    let length_ns = match fixed(fault.lasts) {
        Some(_) if edit.dice.chance(0.15) => None,
        Some(old_ns) if edit.dice.chance(0.75) => {
            Some(old_ns as f64 * edit.dice.pick([0.3, 0.6, 0.8, 1.25, 1.6, 3.0])?)
        }
        _ => Some(context.rules.timeout_ns as f64 * edit.dice.magnitude(0.01, 1.5)),
    };
    fault.lasts = length_ns.map(|ns| Every::Fixed(Time::from_nanos(rounded(ns).max(1))));
    Some(())
}

/// Changes the interval of the faults that are repeated together.
fn period(edit: &mut Edit<'_>) -> Option<()> {
    let index = edit.pick(|fault| fault.every.is_some())?;
    let old = edit.case.file.faults[index].every;
    let new = Time::from_nanos(rounded(fixed(old)? as f64 * edit.dice.pick([0.5, 0.75, 1.3, 2.0])?));
    for fault in edit.case.file.faults.iter_mut().filter(|fault| fault.every == old) {
        fault.every = Some(Every::Fixed(new));
    }
    Some(())
}

/// Changes the length of the main phase.
pub(super) fn main_phase(edit: &mut Edit<'_>) -> Option<()> {
    let old_ns = main_ns(&edit.case);
    let new_ns = rounded(old_ns as f64 * edit.dice.pick([0.6, 0.85, 1.2, 1.5, 2.0, 3.0])?);
    lengthen_main(edit, new_ns.cast_signed() - old_ns.cast_signed())
}

/// Makes the main phase longer or shorter. A cluster test decides for itself how long its faults may strike.
pub(super) fn lengthen_main(edit: &mut Edit<'_>, step_ns: i64) -> Option<()> {
    let rules = edit.context.rules;
    if rules.whole.faults.iter().any(|fault| fault.call.is_some()) {
        return Some(());
    }
    let whole = Case { file: rules.whole.clone(), ..edit.case.clone() };
    let length_ns = moved(main_ns(&edit.case), step_ns).nanos();
    (length_ns <= main_ns(&whole).max(MAX_MAIN * rules.timeout_ns)).then(|| set_main(&mut edit.case.file, length_ns))
}
