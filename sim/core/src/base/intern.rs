//! Names that are read at run time, as static strings.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// The name, for the life of the process. Each distinct name takes memory once.
pub fn intern(name: &str) -> &'static str {
    static NAMES: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    let name = names.get(name).copied().unwrap_or_else(|| name.to_owned().leak());
    names.insert(name);
    name
}
