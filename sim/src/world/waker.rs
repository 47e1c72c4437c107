//! The vtable of task wakers. Its functions act on the world of the calling thread, and do nothing without a world.

use std::mem::ManuallyDrop;
use std::sync::atomic::{AtomicU16, Ordering};
use std::task::{RawWaker, RawWakerVTable, Waker};

use super::{Passthrough, caller, context, try_with};
use crate::kernel::{Kernel, Wakers};

static VTABLE: RawWakerVTable = RawWakerVTable::new(clone, wake, wake, |_| {});
/// As [`VTABLE`], and notes the source line that clones or wakes the waker.
static LOCATING: RawWakerVTable = RawWakerVTable::new(clone_locating, wake_locating, wake_locating, |_| {});

/// Distinguishes the wakers of different runs. Its value affects nothing else.
static RUNS: AtomicU16 = AtomicU16::new(0);

pub(super) fn of_new_run() -> Wakers {
    Wakers { vtable: &VTABLE, run: RUNS.fetch_add(1, Ordering::Relaxed) }
}

/// The waker of the current task. With `locates`, the waker notes where the task awaits.
#[inline]
#[allow(unsafe_code)]
pub(super) fn of_current(kernel: &Kernel, locates: bool) -> ManuallyDrop<Waker> {
    let vtable = if locates { &LOCATING } else { &VTABLE };
    // SAFETY: the functions never dereference the data; they only read its address, which is plain bits.
    // They are thread-safe because they act on the calling thread's own world and on nothing else.
    ManuallyDrop::new(unsafe { Waker::new(kernel.wakers.pack(kernel.current.task), vtable) })
}

fn clone(data: *const ()) -> RawWaker {
    RawWaker::new(data, &VTABLE)
}

fn wake(data: *const ()) {
    try_with(|world| {
        if let Some(task) = world.kernel.wakers.unpack(data) {
            world.kernel.wake(task);
        }
    });
}

fn locate() {
    let _passthrough = Passthrough::begin();
    let place = caller::awaiting();
    context(|context| context.awaiting.set(place));
}

fn clone_locating(data: *const ()) -> RawWaker {
    locate();
    clone(data)
}

fn wake_locating(data: *const ()) {
    locate();
    wake(data);
}
