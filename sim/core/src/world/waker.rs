//! The wakers of tasks. They act on the world of the calling thread, and do nothing without a world.

use std::mem::ManuallyDrop;
use std::sync::atomic::{AtomicU16, Ordering};
use std::task::Waker;

use platform::waker::{VTable, WakeByToken};

use super::{Passthrough, caller, context, try_with};
use crate::kernel::{Kernel, Wakers};

static PLAIN: VTable = VTable::new::<Plain>();
static LOCATING: VTable = VTable::new::<Locating>();

/// Distinguishes the wakers of different runs. Its value affects nothing else.
static RUNS: AtomicU16 = AtomicU16::new(0);

pub(super) fn of_new_run() -> Wakers {
    Wakers { vtable: &PLAIN, run: RUNS.fetch_add(1, Ordering::Relaxed) }
}

/// The waker of the current task.
#[inline]
pub(super) fn of_current(kernel: &Kernel) -> ManuallyDrop<Waker> {
    ManuallyDrop::new(PLAIN.waker(kernel.wakers.pack(kernel.current.task)))
}

/// The waker of the current task if that is close to a livelock. It notes the source line at which the task awaits.
#[cold]
pub(super) fn of_spinning(kernel: &Kernel) -> ManuallyDrop<Waker> {
    ManuallyDrop::new(LOCATING.waker(kernel.wakers.pack(kernel.current.task)))
}

struct Plain;

impl WakeByToken for Plain {
    fn wake(token: usize) {
        try_with(|world| {
            if let Some(task) = world.kernel.wakers.unpack(token) {
                world.kernel.wake(task);
            }
        });
    }

    fn on_clone() -> &'static VTable {
        &PLAIN
    }
}

struct Locating;

impl WakeByToken for Locating {
    fn wake(token: usize) {
        locate();
        Plain::wake(token);
    }

    fn on_clone() -> &'static VTable {
        locate();
        &PLAIN
    }
}

fn locate() {
    let _passthrough = Passthrough::begin();
    let place = caller::await_site();
    context(|context| context.awaiting.set(place));
}
