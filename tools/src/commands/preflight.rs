//! Tries a run in a worker process before a command makes it in its own. A hang, an abort, a stack overflow or
//! exhausted memory ends only the worker, and the command reports that as a sweep does.
//!
//! A run that finishes is repeated in this process, which streams its trace and output. For any other run, a second
//! copy of this command prints the trace.

use std::io::{BufRead, BufReader};
use std::process::{self, Command, Stdio};
use std::sync::Arc;

use anyhow::{Context, Result};
use seedbed::Report;
use seedbed::host::Executables;

use crate::base::exit::BadScenarios;
use crate::base::observer::Silent;
use crate::base::stop::Stop;
use crate::commands::console::Console;
use crate::exec::worker::limits::Limits;
use crate::exec::worker::runners::Runners;
use crate::exec::worker::task::Task;
use crate::exec::worker::watchdog::Watchdog;
use crate::exec::worker::{self, Run, Workers, death};

/// Marks the second copy, which runs without a worker. The value is its limits and its executables, as JSON.
const COPY: &str = "DST_REPLAY_IN_PROCESS";

/// Gives this process the limits and the executables of its parent, if it is the second copy.
///
/// # Errors
///
/// If the limits cannot be set.
pub(crate) fn set_up_copy() -> Result<()> {
    let Ok(setup) = std::env::var(COPY) else { return Ok(()) };
    let (limits, executables): (Limits, Executables) = serde_json::from_str(&setup).context(COPY)?;
    executables.provide();
    let end = |overrun: Option<_>| {
        if overrun.is_some() {
            process::exit(1)
        }
    };
    Watchdog::start(limits.run_time(), limits.memory_bytes(), end)?.begin(limits.run_time());
    Ok(())
}

/// Makes the run in a worker. Returns its report if it ends that process, and `None` if it does not or if this process
/// uses no workers.
///
/// # Errors
///
/// If no worker can be started, or the harness fails.
pub(crate) fn death(task: Task<'_>, seed: u64, workers: Workers, limits: Limits) -> Result<Option<Report>> {
    if workers == Workers::Threads || std::env::var_os(COPY).is_some() {
        return Ok(None);
    }
    let tasks = [task];
    // The repetition in this process shows the run's output.
    let runners = Runners::new(workers, &tasks, limits, Arc::new(Silent))?;
    let stop = Stop::default();
    match worker::report(&mut *runners.runner(&stop), Run { scenario: 0, seed }) {
        Ok(report) => Ok(death::is_death(&report).then_some(*report)),
        // The repetition gives the same error, after the trace that leads to it.
        Err(error) if error.is::<BadScenarios>() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Prints the trace until the run ends its process or times out.
///
/// # Errors
///
/// If the copy cannot be started, or the output cannot be written.
pub(crate) fn show_trace(limits: Limits, console: &Console) -> Result<()> {
    // The copy finds the programs of a bundle by itself, and their list may be too long for a variable.
    let provided = Executables::provided();
    let executables = if provided.root.is_none() { provided } else { Executables::default() };
    let setup = serde_json::to_string(&(limits, executables))?;

    let mut command = Command::new(std::env::current_exe().context("cannot find the executable of this program")?);
    command.args(std::env::args_os().skip(1)).env(COPY, setup);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().context("cannot start a copy of this program")?;

    let output = child.stdout.take().context("the copy has no output")?;
    let mut lines = BufReader::new(output).split(b'\n').map_while(Result::ok);
    let written =
        lines.try_for_each(|line| console.print_verbatim(&(String::from_utf8_lossy(&line).into_owned() + "\n")));
    let _ = child.kill();
    let _ = child.wait();
    written
}
