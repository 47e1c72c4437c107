//! `dst test`: the existing tests of a Cargo workspace or a Go module, or any test command, each under many seeds.
//!
//! `choice` decides on the framework, `cargo` and `go` turn their flags into a `Plan`, and `plan` carries that out.
//! Before all that, `go_spelling` rewrites or refuses the flags that are written as for `go test`.

mod cargo;
mod choice;
mod cluster;
mod go;
mod go_spelling;
mod kept;
mod plan;
mod progress;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Command};
use seedbed::existing_tests::variables::provide_variables;
use seedbed_tools::seam::{
    BadInput, BundleFlags, Console, CoverageFlag, Exit, Files, Parallel, Registry, Request, SeedSet, Shard, Workers,
    error, flags, output, reports,
};

use crate::test::report::{Counts, JsonStyle, LibtestStyle};
use crate::test::sweep::command::TestCommand;
use crate::test::sweep::suite::Settings;
use cargo::CargoFlags;
use choice::{Given, Kind};
use cluster::ClusterTest;
use go::GoFlags;
use plan::{DEFAULT_TIME_LIMIT, Executed, Execution, MAX_TIME_LIMIT, Plan, Stop};

/// The flags of `dst test`.
#[derive(Debug, Args)]
// As in Go, the last use of a flag counts.
#[command(after_help = EXAMPLES, args_override_self = true)]
pub(crate) struct TestArgs {
    /// For Rust, run only the tests whose names contain one of these filters; for Go, the packages to test, such as
    /// `./...`
    #[arg(value_name = "FILTER|PACKAGE")]
    selectors: Vec<String>,
    /// A command to run as the test. In a Cargo workspace, the command must be a path; other words are filters or
    /// libtest options: --exact, --skip FILTER, --ignored, --include-ignored, --list, --nocapture
    #[arg(last = true, value_name = "COMMAND|LIBTEST")]
    trailing: Vec<String>,
    /// The seeds to run for each test: A to B-1, 0 to N-1, or a list such as 3,17,40..50 [default: 100, or fewer if
    /// the runs are expensive or have nothing to vary]
    #[arg(long, value_name = "A..B|N|LIST")]
    seeds: Option<SeedSet>,
    /// Run more seeds for this much real time in total; each test gets at least one seed
    #[arg(long = "for", value_name = "DURATION", value_parser = flags::duration)]
    lasts: Option<Duration>,
    /// Label the run, for example with the date; the label determines the first seed
    #[arg(long, value_name = "LABEL", value_parser = NonEmptyStringValueParser::new())]
    label: Option<String>,
    /// Fail a test that takes longer than this in virtual time. The maximum is a day, which 0 also selects [default:
    /// 1h, or 10m for Go]
    #[arg(long, value_name = "DURATION", value_parser = virtual_timeout)]
    virtual_timeout: Option<Duration>,
    /// Run each executable's tests in one process, to find tests that interfere with each other
    #[arg(long)]
    together: bool,
    /// Do not delay or split data sent over the loopback interface
    #[arg(long)]
    plain_loopback: bool,
    /// Set an environment variable, or pass it through from the host; the value is not saved. By default, tests get
    /// only PATH, HOME, RUST_LOG and the variables that Cargo or Go sets
    #[arg(long, value_name = "NAME[=VALUE]")]
    env: Vec<String>,
    /// Fail a test that leaks goroutines, or that fails only if a thread stalls; by default these are warnings
    #[arg(long)]
    strict: bool,
    /// Continue with the remaining targets after a target fails
    #[arg(long)]
    no_fail_fast: bool,
    /// Repeat every run in a second process, to detect nondeterminism [default: about one run in fifty]
    #[arg(long)]
    verify: bool,
    #[command(flatten)]
    coverage: CoverageFlag,
    /// Save the results in DIR, for `cargo dst merge` and trend reports
    #[arg(long, value_name = "DIR")]
    results: Option<PathBuf>,
    /// Run only the I-th of N shards: a share of --seeds if given, or else every N-th test
    #[arg(long, value_name = "slice:I/N")]
    shard: Option<Shard>,
    /// Print JSON, one object per line; the last is the summary
    #[arg(long)]
    json: bool,
    /// Write a JUnit report to FILE
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Write the summary to FILE as Markdown
    #[arg(long, value_name = "FILE")]
    markdown: Option<PathBuf>,
    /// Run one test of an executable that is built already (internal)
    #[arg(long, hide = true, value_parser = ClusterTest::parse)]
    cluster_test: Option<ClusterTest>,

    #[command(flatten)]
    runs: Parallel,
    #[command(flatten)]
    bundles: BundleFlags,
    #[command(flatten)]
    cargo: CargoFlags,
    #[command(flatten)]
    go: GoFlags,
}

const EXAMPLES: &str = "\
This command builds the tests in the current Cargo workspace or Go module, and runs each one in the simulator with \
many seeds. Each seed schedules threads differently, and each failure comes with a replay command. The tests need no \
changes. Cluster tests, which use the seedbed-test crate to start nodes and inject faults, run in the same way.

Examples:
  cargo dst test                                 run this package's tests with many seeds
  cargo dst test --seeds 5000 --workspace --lib  run all Rust unit tests with more seeds
  cargo dst test sleeps -- --nocapture           run matching Rust tests, and show their output
  cargo dst test ./... -run Sleeps -v            run matching Go tests
  cargo dst test -- ./run-tests.sh               run any command; it passes if it exits with 0

No test runs outside the simulator. If every seed fails after a request for a feature that is not simulated, the \
verdict is unknown (exit code 4), and the report has the command that runs the test on the host. Doctests and targets \
with `harness = false` are not run. The file `dst-test.toml` can list known failures. See \"Running your existing \
tests\" in the Seedbed book.";

/// Lets the arguments of `dst test` have the spelling of Go, in which a long flag has one dash.
///
/// # Errors
///
/// If one is a flag of `go test` that is not supported.
pub(super) fn respell(args: &mut [OsString]) -> Result<()> {
    let command = TestArgs::augment_args(Command::new("test"));
    go_spelling::respell(args, |name| command.get_arguments().any(|flag| flag.get_long() == Some(name)))
}

/// Parses the limit on virtual time. To Go, 0 means no limit, and scripts also write a huge one for that.
fn virtual_timeout(text: &str) -> Result<Duration, String> {
    flags::duration(text).map(|limit| if limit.is_zero() { MAX_TIME_LIMIT } else { limit.min(MAX_TIME_LIMIT) })
}

impl TestArgs {
    /// Chooses the framework for a directory, and interprets the flags for it.
    fn plan(&self, directory: &Path) -> Result<Plan> {
        let given = Given {
            cargo_flag: self.cargo.first(),
            go_flag: self.go.first(),
            selector: self.selectors.first().map(String::as_str),
            trailing: self.trailing.first().map(String::as_str),
        };
        let mut plan = match choice::choose(given, directory)? {
            Kind::Cargo => self.cargo.plan(&self.selectors, &self.trailing, self.virtual_timeout)?,
            Kind::Go => {
                self.go.check(self.together, self.no_fail_fast)?;
                self.go.plan(&self.selectors, self.virtual_timeout)
            }
            Kind::Command => self.plan_command()?,
        };
        if self.no_fail_fast {
            plan.stop = Stop::Never;
        }
        Ok(plan)
    }

    /// The flags that choose the runs of all shards together.
    fn request(&self) -> Result<Request> {
        Ok(Request {
            seeds: flags::seeds_of_label(self.seeds.clone(), self.label.as_deref())?,
            label: self.label.clone(),
            budget: self.lasts,
            shards: self.shard.unwrap_or(Shard::WHOLE).of,
            verify: self.verify,
            measures_code: self.coverage.is_given(),
            is_of_tests: true,
            limits: self.runs.limits.get(),
            ..Request::default()
        })
    }

    /// The part of `--seeds` that this shard runs. Its positions are consecutive, since adjacent seeds may share their
    /// start.
    fn seeds_of_shard(&self) -> Result<Option<SeedSet>> {
        let Some(seeds) = self.request()?.seeds else { return Ok(None) };
        let Some(shard) = self.shard else { return Ok(Some(seeds)) };
        let count = seeds.len();
        if count < shard.of {
            return Err(BadInput::error(
                format!("expected at least {} seeds, one for each shard, found {count}", shard.of),
                "raise --seeds",
            ));
        }

        // Shards are numbered from 1, so shard 2 of 4 gets 25..50 of the seeds 0..100. The product may exceed 64 bits.
        let bound = |index: u64| (u128::from(count) * u128::from(index) / u128::from(shard.of)) as u64;
        Ok(Some(seeds.slice(bound(shard.index - 1)..bound(shard.index))))
    }

    /// The plan for `dst test -- COMMAND`.
    fn plan_command(&self) -> Result<Plan> {
        if self.together {
            return Err(BadInput::error(
                "`--together` has no effect on a command, which is a single test",
                "remove this option",
            ));
        }
        Ok(Plan {
            framework: Box::new(TestCommand { words: self.trailing.clone() }),
            style: Box::new(LibtestStyle),
            time_limit: self.virtual_timeout.unwrap_or(DEFAULT_TIME_LIMIT),
            only_lists: false,
            // Nothing else shows that the command has tested what the user meant.
            shows_output: true,
            stop: Stop::Never,
            omits_doctests: false,
            help_if_none: "see \"Supported software\" in the Seedbed book".to_owned(),
        })
    }

    fn settings(&self, time_limit: Duration) -> Result<Settings> {
        Ok(Settings {
            secret_env: self.env.iter().map(|argument| parse_variable(argument)).collect::<Result<_>>()?,
            varies_loopback: !self.plain_loopback,
            is_strict: self.strict,
            ..Settings::new(time_limit)?
        })
    }
}

/// The name and the value for an argument of `--env`, which is `NAME=VALUE` or the name of a variable of this process.
fn parse_variable(argument: &str) -> Result<(String, String)> {
    if let Some((name, value)) = argument.split_once('=') {
        return Ok((name.to_owned(), value.to_owned()));
    }
    let Ok(value) = std::env::var(argument) else {
        let title = format!("the environment variable `{argument}` is not set");
        return Err(BadInput::error(title, "use --env NAME=VALUE"));
    };
    Ok((argument.to_owned(), value))
}

/// Runs the command.
pub(crate) fn run(args: &TestArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let mut plan = match &args.cluster_test {
        Some(test) => {
            cluster::end_with_test();
            test.plan(args.virtual_timeout)?
        }
        None => args.plan(&std::env::current_dir()?)?,
    };
    if args.json {
        plan.style = Box::new(JsonStyle);
    }
    let plan = &plan;
    // The plan of a cluster test has changed the working directory.
    let settings = &args.settings(plan.time_limit)?;
    provide_variables(settings.secret_env.clone());
    let execution = Execution {
        plan,
        settings,
        registry,
        console,
        batch: &args.runs.batch(workers, console).interruptible()?,
        request: &Request { seeds: args.seeds_of_shard()?, ..args.request()? },
        // With --seeds, the shards divide the seeds, and each of them runs all tests.
        shard: if args.seeds.is_some() { None } else { args.shard },
        is_together: args.together,
        bundles: args.bundles.create()?,
    };
    if plan.only_lists {
        return execution.list().map(|()| Exit::Passed);
    }
    match (run_and_report(args, &execution)?, &args.cluster_test) {
        (Exit::Passed, Some(test)) => execution.run_kept(&test.name),
        (exit, _) => Ok(exit),
    }
}

fn run_and_report(args: &TestArgs, execution: &Execution<'_>) -> Result<Exit> {
    let Execution { plan, console, batch, .. } = *execution;
    let lcov = args.coverage.lcov();
    let files = Files::begin(args.junit.as_deref(), args.markdown.as_deref(), lcov)?;
    let prepared = args.results.as_deref().map_or(Ok(()), output::prepare_directory);
    let executed = prepared.and_then(|()| execution.run(args.request()?, args.results.clone(), args.shard));
    let Executed { whole, suites, error } = executed.inspect_err(|error| reports::write_error(&files, error))?;

    let mut summary = whole.summary(error.is_some(), flags::minimums(args.strict), batch);
    let tests = suites.iter().flat_map(|results| &results.tests);
    for bug in tests.clone().flat_map(|test| &test.bugs) {
        // Only the result of the test knows the bundle.
        if let Some(same) = summary.failures.iter_mut().find(|it| it.test == bug.test && it.identity == bug.identity) {
            same.clone_from(bug);
        }
    }

    if let Some(error) = error {
        summary.unfinished.push(error::describe(&error, None).0);
        files.write(&summary)?;
        return Err(error);
    }
    Ok(reports::finish(summary, &files, lcov, console, |summary| {
        console.print_unwrapped(&plan.style.conclusion(&Counts::of(tests), summary, console.width()))
    }))
}
