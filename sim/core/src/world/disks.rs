//! The disks in the world: their operations, crashes and damage go into counters, digest and trace.

use std::io;

use check::text::count;

use super::{Config, World, with};
use crate::base::seed::{GOLDEN_RATIO, fold};
use crate::base::{BootRecord, NodeId, Stamp};
use crate::devices::disk::{ChosenState, Counts, Disk, DiskConfig, Leftover};
use crate::trace::digest::{Tag, hash_bytes};
use crate::trace::{Kind, Payload};

/// What an operation has done to the data of a file. The trace has it, so that a report can follow a lost value.
#[derive(Clone, Copy)]
pub(crate) enum DataChange<'a> {
    None,
    Written { inode: u64, data: &'a [u8] },
    Discarded { inode: u64 },
}

/// The disks of all nodes.
pub struct Disks {
    pub by_node: Vec<Disk>,
    /// The settings of each disk while no fault is active.
    pub(super) config: DiskConfig,
    /// Whether a power loss keeps all unsynced data.
    is_lossless: bool,
    /// Whether the last operation changed its disk, and the disk listener has not been called for it yet.
    pub has_changed: bool,
    /// The time of the first power loss that met unsynced data.
    pub first_loss_ns: Option<u64>,
}

impl Disks {
    pub(super) fn new(config: &Config) -> Disks {
        Disks {
            by_node: Vec::new(),
            config: config.disks,
            is_lossless: config.lossless,
            has_changed: false,
            first_loss_ns: None,
        }
    }
}

impl World {
    /// The disk of a node.
    #[inline]
    pub fn disk_of(&mut self, node: NodeId) -> &mut Disk {
        &mut self.disks.by_node[node.index()]
    }

    /// Prepares a disk for a power loss or for taking a crash state. Returns whether anything can be lost.
    pub fn before_power_loss(&mut self, node: NodeId) -> bool {
        self.sync_if_lossless(node);
        !self.disk_of(node).is_clean()
    }

    /// Makes all data of a node durable if power losses are to lose nothing.
    pub fn sync_if_lossless(&mut self, node: NodeId) {
        if self.disks.is_lossless {
            self.disk_of(node).sync_all();
        }
    }

    /// Applies a power loss to the node's disk.
    pub(super) fn crash_disk(&mut self, node: NodeId, state: Option<&ChosenState>) {
        if self.before_power_loss(node) {
            self.disks.first_loss_ns.get_or_insert(self.kernel.now);
        }
        let losses = if self.kernel.shows(Kind::Disk) { self.disk_of(node).losses(state) } else { Vec::new() };
        let (counts, hash) = self.disk_of(node).crash(state);
        self.effects.unsynced_bytes += counts.bytes;
        self.effects.unsynced_dir_ops += counts.lost_dir_ops;
        self.effects.kept_sectors += counts.kept;
        self.effects.lost_sectors += counts.lost;
        self.effects.torn += counts.torn;
        self.effects.garbage += counts.garbage;
        self.effects.kept_dir_ops += counts.kept_dir_ops;
        self.kernel.hash(Tag::Disk, u64::from(node.0), hash);
        let Counts { bytes, kept, lost, kept_dir_ops, lost_dir_ops, .. } = counts;
        if kept + lost + kept_dir_ops + lost_dir_ops + bytes > 0 {
            self.record_with(node, Kind::Disk, |_| {
                let directory = "unsynced directory operation";
                let lost = describe_amounts(&[(bytes, "unsynced byte"), (lost, "sector"), (lost_dir_ops, directory)]);
                let kept = describe_amounts(&[(kept, "unsynced sector"), (kept_dir_ops, directory)]);
                disk_fault("crash lost", format_args!(" {lost}; kept {kept}"))
            });
        }
        for lost in losses {
            let text = format!("fault: crash lost {lost}");
            self.record_with(node, Kind::Disk, |_| (text, Payload::Unsynced(Box::new(lost))));
        }
    }

    /// Replaces the node's disk by an empty one.
    pub(crate) fn wipe_disk(&mut self, node: NodeId) {
        self.disk_of(node).wipe();
        self.node(node).boot_record = BootRecord::EMPTY;
        self.kernel.hash(Tag::Disk, u64::from(node.0), u64::MAX);
    }

    /// Destroys the data in one of the node's directories that match a glob. The boot record stays.
    pub(super) fn wipe_directory(&mut self, node: NodeId, pattern: &str, leaves: Leftover) {
        let now = self.kernel.now;
        // The power loss may have taken all of the data already.
        let Some(directory) = self.disk_of(node).pick_directory(pattern, now) else { return };
        self.kernel.hash(Tag::Disk, u64::from(node.0), hash_bytes(directory.as_bytes()) ^ leaves as u64);
        for (path, inode) in self.disk_of(node).wipe_directory(&directory, leaves) {
            self.record_with(node, Kind::Disk, |_| (format!("fault: wipe lost {path}"), Payload::Discarded { inode }));
        }
    }

    /// Replaces the boot record of the running node, atomically and durably. Only the real back end can fail here.
    pub(crate) fn save_boot_record(&mut self, record: BootRecord) -> io::Result<()> {
        if self.kernel.current.alive {
            self.node(self.kernel.here()).boot_record = record;
        }
        Ok(())
    }

    /// Takes a snapshot of the node's disk. Its contents depend on the file system, as those after a power loss do.
    pub(crate) fn snapshot_disk(&mut self, node: NodeId) {
        let now = self.kernel.now;
        if self.before_power_loss(node) {
            self.disks.first_loss_ns.get_or_insert(now);
        }
        self.disk_of(node).take_snapshot(now);
        self.node(node).snapshot_boot_record = self.node(node).boot_record.clone();
    }

    /// Reverts the node's disk to its snapshot.
    pub(super) fn restore_disk(&mut self, node: NodeId) {
        self.effects.reverted += u64::from(self.disk_of(node).has_changed_since_snapshot());
        let taken_ns = self.disk_of(node).restore();
        self.node(node).boot_record = self.node(node).snapshot_boot_record.clone();
        self.kernel.hash(Tag::Disk, u64::from(node.0), taken_ns);
        self.record_with(node, Kind::Disk, |_| {
            disk_fault("restore lost", format_args!(" all writes since the snapshot at {}", Stamp(taken_ns)))
        });
    }

    /// The disk of the running node.
    #[inline]
    pub fn disk(&mut self) -> &mut Disk {
        let here = self.kernel.here();
        self.disk_of(here)
    }

    /// Puts an operation into digest and trace. `which` and `what` are hashes of its arguments and its result.
    #[inline]
    pub(crate) fn record_disk_op(&mut self, op: &'static str, which: u64, what: u64, text: impl FnOnce() -> String) {
        self.record_disk_op_with(op, which, what, DataChange::None, text);
    }

    /// The same for an operation that may have changed the data of a file.
    #[inline]
    pub(crate) fn record_disk_op_with(
        &mut self,
        op: &'static str,
        which: u64,
        what: u64,
        change: DataChange<'_>,
        text: impl FnOnce() -> String,
    ) {
        let here = self.kernel.here();
        self.effects.disk_ops += 1;
        self.disks.has_changed = op != "read";
        let hash = fold(which ^ hash_bytes(op.as_bytes()), what ^ GOLDEN_RATIO);
        self.kernel.hash(Tag::Disk, u64::from(here.0), hash);
        self.record_with(here, Kind::Disk, |world| {
            let is_wanted = world.kernel.recorder.as_ref().is_some_and(|recorder| recorder.wants_payloads());
            let payload = match change {
                DataChange::Written { inode, data } if is_wanted && !data.is_empty() => Payload::written(inode, data),
                DataChange::Discarded { inode } => Payload::Discarded { inode },
                _ => Payload::None,
            };
            (format!("{op} {}", text()).trim_end().to_owned(), payload)
        });
    }

    /// Records in digest and trace that the running node's device has failed an operation on `path`.
    pub(crate) fn record_disk_fault(&mut self, what: &'static str, path: &str) {
        let here = self.kernel.here();
        self.kernel.hash(Tag::Disk, u64::from(here.0), hash_bytes(what.as_bytes()));
        self.trace_disk_fault(what, path);
    }

    /// As [`World::record_disk_fault`], for a fault that the digest has in the result of its operation.
    #[cold]
    pub(crate) fn trace_disk_fault(&mut self, what: &'static str, path: &str) {
        let here = self.kernel.here();
        self.record_with(here, Kind::Disk, |_| disk_fault(what, format_args!(": {path}")));
    }

    /// Counts and traces an operation of the running node that has failed for lack of space, or on a file system that
    /// has ended.
    #[cold]
    pub(crate) fn record_refusal(&mut self, op: &str, path: &str, error: &io::Error) {
        let why = if error.kind() == io::ErrorKind::StorageFull {
            self.effects.disk_full += 1;
            "for lack of space"
        } else if self.disk().device.aborted.is_some() && matches!(error.raw_os_error(), Some(libc::EIO | libc::EROFS))
        {
            self.effects.aborted += 1;
            "after an aborted journal"
        } else {
            return;
        };
        let here = self.kernel.here();
        self.record_with(here, Kind::Disk, |_| disk_fault(&format!("{op} failed {why}"), format_args!(": {path}")));
    }

    /// Flips one bit in each of some sectors of a disk.
    pub(crate) fn rot(&mut self, node: NodeId, sectors: u64, files: &str) {
        for (n, bit) in self.disk_of(node).pick(sectors, files) {
            let hit = self.disk_of(node).corrupt(files, n, bit);
            self.effects.rotten += 1;
            self.record_damage(node, "rot", hit);
        }
    }

    /// Makes some sectors of a disk unreadable.
    pub(crate) fn make_unreadable(&mut self, node: NodeId, sectors: u64, files: &str) {
        for (n, _) in self.disk_of(node).pick(sectors, files) {
            let hit = self.disk_of(node).make_unreadable(files, n);
            self.effects.bad_sectors += 1;
            self.record_damage(node, "bad sector", hit);
        }
    }

    fn record_damage(&mut self, node: NodeId, what: &'static str, hit: Option<(String, u64)>) {
        let Some((path, sector)) = hit else { return };
        let which = hash_bytes(what.as_bytes()) ^ hash_bytes(path.as_bytes()).rotate_left(1) ^ sector.rotate_left(2);
        self.kernel.hash(Tag::Disk, u64::from(node.0), which);
        self.record_with(node, Kind::Disk, |_| disk_fault(what, format_args!(": {path} sector {sector}")));
    }
}

/// Lists the amounts that are not zero, as in `15 unsynced bytes, 1 sector`.
fn describe_amounts(amounts: &[(u64, &str)]) -> String {
    let amounts = amounts.iter().filter(|(amount, _)| *amount > 0);
    let parts = Vec::from_iter(amounts.map(|&(amount, noun)| count(amount, noun)));
    if parts.is_empty() { "nothing".to_owned() } else { parts.join(", ") }
}

/// The text and the payload of a record about a fault of a disk. The description is `kind` followed by `details`.
fn disk_fault(kind: &str, details: std::fmt::Arguments<'_>) -> (String, Payload) {
    let description = format!("{kind}{details}");
    (format!("fault: {description}"), Payload::DiskFault { kind: kind.to_owned(), description })
}

/// Calls the disk listener if the running node has changed its disk. False if the listener has crashed the node.
#[inline]
pub(crate) fn announce_disk_change() -> bool {
    let due = with(|world| {
        let listener = world.listeners.disk.as_ref()?;
        let has_changed = std::mem::take(&mut world.disks.has_changed);
        has_changed.then(|| (listener.clone(), world.kernel.here()))
    });
    let Some((listener, node)) = due else { return true };
    listener(node);
    with(|world| world.kernel.is_up(node))
}
