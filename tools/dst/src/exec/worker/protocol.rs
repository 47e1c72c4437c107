//! The protocol between a worker and its parent: length-prefixed frames of bincode.
//!
//! The parent sends the texts of the scenarios once, so editing a file during a sweep has no effect. The worker then
//! answers requests in order. Both have the same version of Seedbed, so the protocol has no versions.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use bincode::Options;
use seedbed::boundary::Profile;
use seedbed::boundary::isolation::Diagnosis;
use seedbed::fs::FileSystem;
use seedbed::host::{Executables, HostFiles};
use seedbed::scenario::Source;
use seedbed::trace::Record;
use seedbed::{Failure, Measured, Reseed};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::capture::Capture;
use super::watchdog::Overrun;
use super::{Role, Run, RunResult};

/// The maximum size of an encoded value. It is small enough to expose a corrupt length prefix, and large enough for the
/// setup of a shard, which lists all files of its mounts in about 200 bytes each.
const LIMIT: u64 = 64 << 20;

/// The size of the length prefix of a frame.
const PREFIX_BYTES: usize = 4;

/// The bit of a length prefix that marks the frame of a record.
const IS_RECORD: u32 = 1 << 31;

/// The bytes of a batch of records.
const BATCH_BYTES: usize = 64 << 10;

/// The configuration of a worker.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Setup {
    /// The limit on its memory, in bytes.
    pub memory: Option<u64>,
    /// The limit on the CPU time of a run.
    pub timeout: Duration,
    pub role: Role,
    /// The programs of the systems, which the parent has prepared.
    pub executables: Executables,
    /// The variables that scenarios may pass on to their programs. The worker's own environment may differ.
    pub variables: BTreeMap<String, String>,
}

/// A task, as text.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TaskText {
    /// The path and the text of the scenario.
    pub source: Source,
    /// The planted bugs that are on.
    pub planted: Vec<String>,
    /// See [`Task::reseed`](super::task::Task::reseed).
    pub reseed: Option<(u64, Reseed)>,
    /// The file system, in place of the scenario's.
    pub model: Option<FileSystem>,
    /// Whether a power loss preserves all unsynced data.
    pub lossless: bool,
}

/// A request of the parent.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// The first request, which has no reply.
    Setup(Setup),
    /// The scenarios to run from now on; the reply is `Ready`. The runs that were asked for before are no longer
    /// needed, and may have no reply.
    Tasks(Vec<TaskText>),
    /// Make a run. The reply is `Ran`, after the records and the history that are asked for.
    Run(Run, Capture),
}

/// A reply of the worker.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// The tasks have been read.
    Ready,
    /// A heartbeat, which shows that the run is not blocked. The reply to the request is still to come.
    Alive,
    /// The run is about to end the worker with this failure, after it has used these files.
    Fatal(Box<Failure>, Box<HostFiles>),
    /// The run has used up its time. The worker answers no further request.
    Overran(Overrun, Profile),
    /// A run has ended.
    Ran {
        /// The run's seed, with which the parent checks that the reply matches its request.
        seed: u64,
        /// The duration of the run, in real time.
        took: Duration,
        /// The result of the run.
        result: RunResult,
        /// The field `measured` of its report, which serde skips there.
        measured: Box<Measured>,
        /// Whether the worker ends now, because the run has left state that would change later runs.
        is_last: bool,
    },
    /// A part of the history, as JSON. The values of operations need a format that describes itself.
    History { json: String, is_last: bool },
    /// What the run has done to its process.
    Diagnosis(Diagnosis),
    /// The request failed, for this reason.
    Cannot(String),
    /// A record of the run. There may be millions, so it has a [frame of its own](Outbox::record).
    // It is the last variant, since bincode would otherwise number the later ones differently on both sides.
    #[serde(skip)]
    Record(Box<Record>),
}

fn encoding() -> impl Options {
    bincode::options().with_fixint_encoding().with_limit(LIMIT)
}

/// A value as a frame: four bytes of length, little endian, and the encoding.
///
/// # Errors
///
/// If the value exceeds [`LIMIT`].
pub(crate) fn frame(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; PREFIX_BYTES];
    // With a limit, `serialize_into` would encode the value twice, to measure it first.
    value.serialize(&mut bincode::Serializer::new(&mut bytes, encoding())).map_err(io::Error::other)?;
    if (bytes.len() - PREFIX_BYTES) as u64 > LIMIT {
        return Err(io::Error::other(bincode::ErrorKind::SizeLimit));
    }
    let length = u32::try_from(bytes.len() - PREFIX_BYTES).map_err(io::Error::other)?;
    bytes[..PREFIX_BYTES].copy_from_slice(&length.to_le_bytes());
    Ok(bytes)
}

/// Writes a report as a string of bytes that the simulator has encoded. A report is most of what a worker sends, and
/// this crate is compiled without optimization.
pub(super) mod report {
    use seedbed::Report;
    use serde::{Deserialize, Deserializer, Serializer, de, ser};

    pub(crate) fn serialize<S: Serializer>(report: &Report, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&report.encode().map_err(ser::Error::custom)?)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Box<Report>, D::Error> {
        Report::decode(<&[u8]>::deserialize(from)?).map_err(de::Error::custom)
    }
}

/// A buffer of bytes that have been received but not decoded yet.
#[derive(Default)]
pub(crate) struct Inbox {
    bytes: Vec<u8>,
    /// The number of bytes at the start that have been decoded.
    decoded: usize,
}

impl Inbox {
    /// Reads from the stream once. Returns the number of bytes, which is 0 at the end of the stream.
    ///
    /// # Errors
    ///
    /// If the read fails or times out.
    pub(crate) fn fill(&mut self, mut stream: impl Read) -> io::Result<usize> {
        let mut chunk = [0; 16 * 1024];
        let read = stream.read(&mut chunk)?;
        self.bytes.drain(..self.decoded);
        self.decoded = 0;
        self.bytes.extend_from_slice(&chunk[..read]);
        Ok(read)
    }

    /// The next value, if its frame is complete.
    ///
    /// # Errors
    ///
    /// If the frame cannot be decoded.
    pub(crate) fn next<T: DeserializeOwned>(&mut self) -> Result<Option<T>, String> {
        let Some((_, bytes)) = self.next_frame()? else { return Ok(None) };
        decode(bytes).map(Some)
    }

    /// As [`Inbox::next`], for the replies of a worker, which include records.
    pub(crate) fn next_reply(&mut self) -> Result<Option<Reply>, String> {
        let Some((prefix, bytes)) = self.next_frame()? else { return Ok(None) };
        if prefix & IS_RECORD == 0 {
            return decode(bytes).map(Some);
        }
        let record = Record::decode(bytes).ok_or("a malformed record")?;
        Ok(Some(Reply::Record(Box::new(record))))
    }

    /// The prefix and the contents of the next frame, if that is complete.
    fn next_frame(&mut self) -> Result<Option<(u32, &[u8])>, String> {
        let Some((prefix, rest)) = self.bytes[self.decoded..].split_first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        let prefix = u32::from_le_bytes(*prefix);
        let length = (prefix & !IS_RECORD) as usize;
        if length as u64 > LIMIT {
            return Err(format!("an answer of {prefix} bytes"));
        }
        let Some(bytes) = rest.get(..length) else { return Ok(None) };
        self.decoded += PREFIX_BYTES + length;
        Ok(Some((prefix, bytes)))
    }
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    encoding().deserialize(bytes).map_err(|error| error.to_string())
}

/// The worker's end of the socket.
pub(crate) struct Outbox {
    stream: UnixStream,
    /// The frames that have not been written yet.
    pending: Vec<u8>,
    /// How many of the next records are sent at once. Later ones wait for their batch or for the next reply, and are
    /// lost if the process crashes first.
    pub unbatched_records: usize,
}

impl Outbox {
    pub(crate) fn new(stream: UnixStream) -> Outbox {
        Outbox { stream, pending: Vec::new(), unbatched_records: 0 }
    }

    /// Sends a reply, after the pending records.
    ///
    /// # Errors
    ///
    /// As [`send`].
    pub(crate) fn reply(&mut self, reply: &Reply) -> io::Result<()> {
        self.flush()?;
        send(&self.stream, reply)
    }

    /// Sends a record, or adds it to the batch.
    ///
    /// # Errors
    ///
    /// If the write fails.
    pub(crate) fn record(&mut self, record: &Record) -> io::Result<()> {
        // The record is encoded in place, and its length is filled in afterwards.
        let frame_start = self.pending.len();
        let contents_start = frame_start + PREFIX_BYTES;
        self.pending.extend_from_slice(&[0; PREFIX_BYTES]);
        record.encode(&mut self.pending);
        let length = (self.pending.len() - contents_start) as u32;
        self.pending[frame_start..contents_start].copy_from_slice(&(length | IS_RECORD).to_le_bytes());

        let is_urgent = self.unbatched_records > 0;
        self.unbatched_records = self.unbatched_records.saturating_sub(1);
        if is_urgent || self.pending.len() >= BATCH_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.write_all(&self.pending)?;
        self.pending.clear();
        Ok(())
    }
}

/// Writes a frame at once.
///
/// # Errors
///
/// If the write fails, or the value exceeds [`LIMIT`].
pub(crate) fn send(mut stream: impl Write, value: &impl Serialize) -> io::Result<()> {
    stream.write_all(&frame(value)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_arrive_in_any_pieces() {
        let mut bytes = frame(&Reply::Cannot("a".to_owned())).unwrap();
        bytes.extend(frame(&Reply::Ready).unwrap());
        let mut inbox = Inbox::default();
        let mut all = Vec::new();
        for byte in bytes.chunks(1) {
            assert_eq!(inbox.fill(byte).unwrap(), 1);
            all.extend(inbox.next::<Reply>().unwrap());
        }
        assert!(matches!(&all[..], [Reply::Cannot(a), Reply::Ready] if a == "a" ), "{all:?}");
    }

    #[test]
    fn a_malformed_frame_is_an_error() {
        let excessive_length: &[u8] = b"not a frame at all";
        let truncated_variant: &[u8] = &[1, 0, 0, 0, 9];
        let unknown_variant: &[u8] = &[4, 0, 0, 0, 99, 0, 0, 0];
        for nonsense in [excessive_length, truncated_variant, unknown_variant] {
            let mut inbox = Inbox::default();
            inbox.fill(nonsense).unwrap();
            assert!(inbox.next::<Reply>().is_err());
        }
    }
}
