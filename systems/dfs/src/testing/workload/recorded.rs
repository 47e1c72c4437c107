//! A client whose operations on the content of files go into the history, where the checks find them.

use std::time::Duration;

use seedbed::{Client as Context, OpError, rand};

use crate::Params;
use crate::client::{Client, Error};
use crate::testing::checks::{FileOp, FileRet};
use crate::testing::metrics;

/// See the module.
pub(super) struct Recorded<'c> {
    pub cx: &'c Context<Params>,
    pub client: Client,
    /// The bytes of a part of a file, of which whole words of 8 are used.
    pub slot_bytes: usize,
    /// An operation times out after this time.
    pub within: Duration,
}

impl Recorded<'_> {
    /// Fills a part of a file with a value.
    pub(super) async fn write(&mut self, file: &str, slot: u32, value: u64) -> Result<FileRet, OpError> {
        let bytes = value.to_le_bytes().repeat(self.slot_bytes / 8);
        let offset = u64::from(slot) * bytes.len() as u64;
        let write = async {
            metrics::begun(value);
            self.client.write(file, offset, &bytes, self.within).await?;
            metrics::done(value);
            Ok(FileRet::Written { handles: self.client.cached_handles(file, offset, bytes.len()) })
        };
        record(self.cx, FileOp::Write { file: file.to_owned(), slot, value }, write).await
    }

    /// Appends a record that has a value so many times.
    pub(super) async fn append(&mut self, file: &str, value: u64, times: u64) -> Result<FileRet, OpError> {
        let append = async {
            metrics::begun(value);
            let offset = self.client.append(file, &value.to_le_bytes().repeat(times as usize), self.within).await?;
            metrics::done(value);
            Ok(FileRet::Appended { offset, handles: self.client.cached_handles(file, offset, 1) })
        };
        record(self.cx, FileOp::Append { file: file.to_owned(), value }, append).await
    }

    /// The values of a part of a file. If it is fresh, the client asks the master where the chunk is.
    pub(super) async fn read(&mut self, file: &str, slot: u32, is_fresh: bool) -> Result<FileRet, OpError> {
        let known_ns = if is_fresh { 0 } else { self.cx.params.location_ttl.nanos() * 11 / 10 };
        if is_fresh {
            self.client.forget();
        }
        let len = self.slot_bytes / 8 * 8;
        let read = async {
            // Some reads begin earlier, and so go over chunks that end early.
            let before = if rand::chance(0.2) { rand::below(u64::from(slot) + 1) } else { 0 };
            let from = (u64::from(slot) - before) * len as u64;
            let skipped = before as usize * len;
            let bytes = self.client.read(file, from, skipped + len, self.within).await?;
            let word = |word: &[u8]| u64::from_le_bytes(word.try_into().expect("eight bytes"));
            let mut values: Vec<u64> = bytes[skipped..].chunks(8).map(word).collect();
            values.dedup();
            Ok(FileRet::Read { values, handles: self.client.cached_handles(file, from + skipped as u64, len) })
        };
        record(self.cx, FileOp::Read { file: file.to_owned(), slot, known_ns }, read).await
    }

    /// The records of a file.
    pub(super) async fn records(&mut self, file: &str) -> Result<FileRet, OpError> {
        let read = async {
            let records = self.client.records(file, self.within).await?;
            let value = |payload: &[u8]| payload.first_chunk().map_or(u64::MAX, |word| u64::from_le_bytes(*word));
            Ok(FileRet::Records(records.iter().map(|of| (of.offset, value(&of.payload), of.id)).collect()))
        };
        record(self.cx, FileOp::Records { file: file.to_owned() }, read).await
    }

    /// Copies a file or a directory.
    pub(super) async fn snapshot(&mut self, from: &str, to: &str) -> Result<FileRet, OpError> {
        let copy = async { self.client.snapshot(from, to, self.within).await.map(|()| FileRet::Done) };
        record(self.cx, FileOp::Snapshot { from: from.to_owned(), to: to.to_owned() }, copy).await
    }
}

async fn record(
    cx: &Context<Params>,
    op: FileOp,
    work: impl Future<Output = Result<FileRet, Error>>,
) -> Result<FileRet, OpError> {
    let call = cx.invoke(op);
    let result = work.await;
    let is_refused = matches!(result, Err(Error::Name(_) | Error::TooLong(_)));
    if is_refused || matches!(result, Err(Error::Full)) {
        call.expect_failure();
    }
    let outcome = result.map_err(OpError::from);
    if is_refused {
        call.refuse()
    } else {
        call.end_with(outcome.clone())
    }
    outcome
}
