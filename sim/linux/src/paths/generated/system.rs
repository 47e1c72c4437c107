//! The release, the uptime and the settings of the kernel, in the formats of proc(5) and proc_sys(5).

use seedbed_core::world;

use super::disk;
use super::table::Generated;
use crate::abi::capability::CAP_LAST_CAP;
use crate::abi::{INIT, RELEASE};
use crate::process::Thread;
use crate::time::Clock;

pub(super) const FILES: &[Generated] = &[
    ("proc/cmdline", |_| format!("root=/dev/{} rw\n", disk::NAME)),
    ("proc/loadavg", loadavg),
    ("proc/uptime", |_| format!("{0}.00 {0}.00\n", Clock::Monotonic.now().as_secs())),
    ("proc/version", |_| format!("Linux version {RELEASE} #1\n")),
    ("proc/sys/fs/file-max", |_| format!("{}\n", i64::MAX)),
    ("proc/sys/fs/nr_open", |_| "1048576\n".into()),
    ("proc/sys/fs/pipe-max-size", |_| "1048576\n".into()),
    ("proc/sys/kernel/cap_last_cap", |_| format!("{CAP_LAST_CAP}\n")),
    ("proc/sys/kernel/hostname", |thread| format!("{}\n", thread.process.program().hostname())),
    ("proc/sys/kernel/osrelease", |_| format!("{RELEASE}\n")),
    ("proc/sys/kernel/ostype", |_| "Linux\n".into()),
    ("proc/sys/kernel/pid_max", |_| "4194304\n".into()),
    ("proc/sys/kernel/random/boot_id", |_| boot_id()),
    ("proc/sys/kernel/random/uuid", |thread| uuid(thread.random_bytes())),
    ("proc/sys/kernel/version", |_| "#1\n".into()),
    ("proc/sys/net/core/somaxconn", |_| format!("{}\n", libc::SOMAXCONN)),
    ("proc/sys/net/ipv4/ip_local_port_range", |_| "32768\t60999\n".into()),
    ("proc/sys/net/ipv4/tcp_fastopen", |_| "0\n".into()),
    ("proc/sys/net/ipv6/bindv6only", |_| "0\n".into()),
    ("proc/sys/vm/max_map_count", |_| "65530\n".into()),
    ("proc/sys/vm/overcommit_memory", |_| "1\n".into()),
    ("sys/fs/cgroup/cgroup.controllers", |_| "cpu memory\n".into()),
    ("sys/fs/cgroup/cgroup.procs", members_of_control_group),
];

/// The load is not measured. The other fields are the running and all threads, and the latest id.
fn loadavg(thread: &Thread) -> String {
    let table = thread.process.table();
    format!("0.00 0.00 0.00 1/{} {}\n", table.thread_count(), table.last_id())
}

fn members_of_control_group(thread: &Thread) -> String {
    let running = thread.process.table().select(|process| !process.has_ended());
    [INIT].into_iter().chain(running.iter().map(|process| process.id)).map(|id| format!("{id}\n")).collect()
}

/// The id changes at a reboot, but not at a kill. The entities of its draws belong to no incarnation's streams.
fn boot_id() -> String {
    let (key, booted) = world::with(|world| (world.node(world.kernel.here()).random, world.rebooted_ns()));
    let words = [u64::MAX - 1, u64::MAX].map(|entity| key.draw(entity, booted.unwrap_or(u64::MAX)).0);
    uuid(words.into_iter().flat_map(u64::to_le_bytes))
}

/// A UUID of version 4 (RFC 9562, section 5.4).
fn uuid(random: impl Iterator<Item = u8>) -> String {
    let digits: String = random.take(16).map(|byte| format!("{byte:02x}")).collect();
    format!("{}-{}-4{}-8{}-{}\n", &digits[..8], &digits[8..12], &digits[13..16], &digits[17..20], &digits[20..])
}
