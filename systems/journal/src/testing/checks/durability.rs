//! The invariants of durability: what was acknowledged is on the disk, and what is on the disk is read back.
//!
//! Neither trusts the journal. The client that sent a record says what it is. The simulator says whether it would
//! survive a power loss at this moment, and what a fault has destroyed.

use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::{Crashed, Moment, On};
use seedbed::{NodeId, ensure, violation};

use super::ledger::{Ledger, Place};
use crate::events::{Acked, Answered, Asked, Audited, Contents, Listed, LostRecords, Reading, Recovered, Recovering};
use crate::notes::Served;

/// An acknowledged record would survive a crash: from the moment of the acknowledgement on, and forever, unless a fault
/// destroys the sectors that it is in. A record that a recovery or a read returns counts as acknowledged.
#[derive(Default)]
pub struct Durable {
    asked: Set<u64>,
    ledger: Ledger,
    journal: Option<NodeId>,
}

impl Durable {
    /// A recovery or a read returns a record.
    fn show(&mut self, node: NodeId, (index, record): (u64, u64)) -> Result<(), Violation> {
        if self.ledger.get(index).is_none() {
            self.ledger.keep(index, record, None);
            ensure!(
                !self.ledger.is_gone(node, index),
                about = "shown",
                index,
                "returns record {index}, which a crash may still lose"
            );
        }
        Ok(())
    }

    fn inspect(&mut self, when: &str) -> Result<(), Violation> {
        let gone = self.journal.and_then(|journal| self.ledger.inspect(journal));
        let Some((index, kept)) = gone else { return Ok(()) };

        let path = kept.place.as_ref().map(|place| &place.path);
        let place = kept
            .place
            .as_ref()
            .map_or_else(String::new, |place| format!(" (it was in {} at {})", place.path, place.offset));
        Err(violation!(
            about = "kept",
            index,
            path,
            "{when}: the acknowledged record {index} is not on the disk any more{place}"
        ))
    }
}

impl Invariant for Durable {
    const NAME: &'static str = "durable";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Asked>(|this, _, event| {
            this.asked.insert(event.record);
        });
        on.event::<Acked>(|this, moment, event| {
            this.journal = Some(moment.node);
            let Acked { index, record, .. } = *event;
            ensure!(
                this.asked.contains(&record),
                about = "invented",
                index,
                record,
                "acknowledged record {index}, which nobody sent"
            );
            ensure!(
                this.ledger.get(index).is_none_or(|kept| kept.record == record),
                about = "number",
                index,
                "acknowledged another record under the number {index} than before"
            );
            this.ledger.keep(index, record, Place::of(event));
            ensure!(
                !this.ledger.is_gone(moment.node, index),
                about = "acked",
                index,
                path = Place::of(event).map(|place| place.path),
                "acknowledged record {index}, which a crash may still lose"
            );
            Ok(())
        });
        on.event::<Answered>(|this, _, event| match this.ledger.get(event.index) {
            Some(kept) if kept.record == event.record => Ok(()),
            _ => Err(violation!(
                about = "answered",
                index = event.index,
                record = event.record,
                "was told that its record is number {}, which it is not",
                event.index
            )),
        });
        on.event::<Crashed>(|this, moment, event| {
            if this.journal != Some(moment.node) {
                return Ok(());
            }
            if event.wiped {
                this.ledger.wiped();
            }
            this.inspect("after the crash")
        });
        on.event::<Recovering>(|this, moment, _| {
            this.journal = Some(moment.node);
            this.inspect("before the recovery")
        });
        on.event::<Recovered>(|this, moment, event| {
            event.contents.records.iter().try_for_each(|record| this.show(moment.node, *record))
        });
        on.note::<Served>(|this, moment, Served(contents)| {
            contents.iter().flat_map(|of| &of.records).try_for_each(|record| this.show(moment.node, *record))
        });
        on.event::<LostRecords>(|this, _, _| this.inspect("after a loss"));
        on.event::<Audited>(|this, _, _| this.inspect("at the end"));
    }
}

/// Each recovery and each read returns every record that was acknowledged or returned before. Only what a fault has
/// destroyed may be missing, and then the journal reports the loss.
#[derive(Default)]
pub struct ReadBack {
    ledger: Ledger,
    journal: Option<NodeId>,
    /// What was known when each client's present read began.
    reading: Map<NodeId, u64>,
}

impl ReadBack {
    fn look(&mut self, moment: &Moment) {
        self.journal = Some(moment.node);
        self.ledger.inspect(moment.node);
    }

    /// Judges the result of a read that began when `known` records were known.
    fn judge(&mut self, contents: &Contents, known: u64, who: &str) -> Result<(), Violation> {
        for (index, kept) in self.ledger.iter().filter(|(_, kept)| kept.order <= known) {
            let path = kept.place.as_ref().map(|place| &place.path);
            if let Some(record) = contents.get(index) {
                ensure!(
                    record == kept.record,
                    about = "other",
                    index,
                    path,
                    expected = kept.record,
                    actual = record,
                    "{who} another record under the number {index} than before"
                );
                continue;
            }

            ensure!(
                contents.is_lost(index),
                about = "unreported",
                index,
                path,
                "{who} no record {index}, and does not say that it is lost"
            );
            ensure!(
                self.ledger.is_destroyed(index),
                about = "undamaged",
                index,
                path,
                "{who} record {index} as lost, which no fault has destroyed"
            );
        }
        for &(index, record) in &contents.records {
            self.ledger.keep(index, record, None);
        }
        Ok(())
    }
}

impl Invariant for ReadBack {
    const NAME: &'static str = "read-back";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Acked>(|this, _, event| {
            this.ledger.keep(event.index, event.record, Place::of(event));
        });
        on.fold::<Recovering>(|this, moment, _| {
            this.look(moment);
        });
        on.fold::<LostRecords>(|this, moment, _| {
            this.look(moment);
        });
        on.fold::<Crashed>(|this, moment, event| {
            if event.wiped && this.journal == Some(moment.node) {
                this.ledger.wiped();
            }
        });
        on.event::<Recovered>(|this, _, event| this.judge(&event.contents, u64::MAX, "the recovery found"));
        on.fold::<Reading>(|this, moment, _| {
            this.reading.insert(moment.node, this.ledger.order());
        });
        on.event::<Listed>(|this, moment, event| {
            let known = this.reading.get(&moment.node).copied().unwrap_or(0);
            this.judge(&event.contents, known, "the read got")
        });
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::Pin;
    use std::time::Duration;

    use seedbed::fault::Fault;
    use seedbed::{Sim, fs, observe, time};
    use storage::wal::{Location, Marking, Options, Wal};

    use super::*;
    use crate::recovery::LOG;
    use crate::state::{Lost, id_of};

    const BYTES: &[u8] = b"what is to be kept";

    type Script = fn() -> Pin<Box<dyn Future<Output = ()>>>;

    /// The failures of an invariant for a script on the journal's node, followed by a fault.
    fn verdict<I: Invariant>(script: Script, then: fn(&Sim, NodeId)) -> Vec<String> {
        let run = seedbed::simulate(1, move |sim| {
            sim.watch::<I>();
            let journal = sim.node("journal-0", script);
            sim.run_for(Duration::from_secs(1));
            then(sim, journal);
            sim.run_for(Duration::from_secs(1));
        });
        run.expect("the world runs").failures.into_iter().map(|failure| failure.signature).collect()
    }

    fn nothing(_: &Sim, _: NodeId) {}

    /// A sector of the log that cannot be read any more.
    fn bad(sim: &Sim, journal: NodeId) {
        // It cannot be undone.
        drop(sim.inject(Fault::BadSectors { nodes: vec![journal], sectors: 1, files: "log/segment-*".to_owned() }));
    }

    fn bad_mark(sim: &Sim, journal: NodeId) {
        drop(sim.inject(Fault::BadSectors { nodes: vec![journal], sectors: 9, files: "log/mark-*".to_owned() }));
    }

    fn rot(sim: &Sim, journal: NodeId) {
        drop(sim.inject(Fault::BitRot { nodes: vec![journal], sectors: 1, files: "log/segment-*".to_owned() }));
    }

    /// Writes a record into a log, durable or not.
    async fn write(sync: bool) -> Acked {
        observe!(Asked { record: id_of(BYTES) });
        let options = Options { dir: LOG.to_owned(), segment: 4096, max_record: 99, marking: Marking::WithBatch };
        let (wal, _) = Wal::open(options).await.expect("the disk is sound");
        let index = wal.append(BYTES).expect("the log is in order");
        wal.sync(index).await.expect("the disk is sound");
        let Location { path, offset, len } = wal.locate(index).expect("it is durable");
        if !sync {
            let mut bytes = vec![0; (offset + len) as usize];
            fs::File::open(&*path).await.expect("it is there").read_exact_at(&mut bytes, 0).await.expect("it is there");
            fs::remove_file(&*path).await.expect("it is there");
            fs::sync_dir(LOG).await.expect("the disk is sound");
            let file = fs::File::create(&*path).await.expect("there is space");
            file.write_all_at(&bytes, 0).await.expect("there is space");
        }
        Acked { index, record: id_of(BYTES), path, offset, len }
    }

    /// Where nothing is.
    fn acked(record: u64) -> Acked {
        Acked { index: 1, record, path: "log/1".into(), offset: 40, len: BYTES.len() as u64 }
    }

    fn recovered(records: &[(u64, u64)], lost: &[Lost]) -> Recovered {
        let contents = Contents { records: records.to_vec(), lost: lost.to_vec() };
        Recovered { first: 1, last: 1, snapshot: 0, contents }
    }

    const LOST: Lost = Lost { first: 1, last: 1, ambiguous: false };

    #[test]
    fn what_is_durable_may_be_acknowledged() {
        let script: Script = || Box::pin(async { observe!(write(true).await) });
        assert_eq!(verdict::<Durable>(script, nothing), [""; 0]);
        assert_eq!(verdict::<Durable>(script, |sim, journal| sim.crash(journal)), [""; 0]);
    }

    #[test]
    fn what_a_crash_may_lose_may_not_be_acknowledged() {
        let script: Script = || Box::pin(async { observe!(write(false).await) });
        assert_eq!(verdict::<Durable>(script, nothing), ["durable:acked"]);
    }

    #[test]
    fn what_nobody_sent_or_another_has_the_number_of_may_not_be_acknowledged() {
        let invented: Script = || {
            Box::pin(async {
                write(true).await;
                observe!(acked(4711));
            })
        };
        assert_eq!(verdict::<Durable>(invented, nothing), ["durable:invented"]);
        let twice: Script = || {
            Box::pin(async {
                observe!(write(true).await);
                observe!(Asked { record: 4711 });
                observe!(acked(4711));
            })
        };
        assert_eq!(verdict::<Durable>(twice, nothing), ["durable:number"]);
    }

    #[test]
    fn a_client_may_be_told_only_what_was_acknowledged() {
        let right: Script = || {
            Box::pin(async {
                observe!(write(true).await);
                observe!(Answered { record: id_of(BYTES), index: 1 });
            })
        };
        assert_eq!(verdict::<Durable>(right, nothing), [""; 0]);
        let wrong: Script = || {
            Box::pin(async {
                observe!(write(true).await);
                observe!(Answered { record: id_of(BYTES), index: 2 });
            })
        };
        assert_eq!(verdict::<Durable>(wrong, nothing), ["durable:answered"]);
    }

    #[test]
    fn what_was_acknowledged_stays_unless_a_fault_destroys_it() {
        let removed: Script = || {
            Box::pin(async {
                let acked = write(true).await;
                observe!(acked.clone());
                fs::remove_file(&*acked.path).await.expect("it is there");
                fs::sync_dir(LOG).await.expect("the disk is sound");
                observe!(Recovering { attempt: 1 });
            })
        };
        assert_eq!(verdict::<Durable>(removed, nothing), ["durable:kept"]);
        let written: Script = || {
            Box::pin(async {
                observe!(write(true).await);
                time::sleep(Duration::from_millis(1500)).await;
                observe!(Recovering { attempt: 1 });
            })
        };
        assert_eq!(verdict::<Durable>(written, bad), [""; 0]);
    }

    #[test]
    fn what_was_acknowledged_is_given_back() {
        let script: Script = || {
            Box::pin(async {
                observe!(write(true).await);
                observe!(Recovering { attempt: 1 });
                observe!(recovered(&[(1, id_of(BYTES))], &[]));
            })
        };
        assert_eq!(verdict::<ReadBack>(script, nothing), [""; 0]);
        let another: Script = || {
            Box::pin(async {
                observe!(write(true).await);
                observe!(Recovering { attempt: 1 });
                observe!(recovered(&[(1, 4711)], &[]));
            })
        };
        assert_eq!(verdict::<ReadBack>(another, nothing), ["read-back:other"]);
    }

    #[test]
    fn a_loss_needs_damage_and_a_report() {
        let unreported: Script = || {
            Box::pin(async {
                observe!(write(true).await);
                time::sleep(Duration::from_millis(1500)).await;
                observe!(Recovering { attempt: 1 });
                observe!(recovered(&[], &[]));
            })
        };
        assert_eq!(verdict::<ReadBack>(unreported, nothing), ["read-back:unreported"]);
        assert_eq!(verdict::<ReadBack>(unreported, bad), ["read-back:unreported"]);
        let reported: Script = || {
            Box::pin(async {
                observe!(write(true).await);
                time::sleep(Duration::from_millis(1500)).await;
                observe!(Recovering { attempt: 1 });
                observe!(recovered(&[], &[LOST]));
            })
        };
        assert_eq!(verdict::<ReadBack>(reported, nothing), ["read-back:undamaged"]);
        assert_eq!(verdict::<ReadBack>(reported, bad), [""; 0]);
        assert_eq!(verdict::<ReadBack>(reported, bad_mark), ["read-back:undamaged"], "there is no record in a mark");
    }

    #[test]
    fn a_rotten_bit_excuses_no_loss_of_what_shares_its_sector() {
        let both: Script = || {
            Box::pin(async {
                let options =
                    Options { dir: LOG.to_owned(), segment: 4096, max_record: 200, marking: Marking::WithBatch };
                let (wal, _) = Wal::open(options).await.expect("the disk is sound");
                for index in 1..=2 {
                    let bytes = [index as u8; 200];
                    wal.append(&bytes).expect("the log is in order");
                    wal.sync(index).await.expect("the disk is sound");
                    let Location { path, offset, len } = wal.locate(index).expect("it is durable");
                    observe!(Acked { index, record: id_of(&bytes), path, offset, len });
                }
                time::sleep(Duration::from_millis(1500)).await;
                observe!(Recovering { attempt: 1 });
                observe!(recovered(&[], &[Lost { first: 1, last: 2, ambiguous: false }]));
            })
        };
        assert_eq!(verdict::<ReadBack>(both, rot), ["read-back:undamaged"]);
        assert_eq!(verdict::<ReadBack>(both, bad), [""; 0]);
    }

    #[test]
    fn a_read_owes_what_was_there_when_it_began() {
        let before: Script = || {
            Box::pin(async {
                observe!(write(true).await);
                observe!(Reading {});
                observe!(Listed { contents: Contents::default() });
            })
        };
        assert_eq!(verdict::<ReadBack>(before, nothing), ["read-back:unreported"]);
        let after: Script = || {
            Box::pin(async {
                observe!(Reading {});
                observe!(write(true).await);
                observe!(Listed { contents: Contents::default() });
            })
        };
        assert_eq!(verdict::<ReadBack>(after, nothing), [""; 0]);
    }

    #[test]
    fn what_was_read_once_is_owed_ever_after() {
        let script: Script = || {
            Box::pin(async {
                observe!(Reading {});
                observe!(Listed { contents: Contents { records: vec![(3, 4711)], lost: Vec::new() } });
                observe!(Reading {});
                observe!(Listed { contents: Contents::default() });
            })
        };
        assert_eq!(verdict::<ReadBack>(script, nothing), ["read-back:unreported"]);
    }
}
