//! The third stage of a run: checks, expectations and metrics.

use std::collections::BTreeSet;

use check::sort;
use seedbed_core::api::history::History;
use seedbed_core::base::failure::Requirement;
use seedbed_core::base::{Failure, FailureKind};
use seedbed_core::check::{Finished, Verdict, Violation};
use seedbed_core::world::{self, panics};

use super::phases::Ended;
use crate::metric::Metrics;
use crate::scenario::plan::{DECLARED, KNOWN};
use crate::scenario::{Circumstances, Known, KnownBug, is_minimum_a_guarantee};
use crate::system::{NamedCheck, releases};

/// A run with its verdict.
pub(super) struct Judged<'a> {
    pub ended: Ended<'a>,
    /// The first failure gives the run its signature.
    pub failures: Vec<Failure>,
    /// The first failure, if the scenario declares all failures of the run. `failures` is empty then.
    pub declared: Option<Failure>,
    /// The failures with known signatures.
    pub known: Vec<Failure>,
    /// What the entries of these failures say about their bugs.
    pub known_bugs: BTreeSet<KnownBug>,
    /// Why the run has tested nothing, whatever its failures are.
    pub vacuous: Option<Failure>,
    pub metrics: Metrics,
}

impl<'a> Ended<'a> {
    pub(super) fn judge(mut self) -> Judged<'a> {
        let take_failures = || world::with(|world| std::mem::take(&mut world.failures.found));
        let prepared = &self.prepared;
        let finished = &self.finished;
        let mut failures = take_failures();
        let expect = &prepared.run.plan.expect;
        let is_declared = |failure: &Failure| failure.matches_any(&expect.fails);
        let vacuous = self.vacuous(!failures.is_empty());
        let metrics =
            prepared.measures.of(finished, &prepared.injector.injections(), prepared.instance.client_role().as_deref());
        for check in prepared.instance.checks() {
            for failure in self.check(&check) {
                // An interim check may have found it already, with a smaller budget for its explanation.
                failures.retain(|earlier| !check.is_safety || earlier.signature != failure.signature);
                failures.push(failure);
            }
        }
        // A check may use `always!`.
        failures.extend(take_failures());
        let unchecked: Vec<Failure> = failures.extract_if(.., |failure| failure.kind.is_vacuous()).collect();
        let mut vacuous = vacuous.or(unchecked.into_iter().next());
        // A failure may have ended the run before its counters were complete, and a restart on an image cuts it short.
        // The expectations are about the faults and the workloads of the scenario, which an attempt does not have.
        if failures.is_empty() && prepared.loss().is_none() && prepared.attempt.is_none() {
            failures = self.unmet_expectations();
        }
        for failure in &mut failures {
            complete_mentions(failure, finished);
        }
        let (known, known_bugs) = self.take_known(&mut failures);
        self.counters.extend(known.iter().map(|failure| (format!("{KNOWN}{}", failure.signature), 1)));
        let declared = if failures.iter().all(is_declared) { failures.drain(..).next() } else { None };
        if declared.is_some() {
            self.counters.insert(DECLARED.to_owned(), 1);
            // The run has shown what its scenario is about.
            vacuous = None;
        }
        if let (Some(vacuous), Some(known)) = (&mut vacuous, known.first()) {
            vacuous.explanation += &format!("; the run has the known failure {}", known.signature);
        }
        Judged { ended: self, failures, declared, known, known_bugs, vacuous, metrics }
    }

    /// Sorts the failures, and takes those that the scenario tolerates in this run. A violation after which the run has
    /// gone on becomes a failure now if the run lacks what its entry needs.
    fn take_known(&self, failures: &mut Vec<Failure>) -> (Vec<Failure>, BTreeSet<KnownBug>) {
        let plan = &self.prepared.run.plan;
        let has_settings = plan.expect.known.iter().any(|known| !known.with.is_empty());
        let settings = if has_settings { plan.settings(self.prepared.instance.as_ref()) } else { toml::Table::new() };
        let run = Circumstances { counters: &self.counters, settings, releases: releases() };
        let excusing = || plan.expect.known.iter().filter(|known| known.avoid.is_none());
        let entry_of = |failure: &Failure| excusing().find(|known| known.matches(failure, &run));
        let is_known = |failure: &Failure| entry_of(failure).is_some();
        let is_harmless = |failure: &Failure| excusing().any(|known| !known.ends_run && known.matches(failure, &run));

        let mut known = world::with(|world| std::mem::take(&mut world.failures.tolerated));
        failures.extend(known.extract_if(.., |failure| !is_harmless(failure)));
        // The earliest violation gives the run its signature. `unknown` is not a violation, so it sorts last.
        sort::by_key(failures, |failure| (failure.kind.is_inconclusive(), failure.at_ns));
        // Whatever follows a known failure may be its consequence, but a check tells its own violations apart.
        if let Some(first) = failures.first().filter(|first| is_known(first) && !is_harmless(first)) {
            let check = self.check_that_found(first);
            let later = failures.split_off(1).into_iter();
            failures.extend(later.filter(|later| check.is_some() && self.check_that_found(later) == check));
        }
        known.extend(failures.extract_if(.., |failure| is_known(failure)));
        for failure in failures {
            if let Some(remark) = resemblance(&plan.expect.known, failure, &run) {
                failure.explanation += &format!("\n{remark}");
            }
        }
        let bugs = known.iter().filter_map(entry_of).filter_map(Known::described_bug).cloned().collect();
        (known, bugs)
    }

    fn check_that_found(&self, failure: &Failure) -> Option<&'static str> {
        let FailureKind::Violation { oracle, .. } = &failure.kind else { return None };
        self.prepared.instance.checks().into_iter().map(|check| check.name).find(|name| name == oracle)
    }

    /// An error or a panic of a check is a failure, never a pass.
    fn check(&self, NamedCheck { name, check, .. }: &NamedCheck) -> Vec<Failure> {
        if !world::with(|world| world.is_checked(name)) {
            return Vec::new();
        }
        let end = self.finished.end_ns;
        let _busy = world::progress::Busy::in_check();
        vec![match panics::catch(|| check(&self.finished)) {
            Ok(Ok(Verdict::Pass)) => return Vec::new(),
            Ok(Ok(Verdict::Fail(found))) => {
                return found.iter().map(|violation| of_violation(name, violation, &self.finished)).collect();
            }
            // An early power loss precedes the first success. The first execution did have something to check.
            Ok(Ok(Verdict::Vacuous(_))) if self.prepared.loss().is_some() => return Vec::new(),
            Ok(Ok(Verdict::Vacuous(why))) => {
                Failure::new(FailureKind::Vacuous(Requirement::OfCheck(name.to_string())), end, why)
            }
            Ok(Ok(Verdict::Unknown(why))) => Failure::new(FailureKind::Undecided { check: name.to_string() }, end, why),
            Ok(Err(error)) => Failure::new(FailureKind::CheckError { check: name.to_string() }, end, error),
            Err(panic) => panic.failure(Some(name), end, &format!("the check `{name}`")),
        }]
    }

    fn unmet_expectations(&self) -> Vec<Failure> {
        let mut failures = Vec::new();
        for (name, bounds) in &self.prepared.run.plan.expect.run {
            let found = self.counters.get(name).copied().unwrap_or(0);
            if !bounds.hold(found) {
                let is_exceeded = bounds.is_exceeded(found);
                // Skipped faults explain only a count that is too low.
                let why = if is_exceeded { String::new() } else { self.prepared.injector.explain() };
                let text = format!("expected `{name}` {bounds}, found {}; {why}", bounds.unit.format(found));
                let failure = |kind| Failure::new(kind, self.finished.end_ns, text.trim_end_matches("; "));
                failures.push(if is_exceeded || is_minimum_a_guarantee(name) {
                    failure(FailureKind::Guarantee { counter: name.clone() })
                } else {
                    // A sweep keeps one run for each identity, and this run must not hide one with too high a count.
                    failure(FailureKind::BelowMinimum { counter: name.clone() }).refined("minimum")
                });
            }
        }
        failures
    }
}

/// Says which known bug a failure may be although it is not excused, or else why it is not one with its signature.
fn resemblance(entries: &[Known], failure: &Failure, run: &Circumstances<'_>) -> Option<String> {
    // The pattern `*` stands for any wrong result, but a crash or a hang is another matter.
    let is_wrong_result = matches!(failure.kind, FailureKind::Violation { .. } | FailureKind::Assertion { .. });
    let mut candidates = entries.iter().filter(|known| is_wrong_result || known.signature != "*");
    let suspect = candidates.find(|known| known.matches(failure, run));
    if let Some(Known { bug, avoid: Some(setting), .. }) = suspect {
        return Some(format!(
            "this may be a known bug, which cannot be told from a new one: {bug}; to leave out its cause, set {setting}"
        ));
    }
    let similar = entries.iter().find(|known| known.avoid.is_none() && known.names(failure))?;
    let lack = similar.unmet_condition(failure, run)?;
    Some(format!("this may be a new bug: the known one needs {lack}"))
}

/// The failure for a violation that the check `name` has found in a run.
pub(super) fn of_violation(name: &str, violation: &Violation, run: &Finished) -> Failure {
    let at_ns = violation.at_ns.unwrap_or(run.end_ns);
    let failure = Failure::of_violation(name, violation, at_ns, violation.explanation.clone());
    match unplaced_kind(&failure, &run.history) {
        Some(kind) if failure.linearization().is_some_and(|data| data.keys > 1) => {
            failure.refined(format!("{kind}:several-keys"))
        }
        Some(kind) => failure.refined(kind),
        None => failure,
    }
}

/// The kind of the operation that has no place in a linearization. Of several, the first to complete counts: the others
/// may only wait for it.
fn unplaced_kind(failure: &Failure, history: &History) -> Option<&'static str> {
    let unplaced = failure.linearization()?.operations.iter().filter(|step| step.place.is_none());
    let step = unplaced.min_by_key(|step| step.ended_ns)?;
    let entry = history.entries().iter().find(|entry| {
        (entry.process, entry.invoked, entry.ended.map(|(at, _)| at)) == (step.process, step.invoked_ns, step.ended_ns)
    });
    entry.map(|entry| entry.kind)
}

/// Adds what an oracle mentions only indirectly: the keys of the operations that it cites, and the nodes of which
/// it speaks. Most oracles are users' code, which reports a violation with one formatted sentence.
fn complete_mentions(failure: &mut Failure, run: &Finished) {
    let Failure { mentions, explanation, .. } = failure;
    for word in explanation.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c)) {
        if run.nodes.iter().any(|node| node.name == word) {
            mentions.add_node(word);
        }
    }
    sort::ascending(&mut mentions.times_ns);
    mentions.times_ns.dedup();
    for entry in run.history.entries() {
        if entry.ended.is_some_and(|(at, _)| mentions.times_ns.contains(&at)) {
            mentions.add_node(&run.name_of(entry.node));
            if let Some(key) = entry.key() {
                mentions.add_key(&key);
            }
        }
    }
}
