//! When a write is visible everywhere it must be: all owners of its key have it, or something that has replaced it.

use seedbed::NodeId;
use seedbed::collections::{Map, Set};
use seedbed::metric::{Consistency, Watch};

use crate::events::{Stored, Written};

/// A client begins a write.
struct Begun(u64);

/// Says that a client begins a write.
pub(crate) fn begun(value: u64) {
    seedbed::event::note(Begun(value));
}

/// See the module. A value that was replaced before an owner had it counts as never visible.
#[derive(Default)]
pub struct OnOwners {
    left: Map<u64, Set<NodeId>>,
}

impl Consistency for OnOwners {
    fn subscribe(on: &mut Watch<Self>) {
        on.note::<Begun>(|_, spans, moment, note| spans.begin(moment, note.0));
        on.event::<Written>(|this, spans, moment, event| {
            let Some(value) = event.value else { return };
            let left = this.left.entry(value).or_insert_with(|| event.owners.iter().copied().collect());
            // It has it by now.
            left.remove(&moment.node);
            if left.is_empty() {
                spans.end(moment, value);
            }
        });
        on.event::<Stored>(|this, spans, moment, event| {
            let Some(left) = this.left.get_mut(&event.value) else { return };
            left.remove(&moment.node);
            if left.is_empty() {
                spans.end(moment, event.value);
            }
        });
    }
}
