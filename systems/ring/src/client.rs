//! The client library: it reads through any node, and writes through an owner of the key.

use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use kit::retry::{Backoff, Pause, Route};
use kit::session::Requests;
use seedbed::collections::Map;
use seedbed::time::Instant;
use seedbed::{GroupId, NodeId, OpError, group, planted, rand, time};

use crate::Params;
use crate::messages::{PORT, Put, Reply, Request, Ring};
use crate::version::{Conflicts, Versions, Write};

/// The role of the nodes, and their group.
pub const NODE: &str = "node";

/// The nodes.
pub fn nodes() -> GroupId {
    group::lookup(NODE).expect("the system has nodes")
}

/// What a client knows of a key.
struct Known {
    versions: Versions,
    /// When a node has confirmed it.
    at: Instant,
}

/// A client's session. It caches the versions that it has seen of each key, so its reads are monotonic whichever node
/// it asks.
///
/// A write is sent once. Without a reply its outcome is unknown: a retry at another node would be a second write, which
/// could resurrect a value that was overwritten meanwhile.
pub struct Client {
    params: Rc<Params>,
    backoff: Rc<Backoff>,
    route: Route,
    requests: Requests,
    known: Map<String, Known>,
    /// The owners of each key that were up when a node last named them.
    owners: Map<String, Vec<NodeId>>,
    /// The nodes that have not answered, and until when they are avoided.
    silent: Map<NodeId, Instant>,
    /// The epochs of the nodes that have lost data.
    epochs: Map<NodeId, u64>,
}

/// How long a client avoids a node that has not answered.
const AVOIDED: Duration = Duration::from_secs(1);

/// The pause before a retry.
const PAUSE: Pause = Pause::UpTo(Duration::from_millis(20));

impl Client {
    /// A client that has seen nothing yet.
    pub fn new(params: &Rc<Params>) -> Client {
        let nodes = nodes().addrs(PORT);
        Client {
            params: params.clone(),
            backoff: Rc::new(Backoff::new(params.client_timeout.duration(), nodes.len())),
            route: Route::from_any(nodes),
            requests: Requests::begin(),
            known: Map::new(),
            owners: Map::new(),
            silent: Map::new(),
            epochs: Map::new(),
        }
    }

    /// The values of a key that the client has seen, and which its next write replaces.
    pub fn seen(&self, key: &str) -> Vec<u64> {
        self.known.get(key).map_or_else(Vec::new, |known| known.versions.values())
    }

    /// Reads a key: several values if there were concurrent writes, in no order.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after `within`.
    pub async fn get(&mut self, key: &str, within: Duration) -> Result<Vec<u64>, OpError> {
        let deadline = time::now() + within;
        let values = self.read(key, deadline).await;
        seedbed::sometimes!(values.is_none(), "ring: a client's read times out");
        values.ok_or(OpError::Failed)
    }

    async fn read(&mut self, key: &str, deadline: Instant) -> Option<Vec<u64>> {
        // If no owner has anything after so long, the key was deleted and its tombstone purged.
        let session = self.params.session_memory.duration();
        let is_old =
            self.known.get(key).is_some_and(|known| !known.versions.is_empty() && known.at.elapsed() >= session);
        // A strict quorum says the same at once, where no session guarantee needs the old value.
        let is_fresh = self.params.is_strict() && self.params.conflicts == Conflicts::LastWriterWins;
        let request = Request::Get { key: key.to_owned(), confirm_absence: is_old && !is_fresh };
        let Some(Reply::Found { versions, owners, is_complete }) = self.ask(request, deadline).await else {
            return None;
        };
        self.owners.insert(key.to_owned(), owners);
        if versions.is_empty() && self.known.contains_key(key) && (is_fresh || is_complete && is_old) {
            seedbed::reachable!("ring: a session forgets a key");
            self.known.remove(key);
        }
        Some(self.remember(key, &versions))
    }

    /// Asks any node, and another one if that has no answer.
    async fn ask(&mut self, request: Request, deadline: Instant) -> Option<Reply> {
        let reply = self.backoff.retry(deadline, PAUSE, async |attempt| {
            match attempt.call::<Ring>(self.route.next(), &request).await {
                Some(Reply::Failed) | None => self.route.anywhere(),
                Some(Reply::Overloaded) => {
                    let pause = rand::duration(Duration::ZERO, self.backoff.timeout());
                    time::sleep_until(deadline.min(time::now() + pause)).await;
                    self.route.anywhere();
                }
                Some(reply) => return ControlFlow::Break(Ok::<_, ()>(reply)),
            }
            ControlFlow::Continue(())
        });
        reply.await?.ok()
    }

    /// Merges a node's answer into the session, and returns the merged values.
    fn remember(&mut self, key: &str, versions: &Versions) -> Vec<u64> {
        let new = || Known { versions: Versions::default(), at: time::now() };
        let known = self.known.entry(key.to_owned()).or_insert_with(new);
        if planted!("ring.non-monotonic-reads") {
            *known = new();
        }
        known.versions.merge(versions, self.params.conflicts);
        if !versions.is_empty() {
            known.at = time::now();
        }
        known.versions.values()
    }

    /// Writes a key: the value replaces those that this client has seen. `None` deletes them. Returns the values after
    /// the write.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after `within`, if no node has taken the write. [`OpError::Unknown`] if it may have an
    /// effect.
    pub async fn put(&mut self, key: &str, value: Option<u64>, within: Duration) -> Result<Vec<u64>, OpError> {
        let deadline = time::now() + within;
        let context = match self.known.get(key) {
            Some(known) if self.params.conflicts == Conflicts::Siblings => known.versions.context().clone(),
            _ => Default::default(),
        };
        let write = Write { context, value };
        let backoff = self.backoff.clone();
        let written = backoff.retry(deadline, PAUSE, async |attempt| {
            if self.owners.get(key).is_none_or(Vec::is_empty) {
                let owners = self.ask(Request::Owners(key.to_owned()), deadline).await;
                let Some(Reply::Owners(owners)) = owners else { return ControlFlow::Break(Err(OpError::Failed)) };
                self.owners.insert(key.to_owned(), owners);
            }
            let Some((node, as_hint)) = self.choose(key) else { return ControlFlow::Continue(()) };
            // Each attempt is another request: a node never executes one that it has refused.
            let id = self.requests.next_id();
            let epoch = self.epochs.get(&node).copied().unwrap_or(0);
            let sent = time::now();
            let request = Request::Put(Put { key: key.to_owned(), id, epoch, write: write.clone(), as_hint });
            match attempt.call::<Ring>(node.port(PORT), &request).await {
                Some(Reply::Written(..)) if planted!("ring.own-writes-forgotten") => {
                    return ControlFlow::Break(Ok(value.into_iter().collect()));
                }
                Some(Reply::Written(versions, true)) => return ControlFlow::Break(Ok(self.remember(key, &versions))),
                Some(Reply::Owners(owners)) => drop(self.owners.insert(key.to_owned(), owners)),
                Some(Reply::OtherEpoch { epoch, uptime }) => {
                    self.epochs.insert(node, epoch);
                    // Only an earlier start of the node can have executed it. The factor allows for drifting clocks.
                    if uptime <= 2 * sent.elapsed() {
                        return ControlFlow::Break(Err(OpError::Unknown));
                    }
                }
                // Nothing was done.
                Some(Reply::Failed) => drop(self.silent.insert(node, time::now() + AVOIDED / 10)),
                reply => {
                    // A node that missed its write quorum has answered all the same.
                    if !matches!(reply, Some(Reply::Written(..))) {
                        self.silent.insert(node, time::now() + AVOIDED);
                    }
                    if planted!("ring.unknown-reported-as-done") {
                        return ControlFlow::Break(Ok(value.into_iter().collect()));
                    }
                    return ControlFlow::Break(Err(OpError::Unknown));
                }
            }
            ControlFlow::Continue(())
        });
        written.await.unwrap_or(Err(OpError::Failed))
    }

    /// A coordinator for a write, and whether it is a fallback node and not an owner.
    fn choose(&mut self, key: &str) -> Option<(NodeId, bool)> {
        seedbed::sometimes!(
            self.silent.values().any(|until| *until <= time::now()),
            "ring: a client stops avoiding a node"
        );
        self.silent.retain(|_, until| *until > time::now());
        let any = |nodes: &[NodeId]| {
            let up: Vec<NodeId> = nodes.iter().copied().filter(|node| !self.silent.contains_key(node)).collect();
            (!up.is_empty()).then(|| up[rand::below(up.len() as u64) as usize])
        };
        let owner = self.owners.get(key).and_then(|owners| any(owners));
        let other = || any(&nodes().nodes()).filter(|_| self.params.sloppy);
        owner.map(|owner| (owner, false)).or_else(|| Some((other()?, true)))
    }
}
