//! Details for the checks that would crowd a trace. The server also notes its [`Params`](super::Params) when it boots.

use kit::session::RequestId;
use seedbed::time::{self, Instant};
use storage::StorageError;

use crate::events::Contents;
use crate::messages::Answer;
use crate::state::Record;

/// A copy of a request to append has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Received {
    pub request: RequestId,
    /// The length of the record on disk.
    pub len: usize,
    pub at: Instant,
}

impl Received {
    pub(crate) fn now(record: &Record) -> Received {
        Received { request: record.request, len: record.encode().len(), at: time::now() }
    }
}

/// The server is done with a copy.
pub(crate) struct Replied {
    pub copy: Received,
    pub answer: Option<Answer>,
}

/// The server answers a read; `None` is a refusal.
pub(crate) struct Served(pub Option<Contents>);

impl Served {
    pub(crate) fn of(answer: &Answer) -> Served {
        match answer {
            Answer::Contents(records, lost) => Served(Some(Contents::of(records, lost))),
            _ => Served(None),
        }
    }
}

/// The log, a recovery or a snapshot has failed.
pub(crate) struct Failed(pub StorageError);
