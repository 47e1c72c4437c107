//! The command line: a file for each command, with its flags and its help.

mod bugs;
mod check;
mod check_history;
mod compare;
mod completions;
pub mod corpus;
mod diff;
mod explain;
mod export;
mod likelihood;
mod limits;
mod list;
mod merge;
mod mutate;
mod new;
mod replay;
mod shrink;
mod sweep;

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand};
use sim::{Stream, Time};

pub use bugs::BugsArgs;
pub use check::CheckArgs;
pub use check_history::{CheckHistoryArgs, Model as HistoryModel};
pub use compare::CompareArgs;
pub use completions::CompletionsArgs;
pub use diff::DiffArgs;
pub use explain::ExplainArgs;
pub use export::ExportArgs;
pub use likelihood::LikelihoodArgs;
pub use limits::{Limits, Memory};
pub use list::ListArgs;
pub use merge::MergeArgs;
pub use mutate::MutateArgs;
pub use new::{NewArgs, NewScenarioArgs, NewSystemArgs, NewWhat};
pub use replay::{BreakAt, ReplayArgs};
pub use shrink::ShrinkArgs;
pub use sweep::{Pages, SweepArgs};

/// Deterministic simulation testing: one seed is one execution.
#[derive(Debug, Parser)]
// clap's own wrapping is off, because it would break the example commands.
#[command(name = "dst", bin_name = "cargo dst", version, term_width = 0, after_help = EXAMPLES)]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List systems, scenarios and faults
    List(ListArgs),
    /// Run scenarios with many seeds, and report the bugs found
    Sweep(SweepArgs),
    /// Repeat the run of one seed, and explain it
    Replay(ReplayArgs),
    /// Find the smallest scenario that still fails as a seed does
    Shrink(ShrinkArgs),
    /// Show the first difference between two runs
    Diff(DiffArgs),
    /// Show from which moment on a failure was inevitable
    Likelihood(LikelihoodArgs),
    /// Show what happened in a run, as a page for a browser or as a story
    Explain(ExplainArgs),
    /// Write a run in the formats of other tools: Wireshark, Perfetto, Jepsen
    Export(ExportArgs),
    /// Measure how soon the planted bugs are found
    Bugs(BugsArgs),
    /// Weaken the world, and see whether a scenario notices
    Mutate(MutateArgs),
    /// Run a scenario with two systems, and show what their clients saw
    Compare(CompareArgs),
    /// Validate scenarios without running them
    Check(CheckArgs),
    /// Judge a history that another program has recorded
    CheckHistory(CheckHistoryArgs),
    /// Write a scenario or a system to start from
    New(NewArgs),
    /// Merge the shards of a sweep
    Merge(MergeArgs),
    /// Keep runs for regression tests, and run them again
    #[command(subcommand)]
    Corpus(corpus::Command),
    /// Print the scenario format as a JSON schema, for editors
    #[command(after_help = SCHEMA_EXAMPLES)]
    Schema,
    /// Print a shell script that completes commands, flags and their values
    Completions(CompletionsArgs),
    /// Make runs on behalf of a sweep (internal)
    #[command(hide = true)]
    Worker,
}

/// The command by which this program starts its workers.
pub const WORKER: &str = "worker";

/// The most seeds of one search for a bug or a mutation.
pub const MAX_SEEDS: u64 = 1_000_000;

const EXAMPLES: &str = "\
Examples:
  cargo dst list                                 list systems, scenarios and faults
  cargo dst sweep                                run all scenarios for a minute
  cargo dst replay scenarios/kv/crash.toml 17    explain the run of seed 17
  cargo dst new scenario kv slow-leader          write a scenario to start from
  cargo dst check                                validate all scenarios
  cargo dst corpus run                           repeat the kept runs, search for known bugs

Exit codes:
  0  no bug found
  1  a bug was found
  2  bad input or usage
  3  the harness itself failed: nondeterminism, I/O

In CI, every exit code but 0 fails the step. These two lines are enough:
  cargo dst check --deny-warnings
  cargo dst sweep --seeds 200 --verify --junit dst.xml
A script can tell a bug from bad input by the exit code: `case $? in 1) ...`.";

const SCHEMA_EXAMPLES: &str = "\
Examples:
  cargo dst schema > scenarios/schema.json

An editor with the language server Taplo, such as VS Code with Even Better TOML, then completes and checks scenarios that \
begin with `#:schema ../schema.json`. scenarios/README.md says how to have it for all files at once. The schema knows the \
parameters of the systems, so make it again when they change.";

/// The run that a command is about.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// A scenario file, a frozen run, an entry of the seed corpus, or a folder that `sweep --out` wrote
    #[arg(value_name = "SCENARIO")]
    pub scenario: PathBuf,
    /// The seed; only an ordinary scenario takes one
    #[arg(value_name = "SEED")]
    pub seed: Option<u64>,
    /// Switch on a known bug
    #[arg(long, value_name = "NAME")]
    pub planted: Vec<String>,
    /// Count failures with this signature, and go on: as `known` in `[expect]`
    #[arg(long, value_name = "SIGNATURE")]
    pub known: Vec<String>,
}

fn duration(text: &str) -> Result<Duration, String> {
    text.parse::<Time>().map(Time::duration)
}

fn stream() -> impl TypedValueParser<Value = Stream> {
    let streams = PossibleValuesParser::new(Stream::ALL.map(Stream::name));
    streams.map(|name| name.parse().expect("one of the possible values"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_flags_go_together() {
        Cli::command().debug_assert();
    }
}
