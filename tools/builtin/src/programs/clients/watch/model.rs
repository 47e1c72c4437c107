//! What a subscription promises: it delivers the changes in their order, without gaps and without duplicates.
//!
//! The order is that of the revisions or else of the versions, if the notifications have them. Otherwise a write
//! precedes those writes of its key that began after it had completed.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::check::Violation;
use seedbed::{OpError, Stamp};

use crate::programs::clients::versions::{Numbers, Versions, Witness, describe};
use crate::programs::config::operations::Scale;

/// One change that a server has delivered.
#[derive(Clone)]
pub(super) struct Notification {
    pub key: String,
    /// The name of the value, or `None` for a deletion.
    pub value: Option<String>,
    pub numbers: Numbers,
    pub witness: Witness,
}

/// The notifications of one connection.
pub(in crate::programs::clients) struct Subscription {
    /// A description such as `the watch of client-0 on server-1`.
    name: String,
    /// The only key that it covers, or `None` if it covers all.
    key: Option<String>,
    /// The number at which it has asked to begin.
    from: Option<u64>,
    /// When the server has confirmed it.
    opened_ns: u64,
    /// The scale of its order, if its notifications have numbers.
    scale: Option<Scale>,
    allows_duplicates: bool,
    delivered: BTreeSet<Identity>,
    /// The ends of what it has delivered, by the [scope](Scale::scope) within which changes are ordered.
    ends: BTreeMap<Option<String>, Ends>,
}

struct Ends {
    first: Notification,
    /// The notification whose change comes last in the order.
    latest: Notification,
}

/// What tells one change from the others.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Identity {
    Value(String),
    Deletion { key: String, number: u64 },
}

impl Subscription {
    pub(super) fn new(
        name: String,
        key: Option<String>,
        from: Option<u64>,
        opened_ns: u64,
        scale: Option<Scale>,
        allows_duplicates: bool,
    ) -> Subscription {
        let delivered = BTreeSet::new();
        let ends = BTreeMap::new();
        Subscription { name, key, from, opened_ns, scale, allows_duplicates, delivered, ends }
    }

    fn scope(&self, key: &str) -> Option<String> {
        self.scale.unwrap_or(Scale::Version).scope(key)
    }

    fn number_of(&self, notification: &Notification) -> Option<u64> {
        notification.numbers.get(&self.scale?).copied()
    }

    /// The number at which a later subscription continues this one.
    pub(super) fn next_number(&self) -> Option<u64> {
        let latest = self.ends.values().filter_map(|ends| self.number_of(&ends.latest)).max();
        latest.map(|number| number + 1).or(self.from)
    }

    pub(super) fn has_delivered(&self, value: &str) -> bool {
        self.delivered.contains(&Identity::Value(value.to_owned()))
    }

    fn show(&self, notification: &Notification) -> String {
        let Notification { key, value, witness, .. } = notification;
        format!("{} at {}", self.show_change(key, value.as_deref(), self.number_of(notification)), Stamp(witness.at_ns))
    }

    fn show_change(&self, key: &str, value: Option<&str>, number: Option<u64>) -> String {
        let number = self.scale.zip(number).map(|(scale, number)| format!(" ({} {number})", scale.name()));
        format!("{} of {key}{}", describe(value), number.unwrap_or_default())
    }

    /// Adds a notification. An error says why it must not have come, or not now.
    pub(super) fn deliver(&mut self, new: Notification, versions: &Versions) -> Result<(), Violation> {
        let number = self.number_of(&new);
        let shown = self.show(&new);
        let name = &self.name;
        let fail = |about, how: &str| {
            Err(Violation::about(about, format!("{name} delivered {shown}, {how}")).at(new.witness.at_ns))
        };
        let identity = match (&new.value, number) {
            (Some(value), _) => Identity::Value(value.clone()),
            (None, Some(number)) => Identity::Deletion { key: new.key.clone(), number },
            // Deletions without numbers cannot be told apart, so they are not checked.
            (None, None) => return Ok(()),
        };

        let is_written = |value| versions.writes.get(value).is_some_and(|write| write.key == new.key);
        if !new.value.as_ref().is_none_or(is_written) {
            return fail("phantom", "which no client has written there");
        }
        if self.key.as_ref().is_some_and(|key| *key != new.key) {
            return fail("phantom", "although it watches another key");
        }

        let is_early = number.zip(self.from).is_some_and(|(number, from)| number < from);
        if is_early || self.delivered.contains(&identity) {
            let how = match self.from {
                Some(from) if is_early => format!("although it was to begin at {from}"),
                _ => "which it had delivered before".to_owned(),
            };
            return if self.allows_duplicates { Ok(()) } else { fail("duplicate", &how) };
        }

        let completed_ns = new.value.as_ref().and_then(|value| versions.writes[value].outcome.ok());
        if let Some(later) = self.delivered_successor(&new.key, number, completed_ns, versions) {
            return fail("order", &format!("after a later change, {}", self.show(later)));
        }

        self.delivered.insert(identity);
        let invoked = |it: &Notification| it.value.as_ref().map(|value| versions.writes[value].invoked_ns);
        let scope = self.scope(&new.key);
        let ends = self.ends.entry(scope).or_insert_with(|| Ends { first: new.clone(), latest: new.clone() });
        // Without numbers, concurrent writes may come in any order, and the one that was invoked last is kept.
        if self.scale.is_some() || invoked(&new) > invoked(&ends.latest) {
            ends.latest = new;
        }
        Ok(())
    }

    /// Returns a delivered notification that belongs after a given change, if there is one. The position of that change
    /// is its `number` if both have one, and otherwise the time at which its write has completed.
    fn delivered_successor(
        &self,
        key: &str,
        number: Option<u64>,
        completed_ns: Option<u64>,
        versions: &Versions,
    ) -> Option<&Notification> {
        let latest = &self.ends.get(&self.scope(key))?.latest;
        let is_later = match (number, self.number_of(latest)) {
            (Some(number), Some(latest)) => latest > number,
            _ => versions.writes[latest.value.as_ref()?].invoked_ns > completed_ns?,
        };
        is_later.then_some(latest)
    }

    /// Whether it must deliver a change that has taken effect.
    fn owes(&self, key: &str, number: Option<u64>, invoked_ns: Option<u64>) -> bool {
        let first = self.ends.get(&self.scope(key)).and_then(|ends| self.number_of(&ends.first));
        let is_in_range = match (number, self.from) {
            (Some(number), Some(from)) => number >= from,
            _ => {
                let began_after_opening = invoked_ns.is_some_and(|invoked_ns| invoked_ns > self.opened_ns);
                let follows_first = number.zip(first).is_some_and(|(number, first)| number > first);
                began_after_opening || follows_first
            }
        };
        is_in_range && self.key.as_ref().is_none_or(|watched| watched == key)
    }

    /// Describes the changes that it must deliver and has not delivered. Each comes with the notification of a later
    /// change, if it has delivered one.
    pub(super) fn missing<'a>(
        &'a self,
        versions: &'a Versions,
    ) -> impl Iterator<Item = (String, Option<&'a Notification>)> {
        let writes = versions.writes.iter().filter_map(|(value, write)| {
            let number = self.scale.and_then(|scale| write.numbers.get(&scale).copied());
            let has_effect = write.outcome.is_ok() || number.is_some();
            let is_missing =
                has_effect && !self.has_delivered(value) && self.owes(&write.key, number, Some(write.invoked_ns));
            is_missing.then(|| (&write.key, Some(value.as_str()), number, write.outcome.ok()))
        });
        let deletions = versions.changes.iter().filter_map(|((scale, number, key), change)| {
            let is_missing = change.value.is_none()
                && self.scale == Some(*scale)
                && !self.delivered.contains(&Identity::Deletion { key: key.clone(), number: *number })
                && self.owes(key, Some(*number), None);
            is_missing.then_some((key, None, Some(*number), None))
        });
        writes.chain(deletions).map(|(key, value, number, completed_ns)| {
            (self.show_change(key, value, number), self.delivered_successor(key, number, completed_ns, versions))
        })
    }

    /// Checks what is known only when the writes have completed.
    pub(super) fn check(&self, versions: &Versions) -> Result<(), Violation> {
        let name = &self.name;
        let mut failed = versions.writes.iter().filter(|(_, write)| write.outcome == Err(OpError::Failed));
        if let Some((value, _)) = failed.find(|(value, _)| self.has_delivered(value)) {
            return Err(Violation::about("phantom", format!("{name} delivered {value}, whose write has failed")));
        }
        match self.missing(versions).find_map(|(change, successor)| Some((change, successor?))) {
            Some((change, later)) => {
                let text = format!("{name} skipped {change}, but delivered a later change, {}", self.show(later));
                Err(Violation::about("gap", text).at(later.witness.at_ns))
            }
            None => Ok(()),
        }
    }

    /// Checks that a subscription that is still open at the end of the run has delivered the last changes too.
    pub(super) fn check_caught_up(&self, versions: &Versions) -> Result<(), Violation> {
        let Some((change, _)) = self.missing(versions).find(|(_, successor)| successor.is_none()) else {
            return Ok(());
        };
        Err(Violation::about("stalled", format!("{} is still open, but has not delivered {change}", self.name)))
    }
}
