//! Applies the rules that need no search to one subscription.
//!
//! The audit first reads the notifications in order, and reports phantoms, duplicates and changes out of order. It then
//! looks for known changes that the subscription had to deliver and has not, and reports them as gaps or stalls.
//!
//! A *scope* is a set of keys whose changes must arrive in order: `Some(key)` for one key, or `None` for all keys.
//! The *numbers* of a change are on two *scales*: its version counts within its key, and its revision across all keys.
//! A *phantom* is a notification of a change that nobody has made, or that the subscription does not cover.

use std::collections::{BTreeMap, BTreeSet};

use crate::jepsen::Value;
use crate::recording::changes::{Access, Changes, describe};
use crate::recording::order::Stream;
use crate::recording::{Cause, Moment, Notification, Numbers, Scale, Subscription};
use crate::{Violation, Violations};

/// For how long a subscription may withhold a change and then be closed by its server, in nanoseconds. A server may
/// close a subscription at any time, so a longer silence is not a violation, but it leaves the verdict unknown.
const PATIENCE_NS: u64 = 5_000_000_000;

/// Identifies a change. Only deletions without numbers cannot be told apart in this way.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ChangeId<'r> {
    key: &'r str,
    /// The written value, or `None` for a deletion.
    value: Option<&'r Value>,
    numbers: Numbers,
}

impl ChangeId<'_> {
    fn describe(&self) -> String {
        describe(self.key, self.value, self.numbers)
    }
}

/// A write or a deletion that has taken effect.
#[derive(Clone, Copy)]
struct Change<'r> {
    id: ChangeId<'r>,
    /// When its operation began, if it is known which operation that is.
    invoked: Option<Moment>,
    /// The first moment by which it is known to have taken effect.
    deadline: Moment,
}

impl<'r> Change<'r> {
    /// The change of an access, if the access is a write that has taken effect.
    fn from_write(access: &Access<'r>) -> Option<Change<'r>> {
        let request = access.request;
        let value = request.written()?;
        let deadline = access.deadline?;
        let id = ChangeId { key: &request.key, value: Some(value), numbers: access.numbers };
        Some(Change { id, invoked: Some(request.invoked), deadline })
    }
}

/// The deliveries in one scope, without phantoms and duplicates.
#[derive(Default)]
struct Deliveries<'r> {
    notifications: Vec<&'r Notification>,
    /// The change that each of the notifications shows.
    changes: Vec<Change<'r>>,
    // The indexes in `changes` of the latest change by each of three measures. An unknown number or time is `None`,
    // which compares as less than any known one.
    highest_version: usize,
    highest_revision: usize,
    last_invoked: usize,
}

impl<'r> Deliveries<'r> {
    fn push(&mut self, notification: &'r Notification, change: Change<'r>) {
        let index = self.changes.len();
        self.notifications.push(notification);
        self.changes.push(change);

        if change.id.numbers.version > self.changes[self.highest_version].id.numbers.version {
            self.highest_version = index;
        }
        if change.id.numbers.revision > self.changes[self.highest_revision].id.numbers.revision {
            self.highest_revision = index;
        }
        if change.invoked > self.changes[self.last_invoked].invoked {
            self.last_invoked = index;
        }
    }
}

/// The state and the result of the audit of one subscription.
pub(super) struct Audit<'r, 'c> {
    subscription: &'r Subscription,
    changes: &'c Changes<'r>,
    /// The revision if every notification has one, or else the version if every notification has one.
    scale: Option<Scale>,
    /// The changes that the notifications have shown so far.
    seen: BTreeSet<ChangeId<'r>>,
    /// The deliveries in each scope.
    deliveries: BTreeMap<Option<&'r str>, Deliveries<'r>>,
    /// The changes that the subscription had to deliver, and has not.
    missing: Vec<Change<'r>>,
    pub violations: Violations,
}

impl<'r, 'c> Audit<'r, 'c> {
    pub(super) fn run(subscription: &'r Subscription, changes: &'c Changes<'r>) -> Self {
        let scale = [Scale::Revision, Scale::Version].into_iter().find(|scale| {
            subscription.relevant_notifications().all(|notification| notification.numbers.on(*scale).is_some())
        });
        let mut audit = Audit {
            subscription,
            changes,
            scale,
            seen: BTreeSet::new(),
            deliveries: BTreeMap::new(),
            missing: Vec::new(),
            violations: Violations::default(),
        };

        for notification in subscription.relevant_notifications() {
            audit.check_notification(notification);
        }
        audit.missing = audit.find_missing();
        audit.report_missing();
        audit
    }

    /// The scope to which the changes of a key belong. Only revisions order the changes of different keys.
    fn scope(&self, key: &'r str) -> Option<&'r str> {
        let starts_at_revision = matches!(self.subscription.from, Some((Scale::Revision, _)));
        if starts_at_revision || self.scale == Some(Scale::Revision) { None } else { Some(key) }
    }

    fn check_notification(&mut self, notification: &'r Notification) {
        let subscription = self.subscription;
        let Some(change) = self.change_shown_by(notification) else {
            self.report("phantom", notification, "although no client had made that change");
            return;
        };
        if !subscription.covers(&notification.key) {
            self.report("phantom", notification, "although it watches another key");
            return;
        }

        let is_new = self.seen.insert(change.id);
        if let Some((_, from)) = subscription.from
            && subscription.is_early(notification)
        {
            let violation = self.violation("duplicate", notification, &format!("although it was to begin at {from}"));
            self.violations.add(violation.with("is_early", &true));
            return;
        }
        // Deletions without numbers cannot be told apart, and are left to the search.
        let is_recognizable = change.id.value.is_some() || !change.id.numbers.is_empty();
        if !is_new && is_recognizable {
            if !subscription.allows_duplicates {
                self.report("duplicate", notification, "which it had delivered before");
            }
            return;
        }

        if let Some(later) = self.first_successor(&change) {
            self.report("order", notification, &format!("after a later change, {later}"));
        }
        let scope = self.scope(&notification.key);
        self.deliveries.entry(scope).or_default().push(notification, change);
    }

    fn report(&mut self, about: &str, notification: &Notification, reason: &str) {
        self.violations.add(self.violation(about, notification, reason));
    }

    fn violation(&self, about: &str, notification: &Notification, reason: &str) -> Violation {
        let text = format!("{} delivered {notification}, {reason}", self.subscription);
        Violation::about(about, text).at(notification.at.ns).with("key", &notification.key)
    }

    /// The change that a notification shows, or `None` if no request that began before it can have made that change.
    fn change_shown_by(&self, notification: &'r Notification) -> Option<Change<'r>> {
        let Notification { at, key, value, numbers } = notification;
        if let Some(value) = value {
            let index = self.changes.index_of(key, value)?;
            let write = &self.changes.accesses[index];
            if write.request.invoked < *at { Change::from_write(write) } else { None }
        } else {
            // No value says which deletion this is, so it is enough that any deletion of the key had begun.
            let first_deletion = self.changes.first_deletions.get(key.as_str())?;
            let id = ChangeId { key, value: None, numbers: *numbers };
            (first_deletion < at).then_some(Change { id, invoked: None, deadline: *at })
        }
    }

    /// The first notification so far whose change certainly follows `change`.
    fn first_successor(&self, change: &Change<'r>) -> Option<&'r Notification> {
        let deliveries = self.deliveries.get(&self.scope(change.id.key))?;

        // A change that precedes any delivery nearly always precedes one of these three, which usually saves the scan.
        let latest = [deliveries.highest_version, deliveries.highest_revision, deliveries.last_invoked];
        if !latest.iter().any(|index| self.precedes(change, &deliveries.changes[*index])) {
            return None;
        }

        let index = deliveries.changes.iter().position(|other| self.precedes(change, other))?;
        Some(deliveries.notifications[index])
    }

    /// Whether their times or their numbers prove that `first` has taken effect before `second`.
    fn precedes(&self, first: &Change<'_>, second: &Change<'_>) -> bool {
        if self.changes.recording.is_linearizable() && second.invoked.is_some_and(|invoked| invoked > first.deadline) {
            return true;
        }
        first.id.numbers.iter().any(|(scale, number)| {
            let is_comparable = scale.scope(first.id.key) == scale.scope(second.id.key);
            is_comparable && second.id.numbers.on(scale).is_some_and(|other| other > number)
        })
    }

    fn find_missing(&self) -> Vec<Change<'r>> {
        let seen: BTreeSet<ChangeId<'r>> = self.seen.iter().map(|id| self.normalize(*id)).collect();
        let mut missing = self.recognizable_changes();
        missing.retain(|change| self.must_deliver(change) && !seen.contains(&self.normalize(change.id)));
        missing
    }

    /// Removes the numbers that a reply may have and a notification may lack, or vice versa. A write is then identified
    /// by its value alone, and a deletion by its number on the subscription's scale.
    fn normalize(&self, id: ChangeId<'r>) -> ChangeId<'r> {
        let numbers = match (id.value, self.scale) {
            (None, Some(Scale::Version)) => Numbers { revision: None, ..id.numbers },
            (None, Some(Scale::Revision)) => Numbers { version: None, ..id.numbers },
            (Some(_), _) | (None, None) => Numbers::default(),
        };
        ChangeId { numbers, ..id }
    }

    /// All writes that have taken effect, and the deletions that have a number on the subscription's scale.
    fn recognizable_changes(&self) -> Vec<Change<'r>> {
        let mut changes: Vec<Change<'r>> = self.changes.accesses.iter().filter_map(Change::from_write).collect();
        let Some(scale) = self.scale else { return changes };
        for sighting in &self.changes.numbered {
            if sighting.value.is_none() && sighting.numbers.on(scale).is_some() {
                let id = ChangeId { key: sighting.key, value: None, numbers: sighting.numbers };
                let invoked = sighting.witness.request().map(|request| request.invoked);
                changes.push(Change { id, invoked, deadline: sighting.at });
            }
        }
        changes
    }

    fn must_deliver(&self, change: &Change<'_>) -> bool {
        let is_after_start = match self.subscription.from {
            Some((scale, from)) => change.id.numbers.on(scale).is_some_and(|number| number >= from),
            // Only confirmed subscriptions are audited. A change with an unknown invocation is never required.
            None => change.invoked > self.subscription.confirmed,
        };
        is_after_start && self.subscription.covers(change.id.key)
    }

    /// Reports each missing change that was skipped or is overdue. Any other may still have been on its way.
    fn report_missing(&mut self) {
        let subscription = self.subscription;
        for change in &self.missing {
            let id = change.id;
            if let Some(later) = self.first_successor(change) {
                let text = format!("{subscription} skipped {}, but delivered a later change, {later}", id.describe());
                let violation = Violation::about("gap", text).at(later.at.ns).with("key", id.key);
                self.violations.add(violation.with("is_deletion", &id.value.is_none()));
            } else if let Some(due) = subscription.due
                && change.deadline < due
            {
                let text = format!("{subscription} is still open, but has not delivered {}", id.describe());
                self.violations.add(Violation::about("stalled", text).at(due.ns).with("key", id.key));
            }
        }
    }

    /// Describes a silence of more than [`PATIENCE_NS`] before the server has closed the subscription.
    pub(super) fn describe_long_silence(&self) -> Option<String> {
        let subscription = self.subscription;
        let confirmed = subscription.confirmed?;
        let end = subscription.end.as_ref()?;
        let is_closed_by_server = end.failure().is_some_and(|failure| failure.cause != Cause::Corrupt);
        let is_undisturbed = end.fault_free_since.is_some_and(|since| since <= confirmed.ns);
        if !is_closed_by_server || !is_undisturbed {
            return None;
        }

        let oldest = self.missing.iter().min_by_key(|change| change.deadline)?;
        let last_message = subscription.notifications.last().map_or(confirmed, |last| last.at);
        let since = oldest.deadline.max(last_message);
        if end.at.ns <= since.ns + PATIENCE_NS {
            return None;
        }

        let change = oldest.id.describe();
        Some(format!("{subscription} withheld {change} from {since} on without a fault, and was closed at {}", end.at))
    }

    /// The deliveries of each scope, in the form that the search for an order needs.
    pub(super) fn streams(&self) -> Vec<Stream<'r>> {
        let mut scopes: BTreeSet<Option<&'r str>> = self.deliveries.keys().copied().collect();
        // If the subscription must be up to date, even a scope without deliveries constrains the order.
        if self.subscription.due.is_some() {
            for access in &self.changes.accesses {
                scopes.insert(self.scope(&access.request.key));
            }
        }

        let mut streams = Vec::new();
        for scope in scopes {
            let notifications = self.deliveries.get(&scope).map(|deliveries| deliveries.notifications.clone());
            streams.push(Stream::new(self.subscription, scope, notifications.unwrap_or_default()));
        }
        streams
    }
}
