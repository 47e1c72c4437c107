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
//! use seedbed_check::sessions::{self, Access, Write};
//!
//! let done = |invoked, op| Operation::ok(0, invoked..invoked + 5, op, ());
//! let write = Access { key: "x", write: Some(Write { value: 1, replaces: &[] }), found: None };
//! let read = |values| Access { key: "x", write: None, found: Some(values) };
//! let verify = |history: &[Operation<Access, ()>]| sessions::check(history, |op, _| Some(*op));
//! assert!(verify(&[done(0, write), done(10, read(&[1]))]).is_empty());
//! assert_eq!(verify(&[done(0, write), done(10, read(&[]))])[0].about, "read-your-writes");
//! ```

use std::collections::BTreeMap;

use crate::{Operation, Outcome, Violation, Violations, sort};

/// An operation's access to a key.
#[derive(Clone, Copy, Debug)]
pub struct Access<'h> {
    /// The key.
    pub key: &'h str,
    /// The write, if the operation is a write.
    pub write: Option<Write<'h>>,
    /// The returned values, if any.
    pub found: Option<&'h [u64]>,
}

/// A write.
#[derive(Clone, Copy, Debug)]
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

fn check_sessions(mut accesses: Vec<Timed<'_>>) -> Violations {
    sort::by_key(&mut accesses, |timed| timed.invoked);
    let mut keys: BTreeMap<&str, Key> = BTreeMap::new();
    let mut begun = BTreeMap::new();
    for Timed { access, invoked, .. } in &accesses {
        keys.entry(access.key).or_default().begin(access.write);
        begun.extend(access.write.map(|write| ((access.key, write.value), *invoked)));
    }
    let mut reads: Vec<(&str, Read)> = Vec::new();
    for timed in &accesses {
        let name = timed.access.key;
        if let Some(read) = keys.get_mut(name).expect("its writes were noted").follow(timed) {
            reads.push((name, read));
        }
    }
    let wrong = reads.iter().filter_map(|(key, read)| {
        if let Some(value) = read.found.iter().find(|value| begun.get(&(*key, **value)).is_none_or(|at| *at > read.at))
        {
            let text = format!("a read of {key} returned {value}, which had not been written");
            return Some(Violation::about("made-up", text).at(read.at));
        }
        let (about, value) = keys[key].unreflected(read)?;
        let text = format!("a read of {key} returned {:?}, which do not reflect {value}", read.found);
        Some(Violation::about(about, text).at(read.at))
    });
    wrong.collect()
}

/// Checks bounded staleness: each read must reflect every write to its key that completed more than `bound_ns` before
/// the read began. With a bound of 0, this is the guarantee that intersecting quorums provide (Gifford, "Weighted
/// Voting for Replicated Data", SOSP 1979). `access` has the same meaning as for [`check`].
///
/// ```
/// use seedbed_check::Operation;
/// use seedbed_check::sessions::{self, Access, Write};
///
/// let done = |process, invoked, op| Operation::ok(process, invoked..invoked + 5, op, ());
/// let write = Access { key: "x", write: Some(Write { value: 1, replaces: &[] }), found: None };
/// let empty = Access { key: "x", write: None, found: Some(&[]) };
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

fn check_bound(mut accesses: Vec<Timed<'_>>, bound_ns: u64) -> Violations {
    sort::by_key(&mut accesses, |timed| timed.invoked);
    let mut keys: BTreeMap<&str, Key> = BTreeMap::new();
    // The writes of each key that have ended: when, and their numbers. The first to end is the last here.
    let mut done: BTreeMap<&str, Vec<(u64, usize)>> = BTreeMap::new();
    for Timed { ended, access, .. } in &accesses {
        let key = keys.entry(access.key).or_default();
        key.begin(access.write);
        let done = done.entry(access.key).or_default();
        if let (Some(ended), Some(_)) = (ended, access.write) {
            done.push((*ended, key.values.len() - 1));
        }
    }
    done.values_mut().for_each(|done| sort::by(done, |one, other| other.cmp(one)));
    // The writes that reads must reflect by now. Reads come in order of invocation.
    let mut due: BTreeMap<&str, Writes> = BTreeMap::new();
    let mut stale = Violations::default();
    for Timed { invoked, ended, access, .. } in &accesses {
        let key = &keys[access.key];
        let done = done.get_mut(access.key).expect("its writes were noted");
        let due = due.entry(access.key).or_default();
        while let Some((_, number)) = done.pop_if(|(at, _)| *at + bound_ns < *invoked) {
            due.insert(number);
        }
        let (Some(at), Some(found)) = (ended, access.found) else { continue };
        if let Some(number) = due.beyond(&key.reflected_by(found)) {
            let value = key.values[number];
            let text = format!("a read of {} returned {found:?}, but {value} was written before it began", access.key);
            stale.add(Violation::about("stale", text).at(*at));
        }
    }
    stale
}

/// An access, with its session and its times.
struct Timed<'h> {
    process: u32,
    invoked: u64,
    /// `None` if the outcome is unknown.
    ended: Option<u64>,
    access: Access<'h>,
}

/// The operations that may have taken effect.
fn accesses<'h, O, R>(
    history: &'h [Operation<O, R>],
    access: impl Fn(&'h O, Option<&'h R>) -> Option<Access<'h>>,
) -> Vec<Timed<'h>> {
    let timed = |&Operation { process, ref op, invoked, ref outcome }: &'h Operation<O, R>| {
        access(op, outcome.ret()).map(|access| Timed { process, invoked, ended: outcome.ok_at(), access })
    };
    history.iter().filter(|one| !matches!(one.outcome, Outcome::Failed { .. })).filter_map(timed).collect()
}

/// The writes and sessions of a key. Writes are numbered in order of invocation.
#[derive(Default)]
struct Key {
    values: Vec<u64>,
    numbers: BTreeMap<u64, usize>,
    /// For each write, the writes that it transitively replaces, including itself.
    past: Vec<Writes>,
    /// For each write, the state of its session at its invocation.
    context: Vec<Seen>,
    /// The current state of each session.
    sessions: BTreeMap<u32, Seen>,
}

/// The writes that a session has made, and those that its reads have reflected.
#[derive(Clone, Default)]
struct Seen {
    written: Writes,
    read: Writes,
}

/// An operation that returned values.
struct Read<'h> {
    at: u64,
    found: &'h [u64],
    reflects: Writes,
    /// The state of the session before the read.
    session: Seen,
}

impl Key {
    fn reflected_by(&self, values: &[u64]) -> Writes {
        let mut all = Writes::default();
        for number in values.iter().filter_map(|value| self.numbers.get(value)) {
            all.join(&self.past[*number]);
        }
        all
    }

    fn begin(&mut self, write: Option<Write>) {
        let Some(Write { value, replaces }) = write else { return };
        let mut past = self.reflected_by(replaces);
        past.insert(self.values.len());
        self.numbers.insert(value, self.values.len());
        self.values.push(value);
        self.past.push(past);
        self.context.push(Seen::default());
    }

    /// Adds the next operation of a session. Returns the operation if it is a read to check.
    fn follow<'h>(&mut self, &Timed { process, ended, access, .. }: &Timed<'h>) -> Option<Read<'h>> {
        let before = self.sessions.get(&process).cloned().unwrap_or_default();
        let number = access.write.map(|write| self.numbers[&write.value]);
        if let Some(number) = number {
            self.context[number] = before.clone();
        }
        let at = ended?;
        let reflects = self.reflected_by(access.found.unwrap_or_default());
        let session = self.sessions.entry(process).or_default();
        session.read.join(&reflects);
        if let Some(number) = number {
            session.written.insert(number);
        }
        access.found.map(|found| Read { at, found, reflects, session: before })
    }

    /// A value that the read fails to reflect, with the violated guarantee.
    fn unreflected(&self, read: &Read) -> Option<(&'static str, u64)> {
        let lacks = |writes: &Writes| writes.beyond(&read.reflects).map(|number| self.values[number]);
        let in_contexts =
            |of: fn(&Seen) -> &Writes| read.reflects.iter().find_map(|number| lacks(of(&self.context[number])));
        let lacking = [
            ("read-your-writes", lacks(&read.session.written)),
            ("monotonic-reads", lacks(&read.session.read)),
            ("monotonic-writes", in_contexts(|seen| &seen.written)),
            ("writes-follow-reads", in_contexts(|seen| &seen.read)),
        ];
        lacking.into_iter().find_map(|(guarantee, value)| value.map(|value| (guarantee, value)))
    }
}

/// A set of writes of one key, a bit each.
#[derive(Clone, Debug, Default)]
struct Writes(Vec<u64>);

impl Writes {
    fn insert(&mut self, number: usize) {
        self.0.resize(self.0.len().max(number / 64 + 1), 0);
        self.0[number / 64] |= 1 << (number % 64);
    }

    fn join(&mut self, others: &Writes) {
        self.0.resize(self.0.len().max(others.0.len()), 0);
        self.0.iter_mut().zip(&others.0).for_each(|(word, other)| *word |= other);
    }

    fn iter(&self) -> impl Iterator<Item = usize> {
        let bits = |(at, word): (usize, &u64)| {
            let word = *word;
            (0..64).filter(move |bit| word >> bit & 1 == 1).map(move |bit| at * 64 + bit)
        };
        self.0.iter().enumerate().flat_map(bits)
    }

    /// The first write that the other set lacks.
    fn beyond(&self, others: &Writes) -> Option<usize> {
        let lacking = |(at, word): (usize, &u64)| {
            let left = word & !others.0.get(at).copied().unwrap_or(0);
            (left != 0).then(|| at * 64 + left.trailing_zeros() as usize)
        };
        self.0.iter().enumerate().find_map(lacking)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// An operation on one of three keys: the written value, the replaced values and the result.
    #[derive(Clone, Debug)]
    struct Op {
        key: usize,
        write: Option<(u64, Vec<u64>)>,
        found: Vec<u64>,
    }

    const KEYS: [&str; 3] = ["x", "y", "z"];

    fn judge(history: &[Operation<Op, ()>]) -> Result<(), (String, u64)> {
        check(history, did).into_iter().next().map_or(Ok(()), |first| Err((first.about, first.at_ns.unwrap())))
    }

    fn did<'h>(op: &'h Op, ret: Option<&()>) -> Option<Access<'h>> {
        let write = op.write.as_ref().map(|(value, replaces)| Write { value: *value, replaces });
        let is_read = op.write.is_none() && ret.is_some();
        Some(Access { key: KEYS[op.key], write, found: is_read.then_some(op.found.as_slice()) })
    }

    fn op(process: u32, invoked: u64, write: Option<(u64, Vec<u64>)>, found: &[u64]) -> Operation<Op, ()> {
        let op = Op { key: 0, write, found: found.to_vec() };
        Operation { process, op, invoked, outcome: Outcome::Ok { at: invoked + 5, ret: () } }
    }

    fn write(process: u32, invoked: u64, value: u64, replaces: &[u64]) -> Operation<Op, ()> {
        op(process, invoked, Some((value, replaces.to_vec())), &[])
    }

    fn read(process: u32, invoked: u64, found: &[u64]) -> Operation<Op, ()> {
        op(process, invoked, None, found)
    }

    fn wrong(about: &str, at: u64) -> Result<(), (String, u64)> {
        Err((about.to_owned(), at))
    }

    #[test]
    fn a_session_reads_what_it_wrote_or_what_replaced_that() {
        assert_eq!(judge(&[write(0, 0, 1, &[]), read(0, 10, &[])]), wrong("read-your-writes", 15));
        assert_eq!(judge(&[write(0, 0, 1, &[]), write(1, 6, 2, &[1]), read(0, 20, &[2])]), Ok(()));
        assert_eq!(
            judge(&[write(0, 0, 1, &[]), write(1, 6, 2, &[]), read(0, 20, &[2])]),
            wrong("read-your-writes", 25)
        );
        // Others may read old values, and the write of unknown outcome may have had none.
        assert_eq!(judge(&[write(0, 0, 1, &[]), read(1, 10, &[])]), Ok(()));
        let unknown = Operation { outcome: Outcome::Unknown, ..write(0, 0, 1, &[]) };
        assert_eq!(judge(&[unknown, read(0, 10, &[])]), Ok(()));
    }

    #[test]
    fn a_session_never_goes_back() {
        let writes = [write(0, 0, 1, &[]), write(0, 10, 2, &[1])];
        let with = |reads: [Operation<Op, ()>; 2]| judge(&[writes.to_vec(), reads.to_vec()].concat());
        assert_eq!(with([read(1, 20, &[2]), read(1, 30, &[1])]), wrong("monotonic-reads", 35));
        assert_eq!(with([read(1, 20, &[1]), read(1, 30, &[2])]), Ok(()));
        assert_eq!(with([read(1, 20, &[2]), read(2, 30, &[1])]), Ok(()));
    }

    #[test]
    fn a_write_is_seen_with_what_its_session_knew() {
        let twice = [write(0, 0, 1, &[]), write(0, 10, 2, &[]), read(1, 20, &[2])];
        assert_eq!(judge(&twice), wrong("monotonic-writes", 25));
        let follows = [write(0, 0, 1, &[]), read(1, 10, &[1]), write(1, 20, 2, &[]), read(2, 30, &[2])];
        assert_eq!(judge(&follows), wrong("writes-follow-reads", 35));
        let both = [write(0, 0, 1, &[]), read(1, 10, &[1]), write(1, 20, 2, &[]), read(2, 30, &[1, 2])];
        assert_eq!(judge(&both), Ok(()));
    }

    #[test]
    fn a_read_may_return_a_write_that_began_later() {
        let slow = Operation { outcome: Outcome::Ok { at: 50, ret: () }, ..read(0, 0, &[1]) };
        assert_eq!(judge(&[slow, write(1, 10, 1, &[])]), Ok(()));
    }

    #[test]
    fn each_kind_of_violation_is_reported() {
        let found = check(&[write(0, 0, 1, &[]), read(0, 10, &[]), read(1, 20, &[2]), write(2, 30, 2, &[])], did);
        assert_eq!(Vec::from_iter(found.iter().map(|it| &*it.about)), ["read-your-writes", "made-up"]);
    }

    /// The definitions, word by word: relations over all pairs of operations.
    fn by_definition(history: &[Operation<Op, ()>]) -> BTreeSet<u64> {
        let value = |at: usize| history[at].op.write.as_ref().map(|(value, _)| *value);
        let reflects = |read: usize, write: usize| {
            let wanted = value(write);
            let mut next = history[read].op.found.clone();
            let mut known = BTreeSet::new();
            while let Some(value) = next.pop().filter(|_| wanted.is_some()) {
                if Some(value) == wanted {
                    return true;
                }
                let of = history.iter().filter_map(|one| one.op.write.as_ref()).find(|write| write.0 == value);
                next.extend(of.filter(|_| known.insert(value)).into_iter().flat_map(|(_, replaces)| replaces));
            }
            false
        };
        let all = || 0..history.len();
        let ended = |at: usize| matches!(history[at].outcome, Outcome::Ok { .. });
        let before = |one: usize, other: usize| {
            let one_op = &history[one];
            let other_op = &history[other];
            one < other && ended(one) && one_op.process == other_op.process && one_op.op.key == other_op.op.key
        };
        let is_read = |at: usize| value(at).is_none() && ended(at);
        // Whether the operation's session had made or observed the write before.
        let had_seen = |at: usize, write: usize| {
            before(write, at) || all().any(|read| is_read(read) && before(read, at) && reflects(read, write))
        };
        let must = |read: usize, write: usize| {
            let with = |other: usize| value(other).is_some() && reflects(read, other) && had_seen(other, write);
            value(write).is_some() && (had_seen(read, write) || all().any(with))
        };
        let is_written = |read: usize, found: u64| {
            (0..read).any(|write| value(write) == Some(found) && history[write].op.key == history[read].op.key)
        };
        let is_wrong = |&read: &usize| {
            let is_made_up = history[read].op.found.iter().any(|found| !is_written(read, *found));
            is_read(read) && (is_made_up || all().any(|write| must(read, write) && !reflects(read, write)))
        };
        all().filter(is_wrong).map(|read| history[read].invoked + 5).collect()
    }

    /// The reads that miss a write older than the bound.
    fn stale_by_definition(history: &[Operation<Op, ()>], bound: u64) -> BTreeSet<u64> {
        let ended = |one: &Operation<Op, ()>| if let Outcome::Ok { at, .. } = one.outcome { Some(at) } else { None };
        let is_stale = |read: &&Operation<Op, ()>| {
            let of_key = || history.iter().filter(|one| one.op.key == read.op.key);
            let mut reflected: BTreeSet<u64> = read.op.found.iter().copied().collect();
            for _ in 0..history.len() {
                let writes = of_key().filter_map(|one| one.op.write.as_ref());
                let replaced = writes.filter(|write| reflected.contains(&write.0)).flat_map(|write| write.1.clone());
                reflected.extend(replaced.collect::<Vec<_>>());
            }
            let is_due = |one: &&Operation<Op, ()>| ended(one).is_some_and(|at| at + bound < read.invoked);
            let mut due = of_key().filter(is_due).filter_map(|one| one.op.write.as_ref());
            due.any(|write| !reflected.contains(&write.0))
        };
        let reads = history.iter().filter(|one| one.op.write.is_none() && ended(one).is_some());
        reads.filter(is_stale).map(|read| read.invoked + 5).collect()
    }

    /// An operation at random: its session, its key, whether it is a read and has ended, and which earlier values it
    /// has seen.
    type Drawn = (u32, usize, bool, bool, u16);

    fn history(drawn: Vec<Drawn>) -> Vec<Operation<Op, ()>> {
        let mut history: Vec<Operation<Op, ()>> = Vec::new();
        for (number, (process, key, is_read, has_ended, seen)) in (1..).zip(drawn) {
            let earlier =
                history.iter().filter(|one| one.op.key == key).filter_map(|one| Some(one.op.write.as_ref()?.0));
            let seen: Vec<u64> =
                earlier.enumerate().filter(|(at, _)| seen >> at & 1 == 1).map(|(_, value)| value).collect();
            let outcome = if has_ended { Outcome::Ok { at: number * 10 + 5, ret: () } } else { Outcome::Unknown };
            let (write, found) = if is_read { (None, seen) } else { (Some((number, seen)), Vec::new()) };
            history.push(Operation { process, op: Op { key, write, found }, invoked: number * 10, outcome });
        }
        history
    }

    proptest! {
        #![proptest_config(seeds::cases(300, 20_000))]

        #[test]
        fn the_verdict_is_that_of_the_definitions(
            drawn in prop::collection::vec((0..3_u32, 0..2_usize, any::<bool>(), prop::bool::weighted(0.9), any::<u16>()), 1..9),
            (nth, stray) in (0..20_usize, 1..9_u64),
        ) {
            let mut history = history(drawn);
            // Some reads also return a value from the future, or of another key.
            history.iter_mut().skip(nth).take(1).for_each(|one| one.op.found.push(stray));
            let found = judge(&history).err().map(|(_, at)| at);
            prop_assert_eq!(found, by_definition(&history).first().copied());
        }

        #[test]
        fn stale_reads_are_those_of_the_definition(
            drawn in prop::collection::vec((0..3_u32, 0..2_usize, any::<bool>(), prop::bool::weighted(0.9), any::<u16>()), 1..9),
            bound in 0..40_u64,
        ) {
            let history = history(drawn);
            let found = check_staleness(&history, did, bound).first().and_then(|violation| violation.at_ns);
            prop_assert_eq!(found, stale_by_definition(&history, bound).first().copied());
        }
    }
}
