//! Checks subscriptions (watches), which deliver the changes of a store to a client.
//!
//! The operations take effect in one order, which all reads and all subscriptions see. A subscription delivers changes
//! in that order, each once, and only after it has taken effect. It starts at the number
//! [`from`](Subscription::from), or else at its confirmation. From there on it may lag, but it must not skip a change.
//!
//! If the notifications have no revisions, all this holds for each key separately. A subscription may either deliver or
//! skip the deletion of a key that has no value, unless the server has given that deletion a number.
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

mod audit;

use self::audit::Audit;
use super::changes::Changes;
use super::order::{self, Outcome, Stream};
use super::{Recording, Subscription, versions};
use crate::{Conclusion, Violations};

/// Checks the subscriptions. A recording without any passes.
///
/// The result is undecided if the search has exhausted its budget, or if a subscription has
/// withheld a change for five seconds without a fault, and was then closed.
pub fn check(recording: &Recording) -> Conclusion {
    let confirmed: Vec<&Subscription> =
        recording.subscriptions.iter().filter(|subscription| subscription.confirmed.is_some()).collect();
    if confirmed.is_empty() {
        return Conclusion::default();
    }

    // First apply the rules to each subscription on its own.
    let changes = Changes::new(recording, confirmed.iter().copied());
    let mut violations = Violations::default();
    let mut undecided = None;
    let mut streams = Vec::new();
    for subscription in confirmed {
        let audit = Audit::run(subscription, &changes);
        undecided = undecided.or_else(|| audit.describe_long_silence());
        // If a subscription has broken a rule, the search would only find that violation again. Duplicates are the
        // exception, because the streams omit them.
        if audit.violations.iter().all(|violation| violation.about == "duplicate") {
            streams.extend(audit.streams());
        }
        violations.extend(audit.violations);
    }

    // Then search for a common order, unless the check of versions already reports that there can be none.
    if recording.is_linearizable() && versions::broken_rules(&changes).is_empty() {
        let result = search(recording, streams);
        violations.extend(result.violations);
        undecided = result.undecided.or(undecided);
    }
    Conclusion { violations, undecided }
}

/// Searches for an order of the operations that explains the streams.
fn search<'r>(recording: &'r Recording, mut streams: Vec<Stream<'r>>) -> Conclusion {
    // A subscription without a stream may have broken a rule, so its notifications are no evidence.
    let has_stream = |watch: &&Subscription| streams.iter().any(|stream| std::ptr::eq(stream.subscription, *watch));
    let changes = Changes::new(recording, recording.subscriptions.iter().filter(has_stream));
    let dead_end = match order::search(&changes, &streams) {
        Outcome::Found => return Conclusion::default(),
        Outcome::Exhausted(why) => return Conclusion { undecided: Some(why), ..Conclusion::default() },
        Outcome::Impossible(dead_end) => dead_end,
    };

    // If no order exists even without the subscriptions, another checker reports that.
    if let Outcome::Impossible(_) = order::search(&Changes::new(recording, []), &[]) {
        return Conclusion::default();
    }

    // If an order exists once the subscriptions are allowed to lag, they have merely stalled.
    for stream in &mut streams {
        stream.due = None;
    }
    let violation = match order::search(&changes, &streams) {
        Outcome::Impossible(dead_end) => dead_end.violation("inconsistent", "explains the notifications"),
        Outcome::Found | Outcome::Exhausted(_) => {
            dead_end.violation("stalled", "lets the open subscriptions be up to date")
        }
    };
    Conclusion { violations: violation.into(), undecided: None }
}
