//! Replicated states: see [`SameState`].

use sim::check::{Invariant, Violation};
use sim::collections::Map;
use sim::event::On;

use crate::events::State;

/// State machines at the same index have executed the same commands, also those restored from a snapshot.
#[derive(Default)]
pub struct SameState(Map<u64, (u64, u64)>);

impl Invariant for SameState {
    const NAME: &'static str = "same-state";

    fn subscribe(on: &mut On<Self>) {
        on.event::<State>(|this, _, event| {
            let State { index, count, hash } = *event;
            let first = *this.0.entry(index).or_insert((count, hash));
            if first == (count, hash) {
                return Ok(());
            }
            Err(Violation::new(format!(
                "the state after entry {index} has {count} commands and hash {hash:x}; elsewhere it has {} and {:x}",
                first.0, first.1
            )))
        });
    }
}

#[cfg(test)]
mod tests {
    use sim::observe;

    use super::*;
    use crate::testing::checks::histories::{History, at, violations_of};

    #[test]
    fn the_same_index_is_the_same_state() {
        let state = |count| move || observe!(State { index: 3, count, hash: 9 });
        let history = |count| -> History { vec![at(0, state(2)), at(1, state(count))] };
        assert!(violations_of::<SameState>(history(2)).is_empty());
        assert_eq!(violations_of::<SameState>(history(3)), ["same-state"]);
    }
}
