//! What clients do.

use std::time::Duration;

use kit::workload::record_retried;
use seedbed::history::Op;
use seedbed::{OpError, Time, always, observe, rand, time};
use serde::Serialize;

use crate::Params;
use crate::client::Client;
use crate::events::{Answered, Asked, Audited, Contents, Listed, Reading};

/// What a client asks of the journal, as the history has it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum JournalOp {
    /// Keep a record.
    Append {
        /// Its identity.
        record: u64,
    },
    /// Return everything.
    Read,
}

/// What it gets.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum JournalRet {
    /// The record's number.
    Appended(u64),
    /// Everything.
    Contents(Contents),
}

impl Op for JournalOp {
    type Ret = JournalRet;
    const KINDS: &'static [&'static str] = &["append", "read"];

    fn kind(&self) -> &'static str {
        match self {
            JournalOp::Append { .. } => "append",
            JournalOp::Read => "read",
        }
    }
}

kit::args! {
    /// Arguments of `append`.
    // Each read and each snapshot has all records, so there are fewer of the long ones.
    #[schemars(extend("one_of" = [
        { "bytes": [0, 100], "ops": 200 },
        { "bytes": [8, 300], "ops": 150 },
        { "bytes": [8, 1_000], "ops": 80 },
        { "bytes": [0, 10_000], "ops": 20 },
    ]))]
    pub struct Append {
        /// The least and the most bytes of a record.
        #[serde(deserialize_with = "kit::workload::sizes")]
        bytes: (u64, u64) = (8, 300),
        /// Share of reads, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.1]))]
        reads: f64 = 0.03,
    } paced { think: (Time::from_millis(5), Time::from_millis(60)), deadline: Time::from_secs(3) }
}

/// Appends records that all differ, and now and then reads everything.
pub async fn append(cx: seedbed::Client<Params>, args: Append) {
    let mut client = Client::default();
    let pace = args.pace();
    let one = async |_| {
        if rand::chance(args.reads) {
            return read(&cx, &client, pace.deadline()).await;
        }
        write(&cx, &mut client, rand::between(args.bytes.0, args.bytes.1), pace.deadline()).await;
    };
    pace.run(&cx, one).await;
}

kit::args! {
    /// Arguments of `read-all`.
    pub struct ReadAll {
        /// After this time an operation is given up. The quiet phase ends earlier, and fails the run.
        #[schemars(extend("minDuration" = "1ms"))]
        deadline: Time = Time::from_secs(60),
    }
}

/// Appends an empty record, since a journal that only answers reads has not recovered. Then reads everything once.
pub async fn read_all(cx: seedbed::Client<Params>, args: ReadAll) {
    let mut client = Client::default();
    let within = args.deadline.duration();
    // A write could repair what a read would show.
    read(&cx, &client, within).await;
    write(&cx, &mut client, 0, within).await;
    read(&cx, &client, within).await;
    observe!(Audited {});
}

async fn write(cx: &seedbed::Client<Params>, client: &mut Client, len: u64, within: Duration) {
    let record = client.record(body(len));
    let id = record.id();
    let work = async {
        observe!(Asked { record: id });
        let index = until_deadline(within, client.append(&record, within)).await?;
        observe!(Answered { record: id, index });
        Ok(JournalRet::Appended(index))
    };
    let _ = record_retried(cx, JournalOp::Append { record: id }, within, work).await;
}

/// Asserts that the client retries until its deadline.
async fn until_deadline<T>(within: Duration, call: impl Future<Output = Result<T, OpError>>) -> Result<T, OpError> {
    let began = time::now();
    let result = call.await;
    always!(
        !matches!(result, Err(OpError::Unknown)) || began.elapsed() >= within,
        "journal.client-tries-to-the-end",
        "gives up after {:?}, before its deadline of {within:?}",
        began.elapsed()
    );
    result
}

async fn read(cx: &seedbed::Client<Params>, client: &Client, within: Duration) {
    let work = async {
        observe!(Reading {});
        let (records, lost) = until_deadline(within, client.read(within)).await?;
        let contents = Contents::of(&records, &lost);
        observe!(Listed { contents: contents.clone() });
        Ok(JournalRet::Contents(contents))
    };
    let _ = cx.record(JournalOp::Read, work).await;
}

/// A text of that length which is not all the same.
fn body(len: u64) -> String {
    let start = rand::below(26) as usize;
    "abcdefghijklmnopqrstuvwxyz".repeat(len as usize / 26 + 2)[start..][..len as usize].to_owned()
}
