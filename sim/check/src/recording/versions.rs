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
use super::{Function, Numbers, Recording, Request, Scale};
use crate::sort;
use crate::{Findings, Violation, Violations};

/// Checks the numbers in the replies and the notifications. A recording without numbers passes. The result is
/// undecided if the search has exhausted its budget, or if only some writes of one kind have a number.
pub fn check(recording: &Recording) -> Findings {
    let findings = check_given(recording);
    Findings { undecided: findings.undecided.or_else(|| first_omission(recording)), ..findings }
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

fn check_given(recording: &Recording) -> Findings {
    let violations = broken_rules(&Changes::of(recording, &recording.subscriptions));
    let mut changes = Changes::of(recording, []);
    let has_numbers = changes.accesses.iter().any(|access| !access.numbers.is_empty());
    if !violations.is_empty() || !has_numbers || !recording.is_linearizable() {
        return Findings { violations, undecided: None };
    }

    let dead_end = match order::search(&changes, &[]) {
        Outcome::Found => return Findings::default(),
        Outcome::Exhausted(why) => return Findings { violations, undecided: Some(why) },
        Outcome::Impossible(dead_end) => dead_end,
    };
    // If no order exists even without the numbers, the checker of the model reports that.
    changes.accesses.iter_mut().for_each(|access| access.numbers = Numbers::default());
    match order::search(&changes, &[]) {
        Outcome::Impossible(_) => Findings::default(),
        _ => Findings {
            violations: dead_end.violation("inconsistent", "agrees with their numbers").into(),
            undecided: None,
        },
    }
}

/// The violations that can be found without a search.
pub(super) fn broken_rules(changes: &Changes<'_>) -> Violations {
    let disorder = if changes.recording.is_linearizable() { first_disorder(changes.recording) } else { None };
    first_disagreement(&changes.numbered).into_iter().chain(disorder).collect()
}

fn first_disagreement(numbered: &[Sighting<'_>]) -> Option<Violation> {
    let mut by_value = BTreeMap::new();
    let mut by_number = BTreeMap::new();
    let change = |sighting: &Sighting<'_>| describe(sighting.key, sighting.value, Numbers::default());
    for sighting in numbered {
        let Sighting { key, value, witness, .. } = sighting;
        for (scale, number) in sighting.numbers.iter() {
            let (known, same_value) = *by_value.entry((scale, key, value)).or_insert((number, sighting));
            let same_number = *by_number.entry((scale, scale.scope(key), number)).or_insert(sighting);
            // A key may be deleted many times.
            let text = if value.is_some() && known != number {
                let change = change(sighting);
                let earlier = same_value.witness;
                format!("{change} has two {scale}s\n  {known} in {earlier}\n  {number} in {witness}")
            } else if (same_number.key, same_number.value) != (*key, *value) {
                let first = change(same_number);
                let second = change(sighting);
                let earlier = same_number.witness;
                format!("two changes have the {scale} {number}\n  {first} in {earlier}\n  {second} in {witness}")
            } else {
                continue;
            };
            return Some(
                Violation::about("disagreement", text)
                    .at(sighting.at.ns)
                    .citing(same_value.at.ns)
                    .citing(same_number.at.ns)
                    .on_key(key),
            );
        }
    }
    None
}

fn first_disorder(recording: &Recording) -> Option<Violation> {
    let successes = || recording.requests.iter().filter_map(|request| Some((request.success()?, request)));
    let mut completed: Vec<_> = successes().collect();
    sort::by_key(&mut completed, |((at, _), _)| *at);
    let mut completed = completed.into_iter().peekable();

    // The highest number in each scope, among the operations that have completed so far.
    let mut highest: BTreeMap<(Scale, Option<&str>), (u64, &Request)> = BTreeMap::new();
    let mut found = Violations::default();
    for ((at, reply), request) in successes() {
        while let Some(((_, reply), earlier)) = completed.next_if(|((at, _), _)| *at < request.invoked) {
            for (scale, number) in reply.numbers.iter() {
                let known = highest.entry((scale, scale.scope(&earlier.key))).or_insert((number, earlier));
                if number > known.0 {
                    *known = (number, earlier);
                }
            }
        }
        for (scale, number) in reply.numbers.iter() {
            let Some(&(floor, earlier)) = highest.get(&(scale, scale.scope(&request.key))) else { continue };
            if number < floor || (number == floor && request.function != Function::Read) {
                let how = if number < floor { "has decreased" } else { "has not increased with a write" };
                let text = format!("the {scale} {how}\n  {floor} in {earlier}\n  {number} in {request}, begun later");
                let (before, _) = earlier.success().expect("it has a number");
                found.add(Violation::about("order", text).at(at.ns).citing(before.ns).on_key(&request.key));
            }
        }
    }
    found.into_iter().next()
}
