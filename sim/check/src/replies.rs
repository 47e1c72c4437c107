//! Checks of services without a state that clients can read, as in Maelstrom's `echo` and `unique-ids`.
//!
//! ```
//! use seedbed_check::{Operation, replies};
//!
//! let history = [Operation::ok(0, 0..1, 7, 7), Operation::ok(0, 2..3, 8, 7)];
//! assert_eq!(replies::check_echoes(&history, |sent| *sent)[0].at_ns, Some(3));
//! assert_eq!(replies::check_unique_ids(&history)[0].at_ns, Some(3));
//! assert!(replies::check_echoes(&history[..1], |sent| *sent).is_empty());
//! assert!(replies::check_unique_ids(&history[..1]).is_empty());
//! ```

use std::collections::BTreeMap;
use std::fmt::Debug;

use crate::history::completed;
use crate::violation::seconds;
use crate::{Operation, Violation, Violations};

/// The number of characters of a reply that an explanation shows.
const CHARS_SHOWN: usize = 400;

/// Checks that each operation returns the result that `echo` computes from it.
pub fn check_echoes<O, R: Debug + PartialEq>(history: &[Operation<O, R>], echo: impl Fn(&O) -> R) -> Violations {
    let mut violations = Violations::default();
    for (operation, at, found) in completed(history) {
        let expected = echo(&operation.op);
        if expected != *found {
            let text = format!("expected the echo {expected:?}, found {}", abbreviate(found));
            violations.add(Violation::new(text).at(at));
        }
    }
    violations
}

/// Checks that no two operations return the same id.
pub fn check_unique_ids<O, R: Debug + Ord>(history: &[Operation<O, R>]) -> Violations {
    check_unique_ids_with(history, &seconds)
}

/// As [`check_unique_ids`], with a function that shows times.
pub(crate) fn check_unique_ids_with<O, R: Debug + Ord>(
    history: &[Operation<O, R>],
    time: &dyn Fn(u64) -> String,
) -> Violations {
    let mut returned_at = BTreeMap::new();
    let mut violations = Violations::default();
    for (_, at, id) in completed(history) {
        let Some(other) = returned_at.insert(id, at) else { continue };

        // A history need not be in order of time.
        let first = at.min(other);
        let second = at.max(other);
        let id = abbreviate(id);
        let text = format!("the id {id} was returned at {}, and again at {}", time(first), time(second));
        violations.add(Violation::new(text).at(second).citing(first));
    }
    violations
}

fn abbreviate(reply: &dyn Debug) -> String {
    format!("{reply:?}").chars().take(CHARS_SHOWN).collect()
}
