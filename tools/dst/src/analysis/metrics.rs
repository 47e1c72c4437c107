//! The percentiles of metrics, in the form that the JSON output has.
//!
//! [`seedbed::metric`] defines the metrics. Percentiles cover all operations or faults of all runs; a balance has one
//! value per run.

use std::collections::BTreeMap;

use seedbed::metric::{Histogram, Metrics, Recovery, SCALE};
use serde::{Deserialize, Serialize};

/// Percentiles within one percent, and the exact maximum. All are zero without samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Percentiles<T> {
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
pub(crate) struct Figures {
    /// Consistency latency, or `None` if the system does not define it.
    pub consistency: Option<Consistency>,
    /// Fault recovery time, by kind of fault.
    pub recovery: BTreeMap<String, Recovered>,
    /// Fault recovery time, over all kinds of fault.
    pub recovery_of_all: Recovered,
    /// Load balance, or `None` if there was no work.
    pub balance: Option<Balance>,
    /// Shares that the system declares, by name, from 0 to 1.
    #[serde(default)]
    pub shares: BTreeMap<String, Percentiles<f64>>,
}

/// Consistency latency.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Consistency {
    /// The latency of the operations that became visible everywhere, in virtual nanoseconds.
    pub latency_ns: Percentiles<u64>,
    /// The number of operations that were not visible everywhere by the end of their run.
    pub never_visible: u64,
}

/// Fault recovery time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Recovered {
    /// The recovery time of the faults after which operations completed again, in virtual nanoseconds.
    pub time_ns: Percentiles<u64>,
    /// The number of faults after which no operation completed by the end of their run.
    pub unrecovered: u64,
}

/// Load balance.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Balance {
    /// The unit of work: `messages`, or the names of events.
    pub work: String,
    /// The work of the busiest node, divided by the mean.
    pub max_over_mean: Percentiles<f64>,
    /// The coefficient of variation of the nodes' work.
    pub variation: Percentiles<f64>,
}

impl From<&Recovery> for Recovered {
    fn from(recovery: &Recovery) -> Recovered {
        Recovered { time_ns: Percentiles::of(&recovery.time_ns, |ns| ns), unrecovered: recovery.unrecovered }
    }
}

impl From<&Metrics> for Figures {
    fn from(metrics: &Metrics) -> Figures {
        let ns = |histogram: &Histogram| Percentiles::of(histogram, |ns| ns);
        let ratio = |histogram: &Histogram| Percentiles::of(histogram, |value| value as f64 / SCALE);
        let mut all = Recovery::default();
        for recovery in metrics.recovery.values() {
            all.add(recovery);
        }
        Figures {
            consistency: metrics
                .consistency
                .as_ref()
                .map(|seen| Consistency { latency_ns: ns(&seen.latency_ns), never_visible: seen.never }),
            recovery: metrics.recovery.iter().map(|(kind, recovery)| (kind.clone(), recovery.into())).collect(),
            recovery_of_all: (&all).into(),
            balance: metrics.balance.as_ref().map(|balance| Balance {
                work: balance.work.clone(),
                max_over_mean: ratio(&balance.max_over_mean),
                variation: ratio(&balance.variation),
            }),
            shares: metrics.shares.iter().map(|(name, share)| (name.clone(), ratio(share))).collect(),
        }
    }
}
