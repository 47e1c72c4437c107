//! The recording of the current run. Clients and steps add to it what they see, and only the checks judge it.

use check::recording::{Completion, Failure, Moment, Step};
use seedbed::history;
use seedbed::system::fault_free_since;
pub(crate) use seedbed::system::with_recording as with;

use super::template::Node;

/// The moment of an event that happens now.
pub(crate) fn now() -> Moment {
    with(|recording| recording.moment(history::now_ns()))
}

/// The completion of something that ends now.
pub(crate) fn completion<T>(result: Result<T, Failure>) -> Option<Completion<T>> {
    Some(Completion { at: now(), result, fault_free_since: fault_free_since() })
}

/// Records that a list of steps or a custom operation begins, and returns its index. `server` is given if the steps
/// belong to its start.
pub(crate) fn begin_step(name: String, server: Option<&Node>) -> usize {
    let server = server.map(|server| server.name.clone());
    let step = Step { name, server, began: now(), setback: None, completion: None };
    with(|recording| {
        recording.steps.push(step);
        recording.steps.len() - 1
    })
}
