//! The arguments of workloads, and their pace.

use std::fmt::Display;
use std::time::Duration;

use seedbed::history::Op;
use seedbed::scenario::Diagnostic;
use seedbed::system::{boot_count, quiet_time_left};
use seedbed::{Client, OpError, Time, rand, time};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// The pace of a client. Arguments of a workload include it as three of their keys: see [`args!`](crate::args).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// The think time between operations: minimum and maximum.
    pub think: (Time, Time),
    /// The timeout of an operation.
    pub deadline: Time,
    /// The number of operations of a client; 0 is unlimited.
    pub ops: u64,
}

impl Pace {
    /// The timeout of an operation that begins now. After the heal it is at least a second, since a client that always
    /// gives up too early could not show that the system has recovered.
    pub fn deadline(&self) -> Duration {
        let least = if quiet_time_left().is_some() { Duration::from_secs(1) } else { Duration::ZERO };
        self.deadline.duration().max(least)
    }

    /// Performs one operation after another, with a pause after each. `operation` gets a number, from 1 in a client's
    /// first incarnation. Ends after [`Pace::ops`] operations, or with the phase of the workload.
    ///
    /// If the workload has a `rate`, the wait for the next arrival replaces the pause.
    pub async fn run<P>(&self, cx: &Client<P>, mut operation: impl AsyncFnMut(u64)) {
        // Values are unique by these numbers, so a restarted client continues far above the numbers of earlier
        // incarnations. They stay below 2^32, since some workloads put the number of the client above that.
        let before = u64::from(boot_count() - 1) << 20;
        let mut number = 0;
        cx.await_arrival().await;
        while cx.running() && (self.ops == 0 || number < self.ops) {
            number += 1;
            operation(before + number).await;
            if number == self.ops || !cx.await_arrival().await {
                time::sleep(draw_duration(self.think)).await;
            }
        }
    }
}

/// As [`Client::record`], for `work` that retries until `within` has passed. An earlier failure is therefore an answer
/// of the servers, such as "too large", and is recorded as a [refusal](seedbed::history::Call::refuse).
///
/// # Errors
///
/// Returns the error of `work`.
pub async fn record_retried<P, O: Op>(
    cx: &Client<P>,
    op: O,
    within: Duration,
    work: impl Future<Output = Result<O::Ret, OpError>>,
) -> Result<O::Ret, OpError> {
    let began = time::now();
    let call = cx.invoke(op);
    let outcome = work.await;
    match outcome.clone() {
        Err(OpError::Failed) if began.elapsed() < within => {
            call.expect_failure();
            call.refuse();
        }
        outcome => call.end_with(outcome),
    }
    outcome
}

/// Draws a duration between a minimum and a maximum, both included. If both are whole milliseconds, so is the result.
pub fn draw_duration((min, max): (Time, Time)) -> Duration {
    const MILLISECOND: u64 = Time::from_millis(1).nanos();
    let min = min.nanos();
    let max = max.nanos();
    let step = if min.is_multiple_of(MILLISECOND) && max.is_multiple_of(MILLISECOND) { MILLISECOND } else { 1 };
    Duration::from_nanos(rand::between(min / step, max / step) * step)
}

/// Reads a minimum and a maximum. For `#[serde(deserialize_with)]`.
///
/// # Errors
///
/// If the minimum is above the maximum.
pub fn range<'de, D, T>(from: D) -> Result<(T, T), D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + PartialOrd + Display,
{
    match <(T, T)>::deserialize(from)? {
        (min, max) if min > max => {
            Err(Diagnostic::error(format!("expected a minimum and then a maximum, found {min} and {max}"))
                .help("swap the two values")
                .into_serde())
        }
        range => Ok(range),
    }
}

/// As [`range`], for the bytes of a request.
///
/// # Errors
///
/// Also if the maximum is above 4 MiB.
pub fn sizes<'de, D: Deserializer<'de>>(from: D) -> Result<(u64, u64), D::Error> {
    const MOST: u64 = 4 << 20;
    match range::<D, u64>(from)? {
        (_, most) if most > MOST => Err(D::Error::custom(format!("expected at most {MOST} bytes, found {most}"))),
        sizes => Ok(sizes),
    }
}

crate::args! {
    /// Arguments of `registers`: gets and puts of whole values. Several systems have this workload, so that one
    /// scenario can compare them.
    pub struct Registers {
        /// How many keys there are.
        #[schemars(range(min = 1))]
        #[schemars(extend("limits" = [1, 30]))]
        keys: u64 = 6,
        /// Share of gets among the operations, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.1, 0.9]))]
        reads: f64 = 0.5,
    } paced { think: (Time::from_millis(5), Time::from_millis(100)), deadline: Time::from_secs(2) }
}

crate::args! {
    /// Arguments of `read-all`, which reads every key once.
    pub struct ReadAll {
        /// How many keys there are.
        #[schemars(range(min = 1))]
        keys: u64 = 3,
        /// The timeout of a read.
        #[schemars(extend("minDuration" = "1ms"))]
        deadline: Time = Time::from_secs(10),
    }
}

/// A Zipf distribution.
///
/// ```
/// use kit::workload::Zipf;
///
/// let run = seedbed::simulate(1, |sim| {
///     let drawn = sim.client("client", async {
///         let keys = Zipf::new(10, 2);
///         (0..100).filter(|_| keys.draw() == 0).count()
///     });
///     sim.wait(drawn, std::time::Duration::from_secs(1)).unwrap()
/// });
/// assert!(run.unwrap().value > 50);
/// ```
#[derive(Clone, Debug)]
pub struct Zipf {
    /// The sum of the weights up to each number.
    sums: Vec<u64>,
    is_uniform: bool,
}

impl Zipf {
    /// The weight of the number 0.
    const HEAVIEST: u64 = 1_000_000;

    /// Numbers below `count`, of which there is at least one. The exponent 0 makes the distribution uniform.
    pub fn new(count: u64, exponent: u32) -> Zipf {
        let mut sum = 0;
        let weight = |rank: u64| (Zipf::HEAVIEST / (rank + 1).saturating_pow(exponent)).max(1);
        let sums = (0..count.max(1)).map(|rank| {
            sum += weight(rank);
            sum
        });
        Zipf { sums: sums.collect(), is_uniform: exponent == 0 }
    }

    /// The weight of each number, from 0: numbers are drawn in proportion to their weights.
    pub fn weights(&self) -> impl Iterator<Item = u64> {
        self.sums.iter().scan(0, |before, sum| Some(sum - std::mem::replace(before, *sum)))
    }

    /// The next number.
    pub fn draw(&self) -> u64 {
        if self.is_uniform {
            // A search misses the processor's cache at each step when hundreds of clients have a table each.
            return rand::below(self.sums.len() as u64 * Zipf::HEAVIEST) / Zipf::HEAVIEST;
        }
        let at = rand::below(*self.sums.last().expect("there is a number"));
        self.sums.partition_point(|sum| *sum <= at) as u64
    }
}
