//! The runners of a command: in worker processes with limits, or in this process.

use std::path::Path;
use std::sync::Arc;

use anyhow::Result;

use super::in_process::InProcess;
use super::limits::Limits;
use super::process::{IdleWorkers, Launch};
use super::remote::Remote;
use super::routed::Routed;
use super::task::Task;
use super::{Isolation, Role, Run, Runner, Side, Workers};
use crate::base::exit::BadInput;
use crate::base::observer::Observer;
use crate::base::stop::Stop;
use crate::catalog::executables;

/// Starts runners of these tasks.
pub struct Runners<'a> {
    tasks: &'a [Task<'a>],
    launch: Option<Launch>,
    /// One entry for each task.
    isolation: Vec<Isolation>,
}

impl<'a> Runners<'a> {
    /// Prepares the executables and the workers, without starting one. Runs are isolated wherever that is possible.
    ///
    /// # Errors
    ///
    /// If limits are given but runs in this process cannot be limited, an executable cannot be prepared, or the tasks
    /// cannot be encoded for workers.
    pub(crate) fn new(
        workers: Workers,
        tasks: &'a [Task<'a>],
        limits: Limits,
        observer: Arc<dyn Observer>,
    ) -> Result<Runners<'a>> {
        executables::prepare(tasks.iter().map(|task| task.system), &*observer)?;
        let launch = match workers {
            Workers::Processes => Some(Launch::new(tasks, limits.memory_bytes(), limits.run_time(), observer)?),
            Workers::Threads if limits.timeout.is_some() || limits.memory.is_some() => {
                let help = "these limits need worker processes, which only `seedbed_tools::main` starts";
                return Err(BadInput::error("--timeout and --memory are not available for in-process runs", help));
            }
            Workers::Threads => None,
        };
        let isolation_of = |task: &Task<'_>| match launch {
            Some(_) if task.is_native() => Isolation::On,
            _ => Isolation::Impossible,
        };
        let isolation = tasks.iter().map(isolation_of).collect();
        Ok(Runners { tasks, launch, isolation })
    }

    /// Isolates only the runs of the scenarios whose indices `is_isolated` accepts.
    pub(crate) fn isolate_only(&mut self, is_isolated: impl Fn(usize) -> bool) {
        for (scenario, isolation) in self.isolation.iter_mut().enumerate() {
            if *isolation != Isolation::Impossible {
                *isolation = if is_isolated(scenario) { Isolation::On } else { Isolation::OnDemand };
            }
        }
    }

    /// Starts the workers from another build of `dst`, which must have the same version of Seedbed.
    pub(crate) fn use_executable(&mut self, executable: &Path) {
        if let Some(launch) = &mut self.launch {
            launch.program = executable.to_owned();
        }
    }

    /// Whether the runners of the first side isolate a run.
    pub(crate) fn isolation(&self, run: Run) -> Isolation {
        self.isolation[run.scenario]
    }

    /// Whether a run of native code has to be made in this process, where it cannot be isolated.
    pub(crate) fn lacks_isolation(&self, run: Run) -> bool {
        self.launch.is_none() && self.tasks[run.scenario].is_native()
    }

    /// Makes the runners take their workers from `idle`, and return them to it.
    pub(crate) fn reusing(mut self, idle: &IdleWorkers) -> Runners<'a> {
        if let Some(launch) = &mut self.launch {
            launch.idle = Some(idle.clone());
        }
        self
    }

    /// A new runner.
    pub(crate) fn runner<'b>(&'b self, stop: &'b Stop) -> Box<dyn Runner + 'b> {
        self.runner_on(Side::First, stop)
    }

    /// A new runner for one side of a comparison. The second side isolates all runs that it can.
    pub(crate) fn runner_on<'b>(&'b self, side: Side, stop: &'b Stop) -> Box<dyn Runner + 'b> {
        if side == Side::Second { self.isolating(side, stop) } else { self.routed(side, self.isolation.clone(), stop) }
    }

    /// A new runner that isolates all runs that it can.
    pub(crate) fn isolating<'b>(&'b self, side: Side, stop: &'b Stop) -> Box<dyn Runner + 'b> {
        let at_once =
            |isolation: &Isolation| if *isolation == Isolation::OnDemand { Isolation::On } else { *isolation };
        self.routed(side, self.isolation.iter().map(at_once).collect(), stop)
    }

    fn routed<'b>(&'b self, side: Side, isolation: Vec<Isolation>, stop: &'b Stop) -> Box<dyn Runner + 'b> {
        let Some(launch) = &self.launch else { return Box::new(InProcess::on(side, self.tasks)) };
        let remote = |isolates| Remote::new(launch, Role { side, isolates }, self.tasks, stop);
        Box::new(Routed { ordinary: remote(false), isolating: remote(true), isolation })
    }
}
