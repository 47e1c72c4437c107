//! Turns the faults that a test asks for into a scenario, from which the harness takes them.

use seedbed::scenario::ScenarioError;
use seedbed::system::Swarm;
use seedbed::{Cluster, Manifest, NoArgs, System};
use seedbed_linux::program::Executable;
use toml::{Table, toml};
use toolchains::test::NAME;

use super::protocol::Faults;
use super::{EVENT, SERVER};
use crate::programs::Printed;

/// The system of such a scenario. It is never run, and only says what the faults can name.
pub(super) struct Subject {
    pub servers: usize,
}

impl System for Subject {
    type Params = NoArgs;

    fn describe(m: &mut Manifest<Self>) {
        m.name(NAME, "A cluster test").client_role(NAME).role(SERVER, async |_| {});
        m.workload("idle", async |_, _: NoArgs| {});
        // With an executable, a swarm has the faults for programs.
        m.executable(Executable::installed(NAME));
        m.named_event(EVENT, &["name".to_owned(), "with".to_owned()], false);
        m.some_ops::<Printed>(|kind| ["read", "write", "cas", "txn"].contains(&kind));
    }

    fn build(&self, _: &NoArgs, cluster: &mut Cluster) {
        cluster.nodes(NAME, 1).nodes(SERVER, self.servers);
    }

    /// Most code panics at an error of its disk, and nothing restarts a node unless the test asks for that.
    fn swarm(&self, _: &NoArgs) -> Swarm {
        Swarm { disk_errors: false.into(), crash_states: false, ..Swarm::default() }
    }
}

/// The text of the scenario. An error says what is wrong with a file.
pub(super) fn scenario(faults: Faults) -> Result<String, String> {
    // The test decides when the faults end.
    let mut run = toml! { main = "24h" };
    let mut scenario = Table::new();
    match faults {
        Faults::Rules(rules) => {
            run.extend(toml! { max_down = "all" });
            scenario.insert("fault".to_owned(), rules.into());
        }
        Faults::Swarm(swarm) => _ = scenario.insert("swarm".to_owned(), swarm.into()),
        Faults::File(text) => {
            scenario = text.parse().map_err(|error| format!("{error}"))?;
            if scenario.contains_key("extends") {
                return Err(
                    "expected a file with its own faults, found `extends`; copy the faults of the base".to_owned()
                );
            }
            for key in ["max_down", "zones"] {
                if let Some(value) = scenario.get("run").and_then(|given| given.get(key)) {
                    run.insert(key.to_owned(), value.clone());
                }
            }
            scenario.retain(|key, _| ["fault", "swarm"].contains(&key));
            if scenario.is_empty() {
                return Err("expected `[[fault]]` or `[swarm]` in the file, found neither".to_owned());
            }
        }
    }
    scenario.extend(toml! { system = { name = NAME } });
    scenario.insert("run".to_owned(), run.into());
    Ok(scenario.to_string())
}

/// The first problem of such a scenario, without the excerpt of a text that the user has never seen.
pub(super) fn describe(error: &ScenarioError) -> String {
    let first = &error.diagnostics()[0];
    let parts = [first.title.clone(), first.label.clone(), first.help.clone().unwrap_or_default()];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("; ")
}
