//! Lookaheads, with which a run finds out what would happen without letting it happen.
//!
//! The process forks. The child continues the run, for example to the end of a test suite, and sends a result to its
//! parent. For the parent, no virtual time passes. Unlike a snapshot, a lookahead is not a cache, so each execution of
//! the run repeats it.
//!
//! The worker enforces the time and memory limits on whichever process is executing the run. A process that is itself a
//! fork of the worker must therefore tell the worker when that changes.

use std::cell::Cell;

use seedbed_core::programs::HostFiles;
use seedbed_core::world::snapshot::{Child, Forked, Parent, Usage, fork};
use seedbed_core::world::{self, Passthrough};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::process::{ROLE, Role};
use super::{Reply, encode, try_encode};
use crate::run::options::Worker;
use crate::run::prepare::Prepared;

/// The message by which a lookahead renews its limit of CPU time. No result is empty.
const PROGRESS: &[u8] = &[];

thread_local! {
    /// The function that reports progress to the worker's watchdog. Each run has a thread of its own.
    pub(in crate::run) static ON_PROGRESS: Cell<Option<fn()>> = const { Cell::new(None) };
}

/// The result of [`Prepared::fork_lookahead`] in each of the two processes.
pub(in crate::run) enum Lookahead<T> {
    /// This process is the child, which must end with [`end_lookahead`].
    InChild,
    /// The child has ended with this result, and has read these files of the host.
    Ended(T, HostFiles),
    /// The child had no result, or it died or exceeded the limits of a run.
    Failed,
}

impl Prepared<'_> {
    /// Forks the process. The call returns in the child, and then in the parent once the child has ended.
    pub(in crate::run) fn fork_lookahead<T: DeserializeOwned>(&self) -> Lookahead<T> {
        // The fork must reach the host, and not the simulated C library.
        let _passthrough = Passthrough::begin();
        match fork() {
            Ok(Forked::InChild(parent)) => {
                self.become_lookahead(parent);
                Lookahead::InChild
            }
            Ok(Forked::InParent(child)) => {
                let Some(message) = await_result(&child, &self.run.worker) else { return Lookahead::Failed };
                let (result, files) = bincode::deserialize(&message).expect("the child is the same executable");
                Lookahead::Ended(result, files)
            }
            Err(_) => Lookahead::Failed,
        }
    }

    fn become_lookahead(&self, parent: Parent) {
        parent.die_with();
        // The inherited role may hold the connection to another parent, and dropping a connection ends the process.
        std::mem::forget(ROLE.replace(Role::Lookahead(parent)));
        // Dropping the recorder could flush records that the parent has too.
        std::mem::forget(world::with(|world| world.kernel.recorder.take()));
        // The parent knows the files that were read so far, and freeing the list would copy its pages.
        std::mem::forget(world::with(|world| std::mem::take(&mut world.host.files)));
        self.injector.cancel_stop();
    }
}

/// Sends the result of a lookahead to its parent, and ends the process.
pub(in crate::run) fn end_lookahead(result: Option<impl Serialize>) -> ! {
    let _passthrough = Passthrough::begin();
    let Role::Lookahead(parent) = ROLE.take() else { unreachable!("a lookahead keeps its role") };
    if let Some(result) = result
        && world::with(|world| world.host.error.is_none())
        && let Ok(message) = world::with(|world| try_encode(&(result, &world.host.files)))
    {
        assert!(message != PROGRESS, "a result would be mistaken for progress");
        parent.send(&message);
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
