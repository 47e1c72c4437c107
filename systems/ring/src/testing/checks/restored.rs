//! State that is read from a disk: see [`RestoredState`].

use kit::session::{RequestId, Seen, Session};
use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{NodeId, ensure, violation};

use super::replicas::watch_damage;
use crate::members::Members;
use crate::notes::{Appended, Applied, Restored, Viewed};
use crate::store::{Contents, Copy, Place, Record};

/// A node whose disk is undamaged restores what it had, or what it was writing: each copy (`copies`), the latest
/// request of each client (`requests`), and its view (`view`). A copy may lose its actor, and takes a new one then.
#[derive(Default)]
pub struct RestoredState {
    nodes: Map<NodeId, State>,
    damaged: Set<NodeId>,
}

#[derive(Default)]
struct State {
    /// The states that each key may have on the disk: the applied one, and those that were appended since.
    copies: Map<Place, Vec<Option<Copy>>>,
    requests: Map<Session, u64>,
    view: Members,
}

impl State {
    fn log(&mut self, record: &Record, is_applied: bool) {
        let (places, copy) = match record {
            Record::Set(place, copy, _) => (vec![place.clone()], Some(copy)),
            Record::Remove(places) => (places.clone(), None),
            Record::Clear => (self.copies.keys().cloned().collect(), None),
            Record::Refused(_) | Record::Members(_) | Record::Loss { .. } | Record::Blank => (Vec::new(), None),
        };
        for place in places {
            let states = self.copies.entry(place).or_insert_with(|| vec![None]);
            match is_applied {
                true => drop(states.drain(..states.len() - 1)),
                false => states.push(copy.cloned()),
            }
        }
        if let (Record::Set(_, _, Some(id)) | Record::Refused(id), true) = (record, is_applied) {
            self.requests.insert(id.session, id.number);
        }
    }

    fn check(&self, contents: &Contents) -> Result<(), Violation> {
        for place in self.copies.keys().chain(contents.copies.keys()) {
            let found = contents.copies.get(place);
            let states = self.copies.get(place).map_or(&[None][..], Vec::as_slice);
            let is_found = |state: &Option<Copy>| match (state, found) {
                (Some(had), Some(has)) => {
                    had.versions == has.versions && (has.actor.is_none() || had.actor == has.actor)
                }
                (had, has) => had.is_none() && has.is_none(),
            };
            ensure!(
                states.iter().any(is_found),
                about = "copies",
                key = place.1,
                "restores {found:?} of {}, and had {states:?}",
                place.1
            );
        }
        let mut requests = self.requests.iter().map(|(&session, &number)| RequestId { session, number });
        match requests.find(|id| contents.served.seen(*id) == Seen::New) {
            Some(id) => {
                Err(violation!(about = "requests", request = id, "has forgotten {id:?}, and would execute a duplicate"))
            }
            None => Ok(()),
        }
    }
}

impl Invariant for RestoredState {
    const NAME: &'static str = "restored-state";

    fn subscribe(on: &mut On<Self>) {
        watch_damage(on, |this| &mut this.damaged);
        on.note::<Appended>(|this, moment, Appended(records)| {
            records.iter().for_each(|record| this.nodes.entry(moment.node).or_default().log(record, false));
            Ok(())
        });
        on.note::<Applied>(|this, moment, Applied(records)| {
            records.iter().for_each(|record| this.nodes.entry(moment.node).or_default().log(record, true));
            Ok(())
        });
        on.note::<Restored>(|this, moment, Restored(contents)| {
            let state = this.nodes.entry(moment.node).or_default();
            let result = if this.damaged.contains(&moment.node) { Ok(()) } else { state.check(contents) };
            state.copies =
                contents.copies.iter().map(|(place, copy)| (place.clone(), vec![Some(copy.clone())])).collect();
            result
        });
        on.note::<Viewed>(|this, moment, Viewed(rings)| {
            let before = std::mem::replace(&mut this.nodes.entry(moment.node).or_default().view, rings.members.clone());
            let stage = |members: &Members, node| members.get(node).map(|member| (member.generation, member.status));
            match before.iter().find(|(node, _)| stage(&rings.members, *node) < stage(&before, *node)) {
                Some((node, member)) if !this.damaged.contains(&moment.node) => {
                    Err(violation!(about = "view", "has forgotten that {} is {:?}", node.name(), member.status))
                }
                _ => Ok(()),
            }
        });
    }
}
