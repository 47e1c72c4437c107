//! The choice of the next server in a group.

use std::time::Duration;

use seedbed::time::Instant;
use seedbed::{Addr, planted, rand, time};

/// The length of an ejection, in timeouts of a request. It outlasts a request to a second dead server.
const EJECTION_TIMEOUTS: u32 = 2;

/// The choice of the next server in a group.
#[derive(Clone, Debug)]
pub struct Route {
    servers: Vec<Addr>,
    /// An index into `servers`.
    next: usize,
    is_round_robin: bool,
    /// The length of an ejection.
    ejection: Duration,
    /// The servers that were silent, each with the end of its last ejection.
    ejected: Vec<(Addr, Instant)>,
}

impl Route {
    /// Begins with the first of these servers, of which there is at least one: see [`seedbed::GroupId::addrs`].
    pub fn new(servers: Vec<Addr>) -> Route {
        assert!(!servers.is_empty(), "a client needs servers");
        Route { servers, next: 0, is_round_robin: false, ejection: Duration::ZERO, ejected: Vec::new() }
    }

    /// Begins with a random server.
    pub fn from_any(servers: Vec<Addr>) -> Route {
        let mut route = Route::new(servers);
        route.anywhere();
        route
    }

    /// Makes [`Route::anywhere`] take the servers in turn, so that each of them is tried within one round.
    pub fn round_robin(self) -> Route {
        Route { is_round_robin: true, ..self }
    }

    /// Ejects a silent server from random choices for twice the `timeout` of a request. A redirection to it is still
    /// followed, since only a message may have been lost. Ejections are ignored unless they leave a majority.
    ///
    /// These are the outlier detection and the panic threshold of the proxy Envoy.
    pub fn ejecting(self, timeout: Duration) -> Route {
        Route { ejection: EJECTION_TIMEOUTS * timeout, ..self }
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

    /// Fails over after a timeout: [ejects](Route::ejecting) the server, and goes on to another one if there is one.
    pub fn fail_over(&mut self) {
        let silent = self.next;
        self.eject(self.next());
        self.anywhere();
        if planted!("retry.silence-forgotten") {
            return;
        }
        if self.next == silent {
            self.next = (silent + 1) % self.servers.len();
        }
    }

    /// Goes on to any server: by default a random one, since any server may know the leader.
    pub fn anywhere(&mut self) {
        self.next = if self.is_round_robin { (self.next + 1) % self.servers.len() } else { self.random() };
    }

    /// Adopts what another client of the same servers knows: the leader, and the ejections.
    pub fn learn_from(&mut self, other: &Route) {
        if planted!("retry.silence-forgotten") {
            return;
        }
        self.next = other.next;
        self.ejected.clone_from(&other.ejected);
    }

    /// `first` and the other servers that may be chosen, in cyclic order.
    pub(super) fn starting_at(&self, first: Addr) -> Vec<Addr> {
        let mut servers: Vec<Addr> = self.candidates().map(|index| self.servers[index]).collect();
        match servers.iter().position(|server| *server == first) {
            Some(position) => servers.rotate_left(position),
            None => servers.insert(0, first),
        }
        servers
    }

    /// Ejects a server that another one has overtaken. If it was the next server, the faster one takes its place.
    pub(super) fn replace(&mut self, late: Addr, faster: Addr) {
        self.eject(late);
        if self.next() == late {
            self.redirect(Some(id_of(faster)));
        }
    }

    pub(super) fn eject(&mut self, server: Addr) {
        if planted!("retry.silence-forgotten") {
            return;
        }
        self.ejected.retain(|(other, _)| *other != server);
        self.ejected.push((server, time::now() + self.ejection));
    }

    fn is_ejected(&self, server: Addr) -> bool {
        self.ejected.iter().any(|(other, until)| *other == server && time::now() < *until)
    }

    /// The indexes of the servers that may be chosen, at least one.
    fn candidates(&self) -> impl Iterator<Item = usize> + Clone {
        let ejected = self.servers.iter().filter(|server| self.is_ejected(**server)).count();
        let leaves_majority = 2 * ejected < self.servers.len();
        (0..self.servers.len()).filter(move |index| !(leaves_majority && self.is_ejected(self.servers[*index])))
    }

    fn random(&self) -> usize {
        let mut candidates = self.candidates();
        let nth = rand::below(candidates.clone().count() as u64);
        candidates.nth(nth as usize).expect("the draw is below their number")
    }
}

fn id_of(server: Addr) -> u64 {
    server.node.index() as u64
}

#[cfg(test)]
mod tests {
    use seedbed::NodeId;

    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(100);

    /// A route over the servers 0 to 2, after a timeout at server 0.
    fn after_a_timeout() -> Route {
        let mut route = Route::new((0..3).map(|node| NodeId::new(node).port(1)).collect()).ejecting(TIMEOUT);
        route.fail_over();
        route
    }

    #[seedbed::test]
    async fn a_silent_server_is_avoided_for_two_timeouts_unless_it_is_named() {
        let mut route = after_a_timeout();
        for _ in 0..100 {
            assert_ne!(route.next_id(), 0);
            route.redirect(None);
        }
        route.redirect(Some(0));
        assert_eq!(route.next_id(), 0);
        time::sleep(TIMEOUT).await;
        assert_eq!(route.candidates().count(), 2);
        time::sleep(TIMEOUT).await;
        assert_eq!(route.candidates().count(), 3);
    }

    #[seedbed::test]
    async fn ejections_that_leave_no_majority_are_ignored_but_a_failover_still_moves_on() {
        let mut route = after_a_timeout();
        for _ in 0..100 {
            let silent = route.next();
            route.fail_over();
            assert_ne!(route.next(), silent);
            assert_eq!(route.candidates().count(), 3);
        }
    }

    #[test]
    fn a_round_robin_route_tries_all_other_servers_before_a_silent_one() {
        let mut route = Route::new((10..13).map(|node| NodeId::new(node).port(1)).collect()).round_robin();
        for expected in [11, 12, 10] {
            route.anywhere();
            assert_eq!(route.next_id(), expected);
        }
    }

    #[seedbed::test]
    fn a_route_follows_names_that_are_news() {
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
    }
}
