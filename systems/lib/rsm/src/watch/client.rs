//! The rules for a client, judged from its requests and their replies.
//!
//! A paused client is late without a fault of its own. So lateness is a probe, which scenarios without pauses forbid.

use std::time::Duration;

use sim::time::{self, Instant};
use sim::{Addr, OpError, always, sometimes};

use crate::Timeouts;
use crate::notes::{Asked, Got};

/// So many random choices are never all alike.
const STREAK: u32 = 64;
/// Covers the rounding of drifting clocks.
const SLACK: Duration = Duration::from_millis(1);

/// The end of an attempt.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Heard {
    Done(Got),
    TooLarge,
    /// The reply is a reason to try again.
    Other,
    Nothing,
}

pub struct ClientWatch {
    timeouts: Timeouts,
    servers: u32,
    /// The session that may be used: its id, the last number of an earlier operation, and the time of the last success.
    session: Option<(u64, u64, Instant)>,
    deadline: Instant,
    /// The last request of this operation, and its result.
    last: Option<(Asked, Heard)>,
    /// The time of the last request or result.
    at: Instant,
    server: Option<Addr>,
    /// The numbers of attempts in a row without a reply, without success at the same server, and without a pause.
    silent: u32,
    stuck: u32,
    hasty: u32,
    /// The number of refusals after a silence, since the last success.
    interruptions: u32,
}

impl ClientWatch {
    pub fn new(timeouts: Timeouts, servers: usize) -> ClientWatch {
        let (servers, at) = (servers as u32, time::now());
        ClientWatch {
            timeouts,
            servers,
            session: None,
            deadline: at,
            last: None,
            at,
            server: None,
            silent: 0,
            stuck: 0,
            hasty: 0,
            interruptions: 0,
        }
    }

    pub fn begins(&mut self, deadline: Instant) {
        self.deadline = deadline;
        if let (Some((Asked::Execute { number, .. }, _)), Some((_, last, _))) = (self.last.take(), &mut self.session) {
            *last = number;
        }
        self.session.take_if(|(.., used)| used.elapsed() > self.timeouts.session);
    }

    pub fn sends(&mut self, server: Addr, asked: Asked) {
        let now = time::now();
        always!(now < self.deadline, "rsm.no-attempt-after-the-deadline");
        if let Some((before, heard)) = self.last.filter(|(_, heard)| !matches!(heard, Heard::Done(Got::Opened(_)))) {
            let is_open = matches!(heard, Heard::Other | Heard::Nothing);
            always!(
                is_open && before == asked,
                "rsm.retries-are-repetitions",
                "sends {asked:?} after {before:?}: {heard:?}"
            );
            self.hasty = if now == self.at && !self.timeouts.pause.is_zero() { self.hasty + 1 } else { 0 };
            always!(self.hasty < 8, "rsm.retries-pause");
            sometimes!(now - self.at > self.timeouts.pause + SLACK, "rsm: a client pauses for longer than it should");
        }
        if let Asked::Execute { session, number } = asked {
            let is_fresh = self.session.is_some_and(|(id, last, _)| id == session && last < number);
            always!(is_fresh, "rsm.uses-a-live-session", "sends {asked:?} with the session {:?}", self.session);
        }
        self.stuck = if self.server.replace(server) == Some(server) && self.servers > 1 { self.stuck + 1 } else { 0 };
        always!(self.stuck < STREAK, "rsm.tries-other-servers");
        (self.last, self.at) = (Some((asked, Heard::Nothing)), now);
    }

    pub fn hears(&mut self, heard: Heard) {
        let Some((asked, _)) = self.last else { return };
        let now = time::now();
        if heard == Heard::Nothing {
            let doublings = (self.silent / self.servers).max(self.interruptions / 16).min(3);
            let due = self.deadline.min(self.at + self.timeouts.attempt * 2_u32.pow(doublings));
            sometimes!(now + SLACK < due || now > due + SLACK, "rsm: an attempt does not end at its timeout");
        }
        self.interruptions += u32::from(heard == Heard::Other && self.silent > 0);
        self.silent = if heard == Heard::Nothing { self.silent + 1 } else { 0 };
        if matches!(heard, Heard::Done(_) | Heard::TooLarge) {
            (self.stuck, self.interruptions) = (0, 0);
        }
        match (asked, heard, &mut self.session) {
            (_, Heard::Done(Got::Opened(id)), session) => *session = Some((id, 0, now)),
            (_, Heard::Done(Got::Expired | Got::Superseded), session) => *session = None,
            (Asked::Execute { .. }, Heard::Done(Got::Reply), Some((.., used))) => *used = now,
            _ => {}
        }
        (self.last, self.at) = (Some((asked, heard)), now);
    }

    /// The operation has ended, with this error or with success.
    pub fn ends(&self, error: Option<OpError>) {
        let is_over = time::now() >= self.deadline;
        let is_due = match self.last {
            Some((_, Heard::Done(Got::Reply))) => error.is_none(),
            Some((_, Heard::Done(Got::Expired | Got::Superseded))) => error == Some(OpError::Unknown),
            Some((_, Heard::TooLarge)) => error == Some(OpError::Failed),
            Some((Asked::Execute { .. } | Asked::Command, _)) => is_over && error == Some(OpError::Unknown),
            _ => is_over && error.is_some(),
        };
        always!(is_due, "rsm.results-follow-replies", "ends with {error:?} after {:?}", self.last);
    }
}

#[cfg(test)]
mod tests {
    use sim::NodeId;

    use super::*;

    const FIRST: Asked = Asked::Execute { session: 7, number: 1 };
    const SECOND: Asked = Asked::Execute { session: 7, number: 2 };

    fn attempt(watch: &mut ClientWatch, asked: Asked, heard: Heard) {
        watch.sends(NodeId::new(0).port(1), asked);
        watch.hears(heard);
    }

    fn next(watch: &mut ClientWatch) -> &mut ClientWatch {
        watch.begins(time::now() + Duration::from_secs(1));
        watch
    }

    /// The rule that a client breaks by `then`, after its first command has had that result.
    fn broken(heard: Heard, then: fn(&mut ClientWatch)) -> String {
        let run = sim::simulate(1, move |sim| {
            sim.node("client", move || async move {
                let watch = &mut ClientWatch::new(Timeouts::default(), 3);
                attempt(next(watch), Asked::Open, Heard::Done(Got::Opened(7)));
                attempt(watch, FIRST, heard);
                then(watch);
            });
            sim.run_for(Duration::from_secs(1));
        });
        run.unwrap().failures.first().map(|failure| failure.signature.replace("always:rsm.", "")).unwrap_or_default()
    }

    #[test]
    fn each_rule_rejects_a_client() {
        assert_eq!(broken(Heard::Nothing, |watch| attempt(watch, FIRST, Heard::Other)), "");
        assert_eq!(broken(Heard::Nothing, |watch| attempt(watch, SECOND, Heard::Other)), "retries-are-repetitions");
        assert_eq!(broken(Heard::Nothing, |watch| watch.ends(Some(OpError::Unknown))), "results-follow-replies");
        assert_eq!(broken(Heard::Nothing, |watch| attempt(next(watch), FIRST, Heard::Other)), "uses-a-live-session");
        assert_eq!(
            broken(Heard::Done(Got::Expired), |watch| attempt(next(watch), SECOND, Heard::Other)),
            "uses-a-live-session"
        );
        assert_eq!(
            broken(Heard::Other, |watch| (0..8).for_each(|_| attempt(watch, FIRST, Heard::Other))),
            "retries-pause"
        );
        let stays =
            |watch: &mut ClientWatch| (0..STREAK).for_each(|_| attempt(next(watch), Asked::Query, Heard::Other));
        assert_eq!(broken(Heard::Other, stays), "tries-other-servers");
        let is_late = |watch: &mut ClientWatch| {
            watch.begins(time::now());
            attempt(watch, Asked::Query, Heard::Other);
        };
        assert_eq!(broken(Heard::Other, is_late), "no-attempt-after-the-deadline");
    }
}
