//! Generates `/proc/PID` and `/proc/PID/task/TID`, in the formats of proc_pid(5). Init and zombies have only a few of
//! the files.
//!
//! Paths have no leading slash. In a function that takes a path, `thread` is the thread that looks it up, and the
//! *owner* is the thread that the path describes.

use std::fmt::Write;
use std::rc::{Rc, Weak};

use seedbed_core::devices::disk::FileSystem;
use seedbed_core::world;

use super::status::{self, Summary};
use super::{Generated, maps};
use crate::abi::errno::{EACCES, EINVAL, ESRCH};
use crate::abi::{Fd, INIT, Result, require};
use crate::fd::Object;
use crate::fd::device::Device;
use crate::fd::stream::{CallingThread, Pollable, Stream, StreamKind};
use crate::paths::{below, path_of_descriptor};
use crate::process::{MAX_THREAD_NAME, Process, Thread};

/// The regular files in the directory of a running process, each with the function that generates its text.
const FILES: &[Generated] = &[
    ("cgroup", |_| CGROUP.into()),
    ("children", children),
    ("cmdline", cmdline),
    ("comm", |thread| format!("{}\n", thread.command_name())),
    ("environ", environ),
    ("io", io),
    ("limits", limits),
    ("maps", maps::maps),
    ("mountinfo", |_| mountinfo()),
    ("mounts", |_| mounts()),
    ("oom_score_adj", |thread| format!("{}\n", thread.process.oom_score_adjustment.get())),
    ("smaps", maps::smaps),
    ("stat", status::stat),
    ("statm", maps::statm),
    ("status", status::status),
];

/// The files of a process without threads, which is either init or a zombie.
const THREADLESS_FILES: [&str; 5] = ["cgroup", "cmdline", "comm", "stat", "status"];

/// All processes are in the root of the unified hierarchy.
const CGROUP: &str = "0::/\n";

/// The links and the subdirectories in the directory of a process.
const OTHER_NAMES: [&str; 5] = ["cwd", "exe", "fd", "root", "task"];

/// Splits a path in `proc/PID` or `proc/PID/task/TID` into the thread that it describes and the rest of the path. The
/// directory of a process describes its oldest thread.
fn split<'a>(thread: &Thread, path: &'a str) -> Option<(Rc<Thread>, &'a str)> {
    let (process_id, rest) = split_id(below(path, "proc")?)?;
    let process = thread.process.table().get(process_id).ok()?;
    let Some(in_task) = rest.strip_prefix("task/") else {
        let oldest = process.threads().into_iter().next()?;
        return Some((oldest, rest));
    };
    let (thread_id, rest) = split_id(in_task)?;
    let owner = process.thread(thread_id).ok()?;
    Some((owner, rest))
}

/// As [`split`], for a path in the directory of init or of a zombie.
fn split_threadless<'a>(thread: &Thread, path: &'a str) -> Option<(Summary, &'a str)> {
    let (id, rest) = split_id(below(path, "proc")?)?;
    if id == INIT {
        return Some((Summary::of_init(), rest));
    }
    let process = thread.process.table().get(id).ok()?;
    if process.has_ended() { Some((Summary::of_zombie(&process), rest)) } else { None }
}

/// Splits a path such as `100/fd/3` into 100 and `fd/3`.
fn split_id(path: &str) -> Option<(i32, &str)> {
    let (id, rest) = path.split_once('/').unwrap_or((path, ""));
    let id = id.parse().ok()?;
    Some((id, rest))
}

/// The thread that a path in `proc/PID` describes.
pub(crate) fn owner_of(thread: &Thread, path: &str) -> Option<Rc<Thread>> {
    split(thread, path).map(|(owner, _)| owner)
}

/// The contents of a regular file in `proc/PID`.
pub(super) fn text_at(thread: &Thread, path: &str) -> Option<String> {
    if let Some((owner, file)) = split(thread, path) {
        let (_, generate) = FILES.iter().find(|(name, _)| *name == file)?;
        return Some(generate(&owner));
    }

    let (summary, file) = split_threadless(thread, path)?;
    match file {
        "cgroup" => Some(CGROUP.to_owned()),
        "cmdline" if summary.id == INIT => Some("/sbin/init\0".to_owned()),
        "cmdline" => Some(String::new()),
        "comm" => Some(format!("{}\n", summary.name)),
        "stat" => Some(summary.stat()),
        "status" => Some(summary.status()),
        _ => None,
    }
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
            describe_descriptor(&owner, Fd(number))
        }
    }
}

/// The entries of `proc` or of a directory in `proc/PID`. Any other path has none.
pub(super) fn names(thread: &Thread, directory: &str) -> Vec<String> {
    if directory == "proc" {
        let processes = thread.process.table().select(|_| true);
        return processes.iter().map(|process| process.id).chain([INIT]).map(|id| id.to_string()).collect();
    }
    if let Some((owner, rest)) = split(thread, directory) {
        return names_in_process(&owner.process, rest);
    }
    match split_threadless(thread, directory) {
        Some((_, "")) => THREADLESS_FILES.map(str::to_owned).into(),
        _ => Vec::new(),
    }
}

/// The entries of a directory, whose path is relative to the directory of a running process.
fn names_in_process(process: &Process, directory: &str) -> Vec<String> {
    match directory {
        "" => FILES.iter().map(|(name, _)| name).chain(&OTHER_NAMES).map(|name| (*name).to_owned()).collect(),
        "fd" => process.descriptors.borrow().files().map(|(Fd(number), _)| number.to_string()).collect(),
        "task" => process.threads().iter().map(|thread| thread.id.to_string()).collect(),
        _ => Vec::new(),
    }
}

/// The target of a link in `/proc/self/fd`.
fn describe_descriptor(thread: &Thread, fd: Fd) -> Option<String> {
    let file = thread.file(fd).ok()?;
    match &file.object {
        Object::Regular(_) | Object::ReadOnly(_) | Object::Directory(_) => path_of_descriptor(thread, fd),
        Object::Memory(memory) => Some(memory.path.clone()),
        // Programs see each inode number plus one: see `abi::stat::inode_number`.
        Object::Socket(_) => Some(format!("socket:[{}]", file.anonymous_inode() + 1)),
        Object::Stream(stream) => match stream.kind() {
            StreamKind::Pipe => Some(format!("pipe:[{}]", file.anonymous_inode() + 1)),
            StreamKind::Terminal => Some("/dev/pts/0".to_owned()),
            StreamKind::Anonymous(name) => Some(format!("anon_inode:{name}")),
            StreamKind::Device(..) => {
                let opened = file.downcast::<Device>()?;
                let (path, _) = super::DEVICES.iter().find(|(_, device)| device == opened)?;
                Some(format!("/{path}"))
            }
        },
    }
}

fn children(thread: &Thread) -> String {
    thread.children().iter().map(|child| format!("{} ", child.id)).collect()
}

fn cmdline(thread: &Thread) -> String {
    let bytes = thread.process.memory().space().map(|space| space.command_line()).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

fn environ(thread: &Thread) -> String {
    thread.process.exe().env.iter().map(|variable| String::from_utf8_lossy(variable) + "\0").collect()
}

fn mountinfo() -> String {
    let mut text = String::new();
    for (id, (path, kind)) in (1..).zip(file_systems()) {
        _ = writeln!(text, "{id} 1 0:{id} / {path} rw,noatime - {kind} {kind} rw");
    }
    text
}

fn mounts() -> String {
    file_systems().map(|(path, kind)| format!("{kind} {path} {kind} rw,noatime 0 0\n")).concat()
}

/// Each mount point with the type of its file system.
fn file_systems() -> [(&'static str, &'static str); 5] {
    let root = match world::with(|world| world.disk().file_system()) {
        FileSystem::Posix => "seedbed",
        FileSystem::Ext4 => "ext4",
        FileSystem::Xfs => "xfs",
        FileSystem::Btrfs => "btrfs",
    };
    [("/", root), ("/proc", "proc"), ("/sys", "sysfs"), ("/sys/fs/cgroup", "cgroup2"), ("/dev/shm", "tmpfs")]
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
