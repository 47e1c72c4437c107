//! The database: a replicated state machine, which can say what has changed since a moment.

use raft::Index;
use rsm::{At, StateMachine};
use seedbed::collections::Map;
use seedbed::observe;
use serde::{Deserialize, Serialize};

use super::events::RowChanged;
use crate::LineId;

/// The rows: the value of each line, and the entry that has changed it last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Database(Map<LineId, (u64, Index)>);

impl Database {
    /// The lines that have changed after an entry, each with its last change.
    pub fn changed_since(&self, index: Index) -> Vec<(LineId, Index)> {
        let rows = self.0.iter().filter(|(_, (_, changed))| *changed > index);
        rows.map(|(line, (_, changed))| (*line, *changed)).collect()
    }
}

impl StateMachine for Database {
    /// Writes a value.
    type Command = (LineId, u64);
    /// The entry.
    type Reply = Index;
    /// Reads a line.
    type Query = LineId;
    type Answer = u64;

    fn apply(&mut self, at: &At, (line, value): (LineId, u64)) -> Index {
        self.0.insert(line, (value, at.index));
        observe!(RowChanged { line, value, index: at.index });
        at.index
    }

    fn query(&self, line: &LineId) -> u64 {
        self.0.get(line).map_or(0, |(value, _)| *value)
    }

    fn digest(&self) -> u64 {
        rsm::digest_of(self)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_line_that_has_changed_is_named_once() {
        let mut rows = Database::default();
        for (index, line) in [(1, 7), (2, 8), (3, 7), (4, 9)] {
            rows.apply(&At { index, now: Duration::ZERO }, (line, index * 10));
        }
        assert_eq!(rows.changed_since(0), [(7, 3), (8, 2), (9, 4)]);
        assert_eq!(rows.changed_since(2), [(7, 3), (9, 4)]);
        assert_eq!(rows.changed_since(4), []);
    }
}
