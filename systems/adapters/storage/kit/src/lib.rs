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
//!    Replace the settings, the type `Database` and the three functions; [`Batch`] and [`Contents`] are in
//!    `src/transaction.rs`. If you change [`Engine::NAME`], change `[system] name` in the scenarios too.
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
//! | `durability:phantom` | a transaction is present that never began |
//! | `durability:open:TEXT`, and so for `commit`, `read`, `maintain` | the call failed, though no disk operation has failed since the open began |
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
//! | `boundary:pthread_create`, `boundary:mmap` | look for a setting without threads and mapped files; only programs have them |
//! | the first transactions are lost, or the new file does not open | the crate does not create its file durably; [`create_once`] hides that defect, as in the adapter of Persy |
//! | `sweep --verify` finds two different runs | a static outlives the run; seed it in `open` from [`sim::rand`], as the adapter of `lsm-tree` does for `fastrand` |
//! | the crate is a log | append each batch as one record, and replay the records in `read`: see [`Batch::encode`] and [`Batch::apply`] |
//! | the format changes between releases | give the settings a field `version` for the fault `restart_as`, as the adapter `redb-upgrade` does |
//! | the crate has a trait for its storage | implement the trait on [`sim::fs::blocking::File`], as the adapter of redb does |

mod checks;
mod client;
mod server;
mod transaction;

use std::fs::{self, File};
use std::marker::PhantomData;
use std::path::Path;
use std::process::ExitCode;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
pub use sim;
use sim::{Cluster, Manifest, Phase, System};

pub use transaction::{Batch, Contents};

/// Any error will do. The kit checks whether an injected disk fault explains it.
pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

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

/// Creates a file or a directory atomically and durably, unless it exists. `create` makes and syncs it under a
/// temporary name.
pub fn create_once(path: &str, create: impl FnOnce(&str) -> Result) -> Result {
    if !fs::exists(path)? {
        let temporary = format!("{path}.new");
        match fs::metadata(&temporary) {
            Ok(found) if found.is_dir() => fs::remove_dir_all(&temporary)?,
            Ok(_) => fs::remove_file(&temporary)?,
            Err(_) => {}
        }
        create(&temporary)?;
        fs::rename(&temporary, path)?;
    }
    // Also if the path exists: an earlier process may have been killed just before this sync.
    Ok(File::open(Path::new("/").join(path).parent().ok_or("the path is the root")?)?.sync_all()?)
}

struct Store<E>(PhantomData<E>);

impl<E: Engine> System for Store<E> {
    type Params = E;

    fn describe(m: &mut Manifest<Self>) {
        m.name(E::NAME, "A storage engine on one node").role("database", server::serve::<E>).client_role("client");
        m.ops::<client::Request>().events_in_module_of::<checks::Opening>();
        m.invariant::<checks::Durability>().image_check::<checks::Durability>("database");
        m.workload("create", client::create).workload("mixed", client::mixed).workload("finish", client::finish);
        m.suggest(Phase::Setup, "create").suggest(Phase::Main, "mixed").suggest(Phase::Final, "finish");
    }

    fn build(&self, _: &E, cluster: &mut Cluster) {
        cluster.nodes("database", 1).nodes("client", 1);
    }
}
