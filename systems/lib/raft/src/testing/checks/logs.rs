//! Leader Append-Only, Log Matching and State Machine Safety (Figure 3).

use seedbed::check::Invariant;
use seedbed::collections::Map;
use seedbed::event::{Booted, On};
use seedbed::{NodeId, violation};

use crate::events::{Appended, Applied, Installed, Restored};
use crate::messages::Position;
use crate::notes::SnapshotLoaded;

/// Leader Append-Only: a leader never overwrites or deletes entries in its log (section 5.3).
#[derive(Default)]
pub struct LeaderAppendOnly(Map<NodeId, (u64, u64)>);

impl Invariant for LeaderAppendOnly {
    const NAME: &'static str = "leader-append-only";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Booted>(|this, moment, _| {
            this.0.remove(&moment.node);
        });
        on.event::<Appended>(|this, moment, event| {
            let before = this.0.insert(moment.node, (event.leads, event.index));
            match before {
                Some((leads, last)) if event.leads > 0 && leads == event.leads && event.index <= last => {
                    Err(violation!(
                        index = event.index,
                        "leads term {leads} but replaced entry {} of its log up to {last}",
                        event.index
                    ))
                }
                _ => Ok(()),
            }
        });
    }
}

/// Log Matching: two logs with an entry of the same index and term agree up to that entry (section 5.3). It suffices,
/// by induction, that entries of the same index and term have the same content and follow an entry of the same term.
#[derive(Default)]
pub struct LogMatching(Map<(u64, u64), (u64, u64)>);

impl Invariant for LogMatching {
    const NAME: &'static str = "log-matching";

    fn subscribe(on: &mut On<Self>) {
        on.event::<Appended>(|this, _, event| {
            let Appended { index, term, prev_term, hash, .. } = *event;
            let first = *this.0.entry((index, term)).or_insert((prev_term, hash));
            if first.0 != prev_term {
                return Err(violation!(
                    index,
                    index = index.checked_sub(1),
                    expected = first.0,
                    actual = prev_term,
                    "entry {index} of term {term} follows an entry of another term than in other logs"
                ));
            }
            if first.1 != hash {
                return Err(violation!(index, "entry {index} of term {term} has another content elsewhere"));
            }
            Ok(())
        });
    }
}

/// State Machine Safety: no two servers apply different entries at the same index (section 5.4.3). In each incarnation
/// a server applies every entry once, in order (`order`), and never installs a snapshot older than its state (`back`).
/// A snapshot that a server starts from or installs ends with an entry that was applied (`snapshot`).
#[derive(Default)]
pub struct StateMachineSafety {
    entries: Map<u64, (u64, u64)>,
    applied: Map<NodeId, u64>,
}

impl Invariant for StateMachineSafety {
    const NAME: &'static str = "state-machine-safety";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Restored>(|this, moment, event| {
            this.applied.insert(moment.node, event.snapshot);
        });
        on.event::<Installed>(|this, moment, event| {
            let applied = this.applied.entry(moment.node).or_default();
            if event.index <= *applied {
                return Err(violation!(
                    about = "back",
                    index = event.index,
                    index = applied,
                    "went back to a snapshot up to {} when it had applied {applied}",
                    event.index
                ));
            }
            *applied = event.index;
            Ok(())
        });
        on.note::<SnapshotLoaded>(|this, _, &SnapshotLoaded(Position { index, term })| {
            let applied = this.entries.get(&index).map_or(0, |(term, _)| *term);
            if applied == term && (term > 0 || index == 0) {
                return Ok(());
            }
            Err(violation!(
                about = "snapshot",
                index,
                "has a snapshot up to entry {index} of term {term}, which no server has applied"
            ))
        });
        on.event::<Applied>(|this, moment, event| {
            let Applied { index, term, hash } = *event;
            let applied = this.applied.entry(moment.node).or_default();
            if index != *applied + 1 {
                return Err(violation!(
                    about = "order",
                    index,
                    index = applied,
                    "applied entry {index} after entry {applied}"
                ));
            }
            *applied = index;
            let first = *this.entries.entry(index).or_insert((term, hash));
            if first == (term, hash) {
                return Ok(());
            }
            Err(violation!(
                index,
                "applied an entry of term {term} at index {index}, where another server applied one of term {}",
                first.0
            ))
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::observe;

    use super::*;
    use crate::testing::checks::histories::{EventSequence, appended, at, violations_of};

    #[test]
    fn a_leader_only_appends() {
        let history = |leads| vec![at(0, appended(5, (1, 2), 1, 2)), at(0, appended(5, (1, 2), 1, leads))];
        assert_eq!(violations_of::<LeaderAppendOnly>(history(2)), ["leader-append-only"]);
        // A follower may replace entries.
        assert!(violations_of::<LeaderAppendOnly>(history(0)).is_empty());
    }

    #[test]
    fn equal_entries_have_equal_contents_and_predecessors() {
        let history = |prev, hash| vec![at(0, appended(5, (1, 2), 9, 2)), at(1, appended(5, (prev, 2), hash, 0))];
        assert!(violations_of::<LogMatching>(history(1, 9)).is_empty());
        assert_eq!(violations_of::<LogMatching>(history(2, 9)), ["log-matching"]);
        assert_eq!(violations_of::<LogMatching>(history(1, 8)), ["log-matching"]);
    }

    #[test]
    fn all_servers_apply_the_same_entries_in_order() {
        let applied = |index, hash| move || observe!(Applied { index, term: 1, hash });
        let history = |index, hash| -> EventSequence {
            vec![at(0, applied(1, 9)), at(0, applied(2, 9)), at(1, applied(index, hash))]
        };
        assert!(violations_of::<StateMachineSafety>(history(1, 9)).is_empty());
        assert_eq!(violations_of::<StateMachineSafety>(history(1, 8)), ["state-machine-safety"]);
        assert_eq!(violations_of::<StateMachineSafety>(history(2, 9)), ["state-machine-safety:order"]);
        let back = vec![at(0, applied(1, 9)), at(0, || observe!(Installed { index: 1, term: 1, last: 1 }))];
        assert_eq!(violations_of::<StateMachineSafety>(back), ["state-machine-safety:back"]);
    }

    #[test]
    fn a_snapshot_ends_with_an_applied_entry() {
        for (index, term, violations) in [(0, 0, 0), (1, 2, 0), (1, 1, 1), (2, 2, 1), (2, 0, 1)] {
            let loads = move || seedbed::event::note(SnapshotLoaded(Position { index, term }));
            let history = vec![at(0, || observe!(Applied { index: 1, term: 2, hash: 0 })), at(1, loads)];
            assert_eq!(
                violations_of::<StateMachineSafety>(history),
                ["state-machine-safety:snapshot"].repeat(violations)
            );
        }
    }
}
