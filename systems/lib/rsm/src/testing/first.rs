//! Deduplication for checks. Each entry is applied by every replica of a group, and again after a restart.

use seedbed::collections::Map;
use seedbed::event::Moment;
use seedbed::{GroupId, NodeId};

/// Distinguishes the first application of an entry in a group from later ones.
#[derive(Default)]
pub struct FirstApply(Map<GroupId, (u64, NodeId, u64)>);

impl FirstApply {
    /// Whether the entry at `index` is now applied for the first time in the group. All events of an entry have one
    /// moment.
    pub fn is_first(&mut self, moment: &Moment, index: u64) -> bool {
        let this = (index, moment.node, moment.at_ns);
        let last = self.0.entry(moment.group).or_insert(this);
        if index > last.0 {
            *last = this;
        }
        *last == this
    }
}
