//! The flags of `cargo test` that `dst test` accepts.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

/// A flag of `cargo test`, which is passed on to it.
struct CargoFlag {
    name: &'static str,
    short: Option<char>,
    /// The name of its value, if it takes one.
    value: Option<&'static str>,
}

impl CargoFlag {
    const fn switch(name: &'static str) -> CargoFlag {
        CargoFlag { name, short: None, value: None }
    }

    const fn with_value(name: &'static str, value: &'static str) -> CargoFlag {
        CargoFlag { name, short: None, value: Some(value) }
    }

    const fn short(self, short: char) -> CargoFlag {
        CargoFlag { short: Some(short), ..self }
    }

    fn definition(&self) -> Arg {
        let flag = Arg::new(self.name).long(self.name).short(self.short);
        match self.value {
            Some(value) => flag.action(ArgAction::Append).value_name(value),
            None => flag.action(ArgAction::SetTrue),
        }
    }

    /// Each use of the flag on the command line, as one word.
    fn words(&self, matches: &ArgMatches) -> Vec<String> {
        let name = self.name;
        if self.value.is_some() {
            matches.get_many::<String>(name).into_iter().flatten().map(|value| format!("--{name}={value}")).collect()
        } else if matches.get_flag(name) {
            vec![format!("--{name}")]
        } else {
            Vec::new()
        }
    }
}

/// Cargo's flags that select packages, features and the profile.
const BUILD_FLAGS: &[CargoFlag] = &[
    CargoFlag::with_value("package", "SPEC").short('p'),
    CargoFlag::switch("workspace"),
    CargoFlag::with_value("exclude", "SPEC"),
    CargoFlag::with_value("features", "FEATURES").short('F'),
    CargoFlag::switch("all-features"),
    CargoFlag::switch("no-default-features"),
    CargoFlag::switch("release").short('r'),
    CargoFlag::with_value("profile", "NAME"),
    CargoFlag::with_value("manifest-path", "PATH"),
    CargoFlag::with_value("config", "KEY=VALUE"),
    CargoFlag::switch("locked"),
    CargoFlag::switch("offline"),
    CargoFlag::switch("frozen"),
];

/// Cargo's flags that select the targets of a package.
const SELECTION_FLAGS: &[CargoFlag] = &[
    CargoFlag::switch("lib"),
    CargoFlag::switch("bins"),
    CargoFlag::with_value("bin", "NAME"),
    CargoFlag::switch("tests"),
    CargoFlag::with_value("test", "NAME"),
    CargoFlag::switch("examples"),
    CargoFlag::with_value("example", "NAME"),
    CargoFlag::switch("benches"),
    CargoFlag::with_value("bench", "NAME"),
    CargoFlag::switch("all-targets"),
];

/// The flags that were given for `cargo test`, each as one word.
#[derive(Debug)]
pub(super) struct CargoFlags {
    build: Vec<String>,
    selection: Vec<String>,
}

impl CargoFlags {
    /// Whether the user has selected targets.
    pub(super) fn names_targets(&self) -> bool {
        !self.selection.is_empty()
    }

    /// The arguments for Cargo. The default targets are those of a plain `cargo test`, without its doctests.
    pub(super) fn words(&self) -> Vec<String> {
        let selection = if self.names_targets() { self.selection.clone() } else { vec!["--tests".to_owned()] };
        [self.build.clone(), selection].concat()
    }
}

impl Args for CargoFlags {
    fn augment_args(command: Command) -> Command {
        let flags = BUILD_FLAGS.iter().chain(SELECTION_FLAGS).map(|flag| match flag.name {
            "workspace" => flag.definition().alias("all"),
            _ => flag.definition(),
        });
        command.next_help_heading("Options of `cargo test`").args(flags)
    }

    fn augment_args_for_update(command: Command) -> Command {
        CargoFlags::augment_args(command)
    }
}

impl FromArgMatches for CargoFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<CargoFlags, clap::Error> {
        let words = |flags: &[CargoFlag]| flags.iter().flat_map(|flag| flag.words(matches)).collect();
        Ok(CargoFlags { build: words(BUILD_FLAGS), selection: words(SELECTION_FLAGS) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        CargoFlags::from_arg_matches(matches).map(|flags| *self = flags)
    }
}
