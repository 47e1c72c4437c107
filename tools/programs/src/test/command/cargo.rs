//! The flags of `cargo test` and of libtest that `dst test` accepts.
//!
//! Cargo's flags are only passed on to Cargo, so they are declared as lists, and kept as words such as `--package=kv`.

use std::time::Duration;

use anyhow::Result;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, Parser};
use seedbed_tools::seam::DST;

use super::plan::{DEFAULT_TIME_LIMIT, Plan, Stop};
use crate::test::report::LibtestStyle;
use crate::test::sweep::cargo::{Cargo, Ignored};

/// A flag without a value.
fn switch(name: &'static str) -> Arg {
    Arg::new(name).long(name).action(ArgAction::SetTrue)
}

/// A flag that takes a value, and may be repeated.
fn with_value(name: &'static str, value_name: &'static str) -> Arg {
    Arg::new(name).long(name).action(ArgAction::Append).value_name(value_name)
}

/// Each use of a flag on the command line, as one word.
fn words(flag: &Arg, matches: &ArgMatches) -> Vec<String> {
    let name = flag.get_id().as_str();
    if flag.get_action().takes_values() {
        matches.get_many::<String>(name).into_iter().flatten().map(|value| format!("--{name}={value}")).collect()
    } else if matches.get_flag(name) {
        vec![format!("--{name}")]
    } else {
        Vec::new()
    }
}

/// Cargo's flags that select packages, features and the profile.
fn build_flags() -> Vec<Arg> {
    vec![
        with_value("package", "SPEC").short('p'),
        switch("workspace").alias("all"),
        with_value("exclude", "SPEC"),
        with_value("features", "FEATURES").short('F'),
        switch("all-features"),
        switch("no-default-features"),
        switch("release").short('r'),
        switch("debug"),
        with_value("profile", "NAME"),
        with_value("manifest-path", "PATH").short('m'),
        with_value("config", "KEY=VALUE"),
        switch("locked"),
        switch("offline"),
        switch("frozen"),
    ]
}

/// Cargo's flags that select the targets of a package.
fn selection_flags() -> Vec<Arg> {
    vec![
        switch("lib"),
        switch("bins"),
        with_value("bin", "NAME"),
        switch("tests"),
        with_value("test", "NAME"),
        switch("examples"),
        with_value("example", "NAME"),
        switch("benches"),
        with_value("bench", "NAME"),
        switch("all-targets"),
    ]
}

/// The flags that were given for `cargo test`, each as one word.
#[derive(Debug)]
pub(super) struct CargoFlags {
    build: Vec<String>,
    selection: Vec<String>,
}

/// The arguments after `--`.
#[derive(Debug, Parser)]
#[command(name = "dst test --", no_binary_name = true)]
struct Libtest {
    filters: Vec<String>,
    /// Match test names exactly
    #[arg(long)]
    exact: bool,
    /// Skip the tests whose names contain FILTER
    #[arg(long, value_name = "FILTER")]
    skip: Vec<String>,
    /// Run only the tests marked #[ignore]
    #[arg(long, conflicts_with = "include_ignored")]
    ignored: bool,
    /// Also run the tests marked #[ignore]
    #[arg(long)]
    include_ignored: bool,
    /// List the tests without running them
    #[arg(long)]
    list: bool,
    /// Show the output of each passing test, for its first seed
    #[arg(long, aliases = ["no-capture", "show-output"])]
    nocapture: bool,
}

impl CargoFlags {
    /// One of the flags, if any was given.
    pub(super) fn first(&self) -> Option<&str> {
        self.build.iter().chain(&self.selection).next().map(String::as_str)
    }

    /// What to do with these flags, the filters before `--`, and the arguments of libtest after it.
    pub(super) fn plan(&self, filters: &[String], libtest: &[String], time_limit: Option<Duration>) -> Result<Plan> {
        let libtest = Libtest::try_parse_from(filters.iter().chain(libtest))?;
        let mut selection = self.selection.clone();
        if selection.is_empty() && !filters.is_empty() {
            // With a filter before `--`, `cargo test` does not build the examples.
            selection.push("--tests".to_owned());
        }
        let ignored = match (libtest.ignored, libtest.include_ignored) {
            (true, _) => Ignored::Only,
            (_, true) => Ignored::Included,
            _ => Ignored::LeftOut,
        };
        let flags = [self.build.clone(), selection].concat();
        let Libtest { filters, skip, exact, .. } = libtest;
        Ok(Plan {
            framework: Box::new(Cargo { flags, filters, skipped: skip, is_exact: exact, ignored, built: None }),
            style: Box::new(LibtestStyle),
            time_limit: time_limit.unwrap_or(DEFAULT_TIME_LIMIT),
            only_lists: libtest.list,
            shows_output: libtest.nocapture,
            stop: Stop::AfterSuite,
            omits_doctests: self.selection.is_empty(),
            help_if_none: format!(
                "`{DST} test -- --list` shows the tests; in a Cargo workspace, a command after `--` \
                           needs a path, such as `./run-tests` or `/bin/sh`"
            ),
        })
    }
}

impl Args for CargoFlags {
    fn augment_args(command: Command) -> Command {
        command.next_help_heading("Options passed to `cargo test`").args(build_flags()).args(selection_flags())
    }

    fn augment_args_for_update(command: Command) -> Command {
        CargoFlags::augment_args(command)
    }
}

impl FromArgMatches for CargoFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<CargoFlags, clap::Error> {
        let given = |flags: Vec<Arg>| flags.iter().flat_map(|flag| words(flag, matches)).collect();
        Ok(CargoFlags { build: given(build_flags()), selection: given(selection_flags()) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = CargoFlags::from_arg_matches(matches)?;
        Ok(())
    }
}
