//! Checks of services without a state that clients can read, as in Maelstrom's `echo` and `unique-ids`.
//!
//! ```
//! use seedbed_check::{Operation, replies};
//!
//! let history = [Operation::ok(0, 0..1, 7, 7), Operation::ok(0, 2..3, 8, 7)];
//! assert_eq!(replies::echoed(&history, |sent| *sent)[0].at_ns, Some(3));
//! assert_eq!(replies::unique(&history)[0].at_ns, Some(3));
//! assert!(replies::echoed(&history[..1], |sent| *sent).is_empty() && replies::unique(&history[..1]).is_empty());
//! ```

use std::collections::BTreeMap;
use std::fmt::Debug;

use crate::history::completed;
use crate::violation::seconds;
use crate::{Operation, Violation, Violations};

/// Checks that each operation returns its `echo`.
pub fn echoed<O, R: Debug + PartialEq>(history: &[Operation<O, R>], echo: impl Fn(&O) -> R) -> Violations {
    let wrong = completed(history).filter(|(one, _, found)| echo(&one.op) != **found);
    let text = |op, found| format!("expected the echo {:?}, found {:.400}", echo(op), format!("{found:?}"));
    wrong.map(|(one, at, found)| Violation::new(text(&one.op, found)).at(at)).collect()
}

/// Checks that no two operations return the same id.
pub fn unique<O, R: Debug + Ord>(history: &[Operation<O, R>]) -> Violations {
    let mut returned = BTreeMap::new();
    let repeated = completed(history).filter_map(|(_, at, id)| {
        let other = returned.insert(id, at)?;
        let id = format!("{id:?}");
        let first = seconds(at.min(other));
        let second = seconds(at.max(other));
        Some(
            Violation::new(format!("the id {id:.400} was returned at {first}, and again at {second}"))
                .at(at.max(other))
                .citing(at.min(other)),
        )
    });
    repeated.collect()
}
