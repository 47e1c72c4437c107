//! The code that forks snapshots and their continuations. It runs on the thread of a run, in each of these processes:
//!
//! ```text
//! worker ── snapshot ── continuation                      an ordinary run
//! worker ── snapshot ── moving snapshot ── continuation   an attempt
//! ```
//!
//! The run calls a function of this file at each moment at which a snapshot can wait. Like `fork`, such a call returns
//! in several processes. In the worker, it returns at once. The snapshot stays inside the call, and forks a child for
//! each [`Assignment`] of the worker. In that child, the call returns the assignment, and the caller continues as the
//! assigned run. The thread's [`Role`] records which process it is in.
//!
//! An [attempt](crate::run::forks::attempt) injects one fault at a *point* in a test suite. Its snapshot waits before the
//! suite, and passes each assignment on to a [`MovingSnapshot`], which runs the suite up to that point and forks there.
//!
//! Inside a run, calls to the C library are simulated. A [`Passthrough`] lets forks and messages reach the host.

use std::cell::RefCell;
use std::sync::Arc;

use seedbed_core::world::snapshot::{Child, Forked, Parent, fork};
use seedbed_core::world::{self, Passthrough};

use super::origin::{Moment, Origin};
use super::{Assignment, Reply, Snapshot, Snapshots, encode, lock};
use crate::run::Executed;
use crate::run::forks::reseed::Reseed;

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
    /// The process is a snapshot that is running on to the later moment which this assignment needs.
    Snapshot(Parent, Assignment),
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

/// Called at the end of the setup. In a continuation, it returns the assigned run.
pub(in crate::run) fn at_end_of_setup() -> Option<Assignment> {
    let is_due = |role: &Role| matches!(role, Role::Worker(_, Origin { moment: Moment::EndOfSetup(_), .. }));
    if ROLE.with_borrow(is_due) { reach_moment() } else { None }
}

/// Called when a reseeding is due. Returns the reseeding that this process is to perform, which may be a later one.
pub(in crate::run) fn at_reseeding(due: Reseed) -> Reseed {
    reach_moment().and_then(|assignment| assignment.reseed).unwrap_or(due)
}

/// Leaves a snapshot here, or resumes serving if this process is one. Returns an assignment only in a forked process.
fn reach_moment() -> Option<Assignment> {
    let _passthrough = Passthrough::begin();
    let is_later = |assignment: &Assignment| assignment.reseed.is_some_and(|reseed| reseed.at_ns > world::now());
    match ROLE.take() {
        Role::Worker(snapshots, origin) => {
            let worker = leave_snapshot(&snapshots, origin)?;
            Some(serve(worker, None, &is_later))
        }
        Role::Snapshot(worker, assignment) => Some(serve(worker, Some(assignment), &is_later)),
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
    position: usize,
}

/// Called when an attempt has its baseline. Leaves a snapshot that passes each assignment on to a [`MovingSnapshot`],
/// and returns the first assignment in that process. `position_of` gives the position of a run's point in the suite.
pub(in crate::run) fn after_baseline(position_of: &dyn Fn(&Assignment) -> usize) -> Option<Assignment> {
    let _passthrough = Passthrough::begin();
    let Role::Worker(snapshots, origin) = ROLE.take() else { return None };
    let worker = leave_snapshot(&snapshots, origin)?;

    Some(relay_assignments(worker, position_of))
}

/// The main loop of the snapshot of attempts. It returns only in a new moving snapshot, with its first assignment.
fn relay_assignments(worker: Parent, position_of: &dyn Fn(&Assignment) -> usize) -> Assignment {
    let mut moving: Option<MovingSnapshot> = None;
    while let Some(assignment) = receive(&worker) {
        // A moving snapshot that has passed the position is dropped, and a new one starts from the baseline.
        let position = position_of(&assignment);
        let reusable = moving.take().filter(|snapshot| snapshot.position <= position);
        let process;
        if let Some(snapshot) = reusable {
            process = snapshot.process;
            process.send(&encode(&assignment));
        } else {
            match fork() {
                Ok(Forked::InParent(child)) => process = child,
                Ok(Forked::InChild(parent)) => {
                    // Dropping the inherited connection would end this process.
                    std::mem::forget(worker);
                    parent.die_with();
                    ROLE.set(Role::Snapshot(parent, assignment.clone()));
                    return assignment;
                }
                Err(_) => break,
            }
        }

        match await_reply(&process, &worker) {
            Some(reply) => {
                moving = Some(MovingSnapshot { process, position });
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
    NoSnapshot,
    /// The process is a continuation, and tries the point of this run here.
    InContinuation(Assignment),
    /// The process is the moving snapshot, and must run on to the point of this run.
    MustAdvance(Assignment),
}

/// Called when the suite of an attempt has reached the request of its point. `is_later` says whether another run has
/// its point further on in the suite.
pub(in crate::run) fn at_request(is_later: &dyn Fn(&Assignment) -> bool) -> AtRequest {
    let _passthrough = Passthrough::begin();
    let Role::Snapshot(parent, pending) = ROLE.take() else { return AtRequest::NoSnapshot };
    let assignment = serve(parent, Some(pending), is_later);
    if is_later(&assignment) { AtRequest::MustAdvance(assignment) } else { AtRequest::InContinuation(assignment) }
}

/// Waits for the next assignment. There is none if the snapshot is to exit.
fn receive(worker: &Parent) -> Option<Assignment> {
    let message = worker.receive();
    // The signal for the death of a parent is also sent when the forking thread ends. It is therefore requested only
    // now, when the run that has left the snapshot is over.
    worker.die_with();
    if message == EXIT {
        return None;
    }
    Some(bincode::deserialize(&message).expect("the worker is the same executable"))
}

/// Forks a continuation for each assignment, beginning with a pending one. The function returns in that child, or else
/// in the snapshot itself if an assignment needs a later moment.
fn serve(worker: Parent, mut pending: Option<Assignment>, is_later: &dyn Fn(&Assignment) -> bool) -> Assignment {
    while let Some(assignment) = pending.take().or_else(|| receive(&worker)) {
        if is_later(&assignment) {
            ROLE.set(Role::Snapshot(worker, assignment.clone()));
            return assignment;
        }
        let reply = match fork() {
            Ok(Forked::InChild(snapshot)) => {
                // Dropping the inherited connection would end this process.
                std::mem::forget(worker);
                become_continuation(snapshot);
                return assignment;
            }
            // Dropping `child` reaps it, which adds its CPU time to the snapshot's. That must precede the reply, after
            // which the worker may end the snapshot.
            Ok(Forked::InParent(child)) => await_reply(&child, &worker),
            Err(_) => None,
        };
        worker.send(&reply.unwrap_or_else(|| encode(&Reply::Failed)));
    }
    worker.exit()
}

/// Returns the last reply of a child for a run. Until then it tells the worker which process to supervise.
fn await_reply(child: &Child, worker: &Parent) -> Option<Vec<u8>> {
    // The child is the first process to supervise. It names each further one in a `Forked`, which is passed on.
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
