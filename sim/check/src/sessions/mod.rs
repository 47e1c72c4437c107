//! Checks the session guarantees of a multi-value store, which keeps concurrent writes as siblings.
//!
//! The guarantees are defined by Terry et al., "Session Guarantees for Weakly Consistent Replicated Data" (PDIS 1994).
//! This module applies them to stores in which a write specifies the values that it replaces, and a read returns all
//! values that have not been replaced. A read *reflects* a write if it returns the write's value, or a value that
//! replaced it directly or indirectly. Each guarantee is checked separately for each key:
//!
//! | guarantee | a read reflects |
//! |---|---|
//! | read your writes | the earlier writes of its session |
//! | monotonic reads | the writes that earlier reads of its session reflected |
//! | monotonic writes | for each write that it reflects, the earlier writes of that write's session |
//! | writes follow reads | for each write that it reflects, the writes that earlier reads of that write's session reflected |
//!
//! Together, the four guarantees amount to causal consistency for each key (Brzezinski et al., "From Session Causality
//! to Causal Consistency", PDP 2004).
//!
//! ```
//! use seedbed_check::Operation;
//! use seedbed_check::sessions::{self, Access};
//!
//! let done = |invoked, op| Operation::ok(0, invoked..invoked + 5, op, ());
//! let write = Access::write("x", 1, &[]);
//! let read = |values| Access::read("x", Some(values));
//! let verify = |history: &[Operation<Access, ()>]| sessions::check(history, |op, _| Some(*op));
//! assert!(verify(&[done(0, write), done(10, read(&[1]))]).is_empty());
//! assert_eq!(verify(&[done(0, write), done(10, read(&[]))])[0].about, "read-your-writes");
//! ```

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::history::not_failed;
use crate::{Operation, Violation, Violations, sort};

/// An operation's access to a key.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Access<'h> {
    /// The key.
    pub key: &'h str,
    /// The write, if the operation is a write.
    pub write: Option<Write<'h>>,
    /// The returned values, if any.
    pub found: Option<&'h [u64]>,
}

impl<'h> Access<'h> {
    /// A read, with the values that it returned, or `None` if it has no result.
    pub fn read(key: &'h str, found: Option<&'h [u64]>) -> Access<'h> {
        Access { key, write: None, found }
    }

    /// A write of a new value that replaces some others. If it also returns values, set [`Access::found`].
    pub fn write(key: &'h str, value: u64, replaces: &'h [u64]) -> Access<'h> {
        Access { key, write: Some(Write { value, replaces }), found: None }
    }
}

/// A write.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Write<'h> {
    /// The written value, which no other operation may write.
    pub value: u64,
    /// The values that this write replaces. The operations that wrote them must have begun earlier.
    pub replaces: &'h [u64],
}

/// Checks a history against all four guarantees. `access` interprets an operation and its result, or returns `None` to
/// skip it. Each process is a sequential session. A write with an unknown outcome may have taken effect, but its
/// session is not required to observe it.
///
/// A violation is about `read-your-writes`, `monotonic-reads`, `monotonic-writes` or `writes-follow-reads`, or about
/// `made-up` if a read returns a value that nobody had begun to write to its key.
pub fn check<'h, O, R>(
    history: &'h [Operation<O, R>],
    access: impl Fn(&'h O, Option<&'h R>) -> Option<Access<'h>>,
) -> Violations {
    check_sessions(accesses(history, access))
}

fn check_sessions(accesses: Vec<Timed<'_>>) -> Violations {
    // A read may return a write that began after it, so all sessions are replayed before any read is checked.
    let mut keys = index_writes(&accesses);
    let mut reads: Vec<Read<'_>> = Vec::new();
    for timed in &accesses {
        let key = keys.get_mut(timed.access.key).expect("every key is indexed");
        reads.extend(key.advance_session(timed));
    }

    let mut violations = Violations::default();
    for read in &reads {
        let key = &keys[read.key];
        if let Some(value) = read.found.iter().find(|value| !key.was_written_by(**value, read.at)) {
            let text = format!("a read of {} returned {value}, which had not been written", read.key);
            violations.add(Violation::about("made-up", text).at(read.at).with("key", read.key).with("value", &value));
        } else if let Some((guarantee, value)) = key.unreflected(read) {
            let text = format!("a read of {} returned {:?}, which do not reflect {value}", read.key, read.found);
            violations.add(Violation::about(guarantee, text).at(read.at).with("key", read.key).with("value", &value));
        }
    }
    violations
}

/// Checks bounded staleness: each read must reflect every write to its key that completed more than `bound_ns` before
/// the read began. With a bound of 0, this is the guarantee that intersecting quorums provide (Gifford, "Weighted
/// Voting for Replicated Data", SOSP 1979). `access` has the same meaning as for [`check`].
///
/// ```
/// use seedbed_check::Operation;
/// use seedbed_check::sessions::{self, Access};
///
/// let done = |process, invoked, op| Operation::ok(process, invoked..invoked + 5, op, ());
/// let write = Access::write("x", 1, &[]);
/// let empty = Access::read("x", Some(&[]));
/// let history = [done(0, 0, write), done(1, 10, empty)];
/// assert_eq!(sessions::check_staleness(&history, |op, _| Some(*op), 0)[0].about, "stale");
/// assert!(sessions::check_staleness(&history, |op, _| Some(*op), 5).is_empty());
/// ```
pub fn check_staleness<'h, O, R>(
    history: &'h [Operation<O, R>],
    access: impl Fn(&'h O, Option<&'h R>) -> Option<Access<'h>>,
    bound_ns: u64,
) -> Violations {
    check_bound(accesses(history, access), bound_ns)
}

fn check_bound(accesses: Vec<Timed<'_>>, bound_ns: u64) -> Violations {
    let keys = index_writes(&accesses);
    let mut deadlines_by_key = BTreeMap::new();
    let mut violations = Violations::default();
    for &Timed { invoked, ended, access, .. } in &accesses {
        let Some(at) = ended else { continue };
        let Some(found) = access.found else { continue };

        let key = &keys[access.key];
        let deadlines = deadlines_by_key.entry(access.key).or_insert_with(|| Deadlines::new(key, bound_ns));
        deadlines.advance_to(invoked);
        if let Some(number) = deadlines.due.first_not_in(&key.reflected_by(found)) {
            let value = key.writes[number].value;
            let text = format!("a read of {} returned {found:?}, but {value} was written before it began", access.key);
            violations.add(Violation::about("stale", text).at(at).with("key", access.key).with("value", &value));
        }
    }
    violations
}

/// Tracks which writes of a key are so old that every new read must reflect them.
struct Deadlines {
    due: WriteSet,
    /// The deadline and the number of each other completed write. The earliest deadline comes last.
    upcoming: Vec<(u64, usize)>,
}

impl Deadlines {
    fn new(key: &Key, bound_ns: u64) -> Deadlines {
        let mut upcoming = Vec::new();
        for (number, write) in key.writes.iter().enumerate() {
            if let Some(ended) = write.ended {
                upcoming.push((ended + bound_ns, number));
            }
        }
        sort::by(&mut upcoming, |one, other| other.cmp(one));
        Deadlines { due: WriteSet::default(), upcoming }
    }

    fn advance_to(&mut self, now: u64) {
        while let Some((_, number)) = self.upcoming.pop_if(|(deadline, _)| *deadline < now) {
            self.due.insert(number);
        }
    }
}

/// An access, with its session and its times.
struct Timed<'h> {
    process: u32,
    invoked: u64,
    /// `None` if the outcome is unknown.
    ended: Option<u64>,
    access: Access<'h>,
}

/// The accesses of the operations that may have taken effect, in order of invocation.
fn accesses<'h, O, R>(
    history: &'h [Operation<O, R>],
    access: impl Fn(&'h O, Option<&'h R>) -> Option<Access<'h>>,
) -> Vec<Timed<'h>> {
    let mut accesses = Vec::new();
    for Operation { process, op, invoked, outcome } in not_failed(history) {
        if let Some(access) = access(op, outcome.ret()) {
            accesses.push(Timed { process: *process, invoked: *invoked, ended: outcome.ok_at(), access });
        }
    }
    sort::by_key(&mut accesses, |timed| timed.invoked);
    accesses
}

/// Collects the writes of each key that is accessed.
fn index_writes<'h>(accesses: &[Timed<'h>]) -> BTreeMap<&'h str, Key> {
    let mut keys: BTreeMap<&'h str, Key> = BTreeMap::new();
    for timed in accesses {
        let key = keys.entry(timed.access.key).or_default();
        if let Some(write) = timed.access.write {
            key.add_write(write, timed.invoked, timed.ended);
        }
    }
    keys
}

/// The writes and the sessions of a key.
#[derive(Default)]
struct Key {
    /// The writes in order of invocation. The index of a write is its *number*.
    writes: Vec<IndexedWrite>,
    /// The number of the write of each value.
    numbers: BTreeMap<u64, usize>,
    /// The current state of each session.
    sessions: BTreeMap<u32, Session>,
}

struct IndexedWrite {
    value: u64,
    invoked: u64,
    ended: Option<u64>,
    /// The write itself, and all writes that it replaces directly or indirectly.
    ancestry: WriteSet,
    /// The state of the session before the write. It is empty until [`Key::advance_session`] has reached the write.
    session: Session,
}

/// The writes that a session has made, and the writes that its reads have reflected.
#[derive(Clone, Default)]
struct Session {
    written: WriteSet,
    read: WriteSet,
}

/// An operation that returned values.
struct Read<'h> {
    key: &'h str,
    at: u64,
    found: &'h [u64],
    reflects: WriteSet,
    /// The state of the session before the read.
    session: Session,
}

impl Key {
    /// The writes that a read of these values reflects.
    fn reflected_by(&self, values: &[u64]) -> WriteSet {
        let mut all = WriteSet::default();
        for number in values.iter().filter_map(|value| self.numbers.get(value)) {
            all.insert_all(&self.writes[*number].ancestry);
        }
        all
    }

    /// Whether the write of a value had begun by a time.
    fn was_written_by(&self, value: u64, time: u64) -> bool {
        self.numbers.get(&value).is_some_and(|number| self.writes[*number].invoked <= time)
    }

    fn add_write(&mut self, write: Write<'_>, invoked: u64, ended: Option<u64>) {
        let number = self.writes.len();
        let mut ancestry = self.reflected_by(write.replaces);
        ancestry.insert(number);
        self.numbers.insert(write.value, number);
        self.writes.push(IndexedWrite { value: write.value, invoked, ended, ancestry, session: Session::default() });
    }

    /// Adds the next operation of a session. Returns the operation if it is a read to check.
    fn advance_session<'h>(&mut self, timed: &Timed<'h>) -> Option<Read<'h>> {
        let Timed { process, ended, access, .. } = *timed;
        let before = self.sessions.get(&process).cloned().unwrap_or_default();

        if let Some(write) = access.write {
            let number = self.numbers[&write.value];
            self.writes[number].session = before.clone();
            // The session need not observe a write whose outcome is unknown.
            if ended.is_some() {
                self.sessions.entry(process).or_default().written.insert(number);
            }
        }

        let at = ended?;
        let found = access.found?;
        let reflects = self.reflected_by(found);
        self.sessions.entry(process).or_default().read.insert_all(&reflects);
        Some(Read { key: access.key, at, found, reflects, session: before })
    }

    /// The first guarantee that a read violates, with a value that the read fails to reflect.
    fn unreflected(&self, read: &Read<'_>) -> Option<(&'static str, u64)> {
        // The first two guarantees concern the past of the reader's own session. The other two concern the past of each
        // session whose write the read reflects.
        let missing = |required: &WriteSet| required.first_not_in(&read.reflects);
        let writer_sessions = || read.reflects.iter().map(|number| &self.writes[number].session);
        let guarantees = [
            ("read-your-writes", missing(&read.session.written)),
            ("monotonic-reads", missing(&read.session.read)),
            ("monotonic-writes", writer_sessions().find_map(|session| missing(&session.written))),
            ("writes-follow-reads", writer_sessions().find_map(|session| missing(&session.read))),
        ];

        for (guarantee, missing_write) in guarantees {
            if let Some(number) = missing_write {
                return Some((guarantee, self.writes[number].value));
            }
        }
        None
    }
}

const WORD_BITS: usize = u64::BITS as usize;

/// A bit set of the numbers of some writes to one key.
#[derive(Clone, Debug, Default)]
struct WriteSet {
    words: Vec<u64>,
}

impl WriteSet {
    fn grow_to(&mut self, words: usize) {
        self.words.resize(self.words.len().max(words), 0);
    }

    fn insert(&mut self, number: usize) {
        self.grow_to(number / WORD_BITS + 1);
        self.words[number / WORD_BITS] |= 1 << (number % WORD_BITS);
    }

    fn insert_all(&mut self, others: &WriteSet) {
        self.grow_to(others.words.len());
        for (word, other) in self.words.iter_mut().zip(&others.words) {
            *word |= other;
        }
    }

    fn iter(&self) -> impl Iterator<Item = usize> {
        let numbers = 0..self.words.len() * WORD_BITS;
        numbers.filter(move |&number| self.words[number / WORD_BITS] & (1 << (number % WORD_BITS)) != 0)
    }

    fn first_not_in(&self, others: &WriteSet) -> Option<usize> {
        for (index, word) in self.words.iter().enumerate() {
            let only_here = word & !others.words.get(index).copied().unwrap_or(0);
            if only_here != 0 {
                return Some(index * WORD_BITS + only_here.trailing_zeros() as usize);
            }
        }
        None
    }
}
