//! What a system needs to set up a cluster of programs inside of a run.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use seedbed_core::api::sync::oneshot;
use seedbed_core::base::{Diagnostic, Failure, FailureKind, NodeId};
use seedbed_core::world;

thread_local! {
    // Each run has a thread of its own.
    static SETUP_ENDS_NS: Cell<Option<u64>> = const { Cell::new(None) };
    static REFUSAL: RefCell<Option<Diagnostic>> = const { RefCell::new(None) };
}

/// Returns the virtual time that remains of the scenario's `setup` limit, or `None` once the main phase has begun.
pub fn setup_time_left() -> Option<Duration> {
    SETUP_ENDS_NS.get().map(|ends| Duration::from_nanos(ends.saturating_sub(world::now())))
}

pub(crate) fn set_setup_end(ends_ns: Option<u64>) {
    SETUP_ENDS_NS.set(ends_ns);
}

/// Ends the run because of an error in the scenario that only a run can reveal, such as a setup step that fails. The
/// run has no verdict, and [`run`](crate::run()) returns this diagnostic as a scenario error. The diagnostic's
/// [key](Diagnostic::key) is relative to `[system]`.
///
/// If the run has already failed, the call has no effect, because the problem may be a consequence of that failure.
pub fn refuse(problem: Diagnostic) {
    if world::has_failed() || !world::with(|world| world.kernel.current.alive) {
        return;
    }
    let failure = Failure::new(FailureKind::Scenario, world::now(), problem.title.clone());
    REFUSAL.set(Some(problem));
    world::with(|world| world.fail(failure));
}

/// The diagnostic of [`refuse`], with a list of what the run's programs requested but were denied, and the
/// hints of their output.
pub(crate) fn take_refusal() -> Option<Diagnostic> {
    let mut problem = REFUSAL.take()?;
    let declined = world::with(|world| Vec::from_iter(world.host.declined.iter().cloned()));
    let list = format!("programs made requests that the simulator declined: {}", declined.join(", "));
    let hints = world::with(|world| world.host.hints.clone());
    for note in hints.into_iter().chain((!declined.is_empty()).then_some(list)) {
        problem.help = Some(problem.help.map_or(note.clone(), |help| format!("{help}\n{note}")));
    }
    Some(problem)
}

/// Runs a future on another node and waits for its result, like an administrator who is logged in to that node. Network
/// faults do not affect the call. Returns `None` if the node is down, or goes down before the future completes.
///
/// Use this function only for setup steps and actions. The code under test must communicate over the network.
pub async fn run_on<T: 'static>(node: NodeId, work: impl Future<Output = T> + 'static) -> Option<T> {
    if !world::with(|world| world.kernel.current.alive && world.kernel.is_up(node)) {
        return None;
    }
    let (sender, receiver) = oneshot::channel();
    world::spawn_on(node, Box::pin(async move { _ = sender.send(work.await) }));
    receiver.await.ok()
}
