//! Metrics, which measure the performance of a system in a run.
//!
//! - *Consistency latency* is the time from the invocation of an operation until its effect is durable and visible on
//!   all required nodes. Each operation has one value, in virtual nanoseconds. The system declares it with
//!   [`Manifest::consistency`](crate::system::manifest::Manifest::consistency).
//! - *Fault recovery time* is the time from a fault to the completion of the first operation that was invoked after the
//!   fault and completed. Each fault has one value, in virtual nanoseconds, and the values are grouped by kind of
//!   fault. It is computed from the history for every system. Other kinds, such as the time to move a shard, are
//!   declared with [`Manifest::recovery`](crate::system::manifest::Manifest::recovery).
//! - *Load balance* consists of two ratios for each run: the work of the busiest node divided by the mean over nodes,
//!   and the coefficient of variation (standard deviation divided by mean). Work is counted in datagrams that reached a
//!   node, or in events: see [`Manifest::work`](crate::system::manifest::Manifest::work).
//! - A *share* is the fraction of the events of two types that are of the first type, such as the fraction of input
//!   that was read from a node's own disk. Each run has one value. The system declares it with
//!   [`Manifest::share`](crate::system::manifest::Manifest::share).
//!
//! Each run produces [`Metrics`], and a sweep merges the metrics of its runs. The values are stored in [`Histogram`]s,
//! whose percentiles are accurate to one percent and do not depend on the order of merging. A span that did not end
//! within its run is counted separately.
//!
//! Metrics do not affect a run, and are not part of the digest.
//!
//! # Declaring metrics
//!
//! ```
//! # use seedbed::{Cluster, Manifest, NoArgs, System, event};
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
//! #     fn build(&self, _: &NoArgs, _: &mut Cluster) {}
//! # }
//! # fn main() {}
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `consistency` | spans, and the folds that begin and end them |
//! | `visibility` | the usual definitions of "visible everywhere" |
//! | `recovery`, `balance` | fault recovery time and load balance |
//! | `histogram` | mergeable distributions |
//! | `measures` | the collectors of a run |

mod balance;
mod consistency;
mod histogram;
mod measures;
mod recovery;
mod visibility;

use std::collections::BTreeMap;

pub use consistency::{Consistency, Spans, Watch};
pub(crate) use consistency::{Outcomes, install};
pub use histogram::Histogram;
#[doc(hidden)]
pub use measures::Measures;
use serde::{Deserialize, Serialize};
pub use visibility::{InOrder, Keyed, OnEach};

/// Ratios are recorded as integers, in units of `1 / SCALE`.
pub const SCALE: f64 = 1e6;

/// The metrics of one run, or the merged metrics of several runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metrics {
    /// Consistency latency; `None` if the system does not declare it.
    pub consistency: Option<Visibility>,
    /// Fault recovery time, by kind of fault.
    pub recovery: BTreeMap<String, Recovery>,
    /// Load balance; `None` if there was no work.
    pub balance: Option<Balance>,
    /// The shares by name, multiplied by [`SCALE`]. Each run that has such events contributes one value.
    pub shares: BTreeMap<String, Histogram>,
}

/// The consistency latency of operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Visibility {
    /// The consistency latencies, in virtual nanoseconds.
    pub latency_ns: Histogram,
    /// The number of operations that had not become visible by the end of the run.
    pub never: u64,
}

/// The recovery times after faults of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The recovery times, in virtual nanoseconds.
    pub time_ns: Histogram,
    /// The number of faults after which no operation completed.
    pub unrecovered: u64,
}

/// The distribution of work among nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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
        for (kind, recovery) in &other.recovery {
            match self.recovery.get_mut(kind) {
                Some(sum) => sum.add(recovery),
                None => drop(self.recovery.insert(kind.clone(), recovery.clone())),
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

impl Visibility {
    fn add(&mut self, other: &Visibility) {
        self.latency_ns.add(&other.latency_ns);
        self.never += other.never;
    }
}

impl From<&Visibility> for Recovery {
    /// Interprets the spans that a system declares as recovery times.
    fn from(spans: &Visibility) -> Recovery {
        Recovery { time_ns: spans.latency_ns.clone(), unrecovered: spans.never }
    }
}

impl Recovery {
    /// Merges the recovery times of other faults.
    pub fn add(&mut self, other: &Recovery) {
        self.time_ns.add(&other.time_ns);
        self.unrecovered += other.unrecovered;
    }
}
