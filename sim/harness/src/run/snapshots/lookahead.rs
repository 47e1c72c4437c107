//! Lookaheads, with which a run finds out what would happen without letting it happen.
//!
//! The process forks. The child continues the run, for example to the end of a test suite, and sends a result to its
//! parent. For the parent, no virtual time passes. Unlike a snapshot, a lookahead is not a cache, so each execution of
//! the run repeats it.
//!
//! The worker enforces the time and memory limits on whichever process is executing the run. A process that is itself a
//! fork of the worker must therefore tell the worker when that changes.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use seedbed_core::world::Passthrough;
use seedbed_core::world::snapshot::{Child, Forked, Usage, fork};

use super::process::{ROLE, Role};
use super::{Reply, encode};
use crate::run::options::Worker;

/// The message by which a lookahead renews its limit of CPU time. No result is empty.
const PROGRESS: &[u8] = &[];

thread_local! {
    /// The function that reports progress to the worker's watchdog. Each run has a thread of its own.
    pub(in crate::run) static ON_PROGRESS: Cell<Option<fn()>> = const { Cell::new(None) };
}

/// Calls `work` in a forked child, and returns its result. Returns `None` if `work` does, or if the child dies or
/// exceeds the limits of a run.
pub(in crate::run) fn look_ahead(worker: &Worker, work: &mut dyn FnMut() -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    // The fork must reach the host, and not the simulated C library.
    let passthrough = Passthrough::begin();
    let forked = fork().ok()?;
    let parent = match forked {
        Forked::InParent(child) => return await_result(&child, worker),
        Forked::InChild(parent) => parent,
    };

    // Only the child gets here.
    parent.die_with();
    // The inherited role may hold the connection to another parent, and dropping a connection ends the process.
    std::mem::forget(ROLE.replace(Role::Lookahead(parent)));
    drop(passthrough);

    let result = catch_unwind(AssertUnwindSafe(work));
    let _passthrough = Passthrough::begin();
    let Role::Lookahead(parent) = ROLE.take() else { unreachable!("a lookahead keeps its role") };
    if let Ok(Some(result)) = result {
        assert!(result != PROGRESS, "a result would be mistaken for progress");
        parent.send(&result);
    }
    parent.exit()
}

/// Waits for the result of a child. Each message of progress starts a new wait, and so renews the limits.
fn await_result(child: &Child, worker: &Worker) -> Option<Vec<u8>> {
    let is_fork = ROLE.with_borrow(|role| matches!(role, Role::Snapshot(..) | Role::Continuation(_)));
    let is_within_limits = |usage: Usage| worker.supervisor.as_ref().is_none_or(|limits| limits.permits(usage));
    loop {
        // A fork leaves the limits of its child to the worker. The worker itself enforces them while it waits.
        let message = if is_fork {
            ask_worker_to_supervise(child.pid());
            child.receive_unsupervised()
        } else {
            child.receive(child.pid(), &is_within_limits)
        };
        if message.as_deref() != Some(PROGRESS) {
            // This process executes the run again.
            ask_worker_to_supervise(std::process::id());
            return message;
        }
    }
}

/// Renews the limit of CPU time of the run, because it has completed a part whose size the user has chosen.
pub fn note_progress() {
    let _passthrough = Passthrough::begin();
    ROLE.with_borrow(|role| match role {
        Role::Plain | Role::Worker(..) => {
            if let Some(announce) = ON_PROGRESS.get() {
                announce();
            }
        }
        Role::Snapshot(..) | Role::Continuation(_) => ask_worker_to_supervise(std::process::id()),
        Role::Lookahead(parent) => parent.send(PROGRESS),
    });
}

/// Asks the worker to apply fresh limits to the process `pid`. In the worker itself, this has no effect.
fn ask_worker_to_supervise(pid: u32) {
    ROLE.with_borrow(|role| {
        if let Role::Snapshot(parent, _) | Role::Continuation(parent) = role {
            parent.send(&encode(&Reply::Forked(pid)));
        }
    });
}
