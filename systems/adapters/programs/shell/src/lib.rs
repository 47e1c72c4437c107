//! Makes an ordinary program of a storage engine: you write `open`, `commit` and `snapshot`, and the
//! [storage kit](../../../storage/src/main.rs) brings the workload and the checks. Its documentation explains
//! each failure.
//!
//! The program knows nothing of the simulator. It may have threads, tokio and mapped files.
//!
//! # Adding a crate
//!
//! 1. Copy the directory `example`, and name the directory and the package after the crate, as in `fjall` and
//!    `fjall-adapter`. The binary has the name of the directory.
//! 2. Implement [`Engine`] in `src/main.rs`.
//! 3. Set `bin` in the scenarios, and draw the engine's settings in `[system.settings]`. In `swarm.toml`, the table
//!    `[swarm]` generates the rest: the number of writers, the operations, the sizes of values, and the faults.
//! 4. Run `cargo dst sweep --seeds 1000` in the directory. It builds the program.
//!
//! | key of `[system]` | meaning |
//! |---|---|
//! | `name` | `"storage"` |
//! | `bin` | the binary, in the Cargo workspace of the working directory |
//! | `events` | names that the program gives to [`event`]; `flush` is `engine.flush` in triggers and expectations |
//! | `threads` | the number of writers, 1 to 4. Each has a client, a thread, and keys of its own |
//! | `independent` | whether each writer has a log of its own. Otherwise a commit implies all that were acknowledged before it began, also those of other writers |
//! | `unsynced_survive` | what an acknowledged commit without a sync survives: `"nothing"`, `"close"`, or also a `"kill"` |
//! | `settings` | a table for [`Engine::Settings`] |
//! | `version` | the release of the engine, which the fault `reconfigure` changes. The program receives it as the setting `version`, as in `redb-upgrade` |
//!
//! `cargo dst list SYSTEM` shows the arguments of the workload `mixed`. Not all engines support two of them: `snapshot`
//! reads the keys of all writers while they go on, and `counted` asks for [`Batch::count`]. A swarm uses both, unless
//! the scenario sets them to 0.
//!
//! If the first transactions are lost, or a new database does not open, the crate does not create its files durably.
//! [`create_once`] works around that defect, as in the adapter of Persy.
//!
//! # A log
//!
//! Append [`Batch::encode`] in `commit`. In `snapshot`, [apply](Batch::apply) the records to new [`Contents`], and
//! return those. To drop a prefix in `maintain`, first append a [`Batch::checkpoint`].
//!
//! # On a real machine
//!
//! The arguments are a path for the database and the settings in JSON. [`protocol`] describes the lines.
//!
//! ```text
//! $ echo '[0,"Open"] [0,{"Commit":{"number":1,"changes":[[7,100]],"sync":true}}]' | cargo run -- /tmp/data {}
//! {"Done":[0,{"Ok":null}]}
//! {"Done":[0,{"Ok":null}]}
//! ```

mod messages;
pub mod protocol;
mod read;
mod serve;
pub mod transaction;

use std::fs::{self, File};
use std::ops::Range;
use std::path::Path;

use serde::de::DeserializeOwned;

pub use messages::events_from_log;
pub use serve::{event, main};
pub use transaction::{Batch, Contents, Isolation};

/// Any error will do. The kit checks whether an injected disk fault explains it.
pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// An open database. Each writer calls it from a thread of its own, one call at a time, and also after an error.
pub trait Engine: Sized + Sync {
    /// The table `[system.settings]` of scenarios.
    type Settings: DeserializeOwned;

    /// Opens the database, or creates it. At first only the parent of the path exists.
    fn open(path: &str, settings: &Self::Settings) -> Result<Self>;

    /// Applies all changes of the batch or none. Success promises that they are durable, if [`Batch::sync`] asks for
    /// that.
    fn commit(&self, batch: &Batch) -> Result;

    /// A view with at least the keys of one writer, or of all.
    ///
    /// A writer does not commit while its own keys are read. All keys are read right after `open`. Only the workload's
    /// argument `snapshot` reads them during commits, so an engine without snapshots can return a live view.
    fn snapshot(&self, writer: Option<u64>) -> Result<impl Snapshot>;

    /// Does work that must not change the contents: a flush, a compaction, a checkpoint, a rollback. It runs on the
    /// thread of `writer`, while the others go on. `choice` is a random number.
    fn maintain(&self, _writer: u64, _choice: u64) -> Result {
        Ok(())
    }

    /// Closes the database, after all other calls have returned. The same process may open it again.
    fn close(self) -> Result {
        Ok(())
    }
}

/// A view of a database. Scans in both directions and point reads must agree.
pub trait Snapshot {
    /// The entries in a range that is not empty, by ascending keys, or by descending ones if `backward`.
    fn scan(&mut self, keys: Range<u64>, backward: bool) -> Result<Vec<(u64, Vec<u8>)>>;

    /// The value of one key.
    fn get(&mut self, key: u64) -> Result<Option<Vec<u8>>> {
        Ok(self.scan(key..key + 1, false)?.pop().map(|(_, value)| value))
    }
}

impl Snapshot for Contents {
    fn scan(&mut self, keys: Range<u64>, backward: bool) -> Result<Vec<(u64, Vec<u8>)>> {
        let entries = self.range(keys).map(|(key, value)| (*key, value.clone()));
        Ok(if backward { entries.rev().collect() } else { entries.collect() })
    }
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
    Ok(File::open(Path::new(".").join(path).parent().ok_or("the path is the root")?)?.sync_all()?)
}
