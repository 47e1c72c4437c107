//! Puts a storage crate under test: you write `open`, `commit` and `read`, and the kit brings the node, the workload
//! and the checks.
//!
//! The crate stays as it is. Its calls of `std::fs` and of the C library reach a simulated disk, which loses power,
//! fails and fills up in the middle of a commit.
//!
//! # A first sweep
//!
//! 1. Make a binary crate anywhere, with `cargo new`. Add the crate under test and these lines to its `Cargo.toml`:
//!
//!    ```toml
//!    [dependencies]
//!    seedbed-adapter-storage-kit = { path = "PATH/TO/systems/adapters/storage/kit" }
//!    serde = { version = "1", features = ["derive"] }
//!    schemars = "1"
//!
//!    [profile.dev]
//!    opt-level = "s"
//!    debug = "line-tables-only"
//!    lto = "off"
//!
//!    [profile.dev.package.seedbed-tools]
//!    opt-level = 0
//!    ```
//!
//! 2. Write `.cargo/config.toml` beside it:
//!
//!    ```toml
//!    [build]
//!    rustflags = ["--cfg", "madsim"]
//!
//!    [alias]
//!    dst = "run --"
//!    ```
//!
//! 3. Copy the kit's `scenarios/*.toml` to `scenarios`, and the kit's `src/main.rs`, shown below, to `src/main.rs`.
//!    Replace the settings, the type `Database` and the three functions; [`Batch`] and [`Contents`] are those
//!    of [`shell`]. If you change [`Engine::NAME`], change `[system] name` in the scenarios too.
//! 4. Run `cargo build`, which takes about five CPU minutes, and `cargo dst sweep --seeds 1000` for so many seeds of
//!    each scenario. `cargo dst list` shows the arguments of the workload. The sweep prints the command that replays a
//!    failure; `--trace` there shows each disk operation, and `cargo dst shrink` makes the scenario small.
//!
//! ```no_run
#![doc = include_str!("main.rs")]
//! ```
//!
//! # The checks
//!
//! Each transaction changes some values, and adds a commit record that lists these changes under a key of its own. So
//! the commit records determine what all other values must be. The kit reads everything after each open, now and then
//! between commits, and at the end.
//!
//! | signature | meaning |
//! |---|---|
//! | `durability:lost` | an acknowledged transaction is missing; or the crate has swallowed a read error |
//! | `durability:order` | a transaction is present without its predecessor |
//! | `durability:atomicity` | the values disagree with the commit records: a transaction is partial, or bytes are corrupt |
//! | `durability:isolation` | two reads of one snapshot differ, a scan is out of order, or an increment is lost; only for programs |
//! | `durability:phantom` | a transaction is present that never began |
//! | `durability:open:TEXT`, and so for `commit`, `read`, `maintain`, `close` | the call failed, though no disk operation has failed since the open began |
//! | `durability:after-failed-sync:...` | one of the above, in a run with a failed sync; few engines promise anything then, but the cause may be another |
//! | `recovery:...` | one of the above, in a crash image |
//! | `liveness:final` | the database does not answer after the faults have ended |
//!
//! A failed commit may or may not take effect, but only atomically. After injected corruption or a lost write, only a
//! panic is a failure.
//!
//! # If the crate does not fit
//!
//! | symptom | remedy |
//! |---|---|
//! | `boundary:pthread_create`, `boundary:mmap` | threads and mapped files need a program: see [`shell`] |
//! | the first transactions are lost, or the new file does not open | the crate does not create its file durably; [`create_once`] hides that defect, as in the adapter of Persy |
//! | `sweep --verify` finds two different runs | a static outlives the run; seed it in `open` from [`sim::rand`], as the adapter of `lsm-tree` does for `fastrand` |
//! | the crate is a log | append each batch as one record, and replay the records in `read`: see [`Batch::encode`] and [`Batch::apply`] |
//! | the format changes between releases | give the settings a field `version` for the fault `restart_as`, as the adapter `redb-upgrade` does |
//! | the crate has a trait for its storage | implement the trait on [`sim::fs::blocking::File`], as the adapter of redb does |

mod checks;
mod client;
mod program;
mod server;

use std::marker::PhantomData;
use std::process::ExitCode;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
pub use shell::{Batch, Contents, Result, create_once};
pub use sim;
use sim::{Cluster, Manifest, Phase, System};

/// A storage engine. The fields of the type are its settings, and the keys of `[system]` in scenarios.
pub trait Engine: Serialize + DeserializeOwned + JsonSchema + Clone + Send + Sync + 'static {
    /// The name in scenarios.
    const NAME: &'static str;

    /// An open database. The kit drops it for a clean close.
    type Database;

    /// Opens the database, or creates it. A new disk has only the directory `/`.
    fn open(&self) -> Result<Self::Database>;

    /// Applies all changes of the batch or none. Success promises that they are durable, if [`Batch::sync`] asks for
    /// that.
    fn commit(&self, database: &mut Self::Database, batch: &Batch) -> Result;

    /// Reads all keys with their values.
    fn read(&self, database: &mut Self::Database) -> Result<Contents>;

    /// Does work that must not change the contents: a compaction, a checkpoint, an integrity check, a rollback.
    fn maintain(&self, _database: &mut Self::Database) -> Result {
        Ok(())
    }
}

/// The `dst` command for an engine.
pub fn main<E: Engine>() -> ExitCode {
    tools::main(vec![Box::new(Store::<E>(PhantomData))])
}

/// The `dst` command for all engines that are programs: see [`shell`].
pub fn main_of_programs() -> ExitCode {
    tools::main(vec![Box::new(program::Storage::default())])
}

/// The client, its workloads and the invariant.
fn describe_checks<S: System>(m: &mut Manifest<S>) {
    m.client_role("client").ops::<client::Request>().events_in_module_of::<checks::Opening>();
    m.invariant::<checks::Durability>();
    m.workload("create", client::create).workload("mixed", client::mixed).workload("finish", client::finish);
    m.suggest(Phase::Setup, "create").suggest(Phase::Main, "mixed").suggest(Phase::Final, "finish");
}

struct Store<E>(PhantomData<E>);

impl<E: Engine> System for Store<E> {
    type Params = E;

    fn describe(m: &mut Manifest<Self>) {
        m.name(E::NAME, "A storage engine on one node").role("database", server::serve::<E>);
        describe_checks(m);
        m.image_check::<checks::Durability>("database");
    }

    fn build(&self, _: &E, cluster: &mut Cluster) {
        cluster.nodes("database", 1).nodes("client", 1);
    }
}
