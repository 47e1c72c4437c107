//! Tests of the invariants that inspect files, with real files and events that may lie about them.

use std::rc::Rc;
use std::time::Duration;

use kit::session::Requests;
use seedbed::check::{CrashStateCheck, Invariant};
use seedbed::event::note;
use seedbed::{fs, observe};
use storage::StorageError;
use storage::wal::{Finding, Recovery};

use super::{Availability, Compaction, DamageClassified, Durable, MarksDurable, Model, Reopens, SnapshotRedundancy};
use crate::events::{
    Acked, Appended, Asked, Compacted, Contents, Poisoned, Recovered, Recovering, SnapshotSkipped, Snapshotted,
    Snapshotting,
};
use crate::messages::Answer;
use crate::notes::{Failed, Received, Replied, Served};
use crate::recovery::Open;
use crate::state::Record;
use crate::{Params, recovery};

/// The signature with which an invariant fails on a script. The script begins with three acknowledged records, each in
/// its own segment.
fn verdict<I: Invariant>(script: impl AsyncFn(Open) + Copy + Send + 'static) -> String {
    let run = seedbed::simulate(1, move |sim| {
        sim.watch::<I>();
        sim.node("journal-0", move || async move {
            let params = Params { segment: 1, snapshot_every: 2, ..Params::default() };
            note(params.clone());
            let open = recovery::open(&params).await.unwrap();
            append(&open, 3).await;
            script(open).await;
        });
        sim.run_for(Duration::from_secs(1));
    });
    run.expect("the world runs").failures.first().map(|failure| failure.signature.clone()).unwrap_or_default()
}

fn record() -> Record {
    Record { request: Requests::begin().next_id(), body: String::new() }
}

async fn append(open: &Open, records: usize) {
    for new in std::iter::repeat_with(record).take(records) {
        let wal = open.store.wal();
        let record = new.id();
        observe!(Asked { record });
        let index = wal.append(&new.encode()).unwrap();
        observe!(Appended { index, record });
        wal.sync(index).await.unwrap();
        let place = wal.locate(index).unwrap();
        observe!(Acked { index, record, path: place.path, offset: place.offset, len: place.len });
        open.state.borrow_mut().push(index, new);
    }
}

/// Saves the present state under this index.
async fn snapshot(open: &Open, index: u64) {
    observe!(Snapshotting { index });
    let bytes = open.state.borrow().encode();
    let mut writer = open.store.begin(index).await.unwrap();
    writer.write(&bytes).await.unwrap();
    open.store.commit(writer).await.unwrap();
    observe!(Snapshotted { index });
}

/// Two compactions, of which the second cuts the log before `first`.
async fn compact(open: &Open, first: u64) {
    for (index, first) in [(3, 1), (5, first)] {
        snapshot(open, index).await;
        open.store.truncate_prefix(first).await.unwrap();
        observe!(Compacted { first });
        append(open, 2).await;
    }
}

fn invented() -> Contents {
    Contents { records: vec![(4, 4711)], lost: Vec::new() }
}

fn recovered(contents: Contents) {
    observe!(Recovered { first: 1, last: 4, snapshot: 0, contents });
}

#[test]
fn each_record_needs_two_snapshots_or_the_log() {
    assert_eq!(verdict::<SnapshotRedundancy>(async |open| compact(&open, 4).await), "");
    assert_eq!(verdict::<SnapshotRedundancy>(async |open| compact(&open, 5).await), "snapshot-redundancy:cut");
    let removed = async |open: Open| {
        compact(&open, 4).await;
        open.store.snapshots().remove(3).await;
        observe!(Recovering { attempt: 1 });
    };
    assert_eq!(verdict::<SnapshotRedundancy>(removed), "snapshot-redundancy:snapshot");
    let skipped = async |open| {
        snapshot(&open, 3).await;
        observe!(SnapshotSkipped { index: 3 });
    };
    assert_eq!(verdict::<SnapshotRedundancy>(skipped), "snapshot-redundancy:skipped");
}

#[test]
fn space_is_given_back() {
    assert_eq!(verdict::<Compaction>(async |open| compact(&open, 4).await), "");
    assert_eq!(verdict::<Compaction>(async |open| compact(&open, 3).await), "compaction:segment");
    assert_eq!(verdict::<Compaction>(async |open| append(&open, 20).await), "compaction:overdue");
    assert_eq!(verdict::<Compaction>(async |open| snapshot(&open, 1).await), "compaction:early");
    let leaked = async |open: Open| {
        open.store.begin(2).await.unwrap();
        compact(&open, 4).await;
    };
    assert_eq!(verdict::<Compaction>(leaked), "compaction:leak");
}

#[test]
fn the_journal_is_the_list_of_its_appends() {
    assert_eq!(verdict::<Model>(async |open| compact(&open, 4).await), "");
    assert_eq!(verdict::<Model>(async |open| snapshot(&open, 2).await), "model:snapshot");
    assert_eq!(verdict::<Model>(async |_| observe!(Appended { index: 3, record: 4711 })), "model:number");
    assert_eq!(
        verdict::<Model>(async |_| (4..6).for_each(|index| observe!(Appended { index, record: 1 }))),
        "model:twice"
    );
    assert_eq!(verdict::<Model>(async |_| note(Served(Some(invented())))), "model:read");
    assert_eq!(verdict::<Model>(async |_| recovered(invented())), "model:reappeared");
    assert_eq!(verdict::<Model>(async |_| recovered(Contents::default())), "model:gap");
}

#[test]
fn a_record_is_durable_before_it_is_shown() {
    assert_eq!(verdict::<Durable>(async |_| note(Served(Some(invented())))), "durable:shown");
    assert_eq!(verdict::<Durable>(async |_| recovered(invented())), "durable:shown");
}

#[test]
fn marks_cover_what_is_promised() {
    assert_eq!(verdict::<MarksDurable>(async |open| compact(&open, 4).await), "");
    let unmarked = async |_| observe!(Acked { index: 4, record: 1, path: "".into(), offset: 0, len: 0 });
    assert_eq!(verdict::<MarksDurable>(unmarked), "marks-durable:acked");
    assert_eq!(verdict::<MarksDurable>(async |_| observe!(Compacted { first: 2 })), "marks-durable:cut");
    assert_eq!(verdict::<MarksDurable>(async |_| recovered(invented())), "marks-durable:recovered");
}

/// Empties the segment of a record, which is no fault of the disk.
async fn erase(open: Open, index: u64) {
    fs::File::create(&*open.store.wal().locate(index).unwrap().path).await.unwrap();
}

#[test]
fn each_finding_needs_its_cause() {
    let found = |erased, last, finding| {
        verdict::<DamageClassified>(async move |open| {
            erase(open, erased).await;
            note(Recovery { first: 1, last, findings: vec![finding], read: 0, buffer: 0 });
        })
    };
    assert_eq!(found(3, 3, Finding::Ambiguous { first: 3, last: 3 }), "");
    assert_eq!(found(2, 3, Finding::Ambiguous { first: 2, last: 2 }), "damage-classified:ambiguous");
    assert_eq!(found(2, 3, Finding::Corrupt { first: 2, last: 2 }), "damage-classified:corrupt");
    assert_eq!(found(2, 3, Finding::Corrupt { first: 1, last: 2 }), "damage-classified:intact");
    assert_eq!(found(3, 2, Finding::Torn { from: 3 }), "damage-classified:torn");
}

#[test]
fn a_crash_state_has_no_corrupt_record() {
    let script = async |open| {
        erase(open, 2).await;
        let verdict = Reopens::default().open(Rc::default()).await;
        assert_eq!(verdict.unwrap_err().about, "finding");
    };
    assert_eq!(verdict::<Model>(script), "");
}

#[test]
fn the_journal_needs_a_reason_not_to_serve() {
    let reply = |answer| note(Replied { copy: Received::now(&record()), answer });
    assert_eq!(verdict::<Availability>(async move |_| reply(Some(Answer::Appended(1)))), "");
    assert_eq!(verdict::<Availability>(async move |_| reply(Some(Answer::Refused))), "availability:reason");
    assert_eq!(verdict::<Availability>(async move |_| reply(Some(Answer::TooLarge))), "availability:reason");
    assert_eq!(verdict::<Availability>(async move |_| reply(None)), "availability:reason");
    assert_eq!(verdict::<Availability>(async |_| note(Served(None))), "availability:read");
    assert_eq!(
        verdict::<Availability>(async |_| note(Failed(StorageError::InUse { dir: "log".into() }))),
        "availability:error"
    );
    let backs_off = |millis: &'static [u64]| {
        verdict::<Availability>(async move |_| {
            observe!(Poisoned { full: false });
            millis.iter().for_each(|ms| observe!(storage::BackingOff { ms: *ms }));
        })
    };
    assert_eq!(backs_off(&[5, 10, 20, 40, 80, 160, 320, 320]), "");
    assert_eq!(backs_off(&[5, 10, 20, 40, 80, 160, 320, 640]), "availability:backoff");
    assert_eq!(backs_off(&[5, 5]), "availability:backoff");
}
