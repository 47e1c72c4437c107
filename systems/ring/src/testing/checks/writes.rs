//! Clients' writes and their dots: see [`UniqueWrites`].

use kit::session::{RequestId, Session};
use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{NodeId, ensure, violation};

use crate::notes::{Applied, Refused, Restored};
use crate::store::{Copy, Place, Record};
use crate::version::Actor;

/// No two writes have one dot, and no node restores an actor that has used later dots (`dot`). A node executes a
/// request at most once, never after a later one of its client, and never one that it refuses (`request`). Both hold
/// however damaged its disk is.
#[derive(Default)]
pub struct UniqueWrites {
    /// The highest counter that each actor has used for a key, by the key's position.
    used: Map<(u64, Actor), u64>,
    /// Of each node and client: the latest request that was executed or refused, and all that were executed.
    requests: Map<(NodeId, Session), (u64, Set<u64>)>,
}

impl UniqueWrites {
    /// Asserts that the actor of a copy is so many dots ahead of all that it has used, or more.
    fn advance(&mut self, (position, key): &Place, copy: &Copy, by: u64) -> Result<(), Violation> {
        let Some(actor) = copy.actor else { return Ok(()) };
        let used = self.used.entry((*position, actor)).or_default();
        let count = copy.versions.context().count(actor);
        ensure!(count >= *used + by, about = "dot", key, "is at dot {count} of {key}, and its actor has used {used}");
        *used = count;
        Ok(())
    }

    fn answers(&mut self, node: NodeId, id: RequestId, executes: bool) -> Result<(), Violation> {
        let (latest, executed) = self.requests.entry((node, id.session)).or_default();
        let is_wrong = if executes { id.number <= *latest } else { executed.contains(&id.number) };
        *latest = id.number.max(*latest);
        executed.extend(executes.then_some(id.number));
        match (is_wrong, executes) {
            (true, true) => {
                Err(violation!(about = "request", request = id, "executes {id:?}, a duplicate or overtaken"))
            }
            (true, false) => Err(violation!(about = "request", request = id, "refuses {id:?}, which it has executed")),
            (false, _) => Ok(()),
        }
    }
}

impl Invariant for UniqueWrites {
    const NAME: &'static str = "unique-writes";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Restored>(|this, _, Restored(contents)| {
            contents.copies.iter().try_for_each(|(place, copy)| this.advance(place, copy, 0))
        });
        on.note::<Refused>(|this, moment, Refused(id)| this.answers(moment.node, *id, false));
        on.note::<Applied>(|this, moment, Applied(records)| {
            records.iter().try_for_each(|record| match record {
                Record::Set(place, copy, Some(id)) => {
                    this.advance(place, copy, 1).and(this.answers(moment.node, *id, true))
                }
                _ => Ok(()),
            })
        });
    }
}
