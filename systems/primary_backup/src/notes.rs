//! Details for the checks and metrics that would crowd a trace.

use kit::session::RequestId;

use crate::store::Store;
use crate::view::Decision;

/// The view service starts from its disk, with this state.
pub(crate) struct Started(pub Decision);

/// The state of the view service after a ping or a tick.
pub(crate) struct Stepped(pub Decision);

/// The view service has saved the state of its last step, and announces it from now on.
pub(crate) struct Announced;

/// The state of a primary that begins a transfer.
pub(crate) struct Sent {
    pub view: u64,
    pub store: Store,
}

/// The state of a backup after a transfer.
pub(crate) struct Received {
    pub view: u64,
    pub store: Store,
}

/// A client begins a write.
pub(crate) struct Begun(pub RequestId);

/// A server has all operations up to the `index`-th.
pub(crate) struct Has {
    pub index: u64,
    /// The request of the last one; none after a state transfer.
    pub id: Option<RequestId>,
}

/// A server has been given this incarnation.
pub(crate) struct Registered(pub u32);
