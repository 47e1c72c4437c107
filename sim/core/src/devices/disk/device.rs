//! The block device under the file system: it decides the latency and the outcome of each operation.
//!
//! The outcome is decided at the end of an operation, so a fault counts if it is active then. Each decision has a draw
//! of its own, keyed by (disk, operation number), so switching on read errors does not change any latency.
//!
//! An operation first queues if the device is throttled (`iops`, `bandwidth`), then takes its latency, then waits until
//! no stall is active. All durations are in true time, independent of the node's clock. Writes go to the page cache and
//! are not throttled; their bytes use bandwidth when they are synced.

use std::borrow::Cow;
use std::io;
use std::task::Waker;

use super::config::{DiskConfig, DiskPatch};
use super::model::Behaviour;
use super::os_error;
use crate::base::collections::Map;
use crate::base::seed::{Draw, Key, Probability};
use crate::base::{Iops, Rate};

/// The index of each draw of an operation.
mod slot {
    pub(super) const LATENCY: u64 = 0;
    pub(super) const ERROR: u64 = 1;
    /// The part that a failed operation performed.
    pub(super) const PART: u64 = 2;
    pub(super) const CORRUPT: u64 = 3;
    pub(super) const BIT: u64 = 4;
    /// The first of the draws for sectors, two per sector: whether the sector is misdirected, and its target.
    pub(super) const SECTORS: u64 = 16;
}

/// The outcome of a sync.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Synced {
    /// The sectors are durable, except misdirected ones.
    Done(Misdirection),
    /// The sync failed with EIO. The draw decides which sectors are dropped.
    Failed(Draw),
    /// The sync did nothing and reported success.
    Lied,
}

/// The misdirected sectors of a sync.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Misdirection {
    key: Key,
    number: u64,
    misdirect: Probability,
}

impl Misdirection {
    /// Whether no sector can be misdirected.
    pub(crate) fn is_impossible(&self) -> bool {
        self.misdirect.is_zero()
    }

    /// Whether the i-th sector of this sync is misdirected. The draw selects its target.
    pub(crate) fn target_of(&self, i: u64) -> Option<Draw> {
        let slot = slot::SECTORS + 2 * i;
        let misdirected = !self.is_impossible() && self.key.draw(self.number, slot).chance(self.misdirect);
        misdirected.then(|| self.key.draw(self.number, slot + 1))
    }
}

/// An operation of the device, with its size in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Operation {
    Read(u64),
    Write,
    Sync(u64),
}

impl Operation {
    /// The latency with these settings, in nanoseconds.
    #[inline]
    fn latency(self, config: &DiskConfig, draw: Draw) -> u64 {
        match self {
            Operation::Read(_) => config.read.sample(draw),
            Operation::Write => config.write.sample(draw),
            Operation::Sync(_) => config.sync.sample(draw),
        }
    }
}

/// The schedule of an operation, in nanoseconds of true time.
#[derive(Clone, Copy)]
pub(crate) struct Timing {
    /// The operation's number on its device.
    pub number: u64,
    /// The end of its wait in the queue.
    pub start: u64,
    /// The duration of the transfer.
    pub transfer: u64,
    /// The time from the end of the transfer to the completion.
    pub latency: u64,
    /// Whether a fault has made the latency longer.
    pub is_slowed: bool,
}

impl Timing {
    /// The end of the transfer.
    pub(crate) fn transfer_end(&self) -> u64 {
        self.start.saturating_add(self.transfer)
    }
}

/// The transfers that a device has begun in one direction.
#[derive(Clone, Copy, Default)]
pub struct Transfers {
    /// Their number.
    pub count: u64,
    /// Their total size.
    pub bytes: u64,
    /// The sum of their latencies, without the time in the queue.
    pub latency_ns: u64,
}

/// The settings of an active fault.
pub(super) struct Patch {
    pub fault: u32,
    /// The pattern of the files to which they are limited.
    pub files: Option<String>,
    pub set: DiskPatch,
}

/// The device of one disk.
///
/// The device knows nothing of files, but a fault can be limited to some of them. So each operation comes with
/// `limited`: the ids of those limited faults whose patterns match its file.
pub struct Device {
    pub(super) key: Key,
    /// The number of operations so far, which keys the draws of the next one.
    begun: u64,
    /// The reads since the power came on.
    pub reads: Transfers,
    /// The syncs since then, which are all that writes to the device.
    pub syncs: Transfers,
    /// The settings without any fault.
    pub(super) base: DiskConfig,
    /// Active patches, oldest first.
    pub(super) patches: Vec<Patch>,
    /// The base with the patches that apply to all files.
    pub(super) effective: DiskConfig,
    /// The end of the last queued operation, if `iops` or `bandwidth` is limited.
    pub(super) busy_until: u64,
    /// The number of active stalls.
    pub stalls: u32,
    /// The tasks that wait for the end of the stalls, to change a name or a length.
    pub(crate) held_changes: Vec<Waker>,
    /// The number of active faults that fail the commits of the journal.
    pub aborts: u32,
    /// The `errno` of all changes since a commit has failed, until the next power loss.
    pub aborted: Option<i32>,
    /// Operations that are queued, transferring, slowed or stalled, by number.
    pub(crate) waiting: Map<u64, Waiting>,
    /// The id of each `disk_full` fault, with its space limit in bytes.
    pub(super) full: Vec<(u32, u64)>,
    /// The number of faults that have damaged data at rest.
    pub damages: u64,
    /// Whether a sync has reported success without effect.
    lied: bool,
    /// Whether no sync has succeeded since a wipe.
    pub(super) empty: bool,
    /// Whether a snapshot was ever restored. As after a lying sync, nothing shows when the lost data is back.
    pub(super) restored: bool,
}

/// An operation that waits.
pub(crate) struct Waiting {
    pub operation: Operation,
    /// The limited faults that matched its file when it began.
    pub limited: Vec<u32>,
    pub timing: Timing,
    pub waker: Waker,
}

/// The time that the device needs for a [typical](TYPICAL_BYTES) operation, before and after a change of settings.
#[derive(Clone, Copy)]
struct ServiceTime {
    before: u64,
    after: u64,
}

impl ServiceTime {
    /// Scales a duration by the same factor by which the service time has changed.
    fn rescaled(self, nanos: u64) -> u64 {
        if self.before == 0 {
            return nanos;
        }
        let nanos = u128::from(nanos) * u128::from(self.after) / u128::from(self.before);
        u64::try_from(nanos).unwrap_or(u64::MAX)
    }
}

impl Timing {
    /// Speeds up the rest of the operation, if the new settings are faster. It is never slowed down.
    ///
    /// `queue` scales the remaining wait, and `transfer` the remaining transfer. For example, if the bandwidth doubles
    /// after 4 ms of a transfer of 10 ms, the other 6 ms become 3 ms.
    fn speed_up(&mut self, now: u64, queue: ServiceTime, transfer: ServiceTime) {
        let transferred = now.saturating_sub(self.start).min(self.transfer);
        let to_transfer = self.transfer - transferred;
        self.transfer = transferred + to_transfer.min(transfer.rescaled(to_transfer));

        let old_wait = self.start.saturating_sub(now);
        let new_wait = old_wait.min(queue.rescaled(old_wait));
        self.start -= old_wait - new_wait;
    }
}

/// The assumed size of queued operations when a limit changes.
const TYPICAL_BYTES: u64 = 4096;

/// The time for which an operation of this many bytes occupies the device.
fn busy_time(iops: Iops, bandwidth: Rate, bytes: u64) -> u64 {
    iops.interval().max(transfer_time(bandwidth, bytes))
}

fn transfer_time(bandwidth: Rate, bytes: u64) -> u64 {
    if bandwidth == Rate::UNLIMITED { 0 } else { bandwidth.time_for(bytes) }
}

impl Device {
    pub(super) fn new(key: Key, base: DiskConfig) -> Device {
        let mut device = Device {
            key,
            begun: 0,
            reads: Transfers::default(),
            syncs: Transfers::default(),
            base,
            patches: Vec::new(),
            effective: base,
            busy_until: 0,
            stalls: 0,
            held_changes: Vec::new(),
            aborts: 0,
            aborted: None,
            waiting: Map::new(),
            full: Vec::new(),
            damages: 0,
            lied: false,
            restored: false,
            empty: false,
        };
        device.update_settings(0);
        device
    }

    /// Applies the active patches to the base. Returns the wakers of the waiting operations, if the timing of any may
    /// have changed.
    fn update_settings(&mut self, now: u64) -> Vec<Waker> {
        let before = self.effective;
        self.effective = self.patched(&[]);
        let has_new_limits = self.follow_limits(now, &before);
        let has_shorter_latencies = self.shorten_latencies();
        if has_new_limits || has_shorter_latencies { self.wakers() } else { Vec::new() }
    }

    /// Gives each waiting operation the latency that it has with the present settings, if that is shorter. Returns
    /// whether any is.
    fn shorten_latencies(&mut self) -> bool {
        let mut waiting = std::mem::take(&mut self.waiting);
        let mut has_shortened = false;
        for Waiting { operation, limited, timing, .. } in waiting.values_mut() {
            let latency = operation.latency(&self.config(limited), self.key.draw(timing.number, slot::LATENCY));
            has_shortened |= latency < timing.latency;
            timing.latency = timing.latency.min(latency);
        }
        self.waiting = waiting;
        has_shortened
    }

    /// Adapts the queue to a change of `iops` or `bandwidth`. Returns whether there was one.
    fn follow_limits(&mut self, now: u64, before: &DiskConfig) -> bool {
        let after = self.effective;
        let queue = ServiceTime {
            before: busy_time(before.iops, before.bandwidth, TYPICAL_BYTES),
            after: busy_time(after.iops, after.bandwidth, TYPICAL_BYTES),
        };
        let transfer = ServiceTime {
            before: transfer_time(before.bandwidth, TYPICAL_BYTES),
            after: transfer_time(after.bandwidth, TYPICAL_BYTES),
        };
        if queue.before == queue.after && transfer.before == transfer.after {
            return false;
        }

        // The queue was scheduled at the old speed. Without rescaling, a slow disk would outlast its fault.
        let backlog = self.busy_until.saturating_sub(now);
        self.busy_until = now.saturating_add(queue.rescaled(backlog));
        for waiting in self.waiting.values_mut() {
            waiting.timing.speed_up(now, queue, transfer);
        }
        if transfer.after < transfer.before {
            self.close_gaps(now);
        }
        true
    }

    /// Lets no operation wait for longer than those before it occupy the device. A large transfer gains more from a
    /// higher bandwidth than the typical operation, by which the queue is scaled.
    fn close_gaps(&mut self, now: u64) {
        let interval = self.effective.iops.interval();
        // An operation that is no longer listed may have begun just now.
        let mut free_at = now.saturating_add(interval);
        for Waiting { timing, .. } in self.waiting.values_mut() {
            timing.start = timing.start.min(free_at);
            free_at = free_at.max(timing.start.saturating_add(timing.transfer.max(interval)));
        }
        self.busy_until = self.busy_until.min(free_at);
    }

    /// The base with the patches that apply to all files, and with those of the `limited` faults.
    fn patched(&self, limited: &[u32]) -> DiskConfig {
        let patches = self.patches.iter().filter(|patch| patch.files.is_none() || limited.contains(&patch.fault));
        patches.fold(self.base, |config, patch| config.patched(&patch.set))
    }

    /// The settings for one operation.
    #[inline]
    fn config(&self, limited: &[u32]) -> Cow<'_, DiskConfig> {
        if limited.is_empty() { Cow::Borrowed(&self.effective) } else { Cow::Owned(self.patched(limited)) }
    }

    fn wakers(&self) -> Vec<Waker> {
        self.waiting.values().map(|waiting| waiting.waker.clone()).collect()
    }

    /// Starts an operation.
    #[inline]
    pub(crate) fn begin(&mut self, now: u64, operation: Operation, limited: &[u32]) -> Timing {
        self.begun += 1;
        let config = self.config(limited);
        let draw = self.key.draw(self.begun, slot::LATENCY);
        let latency = operation.latency(&config, draw);
        let is_slowed = !self.patches.is_empty() && latency > operation.latency(&self.base, draw);
        let unqueued = Timing { number: self.begun, start: now, transfer: 0, latency, is_slowed };
        // A write goes to the page cache, and does not occupy the device.
        let (Operation::Read(bytes) | Operation::Sync(bytes)) = operation else { return unqueued };

        let occupied = busy_time(config.iops, config.bandwidth, bytes);

        let transfers = if matches!(operation, Operation::Read(_)) { &mut self.reads } else { &mut self.syncs };
        transfers.count += 1;
        transfers.bytes = transfers.bytes.saturating_add(bytes);
        transfers.latency_ns = transfers.latency_ns.saturating_add(latency);

        // A device without limits has no queue.
        if occupied == 0 {
            return unqueued;
        }
        let start = now.max(self.busy_until);
        self.busy_until = start.saturating_add(occupied);
        Timing { start, transfer: transfer_time(self.effective.bandwidth, bytes), ..unqueued }
    }

    /// The outcome of a read. If the read is corrupt, the result has a draw that selects the bit to flip.
    pub(crate) fn end_read(&self, number: u64, limited: &[u32]) -> io::Result<Option<Draw>> {
        if self.happens(number, slot::ERROR, self.config(limited).read_error) {
            return Err(os_error(libc::EIO));
        }
        let is_corrupt = self.happens(number, slot::CORRUPT, self.config(limited).corrupt_read);
        Ok(is_corrupt.then(|| self.key.draw(number, slot::BIT)))
    }

    /// The outcome of a write. The draw of a failed write decides how much of it is performed.
    pub(crate) fn end_write(&self, number: u64, limited: &[u32]) -> Result<(), Draw> {
        if self.happens(number, slot::ERROR, self.config(limited).write_error) {
            Err(self.key.draw(number, slot::PART))
        } else {
            Ok(())
        }
    }

    /// The outcome of a sync. The sync of a directory writes only the journal.
    pub(crate) fn end_sync(&mut self, number: u64, is_directory: bool, limited: &[u32]) -> Synced {
        // While the fault `abort_journal` is active, every sync fails.
        if self.aborts > 0 {
            let draw = self.key.draw(number, slot::PART);
            self.abort_journal(draw);
            return Synced::Failed(draw);
        }

        let has_error = self.happens(number, slot::ERROR, self.config(limited).sync_error);
        if has_error && (!is_directory || self.base.model.allows(Behaviour::DirectorySyncFails)) {
            return Synced::Failed(self.key.draw(number, slot::PART));
        }
        if self.config(limited).lying_sync {
            self.lied = true;
            return Synced::Lied;
        }

        self.empty = false;
        let misdirect = Probability::new(self.config(limited).misdirect);
        Synced::Done(Misdirection { key: self.key, number, misdirect })
    }

    /// Shuts the file system down, or makes it read-only. The draw decides if the model allows both.
    fn abort_journal(&mut self, draw: Draw) {
        let may_become_read_only = self.base.model.allows(Behaviour::AbortToReadOnly);
        let may_shut_down = self.base.model.allows(Behaviour::AbortToShutdown);
        let shuts_down =
            if may_become_read_only && may_shut_down { draw.again().below(2) == 0 } else { !may_become_read_only };
        self.aborted.get_or_insert(if shuts_down { libc::EIO } else { libc::EROFS });
    }

    /// Applies the patch of a fault, or removes it with `None`. Returns the wakers of operations whose timing may have
    /// changed.
    pub(super) fn patch(&mut self, now: u64, fault: u32, patch: Option<Patch>) -> Vec<Waker> {
        self.patches.retain(|patch| patch.fault != fault);
        self.patches.extend(patch);
        self.update_settings(now)
    }

    /// Replaces the settings below all patches. Returns the wakers of operations whose timing may have changed.
    pub(super) fn rebase(&mut self, now: u64, base: DiskConfig) -> Vec<Waker> {
        self.base = base;
        self.update_settings(now)
    }

    /// Undoes one stall. After the last stall, returns the wakers of all waiting operations.
    pub(crate) fn unstall(&mut self) -> Vec<Waker> {
        self.stalls -= 1;
        if self.stalls > 0 {
            return Vec::new();
        }
        let mut wakers = self.wakers();
        wakers.append(&mut self.held_changes);
        wakers
    }

    /// Whether a fault of this probability hits an operation.
    #[inline]
    fn happens(&self, number: u64, slot: u64, p: f64) -> bool {
        p > 0.0 && self.key.draw(number, slot).chance(Probability::new(p))
    }

    /// The i-th draw for the next fault that damages stored data, such as bit rot.
    pub(crate) fn damage_draw(&self, i: u64) -> Draw {
        // Counts down, to stay apart from the numbers of operations.
        self.key.draw(u64::MAX - self.damages, i)
    }

    /// The space limit in bytes.
    pub(crate) fn limit(&self) -> u64 {
        let full = self.full.iter().map(|&(_, limit)| limit).min();
        full.unwrap_or(u64::MAX).min(self.effective.capacity.bytes())
    }

    /// Whether data may be lost or wrong, apart from single damaged sectors.
    pub(super) fn is_unreliable(&self) -> bool {
        let loses_files = |patch: &Patch| patch.files.is_some() && patch.set.can_lose_silently();
        let has_lost_data = self.lied || self.empty || self.restored;
        has_lost_data || self.effective.can_lose_silently() || self.patches.iter().any(loses_files)
    }
}
