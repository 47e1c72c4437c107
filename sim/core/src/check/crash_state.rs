//! Oracles on crash states.

use std::rc::Rc;

use crate::api::event::On;
use crate::base::Violation;

/// An oracle that checks crash states. A scenario enables it with `[crash_states]`. `P` is the type of the system's
/// parameters.
///
/// A crash state is the state in which a power loss at some moment would leave the disk (Pillai et al., "All File
/// Systems Are Not Created Equal", OSDI 2014). The oracle is a fold over events that tracks what has been acknowledged
/// so far. Each crash state is paired with a clone of the fold as it was when the state was taken.
///
/// Crash states are opened after the run, so they do not affect it. For each crash state, the node boots with that disk
/// and runs [`open`](CrashStateCheck::open) instead of its normal code. All other nodes are down, and invariants do not
/// receive the node's events.
///
/// If `[crash_states]` sets `enumerate`, states are also taken after each event that the fold subscribes to. The fold
/// must then be accurate after every event, and not only by the time of the next disk operation.
///
/// ```
/// use std::rc::Rc;
/// use seedbed::check::{CrashStateCheck, Violation};
/// use seedbed::event::On;
/// use seedbed::{NoArgs, ensure, fs};
///
/// seedbed::event! {
///     /// A server has acknowledged its log.
///     "example.acked" => pub struct Acked {
///         /// The length of the log.
///         pub len: usize,
///     }
/// }
///
/// /// In `describe`: `m.crash_state_check::<LogIsKept>("server")`.
/// #[derive(Clone, Default)]
/// struct LogIsKept(usize);
///
/// impl CrashStateCheck<NoArgs> for LogIsKept {
///     const NAME: &'static str = "log-is-kept";
///
///     fn subscribe(on: &mut On<Self>) {
///         on.fold::<Acked>(|this, _, acked| this.0 = acked.len);
///     }
///
///     async fn open(self, _: Rc<NoArgs>) -> Result<(), Violation> {
///         let found = fs::read("log").await.unwrap_or_default().len();
///         ensure!(found >= self.0, "{} bytes were acknowledged, {found} are left", self.0);
///         Ok(())
///     }
/// }
/// ```
pub trait CrashStateCheck<P>: Clone + Default + 'static {
    /// The name of the oracle, as used in `[crash_states]`, in signatures and in `breaks`.
    const NAME: &'static str;

    /// Subscribes to the events that update the fold.
    fn subscribe(on: &mut On<Self>);

    /// Recovers from the node's disk with the system's own code, and compares the result with the fold. `params` holds
    /// the parameters that the node had when the state was taken.
    ///
    /// If the recovery writes to the disk, a second state is taken at one of those writes and opened with the same
    /// fold. The function must therefore not add data of its own.
    fn open(self, params: Rc<P>) -> impl Future<Output = Result<(), Violation>> + 'static;
}
