//! Observations in the world: an event enters the digest and the trace, and reaches its listeners.

use std::any::{Any, TypeId};
use std::fmt::Debug;
use std::rc::Rc;

use super::{World, guarded, try_with, with};
use crate::base::{Failure, GroupId, NodeId, Violation, intern};
use crate::observation::event::{AnyEvent, EVENTS, Event, EventKind, Moment};
use crate::observation::listeners::{Listener, Scope, Subscription};
use crate::trace::digest::{Tag, hash_bytes};
use crate::trace::{self, Data, Kind, Payload};

/// An event as a record needs it.
struct Shown {
    text: String,
    data: Data,
    key: Option<&'static str>,
}

impl Shown {
    /// `None` unless a recorder shows events. This calls code under test, so the world must be released.
    #[inline]
    fn of(event: &dyn AnyEvent, key: Option<&'static str>) -> Option<Box<Shown>> {
        format_if_shown(Kind::Event, event).map(|text| Box::new(Shown { text, data: event.data(), key }))
    }
}

impl World {
    /// The moment of an event or an invocation of the running node, about `group` or its home group. A crashed node
    /// observes nothing.
    #[inline]
    pub(crate) fn next_observation(&mut self, group: Option<GroupId>) -> Option<Moment> {
        let node = self.kernel.here();
        if !self.kernel.current.alive {
            return None;
        }
        self.faults.has_observed = true;
        if let Some(group) = group {
            self.node(node).join(group);
        }
        Some(self.moment(node, group))
    }

    /// The current time and place on a node.
    #[inline]
    pub(crate) fn moment(&self, node: NodeId, group: Option<GroupId>) -> Moment {
        Moment {
            at_ns: self.kernel.now,
            node,
            group: group.unwrap_or_else(|| self.nodes[node.index()].home()),
            incarnation: self.kernel.incarnation(node),
            is_in_poll: self.kernel.current.node != NodeId::HOST && self.faults.has_observed,
        }
    }

    #[inline]
    fn record_event(&mut self, kind: &'static EventKind, moment: &Moment, hash: u64, shown: Option<Box<Shown>>) {
        let key = self.probes.count(kind);
        self.record_counted(kind.name, key, moment, hash, shown);
    }

    /// `key` is the hash of the name.
    #[inline]
    fn record_counted(&mut self, name: &str, key: u64, moment: &Moment, hash: u64, shown: Option<Box<Shown>>) {
        let Moment { node, group, .. } = *moment;
        self.kernel.hash(Tag::Observe, u64::from(node.0), hash ^ key);

        if let Some(shown) = shown {
            self.trace_event(node, group, name, *shown);
        }
    }

    #[cold]
    fn trace_event(&mut self, node: NodeId, group: GroupId, name: &str, Shown { text, data, key }: Shown) {
        self.record_with(node, Kind::Event, |world| {
            let is_home = world.nodes[node.index()].home() == group;
            let group = (!is_home).then(|| world.group_name(group).to_owned());
            let of = group.as_ref().map_or(String::new(), |group| format!(" of {group}"));
            let text = format!("{name}{of} {}", world.show(&text)).trim_end().to_owned();
            (
                text,
                Payload::Event(Box::new(trace::Event {
                    name: name.to_owned(),
                    group,
                    key: key.map(str::to_owned),
                    data,
                })),
            )
        });
    }

    /// A value's `Debug` text on one line, with nodes by name and without the type's name:
    /// `{ view: 3, primary: server-0 }`.
    fn show(&self, text: &str) -> String {
        let text = match text.find(" { ") {
            Some(at) if text[..at].chars().all(char::is_alphanumeric) => &text[at + 1..],
            _ if text.chars().all(char::is_alphanumeric) => "",
            _ => text,
        };
        // `NodeId` prints as `node 3`.
        let mut out = String::new();
        let mut rest = text;
        while let Some(at) = rest.find("node ") {
            let digits = rest[at + 5..].bytes().take_while(u8::is_ascii_digit).count();
            out.push_str(&rest[..at]);
            match rest[at + 5..at + 5 + digits].parse() {
                Ok(index) => out.push_str(&self.name_of(NodeId(index))),
                Err(_) => out.push_str("node "),
            }
            rest = &rest[at + 5 + digits..];
        }
        out + rest
    }
}

/// The text of a value, if a recorder shows lines of this kind. `Debug` is code under test, so it runs with the world
/// released.
#[inline]
pub(crate) fn format_if_shown(kind: Kind, value: &dyn Debug) -> Option<String> {
    try_with(|world| world.kernel.shows(kind))?.then(|| format!("{value:?}"))
}

/// Calls `listener` at each event of a kind. `owner` names the invariant that a violation belongs to. An [`announce`]d
/// event reaches a listener of scope [`Scope::Group`] once for each group of the node.
pub(crate) fn subscribe(kind: &'static EventKind, owner: &'static str, scope: Scope, listener: Listener<dyn AnyEvent>) {
    with(|world| world.listeners.subscribe(kind, Subscription { owner, scope, listener }));
}

/// As `subscribe`, for the events of a name: those of a type, and those of `observe_named`.
pub fn subscribe_by_name(name: &str, owner: &'static str, scope: Scope, listener: Listener<dyn AnyEvent>) {
    for kind in EVENTS.iter().filter(|kind| kind.name == name) {
        subscribe(kind, owner, scope, listener.clone());
    }
    let subscription = (intern(name), Subscription { owner, scope, listener });
    with(|world| Rc::make_mut(&mut world.listeners.named).push(subscription));
}

/// As [`subscribe`], for the notes of a type.
pub(crate) fn subscribe_to_notes(kind: TypeId, owner: &'static str, scope: Scope, listener: Listener<dyn Any>) {
    with(|world| Rc::make_mut(&mut world.listeners.notes).push((kind, Subscription { owner, scope, listener })));
}

/// Calls a listener for `kind`, which is "events" or "notes". A violation or a panic fails the run.
#[inline]
fn call<T: ?Sized>(Subscription { owner, scope, listener }: &Subscription<T>, kind: &str, moment: &Moment, value: &T) {
    let whose = || format!("`{owner}`, which listens to {kind},");
    if let Some(Err(violation)) = guarded(whose, || listener(moment, value)) {
        fail(owner, *scope, moment, &violation);
    }
}

/// Passes a note of the running node to its listeners. Does nothing outside of a simulation.
pub(crate) fn note(group: Option<GroupId>, note: &dyn Any) {
    let kind = note.type_id();
    let found = try_with(|world| {
        let current = world.kernel.current;
        let listeners = &world.listeners.notes;
        let first = listeners.iter().position(|(of, _)| *of == kind)?;
        current.alive.then(|| (world.moment(current.node, group), listeners.clone(), first))
    });
    let Some((moment, listeners, first)) = found.flatten() else { return };
    for (_, to) in listeners[first..].iter().filter(|(of, _)| *of == kind) {
        call(to, "notes", &moment, note);
    }
}

/// Reports an event of the running node. Does nothing outside of a simulation.
pub(crate) fn observe(kind: &'static EventKind, group: Option<GroupId>, event: &dyn AnyEvent) {
    let hash = event.hashed();
    let shown = Shown::of(event, kind.key);
    let observed = try_with(|world| {
        let moment = world.next_observation(group)?;
        world.record_event(kind, &moment, hash, shown);
        Some((moment, world.listeners.of(kind)))
    });
    let Some((moment, subscriptions)) = observed.flatten() else { return };
    if let Some(subscriptions) = subscriptions {
        // The world is released, since listeners may resolve selectors and apply faults.
        for to in subscriptions.iter() {
            call(to, "events", &moment, event);
        }
    }
}

/// As [`observe`], for an event without a type.
pub(crate) fn observe_named(name: &str, event: &dyn AnyEvent) {
    let hash = event.hashed();
    let shown = Shown::of(event, None);
    let observed = try_with(|world| {
        let moment = world.next_observation(None)?;
        *world.probes.named_events.entry(name.to_owned()).or_default() += 1;
        world.record_counted(name, hash_bytes(name.as_bytes()), &moment, hash, shown);
        Some((moment, world.listeners.named.clone()))
    });
    let Some((moment, listeners)) = observed.flatten() else { return };
    for (_, to) in listeners.iter().filter(|(of, _)| *of == name) {
        call(to, "events", &moment, event);
    }
}

/// Reports an event of the simulator about `node`: a boot or a crash.
pub(super) fn announce<E: Event>(node: NodeId, event: &E) {
    let hash = event.hashed();
    let shown = Shown::of(event, None);
    let found = with(|world| {
        let moment = world.moment(node, None);
        world.record_event(E::kind(), &moment, hash, shown);
        let subscriptions = world.listeners.of(E::kind())?;
        Some((subscriptions, moment, world.node(node).groups.clone()))
    });
    let Some((subscriptions, moment, groups)) = found else { return };
    for to in subscriptions.iter() {
        match to.scope {
            Scope::System => call(to, "events", &moment, event),
            Scope::Group => groups.iter().for_each(|&group| call(to, "events", &Moment { group, ..moment }, event)),
        }
    }
}

#[cold]
fn fail(owner: &'static str, scope: Scope, moment: &Moment, violation: &Violation) {
    with(|world| {
        let node = world.name_of(moment.node);
        let group = world.group_name(moment.group);
        // A group that is named after the node's role adds no information.
        let is_default =
            scope == Scope::System || world.nodes.get(moment.node.index()).is_some_and(|node| node.role == group);
        let of = if is_default { String::new() } else { format!(", of {group}") };
        let text = format!("{node}{of}: {}", violation.explanation);
        let mut failure = Failure::of_violation(owner, violation, moment.at_ns, text);
        failure.subscriptions = world.listeners.subscriptions_of(owner).into_iter().map(str::to_owned).collect();
        if moment.node != NodeId::HOST {
            failure.locate(node);
        }
        world.report_violation(failure);
    });
}
