//! The invariant that the log's marks are durable, so that a recovery can distinguish corruption from a torn tail.

use seedbed::check::{Invariant, Violation};
use seedbed::event::On;
use seedbed::{NodeId, ensure, fs};
use storage::wal;
use storage::wal::{Mark, MarkWritten, Marking};

use super::files;
use crate::Params;
use crate::events::{Acked, Compacted, Recovered, Recovering};

/// While the log is open, two copies of a mark cover each acknowledged record, whatever a crash does. After a recovery
/// and after a cut, no older mark is left. Clients notice a missing mark only if a crash and rot hit the same batch.
#[derive(Default)]
pub struct MarksDurable {
    marking: Marking,
    /// The file of marks, while the log is open.
    path: Option<String>,
    /// The last record that was acknowledged or recovered.
    promised: u64,
}

impl MarksDurable {
    /// The number of copies, up to `enough`, whose durable mark passes the test. With `certain`, every crash must leave
    /// the copy. A fault excuses a copy.
    fn copies(&self, node: NodeId, enough: usize, certain: bool, test: impl Fn(Mark) -> bool) -> usize {
        let Some(path) = &self.path else { return enough };
        let mark = |at| wal::decode_mark(path, at, &fs::durable_bytes(node, path, at, at + 512)?);
        let passes = |at| (!certain || fs::survives(node, path, at, at + 512)) && mark(at).is_some_and(&test);
        let sound = files::COPIES.into_iter().filter(|&at| passes(at));
        let excused = files::COPIES.into_iter().filter(|&at| !passes(at) && fs::damaged(node, path, at, at + 512));
        sound.chain(excused).take(enough).count()
    }

    fn covers(&self, node: NodeId) -> Result<(), Violation> {
        let reach = |mark: Mark| if self.marking == Marking::WithBatch { mark.written } else { mark.synced };
        let copies = self.copies(node, 2, true, |mark| reach(mark) >= self.promised);
        ensure!(
            copies >= 2,
            about = "acked",
            index = self.promised,
            path = self.path,
            expected = 2,
            actual = copies,
            "too few copies of a mark of record {} survive a crash",
            self.promised
        );
        Ok(())
    }
}

impl Invariant for MarksDurable {
    const NAME: &'static str = "marks-durable";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Params>(|this, _, params| {
            this.marking = params.marking;
            Ok(())
        });
        on.fold::<Recovering>(|this, _, _| this.path = None);
        on.event::<Recovered>(|this, moment, &Recovered { first, last, .. }| {
            this.path = Some(files::marks(&files::cached(moment.node)).map_or("", |(path, _)| path).to_owned());
            this.promised = last;
            let copies = this
                .copies(moment.node, 4, false, |mark| (mark.first, mark.synced, mark.written) == (first, last, last));
            ensure!(
                copies == 4,
                about = "recovered",
                path = this.path,
                expected = 4,
                actual = copies,
                "too few durable marks say that the log is {first}..={last}"
            );
            Ok(())
        });
        on.event::<Acked>(|this, moment, event| {
            this.promised = this.promised.max(event.index);
            this.covers(moment.node)
        });
        on.note::<MarkWritten>(|this, moment, _| this.covers(moment.node));
        on.event::<Compacted>(|this, moment, &Compacted { first }| {
            let copies = this.copies(moment.node, 4, false, |mark| mark.first == first);
            ensure!(
                copies == 4,
                about = "cut",
                path = this.path,
                expected = 4,
                actual = copies,
                "too few durable marks say that the log begins at {first}"
            );
            Ok(())
        });
    }
}
