//! The consistency metric: the time until a write is on the primary and the backup of the latest decided view.
//!
//! Servers keep their data in memory, so a crashed server has lost it.

use kit::session::RequestId;
use seedbed::event::Crashed;
use seedbed::metric::{self, Consistency, InOrder, Watch};
use seedbed::node;

use crate::events::ViewDecided;
use crate::notes::{Begun, Has};

fn key(RequestId { session, number }: RequestId) -> u64 {
    let mut bytes = [0; 22];
    bytes[..2].copy_from_slice(&(session.node.index() as u16).to_le_bytes());
    bytes[2..10].copy_from_slice(&session.boot.to_le_bytes());
    bytes[10..14].copy_from_slice(&session.nth.to_le_bytes());
    bytes[14..].copy_from_slice(&number.to_le_bytes());
    kit::hash::of(&bytes)
}

/// See the module.
#[derive(Default)]
pub(crate) struct OnBoth(InOrder);

impl Consistency for OnBoth {
    fn subscribe(on: &mut Watch<Self>) {
        on.note::<Begun>(|_, spans, moment, note| spans.begin(moment, key(note.0)));
        on.note::<Has>(|this, spans, moment, note| {
            if let Some(id) = note.id {
                this.0.placed(spans, key(id), note.index);
            }
            this.0.reached(spans, moment, note.index);
        });
        on.event::<ViewDecided>(|this, spans, moment, view| {
            let members = Vec::from_iter([Some(view.primary), view.backup].into_iter().flatten());
            metric::set_members(&node::peers_of(view.primary), &members);
            this.0.require(spans, moment, members);
        });
        on.event::<Crashed>(|this, _, moment, _| this.0.lost(moment.node));
    }
}
