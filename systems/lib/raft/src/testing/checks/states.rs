//! Replicated states: see [`SameState`].

use seedbed::check::Invariant;
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{ensure, violation};

use crate::events::State;
use crate::notes::SnapshotState;

/// State machines at the same index have executed the same commands, also those restored from a snapshot. A
/// loaded snapshot gives the state that was in memory when the snapshot was written (`loaded`).
#[derive(Default)]
pub struct SameState {
    executed: Map<u64, (u64, u64)>,
    /// The index and the hash of each state that was written.
    written: Set<(u64, u64)>,
}

impl Invariant for SameState {
    const NAME: &'static str = "same-state";

    fn subscribe(on: &mut On<Self>) {
        on.note::<SnapshotState>(|this, _, &SnapshotState { index, hash, is_loaded }| {
            let is_new = this.written.insert((index, hash));
            ensure!(
                !(is_loaded && is_new),
                about = "loaded",
                index,
                "loads another state than was written after entry {index}"
            );
            Ok(())
        });
        on.event::<State>(|this, _, event| {
            let State { index, count, hash } = *event;
            let first = *this.executed.entry(index).or_insert((count, hash));
            if first == (count, hash) {
                return Ok(());
            }
            Err(violation!(
                index,
                expected = first,
                actual = (count, hash),
                "the number of commands and the hash of the state after entry {index} differ from an earlier report"
            ))
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::observe;

    use super::*;
    use crate::testing::checks::histories::{EventSequence, at, violations_of};

    #[test]
    fn the_same_index_is_the_same_state() {
        let state = |count| move || observe!(State { index: 3, count, hash: 9 });
        let history = |count| -> EventSequence { vec![at(0, state(2)), at(1, state(count))] };
        assert!(violations_of::<SameState>(history(2)).is_empty());
        assert_eq!(violations_of::<SameState>(history(3)), ["same-state"]);
    }

    #[test]
    fn a_snapshot_gives_the_state_that_was_written() {
        let state = |hash, is_loaded| move || seedbed::event::note(SnapshotState { index: 3, hash, is_loaded });
        let history = |hash| -> EventSequence { vec![at(0, state(7, false)), at(1, state(hash, true))] };
        assert!(violations_of::<SameState>(history(7)).is_empty());
        assert_eq!(violations_of::<SameState>(history(8)), ["same-state:loaded"]);
    }
}
