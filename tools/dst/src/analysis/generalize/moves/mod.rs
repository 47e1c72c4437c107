//! The *moves* of the search: random edits of a scenario, most of which the [`Course`] of a failing run suggests.
//!
//! | module | edits |
//! |---|---|
//! | `faults` | drops, repeats and strengthens faults |
//! | `borrow` | takes a fault from a run of the original scenario |
//! | `targets` | replaces the names of nodes by their roles, such as `leader` |
//! | `times` | shifts and stretches faults |
//! | `triggers` | lets a fault wait for an event, a message or a system call |
//! | `messages` | aims at the very messages that an unreliable link has hit |
//! | `settings` | varies the parameters of the system and the workloads |
//!
//! A move returns `None` if it does not apply. It need not leave a valid scenario, since that is checked afterwards.

mod borrow;
mod faults;
mod messages;
mod settings;
mod targets;
mod times;
mod triggers;

use std::collections::BTreeMap;
use std::ops::Range;

use seedbed::Time;
use seedbed::scenario::FaultEntry;

use super::course::Course;
use super::dice::Dice;
use super::rules::Rules;
use crate::analysis::shrink::case::Case;
use crate::analysis::shrink::passes::kinds::kind_of;
use crate::catalog::registry::Entry;
pub(super) use faults::remove;

type Move = fn(&mut Edit<'_>) -> Option<()>;

/// Each move with its weight, which reflects how often it has raised a rate.
const MOVES: [(Move, f64); 17] = [
    (faults::drop, 4.0),
    (faults::repeat, 1.5),
    (faults::repeat_all, 1.5),
    (faults::strengthen, 2.0),
    (targets::by_roles, 4.0),
    (targets::elsewhere, 2.0),
    (times::shift, 2.5),
    (times::stretch, 3.0),
    (times::length, 2.5),
    (times::main_phase, 1.0),
    (triggers::anchor, 4.0),
    (triggers::at_sync, 2.0),
    (triggers::loosen, 2.0),
    (settings::vary, 3.0),
    (settings::restore, 2.0),
    (borrow::borrow, 1.0),
    (messages::pinpoint, 3.0),
];

/// The moves with which a candidate begins while there is no gradient, each with its probability. A shrunk run usually
/// fails rarely for several reasons, so that none of these would show a gain alone.
const OPENINGS: [(Move, f64); 7] = [
    (messages::pinpoint, 0.4),
    (targets::all_by_roles, 0.5),
    (settings::unlimit_work, 0.7),
    (settings::reset, 0.4),
    (settings::restore_all, 0.08),
    (borrow::borrow, 0.4),
    (borrow::borrow, 0.1),
];

/// A move with the seed of its choices, so that it can be made again after another.
#[derive(Clone, Copy)]
pub(super) struct Step(Move, u64);

/// What moves know.
pub(super) struct Context<'a> {
    pub entry: &'a Entry<'a>,
    pub rules: &'a Rules,
    pub course: &'a Course,
    /// If only continuations of a run are tried, the virtual time at which they begin, up to a later one from which many
    /// fail. Before it, the run must stay as it is. The range is `0..0` for fresh seeds.
    pub decisive_ns: Range<u64>,
}

/// A scenario that is being edited.
struct Edit<'a> {
    case: Case,
    dice: Dice,
    context: &'a Context<'a>,
}

impl Edit<'_> {
    /// The position of a random fault that meets a condition, and may be edited.
    fn pick(&mut self, is_wanted: impl Fn(&FaultEntry) -> bool) -> Option<usize> {
        let faults = &self.case.file.faults;
        self.dice
            .pick((0..faults.len()).filter(|&index| is_wanted(&faults[index]) && self.context.is_open(&faults[index])))
    }
}

impl Context<'_> {
    /// Whether a fault comes after the part of the run that is fixed.
    fn is_open(&self, fault: &FaultEntry) -> bool {
        self.course.strike(fault).is_none_or(|strike| strike.at_ns >= self.decisive_ns.start)
    }
}

/// Chooses the steps for a candidate. A *stride* has many, for a search that has no gradient.
pub(super) fn steps(dice: &mut Dice, is_stride: bool) -> Vec<Step> {
    let mut moves: Vec<Move> = Vec::new();
    moves.extend(OPENINGS.iter().filter(|(_, chance)| is_stride && dice.chance(*chance)).map(|(opening, _)| *opening));
    let counts: &[usize] = if is_stride { &[0, 0, 1, 1, 2, 3] } else { &[1, 1, 1, 2] };
    let count = dice.pick(counts).copied().unwrap_or(1);
    moves.extend((0..count).filter_map(|_| dice.weighted(MOVES)));
    moves.into_iter().map(|it| Step(it, dice.seed())).collect()
}

/// Chooses steps that drop a fault, and may make up for that.
pub(super) fn steps_of_detour(dice: &mut Dice) -> Vec<Step> {
    let mut all = vec![Step(faults::drop, dice.seed())];
    for _ in 0..dice.pick(0..3).unwrap_or(0) {
        all.extend(steps(dice, false));
    }
    all
}

/// Returns the edited case. A step that does not apply is left out.
pub(super) fn apply(case: &Case, steps: &[Step], context: &Context<'_>) -> Case {
    let mut case = case.clone();
    for Step(make, seed) in steps {
        let mut edit = Edit { case, dice: Dice::new(*seed), context };
        // Most moves apply only to some scenarios, which must not make long strides rare.
        let before = edit.case.clone();
        case = if make(&mut edit).is_some() { edit.case } else { before };
        case.file.faults.iter_mut().for_each(normalize);
    }
    case
}

/// Removes the keys that say nothing, or that a timed fault must not have.
fn normalize(fault: &mut FaultEntry) {
    let is_timed = fault.when.is_none() && fault.after.is_none();
    if is_timed {
        let delay_ns = fault.delay.take().map_or(0, Time::nanos);
        fault.at = Some(Time::from_nanos(fault.at.map_or(0, Time::nanos) + delay_ns));
    } else if fault.every.is_none() {
        fault.at.take_if(|at| at.nanos() == 0);
    }
    fault.delay.take_if(|delay| delay.nanos() == 0);
    if is_timed && fault.every.is_none() {
        fault.times = None;
    }
}

/// Names each fault after its kind, so that others can refer to it.
pub(super) fn with_names(mut case: Case) -> Case {
    let mut counts = BTreeMap::new();
    for fault in &mut case.file.faults {
        let kind = kind_of(fault).map_or(String::new(), |kind| kind.replace('_', "-"));
        let count = counts.entry(kind.clone()).or_insert(0);
        *count += 1;
        fault.name = Some(format!("{kind}-{count}"));
    }
    case
}

/// A name for a new fault. One of the course would let later moves take a dropped fault for it.
fn unused_name(edit: &Edit<'_>, kind: &str) -> Option<String> {
    let of_course = edit.context.course.strikes.all.iter().map(|strike| &strike.rule);
    let taken = Vec::from_iter(edit.case.file.faults.iter().filter_map(|fault| fault.name.as_ref()).chain(of_course));
    (1..).map(|number| format!("{}-{number}", kind.replace('_', "-"))).find(|name| !taken.contains(&name))
}

/// Removes the names to which no fault refers.
pub(super) fn without_unused_names(mut case: Case) -> Case {
    let faults = case.file.faults.clone();
    for fault in &mut case.file.faults {
        fault.name.take_if(|name| {
            !faults.iter().any(|other| follows(other, name) || targets::refers_to_victims(other, name))
        });
    }
    case
}

/// Whether a fault waits for the one with this name.
fn follows(fault: &FaultEntry, name: &str) -> bool {
    fault.after.as_ref().is_some_and(|after| after.rule() == name)
}

/// Whether a fault acts on the very message, system call or future that its trigger has matched.
fn acts_on_match(fault: &FaultEntry) -> bool {
    kind_of(fault).is_some_and(|kind| ["message", "errno", "cancel", "preempt"].contains(&kind.as_str()))
}
