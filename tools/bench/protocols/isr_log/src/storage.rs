//! Durable files. Every operation is retried until the disk works again, so callers see no errors.

use std::io;
use std::time::Duration;

use seedbed::{codec, fs, time};

use crate::messages::{Position, Record};

async fn retry<T>(path: &str, attempt: impl AsyncFn() -> io::Result<T>) -> T {
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => tracing::warn!(path, %error, "the disk has failed"),
        }
        time::sleep(Duration::from_millis(50)).await;
    }
}

/// Returns the contents of a file, if it exists.
pub(crate) async fn read(path: &str) -> Option<Vec<u8>> {
    retry(path, async || match fs::read(path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => bytes.map(Some),
    })
    .await
}

/// Replaces a file atomically and durably, and returns the new one.
pub(crate) async fn replace(path: &str, bytes: &[u8]) -> fs::File {
    let draft = format!("{path}.new");
    retry(path, async || {
        let file = fs::File::create(&draft).await?;
        file.write_all_at(bytes, 0).await?;
        file.sync_all().await?;
        fs::rename(&draft, path).await?;
        fs::sync_dir("").await?;
        Ok(file)
    })
    .await
}

/// The records of one partition. In the file, each is preceded by its length and a checksum.
pub(crate) struct Log {
    path: String,
    file: fs::File,
    records: Vec<Record>,
}

impl Log {
    /// Recovers the records up to the first damaged one.
    pub(crate) async fn open(partition: usize) -> Log {
        let path = format!("partition-{partition}.log");
        let bytes = read(&path).await.unwrap_or_default();
        let mut records = Vec::new();
        let mut rest = bytes.as_slice();
        while let Some((record, after)) = decode(&path, records.len(), rest) {
            records.push(record);
            rest = after;
        }
        if !rest.is_empty() {
            tracing::warn!(path, bytes = rest.len(), "dropping a torn tail");
        }
        // If the last process was killed before its sync, some of the records are only in the page cache.
        let file = replace(&path, &bytes[..bytes.len() - rest.len()]).await;
        Log { path, file, records }
    }

    pub(crate) fn records(&self) -> &[Record] {
        &self.records
    }

    pub(crate) fn end(&self) -> usize {
        self.records.len()
    }

    /// Returns the position after the first `end` records.
    pub(crate) fn position(&self, end: usize) -> Position {
        Position { end, last_epoch: self.records[..end].last().map_or(0, |record| record.epoch) }
    }

    /// Returns the number of records from this epoch and earlier ones.
    pub(crate) fn end_of_epoch(&self, epoch: u64) -> usize {
        self.records.partition_point(|record| record.epoch <= epoch)
    }

    /// Adds records, which are durable on return if `sync` is set.
    pub(crate) async fn append(&mut self, records: Vec<Record>, sync: bool) {
        let first = self.end();
        self.records.extend(records);
        let mut result = self.file.append(&self.encode(first)).await.map(drop);
        if sync && result.is_ok() {
            result = self.file.sync_data().await;
        }
        if let Err(error) = result {
            // A failed sync drops the dirty pages, so another sync would not save them.
            tracing::warn!(path = self.path, %error, "rewriting the log");
            self.file = replace(&self.path, &self.encode(0)).await;
        }
    }

    /// Durably removes all but the first `end` records.
    pub(crate) async fn truncate(&mut self, end: usize) {
        self.records.truncate(end);
        self.file = replace(&self.path, &self.encode(0)).await;
    }

    fn encode(&self, first: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (offset, record) in self.records.iter().enumerate().skip(first) {
            let body = codec::encode(record).expect("a record is small");
            bytes.extend((body.len() as u32).to_le_bytes());
            bytes.extend(checksum(&self.path, offset, &body));
            bytes.extend(body);
        }
        bytes
    }
}

/// Returns the first record of `bytes` and what follows it, unless the record is damaged.
fn decode<'a>(path: &str, offset: usize, bytes: &'a [u8]) -> Option<(Record, &'a [u8])> {
    let (length, bytes) = bytes.split_first_chunk()?;
    let (sum, bytes) = bytes.split_first_chunk()?;
    let (body, rest) = bytes.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    if *sum != checksum(path, offset, body) {
        return None;
    }
    Some((codec::decode(body).ok()?, rest))
}

/// FNV-1a. It covers the record's place too, because a power loss can leave another file's data in the tail.
fn checksum(path: &str, offset: usize, body: &[u8]) -> [u8; 4] {
    let bytes = path.bytes().chain((offset as u64).to_le_bytes()).chain(body.iter().copied());
    bytes.fold(0x811c_9dc5_u32, |sum, byte| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193)).to_le_bytes()
}
