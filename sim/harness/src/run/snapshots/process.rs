//! The code that forks snapshots and their continuations. It runs on the thread of a run, in each of these processes:
//!
//! ```text
//! worker ── snapshot ── continuation                      an ordinary run
//! worker ── snapshot ── moving snapshot ── continuation   an attempt
//! ```
//!
//! The run calls a function of this file at each moment at which a snapshot can wait. Like `fork`, such a call returns
//! in several processes. In the worker, it returns at once. The snapshot stays inside the call, and forks a child for
//! each [`Request`] of the worker. In that child, the call returns the request, and the caller continues as the
//! requested run. The thread's [`Role`] records which process it is in.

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
    /// The process makes the run without any snapshot.
    #[default]
    Plain,
    /// The process is the worker, and is to leave a snapshot with this origin.
    Worker(Arc<Snapshots>, Origin),
    /// The process is a snapshot that is running on to the later moment which this request needs.
    Snapshot(Parent, Request),
    /// The process makes the rest of one run for its parent.
    Continuation(Parent),
    /// The process is a [lookahead](super::lookahead).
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

/// Called at the beginning of the main phase. In a continuation, it returns the requested run.
pub(in crate::run) fn at_main_phase() -> Option<Request> {
    let is_due = |role: &Role| matches!(role, Role::Worker(_, Origin { moment: Moment::MainPhase(_), .. }));
    if ROLE.with_borrow(is_due) { reach_moment() } else { None }
}

/// Called when a reseeding is due. Returns the reseeding that this process is to perform, which may be a later one.
pub(in crate::run) fn at_reseeding(due: Reseed) -> Reseed {
    reach_moment().and_then(|request| request.reseed).unwrap_or(due)
}

/// Leaves a snapshot here, or resumes serving if this process is one. Returns a request only in a forked process.
fn reach_moment() -> Option<Request> {
    let _passthrough = Passthrough::begin();
    let is_later = |request: &Request| request.reseed.is_some_and(|reseed| reseed.at_ns > world::now());
    match ROLE.take() {
        Role::Worker(snapshots, origin) => {
            let worker = leave_snapshot(&snapshots, origin)?;
            Some(serve(worker, None, &is_later))
        }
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
            let mut kept = lock(&snapshots.kept);
            assert!(kept.iter().all(|old| old.origin.is_attempt != origin.is_attempt), "two snapshots of one kind");
            kept.push(Snapshot { origin, process: Arc::new(child) });
            None
        }
    }
}

/// A snapshot that advances through a test suite as the attempts ask for later points. It cannot go back.
struct MovingSnapshot {
    process: Child,
    /// The position in the suite at which it waits.
    place: usize,
}

/// Called when an attempt has its baseline. Leaves a snapshot that passes each request on to a [`MovingSnapshot`], and
/// returns the first request in that process. `place_of` gives the position of a run's point in the suite.
pub(in crate::run) fn after_baseline(place_of: &dyn Fn(&Request) -> usize) -> Option<Request> {
    let _passthrough = Passthrough::begin();
    let Role::Worker(snapshots, origin) = ROLE.take() else { return None };
    let worker = leave_snapshot(&snapshots, origin)?;

    // Only the snapshot gets here.
    let mut moving: Option<MovingSnapshot> = None;
    while let Some(request) = receive(&worker) {
        // A moving snapshot that has passed the place is dropped, and a new one starts from the baseline.
        let place = place_of(&request);
        let reusable = moving.take().filter(|snapshot| snapshot.place <= place);
        let process;
        if let Some(snapshot) = reusable {
            process = snapshot.process;
            process.send(&encode(&request));
        } else {
            match fork() {
                Ok(Forked::InParent(child)) => process = child,
                Ok(Forked::InChild(parent)) => {
                    // Dropping the inherited connection would end this process.
                    std::mem::forget(worker);
                    parent.die_with();
                    ROLE.set(Role::Snapshot(parent, request.clone()));
                    return Some(request);
                }
                Err(_) => break,
            }
        }

        match await_reply(&process, &worker) {
            Some(reply) => {
                moving = Some(MovingSnapshot { process, place });
                worker.send(&reply);
            }
            None => {
                drop(process);
                worker.send(&encode(&Reply::Failed));
            }
        }
    }
    drop(moving);
    worker.exit()
}

/// What an attempt does when its suite has reached the request of its point.
pub(in crate::run) enum AtRequest {
    /// The process is not a snapshot, and continues with its own run.
    Same,
    /// The process is a continuation, and tries the point of this run here.
    Continue(Request),
    /// The process is the moving snapshot, and must run on to the point of this run.
    Advance(Request),
}

/// Called when the suite of an attempt has reached the request of its point. `is_later` says whether another run has
/// its point further on in the suite.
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
    if message == EXIT {
        return None;
    }
    Some(bincode::deserialize(&message).expect("the worker is the same executable"))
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
                // Dropping the inherited connection would end this process.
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
        // A reply cannot carry an error, so the worker must repeat such a run from its start.
        let has_error = executed.start_error.is_some() || world::with(|world| world.host.error.is_some());
        let reply = if has_error { Reply::Failed } else { Reply::Ended(Box::new(executed)) };
        parent.send(&encode(&reply));
        parent.exit();
    }
    executed
}
