//! The system `programs`, which every `dst` has: its scenario names the executables, and nobody writes Rust for it.
//!
//! | file | contents |
//! |---|---|
//! | `params`, `template` | the keys of `[system]`, and their placeholders |
//! | `output` | lines become events |
//! | `nodes` | what runs on a server, and the wait for it |
//! | `redis`, `client` | the two kinds of client: ours for Redis' protocol, and a program that prints its operations |

mod client;
mod nodes;
mod output;
mod params;
mod redis;
mod template;

use std::collections::BTreeMap;

use serde::Deserialize;
use sim::check::Linearizable;
use sim::models::{Kv, KvOp};
use sim::program::Executable;
use sim::scenario::suggest;
use sim::{Cluster, Manifest, Phase, System};
use toml::Value;

use output::{Event, READY};
use params::{CLIENT, Params};

pub(crate) const NAME: &str = "programs";

/// The system of a scenario that says `name = "programs"`: see `scenarios/README.md`.
///
/// Its roles, executables and events are those of one file. The default has none, and serves for the schema.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Programs {
    roles: BTreeMap<String, Declared>,
    events: BTreeMap<String, Value>,
}

/// What a role declares for all seeds. Any value is accepted here, since [`Params`] reports the wrong ones.
#[derive(Debug, Deserialize)]
struct Declared {
    command: Option<Value>,
    bin: Option<Value>,
    workspace: Option<Value>,
    ready: Option<Value>,
    redis: Option<Value>,
}

impl Declared {
    fn executable(&self) -> Option<Executable> {
        let [command, bin, workspace] = [&self.command, &self.bin, &self.workspace].map(|it| it.as_ref()?.as_str());
        params::executable(command, bin, workspace)
    }
}

impl Programs {
    fn executables(&self) -> impl Iterator<Item = Executable> {
        self.roles.values().filter_map(Declared::executable)
    }
}

impl System for Programs {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name(NAME, "The executables that the scenario names");
        m.ops::<KvOp>().check::<Linearizable<Kv>>().invariant::<nodes::Complaints>();
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        for name in self.roles.keys().filter(|name| *name != CLIENT) {
            let role = name.clone();
            m.role(name, move |params| nodes::serve(params, role.clone()));
        }
        m.client_role(CLIENT);
        self.executables().for_each(|executable| _ = m.executable(executable));
        for (name, event) in &self.events {
            let event = event.clone().try_into::<Event>().unwrap_or_default();
            m.named_event(&output::event_name(name), &event.field_names(), !event.optional);
        }
        let is_redis = self.roles.get(CLIENT).map(|client| client.redis.is_some());
        if is_redis != Some(false) {
            m.workload("mixed", redis::mixed).workload("read-all", redis::read_all);
            m.suggest_on(Phase::Final, "read-all", "client-0");
        }
        if is_redis != Some(true) {
            m.workload("program", client::run);
        }
        m.workload("ready", nodes::await_ready);
        if self.roles.values().any(|role| role.ready.is_some()) {
            m.named_event(&output::event_name(READY), &[], true).suggest_on(Phase::Setup, "ready", "client-0");
        }
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        let (clients, servers): (Vec<_>, Vec<_>) = params.roles.iter().partition(|(name, _)| *name == CLIENT);
        for (name, role) in servers.iter().chain(&clients) {
            cluster.nodes(name, role.count);
            if role.executable().is_some_and(|used| self.executables().all(|declared| declared != used)) {
                let help = "`command`, `bin` and `workspace` can be neither drawn nor changed by a fault";
                cluster.refuse(format!("the executable of `{name}` is not the same in every run\nhelp: {help}"));
            }
        }
        if let Some(redis) = &params.roles[CLIENT].redis {
            let nodes = cluster.list().iter().filter(|node| node.role != CLIENT).map(|node| node.name.as_str());
            let known: Vec<&str> = servers.iter().map(|(name, _)| name.as_str()).chain(nodes).collect();
            if !known.contains(&redis.server.as_str()) {
                let help = suggest(&redis.server, "servers", known);
                cluster
                    .refuse(format!("`redis.server` is `{}`, expected a role or a node\nhelp: {help}", redis.server));
            }
        }
    }
}
