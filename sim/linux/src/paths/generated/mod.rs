//! The generated files of `/dev`, `/etc`, `/proc` and `/sys`. They describe the node, and are the same on every host.
//!
//! Paths here are [normalized](super), so they have no leading `/`.
//!
//! | file | contents |
//! |---|---|
//! | `etc` | the users, the hosts and the other databases of the C library |
//! | `system` | the release, the uptime and the settings of the kernel |
//! | `cpu`, `memory`, `disk`, `net` | what `/proc` and `/sys` say about these parts of the node |
//! | `table` | the tables in which those files are declared |
//! | `process` | `/proc/PID` |
//! | `threadless` | that directory for init and for zombies |
//! | `status` | the files `stat` and `status` in it |
//! | `maps`, `descriptors` | the files that describe the memory and the descriptors of a process |

mod cpu;
mod descriptors;
mod disk;
mod etc;
mod maps;
mod memory;
mod net;
mod process;
mod status;
mod system;
mod table;
mod threadless;

use std::collections::BTreeSet;

use seedbed_core::api::fs::Metadata;
use seedbed_core::devices::disk::path_to_bytes;
use table::{Family, Generated};

use super::{Resolved, below, next_name};
use crate::abi::errno::{EACCES, ENOENT};
use crate::abi::{Fd, Result};
use crate::fd::control;
use crate::fd::device::Device;
use crate::fd::directory::Directory;
use crate::fd::metadata;
use crate::fd::regular::{Contents, ReadOnly};
use crate::fd::tmpfs::Tmpfs;
use crate::host::declined::decline;
use crate::monitor::assertions;
use crate::process::Thread;
pub(crate) use etc::ACCOUNTS;
pub(crate) use process::Setting;
pub(super) use process::owner_of;

/// This path is not normalized, because it is compared with the argument of a call.
pub(super) const OWN_EXECUTABLE: &str = "/proc/self/exe";

const SHARED_MEMORY: &str = "dev/shm";

const MOUNT_TABLE: &str = "etc/mtab";

/// The classes of devices that a node has none of.
const EMPTY_DIRECTORIES: [&str; 3] = ["sys/class/hwmon", "sys/class/power_supply", "sys/class/thermal"];

const FAMILIES: [&dyn Family; 3] = [&cpu::PROCESSORS, &cpu::CACHES, &net::INTERFACES];

/// The path of the device for assertions, without its leading `/`.
const ASSERTIONS: &str = assertions::PATH.split_at(1).1;

const DEVICES: [(&str, Device); 6] = [
    ("dev/null", Device::Null),
    ("dev/zero", Device::Zero),
    ("dev/full", Device::Full),
    ("dev/random", Device::Random),
    ("dev/urandom", Device::Urandom),
    (ASSERTIONS, Device::Assertions),
];

/// The links with their targets.
const LINKS: [Generated; 9] = [
    ("dev/fd", |_| "/proc/self/fd".into()),
    ("dev/stdin", |_| "/proc/self/fd/0".into()),
    ("dev/stdout", |_| "/proc/self/fd/1".into()),
    ("dev/stderr", |_| "/proc/self/fd/2".into()),
    (MOUNT_TABLE, |_| "../proc/self/mounts".into()),
    ("proc/mounts", |_| "self/mounts".into()),
    ("proc/net", |_| "self/net".into()),
    ("proc/self", |thread| thread.process.id.to_string()),
    ("proc/thread-self", |thread| format!("{}/task/{}", thread.process.id, thread.id)),
];

/// Optional files that runtimes, shells and servers look for at each start. Their absence is not worth reporting.
const PROBED: [&str; 6] = [
    "dev/log",
    "dev/tty",
    "sys/devices/system/clocksource",
    "sys/fs/cgroup",
    "sys/fs/selinux",
    "sys/kernel/mm/transparent_hugepage/hpage_pmd_size",
];

/// Whether a path is in `/dev`, `/proc` or `/sys`. These have only generated files, and in `/dev/shm` the files that
/// programs create there.
pub(super) fn is_kernel_path(path: &str) -> bool {
    ["dev", "proc", "sys"].iter().any(|top| below(path, top).is_some())
}

fn files() -> impl Iterator<Item = &'static Generated> {
    [etc::FILES, system::FILES, cpu::FILES, memory::FILES, disk::FILES].into_iter().flatten()
}

/// Whether this module is responsible for a path, even if its answer is `ENOENT`.
pub(super) fn is_responsible_for(thread: &Thread, path: &str) -> bool {
    // A root directory has its own description of the distribution, and its own accounts. A program that was given no
    // user keeps the generated accounts, because it may not be among the others.
    let program = thread.process.program();
    let is_own_account = || program.user.is_some() && ACCOUNTS.iter().any(|(file, _)| *file == path);
    if program.root_directory.is_some() && (path == etc::OS_RELEASE || is_own_account()) {
        return false;
    }
    let is_in_etc = || path == MOUNT_TABLE || etc::FILES.iter().any(|(file, _)| *file == path);
    is_kernel_path(path) || (path.starts_with("etc/") && is_in_etc())
}

/// The paths that are the same for each process.
fn fixed_paths() -> impl Iterator<Item = &'static str> {
    let files = files().chain(&LINKS).map(|(path, _)| *path);
    files.chain(DEVICES.iter().map(|(path, _)| *path)).chain([SHARED_MEMORY]).chain(EMPTY_DIRECTORIES)
}

pub(super) fn link_at(thread: &Thread, path: &str) -> Option<String> {
    if let Some(name) = below(path, SHARED_MEMORY) {
        return Tmpfs::of_node().get(name).ok()?.target();
    }
    table::text_of(&LINKS, path, thread).or_else(|| process::link_at(thread, path))
}

fn contents_at(thread: &Thread, path: &str) -> Option<Vec<u8>> {
    let text = table::text_of(files(), path, thread)
        .or_else(|| FAMILIES.iter().find_map(|family| family.text_at(thread, path)))
        .or_else(|| process::text_at(thread, path))
        .or_else(|| threadless::text_at(thread, path));
    // A text may have paths in it, whose bytes need not be UTF-8.
    text.map(|text| path_to_bytes(&text)).or_else(|| process::bytes_at(thread, path))
}

fn is_directory(thread: &Thread, path: &str) -> bool {
    path == SHARED_MEMORY
        || EMPTY_DIRECTORIES.contains(&path)
        || process::is_directory_of_descriptors(thread, path)
        || !names(thread, path).is_empty()
}

fn status_of_directory(thread: &Thread, path: &str) -> Metadata {
    let mut status = metadata::at_path(path, libc::S_IFDIR | 0o555, 0, 0);

    // A directory has a link in its parent, one in itself and one in each subdirectory. Programs count their threads in
    // this way.
    let entries = BTreeSet::from_iter(names(thread, path));
    let subdirectories = entries.iter().filter(|name| is_directory(thread, &format!("{path}/{name}")));
    status.links = 2 + subdirectories.count() as u32;

    // ps(1) takes the user of a process from its directory.
    let of_running = owner_of(thread, path).map(|subject| subject.caller().ids);
    status.attributes.owner = of_running.or_else(|| threadless::owner_of(thread, path));
    status
}

/// Resolves a path. Returns `None` if this module is not responsible for it, and `Some(Err(_))` if it is, but nothing
/// exists there.
pub(super) fn look_up(thread: &Thread, path: &str) -> Option<Result<Resolved>> {
    if !is_responsible_for(thread, path) {
        return None;
    }
    if threadless::is_denied(thread, path) {
        return Some(Err(EACCES));
    }
    let directory = |status| Resolved::Directory(Directory::off_disk(path.to_owned(), status));
    let resolved = if let Some(contents) = contents_at(thread, path) {
        Resolved::File(ReadOnly::generated(path, contents))
    } else if let Some((_, device)) = DEVICES.iter().find(|(device, _)| *device == path) {
        Resolved::Device(*device)
    } else if path == control::PATH && control::exists() {
        Resolved::Device(Device::Control)
    } else if let Some(name) = below(path, SHARED_MEMORY) {
        if name.is_empty() { directory(metadata::of_tmpfs_root()) } else { Resolved::SharedMemory(name.to_owned()) }
    } else if let Some(target) = link_at(thread, path) {
        Resolved::Link { path: path.to_owned(), target, owner: None }
    } else if is_directory(thread, path) {
        directory(status_of_directory(thread, path))
    } else {
        return Some(Err(missing(thread, path)));
    };
    Some(Ok(resolved))
}

/// Returns `ENOENT` for a path in `/dev`, `/proc` or `/sys` that the simulator lacks. The path is reported as declined,
/// unless its absence is normal.
fn missing(thread: &Thread, path: &str) -> seedbed_core::base::Errno {
    let is_optional = PROBED.iter().any(|probed| below(path, probed).is_some());
    if is_optional || descriptor_in(path).is_some() || path.contains("/fdinfo/") {
        return ENOENT;
    }
    if let Some(rest) = below(path, &format!("proc/{}", thread.process.id)) {
        return decline(format_args!("/proc/self/{rest}"), ENOENT);
    }
    // Programs ask in this way whether a process exists.
    let is_of_process = next_name(path, "proc").is_some_and(|id| id.parse::<i32>().is_ok());
    if is_of_process && owner_of(thread, path).is_none() {
        return ENOENT;
    }
    decline(format_args!("/{path}"), ENOENT)
}

/// The entries of a directory, unsorted and possibly with duplicates.
pub(super) fn names(thread: &Thread, directory: &str) -> Vec<String> {
    if let Some(directory) = below(directory, SHARED_MEMORY) {
        return Tmpfs::of_node().names(directory);
    }
    let fixed = fixed_paths().filter_map(|path| next_name(path, directory)).map(str::to_owned);
    let of_families = FAMILIES.iter().flat_map(|family| family.names(thread, directory));
    fixed
        .chain(of_families)
        .chain(process::names(thread, directory))
        .chain(threadless::names(thread, directory))
        .collect()
}

/// Whether a link is what symlink(7) calls a magic link: one in `/proc/PID` that leads directly to a file or a
/// directory of the process.
pub(crate) fn is_magic_link(path: &str) -> bool {
    let is_link_to_directory = path.starts_with("proc/") && (path.ends_with("/cwd") || path.ends_with("/root"));
    is_link_to_directory || is_link_to_open_file(path)
}

/// Whether a link leads to an open file or to the executable. Such a file may have no path, so the link cannot be
/// followed by its text.
pub(super) fn is_link_to_open_file(path: &str) -> bool {
    descriptor_in(path).is_some() || (path.starts_with("proc/") && path.ends_with("/exe"))
}

/// The descriptor in `proc/PID/fd/N`.
pub(super) fn descriptor_in(path: &str) -> Option<Fd> {
    let (directory, number) = path.strip_prefix("proc/")?.rsplit_once('/')?;
    if !directory.ends_with("/fd") {
        return None;
    }
    let number = number.parse().ok()?;
    (number >= 0).then_some(Fd(number))
}

/// Generates the text of an open file of `/proc` again, because its reader has gone back to the beginning.
pub(crate) fn refresh(thread: &Thread, file: &ReadOnly) {
    if let Contents::Generated(bytes) = &file.contents
        && file.path.starts_with("proc/")
        && let Some(Ok(Resolved::File(ReadOnly { contents: Contents::Generated(new), .. }))) =
            super::over_disk(thread, &file.path)
    {
        bytes.swap(&new);
    }
}
