//! `dst corpus`: `add` creates entries, `run` checks them and searches for planted bugs, and `prune` finds obsolete
//! entries.

mod add;
mod prune;
mod run;

use anyhow::Result;
use clap::Subcommand;

use crate::base::exit::Exit;
use crate::commands::console::Console;
use crate::runner::registry::Registry;
use crate::runner::worker::Workers;
use add::AddArgs;
use prune::PruneArgs;
use run::RunArgs;

/// The commands of `dst corpus`.
#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum Command {
    /// Make a run, and keep it as an entry
    Add(AddArgs),
    /// Repeat the runs of all entries, search for all planted bugs, and report whether the expectations hold
    Run(RunArgs),
    /// List entries that have drifted, are duplicates or have lost their scenario, and delete them
    Prune(PruneArgs),
}

const EXAMPLES: &str = "\
Examples:
  cargo dst corpus add scenarios/kv/crash.toml 17 --note \"lost a write until the log was synced\"
  cargo dst corpus run
  cargo dst replay seeds/primary-backup-new-backup-776.toml";

/// Runs a subcommand of `dst corpus`.
///
/// # Errors
///
/// If an entry or a scenario is wrong, the harness fails, or something cannot be written.
pub(crate) fn run(command: &Command, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    match command {
        Command::Add(args) if args.refresh.is_empty() => add::run(args, registry, console, workers),
        Command::Add(args) => add::refresh(&args.refresh, registry, console, workers),
        Command::Run(args) => run::run(args, registry, console, workers),
        Command::Prune(args) => prune::run(args, registry, console, workers),
    }
}
