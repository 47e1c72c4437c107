//! The rules for a client, checked against its requests and their replies.
//!
//! A paused client is late without having a bug. So lateness is a probe, which scenarios without pauses forbid.

use std::time::Duration;

use seedbed::time::{self, Instant};
use seedbed::{Addr, OpError, always, sometimes};

use crate::Timeouts;
use crate::notes::{OutcomeKind, RequestKind};

/// This many random choices are practically never all the same.
const STREAK: u32 = 64;
/// Covers the rounding of drifting clocks.
const SLACK: Duration = Duration::from_millis(1);

/// The end of an attempt.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Response {
    Done(OutcomeKind),
    TooLarge,
    /// The reply is a reason to try again.
    Other,
    Nothing,
}

pub(crate) struct ClientMonitor {
    timeouts: Timeouts,
    servers: u32,
    /// The session that may be used: its id, the last number of an earlier operation, and the time of the last success.
    session: Option<(u64, u64, Instant)>,
    deadline: Instant,
    /// The last request of this operation, and its result.
    last: Option<(RequestKind, Response)>,
    /// The time of the last request or result.
    at: Instant,
    server: Option<Addr>,
    /// The numbers of attempts in a row without a reply, without success at the same server, and without a pause.
    silent: u32,
    stuck: u32,
    hasty: u32,
    /// The number of timeouts since the last outcome, and those that its latency stands for.
    unserved: u32,
}

impl ClientMonitor {
    pub(crate) fn new(timeouts: Timeouts, servers: usize) -> ClientMonitor {
        let servers = servers as u32;
        let at = time::now();
        ClientMonitor {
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
            unserved: 0,
        }
    }

    pub(crate) fn begins(&mut self, deadline: Instant) {
        self.deadline = deadline;
        if let (Some((RequestKind::Execute { number, .. }, _)), Some((_, last, _))) =
            (self.last.take(), &mut self.session)
        {
            *last = number;
        }
        self.session.take_if(|(.., used)| used.elapsed() > self.timeouts.session);
    }

    pub(crate) fn sends(&mut self, server: Addr, asked: RequestKind) {
        let now = time::now();
        always!(
            now < self.deadline,
            "rsm.no-attempt-after-the-deadline",
            session = asked.session(),
            "sends {asked:?} {:?} after its deadline",
            now - self.deadline
        );
        if let Some((before, response)) =
            self.last.filter(|(_, response)| !matches!(response, Response::Done(OutcomeKind::Opened(_))))
        {
            let is_open = matches!(response, Response::Other | Response::Nothing);
            always!(
                is_open && before == asked,
                "rsm.retries-are-repetitions",
                session = before.session(),
                "sends {asked:?} after {before:?}, whose response was {response:?}"
            );
            self.hasty = if now == self.at && !self.timeouts.pause.is_zero() { self.hasty + 1 } else { 0 };
            always!(
                self.hasty < 8,
                "rsm.retries-pause",
                session = asked.session(),
                "repeats {asked:?} {} times without a pause",
                self.hasty
            );
            sometimes!(now - self.at > self.timeouts.pause + SLACK, "rsm: a client pauses for longer than it should");
        }
        if let RequestKind::Execute { session, number } = asked {
            let is_fresh = self.session.is_some_and(|(id, last, _)| id == session && last < number);
            always!(
                is_fresh,
                "rsm.uses-a-live-session",
                session,
                "sends {asked:?} with the session {:?}",
                self.session
            );
        }
        self.stuck = if self.server.replace(server) == Some(server) && self.servers > 1 { self.stuck + 1 } else { 0 };
        always!(
            self.stuck < STREAK,
            "rsm.tries-other-servers",
            session = asked.session(),
            "sends {asked:?} to the same server {STREAK} times"
        );
        self.last = Some((asked, Response::Nothing));
        self.at = now;
    }

    pub(crate) fn receives(&mut self, response: Response) {
        let Some((asked, _)) = self.last else { return };
        let now = time::now();
        let round = self.servers.max(8);
        let doublings = (self.silent / self.servers).max(self.unserved / round).min(3);
        let timeout = |doublings| self.timeouts.attempt * 2_u32.pow(doublings);
        match response {
            Response::Nothing => {
                let due = self.deadline.min(self.at + timeout(doublings));
                sometimes!(now + SLACK < due || now > due + SLACK, "rsm: an attempt does not end at its timeout");
                self.unserved += 1;
            }
            Response::Done(_) => {
                let needed = (0..doublings).find(|fewer| now - self.at <= timeout(*fewer)).unwrap_or(doublings);
                self.stuck = 0;
                self.unserved = needed * round;
            }
            Response::TooLarge => self.stuck = 0,
            Response::Other => {}
        }
        self.silent = if response == Response::Nothing { self.silent + 1 } else { 0 };
        match (asked, response, &mut self.session) {
            (_, Response::Done(OutcomeKind::Opened(id)), session) => *session = Some((id, 0, now)),
            (_, Response::Done(OutcomeKind::Expired | OutcomeKind::Superseded), session) => *session = None,
            (RequestKind::Execute { .. }, Response::Done(OutcomeKind::Reply), Some((.., used))) => *used = now,
            _ => {}
        }
        self.last = Some((asked, response));
        self.at = now;
    }

    /// The operation has ended, with this error or with success.
    pub(crate) fn ends(&self, error: Option<OpError>) {
        let is_over = time::now() >= self.deadline;
        let is_due = match self.last {
            Some((_, Response::Done(OutcomeKind::Reply))) => error.is_none(),
            Some((_, Response::Done(OutcomeKind::Expired | OutcomeKind::Superseded))) => {
                error == Some(OpError::Unknown)
            }
            Some((_, Response::TooLarge)) => error == Some(OpError::Failed),
            Some((RequestKind::Execute { .. } | RequestKind::Command, _)) => is_over && error == Some(OpError::Unknown),
            _ => is_over && error.is_some(),
        };
        always!(
            is_due,
            "rsm.results-follow-replies",
            session = self.last.and_then(|(asked, _)| asked.session()),
            "returns {:?} after the request and response {:?}",
            error.map_or(Ok(()), Err),
            self.last
        );
    }
}

#[cfg(test)]
mod tests {
    use seedbed::NodeId;

    use super::*;

    const FIRST: RequestKind = RequestKind::Execute { session: 7, number: 1 };
    const SECOND: RequestKind = RequestKind::Execute { session: 7, number: 2 };

    fn attempt(monitor: &mut ClientMonitor, asked: RequestKind, response: Response) {
        monitor.sends(NodeId::new(0).port(1), asked);
        monitor.receives(response);
    }

    fn next(monitor: &mut ClientMonitor) -> &mut ClientMonitor {
        monitor.begins(time::now() + Duration::from_secs(1));
        monitor
    }

    /// The rule that a client breaks by `then`, after its first command has had that result.
    fn broken(response: Response, then: fn(&mut ClientMonitor)) -> String {
        let run = seedbed::simulate(1, move |sim| {
            sim.node("client", move || async move {
                let monitor = &mut ClientMonitor::new(Timeouts::default(), 3);
                attempt(next(monitor), RequestKind::Open, Response::Done(OutcomeKind::Opened(7)));
                attempt(monitor, FIRST, response);
                then(monitor);
            });
            sim.run_for(Duration::from_secs(1));
        });
        run.unwrap().failures.first().map(|failure| failure.signature.replace("always:rsm.", "")).unwrap_or_default()
    }

    #[test]
    fn each_rule_rejects_a_client() {
        assert_eq!(broken(Response::Nothing, |monitor| attempt(monitor, FIRST, Response::Other)), "");
        assert_eq!(
            broken(Response::Nothing, |monitor| attempt(monitor, SECOND, Response::Other)),
            "retries-are-repetitions"
        );
        assert_eq!(broken(Response::Nothing, |monitor| monitor.ends(Some(OpError::Unknown))), "results-follow-replies");
        assert_eq!(
            broken(Response::Nothing, |monitor| attempt(next(monitor), FIRST, Response::Other)),
            "uses-a-live-session"
        );
        assert_eq!(
            broken(Response::Done(OutcomeKind::Expired), |monitor| attempt(next(monitor), SECOND, Response::Other)),
            "uses-a-live-session"
        );
        assert_eq!(
            broken(Response::Other, |monitor| (0..8).for_each(|_| attempt(monitor, FIRST, Response::Other))),
            "retries-pause"
        );
        let stays = |monitor: &mut ClientMonitor| {
            (0..STREAK).for_each(|_| attempt(next(monitor), RequestKind::Query, Response::Other))
        };
        assert_eq!(broken(Response::Other, stays), "tries-other-servers");
        let is_late = |monitor: &mut ClientMonitor| {
            monitor.begins(time::now());
            attempt(monitor, RequestKind::Query, Response::Other);
        };
        assert_eq!(broken(Response::Other, is_late), "no-attempt-after-the-deadline");
    }
}
