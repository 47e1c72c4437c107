//! The check of crash states: a power loss after each operation of the disk, which random crashes would never cover.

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

/// The journal opens with all records that it has promised, and finds nothing corrupt. For scenarios without damage to
/// the disk.
#[derive(Clone, Default)]
pub struct Reopens(Rc<Map<u64, u64>>);

impl CrashStateCheck<Params> for Reopens {
    const NAME: &'static str = "reopens";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Acked>(|this, _, event| Rc::make_mut(&mut this.0).extend([(event.index, event.record)]));
        on.fold::<Recovered>(|this, _, event| Rc::make_mut(&mut this.0).extend(event.contents.records.iter().copied()));
    }

    async fn open(self, params: Rc<Params>) -> Result<(), Violation> {
        let failed = |error: StorageError| Violation::about("error", error.to_string());
        let Params { segment, max_record, marking, .. } = *params;
        let options = Options { dir: recovery::LOG.to_owned(), segment, max_record, marking };
        let opened = Checkpointed::open(recovery::SNAPSHOTS, options).await.map_err(failed)?;
        ensure!(opened.skipped.is_empty(), about = "snapshot", "a crash alone leaves {:?}", opened.skipped);
        for finding in &opened.recovery.findings {
            let may_be = match finding {
                Finding::Torn { .. } => true,
                Finding::Ambiguous { .. } => marking == Marking::WithBatch,
                Finding::Corrupt { .. } => false,
            };
            ensure!(may_be, about = "finding", "a crash alone leaves {finding:?}");
        }
        drop(opened);
        let open = recovery::open(&params).await.map_err(failed)?;
        let contents = Contents::from(&*open.state.borrow());
        for (index, record) in self.0.iter() {
            ensure!(contents.get(*index) == Some(*record), about = "lost", "record {index} is not among {contents:?}");
        }
        Ok(())
    }
}
