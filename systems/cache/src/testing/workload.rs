//! What clients do.

use std::hash::{Hash, Hasher};
use std::time::Duration;

use seedbed::history::Op;
use seedbed::models::{StoreOp, StoreRet};
use seedbed::scenario::Diagnostic;
use seedbed::{Client, Time, rand, time};
use serde::{Deserialize, Serialize};

use super::metrics;
use crate::client::Cache;
use crate::{CLOCK_DRIFT, LineId, Params, Protocol};

/// An operation of a client. Where reads and writes are linearizable, they are in the history as [`StoreOp`]s.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum CacheOp {
    /// Reads a line.
    Read(LineId, MaxAge),
    /// Writes a line. No other write has this value.
    Write(LineId, u64),
}

/// For how many nanoseconds a look-aside cache may answer with an overwritten value. Other protocols have none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaxAge(pub Option<u64>);

impl MaxAge {
    /// The longest time to live, by a slow clock.
    fn of(params: &Params) -> MaxAge {
        let ttl = if params.gutters > 0 { params.ttl().max(params.gutter_ttl()) } else { params.ttl() };
        MaxAge((params.protocol == Protocol::LookAside).then(|| (ttl.as_nanos() as f64 / (1.0 - CLOCK_DRIFT)) as u64))
    }
}

/// It follows from the parameters, so it is no part of a digest.
impl Hash for MaxAge {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Op for CacheOp {
    /// What was there, or is there now.
    type Ret = u64;
    const KINDS: &'static [&'static str] = &["read", "write"];

    fn kind(&self) -> &'static str {
        match self {
            CacheOp::Read(..) => "read",
            CacheOp::Write(..) => "write",
        }
    }

    fn object(&self) -> Option<String> {
        let (CacheOp::Read(line, _) | CacheOp::Write(line, _)) = self;
        Some(line.to_string())
    }
}

kit::args! {
    /// Arguments of `mixed`.
    pub struct Mixed {
        /// Share of reads among the operations, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.1, 0.99]))]
        reads: f64 = 0.6,
    } paced { think: (Time::ZERO, Time::from_millis(20)), deadline: Time::from_secs(3) }
}

/// The last two digits of a value are the index of its client. The checks could not tell equal values apart.
pub(super) fn has_unique_values(cx: &Client<Params>) -> Result<(), Diagnostic> {
    match cx.count {
        ..=100 => Ok(()),
        count => Err(Diagnostic::error("the written values are unique on at most 100 clients")
            .label(format!("found {count}"))
            .help("set `on`")),
    }
}

/// Reads and writes random lines.
pub async fn mixed(cx: Client<Params>, args: Mixed) {
    let cache = Cache::here(&cx.params, cx.index);
    let pace = args.pace();
    let once = async |number: u64| {
        let line = rand::below(cx.params.lines.into()) as LineId;
        let op = match rand::chance(args.reads) {
            true => CacheOp::Read(line, MaxAge::of(&cx.params)),
            false => CacheOp::Write(line, number * 100 + cx.index as u64),
        };
        perform(&cx, &cache, op, pace.deadline()).await;
    };
    pace.run(&cx, once).await;
}

async fn perform(cx: &Client<Params>, cache: &Cache, op: CacheOp, within: Duration) -> bool {
    let work = async {
        match op {
            CacheOp::Read(line, _) => cache.read(line, within).await,
            CacheOp::Write(line, value) => {
                metrics::begun(value);
                cache.write(line, value, within).await.map(|()| value)
            }
        }
    };
    if cx.params.protocol != Protocol::WriteBack {
        return cx.record(op.clone(), work).await.is_ok();
    }
    let op = match op {
        CacheOp::Read(line, _) => StoreOp::Get { key: line.to_string() },
        CacheOp::Write(line, value) => StoreOp::Put { key: line.to_string(), value: value.to_string() },
    };
    let is_read = matches!(op, StoreOp::Get { .. });
    let ret = |value: u64| match is_read {
        true => StoreRet::Value((value > 0).then(|| value.to_string())),
        false => StoreRet::Done,
    };
    cx.record(op, async { work.await.map(ret) }).await.is_ok()
}

kit::args! {
    /// Arguments of `each`.
    pub struct Each {
        /// An attempt times out after this time.
        #[schemars(extend("minDuration" = "1ms"))]
        deadline: Time = Time::from_secs(2),
    }
}

/// Waits until every cache has heard of the client's earlier writes. Then reads and writes every line, and tries until
/// it has: a line that nobody gets is a failure. So is a cache that never hears of the writes, and a session that is
/// over and never recovered.
pub async fn each(cx: Client<Params>, args: Each) {
    let cache = Cache::here(&cx.params, cx.index);
    let within = args.deadline.duration();
    // A cache that has restarted hears of the writes before it, also if there are no more.
    cache.settle().await;
    // Beyond all values of `mixed`.
    let mut value = (1 << 60) + cx.index as u64;
    for line in 0..cx.params.lines {
        for writes in [false, true, false] {
            loop {
                // An attempt that seems to have failed may take effect later.
                value += 100;
                let op = if writes { CacheOp::Write(line, value) } else { CacheOp::Read(line, MaxAge::of(&cx.params)) };
                if perform(&cx, &cache, op, within).await {
                    break;
                }
                time::sleep(Duration::from_millis(20)).await;
            }
        }
    }
    cache.settle().await;
}
