//! Details for the checks and metrics that would crowd a trace.

use kit::session::RequestId;

use crate::view::View;

/// The view service starts from its disk, with this view.
pub(crate) struct Started(pub View);

/// The state of the view service after a ping or a tick.
pub(crate) struct Stepped {
    pub view: View,
    pub acked: bool,
    pub ready: bool,
}

/// A client begins a write.
pub(crate) struct Begun(pub RequestId);

/// A server has all operations up to the `index`-th.
pub(crate) struct Has {
    pub index: u64,
    /// The request of the last one; none after a state transfer.
    pub id: Option<RequestId>,
}
