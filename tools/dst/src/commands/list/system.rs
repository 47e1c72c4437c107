//! The description of one system: every name that its scenarios can use.

use owo_colors::OwoColorize;
use seedbed::system::{Description, EventInfo, PlantedInfo};
use serde::Serialize;
use serde_json::Value;

use super::widest;
use crate::base::command_line::DST;
use crate::base::text;
use crate::catalog::registry::Entry;
use crate::catalog::scenarios;
use crate::catalog::settings::{Setting, Settings};

/// The column in which a list of names begins.
const LIST_COLUMN: usize = 14;

/// The column in which the documentation of an event begins.
const DOC_COLUMN: usize = 6;

/// The greatest widths of the columns for defaults and types. A longer value shifts only the rest of its own row.
const MAX_DEFAULT_WIDTH: usize = 14;
const MAX_TYPE_WIDTH: usize = 18;

/// A system with its settings.
#[derive(Serialize)]
pub(super) struct System<'a> {
    #[serde(flatten)]
    pub description: &'a Description,
    #[serde(flatten)]
    settings: Settings,
}

impl<'a> System<'a> {
    /// Collects the settings of a registered system.
    pub(super) fn of(entry: &'a Entry<'_>) -> System<'a> {
        System { description: &entry.description, settings: Settings::of(entry.system) }
    }

    /// The description, for a terminal of this width.
    pub(super) fn text(&self, width: usize) -> String {
        let System { description: system, settings } = self;
        let mut text = format!("{}  {}\n", system.name.cyan().bold(), system.doc);
        let keyed_selectors = system.keyed_selectors.iter().map(|selector| format!("{}(KEY)", selector.name));
        let lists = [
            ("roles", system.roles.clone()),
            ("executables", system.executables.iter().map(|executable| executable.name().to_owned()).collect()),
            ("selectors", system.selectors.iter().cloned().chain(keyed_selectors).collect()),
            ("operations", system.ops.clone()),
            ("messages", system.messages.iter().map(|&name| name.to_owned()).collect()),
            ("checks", system.checks.clone()),
            ("failpoints", system.failpoints.iter().map(|&name| name.to_owned()).collect()),
        ];
        for (title, names) in lists.into_iter().filter(|(_, names)| !names.is_empty()) {
            text += &text::list(width, title, LIST_COLUMN, names, ", ");
        }

        let mut section = |title: &str, rows: String| text += &format!("\n{}\n{rows}", title.bold());
        section("events", system.events.iter().map(|event| event_rows(event, width)).collect());
        if !system.planted.is_empty() {
            section("planted bugs", planted_rows(&system.planted, width));
        }
        if !settings.parameters.is_empty() {
            section("parameters", setting_rows(&settings.parameters, 2, width));
        }
        for (title, all) in [("workloads", &settings.workload_args), ("actions", &settings.action_args)] {
            if !all.is_empty() {
                let rows = all.iter().map(|(name, args)| format!("  {name}\n{}", setting_rows(args, 4, width)));
                section(title, rows.collect());
            }
        }
        if scenarios::has_directory(&system.name) {
            text += &format!("\n`{DST} list {}/{}` lists its scenarios.\n", scenarios::DIRECTORY, system.name);
        }
        text
    }
}

/// The name and the fields of an event, and below them its documentation.
fn event_rows(event: &EventInfo, width: usize) -> String {
    let mut rows = if event.fields.is_empty() {
        format!("  {}\n", event.name)
    } else {
        format!("  {} {{ {} }}\n", event.name, event.fields.join(", "))
    };
    if !event.doc.is_empty() {
        rows += &text::list(width, "", DOC_COLUMN, event.doc.split(' ').map(str::to_owned), " ");
    }
    rows
}

/// For each bug: its name, the checks that it breaks, and the scenarios that find it.
fn planted_rows(bugs: &[PlantedInfo], width: usize) -> String {
    let column = widest(bugs.iter().map(|bug| &bug.name)) + 4;
    let row = |bug: &PlantedInfo| {
        let mut about = format!("breaks {}", bug.breaks.join(", "));
        if !bug.found_by.is_empty() {
            let scenarios: Vec<&str> = bug.found_by.iter().map(|search| search.scenario.as_str()).collect();
            about += &format!("; found by {}", scenarios.join(", "));
        }
        text::list(width, &bug.name, column, about.split(' ').map(str::to_owned), " ")
    };
    bugs.iter().map(row).collect()
}

/// A line for each key: its name, default and type, and as much of its documentation as fits.
fn setting_rows(settings: &[Setting], indent: usize, width: usize) -> String {
    let default = |setting: &Setting| match &setting.default {
        Value::Null => String::new(),
        value => format!("= {value}"),
    };
    let names = widest(settings.iter().map(|setting| &setting.name));
    let defaults = widest(settings.iter().map(default)).min(MAX_DEFAULT_WIDTH);
    let kinds = widest(settings.iter().map(|setting| &setting.kind)).min(MAX_TYPE_WIDTH);
    let row = |setting: &Setting| {
        let Setting { name, kind, doc, .. } = setting;
        let line = format!("{:indent$}{name:<names$} {:<defaults$}  {kind:<kinds$}  {doc}", "", default(setting));
        text::one_line(width, &line).trim_end().to_owned() + "\n"
    };
    settings.iter().map(row).collect()
}
