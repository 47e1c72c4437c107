//! Utilities for all other layers: texts with placeholders, the search for patterns, the recording of a run, and the
//! pauses between attempts.

pub(crate) mod record;
pub(crate) mod search;
pub(crate) mod template;

use std::time::Duration;

use seedbed::system::quiet_time_left;
use seedbed::time::{self, Instant};

/// The pause between two attempts of anything that is repeated until it succeeds.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);

/// The pauses between attempts that may go on for long. They grow with the time since the first attempt, because a
/// server that never recovers would otherwise cost hundreds of attempts, each of which may start a process.
pub(crate) struct Backoff {
    began: Instant,
}

impl Backoff {
    pub(crate) fn begin() -> Backoff {
        Backoff { began: time::now() }
    }

    /// Pauses for an eighth of the time since the first attempt, and at least for [`PAUSE`].
    pub(crate) async fn wait(&self) {
        let pause = (time::now() - self.began) / 8;
        // The pauses shrink again before the liveness bound, so that a server which just meets it does not fail.
        let limit = quiet_time_left().map_or(Duration::MAX, |left| left / 2);
        time::sleep(pause.min(limit).max(PAUSE)).await;
    }
}
