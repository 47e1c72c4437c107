//! A lookahead: a child that goes on with the run in some way, and tells its parent the result. For the parent, no
//! virtual time passes. Unlike a snapshot it is not a cache, so each execution of the run makes it.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use seedbed_core::world::Passthrough;
use seedbed_core::world::snapshot::{Child, Forked, fork};

use super::process::{ROLE, Role};
use super::{Reply, encode};
use crate::run::options::Worker;

/// The message by which a lookahead renews its limit of CPU time. No result is empty.
const PROGRESS: &[u8] = &[];

thread_local! {
    /// What tells the watchdog of the worker about progress. Each run has a thread of its own.
    pub(in crate::run) static ON_PROGRESS: Cell<Option<fn()>> = const { Cell::new(None) };
}

/// Calls `work` in a child. Returns `None` if that does, or if the child dies or exceeds the limits of a run.
pub(in crate::run) fn look_ahead(worker: &Worker, work: &mut dyn FnMut() -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    let passthrough = Passthrough::begin();
    let parent = match fork().ok()? {
        Forked::InParent(child) => return await_result(&child, worker),
        Forked::InChild(parent) => parent,
    };
    parent.die_with();
    // Dropping the former role would end this process.
    std::mem::forget(ROLE.replace(Role::Lookahead(parent)));
    drop(passthrough);

    let result = catch_unwind(AssertUnwindSafe(work));
    let _passthrough = Passthrough::begin();
    let Role::Lookahead(parent) = ROLE.take() else { unreachable!("a lookahead keeps its role") };
    if let Ok(Some(result)) = result {
        parent.send(&result);
    }
    parent.exit()
}

fn await_result(child: &Child, worker: &Worker) -> Option<Vec<u8>> {
    loop {
        let message = if have_supervised(child.pid()) {
            child.receive_unsupervised()
        } else {
            child.receive(child.pid(), &|usage| worker.supervisor.as_ref().is_none_or(|it| it.permits(usage)))
        };
        if message.as_deref() != Some(PROGRESS) {
            have_supervised(std::process::id());
            return message;
        }
    }
}

/// Renews the limit of CPU time of the run, because it has completed a part whose size the user has chosen.
pub fn note_progress() {
    let _passthrough = Passthrough::begin();
    ROLE.with_borrow(|role| match role {
        Role::Plain | Role::Worker(..) => ON_PROGRESS.get().into_iter().for_each(|announce| announce()),
        Role::Snapshot(..) | Role::Continuation(_) => _ = have_supervised(std::process::id()),
        Role::Lookahead(parent) => parent.send(PROGRESS),
    });
}

/// Asks the worker to supervise a process from now on. Returns false in the worker itself.
fn have_supervised(pid: u32) -> bool {
    ROLE.with_borrow(|role| {
        let (Role::Snapshot(parent, _) | Role::Continuation(parent)) = role else { return false };
        parent.send(&encode(&Reply::Forked(pid)));
        true
    })
}
