//! Blocking code: it runs in a stackful coroutine, which is suspended wherever the code waits.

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
use crate::base::NodeId;
use crate::world;

/// The stack size of a std thread. Untouched pages take no memory.
const STACK: usize = 2 << 20;

/// The awaited future, and its destructor.
type Awaited = (*mut (), unsafe fn(*mut ()));

/// The state that a coroutine shares with its task.
struct Fiber {
    /// Suspends the coroutine. Set while the code runs.
    yielder: Cell<*const Yielder<(), ()>>,
    /// The waker of the current poll.
    waker: RefCell<Waker>,
    /// The node of the current poll.
    node: Cell<NodeId>,
    /// Set while the code is suspended.
    awaited: Cell<Option<Awaited>>,
    /// The lowest address of the stack, where its guard page begins.
    limit: usize,
}

thread_local! {
    /// The coroutine that this thread runs; null on the thread's own stack.
    static CURRENT: Cell<*const Fiber> = const { Cell::new(std::ptr::null()) };
}

/// Runs blocking code, such as an unmodified crate that reads and writes files, in Rust or in C.
///
/// The code runs in the calling task, on a stack of its own (2 MiB). While it blocks, other tasks run. Its file calls,
/// those of `std::fs` and of the C library, go to the node's simulated disk, and its sleeps take virtual time: see
/// [`boundary`](crate::boundary). It can wait for any future with [`block_on`].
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
/// # Files that leave the code
///
/// A `std::fs::File` may outlive the code that opened it. Other code of its node can drop it, lock it, and make any
/// call that takes no time. A call that has to wait, such as a sync, fails the run as `boundary:CALL:FILE`. So does the
/// drop of a `BufWriter` with bytes, if writes take time. For the host and in other incarnations each call fails with
/// `EBADF`, and a drop does nothing.
///
/// # Crashes
///
/// A crash ends the code where it waits. Only the awaited future is dropped: a machine without power runs no
/// destructors. So the stack is freed, and the code's heap memory leaks. `dst` replaces a worker process that has
/// grown. The same happens when the future is dropped on a node that is up.
///
/// # Panics
///
/// If the code panics. A destructor may block during unwinding; `std::thread::panicking` is true for other tasks then.
/// A crash at that moment does not hide the panic.
///
/// A stack overflow ends the process, and the run fails with `process:stack-overflow`.
#[must_use = "the code runs when the future is awaited"]
pub fn blocking<T: 'static>(code: impl FnOnce() -> T + 'static) -> impl Future<Output = T> {
    let stack = DefaultStack::new(STACK).unwrap_or_else(|_| {
        // Out of memory: report it like any other failed allocation.
        std::alloc::handle_alloc_error(Layout::new::<[u8; STACK]>())
    });
    overflow::report_overflows();
    let fiber = Rc::new(Fiber {
        yielder: Cell::new(std::ptr::null()),
        waker: RefCell::new(Waker::noop().clone()),
        node: Cell::new(NodeId::HOST),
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

/// Waits for a future in blocking code, as `await` does in async code.
///
/// # Panics
///
/// If the caller is not in [`blocking`] code.
#[track_caller]
pub fn block_on<F: Future>(future: F) -> F::Output {
    let here = CURRENT.get();
    assert!(!here.is_null(), "sim: `block_on` waits in code that runs in `sim::task::blocking`; elsewhere use `await`");
    // SAFETY: `CURRENT` is set while the task is on this stack, and the task owns the fiber.
    let fiber = unsafe { &*here };
    let mut future = pin!(future);
    loop {
        let waker = fiber.waker.borrow().clone();
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        // SAFETY: the future is not moved. The pointer is used only to drop it, and the coroutine is never resumed
        // after that.
        let awaited = unsafe { std::ptr::from_mut(future.as_mut().get_unchecked_mut()) };
        fiber.awaited.set(Some((awaited.cast(), drop_awaited::<F>)));
        // SAFETY: the yielder is valid while the coroutine runs, and this call is in the coroutine.
        unsafe { (*fiber.yielder.get()).suspend(()) };
        fiber.awaited.set(None);
    }
}

/// # Safety
///
/// The pointer is to a future of this type that is never used again.
unsafe fn drop_awaited<F>(future: *mut ()) {
    // SAFETY: guaranteed by the caller.
    unsafe { std::ptr::drop_in_place(future.cast::<F>()) };
}

/// Whether the caller is blocking code. If that makes another node crash, the destructors of that node are not.
pub(crate) fn is_blocking() -> bool {
    // SAFETY: as in `block_on`.
    let Some(fiber) = (unsafe { CURRENT.get().as_ref() }) else { return false };
    world::with_if_released(|world| world.kernel.current.node).is_none_or(|node| node == fiber.node.get())
}

/// Whether an address is in the guard page of the running coroutine.
pub(crate) fn overflowed(address: usize) -> bool {
    let here = CURRENT.get();
    // SAFETY: as in `block_on`.
    let limit = || unsafe { (*here).limit };
    !here.is_null() && (limit()..limit() + GUARD).contains(&address)
}

/// The size of the guard: at most one page.
const GUARD: usize = 4096;

struct Blocking<T> {
    stack: Coroutine<(), (), T, DefaultStack>,
    fiber: Rc<Fiber>,
    /// Whether the code waits in a destructor while a panic unwinds.
    unwinds: bool,
}

// Nothing here is pinned: the state of the code is on its own stack.
impl<T> Unpin for Blocking<T> {}

/// Marks the running coroutine, until it is dropped.
struct Entered(*const Fiber);

impl Entered {
    fn enter(fiber: &Rc<Fiber>) -> Entered {
        Entered(CURRENT.replace(Rc::as_ptr(fiber)))
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}

impl<T> Future for Blocking<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        self.fiber.waker.borrow_mut().clone_from(cx.waker());
        self.fiber.node.set(world::try_with(|world| world.kernel.current.node).unwrap_or(NodeId::HOST));
        let _entered = Entered::enter(&self.fiber);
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
        let _reset = ResetOnDrop(&mut self.stack);
        if let Some((future, drop)) = awaited {
            // SAFETY: the coroutine is suspended on this future, and is never resumed.
            unsafe { drop(future) };
        }
    }
}

/// On drop, resets a coroutine without unwinding its stack.
struct ResetOnDrop<'a, T>(&'a mut Coroutine<(), (), T, DefaultStack>);

impl<T> Drop for ResetOnDrop<'_, T> {
    fn drop(&mut self) {
        if self.0.started() && !self.0.done() {
            // SAFETY: nothing refers to the stack. The awaited future, which the simulator knew, is dropped. Anything
            // else that the code has lent out belongs to the crashed incarnation, and is not used again.
            unsafe { self.0.force_reset() };
        }
    }
}
