//! The rules of `template.toml`, as they apply to native systems and to programs, and those of `application.toml`.
//!
//! The keys that steer the generator are typed here. The others stay TOML values, because they are the keys of a
//! scenario before its draws and with placeholders, and are validated once they are part of one.

use std::sync::LazyLock;

use serde::Deserialize;
use toml::{Table, Value};

/// The key of the table with the values that apply only to programs.
const OVERRIDES: &str = "programs";

static NATIVE: LazyLock<Template> = LazyLock::new(|| Template::read(false));
static PROGRAMS: LazyLock<Template> = LazyLock::new(|| Template::read(true));
static APPLICATIONS: LazyLock<Template> = LazyLock::new(Template::read_for_applications);

/// The contents of `template.toml`, which explains each table.
pub(super) struct Template {
    pub mix: Mix,
    pub run: Table,
    pub args: Table,
    pub checked_crash_states: CrashStateRuns,
    pub restarts_on_crash_states: CrashStateRuns,
    pub action: Rule,
    pub during_action: Vec<Rule>,
    pub permanent_failure: Rule,
    pub episodes: Vec<Episode>,
    pub faults: Vec<Rule>,
    pub transport_faults: Vec<Rule>,
}

/// The draws that set the density of faults.
pub(super) struct Mix {
    pub share: Value,
    pub pace: Value,
    pub one_alternative: Value,
    pub with_episode: Value,
}

/// The settings of the runs that take crash states.
pub(super) struct CrashStateRuns {
    /// The draw that decides whether a run is one of them.
    pub enabled: Value,
    pub main: Value,
    pub enumerate: Value,
}

/// A sequence of faults that takes most of a run.
pub(super) struct Episode {
    pub name: String,
    /// The probability that a run has the episode, or `None` if it does not apply to this kind of system.
    pub chance: Option<f64>,
    /// The placeholders that must have values.
    pub needs: Value,
    /// The length of the main phase.
    pub main: Value,
    /// The workload that replaces those of the main phase. A system without it does not have the episode.
    pub workload: Option<String>,
    /// The arguments of the main workloads.
    pub args: Table,
    /// How operators act, if they do.
    pub actions: Option<Actions>,
    /// Whether the run never has the usual faults as well.
    pub is_alone: bool,
    pub faults: Vec<Rule>,
}

impl Episode {
    /// Whether a placeholder such as `$lease` must have a value.
    pub(super) fn needs(&self, placeholder: &str) -> bool {
        self.needs.as_array().is_some_and(|needs| needs.contains(&placeholder.into()))
    }
}

/// How operators act in a run.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Actions {
    /// They perform some of the actions, and faults are aimed at these.
    Usual,
    /// They perform all actions, and no fault is aimed at these.
    Undisturbed,
}

/// A rule of the template, from which entries of `[[fault]]` are generated.
#[derive(Clone)]
pub(super) struct Rule {
    /// The name of the rule. It is empty if the generator names the entry.
    pub name: String,
    /// The probability that a run has the rule, or `None` if that is not drawn for this kind of system.
    pub chance: Option<f64>,
    /// The name of the rule whose end triggers this one. This rule has no chance of its own: it is added whenever that
    /// one is.
    pub after: Option<String>,
    /// The number of independent entries, if there are several.
    pub copies: Option<i64>,
    /// In an episode: the number of entries, whose durations grow with their numbers.
    pub steps: Option<i64>,
    /// In an episode: whether there is an entry for each server in turn.
    pub is_rolling: bool,
    /// In an episode: the system calls, if there is an entry for each of them.
    pub calls: Option<Vec<String>>,
    /// The placeholder in which one such entry differs from the others, with its value.
    pub own_placeholder: Option<(&'static str, String)>,
    /// Whether some runs keep only one of its alternatives.
    pub may_narrow: bool,
    /// Whether the drawn pace applies to its `every` and `for`.
    pub is_paced: bool,
    /// The placeholders that must have values, although `keys` does not use them.
    pub needs: Value,
    /// The other keys of the entry.
    pub keys: Table,
}

impl Template {
    pub(super) fn for_system(runs_programs: bool) -> &'static Template {
        if runs_programs { &PROGRAMS } else { &NATIVE }
    }

    pub(super) fn for_applications() -> &'static Template {
        &APPLICATIONS
    }

    /// The names of the episodes and the rules that a scenario can leave out.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        let rules =
            self.faults.iter().chain(&self.transport_faults).chain(&self.during_action).map(|rule| rule.name.as_str());
        self.episodes.iter().map(|episode| episode.name.as_str()).chain(rules)
    }

    fn read_for_applications() -> Template {
        let table = include_str!("application.toml").parse().expect("the template is TOML");
        let mut file = Keys { table, runs_programs: true };
        let mut template = Template::read(true);
        template.run.extend(file.table("run").table);
        template.faults = file.tables("fault").map(Keys::into_rule).collect();
        // The episodes are written for replicated stores. This one occurs only if the scenario asks for it with `load`.
        template.episodes.retain(|episode| episode.needs("$load"));
        file.finish();
        template
    }

    fn read(runs_programs: bool) -> Template {
        let table = include_str!("template.toml").parse().expect("the template is TOML");
        let mut file = Keys { table, runs_programs };
        let mut mix = file.table("mix");
        let template = Template {
            mix: Mix {
                share: mix.required("share"),
                pace: mix.required("pace"),
                one_alternative: mix.required("one_alternative"),
                with_episode: mix.required("with_episode"),
            },
            run: file.table("run").table,
            args: file.table("args").table,
            checked_crash_states: file.table("checked_crash_states").into_crash_state_runs(),
            restarts_on_crash_states: file.table("restarts_on_crash_states").into_crash_state_runs(),
            action: file.table("action").into_rule(),
            during_action: file.tables("during_action").map(Keys::into_rule).collect(),
            permanent_failure: file.table("permanent_failure").into_rule(),
            episodes: file.tables("episode").map(Keys::into_episode).collect(),
            faults: file.tables("fault").map(Keys::into_rule).collect(),
            transport_faults: file.tables("transport_fault").map(Keys::into_rule).collect(),
        };
        mix.finish();
        file.finish();
        template
    }
}

/// The keys of a table of the template that have not been read yet. The template is a part of the program, so a missing
/// key or a wrong type is a panic.
struct Keys {
    table: Table,
    runs_programs: bool,
}

impl Keys {
    fn new(value: Value, runs_programs: bool) -> Keys {
        let Value::Table(mut table) = value else { panic!("expected a table in the template, found {value}") };
        if let Some(Value::Table(overrides)) = table.remove(OVERRIDES)
            && runs_programs
        {
            table.extend(overrides);
        }
        Keys { table, runs_programs }
    }

    fn required(&mut self, key: &str) -> Value {
        self.table.remove(key).unwrap_or_else(|| panic!("the template lacks `{key}`"))
    }

    fn optional<T>(&mut self, key: &str, read: fn(&Value) -> Option<T>) -> Option<T> {
        let value = self.table.remove(key)?;
        Some(read(&value).unwrap_or_else(|| panic!("`{key} = {value}` in the template has the wrong type")))
    }

    fn text(&mut self, key: &str) -> Option<String> {
        self.optional(key, |value| value.as_str().map(str::to_owned))
    }

    fn chance(&mut self) -> Option<f64> {
        self.optional("enabled", |enabled| enabled.get("chance")?.as_float())
    }

    fn table(&mut self, key: &str) -> Keys {
        Keys::new(self.required(key), self.runs_programs)
    }

    fn tables(&mut self, key: &str) -> impl Iterator<Item = Keys> {
        let Value::Array(tables) = self.required(key) else { panic!("expected [[{key}]] in the template") };
        tables.into_iter().map(|table| Keys::new(table, self.runs_programs))
    }

    /// Asserts that all keys have been read.
    fn finish(self) {
        assert!(self.table.is_empty(), "the template has unknown keys: {}", self.table);
    }

    fn into_crash_state_runs(mut self) -> CrashStateRuns {
        let runs = CrashStateRuns {
            enabled: self.required("enabled"),
            main: self.required("main"),
            enumerate: self.required("enumerate"),
        };
        self.finish();
        runs
    }

    fn into_episode(mut self) -> Episode {
        let episode = Episode {
            name: self.text("name").expect("each episode has a name"),
            chance: self.chance(),
            needs: self.required("needs"),
            main: self.required("main"),
            workload: self.text("workload"),
            actions: self.optional("actions", |mode| mode.clone().try_into().ok()),
            is_alone: self.optional("alone", Value::as_bool).unwrap_or(false),
            args: self.table("args").table,
            faults: self.tables("fault").map(Keys::into_rule).collect(),
        };
        self.finish();
        episode
    }

    fn into_rule(mut self) -> Rule {
        Rule {
            name: self.text("name").unwrap_or_default(),
            chance: self.chance(),
            after: self.text("after"),
            copies: self.optional("copies", Value::as_integer),
            steps: self.optional("steps", Value::as_integer),
            is_rolling: self.optional("rolling", Value::as_bool).unwrap_or(false),
            calls: self.optional("calls", |calls| calls.clone().try_into().ok()),
            own_placeholder: None,
            may_narrow: self.optional("narrow", Value::as_bool).unwrap_or(true),
            is_paced: self.optional("paced", Value::as_bool).unwrap_or(true),
            needs: self.table.remove("needs").unwrap_or(Value::Array(Vec::new())),
            keys: self.table,
        }
    }
}
