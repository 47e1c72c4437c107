//! Generated swarms: the table `[swarm]` adds the draws and the faults that a scenario does not state itself.
//!
//! A swarm is generated for each run, in stages, because each stage depends on the one before: the parameters decide
//! which nodes there are and which faults the system survives. All that is generated has the span of `[swarm]`, and is
//! then read and validated as if the file had it.
//!
//! | file | contents |
//! |---|---|
//! | `settings` | draws parameters and arguments from the ranges that their schemas declare |
//! | `workloads` | chooses the workloads and their arguments |
//! | `faults` | chooses the faults and the actions, from the rules in `template.toml` or `application.toml` |
//! | `episodes` | lets some runs have one long sequence of faults |
//! | `timers` | finds the leases and timeouts among the parameters |
//! | `template` | reads the template |
//! | `images` | lets some runs enumerate crash states |

mod episodes;
mod faults;
mod images;
mod settings;
mod template;
mod timers;
mod workloads;

use std::ops::Range;

use schemars::generate::SchemaSettings;
use seedbed_core::base::collections::Set;
use seedbed_core::base::{Phase, Time};
use serde::de::DeserializeOwned;
use toml::{Spanned, Value};

pub use self::settings::declared_draw;
use self::template::{Actions, Template};
use super::draw::{Choices, Draws};
use super::error::{Diagnostic, suggest};
use super::locate::value_at;
use super::target::Target;
use crate::document::from_toml;
use crate::document::{self, Table};
use crate::system::{Affected, Description, DynSystem, Instance, NodeSpec, Swarm};

/// The names of generated faults begin with this.
pub(super) const PREFIX: &str = "swarm-";

/// The generator of one run's swarm. It adds to the tree of a scenario whose own draws are already made.
pub(super) struct Generator<'a> {
    tree: &'a mut Table,
    /// The span of `[swarm]`.
    span: Range<usize>,
    choices: Choices,
    /// The settings that the swarm has chosen: their key paths, and their values as TOML.
    pub made: Vec<(String, String)>,
    /// The kinds of fault and the rules that the swarm leaves out.
    pub faults_off: Vec<String>,
    /// The errors in `[swarm]` and in the system's declarations.
    pub problems: Vec<Diagnostic>,
}

/// A system with the parameters of one run.
struct Subject<'a> {
    description: &'a Description,
    instance: &'a dyn Instance,
    nodes: Vec<NodeSpec>,
    /// The system's declaration, with the keys of `[swarm]`.
    swarm: Swarm,
    /// The durations after which something in the system may expire.
    timers: Vec<Time>,
}

impl<'a> Generator<'a> {
    /// The generator for a tree that has `[swarm]`.
    pub(super) fn of(tree: &'a mut Table, choices: Choices) -> Option<Generator<'a>> {
        let span = tree.get("swarm")?.span();
        Some(Generator { tree, span, choices, made: Vec::new(), faults_off: Vec::new(), problems: Vec::new() })
    }

    /// Generates the swarm. `phases` are those whose workloads the scenario specifies.
    ///
    /// Gives up with `None` if a table of the scenario cannot be read. Reading the plan reports why.
    pub(super) fn generate(
        &mut self,
        system: &dyn DynSystem,
        description: &Description,
        phases: &mut Set<Phase>,
    ) -> Option<()> {
        let schemas = description.inlined_schemas.get_or_init(|| {
            system.schemas(&mut SchemaSettings::draft07().with(|it| it.inline_subschemas = true).into_generator())
        });
        let mut params: toml::Table = self.read("system")?;
        params.remove("name");
        let params = self.draw_settings("system", &schemas.params, params, &|params| system.refuses(params.clone()));
        self.add("system", params.clone());

        let instance = system.instantiate(params).ok()?;
        let mut declared = toml::Table::try_from(instance.swarm()).expect("a declaration can be written as TOML");
        let given: toml::Table = self.read("swarm")?;
        if given.contains_key("application") {
            // These leave connections half open, which hardly any driver notices with its default settings.
            declared.extend(toml::toml! { crashes = false partitions = false crash_states = false });
        }
        declared.extend(given);
        let Swarm { failpoints, workloads, .. } = instance.swarm().clone();
        let swarm = Swarm { failpoints, workloads, ..from_toml(declared).ok()? };
        let timers = timers::of(swarm.timeout, &instance.params());
        let mut subject = Subject { description, instance: instance.as_ref(), nodes: instance.nodes(), swarm, timers };
        self.validate(&subject)?;
        self.faults_off = faults::left_out(&subject.swarm);

        let episode = self.choose_episode(&subject);
        let mut args = subject.template().args.clone();
        if let Some(episode) = episode {
            for (name, value) in &episode.args {
                args.insert(name.clone(), self.resolve(&format!("swarm.args.{name}"), subject.scaled(value.clone())));
            }
            if let Some(workload) = &episode.workload {
                self.replace_main_workloads(workload);
                phases.insert(Phase::Main);
            }
        }
        self.add_workloads(&subject, &schemas.workloads, &args, phases)?;
        let has_images = episode.is_none() && self.add_images(&subject)?;
        self.add_run(&subject)?;
        self.add_point(&subject);
        if let Some(episode) = episode {
            self.add_episode(&subject, episode);
            return Some(());
        }
        if !has_images && self.add_permanent_failure(&subject) {
            // The nodes that remain are a bare majority, so they must keep their data and their places.
            subject.swarm.corruption = Affected::None;
            subject.swarm.wipes = Affected::None;
        } else {
            self.add_actions(&subject, Actions::Usual);
        }
        // Crash states are best checked in a run without other faults.
        if !has_images {
            self.add_faults(&subject);
        }
        Some(())
    }

    /// Reports the values of `[swarm]` that their types admit, and that are wrong nevertheless.
    fn validate(&mut self, subject: &Subject<'_>) -> Option<()> {
        let Subject { description, instance, swarm, .. } = subject;
        let mut problems = Vec::new();
        let mut report = |key, problem: Diagnostic| {
            problems.push(problem.at(value_at(self.tree, &["swarm", key]).map_or(self.span.clone(), Spanned::span)));
        };
        if !(Time::from_millis(10)..=Time::from_secs(60)).contains(&swarm.timeout) {
            report("timeout", Diagnostic::error(format!("expected 10ms to 1m, found {}", swarm.timeout)));
        }
        if swarm.drift_ppm > 250_000 {
            report("drift_ppm", Diagnostic::error(format!("expected 0 to 250000, found {}", swarm.drift_ppm)));
        }
        for (key, target) in faults::targets(swarm) {
            // A target with a draw is valid alone, but not inside another draw.
            if format!("random({target})").parse::<Target>().is_err() {
                let problem = Diagnostic::error(format!("expected a target without draws, found `{target}`"));
                report(key, problem.help("name a role, as in \"server\" or \"server & !server-0\""));
            }
        }
        if swarm.application.is_some() && description.executables.is_empty() {
            let problem = Diagnostic::error(format!("expected a system of programs, found `{}`", description.name));
            report("application", problem.help("remove `application`"));
        }
        let has_points = swarm.application.is_some() && instance.swarm().points.is_some();
        if !has_points && value_at(self.tree, &["swarm", "points"]).is_some() {
            let help = "it needs `application`, and a client that is a test suite";
            report("points", Diagnostic::error("`points` has no effect").help(help));
        }
        for name in swarm.without.iter().filter(|name| subject.template().names().all(|known| known != *name)) {
            let help = suggest(name, "rules and episodes", subject.template().names());
            report("without", Diagnostic::error(format!("unknown rule `{name}`")).help(help));
        }
        let mut upgrades = subject.template().episodes.iter().filter(|episode| episode.name == "upgrade");
        if swarm.upgrade.is_some() && !upgrades.any(|episode| self.has_room_for(subject, episode)) {
            let help = "it needs a `main` of ten times `timeout`, and neither `application` nor [crash_states]";
            report("upgrade", Diagnostic::error("`upgrade` has no effect").help(help));
        }
        let actions = swarm.actions.as_deref().unwrap_or_default();
        let lists = [
            ("workloads", "workload", &swarm.workloads[..], &description.workloads),
            ("actions", "action", actions, &description.actions),
            ("load", "action", swarm.load.as_slice(), &description.actions),
            ("application", "role", swarm.application.as_deref().unwrap_or_default(), &description.roles),
        ];
        for (key, noun, names, known) in lists {
            for name in names.iter().filter(|name| !known.contains(name)) {
                let help =
                    suggest(name, &format!("{noun}s of `{}`", description.name), known.iter().map(String::as_str));
                report(key, Diagnostic::error(format!("unknown {noun} `{name}`")).help(help));
            }
        }
        let is_valid = problems.is_empty();
        self.problems.extend(problems);
        is_valid.then_some(())
    }

    /// Adds the keys of `[run]` that the scenario does not have.
    fn add_run(&mut self, subject: &Subject<'_>) -> Option<()> {
        let given: toml::Table = self.read("run")?;
        let has_failpoints = subject.swarm.failpoints && !subject.description.failpoints.is_empty();
        for (key, value) in &subject.template().run {
            if !given.contains_key(key) && (key != "failpoints" || has_failpoints) {
                let value = self.resolve(&format!("run.{key}"), subject.scaled(value.clone()));
                self.set("run", key, value);
            }
        }
        Some(())
    }

    /// Gives most seeds of an application a point, in ascending order. They keep their faults, which serve if the suite
    /// turns out to have no points.
    fn add_point(&mut self, subject: &Subject<'_>) {
        let Swarm { application: Some(application), points: Some(points), bad_links, kills, .. } = &subject.swarm
        else {
            return;
        };
        let (Choices::Seed(seed) | Choices::Shared { seed, .. }) = self.choices else { return };
        let period = u64::from(*points) + 1;
        if seed % period == period - 1 {
            return;
        }
        // The integers of TOML are signed.
        let number = (seed - seed / period) & (u64::MAX >> 1);
        let mut point = toml::toml! { number = (number as i64) application = (application.clone()) };
        point.extend(subject.nodes_of(bad_links, true).map(|target| ("bad_links".to_owned(), target.into())));
        point.extend(subject.nodes_of(kills, false).map(|target| ("kills".to_owned(), target.into())));
        self.add("run", toml::toml! { point = point });
    }

    /// A top-level value of the scenario, or its default if it is absent. `None` if it is of another type.
    fn read<T: DeserializeOwned + Default>(&self, key: &str) -> Option<T> {
        self.tree.get(key).map_or(Some(T::default()), |value| document::from_value(value).ok())
    }

    /// Replaces the draws in a value by their results. `path` is the key of the draws.
    fn resolve(&mut self, path: &str, value: Value) -> Value {
        let mut draws = Draws::new(self.choices);
        let mut value = document::with_span(value, &self.span);
        draws.visit(path, &mut value);
        self.problems.extend(draws.problems);
        document::from_value(&value).expect("a tree can be read as a value")
    }

    /// Draws one of several items.
    fn choose<'i, T>(&self, path: &str, items: &'i [T]) -> Option<&'i T> {
        (!items.is_empty()).then(|| &items[self.choices.index(path, items.len())])
    }

    /// Sets a key that a top-level table does not have yet.
    fn set(&mut self, table: &str, key: &str, value: Value) {
        self.made.push((format!("{table}.{key}"), value.to_string()));
        self.add(table, toml::Table::from_iter([(key.to_owned(), value)]));
    }

    /// Adds the keys that a top-level table does not have yet.
    fn add(&mut self, table: &str, keys: toml::Table) {
        underlay(self.tree, toml::Table::from_iter([(table.to_owned(), keys.into())]), &self.span);
    }

    /// Appends an entry to `[[fault]]` or `[[workload]]`.
    fn push(&mut self, list: &str, entry: Spanned<document::Value>) {
        let empty = || Spanned::new(self.span.clone(), document::Value::Array(Vec::new()));
        let list = self.tree.entry(Spanned::new(self.span.clone(), list.to_owned())).or_insert_with(empty);
        if let document::Value::Array(entries) = list.get_mut() {
            entries.push(entry);
        }
    }
}

impl Subject<'_> {
    fn runs_programs(&self) -> bool {
        !self.description.executables.is_empty()
    }

    fn template(&self) -> &'static Template {
        if self.swarm.application.is_some() { Template::of_applications() } else { Template::of(self.runs_programs()) }
    }

    /// The nodes on which workloads run.
    fn clients(&self) -> impl Iterator<Item = &NodeSpec> {
        let role = self.instance.client_role();
        self.nodes.iter().filter(move |node| Some(&node.role) == role.as_ref())
    }

    /// A value of the template, with its durations scaled to the system's timeout.
    fn scaled(&self, mut value: Value) -> Value {
        scale(&mut value, self.time_scale());
        value
    }

    /// The factor for the durations of the template, which is written for a timeout of one second.
    fn time_scale(&self) -> f64 {
        self.swarm.timeout.duration().as_secs_f64()
    }
}

/// Multiplies all durations in a value.
fn scale(value: &mut Value, factor: f64) {
    match value {
        _ if factor == 1.0 => {}
        Value::String(text) => {
            if let Ok(time) = text.parse::<Time>() {
                *text = Time::new(time.duration().mul_f64(factor)).to_string();
            }
        }
        Value::Array(array) => array.iter_mut().for_each(|value| scale(value, factor)),
        Value::Table(table) => table.iter_mut().for_each(|(_, value)| scale(value, factor)),
        _ => {}
    }
}

/// Adds the keys of `new` that `table` does not have, at any depth. They get this span.
fn underlay(table: &mut Table, new: toml::Table, span: &Range<usize>) {
    for (key, value) in new {
        match (table.get_mut(key.as_str()), value) {
            (None, value) => _ = table.insert(Spanned::new(span.clone(), key), document::with_span(value, span)),
            (Some(known), Value::Table(new)) => {
                if let Some(known) = known.get_mut().as_table_mut() {
                    underlay(known, new, span);
                }
            }
            (Some(_), _) => {}
        }
    }
}
