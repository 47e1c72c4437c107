//! The system `programs`: unmodified servers and clients, which the scenario specifies.
//!
//! A directory imports only from lower layers.
//!
//! | layer | directory | contents |
//! |---|---|---|
//! | 0 | `base` | texts with placeholders, and the search for patterns |
//! | 1 | `wire` | the transports for requests, and the classification of replies |
//! | 2 | `config` | the keys of `[system]`, and their validation |
//! | 3 | `session` | a client's link to one server at a time |
//! | 4 | `setup` | initial disks, steps and actions, and the wait for the servers |
//! | 5 | `server` | what runs on a server |
//! | 6 | `clients` | the workloads of the role `client`, and the checks of their history |

mod base;
mod clients;
mod config;
mod server;
mod session;
mod setup;
mod wire;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};

use seedbed::program::Executable;
use seedbed::scenario::Diagnostic;
use seedbed::system::{Swarm, skip_trial};
use seedbed::{Client, Cluster, Date, Manifest, NoArgs, Phase, System};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use base::template::CLIENT;
use clients::history::{HistoryFitsModel, HistoryIsLinearizable, Printed, TransactionsAreIsolated};
use clients::replicas::{self, ReplicasAgree};
use clients::service::{RepliesMatch, ServersServe};
use clients::versions::VersionsHold;
use clients::watch::WatchesHold;
use clients::{connect, mixed, program, read_all, trial};
use config::events::{Event, READY, event_name};
use config::folds::{Candidates, Invariant, Metrics, Selector};
use config::params::Params;
use config::request::Requests;
pub(crate) use config::role::Source;
use config::role::{Mount, installed};
use config::{operations, role};
use wire::SHELL;

pub(crate) const NAME: &str = "programs";

/// The system of a scenario with `name = "programs"`; see "Programs" in the Seedbed book. It holds `[system]` as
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

    fn actions(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.0.get("actions").and_then(Value::as_table).into_iter().flatten()
    }

    /// The files and directories of the host that the disks begin with.
    fn copies(&self) -> impl Iterator<Item = &str> {
        let entries = self.roles().filter_map(|(_, role)| role.get("disk")?.as_table()).flatten();
        entries.filter_map(|(_, entry)| entry.get("copy")?.as_str())
    }

    /// The root directory of the role with this name, or of the role of this node.
    fn root_of(&self, on: &str) -> Option<&str> {
        let is_meant = |role: &str| on == role || on.rsplit_once('-').is_some_and(|(of_node, _)| of_node == role);
        self.roles().find(|(role, _)| is_meant(role))?.1.get("root")?.as_str()
    }

    /// The executables of the roles, and those of all commands.
    fn executables(&self) -> Vec<Executable> {
        let mut all = Vec::new();
        // Each command, with the role or the node on which it runs.
        let mut commands = Vec::new();
        for (name, role) in self.roles() {
            let tables_in = |key| role.get(key).and_then(Value::as_table).into_iter().flat_map(|table| table.values());
            for source in [role].into_iter().chain(tables_in("versions")).map(Source::in_table) {
                match source.command {
                    Some(command) if self.root_of(name).is_some() => commands.push((command, name.as_str())),
                    _ => all.extend(source.executable()),
                }
            }
            let handshake = role.get("connect").and_then(|connect| connect.get("handshake"));
            let steps = ["init", "after_start", "dump", "connect"].into_iter().filter_map(|key| role.get(key));
            steps.chain(handshake).chain(tables_in("operations")).for_each(|it| add_commands(it, name, &mut commands));
        }
        let steps = self.actions().map(|(_, requests)| requests).chain(self.0.get("setup"));
        steps.for_each(|requests| add_commands(requests, CLIENT, &mut commands));
        all.extend(self.copies().map(|_| installed(SHELL)));
        all.extend(commands.into_iter().map(|(command, on)| match self.root_of(on) {
            Some(root) => Executable::in_root(root, command),
            None => installed(command),
        }));
        let mut names = BTreeSet::new();
        all.retain(|executable| names.insert(executable.name().to_owned()));
        all
    }

    fn declare_host(&self, m: &mut Manifest<Self>) {
        self.executables().into_iter().for_each(|executable| _ = m.executable(executable));
        let mounts = self.roles().filter_map(|(_, role)| role.get("mounts")?.as_array()).flatten();
        let mounts = mounts.filter_map(|mount| Some(mount.clone().try_into::<Mount>().ok()?.host));
        let roots = self.roles().filter_map(|(name, _)| self.root_of(name));
        let paths: BTreeSet<_> = mounts.chain(self.copies().chain(roots).map(str::to_owned)).collect();
        paths.into_iter().for_each(|path| _ = m.mount(path));
        self.read::<Vec<String>>("packages").iter().for_each(|package| _ = m.package(package));
    }

    fn declare_clients(&self, m: &mut Manifest<Self>) {
        let client = self.roles().find(|(name, _)| *name == CLIENT).map(|(_, client)| client);
        // Without a file, all kinds are shown.
        let has = |key| client.is_none_or(|client| client.get(key).is_some());
        let has_program = has("command") || has("bin");
        if has_program {
            m.workload("program", program::run);
        }
        if has("operations") {
            m.workload("mixed", mixed::run).precondition("mixed", mixed::check).workload("read-all", read_all::run);
            m.suggest_on(Phase::Final, "read-all", "client-0");
        }
        if has_program || has("operations") {
            m.some_ops::<Printed>(|kind| client.is_none_or(|client| records(client, kind)));
            m.check::<HistoryIsLinearizable>().check::<TransactionsAreIsolated>().check::<HistoryFitsModel>();
        }
        if has("operations") {
            m.check::<VersionsHold>().check::<WatchesHold>().check::<ServersServe>().check::<RepliesMatch>();
        }
        if client.is_none() || self.roles().any(|(_, role)| role.get("dump").is_some()) {
            m.check::<ReplicasAgree>().named_event(replicas::AGREED, &[], false);
        }
        if client.is_none() || !has_program && !has("operations") {
            m.workload("connect", connect::any).workload("connect-all", connect::all).ops::<connect::Connection>();
            m.suggest_on(Phase::Final, "connect-all", "client-0");
        }
        m.client_role(CLIENT).workload("ready", get_ready);
        let needs_setup = |role: &Value| {
            ["ready", "disk", "init", "after_start", "operations"].iter().any(|key| role.get(key).is_some())
        };
        if self.0.contains_key("setup") || self.roles().any(|(_, role)| needs_setup(role)) {
            m.suggest_on(Phase::Setup, "ready", "client-0");
        }
        if self.roles().filter_map(|(_, role)| role.get("ready")).any(|ready| ready.get("port").is_none()) {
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

    fn first_error(&self, params: &Params) -> Option<Diagnostic> {
        let help =
            "executables, events and keys that depend on them cannot be drawn or changed by a fault; see `versions`";
        let changed =
            |key: String| Diagnostic::error(format!("`{key}` is not the same in every run")).key(key).help(help);
        params.first_error().or_else(|| self.changed(params).map(changed))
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
        let declared = self.executables();
        let is_known = |used: Executable| {
            let in_root = |(role, _): (&String, _)| Some(Executable::in_root(self.root_of(role)?, used.name()));
            declared.contains(&used) || self.roles().filter_map(in_root).any(|it| declared.contains(&it))
        };
        let is_declared = |requests: &Requests| {
            requests.iter().filter_map(|it| it.run.as_ref()).all(|it| is_known(installed(it.executable())))
        };
        let of_role = |(name, role): (&String, &role::Role)| {
            let versions = role.versions.values().filter_map(role::Version::executable);
            let coprocess =
                role.connect.iter().filter_map(|connect| Some(installed(connect.run.as_ref()?.executable())));
            let mut lists = role
                .operations
                .all()
                .chain([&role.init, &role.after_start, &role.dump])
                .chain(role.connect.iter().map(|it| &it.handshake));
            let written = self.roles().find(|(known, _)| *known == name).map(|(_, written)| written);
            let has = |key| written.is_some_and(|written| written.get(key).is_some());
            let is_same = written.is_some()
                && versions.chain(role.executable()).chain(coprocess).all(is_known)
                && role.root.as_deref() == self.root_of(name)
                && lists.all(is_declared)
                && [!role.operations.is_empty(), role.ready.is_some()] == ["operations", "ready"].map(has);
            (!is_same).then(|| format!("roles.{name}"))
        };
        let are_actions_declared =
            params.actions.keys().eq(self.actions().map(|(name, _)| name).collect::<BTreeSet<_>>())
                && params.actions.values().all(is_declared);
        (params.roles.iter().find_map(of_role))
            .or_else(|| (!is_declared(&params.setup)).then(|| "setup".to_owned()))
            .or_else(|| (!are_actions_declared).then(|| "actions".to_owned()))
            .or_else(|| differs(self, "events", &params.events))
            .or_else(|| differs(self, "selectors", &params.selectors))
            .or_else(|| differs(self, "invariants", &params.invariants))
            .or_else(|| differs(self, "metrics", &params.metrics))
    }
}

/// Whether the history of the role `client` can have operations of this kind. The table has not been validated.
fn records(client: &Value, kind: &str) -> bool {
    let Some(table) = client.get("operations").and_then(Value::as_table) else { return true };
    // A table that is drawn has no operations of its own.
    if table.contains_key("one_of") || client.get("history").is_some_and(|history| history.get("one_of").is_some()) {
        return true;
    }
    let model = client.get("history").and_then(|history| history.get("model"));
    model
        .map_or(Some("kv"), Value::as_str)
        .is_none_or(|model| operations::is_recorded(kind, model, |it| table.contains_key(it)))
}

/// Adds the executables of a request or a list of requests that has not been validated, each with the role or the node
/// on which it runs. That is `home` unless the request names another.
fn add_commands<'a>(requests: &'a Value, home: &'a str, commands: &mut Vec<(&'a str, &'a str)>) {
    let on = requests.get("on").and_then(Value::as_str).unwrap_or(home);
    match (requests, requests.get("run")) {
        (Value::String(_), _) => commands.push((SHELL, on)),
        (Value::Array(list), _) => list.iter().for_each(|request| add_commands(request, home, commands)),
        (_, Some(run)) => commands.push((run.get(0).and_then(Value::as_str).unwrap_or(SHELL), on)),
        _ => {}
    }
}

/// The workload `ready`: it waits for the servers, runs the steps of `setup`, and tries the operations.
async fn get_ready(cx: Client<Params>, _: NoArgs) {
    let has_operations = !cx.params.roles[CLIENT].operations.is_empty();
    if cx.index == 0 && setup::run(&cx.params).await && has_operations && (cx.params.trial || !skip_trial()) {
        trial::run(&cx.params).await;
    }
}

impl System for Programs {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name(NAME, "Unmodified executables that the scenario specifies");
        m.named_invariant("program", crate::violations::oracle);
        m.allow_snapshots();
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        self.roles().filter(|(name, _)| *name != CLIENT).for_each(|(name, _)| _ = m.role(name, server::serve));
        self.declare_host(m);
        self.declare_clients(m);
        self.declare_events(m);
        for (name, _) in self.actions() {
            let action = name.clone();
            m.action(name, move |cx, NoArgs {}| setup::act(cx, action.clone()));
            m.named_event(&setup::action_event(name), &[], false);
        }
    }

    fn before_run(&self, params: &dyn Fn() -> Option<Params>, date: Date) -> Result<Box<dyn Any>, Diagnostic> {
        let has_init = self.roles().any(|(_, role)| role.get("init").is_some());
        // `build` reports invalid parameters.
        match has_init.then(params).flatten().filter(|params| self.first_error(params).is_none()) {
            Some(params) => setup::hold_images(&params, date),
            None => Ok(Box::new(())),
        }
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        if let Some(error) = self.first_error(params) {
            cluster.refuse(error);
            return;
        }
        for first in params.nodes().iter().filter(|node| node.index == 0) {
            cluster.nodes(&first.role, params.roles[&first.role].count);
        }
    }

    fn swarm(&self, params: &Params) -> Swarm {
        // A program of the user's may write the same values again after a restart.
        let client_restarts = params.roles.get(CLIENT).is_some_and(|client| client.executable().is_none());
        // Most servers exit at a disk error by design, and an action such as a promotion is safe only at some times.
        Swarm { disk_errors: false.into(), actions: Some(Vec::new()), client_restarts, ..Swarm::default() }
    }
}
