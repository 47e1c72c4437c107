//! Code that blocks: it runs on a stack of its own, which the task leaves wherever the code waits.

#![allow(unsafe_code)]

use std::alloc::Layout;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use corosensei::stack::{DefaultStack, Stack};
use corosensei::{Coroutine, CoroutineResult, Yielder};

use super::overflow;
use crate::world;

/// The stack size of a std thread. Untouched pages take no memory.
const STACK: usize = 2 << 20;

/// The awaited future, and its destructor.
type Awaited = (*mut (), unsafe fn(*mut ()));

/// The state that a stack shares with its task.
struct Fiber {
    /// How the code leaves the stack: set for as long as the code runs.
    yielder: Cell<*const Yielder<(), ()>>,
    /// The waker of the current poll.
    waker: RefCell<Waker>,
    /// Set while the code is suspended.
    awaited: Cell<Option<Awaited>>,
    /// The lowest address, from which on no byte may be used.
    limit: usize,
}

thread_local! {
    /// The stack that this thread is on; null on its own.
    static HERE: Cell<*const Fiber> = const { Cell::new(std::ptr::null()) };
}

/// Runs code that blocks: a crate that knows nothing of the simulator and reads and writes files, in C or in Rust.
///
/// The code runs in the calling task, on a stack of its own (2 MiB). Where it blocks, the task waits and other tasks
/// run. Its file calls, those of `std::fs` and of the C library, are answered by the node's disk, and its sleeps take
/// virtual time: see [`boundary`](crate::boundary). With [`block_on`] it waits for anything else of the simulator's.
///
/// ```
/// use std::time::Duration;
/// use sim::{simulate, task};
///
/// let run = simulate(1, |sim| {
///     sim.node("a", || {
///         task::blocking(|| {
///             std::fs::write("/data", b"on the disk of this node").unwrap();
///             std::thread::sleep(Duration::from_secs(5));
///             assert_eq!(std::fs::read("/data").unwrap().len(), 24);
///         })
///     });
///     sim.run_for(Duration::from_secs(9));
/// });
/// assert_eq!(run.unwrap().failures, []);
/// ```
///
/// # Crashes
///
/// A crash ends the code where it waits. Only the awaited future is dropped: a machine without power runs no
/// destructors. So the stack is freed, and the code's heap memory leaks. `dst` replaces a worker process that has
/// grown. The same happens when the future is dropped on a node that is up.
///
/// # Panics
///
/// With the panic of the code. A destructor may block while the panic unwinds; `std::thread::panicking` is true for
/// other tasks then. A crash at that moment does not hide the panic.
///
/// An overflow of the stack ends the process, and the run fails with `process:stack-overflow`.
#[must_use = "the code runs when the future is awaited"]
pub fn blocking<T: 'static>(code: impl FnOnce() -> T + 'static) -> impl Future<Output = T> {
    let stack = DefaultStack::new(STACK).unwrap_or_else(|_| {
        // The process has no memory left: the same words as for any other memory.
        std::alloc::handle_alloc_error(Layout::new::<[u8; STACK]>())
    });
    overflow::name_overflows();
    let fiber = Rc::new(Fiber {
        yielder: Cell::new(std::ptr::null()),
        waker: RefCell::new(Waker::noop().clone()),
        awaited: Cell::new(None),
        limit: stack.limit().get(),
    });
    let inside = fiber.clone();
    let stack = Coroutine::with_stack(stack, move |yielder, ()| {
        inside.yielder.set(yielder);
        // A crash would leak this reference with the stack.
        drop(inside);
        code()
    });
    Blocking { stack, fiber, unwinds: false }
}

/// Waits for a future in code that blocks, as `await` does in other code.
///
/// # Panics
///
/// If the caller is not in [`blocking`] code.
#[track_caller]
pub fn block_on<F: Future>(future: F) -> F::Output {
    let here = HERE.get();
    assert!(!here.is_null(), "sim: `block_on` waits in code that runs in `sim::task::blocking`; elsewhere use `await`");
    // SAFETY: `HERE` is set while the task is on this stack, and the task owns the fiber.
    let fiber = unsafe { &*here };
    let mut future = pin!(future);
    loop {
        let waker = fiber.waker.borrow().clone();
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        // SAFETY: the future stays where it is. It is reached through this pointer only to be dropped, and then the
        // code never goes on.
        let awaited = unsafe { std::ptr::from_mut(future.as_mut().get_unchecked_mut()) };
        fiber.awaited.set(Some((awaited.cast(), drop_awaited::<F>)));
        // SAFETY: the yielder is there as long as the code runs, which this is a part of.
        unsafe { (*fiber.yielder.get()).suspend(()) };
        fiber.awaited.set(None);
    }
}

/// # Safety
///
/// The pointer is to a future of this type that is never used again.
unsafe fn drop_awaited<F>(future: *mut ()) {
    // SAFETY: as the caller says.
    unsafe { std::ptr::drop_in_place(future.cast::<F>()) };
}

/// Whether the caller is code that blocks.
pub(crate) fn is_blocking() -> bool {
    !HERE.get().is_null()
}

/// Whether an address is behind the end of the stack that this thread is on.
pub(crate) fn overflowed(address: usize) -> bool {
    let here = HERE.get();
    // SAFETY: as in `block_on`.
    let limit = || unsafe { (*here).limit };
    !here.is_null() && (limit()..limit() + GUARD).contains(&address)
}

/// Less than the page that the stack has at its end.
const GUARD: usize = 4096;

struct Blocking<T> {
    stack: Coroutine<(), (), T, DefaultStack>,
    fiber: Rc<Fiber>,
    /// Whether the code waits in a destructor while a panic unwinds.
    unwinds: bool,
}

// Nothing of it is pinned: the code is on its stack.
impl<T> Unpin for Blocking<T> {}

/// Says which stack this thread is on, until it is dropped.
struct On(*const Fiber);

impl On {
    fn enter(fiber: &Rc<Fiber>) -> On {
        On(HERE.replace(Rc::as_ptr(fiber)))
    }
}

impl Drop for On {
    fn drop(&mut self) {
        HERE.set(self.0);
    }
}

impl<T> Future for Blocking<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        self.fiber.waker.borrow_mut().clone_from(cx.waker());
        let _on = On::enter(&self.fiber);
        let before = std::thread::panicking();
        let resumed = self.stack.resume(());
        if std::thread::panicking() != before {
            self.unwinds = !before && world::with(|world| world.kernel.current.alive);
        }
        match resumed {
            CoroutineResult::Yield(()) => Poll::Pending,
            CoroutineResult::Return(value) => Poll::Ready(value),
        }
    }
}

impl<T> Drop for Blocking<T> {
    fn drop(&mut self) {
        let awaited = self.fiber.awaited.take();
        if self.unwinds && awaited.is_some() {
            world::panics::interrupted();
        }
        // Also if the destructor below panics.
        let _abandons = Abandons(&mut self.stack);
        if let Some((future, drop)) = awaited {
            // SAFETY: the code waits for this future, and never goes on.
            unsafe { drop(future) };
        }
    }
}

/// Gives up the code on a stack when it is dropped.
struct Abandons<'a, T>(&'a mut Coroutine<(), (), T, DefaultStack>);

impl<T> Drop for Abandons<'_, T> {
    fn drop(&mut self) {
        if self.0.started() && !self.0.done() {
            // SAFETY: nothing refers to the stack: the future that was on it, and that the simulator knew of, is gone.
            // What else the code lent to others is as far away from them as the memory of a machine that lost its
            // power.
            unsafe { self.0.force_reset() };
        }
    }
}
