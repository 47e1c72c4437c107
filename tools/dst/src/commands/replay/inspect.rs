//! `--break-at` with `--node`: runs a command on the node, copies its files, or prints its state and its stacks.
//!
//! This happens in a run of its own, which ends there. So nothing that the user does can change the replay.

use std::path::Path;
use std::rc::Rc;
use std::sync::mpsc;
use std::{fs, process};

use anyhow::{Context, Result};
use owo_colors::OwoColorize;
use seedbed::{Branch, BreakAt, RunError, RunOptions, Stamp};

use super::streams::Streams;
use super::{ReplayArgs, breakpoint};
use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::files;
use crate::catalog::scenarios::Loaded;
use crate::commands::console::Console;
use crate::exec::subject::RunSubject;
use crate::exec::worker::Workers;
use crate::exec::worker::limits::Limits;
use crate::exec::worker::watchdog::{Overrun, Watchdog};
use crate::report::explain::series;

/// A node at a moment of a run.
struct Target<'a> {
    loaded: &'a Loaded<'a>,
    seed: u64,
    options: RunOptions,
    at: &'a BreakAt,
    node: &'a str,
    /// Enforces the limits of the run until the moment is reached.
    watchdog: Watchdog,
}

/// The outcome of looking inside a node, once the run has reached the moment.
enum Visit {
    /// It has succeeded, with this text for the user.
    Succeeded(String),
    /// It has failed. `place` names the node and the time.
    Failed { place: String, why: String },
}

/// Runs up to `--break-at` and looks inside the node, if the arguments [ask for that](ReplayArgs::inspects).
///
/// # Errors
///
/// If the run does not reach the moment, or the node is not in a state for that.
pub(super) fn run(
    args: &ReplayArgs,
    subject: &RunSubject<'_>,
    seed: u64,
    console: &Console,
    workers: Workers,
) -> Result<()> {
    let Some(at) = &args.break_at else { return Ok(()) };
    if !args.inspects() {
        return Ok(());
    }
    let [node] = &args.node[..] else {
        let title = format!("expected one --node to look inside, found {}", args.node.len());
        return Err(BadInput::error(title, "repeat the command for each node, or add --trace to print their events"));
    };

    // With `Workers::Threads`, the process belongs to a caller of the library, so no watchdog may end it.
    let watchdog =
        if workers == Workers::Threads { Watchdog::default() } else { start_watchdog(args.limits.get(), console)? };
    let target =
        Target { loaded: &subject.loaded, seed, options: args.run_options(&subject.planted), at, node, watchdog };

    let text = match &args.copy_files {
        Some(directory) => target.copy_files(directory)?,
        None if args.command.is_empty() => target.stacks()?,
        None => target.run_command(args.command.clone(), console)?,
    };
    if args.json { console.on_stderr().print(&text) } else { console.print(&text) }
}

/// Ends this process if its run exceeds the limits. A run that hangs cannot be stopped in any other way.
fn start_watchdog(limits: Limits, console: &Console) -> Result<Watchdog> {
    let console = console.clone();
    let end = move |overrun: Option<Overrun>| {
        // A call without an overrun is only a heartbeat.
        let Some(overrun) = overrun else { return };
        let flag = if overrun == Overrun::Memory { "--memory" } else { "--timeout" };
        console.say(format!(
            "{} the run has exceeded {flag} before the moment of --break-at\n\
             help: choose an earlier moment, or replay without --break-at to see why\n",
            "error:".red().bold()
        ));
        process::exit(Exit::BadInput as i32);
    };
    let watchdog = Watchdog::start(limits.run_time(), limits.memory_bytes(), end)?;
    let time_factor = 1;
    watchdog.begin(limits.run_time(), time_factor);
    Ok(watchdog)
}

impl Target<'_> {
    /// Returns the values that the node exposes, and the stacks of its threads.
    fn stacks(self) -> Result<String> {
        self.visit("show the stacks of", |branch, place| {
            let stacks = branch.stacks()?;
            let mut text = String::new();
            for (name, value) in branch.state() {
                text += &format!("{} of {place}:\n", name.bold());
                text.extend(series::rows(&value).iter().map(|(row, value)| format!("  {row}: {value}\n")));
            }
            Ok(format!("{text}{} of {place}:\n{stacks}\n", "stacks".bold()))
        })
    }

    /// Copies the node's files to a new directory, which appears by a rename. Returns a message for the user.
    fn copy_files(self, directory: &Path) -> Result<String> {
        let name = directory.display();
        if directory.symlink_metadata().is_ok() {
            return Err(BadInput::error(format!("`{name}` already exists"), "choose another name, or remove it"));
        }
        let staged = files::temporary(0o777).tempdir_in(files::directory(directory)).map_err(|error| {
            let title = format!("cannot create `{name}`: {}", error.kind());
            BadInput::error(title, "choose a path in a directory that you can write to")
        })?;
        // Creating the directory has shown that its place is writable, and has chosen a unique name. It is removed
        // until the copy begins, so that an interrupted run leaves nothing behind.
        fs::remove_dir(&staged)?;

        let copy = staged.path().to_owned();
        let place = self.visit("copy the files of", move |branch, place| {
            branch.copy_files(&copy).map_err(|error| format!("cannot write the copy: {error}"))?;
            Ok(place.to_owned())
        })?;
        fs::rename(&staged, directory).with_context(|| format!("cannot create `{name}`"))?;
        Ok(format!("copied the files of {place} to `live` and `power-loss` in `{name}`\n\n"))
    }

    /// Runs a command on the node, with the standard streams of `dst`. Returns a message with its exit status.
    fn run_command(self, command: Vec<String>, console: &Console) -> Result<String> {
        let streams = Streams::new(console).context("cannot pass on the standard streams")?;
        let name = command[0].clone();
        self.visit(&format!("run `{name}` on"), move |branch, place| {
            streams.begin();
            let status = branch.run_command(command, Rc::new(streams))?;
            Ok(format!("`{name}` on {place} exited with status {status}\n\n"))
        })
    }

    /// Runs up to the moment, and returns the result of `look`. That function gets the stopped simulation, and a
    /// description such as `server-0 at 2s`. `verb` completes the error message "cannot ...".
    fn visit(
        self,
        verb: &str,
        look: impl FnOnce(Branch<'_>, &str) -> Result<String, String> + Send + 'static,
    ) -> Result<String> {
        // The callback runs on the thread of the run, so its result comes back through a channel.
        let (sender, receiver) = mpsc::channel();
        let node = self.node.to_owned();
        let options = self.options.branch(self.at.clone(), self.node, move |reached| {
            self.watchdog.end();
            let visit = reached.map(|branch| {
                let place = format!("{node} at {}", Stamp(branch.now_ns()));
                match look(branch, &place) {
                    Ok(text) => Visit::Succeeded(text),
                    Err(why) => Visit::Failed { place, why },
                }
            });
            _ = sender.send(visit);
        });

        match seedbed::run(self.loaded.entry.system, &self.loaded.scenario, self.seed, options) {
            // A run is cancelled once its node has been inspected.
            Ok(_) | Err(RunError::Cancelled) => {}
            Err(RunError::Scenario(error)) => return Err(BadScenarios::from(*error).into()),
            Err(error) => return Err(error.into()),
        }

        match receiver.recv()? {
            Ok(Visit::Succeeded(text)) => Ok(text),
            Ok(Visit::Failed { place, why }) => Err(BadInput::error(format!("cannot {verb} {place}"), why)),
            // The run has ended before the moment, or did not have the node then.
            Err(run) => {
                super::require_nodes(&[self.node.to_owned()], &run.nodes, "at that moment")?;
                Err(breakpoint::unreached(self.at, &format!("it ends at {}", Stamp(run.end_ns)), &run.events))
            }
        }
    }
}
