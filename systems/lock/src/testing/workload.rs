//! What clients do: they acquire locks, hold them for a while, and release them or let their leases expire.

use std::time::Duration;

use seedbed::history::Op;
use seedbed::{Client, Time, rand, time};
use serde::Serialize;

use crate::Params;
use crate::client::{Held, acquire, release};

/// A client operation: to acquire the lock of that name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub struct Acquire(pub String);

impl Op for Acquire {
    /// The grant, if there was one.
    type Ret = Option<Held>;
    const KINDS: &'static [&'static str] = &["acquire"];

    fn object(&self) -> Option<String> {
        Some(self.0.clone())
    }
}

kit::args! {
    /// Arguments of `mixed`.
    pub struct Mixed {
        /// How many locks there are.
        #[schemars(range(min = 1))]
        #[schemars(extend("limits" = [1, 5]))]
        locks: u64 = 2,
        /// The length of a lease: minimum and maximum.
        #[serde(deserialize_with = "kit::workload::range")]
        #[schemars(extend("one_of" = [["20ms", "200ms"], ["200ms", "2s"]]))]
        lease: (Time, Time) = (Time::from_millis(200), Time::from_secs(2)),
        /// Share of locks that are not released.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        kept: f64 = 0.3,
    } paced { think: (Time::from_millis(1), Time::from_millis(50)), deadline: Time::from_secs(2) }
}

/// Acquires locks, holds each for at most its lease, and releases most of them.
pub async fn mixed(cx: Client<Params>, args: Mixed) {
    let mut client = rsm::Client::new(rsm::servers(), cx.params.timeouts());
    let pace = args.pace();
    let once = async |_| {
        let name = format!("l{}", rand::below(args.locks));
        let lease = kit::workload::draw_duration(args.lease);
        let acquiring = acquire(&mut client, &name, lease, pace.deadline());
        let Ok(Some(held)) = cx.record(Acquire(name.clone()), acquiring).await else { return };
        time::sleep(rand::duration(Duration::ZERO, held.until - time::now())).await;
        if !rand::chance(args.kept) {
            let _ = release(&mut client, held, pace.deadline()).await;
        }
    };
    pace.run(&cx, once).await;
}

kit::args! {
    /// Arguments of `each`.
    pub struct Each {
        /// How many locks there are.
        #[schemars(range(min = 1))]
        locks: u64 = 2,
        /// The timeout of an operation.
        #[schemars(extend("minDuration" = "1ms"))]
        deadline: Time = Time::from_secs(2),
    }
}

/// Acquires each lock, retrying without a deadline: a lock that is never granted again is a liveness failure.
pub async fn each(cx: Client<Params>, args: Each) {
    let mut client = rsm::Client::new(rsm::servers(), cx.params.timeouts());
    let within = args.deadline.duration();
    for name in (0..args.locks).map(|lock| format!("l{lock}")) {
        let held = loop {
            let acquiring = acquire(&mut client, &name, Duration::from_secs(1), within);
            match cx.record(Acquire(name.clone()), acquiring).await {
                Ok(Some(held)) => break held,
                _ => time::sleep(Duration::from_millis(20)).await,
            }
        };
        let _ = release(&mut client, held, within).await;
    }
}
