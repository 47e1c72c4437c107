//! The keys of `[system]`, and the mistakes that involve several of them.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use schemars::JsonSchema;
use seedbed::NodeId;
use seedbed::scenario::{Diagnostic, suggest};
use serde::{Deserialize, Serialize};

use super::folds::{Invariant, Metrics, Selector, Use};
use super::history::Log;
use super::output::{Event, READY};
use super::role::Role;

/// The role on which workloads run.
pub(super) const CLIENT: &str = "client";

/// The version that a role's own keys describe.
const BASE: &str = "base";

/// The programs of a scenario.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Params {
    /// What the nodes run, by role. Workloads run on the role `client`; all others are servers.
    pub(super) roles: BTreeMap<String, Role>,
    /// Which of their `versions` the roles run. One that lacks it runs its own keys, which are the version "base".
    #[serde(default = "base")]
    pub(super) version: String,
    /// Lines of output that are events. `leader` here is `program.leader` in triggers and expectations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) events: BTreeMap<String, Event>,
    /// Targets of faults, which follow the events.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) selectors: BTreeMap<String, Selector>,
    /// Properties of the events. The signature of `one-leader` is `invariant:one-leader`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) invariants: BTreeMap<String, Invariant>,
    /// The events behind load balance and consistency latency.
    pub(super) metrics: Option<Metrics>,
    /// The nodes that have printed their `ready` line. The first incarnations of a run share its parameters.
    #[serde(skip)]
    pub(super) ready: Rc<RefCell<BTreeSet<NodeId>>>,
    /// The history of the client programs. All workloads of a run share its parameters.
    #[serde(skip)]
    pub(super) log: OnceCell<Rc<Log>>,
}

fn base() -> String {
    BASE.to_owned()
}

impl Params {
    /// The first mistake.
    pub(super) fn mistake(&self) -> Option<Diagnostic> {
        (self.bad_name().or_else(|| self.bad_role()).or_else(|| self.bad_version()))
            .or_else(|| self.bad_event())
            .or_else(|| self.bad_fold())
    }

    fn bad_name(&self) -> Option<Diagnostic> {
        let tables: [(_, Vec<_>); 4] = [
            ("roles", self.roles.keys().collect()),
            ("events", self.events.keys().collect()),
            ("selectors", self.selectors.keys().collect()),
            ("invariants", self.invariants.keys().collect()),
        ];
        let is_plain = |name: &str| {
            name.starts_with(|c: char| c.is_ascii_alphabetic())
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        };
        tables.into_iter().find_map(|(table, names)| {
            let name = names.into_iter().find(|name| !is_plain(name))?;
            let title = format!("expected a name of letters, digits, `-` and `_`, found {name:?}");
            Some(Diagnostic::error(title).key(format!("{table}.{name}")))
        })
    }

    fn bad_role(&self) -> Option<Diagnostic> {
        let mistake = self.roles.iter().find_map(|(name, role)| {
            let (key, problem) = role.mistake(name == CLIENT)?;
            Some(problem.key(format!("roles.{name}.{key}")))
        });
        let help = "add [system.roles.client] with `command`, `bin`, `redis` or `connect`";
        let missing = || Diagnostic::error("expected the role `client`, found none").key("roles").help(help);
        mistake.or_else(|| (!self.roles.contains_key(CLIENT)).then(missing))
    }

    fn bad_version(&self) -> Option<Diagnostic> {
        let known = || self.roles.values().flat_map(|role| role.versions.keys().map(String::as_str)).chain([BASE]);
        if known().any(|known| known == self.version) {
            return None;
        }
        let problem = Diagnostic::error(format!("no role has the version `{}`", self.version));
        Some(problem.key("version").help(suggest(&self.version, "versions", known())))
    }

    fn bad_event(&self) -> Option<Diagnostic> {
        self.events.iter().find_map(|(name, event)| {
            let problem = if name == READY {
                Diagnostic::error("the event `ready` is built in").help("give a role the key `ready`")
            } else if event.line.is_none() && event.json.is_none() {
                Diagnostic::error("expected `line` or `json`, found neither")
            } else {
                return None;
            };
            Some(problem.key(format!("events.{name}")))
        })
    }

    fn bad_fold(&self) -> Option<Diagnostic> {
        let selectors = self.selectors.iter().map(|(name, it)| (format!("selectors.{name}"), it.uses(), None));
        let invariants =
            self.invariants.iter().map(|(name, it)| (format!("invariants.{name}"), it.uses(), it.mistake()));
        let metrics = self.metrics.iter().map(|it| ("metrics".to_owned(), it.uses(), None));
        selectors.chain(invariants).chain(metrics).find_map(|(table, uses, mistake)| {
            let unknown = |used: &Use<'_>| Some(self.unknown(used)?.key(format!("{table}.{}", used.key)));
            mistake.map(|title| Diagnostic::error(title).key(table.as_str())).or_else(|| uses.iter().find_map(unknown))
        })
    }

    /// The error for an event or a field that is not declared.
    fn unknown(&self, &Use { event, field, .. }: &Use<'_>) -> Option<Diagnostic> {
        let Some(declared) = self.events.get(event) else {
            let help = suggest(event, "those of [system.events]", self.events.keys().map(String::as_str));
            return Some(Diagnostic::error(format!("unknown event `{event}`")).help(help));
        };
        let fields = declared.field_names();
        let field = field.filter(|field| fields.iter().all(|known| known != field))?;
        let help = suggest(field, "its fields", fields.iter().map(String::as_str));
        Some(Diagnostic::error(format!("the event `{event}` has no field `{field}`")).help(help))
    }
}
