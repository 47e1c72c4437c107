//! The processors of a node, in the formats of proc_cpuinfo(5), proc_stat(5) and Linux's `sysfs-devices-system-cpu`.
//!
//! They are the cores of one package. Each has one thread, and shares only its last cache.

use loader::Cache;

use super::table::{Directories, Generated};
use crate::abi::time::ticks;
use crate::process::Thread;
use crate::time::Clock;

pub(super) const FILES: &[Generated] = &[
    ("proc/cpuinfo", cpuinfo),
    ("proc/stat", stat),
    // An affinity mask is one word.
    ("sys/devices/system/cpu/kernel_max", |_| format!("{}\n", u64::BITS - 1)),
    ("sys/devices/system/cpu/offline", |_| "\n".into()),
    ("sys/devices/system/cpu/online", |thread| CpuSet::all(thread).list()),
    ("sys/devices/system/cpu/possible", |thread| CpuSet::all(thread).list()),
    ("sys/devices/system/cpu/present", |thread| CpuSet::all(thread).list()),
    ("sys/fs/cgroup/cpu.max", |_| "max 100000\n".into()),
    ("sys/fs/cgroup/cpu.stat", usage_of_control_group),
];

pub(super) const PROCESSORS: Directories<Processor> = Directories {
    parent: "sys/devices/system/cpu",
    members: |thread| processors(thread).map(|cpu| (format!("cpu{}", cpu.number), cpu)).collect(),
    files: &[
        ("topology/core_cpus", |cpu| cpu.core().mask()),
        ("topology/core_cpus_list", |cpu| cpu.core().list()),
        ("topology/core_id", |cpu| format!("{}\n", cpu.number)),
        ("topology/core_siblings", |cpu| cpu.package.mask()),
        ("topology/core_siblings_list", |cpu| cpu.package.list()),
        ("topology/package_cpus", |cpu| cpu.package.mask()),
        ("topology/package_cpus_list", |cpu| cpu.package.list()),
        ("topology/physical_package_id", |_| "0\n".into()),
        ("topology/thread_siblings", |cpu| cpu.core().mask()),
        ("topology/thread_siblings_list", |cpu| cpu.core().list()),
    ],
};

/// Each cache comes with the processors that share it.
pub(super) const CACHES: Directories<(Cache, CpuSet)> = Directories {
    parent: PROCESSORS.parent,
    members: |thread| processors(thread).flat_map(caches_of).collect(),
    files: &[
        ("coherency_line_size", |_| format!("{}\n", Cache::LINE)),
        ("id", |(_, users)| format!("{}\n", users.members.trailing_zeros())),
        ("level", |(cache, _)| format!("{}\n", cache.level)),
        ("number_of_sets", |(cache, _)| format!("{}\n", cache.sets())),
        ("physical_line_partition", |_| "1\n".into()),
        ("shared_cpu_list", |(_, users)| users.list()),
        ("shared_cpu_map", |(_, users)| users.mask()),
        ("size", |(cache, _)| format!("{}K\n", cache.kib)),
        ("type", |(cache, _)| format!("{:?}\n", cache.kind)),
        ("ways_of_associativity", |(cache, _)| format!("{}\n", cache.ways)),
    ],
};

/// Some of the processors of a node.
#[derive(Clone, Copy)]
pub(super) struct CpuSet {
    /// One bit for each.
    members: u64,
    /// The number of processors that the node has.
    width: usize,
}

impl CpuSet {
    fn all(thread: &Thread) -> CpuSet {
        let width = thread.process.program().cpus;
        CpuSet { members: u64::MAX >> (64 - width), width }
    }

    /// Those that a thread may run on.
    pub(super) fn allowed(thread: &Thread) -> CpuSet {
        CpuSet { members: thread.affinity(), ..CpuSet::all(thread) }
    }

    /// A line in the *list format* of cpuset(7), such as `0-2,5`.
    pub(super) fn list(self) -> String {
        let numbers = Vec::from_iter((0..self.width).filter(|number| self.members >> number & 1 == 1));
        let ranges = numbers.chunk_by(|number, next| number + 1 == *next).map(|range| match range {
            [first, .., last] => format!("{first}-{last}"),
            _ => range[0].to_string(),
        });
        Vec::from_iter(ranges).join(",") + "\n"
    }

    /// A line in the *mask format*, which has a comma between two words of 32 bits.
    pub(super) fn mask(self) -> String {
        let mut digits = format!("{:01$x}", self.members, self.width.div_ceil(4));
        if digits.len() > 8 {
            digits.insert(digits.len() - 8, ',');
        }
        digits + "\n"
    }
}

#[derive(Clone, Copy)]
pub(super) struct Processor {
    number: usize,
    package: CpuSet,
}

impl Processor {
    fn core(self) -> CpuSet {
        CpuSet { members: 1 << self.number, ..self.package }
    }
}

fn processors(thread: &Thread) -> impl Iterator<Item = Processor> {
    let package = CpuSet::all(thread);
    (0..package.width).map(move |number| Processor { number, package })
}

fn caches_of(cpu: Processor) -> impl Iterator<Item = (String, (Cache, CpuSet))> {
    loader::CACHES.into_iter().enumerate().map(move |(index, cache)| {
        let is_last = index + 1 == loader::CACHES.len();
        let users = if is_last { cpu.package } else { cpu.core() };
        (format!("cpu{}/cache/index{index}", cpu.number), (cache, users))
    })
}

fn cpuinfo(thread: &Thread) -> String {
    let cpus = thread.process.program().cpus;
    let model = loader::cpuinfo();
    let describe = |cpu| {
        format!(
            "processor\t: {cpu}\n{model}cpu MHz\t\t: 1000.000\nphysical id\t: 0\n\
             siblings\t: {cpus}\ncore id\t\t: {cpu}\ncpu cores\t: {cpus}\n\n"
        )
    };
    (0..cpus).map(describe).collect()
}

/// `/proc/stat`. The first processor has done all work, and the others are idle. A node has no interrupts, and its
/// context switches are not counted.
fn stat(thread: &Thread) -> String {
    let table = thread.process.table();
    let cpus = thread.process.program().cpus as u64;
    let uptime = Clock::Monotonic.now();
    let busy = ticks(table.cpu_time());
    let all = ticks(uptime);

    // The first column is the user time, and the fourth is the idle time: see proc_stat(5).
    let line =
        |name: &str, busy: u64, all: u64| format!("{name} {busy} 0 0 {} 0 0 0 0 0 0\n", all.saturating_sub(busy));
    let total = line("cpu ", busy, all * cpus);
    let each: String = (0..cpus).map(|cpu| line(&format!("cpu{cpu}"), if cpu == 0 { busy } else { 0 }, all)).collect();
    let boot = Clock::Realtime.now().saturating_sub(uptime).as_secs();
    let created = table.created();
    format!(
        "{total}{each}intr 0\nctxt 0\nbtime {boot}\nprocesses {created}\nprocs_running 1\nprocs_blocked 0\n\
         softirq 0 0 0 0 0 0 0 0 0 0 0\n"
    )
}

/// `cpu.stat`: see Linux's `cgroup-v2.rst`.
fn usage_of_control_group(thread: &Thread) -> String {
    let used = thread.process.table().cpu_time().as_micros();
    format!("usage_usec {used}\nuser_usec {used}\nsystem_usec 0\nnr_periods 0\nnr_throttled 0\nthrottled_usec 0\n")
}
