//! The consistency latency of a write, which ends with its acknowledgement, since all members have it by then. And how
//! long chunks are under-replicated.

use seedbed::collections::Map;
use seedbed::metric::{Consistency, Watch};

use crate::Handle;
use crate::events::Replicas;

/// A client begins a write.
struct Begun(u64);

/// A write is acknowledged.
struct Done(u64);

/// Says that a client begins a write.
pub(crate) fn begun(value: u64) {
    seedbed::event::note(Begun(value));
}

/// Says that a write was acknowledged.
pub(crate) fn done(value: u64) {
    seedbed::event::note(Done(value));
}

/// See the module.
#[derive(Default)]
pub struct Acknowledged;

impl Consistency for Acknowledged {
    fn subscribe(on: &mut Watch<Self>) {
        on.note::<Begun>(|_, spans, moment, note| spans.begin(moment, note.0));
        on.note::<Done>(|_, spans, moment, note| spans.end(moment, note.0));
    }
}

/// From the moment at which the master learns that a chunk has too few good replicas until it has enough.
#[derive(Default)]
pub struct TooFewReplicas(Map<Handle, u64>);

impl Consistency for TooFewReplicas {
    fn subscribe(on: &mut Watch<Self>) {
        on.event::<Replicas>(|this, spans, moment, event| {
            // Each replica of the master reports it.
            let last = this.0.entry(event.handle).or_default();
            if event.index <= *last {
                return;
            }
            *last = event.index;
            match event.good < event.goal {
                true => spans.begin(moment, event.handle),
                false => spans.end(moment, event.handle),
            }
        });
    }
}
