//! The losses of a crash by file and by name, for the trace.

use std::collections::BTreeMap;

use super::{ChosenState, Disk};
use crate::trace::Unsynced;

impl Disk {
    /// What the next [`Disk::crash`] with this `state` will lose. Files that had no name any more are left out.
    pub(crate) fn losses(&self, state: Option<&ChosenState>) -> Vec<Unsynced> {
        let outcome = self.outcome(&self.draws(self.key, self.crashes + 1, state));
        let paths: BTreeMap<u64, String> =
            self.namespace.cached().into_iter().map(|(path, inode)| (inode.number, path)).collect();
        let damaged = outcome.files.values().filter(|(_, survival)| survival.counts.bytes > 0);
        let data = damaged.filter_map(|(inode, survival)| {
            Some(Unsynced::Data {
                path: format!("/{}", paths.get(&inode.number)?),
                bytes: survival.counts.bytes,
                written_ns: inode.written_ns.get(),
                synced_ns: inode.synced_ns.get(),
                failed_sync_ns: inode.failed_sync_ns.get(),
                is_syncing: inode.content.borrow().syncing.is_some(),
            })
        });
        data.chain(self.namespace.losses(&outcome.changes)).collect()
    }
}
