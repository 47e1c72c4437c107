//! The versions and revisions that servers give to changes, on which their clients depend for conditional writes,
//! watches and fencing.
//!
//! Each change has at most one number on each [`Scale`]. In the order in which the operations take effect, the numbers
//! never decrease, and each change has a higher one than all operations before it.
//!
//! | violation | cause |
//! |---|---|
//! | `disagreement` | One change has two numbers, or two changes have the same. |
//! | `order` | An operation has a lower number than one that had completed before it began, or a change has the same. |
//! | `inconsistent` | The operations are linearizable, but in no order that agrees with their numbers. |
//!
//! The last two apply only if the operations must be linearizable.

use std::collections::BTreeMap;

use super::changes::{Changes, Sighting, describe};
use super::order::{self, Outcome};
use super::{Function, Moment, Numbers, Recording, Request, Scale};
use crate::sort;
use crate::{Conclusion, Violation, Violations};

/// Checks the numbers in the replies and the notifications. A recording without numbers passes. The result is
/// undecided if the search has exhausted its budget, or if only some writes of one kind have a number.
pub fn check(recording: &Recording) -> Conclusion {
    let mut conclusion = check_numbers(recording);
    if conclusion.undecided.is_none() {
        conclusion.undecided = first_omission(recording);
    }
    conclusion
}

/// Describes a write whose reply lacks a number that an earlier write of its kind had.
fn first_omission(recording: &Recording) -> Option<String> {
    let mut numbered = BTreeMap::new();
    for request in recording.requests.iter().filter(|request| request.written().is_some()) {
        let Some((_, reply)) = request.success() else { continue };
        for scale in Scale::ALL {
            if reply.numbers.on(scale).is_some() {
                numbered.insert((request.function, scale), request);
            } else if let Some(earlier) = numbered.get(&(request.function, scale)) {
                return Some(format!("{request} has no {scale}, unlike {earlier}"));
            }
        }
    }
    None
}

/// Applies the rules. If they find nothing, searches for an order of the operations that agrees with their numbers.
fn check_numbers(recording: &Recording) -> Conclusion {
    let violations = broken_rules(&Changes::new(recording, &recording.subscriptions));

    // This search uses only the replies. The check of watches repeats it with the notifications.
    let mut changes = Changes::new(recording, []);
    let has_numbers = changes.accesses.iter().any(|access| !access.numbers.is_empty());
    if !violations.is_empty() || !has_numbers || !recording.is_linearizable() {
        return Conclusion { violations, undecided: None };
    }

    let dead_end = match order::search(&changes, &[]) {
        Outcome::Found => return Conclusion::default(),
        Outcome::Exhausted(why) => return Conclusion { violations, undecided: Some(why) },
        Outcome::Impossible(dead_end) => dead_end,
    };

    // If no order exists even without the numbers, the checker of the model reports that.
    for access in &mut changes.accesses {
        access.numbers = Numbers::default();
    }
    if let Outcome::Impossible(_) = order::search(&changes, &[]) {
        return Conclusion::default();
    }

    let violation = dead_end.violation("inconsistent", "agrees with their numbers");
    Conclusion { violations: violation.into(), undecided: None }
}

/// The violations that can be found without a search.
pub(super) fn broken_rules(changes: &Changes<'_>) -> Violations {
    let mut violations = Violations::default();
    violations.extend(first_disagreement(&changes.numbered));
    if changes.recording.is_linearizable() {
        violations.extend(check_order(changes.recording));
    }
    violations
}

/// Finds the first sighting that gives a change a second number, or that reuses the number of another change.
/// A sighting is a reply or a notification that shows a change.
fn first_disagreement(sightings: &[Sighting<'_>]) -> Option<Violation> {
    // The first sighting of each value and of each number, on each scale.
    let mut by_value = BTreeMap::new();
    let mut by_number = BTreeMap::new();
    for sighting in sightings {
        let Sighting { key, value, witness, at, .. } = *sighting;
        for (scale, number) in sighting.numbers.iter() {
            // If this sighting is the first, it is compared with itself, and agrees.
            let (first_number, same_value) = *by_value.entry((scale, key, value)).or_insert((number, sighting));
            let same_number = *by_number.entry((Sequence::new(scale, key), number)).or_insert(sighting);

            // A key may be deleted many times, so only a value is limited to one number.
            let has_two_numbers = value.is_some() && first_number != number;
            let shares_number = same_number.key != key || same_number.value != value;
            if !has_two_numbers && !shares_number {
                continue;
            }

            let change = describe(key, value, Numbers::default());
            let text = if has_two_numbers {
                let earlier = same_value.witness;
                format!("{change} has two {scale}s\n  {first_number} in {earlier}\n  {number} in {witness}")
            } else {
                let other = describe(same_number.key, same_number.value, Numbers::default());
                let earlier = same_number.witness;
                format!("two changes have the {scale} {number}\n  {other} in {earlier}\n  {change} in {witness}")
            };
            let violation = Violation::about("disagreement", text).at(at.ns).with("key", key);
            return Some(violation.citing(same_value.at.ns).citing(same_number.at.ns));
        }
    }
    None
}

/// Numbers that can be compared with each other: the versions of one key, or the revisions of all keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Sequence<'r> {
    scale: Scale,
    key: Option<&'r str>,
}

impl<'r> Sequence<'r> {
    fn new(scale: Scale, key: &'r str) -> Sequence<'r> {
        Sequence { scale, key: scale.scope(key) }
    }
}

/// One number in the reply to a request.
#[derive(Clone, Copy)]
struct NumberedReply<'r> {
    request: &'r Request,
    completed: Moment,
    sequence: Sequence<'r>,
    number: u64,
}

/// All numbers in replies, in the order in which their requests began.
fn numbered_replies(recording: &Recording) -> Vec<NumberedReply<'_>> {
    let mut replies = Vec::new();
    for request in &recording.requests {
        let Some((completed, reply)) = request.success() else { continue };
        for (scale, number) in reply.numbers.iter() {
            replies.push(NumberedReply { request, completed, sequence: Sequence::new(scale, &request.key), number });
        }
    }
    replies
}

/// Compares the number of each request with the highest number that had been returned before the request began.
fn check_order(recording: &Recording) -> Violations {
    let by_invocation = numbered_replies(recording);
    let mut by_completion = by_invocation.clone();
    sort::by_key(&mut by_completion, |reply| reply.completed);
    let mut by_completion = by_completion.into_iter().peekable();

    let mut highest_replies: BTreeMap<Sequence<'_>, NumberedReply<'_>> = BTreeMap::new();
    let mut violations = Violations::default();
    for reply in by_invocation {
        // Take in the replies that had arrived when this request began.
        while let Some(earlier) = by_completion.next_if(|earlier| earlier.completed < reply.request.invoked) {
            let highest = highest_replies.entry(earlier.sequence).or_insert(earlier);
            if earlier.number > highest.number {
                *highest = earlier;
            }
        }
        if let Some(highest) = highest_replies.get(&reply.sequence) {
            violations.extend(check_increase(highest, &reply));
        }
    }
    violations
}

/// Returns a violation unless `later` has a higher number than `earlier`, or is a read with the same number.
fn check_increase(earlier: &NumberedReply<'_>, later: &NumberedReply<'_>) -> Option<Violation> {
    let is_read = later.request.function == Function::Read;
    if later.number > earlier.number || (later.number == earlier.number && is_read) {
        return None;
    }

    let problem = if later.number < earlier.number { "has decreased" } else { "has not increased with a write" };
    let text = format!(
        "the {} {problem}\n  {} in {}\n  {} in {}, begun later",
        later.sequence.scale, earlier.number, earlier.request, later.number, later.request
    );
    Some(
        Violation::about("order", text)
            .at(later.completed.ns)
            .citing(earlier.completed.ns)
            .with("key", &later.request.key),
    )
}
