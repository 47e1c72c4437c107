//! What the thread of a run does at the moment of a snapshot, in each of the three processes that are involved.

use std::cell::RefCell;
use std::sync::Arc;

use seedbed_core::world::snapshot::{Forked, Parent, fork};
use seedbed_core::world::{self, Passthrough};

use super::origin::{Moment, Origin};
use super::{Reply, Request, Snapshot, Snapshots, encode, lock};
use crate::run::Executed;
use crate::run::reseed::Reseed;

/// The part that a process has in a run.
#[derive(Default)]
enum Role {
    /// It makes the run like any other.
    #[default]
    Plain,
    /// It is the worker, and leaves a snapshot on its way.
    Worker(Arc<Snapshots>, Origin),
    /// It is the snapshot, and runs on to the moment that this request needs.
    Snapshot(Parent, Request),
    /// It makes the rest of one run for its parent.
    Continuation(Parent),
}

thread_local! {
    /// Each run has a thread of its own. If that ends in a child, as after an error, dropping the role ends the
    /// process.
    static ROLE: RefCell<Role> = RefCell::default();
}

/// Lets the run of this thread leave a snapshot.
pub(in crate::run) fn take_at(snapshots: Arc<Snapshots>, origin: Origin) {
    ROLE.set(Role::Worker(snapshots, origin));
}

/// Called at the beginning of the main phase. In a continuation, it returns the run as which to go on.
pub(in crate::run) fn at_main_phase() -> Option<Request> {
    let is_due = |role: &Role| matches!(role, Role::Worker(_, Origin { moment: Moment::MainPhase(_), .. }));
    if ROLE.with_borrow(is_due) { reach_moment() } else { None }
}

/// Called when a reseeding is due. Returns the reseeding that this process is to perform, which may be a later one.
pub(in crate::run) fn at_reseeding(due: Reseed) -> Reseed {
    reach_moment().and_then(|request| request.reseed).unwrap_or(due)
}

fn reach_moment() -> Option<Request> {
    let _passthrough = Passthrough::begin();
    match ROLE.take() {
        Role::Worker(snapshots, origin) => {
            // The old snapshot goes first, so that the new one inherits no socket of it.
            snapshots.clear();
            match fork().ok()? {
                Forked::InParent(child) => *lock(&snapshots.kept) = Some(Snapshot { origin, process: Arc::new(child) }),
                Forked::InChild(worker) => return Some(serve(worker, None)),
            }
        }
        Role::Snapshot(worker, request) => return Some(serve(worker, Some(request))),
        other => ROLE.set(other),
    }
    None
}

/// Forks a continuation for each request, beginning with a pending one. The function returns in that child, or else in
/// the snapshot itself if a request needs a later moment.
fn serve(worker: Parent, mut pending: Option<Request>) -> Request {
    loop {
        let receive = || bincode::deserialize(&worker.receive()).expect("the worker is the same executable");
        let request: Request = pending.take().unwrap_or_else(receive);
        // The run that has left the snapshot has ended by now, and its thread with it.
        worker.die_with();
        if request.reseed.is_some_and(|reseed| reseed.at_ns > world::now()) {
            ROLE.set(Role::Snapshot(worker, request.clone()));
            return request;
        }
        match fork() {
            Ok(Forked::InChild(snapshot)) => {
                // Dropping it would end this process.
                std::mem::forget(worker);
                become_continuation(snapshot);
                return request;
            }
            Ok(Forked::InParent(child)) => {
                worker.send(&encode(&Reply::Forked(child.pid())));
                let reply = child.receive_unsupervised().unwrap_or_else(|| encode(&Reply::Failed));
                // Once the worker has the reply, it may end the snapshot, which must have the child's CPU time by then.
                child.end();
                worker.send(&reply);
            }
            Err(_) => worker.send(&encode(&Reply::Failed)),
        }
    }
}

/// Makes a new child send the report of its run to its parent. Its calls must reach the host.
pub(in crate::run) fn become_continuation(parent: Parent) {
    parent.die_with();
    ROLE.set(Role::Continuation(parent));
}

/// In a child, sends the result to the parent, and ends the process. Any other process gets the result back.
pub(in crate::run) fn end_if_child(executed: Executed) -> Executed {
    if let Role::Snapshot(parent, _) | Role::Continuation(parent) = ROLE.take() {
        let _passthrough = Passthrough::begin();
        // Only a run from the start can turn these into errors.
        let has_error = executed.start_error.is_some() || world::with(|world| world.host.error.is_some());
        parent.send(&encode(&if has_error { Reply::Failed } else { Reply::Ended(Box::new(executed)) }));
        parent.exit();
    }
    executed
}
