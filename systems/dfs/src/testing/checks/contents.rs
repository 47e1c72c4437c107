//! The checks of file contents, judged from the history of clients.

use seedbed::check::linearizable::{Operation, Outcome};
use seedbed::check::{Check, Finished, Verdict, Violation};
use seedbed::collections::{Map, Set};
use seedbed::history::{Op, OpClass};
use seedbed::violation;
use serde::Serialize;

use crate::Handle;

/// An operation on the content of a file.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum FileOp {
    /// Fills a part of a file with a value, which no other write has.
    Write {
        /// The file.
        file: String,
        /// The number of the part.
        slot: u32,
        /// The value.
        value: u64,
    },
    /// Reads a part of a file.
    Read {
        /// The file.
        file: String,
        /// The number of the part.
        slot: u32,
        /// For so long the client may have cached the chunk's location, in nanoseconds.
        known_ns: u64,
    },
    /// Appends a record with this value, which no other record has.
    Append {
        /// The file.
        file: String,
        /// The value.
        value: u64,
    },
    /// Reads all records of a file.
    Records {
        /// The file.
        file: String,
    },
    /// Makes a copy of a file or a directory. Nobody writes the copy.
    Snapshot {
        /// The file or the directory.
        from: String,
        /// The copy, which has a name of its own.
        to: String,
    },
}

/// What an operation on the content of a file returns. No verdict depends on the handles: they link a violation to
/// the events of the servers, which know chunks but no files.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum FileRet {
    /// The snapshot is made.
    Done,
    /// The part is written.
    Written {
        /// The chunks that were written.
        handles: Vec<Handle>,
    },
    /// The content of a part.
    Read {
        /// The values that are in the part, in the order in which they follow each other.
        values: Vec<u64>,
        /// The chunks that were read.
        handles: Vec<Handle>,
    },
    /// The record is appended.
    Appended {
        /// Its offset in the file.
        offset: u64,
        /// The chunk that was written.
        handles: Vec<Handle>,
    },
    /// The records: where each is, its value, and its id.
    Records(Vec<(u64, u64, u64)>),
}

impl FileRet {
    fn handles(&self) -> &[Handle] {
        match self {
            FileRet::Written { handles } | FileRet::Read { handles, .. } | FileRet::Appended { handles, .. } => handles,
            FileRet::Done | FileRet::Records(_) => &[],
        }
    }
}

impl Op for FileOp {
    type Ret = FileRet;
    const KINDS: &'static [&'static str] = &["write", "read", "append", "records", "snapshot"];

    fn kind(&self) -> &'static str {
        match self {
            FileOp::Write { .. } => "write",
            FileOp::Read { .. } => "read",
            FileOp::Append { .. } => "append",
            FileOp::Records { .. } => "records",
            FileOp::Snapshot { .. } => "snapshot",
        }
    }

    fn object(&self) -> Option<String> {
        match self {
            FileOp::Write { file, .. }
            | FileOp::Read { file, .. }
            | FileOp::Append { file, .. }
            | FileOp::Records { file } => Some(file.clone()),
            FileOp::Snapshot { .. } => None,
        }
    }

    fn class(&self) -> OpClass {
        if matches!(self, FileOp::Read { .. } | FileOp::Records { .. }) { OpClass::Read } else { OpClass::Write }
    }
}

/// When an operation began, when it ended well, and which chunks it used. One with an unknown outcome has no end.
#[derive(Clone, Copy, Debug)]
struct Span<'h> {
    invoked: u64,
    ended: Option<u64>,
    handles: &'h [Handle],
}

impl<'h> Span<'h> {
    /// None if the operation had no effect.
    fn of(operation: &'h Operation<FileOp, FileRet>) -> Option<Span<'h>> {
        let invoked = operation.invoked;
        match &operation.outcome {
            Outcome::Ok { at, ret } => Some(Span { invoked, ended: Some(*at), handles: ret.handles() }),
            Outcome::Failed { .. } => None,
            Outcome::Unknown => Some(Span { invoked, ended: None, handles: &[] }),
        }
    }

    fn is_before(self, other: Span) -> bool {
        self.ended.is_some_and(|ended| ended < other.invoked)
    }
}

/// Cites these operations, and makes their chunks the subjects of a violation.
fn witnessed_by(violation: Violation, operations: &[Span]) -> Violation {
    let handles = operations.iter().flat_map(|span| span.handles);
    let violation = handles.fold(violation, |violation, handle| violation.with("handle", handle));
    operations.iter().filter_map(|span| span.ended).fold(violation, Violation::citing)
}

/// A read returns the last write that was acknowledged before it began, or a concurrent one: each word is a *regular
/// register* (Lamport, "On Interprocess Communication", 1986). A snapshot counts as a read whose result stays.
pub struct RegularReads;

/// The writes of a part of a file, by value.
type Writes<'h> = Map<(String, u32), Map<u64, Span<'h>>>;

impl Check for RegularReads {
    const NAME: &'static str = "regular-reads";

    fn check(run: &Finished) -> Result<Verdict, String> {
        Ok(regular_reads(&run.history.of::<FileOp>()).into())
    }
}

fn regular_reads(history: &[Operation<FileOp, FileRet>]) -> Result<(), Violation> {
    let mut writes: Writes = Default::default();
    let mut snapshots: Map<&str, (&str, Span)> = Default::default();
    for operation in history {
        let Some(span) = Span::of(operation) else { continue };
        match &operation.op {
            FileOp::Write { file, slot, value } => {
                writes.entry((file.clone(), *slot)).or_default().insert(*value, span);
            }
            FileOp::Snapshot { from, to } => drop(snapshots.insert(to, (from, span))),
            _ => {}
        }
    }
    for operation in history {
        let (FileOp::Read { file, slot, known_ns }, Outcome::Ok { at, ret: FileRet::Read { values, handles } }) =
            (&operation.op, &operation.outcome)
        else {
            continue;
        };
        // A copy has what was there when it was made.
        let mut read = Span { invoked: operation.invoked.saturating_sub(*known_ns), ended: Some(*at), handles };
        let mut source = file.clone();
        // The bound ends a cycle of copies, which an edited export may have.
        for _ in 0..snapshots.len() {
            let Some((from, made)) = source_of(&snapshots, &source) else { break };
            source = from;
            read = Span { handles, ..made };
        }
        let none = Map::new();
        let all = writes.get(&(source, *slot)).unwrap_or(&none);
        for value in values {
            let begin = Span { invoked: 0, ended: Some(0), handles: &[] };
            let Some(write) = all.get(value).copied().or((*value == 0).then_some(begin)) else {
                let violation = violation!(
                    about = "unwritten",
                    at = *at,
                    "part {slot} of {file} has {value}, which nobody wrote there"
                );
                return Err(witnessed_by(violation, &[read]));
            };
            if read.is_before(write) {
                let violation = violation!(
                    about = "later",
                    at = *at,
                    "part {slot} of {file} has {value}, which was written after the snapshot"
                );
                return Err(witnessed_by(violation, &[read, write]));
            }
            let newer = all.iter().find(|(_, other)| write.is_before(**other) && other.is_before(read));
            if let Some((newer, missed)) = newer {
                let violation = violation!(
                    about = "stale",
                    at = *at,
                    expected = newer,
                    actual = value,
                    "a read of part {slot} of {file} missed an acknowledged write"
                );
                return Err(witnessed_by(violation, &[read, *missed]));
            }
        }
    }
    Ok(())
}

/// The file of which this one is a copy, if it is one, and when that was made. The copy may be in a directory that was
/// copied.
fn source_of<'h>(snapshots: &Map<&str, (&str, Span<'h>)>, file: &str) -> Option<(String, Span<'h>)> {
    let ends = file.match_indices('/').map(|(at, _)| at).chain([file.len()]);
    ends.map(|end| file.split_at(end)).find_map(|(path, rest)| {
        let (from, made) = snapshots.get(path)?;
        Some((format!("{from}{rest}"), *made))
    })
}

/// An acknowledged record is at its offset whenever the file is read, nothing else is read as a record, and duplicates
/// of a record have one id.
pub struct RecordsStay;

impl Check for RecordsStay {
    const NAME: &'static str = "records-stay";

    fn check(run: &Finished) -> Result<Verdict, String> {
        Ok(records_stay(&run.history.of::<FileOp>()).into())
    }
}

fn records_stay(history: &[Operation<FileOp, FileRet>]) -> Result<(), Violation> {
    let mut appended: Map<&str, Map<u64, (Span, Option<u64>)>> = Map::new();
    for operation in history {
        let (FileOp::Append { file, value }, Some(span)) = (&operation.op, Span::of(operation)) else { continue };
        let at = match &operation.outcome {
            Outcome::Ok { ret: FileRet::Appended { offset, .. }, .. } => Some(*offset),
            _ => None,
        };
        appended.entry(file).or_default().insert(*value, (span, at));
    }
    for operation in history {
        let (FileOp::Records { file }, Outcome::Ok { at, ret: FileRet::Records(found) }) =
            (&operation.op, &operation.outcome)
        else {
            continue;
        };
        let read = Span { invoked: operation.invoked, ended: Some(*at), handles: &[] };
        let none = Map::new();
        let all = appended.get(file.as_str()).unwrap_or(&none);
        if let Some((offset, value, _)) = found.iter().find(|(_, value, _)| !all.contains_key(value)) {
            return Err(violation!(
                about = "unwritten",
                at = *at,
                file,
                "{file} has the record {value} at {offset}, which nobody appended"
            ));
        }
        let mut ids = Map::new();
        if let Some((_, value, _)) =
            found.iter().find(|(_, value, id)| ids.insert(value, id).is_some_and(|of| of != id))
        {
            let violation =
                violation!(about = "ids", at = *at, "{file} has the record {value} twice, with different ids");
            return Err(witnessed_by(violation, &[all[value].0]));
        }
        let places: Set<(u64, u64)> = found.iter().map(|(offset, value, _)| (*offset, *value)).collect();
        for (value, (append, offset)) in all {
            if let Some(offset) = offset
                && append.is_before(read)
                && !places.contains(&(*offset, *value))
            {
                let violation = violation!(
                    about = "lost",
                    at = *at,
                    "{file} does not have the record {value} at {offset}, where it was appended"
                );
                return Err(witnessed_by(violation, &[*append]));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn done(op: FileOp, invoked: u64, at: u64, ret: FileRet) -> Operation<FileOp, FileRet> {
        Operation::new(0, invoked, op, Outcome::Ok { at, ret })
    }

    fn write(value: u64, invoked: u64, at: u64) -> Operation<FileOp, FileRet> {
        done(FileOp::Write { file: "f".into(), slot: 0, value }, invoked, at, FileRet::Written { handles: vec![8] })
    }

    fn read(file: &str, invoked: u64, values: &[u64]) -> Operation<FileOp, FileRet> {
        let op = FileOp::Read { file: file.into(), slot: 0, known_ns: 5 };
        done(op, invoked, invoked + 10, FileRet::Read { values: values.to_vec(), handles: vec![7] })
    }

    fn about(verdict: Result<(), Violation>) -> String {
        verdict.map_or_else(|violation| violation.about, |()| String::new())
    }

    #[test]
    fn a_read_returns_the_last_write_or_one_under_way() {
        let mut history = vec![write(1, 10, 20), write(2, 30, 50), write(3, 45, 60)];
        let verdict = |history: &mut Vec<_>, invoked, values: &[u64]| {
            history.push(read("f", invoked, values));
            let found = about(regular_reads(history));
            history.pop();
            found
        };
        for (invoked, values, expected) in [
            (0, &[0][..], ""),
            (26, &[0], "stale"),
            // The client may have remembered an older place.
            (24, &[0], ""),
            (26, &[1, 2], ""),
            (70, &[2, 3], ""),
            (70, &[1], "stale"),
            (70, &[3, 7], "unwritten"),
        ] {
            assert_eq!(verdict(&mut history, invoked, values), expected, "{values:?} at {invoked}");
        }
        let mut unknown = write(4, 100, 0);
        unknown.outcome = Outcome::Unknown;
        history.push(unknown);
        assert_eq!(verdict(&mut history, 900, &[4]), "", "it may still be under way");
    }

    #[test]
    fn a_stale_read_names_the_missed_write_and_the_chunks_of_both() {
        let mentions = regular_reads(&[write(1, 10, 20), read("f", 30, &[0])]).unwrap_err().mentions;

        let subjects = mentions.subjects.iter().map(|subject| format!("{} {}", subject.name, subject.value));
        assert_eq!(Vec::from_iter(subjects), ["handle 7", "handle 8"]);
        assert_eq!(mentions.times_ns, [40, 20]);
    }

    #[test]
    fn a_copy_has_nothing_of_later_writes() {
        let copy = FileOp::Snapshot { from: "f".into(), to: "copy".into() };
        let mut history = vec![write(1, 10, 20), done(copy, 30, 40, FileRet::Done), write(2, 50, 60)];
        history.push(read("copy", 90, &[1]));
        assert_eq!(about(regular_reads(&history)), "");
        history.push(read("copy", 90, &[2]));
        assert_eq!(about(regular_reads(&history)), "later");
        history.pop();
        history.push(read("copy", 90, &[0]));
        assert_eq!(about(regular_reads(&history)), "stale");
    }

    #[test]
    fn a_copy_of_a_directory_has_what_was_in_it() {
        let copy = |from: &str, to: &str| FileOp::Snapshot { from: from.into(), to: to.into() };
        let mut history = vec![
            write(1, 10, 20),
            done(copy("f", "dir/a"), 30, 40, FileRet::Done),
            write(2, 50, 60),
            done(copy("dir", "all"), 70, 80, FileRet::Done),
        ];
        for (value, expected) in [(1, ""), (2, "later"), (0, "stale")] {
            history.push(read("all/a", 90, &[value]));
            assert_eq!(about(regular_reads(&history)), expected, "{value}");
            history.pop();
        }
    }

    #[test]
    fn records_are_where_they_were_appended() {
        let append = |value| FileOp::Append { file: "f".into(), value };
        let records = |found: &[(u64, u64, u64)]| {
            let found = found.iter().map(|(offset, value, id)| (*offset, *value, *id)).collect();
            let history = [
                done(append(1), 10, 20, FileRet::Appended { offset: 0, handles: vec![7] }),
                Operation::new(0, 20, append(2), Outcome::Unknown),
                done(FileOp::Records { file: "f".into() }, 30, 40, FileRet::Records(found)),
            ];
            about(records_stay(&history))
        };
        assert_eq!(records(&[(0, 1, 7)]), "");
        assert_eq!(records(&[(0, 1, 7), (40, 2, 8), (80, 1, 7)]), "");
        assert_eq!(records(&[(0, 1, 7), (80, 1, 9)]), "ids");
        assert_eq!(records(&[(80, 1, 7)]), "lost");
        assert_eq!(records(&[(0, 1, 7), (40, 3, 9)]), "unwritten");
    }
}
