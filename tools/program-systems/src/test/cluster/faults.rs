//! Turns the faults that a cluster test asks for into a *fault scenario*.
//!
//! A fault scenario is never run by itself. The harness validates and plans it like any other scenario, and then
//! injects its faults into the running test.

use seedbed::control::{Choice, Control, Rules};
use seedbed::existing_tests::{AWAIT, NAME};
use seedbed::scenario::Diagnostic;
use seedbed::system::Swarm;
use seedbed::{Manifest, NoArgs, System, Topology};
use seedbed_linux::program::Executable;
use toml::{Table, Value, toml};

use super::nodes::TEST_NODE;
use super::protocol::{Faults, SwarmSettings};
use super::{EVENT, SERVER, TestCluster, declare_selector};
use crate::servers::Printed;

/// The kinds of fault of a swarm that act on one node. A spared node has none of them.
const NODE_FAULTS: [&str; 9] = [
    "crashes",
    "kills",
    "pauses",
    "slow_disks",
    "disk_errors",
    "full_disks",
    "corruption",
    "wipes",
    "permanent_failures",
];

/// The targets of a swarm or a file that has not been healed.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Draws {
    OnAnyNodes,
    OnListedNodes,
}

impl Faults {
    /// `None` for faults that the test has named.
    pub(super) fn draws(&self) -> Option<Draws> {
        match self {
            Faults::Rules(_) => None,
            Faults::Swarm(swarm) if swarm.keys.values().any(Value::is_array) => Some(Draws::OnListedNodes),
            Faults::Swarm(_) | Faults::File(_) => Some(Draws::OnAnyNodes),
        }
    }
}

/// A fault scenario that is ready to be injected.
pub(super) struct FaultRequest {
    targets: FaultTargets,
    text: String,
    choice: Choice,
}

impl FaultRequest {
    /// `number` is mixed into the seed of its draws.
    pub(super) fn inject(&self, control: &Control<'_>, number: usize) -> Result<Rules, String> {
        let injected = control.inject(&self.targets, &self.text, number, self.choice);
        injected.map_err(|error| describe(&error.diagnostics()[0]))
    }
}

impl TestCluster {
    /// Fails if the faults are invalid in a way that the harness would not notice.
    pub(super) fn fault_request(&self, faults: Faults) -> Result<FaultRequest, String> {
        let servers = self.server_ids().len();
        // Faults that the test calls by name are a part of its workload, so shrinking must keep them.
        let choice = match faults {
            Faults::Rules(_) => Choice::Workload,
            Faults::Swarm(_) | Faults::File(_) if servers == 0 => {
                return Err("expected a node for the faults, found none; add or `declare` the nodes first".to_owned());
            }
            Faults::Swarm(_) | Faults::File(_) => {
                self.seeded_injections.update(|count| count + 1);
                Choice::Seed(self.seeded_injections.get())
            }
        };

        let mut targets = FaultTargets { servers: servers.max(1), has_leader: false };
        if let Faults::Swarm(SwarmSettings { leader: Some(event), .. }) = &faults {
            self.follow_leader(event);
            targets.has_leader = true;
        }
        let mut nodes = Vec::from_iter(self.servers.borrow().iter().map(|server| server.name.clone()));
        nodes.push(TEST_NODE.to_owned());
        Ok(FaultRequest { targets, text: scenario(faults, &nodes)?, choice })
    }
}

/// The system of a fault scenario. It only declares the nodes, events and operations that the faults can name.
struct FaultTargets {
    servers: usize,
    has_leader: bool,
}

impl System for FaultTargets {
    type Params = NoArgs;

    fn describe(m: &mut Manifest<Self>) {
        m.name(NAME, "A cluster test").client_role(NAME).role(SERVER, async |_| {});
        m.workload("idle", async |_, _: NoArgs| {});
        // This executable is never run. Declaring one makes a swarm include the faults that are specific to programs.
        m.executable(Executable::installed(NAME));
        m.named_event(EVENT, &["name".to_owned(), "with".to_owned()], false);
        m.named_event(AWAIT, &[], false);
        m.some_ops::<Printed>(|kind| ["read", "write", "cas", "txn"].contains(&kind));
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        if self.has_leader {
            declare_selector(m);
        }
    }

    fn build(&self, _: &NoArgs, cluster: &mut Topology) {
        cluster.nodes(NAME, 1).nodes(SERVER, self.servers);
    }

    fn swarm(&self, _: &NoArgs) -> Swarm {
        default_swarm()
    }
}

/// Disk errors are off by default: most code panics at one, and nothing restarts a node unless the test asks for that.
fn default_swarm() -> Swarm {
    Swarm { disk_errors: false.into(), crash_states: false, ..Swarm::default() }
}

/// Returns the text of the fault scenario. `nodes` has the names of all nodes. Fails if the faults come from a file
/// that is invalid.
fn scenario(faults: Faults, nodes: &[String]) -> Result<String, String> {
    // The test heals the faults itself, so the main phase only has to outlast the test.
    let mut run = toml! { main = "24h" };
    let mut scenario = Table::new();
    match faults {
        Faults::Rules(rules) => {
            // Faults that the test calls by name are not subject to a fault budget.
            run.extend(toml! { max_down = "all" });
            scenario.insert("fault".to_owned(), rules.into());
        }
        Faults::Swarm(swarm) => {
            if swarm.cancellations != Some(false) {
                scenario.insert("fault".to_owned(), cancellations(&swarm.spare).into());
            }
            scenario.insert("swarm".to_owned(), swarm_table(swarm, nodes).into());
        }
        Faults::File(text) => scenario = read_file(&text, &mut run)?,
    }

    scenario.extend(toml! { system = { name = NAME } });
    scenario.insert("run".to_owned(), run.into());
    Ok(scenario.to_string())
}

/// Returns `[swarm]`, in which targets stand for the lists of nodes.
fn swarm_table(SwarmSettings { spare, mut keys, .. }: SwarmSettings, nodes: &[String]) -> Table {
    // A target has no union, so a list becomes all nodes but the others.
    for (_, value) in keys.iter_mut() {
        if let Value::Array(listed) = value {
            let others = nodes.iter().filter(|node| !listed.iter().any(|name| name.as_str() == Some(node)));
            *value = without("all", others).into();
        }
    }
    if spare.is_empty() {
        return keys;
    }

    let defaults = Table::try_from(default_swarm()).expect("a swarm can be written as TOML");
    for kind in NODE_FAULTS {
        let affected = match keys.get(kind).unwrap_or(&defaults[kind]) {
            Value::String(target) => target,
            Value::Boolean(true) if kind == "pauses" => "all",
            Value::Boolean(true) => SERVER,
            _ => continue,
        };
        keys.insert(kind.to_owned(), without(affected, &spare).into());
    }
    keys
}

/// The target for the nodes of another target, except those with these names.
fn without<'a>(target: &str, names: impl IntoIterator<Item = &'a String>) -> String {
    names.into_iter().fold(target.to_owned(), |target, name| format!("{target} & !{name}"))
}

/// The rules with which a swarm drops cancellable futures. They count awaits and not time, so a short test meets them
/// too.
fn cancellations(spared: &[String]) -> Vec<Table> {
    let affected = without("all", spared);
    vec![toml! {
        name = "cancellations"
        optional = true
        enabled = { chance = 0.5 }
        when = { event = AWAIT, nth = { one_of = [{ draw = [1, 10] }, { draw = [10, 100] }] } }
        times = { draw = [1, 20] }
        do.cancel = affected
    }]
}

/// Returns `[[fault]]` and `[swarm]` of a scenario file, and copies the keys of `[run]` that concern faults to `run`.
fn read_file(text: &str, run: &mut Table) -> Result<Table, String> {
    let mut file = text.parse::<Table>().map_err(|error| error.to_string())?;
    if file.contains_key("extends") {
        return Err("expected a file with its own faults, found `extends`; copy the faults of the base".to_owned());
    }

    for key in ["max_down", "zones"] {
        if let Some(value) = file.get("run").and_then(|given| given.get(key)) {
            run.insert(key.to_owned(), value.clone());
        }
    }

    file.retain(|key, _| ["fault", "swarm"].contains(&key));
    if file.is_empty() {
        return Err("expected `[[fault]]` or `[swarm]` in the file, found neither".to_owned());
    }
    Ok(file)
}

/// Describes a problem of a request. It quotes no source line, since the user has never seen that text.
pub(super) fn describe(problem: &Diagnostic) -> String {
    let parts = [problem.title.clone(), problem.label.clone(), problem.help.clone().unwrap_or_default()];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("; ")
}
