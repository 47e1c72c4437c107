//! The interface in a build that runs no programs, and so has neither built-in systems nor runs of them.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use seedbed::host::{CodeMap, RunningThread};
use seedbed::scenario::Draft;
use seedbed::{DynSystem, FailureKind};

pub(crate) fn systems() -> Vec<Box<dyn DynSystem>> {
    Vec::new()
}

pub(crate) fn system_of(_: &Draft) -> Option<Box<dyn DynSystem>> {
    None
}

pub(crate) fn variables() -> BTreeMap<String, String> {
    BTreeMap::new()
}

pub(crate) fn provide_variables(_: BTreeMap<String, String>) {}

pub(crate) fn is_suite_failure(_: &FailureKind) -> bool {
    false
}

pub(crate) fn is_test_failure(_: &FailureKind) -> bool {
    false
}

pub(crate) fn own_lines_of_test() -> impl FnMut(&str) -> bool {
    |_| true
}

pub(crate) fn image_named(_: &str) -> Option<&str> {
    None
}

pub(crate) fn root_of_image(path: &Path) -> PathBuf {
    path.to_owned()
}

pub(crate) fn image_digests<'a>(_: impl Iterator<Item = (&'a String, &'a PathBuf)>) -> BTreeMap<String, String> {
    BTreeMap::new()
}

pub(crate) fn code_map(_: &Path) -> io::Result<CodeMap> {
    Err(io::Error::other("this `dst` runs no programs"))
}

pub(crate) fn running_thread() -> Option<RunningThread> {
    None
}

pub(crate) fn stop_debugger() {}
