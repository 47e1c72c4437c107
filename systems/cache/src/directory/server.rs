//! The directory: it has the values of lines, and tracks their owners and sharers.
//!
//! It serves one request for a line at a time. It recalls conflicting copies, and waits for each until the cache has
//! acknowledged or its lease has expired. The set of sharers may be too large, since clean copies are evicted silently;
//! it is never too small.
//!
//! After a crash it knows nothing. It waits until all leases are over, and begins with lines that are 0. Its grants
//! have the id of its boot, so late messages from before the crash do no harm. It keeps nothing on its disk.

use std::cell::RefCell;
use std::rc::Rc;

use kit::session::{Replies, RequestId, Seen};
use kit::tasks::Tasks;
use seedbed::collections::Map;
use seedbed::node::DiskState;
use seedbed::rpc::{Incoming, Server};
use seedbed::sync::Mutex;
use seedbed::time::Instant;
use seedbed::{NodeId, buggify, node, observe, planted, reachable, rpc, sometimes, task, time};

use super::events::{GracePeriod, Granted, Recalled, Recovered};
use super::messages::{Answer, CACHE_PORT, Cache, DIRECTORY_PORT, Directory, Grant, GrantId, Recall, Reply, Request};
use super::table::Input;
use crate::notes::Listed;
use crate::{LineId, Params};

/// One boot of a cache. Nothing tells which of two boots is the later one, so they count as different caches, and a
/// late request from an earlier boot cannot take a line from the present boot without a recall.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Holder {
    node: NodeId,
    boot: u64,
}

/// What the directory knows of a line.
#[derive(Default)]
struct Line {
    value: u64,
    /// The number of the last grant.
    epoch: GrantId,
    /// The cache that may write, the number of its grant, and the end of its lease.
    owner: Option<(Holder, GrantId, Instant)>,
    /// The caches that may read, and the ends of their leases.
    sharers: Map<Holder, Instant>,
    granted: Replies<Grant>,
}

/// A line, with the lock that serialises its requests.
struct Entry {
    line: RefCell<Line>,
    lock: Mutex<()>,
}

/// Runs the directory.
pub async fn boot(params: Rc<Params>) {
    let mut server = Server::<Directory>::bind(DIRECTORY_PORT).expect("the port is free");
    let mut lines: Map<LineId, Rc<Entry>> = Map::new();
    // A directory that has lost its disk may have granted leases too.
    let has_crashed = node::disk_state() != DiskState::New;
    let mut waits_for_leases = has_crashed;
    if has_crashed && planted!("cache.restarts-at-once") {
        waits_for_leases = false;
    }
    if waits_for_leases {
        observe!(GracePeriod { left_ns: params.lease().as_nanos() as u64 });
        time::sleep(params.lease()).await;
        reachable!("cache: a restarted directory waits for its leases");
    }
    loop {
        let Incoming { from, request, responder, .. } = server.recv().await;
        let (Request::Get { line: id, .. } | Request::Put { line: id, .. } | Request::Renew { line: id, .. }) = request;
        let entry = lines.entry(id).or_insert_with(|| {
            if has_crashed {
                observe!(Recovered { line: id, value: 0, owner: node::this() });
            }
            let epoch = GrantId { boot: node::boot_id(), number: 0 };
            Rc::new(Entry { line: RefCell::new(Line { epoch, ..Line::default() }), lock: Mutex::new(()) })
        });
        let handler = Handler { params: params.clone(), id, entry: entry.clone() };
        task::spawn(async move {
            let reply = handler.serve(from.node, request).await;
            if let Some(reply) = reply.filter(|_| !buggify!("cache.reply-dropped")) {
                responder.send(&reply);
            }
        });
    }
}

/// A request for a line.
#[derive(Clone)]
struct Handler {
    params: Rc<Params>,
    id: LineId,
    entry: Rc<Entry>,
}

impl Handler {
    async fn serve(self, from: NodeId, request: Request) -> Option<Reply> {
        let _guard = self.entry.lock.lock().await;
        let reply = self.execute(from, request).await;
        let line = self.entry.line.borrow();
        let sharers = line.sharers.iter().map(|(sharer, until)| (*sharer, *until));
        let holders = sharers.chain(line.owner.map(|(owner, _, until)| (owner, until)));
        let mut leases = Map::new();
        for (holder, until) in holders {
            let left = until.saturating_duration_since(time::now());
            let longest = leases.entry(holder.node).or_insert(left);
            *longest = left.max(*longest);
        }
        seedbed::event::note(Listed { line: self.id, owner: line.owner.map(|(owner, ..)| owner.node), leases });
        reply
    }

    async fn execute(&self, from: NodeId, request: Request) -> Option<Reply> {
        match request {
            Request::Get { id, writes, .. } => self.get(id, writes).await.map(Reply::Granted),
            Request::Put { epoch, value, .. } => {
                let line = &mut *self.entry.line.borrow_mut();
                sometimes!(
                    line.owner.is_none_or(|(_, of, _)| of != epoch),
                    "cache: a write-back arrives after its recall"
                );
                // Else it was recalled in the meantime.
                let mut is_owner = line.owner.is_some_and(|(owner, of, _)| owner.node == from && of == epoch);
                if planted!("cache.stale-write-back-accepted") {
                    is_owner = true;
                }
                if is_owner {
                    line.value = value;
                    line.owner = None;
                }
                Some(Reply::Done)
            }
            Request::Renew { epoch, .. } => {
                let owner = &mut self.entry.line.borrow_mut().owner;
                let own = owner.as_mut().filter(|(owner, of, _)| owner.node == from && *of == epoch)?;
                own.2 = time::now() + self.params.lease();
                Some(Reply::Done)
            }
        }
    }

    /// None if the request is older than another one of the cache.
    async fn get(&self, id: RequestId, writes: bool) -> Option<Grant> {
        let from = Holder { node: id.session.node, boot: id.session.boot };
        match self.entry.line.borrow().granted.seen(id).copied() {
            Seen::Answered(grant) => return Some(grant),
            Seen::Stale => return None,
            Seen::New => {}
        }
        self.recall_owner(from, writes).await;
        if writes {
            self.recall_sharers(from).await;
        }
        let line = &mut *self.entry.line.borrow_mut();
        line.epoch.number += 1;
        let until = time::now() + self.params.lease();
        let kind = match writes {
            true => Input::Modified,
            false if line.sharers.keys().all(|sharer| *sharer == from) => Input::Exclusive,
            false => Input::Shared,
        };
        if kind == Input::Shared {
            if planted!("cache.sharer-forgotten") {
                line.sharers.clear();
            }
            line.sharers.insert(from, until);
        } else {
            line.sharers.clear();
            line.owner = Some((from, line.epoch, until));
        }
        let grant = Grant { epoch: line.epoch, value: line.value, kind };
        line.granted.insert(id, grant);
        observe!(Granted { line: self.id, epoch: line.epoch });
        Some(grant)
    }

    async fn recall_owner(&self, from: Holder, writes: bool) {
        let Some((owner, owned, until)) = self.entry.line.borrow().owner else { return };
        if owner != from
            && let Some(answer @ (Answer::Clean | Answer::Changed(_))) =
                self.recall(owner.node, Some(owned), until, !writes).await
        {
            let line = &mut *self.entry.line.borrow_mut();
            if let Answer::Changed(value) = answer {
                line.value = value;
            }
            line.owner = None;
            if !writes {
                line.sharers.insert(owner, until);
            }
            return;
        }
        // An owner that requests the line again has lost its copy.
        let line = &mut *self.entry.line.borrow_mut();
        line.owner = None;
        observe!(Recovered { line: self.id, value: line.value, owner: owner.node });
    }

    async fn recall_sharers(&self, from: Holder) {
        let others: Vec<(Holder, Instant)> = {
            let line = self.entry.line.borrow();
            line.sharers
                .iter()
                .filter(|(sharer, _)| **sharer != from)
                .map(|(sharer, until)| (*sharer, *until))
                .collect()
        };
        let mut tasks = Tasks::default();
        for (sharer, until) in others {
            let handler = self.clone();
            tasks.spawn(async move { handler.recall(sharer.node, None, until, false).await });
        }
        if planted!("cache.recalls-not-awaited") {
            time::sleep(self.params.cache_attempt() / 10).await;
            return;
        }
        tasks.join().await;
    }

    /// Recalls a copy. None if the lease is over before the cache answers.
    async fn recall(&self, cache: NodeId, owned: Option<GrantId>, until: Instant, may_share: bool) -> Option<Answer> {
        let recall = Recall { line: self.id, epoch: self.entry.line.borrow().epoch, owned, may_share };
        if time::now() >= until {
            reachable!("cache: a lease has expired before its recall");
            return None;
        }
        observe!(Recalled { line: self.id, cache, left_ns: (until - time::now()).as_nanos() as u64 });
        while time::now() < until {
            let within = self.params.cache_attempt().min(until - time::now());
            if let Ok(answer) = rpc::call::<Cache>(cache.port(CACHE_PORT), &recall, within).await {
                return Some(answer);
            }
            reachable!("cache: a recall times out");
        }
        sometimes!(owned.is_none(), "cache: the directory waits out the lease of a sharer");
        sometimes!(owned.is_some(), "cache: the directory waits out the lease of an owner");
        None
    }
}
