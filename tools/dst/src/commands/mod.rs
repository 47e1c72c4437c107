//! The command line. Each command is one module, with its flags and its help.
//!
//! The commands share `flags` and `reports`; `origin`, which finds the run that the arguments name; and the
//! terminal: `console`, `wrap`, `progress`, `error`. Through `kind` and `import`, the kinds of test for programs add
//! their own commands and importers.

mod check;
mod check_history;
mod compare;
mod completions;
pub(crate) mod console;
pub mod error;
mod explain;
mod export;
pub mod flags;
mod help;
pub(crate) mod import;
pub(crate) mod kind;
mod list;
mod man;
mod new;
mod optimize;
mod origin;
pub(crate) mod progress;
mod replay;
pub mod reports;
mod retest;
mod schema;
mod shrink;
pub mod sweep;
mod wrap;

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind};

use anyhow::{Result, anyhow};
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use seedbed::DynSystem;

use crate::base::command_line::{self, DST};
use crate::base::exit::Exit;
use crate::catalog::inputs::{changes, pinned};
use crate::catalog::registry::Registry;
use crate::catalog::saved::store;
use crate::catalog::{delegate, inputs, omitted, programs};
use crate::exec::worker::{Workers, process, serve};
use console::Console;

/// Test distributed systems in a deterministic simulator, and replay any failure from its seed
#[derive(Debug, Parser)]
// clap's own wrapping is off, because it would break the example commands.
#[command(name = "dst", bin_name = "cargo dst", version, term_width = 0, after_help = EXAMPLES)]
struct Cli {
    /// The command.
    #[command(subcommand)]
    command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
enum Command {
    /// List the available systems, scenarios and faults
    List(list::ListArgs),
    /// Run scenarios with many seeds, and report the bugs found
    Sweep(Box<sweep::SweepArgs>),
    /// Run Rust or Go tests, including cluster tests, in the simulator with many seeds
    Test,
    /// Test a node written for Jepsen's Maelstrom, using Maelstrom's options
    Maelstrom,
    /// Reproduce a run from its seed, and print the faults or the trace
    Replay(replay::ReplayArgs),
    /// Reduce a failing run to a minimal scenario
    Shrink(shrink::ShrinkArgs),
    /// Show what happened in a run, or how it differs from another run
    Explain(explain::ExplainArgs),
    /// Search the current code for a saved failure, to tell whether it is fixed
    Retest(retest::RetestArgs),
    /// Export a run for Wireshark, Perfetto or Jepsen's checkers
    Export(export::ExportArgs),
    /// Compare the availability and consistency of two systems during a partition
    Compare(compare::CompareArgs),
    /// Validate scenario files without running them
    Check(check::CheckArgs),
    /// Check a Jepsen history for linearizability or isolation
    CheckHistory(check_history::CheckHistoryArgs),
    /// Create a scenario (from a preset or a Compose file), a system or CI workflows
    New(new::NewArgs),
    /// Merge the shards of a sweep, or report trends across commits
    Merge(sweep::merge::MergeArgs),
    /// Make a faster build for long sweeps, with profile-guided optimization
    Optimize(optimize::OptimizeArgs),
    /// Resume an unfinished shard of a sweep
    #[command(hide = true)]
    Resume(sweep::resume::ResumeArgs),
    /// Print the scenario format as a JSON schema, for editors
    #[command(hide = true, after_help = schema::EXAMPLES)]
    Schema,
    /// Print a completion script for a shell
    #[command(hide = true)]
    Completions(completions::CompletionsArgs),
    /// Write the manual pages to a directory
    #[command(hide = true)]
    Man(man::ManArgs),
    /// Execute runs on behalf of a sweep (internal)
    #[command(hide = true, name = process::COMMAND)]
    Worker,
}

/// The commands whose flags and code come with a [kind of test](kind).
const OF_KINDS: [&str; 2] = ["test", "maelstrom"];

/// The commands, as the help groups them.
pub const GROUPS: [(&str, &[&str]); 3] = [
    ("Find bugs", &["sweep", "test", "merge", "optimize", "compare", "maelstrom", "check-history"]),
    ("Understand and fix a failure", &["replay", "shrink", "explain", "export", "retest"]),
    ("Write scenarios and systems", &["list", "new", "check"]),
];

/// All commands with their flags.
pub fn definition() -> clap::Command {
    Cli::command().mut_subcommands(|command| match (kind::command(command.get_name()), command.get_about().cloned()) {
        (Some(own), Some(about)) => (own.define)(command).about(about).long_about(None),
        _ => command,
    })
}

/// Lets a kind of test see the arguments of its command first. A build without the kind hands the command over, even
/// if only its help is wanted.
fn prepare_for_kind(args: &mut [OsString]) -> Result<()> {
    let (name, flags) = match args {
        [_, help, name] if help == "help" => (name, &mut [][..]),
        [_, name, flags @ ..] => (name, flags),
        _ => return Ok(()),
    };
    let Some(name) = OF_KINDS.into_iter().find(|known| name == known) else { return Ok(()) };
    programs::require(&format!("`dst {name}`"))?;
    kind::command(name).map_or(Ok(()), |own| (own.respell)(flags))
}

/// Parses the arguments. clap has no groups of commands, so the help gets them from a template.
fn parse(args: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let cli = definition().bin_name(DST.as_str());
    let header = cli.get_styles().get_header();
    let literal = cli.get_styles().get_literal();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        template += &format!("\n{header}{title}:{header:#}\n");
        for command in names.iter().filter_map(|name| cli.find_subcommand(name)) {
            let name = command.get_name();
            let about = command.get_about().expect("a command has help");
            template += &format!("  {literal}{name:<13}{literal:#}  {about}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    cli.help_template(template).try_get_matches_from(args)
}

const EXAMPLES: &str = "\
A scenario is a TOML file that describes a system, its workloads and the faults to inject. A run executes a scenario \
with one seed, which determines every random choice. A sweep executes many runs and reports the failures. A cluster \
test is a Rust test that uses the seedbed-test crate to start nodes and inject faults.

The commands `schema`, `completions` and `man` generate a JSON schema, shell completions and manual pages.

Examples:
  cargo dst new scenario etcd cluster      create a scenario that tests an installed etcd
  cargo dst new scenario compose.yaml app  import a Compose application and its test suite
  cargo dst sweep                          run all scenarios in ./scenarios for one minute
  cargo dst replay SCENARIO SEED           reproduce a run that the sweep reported
  cargo dst explain SCENARIO SEED          write an HTML page that shows what happened in that run
  cargo dst test                           run a Rust package's tests and cluster tests with many seeds
  cargo dst test ./...                     run a Go module's tests with many seeds

Exit codes:
  0  no bug was found
  1  a bug was found, or the system did not behave as the scenario expects
  2  the input or the command line is invalid
  3  the harness failed: nondeterminism, an I/O error, or an incomplete sweep
  4  inconclusive: no bug was found, but a limit was reached or too little was tested

Add --help to any command for options and more examples. For tutorials, guides and the scenario format, see the \
Seedbed book, in the repository's tools/book directory.";

/// Runs the command of this process, on its terminal.
pub(crate) fn main(systems: &[Box<dyn DynSystem>]) -> Exit {
    if programs::plugin().is_some()
        && let Err(error) = crate::base::supervisor::intercept()
    {
        return error::print(&error, &Console::of_worker());
    }
    // The alias `cargo dst` exists to add native systems. So a program without any is an installed `dst`.
    if systems.is_empty() {
        command_line::disable_alias();
    }
    let is_worker = std::env::args_os().nth(1).is_some_and(|command| command == process::COMMAND);
    let console = if is_worker { Ok(Console::of_worker()) } else { open_terminal() };
    match &console {
        Ok(console) => run(std::env::args_os().collect(), systems, console, Workers::Processes),
        Err(error) => error::print(error, &Console::of_worker()),
    }
}

fn open_terminal() -> Result<Console> {
    let console = Console::terminal()?;
    store::enable()?;
    delegate::allow(console.raw_stdout()?);
    Ok(console)
}

/// Parses the arguments, runs the command, and prints its error.
pub(crate) fn run(
    mut args: Vec<OsString>,
    systems: &[Box<dyn DynSystem>],
    console: &Console,
    workers: Workers,
) -> Exit {
    if let Err(error) = prepare_for_kind(&mut args) {
        return error::print(&error, console);
    }

    let _turn = inputs::turn::Turn::take();
    let done = match parse(&args) {
        // clap reports help and version as errors and knows their output stream.
        Err(error) if error.use_stderr() => Err(error.into()),
        Err(help) => help::print(&help, console).map(|()| Exit::Passed),
        // `describe` or `build` of a system may panic. The panic's message is printed by then.
        Ok(matches) => catch_unwind(AssertUnwindSafe(|| dispatch(&matches, systems, console, workers)))
            .unwrap_or_else(|_| Err(anyhow!("a panic occurred outside of any run; see its message above"))),
    };
    report_changes(console);
    pinned::release();
    inputs::forget();
    done.unwrap_or_else(|error| error::print(&error, console))
}

/// Tells the user that the results are not those of the files as they are now.
fn report_changes(console: &Console) {
    let changes = pinned::changes();
    if !changes.is_empty() {
        console.say("files have changed meanwhile; all runs used them as they were first found:\n");
        console.say(changes::list(&changes));
    }
}

fn dispatch(matches: &ArgMatches, systems: &[Box<dyn DynSystem>], console: &Console, workers: Workers) -> Result<Exit> {
    let Cli { command } = Cli::from_arg_matches(matches)?;
    let registry = Registry::new(systems);
    if matches!(command, Command::Check(_) | Command::Sweep(_)) {
        schema::refresh(&registry, console);
    }
    match command {
        Command::List(args) => list::run(&args, &registry, console),
        Command::Sweep(args) => sweep::run(&args, &registry, console, workers),
        Command::Test | Command::Maelstrom => {
            let (name, flags) = matches.subcommand().expect("clap requires a command");
            let own = kind::command(name).expect("a build without the kind has handed the command over");
            (own.run)(flags, kind::Context { registry: &registry, console, workers })
        }
        Command::Replay(args) => replay::run(&args, &registry, console, workers),
        Command::Explain(args) => explain::run(&args, &registry, console, workers),
        Command::Export(args) => export::run(&args, &registry, console, workers),
        Command::Shrink(args) => shrink::run(&args, &registry, console, workers),
        Command::Retest(args) => retest::run(&args, &registry, console, workers),
        Command::Compare(args) => compare::run(&args, &registry, console),
        Command::Check(args) => check::run(&args, &registry, console),
        Command::CheckHistory(args) => check_history::run(&args, console),
        Command::New(args) => new::run(&args, &registry, console, workers),
        Command::Merge(args) => sweep::merge::run(&args, &registry, console, workers),
        Command::Optimize(args) => optimize::run(&args, &registry, console),
        Command::Resume(args) => sweep::resume::run(&args, &registry, console, workers),
        Command::Schema => schema::run(&registry, console),
        Command::Completions(args) => {
            programs::prefer("the completion script")?;
            omitted::prefer_all("the completion script")?;
            completions::run(&args, &definition(), &registry, console)
        }
        Command::Man(args) => {
            programs::prefer("the manual")?;
            man::run(&args, definition())
        }
        Command::Worker => serve::run(&registry),
    }
}
