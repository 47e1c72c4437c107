//! When a write is visible everywhere it must be: all owners of its key have it, or something that has replaced it.

use seedbed::collections::{Map, Set};
use seedbed::event::Moment;
use seedbed::metric::{self, Consistency, Spans, Watch};
use seedbed::{NodeId, node};

use crate::events::Written;
use crate::members::Status;
use crate::notes::{Applied, Viewed};
use crate::store::Record;
use crate::version::Context;
use crate::view::Rings;

/// A client begins a write.
struct Begun(u64);

/// Says that a client begins a write.
pub(crate) fn begun(value: u64) {
    seedbed::event::note(Begun(value));
}

/// See the module.
#[derive(Default)]
pub struct OnOwners {
    /// The write that each coordinator has stored last: its key and its version vector.
    stored: Map<NodeId, (String, Context)>,
    /// By key.
    spreading: Map<String, Vec<Spreading>>,
}

/// A write that some owners lack.
struct Spreading {
    value: u64,
    /// A copy whose version vector covers this one has the value, or has replaced it.
    context: Context,
    lacking: Set<NodeId>,
}

impl OnOwners {
    /// Applies `update` to the spreading writes of a key, and ends those that no owner lacks any more.
    fn update(&mut self, spans: &mut Spans, moment: &Moment, key: &String, update: impl FnMut(&mut Spreading)) {
        let Some(writes) = self.spreading.get_mut(key) else { return };
        writes.iter_mut().for_each(update);
        for write in writes.extract_if(.., |write| write.lacking.is_empty()) {
            spans.end(moment, write.value);
        }
    }

    fn apply(&mut self, spans: &mut Spans, moment: &Moment, record: &Record) {
        let Record::Set((_, key), copy, request) = record else { return };
        let context = copy.versions.context();
        if request.is_some() {
            self.stored.insert(moment.node, (key.clone(), context.clone()));
        }
        self.update(spans, moment, key, |write| {
            if context.covers(&write.context) {
                write.lacking.remove(&moment.node);
            }
        });
    }

    fn change_view(&mut self, spans: &mut Spans, moment: &Moment, rings: &Rings) {
        let members = rings.members.with(&[Status::Joining, Status::Up, Status::Leaving]);
        metric::set_members(&node::peers_of(moment.node), &members);

        // A node that no longer owns a key need not get it.
        for key in Vec::from_iter(self.spreading.keys().cloned()) {
            let owners = rings.writers(rings.layout.partition_of(&key));
            self.update(spans, moment, &key, |write| write.lacking.retain(|node| owners.contains(node)));
        }
    }
}

impl Consistency for OnOwners {
    fn subscribe(on: &mut Watch<Self>) {
        on.note::<Begun>(|_, spans, moment, note| spans.begin(moment, note.0));
        on.note::<Applied>(|this, spans, moment, note| {
            note.0.iter().for_each(|record| this.apply(spans, moment, record))
        });
        on.note::<Viewed>(|this, spans, moment, note| this.change_view(spans, moment, &note.0));
        on.event::<Written>(|this, spans, moment, event| {
            let Some((value, (key, context))) = event.value.zip(this.stored.remove(&moment.node)) else { return };
            let lacking = event.owners.iter().copied().filter(|owner| *owner != moment.node).collect();
            this.spreading.entry(key.clone()).or_default().push(Spreading { value, context, lacking });
            this.update(spans, moment, &key, |_| {});
        });
    }
}
