//! The calls that mark a part of a test: its setup, and the part that meets the faults.

use std::fmt::Display;
use std::panic::Location;

use serde_json::json;

use crate::channel::call;
use crate::{Cluster, Fault, FaultPoints};

impl Cluster {
    /// Tries one fault at each point from now until the result is healed, each in a run of its own.
    ///
    /// A run without a fault lists the *fault points*:
    ///
    /// - A message between nodes is late, or is lost in a reset or an orderly close of its connection. Its sender or
    ///   receiver loses power, or its sender is killed.
    /// - A call that changes a file fails with `EIO`, and a sync then drops dirty pages. The process is killed after
    ///   the call, or the power fails, with each of its crash states.
    /// - Such a call fails, and the power fails after the node's next message, or at the heal. This shows whether the
    ///   node has acknowledged what it could not save.
    /// - A [`cancellable`](crate::cancellable) future is dropped at an await.
    ///
    /// After its disk error a node may exit. It may also panic, if the message quotes the error or the node has not
    /// carried on yet. A node that has stopped is restarted, and the heal waits for that, so the assertions after it
    /// can rely on the nodes.
    ///
    /// `cargo test` tries up to 200 points with each seed, and `dst test` all. See "One fault at each point" in the
    /// Seedbed book.
    ///
    /// # Panics
    ///
    /// If an earlier call has not been healed.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, FaultPoints};
    /// # async fn deposit(amount: u64) -> std::io::Result<()> { Ok(()) }
    /// # async fn balance() -> u64 { 0 }
    /// # async fn test(cluster: Cluster) {
    /// let faults = cluster.fault_points(FaultPoints::new());
    /// match faults.during(async { Ok(deposit(10).await?) }).await {
    ///     Some(()) => assert_eq!(balance().await, 10),
    ///     None => assert!(balance().await <= 10),
    /// }
    /// # }
    /// ```
    #[track_caller]
    pub fn fault_points(&self, points: FaultPoints) -> Fault {
        Fault(call(json!({ "fault_points": points.0 })).as_u64().expect("the reply is a number"))
    }

    /// Lets each 50 seeds share the run up to here, so that a slow server starts only once for them.
    ///
    /// These seeds also share the random numbers so far, including the state of a generator that has been seeded. Only
    /// the first call counts. [Fault points](Cluster::fault_points) share their start without it.
    ///
    /// # Panics
    ///
    /// If a swarm or a scenario is active, since the seeds would share its faults too.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, Node, Swarm};
    /// # fn test(cluster: Cluster, postgres: Node) {
    /// cluster.wait_for_port(postgres, 5432);
    /// cluster.end_setup();
    /// cluster.swarm(Swarm::new());
    /// # }
    /// ```
    #[track_caller]
    pub fn end_setup(&self) {
        call(json!("end_setup"));
    }
}

/// An error of the part in [`Fault::during`]. The operator `?` converts any error that implements `Display`.
#[derive(Debug)]
pub struct PartError {
    message: String,
    place: &'static Location<'static>,
}

impl<E: Display> From<E> for PartError {
    #[track_caller]
    fn from(error: E) -> PartError {
        PartError { message: format!("{error:#}"), place: Location::caller() }
    }
}

impl Fault {
    /// Runs a part of the test, and then heals the faults. Returns the value of the part, or `None` if it returned an
    /// error after a fault. [`Cluster::fault_points`] has an example.
    ///
    /// # Panics
    ///
    /// If the part returns an error although no fault has been injected.
    pub async fn during<T>(self, part: impl Future<Output = Result<T, PartError>>) -> Option<T> {
        self.end_part(part.await)
    }

    /// As [`Fault::during`], for a test that is not `async`.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, FaultPoints};
    /// # fn call(request: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// # fn test(cluster: Cluster) {
    /// let added = cluster.fault_points(FaultPoints::new()).blocking_during(|| Ok(call("ADD apple")?));
    /// assert!(added.is_none() || call("LIST").unwrap() == "apple");
    /// # }
    /// ```
    #[track_caller]
    pub fn blocking_during<T>(self, part: impl FnOnce() -> Result<T, PartError>) -> Option<T> {
        self.end_part(part())
    }

    #[track_caller]
    fn end_part<T>(self, result: Result<T, PartError>) -> Option<T> {
        if let Err(PartError { message, place }) = &result {
            assert!(self.has_fired(), "{place} returned an error without a fault: {message}");
            println!("{place} returned an error after a fault: {message}");
        }
        self.heal();
        result.ok()
    }
}
