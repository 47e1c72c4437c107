//! The recording of the current run: what the clients of a service have seen, with versions, watches and dumps.

use std::cell::RefCell;

use check::jepsen::Options;
use check::recording::Recording;
use seedbed_core::world;

thread_local! {
    // Each run has a thread of its own.
    static RECORDING: RefCell<Recording> = RefCell::new(Recording::new(Options::default()));
}

/// Lets clients add to the recording of the current run, and checks read it. If its options name a model, it becomes a
/// part of the exported history, so that `dst check-history` can repeat these checks.
pub fn with_recording<T>(work: impl FnOnce(&mut Recording) -> T) -> T {
    RECORDING.with_borrow_mut(work)
}

/// A copy of the recording without secrets, if the run has one.
pub(crate) fn for_export() -> Option<Recording> {
    RECORDING.with_borrow(|recording| {
        let has_operations = !recording.requests.is_empty() || !recording.printed.is_empty();
        let is_checkable = recording.options.model.is_some() && has_operations;
        let copy = is_checkable.then(|| recording.clone())?;
        world::with(|world| world.kernel.secrets.mask_data(copy))
    })
}
