//! Asynchronous tasks, with `spawn`, `JoinHandle` and `yield_now` modelled on tokio's.
//!
//! | tokio 1.54 | Seedbed |
//! |---|---|
//! | `spawn` runs the task on the runtime | the task runs on the calling node, until that node's incarnation ends |
//! | a panic terminates only its own task; `JoinError::is_panic` | the node crashes and the run fails, so no code observes the panic |
//! | awaiting a `JoinHandle` again after it has returned the result panics | the same |
//! | `is_finished` stays true after the result has been taken | the same |
//! | `abort` takes effect at the task's next suspension; a finished task keeps its result | the same |
//! | `JoinError::is_cancelled` after an abort | the same |
//! | `abort_handle`, `AbortHandle` | the same |
//! | `JoinSet` | not available; keep the handles in a `Vec` |
//! | `yield_now` lets other tasks run | the same, for the tasks of the node |
//! | `spawn_blocking` runs code on a thread, where `Handle::block_on` can wait | not available; run blocking code as a program |

use std::cell::RefCell;
use std::future::Future;
use std::panic::Location;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// `#[boxed(?Send)]` makes an `async fn` return a boxed future.
///
/// The body of a plain `async fn`, along with everything that it awaits, is compiled again in every crate that awaits
/// it. A boxed function is compiled only once, in its own crate. Libraries can therefore reduce build times by boxing
/// their large entry points, at the cost of one allocation per call.
pub use async_recursion::async_recursion as boxed;

use crate::kernel::TaskId;
use crate::world;

/// The reason why a task did not produce a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The task was aborted, or it panicked. A panic also fails the run.
    #[error("the task was aborted or panicked")]
    Ended,
}

impl JoinError {
    /// Returns whether the task was aborted. This is always true, because a panic crashes the node, including every
    /// task that could observe it.
    pub fn is_cancelled(&self) -> bool {
        true
    }

    /// Returns whether the task panicked. This is always false, because a panic crashes the node.
    pub fn is_panic(&self) -> bool {
        false
    }
}

struct Shared<T> {
    result: Option<Result<T, JoinError>>,
    /// Whether there is or was a result.
    finished: bool,
    waiter: Option<Waker>,
}

/// A handle for awaiting a task's result. Dropping the handle detaches the task, which continues to run.
#[derive(Debug)]
pub struct JoinHandle<T> {
    task: Option<TaskId>,
    shared: Rc<RefCell<Shared<T>>>,
}

impl<T> std::fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").field("finished", &self.finished).finish()
    }
}

/// Sets the result when the task ends, however it ends.
struct Completion<T>(Rc<RefCell<Shared<T>>>);

impl<T> Completion<T> {
    fn set(&self, result: Result<T, JoinError>) {
        let waiter = {
            let mut shared = self.0.borrow_mut();
            shared.result = Some(result);
            shared.finished = true;
            shared.waiter.take()
        };
        if let Some(waiter) = waiter {
            waiter.wake();
        }
    }
}

impl<T> Drop for Completion<T> {
    fn drop(&mut self) {
        if !self.0.borrow().finished && Rc::strong_count(&self.0) > 1 {
            self.set(Err(JoinError::Ended));
        }
    }
}

pin_project_lite::pin_project! {
    /// The future of a task. An `async` block would hold `F` twice, and copy it at the first poll.
    struct Spawned<F: Future> {
        #[pin]
        future: Option<F>,
        completion: Completion<F::Output>,
    }
}

impl<F: Future> Future for Spawned<F> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut this = self.project();
        let future = this.future.as_mut().as_pin_mut().expect("the kernel polls no finished task");
        let value = std::task::ready!(future.poll(cx));
        // A task that awaits the handle finds all destructors done.
        this.future.set(None);
        this.completion.set(Ok(value));
        Poll::Ready(())
    }
}

/// Starts a task on the current node. The task is dropped when the node's incarnation ends.
#[track_caller]
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + 'static,
    F::Output: 'static,
{
    let shared = Rc::new(RefCell::new(Shared { result: None, finished: false, waiter: None }));
    let completion = Completion(shared.clone());
    let future = Box::pin(Spawned { future: Some(future), completion });
    JoinHandle { task: spawn_boxed(future, Location::caller()), shared }
}

/// The part of [`spawn`] that need not be compiled for each future.
fn spawn_boxed(future: Pin<Box<dyn Future<Output = ()>>>, place: &'static Location<'static>) -> Option<TaskId> {
    world::with(|world| world.kernel.spawn(future, place))
}

impl<T> JoinHandle<T> {
    /// Aborts the task. Its future is dropped before the calling task resumes from its next `await`.
    pub fn abort(&self) {
        abort(self.task);
    }

    /// Returns a handle that can abort the task but cannot await it.
    pub fn abort_handle(&self) -> AbortHandle {
        AbortHandle { task: self.task }
    }

    /// Returns whether the task has finished. This remains true after the result has been taken.
    pub fn is_finished(&self) -> bool {
        self.shared.borrow().finished
    }
}

/// A handle that can abort a task without owning its result.
#[derive(Clone, Copy, Debug)]
pub struct AbortHandle {
    task: Option<TaskId>,
}

impl AbortHandle {
    /// Aborts the task, like [`JoinHandle::abort`].
    pub fn abort(&self) {
        abort(self.task);
    }

    /// Returns whether the task has finished.
    pub fn is_finished(&self) -> bool {
        self.task.is_none_or(|task| world::try_with(|world| !world.kernel.has_task(task)).unwrap_or(true))
    }
}

fn abort(task: Option<TaskId>) {
    if let Some(task) = task {
        world::try_with(|world| world.kernel.abort(task));
    }
}

/// # Panics
/// Panics if the handle is awaited again after it has returned the result.
impl<T> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut shared = self.shared.borrow_mut();
        match shared.result.take() {
            Some(result) => Poll::Ready(result),
            None if shared.finished => panic!("JoinHandle polled after completion"),
            None => {
                let old = shared.waiter.replace(cx.waker().clone());
                drop(shared);
                drop(old);
                Poll::Pending
            }
        }
    }
}

/// Lets other tasks of the node run before the caller continues.
///
/// ```
/// /// A long computation that does not keep the node from answering others.
/// async fn checksums(files: &[Vec<u8>]) -> Vec<u32> {
///     let mut sums = Vec::new();
///     for file in files {
///         sums.push(file.iter().map(|byte| u32::from(*byte)).sum());
///         seedbed::task::yield_now().await;
///     }
///     sums
/// }
/// ```
pub async fn yield_now() {
    let mut yielded = false;
    std::future::poll_fn(|cx| {
        if std::mem::replace(&mut yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
