//! What the thread of a run does at the moment of a snapshot, in each of the processes that are involved.

use std::cell::RefCell;
use std::sync::Arc;

use seedbed_core::world::snapshot::{Child, Forked, Parent, fork};
use seedbed_core::world::{self, Passthrough};

use super::origin::{Moment, Origin};
use super::{Reply, Request, Snapshot, Snapshots, encode, lock};
use crate::run::Executed;
use crate::run::reseed::Reseed;

/// The message that asks a snapshot to exit.
pub(super) const EXIT: &[u8] = &[];

/// The part that a process has in a run.
#[derive(Default)]
pub(super) enum Role {
    /// It makes the run like any other.
    #[default]
    Plain,
    /// It is the worker, and leaves a snapshot on its way.
    Worker(Arc<Snapshots>, Origin),
    /// It is the snapshot, and runs on to the moment that this request needs.
    Snapshot(Parent, Request),
    /// It makes the rest of one run for its parent.
    Continuation(Parent),
    /// It is a [lookahead](super::lookahead).
    Lookahead(Parent),
}

thread_local! {
    /// Each run has a thread of its own. If that ends in a child, as after an error, dropping the role ends the
    /// process.
    pub(super) static ROLE: RefCell<Role> = RefCell::default();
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
    let is_later = |request: &Request| request.reseed.is_some_and(|reseed| reseed.at_ns > world::now());
    match ROLE.take() {
        Role::Worker(snapshots, origin) => Some(serve(leave_snapshot(&snapshots, origin)?, None, &is_later)),
        Role::Snapshot(worker, request) => Some(serve(worker, Some(request), &is_later)),
        other => {
            ROLE.set(other);
            None
        }
    }
}

/// Forks a snapshot. In that process, it returns the connection to the worker.
fn leave_snapshot(snapshots: &Snapshots, origin: Origin) -> Option<Parent> {
    // The old snapshot goes first, so that the new one inherits no socket of it.
    snapshots.end_if(|old| old.is_attempt == origin.is_attempt);
    match fork().ok()? {
        Forked::InChild(worker) => Some(worker),
        Forked::InParent(child) => {
            lock(&snapshots.kept).push(Snapshot { origin, process: Arc::new(child) });
            None
        }
    }
}

/// Called when an attempt has its baseline. `place_of` gives the index of the suite's request at which a run parts from
/// the others. In a child of the snapshot, the function returns the run as which to go on.
///
/// That child is a snapshot too, which moves through the suite. It is replaced when a run needs an earlier request.
pub(in crate::run) fn after_baseline(place_of: &dyn Fn(&Request) -> usize) -> Option<Request> {
    let _passthrough = Passthrough::begin();
    let Role::Worker(snapshots, origin) = ROLE.take() else { return None };
    let worker = leave_snapshot(&snapshots, origin)?;
    let mut moving: Option<(Child, usize)> = None;
    while let Some(request) = receive(&worker) {
        let place = place_of(&request);
        let child = match moving.take().filter(|(_, reached)| *reached <= place) {
            Some((child, _)) => {
                child.send(&encode(&request));
                child
            }
            None => match fork() {
                Ok(Forked::InParent(child)) => child,
                Ok(Forked::InChild(snapshot)) => {
                    // Dropping it would end this process.
                    std::mem::forget(worker);
                    snapshot.die_with();
                    ROLE.set(Role::Snapshot(snapshot, request.clone()));
                    return Some(request);
                }
                Err(_) => break,
            },
        };
        let reply = await_reply(&child, &worker);
        moving = reply.is_some().then_some((child, place));
        worker.send(&reply.unwrap_or_else(|| encode(&Reply::Failed)));
    }
    drop(moving);
    worker.exit()
}

/// What an attempt does when its suite has reached the request of its point.
pub(in crate::run) enum AtRequest {
    /// It goes on as it is.
    Same,
    /// It goes on as another attempt at this request.
    Continue(Request),
    /// It runs on to the later request that this attempt needs.
    Advance(Request),
}

pub(in crate::run) fn at_request(is_later: &dyn Fn(&Request) -> bool) -> AtRequest {
    let _passthrough = Passthrough::begin();
    let Role::Snapshot(parent, pending) = ROLE.take() else { return AtRequest::Same };
    let request = serve(parent, Some(pending), is_later);
    if is_later(&request) { AtRequest::Advance(request) } else { AtRequest::Continue(request) }
}

/// Waits for the next request. There is none if the snapshot is to exit.
fn receive(worker: &Parent) -> Option<Request> {
    let message = worker.receive();
    // The run that has left the snapshot has ended by now, and its thread with it.
    worker.die_with();
    (message != EXIT).then(|| bincode::deserialize(&message).expect("the worker is the same executable"))
}

/// Forks a continuation for each request, beginning with a pending one. The function returns in that child, or else in
/// the snapshot itself if a request needs a later moment.
fn serve(worker: Parent, mut pending: Option<Request>, is_later: &dyn Fn(&Request) -> bool) -> Request {
    while let Some(request) = pending.take().or_else(|| receive(&worker)) {
        if is_later(&request) {
            ROLE.set(Role::Snapshot(worker, request.clone()));
            return request;
        }
        let reply = match fork() {
            Ok(Forked::InChild(snapshot)) => {
                // Dropping it would end this process.
                std::mem::forget(worker);
                become_continuation(snapshot);
                return request;
            }
            // This reaps the child. Once the worker has the reply, it may end the snapshot, which must have the child's
            // CPU time by then.
            Ok(Forked::InParent(child)) => await_reply(&child, &worker),
            Err(_) => None,
        };
        worker.send(&reply.unwrap_or_else(|| encode(&Reply::Failed)));
    }
    worker.exit()
}

/// Returns the last reply of a child for a run. Until then it tells the worker which process to supervise.
fn await_reply(child: &Child, worker: &Parent) -> Option<Vec<u8>> {
    let mut reply = encode(&Reply::Forked(child.pid()));
    while let Ok(Reply::Forked(_)) = bincode::deserialize(&reply) {
        worker.send(&reply);
        reply = child.receive_unsupervised()?;
    }
    Some(reply)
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
