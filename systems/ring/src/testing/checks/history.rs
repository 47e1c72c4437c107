//! The checks of what clients did and saw.

use seedbed::check::linearizable::{Operation, Outcome};
use seedbed::check::sessions::{self, Access};
use seedbed::check::{Check, Finished, Verdict, Violation};
use seedbed::collections::{Map, Set};
use seedbed::history::{Op, OpClass};
use seedbed::violation;
use serde::Serialize;

/// An operation of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum RingOp {
    /// Reads a key.
    Get {
        /// The key.
        key: String,
        /// Whether it must reflect every write that was acknowledged before it began.
        is_strict: bool,
    },
    /// Writes a key.
    Put {
        /// The key.
        key: String,
        /// The value, which no other write has.
        value: u64,
        /// The values that the client had seen.
        replaces: Vec<u64>,
        /// Whether conflicts are resolved by last-writer-wins, and not by the causal context.
        by_time: bool,
    },
    /// Deletes a key.
    Delete {
        /// The key.
        key: String,
        /// The values that the client had seen.
        replaces: Vec<u64>,
        /// As for a put.
        by_time: bool,
    },
    /// Reads all keys after the replicas have converged.
    Last,
}

impl Op for RingOp {
    /// The values that are there.
    type Ret = Vec<u64>;
    const KINDS: &'static [&'static str] = &["get", "put", "delete", "last"];

    fn kind(&self) -> &'static str {
        match self {
            RingOp::Get { .. } => "get",
            RingOp::Put { .. } => "put",
            RingOp::Delete { .. } => "delete",
            RingOp::Last => "last",
        }
    }

    fn class(&self) -> OpClass {
        if matches!(self, RingOp::Get { .. } | RingOp::Last) { OpClass::Read } else { OpClass::Write }
    }
}

/// The key of the write that follows the last read, and that this read therefore lacks.
pub const LAST_KEY: &str = "last";

/// What a run has written, and what was there in the end.
#[derive(Default)]
struct Written {
    writes: Map<u64, Put>,
    deletes: Vec<Put>,
    reads: Vec<Get>,
    /// Whether the last read has begun.
    settles: bool,
    /// None if the run did not get so far.
    last: Option<Vec<u64>>,
}

/// A read that has returned.
struct Get {
    key: String,
    is_strict: bool,
    invoked: u64,
    at: u64,
    values: Vec<u64>,
}

/// A write of a value, or a delete.
struct Put {
    key: String,
    replaces: Vec<u64>,
    by_time: bool,
    invoked: u64,
    acknowledged: Option<u64>,
}

impl Put {
    /// Whether it was acknowledged before that time. The last writer wins by this order, if clocks agree.
    fn ended_before(&self, time: u64) -> bool {
        self.acknowledged.is_some_and(|ended| ended < time)
    }

    /// Makes its key a subject of a violation, and cites it if it was acknowledged.
    fn witness(&self, violation: Violation) -> Violation {
        self.acknowledged.into_iter().fold(violation.with("key", &self.key), Violation::citing)
    }
}

impl Written {
    fn of(run: &Finished) -> Written {
        let mut all = Written::default();
        for operation in run.history.of::<RingOp>() {
            let invoked = operation.invoked;
            let acknowledged = if let Outcome::Ok { at, .. } = operation.outcome { Some(at) } else { None };
            all.settles |= operation.op == RingOp::Last;
            match (operation.op, operation.outcome) {
                (_, Outcome::Failed { .. }) => {}
                (RingOp::Put { key, .. }, _) if key == LAST_KEY => {}
                (RingOp::Put { key, value, replaces, by_time }, _) => {
                    all.writes.insert(value, Put { key, replaces, by_time, invoked, acknowledged });
                }
                (RingOp::Delete { key, replaces, by_time }, _) => {
                    all.deletes.push(Put { key, replaces, by_time, invoked, acknowledged });
                }
                (RingOp::Get { key, is_strict }, Outcome::Ok { at, ret }) => {
                    all.reads.push(Get { key, is_strict, invoked, at, values: ret });
                }
                (RingOp::Last, Outcome::Ok { ret, .. }) => all.last = Some(ret),
                (RingOp::Get { .. } | RingOp::Last, Outcome::Unknown) => {}
            }
        }
        all
    }

    /// These values, and those that their writes have replaced, directly or through others.
    fn past(&self, of: impl IntoIterator<Item = u64>) -> Set<u64> {
        let mut known = Set::new();
        let mut next = of.into_iter().collect::<Vec<u64>>();
        while let Some(value) = next.pop() {
            if known.insert(value) {
                next.extend(self.writes.get(&value).into_iter().flat_map(|put| &put.replaces));
            }
        }
        known
    }

    /// Where the last writer wins: whether these values of its key are a write or may have replaced it. Without a
    /// value, a delete must have replaced it.
    fn reflect_by_time(&self, values: &[u64], write: &Put) -> bool {
        let deletes = self.deletes.iter().filter(|delete| values.is_empty() && delete.key == write.key);
        values
            .iter()
            .filter_map(|value| self.writes.get(value))
            .chain(deletes)
            .any(|by| !by.ended_before(write.invoked))
    }

    /// The final values of a key.
    fn left(&self, key: &str) -> Vec<u64> {
        let last = self.last.iter().flatten().copied();
        last.filter(|value| self.writes.get(value).is_some_and(|put| put.key == key)).collect()
    }
}

/// No acknowledged write is lost: its value is there in the end, or was replaced by a write whose client had seen it,
/// and that one is not lost either. Where the last writer wins, a write may be replaced by any that did not end before
/// it began. And nobody reads a value that was never written. Without the workload `settle` the verdict is unknown.
pub struct NothingLost;

impl Check for NothingLost {
    const NAME: &'static str = "nothing-lost";

    fn check(run: &Finished) -> Result<Verdict, String> {
        let all = Written::of(run);
        for Get { key, at, values, .. } in &all.reads {
            if let Some(value) = values.iter().find(|value| !all.writes.contains_key(value)) {
                return Ok(Verdict::from(violation!(
                    about = "unwritten",
                    at = *at,
                    key,
                    "a client read {value} from {key}, which nobody wrote"
                )));
            }
        }
        if run.healed_ns.is_some() && !all.settles {
            return Ok(Verdict::Unknown("nothing has read what is left: add the final workload `settle`".to_owned()));
        }
        // The run has ended with another failure.
        let Some(last) = &all.last else { return Ok(Verdict::Inapplicable) };
        let deleted = all.deletes.iter().flat_map(|delete| &delete.replaces);
        let known = all.past(last.iter().chain(deleted).copied());
        let is_lost = |(value, put): &(&u64, &Put)| {
            let is_replaced =
                if put.by_time { all.reflect_by_time(&all.left(&put.key), put) } else { known.contains(value) };
            put.acknowledged.is_some() && !is_replaced
        };
        Ok(all.writes.iter().find(is_lost).map_or(Verdict::Pass, |(value, put)| {
            let key = &put.key;
            let left = all.left(key);
            let violation = violation!(
                about = "write",
                value,
                "the write of {value} to {key} was acknowledged, and is lost: {left:?} is there in the end"
            );
            Verdict::from(put.witness(violation))
        }))
    }
}

/// A value that an acknowledged write or delete has replaced is never resurrected. Where the last writer wins, a
/// delete replaces the values that were acknowledged before it began.
pub struct NoResurrection;

impl Check for NoResurrection {
    const NAME: &'static str = "no-resurrection";

    fn check(run: &Finished) -> Result<Verdict, String> {
        let all = Written::of(run);
        let acknowledged = all.writes.values().chain(&all.deletes).filter(|write| write.acknowledged.is_some());
        let replaced = all.past(acknowledged.filter(|write| !write.by_time).flat_map(|write| &write.replaces).copied());
        let deletes = || all.deletes.iter().filter(|delete| delete.by_time && delete.acknowledged.is_some());
        let delete_of = |put: &Put| deletes().find(|delete| delete.key == put.key && put.ended_before(delete.invoked));
        let is_back = |value: &&u64| replaced.contains(value) || all.writes.get(value).and_then(delete_of).is_some();
        let Some(value) = all.last.iter().flatten().find(is_back) else { return Ok(Verdict::Pass) };

        let put = all.writes.get(value);
        let replacement = all.writes.values().chain(&all.deletes).find(|write| write.replaces.contains(value));
        let witnesses = put.into_iter().chain(put.and_then(delete_of).or(replacement));
        let violation =
            violation!(value, "{value} is resurrected: it was overwritten or deleted, and is there in the end");
        Ok(Verdict::from(witnesses.fold(violation, |violation, write| write.witness(violation))))
    }
}

/// Per key: read-your-writes, monotonic reads, and writes-follow-reads. See [`sessions`]. Deleted keys are left out: a
/// read does not say that it has seen a delete. Where the last writer wins, these guarantees are not given.
pub struct SessionGuarantees;

impl Check for SessionGuarantees {
    const NAME: &'static str = "session-guarantees";

    fn check(run: &Finished) -> Result<Verdict, String> {
        let history = run.history.of::<RingOp>();
        if history.iter().any(|operation| matches!(operation.op, RingOp::Put { by_time: true, .. })) {
            return Ok(Verdict::Inapplicable);
        }
        let deleted = deleted(&history);
        let access = |op, ret| access(op, ret).filter(|access| !deleted.contains(access.key));
        Ok(sessions::check(&history, access).into())
    }
}

/// A read reflects every write that was acknowledged before it began, where the quorums of reads and writes overlap.
/// With siblings, keys that somebody has deleted are left out.
pub struct FreshReads;

impl Check for FreshReads {
    const NAME: &'static str = "fresh-reads";

    fn check(run: &Finished) -> Result<Verdict, String> {
        let all = Written::of(run);
        let by_time: Vec<&Put> = all.writes.values().chain(&all.deletes).filter(|write| write.by_time).collect();
        for Get { key, invoked, at, values, .. } in all.reads.iter().filter(|read| read.is_strict) {
            let mut due = by_time.iter().filter(|write| write.key == *key && write.ended_before(*invoked));
            if let Some(missed) = due.find(|write| !all.reflect_by_time(values, write)) {
                let violation = violation!(
                    about = "stale",
                    at = *at,
                    "a read of {key} returned {values:?}, and a later write ended before it began"
                );
                return Ok(Verdict::from(missed.witness(violation)));
            }
        }
        let history = run.history.of::<RingOp>();
        let deleted = deleted(&history);
        let access = |op, ret| {
            let is_strict = !matches!(op, &RingOp::Get { is_strict: false, .. });
            let mut access = access(op, ret).filter(|access| is_strict && !deleted.contains(access.key))?;
            // The values that a write returns come from no read quorum.
            if access.write.is_some() {
                access.found = None;
            }
            Some(access)
        };
        Ok(sessions::check_staleness(&history, access, 0).into())
    }
}

/// The keys that somebody has deleted.
fn deleted(history: &[Operation<RingOp, Vec<u64>>]) -> Set<&str> {
    let deletes = history.iter().filter(|operation| matches!(operation.op, RingOp::Delete { .. }));
    deletes.filter_map(|operation| key_of(&operation.op)).collect()
}

fn key_of(op: &RingOp) -> Option<&str> {
    match op {
        RingOp::Get { key, .. } | RingOp::Put { key, .. } | RingOp::Delete { key, .. } => Some(key),
        RingOp::Last => None,
    }
}

fn access<'h>(op: &'h RingOp, ret: Option<&'h Vec<u64>>) -> Option<Access<'h>> {
    let key = key_of(op)?;
    let found = ret.map(Vec::as_slice);
    match op {
        RingOp::Get { .. } => Some(Access::read(key, found)),
        RingOp::Put { value, replaces, by_time: false, .. } => {
            let mut access = Access::write(key, *value, replaces);
            access.found = found;
            Some(access)
        }
        _ => None,
    }
}
