//! Finds the outages in a history.
//!
//! An operation is *bad* if it fails or is slow. A *lane* is a part of the history that can suffer alone: the reads or
//! the writes of one client or of one key, or all operations of one kind. An *outage* is a streak of bad operations in
//! a lane, from the first beginning to the last end.
//!
//! A pause in which the lane has no operation counts, since clients think and back off. But a pause that makes up more
//! than a third of a streak is idle time, and splits it. Otherwise two unrelated failures on a seldom used key would
//! look like one long outage. Several failures in a row without a new fault are no coincidence, however, so their
//! pauses always count. That covers exponential backoff, whose last pause is half of the streak.

use std::fmt::{self, Display};
use std::ops::Range;

use seedbed_core::api::history::OpClass;
use seedbed_core::base::NodeId;
use seedbed_core::base::collections::Map;

use super::samples::{Sample, Status};

/// A pause splits a streak that is less than this many times as long.
const IDLE_RATIO: u64 = 3;

/// This many failures in a row are no coincidence.
const RELATED_FAILURES: usize = 4;

/// A part of the history that can suffer alone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    Key(OpClass, String),
    Client(OpClass, NodeId),
    Kind(&'static str),
    /// All operations, and the arrivals that wait for a client.
    All,
}

impl Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = |class: &OpClass| match class {
            OpClass::Read => "reads",
            OpClass::Write => "writes",
            OpClass::Other => "other operations",
        };
        match self {
            Lane::Key(class, key) => write!(f, "the {} of the key {key}", noun(class)),
            Lane::Client(class, client) => write!(f, "the {} of {}", noun(class), client.name()),
            Lane::Kind(kind) => write!(f, "all `{kind}` operations"),
            Lane::All => f.write_str("all operations"),
        }
    }
}

/// A streak of bad operations. The outages of different lanes may overlap.
#[derive(Clone, Debug)]
pub(crate) struct Outage<'h> {
    pub lane: Lane,
    /// The operation that began it.
    pub first: Sample<'h>,
    /// The last end of its operations, in virtual nanoseconds.
    pub end: u64,
    pub ending: Ending,
}

/// What is known about the end of an outage. Several lanes often see the same outage, and the greatest value is then
/// the best evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Ending {
    /// The last operation of the lane has failed, so nothing shows that the system has recovered.
    Unconfirmed,
    Recovered,
    /// One of its operations is still waiting.
    Pending,
}

impl Outage<'_> {
    /// Whether it may have lasted longer.
    pub(crate) fn is_open(&self) -> bool {
        self.ending != Ending::Recovered
    }

    /// The time in which its cause must have been active: until the first operation failed or became slow.
    pub(super) fn onset(&self) -> Range<u64> {
        let Sample { began, ended, slow_ns, .. } = self.first;
        began..ended.min(began.saturating_add(slow_ns))
    }
}

/// Returns the outages of all lanes. The samples are in the order of their beginnings.
pub(crate) fn find<'h>(samples: &[Sample<'h>]) -> Vec<Outage<'h>> {
    let mut outages = Vec::new();
    let mut streaks = Map::<Lane, Vec<Sample<'h>>>::new();
    for sample in samples {
        if sample.is_bad() {
            for lane in lanes_of(sample) {
                streaks.entry(lane).or_default().push(*sample);
            }
        } else if sample.status != Status::Pending && !streaks.is_empty() {
            for lane in lanes_of(sample) {
                if let Some(streak) = streaks.remove(&lane) {
                    split_at_idle_time(&lane, &streak, &mut outages);
                }
            }
        }
    }

    for (lane, streak) in streaks {
        split_at_idle_time(&lane, &streak, &mut outages);
        let last = outages.last_mut().expect("each streak has an outage");
        if last.ending == Ending::Recovered && streak.last().is_some_and(|sample| !sample.is_answered()) {
            last.ending = Ending::Unconfirmed;
        }
    }
    outages
}

pub(super) fn lanes_of(sample: &Sample<'_>) -> impl Iterator<Item = Lane> {
    let of_key = sample.entry.and_then(|entry| Some(Lane::Key(entry.class(), entry.object()?)));
    let of_client = sample.entry.map(|entry| Lane::Client(entry.class(), entry.node));
    [of_key, of_client, sample.kind().map(Lane::Kind), Some(Lane::All)].into_iter().flatten()
}

/// Appends the outages of one streak, in order.
fn split_at_idle_time<'h>(lane: &Lane, streak: &[Sample<'h>], outages: &mut Vec<Outage<'h>>) {
    let first = streak[0];
    let mut end = first.ended;
    let mut longest_pause = 0;
    let mut after_pause = 0;
    let mut index = 0;
    let have_one_cause = |one: &Sample<'_>, next: &Sample<'_>| {
        one.status == Status::Failed && next.status == Status::Failed && one.faults_before == next.faults_before
    };
    for series in streak.chunk_by(have_one_cause) {
        for (position, sample) in series.iter().enumerate() {
            let pause = sample.began.saturating_sub(end);
            if pause > longest_pause && (position == 0 || series.len() < RELATED_FAILURES) {
                longest_pause = pause;
                after_pause = index + position;
            }
            end = end.max(sample.ended);
        }
        index += series.len();
    }

    if longest_pause > (end - first.began) / IDLE_RATIO {
        split_at_idle_time(lane, &streak[..after_pause], outages);
        split_at_idle_time(lane, &streak[after_pause..], outages);
    } else {
        let is_pending = streak.iter().any(|sample| sample.status == Status::Pending);
        let ending = if is_pending { Ending::Pending } else { Ending::Recovered };
        outages.push(Outage { lane: lane.clone(), first, end, ending });
    }
}
