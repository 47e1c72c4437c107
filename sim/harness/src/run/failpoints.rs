//! The failpoints and the knobs in the code of a cluster test.
//!
//! Unlike those of native code, they are not known before a program reaches them. So each is drawn at that moment, from
//! the seed and its name, and keeps the result for all nodes and boots. Those that are on count as firings, which lets
//! a frozen run list them in `firings` of `[run]`, and the shrinker remove them from there.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

use seedbed_core::api::node;
use seedbed_core::base::Time;
use seedbed_core::base::seed::{Draw, Probability, Purpose, Seed};
use seedbed_core::trace::Kind;
use seedbed_core::trace::digest::{Tag, hash_bytes};
use seedbed_core::world;
use serde::Deserialize;

use super::forks::fault_points;
use super::prepare::Run;
use super::report::ProgramsReport;
use crate::system::{ObligationKind, note_attempts, note_effects};

/// The share of the seeds that leave everything off, and so run the code as it ships.
const PLAIN_SEEDS: f64 = 0.5;
/// The probability that any other seed turns a given failpoint or knob on. Each is thus on in a quarter of all runs,
/// like a native failpoint.
const IS_ON: f64 = 0.5;
/// The probability that an enabled failpoint fires when it is reached.
const FIRES: f64 = 0.25;

thread_local! {
    // Each run has a thread of its own.
    static STATE: RefCell<State> = RefCell::default();
}

/// The values that a knob may have in place of its default.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
pub struct KnobRange {
    low: u64,
    high: u64,
    /// Whether they are nanoseconds.
    is_duration: bool,
}

impl KnobRange {
    /// Each number of binary digits is equally likely, since a short test reaches only the low end of a wide range.
    fn pick(self, draw: Draw) -> u64 {
        let digits_of = |value: u64| u64::from(u64::BITS - value.leading_zeros());
        let digits = draw.between(digits_of(self.low), digits_of(self.high));
        let largest = ((1_u128 << digits) - 1) as u64;
        let smallest = largest - largest / 2;
        draw.again().between(smallest.max(self.low), largest.min(self.high))
    }

    fn show(self, value: u64) -> String {
        if self.is_duration { Time::from_nanos(value).to_string() } else { value.to_string() }
    }
}

impl fmt::Display for KnobRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..={}", self.show(self.low), self.show(self.high))
    }
}

struct Knob {
    range: KnobRange,
    /// `None` stands for its default.
    value: Option<u64>,
}

#[derive(Default)]
struct Failpoint {
    is_enabled: bool,
    reached: u64,
    fired: u64,
}

#[derive(Default)]
struct State {
    /// The keys `failpoints` and `firings` of `[run]`.
    is_allowed: bool,
    listed_firings: Option<Vec<String>>,
    setup_seed: u64,
    knobs: BTreeMap<String, Knob>,
    failpoints: BTreeMap<String, Failpoint>,
}

impl State {
    fn seed(&self) -> Seed {
        // The world gets another seed at a fault point, but the run must keep the configuration of its baseline.
        if fault_points::has_begun() { Seed(self.setup_seed) } else { world::with(|world| world.seed) }
    }

    fn draw(&self, firing: &str, number: u64) -> Draw {
        self.seed().key(Purpose::Failpoint, firing).draw(0, number)
    }

    fn is_on(&self, firing: &str) -> bool {
        if !self.is_allowed {
            return false;
        }
        if let Some(listed) = &self.listed_firings {
            return listed.iter().any(|name| name == firing);
        }
        // `cargo test` runs only seed 0 by default, and that must test what ships.
        let is_plain = self.seed() == Seed(0) || self.draw("", 0).chance(Probability::new(PLAIN_SEEDS));
        !is_plain && self.draw(firing, 0).chance(Probability::new(IS_ON))
    }
}

fn firing_of_knob(name: &str) -> String {
    format!("knob/{name}")
}

fn firing_of_failpoint(name: &str) -> String {
    format!("failpoint/{name}")
}

/// Adds a firing to the digest and the trace. It also counts as a fault that took effect, so that `dst retest` notices
/// if an edit has removed the way to a bug instead of the bug.
fn record(firing: &str, value: u64, text: impl FnOnce() -> String) {
    note_attempts(ObligationKind::Fault, firing, 1);
    note_effects(ObligationKind::Fault, firing, 1);
    let node = node::this();
    world::with(|world| {
        world.kernel.hash(Tag::Failpoint, value, hash_bytes(firing.as_bytes()));
        world.record(node, Kind::Fault, |_| text());
    });
}

/// Returns the value of a knob that the running node reads, or `None` if it has its default.
///
/// # Errors
///
/// If the range is empty, or the knob has been read with another.
pub fn knob(name: &str, range: KnobRange) -> Result<Option<u64>, String> {
    if range.low > range.high {
        return Err(format!("expected a value in the range of the knob `{name}`, found {range}; swap its ends"));
    }
    STATE.with_borrow_mut(|state| match state.knobs.get(name) {
        Some(known) if known.range == range => Ok(known.value),
        Some(known) => {
            Err(format!("expected one range for the knob `{name}`, found {} and {range}; rename one", known.range))
        }
        None => {
            let firing = firing_of_knob(name);
            let value = state.is_on(&firing).then(|| range.pick(state.draw(&firing, 1)));
            state.knobs.insert(name.to_owned(), Knob { range, value });
            if let Some(value) = value {
                record(&firing, value, || format!("knob {name} = {}", range.show(value)));
            }
            Ok(value)
        }
    })
}

/// Returns whether a failpoint that the running node has reached fires, or `None` if it is off for the whole run.
pub fn failpoint(name: &str) -> Option<bool> {
    STATE.with_borrow_mut(|state| {
        let firing = firing_of_failpoint(name);
        let known = state.failpoints.remove(name);
        let mut point = known.unwrap_or_else(|| Failpoint { is_enabled: state.is_on(&firing), ..Failpoint::default() });
        point.reached += 1;
        let fires = point.is_enabled.then(|| state.draw(&firing, point.reached).chance(Probability::new(FIRES)));
        if fires == Some(true) {
            point.fired += 1;
            world::with(|world| world.effects.failpoints_fired += 1);
            record(&firing, point.reached, || format!("failpoint {name}"));
        }
        state.failpoints.insert(name.to_owned(), point);
        fires
    })
}

/// Called before any program runs.
pub(super) fn prepare(run: &Run<'_>) {
    STATE.set(State {
        is_allowed: run.plan.run.failpoints,
        listed_firings: run.plan.run.firings.clone(),
        setup_seed: run.setup_seed(),
        ..State::default()
    });
}

/// Returns the entries of `firings` in `[run]` that repeat this run, if it has reached a failpoint or a knob.
pub(super) fn drawn_firings() -> Option<Vec<String>> {
    STATE.with_borrow(|State { knobs, failpoints, .. }| {
        let set = knobs.iter().filter(|(_, knob)| knob.value.is_some()).map(|(name, _)| firing_of_knob(name));
        let enabled = failpoints.iter().filter(|(_, it)| it.is_enabled).map(|(name, _)| firing_of_failpoint(name));
        (!knobs.is_empty() || !failpoints.is_empty()).then(|| set.chain(enabled).collect())
    })
}

/// Adds the knobs and the failpoints that are on to the report of the run.
pub(super) fn mention_in(report: &mut ProgramsReport) {
    let State { knobs, failpoints, .. } = STATE.take();
    report.knobs = knobs.into_iter().filter_map(|(name, knob)| Some((name, knob.range.show(knob.value?)))).collect();
    report.failpoints =
        failpoints.into_iter().filter(|(_, it)| it.is_enabled).map(|(name, it)| (name, it.fired)).collect();
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn values(low: u64, high: u64) -> Vec<u64> {
        let key = Seed(1).key(Purpose::Failpoint, "");
        (0..1000).map(|number| KnobRange { low, high, is_duration: false }.pick(key.draw(0, number))).collect()
    }

    #[test]
    fn a_knob_takes_each_value_of_its_range_and_no_other() {
        for (low, high) in [(3, 3), (0, 1), (5, 10), (u64::MAX - 2, u64::MAX)] {
            assert_eq!(BTreeSet::from_iter(values(low, high)), BTreeSet::from_iter(low..=high));
        }
    }

    #[test]
    fn a_wide_range_has_both_small_and_large_values() {
        assert!(values(1, 5000).iter().filter(|value| **value <= 50).count() > 400);
        assert!(values(1_000_000, 20_000_000).iter().filter(|value| **value > 2_000_000).count() > 500);
        assert!(values(0, u64::MAX).iter().any(|value| *value > 1 << 60));
    }
}
