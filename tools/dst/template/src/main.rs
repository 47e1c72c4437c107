//! A replicated key/value store to start from. See "Testing your own protocol in Rust" in the Seedbed book.
//!
//! Clients read and write a majority of the servers, so the store works while a minority is down. The protocol is ABD:
//! Attiya, Bar-Noy and Dolev, "Sharing Memory Robustly in Message-Passing Systems", 1995.
//!
//! `cargo dst` runs this code in the simulator, and `cargo real` runs it as real processes.

mod client;
mod server;
#[cfg(not(seedbed_real))]
mod testing;

use std::process::ExitCode;

use schemars::JsonSchema;
use seedbed::{Manifest, System, Topology};
use serde::{Deserialize, Serialize};

/// The keys of the `[system]` table in a scenario or a cluster file.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Params {
    /// The number of servers.
    #[schemars(range(min = 1, max = 100), extend("one_of" = [3, 5]))]
    servers: usize,
    /// The number of clients.
    #[schemars(range(min = 1, max = 1_000), extend("limits" = [1, 5]))]
    clients: usize,
}

impl Default for Params {
    fn default() -> Self {
        Params { servers: 3, clients: 3 }
    }
}

pub(crate) struct FirstStore;

impl System for FirstStore {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("first_store", "A key/value store on a majority of its servers");
        m.role("server", server::boot).client_role("client");
        #[cfg(not(seedbed_real))]
        testing::declare(m);
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        cluster.nodes("server", params.servers).nodes("client", params.clients);
    }

    #[cfg(not(seedbed_real))]
    fn swarm(&self, _: &Params) -> seedbed::system::Swarm {
        testing::swarm()
    }
}

#[cfg(not(seedbed_real))]
fn main() -> ExitCode {
    seedbed_tools::main(vec![Box::new(FirstStore)])
}

#[cfg(seedbed_real)]
fn main() -> ExitCode {
    seedbed::real::Executable::new(FirstStore).main_with_client(seedbed::key_value::run_command::<client::Client>)
}
