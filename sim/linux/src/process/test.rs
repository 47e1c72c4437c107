//! What is known about a program that is a test. The monitor uses it to find deadlocks and leaked goroutines.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;

use seedbed_core::api::sync::oneshot;

/// The state of the test in the main process of a program.
#[derive(Default)]
pub(crate) struct TestState {
    /// The goroutines that existed when the first Go test began, if one has.
    pub initial_goroutines: RefCell<Option<BTreeSet<u64>>>,
    /// Whether the tests have ended with success, and the process lives on only for the search for leaks.
    pub has_ended: Cell<bool>,
    /// A description of the goroutines that the tests have leaked.
    pub leak: RefCell<Option<String>>,
    /// The monitor checks the test for a deadlock again when the run reaches either this time or this work.
    pub next_check: Cell<Moment>,
    /// The period in which the test has shown no sign of progress so far.
    pub standstill: RefCell<Option<Standstill>>,
    /// Called whenever a Go test is marked as failed.
    pub on_failure: OnceCell<Box<dyn Fn()>>,
    /// Whether Rust's test framework has started the thread of a test.
    pub has_thread_of_test: Cell<bool>,
    /// If the test is to be held before its first choice of a schedule, it sends here what releases it when dropped.
    pub hold: Cell<Option<oneshot::Sender<oneshot::Sender<()>>>>,
}

/// A moment of a run.
#[derive(Clone, Copy, Default)]
pub(crate) struct Moment {
    /// The reading of the monotonic clock, in nanoseconds.
    pub clock_ns: u64,
    /// The [work](seedbed_core::world::World::work) of the run so far.
    pub work: u64,
}

/// The beginning of a period without progress, and what would change with any progress.
pub(crate) struct Standstill {
    pub since: Moment,
    /// The ids of the goroutines, or in another language those of the threads.
    pub members: BTreeSet<u64>,
    /// The steps of the main thread. They do not count in Go, where any goroutine may run on that thread.
    pub main_steps: Option<u64>,
}
