//! The flags of `go test` that `dst test` accepts.

use std::time::Duration;

use anyhow::Result;
use clap::{Arg, Args};
use seedbed_tools::seam::{BadInput, DST};

use super::plan::{MAX_TIME_LIMIT, Plan, Stop};
use crate::test::report::GoStyle;
use crate::test::sweep::go::Go;
use crate::test::sweep::go_pattern::Pattern;

/// The default of `go test -timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(600);

/// The virtual time that an executable gets beyond its timeout, for `TestMain` and to print its goroutines.
const GRACE: Duration = Duration::from_secs(60);

/// The flags that were given for `go test`.
#[derive(Debug, Args)]
#[command(
    next_help_heading = "Options from `go test` (one dash also works; -count is --seeds, -timeout is --virtual-timeout)"
)]
#[group(id = "go")]
pub(super) struct GoFlags {
    /// Run only the tests, examples and subtests that match REGEXP
    #[arg(long, value_name = "REGEXP")]
    run: Option<Pattern>,
    /// Skip the tests that match REGEXP
    #[arg(long, value_name = "REGEXP")]
    skip: Option<Pattern>,
    /// List the tests that match REGEXP without running them
    #[arg(long, value_name = "REGEXP", conflicts_with = "run")]
    list: Option<Pattern>,
    /// Print a line for each test, and the first seed's output
    #[arg(short = 'v', switch())]
    verbose: Option<bool>,
    /// Tell long-running tests to finish sooner or skip themselves
    #[arg(long, switch())]
    short: Option<bool>,
    /// Do not start new tests after the first failure
    #[arg(long, switch())]
    failfast: Option<bool>,
    /// With --together, run the tests in random order; `on` derives the order from the seed
    #[arg(long, value_name = "on|off|N", value_parser = order, allow_negative_numbers = true)]
    shuffle: Option<String>,
    /// The maximum number of tests that run in parallel
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    parallel: Option<u16>,
    /// Build with the race detector, so that a data race fails its test
    #[arg(long, switch())]
    race: Option<bool>,
    /// Build with these tags
    #[arg(long, value_name = "TAGS")]
    tags: Option<String>,
    /// The `go vet` checks that must pass, or `off`
    #[arg(long, value_name = "CHECKS")]
    vet: Option<String>,
    /// Pass all remaining arguments to the test executable
    #[arg(long, value_name = "ARG", num_args = 1.., allow_hyphen_values = true)]
    args: Vec<String>,
}

impl GoFlags {
    /// One of the flags, if any was given.
    pub(super) fn first(&self) -> Option<&'static str> {
        let GoFlags { run, skip, list, verbose, short, failfast, shuffle, parallel, race, tags, vet, args } = self;
        let given = [
            ("-run", run.is_some()),
            ("-skip", skip.is_some()),
            ("-list", list.is_some()),
            ("-v", verbose.is_some()),
            ("-short", short.is_some()),
            ("-failfast", failfast.is_some()),
            ("-shuffle", shuffle.is_some()),
            ("-parallel", parallel.is_some()),
            ("-race", race.is_some()),
            ("-tags", tags.is_some()),
            ("-vet", vet.is_some()),
            ("-args", !args.is_empty()),
        ];
        given.into_iter().find(|(_, is_given)| *is_given).map(|(name, _)| name)
    }

    /// The value of `-shuffle`, unless the tests keep their order.
    fn shuffled(&self) -> Option<String> {
        self.shuffle.clone().filter(|order| order != "off")
    }

    /// Checks the flags against `--together` and `--no-fail-fast`.
    ///
    /// # Errors
    ///
    /// If one of them would have no effect.
    pub(super) fn check(&self, is_together: bool, no_fail_fast: bool) -> Result<()> {
        if self.shuffled().is_some() && !is_together {
            let title = "`-shuffle` has no effect, because each test runs in a process of its own";
            return Err(BadInput::error(title, "remove it, or add --together"));
        }
        if self.failfast == Some(true) && no_fail_fast {
            return Err(BadInput::error("`-failfast` contradicts `--no-fail-fast`", "remove one of them"));
        }
        Ok(())
    }

    /// What to do with these flags and packages.
    pub(super) fn plan(&self, packages: &[String], timeout: Option<Duration>) -> Plan {
        let word = |name: &str, value: Option<String>| value.map(|value| format!("-{name}={value}"));
        // `-race=false` is passed on too, since it overrides `GOFLAGS`.
        let race = self.race.map(|is_on| if is_on { "-race" } else { "-race=false" }.to_owned());
        let flags = [race, word("tags", self.tags.clone()), word("vet", self.vet.clone())];
        let test_args = [
            (self.short == Some(true)).then(|| "-test.short".to_owned()),
            word("test.shuffle", self.shuffled()),
            word("test.parallel", self.parallel.map(|most| most.to_string())),
        ];
        let timeout = timeout.unwrap_or(DEFAULT_TIMEOUT).min(MAX_TIME_LIMIT - GRACE);
        let is_verbose = self.verbose == Some(true);
        Plan {
            framework: Box::new(Go {
                packages: packages.to_vec(),
                flags: flags.into_iter().flatten().collect(),
                test_args: test_args.into_iter().flatten().chain(self.args.iter().cloned()).collect(),
                run: self.run.clone().or(self.list.clone()),
                skip: self.skip.clone(),
                timeout,
            }),
            style: Box::new(GoStyle { is_verbose }),
            time_limit: timeout + GRACE,
            only_lists: self.list.is_some(),
            shows_output: is_verbose,
            stop: if self.failfast == Some(true) { Stop::AfterTest } else { Stop::Never },
            omits_doctests: false,
            help_if_none: format!(
                "`{DST} test -list . ./...` lists the tests, and `-v` shows why they skip themselves"
            ),
        }
    }
}

/// The settings of a switch of Go, which may have a value after `=`.
trait Switch {
    fn switch(self) -> Self;
}

impl Switch for Arg {
    fn switch(self) -> Arg {
        let flag = self.value_name("BOOL").value_parser(boolean);
        flag.num_args(0..=1).require_equals(true).default_missing_value("true")
    }
}

/// Parses the value of a switch, as `strconv.ParseBool` does.
fn boolean(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err("expected `true` or `false`".to_owned()),
    }
}

/// Checks the value of `-shuffle`. A test executable would fail with any other.
fn order(text: &str) -> Result<String, String> {
    if text == "on" || text == "off" || text.parse::<i64>().is_ok() {
        return Ok(text.to_owned());
    }
    Err("expected `on`, `off` or an integer".to_owned())
}
