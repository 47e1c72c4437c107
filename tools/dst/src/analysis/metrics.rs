//! The percentiles of metrics, in the form that the JSON output has.
//!
//! [`seedbed::metric`] defines the metrics. Percentiles cover all operations of all runs; a recovery time and a balance
//! have one value per run.

use std::collections::BTreeMap;

use seedbed::metric::{Durations, Histogram, Metrics, SCALE};
use serde::{Deserialize, Serialize};

/// Percentiles within one percent, and the exact maximum. All are zero without samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Percentiles<T> {
    /// How many values there are.
    pub count: u64,
    /// The median.
    pub p50: T,
    /// The 90th percentile.
    pub p90: T,
    /// The 99th percentile.
    pub p99: T,
    /// The maximum.
    pub max: T,
}

impl<T> Percentiles<T> {
    fn of(histogram: &Histogram, value: impl Fn(u64) -> T) -> Percentiles<T> {
        let at = |percent| value(histogram.percentile(percent).unwrap_or(0));
        let max = value(histogram.max().unwrap_or(0));
        Percentiles { count: histogram.count(), p50: at(50), p90: at(90), p99: at(99), max }
    }
}

/// The metrics of one run, or of several. This is a stable interface: fields may be added, but are never renamed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Figures {
    /// Consistency latency, or `None` if the system does not define it.
    pub consistency: Option<Consistency>,
    /// Recovery time, by the kinds of fault that were active when an outage began.
    pub recovery: BTreeMap<String, Recovered>,
    /// Recovery time: the longest outage of each run.
    pub recovery_of_all: Recovered,
    /// The periods that the system declares, by name.
    pub periods: BTreeMap<String, Recovered>,
    /// Load balance, or `None` if there was no work.
    pub balance: Option<Balance>,
    /// Shares that the system declares, by name, from 0 to 1.
    pub shares: BTreeMap<String, Percentiles<f64>>,
}

/// Consistency latency.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Consistency {
    /// The latencies in virtual nanoseconds. An operation that never became visible everywhere counts with its age.
    pub latency_ns: Percentiles<u64>,
    /// The number of operations that were not visible everywhere by the end of their run.
    pub never_visible: u64,
    /// The greatest age of these.
    pub oldest_open_ns: u64,
}

/// Recovery time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Recovered {
    /// The lengths of the outages in virtual nanoseconds. One that did not end counts with its age.
    pub time_ns: Percentiles<u64>,
    /// The number of outages that had not ended by the end of their run.
    pub unrecovered: u64,
    /// The greatest age of these.
    pub oldest_open_ns: u64,
}

/// Load balance.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Balance {
    /// The unit of work: `messages`, or the names of events.
    pub work: String,
    /// The work of the busiest node, divided by the mean.
    pub max_over_mean: Percentiles<f64>,
    /// The coefficient of variation of the nodes' work.
    pub variation: Percentiles<f64>,
}

impl From<&Durations> for Recovered {
    fn from(&Durations { ref time_ns, open, oldest_open_ns, .. }: &Durations) -> Recovered {
        Recovered { time_ns: Percentiles::of(time_ns, |ns| ns), unrecovered: open, oldest_open_ns }
    }
}

impl From<&Durations> for Consistency {
    fn from(&Durations { ref time_ns, open, oldest_open_ns, .. }: &Durations) -> Consistency {
        Consistency { latency_ns: Percentiles::of(time_ns, |ns| ns), never_visible: open, oldest_open_ns }
    }
}

impl From<&Metrics> for Figures {
    fn from(metrics: &Metrics) -> Figures {
        let ratio = |histogram: &Histogram| Percentiles::of(histogram, |value| value as f64 / SCALE);
        let by_name =
            |all: &BTreeMap<String, Durations>| all.iter().map(|(name, it)| (name.clone(), it.into())).collect();
        Figures {
            consistency: metrics.consistency.as_ref().map(Consistency::from),
            recovery: by_name(&metrics.recovery),
            recovery_of_all: (&metrics.outage).into(),
            periods: by_name(&metrics.periods),
            balance: metrics.balance.as_ref().map(|balance| Balance {
                work: balance.work.clone(),
                max_over_mean: ratio(&balance.max_over_mean),
                variation: ratio(&balance.variation),
            }),
            shares: metrics.shares.iter().map(|(name, share)| (name.clone(), ratio(share))).collect(),
        }
    }
}
