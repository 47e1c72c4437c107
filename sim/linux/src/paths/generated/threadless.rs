//! Generates `/proc/PID` for a process without threads, which is either init or a zombie.
//!
//! As on Linux, the files that reveal the memory or the descriptors of such a process are closed to other processes.
//! Here their lookup fails, and not only their opening.

use seedbed_core::devices::disk::Owner;

use super::process::{OF_NAMESPACES, split_id};
use super::status::Summary;
use super::table::{self, Generated};
use crate::abi::INIT;
use crate::paths::below;
use crate::process::Thread;

const FILES: &[Generated<Summary>] = &[
    ("cmdline", |summary| if summary.id == INIT { "/sbin/init\0" } else { "" }.into()),
    ("comm", |summary| format!("{}\n", summary.name)),
    ("maps", |_| String::new()),
    ("smaps", |_| String::new()),
    ("stat", Summary::stat),
    ("statm", |_| "0 0 0 0 0 0 0\n".into()),
    ("status", Summary::status),
];

const DENIED: [&str; 5] = ["auxv", "environ", "fd", "fdinfo", "io"];

/// A zombie has lost what these describe, so it has either empty files or none.
const DENIED_BY_INIT: [&str; 6] = ["cwd", "exe", "maps", "root", "smaps", "smaps_rollup"];

/// Splits a path in `proc/PID` or `proc/PID/task/PID` into the process that it describes and the rest of the path.
fn split<'a>(thread: &Thread, path: &'a str) -> Option<(Summary, &'a str)> {
    let (id, rest) = split_id(below(path, "proc")?)?;
    let summary = match thread.process.table().get(id) {
        Ok(process) if process.has_ended() => Summary::of_zombie(&process),
        _ if id == INIT => Summary::of_init(),
        _ => return None,
    };
    match below(rest, &format!("task/{id}")) {
        Some("task") => None,
        in_task => Some((summary, in_task.unwrap_or(rest))),
    }
}

/// Whether the lookup of a path fails with `EACCES`.
pub(super) fn is_denied(thread: &Thread, path: &str) -> bool {
    let Some((summary, rest)) = split(thread, path) else { return false };
    let is_in = |names: &[&str]| names.iter().any(|name| below(rest, name).is_some());
    is_in(&DENIED) || (summary.id == INIT && is_in(&DENIED_BY_INIT))
}

pub(super) fn owner_of(thread: &Thread, path: &str) -> Option<Owner> {
    split(thread, path).map(|(summary, _)| summary.owner())
}

pub(super) fn text_at(thread: &Thread, path: &str) -> Option<String> {
    let (summary, file) = split(thread, path)?;
    table::text_of(FILES, file, &summary).or_else(|| table::text_of(OF_NAMESPACES.into_iter().flatten(), file, thread))
}

pub(super) fn names(thread: &Thread, directory: &str) -> Vec<String> {
    let Some((summary, directory)) = split(thread, directory) else { return Vec::new() };
    if directory == "task" {
        return vec![summary.id.to_string()];
    }
    let of_namespaces = OF_NAMESPACES.iter().flat_map(|files| table::names_in(files, directory));
    let task = directory.is_empty().then(|| "task".to_owned());
    table::names_in(FILES, directory).into_iter().chain(of_namespaces).chain(task).collect()
}
