//! Combines the replies and the notifications of a recording into one account of each access to a key.
//!
//! A *change* is a write or a deletion. A *sighting* is a reply or a notification that shows a change, and that reply
//! or notification is its *witness*. A write whose own reply was lost has nevertheless taken effect if it has a
//! sighting. The first sighting sets a deadline for the effect, and may supply the version or revision of the write.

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

/// The source of a [`Sighting`].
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
    /// Collects the accesses of all requests. Only the notifications of `subscriptions` count as sightings.
    pub(super) fn new(recording: &'r Recording, subscriptions: impl IntoIterator<Item = &'r Subscription>) -> Self {
        let mut changes = Changes {
            recording,
            accesses: Vec::new(),
            numbered: Vec::new(),
            first_deletions: FixedMap::default(),
            writes: FixedMap::default(),
        };

        let mut sightings = Vec::new();
        for request in &recording.requests {
            changes.add_access(request);
            changes.collect_sightings(request, &mut sightings);
        }
        for subscription in subscriptions {
            sightings.extend(subscription.relevant_notifications().map(|notification| Sighting {
                key: &notification.key,
                value: notification.value.as_ref(),
                numbers: notification.numbers,
                at: notification.at,
                witness: Witness::Notification(subscription, notification),
            }));
        }

        sort::by_key(&mut sightings, |sighting| sighting.at);
        for sighting in sightings {
            changes.add_sighting(sighting);
        }
        changes
    }

    /// Adds the access of a request, unless the request has neither returned data nor possibly changed any.
    fn add_access(&mut self, request: &'r Request) {
        let is_read = request.function == Function::Read;
        let has_failed = request.failure().is_some_and(|failure| !failure.may_take_effect);
        if has_failed || (is_read && request.success().is_none()) {
            return;
        }

        let mut access = Access { request, deadline: None, numbers: Numbers::default() };
        if let Some(value) = request.written() {
            // A write gets its deadline and its numbers later, from its sightings.
            self.writes.insert((&request.key, value), self.accesses.len());
        } else {
            if !is_read {
                self.first_deletions.entry(&request.key).or_insert(request.invoked);
            }
            if let Some((at, reply)) = request.success() {
                access.deadline = Some(at);
                access.numbers = reply.numbers;
            }
        }
        self.accesses.push(access);
    }

    /// Appends a sighting for each change that the reply to a request shows.
    fn collect_sightings(&self, request: &'r Request, sightings: &mut Vec<Sighting<'r>>) {
        let Some((at, reply)) = request.success() else { return };
        let sighting =
            |value, numbers| Sighting { key: &request.key, value, numbers, at, witness: Witness::Reply(request) };
        if request.function != Function::Read {
            sightings.push(sighting(request.written(), reply.numbers));
            return;
        }

        let values = self.values_read(request);
        for value in values {
            sightings.push(sighting(Some(value), Numbers::default()));
        }

        // The version in a read belongs to the latest value, which a set does not reveal. The revision in a read
        // belongs to the whole store, and so says nothing about the value.
        if !self.is_set()
            && let Some(latest) = values.last()
        {
            sightings.push(sighting(Some(latest), Numbers { revision: None, ..reply.numbers }));
        }
    }

    /// Updates the write that a sighting shows. Sightings must be added in order of time.
    fn add_sighting(&mut self, sighting: Sighting<'r>) {
        if let Some(value) = sighting.value
            && let Some(index) = self.index_of(sighting.key, value)
        {
            let write = &mut self.accesses[index];
            // A value from the future is a violation of its own, and says nothing about the write.
            if write.request.invoked < sighting.at {
                write.deadline.get_or_insert(sighting.at);
                write.numbers = write.numbers.or(sighting.numbers);
            }
        }
        if !sighting.numbers.is_empty() {
            self.numbered.push(sighting);
        }
    }

    /// Whether each key holds a set.
    pub(super) fn is_set(&self) -> bool {
        self.recording.options.model == Some(Model::Set)
    }

    /// The values that a read has returned.
    pub(super) fn values_read(&self, read: &'r Request) -> &'r [Value] {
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
    /// The notifications to check. Early notifications are skipped if the subscription allows duplicates.
    pub(super) fn relevant_notifications(&self) -> impl Iterator<Item = &Notification> {
        self.notifications.iter().filter(|notification| !(self.allows_duplicates && self.is_early(notification)))
    }

    /// Whether a notification has a lower number than the first one that the client has asked for.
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
    let mut text = match value {
        Some(value) => value.to_plain_text(),
        None => "a deletion".to_owned(),
    };
    if !key.is_empty() {
        text += &format!(" of {key}");
    }
    if let Some((scale, number)) = numbers.iter().last() {
        text += &format!(" ({scale} {number})");
    }
    text
}

impl Display for Notification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", describe(&self.key, self.value.as_ref(), self.numbers), self.at)
    }
}
