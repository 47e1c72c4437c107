//! Turns the failing runs of a test into one report for each bug. It chooses the most convincing run, reduces it,
//! writes its scenario file so that the user can replay it, and checks that it is reproducible.
//!
//! A run is reduced in two ways. If several tests ran together, only those that the failure needs are kept. If the
//! failure needs a *stall*, a long suspension of one thread, that stall is made as short as possible.
//!
//! The module `verdict` calls one method for each class of runs: [`TestDriver::blame`] for failures,
//! [`TestDriver::blame_stalls`] for failures that vanish without their stall, and [`TestDriver::blame_leak`] for leaked
//! goroutines. All three end in [`TestDriver::confirm`].

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::slice;

use anyhow::{Context, Result, ensure};
use seedbed::scenario::Replay;
use seedbed::{Failure, Report, Time};

use super::culprits;
use super::driver::TestDriver;
use super::suite::{Case, STALL};
use super::tally::{TestTally, failure_of, has_bug, has_stall};
use crate::analysis::work::is_presumed_deadlock;
use crate::base::files;
use crate::base::observer::Observer;
use crate::base::output::{self, Destination};
use crate::catalog::saved::store::{self, Key};
use crate::catalog::saved::{self, SavedRun};
use crate::exec::worker::capture::Capture;
use crate::exec::worker::task::Task;
use crate::exec::worker::{Run, death};
use crate::sweep::bugs::bugs_of;

const MILLISECOND: u64 = 1_000_000;

/// The longest of the ordinary preemptions, which every test must tolerate.
const LONGEST_PREEMPTION: Time = Time::from_nanos(8 * MILLISECOND);

/// The search for the shortest stall ends when its bounds differ by this fraction, or by a millisecond.
const PRECISION_DIVISOR: u64 = 20;

/// Half of the seeds delay the loopback interface, so fewer failures than these may all do so by chance.
const MIN_FAILURES_TO_BLAME_DELAYS: usize = 4;

/// The report on one bug of a test, or on one of its warnings.
pub(crate) struct TestBug {
    /// The number of seeds that have shown it.
    pub count: usize,
    /// The run of one of these seeds.
    pub report: Report,
    /// The bug, among the failures of that run.
    pub failure: Failure,
    /// The directory of its bundle, if one was written.
    pub bundle: Option<String>,
    /// The command that replays that run.
    pub replay: String,
    /// That run as it is saved, once its rate is known.
    pub saved: SavedRun,
    /// The scenario file in that command.
    pub scenario: PathBuf,
    /// The variables that this command needs in its environment.
    pub variables: Vec<String>,
    /// Whether the failure has occurred only in runs whose TCP traffic over loopback was delayed and split.
    pub needs_delayed_loopback: bool,
    /// The shortest stall with which that seed fails, if it passes without one.
    pub shortest_stall: Option<Time>,
    /// Whether no seed has passed, although the test passes on the host.
    pub passes_on_host: bool,
    /// Of several tests that were run together, those that the failure needs. The report is of a run with only these.
    pub culprits: Vec<String>,
}

impl TestBug {
    /// Saves the run with its inputs. The test has had this many seeds.
    pub(super) fn save(&mut self, runs: usize, observer: &dyn Observer) {
        let record = &mut self.saved.replay;
        // The rate is the number of failing seeds and of all seeds, from which `dst retest` derives how many must pass.
        // It is unknown for a scenario with fewer tests or a shorter stall, which may fail less often.
        let is_reduced = self.shortest_stall.is_some() || !self.culprits.is_empty();
        record.rate = (!is_reduced).then_some([self.count as u64, runs.max(self.count) as u64]);
        if let Some(digest) = &record.digest {
            let key = Key::of_name(&self.scenario, record.seed, digest);
            store::save(&key, &self.saved, observer);
        }
    }

    /// Whether a stall has found the failure, but an ordinary preemption in the same place would have done so too.
    pub(super) fn needs_only_a_preemption(&self) -> bool {
        self.shortest_stall.is_some_and(|stall| stall <= LONGEST_PREEMPTION)
    }
}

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

/// The runs that have shown one bug.
struct Group {
    identity: String,
    reports: Vec<Report>,
}

/// Groups runs by their bugs, in the order in which these first appear.
fn group_by_bug(reports: &[Report]) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for report in reports {
        for Failure { identity, .. } in bugs_of(report) {
            match groups.iter_mut().find(|group| group.identity == *identity) {
                Some(group) => group.reports.push(report.clone()),
                None => groups.push(Group { identity: identity.clone(), reports: vec![report.clone()] }),
            }
        }
    }
    groups
}

/// The extension of the scenario file for the bug with this index: `toml` for the first, then `2.toml`, and so on.
fn extension(index: usize, last: &str) -> String {
    if index == 0 { last.to_owned() } else { format!("{}.{last}", index + 1) }
}

impl TestDriver<'_> {
    /// The bugs that these runs have shown. A hang that does not repeat is left out.
    pub(super) fn blame(&self, case: Case<'_>, failed: &[Report]) -> Result<Vec<TestBug>> {
        let mut bugs = Vec::new();
        for group in group_by_bug(failed) {
            let case = Case { extension: &extension(bugs.len(), "toml"), ..case };
            let bug = self.reduce_and_confirm(case, group)?;
            bugs.extend(bug);
        }
        Ok(bugs)
    }

    /// Reduces a case to the tests that a bug needs, and confirms a failure of these.
    fn reduce_and_confirm(&self, case: Case<'_>, group: Group) -> Result<Option<TestBug>> {
        let Group { identity, reports: mut failed } = group;
        let count = failed.len();
        // A failure without a stall is more convincing than one with a stall.
        if !failed.iter().all(has_stall) {
            failed.retain(|report| !has_stall(report));
        }
        let case = case.with_stall_of(&failed[0]);

        // Reduce the tests. `culprits::find` asks for ever smaller subsets whether they still have the bug. The run of
        // each subset that does replaces `failed`, which thus always belongs to the smallest subset so far.
        let tests = culprits::find(case.tests, |tests| {
            let report = self.search_for_bug(Case { tests, ..case }, &identity)?;
            let Some(report) = report else { return Ok(false) };
            failed = vec![report];
            Ok(true)
        })?;
        let reduced = Case { tests: &tests, ..case };
        let task = self.task(reduced)?;

        // Delays on the loopback interface are blamed if all of several failing seeds had them. That cannot be known
        // for a subset of the tests, whose search has stopped at its first failing seed.
        let needs_delayed_loopback = tests == case.tests
            && failed.len() >= MIN_FAILURES_TO_BLAME_DELAYS
            && failed.iter().all(|report| has_delayed_loopback(&task, report));

        let report = failed
            .into_iter()
            .min_by_key(|report| Drawbacks::new(report, &identity, &task))
            .context("a seed has failed")?;

        // A deadlock or a data race fails the test even if it needs its stall, but the user should know that it does.
        let needs_stall = self.needs_stall(reduced, &report, &identity)?;
        let confirmed = if needs_stall {
            self.confirm_shortest_stall(reduced, report, STALL, &identity, count)?
        } else {
            self.confirm(reduced, report, &identity, count)?
        };
        let culprits = if case.tests.len() > 1 && !self.batch.stop.is_interrupted() { tests } else { Vec::new() };
        Ok(confirmed.map(|confirmed| TestBug { needs_delayed_loopback, culprits, ..confirmed }))
    }

    /// Runs the seeds of a case within the usual budget, and returns the first run that shows a bug.
    fn search_for_bug(&self, case: Case<'_>, identity: &str) -> Result<Option<Report>> {
        let task = self.task(case)?;
        let mut tally = TestTally::default();
        let is_found = |tally: &TestTally| tally.failed.last().is_some_and(|last| has_bug(last, identity));
        self.run_while(&task, self.usual_seeds(), &mut tally, |tally| {
            !is_found(tally) && self.wants_more(case, tally)
        })?;
        if is_found(&tally) { Ok(tally.failed.pop()) } else { Ok(None) }
    }

    /// Whether a run had a stall, and its bug disappears when it is repeated without that stall.
    fn needs_stall(&self, case: Case<'_>, report: &Report, identity: &str) -> Result<bool> {
        if !has_stall(report) {
            return Ok(false);
        }
        let again = self.run_once(case.without_stall(), report.seed)?;
        Ok(!has_bug(&again, identity))
    }

    /// The warning for the runs that have leaked goroutines, if there are any.
    pub(super) fn blame_leak(&self, case: Case<'_>, leaked: &[Report]) -> Result<Option<TestBug>> {
        let Some(report) = leaked.iter().min_by_key(|report| has_stall(report)) else { return Ok(None) };
        let case = Case { extension: "leak.toml", ..case.with_stall_of(report) };
        self.confirm(case, report.clone(), &failure_of(report).identity, leaked.len())
    }

    /// Repeats the seeds that need their stalls with an ordinary preemption instead. Returns the first run that fails
    /// in the wanted way.
    pub(super) fn fail_with_preemption(
        &self,
        case: Case<'_>,
        stalled: &[Report],
        is_wanted: impl Fn(&Report) -> bool,
    ) -> Result<Option<Report>> {
        let runs = Vec::from_iter(stalled.iter().map(|report| Run { scenario: 0, seed: report.seed }));
        let mut failed = None;
        if !runs.is_empty() {
            let task = self.task(Case { stall: Some(LONGEST_PREEMPTION), ..case })?;
            self.batch.run(slice::from_ref(&task), &runs, |_, report| {
                failed = report.map(|report| *report).filter(&is_wanted);
                if failed.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        }
        Ok(failed)
    }

    /// Reports the bugs of the runs that fail only with their stalls, except for the `known` bugs, which need no stall.
    /// A run that also fails with an ordinary preemption is preferred as the example.
    pub(super) fn blame_stalls(&self, case: Case<'_>, stalled: &[Report], known: &[TestBug]) -> Result<Vec<TestBug>> {
        let is_new = |group: &Group| known.iter().all(|bug| bug.failure.identity != group.identity);
        let mut bugs = Vec::new();
        for Group { identity, reports } in group_by_bug(stalled).into_iter().filter(is_new) {
            let case = Case { extension: &extension(bugs.len(), "stall.toml"), ..case };
            let preempted = self.fail_with_preemption(case, &reports, |report| has_bug(report, &identity))?;
            let (report, stall) = match preempted {
                Some(preempted) => (preempted, LONGEST_PREEMPTION),
                None => (reports[0].clone(), STALL),
            };
            bugs.extend(self.confirm_shortest_stall(case, report, stall, &identity, reports.len())?);
        }
        Ok(bugs)
    }

    /// As [`TestDriver::confirm`], for a run that has the bug with a stall of this length, and not without one.
    fn confirm_shortest_stall(
        &self,
        case: Case<'_>,
        mut report: Report,
        stall: Time,
        identity: &str,
        count: usize,
    ) -> Result<Option<TestBug>> {
        let with_stall = |milliseconds| Case { stall: Some(Time::from_millis(milliseconds)), ..case };

        // Bisect between a length with which the seed passes and one with which it fails, both in milliseconds.
        let mut passing = 0;
        let mut failing = stall.nanos() / MILLISECOND;
        while failing - passing > (failing / PRECISION_DIVISOR).max(1) {
            // The geometric mean finds a short stall in as few runs as a long one.
            let middle = (passing * failing).isqrt().max(passing + 1);
            let tried = self.run_once(with_stall(middle), report.seed)?;
            if has_bug(&tried, identity) {
                failing = middle;
                report = tried;
            } else {
                passing = middle;
            }
        }

        let confirmed = self.confirm(with_stall(failing), report, identity, count)?;
        Ok(confirmed.map(|failed| TestBug { shortest_stall: Some(Time::from_millis(failing)), ..failed }))
    }

    /// Writes the scenario of a failure that `count` seeds have had, and repeats its run in a fresh process. Returns
    /// `None` for a hang that does not repeat.
    fn confirm(&self, case: Case<'_>, report: Report, identity: &str, count: usize) -> Result<Option<TestBug>> {
        let task = self.task(case)?;
        write_scenario(&task)?;
        let mut again = self.batch.observe(&task, report.seed, &Capture::default(), drop)?;
        // The first signal ends the search, but a bug that was found must still be confirmed.
        if self.batch.stop.is_interrupted() && death::is_cut_short(&again) {
            again = self.run_once(case, report.seed)?;
        }

        // A hang may have been only a long computation.
        if failure_of(&report).kind.is_hang() && again.violations().all(|again| !again.kind.is_hang()) {
            return Ok(None);
        }

        // The original scenario has drawn the stall, whereas the written one fixes it. Their runs therefore have
        // different digests, and the replay command must name the repetition. To compare the two, the world digest is
        // used, which covers only what the test could observe.
        let replay = task.named_replay_line(&again);
        let repeats = again.world == report.world || death::is_cut_short(&again);
        let help = "it may use `rdrand` or `rdseed`, or a file that has changed";
        ensure!(repeats, "a test failed, but its run is not reproducible; {help}: {replay}");

        let failure = bugs_of(&report).find(|bug| bug.identity == identity).context("the run has the bug")?.clone();
        let record = Replay { failure: Some(failure.signature.clone()), ..saved::replay_table(&again, &[]) };
        let mut saved = SavedRun::new(&task.scenario, task.system, record, &again);
        // Writing the file has added a comment with a checksum. Record that text too, or a replay would report the file
        // as changed.
        let written = files::read_text(task.scenario.path().as_ref())?;
        saved.sources.insert(saved::hash_of_text(&seedbed::scenario::Source::new("", &written)));

        Ok(Some(TestBug {
            count,
            report,
            saved,
            failure,
            bundle: None,
            replay,
            scenario: task.scenario.path().into(),
            variables: case.passed_on(),
            needs_delayed_loopback: false,
            shortest_stall: None,
            passes_on_host: false,
            culprits: Vec::new(),
        }))
    }
}

/// Writes the scenario of a task to its file.
pub(super) fn write_scenario(task: &Task<'_>) -> Result<()> {
    let path = Path::new(task.scenario.path());
    output::prepare_directory(files::directory(path))?;
    Destination::check(path, output::Kind::Scenario)?.write(task.scenario.source())
}

/// Whether a run had TCP connections over a loopback interface with delays.
fn has_delayed_loopback(task: &Task<'_>, report: &Report) -> bool {
    let is_delayed = task.scenario.plan(report.seed).is_ok_and(|plan| plan.network.get_ref().delay_loopback);
    is_delayed && report.counters.contains_key("tcp.connections")
}
