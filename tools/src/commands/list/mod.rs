//! `dst list`: systems with their settings, scenarios and faults.

mod settings;

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use owo_colors::OwoColorize;
use serde::Serialize;
use serde_json::Value;
use sim::Scenario;
use sim::scenario::What;
use sim::system::{Description, EventInfo, PlantedInfo};

use crate::base::exit::{BadScenarios, Exit};
use crate::base::text;
use crate::commands::console::Console;
use crate::commands::error;
use crate::runner::registry::Registry;
use crate::runner::scenarios::{self, Scope};
use settings::{Setting, Settings};

/// `dst list`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ListArgs {
    /// Scenario files, or folders to look for them in [default: scenarios]
    #[arg(value_name = "SCENARIO|FOLDER")]
    pub scenarios: Vec<PathBuf>,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

const EXAMPLES: &str = "\
Examples:
  cargo dst list
  cargo dst list scenarios/kv
  # a system's parameters, with types and defaults
  cargo dst list --json | jq '.systems[0].parameters'
  cargo dst list --json | jq -r '.systems[].planted[].name'";

#[derive(Serialize)]
struct Listing<'a> {
    systems: Vec<System<'a>>,
    scenarios: Vec<ScenarioLine>,
    faults: Vec<&'static str>,
    mutations: Vec<&'static str>,
}

#[derive(Serialize)]
struct System<'a> {
    #[serde(flatten)]
    description: &'a Description,
    #[serde(flatten)]
    settings: Settings,
}

#[derive(Serialize)]
struct ScenarioLine {
    path: String,
    system: String,
    description: String,
}

/// Prints the listing. An invalid scenario is an error, but does not hide the other scenarios.
///
/// # Errors
///
/// If a scenario or folder that was named is not there, or the output cannot be written.
pub(crate) fn run(args: &ListArgs, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    // A project without scenarios has systems to list all the same.
    let nothing_here = args.scenarios.is_empty() && !scenarios::are_here()?;
    let paths = if nothing_here { Vec::new() } else { scenarios::find(&args.scenarios, Scope::All)? };
    let mut errors = Vec::new();
    let mut lines = Vec::new();
    for path in paths {
        match Scenario::load(&path) {
            Ok(scenario) => lines.push(ScenarioLine {
                path: scenario.path().to_owned(),
                system: scenario.system().to_owned(),
                description: scenario.description().to_owned(),
            }),
            Err(error) => errors.push(error),
        }
    }
    let systems = registry.entries().iter().chain(registry.built_in());
    let systems = systems.map(|entry| System { description: &entry.description, settings: Settings::of(entry.system) });
    let systems = systems.collect();
    let mutations = sim::Mutation::ALL.iter().map(|mutation| mutation.name()).collect();
    let listing = Listing { systems, scenarios: lines, faults: What::names().collect(), mutations };
    if args.json {
        console.json(&listing)?;
    } else {
        console.print(&human(&listing, console.width()))?;
    }
    Ok(if errors.is_empty() { Exit::Passed } else { error::print(&BadScenarios(errors).into(), console) })
}

/// Where the values of a listed thing begin.
const COLUMN: usize = 14;

/// A longer default or type shifts only the rest of its own row.
const MAX_DEFAULT_WIDTH: usize = 14;
const MAX_TYPE_WIDTH: usize = 18;

fn human(listing: &Listing<'_>, width: usize) -> String {
    let mut text = format!("{}\n", "systems".bold());
    for System { description: system, settings } in &listing.systems {
        text += &format!("\n{}  {}\n", system.name.cyan().bold(), system.doc);
        let mut row = |title: &str, words: Vec<String>| {
            if !words.is_empty() {
                text += &text::list(width, title, COLUMN, words, ", ");
            }
        };
        row("roles", system.roles.clone());
        row("executables", system.executables.iter().map(|executable| executable.name().to_owned()).collect());
        row("selectors", system.selectors.clone());
        row("operations", system.ops.clone());
        row("checks", system.checks.clone());
        row("events", system.events.iter().map(event).collect());
        if !system.planted.is_empty() {
            // The description of a bug may be longer than a line.
            let planted = system.planted.iter().map(planted).collect::<Vec<_>>().join(", ");
            text += &text::list(width, "planted", COLUMN, planted.split(' ').map(str::to_owned), " ");
        }
        text += &table("parameters", &settings.parameters, width);
        let (workloads, actions) = (&settings.workload_args, &settings.action_args);
        for (what, all) in [("workload", workloads), ("action", actions)] {
            text.extend(all.iter().map(|(name, args)| table(&format!("{what} {name}"), args, width)));
        }
    }
    text += &format!("\n{}\n", "scenarios".bold());
    if listing.scenarios.is_empty() {
        text += &format!("\n  none: there is no folder `{}` here\n", scenarios::FOLDER);
    }
    for name in listing.systems.iter().map(|system| Some(&system.description.name)).chain([None]) {
        // Scenarios of unknown systems come last.
        let is_here = |line: &&ScenarioLine| match name {
            Some(name) => line.system == *name,
            None => listing.systems.iter().all(|system| system.description.name != line.system),
        };
        let lines: Vec<&ScenarioLine> = listing.scenarios.iter().filter(is_here).collect();
        let width = lines.iter().map(|line| line.path.chars().count()).max().unwrap_or(0);
        if !lines.is_empty() {
            let title = name.map_or("of an unknown system", String::as_str);
            text += &format!("\n{}\n", title.cyan());
        }
        for line in lines {
            text += format!("  {:<width$}  {}", line.path, line.description).trim_end();
            text += "\n";
        }
    }
    for (title, names) in [("faults", &listing.faults), ("mutations", &listing.mutations)] {
        text += &format!("\n{}\n\n", title.bold());
        text += &text::list(width, "", 2, names.iter().map(|&name| name.to_owned()), ", ");
    }
    text
}

/// A line for each key: name, default, type, and as much of the documentation as fits.
fn table(title: &str, settings: &[Setting], width: usize) -> String {
    if settings.is_empty() {
        return format!("  {title}\n");
    }
    let default = |setting: &Setting| match &setting.default {
        Value::Null => String::new(),
        value => format!("= {value}"),
    };
    let column = |of: &dyn Fn(&Setting) -> usize| settings.iter().map(of).max().unwrap_or(0);
    let names = column(&|setting| setting.name.chars().count());
    let defaults = column(&|setting| default(setting).chars().count()).min(MAX_DEFAULT_WIDTH);
    let kinds = column(&|setting| setting.kind.chars().count()).min(MAX_TYPE_WIDTH);
    let mut text = format!("  {title}\n");
    for setting in settings {
        let line = format!(
            "    {:<names$} {:<defaults$}  {:<kinds$}  {}",
            setting.name,
            default(setting),
            setting.kind,
            setting.doc
        );
        text += text::one_line(width, &line).trim_end();
        text += "\n";
    }
    text
}

fn event(event: &EventInfo) -> String {
    if event.fields.is_empty() {
        event.name.clone()
    } else {
        format!("{} {{ {} }}", event.name, event.fields.join(", "))
    }
}

fn planted(planted: &PlantedInfo) -> String {
    let found_by: Vec<&str> = planted.found_by.iter().map(|search| search.scenario.as_str()).collect();
    let found_by = if found_by.is_empty() { String::new() } else { format!("; found by {}", found_by.join(", ")) };
    format!("{} (breaks {}{found_by})", planted.name, planted.breaks.join(", "))
}
