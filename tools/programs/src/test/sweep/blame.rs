//! Gives each bug of a test a run that the user can replay. It chooses the most convincing run, reduces it, and writes
//! its scenario file. The sweep's [confirmation](confirm_bug) then checks that the run is reproducible, and saves it.
//!
//! A run is reduced in two ways. If several tests ran together, only those that the failure needs are kept. If the
//! failure needs a *stall*, a long suspension of one thread, that stall is made as short as possible.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result};
use check::sort;
use seedbed::system::Excuse;
use seedbed::{Report, Time};
use seedbed_tools::seam::{
    Announcement, BadScenarios, BugKey, Destination, Example, RunSubject, Tally, Task, bugs_of, confirm_bug, death,
    files, is_presumed_deadlock, knobs_and_failpoints, output, scenarios, text,
};

use super::culprits;
use super::driver::{Test, TestDriver};
use super::runs::{Runs, certain_failure, failure_of, has_bug, has_stall};
use super::suite::{Case, LONGEST_PREEMPTION, STALL};

const MILLISECOND: u64 = 1_000_000;

/// The search for the shortest stall ends when its bounds differ by this fraction, or by a millisecond.
const PRECISION_DIVISOR: u64 = 20;

/// Half of the seeds delay the loopback interface, so fewer failures than these may all do so by chance.
const MIN_FAILURES_TO_BLAME_DELAYS: usize = 4;

impl<'a> Case<'a> {
    /// The same case with a fixed stall instead of a drawn one: [`STALL`] if the given run had a stall, and otherwise
    /// none. With the seed of that run, it repeats the run.
    pub(super) fn with_stall_of(self, report: &Report) -> Case<'a> {
        if has_stall(report) { Case { stall: Some(STALL), ..self } } else { self.without_stall() }
    }
}

/// The properties that make a run a less convincing example of its bug, the most serious first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Drawbacks {
    /// The commands `replay` and `shrink` go by the first failure of a run.
    has_earlier_failure: bool,
    is_presumed_deadlock: bool,
    has_delayed_loopback: bool,
}

impl Drawbacks {
    fn new(report: &Report, identity: &str, task: &Task<'_>) -> Drawbacks {
        Drawbacks {
            has_earlier_failure: failure_of(report).identity != identity,
            is_presumed_deadlock: is_presumed_deadlock(report),
            has_delayed_loopback: has_delayed_loopback(task, report),
        }
    }
}

/// What a bug needs.
struct Needs {
    /// Of several tests that were run together, those without which no seed fails.
    culprits: Vec<String>,
    /// The shortest stall with which the seed fails, if it passes without one.
    stall: Option<Time>,
    /// Whether the failure has occurred only in runs whose TCP traffic over loopback was delayed and split.
    delayed_loopback: bool,
}

/// The extension of the scenario file for the bug with this index: `toml` for the first, then `2.toml`, and so on.
fn extension(index: usize, last: &str) -> String {
    if index == 0 { last.to_owned() } else { format!("{}.{last}", index + 1) }
}

impl<'a> TestDriver<'a> {
    /// Saves and shows each failure of these runs that is new, unless a repetition may yet excuse it.
    pub(super) fn announce(&self, test: &Test<'a>, case: Case<'_>, runs: &Runs<'_>) -> Result<()> {
        let mut announced = test.announced.borrow_mut();
        for report in &runs.failed {
            let Some(failure) = certain_failure(report) else { continue };
            if announced.iter().any(|earlier| earlier.failure().identity == failure.identity) {
                continue;
            }
            // The failure may follow a long wait, which its replay must not give up.
            let patience = case.patience.filter(|_| runs.uses_of(Excuse::LongWait) == 0);
            let written = Case { extension: &extension(announced.len(), "toml"), patience, ..case.without_stall() };
            let report = self.rerun(written, report)?;
            let announcement = Announcement { subject: self.write_scenario(written)?, scenario: 0, report };
            let replay = announcement.save(runs.seeds as u64, &*self.batch.observer);
            announced.push(announcement);
            self.save_announced(runs, &announced)?;
            self.listener.found(&test.name(), &announced[announced.len() - 1].report, &replay);
        }
        Ok(())
    }

    /// Saves the failures of a test that is still running in the results and as bundles, since the command may be
    /// killed.
    fn save_announced(&self, runs: &Runs<'_>, announced: &[Announcement<'_>]) -> Result<()> {
        let mut tally = runs.tally.clone();
        for report in runs.failed.iter().filter(|report| certain_failure(report).is_some()) {
            tally.count(report.clone());
        }
        announced.iter().for_each(|announcement| tally.prefer_announced(announcement));

        if let Some(newest) = announced.last() {
            let failures = tally.summary(self.minimums, &self.batch.stop).failures;
            for failure in failures.iter().filter(|failure| failure.identity == newest.failure().identity) {
                self.listener.save(failure, &newest.subject)?;
            }
        }
        self.whole.borrow_mut().add_unfinished(tally)
    }

    /// Reduces and confirms the bugs of a tally, which has counted these runs. The extension of the case ends the name
    /// of each scenario file.
    pub(super) fn blame(
        &self,
        test: &Test<'a>,
        case: Case<'_>,
        tally: &mut Tally<'_>,
        failed: &[Report],
    ) -> Result<()> {
        // A bug keeps the file under which it was announced.
        let announced = test.announced.borrow();
        let mut keys = Vec::from_iter(tally.totals.bugs.by_identity.keys().cloned());
        sort::by_key(&mut keys, |key| announced.iter().take_while(|it| it.failure().identity != key.identity).count());

        for (index, key) in keys.iter().enumerate() {
            let case = Case { extension: &extension(index, case.extension), ..case };
            let reports = Vec::from_iter(failed.iter().filter(|report| has_bug(report, &key.identity)).cloned());
            self.reduce_and_confirm(test, case, tally, key, reports)?;
        }
        Ok(())
    }

    fn reduce_and_confirm(
        &self,
        test: &Test<'a>,
        case: Case<'_>,
        tally: &mut Tally<'_>,
        key: &BugKey,
        failed: Vec<Report>,
    ) -> Result<()> {
        let (report, needs) = self.reduce(test, case, &key.identity, failed)?;
        let mut reduced = case.with_stall_of(&report);
        reduced.stall = needs.stall.or(reduced.stall);
        if !needs.culprits.is_empty() {
            reduced.tests = &needs.culprits;
        }

        let subject = self.write_scenario(reduced)?;
        let report = self.rerun(reduced, &report)?;
        let failure = bugs_of(&report).find(|bug| bug.identity == key.identity).context("the run has the bug")?;
        let bug = tally.totals.bugs.by_identity.get_mut(key).context("the tally has the bug")?;
        bug.best = Example {
            is_reduced: needs.stall.is_some() || !needs.culprits.is_empty(),
            notes: needs.notes(case, &report, bug.count < tally.totals.counts.runs),
            ..Example::new(0, &subject, &report, failure)
        };

        // The first signal ends the search, but a bug that was found must still be confirmed.
        let tasks = [subject.task()];
        let stop = self.batch.stop.renewed();
        confirm_bug(tally, key, &subject, &self.batch.runners(&tasks)?, &stop, &*self.batch.observer);
        Ok(())
    }

    /// Finds what a bug needs, and returns a run that has no more than that.
    fn reduce(
        &self,
        test: &Test<'a>,
        case: Case<'_>,
        identity: &str,
        mut failed: Vec<Report>,
    ) -> Result<(Report, Needs)> {
        // A failure without a stall is more convincing than one with a stall.
        if !failed.iter().all(has_stall) {
            failed.retain(|report| !has_stall(report));
        }
        let case = case.with_stall_of(&failed[0]);

        // Reduce the tests. `culprits::find` asks for ever smaller subsets whether they still have the bug. The run of
        // each subset that does replaces `failed`, which thus always belongs to the smallest subset so far.
        let tests = culprits::find(case.tests, |tests| {
            let report = self.search_for_bug(test, Case { tests, ..case }, identity)?;
            let Some(report) = report else { return Ok(false) };
            failed = vec![report];
            Ok(true)
        })?;
        let reduced = Case { tests: &tests, ..case };
        let task = self.task(reduced)?;

        // Delays on the loopback interface are blamed if all of several failing seeds had them. That cannot be known
        // for a subset of the tests, whose search has stopped at its first failing seed.
        // Seeds that share a start also share that draw.
        let starts = BTreeSet::from_iter(failed.iter().map(|report| report.seed / case.sharing.seeds()));
        let delayed_loopback = starts.len() >= MIN_FAILURES_TO_BLAME_DELAYS
            && failed.iter().all(|report| has_delayed_loopback(&task, report));

        let best = failed.into_iter().min_by_key(|report| Drawbacks::new(report, identity, &task));
        let mut report = best.context("a seed has failed")?;
        let stall = self.shorten_stall(reduced, &mut report, identity)?;
        let is_searched = case.tests.len() > 1 && (tests != case.tests || !self.batch.stop.is_interrupted());
        Ok((report, Needs { culprits: if is_searched { tests } else { Vec::new() }, stall, delayed_loopback }))
    }

    /// Runs the seeds of a case within the usual budget, and returns the first run that shows a bug.
    fn search_for_bug(&self, test: &Test<'a>, case: Case<'_>, identity: &str) -> Result<Option<Report>> {
        let mut runs = Runs::new(test.tally());
        let found = |runs: &Runs<'_>| {
            let mut failed = runs.failed.iter().chain(&runs.awaiting_repetition);
            failed.find(|report| has_bug(report, identity)).cloned()
        };
        self.run_while(test, case, &self.usual_seeds(), &mut runs, |runs| {
            Ok(found(runs).is_none() && self.wants_more(case, runs))
        })?;
        Ok(found(&runs))
    }

    /// If a run has its bug only with its stall, replaces it by the run with the shortest such stall, and returns the
    /// length of that.
    fn shorten_stall(&self, case: Case<'_>, report: &mut Report, identity: &str) -> Result<Option<Time>> {
        if !has_stall(report) || has_bug(&self.run_once(case.without_stall(), report.seed)?, identity) {
            return Ok(None);
        }

        // Bisect between a length with which the seed passes and one with which it fails, both in milliseconds. The
        // first step is the one that has told a bug from a warning.
        let mut passing = 0;
        let mut failing = STALL.nanos() / MILLISECOND;
        let mut middle = LONGEST_PREEMPTION.nanos() / MILLISECOND;
        while failing - passing > (failing / PRECISION_DIVISOR).max(1) {
            let tried = self.run_once(Case { stall: Some(Time::from_millis(middle)), ..case }, report.seed)?;
            if has_bug(&tried, identity) {
                failing = middle;
                *report = tried;
            } else {
                passing = middle;
            }
            // The geometric mean finds a short stall in as few runs as a long one.
            middle = (passing * failing).isqrt().max(passing + 1);
        }
        Ok(Some(Time::from_millis(failing)))
    }

    /// Returns the run of a case that repeats a failing run. The seeds draw their stalls, whereas a written scenario
    /// fixes its own, which gives the same execution another digest.
    fn rerun(&self, case: Case<'_>, report: &Report) -> Result<Report> {
        let has_drawn_stall = report.draws.iter().any(|(key, _)| key == "run.stall");
        if death::is_death(report) || !has_drawn_stall {
            return Ok(report.clone());
        }
        // If the execution differs, the confirmation will report that.
        let again = self.run_once(case, report.seed)?;
        Ok(if again.world == report.world { again } else { report.clone() })
    }

    /// Writes the scenario of a case, and loads it from that file as a replay would.
    pub(super) fn write_scenario(&self, case: Case<'_>) -> Result<RunSubject<'a>> {
        let scenario = case.scenario()?;
        let path = Path::new(scenario.path());
        output::prepare_directory(files::directory(path))?;
        Destination::check(path, output::Kind::Scenario)?.write(scenario.source())?;
        let loaded = scenarios::load_one(path, self.registry).map_err(BadScenarios::from)?;
        Ok(RunSubject { loaded, planted: Vec::new() })
    }
}

impl Needs {
    /// Returns a note for each condition that a failure depends on, and for each hint about its cause.
    fn notes(&self, case: Case<'_>, report: &Report, depends_on_seed: bool) -> Vec<String> {
        let programs = &report.programs;
        let mut notes = Vec::new();
        // The explanation of a failure at a fault point begins with its fault.
        if !report.faults.is_empty() && programs.fault_points.is_none() {
            notes.push(describe_faults(&report.faults));
        }
        let unusual = knobs_and_failpoints(programs);
        if !unusual.is_empty() {
            notes.push(format!("this run differs from the code that ships:\n  {}", unusual.join("\n  ")));
        }
        if let Some(stall) = self.stall {
            let stalled = programs.preemptions.iter().find(|preemption| preemption.lasts == stall);
            let place = stalled.map_or(String::new(), |preemption| format!(" at {}", preemption.at));
            notes.push(format!("it fails only if a thread stalls for {stall}{place}, as it may on a busy host"));
        }
        if self.delayed_loopback {
            notes.push("it fails only if TCP on loopback is delayed and split, which --plain-loopback disables".into());
        }
        match &self.culprits[..] {
            [] => {}
            [test] => notes.push(format!("{test} also fails without the other tests")),
            tests => notes.push(format!(
                "these tests interfere with each other; if any of them is omitted, no seed fails: {}",
                tests.join(", ")
            )),
        }
        let can_shrink = self.stall.is_none() && report.faults.is_empty() && programs.fault_points.is_none();
        if depends_on_seed && programs.preemptions.len() > 1 && can_shrink {
            notes.push("`shrink` in place of `replay` finds the preemptions that the failure needs".to_owned());
        }
        if !programs.declined.is_empty() {
            let declined = Vec::from_iter(programs.declined.iter().map(String::as_str)).join(", ");
            notes.push(format!("it requested features that are not simulated: {declined}"));
        }
        notes.extend(programs.hints.iter().cloned());
        let names = case.passed_on().join(", ");
        if !names.is_empty() {
            notes
                .push(format!("values that may be secret are not saved, so a replay needs {names} in its environment"));
        }
        notes
    }
}

/// Whether a run had TCP connections over a loopback interface with delays.
fn has_delayed_loopback(task: &Task<'_>, report: &Report) -> bool {
    let is_delayed = task.scenario.plan(report.seed).is_ok_and(|plan| plan.network.get_ref().delay_loopback);
    is_delayed && report.counters.contains_key("tcp.connections")
}

/// Counts the faults of a run, and lists the last ones.
fn describe_faults(faults: &[String]) -> String {
    const LISTED: usize = 5;
    let (earlier, last) = faults.split_at(faults.len().saturating_sub(LISTED));
    let ending = if earlier.is_empty() { "" } else { ", ending with" };
    format!("this run has {}{ending}:\n  {}", text::count(faults.len() as u64, "fault"), last.join("\n  "))
}
