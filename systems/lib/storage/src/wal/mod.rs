//! The write-ahead log: records with consecutive numbers, in segments, in a directory of its own.
//!
//! ```text
//! wal/mark-6b0f..                               the commit record of the last batches
//! wal/segment-0000..0001-0000..0001-9c41..      records 1 to 40
//! wal/segment-0000..0002-0000..0029-07d2..      records 41 and later
//!                   sequence  first     salt
//! ```
//!
//! To read the code, begin with `format` (the bytes) and `segment` (the two rules on which the log rests). `mark`
//! records the progress of the log, `commit` writes, `scan` reads segments, `classify` classifies missing records, and
//! `recover` opens a log.

mod classify;
mod commit;
mod format;
mod lock;
mod log;
mod mark;
mod reader;
mod recover;
mod scan;
mod segment;

use std::rc::Rc;

use commit::Shared;
pub use format::HEADER;
use format::{Header, Kind, Name};
use lock::Lock;
pub use mark::{Mark, MarkWritten, decode_mark};
pub use reader::Reader;
use schemars::JsonSchema;
use seedbed::task;
use seedbed::task::boxed;
use serde::{Deserialize, Serialize};

use crate::StorageError;

/// The options of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The directory of the log, which has no other files. It is created if it does not exist.
    pub dir: String,
    /// The length of a segment in bytes, after which the next one begins.
    pub segment: u64,
    /// The greatest length of a record in bytes.
    pub max_record: usize,
    /// When the mark of a batch is written. The option may change from one opening to the next.
    pub marking: Marking,
}

/// When the mark of a batch is written. This decides what is known after a crash in the middle of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Marking {
    /// Together with the batch, and both are synced in parallel: an acknowledgement takes one sync. After a crash it is
    /// unknown whether the last batch was torn, or rotted after its acknowledgement: [`Finding::Ambiguous`].
    #[default]
    WithBatch,
    /// After the batch is durable, and before the acknowledgement, which takes two syncs. Records after the newest
    /// mark were not acknowledged, and records up to it were durable, so a crash alone never makes a record
    /// `Ambiguous`.
    AfterBatch,
}

/// The findings when a log was opened. Checks get them as a [note](seedbed::event::note), before the log repairs
/// anything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// The first record.
    pub first: u64,
    /// The last record; `first - 1` if there is none.
    pub last: u64,
    /// The damage that was found, in the order of the records.
    pub findings: Vec<Finding>,
    /// The number of bytes that were read.
    pub read: u64,
    /// The size of the buffer for reading.
    pub buffer: usize,
}

/// Damage in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The records from `from` on were being written at the crash. None of them was acknowledged, and they are
    /// truncated.
    Torn {
        /// The first truncated record.
        from: u64,
    },
    /// Acknowledged records are lost.
    Corrupt {
        /// The first lost record.
        first: u64,
        /// The last lost record.
        last: u64,
    },
    /// Records are lost that may have been acknowledged.
    Ambiguous {
        /// The first lost record.
        first: u64,
        /// The last lost record.
        last: u64,
    },
}

/// The location of a record's payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The file.
    pub path: Rc<str>,
    /// The offset of the payload in the file.
    pub offset: u64,
    /// The length of the payload.
    pub len: u64,
}

/// An item that a reader returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Read {
    /// A record.
    Record {
        /// The number of the record.
        index: u64,
        /// The payload.
        payload: Vec<u8>,
    },
    /// Lost records.
    Lost {
        /// The first lost record.
        first: u64,
        /// The last lost record.
        last: u64,
    },
}

/// An open log. Clones are the same log. The log closes when the last clone is dropped; then records that no caller
/// waits for are not written.
#[derive(Clone, Debug)]
pub struct Wal(Rc<Handle>);

#[derive(Debug)]
struct Handle {
    shared: Rc<Shared>,
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.shared.close();
    }
}

impl Wal {
    /// Opens the log in a directory, or creates it, and returns it with the findings. All its records are durable.
    ///
    /// # Errors
    ///
    /// Errors of the file system: another attempt may succeed. `InUse` if the log is open already.
    #[boxed(?Send)]
    pub async fn open(options: Options) -> Result<(Wal, Recovery), StorageError> {
        let lock = Lock::take(&options.dir).await?;
        let (log, recovery) = recover::open(options).await?;
        let shared = Shared::new(log);
        lock.held_by(&shared);
        task::spawn(commit::run(shared.clone(), lock));
        Ok((Wal(Rc::new(Handle { shared })), recovery))
    }

    /// Appends a record and returns its number. The record is durable when [`Wal::sync`] has returned. Without a call
    /// of `sync` it is not even written.
    ///
    /// # Errors
    ///
    /// `TooLarge`; `Poisoned`.
    pub fn append(&self, record: &[u8]) -> Result<u64, StorageError> {
        self.shared().usable()?;
        let max = self.shared().log.borrow().options.max_record;
        if record.len() > max {
            return Err(StorageError::TooLarge { len: record.len(), max });
        }
        Ok(self.shared().append(record))
    }

    /// Waits until a record and all earlier ones are durable. All waiting callers share the syncs. A caller may stop
    /// waiting at any time.
    ///
    /// # Errors
    ///
    /// The error of the write or sync. It is then unknown whether the record is durable, and the log must be opened
    /// again. `OutOfRange` if there is no such record.
    pub async fn sync(&self, index: u64) -> Result<(), StorageError> {
        let shared = self.shared();
        if index > self.last() {
            return Err(StorageError::OutOfRange { index, first: self.first(), last: self.last() });
        }
        shared.wait_for(shared.ticket(index)).await
    }

    /// The first record.
    pub fn first(&self) -> u64 {
        self.shared().log.borrow().first
    }

    /// The last record, durable or not; `first - 1` if there is none.
    pub fn last(&self) -> u64 {
        self.shared().last()
    }

    /// The last durable record.
    pub fn durable(&self) -> u64 {
        self.shared().log.borrow().last
    }

    /// The number of bytes of all segments on disk.
    pub fn bytes(&self) -> u64 {
        self.shared().log.borrow().segments.iter().map(|segment| segment.end).sum()
    }

    /// Removes records below `before`, durably: whole segments only. [`Wal::first`] is then the first remaining record.
    ///
    /// # Errors
    ///
    /// As [`Wal::sync`].
    #[boxed(?Send)]
    pub async fn truncate_prefix(&self, before: u64) -> Result<(), StorageError> {
        self.shared().usable()?;
        let ticket = self.shared().remove_below(before);
        self.shared().wait_for(ticket).await
    }

    /// Reads the durable records from `from` on.
    pub fn read(&self, from: u64) -> Reader {
        Reader::new(self.0.shared.clone(), from)
    }

    /// The location of a record's payload on disk. `None` if the record is lost, does not exist, or is not durable yet.
    pub fn locate(&self, index: u64) -> Option<Location> {
        self.shared().log.borrow().locate(index)
    }

    fn shared(&self) -> &Shared {
        &self.0.shared
    }
}

/// Returns number and payload of the record at the beginning of `bytes`, if it is valid. The bytes are from the file
/// `path` at `offset`, which is [`HEADER`] bytes before the payload. For checks, which look at a disk from outside.
pub fn decode<'a>(path: &str, offset: u64, bytes: &'a [u8]) -> Option<(u64, &'a [u8])> {
    let name = Name::parse(path.rsplit('/').next()?)?;
    let header = Header::decode(bytes, &name, offset)?;
    let payload = bytes[HEADER..].get(..header.len as usize)?;
    (header.kind == Kind::Data && crc32c::crc32c(payload) == header.payload).then_some((header.index, payload))
}

/// The first record that may be in this file of a log, if the file has records. For checks, which look at a disk from
/// outside.
pub fn first_in(path: &str) -> Option<u64> {
    Name::parse(path.rsplit('/').next()?).map(|name| name.first)
}
