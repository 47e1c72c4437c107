//! The flags of `go test` that `dst test` accepts.

use std::ffi::OsString;
use std::time::Duration;

use anyhow::Result;
use clap::Args;

use super::plan::{Plan, Stop};
use crate::base::exit::BadInput;
use crate::report::test::GoStyle;
use crate::sweep::test::go::Go;
use crate::sweep::test::go_pattern::Pattern;

/// The default of `go test -timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(600);

/// The virtual time that an executable gets beyond its timeout, for `TestMain` and to print its goroutines.
const GRACE: Duration = Duration::from_secs(60);

/// The flags of Go for which `dst test` has one of its own.
const RENAMED: [(&str, &str); 2] = [("count", "seeds"), ("timeout", "virtual-timeout")];

/// The beginnings of the flags that are refused, each with the reason and what to do.
const REFUSED: [(&[&str], &str); 4] = [
    (&["msan", "asan"], "of the sanitizers, only `-race` is supported; run the others with `go test`"),
    (&["bench", "cpuprofile", "memprofile"], "computation takes no virtual time; use `go test` for measurements"),
    (&["cover", "fuzz"], "each run discards the files that it writes; use `go test` for this"),
    (&["json"], "use `--json`, which has another format, or `--junit FILE`"),
];

/// The flags that were given for `go test`.
#[derive(Debug, Args)]
#[command(
    next_help_heading = "Options from `go test` (one dash also works; -count is --seeds, -timeout is --virtual-timeout)"
)]
#[group(id = "go")]
pub(super) struct GoFlags {
    /// Run only the tests, examples and subtests that match REGEXP
    #[arg(long, value_name = "REGEXP", overrides_with = "run")]
    run: Option<Pattern>,
    /// Skip the tests that match REGEXP
    #[arg(long, value_name = "REGEXP")]
    skip: Option<Pattern>,
    /// List the tests that match REGEXP without running them
    #[arg(long, value_name = "REGEXP", conflicts_with = "run")]
    list: Option<Pattern>,
    /// Print a line for each test, and the first seed's output
    #[arg(short = 'v')]
    verbose: bool,
    /// Tell long-running tests to finish sooner or skip themselves
    #[arg(long)]
    short: bool,
    /// Do not start new tests after the first failure
    #[arg(long, conflicts_with = "no_fail_fast")]
    failfast: bool,
    /// With --together, run the tests in random order; `on` derives the order from the seed
    #[arg(long, value_name = "on|N", requires = "together")]
    shuffle: Option<String>,
    /// The maximum number of tests that run in parallel
    #[arg(long, value_name = "N")]
    parallel: Option<u16>,
    /// Build with the race detector, so that a data race fails its test
    #[arg(long)]
    race: bool,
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
            ("-v", *verbose),
            ("-short", *short),
            ("-failfast", *failfast),
            ("-shuffle", shuffle.is_some()),
            ("-parallel", parallel.is_some()),
            ("-race", *race),
            ("-tags", tags.is_some()),
            ("-vet", vet.is_some()),
            ("-args", !args.is_empty()),
        ];
        given.into_iter().find(|(_, is_given)| *is_given).map(|(name, _)| name)
    }

    /// What to do with these flags and packages.
    pub(super) fn plan(&self, packages: &[String], timeout: Option<Duration>) -> Plan {
        let word = |name: &str, value: Option<String>| value.map(|value| format!("-{name}={value}"));
        let flags =
            [self.race.then(|| "-race".to_owned()), word("tags", self.tags.clone()), word("vet", self.vet.clone())];
        let test_args = [
            self.short.then(|| "-test.short".to_owned()),
            word("test.shuffle", self.shuffle.clone()),
            word("test.parallel", self.parallel.map(|most| most.to_string())),
        ];
        let timeout = timeout.unwrap_or(DEFAULT_TIMEOUT);
        Plan {
            framework: Box::new(Go {
                packages: packages.to_vec(),
                flags: flags.into_iter().flatten().collect(),
                test_args: test_args.into_iter().flatten().chain(self.args.iter().cloned()).collect(),
                run: self.run.clone().or(self.list.clone()),
                skip: self.skip.clone(),
                timeout,
            }),
            style: Box::new(GoStyle { is_verbose: self.verbose }),
            time_limit: timeout.saturating_add(GRACE),
            only_lists: self.list.is_some(),
            shows_output: self.verbose,
            stop: if self.failfast { Stop::AfterTest } else { Stop::Never },
            omits_doctests: false,
            help_if_none: "`cargo dst test -list . ./...` lists the tests, and `-v` shows why they skip themselves",
        }
    }
}

/// Rewrites flags in Go's spelling for clap: `-run` becomes `--run`, and `-count` becomes `--seeds`. `is_flag` returns
/// whether `dst test` has a long flag of a given name.
///
/// # Errors
///
/// If one is a flag of `go test` that cannot work in the simulator.
pub(super) fn respell(args: &mut [OsString], is_flag: impl Fn(&str) -> bool) -> Result<()> {
    for arg in args.iter_mut().take_while(|arg| *arg != "--") {
        let Some(word) = arg.to_str().and_then(|arg| arg.strip_prefix('-')) else { continue };
        let (name, value) = word.split_at(word.find('=').unwrap_or(word.len()));
        if let Some((_, help)) = REFUSED.iter().find(|(names, _)| names.iter().any(|it| name.starts_with(it))) {
            return Err(BadInput::error(format!("`dst test` does not support the flag `-{name}` of `go test`"), *help));
        }

        let name = RENAMED.iter().find(|(go, _)| *go == name).map_or(name, |(_, own)| own);
        // All words after `-args` belong to the test executable.
        let is_last = name.trim_start_matches('-') == "args";
        // Cargo's short flags may be joined, and followed by a value: `-rpNAME`.
        let is_cargo_shorts = name.trim_start_matches('r').starts_with(['p', 'F']) && !is_flag(name);
        let is_short = name.len() < 2 || is_cargo_shorts;
        if !name.starts_with('-') && !is_short {
            *arg = format!("--{name}{value}").into();
        }
        if is_last {
            break;
        }
    }
    Ok(())
}
