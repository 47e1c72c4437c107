//! The checks of echo, unique-ids, the sets and the counters, and the latency of broadcasts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedbed::check::{Check, Finished, Verdict, eventual, replies};
use seedbed::history::{Ended, Meaning};
use seedbed::metric::{Consistency, Watch};
use seedbed::models::{CounterOp, SetOp};
use seedbed::system::{Excuse, note_excuse};

use super::requests::{Any, Echo, Generate};

/// The time after the heal from which reads are final, as in Maelstrom.
pub(super) const CONVERGENCE: Duration = Duration::from_secs(10);

/// The time by which the nodes must have converged. It never comes in a run without a heal.
pub(super) fn converged_ns(run: &Finished) -> u64 {
    run.healed_ns.map_or(u64::MAX, |healed| healed + CONVERGENCE.as_nanos() as u64)
}

/// Each echo is the text that was sent.
pub(super) struct Echoed;

impl Check for Echoed {
    const NAME: &'static str = "echo";

    fn check(run: &Finished) -> Result<Verdict, String> {
        Ok(replies::check_echoes(&run.history.of::<Echo>(), |Echo(text)| Any::of(&text.as_str().into())).into())
    }
}

/// No id is returned twice.
pub(super) struct UniqueIds;

impl Check for UniqueIds {
    const NAME: &'static str = "unique-ids";

    fn check(run: &Finished) -> Result<Verdict, String> {
        Ok(replies::check_unique_ids(&run.history.of::<Generate>()).into())
    }
}

/// Checks that the final reads of a set or a counter include everything that was added.
pub(super) struct Converged;

impl Check for Converged {
    const NAME: &'static str = "eventual";

    fn check(run: &Finished) -> Result<Verdict, String> {
        let set = run.history.of::<SetOp>();
        let counter = run.history.of::<CounterOp>();
        let from = converged_ns(run);
        let reads = run
            .history
            .entries()
            .iter()
            .filter(|entry| entry.meaning() == Some(Meaning::Read) && entry.invoked >= from);
        // The checkers identify the final reads by the times of their completion.
        let finals: Vec<u64> =
            reads.filter_map(|read| read.ended).filter(|(_, how)| *how == Ended::Ok).map(|(at, _)| at).collect();
        let mut findings = eventual::counter(&counter, &finals, run.budget);
        findings.violations.extend(eventual::set(&set, &finals));
        if findings.undecided.is_some() {
            findings.undecided =
                Some("too many additions have an unknown outcome: raise `check_budget` in [run]".into());
        }
        // A run without a heal has failed already.
        if finals.is_empty() && run.healed_ns.is_some() && set.len() + counter.len() > 0 {
            findings.undecided = Some("no final read succeeded, so convergence could not be checked".to_owned());
        }
        if findings.violations.is_empty() {
            (0..eventual::hidden_losses(&counter)).for_each(|_| note_excuse(Excuse::PossibleLoss));
        }
        Ok(findings.into())
    }
}

/// What the clients report about the spread of their broadcasts, for [`Stable`].
pub(super) enum Spread {
    /// A client has begun to broadcast this value.
    Began(i64),
    /// A read has taken this long, and has found these values.
    Read(Duration, BTreeSet<i64>),
    /// The final reads are over.
    Ended,
}

/// Jepsen's *stable latency*: the time from a broadcast to the beginning of the last read that lacks its value.
#[derive(Default)]
pub(super) struct Stable(BTreeMap<i64, Visibility>);

/// What the reads have shown of one value.
struct Visibility {
    /// When the last read that lacked the value began, or else when its broadcast began.
    last_absent_ns: u64,
    is_in_latest_read: bool,
}

impl Consistency for Stable {
    fn subscribe(on: &mut Watch<Self>) {
        on.note(|Stable(values), spans, moment, spread: &Spread| match spread {
            Spread::Began(value) => {
                spans.begin(moment, *value as u64);
                values.insert(*value, Visibility { last_absent_ns: moment.at_ns, is_in_latest_read: false });
            }
            Spread::Read(took, found) => {
                let began = moment.at_ns.saturating_sub(took.as_nanos() as u64);
                // Both collections are sorted, so one pass over each suffices.
                let mut found = found.iter().peekable();
                for (value, visibility) in values {
                    while found.next_if(|other| *other < value).is_some() {}
                    visibility.is_in_latest_read = found.peek() == Some(&value);
                    if !visibility.is_in_latest_read {
                        visibility.last_absent_ns = visibility.last_absent_ns.max(began);
                    }
                }
            }
            Spread::Ended => {
                for (value, visibility) in values.iter().filter(|(_, visibility)| visibility.is_in_latest_read) {
                    let mut stable = *moment;
                    stable.at_ns = visibility.last_absent_ns;
                    spans.end(&stable, *value as u64);
                }
            }
        });
    }
}
