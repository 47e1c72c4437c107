//! Ends a test at the first panic in its process.
//!
//! Threads and tokio catch panics, so a failed assertion in a background client would otherwise go unnoticed. The
//! simulator detects the panics of nodes itself, but it leaves those of a test to libtest, which may expect them.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{env, process, thread};

use crate::Cluster;

/// The exit code of libtest after a failure.
const TEST_FAILED: i32 = 101;

/// It is `None` unless the body of a test is running.
static WATCH: Mutex<Option<Watch>> = Mutex::new(None);

thread_local! {
    /// Whether the thread is inside [`catch`].
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
}

struct Watch {
    test: &'static str,
    /// The arguments of [`Cluster::allow_panics`].
    allowed: Vec<String>,
}

impl Watch {
    fn is_failure(&self, panic: &PanicHookInfo<'_>) -> bool {
        let message = panic.payload_as_str().unwrap_or_default();
        let is_allowed = self.allowed.iter().any(|text| message.contains(text));
        !is_allowed && !IS_CATCHING.get() && !self.is_in_other_test()
    }

    /// With `dst test --together`, the command line names further tests, after which libtest names their threads.
    fn is_in_other_test(&self) -> bool {
        thread::current().name().is_some_and(|name| name != self.test && env::args_os().any(|test| test == name))
    }
}

fn lock_watch() -> MutexGuard<'static, Option<Watch>> {
    WATCH.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A panic hook that passes on to another one all panics that do not fail the test.
struct Hook(Box<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>);

impl Hook {
    fn install() {
        let hook = Hook(panic::take_hook());
        panic::set_hook(Box::new(move |panic| hook.handle(panic)));
    }

    fn handle(&self, panic: &PanicHookInfo<'_>) {
        // The lock is held until the exit, so that the test cannot end and pass in the meantime.
        let watch = lock_watch();
        if watch.as_ref().is_some_and(|watch| watch.is_failure(panic)) {
            print_panic(panic);
            process::exit(TEST_FAILED);
        }
        drop(watch);
        (self.0)(panic);
    }
}

impl Drop for Hook {
    /// A logging library may replace the hook without ever calling it. Its own hook is then wrapped in turn.
    fn drop(&mut self) {
        if !thread::panicking() {
            Hook::install();
        }
    }
}

/// Prints a panic as std does, since another hook may print nothing.
fn print_panic(panic: &PanicHookInfo<'_>) {
    // A single write keeps the output of other threads out of the text.
    let mut text = format!("\nthread '{}' {panic}\n", thread::current().name().unwrap_or("<unnamed>"));
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        text += &format!("stack backtrace:\n{backtrace}");
    }
    eprint!("{text}");
}

/// Lets each panic from now on fail the test with this name.
pub(crate) fn start_watching(test: &'static str) {
    *lock_watch() = Some(Watch { test, allowed: Vec::new() });
    Hook::install();
}

/// Leaves further panics to libtest.
pub(crate) fn stop_watching() {
    *lock_watch() = None;
}

/// As [`panic::catch_unwind`], for a panic that the caller reports itself.
pub(crate) fn catch(work: impl FnOnce()) -> thread::Result<()> {
    IS_CATCHING.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    IS_CATCHING.set(false);
    result
}

/// Whether the running thread is inside [`catch`].
pub(crate) fn is_catching() -> bool {
    IS_CATCHING.get()
}

impl Cluster {
    /// From now on, allows the threads and tasks of the test to panic with a message that contains `text`. The empty
    /// text allows all panics. Any other panic fails the test at once, even if it would be caught.
    ///
    /// The test still fails if a panic ends its own function. For the panics of nodes, see
    /// [`Cluster::allow_panics_on`] and [`Cluster::supervise`].
    ///
    /// ```
    /// # fn test(cluster: seedbed_test::Cluster) {
    /// cluster.allow_panics("on purpose");
    /// assert!(std::thread::spawn(|| panic!("a client dies on purpose")).join().is_err());
    /// # }
    /// ```
    pub fn allow_panics(&self, text: &str) {
        if let Some(watch) = &mut *lock_watch() {
            watch.allowed.push(text.to_owned());
        }
    }
}
