//! Tries a run in a worker process before a command makes it in its own. A hang, an abort, a stack overflow or
//! exhausted memory ends only the worker, and the command reports that as a sweep does.
//!
//! A run that finishes is repeated in this process if its trace or its output is needed. For any other run, a second
//! copy of this command prints the trace.

use std::io::{BufRead, BufReader};
use std::process::{self, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result};
use seedbed::Report;
use seedbed::host::Executables;

use crate::base::exit::BadScenarios;
use crate::base::observer::{Observer, Progress, Silent};
use crate::base::stop::Stop;
use crate::commands::console::Console;
use crate::exec::worker::limits::Limits;
use crate::exec::worker::runners::Runners;
use crate::exec::worker::task::Task;
use crate::exec::worker::watchdog::Watchdog;
use crate::exec::worker::{self, Run, Side, Workers, death};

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

/// What a run has done in a worker.
pub(crate) enum Trial {
    /// It has ended the worker's process.
    Died(Box<Report>),
    /// It has finished without printing anything, so its report is all that it has to show.
    Finished(Box<Report>),
    /// It has printed something, has met an error in the scenario, or was not tried. Only a run in this process tells.
    Incomplete,
}

/// Notes whether a run prints anything.
#[derive(Default)]
struct HasPrinted(AtomicBool);

impl Observer for HasPrinted {
    fn say(&self, _: &str) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn search(&self, _: u64) -> Box<dyn Progress + '_> {
        Box::new(Silent)
    }
}

/// Makes the run in a worker, unless this process uses none.
///
/// # Errors
///
/// If no worker can be started, or the harness fails.
pub(crate) fn try_run(task: Task<'_>, seed: u64, workers: Workers, limits: Limits) -> Result<Trial> {
    if workers == Workers::Threads || std::env::var_os(COPY).is_some() {
        return Ok(Trial::Incomplete);
    }
    let tasks = [task];
    let has_printed = Arc::new(HasPrinted::default());
    let runners = Runners::new(workers, &tasks, limits, has_printed.clone())?;
    // The runner is dropped with this statement, which waits for the end of the worker's output.
    let result = worker::report(&mut *runners.runner_on(Side::Alone, &Stop::default()), Run { scenario: 0, seed });
    match result {
        Ok(report) if death::is_death(&report) => Ok(Trial::Died(report)),
        Ok(_) if has_printed.0.load(Ordering::Relaxed) => Ok(Trial::Incomplete),
        Ok(report) => Ok(Trial::Finished(report)),
        // The repetition gives the same error, after the trace that leads to it.
        Err(error) if error.is::<BadScenarios>() => Ok(Trial::Incomplete),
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
