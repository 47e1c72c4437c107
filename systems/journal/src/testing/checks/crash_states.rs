//! Checks the journal's recovery on crash states, which are the disks that a power loss could leave.
//!
//! The harness can take such a state after every disk operation, which random crashes would never cover.

use std::rc::Rc;

use seedbed::check::{CrashStateCheck, Violation};
use seedbed::collections::Map;
use seedbed::ensure;
use seedbed::event::On;
use storage::StorageError;
use storage::checkpointed::Checkpointed;
use storage::wal::{Finding, Marking, Options};

use crate::events::{Acked, Contents, Recovered};
use crate::{Params, recovery};

/// Checks that the journal opens with all records that it has promised, and finds nothing corrupt. It suits only
/// scenarios that do not damage the disk.
#[derive(Clone, Default)]
pub struct Reopens {
    /// The records that the journal has acknowledged or recovered, by their indexes. The map is shared, because the
    /// harness clones the check for each crash state.
    promised: Rc<Map<u64, u64>>,
}

impl CrashStateCheck<Params> for Reopens {
    const NAME: &'static str = "reopens";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Acked>(|this, _, event| Rc::make_mut(&mut this.promised).extend([(event.index, event.record)]));
        on.fold::<Recovered>(|this, _, event| {
            Rc::make_mut(&mut this.promised).extend(event.contents.records.iter().copied())
        });
    }

    async fn open(self, params: Rc<Params>) -> Result<(), Violation> {
        let to_violation = |error: StorageError| Violation::about("error", error.to_string());

        // First open the storage layer alone, which reports the snapshots and the records that it cannot read.
        let Params { segment, max_record, marking, .. } = *params;
        let options = Options { dir: recovery::LOG.to_owned(), segment, max_record, marking };
        let store = Checkpointed::open(recovery::SNAPSHOTS, options).await.map_err(to_violation)?;
        ensure!(
            store.skipped.is_empty(),
            about = "snapshot",
            path = store.skipped[0].path,
            "a crash alone leaves {:?}",
            store.skipped
        );
        for finding in &store.recovery.findings {
            let (index, is_explained_by_crash) = match finding {
                Finding::Torn { .. } => continue,
                // With this marking, recovery cannot tell a torn last batch from one that was damaged later.
                Finding::Ambiguous { first, .. } => (first, marking == Marking::WithBatch),
                Finding::Corrupt { first, .. } => (first, false),
            };
            ensure!(is_explained_by_crash, about = "finding", index, "a crash alone leaves {finding:?}");
        }
        drop(store);

        // Then recover as the server does, and look for each promised record.
        let journal = recovery::open(&params).await.map_err(to_violation)?;
        let contents = Contents::from(&*journal.state.borrow());
        for (index, record) in self.promised.iter() {
            ensure!(
                contents.get(*index) == Some(*record),
                about = "lost",
                index,
                "record {index} is not among {contents:?}"
            );
        }
        Ok(())
    }
}
