//! The disks' side of a story: failed operations, damage, and the losses of crashes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use seedbed::trace::{Payload, Unsynced};

use super::message::truncated;
use super::{Narrator, Sentence};
use crate::report::explain::losses::{self, Crash};

/// The most sentences about disks.
const MAX_FAULTS: usize = 8;
/// The most files and names that crashes have lost, unless more nodes than this have crashed.
const MAX_LOSSES: usize = 6;
/// The most further files that are listed after the sentences.
const MAX_OTHERS: usize = 6;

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
        let mut others = Vec::new();
        for Crash { node, losses, .. } in crashes.values() {
            for ((event, lost), weight) in losses.iter().take(each).zip([87, 80, 70]) {
                self.put(*event, Sentence { text: format!("{node}'s disk: crash lost {lost}"), lost: true, weight });
            }
            others.extend(losses.iter().enumerate().skip(each).map(|(rank, (_, lost))| (rank, *node, *lost)));
        }
        others.sort_by_key(|(rank, ..)| *rank);
        self.other_losses = other_losses(others.into_iter().map(|(_, node, lost)| (node, lost)));
        crashes.values().map(|crash| crash.summary).collect()
    }
}

/// A title, and one line for each of the first files among `losses`, with all nodes on which it was damaged. The nodes
/// of a cluster mostly lose the same files.
fn other_losses<'a>(losses: impl Iterator<Item = (&'a str, &'a Unsynced)>) -> Vec<String> {
    let mut files: Vec<(String, BTreeSet<&str>)> = Vec::new();
    for (node, lost) in losses {
        let what = match lost {
            Unsynced::Data { path, .. } => format!("data of {path}"),
            Unsynced::Name { operation, paths, .. } => format!("the {operation} of {}", paths.join(" to ")),
        };
        match files.iter_mut().find(|(known, _)| *known == what) {
            Some((_, nodes)) => _ = nodes.insert(node),
            None => files.push((what, BTreeSet::from([node]))),
        }
    }
    let more = files.len().saturating_sub(MAX_OTHERS);
    let more = (more > 0).then(|| format!("  ... and {more} more: see `dst replay --kind disk`"));
    let title = (!files.is_empty()).then(|| "also lost in these crashes".to_owned());
    let line = |(what, nodes): (String, BTreeSet<&str>)| format!("  {what} on {}", Vec::from_iter(nodes).join(", "));
    title.into_iter().chain(files.into_iter().take(MAX_OTHERS).map(line)).chain(more).collect()
}
