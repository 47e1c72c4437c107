//! The runners of a command: in worker processes with limits, or in this process.

use std::sync::Arc;

use anyhow::Result;

use super::in_process::InProcess;
use super::limits::Limits;
use super::process::{IdleWorkers, Launch};
use super::remote::Remote;
use super::task::Task;
use super::{Runner, Side, Workers};
use crate::base::exit::BadInput;
use crate::base::observer::Observer;
use crate::base::stop::Stop;
use crate::catalog::executables;

/// Starts runners of these tasks.
pub(crate) struct Runners<'a> {
    tasks: &'a [Task<'a>],
    launch: Option<Launch>,
}

impl<'a> Runners<'a> {
    /// Prepares the executables and the workers, without starting one.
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
        Ok(Runners { tasks, launch })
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

    /// A new runner for one side of a comparison.
    pub(crate) fn runner_on<'b>(&'b self, side: Side, stop: &'b Stop) -> Box<dyn Runner + 'b> {
        match &self.launch {
            Some(launch) => Box::new(Remote::new(launch, side, self.tasks, stop)),
            None => Box::new(InProcess::on(side, self.tasks)),
        }
    }
}
