//! The notifications of a subscription that must follow one order, and how a change advances through them.

use std::collections::BTreeSet;

use super::steps::Step;
use crate::jepsen::Value;
use crate::recording::{Moment, Notification, Numbers, Subscription};

/// The notifications of one subscription for one key, or for all.
pub(in crate::recording) struct Stream<'r> {
    pub subscription: &'r Subscription,
    pub due: Option<Moment>,
    key: Option<&'r str>,
    notifications: Vec<&'r Notification>,
    /// The keys and values among them.
    writes: BTreeSet<(&'r str, &'r Value)>,
}

/// A step that takes effect.
pub(super) struct Change<'r, 's> {
    pub step: &'s Step<'r>,
    pub numbers: Numbers,
    /// The highest numbers before it.
    pub floors: Numbers,
    /// This is `false` for a deletion that has nothing to delete.
    pub is_change: bool,
    /// The earliest and the latest time of its effect.
    pub now: Moment,
    pub latest: Option<Moment>,
}

impl<'r> Stream<'r> {
    pub(in crate::recording) fn new(
        subscription: &'r Subscription,
        key: Option<&'r str>,
        notifications: Vec<&'r Notification>,
    ) -> Stream<'r> {
        let writes = notifications.iter().filter_map(|it| Some((it.key.as_str(), it.value.as_ref()?))).collect();
        Stream { subscription, due: subscription.due, key, notifications, writes }
    }

    pub(super) fn covers(&self, key: &str) -> bool {
        self.key.is_none_or(|own| own == key) && self.subscription.covers(key)
    }

    pub(super) fn has_revisions(&self) -> bool {
        self.key.is_none() || self.notifications.iter().any(|it| it.numbers.revision.is_some())
    }

    /// The notification that follows `cursor` others.
    pub(super) fn get(&self, cursor: usize) -> Option<&'r Notification> {
        self.notifications.get(cursor).copied()
    }

    /// When it has delivered the deletion that has these numbers.
    pub(super) fn time_of_deletion(&self, key: &str, numbers: Numbers) -> Option<Moment> {
        let mut deletions = self.notifications.iter().filter(|it| it.value.is_none() && !it.numbers.is_empty());
        deletions.find(|it| numbers.include(it.numbers) && it.key == key).map(|it| it.at)
    }

    /// Calls `reach` with each cursor that the stream can have after a change, if it had `cursor` before.
    pub(super) fn advance(&self, cursor: usize, change: &Change<'r, '_>, reach: &mut dyn FnMut(usize)) {
        let key = change.step.request.key.as_str();
        let value = change.step.request.written();
        let is_covered = !change.step.is_read() && self.covers(key);
        let is_owed = is_covered && change.is_change && self.owes(change);
        let Some(next) = self.get(cursor) else {
            let is_due = change.latest.zip(self.due).is_some_and(|(latest, due)| latest < due);
            return if !(is_owed && is_due) {
                reach(cursor)
            };
        };
        // It is too late for the change that the next notification shows.
        if next.at < change.now {
            return;
        }

        if !is_owed && !value.is_some_and(|value| self.writes.contains(&(key, value))) {
            reach(cursor);
        }
        if is_covered
            && (next.key.as_str(), next.value.as_ref()) == (key, value)
            && change.numbers.include(next.numbers)
        {
            reach(cursor + 1);
            (cursor + 1..).take_while(|cursor| self.may_be_repeated(*cursor)).for_each(|cursor| reach(cursor + 1));
        }
    }

    fn owes(&self, change: &Change<'_, '_>) -> bool {
        match self.subscription.from {
            // A change whose number nobody has seen has at least the next one.
            Some((scale, from)) => {
                let least = change.floors.on(scale).map(|floor| floor.saturating_add(1));
                change.numbers.on(scale).or(least) >= Some(from)
            }
            None => Some(change.now) > self.subscription.confirmed,
        }
    }

    /// Whether a notification may repeat an earlier deletion. Other duplicates can be recognized, and are not here.
    fn may_be_repeated(&self, cursor: usize) -> bool {
        self.get(cursor).filter(|next| self.subscription.allows_duplicates && next.value.is_none()).is_some_and(
            |next| {
                let is_same = |it: &&Notification| (&it.key, &it.value, it.numbers) == (&next.key, &None, next.numbers);
                self.notifications[..cursor].iter().any(is_same)
            },
        )
    }

    /// Says what the stream does after `cursor` notifications.
    pub(super) fn describe(&self, cursor: usize) -> String {
        match self.get(cursor) {
            Some(next) => format!("{} goes on with {next}", self.subscription),
            None => format!("{} delivers nothing more", self.subscription),
        }
    }
}
