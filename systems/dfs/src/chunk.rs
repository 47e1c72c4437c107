//! The master's metadata of a chunk: its replicas, its version and its lease.
//!
//! The *members* have every acknowledged mutation. One of them, the *primary*, holds a lease and orders the mutations;
//! a mutation is acknowledged when all members have it. Each lease has a new *version*. The members adopt it before
//! they accept mutations, and refuse those of earlier versions from then on. A member that is unreachable when a lease
//! begins is excluded: its replica is stale.
//!
//! A chunk is *frozen* when no mutation is possible: there is no lease, and all live members have adopted a version
//! that no lease has. Then it can be cloned to another server, and a snapshot can share it.

use std::time::Duration;

use rsm::At;
use seedbed::collections::{Map, Set};
use seedbed::{NodeId, always, observe, planted, sometimes};
use serde::{Deserialize, Serialize};

use crate::events::{Excluded, Freezing};
use crate::placement::Servers;
use crate::{FileId, Handle, Version};

/// Where the content of a chunk comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Origin {
    /// Nothing was written yet.
    Empty,
    /// Copy-on-write: each member first makes a local copy of that chunk, which is immutable meanwhile.
    CopyOf(Handle),
    /// All members have had the chunk, since the entry of that index.
    Complete(u64),
}

/// The right to order mutations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Lease {
    /// The primary.
    pub holder: NodeId,
    /// The incarnation in which it has claimed the lease: a later one knows nothing of it.
    pub incarnation: u64,
    /// The end, in the log's time.
    pub until: Duration,
}

/// A server that clones a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Joining {
    /// The server.
    pub server: NodeId,
    /// Since when it can do so, in the log's time: there is no lease then.
    pub since: Duration,
}

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Chunk {
    /// The version of the last lease, or the one that froze the chunk.
    pub version: Version,
    /// The members, and the version that each has last reported.
    pub members: Map<NodeId, Version>,
    /// Unreachable members. They are excluded when the primary confirms that the lease has begun, and stay if it never
    /// does.
    pub silent: Map<NodeId, Version>,
    /// The members with a corrupt block. They serve the other blocks, and clone the chunk from others.
    pub damaged: Set<NodeId>,
    /// Excluded servers that may not know it yet.
    pub leaving: Set<NodeId>,
    /// The lease; it may be over.
    pub lease: Option<Lease>,
    /// Where the content comes from.
    pub origin: Origin,
    /// The references to the chunk: files, and unfinished copies. With more than one, a write needs copy-on-write.
    pub owners: Set<FileId>,
    /// Until then no lease is granted or extended.
    pub hold: Duration,
    /// Whether the version is one that no lease has.
    pub is_sealed: bool,
    /// The server that clones the chunk: a future member, or one with a corrupt replica.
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

    /// Grants and extends no lease until this time at least.
    pub fn hold_until(&mut self, at: &At, handle: Handle, until: Duration) {
        if self.hold <= at.now {
            observe!(Freezing { index: at.index, handle, is_leased: self.lease(at.now).is_some() });
        }
        self.hold = self.hold.max(until);
    }

    /// Freezes the chunk, until this time at least. True when it is frozen; otherwise the master tries again after more
    /// heartbeats.
    pub fn freeze(&mut self, at: &At, handle: Handle, until: Duration, servers: &Servers) -> bool {
        let now = at.now;
        let was_held = at.now < self.hold;
        self.hold_until(at, handle, until);
        if self.lease(now).is_some() {
            return false;
        }
        sometimes!(was_held && self.lease.is_some(), "dfs: a revoked lease expires before its primary resigns");
        self.end_lease();
        if !self.is_sealed {
            self.is_sealed = true;
            self.version += 1;
        }
        self.is_frozen(servers, now)
    }

    /// Whether no mutation is possible.
    pub fn is_frozen(&self, servers: &Servers, now: Duration) -> bool {
        let is_behind =
            |(member, version): (&NodeId, &Version)| *version < self.version && servers.is_live(*member, now);
        let is_behind = self.is_complete() && self.members.iter().any(is_behind);
        self.is_sealed && !is_behind && !self.has_leaving(servers, now)
    }

    /// Whether an excluded server may still serve the chunk.
    pub fn has_leaving(&self, servers: &Servers, now: Duration) -> bool {
        self.leaving.iter().any(|server| servers.is_live(*server, now))
    }

    /// Ends a lease. If it never began, the unreachable members stay members.
    pub fn end_lease(&mut self) {
        self.lease = None;
        self.members.extend(std::mem::take(&mut self.silent));
    }

    /// Adds members to a chunk that has never been complete, so that no replica of it can be stale.
    pub fn include(&mut self, servers: &[NodeId]) {
        self.members.extend(servers.iter().map(|server| (*server, 0)));
        if planted!("dfs.readded-member-stays-excluded") {
            return;
        }
        self.leaving.retain(|server| !servers.contains(server));
    }

    /// Excludes a member; `least` must remain. It may serve the chunk until its next heartbeat, or until its heartbeats
    /// time out.
    pub fn exclude(&mut self, at: &At, handle: Handle, member: NodeId, least: usize) {
        if self.members.remove(&member).is_some() {
            self.damaged.remove(&member);
            self.leaving.insert(member);
            observe!(Excluded { index: at.index, handle, server: member });
            let left = self.members.len();
            always!(
                left >= least,
                "dfs.enough-members-stay",
                handle,
                "chunk {handle} is left with {left} members, and needs {least}"
            );
        }
    }
}
