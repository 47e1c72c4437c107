//! The moves that drop, repeat and strengthen faults.

use seedbed::Time;
use seedbed::scenario::{After, Every, FaultEntry};
use toml::Value;

use super::times::{fixed, lengthen_main};
use super::{Edit, acts_on_match, follows, normalize, targets};
use crate::analysis::generalize::course::Course;
use crate::analysis::generalize::timers::rounded;
use crate::analysis::shrink::passes::kinds::kind_of;
use crate::analysis::shrink::passes::work::main_ns;

/// The value of `times` that lets a fault follow each firing of another.
pub(super) const ALWAYS: u64 = 100;

/// Drops one fault, two, or all of one kind.
pub(super) fn drop(edit: &mut Edit<'_>) -> Option<()> {
    let index = edit.pick(|_| true)?;
    let course = edit.context.course;
    let kind = kind_of(&edit.case.file.faults[index]).cloned();
    remove(&mut edit.case.file.faults, index, course)?;

    let extent = edit.dice.unit();
    if extent < 0.1 {
        let second = edit.pick(|_| true)?;
        remove(&mut edit.case.file.faults, second, course)?;
    } else if extent < 0.25 {
        while let Some(same) = edit.pick(|fault| kind_of(fault) == kind.as_ref()) {
            remove(&mut edit.case.file.faults, same, course)?;
        }
    }
    Some(())
}

/// Removes a fault. Those that have followed it wait for its trigger instead, and those that have hit its victims hit
/// the same nodes as in the course.
pub(in crate::analysis::generalize) fn remove(
    faults: &mut Vec<FaultEntry>,
    index: usize,
    course: &Course,
) -> Option<()> {
    let gone = faults.remove(index);
    let name = gone.name.as_ref()?;
    for fault in faults {
        if follows(fault, name) {
            inherit_trigger(fault, &gone);
        }
        if targets::refers_to_victims(fault, name) {
            targets::by_names(fault, course)?;
        }
        normalize(fault);
    }
    Some(())
}

fn inherit_trigger(follower: &mut FaultEntry, gone: &FaultEntry) {
    let follows_end = matches!(follower.after, Some(After::End(_)));
    let lasts_ns = fixed(gone.lasts).filter(|_| follows_end).unwrap_or(0);
    let later = |time: Option<Time>| {
        Time::from_nanos(time.map_or(0, Time::nanos) + gone.delay.map_or(0, Time::nanos) + lasts_ns)
    };

    follower.after.clone_from(&gone.after);
    follower.at = gone.at;
    follower.every = gone.every;
    follower.times = gone.times;
    if follower.when.is_none() {
        follower.when.clone_from(&gone.when);
        follower.delay = Some(later(follower.delay));
    } else if follower.after.is_none() {
        follower.at = Some(later(follower.at));
    }
}

/// Fires one fault several times, in place of any copies of it.
pub(super) fn repeat(edit: &mut Edit<'_>) -> Option<()> {
    let rules = edit.context.rules;
    let index = edit.pick(|fault| rules.may_multiply(fault) && fault.every.is_none())?;
    let fault = &mut edit.case.file.faults[index];
    if fault.when.is_some() && fault.after.is_none() {
        fault.times = edit.dice.pick([2, 3, 10, ALWAYS]);
    } else if fault.after.is_none() {
        let rest_ns = rules.timeout_ns as f64 * edit.dice.magnitude(0.01, 0.7);
        let period_ns = rounded(fixed(fault.lasts).unwrap_or(0) as f64 + rest_ns);
        fault.every = Some(Every::Fixed(Time::from_nanos(period_ns)));
    } else {
        return None;
    }

    let fault = fault.clone();
    while let Some(copy) = edit.pick(|other| other.what == fault.what && other.name != fault.name) {
        remove(&mut edit.case.file.faults, copy, edit.context.course)?;
    }
    Some(())
}

/// Repeats the whole pattern of faults, with a rest between the rounds.
pub(super) fn repeat_all(edit: &mut Edit<'_>) -> Option<()> {
    let course = edit.context.course;
    let rules = edit.context.rules;
    let main_length_ns = main_ns(&edit.case);
    let faults = &mut edit.case.file.faults;
    // A fault that is active throughout, such as a drift or a lossy link, is the background of each round.
    let mut repeated = Vec::from_iter(faults.iter_mut().filter(|fault| rules.may_multiply(fault)));
    if repeated.iter().any(|fault| fault.every.is_some()) {
        return None;
    }

    let strikes = repeated.iter().map(|fault| course.strike(fault)).collect::<Option<Vec<_>>>()?;
    let first = strikes.iter().min_by_key(|strike| strike.at_ns)?;
    let last_ns = strikes.iter().map(|strike| strike.end_ns.unwrap_or(strike.at_ns).min(course.failed_ns)).max()?;
    let is_in_main = repeated[0].call.is_none();
    let limit_ns = if is_in_main { first.zero_ns + main_length_ns } else { last_ns + rules.timeout_ns };
    let end_ns = course.failed_ns.min(limit_ns).max(last_ns + 1);
    let rest_ns = rules.timeout_ns as f64 * edit.dice.magnitude(0.05, 0.8);
    let period_ns = rounded((end_ns - first.at_ns) as f64 + rest_ns);

    for (fault, strike) in repeated.iter_mut().zip(strikes) {
        if fault.lasts.is_none() && !strike.is_momentary && !acts_on_match(fault) {
            fault.lasts =
                Some(Every::Fixed(Time::from_nanos(rounded(end_ns.saturating_sub(strike.at_ns).max(1) as f64))));
        }
        if fault.after.is_some() || fault.times.is_some() {
            fault.times = Some(ALWAYS);
        } else {
            fault.at.get_or_insert(Time::ZERO);
            fault.every = Some(Every::Fixed(Time::from_nanos(period_ns)));
        }
    }
    let further_rounds = edit.dice.pick([1, 1, 2, 3])?;
    lengthen_main(edit, (further_rounds * period_ns).cast_signed())
}

/// Changes how likely a link is to lose, repeat or reorder a message, or a disk to report an error.
pub(super) fn strengthen(edit: &mut Edit<'_>) -> Option<()> {
    let index = edit.pick(|fault| kind_of(fault).is_some_and(|kind| kind == "link" || kind == "disk"))?;
    let (kind, arguments) = edit.case.file.faults[index].what.as_table_mut()?.iter_mut().next()?;
    let is_link = kind == "link";
    let settings = arguments.get_mut("set")?.as_table_mut()?;

    // Other probabilities of a disk damage its data.
    let is_open = |key: &str, value: &Value| value.is_float() && (is_link || key.ends_with("_error"));
    let (_, value) = edit.dice.pick(settings.iter_mut().filter(|(key, value)| is_open(key, value)))?;
    let tripled = (value.as_float()? * 300.0).round().min(90.0) / 100.0;
    *value = edit.dice.pick([0.0, tripled, 0.5, 0.9])?.into();
    Some(())
}
