//! The smallest adapter. Its engine keeps everything in one file, and replaces that file in each commit.

use std::fs::{self, File};

use storage_kit::{Batch, Contents, Engine, Result, sim::codec};

/// The settings that scenarios may set or draw.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Store {
    /// A bug: a commit does not sync the directory.
    skip_dir_sync: bool,
}

impl Engine for Store {
    const NAME: &'static str = "store";
    type Database = Contents;

    fn open(&self) -> Result<Contents> {
        Ok(if fs::exists("/data")? { codec::decode(&fs::read("/data")?)? } else { Contents::new() })
    }

    fn commit(&self, database: &mut Contents, batch: &Batch) -> Result {
        for (key, value) in &batch.changes {
            match value {
                Some(value) => database.insert(*key, value.clone()),
                None => database.remove(key),
            };
        }
        fs::write("/next", codec::encode(database)?)?;
        File::open("/next")?.sync_all()?;
        fs::rename("/next", "/data")?;
        if !self.skip_dir_sync {
            File::open("/")?.sync_all()?;
        }
        Ok(())
    }

    fn read(&self, database: &mut Contents) -> Result<Contents> {
        Ok(database.clone())
    }
}

fn main() -> std::process::ExitCode {
    storage_kit::main::<Store>()
}
