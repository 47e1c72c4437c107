//! Generates `/proc/PID` and `/proc/PID/task/TID` for a running process, in the formats of proc_pid(5).
//!
//! Paths have no leading slash. In a function that takes a path, `thread` is the thread that looks it up, and the
//! *owner* is the thread that the path describes.

use std::fmt::Write;
use std::rc::{Rc, Weak};

use loader::AddressSpace;

use super::table::{self, Generated};
use super::{descriptors, disk, maps, net, status};
use crate::abi::errno::{EACCES, EINVAL, ESRCH};
use crate::abi::{Fd, INIT, Result, require};
use crate::fd::stream::{CallingThread, Pollable, Stream, StreamKind};
use crate::paths::{below, path_of_descriptor};
use crate::process::{MAX_THREAD_NAME, Process, Thread};

/// The files of text in the directory of a process.
const FILES: &[Generated] = &[
    ("children", children),
    ("comm", |thread| format!("{}\n", thread.command_name())),
    ("io", io),
    ("limits", limits),
    ("maps", maps::maps),
    ("oom_score_adj", |thread| format!("{}\n", thread.process.oom_score_adjustment.get())),
    ("smaps", maps::smaps),
    ("smaps_rollup", maps::smaps_rollup),
    ("stat", status::stat),
    ("statm", maps::statm),
    ("status", status::status),
];

/// Those that describe a namespace, and so are the same for all processes.
pub(super) const OF_NAMESPACES: [&[Generated]; 2] = [
    &[
        // All processes are in the root of the unified hierarchy.
        ("cgroup", |_| "0::/\n".into()),
        ("mountinfo", |_| disk::mountinfo()),
        ("mounts", |_| disk::mounts()),
    ],
    net::FILES,
];

/// The name of a file, and the function that copies its bytes from a process.
type Copied = (&'static str, fn(&Process) -> Vec<u8>);

const BINARY_FILES: [Copied; 3] = [
    ("auxv", |process| copy_from(process, |space| space.auxiliary_vector().to_vec())),
    ("cmdline", |process| copy_from(process, AddressSpace::command_line)),
    ("environ", |process| process.exe().env.iter().flat_map(|variable| variable.iter().chain(&[0])).copied().collect()),
];

/// The links and the further subdirectories in the directory of a process.
const OTHER_NAMES: [&str; 6] = ["cwd", "exe", "fd", "fdinfo", "root", "task"];

/// Splits a path in `proc/PID` or `proc/PID/task/TID` into the thread that it describes and the rest of the path. The
/// directory of a process describes its oldest thread. As on Linux, `proc/TID` exists too, although it is not listed.
fn split<'a>(thread: &Thread, path: &'a str) -> Option<(Rc<Thread>, &'a str)> {
    let (id, rest) = split_id(below(path, "proc")?)?;
    let table = thread.process.table();
    let named = match table.get(id) {
        Ok(process) => process.threads().into_iter().next()?,
        Err(_) => table.thread(id).ok()?,
    };
    let Some(in_task) = rest.strip_prefix("task/") else { return Some((named, rest)) };
    let (thread_id, rest) = split_id(in_task)?;
    let owner = named.process.thread(thread_id).ok()?;
    // The directory of a thread has no list of threads, or a walk of the tree would never end.
    below(rest, "task").is_none().then_some((owner, rest))
}

/// Splits a path such as `100/fd/3` into 100 and `fd/3`.
pub(super) fn split_id(path: &str) -> Option<(i32, &str)> {
    let (id, rest) = path.split_once('/').unwrap_or((path, ""));
    let id = id.parse().ok()?;
    Some((id, rest))
}

/// The thread that a path in `proc/PID` describes.
pub(crate) fn owner_of(thread: &Thread, path: &str) -> Option<Rc<Thread>> {
    split(thread, path).map(|(owner, _)| owner)
}

/// The contents of a file of text in `proc/PID`.
pub(super) fn text_at(thread: &Thread, path: &str) -> Option<String> {
    let (owner, file) = split(thread, path)?;
    match file.strip_prefix("fdinfo/") {
        Some(number) => descriptors::info(&owner, Fd(number.parse().ok()?)),
        None => table::text_of(FILES.iter().chain(OF_NAMESPACES.into_iter().flatten()), file, &owner),
    }
}

/// The contents of any other regular file there.
pub(super) fn bytes_at(thread: &Thread, path: &str) -> Option<Vec<u8>> {
    let (owner, file) = split(thread, path)?;
    let (_, copy) = BINARY_FILES.iter().find(|(name, _)| *name == file)?;
    Some(copy(&owner.process))
}

/// One of the writable files in `/proc/PID`, when it is open for writing.
pub(crate) enum Setting {
    /// `comm`, with which pthread_setname_np(3) names another thread.
    Name(Weak<Thread>),
    /// `oom_score_adj`. It is only stored, since no node runs out of memory.
    OomScore(Weak<Thread>),
}

impl Setting {
    /// Opens the file at a path, if it is one of the writable ones.
    pub(crate) fn open(thread: &Thread, path: &str) -> Option<Setting> {
        match split(thread, path)? {
            (owner, "comm") => Some(Setting::Name(Rc::downgrade(&owner))),
            (owner, "oom_score_adj") => Some(Setting::OomScore(Rc::downgrade(&owner))),
            _ => None,
        }
    }
}

impl Pollable for Setting {}

impl Stream for Setting {
    fn kind(&self) -> StreamKind {
        StreamKind::Anonymous("proc")
    }

    fn write(&self, _: &dyn CallingThread, bytes: &[u8]) -> Result {
        let (Setting::Name(owner) | Setting::OomScore(owner)) = self;
        let owner = owner.upgrade().ok_or(ESRCH)?;
        match self {
            Setting::Name(_) => {
                let name = String::from_utf8_lossy(&bytes[..bytes.len().min(MAX_THREAD_NAME)]);
                owner.name.replace(name.trim_end_matches('\0').to_owned());
            }
            Setting::OomScore(_) => {
                let score: i32 = String::from_utf8_lossy(bytes).trim().parse().map_err(|_| EINVAL)?;
                require((-1000..=1000).contains(&score), EINVAL)?;
                // Only a privileged process can make itself a less likely victim.
                require(score >= 0, EACCES)?;
                owner.process.oom_score_adjustment.set(score);
            }
        }
        Ok(bytes.len())
    }
}

/// The target of a symbolic link in `proc/PID`.
pub(super) fn link_at(thread: &Thread, path: &str) -> Option<String> {
    let (owner, rest) = split(thread, path)?;
    match rest {
        "cwd" => path_of_descriptor(&owner, Fd::CWD),
        "exe" => Some(format!("/{}", owner.process.exe().file.path)),
        "root" => Some("/".to_owned()),
        _ => {
            let number = rest.strip_prefix("fd/")?.parse().ok()?;
            descriptors::target(&owner, Fd(number))
        }
    }
}

/// The entries of `proc` or of a directory in `proc/PID`. Any other path has none.
pub(super) fn names(thread: &Thread, directory: &str) -> Vec<String> {
    if directory == "proc" {
        let processes = thread.process.table().select(|_| true);
        return processes.iter().map(|process| process.id).chain([INIT]).map(|id| id.to_string()).collect();
    }
    let Some((owner, rest)) = split(thread, directory) else { return Vec::new() };
    let mut names = names_in_process(&owner.process, rest);
    if directory.contains("/task/") {
        names.retain(|name| name != "task");
    }
    names
}

/// Whether a path is the directory `fd` or `fdinfo` of a process, which exists even if it is empty.
pub(super) fn is_directory_of_descriptors(thread: &Thread, path: &str) -> bool {
    matches!(split(thread, path), Some((_, "fd" | "fdinfo")))
}

/// The entries of a directory, whose path is relative to the directory of a running process.
fn names_in_process(process: &Process, directory: &str) -> Vec<String> {
    match directory {
        "fd" | "fdinfo" => process.descriptors.borrow().files().map(|(Fd(number), _)| number.to_string()).collect(),
        "task" => process.threads().iter().map(|thread| thread.id.to_string()).collect(),
        _ => {
            let texts = [FILES].iter().chain(&OF_NAMESPACES).flat_map(|files| table::names_in(files, directory));
            let others = OTHER_NAMES.iter().filter(|_| directory.is_empty()).map(|name| (*name).to_owned());
            texts.chain(table::names_in(&BINARY_FILES, directory)).chain(others).collect()
        }
    }
}

fn children(thread: &Thread) -> String {
    thread.children().iter().map(|child| format!("{} ", child.id)).collect()
}

fn copy_from(process: &Process, copy: fn(&AddressSpace) -> Vec<u8>) -> Vec<u8> {
    process.memory().space().map(|space| copy(&space)).unwrap_or_default()
}

/// Transfers between the page cache and the disk are not attributed to processes.
fn io(thread: &Thread) -> String {
    let Process { reads, writes, .. } = &*thread.process;
    let counted =
        [("rchar", &reads.bytes), ("wchar", &writes.bytes), ("syscr", &reads.calls), ("syscw", &writes.calls)];
    let counted = counted.map(|(name, count)| format!("{name}: {}\n", count.get()));
    counted.concat() + "read_bytes: 0\nwrite_bytes: 0\ncancelled_write_bytes: 0\n"
}

fn limits(thread: &Thread) -> String {
    // These are in the order of the `RLIMIT_` constants.
    const NAMES: [&str; 16] = [
        "cpu time",
        "file size",
        "data size",
        "stack size",
        "core file size",
        "resident set",
        "processes",
        "open files",
        "locked memory",
        "address space",
        "file locks",
        "pending signals",
        "msgqueue size",
        "nice priority",
        "realtime priority",
        "realtime timeout",
    ];

    let show = |limit: u64| if limit == libc::RLIM_INFINITY { "unlimited".to_owned() } else { limit.to_string() };
    let mut text = format!("{:<26}{:<21}{:<21}Units\n", "Limit", "Soft Limit", "Hard Limit");
    for (resource, name) in (0..).zip(NAMES) {
        let Ok(limit) = thread.process.limits.get(resource) else { break };
        _ = writeln!(text, "Max {name:<22}{:<21}{:<21}", show(limit.soft), show(limit.hard));
    }
    text
}
