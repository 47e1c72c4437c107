//! Events for the tests of the checks.

use seedbed::observe;
pub(super) use testkit::invariants::{EventSequence, at, violations_of};

use crate::events::{Appended, Committed};

/// The leader of `term` commits up to `index`, whose entry is of the same term.
pub(super) fn committed(index: u64, term: u64) -> impl Fn() + Send + 'static {
    move || observe!(Committed { index, term, leads: term, snapshot: 0, applied: index, last: index })
}

/// A server appends an entry with the content `hash`, after an entry of `prev_term`.
pub(super) fn appended(index: u64, (prev_term, term): (u64, u64), hash: u64, leads: u64) -> impl Fn() + Send + 'static {
    move || observe!(Appended { index, term, prev_term, hash, leads })
}
