//! How much the unknown outcomes of a history that passes could hide.

use serde::Serialize;

use super::judge::counted;

/// Upper bounds on the violations that operations with an unknown outcome could hide.
///
/// Such an operation hides something if the history cannot tell its effect from that of another one. For example, a
/// dequeue does not name the element that it may have removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Hidden {
    /// The number of successful writes to a queue, a list or a counter that may be lost.
    pub losses: usize,
    /// The number of messages that may have been delivered out of order.
    pub reorderings: usize,
}

impl Hidden {
    /// Whether nothing could be hidden.
    pub fn is_empty(&self) -> bool {
        *self == Hidden::default()
    }

    /// A note for each bound that is not zero.
    pub(super) fn notes(self) -> impl Iterator<Item = String> {
        let bounds = [(self.losses, "lost write"), (self.reorderings, "reordered message")];
        let note = |(count, what)| format!("the unknown outcomes could hide up to {}", counted(count, what));
        bounds.into_iter().filter(|(count, _)| *count > 0).map(note)
    }
}
