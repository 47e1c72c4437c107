//! The commands of the host, such as `/bin/sh`. Like its libraries, they need no mount.
//!
//! A program finds one by its exact path, unless its disk has that name. No listing shows them.

use super::Resolved;
use crate::fd::regular::ReadOnly;
use crate::host::files::{self, to_path};
use crate::process::Thread;

/// The default of the variable `PATH`, which lists their directories.
pub(crate) const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The normalized paths of those directories.
pub(super) fn directories() -> impl Iterator<Item = &'static str> {
    PATH.split(':').map(|directory| &directory[1..])
}

pub(super) fn is_command(path: &str) -> bool {
    path.rsplit_once('/').is_some_and(|(parent, _)| directories().any(|directory| directory == parent))
}

/// The command at a normalized path. It has no date, which would differ between hosts with the same packages.
pub(super) fn look_up(thread: &Thread, path: &str) -> Option<Resolved> {
    let real = is_command(path).then(|| to_path(&format!("/{path}")))?;
    Some(Resolved::File(ReadOnly::mounted(path, files::open(thread.process.root(), &real).ok()??, 0)))
}
