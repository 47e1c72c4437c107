//! The seeds of `dst sweep --search`, with which a run varies the periodic faults of its scenario.
//!
//! A search keeps no state. The seed alone decides what a run varies, so the run replays, freezes and shrinks like any
//! other. `sim/guide/search.md` has the measurements, also of searches that learned from earlier runs and lost.
//!
//! ```
//! use sim::scenario::search;
//!
//! let text = "system.name = 'kv'\n[[fault]]\nevery = '2s'\nfor = '1s'\ndo.crash = 'random(server)'";
//! let scenario = sim::Scenario::parse("crash.toml", text)?;
//! let period = |seed| scenario.plan(seed).unwrap().faults[0].every.clone();
//! assert!(scenario.is_searchable());
//! assert!((1..20).all(|seed| period(seed) == period(0)));
//! assert!(search::SEEDS.take(20).any(|seed| period(seed) != period(0)));
//! # Ok::<(), sim::scenario::ScenarioError>(())
//! ```

use std::ops::Range;

use super::plan::{Action, Every, FaultRule, Plan, What};
use crate::base::Time;
use crate::base::seed::{Draw, Purpose, Seed};
use crate::fault::Fault;

/// The seeds of searches. They are below 2^53, so JavaScript keeps them exact.
pub const SEEDS: Range<u64> = 9_002_000_000_000_000..9_007_000_000_000_000;

/// The last of the [`SEEDS`], as the control of measurements: each aimed fault comes at a random time instead.
pub const SHUFFLED: Range<u64> = 9_006_000_000_000_000..SEEDS.end;

/// The beginning of the name of each aimed fault.
pub const AIMED: &str = "aimed at ";

/// What a run varies.
#[derive(Clone, Copy)]
enum Method {
    /// Further faults follow what the nodes do.
    Aim,
    /// The periodic faults come more often.
    Accelerate,
}

impl Method {
    /// `None` for an ordinary run. A third of a search stays ordinary, so that it never loses much.
    fn of(seed: u64) -> Option<Method> {
        let all = [None, Some(Method::Aim), Some(Method::Accelerate)];
        SEEDS.contains(&seed).then(|| pick(&all, Seed(seed).key(Purpose::Search, "").draw(0, 0)))?
    }
}

pub(crate) fn pick<T: Copy>(all: &[T], draw: Draw) -> T {
    all[draw.below(all.len() as u64) as usize]
}

/// The probability that a fault with this `chance` is enabled. Most rare bugs need several seldom faults in one run.
pub(super) fn enabled(chance: f64, seed: u64) -> f64 {
    if chance > 0.0 && Method::of(seed).is_some() { chance + (1.0 - chance) / 3.0 } else { chance }
}

/// Varies a plan, if its seed is one of a search.
pub(super) fn vary(plan: &mut Plan, seed: u64) {
    let Some(method) = Method::of(seed) else { return };
    let rules = variable(plan);
    if rules.is_empty() {
        return;
    }
    // The minimums were chosen for the faults as they are written. The ordinary runs of a search keep them.
    plan.expect.run.clear();
    let (main, seed) = (plan.run.main, Seed(seed));
    match method {
        Method::Aim => plan.aimed = aimed(rules.into_iter().map(|index| &plan.faults[index]), seed),
        Method::Accelerate => rules.into_iter().for_each(|index| accelerate(&mut plan.faults[index], main, seed)),
    }
}

/// The positions of the rules that may fire at any time and any number of times, so that more of them is no other test.
pub(super) fn variable(plan: &Plan) -> Vec<usize> {
    // A maximum is a guarantee under exactly the faults of the file.
    if plan.expect.run.values().chain(plan.expect.sweep.values()).any(|bounds| bounds.most.is_some()) {
        return Vec::new();
    }
    // Drifts that overlap add up, beyond the bound that a system assumes.
    let drifts = |what: &&What| matches!(what, What::Fault(Fault::Clock { drift_ppm, .. }) if *drift_ppm != 0);
    let is_variable = |rule: &FaultRule| {
        rule.every.is_some()
            && rule.times.is_none()
            && !rule.what.get_ref().all().iter().any(drifts)
            && plan.faults.iter().all(|other| other.after != rule.name)
    };
    (0..plan.faults.len()).filter(|&index| is_variable(&plan.faults[index])).collect()
}

/// Draws the few faults that a run aims, each as a rule of its own. Most are shortened, since there will be many.
fn aimed<'a>(rules: impl Iterator<Item = &'a FaultRule>, seed: Seed) -> Vec<FaultRule> {
    let mut all = Vec::new();
    for rule in rules {
        for what in rule.what.get_ref().possible() {
            // The moment matters most for a fault that stops a node.
            let weight = match what.name() {
                "crash" | "kill" | "restart" => 4,
                "isolate" | "pause" => 2,
                _ => 1,
            };
            all.extend(std::iter::repeat_n((rule, what), weight));
        }
    }
    let key = seed.key(Purpose::Search, "");
    let one = |nth| {
        let (rule, what) = pick(&all, key.draw(1, nth));
        let lasts = rule.lasts.map(|lasts| lasts.divided(pick(&[1, 4, 32], key.draw(2, nth))));
        FaultRule { lasts, what: toml::Spanned::new(0..0, Action::Always(what.clone())), ..rule.clone() }
    };
    (0..pick(&[1, 2, 4], key.draw(3, 0))).map(one).collect()
}

/// Makes a rule's faults more frequent, and at least as much shorter, so that the system still makes progress.
fn accelerate(rule: &mut FaultRule, main: Time, seed: Seed) {
    /// More firings of one rule in a run only cost time.
    const FIRINGS: u64 = 64;
    let (Some(name), Some(every)) = (&rule.name, &mut rule.every) else { return };
    let key = seed.key(Purpose::Search, name.get_ref());
    let (low, high) = every.get_ref().ends();
    let most = (low.nanos() / 2 + high.nanos() / 2) / main.nanos().div_ceil(FIRINGS);
    let of_run = pick(&[1, 2, 4], seed.key(Purpose::Search, "").draw(0, 1));
    let factor = pick(&[1, of_run, 2 * of_run, 4 * of_run], key.draw(0, 0)).min(most).max(1);
    *every.get_mut() = every.get_ref().divided(factor);
    rule.lasts = rule.lasts.map(|lasts| lasts.divided(factor * pick(&[1, 3], key.draw(0, 1))));
    // Swarm testing within a rule: in half of the runs it has only one of its alternatives.
    if key.draw(0, 2).below(2) == 0 {
        *rule.what.get_mut() = Action::Always(pick(&rule.what.get_ref().possible(), key.draw(0, 3)).clone());
    }
}

impl Every {
    /// A part of the time, rounded up to a nanosecond.
    fn divided(self, by: u64) -> Every {
        let ((low, high), part) = (self.ends(), |time: Time| Time::from_nanos(time.nanos().div_ceil(by)));
        Every::Drawn { draw: (part(low), part(high)) }
    }
}
