//! Validation of a plan beyond its types, independent of the system: exactly one trigger, non-empty ranges, rules that
//! can fire.

mod actions;
mod references;
mod triggers;

use std::ops::Range;

use seedbed_core::api::net::LinkConfig;
use seedbed_core::base::{Problem, Time};
use toml::Spanned;

use super::bounds::Unit;
use super::counters::UNAVAILABLE;
use super::error::Diagnostic;
use super::locate::{Places, key_at, value_at};
use super::plan::{Action, CrashStatesTable, Every, FaultRule, Plan};
use super::recovery::Suppressed;
use super::swarm;
use super::target::{Target, Targets};
use crate::document::{Table, Value};

/// All errors of a plan, without follow-up errors. `tree` is the source of the plan, so list entries have the same
/// indexes.
pub(super) fn problems(plan: &Plan, tree: &Table, suppressed: &Suppressed) -> Vec<Diagnostic> {
    Places::errors(tree, |places| apply(Rules { plan, tree, places, suppressed, problems: Vec::new() }))
}

fn apply(mut rules: Rules<'_>) -> Vec<Diagnostic> {
    rules.integers();
    rules.system();
    rules.run();
    rules.properties();
    rules.crash_states();
    rules.workloads();
    rules.references();
    rules.expectations();
    for (index, rule) in rules.plan.faults.iter().enumerate() {
        rules.trigger(index, rule);
        rules.times(index, rule);
        rules.ending(index, rule);
        rules.action(rule);
    }
    rules.problems
}

struct Rules<'a> {
    plan: &'a Plan,
    tree: &'a Table,
    places: &'a Places<'a>,
    suppressed: &'a Suppressed,
    problems: Vec<Diagnostic>,
}

/// A fault that happens more often than this in a run leaves no time for anything else.
const MAX_FIRINGS: u64 = 1_000_000;

const HOUR_NS: u64 = 3600 * 1_000_000_000;

/// A longer time is almost certainly an error, and could overflow the clock.
const YEAR_NS: u64 = 365 * 24 * HOUR_NS;

/// The longest phase. A busy cluster costs milliseconds of real time for each virtual second, so a longer phase would
/// not finish.
const DAY_NS: u64 = 24 * HOUR_NS;

impl Rules<'_> {
    fn report(&mut self, title: impl Into<String>, span: Range<usize>, label: impl Into<String>, help: &str) {
        let problem = Diagnostic::error(title).at(span).label(label);
        self.problems.push(if help.is_empty() { problem } else { problem.help(help) });
    }

    /// The span of the value at a path of keys, or of its nearest ancestor.
    fn span(&self, path: &[&str]) -> Range<usize> {
        let known = (1..=path.len()).rev().find_map(|n| value_at(self.tree, &path[..n]));
        known.map_or(0..0, Spanned::span)
    }

    fn span_in_fault(&self, index: usize, key: &str) -> Range<usize> {
        self.span(&["fault", &index.to_string(), key])
    }

    /// Integers must fit into TOML's `i64`, so that a frozen file can hold them.
    fn integers(&mut self) {
        let mut too_large = Vec::new();
        for (key, value) in self.tree {
            // The seed is a `u64`.
            if key.get_ref() != "replay" {
                large_integers(value, &mut too_large);
            }
        }
        for span in too_large {
            self.report("the number is too large", span, format!("expected at most {}", i64::MAX), "");
        }
    }

    fn system(&mut self) {
        let expected = "expected the name of a system";
        match self.plan.system.get_ref().get("name") {
            Some(toml::Value::String(name)) if !name.is_empty() => {}
            Some(_) => {
                let title = "the name of the system must be a non-empty string";
                self.report(title, self.span(&["system", "name"]), expected, "");
            }
            None if self.suppressed.system => {}
            None => {
                let help = "specify the system to test, for example: name = \"primary_backup\"";
                self.report("missing key `name`", self.plan.system.span(), expected, help);
            }
        }
    }

    /// Bounds must have the unit of their counter.
    fn expectations(&mut self) {
        let expect = &self.plan.expect;
        for (table, expected) in [("run", &expect.run), ("sweep", &expect.sweep)] {
            for (name, bounds) in expected {
                let path = ["expect", table, name];
                if name == UNAVAILABLE && bounds.unit != Unit::Milliseconds {
                    let help = format!("give it a unit: {name} = {{ max = \"800ms\" }}");
                    self.report(format!("`{name}` is a duration"), self.span(&path), "found a number", &help);
                } else if name != UNAVAILABLE && bounds.unit != Unit::Count {
                    self.report(format!("`{name}` is a count"), self.span(&path), "found a duration", "write a number");
                }
            }
        }
    }

    fn run(&mut self) {
        let run = &self.plan.run;
        for (key, time, must_pass) in
            [("setup_timeout", run.setup_timeout, false), ("main", run.main, true), ("quiet", run.quiet, true)]
        {
            if must_pass && time.nanos() == 0 {
                self.report(format!("`{key}` is zero"), self.span(&["run", key]), "expected a duration above zero", "");
            }
            if time.nanos() > DAY_NS {
                let help = "a longer phase would take too long to simulate; make faults more frequent instead";
                let span = self.span(&["run", key]);
                self.report(format!("`{key}` is more than a day"), span, "expected at most 24h", help);
            }
        }
        for (key, time) in [("wake_jitter", run.wake_jitter), ("stall", run.stall)] {
            self.within_a_year(key, time, self.span(&["run", key]));
        }
        for (key, share) in [("breakpoints", run.breakpoints), ("memory_breakpoints", run.memory_breakpoints)] {
            if !(0.0..=1.0).contains(&share) {
                let title = format!("`{key}` is {share}");
                let span = self.span(&["run", key]);
                self.report(title, span, "expected a fraction from 0 to 1", "1 enables all breakpoints");
            }
        }
        for listed in run.preemptions.iter().flatten() {
            let span = self.span(&["run", "preemptions"]);
            self.within_a_year("for", listed.lasts, span.clone());
            if listed.hit == 0 {
                let title = format!("`hit` of `{}` is zero", listed.at);
                self.report(title, span, "expected at least 1", "hits are counted from 1");
            }
        }
        for name in run.spin_loops.iter().filter(|name| !name.contains("+0x")) {
            let title = format!("`{name}` is not the name of an instruction");
            let span = self.span(&["run", "spin_loops"]);
            self.report(title, span, "expected a name such as `main.work+0x1c`", "copy it from the report of the hang");
        }
        if run.zones == 0 {
            self.report("`zones` is zero", self.span(&["run", "zones"]), "expected at least 1", "");
        }
        for (key, budget, expected) in [
            ("seeds_per_setup", run.seeds_per_setup, "expected at least 1 seed"),
            ("check_budget", run.check_budget, "expected at least 1 step"),
            ("event_budget", run.event_budget, "expected at least 1 event"),
        ] {
            if budget == 0 {
                let help = "omit it to use the default";
                self.report(format!("`{key}` is zero"), self.span(&["run", key]), expected, help);
            }
        }
    }

    fn within_a_year(&mut self, key: &str, time: Time, span: Range<usize>) {
        if time.nanos() > YEAR_NS {
            self.report(format!("`{key}` is more than a year"), span, "expected at most a year", "");
        }
    }

    fn properties(&mut self) {
        let network = self.plan.network.get_ref();
        let disk = &self.plan.disk;
        let problems: [(&[&str], _); 3] = [
            (&["network"], network.problem()),
            (&["disk"], disk.problem()),
            (&["network", "clients"], LinkConfig::default().patched(&network.clients).problem()),
        ];
        for (table, problem) in problems {
            if let Some(Problem { key, title, expected }) = problem {
                self.report(title, self.span(&[table, &[key]].concat()), expected, "");
            }
        }
    }

    fn crash_states(&mut self) {
        let Some(CrashStatesTable { every, count, enumerate, .. }) = self.plan.crash_states else { return };
        let [at_every, at_count, at_enumerate] =
            ["every", "count", "enumerate"].map(|key| self.span(&["crash_states", key]));
        if every == 0 {
            self.report("`every` is zero", at_every, "expected at least 1", "");
        } else if count == 0 && every > 1 {
            let help = "it applies only to random states; `enumerate` visits every crash point";
            self.report("`every` has no effect", at_every, "`count` is 0", help);
        }
        if !(u64::from(enumerate.is_none())..=1000).contains(&count) {
            self.report(format!("`count` is {count}"), at_count, "expected 1 to 1000, or 0 with `enumerate`", "");
        }
        if let Some(limit) = enumerate.filter(|limit| !(1..=100_000).contains(limit)) {
            self.report(format!("`enumerate` is {limit}"), at_enumerate, "expected 1 to 100000", "");
        }
    }

    fn workloads(&mut self) {
        for workload in &self.plan.workloads {
            if let Some(on) = &workload.on {
                let is_fixed =
                    |part: &Target| matches!(part, Target::All | Target::Name(_) | Target::Not(_) | Target::And(_));
                self.restricted(on.get_ref(), on.span(), is_fixed);
                self.not_empty(on.get_ref(), on.span());
            }
        }
    }

    /// Checks targets that cannot have every form: the clients of a workload, and the nodes of a trigger.
    fn restricted(&mut self, targets: &Targets, within: Range<usize>, is_allowed: impl Fn(&Target) -> bool) {
        for target in &targets.0 {
            if !target.parts().into_iter().all(&is_allowed) {
                let span = self.span_of(target, &within);
                self.report(format!("`{target}` is not allowed here"), span, "expected nodes or roles", "");
            }
        }
    }

    fn not_empty(&mut self, targets: &Targets, span: Range<usize>) {
        if targets.0.is_empty() {
            self.report("no target is given", span, "expected at least one", "");
        }
    }

    fn span_of(&self, target: &Target, within: &Range<usize>) -> Range<usize> {
        self.places.of_target(target, within)
    }

    fn times(&mut self, index: usize, rule: &FaultRule) {
        // If the length of the main phase is drawn, a late fault may happen in some runs and not in others.
        let drawn = self.plan.draws.iter().any(|(path, _)| path == "run" || path.starts_with("run.main"));
        // A swarm draws the length unless the file states it, and then its rules may not fit.
        let is_generated = rule.name.as_ref().is_some_and(|name| name.get_ref().starts_with(swarm::PREFIX));
        let drawn =
            drawn || self.plan.swarm.is_some() && (is_generated || key_at(self.tree, &["run", "main"]).is_none());
        // The main phase of a frozen run can be shortened without removing its later faults.
        let is_unbounded = drawn || self.suppressed.main || self.plan.frozen().is_some();
        let main = if is_unbounded { Time::from_nanos(u64::MAX) } else { self.plan.run.main };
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
            self.every(rule, every, main);
        }
        if let Some(lasts) = rule.lasts.as_ref().filter(|lasts| **lasts != Every::Forever) {
            let span = self.span_in_fault(index, "for");
            let (_, high) = self.ordered("for", lasts, span.clone());
            self.within_a_year("for", high, span);
        }
        let span = self.span_in_fault(index, "times");
        match rule.times {
            Some(0) => {
                let help = "remove the fault, or set `enabled = false`";
                self.report("`times` is zero", span, "expected at least 1", help);
            }
            Some(_) if rule.at.is_some() && rule.when.is_none() => {
                let help = "use `every` for a fault that repeats";
                self.report("`times` with a fault that happens once", span, "not allowed with `at`", help);
            }
            _ => {}
        }
    }

    /// Checks that `for` and `until` have something to end.
    fn ending(&mut self, index: usize, rule: &FaultRule) {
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

    fn every(&mut self, rule: &FaultRule, every: &Spanned<Every>, main: Time) {
        let (low, high) = self.ordered("every", every.get_ref(), every.span());
        let is_limited = rule.times.is_some_and(|times| times <= MAX_FIRINGS);
        if *every.get_ref() == Every::Forever {
            self.report("`every` is forever", every.span(), "expected a duration", "only `for` can be \"forever\"");
        } else if high.nanos() == 0 {
            self.report("`every` is zero", every.span(), "expected a duration above zero", "");
        } else if low >= main {
            let label = format!("{low} is not before the end of the main phase, which lasts {main}");
            self.report("the fault would never happen", every.span(), label, "");
        } else if !is_limited {
            let help = "increase the interval, or limit the fault with `times`";
            self.check_frequency(high, self.plan.run.main, every.span(), help);
        }
    }

    /// Rejects a fault that would fire too often in `within`.
    fn check_frequency(&mut self, every: Time, within: Time, span: Range<usize>, help: &str) {
        if within.nanos() / every.nanos().max(1) > MAX_FIRINGS {
            let label = format!("more than {MAX_FIRINGS} times in {within}");
            self.report("the fault would fire too often", span, label, help);
        }
    }

    /// Checks that a range is not empty, and returns its ends.
    fn ordered(&mut self, key: &str, every: &Every, span: Range<usize>) -> (Time, Time) {
        let (low, high) = every.ends();
        if low > high {
            let title = format!("the range of `{key}` is empty: {low} is above {high}");
            self.report(title, span, "expected [lowest, highest]", "");
        }
        (low, high)
    }
}

fn large_integers(value: &Spanned<Value>, found: &mut Vec<Range<usize>>) {
    match value.get_ref() {
        Value::Integer(integer) if i64::try_from(*integer).is_err() => found.push(value.span()),
        Value::Array(array) => array.iter().for_each(|value| large_integers(value, found)),
        Value::Table(table) => table.values().for_each(|value| large_integers(value, found)),
        _ => {}
    }
}
