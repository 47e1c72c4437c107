//! How the master handles a heartbeat: stale replica detection, garbage collection, re-replication of missing,
//! corrupt and misplaced replicas, and rebalancing (sections 4.2 to 4.5 of the paper).
//!
//! A replica moves in two steps: a server clones the chunk, and then the surplus replica is dropped. So a move never
//! reduces the number of replicas or of their zones.

use std::time::Duration;

use kit::session::{Latest, Seen};
use rsm::At;
use seedbed::collections::Map;
use seedbed::{NodeId, always, observe, planted, reachable, sometimes};

use crate::Handle;
use crate::chunk::{Chunk, Joining, Origin};
use crate::events::{Joined, Members, Replicas};
use crate::master::{Instructions, Located, Master, Policy, Report, ReportedReplica};
use crate::placement::Servers;

/// A server clones at most so many chunks at a time.
const COPIES: usize = 2;

/// Rebalancing moves a chunk when one server has so many chunks more than another.
pub(crate) const IMBALANCE: u64 = 3;

impl Master {
    pub(super) fn report(&mut self, at: &At, report: &Report) -> Instructions {
        let (policy, chunks, servers) = self.parts();
        let me = report.server;
        let incarnation = report.number >> 32;
        let server = servers.0.entry(me).or_default();
        match Latest::seen(server.latest.as_ref(), report.number) {
            Seen::Answered(instructions) => return instructions.clone(),
            Seen::Stale => return Instructions::default(),
            Seen::New => {}
        }
        let has_restarted = server.incarnation != incarnation;
        sometimes!(
            !has_restarted && server.until <= at.now,
            "dfs: a chunkserver reports after its heartbeats timed out"
        );
        server.incarnation = incarnation;
        server.until = at.now + policy.silence;
        server.zone = report.zone;
        server.space = report.space;
        server.used = report.replicas.iter().map(|listed| u64::from(listed.len)).sum();

        let mut instructions = Instructions { index: at.index, ..Instructions::default() };
        let listed: Map<Handle, &ReportedReplica> =
            report.replicas.iter().map(|listed| (listed.handle, listed)).collect();
        instructions.drop.extend(listed.keys().filter(|handle| !chunks.contains_key(handle)));
        let mut reporting =
            Reporting { at, me, since: report.since, incarnation, has_restarted, policy, servers, instructions };
        for (handle, chunk) in chunks.iter_mut() {
            reporting.review(*handle, chunk, listed.get(handle).copied());
        }
        reporting.copy(chunks);
        let Reporting { instructions, .. } = reporting;
        let server = servers.0.get_mut(&me).expect("it has reported");
        server.garbage = instructions.drop.len() as u32;
        server.latest = Some(Latest::new(report.number, instructions.clone()));
        instructions
    }
}

/// A heartbeat that is being handled.
struct Reporting<'m> {
    at: &'m At,
    me: NodeId,
    since: u64,
    incarnation: u64,
    has_restarted: bool,
    policy: &'m Policy,
    servers: &'m Servers,
    instructions: Instructions,
}

impl Reporting<'_> {
    fn review(&mut self, handle: Handle, chunk: &mut Chunk, listed: Option<&ReportedReplica>) {
        let me = self.me;
        let now = self.at.now;
        // A server that has crashed knows nothing of its leases.
        if chunk.lease.is_some_and(|lease| lease.holder == me && lease.incarnation < self.incarnation) {
            reachable!("dfs: a restarted primary loses its lease");
            chunk.end_lease();
        }
        match listed {
            Some(listed) if chunk.members.contains_key(&me) => {
                chunk.members.insert(me, listed.version);
                match listed.is_damaged {
                    true => chunk.damaged.insert(me),
                    false => chunk.damaged.remove(&me),
                };
                if !listed.is_damaged && self.has_copied(chunk) {
                    self.end_copy(handle, chunk);
                }
                match self.is_surplus(chunk).then(|| chunk.lease(now)) {
                    None if listed.version < chunk.version => self.instructions.adopt.push((handle, chunk.version)),
                    None => {}
                    Some(None) => self.drop_surplus(handle, chunk),
                    // No member leaves during a lease, and a steady writer would always have it extended.
                    Some(Some(lease)) => chunk.hold_until(self.at, handle, lease.until + self.policy.freeze),
                }
            }
            Some(listed) if self.joins(chunk, listed) => {
                chunk.members.insert(me, listed.version);
                Members::observe(self.at, handle, chunk);
                self.end_copy(handle, chunk);
            }
            Some(_) if chunk.silent.contains_key(&me) => {}
            Some(_) => self.instructions.drop.push(handle),
            None => {
                // It serves only what it has listed.
                chunk.leaving.remove(&me);
                // The list may be older than the replica, unless the server has lost its disk.
                let is_lost =
                    matches!(chunk.origin, Origin::Complete(index) if index <= self.since || self.has_restarted);
                if is_lost && chunk.members.remove(&me).is_some() {
                    reachable!("dfs: a member has lost its replica");
                    chunk.damaged.remove(&me);
                    Members::observe(self.at, handle, chunk);
                }
            }
        }
        if now < chunk.hold && chunk.lease(now).is_some_and(|lease| lease.holder == me) {
            self.instructions.resign.push(handle);
        }
        if chunk.is_complete() {
            let good = self.count_good(chunk) as u32;
            if good != chunk.reported {
                chunk.reported = good;
                let goal = self.policy.replicas as u32;
                observe!(Replicas { index: self.at.index, handle, good, goal });
            }
        }
    }

    fn count_good(&self, chunk: &Chunk) -> usize {
        let good = chunk.members.keys().filter(|member| !chunk.damaged.contains(member));
        good.filter(|member| self.servers.is_live(**member, self.at.now)).count()
    }

    fn has_copied(&self, chunk: &Chunk) -> bool {
        chunk.joining.is_some_and(|joining| joining.server == self.me)
    }

    fn end_copy(&self, handle: Handle, chunk: &mut Chunk) {
        chunk.joining = None;
        chunk.hold = self.at.now;
        observe!(Joined { index: self.at.index, handle, server: self.me });
    }

    /// Whether this server's replica is the clone that was asked for, and is not stale.
    fn joins(&self, chunk: &Chunk, listed: &ReportedReplica) -> bool {
        let is_asked = self.has_copied(chunk) && !chunk.leaving.contains(&self.me);
        let mut is_current = listed.version == chunk.version;
        if !is_current && planted!("dfs.stale-copy-joins") {
            is_current = true;
        }
        is_asked && is_current && !listed.is_damaged
    }

    /// Whether the chunk is over-replicated, and this member's replica is the one to delete.
    fn is_surplus(&self, chunk: &Chunk) -> bool {
        let is_damaged = chunk.damaged.contains(&self.me);
        let replicas = self.policy.replicas;
        if chunk.members.len() <= replicas || !chunk.is_complete() || chunk.joining.is_some() {
            return false;
        }
        let good = chunk.good(self.servers, self.at.now);
        match is_damaged {
            true => good.len() >= replicas,
            false => good.len() > replicas && self.servers.surplus(&good) == Some(self.me),
        }
    }

    fn drop_surplus(&mut self, handle: Handle, chunk: &mut Chunk) {
        let before = self.servers.zones(chunk.good(self.servers, self.at.now));
        chunk.exclude(self.at, handle, self.me, self.policy.least);
        let left = chunk.good(self.servers, self.at.now);
        let goal = self.policy.replicas;
        // Re-replication would hide a bad choice.
        always!(
            left.len() >= goal && self.servers.zones(left.iter().copied()) >= before.min(goal),
            "dfs.only-surplus-is-dropped",
            handle,
            "chunk {handle} was in {before} zones, and is left on {:?}",
            Vec::from_iter(left.iter().map(|server| server.name()))
        );
        chunk.hold = self.at.now;
        Members::observe(self.at, handle, chunk);
        self.instructions.drop.push(handle);
    }

    /// Chooses the chunks that this server is to clone.
    fn copy(&mut self, chunks: &mut Map<Handle, Chunk>) {
        let me = self.me;
        let now = self.at.now;
        let freeze = self.policy.freeze;
        let mut copies = 0;
        for (handle, chunk) in chunks.iter_mut() {
            let Some(joining) = chunk.joining else { continue };
            let is_mine = joining.server == me;
            // After each attempt writers get a turn. A dead server's attempt ends at once.
            let is_late = now > joining.since + 3 * freeze;
            let is_over = is_late || !self.servers.is_live(joining.server, now);
            if is_over && !is_mine && planted!("dfs.copies-never-given-up") {
                continue;
            }
            if is_over {
                reachable!("dfs: the master abandons a clone");
                sometimes!(is_late, "dfs: a clone times out");
                sometimes!(!is_late, "dfs: the heartbeats of a cloning server time out");
                chunk.joining = None;
            } else if is_mine && now < joining.since + freeze {
                copies += 1;
                self.order_copy(*handle, chunk, joining.since + freeze);
            }
        }
        while copies < COPIES
            && let Some(handle) = self.most_under_replicated(chunks).or_else(|| self.to_rebalance(chunks))
        {
            let chunk = chunks.get_mut(&handle).expect("it was found there");
            // Cloning begins when the lease is over, which is not extended from now on.
            let since = chunk.lease(now).map_or(now, |lease| lease.until);
            chunk.joining = Some(Joining { server: me, since });
            self.order_copy(handle, chunk, since + freeze);
            copies += 1;
        }
    }

    fn order_copy(&mut self, handle: Handle, chunk: &mut Chunk, until: Duration) {
        let mut is_frozen = chunk.freeze(self.at, handle, until, self.servers);
        if planted!("dfs.copies-while-written") {
            is_frozen = true;
        }
        if is_frozen {
            let mut servers = chunk.good(self.servers, self.at.now);
            servers.extend(chunk.damaged.iter().filter(|member| self.servers.is_live(**member, self.at.now)));
            self.instructions.copy.push(Located { file: 0, handle, version: chunk.version, servers });
        }
    }

    /// Whether this server may clone the chunk: it has no replica, or a corrupt one.
    fn may_copy(&self, chunk: &Chunk) -> bool {
        let has_none = !chunk.members.contains_key(&self.me) && !chunk.leaving.contains(&self.me);
        chunk.is_complete() && chunk.joining.is_none() && (has_none || chunk.damaged.contains(&self.me))
    }

    /// Re-replication: the chunk with the fewest replicas for which this server is the best place. Last come
    /// chunks that have all their replicas, but too few in this server's zone.
    fn most_under_replicated(&self, chunks: &Map<Handle, Chunk>) -> Option<Handle> {
        let servers = self.servers;
        let now = self.at.now;
        let goal = self.policy.replicas;
        let has_zones = servers.zones(servers.0.keys().copied()) > 1;
        let under_replicated = |(handle, chunk): (&Handle, &Chunk)| {
            let good = self.may_copy(chunk).then(|| self.count_good(chunk))?;
            let is_misplaced = || has_zones && good == goal && servers.spreads(self.me, &chunk.good(servers, now));
            (good < goal || is_misplaced()).then_some((good, *handle))
        };
        let mut under_replicated: Vec<(usize, Handle)> = chunks.iter().filter_map(under_replicated).collect();
        under_replicated.sort_unstable();
        let is_best = |(_, handle): &(usize, Handle)| {
            let live = chunks[handle].live(servers, now);
            let good = chunks[handle].good(servers, now);
            let is_first = || servers.choose(1, self.policy.chunk_bytes, now, &good, &live) == [self.me];
            live.contains(&self.me) || !live.is_empty() && is_first()
        };
        under_replicated.into_iter().find(is_best).map(|(_, handle)| handle)
    }

    /// Rebalancing: a chunk of the fullest server of a zone, if that has much more than this one and would then delete
    /// its replica. The fullest of all may be unable to give anything away: a small zone needs its replicas.
    fn to_rebalance(&self, chunks: &Map<Handle, Chunk>) -> Option<Handle> {
        let me = self.servers.0.get(&self.me)?;
        let now = self.at.now;
        let mut fullest: Map<u16, (u64, NodeId)> = Map::new();
        for (id, server) in &self.servers.0 {
            if now < server.until && server.used >= me.used + IMBALANCE * self.policy.chunk_bytes {
                let most = fullest.entry(server.zone).or_insert((server.used, *id));
                *most = (server.used, *id).max(*most);
            }
        }
        let fits = |chunk: &Chunk, from: &NodeId| {
            let is_quiet = chunk.lease(now).is_none() && self.may_copy(chunk) && chunk.members.contains_key(from);
            is_quiet && {
                let mut all = chunk.good(self.servers, now);
                all.push(self.me);
                self.servers.surplus(&all) == Some(*from)
            }
        };
        let found = fullest.values().find_map(|(_, from)| chunks.iter().find(|(_, chunk)| fits(chunk, from)));
        found.map(|(handle, _)| *handle)
    }
}

#[cfg(test)]
mod tests;
