//! The wait for one read, write or sync of the node's disk.
//!
//! The device decides how long an operation takes and whether it fails. This file turns that time into a future, and
//! counts and traces the faults that have hit the operation. A fault can be *limited* to the files that match a
//! pattern, so each request carries the path and the inode of its file.
//!
//! An operation waits in the device's queue, transfers its bytes, and then takes its latency. Normally one timer covers
//! all three. But a fault may end in the meantime, which shortens any of them, or lifts a stall. So an operation that
//! this could affect also puts its timing and its waker on the device's `waiting` list. The device updates that entry
//! and wakes the task, whose next poll sets a new timer.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use crate::base::NodeId;
use crate::base::seed::Draw;
use crate::devices::disk::{Operation, Synced, Timing, Waiting};
use crate::kernel::TimerId;
use crate::world::{self, World};

/// Waits for a read of up to `bytes`. Returns a random draw if the read is corrupt. The caller must then pass that draw
/// to [`flip`], with the bytes that it has read.
pub(super) async fn read(path: &str, inode: u64, bytes: usize) -> io::Result<Option<Draw>> {
    let number = Request::new(Operation::Read(bytes as u64), path, Some(inode)).await;
    world::with(|world| {
        let limited = world.disk().limited_faults(path, Some(inode));
        let read = world.disk().device.end_read(number, &limited);
        if read.is_err() {
            world.effects.read_errors += 1;
            world.record_disk_fault("read failed", path);
        }
        read
    })
}

/// Waits for a write. If it fails, the error is a random draw, from which the caller decides how many of the bytes are
/// written nevertheless.
pub(super) async fn write(path: &str, inode: u64) -> Result<(), Draw> {
    let number = Request::new(Operation::Write, path, Some(inode)).await;
    world::with(|world| {
        let limited = world.disk().limited_faults(path, Some(inode));
        let written = world.disk().device.end_write(number, &limited);
        if written.is_err() {
            world.effects.write_errors += 1;
            world.record_disk_fault("write failed", path);
        }
        written
    })
}

/// Waits for a sync of this many bytes of a file. For a directory, `inode` is `None`.
pub(super) async fn sync(path: &str, inode: Option<u64>, bytes: u64) -> Synced {
    let number = Request::new(Operation::Sync(bytes), path, inode).await;
    world::with(|world| {
        let limited = world.disk().limited_faults(path, inode);
        let synced = world.disk().device.end_sync(number, inode.is_none(), &limited);
        match synced {
            Synced::Done(_) => {}
            Synced::Failed(..) => {
                world.effects.sync_errors += 1;
                let aborts = world.disk().device.aborted.is_some();
                world.effects.aborted += u64::from(aborts);
                let what = if aborts { "sync failed and aborted the journal" } else { "sync failed" };
                world.record_disk_fault(what, path);
            }
            Synced::Lied => {
                world.effects.lies += 1;
                world.record_disk_fault("sync did nothing", path);
            }
        }
        synced
    })
}

/// Waits until the disk is not stalled, as a change of a name or a length does for the journal. Without a stall, such a
/// change takes no time. Returns whether it has waited.
pub(super) async fn journal(path: &str) -> bool {
    let mut has_waited = false;
    std::future::poll_fn(|cx| {
        world::with(|world| {
            if !world.kernel.current.alive {
                return Poll::Pending;
            }
            let device = &mut world.disk().device;
            if device.stalls == 0 {
                return Poll::Ready(has_waited);
            }
            if !device.held_changes.iter().any(|waker| waker.will_wake(cx.waker())) {
                device.held_changes.push(cx.waker().clone());
            }
            if !std::mem::replace(&mut has_waited, true) {
                world.effects.disk_stalled += 1;
                world.trace_disk_fault("a stall holds a change", path);
            }
            Poll::Pending
        })
    })
    .await
}

/// Flips the bit that the draw selects.
pub(super) fn flip(path: &str, bytes: &mut [u8], bit: Draw) {
    if !bytes.is_empty() {
        let bit = bit.below(bytes.len() as u64 * 8) as usize;
        bytes[bit / 8] ^= 1 << (bit % 8);
        world::with(|world| {
            world.effects.corrupt_reads += 1;
            world.record_disk_fault("read a wrong bit", path);
        });
    }
}

#[derive(Clone, Copy)]
struct Timer {
    id: TimerId,
    deadline: u64,
}

/// An operation that has begun.
struct InProgress {
    node: NodeId,
    /// The limited faults that matched its file when it began.
    limited: Vec<u32>,
    timing: Timing,
    /// The timer for the end of the operation.
    timer: Option<Timer>,
    /// Whether the operation has been counted as stalled.
    was_stalled: bool,
    /// Whether the operation is on the device's `waiting` list.
    is_listed: bool,
}

impl InProgress {
    /// Begins an operation on the disk of the running node.
    #[inline]
    fn begin(world: &mut World, operation: Operation, path: &str, inode: Option<u64>) -> InProgress {
        let node = world.kernel.here();
        let now = world.kernel.now;
        let limited = world.disk_of(node).limited_faults(path, inode);
        let timing = world.disk_of(node).device.begin(now, operation, &limited);
        world.effects.disk_queued += u64::from(timing.start > now);
        InProgress { node, limited, timing, timer: None, was_stalled: false, is_listed: false }
    }

    /// Sets the timer, or only updates its waker if the deadline is unchanged.
    #[inline]
    fn wake_at(&mut self, world: &mut World, deadline: u64, waker: &Waker) {
        if let Some(timer) = self.timer {
            if timer.deadline == deadline && world.kernel.is_timer_pending(timer.id) {
                world.kernel.rearm_timer(timer.id, waker);
                return;
            }
            world.kernel.cancel_timer(timer.id, timer.deadline);
        }
        let id = world.kernel.add_true_timer(deadline, waker);
        self.timer = Some(Timer { id, deadline });
    }
}

/// Waits until the device has completed an operation, and returns the operation's number. With that number, the caller
/// asks the device whether the operation has succeeded.
struct Request<'a> {
    operation: Operation,
    path: &'a str,
    inode: Option<u64>,
    /// Present from the first poll on.
    in_progress: Option<InProgress>,
}

impl<'a> Request<'a> {
    fn new(operation: Operation, path: &'a str, inode: Option<u64>) -> Request<'a> {
        Request { operation, path, inode, in_progress: None }
    }

    fn poll_in(&mut self, world: &mut World, waker: &Waker) -> Poll<u64> {
        // An operation of a crashed node never completes.
        if !world.kernel.current.alive {
            return Poll::Pending;
        }
        let now = world.kernel.now;
        let op =
            self.in_progress.get_or_insert_with(|| InProgress::begin(world, self.operation, self.path, self.inode));

        // If a fault has ended since the last poll, the device may have sped up the operations that it lists.
        let device = &mut world.disk_of(op.node).device;
        if op.is_listed
            && let Some(waiting) = device.waiting.get(&op.timing.number)
        {
            op.timing = waiting.timing;
        }

        let due = op.timing.transfer_end().saturating_add(op.timing.latency);
        let stalled = device.stalls > 0;
        if !stalled && now >= due {
            let number = op.timing.number;
            self.release(world);
            return Poll::Ready(number);
        }

        // A timer is not enough if the device may still get faster, or if a stall must end first. The device then lists
        // the operation, so that it can wake the task.
        if stalled || op.timing.is_slowed || op.timing.transfer_end() > now {
            op.is_listed = true;
            let waiting = Waiting {
                operation: self.operation,
                limited: op.limited.clone(),
                timing: op.timing,
                waker: waker.clone(),
            };
            let old = device.waiting.insert(op.timing.number, waiting);
            // Dropping a waker may run any code, which must not happen while the world is borrowed.
            world.kernel.discard(old.map(|old| old.waker));
        }

        if stalled {
            if !std::mem::replace(&mut op.was_stalled, true) {
                world.effects.disk_stalled += 1;
                let what = match self.operation {
                    Operation::Read(_) => "a stall holds a read",
                    Operation::Write => "a stall holds a write",
                    Operation::Sync(_) => "a stall holds a sync",
                };
                world.trace_disk_fault(what, self.path);
            }
        } else {
            op.wake_at(world, due, waker);
        }
        Poll::Pending
    }

    /// Frees the timer and the place among the waiting operations, when the operation ends or its future is dropped.
    fn release(&mut self, world: &mut World) {
        let Some(op) = self.in_progress.take() else { return };
        if let Some(timer) = op.timer {
            world.kernel.cancel_timer(timer.id, timer.deadline);
        }
        if op.is_listed {
            let waiting = world.disk_of(op.node).device.waiting.remove(&op.timing.number);
            world.kernel.discard(waiting.map(|waiting| waiting.waker));
        }
    }
}

impl Future for Request<'_> {
    type Output = u64;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<u64> {
        world::with(|world| self.poll_in(world, cx.waker()))
    }
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        if self.in_progress.is_some() {
            world::try_with(|world| self.release(world));
        }
    }
}
