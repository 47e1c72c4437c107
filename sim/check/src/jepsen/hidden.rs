//! Bounds on the violations that may go unnoticed in a history that passes.

use serde::Serialize;

use crate::text::count;

/// Upper bounds on the violations that operations with an unknown outcome could hide.
///
/// Such an operation hides something if the history cannot tell its effect from that of another one. For example, a
/// dequeue does not name the element that it may have removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct HiddenViolations {
    /// The number of successful writes to a queue, a list or a counter that may be lost.
    pub losses: usize,
    /// The number of messages that may have been delivered out of order.
    pub reorderings: usize,
}

impl HiddenViolations {
    /// Whether nothing could be hidden.
    pub fn is_empty(&self) -> bool {
        *self == HiddenViolations::default()
    }

    /// A note for each bound that is not zero.
    pub(super) fn notes(self) -> Vec<String> {
        let mut notes = Vec::new();
        for (bound, noun) in [(self.losses, "lost write"), (self.reorderings, "reordered message")] {
            if bound > 0 {
                notes.push(format!("the unknown outcomes could hide up to {}", count(bound as u64, noun)));
            }
        }
        notes
    }
}
