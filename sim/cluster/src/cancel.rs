//! Futures that a fault may drop.

use std::future::poll_fn;
use std::panic::Location;
use std::pin::pin;
use std::{error, fmt, io};

use serde_json::json;

use crate::channel;

/// Lets [fault points](crate::Cluster::fault_points) and [swarms](crate::Cluster::swarm) drop a future at one of its
/// awaits, as a timeout, a `select!` or a disconnected caller would.
///
/// The future can be dropped when it begins to wait, and when it is woken. An await that does not wait cannot be
/// cancelled. This works in the test and on its nodes. Outside of a cluster test, the future just runs.
///
/// # Errors
///
/// If a fault has dropped the future.
///
/// ```
/// # use seedbed_test::{Cluster, FaultPoints, cancellable};
/// # async fn get(key: &str) -> std::io::Result<String> { Ok(String::new()) }
/// # async fn test(cluster: Cluster) {
/// let faults = cluster.fault_points(FaultPoints::new());
/// faults.during(async { Ok(cancellable(get("colour")).await??) }).await;
/// // The next request must not get the reply to the cancelled one.
/// assert_eq!(get("shape").await.unwrap(), "round");
/// # }
/// ```
#[track_caller]
pub fn cancellable<F: IntoFuture>(future: F) -> impl Future<Output = Result<F::Output, Cancelled>> {
    let place = Location::caller();
    let future = future.into_future();
    async move {
        let mut future = pin!(future);
        let mut awaits = 0;
        poll_fn(|cx| {
            if awaits > 0 {
                ask(place, awaits, Moment::Woken)?;
            }
            let polled = future.as_mut().poll(cx);
            if polled.is_pending() {
                awaits += 1;
                ask(place, awaits, Moment::Pending)?;
            }
            polled.map(Ok)
        })
        .await
    }
}

#[derive(PartialEq)]
enum Moment {
    Pending,
    Woken,
}

/// Asks the simulator whether a future may go on from its await with this number.
fn ask(place: &Location<'_>, number: u64, moment: Moment) -> Result<(), Cancelled> {
    let place = format!("{}:{}", place.file(), place.line());
    let request = json!({ "await": { "place": place, "number": number, "is_woken": moment == Moment::Woken } });
    if channel::request(request).is_ok_and(|is_cancelled| is_cancelled == true) { Err(Cancelled) } else { Ok(()) }
}

/// The error of a [`cancellable`] future that was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cancelled;

impl fmt::Display for Cancelled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the future was cancelled")
    }
}

impl error::Error for Cancelled {}

impl From<Cancelled> for io::Error {
    fn from(cancelled: Cancelled) -> io::Error {
        io::Error::other(cancelled)
    }
}
