//! The runners of a command: in worker processes with limits, or in this process.

use std::time::Duration;

use anyhow::Result;

use super::in_process::InProcess;
use super::process::{Launch, Side};
use super::remote::Remote;
use super::task::Task;
use super::{Runner, Workers};
use crate::cli::{Limits, Memory};
use crate::console::Console;
use crate::exit::BadInput;
use crate::stop::Stop;

/// The default limit on the real time of a run. Runs take milliseconds, and slow runs on a busy machine take seconds.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// The default memory limit of a worker: far more than a run needs, and less than a machine has. Only Linux counts
/// address space in a way that makes a limit useful.
const DEFAULT_MEMORY: Memory = Memory(if cfg!(target_os = "linux") { Some(4 << 30) } else { None });

impl Limits {
    /// How long a run may take.
    pub fn run_time(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// How much memory a run may take, if there is a limit.
    pub fn memory_bytes(&self) -> Option<u64> {
        self.memory.unwrap_or(DEFAULT_MEMORY).0
    }
}

/// Starts runners of these tasks.
pub struct Runners<'a> {
    tasks: &'a [Task<'a>],
    launch: Option<Launch>,
}

impl<'a> Runners<'a> {
    /// Prepares the workers, without starting one.
    ///
    /// # Errors
    ///
    /// If limits are given but runs in this process cannot be limited, or the tasks cannot be encoded for workers.
    pub fn new(workers: Workers, tasks: &'a [Task<'a>], limits: &Limits, console: &Console) -> Result<Runners<'a>> {
        let launch = match workers {
            Workers::Processes => Some(Launch::new(tasks, limits.memory_bytes(), limits.run_time(), console)?),
            Workers::Threads if limits.timeout.is_some() || limits.memory.is_some() => {
                let help = "they are for worker processes, which only a `dst` program has: `tools::main`";
                return Err(BadInput::error("runs in this process have no --timeout and no --memory", help));
            }
            Workers::Threads => None,
        };
        Ok(Runners { tasks, launch })
    }

    /// A new runner in a worker process, if processes are used.
    pub fn remote<'b>(&'b self, stop: &'b Stop) -> Option<Remote<'b>> {
        self.launch.as_ref().map(|launch| Remote::new(launch, Side::First, self.tasks, stop))
    }

    /// A new runner.
    pub fn runner<'b>(&'b self, stop: &'b Stop) -> Box<dyn Runner + 'b> {
        self.runner_on(Side::First, stop)
    }

    /// A new runner for one side of a comparison.
    pub fn runner_on<'b>(&'b self, side: Side, stop: &'b Stop) -> Box<dyn Runner + 'b> {
        match &self.launch {
            Some(launch) => Box::new(Remote::new(launch, side, self.tasks, stop)),
            None => Box::new(InProcess::new(self.tasks)),
        }
    }
}
