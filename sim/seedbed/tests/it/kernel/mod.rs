//! The kernel's contracts, each under its name.

mod crashes;
mod livelocks;
mod panics;
mod schedule;
mod tasks;
mod timers;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedbed::Simulated;

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// A log that node code may write to and the host read: test scaffolding, outside of the world.
#[derive(Clone, Default)]
struct Notes(Arc<Mutex<Vec<String>>>);

impl Notes {
    fn add(&self, note: impl Into<String>) {
        self.0.lock().unwrap().push(note.into());
    }
    fn all(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }
}

/// Runs `f` when it is dropped.
struct OnDrop<F: FnMut()>(F);
impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

fn only_failure<R>(run: &Simulated<R>) -> &seedbed::Failure {
    assert_eq!(run.failures.len(), 1, "{:?}", run.failures);
    &run.failures[0]
}
