//! `dst list`: an overview of systems and faults, the description of one system, or the scenarios of a directory.

mod system;

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::Args;
use owo_colors::OwoColorize;
use seedbed::scenario::{ScenarioError, What, suggest};
use serde::Serialize;

use crate::base::command_line::DST;
use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::text;
use crate::catalog::registry::{Entry, Registry};
use crate::catalog::scenarios::{self, Scope};
use crate::catalog::{omitted, programs};
use crate::commands::console::Console;
use crate::commands::error;
use system::System;

/// `dst list`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ListArgs {
    /// A system to describe, or a scenario file or directory to list [default: print an overview]
    #[arg(value_name = "SYSTEM|PATH")]
    pub names: Vec<String>,
    /// Print one JSON object, with the full description of each system
    #[arg(long)]
    pub json: bool,
}

const EXAMPLES: &str = "\
The systems `programs`, `maelstrom` and `test` are built in, and run unmodified executables. Native systems appear \
only if they are compiled into this command. An installed `dst` has the example system kv, and a clone of Seedbed \
has all examples.

Examples:
  # list all systems, kinds of fault and mutations
  cargo dst list

  # show a system's roles, events, planted bugs, parameters and workloads
  cargo dst list programs

  # list the scenarios in a directory
  cargo dst list scenarios

  # print a system's parameters, with types, defaults and bounds
  cargo dst list programs --json | jq '.systems[0].parameters'

  # print the packages that the scenarios need
  cargo dst list --json | jq -r '[.scenarios[].packages[]] | unique[]'

  # print the names of all planted bugs
  cargo dst list --json | jq -r '.systems[].planted[].name'

If a directory has the same name as a system, write ./NAME.";

/// What the command prints. JSON has all of it, and text has the part that the arguments ask for.
#[derive(Serialize)]
#[serde(tag = "type", rename = "list")]
struct Listing<'a> {
    systems: Vec<System<'a>>,
    scenarios: Vec<ScenarioLine>,
    faults: Vec<&'static str>,
    mutations: Vec<&'static str>,
}

#[derive(Serialize)]
struct ScenarioLine {
    path: String,
    system: String,
    description: String,
    /// The packages that provide the programs of its system.
    packages: Vec<String>,
}

/// Prints the listing. An invalid scenario is an error, but does not hide the other scenarios.
///
/// # Errors
///
/// If an argument is neither a system nor an existing path, or the output cannot be written.
pub(crate) fn run(args: &ListArgs, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    let all: Vec<&Entry<'_>> = registry.entries().iter().chain(registry.built_in()).collect();
    let mut named = Vec::new();
    let mut paths = Vec::new();
    for name in &args.names {
        omitted::prefer(name)?;
        if registry.is_built_in(name) {
            programs::require(&format!("the system `{name}`"))?;
        }
        match all.iter().find(|entry| entry.description.name == *name) {
            Some(entry) => named.push(*entry),
            None => paths.push(as_path(name, registry)?),
        }
    }

    let (mut scenarios, errors) = load(&paths, registry)?;
    // Only the JSON has the packages of a scenario, which its system declares.
    if args.json && scenarios.iter().any(|line| registry.is_built_in(&line.system)) {
        programs::prefer("this list")?;
    }
    // The overview has all systems, and so has the JSON unless some are named.
    if args.names.is_empty() || (args.json && named.is_empty()) {
        omitted::prefer_all("this list")?;
    }
    if paths.is_empty() && !named.is_empty() {
        scenarios.retain(|line| args.names.contains(&line.system));
    }
    let systems = if named.is_empty() { &all } else { &named };
    let listing = Listing {
        systems: systems.iter().map(|entry| System::of(entry)).collect(),
        scenarios,
        faults: What::names().collect(),
        mutations: seedbed::Mutation::ALL.iter().map(|mutation| mutation.name()).collect(),
    };

    let width = console.width();
    if args.json {
        console.json(&listing)?;
    } else if args.names.is_empty() {
        console.print(listing.overview(width))?;
    } else {
        let mut sections = Vec::new();
        if !named.is_empty() {
            sections.extend(listing.systems.iter().map(|system| system.text(width)));
        }
        if !paths.is_empty() {
            sections.push(listing.scenario_table());
        }
        console.print(sections.join("\n"))?;
    }

    if errors.is_empty() {
        return Ok(Exit::Passed);
    }
    Ok(error::print(&BadScenarios(errors).into(), console))
}

/// Takes an argument that names no system as a path. A single word that does not exist was probably meant as a system.
fn as_path(name: &str, registry: &Registry<'_>) -> Result<PathBuf> {
    if name.contains(['/', '.']) || Path::new(name).exists() {
        return Ok(name.into());
    }
    let known = registry.names_on_demand().chain(registry.built_in().map(|entry| entry.description.name.as_str()));
    let help = omitted::help_for(name).unwrap_or_else(|| suggest(name, "systems", known));
    Err(BadInput::error(format!("unknown system `{name}`"), help))
}

/// Loads the scenarios at these paths, or those of the default directory. Returns the invalid ones separately.
fn load(paths: &[PathBuf], registry: &Registry<'_>) -> Result<(Vec<ScenarioLine>, Vec<ScenarioError>)> {
    let mut lines = Vec::new();
    let mut errors = Vec::new();
    // A project without scenarios still has systems to list.
    if paths.is_empty() && !scenarios::are_here()? {
        return Ok((lines, errors));
    }
    for path in scenarios::find(paths, Scope::All)? {
        match scenarios::read(&path) {
            Ok(scenario) => lines.push(ScenarioLine {
                path: scenario.path().to_owned(),
                system: scenario.system().to_owned(),
                description: scenario.description().to_owned(),
                packages: registry.of(scenario.draft()).map_or(Vec::new(), |entry| entry.description.packages.clone()),
            }),
            Err(error) => errors.push(error),
        }
    }
    Ok((lines, errors))
}

impl Listing<'_> {
    /// One line for each system, and the names of the faults and mutations.
    fn overview(&self, width: usize) -> String {
        let names = self.systems.iter().map(|system| system.description.name.as_str());
        let column = widest(names.chain(["system"]));
        let mut text = format!("{}\n", format!("{:<column$}  scenarios  planted bugs", "system").bold());
        for System { description, .. } in &self.systems {
            let scenarios = self.scenarios.iter().filter(|line| line.system == description.name).count();
            let planted = description.planted.len();
            let row = format!("{:<column$}  {scenarios:>9}  {planted:>12}  {}", description.name, description.doc);
            text += &format!("{}\n", text::one_line(width, &row));
        }
        if programs::are_delegated() {
            text +=
                &format!("\nThese systems run programs, and are built on demand: {}.\n", programs::SYSTEMS.join(", "));
        }
        for (title, names) in [("faults", &self.faults), ("mutations", &self.mutations)] {
            text += &format!("\n{}\n", title.bold());
            text += &text::list(width, "", 2, names.iter().map(|&name| name.to_owned()), ", ");
        }
        text + &format!(
            "\n`{DST} list SYSTEM` describes a system, and `{DST} list PATH` lists the scenarios in a \
                directory.\n\
                To test a server, start with `{DST} new scenario --help`.\n"
        )
    }

    /// One line for each scenario: its path and its description.
    fn scenario_table(&self) -> String {
        let column = widest(self.scenarios.iter().map(|line| &line.path));
        let row = |line: &ScenarioLine| format!("{:<column$}  {}", line.path, line.description);
        self.scenarios.iter().map(|line| row(line).trim_end().to_owned() + "\n").collect()
    }
}

/// The width of a column with these cells.
fn widest(cells: impl Iterator<Item: AsRef<str>>) -> usize {
    cells.map(|cell| cell.as_ref().chars().count()).max().unwrap_or(0)
}
