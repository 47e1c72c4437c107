//! The retry loop of all clients, and the choice of the next server.
//!
//! A client cannot distinguish a lost request, a lost reply and a slow server. So it repeats the request until a
//! deadline, with growing timeouts ([`Backoff::retry`]), and its requests have numbers ([`super::session`]). An attempt
//! that only calls other clients needs no timeout of its own ([`retry`]). In a group with a leader, a client sends its
//! requests to the server that it takes for the leader. It follows a redirection, and tries any other server if there
//! is no reply ([`Route`]). A read that any server may answer does not wait for a timeout ([`Attempt::hedge`]).

mod hedge;
mod route;

use std::cell::Cell;
use std::ops::ControlFlow;
use std::time::Duration;

pub use route::Route;
use seedbed::rpc::CallOptions;
use seedbed::time::Instant;
use seedbed::{Addr, planted, rand, reachable, rpc, sometimes, time};

/// The pause between two attempts, with or without jitter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// A fixed time.
    Fixed(Duration),
    /// A random time up to this one, so that clients which failed together do not retry together.
    UpTo(Duration),
    /// A random time up to this one for each failed attempt, of which at most ten count.
    Linear(Duration),
    /// A random number of milliseconds in this range.
    Millis(u64, u64),
}

impl Pause {
    fn draw(self, failures: u32) -> Duration {
        match self {
            Pause::Fixed(pause) => pause,
            Pause::UpTo(most) => rand::duration(Duration::ZERO, most),
            Pause::Linear(step) => rand::duration(Duration::ZERO, failures.min(10) * step),
            Pause::Millis(least, most) => Duration::from_millis(rand::between(least, most)),
        }
    }
}

/// The deadline of a client that does not give up.
pub fn never() -> Instant {
    time::now() + Duration::MAX
}

/// Calls `attempt` until it breaks with a result, with a pause after each failure. Returns `None` after the deadline.
/// No attempt begins after the deadline, but the last one may end later unless it checks the deadline itself. Dropping
/// the future drops the present attempt.
///
/// ```
/// use std::ops::ControlFlow;
/// use std::time::Duration;
/// use kit::retry::{Pause, retry};
///
/// let run = seedbed::simulate(1, |sim| {
///     let third = sim.client("client", async {
///         let (mut attempts, deadline) = (0, seedbed::time::now() + Duration::from_secs(1));
///         retry(deadline, Pause::UpTo(Duration::from_millis(20)), async || {
///             attempts += 1;
///             if attempts == 3 { ControlFlow::Break(attempts) } else { ControlFlow::Continue(()) }
///         })
///         .await
///     });
///     sim.wait(third, Duration::from_secs(2))
/// });
/// assert_eq!(run.unwrap().value, Ok(Some(3)));
/// ```
pub async fn retry<T>(deadline: Instant, pause: Pause, mut attempt: impl AsyncFnMut() -> ControlFlow<T>) -> Option<T> {
    let mut failures = 0;
    while time::now() < deadline {
        if let ControlFlow::Break(result) = attempt().await {
            return Some(result);
        }
        failures += 1;
        time::sleep(pause.draw(failures)).await;
    }
    reachable!("retry: a client gives up at its deadline");
    None
}

/// The most times that a timeout doubles.
const DOUBLINGS: u32 = 3;
/// The least number of timeouts for each doubling, if refusals come between them. That is also how a dead leader looks
/// until the next one is elected.
const AMONG_REFUSALS: u32 = 8;

/// A client's timeout, with exponential backoff up to eight times the first one. It lasts from operation to operation.
///
/// - It doubles with each round of timeouts in a row. The servers are then slow rather than down.
/// - Slow servers may hide among others that refuse at once. So it also doubles with every eighth timeout since the
///   last success, or with each round if that is longer. A refusal resets nothing of that.
/// - A success halves it as often as its reply would still have been in time. Otherwise each request to slow servers
///   would begin with timeouts, and one that must not be repeated would seldom succeed.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    round: u32,
    retransmission: Option<Duration>,
    /// The number of timeouts since the last reply.
    silent: Cell<u32>,
    /// The number of timeouts since the last success, which may leave some.
    unserved: Cell<u32>,
    /// The round-trip time of the last answer to a hedged request.
    hedged_latency: Cell<Duration>,
}

impl Backoff {
    /// Starts with the timeout `first`. `round` timeouts in a row, at least one, are no longer explained by lost
    /// messages or dead servers: in a group, that is the number of its servers.
    pub fn new(first: Duration, round: usize) -> Backoff {
        Backoff {
            first,
            round: round as u32,
            retransmission: None,
            silent: Cell::new(0),
            unserved: Cell::new(0),
            hedged_latency: Cell::default(),
        }
    }

    /// Retransmits each request with this period until its timeout: see [`CallOptions::retry`].
    pub fn retransmitting(self, period: Duration) -> Backoff {
        Backoff { retransmission: Some(period), ..self }
    }

    /// The timeout of the next request.
    pub fn timeout(&self) -> Duration {
        let doublings = (self.silent.get() / self.round).max(self.unserved.get() / self.long_round());
        self.first * (1 << doublings.min(DOUBLINGS))
    }

    /// As [`retry`], for attempts that send requests by [`Attempt::call`]. Only an attempt that breaks with `Ok` is a
    /// success; any other reply is a refusal.
    pub async fn retry<T, E>(
        &self,
        deadline: Instant,
        pause: Pause,
        mut attempt: impl AsyncFnMut(Attempt<'_>) -> ControlFlow<Result<T, E>>,
    ) -> Option<Result<T, E>> {
        let latency = &Cell::new(None);
        let result = retry(deadline, pause, async || attempt(Attempt { backoff: self, deadline, latency }).await).await;
        if let (Some(Ok(_)), Some(latency)) = (&result, latency.get()) {
            let too_short = (0..DOUBLINGS).filter(|doublings| self.first * (1 << doublings) < latency);
            self.unserved.set(too_short.count() as u32 * self.long_round());
        }
        result
    }

    fn long_round(&self) -> u32 {
        self.round.max(AMONG_REFUSALS)
    }
}

/// One attempt of [`Backoff::retry`].
#[derive(Clone, Copy, Debug)]
pub struct Attempt<'a> {
    backoff: &'a Backoff,
    deadline: Instant,
    /// The round-trip time of the last request, if it had a reply.
    latency: &'a Cell<Option<Duration>>,
}

impl Attempt<'_> {
    /// Sends a request, and waits for the reply. `None` after the timeout or at the deadline; the request may still be
    /// executed. Nothing is sent after the deadline.
    pub async fn call<S: rpc::Service>(self, server: Addr, request: &S::Request) -> Option<S::Reply> {
        let sent = time::now();
        let timeout = self.backoff.timeout();
        let reply = rpc::call::<S>(server, request, self.options(timeout)?).await.ok();
        // A client that was paused sees a timely reply late.
        self.record(reply.is_some().then(|| sent.elapsed().min(timeout)));
        reply
    }

    fn options(self, timeout: Duration) -> Option<CallOptions> {
        let left = self.deadline.saturating_duration_since(time::now());
        let options = CallOptions::timeout(timeout.min(left));
        (!left.is_zero()).then(|| self.backoff.retransmission.map_or(options, |period| options.retry(period)))
    }

    fn record(self, latency: Option<Duration>) {
        let Backoff { first, silent, unserved, .. } = self.backoff;
        self.latency.set(latency);
        match latency {
            Some(latency) => {
                sometimes!(latency > *first, "retry: a reply needs a longer timeout than the first");
                silent.set(0);
                if planted!("retry.refusal-resets-backoff") {
                    unserved.set(0);
                }
            }
            None => {
                reachable!("retry: a request times out");
                silent.set(silent.get() + 1);
                unserved.set(unserved.get() + 1);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[seedbed::test]
    async fn no_attempt_begins_after_the_deadline() {
        let mut attempts = 0;
        let deadline = time::now() + Duration::from_millis(100);
        let none = retry(deadline, Pause::Fixed(Duration::from_millis(30)), async || {
            attempts += 1;
            ControlFlow::<()>::Continue(())
        })
        .await;
        assert_eq!(none, None);
        assert_eq!(attempts, 4, "at 0, 30, 60 and 90 ms");
    }

    /// Answers a request after as many milliseconds as it names.
    struct Delay;

    impl rpc::Service for Delay {
        type Request = u64;
        type Reply = ();
    }

    /// Runs a client with a first timeout of 10 ms and rounds of two.
    fn with_server(client: impl AsyncFnOnce(&Backoff, Addr) + Send + 'static) {
        let run = seedbed::simulate(1, |sim| {
            let server = sim.node("server", || async {
                let mut server = rpc::Server::<Delay>::bind(1).unwrap();
                loop {
                    let call = server.recv().await;
                    seedbed::task::spawn(async move {
                        time::sleep(ms(call.request)).await;
                        call.responder.send(&());
                    });
                }
            });
            let client = sim.client("client", async move { client(&Backoff::new(ms(10), 2), server.port(1)).await });
            sim.wait(client, Duration::from_secs(60))
        });
        let run = run.unwrap();
        assert_eq!((run.failures, run.value), (vec![], Ok(())));
    }

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// The timeouts of an operation whose server needs `delay` ms. With `refusals`, a quick one precedes each request.
    async fn timeouts(backoff: &Backoff, server: Addr, delay: u64, refusals: bool) -> Vec<u128> {
        let mut timeouts = Vec::new();
        let mut is_refused = false;
        let attempt = async |attempt: Attempt<'_>| {
            is_refused = refusals && !is_refused;
            if is_refused {
                attempt.call::<Delay>(server, &0).await.unwrap();
                return ControlFlow::Continue(());
            }
            timeouts.push(backoff.timeout().as_millis());
            match attempt.call::<Delay>(server, &delay).await {
                Some(()) => ControlFlow::Break(Ok::<_, ()>(())),
                None => ControlFlow::Continue(()),
            }
        };
        backoff.retry(time::now() + ms(1_000), Pause::Fixed(ms(1)), attempt).await;
        timeouts
    }

    #[test]
    fn the_timeout_doubles_with_each_round_of_silence_and_three_times_at_most() {
        with_server(async |backoff, server| {
            let found = timeouts(backoff, server, 100, false).await;
            assert_eq!(found[..10], [10, 10, 20, 20, 40, 40, 80, 80, 80, 80]);
        });
    }

    #[test]
    fn refusals_do_not_reset_the_timeout() {
        with_server(async |backoff, server| {
            assert_eq!(timeouts(backoff, server, 30, true).await, [&[10; 8][..], &[20; 8], &[40]].concat());
        });
    }

    #[test]
    fn only_a_quick_success_resets_the_timeout() {
        with_server(async |backoff, server| {
            assert_eq!(timeouts(backoff, server, 30, false).await, [10, 10, 20, 20, 40]);
            let fails =
                async |attempt: Attempt<'_>| ControlFlow::Break(Err::<(), _>(attempt.call::<Delay>(server, &0).await));
            assert_eq!(backoff.retry(never(), Pause::Fixed(ms(1)), fails).await, Some(Err(Some(()))));
            for (delay, timeout) in [(30, 40), (15, 40), (0, 20), (0, 10)] {
                assert_eq!(timeouts(backoff, server, delay, false).await, [timeout]);
            }
        });
    }

    #[test]
    fn a_request_ends_at_the_deadline_and_none_follows() {
        with_server(async |backoff, server| {
            let began = time::now();
            let attempt = async |attempt: Attempt<'_>| {
                for _ in 0..2 {
                    assert_eq!(attempt.call::<Delay>(server, &100).await, None);
                }
                ControlFlow::Break(Ok::<_, ()>(began.elapsed().as_millis()))
            };
            assert_eq!(backoff.retry(began + ms(4), Pause::Fixed(ms(1)), attempt).await, Some(Ok(4)));
            assert_eq!(backoff.timeout(), ms(10), "a second timeout would have doubled it");
        });
    }

    #[seedbed::test]
    fn pauses_are_within_their_bounds() {
        let twenty = Duration::from_millis(20);
        for _ in 0..100 {
            assert_eq!(Pause::Fixed(twenty).draw(3), twenty);
            assert!(Pause::UpTo(twenty).draw(3) <= twenty);
            assert!(Pause::Linear(twenty).draw(1) <= twenty && Pause::Linear(twenty).draw(99) <= 10 * twenty);
            let whole = Pause::Millis(5, 20).draw(3);
            assert!((5..=20).contains(&whole.as_millis()) && whole.subsec_nanos().is_multiple_of(1_000_000));
        }
    }
}
