//! The choice of the next server in a group.

use seedbed::{Addr, rand};

/// The choice of the next server in a group.
#[derive(Clone, Debug)]
pub struct Route {
    servers: Vec<Addr>,
    /// An index into `servers`.
    next: usize,
    is_round_robin: bool,
}

impl Route {
    /// Begins with the first of these servers, of which there is at least one: see [`seedbed::GroupId::addrs`].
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
    use seedbed::NodeId;

    use super::*;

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
