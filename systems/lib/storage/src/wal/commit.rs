//! Group commit. The committer is the only task that writes to an open log.
//!
//! Appends and truncations wait in one queue, in the order of the calls. While a caller waits for an entry of the
//! queue, the committer takes as many records as possible, writes them with one write and one mark, and syncs both, in
//! parallel or one after the other ([`Marking`]). All waiting callers share the syncs (group commit; DeWitt et al.,
//! "Implementation Techniques for Main Memory Database Systems", SIGMOD 1984). The committer is a task of its own, so a
//! caller that stops waiting does not interrupt a write.
//!
//! After a failed write or sync the contents of the disk are unknown, and a later successful sync proves nothing. The
//! log is then *poisoned*: all waiting callers get the error, and the log must be opened again, which reads the disk.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use seedbed::fs::OpenOptions;
use seedbed::sync::Notify;
use seedbed::{buggify, planted, rand, time};

use super::format::Kind;
use super::lock::Lock;
use super::log::{Log, unlink};
use super::mark::Mark;
use super::segment::{Place, Segment};
use super::{Marking, format};
use crate::error::Context;
use crate::{StorageError, directory};

/// The longest time between write and sync of a batch, if a failpoint delays it.
const LATE: Duration = Duration::from_millis(5);

/// An entry of the queue. Each entry has a ticket, which ascends in the order of the queue.
#[derive(Debug)]
enum Entry {
    Record(Vec<u8>),
    /// Remove all records below this one.
    Prefix(u64),
}

/// The state that the handles of a log share with its committer.
#[derive(Debug)]
pub(super) struct Shared {
    pub log: RefCell<Log>,
    queue: RefCell<VecDeque<Entry>>,
    /// The number of the next record.
    next: Cell<u64>,
    /// The difference between a record's ticket and its number: how many removals were queued before the record.
    shift: Cell<u64>,
    /// The last ticket that a caller waits for.
    wanted: Cell<u64>,
    /// The last ticket that is done and durable.
    done: Cell<u64>,
    failed: RefCell<Option<StorageError>>,
    closed: Cell<bool>,
    ended: Cell<bool>,
    work: Notify,
    progress: Notify,
}

impl Shared {
    pub(super) fn new(log: Log) -> Rc<Shared> {
        let last = log.last;
        Rc::new(Shared {
            log: RefCell::new(log),
            queue: RefCell::default(),
            next: Cell::new(last + 1),
            shift: Cell::new(0),
            wanted: Cell::new(last),
            done: Cell::new(last),
            failed: RefCell::default(),
            closed: Cell::new(false),
            ended: Cell::new(false),
            work: Notify::new(),
            progress: Notify::new(),
        })
    }

    /// Returns the last record that was appended.
    pub(super) fn last(&self) -> u64 {
        self.next.get() - 1
    }

    /// Whether the log accepts requests.
    pub(super) fn usable(&self) -> Result<(), StorageError> {
        if self.failed.borrow().is_some() { Err(StorageError::Poisoned) } else { Ok(()) }
    }

    /// Appends a record to the queue and returns its number.
    pub(super) fn append(&self, record: &[u8]) -> u64 {
        self.queue.borrow_mut().push_back(Entry::Record(record.to_vec()));
        let index = self.next.get();
        self.next.set(index + 1);
        index
    }

    /// Queues the removal of the records below `before`, and returns its ticket.
    pub(super) fn remove_below(&self, before: u64) -> u64 {
        self.queue.borrow_mut().push_back(Entry::Prefix(before));
        let ticket = self.ticket(self.next.get());
        self.shift.set(self.shift.get() + 1);
        ticket
    }

    /// Returns the ticket of a record.
    pub(super) fn ticket(&self, index: u64) -> u64 {
        index + self.shift.get()
    }

    /// Waits until a ticket is done.
    pub(super) async fn wait_for(&self, ticket: u64) -> Result<(), StorageError> {
        self.wanted.set(self.wanted.get().max(ticket));
        self.work.notify_one();
        loop {
            let progress = self.progress.notified();
            if self.done.get() >= ticket {
                return Ok(());
            }
            if let Some(error) = &*self.failed.borrow() {
                return Err(error.clone());
            }
            progress.await;
        }
    }

    /// All handles were dropped.
    pub(super) fn close(&self) {
        self.closed.set(true);
        self.work.notify_one();
    }

    /// Whether the log is closed or has failed, so that the committer ends.
    pub(super) fn is_ending(&self) -> bool {
        self.closed.get() || self.failed.borrow().is_some() || self.ended.get()
    }

    /// Waits until the committer has ended.
    pub(super) async fn wait_for_end(&self) {
        while !self.ended.get() {
            self.progress.notified().await;
        }
    }

    fn finish(&self, ticket: u64) {
        self.done.set(ticket);
        self.progress.notify_waiters();
    }
}

/// The records of one write.
struct Batch {
    segment: Segment,
    /// Whether the segment is new, so that its directory entry must be synced as well.
    unnamed: bool,
    bytes: Vec<u8>,
    places: Vec<Place>,
    mark: Mark,
}

/// Runs the committer. `lock` excludes other writers.
pub(super) async fn run(shared: Rc<Shared>, lock: Lock) {
    while !shared.closed.get() {
        if shared.wanted.get() <= shared.done.get() {
            shared.work.notified().await;
            continue;
        }
        if let Err(error) = step(&shared).await {
            seedbed::sometimes!(error.is_full(), "wal: a full disk poisons the log");
            *shared.failed.borrow_mut() = Some(error);
            break;
        }
    }
    drop(lock);
    shared.ended.set(true);
    shared.progress.notify_waiters();
}

/// Writes one batch, or performs one truncation.
async fn step(shared: &Shared) -> Result<(), StorageError> {
    let before = match shared.queue.borrow().front().expect("somebody waits for an entry") {
        Entry::Record(_) => None,
        Entry::Prefix(before) => Some(*before),
    };
    let Some(before) = before else { return write(shared).await };
    drop_before(shared, before).await?;
    shared.queue.borrow_mut().pop_front();
    shared.finish(shared.done.get() + 1);
    Ok(())
}

/// Writes a batch and makes it durable.
async fn write(shared: &Shared) -> Result<(), StorageError> {
    rotate(shared).await?;
    let batch = gather(shared);
    let marks = shared.log.borrow().marks.clone();
    let marking = shared.log.borrow().options.marking;
    let segment = &batch.segment;
    segment.file.write_all_at(&batch.bytes, segment.end).await.context("write", &segment.path)?;
    let beside = marking == Marking::WithBatch;
    if beside {
        marks.write(&batch.mark).await?;
    }
    if planted!("wal.ack-before-sync") {
        apply(shared, &batch);
    }
    if buggify!("wal.late-sync") {
        time::sleep(rand::duration(Duration::ZERO, LATE)).await;
    }
    let sync = async || {
        let records = async { segment.file.sync_data().await.context("sync", &segment.path) };
        let name = async {
            if planted!("wal.no-dir-sync") {
                return Ok(());
            }
            match batch.unnamed {
                true => {
                    let dir = shared.log.borrow().options.dir.clone();
                    directory::sync(&dir).await
                }
                false => Ok(()),
            }
        };
        let mark = async { if beside { marks.sync().await } else { Ok(()) } };
        all([pin!(records) as Step<'_>, pin!(mark), pin!(name)]).await
    };
    let mut synced = sync().await;
    if synced.is_err() && planted!("wal.retry-sync") {
        synced = sync().await;
    }
    synced?;
    if !beside {
        marks.write(&batch.mark).await?;
        marks.sync().await?;
    }
    // If the sync of another file has aborted the journal, ext4 is read-only, and these syncs may have saved nothing.
    if !planted!("wal.trust-read-only") {
        OpenOptions::new().write(true).open(&*segment.path).await.context("open", &segment.path)?;
    }
    if planted!("wal.ack-before-sync") {
        return Ok(());
    }
    apply(shared, &batch);
    Ok(())
}

/// Begins a new segment if the next record would exceed the length of this one. All records in the log are durable at
/// this point, so a segment may begin.
async fn rotate(shared: &Shared) -> Result<(), StorageError> {
    let (dir, name) = {
        let log = shared.log.borrow();
        let queue = shared.queue.borrow();
        let Some(Entry::Record(record)) = queue.front() else { return Ok(()) };
        let active = log.active();
        let fits = active.end + format::size(record.len()) <= log.options.segment;
        if active.places.is_empty() || fits && !buggify!("wal.early-segment") {
            return Ok(());
        }
        (log.options.dir.clone(), log.next_name(log.last + 1))
    };
    let segment = Segment::begin(&dir, name, &[]).await?;
    let mut log = shared.log.borrow_mut();
    log.segments.push(segment);
    log.unnamed = true;
    Ok(())
}

/// Takes records from the queue: as many as fit into the segment, and at least one.
fn gather(shared: &Shared) -> Batch {
    let log = shared.log.borrow();
    let mut queue = shared.queue.borrow_mut();
    let segment = log.active();
    let mut bytes = Vec::new();
    let mut places = Vec::new();
    while let Some(Entry::Record(record)) = queue.front() {
        let end = segment.end + bytes.len() as u64;
        let fits = end + format::size(record.len()) <= log.options.segment;
        if !places.is_empty() && (!fits || buggify!("wal.short-batch")) {
            break;
        }
        let index = log.last + 1 + places.len() as u64;
        let offset = format::put(&mut bytes, &segment.name, segment.end, Kind::Data, index, log.last, record);
        places.push(Place { offset, len: record.len() as u32 });
        queue.pop_front();
    }
    let written = log.last + places.len() as u64;
    let synced = match log.options.marking {
        Marking::WithBatch => log.last,
        Marking::AfterBatch => written,
    };
    let mark = Mark { synced, written, end: segment.end + bytes.len() as u64, ..log.settled() };
    // Without the places of the records: there may be many, and the log has them.
    let segment = Segment {
        places: Vec::new(),
        notes: Vec::new(),
        path: segment.path.clone(),
        file: segment.file.clone(),
        ..*segment
    };
    Batch { segment, unnamed: log.unnamed, bytes, places, mark }
}

/// Adds a durable batch to the log.
fn apply(shared: &Shared, batch: &Batch) {
    let mut log = shared.log.borrow_mut();
    let segment = log.segments.last_mut().expect("an open log has a segment");
    segment.places.extend(&batch.places);
    segment.end = batch.mark.end;
    log.last = batch.mark.written;
    log.mark = batch.mark;
    log.unnamed = false;
    drop(log);
    shared.finish(shared.done.get() + batch.places.len() as u64);
}

/// Removes the segments whose records are all below `before`. First the mark gets the new first record. Otherwise
/// removed files that reappear after a crash, in any order, would look like a log with holes.
async fn drop_before(shared: &Shared, before: u64) -> Result<(), StorageError> {
    let (dir, dead) = {
        let mut log = shared.log.borrow_mut();
        let kept = log.segments.partition_point(|segment| segment.name.first <= before).saturating_sub(1);
        let dead: Vec<String> = log.segments.drain(..kept).map(|segment| segment.path.to_string()).collect();
        log.first = log.first.max(log.segments[0].name.first);
        (log.options.dir.clone(), dead)
    };
    if dead.is_empty() {
        return Ok(());
    }
    let (marks, mark) = {
        let log = shared.log.borrow();
        (log.marks.clone(), log.settled())
    };
    let mark = marks.settle(mark).await?;
    shared.log.borrow_mut().mark = mark;
    unlink(&dir, dead).await
}

type Step<'a> = std::pin::Pin<&'a mut dyn Future<Output = Result<(), StorageError>>>;

/// Runs all futures in parallel, and each to its end: after one has failed, another may still write.
async fn all<const N: usize>(steps: [Step<'_>; N]) -> Result<(), StorageError> {
    let mut steps = steps.map(Some);
    let mut result = Ok(());
    let mut run = pin!(poll_fn(|cx| {
        for step in &mut steps {
            if let Some(Poll::Ready(done)) = step.as_mut().map(|step| step.as_mut().poll(cx)) {
                *step = None;
                if result.is_ok() {
                    result = done;
                }
            }
        }
        if steps.iter().all(Option::is_none) { Poll::Ready(()) } else { Poll::Pending }
    }));
    run.as_mut().await;
    result
}
