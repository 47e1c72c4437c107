//! The disks' side of a story: failed operations, damage, and the losses of crashes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use seedbed::trace::Payload;

use super::Narrator;
use super::message::truncated;

/// The most sentences about disks.
const MAX_FAULTS: usize = 8;

impl Narrator<'_> {
    /// Describes the last fault of each kind on each disk, however long ago: damage stays until it is read. The disk of
    /// the failing node comes first, then the latest faults.
    pub(super) fn tell_disk_faults(&mut self) {
        let mut last = BTreeMap::new();
        for (event, record) in self.run.records[..self.at].iter().enumerate() {
            let Payload::DiskFault { kind, description: fault } = &record.payload else { continue };
            let known = last.entry((record.node.as_deref().unwrap_or_default(), kind)).or_insert((event, fault, 0));
            *known = (event, fault, known.2 + 1);
        }
        let mut faults: Vec<_> = last.into_iter().collect();
        faults.sort_by_key(|((node, _), (event, ..))| Reverse((Some(*node) == self.node, *event)));
        for ((node, _), (event, fault, count)) in faults.into_iter().take(MAX_FAULTS) {
            let repeats = if count > 1 { format!(" (the last of {count})") } else { String::new() };
            self.add(event, 86, format!("{node}'s disk: {}{repeats}", truncated(fault)));
        }
    }
}
