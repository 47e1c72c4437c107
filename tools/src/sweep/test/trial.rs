//! The runs of one test, and its status.

use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, slice};

use anyhow::{Context, Result, ensure};
use builtin::{OutputPart, OutputParts};
use seedbed::trace::{Kind, Payload, Record, Recorder};
use seedbed::{Failure, FailureKind, Outcome, ProcessEnd, ProgramFailure, Report, RunOptions};

use super::culprits;
use super::suite::Case;
use crate::base::exit::{BadInput, BadScenarios};
use crate::base::files;
use crate::catalog::registry::Registry;
use crate::exec::batch::Batch;
use crate::exec::worker::task::{self, Task};
use crate::exec::worker::{self, Run, death};

/// The default number of seeds.
const SEEDS: u64 = 100;

/// By default the tests of a suite share this much real time, after which they get no further seed. The share of each
/// lies within the bounds.
const PATIENCE: Duration = Duration::from_secs(20);
const PATIENCE_OF_TEST: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(10)];

/// The most loops of one test that are given breakpoints after a hang. Finding each takes `--timeout`.
const MAX_SPIN_LOOPS: usize = 4;

/// What std says if a name is not found. No call shows that, since the C library only reads `/etc/hosts`.
const NO_DNS: &str = "failed to lookup address information";

/// What has become of a test.
pub(crate) enum TestStatus {
    Passed,
    /// It has `#[ignore]`, or has skipped itself with each seed.
    Ignored,
    /// It needs this, which is not simulated.
    Skipped(String),
    /// No seed has failed for certain, but a limit has prevented a verdict, for this reason.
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
    /// Whether all of them have TCP on a loopback that is a link.
    pub needs_link: bool,
    /// Whether every seed has failed, although the test passes on the host.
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
    /// Whether it had fewer seeds than the default, since it is slow.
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
    /// Without them, a test has [`SEEDS`] as far as [`PATIENCE`] lasts.
    pub seeds: Option<Range<u64>>,
    pub wants_output: bool,
    /// The number of cases that share the time.
    pub cases: usize,
}

/// What the seeds of one test have shown.
#[derive(Default)]
struct Findings {
    runs: usize,
    /// The number of runs in which the test has passed, and has not just skipped itself.
    passed: usize,
    virtual_ns: u64,
    /// Whether seeds were left out because the test is slow.
    is_cut: bool,
    /// The reports of the seeds that failed.
    failed: Vec<Report>,
    /// Why a seed has no verdict, if there is such a seed.
    unknown: Option<String>,
}

impl Findings {
    /// Adds a run. Breaks if further seeds would be futile.
    fn add(&mut self, report: Report) -> ControlFlow<()> {
        self.runs += 1;
        self.virtual_ns += report.virtual_ns;
        let is_endless = report.violations().any(|failure| is_endless(&failure.kind));
        match &report.failure {
            None => self.passed += 1,
            // The test has skipped itself.
            Some(failure) if failure.kind.is_vacuous() => {}
            Some(failure) if report.outcome == Outcome::Unknown => {
                let reason = failure.explanation.replace('\n', "\n    ");
                self.unknown = Some(format!("seed {}: {reason}", report.seed));
            }
            Some(_) => self.failed.push(report),
        }
        if is_endless || self.unknown.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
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
        let run = |spin_loops: &[String]| self.run_seeds(&self.task(Case { spin_loops, ..case })?, |_| false);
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

    /// Runs the seeds in order, until the findings suffice, or further seeds would be futile or too slow.
    fn run_seeds(&self, task: &Task<'_>, suffice: fn(&Findings) -> bool) -> Result<Findings> {
        let runs: Vec<Run> = self.seeds().map(|seed| Run { scenario: 0, seed }).collect();
        let (mut findings, began) = (Findings::default(), Instant::now());
        let [least, most] = PATIENCE_OF_TEST;
        let patience = PATIENCE.div_f64(self.cases.max(1) as f64).clamp(least, most);
        self.batch.run(slice::from_ref(task), &runs, |_, report| {
            let flow = findings.add(*report.expect("the scenario is valid"));
            findings.is_cut = self.seeds.is_none() && began.elapsed() > patience && findings.runs < runs.len();
            if findings.is_cut || suffice(&findings) { ControlFlow::Break(()) } else { flow }
        })?;
        Ok(findings)
    }

    /// Decides what the findings mean for the test.
    fn decide(&self, case: Case<'_>, task: &Task<'_>, findings: Findings) -> Result<TestStatus> {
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
        let lacked = failed.iter().all(|report| !lacks(report).is_empty()).then(|| lacks(first).join(", "));
        Ok(match (lacked, on_host) {
            (Some(lacked), Some(true)) => {
                TestStatus::Skipped(format!("{lacked}; it was run once on the host, and passed"))
            }
            (Some(lacked), None) => TestStatus::Unknown(format!(
                "it needs {lacked}; it was run once on the host, and did not finish within {}; raise --timeout if it \
                 is \
                 only slow",
                humantime::format_duration(limit)
            )),
            _ => self.blame(case, failed, on_host == Some(true))?,
        })
    }

    /// Reduces a case to the tests that its failure needs, and confirms a failure of these.
    fn blame(&self, case: Case<'_>, mut failed: Vec<Report>, passes_on_host: bool) -> Result<TestStatus> {
        let count = failed.len();
        let tests = culprits::find(case.tests, |tests| {
            let found = self.run_seeds(&self.task(Case { tests, ..case })?, |it| !it.failed.is_empty())?.failed;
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
        let path = Path::new(task.scenario.path());
        fs::create_dir_all(files::directory(path))?;
        files::replace(path, task.scenario.source()).with_context(|| format!("cannot write `{}`", path.display()))?;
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

/// Builds the executable of a test, unless this process has done so, and returns its path.
fn executable(task: &Task<'_>) -> Result<PathBuf> {
    let executable = task.system.description().executables.pop().context("a test has an executable")?;
    executable.prepare().map_err(|error| BadInput::error(error.to_string(), "the tests must build on the host"))
}

/// The first failure of a run that has one.
pub(crate) fn failure_of(report: &Report) -> &Failure {
    report.failure.as_ref().expect("the run has failed")
}

/// What a failed run has asked for in vain.
pub(crate) fn lacks(report: &Report) -> Vec<&str> {
    let dns = failure_of(report).explanation.contains(NO_DNS).then_some("getaddrinfo with DNS");
    report.declined.iter().map(String::as_str).chain(dns).collect()
}

/// Whether no further seeds are run after such a failure, since each takes seconds of real time or more.
fn is_endless(kind: &FailureKind) -> bool {
    kind.ends_process() || kind.is_livelock() || kind.is_liveness() || builtin::is_test_timeout(kind)
}

/// The entry for `spin_loops` that might end a hang.
fn spin_loop(failure: &Failure) -> Option<String> {
    match &failure.kind {
        FailureKind::Process(ProcessEnd::Hang { spin_loop }) => spin_loop.clone(),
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
