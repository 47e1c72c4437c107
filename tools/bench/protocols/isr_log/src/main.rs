//! A key/value store on a partitioned log with in-sync replicas. README.md describes the protocol and its bugs.

mod broker;
mod bugs;
mod client;
mod controller;
mod events;
mod leader;
mod messages;
mod storage;
mod testing;

use std::process::ExitCode;

use schemars::JsonSchema;
use seedbed::system::Swarm;
use seedbed::{Manifest, System, Time, Topology};
use serde::{Deserialize, Serialize};

/// The keys of the `[system]` table in a scenario.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Params {
    /// The number of brokers. Each has a copy of every partition.
    #[schemars(range(min = 1, max = 9), extend("limits" = [2, 4]))]
    brokers: usize,
    /// The number of partitions.
    #[schemars(range(min = 1, max = 16), extend("limits" = [1, 3]))]
    partitions: usize,
    /// The number of clients.
    #[schemars(range(min = 1, max = 100), extend("limits" = [1, 4]))]
    clients: usize,
    /// The most records in one answer to a fetch.
    #[schemars(range(min = 1, max = 100), extend("limits" = [1, 16]))]
    batch: usize,
}

impl Default for Params {
    fn default() -> Self {
        Params { brokers: 3, partitions: 2, clients: 3, batch: 8 }
    }
}

pub(crate) struct IsrLog;

impl System for IsrLog {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("isr_log", "A key/value store on a partitioned log with in-sync replicas");
        m.role("controller", controller::boot).role("broker", broker::boot).client_role("client");
        testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("controller", 1).nodes("broker", params.brokers).nodes("client", params.clients);
    }

    fn swarm(&self, _: &Params) -> Swarm {
        Swarm { timeout: Time::from_millis(500), drift_ppm: 10_000, client_restarts: true, ..Swarm::default() }
    }
}

fn main() -> ExitCode {
    seedbed_tools::main(vec![Box::new(IsrLog)])
}
