//! The system `programs`: servers and clients as they ship, named by the scenario.
//!
//! | file | contents |
//! |---|---|
//! | `params`, `role`, `template` | the keys of `[system]`, and their placeholders |
//! | `output`, `folds` | lines become events; the selectors, invariants and metrics over them |
//! | `nodes` | what runs on a server, and the wait for it |
//! | `client`, `history` | a program that prints its operations, and their check |
//! | `redis`, `connect` | the built-in clients |

mod client;
mod connect;
mod folds;
mod history;
mod nodes;
mod output;
mod params;
mod redis;
mod role;
mod template;

use std::collections::BTreeMap;

use seedbed::check::Linearizable;
use seedbed::models::{Kv, KvOp};
use seedbed::program::Executable;
use seedbed::scenario::{Diagnostic, suggest};
use seedbed::{Cluster, Manifest, Phase, System};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use folds::{Candidates, Invariant, Metrics, Selector};
use history::Judged;
use output::{Event, READY, event_name};
use params::{CLIENT, Params};
pub(crate) use role::Source;

pub(crate) const NAME: &str = "programs";

/// The system of a scenario that says `name = "programs"`: see `scenarios/programs.md`. It has `[system]` as it is
/// written, before any draw.
#[derive(Default, Deserialize)]
#[serde(transparent)]
pub(crate) struct Programs(Table);

impl Programs {
    /// The value of a key. If it is wrong, [`Params`] reports that.
    fn read<T: DeserializeOwned + Default>(&self, key: &str) -> T {
        self.0.get(key).and_then(|value| value.clone().try_into().ok()).unwrap_or_default()
    }

    fn roles(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.0.get("roles").and_then(Value::as_table).into_iter().flatten()
    }

    fn executables(&self) -> impl Iterator<Item = Executable> {
        let versions = self.roles().filter_map(|(_, role)| role.get("versions")?.as_table()).flatten();
        self.roles().chain(versions).filter_map(|(_, table)| Source::in_table(table).executable())
    }

    fn declare_clients(&self, m: &mut Manifest<Self>) {
        let client = self.roles().find(|(name, _)| *name == CLIENT).map(|(_, client)| client);
        // Without a file, all kinds are shown.
        let has = |key| client.is_none_or(|client| client.get(key).is_some());
        if has("command") || has("bin") {
            m.workload("program", client::run).ops::<history::Printed>();
            m.check::<Judged<0>>().check::<Judged<1>>().check::<Judged<2>>();
        } else if has("redis") {
            m.ops::<KvOp>().check::<Linearizable<Kv>>();
        }
        if has("redis") {
            m.workload("mixed", redis::mixed).workload("read-all", redis::read_all);
            m.suggest_on(Phase::Final, "read-all", "client-0");
        }
        if has("connect") {
            m.workload("connect", connect::any).workload("connect-all", connect::all).ops::<connect::Connection>();
            m.suggest_on(Phase::Final, "connect-all", "client-0");
        }
        m.client_role(CLIENT).workload("ready", nodes::await_ready);
        let mut ready = self.roles().filter_map(|(_, role)| role.get("ready")).peekable();
        if ready.peek().is_some() {
            m.suggest_on(Phase::Setup, "ready", "client-0");
        }
        if ready.any(|ready| ready.get("port").is_none()) {
            m.named_event(&event_name(READY), &[], true);
        }
    }

    fn declare_events(&self, m: &mut Manifest<Self>) {
        let invariants: BTreeMap<String, Invariant> = self.read("invariants");
        for (name, event) in self.read::<BTreeMap<String, Event>>("events") {
            let is_forbidden = invariants.values().any(|invariant| invariant.never && invariant.event == name);
            m.named_event(&event_name(&name), &event.field_names(), !event.optional && !is_forbidden);
        }
        for (name, invariant) in invariants {
            m.named_invariant(&format!("invariant:{name}"), move |on| invariant.subscribe(on));
        }
        for (name, selector) in self.read::<BTreeMap<String, Selector>>("selectors") {
            m.named_selector(&name, move |on| selector.subscribe(on), Candidates::nodes);
        }
        let Metrics { work, consistency } = self.read("metrics");
        work.into_iter().for_each(|event| _ = m.named_work(&event_name(&event)));
        consistency.into_iter().for_each(|events| _ = m.named_consistency(move |on| events.subscribe(on)));
    }

    /// The first key that a draw or a fault has changed, although it is declared once for all runs.
    fn changed(&self, params: &Params) -> Option<String> {
        fn differs<T: Serialize + DeserializeOwned + Default>(
            system: &Programs,
            key: &str,
            used: &T,
        ) -> Option<String> {
            (Value::try_from(system.read::<T>(key)).ok() != Value::try_from(used).ok()).then(|| key.to_owned())
        }
        let of_role = |(name, role): (&String, &role::Role)| {
            let mut used = role.versions.values().filter_map(role::Version::executable).chain(role.executable());
            let written = self.roles().find(|(known, _)| *known == name).map(|(_, written)| written);
            let has = |key| written.is_some_and(|written| written.get(key).is_some());
            let is_same = written.is_some()
                && used.all(|used| self.executables().any(|declared| declared == used))
                && [role.redis.is_some(), role.connect.is_some(), role.ready.is_some()]
                    == ["redis", "connect", "ready"].map(has);
            (!is_same).then(|| format!("roles.{name}"))
        };
        (params.roles.iter().find_map(of_role))
            .or_else(|| differs(self, "events", &params.events))
            .or_else(|| differs(self, "selectors", &params.selectors))
            .or_else(|| differs(self, "invariants", &params.invariants))
            .or_else(|| differs(self, "metrics", &params.metrics))
    }
}

impl System for Programs {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name(NAME, "The executables that the scenario names").invariant::<nodes::Complaints>();
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        for (name, _) in self.roles().filter(|(name, _)| *name != CLIENT) {
            let role = name.clone();
            m.role(name, move |params| nodes::serve(params, role.clone()));
        }
        self.executables().for_each(|executable| _ = m.executable(executable));
        self.declare_clients(m);
        self.declare_events(m);
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        let help =
            "executables, events and what follows them can be neither drawn nor changed by a fault; see `versions`";
        let changed =
            |key: String| Diagnostic::error(format!("`{key}` is not the same in every run")).key(key).help(help);
        if let Some(mistake) = params.mistake().or_else(|| self.changed(params).map(changed)) {
            cluster.refuse(mistake);
            return;
        }
        let (clients, servers): (Vec<_>, Vec<_>) = params.roles.iter().partition(|(name, _)| *name == CLIENT);
        servers.iter().chain(&clients).for_each(|(name, role)| _ = cluster.nodes(name, role.count));
        let nodes = cluster.list().iter().filter(|node| node.role != CLIENT).map(|node| node.name.as_str());
        let known: Vec<&str> = servers.iter().map(|(name, _)| name.as_str()).chain(nodes).collect();
        if let Some((key, server)) = params.roles[CLIENT].servers().filter(|(_, server)| !known.contains(server)) {
            let help = suggest(server, "servers", known);
            let problem = Diagnostic::error(format!("expected a role or a node, found `{server}`"));
            cluster.refuse(problem.key(format!("roles.client.{key}")).help(help));
        }
    }
}
