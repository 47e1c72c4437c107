//! The invariants of replicated state machines. Each is kept per group, and reads the notes of the replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sim::check::Invariant;
use sim::event::On;
use sim::time::{self, Instant};
use sim::{Manifest, NodeId, System, ensure};

use super::{Limits, Outcome, Request, StateMachine};
use crate::raft::events::Applied;
use crate::raft::{self, Index, Term};

/// Declares these invariants, and all that [`raft::declare`] does.
pub fn declare<S: System>(m: &mut Manifest<S>) {
    raft::declare(m);
    m.per_group()
        .invariant::<SessionRules>()
        .invariant::<LogTime>()
        .invariant::<CertainOutcomes>()
        .invariant::<FreshQueries>();
}

/// A request without its contents.
#[derive(Clone, Copy, Debug)]
pub(super) enum Asked {
    Open,
    Execute { session: u64, number: u64 },
    Query,
    Command,
}

impl Asked {
    pub fn of<S: StateMachine>(request: &Request<S>) -> Asked {
        match *request {
            Request::Open => Asked::Open,
            Request::Execute { session, number, .. } => Asked::Execute { session, number },
            Request::Query(_) => Asked::Query,
            Request::Command(_) => Asked::Command,
        }
    }
}

/// An outcome without its contents.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Got {
    Opened(u64),
    Reply,
    Expired,
    Superseded,
}

impl Got {
    pub fn of<S: StateMachine>(outcome: &Outcome<S>) -> Got {
        match *outcome {
            Outcome::Opened(id) => Got::Opened(id),
            Outcome::Executed(_) | Outcome::Answered(_) => Got::Reply,
            Outcome::Expired => Got::Expired,
            Outcome::Superseded => Got::Superseded,
        }
    }
}

/// A replica has applied a request.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub index: Index,
    /// The time in the entry.
    pub stamp: Duration,
    pub asked: Asked,
    pub limits: Limits,
    pub after: After,
}

/// The result of a [`Step`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct After {
    pub got: Got,
    pub now: Duration,
    pub sessions: usize,
    /// The number of executed commands.
    pub executed: u64,
}

/// A leader has proposed an entry with this time.
pub(super) struct Proposed {
    pub term: Term,
    pub stamp: Duration,
}

/// A replica has told a client that its entry is applied, or that it never will be.
pub(super) struct Settled {
    pub index: Index,
    pub term: Term,
    pub is_applied: bool,
}

/// Each replica treats each request as a reference model of sessions does (thesis, section 6.3). A command is executed once, and a session
/// ends exactly when it is idle for too long, or is the least recently used of too many.
#[derive(Default)]
pub struct SessionRules {
    /// The last use and the last executed command of each session.
    sessions: BTreeMap<u64, (Duration, Option<u64>)>,
    by_use: BTreeSet<(Duration, u64)>,
    now: Duration,
    executed: u64,
    /// The model's results, by ascending index.
    results: Vec<(Index, After)>,
}

impl SessionRules {
    fn apply(&mut self, step: &Step) -> After {
        self.now = self.now.max(step.stamp);
        self.end_while(|this, used| this.now - used > step.limits.idle);
        let (got, executes) = match step.asked {
            Asked::Open => {
                self.touch(step.index, None);
                self.end_while(|this, _| this.sessions.len() > step.limits.sessions.max(1));
                (Got::Opened(step.index), false)
            }
            Asked::Execute { session, number } => match self.sessions.get(&session) {
                None => (Got::Expired, false),
                Some(&(_, last)) => {
                    self.touch(session, last.max(Some(number)));
                    (if Some(number) < last { Got::Superseded } else { Got::Reply }, Some(number) > last)
                }
            },
            Asked::Query => (Got::Reply, false),
            Asked::Command => (Got::Reply, true),
        };
        self.executed += u64::from(executes);
        After { got, now: self.now, sessions: self.sessions.len(), executed: self.executed }
    }

    fn touch(&mut self, session: u64, last: Option<u64>) {
        if let Some((used, _)) = self.sessions.insert(session, (self.now, last)) {
            self.by_use.remove(&(used, session));
        }
        self.by_use.insert((self.now, session));
    }

    fn end_while(&mut self, is_due: impl Fn(&Self, Duration) -> bool) {
        while let Some(&(used, session)) = self.by_use.first()
            && is_due(self, used)
        {
            self.by_use.pop_first();
            self.sessions.remove(&session);
        }
    }
}

impl Invariant for SessionRules {
    const NAME: &'static str = "session-rules";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Step>(|this, _, step| {
            let Step { index, asked, after, .. } = *step;
            let at = this.results.partition_point(|(earlier, _)| *earlier < index);
            if at == this.results.len() {
                let result = this.apply(step);
                this.results.push((index, result));
            }
            let (_, expected) = this.results[at];
            ensure!(after == expected, "entry {index}, {asked:?}, leaves {after:?} instead of {expected:?}");
            Ok(())
        });
    }
}

/// The log's time follows the monotonic clock of each leader. Otherwise it only catches up with the entries of earlier leaders.
#[derive(Default)]
pub struct LogTime {
    applied: Duration,
    /// The last proposal of each term: its time, and the reading of the leader's clock.
    last: BTreeMap<Term, (Duration, Instant)>,
}

impl Invariant for LogTime {
    const NAME: &'static str = "log-time";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Step>(|this, _, step| {
            this.applied = this.applied.max(step.stamp);
            Ok(())
        });
        on.note::<Proposed>(|this, moment, &Proposed { term, stamp }| {
            let clock = time::shown_by(moment.node);
            let counted =
                this.last.insert(term, (stamp, clock)).map_or(Duration::ZERO, |(last, then)| last + (clock - then));
            ensure!(
                stamp >= counted,
                about = "slow",
                "proposes the time {stamp:?}; its clock has counted to {counted:?}"
            );
            let most = counted.max(this.applied);
            ensure!(stamp <= most, about = "fast", "proposes the time {stamp:?}; at most {most:?} have passed");
            Ok(())
        });
    }
}

/// A request that a replica calls executed is in the log. A request that a replica calls overwritten can never be committed.
#[derive(Default)]
pub struct CertainOutcomes {
    /// The terms of the committed entries, from index 1.
    terms: Vec<Term>,
}

impl Invariant for CertainOutcomes {
    const NAME: &'static str = "certain-outcomes";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Applied>(|this, _, event| {
            if event.index as usize > this.terms.len() {
                this.terms.resize(event.index as usize, event.term);
            }
        });
        on.note::<Settled>(|this, _, &Settled { index, term, is_applied }| {
            let is_certain = match this.terms.get(index as usize - 1) {
                Some(&committed) => (committed == term) == is_applied,
                // Terms never decrease along a log.
                None => !is_applied && this.terms.last().is_some_and(|&last| last > term),
            };
            let said = if is_applied { "applied" } else { "overwritten" };
            ensure!(is_certain, "calls entry {index} of term {term} {said}, which the committed log does not show");
            Ok(())
        });
    }
}

/// The steps of a query, which is known by the time of its arrival.
pub(super) enum Queried {
    Arrived(Instant),
    /// The state that answered had applied this entry.
    Answered(Instant, Index),
}

/// A query is answered from a state with all entries that any replica had applied when the query arrived. A history shows a stale answer
/// only if a missing entry has changed the queried key.
#[derive(Default)]
pub struct FreshQueries {
    applied: Index,
    due: BTreeMap<(NodeId, Instant), Index>,
}

impl Invariant for FreshQueries {
    const NAME: &'static str = "fresh-queries";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Applied>(|this, _, event| this.applied = this.applied.max(event.index));
        on.note::<Queried>(|this, moment, note| {
            match *note {
                Queried::Arrived(at) => _ = this.due.entry((moment.node, at)).or_insert(this.applied),
                Queried::Answered(at, index) => {
                    let due = this.due.remove(&(moment.node, at)).unwrap_or(0);
                    ensure!(index >= due, "answers after entry {index}, but entry {due} was applied before the query");
                }
            }
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use sim::event::note;
    use sim::observe;

    use super::*;
    use crate::raft::checks::testing::{at, violations_of};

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
                step(1, ms(0), Asked::Open, Got::Opened(1), 1),
                step(2, ms(time), Asked::Query, Got::Reply, sessions),
            ];
            assert_eq!(violations_of::<SessionRules>(history).len(), violations);
        }
    }

    #[test]
    fn the_time_of_the_log_keeps_pace_with_the_clock() {
        // The steps of a history are 10 ms apart.
        let proposes = |term, stamp| at(0, move || note(Proposed { term, stamp: ms(stamp) }));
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

    #[test]
    fn an_entry_that_may_be_committed_is_not_called_overwritten() {
        for (index, term, violations) in [(1, 1, 0), (1, 2, 1), (2, 1, 0), (2, 2, 1)] {
            let applied = at(0, || observe!(Applied { index: 1, term: 2, hash: 0 }));
            let history = vec![applied, at(0, move || note(Settled { index, term, is_applied: false }))];
            assert_eq!(violations_of::<CertainOutcomes>(history).len(), violations);
        }
    }
}
