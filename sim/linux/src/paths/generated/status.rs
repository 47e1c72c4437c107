//! Generates `/proc/PID/stat` and `/proc/PID/status`, in the formats of proc_pid_stat(5) and proc_pid_status(5).

use std::time::Duration;

use loader::{Backing, PAGE};
use seedbed_core::devices::disk::Owner;

use super::cpu::CpuSet;
use super::maps::Sizes;
use crate::abi::signal::{SIGNALS, SignalSet, set_of};
use crate::abi::time::ticks;
use crate::abi::{Fd, INIT};
use crate::process::credentials::{Credentials, Ids};
use crate::process::{Process, Thread};
use crate::time::cpu_time;

/// The numbers of the fields of `/proc/PID/stat` that are filled in, with their names in proc_pid_stat(5).
mod field {
    pub(super) const PPID: usize = 4;
    pub(super) const PGRP: usize = 5;
    pub(super) const SESSION: usize = 6;
    pub(super) const TPGID: usize = 8;
    pub(super) const UTIME: usize = 14;
    pub(super) const CUTIME: usize = 16;
    pub(super) const PRIORITY: usize = 18;
    pub(super) const NICE: usize = 19;
    pub(super) const NUM_THREADS: usize = 20;
    pub(super) const STARTTIME: usize = 22;
    pub(super) const VSIZE: usize = 23;
    pub(super) const RSS: usize = 24;
    pub(super) const STARTSTACK: usize = 28;
    pub(super) const EXIT_SIGNAL: usize = 38;
    pub(super) const PROCESSOR: usize = 39;
    pub(super) const POLICY: usize = 41;
}

/// The 52 fields of `/proc/PID/stat`, indexed by their numbers, which begin at 1.
type StatFields = [i64; 53];

/// The basic facts about a process. For init and for a zombie, which have no threads, `/proc` shows nothing else.
pub(super) struct Summary {
    pub id: i32,
    pub name: String,
    state: &'static str,
    parent: i32,
    group: i32,
    session: i32,
    started: Duration,
    user_ids: Ids,
    group_ids: Ids,
}

impl Summary {
    pub(super) fn of_init() -> Summary {
        Summary {
            id: INIT,
            name: "init".into(),
            state: "S (sleeping)",
            parent: 0,
            group: INIT,
            session: INIT,
            started: Duration::ZERO,
            user_ids: Ids::all(0),
            group_ids: Ids::all(0),
        }
    }

    pub(super) fn of_zombie(process: &Process) -> Summary {
        Summary::new(process, process.id, process.name().to_string(), "Z (zombie)")
    }

    fn new(process: &Process, id: i32, name: String, state: &'static str) -> Summary {
        let relations = &process.relations;
        Summary {
            id,
            name,
            state,
            parent: relations.parent.get(),
            group: relations.group.get(),
            session: relations.session.get(),
            started: process.started,
            user_ids: process.user.get(),
            group_ids: process.group.get(),
        }
    }

    /// The owner of its directory.
    pub(super) fn owner(&self) -> Owner {
        Owner { user: self.user_ids.effective, group: self.group_ids.effective }
    }

    pub(super) fn status(&self) -> String {
        let Summary { id, name, state, parent, .. } = self;
        let users = format_ids(&self.user_ids);
        let groups = format_ids(&self.group_ids);
        format!(
            "Name:\t{name}\nState:\t{state}\nTgid:\t{id}\nPid:\t{id}\nPPid:\t{parent}\nTracerPid:\t0\n\
             Uid:\t{users}\nGid:\t{groups}\nThreads:\t1\nvoluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n"
        )
    }

    pub(super) fn stat(&self) -> String {
        let mut fields: StatFields = [0; _];
        fields[field::PRIORITY] = 20;
        fields[field::NUM_THREADS] = 1;
        self.stat_with(fields)
    }

    /// Formats the line of `stat`. The caller provides the fields that are not part of the summary.
    fn stat_with(&self, mut fields: StatFields) -> String {
        fields[field::PPID] = self.parent.into();
        fields[field::PGRP] = self.group.into();
        fields[field::SESSION] = self.session.into();
        // The process has no terminal, and so no foreground group.
        fields[field::TPGID] = -1;
        fields[field::STARTTIME] = ticks(self.started) as i64;

        // The first three fields are the id, the name, and the first letter of the state.
        let fields: String = fields[field::PPID..].iter().map(|field| format!(" {field}")).collect();
        format!("{} ({}) {:.1}{fields}\n", self.id, self.name, self.state)
    }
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

pub(super) fn stat(thread: &Thread) -> String {
    let process = &thread.process;
    // The main thread reports the CPU time of the whole process.
    let steps = if thread.id == process.id { &process.clocks.steps } else { &thread.cpu.steps };
    let nice = i64::from(thread.scheduling.get().nice);

    let mut fields: StatFields = [0; _];
    fields[field::UTIME] = ticks(cpu_time(steps.get())) as i64;
    fields[field::CUTIME] = ticks(cpu_time(process.relations.steps_of_children.get())) as i64;
    fields[field::PRIORITY] = 20 + nice;
    fields[field::NICE] = nice;
    fields[field::NUM_THREADS] = process.thread_count() as i64;
    fields[field::VSIZE] = Sizes::of(process).total as i64;
    fields[field::RSS] = (process.memory().resident() / PAGE) as i64;
    fields[field::STARTSTACK] = stack_top(process).map_or(0, |top| top - PAGE) as i64;
    fields[field::EXIT_SIGNAL] = if thread.id == process.id { process.relations.exit_signal.get().into() } else { -1 };
    fields[field::PROCESSOR] = thread.affinity().trailing_zeros().into();
    fields[field::POLICY] = (thread.scheduling.get().policy & !libc::SCHED_RESET_ON_FORK).into();

    Summary::new(process, thread.id, thread.command_name(), state(thread)).stat_with(fields)
}

pub(super) fn status(thread: &Thread) -> String {
    let process = &thread.process;
    let ignored = signals_where(|signal| process.signals.action(signal).handler == libc::SIG_IGN);
    let caught = signals_where(|signal| process.signals.is_handled(signal));
    let Credentials { user, group, groups, capabilities } = &*thread.credentials();
    let sizes = Sizes::of(process);
    let resident = process.memory().resident();
    let kib = |bytes: usize| format!("{:>8} kB", bytes >> 10);

    let fields = [
        ("Name", thread.command_name()),
        ("Umask", format!("{:04o}", process.fs.umask.get())),
        ("State", state(thread).to_owned()),
        ("Tgid", process.id.to_string()),
        ("Ngid", "0".to_owned()),
        ("Pid", thread.id.to_string()),
        ("PPid", process.relations.parent.get().to_string()),
        ("TracerPid", "0".to_owned()),
        ("Uid", format_ids(user)),
        ("Gid", format_ids(group)),
        ("FDSize", descriptor_slots(process).to_string()),
        ("Groups", groups.iter().map(|group| format!("{group} ")).collect()),
        ("NStgid", process.id.to_string()),
        ("NSpid", thread.id.to_string()),
        ("NSpgid", process.relations.group.get().to_string()),
        ("NSsid", process.relations.session.get().to_string()),
        ("VmPeak", kib(sizes.total)),
        ("VmSize", kib(sizes.total)),
        ("VmLck", kib(0)),
        ("VmPin", kib(0)),
        ("VmHWM", kib(process.memory().peak_resident())),
        ("VmRSS", kib(resident)),
        ("RssAnon", kib(resident)),
        ("RssFile", kib(0)),
        ("RssShmem", kib(0)),
        ("VmData", kib(resident)),
        ("VmStk", kib(sizes.stack)),
        ("VmExe", kib(sizes.executable)),
        ("VmLib", kib(sizes.libraries)),
        ("VmPTE", kib(0)),
        ("VmSwap", kib(0)),
        ("Threads", process.thread_count().to_string()),
        ("SigPnd", format!("{:016x}", thread.own_pending_signals())),
        ("ShdPnd", format!("{:016x}", process.signals.pending_set())),
        ("SigBlk", format!("{:016x}", thread.blocked())),
        ("SigIgn", format!("{ignored:016x}")),
        ("SigCgt", format!("{caught:016x}")),
        ("CapInh", format!("{:016x}", capabilities.inheritable)),
        ("CapPrm", format!("{:016x}", capabilities.permitted)),
        ("CapEff", format!("{:016x}", capabilities.effective)),
        ("CapBnd", format!("{:016x}", capabilities.bounding)),
        ("CapAmb", format!("{:016x}", capabilities.ambient)),
        ("NoNewPrivs", process.setting(libc::PR_SET_NO_NEW_PRIVS).to_string()),
        ("Seccomp", "0".to_owned()),
        ("Cpus_allowed", CpuSet::allowed(thread).mask()),
        ("Cpus_allowed_list", CpuSet::allowed(thread).list()),
        ("Mems_allowed", "1".to_owned()),
        ("Mems_allowed_list", "0".to_owned()),
        ("voluntary_ctxt_switches", "0".to_owned()),
        ("nonvoluntary_ctxt_switches", "0".to_owned()),
    ];
    fields.map(|(name, value)| format!("{name}:\t{}\n", value.trim_end())).concat()
}

/// The size of a table that has room for the highest open descriptor. On Linux, the table begins with 64 slots, and
/// grows in powers of two.
fn descriptor_slots(process: &Process) -> usize {
    let highest = process.descriptors.borrow().files().map(|(Fd(number), _)| number as usize).max().unwrap_or(0);
    (highest + 1).next_power_of_two().max(64)
}

fn signals_where(is_member: impl Fn(i32) -> bool) -> SignalSet {
    SIGNALS.filter(|signal| is_member(*signal)).map(set_of).sum()
}

fn format_ids(ids: &Ids) -> String {
    format!("{}\t{}\t{}\t{}", ids.real, ids.effective, ids.saved, ids.file_system)
}
