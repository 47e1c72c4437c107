//! The smallest storage program. Its engine keeps everything in one file, and replaces that file in a synced commit.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Mutex;

use shell::{Batch, Contents, Engine, Isolation, Result, Snapshot};

/// The settings that scenarios may set or draw.
#[derive(Clone, Default, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Settings {
    /// A bug: a transaction reads before it takes the lock.
    stale_reads: bool,
    /// A bug: a flush does not sync the directory after its rename.
    skip_dir_sync: bool,
}

struct Store {
    path: String,
    settings: Settings,
    contents: Mutex<Contents>,
}

impl Store {
    fn flush(&self, contents: &Contents) -> Result {
        let next = format!("{}.next", self.path);
        fs::write(&next, Batch::checkpoint(contents.clone()))?;
        File::open(&next)?.sync_all()?;
        fs::rename(&next, &self.path)?;
        if !self.settings.skip_dir_sync {
            File::open(Path::new(".").join(&self.path).with_file_name(""))?.sync_all()?;
        }
        shell::event("flush");
        Ok(())
    }
}

impl Engine for Store {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Store> {
        let mut contents = Contents::new();
        if fs::exists(path)? {
            Batch::apply(&fs::read(path)?, &mut contents)?;
        }
        Ok(Store { path: path.to_owned(), settings: settings.clone(), contents: Mutex::new(contents) })
    }

    fn commit(&self, batch: &Batch) -> Result {
        let stale = self.settings.stale_reads.then(|| self.contents.lock().unwrap().clone());
        let mut contents = self.contents.lock().unwrap();
        let seen = stale.as_ref().unwrap_or(&contents);
        let count = batch.count(Isolation::Serializable, |key| Ok(seen.get(&key).cloned()))?;
        contents.extend(count);
        Batch::apply(&batch.encode(), &mut contents)?;
        if batch.sync { self.flush(&contents) } else { Ok(()) }
    }

    fn snapshot(&self, _: Option<u64>) -> Result<impl Snapshot> {
        Ok(self.contents.lock().unwrap().clone())
    }

    fn close(self) -> Result {
        self.flush(&self.contents.lock().unwrap())
    }
}

fn main() -> std::process::ExitCode {
    shell::main::<Store>()
}
