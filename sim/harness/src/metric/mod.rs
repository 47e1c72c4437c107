//! Metrics, which measure the performance of a system in a run.
//!
//! - *Consistency latency* is the time from the invocation of an operation until its effect is durable and visible on
//!   all required nodes. Each operation has one value, in virtual nanoseconds. The system declares it with
//!   [`Manifest::consistency`](crate::system::manifest::Manifest::consistency).
//! - *Recovery time* is the length of the longest outage of a run, in virtual nanoseconds. An *outage* is a time
//!   without an answer while an operation is waiting or has just failed, even if only one client, one
//!   [key](seedbed_core::api::history::Op::object) or one kind of operation suffers. Idle time is no outage, and a
//!   [refusal](seedbed_core::api::history::Call::refuse) is an answer. Each run with a fault has one value, which is
//!   computed from the history for every system. Periods that only the system can see, such as the move of a shard,
//!   are declared with [`Manifest::recovery`](crate::system::manifest::Manifest::recovery).
//! - *Load balance* consists of two ratios for each run: the work of the busiest node divided by the mean over nodes,
//!   and the coefficient of variation (standard deviation divided by mean). Both are taken in each second over the live
//!   [members](set_members), and then averaged. Work is counted in datagrams that reached a node, or in events: see
//!   [`Manifest::work`](crate::system::manifest::Manifest::work).
//! - A *share* is the fraction of the events of two types that are of the first type, such as the fraction of input
//!   that was read from a node's own disk. Each run has one value. The system declares it with
//!   [`Manifest::share`](crate::system::manifest::Manifest::share).
//!
//! Each run produces [`Metrics`], and a sweep merges the metrics of its runs. The values are stored in [`Histogram`]s,
//! whose percentiles are accurate to one percent and do not depend on the order of merging. A span that did not end
//! within its run counts with its age.
//!
//! Metrics do not affect a run, and are not part of the digest.
//!
//! # Declaring metrics
//!
//! ```
//! # use seedbed::{Topology, Manifest, NoArgs, System, event};
//! use seedbed::metric::{Keyed, OnEach};
//!
//! event! {
//!     /// A client begins to write.
//!     "store.asked" => struct Asked { id: u64 }
//!     /// A server has it on its disk.
//!     "store.stored" => struct Stored { id: u64 }
//! }
//! impl Keyed for Asked {
//!     fn key(&self) -> u64 { self.id }
//! }
//! impl Keyed for Stored {
//!     fn key(&self) -> u64 { self.id }
//! }
//! # struct Store;
//! # impl System for Store {
//! #     type Params = NoArgs;
//! fn describe(m: &mut Manifest<Self>) {
//!     // A write is visible when each server has stored it, and storing is the unit of work.
//!     m.consistency::<OnEach<Asked, Stored>>().work::<Stored>();
//! }
//! #     fn build(&self, _: &NoArgs, _: &mut Topology) {}
//! # }
//! # fn main() {}
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `consistency` | spans, and the folds that begin and end them |
//! | `visibility` | the usual definitions of "visible everywhere" |
//! | `samples`, `contention` | the latencies of operations, and the part of them that is spent on locks and queues |
//! | `outage`, `recovery` | the times without answers, and the recovery time |
//! | `window` | latency, throughput and outages within a window of time |
//! | `balance`, `members` | load balance, and the nodes that count for it |
//! | `histogram` | mergeable distributions |
//! | `measures` | the collectors of a run |

mod balance;
mod consistency;
mod contention;
mod histogram;
mod measures;
mod members;
mod outage;
mod recovery;
pub(crate) mod samples;
#[cfg(test)]
mod tests;
mod visibility;
mod window;

use std::collections::BTreeMap;

pub use consistency::{Consistency, Spans, Watch};
pub(crate) use consistency::{Outcomes, install};
pub use histogram::Histogram;
#[doc(hidden)]
pub use measures::Measures;
pub(crate) use measures::Unit;
pub use members::set_members;
pub(crate) use recovery::FaultSpan;
#[doc(hidden)]
pub use samples::unanswered;
use serde::{Deserialize, Serialize};
pub use visibility::{InOrder, Keyed, OnEach};
pub use window::WindowFigures;
pub(crate) use window::{Figure, Window};

/// Ratios are recorded as integers, in units of `1 / SCALE`.
pub const SCALE: f64 = 1e6;

/// The metrics of one run, or the merged metrics of several runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Metrics {
    /// Consistency latency; `None` if the system does not declare it.
    pub consistency: Option<Durations>,
    /// Recovery time: the longest outage of each run that had a fault. After a harmless fault, that is the latency of
    /// the slowest operation.
    pub outage: Durations,
    /// The same by kind of fault, for the outages that began while such a fault was active.
    pub recovery: BTreeMap<String, Durations>,
    /// The periods that the system [declares](crate::system::manifest::Manifest::recovery), by name.
    pub periods: BTreeMap<String, Durations>,
    /// Load balance; `None` if there was no work.
    pub balance: Option<Balance>,
    /// The shares by name, multiplied by [`SCALE`]. Each run that has such events contributes one value.
    pub shares: BTreeMap<String, Histogram>,
}

/// The lengths of spans of time, some of which may not have ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Durations {
    /// The lengths in virtual nanoseconds. A span that was still open at the end of its run counts with its age.
    pub time_ns: Histogram,
    /// How many of the spans were still open.
    pub open: u64,
    /// The greatest age of these.
    pub oldest_open_ns: u64,
}

/// The distribution of work among nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Balance {
    /// The unit of work: `messages`, or the names of events.
    pub work: String,
    /// The work of the busiest node divided by the mean, times [`SCALE`], one value per run.
    pub max_over_mean: Histogram,
    /// The coefficient of variation, times [`SCALE`], one value per run.
    pub variation: Histogram,
}

impl Metrics {
    /// Merges the metrics of other runs.
    pub fn add(&mut self, other: &Metrics) {
        if let Some(visibility) = &other.consistency {
            self.consistency.get_or_insert_default().add(visibility);
        }
        self.outage.add(&other.outage);
        for (sums, others) in [(&mut self.recovery, &other.recovery), (&mut self.periods, &other.periods)] {
            for (name, durations) in others {
                sums.entry(name.clone()).or_default().add(durations);
            }
        }
        if let Some(balance) = &other.balance {
            let sum = self.balance.get_or_insert_with(|| Balance { work: balance.work.clone(), ..Balance::default() });
            sum.max_over_mean.add(&balance.max_over_mean);
            sum.variation.add(&balance.variation);
        }
        for (name, share) in &other.shares {
            self.shares.entry(name.clone()).or_default().add(share);
        }
    }
}

impl Durations {
    /// Merges other spans.
    pub fn add(&mut self, other: &Durations) {
        self.time_ns.add(&other.time_ns);
        self.open += other.open;
        self.oldest_open_ns = self.oldest_open_ns.max(other.oldest_open_ns);
    }

    fn record_open(&mut self, age_ns: u64) {
        self.time_ns.record(age_ns);
        self.open += 1;
        self.oldest_open_ns = self.oldest_open_ns.max(age_ns);
    }
}
