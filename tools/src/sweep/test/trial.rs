//! The runs of one test, and its status.

use std::ops::{ControlFlow, Range, RangeInclusive};
use std::path::{Path, PathBuf};
use std::slice;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use builtin::{OutputPart, OutputParts};
use seedbed::trace::{Kind, Payload, Record, Recorder};
use seedbed::{Failure, FailureKind, Outcome, ProcessEnd, ProgramFailure, Report, RunOptions};

use super::culprits;
use super::suite::Case;
use crate::base::exit::{BadInput, BadScenarios};
use crate::base::output::{self, Destination};
use crate::base::{files, text};
use crate::catalog::registry::Registry;
use crate::exec::batch::Batch;
use crate::exec::worker::task::{self, Task};
use crate::exec::worker::{self, Run, death};

/// The default number of seeds.
const SEEDS: u64 = 100;

/// By default the tests of a suite share this much [`work`], after which they get no further seed. The share of each
/// lies within the bounds. A unit takes about 4 µs of CPU time, so these are some 20 s, and 0.8 to 10 s.
const WORK_OF_SUITE: u64 = 5_000_000;
const WORK_OF_TEST: RangeInclusive<u64> = 200_000..=2_500_000;

/// The [`work`] of starting a run. With it, the smallest share still gives all [`SEEDS`] to a trivial test.
const WORK_OF_START: u64 = 1_000;

/// The runs that must fail before a declined request may excuse them. A bug that four seeds in five find then goes
/// unrecognised once in a hundred times. Once a test has used up its work, the lower number suffices.
const RUNS_FOR_EXCUSE: RangeInclusive<usize> = 5..=20;

/// After this much real time, the user is told why a test takes long.
const SLOW: Duration = Duration::from_secs(30);

/// The most loops of one test that are given breakpoints after a hang. Finding each takes `--timeout`.
const MAX_SPIN_LOOPS: usize = 4;

/// What has become of a test.
pub(crate) enum TestStatus {
    Passed,
    /// It has `#[ignore]`, or has skipped itself with each seed.
    Ignored,
    /// It is a target with `harness = false`, and has not been run.
    NoHarness,
    /// A limit has prevented a verdict, or the simulator may have caused all failures. The text says which.
    Unknown(String),
    Failed(Box<Failed>),
}

/// The failures of a test.
pub(crate) struct Failed {
    /// The number of seeds that have failed.
    pub count: usize,
    /// One of them, and the command that replays it.
    pub report: Report,
    pub replay: String,
    /// The variables that this command needs in its environment.
    pub variables: Vec<String>,
    /// Whether the failure needs delayed loopback traffic.
    pub needs_link: bool,
    /// Whether no seed has passed, although the test passes on the host.
    pub passes_on_host: bool,
    /// Of several tests that were run together, those that the failure needs. The report is of a run with only these.
    pub culprits: Vec<String>,
}

/// A test with its status.
pub(crate) struct Tried {
    pub name: String,
    pub status: TestStatus,
    /// The number of seeds that were run, and the sum of their virtual times in nanoseconds.
    pub runs: usize,
    pub virtual_ns: u64,
    pub took: Duration,
    /// Whether it had fewer seeds than the default, since its runs do much work.
    pub is_cut: bool,
    /// What one run has printed, if that was asked for.
    pub output: String,
}

impl Tried {
    /// A test without runs.
    pub(crate) fn new(name: &str, status: TestStatus) -> Tried {
        Tried {
            name: name.to_owned(),
            status,
            runs: 0,
            virtual_ns: 0,
            took: Duration::ZERO,
            is_cut: false,
            output: String::new(),
        }
    }
}

/// How tests are run.
pub(crate) struct Trial<'a> {
    pub registry: &'a Registry<'a>,
    pub batch: &'a Batch,
    /// Without them, a test has [`SEEDS`] as far as its share of [`WORK_OF_SUITE`] lasts.
    pub seeds: Option<Range<u64>>,
    pub wants_output: bool,
    /// The number of cases that share the work.
    pub cases: usize,
}

/// What the seeds of one test have shown.
#[derive(Default)]
struct Findings {
    runs: usize,
    /// The number of runs in which the test has passed, and has not just skipped itself.
    passed: usize,
    skipped: usize,
    virtual_ns: u64,
    work: u64,
    /// Whether seeds were left out because of the work.
    is_cut: bool,
    /// The reports of the seeds that failed.
    failed: Vec<Report>,
    /// Whether a run has failed only at its limit of virtual time, which may take much work to reach.
    has_timed_out: bool,
    /// Whether a run has ended its worker process, as it does when it hangs for the whole of `--timeout`.
    has_died: bool,
    /// Why a seed has no verdict, if there is such a seed.
    unknown: Option<String>,
}

impl Findings {
    fn add(&mut self, report: Report) {
        self.runs += 1;
        self.virtual_ns += report.virtual_ns;
        self.work += work(&report);
        self.has_timed_out |= report.violations().any(|failure| is_timeout(&failure.kind));
        self.has_died |= death::is_death(&report);
        match &report.failure {
            None => self.passed += 1,
            Some(failure) if failure.kind.is_vacuous() => self.skipped += 1,
            Some(failure) if report.outcome == Outcome::Unknown => {
                let reason = failure.explanation.replace('\n', "\n    ");
                self.unknown = Some(format!("seed {}: {reason}", report.seed));
            }
            Some(_) => self.failed.push(report),
        }
    }

    /// Whether a further seed would probably take the whole of `--timeout` too, and show nothing new.
    fn is_futile(&self) -> bool {
        self.has_died || self.unknown.is_some()
    }

    /// Whether every run with a verdict has failed, each after a request that the simulator declined.
    fn has_excuse(&self) -> bool {
        let all_failed = self.passed + self.skipped == 0 && !self.failed.is_empty();
        all_failed && self.failed.iter().all(|report| !report.declined.is_empty())
    }
}

/// A measure of the CPU time of a run that is the same on every host. It lacks computation, which nothing counts.
fn work(report: &Report) -> u64 {
    WORK_OF_START + report.events + report.breakpoint_hits
}

impl<'a> Trial<'a> {
    /// The same trial for each of so many cases.
    pub(crate) fn shared_by(&self, cases: usize) -> Trial<'a> {
        Trial { seeds: self.seeds.clone(), cases, ..*self }
    }

    /// Runs a case with all seeds. The scenario of one that fails is written to its file.
    ///
    /// # Errors
    ///
    /// If the executable cannot be built, a run cannot be made, or a failure does not repeat.
    pub(crate) fn run(&self, case: Case<'_>) -> Result<Tried> {
        executable(&self.task(case)?)?;
        output::prepare_directory(&case.suite.scenarios)?;
        let began = Instant::now();
        let (spin_loops, findings) = self.run_through_spin_loops(case)?;
        let case = Case { spin_loops: &spin_loops, ..case };
        let task = self.task(case)?;
        let Findings { runs, virtual_ns, is_cut, .. } = findings;
        let status = self.decide(case, &task, findings)?;
        let shows_output = self.wants_output && matches!(status, TestStatus::Passed | TestStatus::Ignored);
        let output = if shows_output { output(&task, self.seeds().start)? } else { String::new() };
        Ok(Tried { name: case.name(), status, runs, virtual_ns, took: began.elapsed(), is_cut, output })
    }

    /// Runs the seeds. After a hang in a loop that may be waiting for another thread, it runs them again with a
    /// breakpoint in that loop. Returns the loops that the findings were made with.
    fn run_through_spin_loops(&self, case: Case<'_>) -> Result<(Vec<String>, Findings)> {
        let run = |spin_loops: &[String]| self.run_seeds(&self.task(Case { spin_loops, ..case })?);
        let (mut loops, mut findings) = (Vec::new(), run(&[])?);
        while let Some(site) = findings.failed.last().and_then(|report| spin_loop(failure_of(report)))
            && loops.len() < MAX_SPIN_LOOPS
        {
            let more = [loops.clone(), vec![site]].concat();
            let again = run(&more)?;
            // A loop that still does not end is best described by its hang.
            if again.unknown.is_some() {
                break;
            }
            (loops, findings) = (more, again);
        }
        Ok((loops, findings))
    }

    fn seeds(&self) -> Range<u64> {
        self.seeds.clone().unwrap_or(0..SEEDS)
    }

    fn task(&self, case: Case<'_>) -> Result<Task<'a>> {
        let scenario = case.scenario()?;
        let system = self.registry.of(scenario.draft()).context("the system `test` is built in")?.system;
        seedbed::validate(system, &scenario).map_err(BadScenarios::from)?;
        Ok(Task::new(scenario, system, Vec::new()))
    }

    /// The work that one case may do without `--seeds`.
    fn budget(&self) -> u64 {
        (WORK_OF_SUITE / self.cases.max(1) as u64).clamp(*WORK_OF_TEST.start(), *WORK_OF_TEST.end())
    }

    /// Whether the next of the requested seeds is to be run.
    fn wants_more(&self, findings: &Findings) -> bool {
        let is_affordable = findings.work < self.budget();
        if findings.has_timed_out {
            // The test has failed. What remains to be seen is whether any seed passes.
            findings.passed == 0 && findings.runs < *RUNS_FOR_EXCUSE.end() && is_affordable
        } else {
            self.seeds.is_some() || is_affordable
        }
    }

    /// Whether a seed is to be run in search of one that refutes an excuse, even if that seed was not requested.
    fn doubts_excuse(&self, findings: &Findings) -> bool {
        let needed = if findings.work < self.budget() { RUNS_FOR_EXCUSE.end() } else { RUNS_FOR_EXCUSE.start() };
        findings.has_excuse() && findings.runs < *needed
    }

    /// Runs the seeds of a case, as far as they are needed.
    fn run_seeds(&self, task: &Task<'_>) -> Result<Findings> {
        let (mut findings, seeds) = (Findings::default(), self.seeds());
        self.run_while(task, seeds.clone(), &mut findings, |findings| self.wants_more(findings))?;
        let next = seeds.start + findings.runs as u64;
        findings.is_cut = next < seeds.end;
        let further = next..next.saturating_add(*RUNS_FOR_EXCUSE.end() as u64);
        self.run_while(task, further, &mut findings, |findings| self.doubts_excuse(findings))?;
        Ok(findings)
    }

    /// Adds the runs of some seeds to the findings, in order and as long as a condition holds. The number of runs so
    /// depends neither on the number of jobs nor on the speed of the host.
    fn run_while(
        &self,
        task: &Task<'_>,
        seeds: Range<u64>,
        findings: &mut Findings,
        condition: impl Fn(&Findings) -> bool,
    ) -> Result<()> {
        let goes_on = |findings: &Findings| !findings.is_futile() && condition(findings);
        if seeds.is_empty() || !goes_on(findings) {
            return Ok(());
        }
        let runs: Vec<Run> = seeds.map(|seed| Run { scenario: 0, seed }).collect();
        let mut unnoted_since = self.seeds.is_none().then(Instant::now);
        self.batch.run(slice::from_ref(task), &runs, |_, report| {
            findings.add(*report.expect("the scenario is valid"));
            if unnoted_since.take_if(|since| since.elapsed() > SLOW).is_some() {
                let (runs, seconds) = (text::count(findings.runs as u64, "seed"), SLOW.as_secs());
                self.batch
                    .observer
                    .say(&format!("note: a test took over {seconds}s for {runs}; --seeds sets a limit\n"));
            }
            if goes_on(findings) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })
    }

    /// Decides what the findings mean for the test.
    fn decide(&self, case: Case<'_>, task: &Task<'_>, findings: Findings) -> Result<TestStatus> {
        let has_excuse = findings.has_excuse();
        let Findings { passed, failed, unknown, .. } = findings;
        let Some(first) = failed.first() else {
            let status = if passed > 0 { TestStatus::Passed } else { TestStatus::Ignored };
            return Ok(unknown.map_or(status, TestStatus::Unknown));
        };
        if matches!(failure_of(first).kind, FailureKind::Program { how: ProgramFailure::CannotLoad, .. }) {
            return Err(BadInput::error(
                &failure_of(first).explanation,
                "see \"Supported software\" in the Seedbed book",
            ));
        }
        // If no seed has passed, only a run on the host can tell a bug from a shortcoming of the simulator.
        let limit = self.batch.limits.run_time();
        let mut on_host = Some(false);
        if passed == 0 {
            self.batch.observer.say(&format!("no seed passed, so `{}` is run once on the host\n", case.name()));
            on_host = case.passes_on_host(&executable(task)?, limit)?;
        }
        if !has_excuse || on_host == Some(false) {
            return self.blame(case, failed, on_host == Some(true));
        }
        save(task)?;
        let host = match on_host {
            Some(_) => "passed".to_owned(),
            None => format!("did not finish within {}", humantime::format_duration(limit)),
        };
        Ok(TestStatus::Unknown(format!(
            "{} failed after requests that are not simulated: {}\n    a run on the host {host}; to see the failure: {}",
            text::count(failed.len() as u64, "seed"),
            declined(first),
            task.replay_line(first.seed)
        )))
    }

    /// Reduces a case to the tests that its failure needs, and confirms a failure of these.
    fn blame(&self, case: Case<'_>, mut failed: Vec<Report>, passes_on_host: bool) -> Result<TestStatus> {
        let count = failed.len();
        let tests = culprits::find(case.tests, |tests| {
            let mut findings = Findings::default();
            let goes_on = |findings: &Findings| findings.failed.is_empty() && self.wants_more(findings);
            self.run_while(&self.task(Case { tests, ..case })?, self.seeds(), &mut findings, goes_on)?;
            let found = findings.failed;
            let fails = !found.is_empty();
            if fails {
                failed = found;
            }
            Ok(fails)
        })?;
        let task = self.task(Case { tests: &tests, ..case })?;
        // A failure on plain loopback is the more convincing one.
        let report = failed.into_iter().min_by_key(|report| has_link(&task, report)).context("a seed has failed")?;
        if !self.confirm(&task, &report)? {
            let why = death::unconfirmed_hang().explanation;
            return Ok(TestStatus::Unknown(format!("seed {}: {why}", report.seed)));
        }
        Ok(TestStatus::Failed(Box::new(Failed {
            count,
            // The search has stopped at the first failure, so it does not know the others.
            needs_link: tests == case.tests && has_link(&task, &report),
            replay: task.replay_line(report.seed),
            report,
            variables: case.passed_on(),
            passes_on_host,
            culprits: if case.tests.len() > 1 { tests } else { Vec::new() },
        })))
    }

    /// Writes the scenario of a failure, and repeats its run in another process. A hang may not repeat.
    fn confirm(&self, task: &Task<'_>, report: &Report) -> Result<bool> {
        save(task)?;
        let is_hang = failure_of(report).kind.is_hang();
        if death::is_death(report) && !is_hang {
            return Ok(true);
        }
        let run = Run { scenario: 0, seed: report.seed };
        let again = self.batch.with_runner(slice::from_ref(task), |runner| worker::report(runner, run))?;
        if is_hang && again.violations().all(|again| !again.kind.is_hang()) {
            return Ok(false);
        }
        let help = "it may use `rdrand` or `rdseed`, or a file that has changed";
        let repeats = again.digest == report.digest || death::is_cut_short(&again);
        ensure!(repeats, "a test failed, but its run is not reproducible; {help}: {}", task.replay_line(report.seed));
        Ok(true)
    }
}

/// Writes the scenario of a task to its file.
fn save(task: &Task<'_>) -> Result<()> {
    let path = Path::new(task.scenario.path());
    output::prepare_directory(files::directory(path))?;
    Destination::check(path, output::Kind::Scenario)?.write(task.scenario.source())
}

/// Builds the executable of a test, unless this process has done so, and returns its path.
fn executable(task: &Task<'_>) -> Result<PathBuf> {
    let executable = task.system.description().executables.pop().context("a test has an executable")?;
    executable.prepare().map_err(|error| BadInput::error(error.to_string(), "the tests must build on the host"))
}

/// The first failure of a run that has one.
pub(crate) fn failure_of(report: &Report) -> &Failure {
    report.failure.as_ref().expect("the run has failed")
}

/// The requests of a run that the simulator has declined, as a list.
pub(crate) fn declined(report: &Report) -> String {
    Vec::from_iter(report.declined.iter().map(String::as_str)).join(", ")
}

/// Whether a run has failed because it reached a limit of virtual time.
fn is_timeout(kind: &FailureKind) -> bool {
    kind.is_livelock() || kind.is_liveness() || builtin::is_test_timeout(kind)
}

/// The entry for `spin_loops` that might end a hang.
fn spin_loop(failure: &Failure) -> Option<String> {
    match &failure.kind {
        FailureKind::Process(ProcessEnd::Hang { spin_loop, .. }) => spin_loop.clone(),
        _ => None,
    }
}

/// Whether a run had TCP connections over a loopback interface with delays.
fn has_link(task: &Task<'_>, report: &Report) -> bool {
    let is_delayed = task.scenario.plan(report.seed).is_ok_and(|plan| plan.network.get_ref().delay_loopback);
    is_delayed && report.counters.contains_key("tcp.connections")
}

/// What a test prints with a seed. The run has passed in a worker, so this process survives it.
fn output(task: &Task<'_>, seed: u64) -> Result<String> {
    let (sender, lines) = mpsc::channel();
    let keep = move |record: Record| {
        if let Payload::Output { line, .. } = record.payload {
            let _ = sender.send(line);
        }
    };
    let recorder = Some(Recorder::new(Box::new(keep)).only([Kind::Log]));
    task::run(task, seed, RunOptions { recorder, ..RunOptions::default() }).into_report()?;
    let mut parts = OutputParts::default();
    let own: Vec<String> = lines.try_iter().filter(|line| parts.of(line) != OutputPart::Framing).collect();
    Ok(own.join("\n").trim_matches('\n').to_owned())
}
