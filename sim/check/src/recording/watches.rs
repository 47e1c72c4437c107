//! Watches and subscriptions, which deliver the changes of a store.
//!
//! The operations take effect in one order, which all reads and all subscriptions see. A subscription delivers changes
//! in that order, each once, and only after it has taken effect. It leaves out none that it *owes*, except at its end.
//! It owes the changes from the number [`from`](Subscription::from) on, or else those after its confirmation. If its
//! notifications have no revisions, all this holds for each key separately. The deletion of a key that has no value is
//! a change only if it has a number, but a subscription may deliver it.
//!
//! | violation | cause |
//! |---|---|
//! | `phantom` | A change was delivered that no client has made, or that the subscription does not cover. |
//! | `duplicate` | A change was delivered twice, or precedes `from`. |
//! | `order` | A change was delivered after a later one. |
//! | `gap` | A change was left out, although a later one was delivered. |
//! | `stalled` | A change was not delivered by the time it was [due](Subscription::due). |
//! | `inconsistent` | No order of the operations explains both the replies and the notifications. |
//!
//! Rules find the first five where the evidence is plain, and a search then makes the check complete. It finds, for
//! example, a read that misses a delivered change, two subscriptions that disagree about concurrent writes, and a
//! missing deletion that has no number. If the operations need not be linearizable, there is no common order to search
//! for, and only numbers order the changes.

use std::collections::{BTreeMap, BTreeSet};

use super::changes::{Changes, describe};
use super::order::{self, Outcome, Stream};
use super::{Cause, Moment, Notification, Numbers, Recording, Scale, Subscription, versions};
use crate::jepsen::Value;
use crate::{Findings, Violation, Violations};

/// For how long a subscription may withhold a change and then be closed by its server, in nanoseconds. A server may
/// close a subscription at any time, so a longer silence is not a violation, but it leaves the verdict unknown.
const PATIENCE_NS: u64 = 5_000_000_000;

/// Checks the subscriptions. A recording without any passes.
///
/// The result is undecided if the search has exhausted its budget, or if a subscription has
/// withheld a change for five seconds without a fault, and was then closed.
pub fn check(recording: &Recording) -> Findings {
    let confirmed = || recording.subscriptions.iter().filter(|subscription| subscription.confirmed.is_some());
    if confirmed().next().is_none() {
        return Findings::default();
    }
    let changes = Changes::of(recording, confirmed());
    let mut violations = Violations::default();
    let mut undecided = None;
    let mut streams = Vec::new();
    for subscription in confirmed() {
        let audit = Audit::of(subscription, &changes);
        undecided = undecided.or_else(|| audit.long_silence());
        // The search would only find the same violation again. The streams have no duplicates.
        if audit.violations.iter().all(|violation| violation.about == "duplicate") {
            streams.extend(audit.streams());
        }
        violations.extend(audit.violations);
    }

    if recording.is_linearizable() && versions::broken_rules(&changes).is_empty() {
        match search(recording, streams) {
            Ok(found) => violations.extend(found),
            Err(why) => undecided = Some(why),
        }
    }
    Findings { violations, undecided }
}

/// Searches for an order that explains the streams. An error says that the budget was too small.
fn search<'r>(recording: &'r Recording, mut streams: Vec<Stream<'r>>) -> Result<Option<Violation>, String> {
    let has_stream = |it: &&Subscription| streams.iter().any(|stream| std::ptr::eq(stream.subscription, *it));
    let changes = Changes::of(recording, recording.subscriptions.iter().filter(has_stream));
    let dead_end = match order::search(&changes, &streams) {
        Outcome::Found => return Ok(None),
        Outcome::Exhausted(why) => return Err(why),
        Outcome::Impossible(dead_end) => dead_end,
    };
    // If no order exists even without the subscriptions, another checker reports that.
    if let Outcome::Impossible(_) = order::search(&Changes::of(recording, []), &[]) {
        return Ok(None);
    }
    streams.iter_mut().for_each(|stream| stream.due = None);
    Ok(Some(match order::search(&changes, &streams) {
        Outcome::Impossible(dead_end) => dead_end.violation("inconsistent", "explains the notifications"),
        _ => dead_end.violation("stalled", "lets the open subscriptions be up to date"),
    }))
}

/// A change that can be told from all others: the write of a value, or a deletion with a number.
#[derive(Clone, Copy)]
struct Change<'r> {
    key: &'r str,
    value: Option<&'r Value>,
    numbers: Numbers,
    /// When its operation began, if it is known which operation that is.
    invoked: Option<Moment>,
    /// When it is known to have taken effect.
    deadline: Moment,
}

/// The rules, applied to one subscription.
struct Audit<'r, 'c> {
    subscription: &'r Subscription,
    changes: &'c Changes<'r>,
    /// The widest scale on which all its notifications have numbers.
    scale: Option<Scale>,
    /// The notifications that are neither phantoms nor duplicates, by the key within which they are ordered.
    delivered: BTreeMap<Option<&'r str>, Delivered<'r>>,
    /// The changes that it owes, and has not delivered.
    missing: Vec<Change<'r>>,
    violations: Violations,
}

#[derive(Default)]
struct Delivered<'r> {
    all: Vec<(&'r Notification, Change<'r>)>,
    /// The indexes of the changes with the highest version, the highest revision, and the latest invocation. A change
    /// that precedes any of `all` nearly always precedes one of these.
    latest: [usize; 3],
}

impl<'r> Delivered<'r> {
    fn push(&mut self, notification: &'r Notification, change: Change<'r>) {
        let ranks = |it: &Change<'_>| [it.numbers.version, it.numbers.revision, it.invoked.map(|at| at.position)];
        self.all.push((notification, change));
        for (nth, latest) in self.latest.iter_mut().enumerate() {
            if ranks(&change)[nth] > ranks(&self.all[*latest].1)[nth] {
                *latest = self.all.len() - 1;
            }
        }
    }
}

impl<'r, 'c> Audit<'r, 'c> {
    fn of(subscription: &'r Subscription, changes: &'c Changes<'r>) -> Self {
        let is_on = |scale: &Scale| subscription.relevant().all(|it| it.numbers.on(*scale).is_some());
        let scale = Scale::ALL.into_iter().rfind(is_on);
        let (delivered, missing, violations) = Default::default();
        let mut audit = Audit { subscription, changes, scale, delivered, missing, violations };

        let mut seen = BTreeSet::new();
        for notification in subscription.relevant() {
            audit.deliver(notification, &mut seen);
        }
        let identity = |key, value: Option<&'r Value>, numbers: Numbers| {
            (key, value, scale.and_then(|scale| numbers.on(scale)).filter(|_| value.is_none()))
        };
        let seen: BTreeSet<_> = seen.into_iter().map(|(key, value, numbers)| identity(key, value, numbers)).collect();
        let is_missing = |it: &Change<'r>| audit.owes(it) && !seen.contains(&identity(it.key, it.value, it.numbers));
        audit.missing = audit.known_changes().filter(is_missing).collect();
        audit.judge_missing();
        audit
    }

    /// The key within which the subscription orders a change of `key`, or `None` for all keys.
    fn scope(&self, key: &'r str) -> Option<&'r str> {
        let has_revisions = self.scale == Some(Scale::Revision);
        (!has_revisions && !matches!(self.subscription.from, Some((Scale::Revision, _)))).then_some(key)
    }

    fn deliver(&mut self, new: &'r Notification, seen: &mut BTreeSet<(&'r str, Option<&'r Value>, Numbers)>) {
        let subscription = self.subscription;
        let broken = |about, how: &str| {
            Violation::about(about, format!("{subscription} delivered {new}, {how}")).at(new.at.ns).on_key(&new.key)
        };
        let Some(change) = self.change_of(new) else {
            return self.violations.add(broken("phantom", "although no client had made that change"));
        };
        if !subscription.covers(&new.key) {
            return self.violations.add(broken("phantom", "although it watches another key"));
        }

        // Deletions without numbers cannot be told apart, and are left to the search.
        let is_recognizable = change.value.is_some() || !change.numbers.is_empty();
        let is_repeated = !seen.insert((change.key, change.value, change.numbers)) && is_recognizable;
        if let Some((_, from)) = subscription.from.filter(|_| subscription.is_early(new)) {
            return self.violations.add(broken("duplicate", &format!("although it was to begin at {from}")));
        } else if is_repeated {
            let violation = broken("duplicate", "which it had delivered before");
            return self.violations.extend(Some(violation).filter(|_| !subscription.allows_duplicates));
        }

        if let Some(later) = self.first_successor(&change) {
            self.violations.add(broken("order", &format!("after a later change, {later}")));
        }
        self.delivered.entry(self.scope(&new.key)).or_default().push(new, change);
    }

    /// The change that a notification shows, unless no request can have made it.
    fn change_of(&self, notification: &'r Notification) -> Option<Change<'r>> {
        let Notification { at, key, value, numbers } = notification;
        let Some(value) = value else {
            let deletion = Change { key, value: None, numbers: *numbers, invoked: None, deadline: *at };
            return self.changes.first_deletions.get(key.as_str()).is_some_and(|first| first < at).then_some(deletion);
        };
        self.write(self.changes.index_of(key, value)?).filter(|write| write.invoked < Some(*at))
    }

    /// The change of an access, if that is a write that has taken effect.
    fn write(&self, index: usize) -> Option<Change<'r>> {
        let access = self.changes.accesses[index];
        let key = &access.request.key;
        let invoked = Some(access.request.invoked);
        let value = Some(access.request.written()?);
        Some(Change { key, value, numbers: access.numbers, invoked, deadline: access.deadline? })
    }

    /// The changes that have taken effect, and that can be recognized among its notifications.
    fn known_changes(&self) -> impl Iterator<Item = Change<'r>> {
        let is_recognizable = |numbers: Numbers| self.scale.is_some_and(|scale| numbers.on(scale).is_some());
        let deletions =
            self.changes.numbered.iter().filter(move |it| it.value.is_none() && is_recognizable(it.numbers));
        let deletions = deletions.map(|it| {
            let invoked = it.witness.request().map(|request| request.invoked);
            Change { key: it.key, value: None, numbers: it.numbers, invoked, deadline: it.at }
        });
        (0..self.changes.accesses.len()).filter_map(|index| self.write(index)).chain(deletions)
    }

    fn owes(&self, change: &Change<'_>) -> bool {
        let is_in_range = match self.subscription.from {
            Some((scale, from)) => change.numbers.on(scale) >= Some(from),
            None => change.invoked > self.subscription.confirmed,
        };
        is_in_range && self.subscription.covers(change.key)
    }

    /// The first notification so far whose change certainly follows this one.
    fn first_successor(&self, change: &Change<'r>) -> Option<&'r Notification> {
        let follows = |(_, other): &&(_, Change<'_>)| {
            let is_lower = |(scale, number): (Scale, u64)| {
                scale.scope(change.key) == scale.scope(other.key) && other.numbers.on(scale) > Some(number)
            };
            let is_earlier = self.changes.recording.is_linearizable() && other.invoked > Some(change.deadline);
            is_earlier || change.numbers.iter().any(is_lower)
        };
        let Delivered { all, latest } = self.delivered.get(&self.scope(change.key))?;
        latest.iter().map(|index| &all[*index]).find(follows)?;
        all.iter().find(follows).map(|(notification, _)| *notification)
    }

    fn judge_missing(&mut self) {
        let subscription = self.subscription;
        for change in &self.missing {
            let shown = || describe(change.key, change.value, change.numbers);
            if let Some(later) = self.first_successor(change) {
                let text = format!("{subscription} skipped {}, but delivered a later change, {later}", shown());
                self.violations.add(Violation::about("gap", text).at(later.at.ns).on_key(change.key));
            } else if let Some(due) = subscription.due.filter(|due| change.deadline < *due) {
                let text = format!("{subscription} is still open, but has not delivered {}", shown());
                self.violations.add(Violation::about("stalled", text).at(due.ns).on_key(change.key));
            }
        }
    }

    /// Describes a silence of more than [`PATIENCE_NS`] before the server has closed the subscription.
    fn long_silence(&self) -> Option<String> {
        let subscription = self.subscription;
        let confirmed = subscription.confirmed?;
        let end = subscription.end.as_ref()?;
        let is_closed_by_server = end.result.as_ref().is_err_and(|failure| failure.cause != Cause::Corrupt);
        let is_undisturbed = end.fault_free_since.is_some_and(|since| since <= confirmed.ns);
        let change = self.missing.iter().min_by_key(|change| change.deadline)?;
        let last_sign = subscription.notifications.last().map_or(confirmed, |last| last.at);
        let since = change.deadline.max(last_sign);
        (is_closed_by_server && is_undisturbed && since.ns + PATIENCE_NS < end.at.ns).then(|| {
            let change = describe(change.key, change.value, change.numbers);
            format!("{subscription} withheld {change} from {since} on without a fault, and was closed at {}", end.at)
        })
    }

    /// What it has delivered in each scope that constrains the order.
    fn streams(&self) -> Vec<Stream<'r>> {
        let subscription = self.subscription;
        let mut scopes: BTreeSet<Option<&str>> = self.delivered.keys().copied().collect();
        if subscription.due.is_some() {
            let keys = self.changes.accesses.iter().map(|access| access.request.key.as_str());
            scopes.extend(keys.map(|key| self.scope(key)));
        }
        let stream = |key| {
            let delivered = self.delivered.get(&key).into_iter().flat_map(|delivered| &delivered.all);
            Stream::new(subscription, key, delivered.map(|(notification, _)| *notification).collect())
        };
        scopes.into_iter().map(stream).collect()
    }
}
