//! The moves that let a fault wait for the moment that it needs.
//!
//! An election takes another time with each seed, so a fault at a fixed time rarely meets it. One that is *anchored* on
//! an event of that election always does.

use std::collections::BTreeMap;

use seedbed::scenario::{After, FaultEntry, When};
use seedbed::{Strike, Time};
use toml::Value;

use super::times::moved;
use super::{Context, Edit, acts_on_match, targets};
use crate::analysis::generalize::course::{Course, Mark};
use crate::analysis::generalize::dice::Dice;
use crate::analysis::shrink::passes::afresh;

/// A trigger counts at most this many matches. A higher count would be a coincidence again.
pub(super) const MAX_NTH: u64 = 3;

/// The number of earlier faults that may arm a trigger.
const ARMING_FAULTS: usize = 3;

/// The moment from which a trigger counts its matches.
#[derive(Clone)]
pub(super) struct Arming {
    /// `None` stands for the key `at`.
    after: Option<After>,
    pub from_ns: u64,
}

/// Anchors a fault on a rare event or message that preceded it. The later faults may then follow that fault.
pub(super) fn anchor(edit: &mut Edit<'_>) -> Option<()> {
    let course = edit.context.course;
    let index = edit.pick(|fault| !acts_on_match(fault) && course.strike(fault).is_some())?;
    let strike = course.strike(&edit.case.file.faults[index])?;
    let arming = choose_arming(edit, index)?;

    // Some events are frequent, but rare on the node that matters.
    let is_on_victim = edit.dice.chance(0.3);
    let is_candidate = |mark: &&Mark| {
        (arming.from_ns..=strike.at_ns).contains(&mark.at_ns) && (!is_on_victim || strike.victims.contains(&mark.node))
    };
    let scale_ns = edit.context.rules.timeout_ns as f64 / 30.0;
    let mut counts = BTreeMap::new();
    let mut options = Vec::new();
    for mark in course.marks.iter().filter(is_candidate) {
        let nth = *counts.entry(mark.trigger).and_modify(|nth| *nth += 1).or_insert(1);
        let (trigger, total) = &course.triggers[mark.trigger];
        let meaning = if trigger.contains_key("event") { 3.0 } else { 1.0 };
        let distance = scale_ns + (strike.at_ns - mark.at_ns) as f64;
        options
            .extend((nth <= MAX_NTH).then(|| ((mark, nth), meaning / nth as f64 / (*total as f64).sqrt() / distance)));
    }
    let (mark, nth) = edit.dice.weighted(options)?;

    let mut when: When = course.triggers[mark.trigger].0.clone().try_into().ok()?;
    when.nth = (nth > 1).then_some(nth);
    if is_on_victim {
        when.node = Some(targets::of_trigger(
            &mark.node,
            &targets::roles_at(edit, index, strike),
            &mut edit.dice,
            edit.context,
        )?);
    }
    let share_of_gap = edit.dice.pick([1.0, 1.0, 1.0, 0.5, 0.0])?;
    let was_timed = edit.case.file.faults[index].after.is_none();
    let fault = &mut edit.case.file.faults[index];
    let uses_match = targets::mentions(&fault.what, "self");
    fault.when = Some(when);
    fault.delay = Some(moved(((strike.at_ns - mark.at_ns) as f64 * share_of_gap) as u64, 0));
    arm(fault, arming, strike.zero_ns);

    if uses_match || strike.sides.iter().any(|side| side.contains(&mark.node)) && edit.dice.chance(0.8) {
        targets::describe(edit, index, Some(&mark.node))?;
    }
    if was_timed && edit.dice.chance(0.6) {
        carry_later_faults(&mut edit.case.file.faults, index, course);
    }
    Some(())
}

/// Chooses the start or the end of a recent fault, or a time shortly before the fault at `index`.
fn choose_arming(edit: &mut Edit<'_>, index: usize) -> Option<Arming> {
    let course = edit.context.course;
    let faults = &edit.case.file.faults;
    let own = course.strike(&faults[index])?;
    arming_before(own.at_ns, own.zero_ns, &course.earlier(faults, index), &mut edit.dice, edit.context)
}

/// The same for any moment, and the faults that fired before it. Their times count from `zero_ns`.
pub(super) fn arming_before(
    moment_ns: u64,
    zero_ns: u64,
    earlier: &[(&FaultEntry, &Strike)],
    dice: &mut Dice,
    context: &Context<'_>,
) -> Option<Arming> {
    let mut options = Vec::new();
    for (fault, strike) in earlier.iter().rev().take(ARMING_FAULTS) {
        let name = strike.rule.clone();
        options.push((Arming { after: Some(After::Start { start_of: name.clone() }), from_ns: strike.at_ns }, 1.0));
        if let Some(from_ns) = strike.end_ns.filter(|end_ns| *end_ns <= moment_ns && fault.lasts.is_some()) {
            options.push((Arming { after: Some(After::End(name)), from_ns }, 1.0));
        }
    }
    let lead_ns = (context.rules.timeout_ns as f64 * dice.magnitude(0.02, 1.0)) as u64;
    let at = moved(moment_ns.saturating_sub(zero_ns + lead_ns), 0);
    options.push((Arming { after: None, from_ns: zero_ns + at.nanos() }, 0.4));
    dice.weighted(options)
}

pub(super) fn arm(fault: &mut FaultEntry, Arming { after, from_ns }: Arming, zero_ns: u64) {
    fault.at = after.is_none().then(|| Time::from_nanos(from_ns - zero_ns));
    fault.after = after;
    if fault.after.is_some() {
        repeat_as_follower(fault);
    }
}

/// A fault that was repeated by itself is now repeated by the one that it follows.
fn repeat_as_follower(fault: &mut FaultEntry) {
    if fault.every.take().is_some() {
        fault.times = Some(super::faults::ALWAYS);
    }
}

/// Lets the later timed faults keep their distance from the one at `index`, whenever that fires.
fn carry_later_faults(faults: &mut [FaultEntry], index: usize, course: &Course) {
    let (earlier, later) = faults.split_at_mut(index + 1);
    let leader = &earlier[index];
    let Some(first) = course.strike(leader) else { return };
    for fault in later.iter_mut().filter(|it| it.when.is_none() && it.after.is_none() && it.call == leader.call) {
        let Some(gap_ns) = course.strike(fault).and_then(|strike| strike.at_ns.checked_sub(first.at_ns)) else {
            continue;
        };
        fault.at = None;
        fault.after = Some(After::Start { start_of: first.rule.clone() });
        fault.delay = Some(moved(gap_ns, 0));
        repeat_as_follower(fault);
    }
}

/// Lets a power loss or a kill wait until a program is about to sync a file, or has just done so.
pub(super) fn at_sync(edit: &mut Edit<'_>) -> Option<()> {
    let course = edit.context.course;
    let index = edit.pick(|fault| course.has_programs && afresh::interrupts_disk(fault))?;
    let strike = course.strike(&edit.case.file.faults[index])?;
    let victim = edit.dice.pick(&strike.victims)?;
    let node = targets::of_trigger(victim, &targets::roles_at(edit, index, strike), &mut edit.dice, edit.context)?;

    let fault = &mut edit.case.file.faults[index];
    let mut when = afresh::before_sync(node);
    if edit.dice.chance(0.3) {
        when.syscall_exit = when.syscall_entry.take();
    }
    if fault.after.is_some() || fault.when.is_some() {
        fault.delay = None;
    }
    fault.when = Some(when);
    if strike.victims.len() == 1 {
        *fault.what.as_table_mut()?.iter_mut().next()?.1 = Value::from("self");
    }
    Some(())
}

/// Lets a trigger match more: on other nodes, at the first match, from an earlier moment, or several times.
pub(super) fn loosen(edit: &mut Edit<'_>) -> Option<()> {
    let index = edit.pick(|fault| fault.when.is_some())?;
    let context = edit.context;
    if edit.dice.chance(0.6) {
        targets::describe(edit, index, None)?;
    }
    let arming = choose_arming(edit, index).filter(|_| edit.dice.chance(0.5));

    let fault = &mut edit.case.file.faults[index];
    if let Some(arming) = arming {
        arm(fault, arming, context.course.strike(fault)?.zero_ns);
    }
    if edit.dice.chance(0.4) && context.rules.may_multiply(fault) && fault.every.is_none() {
        fault.times = edit.dice.pick([3, super::faults::ALWAYS]);
    }
    let when = fault.when.as_mut()?;
    when.nth.take_if(|_| edit.dice.chance(0.6));
    when.peer.take_if(|_| context.rules.singled_out.is_empty() && edit.dice.chance(0.3));
    Some(())
}
