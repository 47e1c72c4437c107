//! The consistency latency, until all participants have installed a transaction's writes ([`Installed`]), and the time
//! that participants are blocked in doubt ([`Blocked`]).

use seedbed::collections::{Map, Set};
use seedbed::event::Moment;
use seedbed::metric::{Consistency, Watch};

use crate::events::{Committed, Decided, InDoubt, Prepared};
use crate::notes::Asked;
use crate::{ShardId, TxnId};

/// Numbers values in the order of their first appearance.
struct Numbers<T>(Map<T, u64>);

impl<T> Default for Numbers<T> {
    fn default() -> Self {
        Numbers(Map::new())
    }
}

impl<T: Ord> Numbers<T> {
    fn of(&mut self, value: T) -> u64 {
        let next = self.0.len() as u64;
        *self.0.entry(value).or_insert(next)
    }
}

/// From the begin of the client's operation to the moment at which the last participant has the writes.
#[derive(Default)]
pub struct Installed {
    numbers: Numbers<TxnId>,
    asked: Map<TxnId, Moment>,
    /// The participants that have voted on writes, and do not have them yet.
    left: Map<TxnId, Set<ShardId>>,
}

impl Consistency for Installed {
    fn subscribe(on: &mut Watch<Self>) {
        on.note::<Asked>(|this, _, moment, note| {
            this.asked.insert(note.0, *moment);
        });
        on.event::<Committed>(|this, spans, _, event| {
            // An aborted attempt does not count, so the span begins with the commit, and from when the client asked.
            if let Some(asked) = this.asked.remove(&event.txn)
                && this.left.contains_key(&event.txn)
            {
                spans.begin(&asked, this.numbers.of(event.txn));
                spans.confirm(this.numbers.of(event.txn));
            }
        });
        on.event::<Prepared>(|this, _, _, event| {
            if !event.keys.is_empty() && this.asked.contains_key(&event.txn) {
                this.left.entry(event.txn).or_default().insert(event.participant);
            }
        });
        on.event::<Decided>(|this, spans, moment, event| {
            let Some(left) = this.left.get_mut(&event.txn) else { return };
            left.remove(&event.participant);
            if left.is_empty() {
                this.left.remove(&event.txn);
                spans.end(moment, this.numbers.of(event.txn));
            }
        });
    }
}

/// From the vote to the decision, for participants that were in doubt.
#[derive(Default)]
pub struct Blocked {
    numbers: Numbers<(ShardId, TxnId)>,
    voted: Map<(ShardId, TxnId), Moment>,
}

impl Consistency for Blocked {
    fn subscribe(on: &mut Watch<Self>) {
        on.event::<Prepared>(|this, _, moment, event| {
            this.voted.entry((event.participant, event.txn)).or_insert(*moment);
        });
        on.event::<InDoubt>(|this, spans, _, event| {
            if let Some(voted) = this.voted.get(&(event.participant, event.txn)) {
                spans.begin(voted, this.numbers.of((event.participant, event.txn)));
            }
        });
        on.event::<Decided>(|this, spans, moment, event| {
            this.voted.remove(&(event.participant, event.txn));
            spans.end(moment, this.numbers.of((event.participant, event.txn)));
        });
    }
}
