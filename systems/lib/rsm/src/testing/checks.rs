//! The invariants of replicated state machines. Each is kept per group, and reads the notes of the replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft::events::Applied;
use raft::testing::checks::CertainOutcomes;
use raft::{Index, Term};
use seedbed::check::Invariant;
use seedbed::collections::Map;
use seedbed::event::On;
use seedbed::system::PerGroup;
use seedbed::time::{self, Instant};
use seedbed::{Manifest, NodeId, System, ensure};

use crate::At;
use crate::events::QueryWaiting;
use crate::notes::{After, Loaded, OutcomeKind, Proposed, Queried, RequestKind, Step, fingerprint};

/// Declares these invariants, the events of replicas, and all that [`raft::testing::declare`] does.
pub fn declare<S: System>(m: &mut Manifest<S>) {
    raft::testing::declare(m);
    m.events_in_module_of::<QueryWaiting>();
    declare_folds(&mut m.per_group());
}

/// Not generic, so it is compiled once.
fn declare_folds(group: &mut PerGroup<'_>) {
    group.invariant::<SessionRules>().invariant::<LogTime>().invariant::<CertainOutcomes>().invariant::<FreshQueries>();
}

/// Each replica treats each request as a reference model of sessions does (thesis, section 6.3). A command is executed
/// once, and a session ends exactly when it is idle for too long, or is the least recently used of too many.
#[derive(Default)]
pub struct SessionRules {
    /// The last use and the last executed command of each session.
    sessions: BTreeMap<u64, (Duration, Option<u64>)>,
    by_use: BTreeSet<(Duration, u64)>,
    now: Duration,
    executed: u64,
    /// As [`Loaded::table`].
    table: u64,
    /// The model's results and tables, by ascending index.
    results: Map<Index, (After, u64)>,
}

impl SessionRules {
    fn apply(&mut self, step: &Step) -> After {
        self.now = self.now.max(step.stamp);
        self.end_while(|this, used| this.now - used > step.limits.idle);
        let (got, executes) = match step.asked {
            RequestKind::Open => {
                self.touch(step.index, None);
                self.end_while(|this, _| this.sessions.len() > step.limits.sessions.max(1));
                (OutcomeKind::Opened(step.index), false)
            }
            RequestKind::Execute { session, number } => match self.sessions.get(&session) {
                None => (OutcomeKind::Expired, false),
                Some(&(_, last)) => {
                    self.touch(session, last.max(Some(number)));
                    (
                        if Some(number) < last { OutcomeKind::Superseded } else { OutcomeKind::Reply },
                        Some(number) > last,
                    )
                }
            },
            RequestKind::Query => (OutcomeKind::Reply, false),
            RequestKind::Command => (OutcomeKind::Reply, true),
        };
        self.executed += u64::from(executes);
        After { got, now: self.now, sessions: self.sessions.len(), executed: self.executed }
    }

    fn touch(&mut self, session: u64, last: Option<u64>) {
        if let Some(before) = self.sessions.insert(session, (self.now, last)) {
            self.by_use.remove(&(before.0, session));
            self.table ^= fingerprint(session, before);
        }
        self.table ^= fingerprint(session, (self.now, last));
        self.by_use.insert((self.now, session));
    }

    fn end_while(&mut self, is_due: impl Fn(&Self, Duration) -> bool) {
        while let Some(&(used, session)) = self.by_use.first()
            && is_due(self, used)
        {
            self.by_use.pop_first();
            self.table ^= self.sessions.remove(&session).map_or(0, |ended| fingerprint(session, ended));
        }
    }
}

impl Invariant for SessionRules {
    const NAME: &'static str = "session-rules";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Step>(|this, _, step| {
            let Step { index, asked, after, .. } = *step;
            if this.results.last_key_value().is_none_or(|(last, _)| *last < index) {
                let result = this.apply(step);
                this.results.insert(index, (result, this.table));
            }
            let (_, &(expected, _)) = this.results.range(index..).next().expect("there is this entry or a later one");
            if let RequestKind::Execute { session, number } = asked {
                let is_repeated = after.got == expected.got && after.executed > expected.executed;
                ensure!(!is_repeated, session, "executes request {number} of session {session} a second time");
            }
            ensure!(
                after == expected,
                session = asked.session(),
                index,
                expected,
                actual = after,
                "entry {index}, {asked:?}, has another result than in the model"
            );
            Ok(())
        });
        on.note::<Loaded>(|this, _, &Loaded { index, now, table }| {
            let last = this.results.range(..=index).next_back();
            let expected = last.map(|(_, (after, table))| (after.now, *table)).unwrap_or_default();
            ensure!(
                (now, table) == expected,
                about = "snapshot",
                index,
                "loads a snapshot whose sessions or clock differ from the state after entry {index}"
            );
            Ok(())
        });
    }
}

/// The log time follows the monotonic clock of each leader. Otherwise it only catches up with the entries of earlier
/// leaders.
///
/// A state machine may [`note`](seedbed::event::note) the [`At`] of a command, which is then compared with the entry.
#[derive(Default)]
pub struct LogTime {
    applied: Duration,
    given: Option<At>,
    /// The last proposal of each term: its time, and the reading of the leader's clock.
    last: Map<Term, (Duration, Instant)>,
}

impl Invariant for LogTime {
    const NAME: &'static str = "log-time";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Step>(|this, _, step| {
            this.applied = this.applied.max(step.stamp);
            let given = this.given.take();
            let due = At { index: step.index, now: step.after.now };
            ensure!(
                given.is_none_or(|at| at == due),
                about = "given",
                index = step.index,
                "applies a command {given:?} instead of {due:?}"
            );
            Ok(())
        });
        on.note::<At>(|this, _, at| {
            this.given = Some(*at);
            Ok(())
        });
        on.note::<Proposed>(|this, moment, &Proposed { term, stamp, applied }| {
            let clock = time::now_on(moment.node);
            let counted =
                this.last.insert(term, (stamp, clock)).map_or(Duration::ZERO, |(last, then)| last + (clock - then));
            ensure!(
                stamp >= counted.max(applied),
                about = "slow",
                term,
                "proposes the time {stamp:?}; its clock has counted to {counted:?}, and its state to {applied:?}"
            );
            let most = counted.max(this.applied);
            ensure!(stamp <= most, about = "fast", term, "proposes the time {stamp:?}; at most {most:?} have passed");
            Ok(())
        });
    }
}

/// A query is answered from a state with all entries that any replica had applied when the query arrived. A history
/// shows a stale answer only if a missing entry has changed the queried key.
#[derive(Default)]
pub struct FreshQueries {
    applied: Index,
    due: Map<(NodeId, Instant), Index>,
}

impl Invariant for FreshQueries {
    const NAME: &'static str = "fresh-queries";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Applied>(|this, _, event| this.applied = this.applied.max(event.index));
        // An arrival is known by a reading of the clock, which may recur after a reboot.
        on.fold::<seedbed::event::Crashed>(|this, moment, _| this.due.retain(|(node, _), _| *node != moment.node));
        on.note::<Queried>(|this, moment, note| {
            match *note {
                Queried::Arrived(at) => _ = this.due.entry((moment.node, at)).or_insert(this.applied),
                Queried::Answered(at, index) => {
                    let due = this.due.remove(&(moment.node, at)).unwrap_or(0);
                    ensure!(
                        index >= due,
                        index = due,
                        "answers after entry {index}, but entry {due} was applied before the query"
                    );
                }
            }
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::event::note;
    use seedbed::observe;
    use testkit::invariants::{at, violations_of};

    use super::*;
    use crate::Limits;

    const fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    #[test]
    fn a_session_ends_neither_early_nor_late() {
        let step = |index, stamp, asked, got, sessions| {
            let after = After { got, now: stamp, sessions, executed: 0 };
            at(0, move || note(Step { index, stamp, asked, limits: Limits { idle: ms(5), sessions: 9 }, after }))
        };
        for (time, sessions, violations) in [(5, 1, 0), (5, 0, 1), (6, 0, 0), (6, 1, 1)] {
            let history = vec![
                step(1, ms(0), RequestKind::Open, OutcomeKind::Opened(1), 1),
                step(2, ms(time), RequestKind::Query, OutcomeKind::Reply, sessions),
            ];
            assert_eq!(violations_of::<SessionRules>(history).len(), violations);
        }
    }

    #[test]
    fn the_time_of_the_log_keeps_pace_with_the_clock() {
        // The steps of a history are 10 ms apart.
        let proposes = |term, stamp| at(0, move || note(Proposed { term, stamp: ms(stamp), applied: ms(0) }));
        assert_eq!(violations_of::<LogTime>(vec![proposes(1, 0), proposes(1, 5)]), ["log-time:slow"]);
        assert_eq!(violations_of::<LogTime>(vec![proposes(1, 0), proposes(1, 15)]), ["log-time:fast"]);
        assert_eq!(violations_of::<LogTime>(vec![proposes(1, 0), proposes(2, 10)]), ["log-time:fast"]);
    }

    #[test]
    fn an_answer_from_an_older_state_is_stale() {
        for (index, violations) in [(1, 1), (2, 0)] {
            let query = move || {
                [Queried::Arrived(time::now()), Queried::Answered(time::now(), index)].into_iter().for_each(note)
            };
            let history = vec![at(0, || observe!(Applied { index: 2, term: 1, hash: 0 })), at(1, query)];
            assert_eq!(violations_of::<FreshQueries>(history).len(), violations);
        }
    }
}
