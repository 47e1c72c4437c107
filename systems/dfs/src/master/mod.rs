//! The master: the namespace, the chunks of each file, and their locations. A replicated state machine.
//!
//! The master decides only while it applies an entry, so all its replicas decide alike, and a new leader knows all
//! leases. It sends nothing by itself: chunkservers send heartbeats ([`Report`]), and the replies carry
//! [`Instructions`].

mod commands;

use std::time::Duration;

pub use commands::{
    Answer, Claimed, Command, Found, Instructions, Located, Policy, Query, Reply, Report, ReportedReplica,
};
use rsm::{At, StateMachine};
use seedbed::collections::Map;
use seedbed::{NodeId, always, observe, planted, reachable, sometimes};
use serde::{Deserialize, Serialize};

use crate::chunk::{Chunk, Lease, Origin};
use crate::events::{GarbageCollected, Leased, Members, Shared, Trashed};
use crate::namespace::{File, NameError, Namespace};
use crate::placement::Servers;
use crate::{FILES, FileId, Handle, Version};

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Master {
    policy: Policy,
    names: Namespace,
    chunks: Map<Handle, Chunk>,
    servers: Servers,
    /// The time of the last entry.
    now: Duration,
}

impl StateMachine for Master {
    type Command = Command;
    type Reply = Reply;
    type Query = Query;
    type Answer = Answer;

    fn apply(&mut self, at: &At, command: Command) -> Reply {
        self.now = at.now;
        self.collect_garbage(at);
        let done = |result: Result<(), NameError>| result.map_or_else(Reply::Refused, |()| Reply::Done);
        match command {
            Command::Create(path) => done(self.names.create(&path, at.index * FILES)),
            Command::Delete(path) => {
                done(self.names.delete(&path, at.now, at.index).inspect(|()| observe!(Trashed { index: at.index })))
            }
            Command::Rename(from, to) => done(self.names.rename(&from, &to)),
            Command::Snapshot(from, to) => self.snapshot(at, &from, &to).unwrap_or_else(Reply::Refused),
            Command::Prepare(path, nth) => self.prepare(at, &path, nth).unwrap_or_else(Reply::Refused),
            Command::Claim { handle, by, has } => Reply::Claimed(self.claim(at, handle, by, has)),
            Command::Complete(handle, version) => self.complete(at, handle, version),
            Command::Resign { handle, version, missing } => self.resign(at, handle, version, &missing),
            Command::Register => Reply::Incarnation(at.index),
            Command::Report(report) => Reply::Instructions(self.report(at, &report)),
        }
    }

    fn query(&self, query: &Query) -> Answer {
        match query {
            Query::Stat(path) => Answer::Chunks(self.names.get(path).map(|file| file.chunks.len() as u32)),
            Query::List(dir) => Answer::Names(self.names.below(dir).cloned().collect()),
            Query::IsFree(path) => Answer::IsFree(self.names.check_free(path)),
            Query::Locate(path, nth) => Answer::Found(self.locate(path, *nth)),
            Query::Health => Answer::Healthy(self.is_healthy()),
        }
    }

    fn digest(&self) -> u64 {
        rsm::digest_of(self)
    }
}

impl Master {
    /// A master without files.
    pub fn new(policy: Policy) -> Master {
        Master {
            policy,
            names: Default::default(),
            chunks: Default::default(),
            servers: Default::default(),
            now: Duration::ZERO,
        }
    }

    fn collect_garbage(&mut self, at: &At) {
        while let Some(file) = self.names.take_deleted(at.now.saturating_sub(self.policy.trash)) {
            reachable!("dfs: a deleted file expires");
            file.chunks.into_iter().for_each(|handle| self.release(at, handle, file.id));
        }
    }

    /// Drops a reference to a chunk. The last one garbage-collects the chunk.
    fn release(&mut self, at: &At, handle: Handle, owner: FileId) {
        let Some(chunk) = self.chunks.get_mut(&handle) else { return };
        chunk.owners.remove(&owner);
        if !chunk.owners.is_empty() {
            return;
        }
        let origin = chunk.origin;
        self.chunks.remove(&handle);
        observe!(GarbageCollected { index: at.index, handle });
        if let Origin::CopyOf(source) = origin {
            self.release(at, source, handle * FILES);
        }
    }

    fn snapshot(&mut self, at: &At, from: &str, to: &str) -> Result<Reply, NameError> {
        let files = self.names.tree(from)?;
        self.names.check_free(to)?;
        let chunks: Vec<Handle> =
            files.iter().flat_map(|path| self.names.get(path).map(|file| &file.chunks)).flatten().copied().collect();
        let until = at.now + self.policy.freeze;
        let mut is_frozen = true;
        for handle in &chunks {
            let chunk = self.chunks.get_mut(handle).expect("a file's chunks are known");
            is_frozen &= chunk.freeze(at, *handle, until, &self.servers);
        }
        if planted!("dfs.snapshot-without-revoking") {
            is_frozen = true;
        }
        if !is_frozen {
            return Ok(Reply::Later);
        }
        for copy in self.names.copy(from, to, at.index * FILES) {
            for handle in &copy.chunks {
                let chunk = self.chunks.get_mut(handle).expect("it was there");
                chunk.hold = at.now;
                if !planted!("dfs.snapshot-not-counted") {
                    chunk.owners.insert(copy.id);
                }
            }
        }
        observe!(Shared { index: at.index, chunks: chunks.len() as u32 });
        Ok(Reply::Done)
    }

    fn prepare(&mut self, at: &At, path: &str, nth: u32) -> Result<Reply, NameError> {
        let now = at.now;
        let nth = nth as usize;
        let File { id, chunks } = self.names.get(path).ok_or(NameError::NotFound)?;
        let id = *id;
        let shared = match chunks.get(nth) {
            None if nth > chunks.len() => return Ok(Reply::TooFar(chunks.len() as u32)),
            None => None,
            Some(&handle) => {
                let mut writes_in_place = self.chunks[&handle].owners.len() == 1;
                if planted!("dfs.copy-on-write-forgotten") {
                    writes_in_place = true;
                }
                if writes_in_place {
                    self.replace_members(at, handle);
                    return Ok(Reply::Located(self.located(id, handle)));
                }
                Some(handle)
            }
        };
        let origin = match shared.map(|handle| (handle, self.chunks[&handle].origin)) {
            None => Origin::Empty,
            Some((handle, Origin::Complete(_))) => Origin::CopyOf(handle),
            // An unfinished copy has what its source has.
            Some((_, unfinished)) => unfinished,
        };
        let members = self.members_for(origin, now);
        if members.len() < self.policy.least {
            let live = self.servers.0.values().filter(|server| now < server.until).count();
            let is_full = origin == Origin::Empty && live >= self.policy.least;
            return Ok(if is_full { Reply::Full } else { Reply::Later });
        }
        self.give_space(&members);
        let handle = at.index;
        let chunk = Chunk::new(id, members, origin);
        Members::observe(at, handle, &chunk);
        self.chunks.insert(handle, chunk);
        if let Origin::CopyOf(source) = origin {
            self.chunks.get_mut(&source).expect("it was there").owners.insert(handle * FILES);
        }
        let file = self.names.get_mut(path).expect("it was there");
        match shared {
            None => file.chunks.push(handle),
            Some(before) => {
                file.chunks[nth] = handle;
                self.release(at, before, id);
            }
        }
        Ok(Reply::Located(self.located(id, handle)))
    }

    /// The servers that can begin a chunk of that origin.
    fn members_for(&self, origin: Origin, now: Duration) -> Vec<NodeId> {
        match origin {
            Origin::CopyOf(source) => self.chunks[&source].good(&self.servers, now),
            _ => {
                let members = self.servers.choose(self.policy.replicas, self.policy.chunk_bytes, now, &[], &[]);
                // Repair would hide a bad choice.
                always!(
                    !self.is_misplaced(&members),
                    "dfs.new-chunks-are-spread",
                    "places a new chunk on {:?}, although a zone with fewer of its replicas has space",
                    Vec::from_iter(members.iter().map(|server| server.name()))
                );
                members
            }
        }
    }

    /// Whether a live server with space is in a zone to which one of the replicas on these servers should move.
    fn is_misplaced(&self, good: &[NodeId]) -> bool {
        let best = self.servers.choose(1, self.policy.chunk_bytes, self.now, good, &[]);
        best.iter().any(|best| self.servers.spreads(*best, good))
    }

    fn give_space(&mut self, to: &[NodeId]) {
        for server in to {
            self.servers.0.get_mut(server).expect("it is known").used += self.policy.chunk_bytes;
        }
    }

    /// Replaces dead members of a chunk that has never been complete: they have no data to lose.
    fn replace_members(&mut self, at: &At, handle: Handle) {
        let chunk = &self.chunks[&handle];
        let least = self.policy.least;
        if chunk.is_complete() || chunk.lease(at.now).is_some() {
            return;
        }
        let mut good = chunk.good(&self.servers, at.now);
        if let Origin::CopyOf(source) = chunk.origin {
            // Only members of the source can make the copy, and those may have changed since.
            good.retain(|member| {
                let mut has_source = self.chunks[&source].members.contains_key(member);
                if planted!("dfs.copies-without-the-source") {
                    has_source = true;
                }
                has_source
            });
        }
        if good.len() >= least {
            return;
        }
        let mut members = self.members_for(chunk.origin, at.now);
        if members.len() < least {
            return;
        }
        let chunk = self.chunks.get_mut(&handle).expect("it was there");
        chunk.end_lease();
        let gone: Vec<NodeId> = chunk.members.keys().copied().filter(|member| !members.contains(member)).collect();
        members.retain(|member| !chunk.members.contains_key(member));
        chunk.include(&members);
        gone.into_iter().for_each(|member| chunk.exclude(at, handle, member, least));
        Members::observe(at, handle, chunk);
        self.give_space(&members);
    }

    fn located(&self, file: FileId, handle: Handle) -> Located {
        let chunk = &self.chunks[&handle];
        Located { file, handle, version: chunk.version, servers: chunk.live(&self.servers, self.now) }
    }

    fn locate(&self, path: &str, nth: u32) -> Option<Found> {
        let File { id, chunks } = self.names.get(path)?;
        let Some(handle) = chunks.get(nth as usize) else { return Some(Found::Nowhere) };
        Some(match self.chunks[handle].origin {
            Origin::Empty => Found::Empty,
            Origin::CopyOf(source) => Found::At(self.located(*id, source)),
            Origin::Complete(_) => Found::At(self.located(*id, *handle)),
        })
    }

    fn claim(&mut self, at: &At, handle: Handle, (by, incarnation): (NodeId, u64), has: Version) -> Claimed {
        let Master { chunks, servers, policy, .. } = self;
        let Some(chunk) = chunks.get_mut(&handle) else { return Claimed::Lost };
        // A delayed duplicate, from before a crash of the server.
        if incarnation < servers.incarnation_of(by)
            || chunk.lease.is_some_and(|lease| lease.holder == by && incarnation < lease.incarnation)
        {
            return Claimed::Lost;
        }
        let granted = |chunk: &Chunk| Claimed::Granted {
            version: chunk.version,
            members: chunk.members.keys().map(|member| (*member, servers.incarnation_of(*member))).collect(),
            file: chunk.owners.first().copied().unwrap_or(0),
            is_begun: chunk.is_complete() && chunk.silent.is_empty(),
            origin: chunk.origin,
        };
        let until = at.now + policy.lease;
        if let Some(lease) = chunk.lease(at.now) {
            match lease.holder == by {
                // A delayed duplicate. The server may rely on the lease, although its heartbeats are missing.
                true if !servers.is_live(by, at.now) => return Claimed::Lost,
                false if planted!("dfs.leases-forgotten") => {}
                false => return Claimed::Held(lease.holder),
                true if at.now < chunk.hold => return Claimed::Later,
                true if has == chunk.version => {
                    chunk.lease = Some(Lease { until, ..lease });
                    return granted(chunk);
                }
                // The server has lost the state of its lease, and gets a new one.
                true => {}
            }
        }
        let mut is_shared = chunk.owners.len() > 1;
        if is_shared && planted!("dfs.copy-on-write-forgotten") {
            is_shared = false;
        }
        if is_shared {
            return Claimed::Shared;
        }
        sometimes!(chunk.lease.is_some_and(|lease| lease.holder != by), "dfs: another server claims an expired lease");
        chunk.end_lease();
        let live = chunk.live(servers, at.now);
        if !live.contains(&by) {
            return Claimed::Lost;
        }
        let good = chunk.good(servers, at.now).len();
        if at.now < chunk.hold || chunk.has_leaving(servers, at.now) || good < policy.least {
            return Claimed::Later;
        }
        // Unreachable members will be stale.
        (chunk.members, chunk.silent) =
            std::mem::take(&mut chunk.members).into_iter().partition(|(member, _)| live.contains(member));
        chunk.damaged.retain(|member| live.contains(member));
        sometimes!(!chunk.silent.is_empty(), "dfs: a lease begins without a member whose heartbeats have timed out");
        sometimes!(!chunk.leaving.is_empty(), "dfs: a lease has waited for an excluded server to time out");
        sometimes!(chunk.joining.is_some(), "dfs: a freeze expires before the clone is done");
        chunk.leaving.clear();
        chunk.version += 1;
        chunk.is_sealed = false;
        chunk.lease = Some(Lease { holder: by, incarnation, until });
        observe!(Leased { index: at.index, handle, version: chunk.version, holder: by, members: live });
        granted(chunk)
    }

    fn complete(&mut self, at: &At, handle: Handle, version: Version) -> Reply {
        let Some(chunk) = self.chunks.get_mut(&handle) else { return Reply::Later };
        // Without the lease others may have become members.
        if chunk.version != version || chunk.is_sealed || chunk.lease.is_none() {
            return Reply::Later;
        }
        // One that is back may serve what it has.
        if chunk.silent.keys().any(|member| self.servers.is_live(*member, at.now)) {
            return Reply::Later;
        }
        if !std::mem::take(&mut chunk.silent).is_empty() {
            Members::observe(at, handle, chunk);
        }
        let origin = chunk.origin;
        if !chunk.is_complete() {
            chunk.origin = Origin::Complete(at.index);
            chunk.members.values_mut().for_each(|has| *has = version);
        }
        if let Origin::CopyOf(source) = origin {
            self.release(at, source, handle * FILES);
        }
        Reply::Done
    }

    fn resign(&mut self, at: &At, handle: Handle, version: Version, missing: &[NodeId]) -> Reply {
        let Master { chunks, servers, policy, .. } = self;
        let Some(chunk) = chunks.get_mut(&handle) else { return Reply::Done };
        if chunk.version != version || chunk.is_sealed {
            return Reply::Done;
        }
        chunk.end_lease();
        let left = chunk.good(servers, at.now).into_iter().filter(|member| !missing.contains(member)).count();
        // Nothing was written yet: others can take their place at once.
        let others = match chunk.origin {
            Origin::Empty => {
                let kept: Vec<NodeId> = chunk.members.keys().copied().filter(|id| !missing.contains(id)).collect();
                servers.choose(missing.len(), policy.chunk_bytes, at.now, &kept, missing)
            }
            _ => Vec::new(),
        };
        let mut is_enough = left + others.len() >= policy.least;
        if planted!("dfs.too-few-members-left") {
            is_enough = true;
        }
        if is_enough && !missing.is_empty() {
            chunk.include(&others);
            missing.iter().for_each(|member| chunk.exclude(at, handle, *member, policy.least));
            Members::observe(at, handle, chunk);
            self.give_space(&others);
        }
        Reply::Done
    }

    fn is_healthy(&self) -> bool {
        let live = || self.servers.0.values().filter(|server| self.now < server.until);
        let count = live().count();
        let is_healthy = |chunk: &Chunk| {
            let good = chunk.good(&self.servers, self.now);
            let is_settled = chunk.damaged.is_empty() && !chunk.has_leaving(&self.servers, self.now);
            let has_place = || !self.servers.choose(1, self.policy.chunk_bytes, self.now, &good, &[]).is_empty();
            let is_missed = good.len() < self.policy.replicas.min(count) && (good.is_empty() || has_place());
            let is_placed = || good.len() <= self.policy.replicas && !self.is_misplaced(&good);
            !chunk.is_complete() || is_settled && !is_missed && is_placed()
        };
        // A reference that no file accounts for is a leak.
        let owned = |(handle, chunk): (&Handle, &Chunk)| {
            let copies = self.chunks.iter().filter(|(_, copy)| copy.origin == Origin::CopyOf(*handle));
            let copies = copies.map(|(copy, _)| copy * FILES);
            let files = self.names.all().filter(|file| file.chunks.contains(handle)).map(|file| file.id);
            chunk.owners == files.chain(copies).collect()
        };
        live().all(|server| server.garbage == 0)
            && self.chunks.values().all(is_healthy)
            && self.chunks.iter().all(owned)
    }

    /// The state that a heartbeat changes: see [`super::maintenance`].
    pub(super) fn parts(&mut self) -> (&Policy, &mut Map<Handle, Chunk>, &mut Servers) {
        (&self.policy, &mut self.chunks, &mut self.servers)
    }
}

#[cfg(test)]
pub(super) mod tests;
