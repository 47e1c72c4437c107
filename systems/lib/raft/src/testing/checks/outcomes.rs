//! The replies to proposals.

use seedbed::check::Invariant;
use seedbed::ensure;
use seedbed::event::On;

use crate::Term;
use crate::events::Applied;
use crate::notes::Settled;

/// A request that a server reports as executed is in the log. A request that a server reports as overwritten can never
/// be committed.
#[derive(Default)]
pub struct CertainOutcomes {
    /// The terms of the committed entries, from index 1.
    terms: Vec<Term>,
}

impl Invariant for CertainOutcomes {
    const NAME: &'static str = "certain-outcomes";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Applied>(|this, _, event| {
            if event.index as usize > this.terms.len() {
                this.terms.resize(event.index as usize, event.term);
            }
        });
        on.note::<Settled>(|this, _, &Settled { index, term, is_applied }| {
            let is_certain = match this.terms.get(index as usize - 1) {
                Some(&committed) => (committed == term) == is_applied,
                // Terms never decrease along a log.
                None => !is_applied && this.terms.last().is_some_and(|&last| last > term),
            };
            let said = if is_applied { "applied" } else { "overwritten" };
            ensure!(
                is_certain,
                index,
                "reports entry {index} of term {term} as {said}, which the committed log does not show"
            );
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::event::note;
    use seedbed::observe;

    use super::*;
    use crate::testing::checks::histories::{at, violations_of};

    #[test]
    fn an_entry_that_may_be_committed_is_not_called_overwritten() {
        for (index, term, violations) in [(1, 1, 0), (1, 2, 1), (2, 1, 0), (2, 2, 1)] {
            let applied = at(0, || observe!(Applied { index: 1, term: 2, hash: 0 }));
            let history = vec![applied, at(0, move || note(Settled { index, term, is_applied: false }))];
            assert_eq!(violations_of::<CertainOutcomes>(history).len(), violations);
        }
    }
}
