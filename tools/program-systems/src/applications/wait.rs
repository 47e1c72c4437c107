//! Lets virtual time pass in an attempt, so that background work can finish.
//!
//! An idle application polls its queues and its files all the time, and simulating that would be most of the cost of an
//! attempt. So while nothing new happens, all nodes are paused for growing stretches of time. Each timer still fires,
//! though late, and a poll then runs once for a whole stretch.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use protocols::Class;
use seedbed::NodeId;
use seedbed::attempt::{self, Attempt, RunOver};

use super::traffic::{self, Message, Traffic};

/// How long the nodes run between two pauses, and at the end of a wait.
const AWAKE: Duration = Duration::from_millis(500);
const LAST_AWAKE: Duration = Duration::from_secs(2);

/// The pauses double from the first length to the second, which is below the limit of common watchdogs. In a long wait
/// they grow to half of the time so far, and at most to the third length. A queue that looks for lost jobs only at
/// every tenth poll, as Celery does, then still looks once an hour.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONG_PAUSE: Duration = Duration::from_secs(16);
const LONGEST_PAUSE: Duration = Duration::from_secs(300);

/// A call that has had no reply for this long is not expected to get one.
const PATIENCE: Duration = Duration::from_secs(30);

/// The limit of a wait for a late effect. A limit of CPU time would make the verdict depend on the host.
pub(super) const LONG_WAIT_STEPS: u64 = 500_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    /// The nodes run all the time.
    Steady,
    /// They are paused while they only repeat their calls.
    Skipping,
}

pub(super) fn now(run: &Attempt<'_, '_>) -> Duration {
    Duration::from_nanos(run.now_ns())
}

/// As [`Attempt::run_until`]. Attempts share their random draws up to the fault, so this also switches to the draws of
/// the run's own seed when the fault fires.
pub(super) fn run_until(run: &Attempt<'_, '_>, limit: Duration, done: &dyn Fn() -> bool) -> Result<(), RunOver> {
    let has_fired = || traffic::with(|traffic| traffic.firing().is_some());
    let is_reseeded = Cell::new(has_fired());
    run.run_until(limit, &|| {
        if has_fired() && !is_reseeded.get() {
            is_reseeded.set(true);
            run.reseed();
        }
        done()
    })
}

/// One wait, which may have several stages.
pub(super) struct Wait {
    pace: Pace,
    began: Duration,
    pause: Duration,
    /// The caller, the callee and the name of each call in this wait.
    seen: BTreeSet<(NodeId, NodeId, String)>,
    /// The index of the first message that is not among them yet.
    next_message: usize,
    /// The wait ends early when the run has made this many steps.
    last_step: u64,
}

impl Wait {
    pub(super) fn new(run: &Attempt<'_, '_>, pace: Pace) -> Wait {
        let next_message = traffic::with(|traffic| traffic.messages.len());
        Wait { pace, began: now(run), pause: FIRST_PAUSE, seen: BTreeSet::new(), next_message, last_step: u64::MAX }
    }

    /// Limits the wait to a number of steps.
    pub(super) fn within_steps(self, run: &Attempt<'_, '_>, steps: u64) -> Wait {
        Wait { last_step: run.steps() + steps, ..self }
    }

    pub(super) fn has_steps_left(&self, run: &Attempt<'_, '_>) -> bool {
        run.steps() < self.last_step
    }

    /// Waits until a virtual time, unless that has passed.
    pub(super) fn until(&mut self, run: &Attempt<'_, '_>, end: Duration) -> Result<(), RunOver> {
        self.until_or(run, end, &|_| false)
    }

    /// As [`Wait::until`], but ends early once a condition holds.
    pub(super) fn until_or(
        &mut self,
        run: &Attempt<'_, '_>,
        end: Duration,
        done: &dyn Fn(&Traffic) -> bool,
    ) -> Result<(), RunOver> {
        let left = || end.saturating_sub(now(run));
        let is_done = || traffic::with(|traffic| done(traffic));
        while !left().is_zero() && self.has_steps_left(run) && !is_done() {
            run_until(run, left().min(AWAKE), &is_done)?;
            attempt::note_progress();
            let may_pause = self.pace == Pace::Skipping && left() > LAST_AWAKE && !is_done();
            if may_pause && traffic::with(|traffic| self.is_idle(traffic, now(run))) {
                run.skip(self.pause.min(left() - LAST_AWAKE))?;
                let longest = ((now(run) - self.began) / 2).clamp(LONG_PAUSE, LONGEST_PAUSE);
                self.pause = longest.min(2 * self.pause);
            }
        }
        Ok(())
    }

    /// Whether the nodes have made no new kind of call since the last look, and none waits for a reply. A pause in the
    /// middle of a call could make its caller time out.
    fn is_idle(&mut self, traffic: &Traffic, now: Duration) -> bool {
        let known = self.seen.len();
        for Message { key, call, .. } in &traffic.messages[self.next_message..] {
            let call = &traffic.calls[*call].decoded;
            if call.class() != Class::Routine {
                self.seen.insert((key.caller, key.callee, call.name()));
            }
        }
        self.next_message = traffic.messages.len();

        let recent = traffic.messages.iter().rev().take_while(|message| message.at + PATIENCE > now);
        let mut work = recent.filter(|message| !traffic.known.polls.contains(&message.key));
        self.seen.len() == known && !work.any(|message| traffic.calls[message.call].is_awaited())
    }
}
