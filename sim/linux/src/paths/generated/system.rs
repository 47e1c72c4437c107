//! What `/proc` and `/sys` say about the node, in the formats of proc(5) and sysfs(5).

use std::fmt::Write;

use seedbed_core::world;

use super::Generated;
use crate::abi::capability::CAP_LAST_CAP;
use crate::abi::time::ticks;
use crate::abi::{FREE_MEMORY, MEMORY, RELEASE};
use crate::fd::socket::interfaces::{self, LOOPBACK_INDEX};
use crate::process::Thread;
use crate::time::Clock;

pub(super) const FILES: &[Generated] = &[
    ("proc/cpuinfo", cpuinfo),
    ("proc/filesystems", |_| "nodev\tproc\nnodev\tsysfs\nnodev\ttmpfs\n\text4\n\txfs\n\tbtrfs\n".into()),
    ("proc/loadavg", |thread| format!("0.00 0.00 0.00 1/{} {}\n", thread.process.thread_count(), thread.id)),
    ("proc/meminfo", |_| meminfo()),
    ("proc/net/if_inet6", |_| ipv6_addresses()),
    ("proc/stat", stat),
    ("proc/uptime", |_| format!("{0}.00 {0}.00\n", Clock::Monotonic.now().as_secs())),
    ("proc/version", |_| format!("Linux version {RELEASE} #1\n")),
    ("proc/sys/fs/file-max", |_| format!("{}\n", i64::MAX)),
    ("proc/sys/fs/nr_open", |_| "1048576\n".into()),
    ("proc/sys/fs/pipe-max-size", |_| "1048576\n".into()),
    ("proc/sys/kernel/cap_last_cap", |_| format!("{CAP_LAST_CAP}\n")),
    ("proc/sys/kernel/hostname", |thread| format!("{}\n", thread.process.program().hostname())),
    ("proc/sys/kernel/osrelease", |_| format!("{RELEASE}\n")),
    ("proc/sys/kernel/pid_max", |_| "4194304\n".into()),
    ("proc/sys/kernel/random/boot_id", |_| boot_id()),
    ("proc/sys/kernel/random/uuid", |thread| uuid(thread.random_bytes())),
    ("proc/sys/net/core/somaxconn", |_| format!("{}\n", libc::SOMAXCONN)),
    ("proc/sys/net/ipv4/ip_local_port_range", |_| "32768\t60999\n".into()),
    ("proc/sys/net/ipv4/tcp_fastopen", |_| "0\n".into()),
    ("proc/sys/net/ipv6/bindv6only", |_| "0\n".into()),
    ("proc/sys/vm/max_map_count", |_| "65530\n".into()),
    ("proc/sys/vm/overcommit_memory", |_| "1\n".into()),
    ("sys/devices/system/cpu/online", cpu_list),
    ("sys/devices/system/cpu/possible", cpu_list),
    ("sys/devices/system/cpu/present", cpu_list),
    ("sys/fs/cgroup/cgroup.controllers", |_| "cpu memory\n".into()),
    ("sys/fs/cgroup/cpu.max", |_| "max 100000\n".into()),
    ("sys/fs/cgroup/memory.high", |_| "max\n".into()),
    ("sys/fs/cgroup/memory.max", |_| "max\n".into()),
    ("sys/kernel/mm/transparent_hugepage/enabled", |_| "always madvise [never]\n".into()),
];

pub(super) fn cpu_list(thread: &Thread) -> String {
    match thread.process.program().cpus {
        1 => "0\n".to_owned(),
        cpus => format!("0-{}\n", cpus - 1),
    }
}

/// The id changes at a reboot, but not at a kill. The entities of its draws belong to no incarnation's streams.
fn boot_id() -> String {
    let (key, booted) = world::with(|world| (world.node(world.kernel.here()).random, world.rebooted_ns()));
    let words = [u64::MAX - 1, u64::MAX].map(|entity| key.draw(entity, booted.unwrap_or(u64::MAX)).0);
    uuid(words.into_iter().flat_map(u64::to_le_bytes))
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

fn meminfo() -> String {
    let all = [("MemTotal", MEMORY >> 10), ("MemFree", FREE_MEMORY >> 10), ("MemAvailable", FREE_MEMORY >> 10)];
    let none = ["Buffers", "Cached", "SwapTotal", "SwapFree"].map(|name| (name, 0));
    all.into_iter().chain(none).map(|(name, size)| format!("{:<16}{size:>8} kB\n", format!("{name}:"))).collect()
}

/// `/proc/stat`. The first processor has been busy for the CPU time of the reading process, and the others are idle.
fn stat(thread: &Thread) -> String {
    let cpus = thread.process.program().cpus as u64;
    let uptime = Clock::Monotonic.now();
    let busy = ticks(thread.process.clocks.cpu_time());
    let all = ticks(uptime);

    // The first column is the user time, and the fourth is the idle time: see proc_stat(5).
    let line =
        |name: &str, busy: u64, all: u64| format!("{name} {busy} 0 0 {} 0 0 0 0 0 0\n", all.saturating_sub(busy));
    let each: String = (0..cpus).map(|cpu| line(&format!("cpu{cpu}"), if cpu == 0 { busy } else { 0 }, all)).collect();
    let boot = Clock::Realtime.now().saturating_sub(uptime).as_secs();
    format!(
        "{}{each}ctxt 0\nbtime {boot}\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n",
        line("cpu ", busy, all * cpus)
    )
}

/// `/proc/net/if_inet6`. The columns are the address, the interface's index, the prefix length, the scope, the flags
/// (here always `IFA_F_PERMANENT`) and the interface's name.
fn ipv6_addresses() -> String {
    const HOST_SCOPE: u8 = 0x10;
    let mut text = String::new();
    for interface in interfaces::all() {
        let (ip, prefix) = interface.ipv6;
        let scope = if interface.index == LOOPBACK_INDEX { HOST_SCOPE } else { 0 };
        _ = writeln!(
            text,
            "{:032x} {:02x} {prefix:02x} {scope:02x} 80 {:>8}",
            ip.to_bits(),
            interface.index,
            interface.name
        );
    }
    text
}

/// A UUID of version 4 (RFC 9562, section 5.4).
fn uuid(random: impl Iterator<Item = u8>) -> String {
    let digits: String = random.take(16).map(|byte| format!("{byte:02x}")).collect();
    format!("{}-{}-4{}-8{}-{}\n", &digits[..8], &digits[8..12], &digits[13..16], &digits[17..20], &digits[20..])
}
