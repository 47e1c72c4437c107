//! Matches the changes of a candidate order against the notifications of a subscription.
//!
//! A *stream* is a list of notifications that must have the same order as their changes. A *cursor* is the number of
//! notifications that the order has explained so far. When the search appends a change to the order, the stream either
//! delivers the change, which advances the cursor, or skips it. If neither is allowed, the order is wrong.
//!
//! Both may be allowed, because deletions without numbers look alike. The search then keeps several cursors.

use std::collections::BTreeSet;
use std::ops::Range;

use super::steps::Step;
use crate::jepsen::Value;
use crate::recording::{Moment, Notification, Numbers, Request, Subscription};

/// The notifications of one subscription for one key, or for all.
pub(in crate::recording) struct Stream<'r> {
    pub subscription: &'r Subscription,
    /// If set, the stream must have delivered the changes that took effect before this moment.
    pub due: Option<Moment>,
    /// The only key of the stream, or `None` for all keys of the subscription.
    key: Option<&'r str>,
    notifications: Vec<&'r Notification>,
    /// The key and the value of each notification that shows a write.
    writes: BTreeSet<(&'r str, &'r Value)>,
}

/// A step that the search is about to append to the order.
pub(super) struct Placement<'r, 's> {
    pub step: &'s Step<'r>,
    /// The numbers that the search assumes for the step.
    pub numbers: Numbers,
    /// The highest numbers in the order before the step.
    pub previous_numbers: Numbers,
    /// Whether the step is a deletion that has neither a value to delete nor a number.
    pub is_no_op: bool,
    /// When the search assumes that the step takes effect.
    pub at: Moment,
}

impl<'r> Stream<'r> {
    pub(in crate::recording) fn new(
        subscription: &'r Subscription,
        key: Option<&'r str>,
        notifications: Vec<&'r Notification>,
    ) -> Stream<'r> {
        let mut writes = BTreeSet::new();
        for &notification in &notifications {
            if let Some(value) = &notification.value {
                writes.insert((notification.key.as_str(), value));
            }
        }
        Stream { subscription, due: subscription.due, key, notifications, writes }
    }

    pub(super) fn covers(&self, key: &str) -> bool {
        self.key.is_none_or(|own| own == key) && self.subscription.covers(key)
    }

    /// Whether the stream relates the changes of different keys to each other.
    pub(super) fn has_revisions(&self) -> bool {
        self.key.is_none() || self.notifications.iter().any(|notification| notification.numbers.revision.is_some())
    }

    /// The notification that follows `cursor` others.
    pub(super) fn get(&self, cursor: usize) -> Option<&'r Notification> {
        self.notifications.get(cursor).copied()
    }

    /// The time from which a step need not be delivered, if the stream ends at `cursor` and watches the step.
    pub(super) fn due_after_end(&self, cursor: usize, step: &Step<'_>) -> Option<Moment> {
        self.due.filter(|_| self.get(cursor).is_none() && self.watches(step))
    }

    /// The cursors that the stream can have after a step, if it had `cursor` before. The range is empty if the stream
    /// contradicts the step.
    ///
    /// | the stream may | cursors |
    /// |---|---|
    /// | only skip the step | `cursor` |
    /// | only deliver it | `cursor + 1`, and one more for each duplicate that follows |
    /// | do either | all of the above |
    pub(super) fn cursors_after(&self, cursor: usize, placement: &Placement<'r, '_>) -> Range<usize> {
        let mut start = cursor;
        if !self.may_skip(cursor, placement) {
            start += 1;
        }

        let mut end = cursor + 1;
        if self.may_deliver(cursor, placement) {
            end += 1;
            // The duplicates that follow the notification need no step of their own.
            while self.may_be_duplicate(end - 1) {
                end += 1;
            }
        }
        start..end
    }

    /// Whether a step can take effect without a notification at `cursor`.
    fn may_skip(&self, cursor: usize, placement: &Placement<'r, '_>) -> bool {
        let Some(next) = self.get(cursor) else {
            // After the last notification, a change may still be on its way unless it is overdue.
            let is_overdue = self.due.is_some_and(|due| placement.at < due);
            return !(self.must_deliver(placement) && is_overdue);
        };

        // If this step is skipped, the next notification must show a later step. That is impossible if the notification
        // had arrived before even this step could take effect.
        if next.at < placement.at {
            return false;
        }
        // A write that appears anywhere in the stream cannot be skipped, since no other step has its value.
        !self.must_deliver(placement) && !self.contains_write(placement.step.request)
    }

    /// Whether the notification at `cursor` can be the notification of a step.
    fn may_deliver(&self, cursor: usize, placement: &Placement<'_, '_>) -> bool {
        let Some(next) = self.get(cursor) else { return false };
        let request = placement.step.request;
        self.watches(placement.step)
            && next.at >= placement.at
            && next.key == request.key
            && next.value.as_ref() == request.written()
            && placement.numbers.include(next.numbers)
    }

    /// Whether a step writes or deletes one of the stream's keys.
    fn watches(&self, step: &Step<'_>) -> bool {
        !step.is_read() && self.covers(&step.request.key)
    }

    fn contains_write(&self, request: &'r Request) -> bool {
        request.written().is_some_and(|value| self.writes.contains(&(request.key.as_str(), value)))
    }

    /// Whether a step changes one of the stream's keys after the start of the subscription.
    fn must_deliver(&self, placement: &Placement<'_, '_>) -> bool {
        if !self.watches(placement.step) || placement.is_no_op {
            return false;
        }
        let Some((scale, from)) = self.subscription.from else {
            return self.subscription.confirmed.is_none_or(|confirmed| placement.at > confirmed);
        };

        match placement.numbers.on(scale) {
            Some(number) => number >= from,
            // Nobody has seen the number of the change, but it must exceed the previous number.
            None => placement.previous_numbers.on(scale).is_some_and(|previous| previous.saturating_add(1) >= from),
        }
    }

    /// Whether the notification at `cursor` may be a permitted duplicate of an earlier deletion. Duplicates of writes
    /// are recognized by their values, and have been removed from the stream.
    fn may_be_duplicate(&self, cursor: usize) -> bool {
        let Some(next) = self.get(cursor) else { return false };
        if !self.subscription.allows_duplicates || next.value.is_some() {
            return false;
        }
        let earlier = &self.notifications[..cursor];
        earlier.iter().any(|other| other.key == next.key && other.value.is_none() && other.numbers == next.numbers)
    }

    /// Says what the stream does after `cursor` notifications.
    pub(super) fn describe(&self, cursor: usize) -> String {
        match self.get(cursor) {
            Some(next) => format!("{} goes on with {next}", self.subscription),
            None => format!("{} delivers nothing more", self.subscription),
        }
    }
}
