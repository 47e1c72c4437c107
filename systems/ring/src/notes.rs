//! What nodes report to the checks without a record in the trace: see [`seedbed::event::note`].

use std::rc::Rc;

use kit::session::RequestId;
use seedbed::NodeId;

use crate::Params;
use crate::anti_entropy::Direction;
use crate::store::{Contents, Entries, Record};
use crate::version::Context;
use crate::view::Rings;

/// A node begins to read its disk.
pub(crate) struct Opening(pub Rc<Params>);

/// A node has read this from its disk.
pub(crate) struct Restored(pub Contents);

/// A node counts towards quorums from now on, until its next start.
pub(crate) struct Counts;

/// A node has appended records to its log. A crash may keep any of them.
pub(crate) struct Appended(pub Rc<[Record]>);

/// A node applies these records, and relies on them from now on.
pub(crate) struct Applied(pub Rc<[Record]>);

/// An owner reads its copy of a key for a client.
pub(crate) struct Read;

/// A node has a new view.
pub(crate) struct Viewed(pub Rc<Rings>);

/// A node tells a client that the write of a key with this version vector has its quorum.
pub(crate) struct Acknowledged(pub String, pub Context);

/// A node tells a client that it has not executed this write.
pub(crate) struct Refused(pub RequestId);

/// A node agrees to the purge of these tombstones.
pub(crate) struct Agreed(pub Entries);

/// A node begins anti-entropy with another one.
pub(crate) struct ExchangeBegan {
    /// Distinguishes the exchanges of a node that overlap.
    pub id: u64,
    pub other: NodeId,
    pub partitions: Vec<u32>,
    pub direction: Direction,
}

/// Anti-entropy has ended.
pub(crate) struct ExchangeEnded {
    pub id: u64,
    pub is_complete: bool,
}
