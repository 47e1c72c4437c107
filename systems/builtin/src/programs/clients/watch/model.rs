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
    /// As in `the watch of client-0 on server-1`.
    name: String,
    /// The only key that it covers.
    key: Option<String>,
    /// The number at which it has asked to begin.
    from: Option<u64>,
    /// When the server has confirmed it.
    opened_ns: u64,
    /// The scale of its order, if its notifications have numbers.
    scale: Option<Scale>,
    allows_duplicates: bool,
    delivered: BTreeSet<Identity>,
    /// The first and the latest notification in each scope of the order.
    ends: BTreeMap<Option<String>, [Notification; 2]>,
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
        let (delivered, ends) = Default::default();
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
        let latest = self.ends.values().filter_map(|[_, latest]| self.number_of(latest)).max();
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
        let (number, shown, name) = (self.number_of(&new), self.show(&new), &self.name);
        let fail = |about, how: &str| {
            Err(Violation::about(about, format!("{name} delivered {shown}, {how}")).at(new.witness.at_ns))
        };
        let identity = match (&new.value, number) {
            (Some(value), _) => Identity::Value(value.clone()),
            (None, Some(number)) => Identity::Deletion { key: new.key.clone(), number },
            (None, None) => return Ok(()),
        };
        let is_written = |value| versions.writes.get(value).is_some_and(|write| write.key == new.key);
        if !new.value.as_ref().is_none_or(is_written) {
            return fail("phantom", "which no client has written there");
        } else if self.key.as_ref().is_some_and(|key| *key != new.key) {
            return fail("phantom", "although it watches another key");
        }
        let is_early = number.zip(self.from).is_some_and(|(number, from)| number < from);
        if is_early || self.delivered.contains(&identity) {
            let how = match self.from.filter(|_| is_early) {
                Some(from) => format!("although it was to begin at {from}"),
                None => "which it had delivered before".to_owned(),
            };
            return if self.allows_duplicates { Ok(()) } else { fail("duplicate", &how) };
        }
        let completed_ns = new.value.as_ref().and_then(|value| versions.writes[value].outcome.ok());
        if let Some(later) = self.overtaker(&new.key, number, completed_ns, versions) {
            return fail("order", &format!("after a later change, {}", self.show(later)));
        }
        self.delivered.insert(identity);
        let invoked = |it: &Notification| it.value.as_ref().map(|value| versions.writes[value].invoked_ns);
        let [_, latest] = self.ends.entry(self.scope(&new.key)).or_insert_with(|| [new.clone(), new.clone()]);
        if self.scale.is_some() || invoked(&new) > invoked(latest) {
            *latest = new;
        }
        Ok(())
    }

    /// A notification that must come after the change with this number, or else with this time of completion.
    fn overtaker(
        &self,
        key: &str,
        number: Option<u64>,
        completed_ns: Option<u64>,
        versions: &Versions,
    ) -> Option<&Notification> {
        let [_, latest] = self.ends.get(&self.scope(key))?;
        let is_later = match (number, self.number_of(latest)) {
            (Some(number), Some(latest)) => latest > number,
            _ => versions.writes[latest.value.as_ref()?].invoked_ns > completed_ns?,
        };
        is_later.then_some(latest)
    }

    /// Whether it must deliver a change that has taken effect.
    fn owes(&self, key: &str, number: Option<u64>, invoked_ns: Option<u64>) -> bool {
        let first = self.ends.get(&self.scope(key)).and_then(|[first, _]| self.number_of(first));
        let is_in_range = match (number, self.from) {
            (Some(number), Some(from)) => number >= from,
            _ => invoked_ns > Some(self.opened_ns) || number.zip(first).is_some_and(|(number, first)| number > first),
        };
        is_in_range && self.key.as_ref().is_none_or(|watched| watched == key)
    }

    /// The changes that it owes and has not delivered, each with the notification that has overtaken it, if any.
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
            (self.show_change(key, value, number), self.overtaker(key, number, completed_ns, versions))
        })
    }

    /// Checks what is known only when the writes have completed.
    pub(super) fn check(&self, versions: &Versions) -> Result<(), Violation> {
        let name = &self.name;
        let mut failed = versions.writes.iter().filter(|(_, write)| write.outcome == Err(OpError::Failed));
        if let Some((value, _)) = failed.find(|(value, _)| self.has_delivered(value)) {
            return Err(Violation::about("phantom", format!("{name} delivered {value}, whose write has failed")));
        }
        match self.missing(versions).find_map(|(change, overtaker)| Some((change, overtaker?))) {
            Some((change, later)) => {
                let text = format!("{name} skipped {change}, but delivered a later change, {}", self.show(later));
                Err(Violation::about("gap", text).at(later.witness.at_ns))
            }
            None => Ok(()),
        }
    }

    /// The violation of a subscription that is still open at the end, if it owes a change.
    pub(super) fn check_caught_up(&self, versions: &Versions) -> Result<(), Violation> {
        let Some((change, _)) = self.missing(versions).find(|(_, overtaker)| overtaker.is_none()) else {
            return Ok(());
        };
        Err(Violation::about("stalled", format!("{} is still open, but has not delivered {change}", self.name)))
    }
}
