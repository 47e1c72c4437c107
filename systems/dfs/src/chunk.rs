//! What the master knows of a chunk: who has it, and who may change it.
//!
//! The *members* have all that was ever acknowledged of the chunk. One of them, the *primary*, has a lease, and orders
//! the changes; a change is acknowledged when all members have it. Each lease has a new *version*, which the members
//! adopt before they take changes, and then they refuse those of earlier ones. A member that is silent is none any more
//! when the lease has begun, and what it has is stale then.
//!
//! A chunk is *still* when nobody may change it: no lease is left, and all live members have adopted a version that no
//! lease has. Then it can be copied to another server, and a snapshot can share it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sim::collections::{Map, Set};
use sim::{NodeId, always, planted};

use crate::placement::Servers;
use crate::{FileId, Handle, Version};

/// Where the content of a chunk comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// Nothing was written yet.
    Empty,
    /// Each member makes a copy of that chunk first, which nobody changes in the meantime.
    CopyOf(Handle),
    /// All members have had the chunk, since the entry of that index.
    Complete(u64),
}

/// The right to order changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The primary.
    pub holder: NodeId,
    /// The incarnation in which it has claimed the lease: a later one knows nothing of it.
    pub incarnation: u64,
    /// The end, in the log's time.
    pub until: Duration,
}

/// A server that makes a copy of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Joining {
    /// The server.
    pub server: NodeId,
    /// Since when it can do so, in the log's time: there is no lease then.
    pub since: Duration,
}

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunk {
    /// The version of the last lease, or the one that made the chunk still.
    pub version: Version,
    /// The members, and the version that each has last reported.
    pub members: Map<NodeId, Version>,
    /// Members that are silent, and are out when the primary says that the lease has begun. If it never does, nothing
    /// has changed.
    pub silent: Map<NodeId, Version>,
    /// The members with damage: they have the rest, and copy the chunk from others.
    pub damaged: Set<NodeId>,
    /// Servers that are members no more, and may not know it yet.
    pub leaving: Set<NodeId>,
    /// The lease; it may be over.
    pub lease: Option<Lease>,
    /// Where the content comes from.
    pub origin: Origin,
    /// The files that have the chunk, and the unfinished copies of it. It can be written as long as it is one file.
    pub owners: Set<FileId>,
    /// Until then no lease is granted or extended.
    pub hold: Duration,
    /// Whether the version is one that no lease has.
    pub is_sealed: bool,
    /// The server that makes a copy: it is to become a member, or is one with damage.
    pub joining: Option<Joining>,
    /// How many live members without damage were last reported.
    pub reported: u32,
}

impl Chunk {
    /// A chunk of a file.
    pub fn new(owner: FileId, members: impl IntoIterator<Item = NodeId>, origin: Origin) -> Chunk {
        Chunk {
            version: 0,
            members: members.into_iter().map(|member| (member, 0)).collect(),
            silent: Map::new(),
            damaged: Set::new(),
            leaving: Set::new(),
            lease: None,
            origin,
            owners: Set::from([owner]),
            hold: Duration::ZERO,
            is_sealed: false,
            joining: None,
            reported: 0,
        }
    }

    /// Whether all members have had the chunk.
    pub fn is_complete(&self) -> bool {
        matches!(self.origin, Origin::Complete(_))
    }

    /// The lease, if it is not over.
    pub fn lease(&self, now: Duration) -> Option<Lease> {
        self.lease.filter(|lease| now < lease.until)
    }

    /// The live members, the primary first.
    pub fn live(&self, servers: &Servers, now: Duration) -> Vec<NodeId> {
        let primary = self.lease(now).map(|lease| lease.holder);
        let mut live: Vec<NodeId> = self.members.keys().copied().filter(|id| servers.is_live(*id, now)).collect();
        live.sort_by_key(|member| Some(*member) != primary);
        live
    }

    /// The live members without damage.
    pub fn good(&self, servers: &Servers, now: Duration) -> Vec<NodeId> {
        let mut live = self.live(servers, now);
        live.retain(|member| !self.damaged.contains(member));
        live
    }

    /// Makes the chunk still, until this time at least. True when it is. Otherwise the master has to ask again, when
    /// servers have reported.
    pub fn still(&mut self, until: Duration, servers: &Servers, now: Duration) -> bool {
        self.hold = self.hold.max(until);
        if self.lease(now).is_some() {
            return false;
        }
        self.end_lease();
        if !self.is_sealed {
            self.is_sealed = true;
            self.version += 1;
        }
        self.is_still(servers, now)
    }

    /// Whether nobody can change the chunk.
    pub fn is_still(&self, servers: &Servers, now: Duration) -> bool {
        let is_behind =
            |(member, version): (&NodeId, &Version)| *version < self.version && servers.is_live(*member, now);
        let is_behind = self.is_complete() && self.members.iter().any(is_behind);
        self.is_sealed && !is_behind && !self.has_leaving(servers, now)
    }

    /// Whether a server that is a member no more may still serve the chunk.
    pub fn has_leaving(&self, servers: &Servers, now: Duration) -> bool {
        self.leaving.iter().any(|server| servers.is_live(*server, now))
    }

    /// Ends a lease. If it has never begun, all are members that were before.
    pub fn end_lease(&mut self) {
        self.lease = None;
        self.members.extend(std::mem::take(&mut self.silent));
    }

    /// Makes servers members of a chunk that has never been complete: what they may have of it is as good as new.
    pub fn include(&mut self, servers: &[NodeId]) {
        self.leaving.retain(|server| !servers.contains(server) || planted!("dfs.leaves-although-it-is-back"));
        self.members.extend(servers.iter().map(|server| (*server, 0)));
    }

    /// Takes a member out, and leaves so many at least. It may serve the chunk until it has reported, or is silent for
    /// so long that it has stopped.
    pub fn exclude(&mut self, member: NodeId, least: usize) {
        if self.members.remove(&member).is_some() {
            self.damaged.remove(&member);
            self.leaving.insert(member);
            let left = self.members.len();
            always!(left >= least, "dfs.enough-members-stay", "{left} are left, of {least} at least");
        }
    }
}
