//! Generated swarms: the table `[swarm]` adds the draws and the faults that a scenario does not state itself.
//!
//! A swarm is generated for each run, in stages, because each stage depends on the one before: the parameters decide
//! which nodes there are and which faults the system survives. All that is generated has the span of `[swarm]`, and is
//! then read and validated as if the file had it.
//!
//! | file | contents |
//! |---|---|
//! | `settings` | draws parameters and arguments from the ranges that their schemas declare |
//! | `system` | answers questions about the system with the drawn parameters |
//! | `validation` | checks the keys of `[swarm]` |
//! | `workloads` | chooses the workloads and their arguments |
//! | `faults` | chooses the faults and the actions, from the rules in `template.toml` or `application.toml` |
//! | `placeholders` | fills in the roles, events and times that these rules leave open |
//! | `episodes` | lets some runs have one long sequence of faults |
//! | `timers` | finds the leases and timeouts among the parameters |
//! | `template` | reads the template |
//! | `crash_states` | lets some runs enumerate crash states |
//!
//! Each draw has a *path*, such as `run.main`. Its result depends only on the seed and that path.

mod crash_states;
mod episodes;
mod faults;
mod placeholders;
mod settings;
mod system;
mod template;
mod timers;
mod validation;
mod workloads;

use std::ops::Range;

use schemars::generate::SchemaSettings;
use seedbed_core::base::collections::Set;
use seedbed_core::base::{Phase, Time};
use serde::de::DeserializeOwned;
use toml::{Spanned, Value};

pub use self::settings::declared_draw;
use self::system::ConfiguredSystem;
use self::template::{Actions, Episode, Template};
use super::draw::{Choices, Draws};
use super::error::Diagnostic;
use super::rules::MainLength;
use crate::document::from_toml;
use crate::document::{self, Table};
use crate::system::{Affected, Description, DynSystem, Instance, Swarm};

/// The names of generated faults begin with this.
pub(super) const PREFIX: &str = "swarm-";

/// The name of the rule that takes a node down for good, without [`PREFIX`].
const PERMANENT_FAILURE: &str = "permanent-failure";

/// Reads the template for native systems now, so that a process which forks for each run does that only once.
pub(super) fn read_template() {
    Template::for_system(false);
}

/// Whether a swarm might generate a rule with this name for some seed.
pub(super) fn may_generate(name: &str, description: &Description) -> bool {
    let Some(name) = name.strip_prefix(PREFIX) else { return false };
    let template = Template::for_system(!description.executables.is_empty());
    let of_episodes = template.episodes.iter().flat_map(|episode| &episode.faults);
    let lists = [&template.faults, &template.transport_faults, &Template::for_applications().faults];
    let rules = lists.into_iter().flatten().chain(of_episodes);

    let mut known = Vec::from_iter(rules.map(|rule| rule.name.clone()));
    known.push(PERMANENT_FAILURE.to_owned());
    for action in description.actions.iter().map(|action| action.replace('.', "-")) {
        known.extend(template.during_action.iter().map(|rule| format!("{action}-{}", rule.name)));
        known.push(action);
    }

    // The copies and the steps of a rule are numbered.
    let unnumbered = name.trim_end_matches(|c: char| c.is_ascii_digit()).strip_suffix('-');
    known.iter().any(|known| known == name || Some(known.as_str()) == unnumbered)
}

/// The generator has given up. The error is among its `problems`, or will be found when the plan is validated.
struct InvalidScenario;

/// What the faults of a run consist of.
enum RunKind {
    /// Independent rules.
    Usual,
    /// One coordinated sequence of faults.
    Episode(&'static Episode),
    /// The crash states of the disks, which are best checked without other faults.
    CrashStates,
}

/// The generator of one run's swarm. It adds to the tree of a scenario whose own draws are already made.
pub(super) struct Generator<'a> {
    tree: &'a mut Table,
    /// The span of `[swarm]`.
    span: Range<usize>,
    choices: Choices,
    length: MainLength,
    /// The settings that the swarm has chosen: their key paths, and their values as TOML.
    pub made: Vec<(String, String)>,
    /// The kinds of fault and the rules that the swarm leaves out.
    pub faults_off: Vec<String>,
    /// The errors in `[swarm]` and in the system's declarations.
    pub problems: Vec<Diagnostic>,
}

impl<'a> Generator<'a> {
    /// The generator for a tree that has `[swarm]`.
    pub(super) fn new(tree: &'a mut Table, choices: Choices, length: MainLength) -> Option<Generator<'a>> {
        let span = tree.get("swarm")?.span();
        Some(Generator { tree, span, choices, length, made: Vec::new(), faults_off: Vec::new(), problems: Vec::new() })
    }

    /// Generates the swarm. `phases` are those whose workloads the scenario specifies.
    pub(super) fn generate(&mut self, system: &dyn DynSystem, description: &Description, phases: &mut Set<Phase>) {
        // An invalid scenario keeps an incomplete swarm, since it will never run.
        _ = self.try_generate(system, description, phases);
    }

    fn try_generate(
        &mut self,
        system: &dyn DynSystem,
        description: &Description,
        phases: &mut Set<Phase>,
    ) -> Result<(), InvalidScenario> {
        let schemas = description.inlined_schemas.get_or_init(|| {
            let mut settings = SchemaSettings::draft07();
            settings.inline_subschemas = true;
            system.schemas(&mut settings.into_generator())
        });

        // Stage 1: the parameters of the system.
        let mut params: toml::Table = self.read("system")?;
        params.remove("name");
        let params = self.draw_settings("system", &schemas.params, params, &|params| system.refuses(params.clone()));
        self.add("system", params.clone());

        // Stage 2: the nodes that follow from these parameters, and the faults that they survive.
        let instance = system.instantiate(params).map_err(|_| InvalidScenario)?;
        let swarm = self.read_swarm(instance.as_ref())?;
        let timers = timers::find(swarm.timeout, &instance.params());
        let mut configured =
            ConfiguredSystem { description, instance: instance.as_ref(), nodes: instance.nodes(), swarm, timers };
        let problems = self.validate(&configured);
        if !problems.is_empty() {
            self.problems.extend(problems);
            return Err(InvalidScenario);
        }
        self.faults_off = faults::left_out(&configured.swarm);

        // Stage 3: the workloads, which an episode may replace.
        let episode = self.choose_episode(&configured);
        let mut args = configured.template().args.clone();
        if let Some(episode) = episode {
            configured.swarm.timeout = configured.timeout_in(episode);
            self.adapt_workloads(&configured, episode, &mut args, phases);
        }
        self.add_workloads(&configured, &schemas.workloads, &args, phases)?;

        // Stage 4: the settings of the run. The kind of run comes first, because it may set the length of the main
        // phase.
        let kind = match episode {
            Some(episode) => RunKind::Episode(episode),
            None => self.choose_crash_states(&configured)?,
        };
        self.add_run(&configured)?;
        self.add_point(&configured);

        // Stage 5: the faults and the actions.
        match kind {
            RunKind::Usual => self.add_usual_faults(&mut configured),
            RunKind::Episode(episode) => self.add_episode(&configured, episode),
            RunKind::CrashStates => self.add_actions(&configured, Actions::Usual),
        }
        Ok(())
    }

    /// Returns the system's own declaration of its swarm, overridden by the keys of `[swarm]`.
    fn read_swarm(&self, instance: &dyn Instance) -> Result<Swarm, InvalidScenario> {
        let mut declared = toml::Table::try_from(instance.swarm()).expect("a declaration can be written as TOML");
        let given: toml::Table = self.read("swarm")?;
        if given.contains_key("application") {
            // These faults leave connections half open, which hardly any driver notices with its default settings.
            declared.extend(toml::toml! { crashes = false partitions = false crash_states = false });
        }
        declared.extend(given);
        let merged: Swarm = from_toml(declared).map_err(|_| InvalidScenario)?;

        // These fields are not keys of `[swarm]`.
        let Swarm { failpoints, workloads, lease, .. } = instance.swarm().clone();
        Ok(Swarm { failpoints, workloads, lease, ..merged })
    }

    /// Applies the workload of an episode, and adds the episode's arguments to `args`.
    fn adapt_workloads(
        &mut self,
        configured: &ConfiguredSystem<'_>,
        episode: &Episode,
        args: &mut toml::Table,
        phases: &mut Set<Phase>,
    ) {
        for (name, value) in &episode.args {
            args.insert(name.clone(), self.resolve(&format!("swarm.args.{name}"), configured.scaled(value.clone())));
        }
        if let Some(workload) = &episode.workload {
            self.replace_main_workloads(workload);
            phases.insert(Phase::Main);
        }
    }

    /// Appends the faults and the actions of a run that has neither an episode nor crash states.
    fn add_usual_faults(&mut self, configured: &mut ConfiguredSystem<'_>) {
        let has_permanent_failure = self.add_permanent_failure(configured);
        if has_permanent_failure {
            // The remaining nodes are a bare majority. They must keep their data, and no action may remove one.
            configured.swarm.corruption = Affected::None;
            configured.swarm.wipes = Affected::None;
        } else {
            self.add_actions(configured, Actions::Usual);
        }
        self.add_faults(configured);
    }

    /// Adds the keys of `[run]` that the scenario does not have.
    fn add_run(&mut self, configured: &ConfiguredSystem<'_>) -> Result<(), InvalidScenario> {
        let given: toml::Table = self.read("run")?;
        let has_failpoints = configured.swarm.failpoints && !configured.description.failpoints.is_empty();
        for (key, value) in &configured.template().run {
            if !given.contains_key(key) && (key != "failpoints" || has_failpoints) {
                let value = self.resolve(&format!("run.{key}"), configured.scaled(value.clone()));
                self.set("run", key, value);
            }
        }
        Ok(())
    }

    /// Gives most seeds of an application a *point*: the number of one fault at one call of its test suite, which the
    /// run injects in place of the generated faults.
    fn add_point(&mut self, configured: &ConfiguredSystem<'_>) {
        let Swarm { application: Some(application), points: Some(points), bad_links, kills, .. } = &configured.swarm
        else {
            return;
        };
        let (Choices::Seed(seed) | Choices::Shared { seed, .. }) = self.choices else { return };

        // In each period, `points` seeds get consecutive points, and the last seed makes an ordinary run. With
        // `points = 2`, the seeds 0, 1, 3 and 4 get the points 0 to 3, and the seeds 2 and 5 are ordinary.
        let period = u64::from(*points) + 1;
        if seed % period == period - 1 {
            return;
        }

        // The highest bit is cleared, because the integers of TOML are signed.
        let earlier_ordinary_runs = seed / period;
        let number = (seed - earlier_ordinary_runs) & (u64::MAX >> 1);
        let mut point = toml::toml! { number = (number as i64) application = (application.clone()) };
        if let Some(target) = configured.nodes_of(bad_links, true) {
            point.insert("bad_links".to_owned(), target.into());
        }
        if let Some(target) = configured.nodes_of(kills, false) {
            point.insert("kills".to_owned(), target.into());
        }
        self.add("run", toml::toml! { point = point });
    }

    /// Only the faults of a cluster test last until a workload ends them.
    fn is_for_cluster_test(&self) -> bool {
        matches!(self.length, MainLength::UpperBound)
    }

    /// A top-level value of the scenario, or its default if it is absent. Fails if it is of another type.
    fn read<T: DeserializeOwned + Default>(&self, key: &str) -> Result<T, InvalidScenario> {
        let Some(value) = self.tree.get(key) else { return Ok(T::default()) };
        document::from_value(value).map_err(|_| InvalidScenario)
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

    /// Sets a key that a top-level table does not have yet, and lists it among the draws of the run.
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

/// Multiplies all durations in a value.
fn scale(value: &mut Value, factor: f64) {
    if factor == 1.0 {
        return;
    }
    match value {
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
