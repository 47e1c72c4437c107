//! The disk of a node and its mounts, in the formats of proc_pid_mountinfo(5), fstab(5) and Linux's `iostats.rst`.
//!
//! As with Btrfs, stat(2) does not report the device number of the disk for its files. Databases that find their disk
//! in that way change how they write, for example to `O_DIRECT`, which is for a scenario to decide.

use seedbed_core::devices::disk::Transfers;
use seedbed_core::world;

use super::table::Generated;
use crate::abi::stat::SECTOR;
use crate::fd::file_systems::FileSystem;
use crate::paths::parent_of;

/// The name and the major number of the first disk of virtio.
pub(super) const NAME: &str = "vda";
const MAJOR: u32 = 254;

pub(super) const FILES: &[Generated] = &[
    ("proc/diskstats", |_| format!("{MAJOR:4} {:7} {NAME} {}", 0, statistics())),
    ("proc/filesystems", |_| file_system_types()),
    ("proc/partitions", |_| partitions()),
    ("sys/block/vda/dev", |_| format!("{MAJOR}:0\n")),
    ("sys/block/vda/queue/hw_sector_size", |_| format!("{SECTOR}\n")),
    ("sys/block/vda/queue/logical_block_size", |_| format!("{SECTOR}\n")),
    ("sys/block/vda/queue/rotational", |_| "0\n".into()),
    ("sys/block/vda/removable", |_| "0\n".into()),
    ("sys/block/vda/ro", |_| "0\n".into()),
    ("sys/block/vda/size", |_| format!("{}\n", FileSystem::root().size / SECTOR)),
    ("sys/block/vda/stat", |_| statistics()),
];

/// The reads, the writes, the requests in progress with the busy times, the discards and the flushes. Each sync is one
/// write and one flush.
fn statistics() -> String {
    let reads = world::with(|world| world.disk().device.reads);
    let syncs = world::with(|world| world.disk().device.syncs);
    let millis = |transfers: Transfers| transfers.latency_ns / 1_000_000;
    let columns = |it: Transfers| format!("{} 0 {} {}", it.count, it.bytes.div_ceil(SECTOR), millis(it));
    let busy = millis(reads) + millis(syncs);
    format!("{} {} 0 {busy} {busy} 0 0 0 0 {} {}\n", columns(reads), columns(syncs), syncs.count, millis(syncs))
}

fn partitions() -> String {
    let kib = FileSystem::root().size >> 10;
    format!("major minor  #blocks  name\n\n{MAJOR:4} {:7} {kib:10} {NAME}\n", 0)
}

fn file_system_types() -> String {
    let line = |mounted: FileSystem| {
        let flag = if mounted.point.is_empty() { "" } else { "nodev" };
        format!("{flag}\t{}\n", mounted.kind)
    };
    FileSystem::all().map(line).collect()
}

fn source_of(mounted: &FileSystem) -> String {
    if mounted.point.is_empty() { format!("/dev/{NAME}") } else { mounted.kind.to_owned() }
}

pub(super) fn mounts() -> String {
    let line = |it: FileSystem| format!("{} /{} {} rw,noatime 0 0\n", source_of(&it), it.point, it.kind);
    FileSystem::all().map(line).collect()
}

pub(super) fn mountinfo() -> String {
    let line = |mounted: FileSystem| {
        let FileSystem { point, kind, .. } = mounted;
        let id = mounted.device();
        let parent = FileSystem::at(parent_of(point)).device();
        format!("{id} {parent} 0:{id} / /{point} rw,noatime - {kind} {} rw\n", source_of(&mounted))
    };
    FileSystem::all().map(line).collect()
}
