//! The search for one order of the operations that explains their results, their numbers and the notifications.
//!
//! This is the depth-first search of Wing & Gong (1993) with the memoization of Lowe (2017), as in
//! [`linearizable`](crate::linearizable). It is a search of its own because numbers and notifications leave very few
//! choices, which a general model cannot exploit.
//!
//! Each operation normally takes effect as early as it can: when it and all its predecessors have been invoked. A later
//! time leaves less room for its successors, so it helps in only one case. If a subscription has not delivered a
//! change, the change may have taken effect after that subscription was due. The search then tries that time too.

mod search;
mod steps;
mod stream;

use std::collections::BTreeMap;

use self::search::Search;
use self::steps::Step;
pub(super) use self::stream::Stream;
use super::Moment;
use super::changes::Changes;
use crate::Violation;

/// Whether an order exists.
pub(super) enum Outcome {
    Found,
    Impossible(DeadEnd),
    /// The budget is exhausted. The text says so.
    Exhausted(String),
}

impl Outcome {
    /// Combines the outcomes for two independent sets of keys. The earliest dead end takes precedence over all else.
    fn combine(self, next: Outcome) -> Outcome {
        match (&self, &next) {
            (Outcome::Impossible(known), Outcome::Impossible(new)) if new.at < known.at => next,
            (Outcome::Impossible(_), _) | (_, Outcome::Found) => self,
            (_, Outcome::Impossible(_) | Outcome::Exhausted(_)) => next,
        }
    }
}

/// The end of the longest order that the search has found.
pub(super) struct DeadEnd {
    at: Moment,
    /// Why nothing can follow, in indented lines.
    obstacles: String,
}

impl DeadEnd {
    /// Reports that no order meets a `requirement`, such as "explains the notifications".
    #[track_caller]
    pub(super) fn violation(self, about: &str, requirement: &str) -> Violation {
        let DeadEnd { at, obstacles } = self;
        Violation::about(about, format!("no order of the operations up to {at} {requirement}{obstacles}")).at(at.ns)
    }
}

/// Searches for an order of the accesses.
pub(super) fn search<'r>(changes: &Changes<'r>, streams: &[Stream<'r>]) -> Outcome {
    // Only revisions relate the keys to each other. Without them, each key gets a smaller search of its own.
    let is_one_part = changes.accesses.iter().any(|access| access.numbers.revision.is_some())
        || streams.iter().any(Stream::has_revisions);
    // The steps of each search, by their key. `None` stands for all keys.
    let mut parts: BTreeMap<Option<&str>, Vec<Step<'_>>> = BTreeMap::new();
    for step in steps::build(changes) {
        let key = if is_one_part { None } else { Some(step.request.key.as_str()) };
        parts.entry(key).or_default().push(step);
    }

    let mut budget = changes.recording.options.budget;
    let mut outcome = Outcome::Found;
    for (key, steps) in parts {
        let streams = streams.iter().filter(|stream| key.is_none_or(|key| stream.covers(key))).collect();
        let search = Search::new(steps, streams);
        outcome = outcome.combine(search.run(&mut budget));
    }
    outcome
}
