//! The coordination of clients' reads and writes: quorums and read repair.
//!
//! A coordinator replies as soon as R owners have answered a read, or W nodes have stored a write, so a slow replica
//! delays no client (Dynamo, section 4.5). It then awaits the other owners, for read repair (section 5) and for hints.
//!
//! A write goes to all owners of the key. For each owner that does not answer, a fallback node takes the write as a
//! hint (a *sloppy quorum* with *hinted handoff*: Dynamo, section 4.6). While nodes join or leave, a write needs a
//! *joint quorum*: one of the present owners, and one of the next. So does a strict read. See `rebalancing`.

use seedbed::collections::Map;
use seedbed::event::note;
use seedbed::rpc::Responder;
use seedbed::{NodeId, buggify, observe, planted, reachable, sometimes};

use crate::admission::Permit;
use crate::calls::respond;
use crate::events::{Hinted, ReadRepaired, Written};
use crate::members::Status;
use crate::messages::{Put, Reply, Request, Ring};
use crate::monitor::quorums;
use crate::notes::{Read, Refused};
use crate::server::Node;
use crate::store::Entries;
use crate::version::Versions;

impl Node {
    /// Whether this node may coordinate. Strict quorums cover one change of members, so they wait if there are more.
    fn may_coordinate(&self) -> bool {
        let waits = !self.params.sloppy && self.view.rings().changes.len() > 1;
        sometimes!(waits, "ring: strict quorums wait for concurrent changes");
        self.is_ready() && !waits
    }

    /// Reads a key from its owners, and repairs those that have stale versions (read repair).
    pub(super) async fn get(&self, key: &str, confirm_absence: bool, responder: Responder<Ring>) {
        if !self.may_coordinate() {
            return respond(responder, &Reply::Failed);
        }
        let rings = self.view.rings();
        let partition = rings.layout.partition_of(key);
        let [now, next] = rings.owners(partition);
        let mut is_joint = !self.params.sloppy;
        if planted!("ring.reads-skip-next-owners") {
            is_joint = false;
        }
        let (owners, next) = if is_joint { (rings.writers(partition), next) } else { (now.to_vec(), now) };
        let own = self.store.get(key);
        let mut found: Map<NodeId, Versions> = Map::new();
        let mut all = Versions::default();
        let has_quorum = |found: &Map<NodeId, Versions>| {
            let count = |of: &[NodeId]| of.iter().filter(|owner| found.contains_key(*owner)).count();
            [now, next].iter().all(|of| count(of) >= self.params.read_quorum().min(of.len()))
        };
        let mut responder = Some(responder);
        let mut reply_once = |found: &Map<NodeId, Versions>, all: &Versions| {
            let Some(responder) = responder.take() else { return };
            let reply = if has_quorum(found) {
                let is_complete = found.len() == owners.len();
                Reply::Found { versions: all.clone(), owners: self.alive(&owners), is_complete }
            } else {
                reachable!("ring: a read has no quorum");
                Reply::Failed
            };
            quorums::read(self, key, &own, &reply);
            respond(responder, &reply);
        };
        let mut on_reply = |owner, reply| {
            let Some(Reply::Versions(versions)) = reply else { return };
            all.merge(&versions, self.params.conflicts);
            found.insert(owner, versions);
            if planted!("ring.reads-wait-for-all") {
                return;
            }
            let needs_all = confirm_absence && all.is_empty();
            if has_quorum(&found) && !needs_all {
                reply_once(&found, &all);
            }
        };
        if owners.contains(&self.me) {
            note(Read);
            on_reply(self.me, Some(Reply::Versions(own.clone())));
        }
        self.fenced().ask_each(&self.reachable(&owners), &Request::Read(key.to_owned()), on_reply).await;
        reply_once(&found, &all);
        if !has_quorum(&found) {
            return;
        }
        for (&owner, _) in found.iter().filter(|(_, versions)| **versions != all) {
            observe!(ReadRepaired { key: key.to_owned(), owner });
            self.tell(owner, &Request::Merge(Entries::from([(key.to_owned(), all.clone())])));
        }
        quorums::repaired(self, key, &own, &all);
    }

    /// The other nodes worth asking: one that is known to be down costs a timeout. A strict quorum asks it anyway.
    fn reachable(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let up = self.alive(nodes);
        let mut worth = if up.is_empty() || !self.params.sloppy { nodes.to_vec() } else { up };
        worth.retain(|node| *node != self.me);
        worth
    }

    /// The owners of a key that the failure detector considers alive.
    pub(super) fn alive_owners(&self, key: &str) -> Vec<NodeId> {
        let rings = self.view.rings();
        self.alive(&rings.writers(rings.layout.partition_of(key)))
    }

    /// Those of these nodes that the failure detector considers alive.
    fn alive(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let members = self.view.members();
        nodes.iter().copied().filter(|node| members.is_alive(*node)).collect()
    }

    /// Executes a client's write. No reply if it was executed before: then the client does not wait
    /// for this one.
    pub(super) async fn put(&self, put: &Put, permit: Permit<'_>, responder: Responder<Ring>) {
        let Put { key, id, epoch, write, as_hint } = put;
        // This may be the duplicate of a request that the node has executed or refused, and then forgotten.
        let mut is_of_other_epoch = *epoch != self.store.epoch();
        if planted!("ring.forgotten-requests-executed") {
            is_of_other_epoch = false;
        }
        if is_of_other_epoch {
            return respond(
                responder,
                &Reply::OtherEpoch { epoch: self.store.epoch(), uptime: self.started.elapsed() },
            );
        }
        let rings = self.view.rings();
        let fenced = self.fenced();
        let partition = rings.layout.partition_of(key);
        let owners = rings.writers(partition);
        // A node that is draining or has left takes no hints.
        let is_leaving = matches!(self.status(), Status::Draining | Status::Left);
        let refusal = match owners.contains(&self.me) {
            _ if !self.may_coordinate() || buggify!("ring.needless-refusal") => Some(Reply::Failed),
            true => None,
            false if !as_hint => Some(Reply::Owners(self.alive(&owners))),
            false => (!self.params.sloppy || is_leaving).then_some(Reply::Failed),
        };
        if let Some(refusal) = refusal {
            sometimes!(is_leaving, "ring: a draining node refuses a write");
            if self.or_restart(self.store.refuse(*id).await) == Some(true) {
                note(Refused(*id));
                respond(responder, &refusal);
            }
            return;
        }
        // No reply if the disk fails: the write may be there after the next start.
        let Some(versions) = self.or_restart(self.store.write(key, *id, write).await).flatten() else { return };
        drop(permit);
        observe!(Written { key: key.clone(), value: write.value, owners: owners.clone() });
        if !owners.contains(&self.me) {
            observe!(Hinted { partition });
        }
        let has_quorum = |stored: &[NodeId]| {
            // A fallback node counts for any owner.
            let count =
                |of: &[NodeId]| stored.iter().filter(|node| of.contains(node) || !owners.contains(node)).count();
            let is_done = |of: &&[NodeId]| count(of) >= self.params.write_quorum().min(of.len());
            // The fence applies to this node's own copy too, and the node's next start may have lost that copy.
            let is_in_view = self.params.sloppy || self.view.is_current(&rings) && !self.has_stopped();
            is_in_view && rings.owners(partition).iter().all(is_done)
        };
        let mut responder = Some(responder);
        let mut reply_once = |is_done| {
            let Some(responder) = responder.take() else { return };
            quorums::written(self, key, &versions, is_done);
            respond(responder, &Reply::Written(versions.clone(), is_done));
        };
        let on_stored = |stored: &[NodeId]| {
            if planted!("ring.writes-wait-for-all") {
                return;
            }
            if has_quorum(stored) {
                reply_once(true);
            }
        };
        let stored = fenced.replicate(key, &versions, &owners, rings.now.fallbacks(partition), on_stored).await;
        quorums::replicated(self, key, &versions, *as_hint);
        reply_once(has_quorum(&stored));
    }

    /// Sends versions to all owners, and to one of `others` for each owner that does not store them. Returns the nodes
    /// that stored them, and passes that list to `on_stored` whenever it grows.
    async fn replicate(
        &self,
        key: &str,
        versions: &Versions,
        owners: &[NodeId],
        others: Vec<NodeId>,
        mut on_stored: impl FnMut(&[NodeId]),
    ) -> Vec<NodeId> {
        let merge = Request::Merge(Entries::from([(key.to_owned(), versions.clone())]));
        let mut stored = vec![self.me];
        on_stored(&stored);
        let on_reply = |owner, reply| {
            if let Some(Reply::Ok) = reply {
                stored.push(owner);
                on_stored(&stored);
            }
        };
        self.ask_each(&self.reachable(owners), &merge, on_reply).await;
        let lacks = owners.iter().filter(|owner| !stored.contains(owner)).count();
        let mut uses_fallbacks = self.params.sloppy;
        if planted!("ring.strict-quorum-counts-fallbacks") {
            uses_fallbacks = true;
        }
        if uses_fallbacks {
            let mut others = others.into_iter().filter(|other| *other != self.me && !owners.contains(other));
            for _ in 0..lacks {
                for other in others.by_ref().filter(|other| self.view.members().is_alive(*other)) {
                    if let Some(Reply::Ok) = self.ask(other, &merge).await {
                        reachable!("ring: a fallback node takes a hint");
                        stored.push(other);
                        on_stored(&stored);
                        break;
                    }
                }
            }
        }
        stored
    }
}
