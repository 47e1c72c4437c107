//! The memory of a node, in the formats of proc_meminfo(5), proc_vmstat(5) and Linux's `cgroup-v2.rst`.
//!
//! Unlike those of a process, these amounts are constant, because the real ones would depend on the host. All memory in use is anonymous and active.
//! There is no swap space, and there are no huge pages.

use loader::PAGE;
use seedbed_core::world;

use super::table::Generated;
use crate::abi::{FREE_MEMORY, MEMORY};

const USED: u64 = MEMORY - FREE_MEMORY;

pub(super) const FILES: &[Generated] = &[
    ("proc/meminfo", |_| meminfo()),
    ("proc/swaps", |_| "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n".into()),
    ("proc/vmstat", |_| vmstat()),
    ("sys/fs/cgroup/memory.current", |_| format!("{USED}\n")),
    ("sys/fs/cgroup/memory.events", |_| counters(&[], "low high max oom oom_kill")),
    ("sys/fs/cgroup/memory.high", |_| "max\n".into()),
    ("sys/fs/cgroup/memory.low", |_| "0\n".into()),
    ("sys/fs/cgroup/memory.max", |_| "max\n".into()),
    ("sys/fs/cgroup/memory.min", |_| "0\n".into()),
    ("sys/fs/cgroup/memory.stat", |_| usage_of_control_group()),
    ("sys/fs/cgroup/memory.swap.current", |_| "0\n".into()),
    ("sys/fs/cgroup/memory.swap.max", |_| "max\n".into()),
    ("sys/kernel/mm/transparent_hugepage/enabled", |_| "always madvise [never]\n".into()),
];

/// The fields of Linux 6.1 on x86-64, without some that depend on its configuration.
const MEMINFO: &str = "MemTotal MemFree MemAvailable Buffers Cached SwapCached Active Inactive Active(anon) \
    Inactive(anon) Active(file) Inactive(file) Unevictable Mlocked SwapTotal SwapFree Dirty Writeback AnonPages Mapped \
    Shmem KReclaimable Slab SReclaimable SUnreclaim KernelStack PageTables SecPageTables NFS_Unstable Bounce \
    WritebackTmp CommitLimit Committed_AS VmallocTotal VmallocUsed VmallocChunk Percpu AnonHugePages ShmemHugePages \
    ShmemPmdMapped FileHugePages FilePmdMapped HugePages_Total HugePages_Free HugePages_Rsvd HugePages_Surp \
    Hugepagesize Hugetlb DirectMap4k DirectMap2M";

fn meminfo() -> String {
    let line = |name: &str| {
        let bytes = match name {
            "MemTotal" | "DirectMap2M" => MEMORY,
            "MemFree" | "MemAvailable" => FREE_MEMORY,
            "Active" | "Active(anon)" | "AnonPages" | "Committed_AS" => USED,
            // The default of `vm.overcommit_ratio` is 50.
            "CommitLimit" => MEMORY / 2,
            "VmallocTotal" => (32 << 40) - 1,
            "Hugepagesize" => 2 << 20,
            _ => 0,
        };
        let unit = if name.starts_with("HugePages_") { "" } else { " kB" };
        format!("{:<15} {:>8}{unit}\n", format!("{name}:"), bytes >> 10)
    };
    MEMINFO.split(' ').map(line).collect()
}

fn vmstat() -> String {
    let pages = |bytes| bytes / PAGE as u64;
    let read = world::with(|world| world.disk().device.reads.bytes);
    let written = world::with(|world| world.disk().device.syncs.bytes);
    let known = [
        ("nr_free_pages", pages(FREE_MEMORY)),
        ("nr_active_anon", pages(USED)),
        ("nr_anon_pages", pages(USED)),
        // In spite of their names, these two count KiB.
        ("pgpgin", read >> 10),
        ("pgpgout", written >> 10),
    ];
    let zeros = "nr_inactive_anon nr_inactive_file nr_active_file nr_unevictable nr_mlock nr_mapped nr_file_pages \
                 nr_dirty nr_writeback nr_shmem nr_slab_reclaimable nr_slab_unreclaimable pswpin pswpout pgfault \
                 pgmajfault oom_kill";
    counters(&known, zeros)
}

fn usage_of_control_group() -> String {
    let zeros = "file kernel kernel_stack pagetables sock shmem file_mapped file_dirty file_writeback inactive_anon \
                 inactive_file active_file unevictable slab_reclaimable slab_unreclaimable slab pgfault pgmajfault";
    counters(&[("anon", USED), ("active_anon", USED)], zeros)
}

/// Lines of a name and a number. `zeros` has further names, with a space between two.
fn counters(known: &[(&str, u64)], zeros: &str) -> String {
    let zeros = zeros.split(' ').map(|name| (name, 0));
    known.iter().copied().chain(zeros).map(|(name, value)| format!("{name} {value}\n")).collect()
}
