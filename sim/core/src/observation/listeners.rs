//! The listeners of one run. They may call back into the world, so each list is shared: a caller clones it, releases
//! the world, and then calls the listeners.

use std::any::{Any, TypeId};
use std::rc::Rc;

use check::sort;

use super::event::{AnyEvent, EVENTS, EventKind, Moment, dense_id};
use super::occurrence::{OccurrenceListener, Watch};
use crate::base::{NodeId, Violation};

/// The scope of one fold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Scope {
    /// The whole system.
    System,
    /// Each group of nodes: a fold is made at the first event of its group.
    Group,
}

pub(crate) type Listener<T> = Rc<dyn Fn(&Moment, &T) -> Result<(), Violation>>;
type OpListener = Rc<dyn Fn(&Moment, &'static str)>;

/// A listener, and the invariant or selector that it belongs to.
pub struct Subscription<T: ?Sized = dyn AnyEvent> {
    pub owner: &'static str,
    pub scope: Scope,
    pub listener: Listener<T>,
}

impl<T: ?Sized + 'static> Subscription<T> {
    /// A subscription that ignores what it gets, and only calls `then`.
    fn calling(then: Rc<dyn Fn()>, owner: &'static str, scope: Scope) -> Self {
        let listener = Rc::new(move |_: &Moment, _: &T| {
            then();
            Ok(())
        });
        Subscription { owner, scope, listener }
    }
}

impl<T: ?Sized> Clone for Subscription<T> {
    fn clone(&self) -> Self {
        Subscription { listener: self.listener.clone(), ..*self }
    }
}

#[derive(Default)]
pub struct Listeners {
    /// By the event's position in the catalogue.
    events: Vec<Option<Rc<Vec<Subscription>>>>,
    /// The listeners for events without a type, by name.
    pub named: Rc<Vec<(&'static str, Subscription)>>,
    /// The listeners for notes, by type of note.
    pub notes: Rc<Vec<(TypeId, Subscription<dyn Any>)>>,
    /// Called with the kind of each invoked operation.
    pub ops: Rc<Vec<OpListener>>,
    /// The occurrences to announce, and their listener.
    pub watch: Watch,
    pub occurrences: Option<OccurrenceListener>,
    /// Called after each operation that changes a disk.
    pub disk: Option<Rc<dyn Fn(NodeId)>>,
}

impl Listeners {
    pub(crate) fn subscribe(&mut self, kind: &'static EventKind, subscription: Subscription) {
        self.events.resize(EVENTS.len(), None);
        Rc::make_mut(self.events[dense_id(kind)].get_or_insert_default()).push(subscription);
    }

    /// Calls `then` whenever `leader` has got an event or a note. A panic in `then` is attributed to `owner`.
    pub fn follow(&mut self, leader: &str, owner: &'static str, then: Rc<dyn Fn()>) {
        for subscriptions in self.events.iter_mut().flatten() {
            if let Some(followed) = subscriptions.iter().rfind(|one| one.owner == leader) {
                let follower = Subscription::calling(then.clone(), owner, followed.scope);
                Rc::make_mut(subscriptions).push(follower);
            }
        }
        for (kind, followed) in self.notes.clone().iter().filter(|(_, one)| one.owner == leader) {
            Rc::make_mut(&mut self.notes).push((*kind, Subscription::calling(then.clone(), owner, followed.scope)));
        }
    }

    #[inline]
    pub(crate) fn of(&self, kind: &'static EventKind) -> Option<Rc<Vec<Subscription>>> {
        self.events.get(dense_id(kind))?.clone()
    }

    /// The names of the events that `owner` listens to. They are sorted, since the linker decides the order of the
    /// catalogue.
    pub(crate) fn subscriptions_of(&self, owner: &str) -> Vec<&'static str> {
        let is_subscribed =
            |kind: &&'static EventKind| self.of(kind).is_some_and(|all| all.iter().any(|one| one.owner == owner));
        let mut names: Vec<_> = EVENTS.iter().filter(is_subscribed).map(|kind| kind.name).collect();
        names.extend(self.named.iter().filter(|(_, one)| one.owner == owner).map(|(name, _)| name));
        sort::ascending(&mut names);
        names
    }
}
