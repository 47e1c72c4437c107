//! The consistency latency of a write.
//!
//! With a directory, and with write-back caches, it ends with the write: other copies were invalidated before. With
//! look-aside caches it ends when the last cache server has the invalidation.

use raft::Index;
use seedbed::collections::Map;
use seedbed::metric::{Consistency, Watch};

use crate::directory::events::Wrote;
use crate::look_aside::events::{InvalidatedEverywhere, RowChanged};
use crate::write_back::events::Changed;

/// A client begins a write.
struct Begun(u64);

/// Says that a client begins a write.
pub(crate) fn begun(value: u64) {
    seedbed::event::note(Begun(value));
}

/// See the module. Holds the values that are not invalidated yet.
#[derive(Default)]
pub struct Coherent(Map<Index, u64>);

impl Consistency for Coherent {
    fn subscribe(on: &mut Watch<Self>) {
        on.note::<Begun>(|_, spans, moment, note| spans.begin(moment, note.0));
        on.event::<Wrote>(|_, spans, moment, event| spans.end(moment, event.value));
        on.event::<Changed>(|_, spans, moment, event| spans.end(moment, event.value));
        on.event::<RowChanged>(|this, _, _, event| {
            this.0.insert(event.index, event.value);
        });
        on.event::<InvalidatedEverywhere>(|this, spans, moment, event| {
            let later = this.0.split_off(&(event.index + 1));
            for value in std::mem::replace(&mut this.0, later).into_values() {
                spans.end(moment, value);
            }
        });
    }
}
