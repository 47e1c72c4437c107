//! The table of the executables that runs can start.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use super::{Copies, Places};

/// The executables that the runs of this process can start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Executables {
    /// The absolute path of each executable, by name.
    pub paths: BTreeMap<String, PathBuf>,
    /// The directories of the process that prepared the executables. Relative paths of mounts begin at its project.
    pub places: Places,
    /// The copies that runs use in place of the files of this host.
    pub copies: Option<Arc<Copies>>,
}

static PROVIDED: LazyLock<Mutex<Executables>> = LazyLock::new(Mutex::default);

impl Executables {
    /// Returns the executables that have been provided or prepared so far.
    pub fn provided() -> Executables {
        PROVIDED.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the executables of this process with these. A run prepares only the executables that are not included.
    pub fn provide(self) {
        *PROVIDED.lock().unwrap_or_else(PoisonError::into_inner) = self;
    }

    /// Returns the file that runs read for a path: its copy if it has one, and otherwise that of this host.
    pub fn real_path(&self, path: &Path) -> PathBuf {
        let copy = self.copies.as_ref().and_then(|copies| copies.copy_of(path));
        copy.unwrap_or_else(|| self.places.project.join(path))
    }

    /// Returns the original path of a copy. Any other path is returned as it is.
    pub fn original_of(&self, real: &Path) -> PathBuf {
        self.copies.as_ref().and_then(|copies| copies.original_of(real)).unwrap_or_else(|| real.to_owned())
    }

    /// Returns the directories as programs know them. With copies, they are those of the original host.
    pub fn places_of_programs(&self) -> &Places {
        self.copies.as_ref().map_or(&self.places, |copies| &copies.places)
    }

    /// Adds one executable to those of this process.
    pub fn add(name: &str, path: &Path) {
        let mut provided = PROVIDED.lock().unwrap_or_else(PoisonError::into_inner);
        provided.paths.insert(name.to_owned(), path.to_owned());
        provided.places = Places::current();
    }
}
