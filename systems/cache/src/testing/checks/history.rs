//! The check of what clients read with a directory or a look-aside cache, judged from the history alone.

use seedbed::check::linearizable::{Operation, Outcome};
use seedbed::check::{Check, Finished, Verdict, Violation};
use seedbed::collections::Map;
use seedbed::violation;

use crate::LineId;
use crate::testing::workload::{CacheOp, MaxAge};

/// A read returns 0 or a value that was written to its line.
///
/// With a look-aside cache, the value was not overwritten for longer than the read's [`MaxAge`]. With a directory,
/// writes may be lost, and a history does not show when that is allowed. But once a read has returned an older value,
/// the write is lost for good.
pub struct ValidReads;

impl Check for ValidReads {
    const NAME: &'static str = "valid-reads";

    fn check(run: &Finished) -> Result<Verdict, String> {
        Ok(judge(&run.history.of::<CacheOp>()).into())
    }
}

/// The end of a write with an unknown outcome.
const NEVER: u64 = u64::MAX;

/// The operations on one line, in the order of invocation.
#[derive(Default)]
struct Line {
    /// When each write began and ended.
    writes: Vec<(u64, u64)>,
    /// For each value, when its first write began and its last one ended. A workload that runs again repeats values.
    values: Map<u64, (u64, u64)>,
    reads: Vec<Read>,
}

struct Read {
    invoked: u64,
    at: u64,
    value: u64,
    max_age: MaxAge,
}

fn judge(history: &[Operation<CacheOp, u64>]) -> Result<(), Violation> {
    let mut lines: Map<LineId, Line> = Map::new();
    for &Operation { ref op, invoked, ref outcome, .. } in history {
        match (op, outcome) {
            (&CacheOp::Read(line, max_age), &Outcome::Ok { at, ret }) => {
                lines.entry(line).or_default().reads.push(Read { invoked, at, value: ret, max_age });
            }
            (CacheOp::Read(..), _) | (_, Outcome::Failed { .. }) => {}
            (&CacheOp::Write(line, value), _) => {
                let ended = if let Outcome::Ok { at, .. } = outcome { *at } else { NEVER };
                let line = lines.entry(line).or_default();
                line.writes.push((invoked, ended));
                let span = line.values.entry(value).or_insert((invoked, ended));
                span.1 = span.1.max(ended);
            }
        }
    }
    let found = lines.iter_mut().filter_map(|(id, line)| line.judge(*id).err());
    found.min_by_key(|violation| violation.at_ns).map_or(Ok(()), Err)
}

impl Line {
    fn judge(&mut self, id: LineId) -> Result<(), Violation> {
        self.values.entry(0).or_default().0 = 0;
        // From here on, each write has the earliest end among itself and those that began later.
        for nth in (1..self.writes.len()).rev() {
            self.writes[nth - 1].1 = self.writes[nth - 1].1.min(self.writes[nth].1);
        }
        for (nth, read) in self.reads.iter().enumerate() {
            let wrong = |about: &str, read: &Read, why: &str| {
                violation!(about, at = read.at, line = id, "a read of line {id} returned {}, {why}", read.value)
            };
            let Some(&(_, written)) = self.values.get(&read.value).filter(|(begun, _)| *begun <= read.at) else {
                return Err(wrong("unwritten", read, "which nobody had written there"));
            };
            let newer = self.writes.get(self.writes.partition_point(|(begun, _)| *begun <= written));
            let overwritten = newer.map_or(NEVER, |(_, ended)| *ended);
            let age = read.invoked.saturating_sub(overwritten);
            match read.max_age.0 {
                Some(most) if age > most => {
                    let why = format!("which was overwritten {} ms before", age / 1_000_000);
                    return Err(wrong("stale", read, &why).citing(overwritten));
                }
                None if age > 0 => {
                    let is_lost = |&(begun, ended): &(u64, u64)| written < begun && ended < read.invoked;
                    let mut later = self.reads[nth..].iter().filter(|later| read.at < later.invoked);
                    if let Some(back) = later.find(|later| self.values.get(&later.value).is_some_and(is_lost)) {
                        let why = format!("which was lost: an earlier read returned the older {}", read.value);
                        return Err(wrong("resurrected", back, &why)
                            .citing(read.at)
                            .citing(self.values[&back.value].1));
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The violation if 1 and then 2 are written until the time 40, and then these values are read at these times.
    fn about(max_age: Option<u64>, reads: &[(u64, u64)]) -> String {
        let write = |value| Operation::ok(0, value * 20 - 10..value * 20, CacheOp::Write(7, value), value);
        let read = |&(at, value): &(u64, u64)| Operation::ok(1, at..at + 1, CacheOp::Read(7, MaxAge(max_age)), value);
        let history: Vec<_> = [write(1), write(2)].into_iter().chain(reads.iter().map(read)).collect();
        judge(&history).map_or_else(|violation| violation.about, |()| String::new())
    }

    #[test]
    fn a_value_was_written_before_it_is_read() {
        assert_eq!(about(None, &[(5, 0), (29, 2)]), "");
        assert_eq!(about(None, &[(28, 2)]), "unwritten");
        assert_eq!(about(Some(9), &[(50, 3)]), "unwritten");
    }

    #[test]
    fn a_cached_value_expires() {
        assert_eq!(about(Some(9), &[(29, 0), (45, 2), (49, 1), (60, 2)]), "");
        assert_eq!(about(Some(9), &[(50, 1)]), "stale");
        assert_eq!(about(Some(9), &[(30, 0)]), "stale");
    }

    #[test]
    fn a_lost_write_stays_lost() {
        assert_eq!(about(None, &[(40, 1), (50, 2), (60, 1), (70, 0)]), "");
        assert_eq!(about(None, &[(41, 1), (50, 2)]), "resurrected");
        assert_eq!(about(None, &[(50, 0), (60, 1)]), "resurrected");
    }
}
