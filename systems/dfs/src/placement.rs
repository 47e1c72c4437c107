//! Replica placement: across zones first, then on the least used servers (section 4.2 of the paper).

use std::hash::{Hash, Hasher};
use std::time::Duration;

use kit::session::Latest;
use seedbed::collections::{Map, Set};
use seedbed::{NodeId, planted};
use serde::{Deserialize, Serialize};

use crate::master::Instructions;

/// What the master knows of a chunkserver.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    /// Its last report, and the answer.
    pub latest: Option<Latest<Instructions>>,
    /// Its incarnation: it has forgotten the leases of earlier ones.
    pub incarnation: u64,
    /// Until then it may serve what it has, in the log's time.
    pub until: Duration,
    /// The zone that it is in.
    pub zone: u16,
    /// The bytes that it has for chunks.
    pub space: u64,
    /// The bytes that its replicas had at its last report, and those of chunks that it was given since.
    pub used: u64,
    /// How many replicas it was told to drop by its last report.
    pub garbage: u32,
}

impl Hash for Server {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Server { latest, incarnation, until, zone, space, used, garbage } = self;
        (latest.is_some(), incarnation, until, zone, space, used, garbage).hash(state);
    }
}

/// The chunkservers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Servers(pub Map<NodeId, Server>);

impl Servers {
    /// Whether the server may serve at that time. If not, it has certainly stopped.
    pub fn is_live(&self, server: NodeId, now: Duration) -> bool {
        self.0.get(&server).is_some_and(|server| now < server.until)
    }

    /// The incarnation of a server, as it has last reported.
    pub fn incarnation_of(&self, server: NodeId) -> u64 {
        self.0.get(&server).map_or(0, |server| server.incarnation)
    }

    fn zone_of(&self, server: NodeId) -> u16 {
        self.0.get(&server).map_or(0, |server| server.zone)
    }

    /// How many of these servers are in the zone of one.
    fn beside(&self, server: NodeId, others: &[NodeId]) -> usize {
        others.iter().filter(|other| self.zone_of(**other) == self.zone_of(server)).count()
    }

    /// In how many zones these servers are.
    pub fn zones(&self, of: impl IntoIterator<Item = NodeId>) -> usize {
        of.into_iter().map(|server| self.zone_of(server)).collect::<Set<u16>>().len()
    }

    /// Up to `count` live servers for further replicas of a chunk of so many bytes. The replicas on `kept` stay. The
    /// servers of `avoided` are not chosen either, but their zones count as free.
    pub fn choose(&self, count: usize, bytes: u64, now: Duration, kept: &[NodeId], avoided: &[NodeId]) -> Vec<NodeId> {
        let mut all = kept.to_vec();
        for _ in 0..count {
            let may = |(id, server): &(&NodeId, &Server)| {
                !all.contains(id) && !avoided.contains(id) && now < server.until && server.used + bytes <= server.space
            };
            let best =
                self.0.iter().filter(may).min_by_key(|(id, server)| (self.beside(**id, &all), server.used, **id));
            let Some((best, _)) = best else { break };
            all.push(*best);
        }
        all.split_off(kept.len())
    }

    /// Whether the replicas on these servers are spread more evenly over the zones if one moves to that server.
    pub fn spreads(&self, server: NodeId, of: &[NodeId]) -> bool {
        if planted!("dfs.placement-never-repaired") {
            return false;
        }
        let there = self.beside(server, of);
        of.iter().any(|member| self.beside(*member, of) > there + 1)
    }

    /// The one of these servers whose replica is best deleted: the fullest in a zone with the most replicas.
    pub fn surplus(&self, of: &[NodeId]) -> Option<NodeId> {
        let used = |server: &NodeId| self.0.get(server).map_or(0, |server| server.used);
        if planted!("dfs.surplus-ignores-zones") {
            return of.iter().copied().max_by_key(|server| (used(server), *server));
        }
        of.iter().copied().max_by_key(|server| (self.beside(*server, of), used(server), *server))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(of: &[(u16, u64)]) -> Servers {
        let server = |(id, (zone, used)): (usize, &(u16, u64))| {
            let until = Duration::from_secs(if id == 9 { 0 } else { 9 });
            (NodeId::new(id as u16), Server { zone: *zone, used: *used, space: 100, until, ..Server::default() })
        };
        Servers(of.iter().enumerate().map(server).collect())
    }

    fn ids(of: &[u16]) -> Vec<NodeId> {
        of.iter().map(|id| NodeId::new(*id)).collect()
    }

    #[test]
    fn zones_come_first_and_then_the_emptiest() {
        let all = servers(&[(0, 10), (0, 20), (1, 90), (1, 30), (0, 5)]);
        let now = Duration::from_secs(1);
        assert_eq!(all.choose(3, 10, now, &[], &[]), ids(&[4, 3, 0]));
        assert_eq!(all.choose(1, 10, now, &ids(&[3]), &[]), ids(&[4]));
        assert_eq!(all.choose(1, 10, now, &ids(&[0]), &ids(&[3])), ids(&[2]), "the zone of the avoided one is free");
        assert_eq!(all.choose(9, 20, now, &ids(&[3]), &[]), ids(&[4, 0, 1]), "the third one is full");
        assert!(all.choose(1, 10, Duration::from_secs(9), &[], &[]).is_empty(), "none is live");
        assert_eq!(all.surplus(&ids(&[0, 2, 4])), Some(NodeId::new(0)));
    }
}
