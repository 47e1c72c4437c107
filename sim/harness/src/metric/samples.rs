//! The operations of a history, reduced to what outages and windows need: who waited for how long, and for what result.

use seedbed_core::api::history::{Ended, Entry};
use seedbed_core::base::NodeId;
use seedbed_core::base::collections::Map;

use super::FaultSpan;

/// An operation is slow if it takes more than this many times the median of its kind.
const SLOW_FACTOR: u64 = 10;

/// No shorter operation is slow. Otherwise each miss of a cache would be, since a hit takes almost no time.
const NEVER_SLOW_NS: u64 = 10_000_000;

/// The number of answers before the first fault from which their median is trusted.
const MIN_BEFORE_FAULT: usize = 5;

/// What became of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Succeeded,
    /// The system gave an answer that a healthy one may give, such as an abort.
    Refused,
    /// It failed otherwise, or its outcome is unknown.
    Failed,
    /// It has not ended yet.
    Pending,
}

/// One operation. Times are virtual nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample<'h> {
    /// `None` for an arrival that no client has taken, and which therefore has neither a kind nor a key.
    pub entry: Option<&'h Entry>,
    pub client: NodeId,
    pub began: u64,
    /// For a pending operation, this is the present.
    pub ended: u64,
    pub status: Status,
    /// The latency above which it is slow.
    pub slow_ns: u64,
    /// The number of faults that were injected before it ended.
    pub faults_before: usize,
}

impl Sample<'_> {
    pub(crate) fn kind(&self) -> Option<&'static str> {
        self.entry.map(|entry| entry.kind)
    }

    pub(crate) fn latency(&self) -> u64 {
        self.ended - self.began
    }

    pub(crate) fn is_answered(&self) -> bool {
        matches!(self.status, Status::Succeeded | Status::Refused)
    }

    /// Whether it failed or was slow.
    pub(crate) fn is_bad(&self) -> bool {
        self.status == Status::Failed || self.latency() > self.slow_ns
    }
}

/// Returns a sample for each entry, and for each arrival in `backlog`, which is a client and a time. They are in the
/// order of their beginnings.
pub(crate) fn collect<'h>(
    entries: impl Iterator<Item = &'h Entry>,
    backlog: &[(NodeId, u64)],
    faults: &[FaultSpan],
    now: u64,
) -> Vec<Sample<'h>> {
    let mut samples = Vec::new();
    for entry in entries {
        let (ended, status) = match entry.ended {
            Some((at, Ended::Ok)) => (at, Status::Succeeded),
            Some((at, Ended::Failed)) if entry.is_refused => (at, Status::Refused),
            Some((at, Ended::Failed | Ended::Unknown)) => (at, Status::Failed),
            None => (now, Status::Pending),
        };
        let began = entry.began();
        let faults_before = faults.partition_point(|fault| fault.active.start <= ended);
        samples.push(Sample {
            entry: Some(entry),
            client: entry.node,
            began,
            ended,
            status,
            slow_ns: u64::MAX,
            faults_before,
        });
    }

    let thresholds = thresholds(&samples, faults.first().map_or(0, |fault| fault.active.start));
    for sample in &mut samples {
        // Without any answer, nothing says how long an operation of this kind may take.
        sample.slow_ns = thresholds.get(&sample.kind()).copied().unwrap_or(u64::MAX);
    }

    let slow_ns = thresholds.values().copied().min().unwrap_or(NEVER_SLOW_NS);
    // The queue was last known to hold them when the last one arrived.
    let ended = backlog.iter().map(|(_, at)| *at).max().unwrap_or(now);
    for &(client, began) in backlog {
        samples.push(Sample {
            entry: None,
            client,
            began,
            ended,
            status: Status::Pending,
            slow_ns,
            faults_before: faults.len(),
        });
    }
    if !samples.is_sorted_by_key(|sample| sample.began) {
        check::sort::by_key(&mut samples, |sample| sample.began);
    }
    samples
}

/// The latency above which each kind of operation is slow.
fn thresholds(samples: &[Sample<'_>], first_fault: u64) -> Map<Option<&'static str>, u64> {
    #[derive(Default)]
    struct Latencies {
        all: Vec<u64>,
        before_fault: Vec<u64>,
    }
    let mut kinds = Map::<_, Latencies>::new();
    for sample in samples.iter().filter(|sample| sample.is_answered()) {
        let latencies = kinds.entry(sample.kind()).or_default();
        // The queue of an open loop can delay most requests of a run, so the time in it is left out.
        let service_time = sample.ended - sample.entry.map_or(sample.began, |entry| entry.invoked);
        latencies.all.push(service_time);
        if sample.ended < first_fault {
            latencies.before_fault.push(service_time);
        }
    }

    let threshold = |Latencies { all, before_fault }| {
        // An outage that affects most operations of the run must not become the norm.
        let before = if before_fault.len() >= MIN_BEFORE_FAULT { median(before_fault) } else { u64::MAX };
        median(all).min(before).saturating_mul(SLOW_FACTOR).max(NEVER_SLOW_NS)
    };
    kinds.into_iter().map(|(kind, latencies)| (kind, threshold(latencies))).collect()
}

fn median(mut values: Vec<u64>) -> u64 {
    let middle = (values.len() - 1) / 2;
    *values.select_nth_unstable(middle).1
}
