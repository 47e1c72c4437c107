//! Tests of the command line as a whole: a flag means the same in every command.

use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use clap::{Arg, Command};
use seedbed_tools::seam::{self, GROUPS};

/// The flags whose help differs between commands, each with the meaning that all of its uses share. Any other flag
/// must have the same help everywhere. Before adding a flag here, check that it does not need a new name instead.
const WORDED_PER_COMMAND: &[(&str, &str)] = &[
    ("for", "the real time after which no further run starts"),
    ("force", "replace an existing output file"),
    ("git", "the repository that Seedbed comes from"),
    ("json", "print JSON instead of text"),
    ("junit", "write a JUnit report"),
    ("label", "the label that identifies a sweep"),
    ("max-runs", "the most runs that a search makes"),
    ("only", "the one random stream that is reseeded"),
    ("output", "the file that the command writes"),
    ("results", "the directory in which the results are saved"),
    ("seeds", "the seeds to run"),
    ("shard", "the part of the work that this command does"),
    ("strict", "fail for what is otherwise only noted"),
    ("tests", "select the tests of the project"),
    ("verbose", "print the details that the default output leaves out"),
];

/// The one exception. `test` accepts Cargo's flags and `maelstrom` those of Maelstrom, and both tools define `--bin`.
const DEFINED_BY_OTHER_TOOLS: (&str, [&str; 2]) = ("bin", ["maelstrom", "test"]);

fn definition() -> Command {
    seedbed_tools::plug_in(&seedbed_programs::Plugin);
    seam::definition()
}

/// One place in which a flag is accepted.
struct Use {
    command: String,
    flag: Arg,
}

/// Collects the uses of each long flag and alias in a command and its subcommands.
fn collect(command: &Command, uses: &mut BTreeMap<String, Vec<Use>>) {
    for flag in command.get_arguments().filter(|flag| !flag.is_hide_set()) {
        for name in flag.get_long().into_iter().chain(flag.get_all_aliases().unwrap_or_default()) {
            let place = Use { command: command.get_name().to_owned(), flag: flag.clone() };
            uses.entry(name.to_owned()).or_default().push(place);
        }
    }
    for subcommand in command.get_subcommands() {
        collect(subcommand, uses);
    }
}

/// Describes each flag that has different values, short forms or meanings in different commands.
fn inconsistencies(cli: &Command) -> Vec<String> {
    let mut all = BTreeMap::new();
    collect(cli, &mut all);
    let mut found = Vec::new();
    for (name, uses) in &all {
        let mut commands: Vec<&str> = uses.iter().map(|place| place.command.as_str()).collect();
        sort::ascending(&mut commands);
        if *name == DEFINED_BY_OTHER_TOOLS.0 && commands == DEFINED_BY_OTHER_TOOLS.1 {
            continue;
        }
        let mut expect_one = |property: &str, of: fn(&Arg) -> String| {
            let variants: BTreeSet<String> = uses.iter().map(|place| of(&place.flag)).collect();
            if variants.len() > 1 {
                found.push(format!("--{name} has more than one {property} in {commands:?}: {variants:?}"));
            }
        };
        expect_one("value name", |flag| {
            if flag.get_action().takes_values() { format!("{:?}", flag.get_value_names()) } else { String::new() }
        });
        expect_one("short form", |flag| flag.get_short().map(String::from).unwrap_or_default());
        if WORDED_PER_COMMAND.iter().all(|(shared, _)| shared != name) {
            expect_one("help text", |flag| flag.get_help().map(ToString::to_string).unwrap_or_default());
        }
    }
    found
}

#[test]
fn a_flag_means_the_same_in_every_command() {
    assert_eq!(inconsistencies(&definition()), [""; 0]);
}

#[test]
fn a_flag_with_two_meanings_is_noticed() {
    let model = Arg::new("model").long("model").value_name("NAME").help("A file system");
    for other in [model.clone().value_name("FILE"), model.clone().short('m'), model.clone().help("A data type")] {
        let subcommands = [Command::new("one").arg(model.clone()), Command::new("other").arg(other)];
        assert_eq!(inconsistencies(&Command::new("dst").subcommands(subcommands)).len(), 1);
    }
}

#[test]
fn clap_accepts_the_definitions() {
    definition().debug_assert();
}

#[test]
fn each_command_is_in_one_group() {
    let cli = definition();
    let shown = cli.get_subcommands().filter(|command| !command.is_hide_set());
    let mut all: Vec<&str> = shown.map(Command::get_name).collect();
    let mut grouped = GROUPS.map(|(_, names)| names).concat();
    sort::ascending(&mut all);
    sort::ascending(&mut grouped);
    assert_eq!(grouped, all);
}
