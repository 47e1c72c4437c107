//! Worker processes make the runs of all commands, so that a run that hangs, aborts, overflows its stack
//! or exhausts its memory costs one run instead of the command.
//!
//! | module | contents |
//! |---|---|
//! | `task` | a scenario to run, and the entry point of every run |
//! | `runners` | the runners of a command: in worker processes or in this process |
//! | `in_process` | a runner in this process |
//! | `remote` | a runner in a worker, which it replaces when the worker dies |
//! | `routed` | a runner with two workers, one of which isolates its runs |
//! | `limits`, `watchdog` | the time and the memory that a run may take, and the thread that counts the time |
//! | `serve` | the worker, `dst worker`: a runner `in_process` that sends its results |
//! | `confinement` | takes the network and write access from a worker that runs programs |
//! | `protocol` | the messages between a worker and its parent |
//! | `process` | the parent's handle of a worker |
//! | `death` | turns the death of a worker into the failure of its run |
//! | `spin_loops` | repeats a run that hangs in a loop which may only wait for another thread |
//! | `changes` | notices that the files of programs change between runs |
//! | `capture` | the records and the history that a run streams to a command |
//! | `output` | the output of a worker |
//!
//! A worker is another process of the same program. The two exchange messages over a socket, which is the worker's
//! stdin. The worker's stdout and stderr are a pipe, so output of the code under test is never mistaken for a message.

pub(crate) mod capture;
mod changes;
#[cfg(target_os = "linux")]
mod confinement;
pub mod death;
pub(crate) mod in_process;
pub(crate) mod limits;
mod output;
pub(crate) mod process;
mod profile;
mod protocol;
pub(crate) mod remote;
mod routed;
pub(crate) mod runners;
pub(crate) mod serve;
mod spin_loops;
pub(crate) mod task;
pub(crate) mod watchdog;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, anyhow};
use seedbed::boundary::isolation::Diagnosis;
use seedbed::scenario::ScenarioError;
use seedbed::trace::Record;
use seedbed::{Measured, Report};
use serde::{Deserialize, Serialize};

use crate::base::exit::BadScenarios;
use capture::{Capture, Item};

/// The place where a command makes its runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workers {
    /// Processes that run this program's `worker` command.
    Processes,
    /// Threads of this process, for callers of [`crate::run_from`], whose program is not `dst`.
    Threads,
}

/// The part that a worker plays when runs are compared between two processes. It determines the worker's environment,
/// which must not affect its runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Side {
    /// The parent's environment.
    #[default]
    First,
    /// As `First`, and the code coverage of executables is measured. The other sides never measure, so a comparison
    /// with them also shows that measuring has not changed a run.
    Measuring,
    /// Other variables, locale, time zone, working directory, thread count and addresses than the parent's.
    Second,
    /// As `First`, for a worker that makes a single run. It has no use for a snapshot, and all its output is shown.
    Alone,
}

/// What a worker is for. It keeps its role for life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Role {
    /// Its side in a comparison.
    pub side: Side,
    /// Whether it makes each run in a fork of itself. See [`Isolation`].
    pub isolates: bool,
}

/// Whether the runs of a scenario are *isolated*: each is made in a fork of a worker that has made no run, and has
/// addresses that its seed determines. Such a run repeats even if the code under test keeps state in statics.
///
/// The isolated run is the one that a seed stands for, and that a replay makes. Sharing a process between runs is an
/// optimisation of sweeps and of shrinking, which is valid as long as it gives the same runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Isolation {
    On,
    /// The runs share a worker until one of them differs from its isolated run.
    OnDemand,
    /// The runs have programs, which would lose their snapshots and caches, or there are no workers.
    Impossible,
}

/// A run: a scenario and a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// The index of the scenario.
    pub scenario: usize,
    /// The seed.
    pub seed: u64,
}

/// The result of a run.
#[derive(Debug, Serialize, Deserialize)]
pub enum RunResult {
    /// The run ended with a report, passed or failed.
    Ended(#[serde(with = "protocol::report")] Box<Report>),
    /// The second execution of the run differed from the first.
    Differs {
        /// The report of the first execution.
        #[serde(with = "protocol::report")]
        first: Box<Report>,
        /// The difference.
        how: String,
    },
    /// The run differed from the isolated run of its seed, which repeats. Only a scenario with [`Isolation::OnDemand`]
    /// can have this result.
    NeedsIsolation {
        /// It is missing if the isolated run has ended its process.
        diagnosis: Option<Diagnosis>,
        /// Whether the isolated run has failed.
        has_failed: bool,
    },
    /// The scenario is invalid with this seed.
    BadScenario(Box<ScenarioError>),
    /// The harness failed.
    Broken(String),
    /// No further run can be made on this host: workers fail to start, the host denies something that runs need, or
    /// their files have changed.
    NoWorker(String),
    /// The programs run from a copy, which lacks the contents of a file that the run has read.
    NotCopied {
        /// The path of the original.
        file: PathBuf,
        /// The error message.
        why: String,
    },
}

impl RunResult {
    /// The report, if the run has one.
    pub(crate) fn report_mut(&mut self) -> Option<&mut Report> {
        match self {
            RunResult::Ended(report) | RunResult::Differs { first: report, .. } => Some(report),
            _ => None,
        }
    }

    /// Removes the measurements from the report. They are empty if there is no report.
    pub(crate) fn take_measured(&mut self) -> Measured {
        self.report_mut().map(|report| std::mem::take(&mut report.measured)).unwrap_or_default()
    }

    /// The report, for callers that need nothing else.
    ///
    /// # Errors
    ///
    /// If the scenario is invalid with this seed, or the harness failed.
    pub(crate) fn into_report(self) -> Result<Box<Report>> {
        match self {
            RunResult::Ended(report) => Ok(report),
            RunResult::NeedsIsolation { .. } => unreachable!("only a sweep compares runs that it has not isolated"),
            RunResult::BadScenario(error) => Err(BadScenarios::from(*error).into()),
            RunResult::Broken(why)
            | RunResult::NoWorker(why)
            | RunResult::NotCopied { why, .. }
            | RunResult::Differs { how: why, .. } => Err(anyhow!(why)),
        }
    }
}

/// Makes runs, one after the other.
pub trait Runner {
    /// Makes a run and returns its result and its real time. `None` if the sweep was stopped during the run.
    fn run(&mut self, run: Run) -> Option<(RunResult, Duration)>;

    /// Whether the runner accepts a further run while it has one in flight.
    fn can_queue(&self) -> bool {
        false
    }

    /// Asks for a run without waiting for it.
    fn begin(&mut self, _: Run) {}

    /// Completes `run`, which is the oldest run that has been [begun](Runner::begin). Returns as [`Runner::run`].
    fn finish(&mut self, run: Run) -> Option<(RunResult, Duration)> {
        self.run(run)
    }

    /// Makes a run, and passes what `capture` asks for to `sink`. If the run hangs, aborts or is stopped, the sink has
    /// had the items up to that point. Returns `None` if it was stopped. No other run may be in flight.
    fn observe(&mut self, run: Run, capture: &Capture, sink: &mut dyn FnMut(Item)) -> Option<RunResult>;
}

/// Makes a run and returns its report, for callers that need only the report.
///
/// # Errors
///
/// If the scenario is invalid with this seed, or the harness fails.
pub fn report(runner: &mut dyn Runner, run: Run) -> Result<Box<Report>> {
    let (result, _) = runner.run(run).ok_or_else(|| anyhow!("interrupted"))?;
    result.into_report()
}

/// As [`report`], and passes the records that `capture` asks for to `sink`.
pub(crate) fn traced(
    runner: &mut dyn Runner,
    run: Run,
    capture: &Capture,
    mut sink: impl FnMut(Record),
) -> Result<Box<Report>> {
    let mut take = |item| {
        if let Item::Record(record) = item {
            sink(record);
        }
    };
    let result = runner.observe(run, capture, &mut take).ok_or_else(|| anyhow!("interrupted"))?;
    result.into_report()
}
