//! The consistency latency, which with one node is the time until a record is durable.

use seedbed::metric::{Keyed, OnEach};

use crate::events::{Acked, Asked};

/// Each journal, of which there is one, has the record on its disk.
pub(crate) type OnDisk = OnEach<Asked, Acked>;

impl Keyed for Asked {
    fn key(&self) -> u64 {
        self.record
    }
}

impl Keyed for Acked {
    fn key(&self) -> u64 {
        self.record
    }
}
