//! The results directory: where the shards of sweeps keep their totals.
//!
//! ```text
//! results/
//!   sweeps/2b74dca8-1f3a9c0e55d2/    a sweep, named by its commit and by a hash of its definition
//!     sweep.json                     the definition
//!     1.done                         the totals of a shard that has ended
//!     2.part                         the totals so far of a shard that is running, or was interrupted
//!     code-9f2c….map                 with `--coverage`: the functions and source lines of an executable
//!     logs/, dst                     on Slurm: the output of the tasks, and the program that they run
//!     programs.json, root/           on a cluster: copies of the files that the scenarios' programs need
//!     3.missed                       the note of a shard that needs a further file there
//!   records/
//!     2b74dca8-1f3a9c0e55d2.json     the record of a whole or merged sweep, which outlives its directory
//! ```
//!
//! Each file is replaced by a rename, and there are no locks. The same command of the same build leads to the same
//! directory on any machine, so shards need no coordinator, and their directories can be copied into each other.

mod code_maps;
pub(crate) mod find;
pub(crate) mod missed;
pub(crate) mod records;
pub(crate) mod shards;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use serde::{Deserialize, Serialize};
use serde_json::json;
use twox_hash::XxHash3_64;

use crate::base::build::Revision;
use crate::base::command_line::DST;
use crate::base::exit::BadInput;
use crate::base::seeds::SeedSet;
use crate::base::{files, text};
use crate::exec::pool::shard::MAX_SHARDS;
use crate::sweep::definition::Definition;
use crate::sweep::totals::FORMAT;

/// The directory of the sweeps, in a results directory.
const SWEEPS: &str = "sweeps";
/// The file with the definition, in the directory of a sweep.
const DEFINITION: &str = "sweep.json";

/// The directory of one sweep.
pub struct SweepDirectory {
    pub path: PathBuf,
    /// Identifies the sweep, also if its directory is renamed.
    pub name: String,
    pub revision: Revision,
    pub definition: Definition,
}

/// The content of [`DEFINITION`].
#[derive(Serialize, Deserialize)]
struct Stored {
    format: u32,
    revision: Revision,
    definition: Definition,
}

/// The prefix that the names of all sweeps of a commit share.
fn prefix(commit: &str) -> String {
    commit.chars().filter(char::is_ascii_alphanumeric).take(8).chain(['-']).collect()
}

impl Stored {
    fn name(&self) -> String {
        let Stored { revision, definition, .. } = self;
        let identity = json!([revision.commit, definition.build.identity(), definition.runs_identity()]).to_string();
        // The upper 48 bits make twelve hexadecimal digits.
        let hash = XxHash3_64::oneshot(identity.as_bytes()) >> 16;
        format!("{}{hash:012x}", prefix(&revision.commit))
    }

    fn at(self, path: PathBuf) -> SweepDirectory {
        SweepDirectory { path, name: self.name(), revision: self.revision, definition: self.definition }
    }
}

impl SweepDirectory {
    /// The directory of this sweep in a results directory. Both are created if necessary.
    ///
    /// # Errors
    ///
    /// If the directory cannot be written.
    pub fn create(results: &Path, definition: Definition) -> Result<SweepDirectory> {
        if results.join(DEFINITION).exists() {
            let title =
                format!("expected a results directory, found the directory of one sweep: `{}`", results.display());
            return Err(BadInput::error(
                title,
                format!("specify another directory, or use `{DST} resume` to continue a shard of this sweep"),
            ));
        }
        let stored = Stored { format: FORMAT, revision: Revision::here(), definition };
        let path = results.join(SWEEPS).join(stored.name());
        let text = serde_json::to_string(&stored)? + "\n";
        match fs::create_dir_all(&path).and_then(|()| files::replace(&path.join(DEFINITION), text)) {
            Ok(_) => Ok(stored.at(path)),
            Err(error) => {
                let title = format!("cannot write results to `{}`: {error}", results.display());
                Err(BadInput::error(title, "specify a writable directory, or a path where one can be created"))
            }
        }
    }

    /// Reads the definition in the directory of a sweep.
    ///
    /// # Errors
    ///
    /// If there is none that this version can read.
    pub(crate) fn open(path: &Path) -> Result<SweepDirectory> {
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }
        let file = path.join(DEFINITION);
        let text = fs::read(&file).map_err(|error| {
            let title = format!("expected the directory of a sweep, but cannot read `{}`: {error}", file.display());
            BadInput::error(title, format!("specify a directory in `RESULTS/{SWEEPS}` that this host can access"))
        })?;
        let damaged = |why: &dyn std::fmt::Display| {
            let title = format!("`{}` is damaged: {why}", file.display());
            BadInput::error(title, format!("rerun the `{DST} sweep` command that wrote it, or remove its directory"))
        };

        // The version is read alone first, since the rest of another format may not parse.
        let Format { format } = serde_json::from_slice(&text).map_err(|error| damaged(&error))?;
        if format != FORMAT {
            let title = format!("expected results of format {FORMAT}, found format {format} in `{}`", file.display());
            return Err(BadInput::error(title, "use the version of `dst` that wrote them, or remove their directory"));
        }

        let stored: Stored = serde_json::from_slice(&text).map_err(|error| damaged(&error))?;
        let Definition { request, scenarios, .. } = &stored.definition;
        if !(1..=MAX_SHARDS).contains(&request.shards)
            || scenarios.is_empty()
            || request.seeds.as_ref().is_some_and(SeedSet::is_empty)
        {
            return Err(damaged(&"expected shards, scenarios and seeds, found none"));
        }
        Ok(stored.at(path.to_owned()))
    }

    /// The results directory that holds this one, unless it was moved out of it.
    pub(crate) fn results(&self) -> Option<PathBuf> {
        let sweeps = self.path.canonicalize().ok()?.parent()?.to_owned();
        sweeps.ends_with(SWEEPS).then(|| files::directory(&sweeps).to_owned())
    }

    /// Where the sweep is for a machine that has the results directory at another path.
    pub(crate) fn within(&self, results: &Path) -> PathBuf {
        results.join(SWEEPS).join(&self.name)
    }

    /// The path as a word for the shell.
    pub(crate) fn quoted(&self) -> String {
        text::quoted(&self.path.display().to_string())
    }
}
