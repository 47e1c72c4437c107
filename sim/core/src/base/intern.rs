//! Names that are read at run time, as static strings.

use std::collections::HashSet;
use std::sync::{Mutex, PoisonError};

use rustc_hash::FxBuildHasher;

/// The name, for the life of the process. Each distinct name takes memory once.
pub fn intern(name: &str) -> &'static str {
    static NAMES: Mutex<HashSet<&str, FxBuildHasher>> = Mutex::new(HashSet::with_hasher(FxBuildHasher));
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = names.get(name) {
        return known;
    }
    let name = name.to_owned().leak();
    names.insert(name);
    name
}
