//! The runs of one test, and its status.

use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, slice};

use anyhow::{Context, Result, ensure};
use seedbed::trace::{Kind, Payload, Record, Recorder};
use seedbed::{Failure, Outcome, Report, RunOptions};

use super::suite::Suite;
use crate::base::exit::{BadInput, BadScenarios};
use crate::base::files;
use crate::catalog::registry::Registry;
use crate::exec::batch::Batch;
use crate::exec::worker::task::{self, Task};
use crate::exec::worker::{self, Run, death};

/// The default number of seeds.
const SEEDS: u64 = 100;

/// By default a test gets no further seed after this much real time.
const PATIENCE: Duration = Duration::from_secs(10);

/// No seed follows one of these failures, since each takes seconds of real time or more.
const ENDLESS: [&str; 4] = ["process", "livelock", "liveness", "runaway"];

/// What std says if a name is not found. No call shows that, since the C library only reads `/etc/hosts`.
const NO_DNS: &str = "failed to lookup address information";

/// What has become of a test.
pub(crate) enum TestStatus {
    Passed,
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
    pub batch: Batch,
    /// Without them, a test has [`SEEDS`] as far as [`PATIENCE`] lasts.
    pub seeds: Option<Range<u64>>,
    pub wants_output: bool,
}

/// What the seeds of one test have shown.
#[derive(Default)]
struct Findings {
    runs: usize,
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
        let is_endless = report.violations().any(|failure| ENDLESS.iter().any(|name| failure.matches(name)));
        if let Some(failure) = &report.failure {
            if report.outcome == Outcome::Unknown {
                let reason = failure.explanation.lines().next().unwrap_or_default();
                self.unknown = Some(format!("seed {}: {reason}", report.seed));
            } else {
                self.failed.push(report);
            }
        }
        if is_endless || self.unknown.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Whether no seed has passed, and each failure has followed a call that the simulator declined.
    fn all_were_declined(&self) -> bool {
        self.failed.len() + usize::from(self.unknown.is_some()) == self.runs
            && self.failed.iter().all(|report| !lacks(report).is_empty())
    }
}

impl Trial<'_> {
    /// Runs a test with all seeds. The scenario of one that fails is written to its file.
    ///
    /// # Errors
    ///
    /// If a run cannot be made, or a failure does not repeat.
    pub(crate) fn run(&self, suite: &Suite<'_>, test: &str) -> Result<Tried> {
        let began = Instant::now();
        let scenario = suite.scenario(test)?;
        let system = self.registry.of(scenario.draft()).context("the system `test` is built in")?.system;
        seedbed::validate(system, &scenario).map_err(BadScenarios::from)?;
        let task = Task::new(scenario, system, Vec::new());
        let seeds = self.seeds.clone().unwrap_or(0..SEEDS);
        let findings = self.run_seeds(&task, seeds.clone(), began)?;
        let Findings { runs, virtual_ns, is_cut, .. } = findings;
        let status = self.decide(suite, test, &task, findings)?;
        let shows_output = self.wants_output && matches!(status, TestStatus::Passed);
        let output = if shows_output { output(&task, test, seeds.start)? } else { String::new() };
        Ok(Tried { name: test.to_owned(), status, runs, virtual_ns, took: began.elapsed(), is_cut, output })
    }

    /// Runs the seeds in order, until further ones would be futile or too slow.
    fn run_seeds(&self, task: &Task<'_>, seeds: Range<u64>, began: Instant) -> Result<Findings> {
        let runs: Vec<Run> = seeds.map(|seed| Run { scenario: 0, seed }).collect();
        let mut findings = Findings::default();
        self.batch.run(slice::from_ref(task), &runs, |_, report| {
            let flow = findings.add(*report.expect("the scenario is valid"));
            findings.is_cut = self.seeds.is_none() && began.elapsed() > PATIENCE && findings.runs < runs.len();
            if findings.is_cut { ControlFlow::Break(()) } else { flow }
        })?;
        Ok(findings)
    }

    /// Decides what the findings mean for the test.
    fn decide(&self, suite: &Suite<'_>, test: &str, task: &Task<'_>, findings: Findings) -> Result<TestStatus> {
        let Some(first) = findings.failed.first() else {
            return Ok(findings.unknown.map_or(TestStatus::Passed, TestStatus::Unknown));
        };
        if !findings.all_were_declined() {
            return self.confirm(suite, task, findings.failed);
        }
        // Only a run on the host can tell whether the declined calls are the reason for the failure.
        let lacked = lacks(first).join(", ");
        let limit = self.batch.limits.run_time();
        match suite.passes_on_machine(test, limit)? {
            Some(true) => Ok(TestStatus::Skipped(format!("{lacked}; it was run once on the real machine, and passed"))),
            Some(false) => self.confirm(suite, task, findings.failed),
            None => Ok(TestStatus::Unknown(format!(
                "it needs {lacked}; it was run once on the real machine, and did not end within {}; raise --timeout \
                 if it is only slow",
                humantime::format_duration(limit)
            ))),
        }
    }

    /// Chooses one of the failures, repeats it in another process, and writes its scenario.
    fn confirm(&self, suite: &Suite<'_>, task: &Task<'_>, failed: Vec<Report>) -> Result<TestStatus> {
        let count = failed.len();
        // A failure on plain loopback is the more convincing one.
        let report = failed.into_iter().min_by_key(has_link).context("a seed has failed")?;
        let failure = failure_of(&report);
        let replay = task.replay_line(report.seed);
        if failure.signature.ends_with(":cannot-load") {
            return Err(BadInput::error(&failure.explanation, "tools/guide/programs.md says what runs"));
        }
        let path = Path::new(task.scenario.path());
        fs::create_dir_all(files::folder(path))?;
        files::replace(path, task.scenario.source()).with_context(|| format!("cannot write `{}`", path.display()))?;
        if !death::is_death(&report) || failure.identity == death::HANG {
            let run = Run { scenario: 0, seed: report.seed };
            let again = self.batch.with_runner(slice::from_ref(task), |runner| worker::report(runner, run))?;
            let help = "it may use `rdrand` or `rdseed`, or a file that has changed";
            if failure.identity == death::HANG && again.violations().all(|again| again.identity != death::HANG) {
                return Ok(TestStatus::Unknown(format!(
                    "seed {}: {}",
                    report.seed,
                    death::unconfirmed_hang().explanation
                )));
            }
            let repeats = again.digest == report.digest || death::is_cut_short(&again);
            ensure!(repeats, "a test has failed, but its run does not repeat; {help}: {replay}");
        }
        Ok(TestStatus::Failed(Box::new(Failed {
            count,
            needs_link: has_link(&report),
            report,
            replay,
            variables: suite.passed_on(),
        })))
    }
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

fn has_link(report: &Report) -> bool {
    let is_drawn = report.draws.iter().any(|(key, value)| key == "network.loopback" && value == "true");
    is_drawn && report.counters.contains_key("tcp.connections")
}

/// What a test prints with a seed. The run has passed in a worker, so this process survives it.
fn output(task: &Task<'_>, test: &str, seed: u64) -> Result<String> {
    let (sender, lines) = mpsc::channel();
    let keep = move |record: Record| {
        if let Payload::Output { line, .. } = record.payload {
            let _ = sender.send(line);
        }
    };
    let recorder = Some(Recorder::new(Box::new(keep)).only([Kind::Log]));
    task::run(task, seed, RunOptions { recorder, ..RunOptions::default() }).into_report()?;
    Ok(builtin::own_output(test, lines.try_iter()))
}
