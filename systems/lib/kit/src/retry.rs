//! Retries until a deadline, and the choice of the next server.
//!
//! A client cannot distinguish a lost request, a lost reply and a slow server. So it repeats the request ([`retry`]),
//! and its requests have numbers ([`super::session`]). In a group with a leader, a client sends its requests to the
//! server that it takes for the leader. It follows a redirection, and tries any other server if there is no reply
//! ([`Route`]). If no server replies, it waits longer for each ([`Backoff`]).

use std::ops::ControlFlow;
use std::time::Duration;

use sim::time::Instant;
use sim::{Addr, rand, rpc, time};

/// The pause between two attempts, with or without jitter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// A fixed time.
    Fixed(Duration),
    /// A random time up to this one, so that clients which failed together do not retry together.
    UpTo(Duration),
    /// A random number of milliseconds in this range.
    Millis(u64, u64),
}

impl Pause {
    /// The next pause.
    pub fn draw(self) -> Duration {
        match self {
            Pause::Fixed(pause) => pause,
            Pause::UpTo(most) => rand::duration(Duration::ZERO, most),
            Pause::Millis(least, most) => Duration::from_millis(rand::between(least, most)),
        }
    }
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
/// let run = sim::simulate(1, |sim| {
///     let third = sim.client("client", async {
///         let (mut attempts, deadline) = (0, sim::time::now() + Duration::from_secs(1));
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
    while time::now() < deadline {
        if let ControlFlow::Break(result) = attempt().await {
            return Some(result);
        }
        time::sleep(pause.draw()).await;
    }
    None
}

/// A request timeout with exponential backoff. The timeout doubles, at most three times, whenever as many requests in a
/// row have timed out as there are servers. The servers are then slow rather than down, and a fixed timeout would never
/// get a reply.
///
/// A slow leader may also hide among followers that refuse at once. So the timeout also doubles with every 16th refusal
/// that follows a timeout, until a request is served: see [`Backoff::record`].
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    servers: u32,
    /// The number of timeouts since the last reply.
    silent: u32,
    /// Whether the last reply followed a timeout, and how many refusals have done so since a request was served.
    ended_silence: bool,
    interruptions: u32,
}

impl Backoff {
    /// Starts with the timeout `first`, for a group of at least one server.
    pub fn new(first: Duration, servers: usize) -> Backoff {
        Backoff { first, servers: servers as u32, silent: 0, ended_silence: false, interruptions: 0 }
    }

    /// Sends a request, and waits for the reply, but not beyond the deadline.
    pub async fn call<S: rpc::Service>(
        &mut self,
        server: Addr,
        request: &S::Request,
        deadline: Instant,
    ) -> Option<S::Reply> {
        let reply = rpc::call::<S>(server, request, self.timeout().min(deadline - time::now())).await.ok();
        self.ended_silence = reply.is_some() && self.silent > 0;
        self.silent = if reply.is_some() { 0 } else { self.silent + 1 };
        reply
    }

    /// Records whether the last call was served. This is for services whose servers may refuse a request.
    pub fn record(&mut self, is_served: bool) {
        self.interruptions = if is_served { 0 } else { self.interruptions + u32::from(self.ended_silence) };
    }

    fn timeout(&self) -> Duration {
        self.first * (1 << (self.silent / self.servers).max(self.interruptions / 16).min(3))
    }
}

/// The choice of the next server in a group.
#[derive(Clone, Debug)]
pub struct Route {
    servers: Vec<Addr>,
    /// An index into `servers`.
    next: usize,
    is_round_robin: bool,
}

impl Route {
    /// Begins with the first of these servers, of which there is at least one: see [`sim::GroupId::addrs`].
    pub fn new(servers: Vec<Addr>) -> Route {
        assert!(!servers.is_empty(), "a client needs servers");
        Route { servers, next: 0, is_round_robin: false }
    }

    /// Begins with a random server.
    pub fn from_any(servers: Vec<Addr>) -> Route {
        let mut route = Route::new(servers);
        route.anywhere();
        route
    }

    /// Makes [`Route::anywhere`] take the servers in turn. Random choices can hit one dead server until the deadline
    /// has passed.
    pub fn round_robin(self) -> Route {
        Route { is_round_robin: true, ..self }
    }

    /// The next server: the one that replied last, or the named leader, or any server.
    pub fn next(&self) -> Addr {
        self.servers[self.next]
    }

    /// The id of the next server. A server's id is the number of its node.
    pub fn next_id(&self) -> u64 {
        id_of(self.next())
    }

    /// A random server, without effect on later choices.
    pub fn any(&self) -> Addr {
        self.servers[self.random()]
    }

    /// Follows a redirection to the leader with this id. Without an id, or with the id of a server that was just asked,
    /// the next server is random.
    pub fn redirect(&mut self, leader: Option<u64>) {
        let named = self.servers.iter().position(|server| Some(id_of(*server)) == leader);
        self.next = named.filter(|named| *named != self.next).unwrap_or_else(|| self.random());
    }

    /// Fails over after a timeout, to another server: by default a random one, since any server may know the leader.
    pub fn anywhere(&mut self) {
        self.next = if self.is_round_robin { (self.next + 1) % self.servers.len() } else { self.random() };
    }

    fn random(&self) -> usize {
        rand::below(self.servers.len() as u64) as usize
    }
}

fn id_of(server: Addr) -> u64 {
    server.node.index() as u64
}

#[cfg(test)]
mod tests {
    use sim::NodeId;

    use super::*;

    fn in_world<T, F>(code: impl FnOnce() -> F + Send) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
    {
        let run = sim::simulate(1, |sim| sim.wait(sim.client("client", code()), Duration::from_secs(60)));
        run.unwrap().value.unwrap()
    }

    #[test]
    fn no_attempt_begins_after_the_deadline() {
        let attempts = in_world(|| async {
            let mut attempts = 0;
            let deadline = time::now() + Duration::from_millis(100);
            let none = retry(deadline, Pause::Fixed(Duration::from_millis(30)), async || {
                attempts += 1;
                ControlFlow::<()>::Continue(())
            })
            .await;
            assert_eq!(none, None);
            attempts
        });
        assert_eq!(attempts, 4, "at 0, 30, 60 and 90 ms");
    }

    #[test]
    fn a_client_waits_longer_when_no_server_replies() {
        let mut backoff = Backoff::new(Duration::from_millis(10), 2);
        let mut timeouts = Vec::new();
        for silent in [0, 1, 2, 3, 4, 6, 100] {
            backoff.silent = silent;
            timeouts.push(backoff.timeout().as_millis());
        }
        assert_eq!(timeouts, [10, 10, 20, 20, 40, 80, 80]);
    }

    #[test]
    fn a_client_waits_longer_when_refusals_interrupt_the_silences() {
        let mut backoff = Backoff { ended_silence: true, ..Backoff::new(Duration::from_millis(10), 3) };
        (0..16).for_each(|_| backoff.record(false));
        assert_eq!(backoff.timeout().as_millis(), 20);
        backoff.record(true);
        assert_eq!(backoff.timeout().as_millis(), 10);
    }

    #[test]
    fn pauses_are_within_their_bounds() {
        in_world(|| async {
            let twenty = Duration::from_millis(20);
            for _ in 0..100 {
                assert_eq!(Pause::Fixed(twenty).draw(), twenty);
                assert!(Pause::UpTo(twenty).draw() <= twenty);
                let whole = Pause::Millis(5, 20).draw();
                assert!((5..=20).contains(&whole.as_millis()) && whole.subsec_nanos().is_multiple_of(1_000_000));
            }
        });
    }

    #[test]
    fn a_round_robin_route_tries_all_other_servers_before_a_silent_one() {
        let mut route = Route::new((10..13).map(|node| NodeId::new(node).port(1)).collect()).round_robin();
        for expected in [11, 12, 10] {
            route.anywhere();
            assert_eq!(route.next_id(), expected);
        }
    }

    #[test]
    fn a_route_follows_names_that_are_news() {
        in_world(|| async {
            let servers = || (10..13).map(|node| NodeId::new(node).port(1)).collect();
            let mut route = Route::new(servers());
            assert_eq!(route.next_id(), 10);
            route.redirect(Some(12));
            assert_eq!(route.next(), NodeId::new(12).port(1));
            let mut elsewhere = 0;
            for _ in 0..100 {
                // The server itself, an unknown server, no server: each leads to a random server.
                for named in [Some(10), Some(7), None] {
                    let mut route = Route::new(servers());
                    route.redirect(named);
                    elsewhere += u32::from(route.next_id() != 10);
                }
            }
            assert!((150..250).contains(&elsewhere), "{elsewhere} of 300");
        });
    }
}
