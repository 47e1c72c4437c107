//! What the replies and the notifications together say about each access to a key.
//!
//! A write whose reply was lost has taken effect all the same if a read or a notification shows its value. That
//! sighting also bounds the time of the effect, and may give the write its numbers.

use std::fmt::{self, Display};
use std::slice;

use super::{Function, Moment, Notification, Numbers, Recording, Request, Subscription};
use crate::hash::FixedMap;
use crate::jepsen::{Model, Value};
use crate::sort;

/// A successful read, or a change that has not failed.
#[derive(Clone, Copy)]
pub(super) struct Access<'r> {
    pub request: &'r Request,
    /// The first moment by which it is known to have taken effect. Without one, it may never do so.
    pub deadline: Option<Moment>,
    /// The numbers that were first seen for it.
    pub numbers: Numbers,
}

/// A reply or a notification that shows a change.
pub(super) struct Sighting<'r> {
    pub key: &'r str,
    /// The value, or `None` for a deletion.
    pub value: Option<&'r Value>,
    pub numbers: Numbers,
    pub at: Moment,
    pub witness: Witness<'r>,
}

#[derive(Clone, Copy)]
pub(super) enum Witness<'r> {
    Reply(&'r Request),
    Notification(&'r Subscription, &'r Notification),
}

/// The accesses of a recording, with the evidence of some of its subscriptions.
pub(super) struct Changes<'r> {
    pub recording: &'r Recording,
    /// In the order of their invocations.
    pub accesses: Vec<Access<'r>>,
    /// The sightings that have numbers, in order of time.
    pub numbered: Vec<Sighting<'r>>,
    /// When the first deletion of each key began.
    pub first_deletions: FixedMap<&'r str, Moment>,
    /// The index in `accesses` of the write of each key and value.
    writes: FixedMap<(&'r str, &'r Value), usize>,
}

impl<'r> Changes<'r> {
    pub(super) fn of(recording: &'r Recording, subscriptions: impl IntoIterator<Item = &'r Subscription>) -> Self {
        let mut changes = Changes {
            recording,
            accesses: Vec::new(),
            numbered: Vec::new(),
            first_deletions: FixedMap::default(),
            writes: FixedMap::default(),
        };
        let mut sightings = Vec::new();
        for request in &recording.requests {
            changes.add(request, &mut sightings);
        }
        for subscription in subscriptions {
            sightings.extend(subscription.relevant().map(|notification| Sighting {
                key: &notification.key,
                value: notification.value.as_ref(),
                numbers: notification.numbers,
                at: notification.at,
                witness: Witness::Notification(subscription, notification),
            }));
        }

        sort::by_key(&mut sightings, |sighting| sighting.at);
        for sighting in sightings {
            if let Some(index) = sighting.value.and_then(|value| changes.index_of(sighting.key, value)) {
                let write = &mut changes.accesses[index];
                // A value from the future is a violation of its own, and says nothing about the write.
                if write.request.invoked < sighting.at {
                    write.deadline.get_or_insert(sighting.at);
                    write.numbers = write.numbers.or(sighting.numbers);
                }
            }
            if !sighting.numbers.is_empty() {
                changes.numbered.push(sighting);
            }
        }
        changes
    }

    /// Adds a request, and the changes that its reply shows.
    fn add(&mut self, request: &'r Request, sightings: &mut Vec<Sighting<'r>>) {
        let is_read = request.function == Function::Read;
        let has_failed = request.failure().is_some_and(|failure| !failure.may_take_effect);
        if has_failed || (is_read && request.success().is_none()) {
            return;
        }
        let mut access = Access { request, deadline: None, numbers: Numbers::default() };
        if let Some(value) = request.written() {
            self.writes.insert((&request.key, value), self.accesses.len());
        } else if !is_read {
            self.first_deletions.entry(&request.key).or_insert(request.invoked);
        }

        if let Some((at, reply)) = request.success() {
            let sighting =
                |value, numbers| Sighting { key: &request.key, value, numbers, at, witness: Witness::Reply(request) };
            if is_read {
                let shown = self.shown(request);
                sightings.extend(shown.iter().map(|value| sighting(Some(value), Numbers::default())));
                // The revision in a read is that of the store. The version is that of the latest value, if one is.
                if let Some(latest) = shown.last().filter(|_| !self.is_set()) {
                    sightings.push(sighting(Some(latest), Numbers { revision: None, ..reply.numbers }));
                }
            } else {
                sightings.push(sighting(request.written(), reply.numbers));
            }
            // The sightings do this for a write.
            if request.written().is_none() {
                access = Access { request, deadline: Some(at), numbers: reply.numbers };
            }
        }
        self.accesses.push(access);
    }

    pub(super) fn is_set(&self) -> bool {
        self.recording.options.model == Some(Model::Set)
    }

    /// The values that a read has returned.
    pub(super) fn shown(&self, read: &'r Request) -> &'r [Value] {
        match read.success().map(|(_, reply)| &reply.value) {
            None | Some(Value::Nil) => &[],
            Some(Value::Seq(all) | Value::Set(all)) if self.recording.options.model != Some(Model::Register) => all,
            Some(one) => slice::from_ref(one),
        }
    }

    /// The index in `accesses` of the write of a value.
    pub(super) fn index_of(&self, key: &'r str, value: &'r Value) -> Option<usize> {
        self.writes.get(&(key, value)).copied()
    }
}

impl Subscription {
    /// Its notifications, without those that precede `from` and are allowed to.
    pub(super) fn relevant(&self) -> impl Iterator<Item = &Notification> {
        self.notifications.iter().filter(|notification| !(self.allows_duplicates && self.is_early(notification)))
    }

    pub(super) fn is_early(&self, notification: &Notification) -> bool {
        self.from.is_some_and(|(scale, from)| notification.numbers.on(scale).is_some_and(|number| number < from))
    }

    pub(super) fn covers(&self, key: &str) -> bool {
        self.key.as_ref().is_none_or(|watched| watched == key)
    }
}

impl<'r> Witness<'r> {
    pub(super) fn request(self) -> Option<&'r Request> {
        if let Witness::Reply(request) = self { Some(request) } else { None }
    }
}

impl Display for Witness<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Witness::Reply(request) => request.fmt(f),
            Witness::Notification(subscription, Notification { at, .. }) => write!(f, "{subscription} at {at}"),
        }
    }
}

/// Describes a change, as in `v0000123 of k000 (revision 7)`.
pub(super) fn describe(key: &str, value: Option<&Value>, numbers: Numbers) -> String {
    let value = value.map_or("a deletion".to_owned(), |value| value.name().map_or(value.to_string(), str::to_owned));
    let of_key = if key.is_empty() { String::new() } else { format!(" of {key}") };
    let number = numbers.iter().last().map(|(scale, number)| format!(" ({scale} {number})"));
    format!("{value}{of_key}{}", number.unwrap_or_default())
}

impl Display for Notification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", describe(&self.key, self.value.as_ref(), self.numbers), self.at)
    }
}
