//! The shared storage: the lines, and a write-ahead log for each session. A replicated state machine.
//!
//! Safety here rests on fencing, not on clocks. A log is closed before it is replayed, and accepts no records from then
//! on. A line accepts only versions that are greater than its own, and a version begins with the number of the lock's
//! grant.

use rsm::{At, StateMachine};
use seedbed::collections::Map;
use seedbed::{always, observe, planted};
use serde::{Deserialize, Serialize};

use super::events::Logged;
use super::locks::SessionId;
use crate::notes::Stored;
use crate::{Epoch, LineId};

/// A change of a line: the grant by which it was made, and its number within the grant, from 1.
pub type Version = (Epoch, u32);

/// A record of a log: a line's new value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The line.
    pub line: LineId,
    /// Its version from now on.
    pub version: Version,
    /// The value.
    pub value: u64,
}

/// What changes the state. Each command is idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Begins the log of a session: [`Reply::Done`]. Sessions that are older than another one with a log come too late.
    Begin(SessionId),
    /// Adds a record to a log: [`Reply::Logged`].
    Append(SessionId, Record),
    /// Changes a line, unless it has that version or a later one: [`Reply::Done`].
    Write(Record),
    /// Removes the records up to this number, which are in the lines by now: [`Reply::Done`].
    Trim(SessionId, u64),
    /// Closes a log: [`Reply::Records`].
    Close(SessionId),
    /// Removes a log: [`Reply::Done`].
    Remove(SessionId),
}

/// The reply to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// Done.
    Done,
    /// The record is in the log, with this number. So many records are there.
    Logged(u64, usize),
    /// The records of the log in order.
    Records(Vec<Record>),
    /// The log is closed, or there is none.
    Closed,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Log {
    is_closed: bool,
    /// The number of the last record that was ever added.
    last: u64,
    records: Map<u64, Record>,
}

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Storage {
    lines: Map<LineId, (Version, u64)>,
    logs: Map<SessionId, Log>,
    /// The greatest session that ever had a log, or was to be replayed.
    newest: SessionId,
}

impl Storage {
    fn append(&mut self, session: SessionId, record: Record) -> Reply {
        if planted!("cache.late-records-taken") {
            self.logs.entry(session).or_default().is_closed = false;
        }
        let Some(log) = self.logs.get_mut(&session).filter(|log| !log.is_closed) else { return Reply::Closed };
        if let Some((number, _)) = log.records.iter().find(|(_, other)| **other == record) {
            return Reply::Logged(*number, log.records.len());
        }
        log.last += 1;
        log.records.insert(log.last, record);
        observe!(Logged { line: record.line, value: record.value });
        Reply::Logged(log.last, log.records.len())
    }

    /// Whether the line has this change, or a later one.
    fn has(&self, record: &Record) -> bool {
        self.query(&record.line).0 >= record.version
    }

    /// The records of a log that are not written back.
    fn dirty<'a>(&'a self, log: &'a Log) -> impl Iterator<Item = &'a Record> {
        log.records.values().filter(|record| !self.has(record))
    }

    fn execute(&mut self, command: Command) -> Reply {
        match command {
            Command::Begin(session) if self.logs.contains_key(&session) => {}
            Command::Begin(session) if session <= self.newest => return Reply::Closed,
            Command::Begin(session) => {
                self.newest = session;
                self.logs.insert(session, Log::default());
            }
            Command::Append(session, record) => return self.append(session, record),
            Command::Write(Record { line, version, value }) => {
                let held = self.lines.entry(line).or_default();
                let mut is_newer = version > held.0;
                if planted!("cache.versions-ignored") {
                    is_newer = true;
                }
                if is_newer {
                    *held = (version, value);
                }
            }
            Command::Trim(session, upto) => {
                if let Some(log) = self.logs.get_mut(&session) {
                    log.records = log.records.split_off(&(upto + 1));
                }
            }
            Command::Close(session) => {
                // A log that has not begun by now never will.
                self.newest = self.newest.max(session);
                let Some(log) = self.logs.get_mut(&session) else { return Reply::Records(Vec::new()) };
                log.is_closed = true;
                return Reply::Records(log.records.values().copied().collect());
            }
            Command::Remove(session) => drop(self.logs.remove(&session)),
        }
        Reply::Done
    }
}

impl StateMachine for Storage {
    type Command = Command;
    type Reply = Reply;
    type Query = LineId;
    /// The version and the value of the line.
    type Answer = (Version, u64);

    fn apply(&mut self, at: &At, command: Command) -> Reply {
        let dirty: Vec<Record> = self.logs.values().flat_map(|log| self.dirty(log)).copied().collect();
        let written =
            if let Command::Write(record) = command { Some((record.line, self.query(&record.line))) } else { None };
        let reply = self.execute(command);
        let is_logged = |record: &Record| self.logs.values().any(|log| log.records.values().any(|one| one == record));
        let lost = dirty.iter().find(|record| !self.has(record) && !is_logged(record));
        always!(
            lost.is_none(),
            "cache.changes-are-kept",
            line = lost.unwrap().line,
            "{:?} is neither in a log nor in its line",
            lost.unwrap()
        );
        let lost = written.filter(|(line, before)| self.query(line).0 < before.0);
        always!(
            lost.is_none(),
            "cache.changes-are-kept",
            line = lost.unwrap().0,
            "line {} is replaced by an older version",
            lost.unwrap().0
        );
        let logs = self.logs.iter().map(|(id, log)| (*id, self.dirty(log).map(|record| record.line).collect()));
        seedbed::event::note(Stored { index: at.index, logs: logs.collect() });
        reply
    }

    fn query(&self, line: &LineId) -> (Version, u64) {
        self.lines.get(line).copied().unwrap_or_default()
    }

    fn digest(&self) -> u64 {
        rsm::digest_of(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply<const N: usize>(storage: &mut Storage, commands: [Command; N]) -> [Reply; N] {
        commands.map(|command| {
            let at = At { index: 1, now: std::time::Duration::ZERO };
            storage.apply(&at, command)
        })
    }

    fn record(version: Version, value: u64) -> Record {
        Record { line: 1, version, value }
    }

    #[test]
    fn a_log_takes_nothing_when_it_is_closed() {
        let storage = &mut Storage::default();
        let first = record((3, 1), 10);
        let replies = apply(
            storage,
            [
                Command::Begin(5),
                Command::Append(5, first),
                Command::Append(5, first),
                Command::Close(5),
                Command::Append(5, record((3, 2), 11)),
                Command::Close(5),
                Command::Write(first),
                Command::Remove(5),
                Command::Begin(5),
                Command::Append(5, first),
            ],
        );
        let records = Reply::Records(vec![first]);
        let logged = Reply::Logged(1, 1);
        let [done, closed] = [Reply::Done, Reply::Closed];
        assert_eq!(
            replies,
            [
                done.clone(),
                logged.clone(),
                logged,
                records.clone(),
                closed.clone(),
                records,
                done.clone(),
                done,
                closed.clone(),
                closed
            ]
        );
    }

    #[test]
    fn a_log_that_is_closed_before_it_begins_never_begins() {
        let replies = apply(&mut Storage::default(), [Command::Close(5), Command::Begin(5), Command::Begin(6)]);
        assert_eq!(replies, [Reply::Records(vec![]), Reply::Closed, Reply::Done]);
    }

    #[test]
    fn a_line_keeps_the_latest_version() {
        let storage = &mut Storage::default();
        for (version, value, expected) in [((3, 2), 10, 10), ((3, 1), 11, 10), ((4, 1), 12, 12), ((3, 9), 13, 12)] {
            apply(storage, [Command::Write(record(version, value))]);
            assert_eq!(storage.query(&1).1, expected);
        }
    }

    #[test]
    fn what_is_trimmed_is_not_replayed() {
        let first = record((3, 1), 10);
        let second = record((3, 2), 11);
        let appends = [Command::Begin(5), Command::Append(5, first), Command::Append(5, second), Command::Write(first)];
        let storage = &mut Storage::default();
        apply(storage, appends);
        let replies = apply(storage, [Command::Trim(5, 1), Command::Close(5)]);
        assert_eq!(replies, [Reply::Done, Reply::Records(vec![second])]);
    }
}
