//! Turns the faults that a cluster test asks for into a *fault scenario*.
//!
//! A fault scenario is never run by itself. The harness validates and plans it like any other scenario, and then
//! injects its faults into the running test.

use seedbed::scenario::Diagnostic;
use seedbed::system::Swarm;
use seedbed::{Cluster, Manifest, NoArgs, System};
use seedbed_linux::program::Executable;
use toml::{Table, toml};
use toolchains::test::NAME;

use super::protocol::Faults;
use super::{AWAIT, EVENT, SERVER};
use crate::programs::Printed;

/// The system of a fault scenario. It only declares the nodes, events and operations that the faults can name.
pub(super) struct FaultTargets {
    pub servers: usize,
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

    fn build(&self, _: &NoArgs, cluster: &mut Cluster) {
        cluster.nodes(NAME, 1).nodes(SERVER, self.servers);
    }

    /// Disk errors are off by default: most code panics at one, and nothing restarts a node unless the test asks for
    /// that.
    fn swarm(&self, _: &NoArgs) -> Swarm {
        Swarm { disk_errors: false.into(), crash_states: false, ..Swarm::default() }
    }
}

/// Returns the text of the fault scenario. Fails if the faults come from a file that is invalid.
pub(super) fn scenario(faults: Faults) -> Result<String, String> {
    // The test heals the faults itself, so the main phase only has to outlast the test.
    let mut run = toml! { main = "24h" };
    let mut scenario = Table::new();
    match faults {
        Faults::Rules(rules) => {
            // Faults that the test calls by name are not subject to a fault budget.
            run.extend(toml! { max_down = "all" });
            scenario.insert("fault".to_owned(), rules.into());
        }
        Faults::Swarm(mut swarm) => {
            if swarm.remove("cancellations") != Some(false.into()) {
                scenario.insert("fault".to_owned(), cancellations().into());
            }
            scenario.insert("swarm".to_owned(), swarm.into());
        }
        Faults::File(text) => scenario = read_file(&text, &mut run)?,
    }

    scenario.extend(toml! { system = { name = NAME } });
    scenario.insert("run".to_owned(), run.into());
    Ok(scenario.to_string())
}

/// The rules with which a swarm drops cancellable futures. They count awaits and not time, so a short test meets them
/// too.
fn cancellations() -> Vec<Table> {
    vec![toml! {
        name = "cancellations"
        enabled = { chance = 0.5 }
        when = { event = AWAIT, nth = { one_of = [{ draw = [1, 10] }, { draw = [10, 100] }] } }
        times = { draw = [1, 20] }
        do.cancel = "all"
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
