//! `dst test`: the ordinary tests of a Cargo workspace, each under many seeds.

mod cargo;

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::{Args, Parser};
use owo_colors::OwoColorize;

use crate::base::exit::{BadInput, Exit};
use crate::base::files::Destination;
use crate::base::text::count;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::commands::error::Usage;
use crate::commands::flags::{self, Parallel};
use crate::exec::worker::Workers;
use crate::report::test::{self as report, Counts, Results};
use crate::sweep::test::suite::{ListedTest, Settings, Suite};
use crate::sweep::test::trial::{TestStatus, Trial, Tried};
use cargo::CargoFlags;

/// The flags of `dst test`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct TestArgs {
    /// Run only the tests whose names contain one of these
    #[arg(value_name = "FILTER")]
    filters: Vec<String>,
    /// More filters, and --exact, --skip FILTER, --ignored, --include-ignored, --list, --nocapture
    #[arg(last = true, value_name = "LIBTEST")]
    libtest: Vec<String>,
    /// The seeds of each test: A to B-1, or 0 to N-1 [default: 100, or as many as take 10s]
    #[arg(long, value_name = "A..B|N", value_parser = flags::seeds)]
    seeds: Option<Range<u64>>,
    /// Fail a test that takes longer than this in virtual time
    #[arg(long, value_name = "DURATION", value_parser = flags::duration, default_value = "1h")]
    virtual_timeout: Duration,
    /// Neither delay nor split what a test sends on loopback
    #[arg(long)]
    plain_loopback: bool,
    /// Set a variable, or pass it on, without saving its value; otherwise tests get only those of Cargo, and
    /// PATH, HOME and USER
    #[arg(long, value_name = "NAME[=VALUE]")]
    env: Vec<String>,
    /// Go on after a target with a failure
    #[arg(long)]
    no_fail_fast: bool,
    /// Write a JUnit report
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    #[command(flatten)]
    parallel: Parallel,
    #[command(flatten)]
    cargo: CargoFlags,
}

const EXAMPLES: &str = "\
Examples:
  cargo dst test                                 run the tests of this package with many seeds
  cargo dst test --seeds 5000 --workspace --lib  run all unit tests with more
  cargo dst test sleeps -- --nocapture           run some tests, and show what their first seed prints

A test that needs what is not simulated is skipped. If it fails with all seeds after a call was declined, it is run once \
on the real machine, to tell that from a bug. Doctests and targets with `harness = false` are left out.";

/// The arguments after `--`.
#[derive(Debug, Parser)]
#[command(name = "cargo dst test --", no_binary_name = true)]
struct Libtest {
    filters: Vec<String>,
    /// Match whole names
    #[arg(long)]
    exact: bool,
    /// Leave out the tests whose names contain this
    #[arg(long, value_name = "FILTER")]
    skip: Vec<String>,
    /// Run only the tests with #[ignore]
    #[arg(long, conflicts_with = "include_ignored")]
    ignored: bool,
    /// Run the tests with #[ignore] too
    #[arg(long)]
    include_ignored: bool,
    /// List the tests, and run none
    #[arg(long)]
    list: bool,
    /// Show what a test that passes prints with its first seed
    #[arg(long, aliases = ["no-capture", "show-output"])]
    nocapture: bool,
}

impl Libtest {
    fn selects(&self, test: &ListedTest) -> bool {
        let ListedTest { name, is_ignored } = test;
        let matches = |filter: &String| if self.exact { name == filter } else { name.contains(filter) };
        (self.filters.is_empty() || self.filters.iter().any(matches))
            && !self.skip.iter().any(matches)
            && (*is_ignored || !self.ignored)
    }
}

impl TestArgs {
    fn settings(&self) -> Result<Settings> {
        let inherited = |name: &str| Some((name.to_owned(), std::env::var(name).ok()?));
        let given = self.env.iter().map(|it| match it.split_once('=') {
            Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
            None => inherited(it).ok_or_else(|| BadInput::error(format!("`{it}` is not set"), "write NAME=VALUE")),
        });
        Ok(Settings {
            folder: std::env::current_dir()?,
            flags: self.cargo.words(),
            env: ["PATH", "HOME", "USER"].into_iter().filter_map(inherited).collect(),
            secret_env: given.collect::<Result<_>>()?,
            time_limit: self.virtual_timeout,
            varies_loopback: !self.plain_loopback,
        })
    }
}

/// Runs the command.
pub(crate) fn run(args: &TestArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let libtest = Libtest::try_parse_from(args.filters.iter().chain(&args.libtest)).map_err(Usage)?;
    let junit = args.junit.as_deref().map(Destination::check).transpose()?;
    let batch = args.parallel.batch(workers, console);
    let trial = Trial { registry, batch, seeds: args.seeds.clone(), wants_output: libtest.nocapture };
    let mut all = Vec::new();
    let exit = run_suites(args, &libtest, &trial, console, &mut all);
    if let Some(junit) = junit {
        junit.write(&report::junit(&all, exit.as_ref().err())?)?;
    }
    exit
}

fn run_suites(
    args: &TestArgs,
    libtest: &Libtest,
    trial: &Trial<'_>,
    console: &Console,
    all: &mut Vec<Results>,
) -> Result<Exit> {
    let settings = args.settings()?;
    let suites = settings.build()?;
    for suite in &suites {
        console.say(&format!("{:>12} {}\n", "Running".green().bold(), suite.target.name));
        let results = run_suite(suite, libtest, trial, console)?;
        let failed = Counts::of(&results.tests).failed;
        all.push(results);
        if failed > 0 && !args.no_fail_fast {
            let left = suites.len() - all.len();
            if left > 0 {
                console.say(&format!("note: {} did not run; --no-fail-fast goes on\n", count(left as u64, "target")));
            }
            break;
        }
    }
    if !args.cargo.names_targets() && suites.iter().any(|suite| suite.target.name.contains("/lib/")) {
        console.say("note: doctests are left out; `cargo test --doc` runs them\n");
    }
    let Counts { passed, failed, ignored, skipped, unknown } =
        Counts::of(all.iter().flat_map(|results| &results.tests));
    if failed + unknown > 0 {
        return Ok(Exit::BugFound);
    }
    if passed == 0 && !libtest.list {
        let title = format!("expected a test to run, found none: {ignored} ignored, {skipped} skipped");
        return Err(BadInput::error(title, "`cargo dst test -- --list` shows the tests"));
    }
    Ok(Exit::Passed)
}

fn run_suite(suite: &Suite<'_>, libtest: &Libtest, trial: &Trial<'_>, console: &Console) -> Result<Results> {
    let mut results = Results { target: suite.target.name.clone(), tests: Vec::new(), filtered_out: 0 };
    if !suite.target.has_harness {
        results.tests.push(Tried::new("main", TestStatus::Skipped("libtest, but has `harness = false`".to_owned())));
        console.say("note: this target is left out, since it has `harness = false`\n\n");
        return Ok(results);
    }
    let mut tests = suite.list()?;
    results.filtered_out = tests.extract_if(.., |test| !libtest.selects(test)).count();
    let number = count(tests.len() as u64, "test");
    if libtest.list {
        let lines: String = tests.iter().map(|test| format!("{}: test\n", test.name)).collect();
        return console.print_verbatim(&format!("{lines}\n{number}\n")).map(|()| results);
    }
    console.print_verbatim(&format!("\nrunning {number}\n"))?;
    for ListedTest { name, is_ignored } in tests {
        let is_run = !is_ignored || libtest.ignored || libtest.include_ignored;
        let tried = if is_run { trial.run(suite, &name)? } else { Tried::new(&name, TestStatus::Ignored) };
        console.print_verbatim(&report::line(&tried))?;
        results.tests.push(tried);
    }
    console.print_verbatim(&results.summary()).map(|()| results)
}
