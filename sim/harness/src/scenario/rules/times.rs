//! Validation of a rule's times: `at`, `every`, `delay`, `times`, `for` and `until`.

use std::ops::Range;

use seedbed_core::base::Time;
use toml::Spanned;

use super::{MainLength, Validator};
use crate::scenario::action::Action;
use crate::scenario::fault_rule::{Every, FaultRule};
use crate::scenario::locate::key_at;
use crate::scenario::swarm;

/// A fault that happens more often than this in a run leaves no time for anything else.
const MAX_FIRINGS: u64 = 1_000_000;

/// The time in which firings are counted if the length of the main phase is unknown.
const ASSUMED_MAIN: Time = Time::from_secs(10);

impl Validator<'_> {
    /// Checks that the rule at `index` can fire within the main phase, and that its durations and its count are valid.
    pub(super) fn check_times(&mut self, index: usize, rule: &FaultRule) {
        // A main phase whose length may vary counts as endless, so that no time is too late for it.
        let main = if self.is_main_fixed_for(rule) { self.plan.run.main } else { Time::from_nanos(u64::MAX) };
        let never = |time: Time| format!("{time} is not before the end of the main phase, which lasts {main}");
        if let Some(at) = &rule.at {
            let time = Time::from_nanos(at.get_ref().nanos().saturating_add(rule.delay.nanos()));
            if time >= main {
                let help = "times count from the start of the main phase; use an earlier time or raise `main` in [run]";
                self.report("the fault would never happen", at.span(), never(time), help);
            }
        } else if rule.delay >= main {
            let span = self.span_in_fault(index, "delay");
            self.report("the fault would never happen", span, never(rule.delay), "");
        }

        if let Some(every) = &rule.every {
            self.check_every(rule, every, main);
        }
        if let Some(lasts) = rule.lasts.as_ref().filter(|lasts| **lasts != Every::Forever) {
            let span = self.span_in_fault(index, "for");
            let (_, high) = self.check_range("for", lasts, span.clone());
            self.check_within_a_year("for", high, span);
        }

        let span = self.span_in_fault(index, "times");
        match rule.times {
            Some(0) => {
                let help = "remove the fault, or set `enabled = false`";
                self.report("`times` is zero", span, "expected at least 1", help);
            }
            Some(_) if rule.at.is_some() && rule.when.is_none() && rule.every.is_none() => {
                let help = "use `every` for a fault that repeats";
                self.report("`times` with a fault that happens once", span, "not allowed with `at`", help);
            }
            _ => {}
        }
    }

    /// Checks that `for` and `until` have something to end.
    pub(super) fn check_ending(&mut self, index: usize, rule: &FaultRule) {
        if rule.lasts.is_some() && *rule.what.get_ref() == Action::Nothing {
            let help = "remove it; to follow the rule after some time, give the next one a `delay`";
            self.report("`for` without a fault", self.span_in_fault(index, "for"), "nothing can be undone", help);
        }

        let Some(until) = &rule.until else { return };
        if rule.what.get_ref().all().iter().all(|what| what.is_momentary()) {
            let help = "remove it, or use a fault that lasts, such as `crash`";
            self.report("`until` with a fault that has no duration", until.span(), "nothing can be undone", help);
        } else if rule.lasts == Some(Every::Forever) {
            let help = "remove `for`, or set it to the longest time that the fault may last";
            self.report("`until` with a fault that lasts forever", until.span(), "such a fault never ends", help);
        }
    }

    fn check_every(&mut self, rule: &FaultRule, every: &Spanned<Every>, main: Time) {
        let (low, high) = self.check_range("every", every.get_ref(), every.span());
        let is_limited = rule.times.is_some_and(|times| times <= MAX_FIRINGS);
        if *every.get_ref() == Every::Forever {
            self.report("`every` is forever", every.span(), "expected a duration", "only `for` can be \"forever\"");
        } else if high.nanos() == 0 {
            self.report("`every` is zero", every.span(), "expected a duration above zero", "");
        } else if low >= main && rule.at.is_none() {
            let label = format!("{low} is not before the end of the main phase, which lasts {main}");
            self.report("the fault would never happen", every.span(), label, "");
        } else if !is_limited {
            let help = "increase the interval, or limit the fault with `times`";
            self.check_frequency(high, self.plan.run.main, every.span(), help);
        }
    }

    /// Rejects a fault that would fire too often in `within`.
    pub(super) fn check_frequency(&mut self, every: Time, within: Time, span: Range<usize>, help: &str) {
        let within = match self.length {
            MainLength::Exact => within,
            MainLength::UpperBound => within.min(ASSUMED_MAIN),
        };
        if within.nanos() / every.nanos().max(1) > MAX_FIRINGS {
            let label = format!("more than {MAX_FIRINGS} times in {within}");
            self.report("the fault would fire too often", span, label, help);
        }
    }

    /// Checks that a range is not empty, and returns its ends.
    fn check_range(&mut self, key: &str, every: &Every, span: Range<usize>) -> (Time, Time) {
        let (low, high) = every.ends();
        if low > high {
            let title = format!("the range of `{key}` is empty: {low} is above {high}");
            self.report(title, span, "expected [lowest, highest]", "");
        }
        (low, high)
    }

    /// Whether the length of the main phase is fixed, so that a rule which does not fit into it is an error.
    fn is_main_fixed_for(&self, rule: &FaultRule) -> bool {
        // If the length is drawn, a late fault may happen in some runs and not in others.
        if self.plan.draws.iter().any(|(path, _)| path == "run" || path.starts_with("run.main")) {
            return false;
        }

        // A swarm draws the length unless the file states it. Even then, the generated rules need not fit.
        let is_generated = rule.name.as_ref().is_some_and(|name| name.get_ref().starts_with(swarm::PREFIX));
        if self.plan.swarm.is_some() && (is_generated || key_at(self.tree, &["run", "main"]).is_none()) {
            return false;
        }

        // A `main` with an error of its own is `suppressed`, so its length is unknown. The main phase of a frozen run
        // can be shortened without removing its later faults.
        !self.suppressed.main && self.plan.frozen().is_none()
    }
}
