//! Generates `/proc/PID` and `/proc/PID/task/TID`, in the formats of proc_pid(5). Init and zombies have only a few of
//! the files.

use std::cell::Cell;
use std::fmt::Write;
use std::path::Path;
use std::rc::{Rc, Weak};
use std::time::Duration;

use libc::{PROT_EXEC, PROT_READ, PROT_WRITE};
use loader::{Area, Backing, PAGE};
use seedbed_core::devices::disk::FileSystem;
use seedbed_core::world;

use super::{Generated, system};
use crate::abi::Result;
use crate::abi::errno::{EACCES, EINVAL, ESRCH};
use crate::abi::signal::{SIGNALS, set_of};
use crate::abi::time::ticks;
use crate::abi::{Fd, INIT, RESIDENT, require};
use crate::fd::Object;
use crate::fd::device::Device;
use crate::fd::stream::StreamKind;
use crate::fd::stream::{CallingThread, Pollable, Stream};
use crate::paths::linker::PRELOADED;
use crate::paths::{below, mounts, path_of_descriptor};
use crate::process::credentials::{Credentials, Ids};
use crate::process::{Process, Thread};
use crate::time::cpu_time;

const FILES: &[Generated] = &[
    ("cgroup", |_| CGROUP.into()),
    ("children", |thread| thread.children().iter().map(|child| format!("{} ", child.id)).collect()),
    ("cmdline", |thread| {
        let bytes = thread.process.memory().space().map(|space| space.command_line()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }),
    ("comm", |thread| format!("{}\n", thread.command_name())),
    ("environ", |thread| thread.process.exe().env.iter().map(|it| String::from_utf8_lossy(it) + "\0").collect()),
    ("io", io),
    ("limits", limits),
    ("maps", |thread| maps(thread, |_| String::new())),
    ("mountinfo", |_| {
        let line = |(id, (path, kind))| format!("{id} 1 0:{id} / {path} rw,noatime - {kind} {kind} rw\n");
        (1..).zip(file_systems()).map(line).collect()
    }),
    ("mounts", |_| file_systems().map(|(path, kind)| format!("{kind} {path} {kind} rw,noatime 0 0\n")).concat()),
    ("oom_score_adj", |thread| format!("{}\n", thread.process.oom_score_adjustment.get())),
    ("smaps", smaps),
    ("stat", stat),
    ("statm", |thread| format!("{} {} 0 0 0 0 0\n", size(thread) / PAGE, RESIDENT / PAGE)),
    ("status", status),
];

/// All processes are in the root of the unified hierarchy.
const CGROUP: &str = "0::/\n";

/// The links and the subdirectories in the directory of a process.
const OTHER_NAMES: [&str; 5] = ["cwd", "exe", "fd", "root", "task"];

/// The numbers of the fields of `/proc/PID/stat` that are filled in, with their names in proc_pid_stat(5).
mod field {
    pub(super) const PPID: usize = 4;
    pub(super) const PGRP: usize = 5;
    pub(super) const SESSION: usize = 6;
    pub(super) const TPGID: usize = 8;
    pub(super) const UTIME: usize = 14;
    pub(super) const PRIORITY: usize = 18;
    pub(super) const NICE: usize = 19;
    pub(super) const NUM_THREADS: usize = 20;
    pub(super) const STARTTIME: usize = 22;
    pub(super) const VSIZE: usize = 23;
    pub(super) const RSS: usize = 24;
    pub(super) const STARTSTACK: usize = 28;
}

/// The 52 fields of `/proc/PID/stat`, indexed by their numbers, which begin at 1.
type StatFields = [i64; 53];

/// Splits a path in `proc/PID` or `proc/PID/task/TID` into the thread that it describes and the rest of the path. The
/// directory of a process describes its oldest thread.
fn split<'a>(thread: &Thread, path: &'a str) -> Option<(Rc<Thread>, &'a str)> {
    let first_name = |path: &'a str| path.split_once('/').unwrap_or((path, ""));
    let (id, rest) = first_name(below(path, "proc")?);
    let process = thread.process.table().get(id.parse().ok()?).ok()?;
    match rest.strip_prefix("task/").map(first_name) {
        Some((id, rest)) => Some((process.thread(id.parse().ok()?).ok()?, rest)),
        None => Some((process.threads().into_iter().next()?, rest)),
    }
}

/// The thread that a path in `proc/PID` describes.
pub(crate) fn owner_of(thread: &Thread, path: &str) -> Option<Rc<Thread>> {
    split(thread, path).map(|(owner, _)| owner)
}

pub(super) fn text_at(thread: &Thread, path: &str) -> Option<String> {
    let Some((subject, rest)) = split(thread, path) else {
        let (summary, rest) = Summary::at(thread, path)?;
        return summary.text(rest);
    };
    FILES.iter().find(|(name, _)| *name == rest).map(|(_, text)| text(&subject))
}

/// The basic facts about a process. They are all that `/proc` says about one without threads: init, or a zombie.
struct Summary {
    id: i32,
    name: String,
    state: &'static str,
    /// Its parent, its group and its session.
    relations: [i32; 3],
    started: Duration,
}

impl Summary {
    const FILES: [&str; 5] = ["cgroup", "cmdline", "comm", "stat", "status"];

    /// As [`split`], for a path in the directory of init or of a zombie.
    fn at<'a>(thread: &Thread, path: &'a str) -> Option<(Summary, &'a str)> {
        let rest = below(path, "proc")?;
        let (id, rest) = rest.split_once('/').unwrap_or((rest, ""));
        let summary = match id.parse().ok()? {
            INIT => {
                let started = Duration::ZERO;
                Summary { id: INIT, name: "init".into(), state: "S (sleeping)", relations: [0, INIT, INIT], started }
            }
            id => {
                let zombie = thread.process.table().get(id).ok().filter(|process| process.has_ended())?;
                let relations = relations_of(&zombie);
                Summary { id, name: zombie.name().to_string(), state: "Z (zombie)", relations, started: zombie.started }
            }
        };
        Some((summary, rest))
    }

    fn text(&self, file: &str) -> Option<String> {
        let Summary { id, name, state, relations: [parent, ..], .. } = self;
        Some(match file {
            "cgroup" => CGROUP.to_owned(),
            "cmdline" if *id == INIT => "/sbin/init\0".to_owned(),
            "cmdline" => String::new(),
            "comm" => format!("{name}\n"),
            "stat" => self.stat([0; _]),
            "status" => format!("Name:\t{name}\nState:\t{state}\nTgid:\t{id}\nPid:\t{id}\nPPid:\t{parent}\n"),
            _ => return None,
        })
    }

    /// Formats the line of proc_pid_stat(5). The caller provides the fields that are not part of the summary.
    fn stat(&self, mut fields: StatFields) -> String {
        let [parent, group, session] = self.relations.map(i64::from);
        fields[field::PPID] = parent;
        fields[field::PGRP] = group;
        fields[field::SESSION] = session;
        // It has no terminal, and so no foreground group.
        fields[field::TPGID] = -1;
        fields[field::STARTTIME] = ticks(self.started) as i64;

        // The first three fields are the id, the name, and the first letter of the state.
        let fields: String = fields[field::PPID..].iter().map(|field| format!(" {field}")).collect();
        format!("{} ({}) {:.1}{fields}\n", self.id, self.name, self.state)
    }
}

fn relations_of(process: &Process) -> [i32; 3] {
    [&process.relations.parent, &process.relations.group, &process.relations.session].map(Cell::get)
}

/// One of the writable files in `/proc/PID`, when it is open for writing.
pub(crate) enum Setting {
    /// `comm`, with which pthread_setname_np(3) names another thread.
    Name(Weak<Thread>),
    /// `oom_score_adj`. It is only stored, since no node runs out of memory.
    OomScore(Weak<Thread>),
}

impl Setting {
    pub(crate) fn at(thread: &Thread, path: &str) -> Option<Setting> {
        match split(thread, path)? {
            (subject, "comm") => Some(Setting::Name(Rc::downgrade(&subject))),
            (subject, "oom_score_adj") => Some(Setting::OomScore(Rc::downgrade(&subject))),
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
        let (Setting::Name(subject) | Setting::OomScore(subject)) = self;
        let subject = subject.upgrade().ok_or(ESRCH)?;
        if let Setting::Name(_) = self {
            // Linux's `TASK_COMM_LEN` is 16 bytes, including the NUL.
            let name = String::from_utf8_lossy(&bytes[..bytes.len().min(15)]);
            subject.name.replace(name.trim_end_matches('\0').to_owned());
        } else {
            let score: i32 = String::from_utf8_lossy(bytes).trim().parse().map_err(|_| EINVAL)?;
            require((-1000..=1000).contains(&score), EINVAL)?;
            // Only a privileged process can make itself a less likely victim.
            require(score >= 0, EACCES)?;
            subject.process.oom_score_adjustment.set(score);
        }
        Ok(bytes.len())
    }
}

pub(super) fn link_at(thread: &Thread, path: &str) -> Option<String> {
    let (thread, rest) = split(thread, path)?;
    match rest {
        "cwd" => Some(format!("/{}", thread.process.fs.directory.borrow().path().ok()?)),
        "exe" => Some(format!("/{}", thread.process.exe().file.path)),
        "root" => Some("/".to_owned()),
        rest => describe_descriptor(&thread, Fd(rest.strip_prefix("fd/")?.parse().ok()?)),
    }
}

/// The entries of `proc` or of a directory in `proc/PID`. Any other path has none.
pub(super) fn names(thread: &Thread, directory: &str) -> Vec<String> {
    if directory == "proc" {
        let processes = thread.process.table().select(|_| true);
        return processes.iter().map(|process| process.id).chain([INIT]).map(|id| id.to_string()).collect();
    }
    let Some((owner, rest)) = split(thread, directory) else {
        return match Summary::at(thread, directory) {
            Some((_, "")) => Summary::FILES.map(str::to_owned).into(),
            _ => Vec::new(),
        };
    };
    let process = &owner.process;
    match rest {
        "" => FILES.iter().map(|(name, _)| name).chain(&OTHER_NAMES).map(|name| (*name).to_owned()).collect(),
        "fd" => process.descriptors.borrow().files().map(|(Fd(number), _)| number.to_string()).collect(),
        "task" => process.threads().iter().map(|thread| thread.id.to_string()).collect(),
        _ => Vec::new(),
    }
}

/// The target of a link in `/proc/self/fd`.
fn describe_descriptor(thread: &Thread, fd: Fd) -> Option<String> {
    let file = thread.file(fd).ok()?;
    Some(match &file.object {
        Object::Regular(_) | Object::ReadOnly(_) | Object::Directory(_) => path_of_descriptor(thread, fd)?,
        Object::Memory(memory) => memory.path.clone(),
        // Programs see each inode number plus one: see `abi::stat::inode_number`.
        Object::Socket(_) => format!("socket:[{}]", file.anonymous_inode() + 1),
        Object::Stream(stream) => match stream.kind() {
            StreamKind::Pipe => format!("pipe:[{}]", file.anonymous_inode() + 1),
            StreamKind::Terminal => "/dev/pts/0".to_owned(),
            StreamKind::Anonymous(name) => format!("anon_inode:{name}"),
            StreamKind::Device(..) => {
                let (path, _) = super::DEVICES.iter().find(|(_, device)| Some(device) == file.downcast::<Device>())?;
                format!("/{path}")
            }
        },
    })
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

/// The bytes of all mappings.
fn size(thread: &Thread) -> usize {
    thread.process.memory().space().map_or(0, |space| space.visible_areas().map(|(range, _)| range.len()).sum())
}

/// Lists the mappings. `details` gets the bytes of each, and returns the lines that follow its own.
fn maps(thread: &Thread, mut details: impl FnMut(usize) -> String) -> String {
    let exe = thread.process.exe();
    let memory = thread.process.memory();
    let mut text = String::new();
    let Some(space) = memory.space() else { return text };
    for (range, Area { protection, is_shared, backing, .. }) in space.visible_areas() {
        // The clean pages of a shared mapping are write-protected only on the host.
        let protection = memory.mappings.at(range.start).map_or(*protection, |it| it.protection);
        let rights = [(PROT_READ, 'r'), (PROT_WRITE, 'w'), (PROT_EXEC, 'x')];
        let rights =
            String::from_iter(rights.map(|(right, letter)| if protection & right == 0 { '-' } else { letter }));
        let (offset, name) = match backing {
            Backing::Stack => (0, "[stack]".to_owned()),
            Backing::Anonymous if range.contains(&space.heap().start) => (0, "[heap]".to_owned()),
            Backing::Anonymous | Backing::Reserved => (0, String::new()),
            Backing::File { name, origin, .. } => {
                let program = thread.process.program();
                let path = Path::new(&**name);
                let name = if path == exe.file.contents.path() {
                    format!("/{}", exe.file.path)
                } else if name.is_empty() {
                    PRELOADED.to_owned()
                } else if memory.mappings.at(range.start).is_some() {
                    // It is a file of the node, so this is already the path that the program knows.
                    name.to_string()
                } else {
                    mounts::path_of_mapped(program, &program.host.original_of(path))
                };
                (range.start.wrapping_sub(*origin), name)
            }
        };
        let sharing = if *is_shared { 's' } else { 'p' };
        _ = writeln!(text, "{:x}-{:x} {rights}{sharing} {offset:08x} 00:00 0 {name}", range.start, range.end);
        text += &details(range.len());
    }
    text
}

/// The fixed resident size of a process is attributed to its lowest mappings.
fn smaps(thread: &Thread) -> String {
    let mut left = RESIDENT;
    maps(thread, |size| {
        let resident = size.min(left);
        left -= resident;
        let lines = |names: &[&str], bytes: usize| {
            String::from_iter(names.iter().map(|name| format!("{name}: {} kB\n", bytes >> 10)))
        };
        lines(&["Size"], size)
            + &lines(&["Rss", "Pss", "Private_Dirty", "Referenced"], resident)
            + &lines(&["Shared_Clean", "Shared_Dirty", "Private_Clean", "Swap"], 0)
    })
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
    let names = "cpu time,file size,data size,stack size,core file size,resident set,processes,open files,\
                 locked memory,address space,file locks,pending signals,msgqueue size,nice priority,\
                 realtime priority,realtime timeout";
    let show = |limit: u64| if limit == libc::RLIM_INFINITY { "unlimited".to_owned() } else { limit.to_string() };
    let mut text = format!("{:<26}{:<21}{:<21}Units\n", "Limit", "Soft Limit", "Hard Limit");
    for (name, limit) in names.split(',').zip((0..).map_while(|resource| thread.process.limits.get(resource).ok())) {
        _ = writeln!(text, "Max {name:<22}{:<21}{:<21}", show(limit.soft), show(limit.hard));
    }
    text
}

fn state(thread: &Thread) -> &'static str {
    // A thread in a system call is blocked, unless it is the one that is reading this file.
    let is_reader = Thread::running().is_some_and(|reader| reader.id == thread.id);
    if thread.process.is_stopped() {
        "T (stopped)"
    } else if thread.call.number.get().is_some() && !is_reader {
        "S (sleeping)"
    } else {
        "R (running)"
    }
}

/// The highest address of the main thread's stack.
fn stack_top(process: &Process) -> Option<usize> {
    let memory = process.memory();
    let space = memory.space()?;
    let (range, _) = space.areas().find(|(_, area)| area.backing == Backing::Stack)?;
    Some(range.end)
}

fn stat(thread: &Thread) -> String {
    let process = &thread.process;
    let steps = if thread.id == process.id { &process.clocks.steps } else { &thread.cpu.steps };
    let nice = i64::from(thread.scheduling.get().nice);

    let mut fields: StatFields = [0; _];
    fields[field::UTIME] = ticks(cpu_time(steps.get())) as i64;
    fields[field::PRIORITY] = 20 + nice;
    fields[field::NICE] = nice;
    fields[field::NUM_THREADS] = process.thread_count() as i64;
    fields[field::VSIZE] = size(thread) as i64;
    fields[field::RSS] = (RESIDENT / PAGE) as i64;
    fields[field::STARTSTACK] = stack_top(process).map_or(0, |top| top - PAGE) as i64;

    let name = thread.command_name();
    let relations = relations_of(process);
    Summary { id: thread.id, name, state: state(thread), relations, started: process.started }.stat(fields)
}

fn status(thread: &Thread) -> String {
    let process = &thread.process;
    let signals = |is_member: &dyn Fn(i32) -> bool| SIGNALS.filter(|it| is_member(*it)).map(set_of).sum::<u64>();
    let Credentials { user, group, groups, capabilities } = &*thread.credentials();
    let ids = |ids: &Ids| format!("{}\t{}\t{}\t{}", ids.real, ids.effective, ids.saved, ids.file_system);
    let size = format!("{:>8} kB", size(thread) >> 10);
    let resident = format!("{:>8} kB", RESIDENT >> 10);
    let fields = [
        ("Name", thread.command_name()),
        ("Umask", format!("{:04o}", process.fs.umask.get())),
        ("State", state(thread).to_owned()),
        ("Tgid", process.id.to_string()),
        ("Pid", thread.id.to_string()),
        ("PPid", process.relations.parent.get().to_string()),
        ("TracerPid", "0".to_owned()),
        ("Uid", ids(user)),
        ("Gid", ids(group)),
        ("FDSize", (process.descriptors.borrow().files().count()).next_power_of_two().max(64).to_string()),
        ("Groups", groups.iter().map(|group| format!("{group} ")).collect()),
        ("VmPeak", size.clone()),
        ("VmSize", size),
        ("VmHWM", resident.clone()),
        ("VmRSS", resident.clone()),
        ("RssAnon", resident.clone()),
        ("VmData", resident),
        ("VmSwap", format!("{:>8} kB", 0)),
        ("Threads", process.thread_count().to_string()),
        ("SigPnd", format!("{:016x}", thread.pending_signals() & !process.signals.pending_set())),
        ("ShdPnd", format!("{:016x}", process.signals.pending_set())),
        ("SigBlk", format!("{:016x}", thread.blocked())),
        ("SigIgn", format!("{:016x}", signals(&|signal| process.signals.action(signal).handler == libc::SIG_IGN))),
        ("SigCgt", format!("{:016x}", signals(&|signal| process.signals.is_handled(signal)))),
        ("CapInh", format!("{:016x}", capabilities.inheritable)),
        ("CapPrm", format!("{:016x}", capabilities.permitted)),
        ("CapEff", format!("{:016x}", capabilities.effective)),
        ("CapBnd", format!("{:016x}", capabilities.bounding)),
        ("CapAmb", format!("{:016x}", capabilities.ambient)),
        ("Cpus_allowed_list", system::cpu_list(thread)),
        ("voluntary_ctxt_switches", "0".to_owned()),
        ("nonvoluntary_ctxt_switches", "0".to_owned()),
    ];
    fields.map(|(name, value)| format!("{name}:\t{}\n", value.trim_end())).concat()
}
