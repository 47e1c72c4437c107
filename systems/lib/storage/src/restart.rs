//! Servers that start again after a failure of their disk.

use std::time::Duration;

use seedbed::{event, observe, reachable, time};

use crate::StorageError;

/// The pause between a failure of the disk and the next start.
const BACK_OFF: Duration = Duration::from_millis(50);

event! {
    /// A server begins to wait between a failure of its disk and its next start.
    "storage.backing_off" => pub struct BackingOff {
        /// The length of the wait, in milliseconds.
        pub ms: u64,
    }
}

/// Waits between a failure of the disk and the next start, and reports [`BackingOff`].
pub async fn back_off(pause: Duration) {
    observe!(BackingOff { ms: pause.as_millis() as u64 });
    time::sleep(pause).await;
    reachable!("storage: a server starts again after its backoff");
}

/// Calls `run` until it succeeds, with a pause after each failure of the disk. `run` starts a server from its disk, and
/// serves until the disk fails. A crash ends it like all code of the node.
///
/// ```
/// use std::time::Duration;
/// use storage::{self, StorageError};
///
/// let run = seedbed::simulate(1, |sim| {
///     let server = sim.client("server", async {
///         let mut starts = 0;
///         storage::restart(async || {
///             starts += 1;
///             if starts < 3 { Err(StorageError::Poisoned) } else { Ok(starts) }
///         })
///         .await
///     });
///     sim.wait(server, Duration::from_secs(1))
/// });
/// assert_eq!(run.unwrap().value, Ok(3));
/// ```
pub async fn restart<T>(mut run: impl AsyncFnMut() -> Result<T, StorageError>) -> T {
    loop {
        match run().await {
            Ok(done) => return done,
            Err(error) => tracing::warn!(%error, "the disk has failed"),
        }
        back_off(BACK_OFF).await;
    }
}
