//! The disks' side of a story: failed operations, damage, and the losses of crashes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use seedbed::trace::Payload;

use super::message::truncated;
use super::{Narrator, Sentence};
use crate::report::explain::losses::{self, Crash};

/// The most sentences about disks.
const MAX_FAULTS: usize = 8;
/// The most files and names that crashes have lost, unless more nodes than this have crashed.
const MAX_LOSSES: usize = 6;

impl Narrator<'_> {
    /// Describes the last fault of each kind on each disk, however long ago: damage stays until it is read. The disk of
    /// the failing node comes first, then the latest faults.
    pub(super) fn tell_disk_faults(&mut self, damaged_ns: u64) {
        let summaries = self.tell_losses_of_power(damaged_ns);
        let mut last = BTreeMap::new();
        for (event, record) in self.run.records[..self.at].iter().enumerate() {
            let Payload::DiskFault { kind, description: fault } = &record.payload else { continue };
            let known = last.entry((record.node.as_deref().unwrap_or_default(), kind)).or_insert((event, fault, 0));
            *known = (event, fault, known.2 + 1);
        }
        let mut faults: Vec<_> = last.into_iter().filter(|(_, (event, ..))| !summaries.contains(event)).collect();
        faults.sort_by_key(|((node, _), (event, ..))| Reverse((Some(*node) == self.node, *event)));
        for ((node, _), (event, fault, count)) in faults.into_iter().take(MAX_FAULTS) {
            let repeats = if count > 1 { format!(" (the last of {count})") } else { String::new() };
            self.add(event, 86, format!("{node}'s disk: {}{repeats}", truncated(fault)));
        }
    }

    /// Names the files that one crash of each node has damaged: the first since `damaged_ns`, or else the last. Returns
    /// the events that only sum up these crashes.
    fn tell_losses_of_power(&mut self, damaged_ns: u64) -> Vec<usize> {
        let mut crashes: BTreeMap<&str, Crash<'_>> = BTreeMap::new();
        for crash in losses::of(self.run).into_iter().filter(|crash| crash.summary < self.at) {
            if crashes.get(crash.node).is_none_or(|known| known.at_ns < damaged_ns) {
                crashes.insert(crash.node, crash);
            }
        }
        let each = (MAX_LOSSES / crashes.len().max(1)).clamp(1, 3);
        for Crash { node, losses, .. } in crashes.values() {
            let last = losses.iter().take(each).map(|(event, _)| *event).max();
            for ((event, lost), weight) in losses.iter().take(each).zip([87, 80, 70]) {
                let more = match losses.len().saturating_sub(each) {
                    more @ 1.. if Some(*event) == last => format!(" (and {more} more)"),
                    _ => String::new(),
                };
                self.put(
                    *event,
                    Sentence { text: format!("{node}'s disk: crash lost {lost}{more}"), lost: true, weight },
                );
            }
        }
        crashes.values().map(|crash| crash.summary).collect()
    }
}
