//! Wall clocks with a bounded error, in the manner of Spanner's TrueTime (OSDI 2012, section 3).

use std::time::Duration;

use seedbed::observe;
use seedbed::time::{self, SystemTime};

use crate::events::CommitWait;
use crate::{Params, Ts};

/// A wall clock that is wrong by no more than a bound.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    error_ns: u64,
}

impl Clock {
    pub(super) fn of(params: &Params) -> Clock {
        Clock { error_ns: params.clock_error.nanos() }
    }

    /// The upper bound of the true time, in nanoseconds: `TT.now().latest`.
    pub(super) fn latest(self) -> Ts {
        SystemTime::now().as_nanos() as u64 + self.error_ns
    }

    /// Waits until this time has certainly passed: until `TT.after(ts)`.
    pub(super) async fn wait_until_after(self, ts: Ts) {
        let left = || (ts + 2 * self.error_ns + 1).checked_sub(self.latest()).filter(|left| *left > 0);
        if left().is_some() {
            observe!(CommitWait { ts });
        }
        while let Some(left) = left() {
            time::sleep(Duration::from_nanos(left)).await;
        }
    }
}
