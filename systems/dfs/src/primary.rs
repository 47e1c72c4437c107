//! The primary of a chunk: it holds the lease, orders mutations, and acknowledges each when all members have it
//! (section 3.1 of the paper).
//!
//! It performs one mutation of a chunk at a time. If a member fails to apply one, the primary gives up the lease and
//! names that member, which the next lease excludes.

use std::rc::Rc;

use bytes::Bytes;
use kit::session::{Replies, RequestId, Seen};
use kit::tasks::Tasks;
use seedbed::rpc::CallOptions;
use seedbed::time::Instant;
use seedbed::{NodeId, observe, planted, reachable, rpc, sometimes, time};

use crate::chunk::Origin;
use crate::chunkserver::ChunkServer;
use crate::events::{Acked, HoldsLease};
use crate::master::{Claimed, Command, Reply as Answer};
use crate::messages::{ChunkService, Content, PORT, Reply, Request};
use crate::record::{ALIGN, header, len_of};
use crate::{FileId, Handle, Version, drift_adjusted};

/// A primary's state of one chunk.
#[derive(Default)]
pub(super) struct Primary {
    /// The version of its lease; 0 if it has none.
    version: Version,
    /// The file that has the chunk.
    file: FileId,
    members: Vec<(NodeId, u64)>,
    /// The serial number of the last mutation.
    serial: u64,
    /// The replies under this lease, to detect duplicates.
    served: Replies<Reply>,
}

/// A member that has not answered for so many attempts is left out.
const ATTEMPTS: u32 = 6;

impl ChunkServer {
    /// Performs a client's write or record append.
    pub(super) async fn mutate(
        self: &Rc<Self>,
        (file, handle): (FileId, Handle),
        version: Version,
        id: RequestId,
        offset: Option<u32>,
    ) -> Reply {
        let primary = self.primary.borrow_mut().entry(handle).or_default().clone();
        let mut primary = primary.lock().await;
        if let Err(refused) = self.acquire_lease(handle, &mut primary).await {
            return refused;
        }
        match primary.served.seen(id) {
            Seen::Answered(reply) => return reply.clone(),
            Seen::Stale => return Reply::Failed,
            Seen::New => {}
        }
        if file != primary.file {
            return Reply::AskMaster;
        }
        if version != primary.version {
            return Reply::Version(primary.version);
        }
        let Some(data) = self.pushed(id) else { return Reply::NoData };
        // The master may have had the replica deleted since it granted the lease. Then its length is unknown.
        let mut len = self.store.len_of(handle);
        if len.is_none() && planted!("dfs.appends-without-its-replica") {
            len = Some(0);
        }
        sometimes!(len.is_none(), "dfs: a primary has lost its replica");
        let Some(len) = len else { return Reply::Failed };
        let (offset, content, reply) = match offset {
            Some(offset) => (offset, Content::Pushed(id, Bytes::new()), Reply::Written(offset)),
            None => {
                let end = len.next_multiple_of(ALIGN);
                match self.params.chunk_bytes - end.min(self.params.chunk_bytes) {
                    0 => return Reply::Full,
                    left if left < len_of(data.len()) => (end, Content::Padding(left), Reply::Full),
                    _ => {
                        let header = header(end, hash_of(id), &data);
                        (end, Content::Pushed(id, header), Reply::Written(end))
                    }
                }
            }
        };
        primary.serial += 1;
        let serial = primary.serial;
        let apply = Request::Apply { handle, version, serial, offset, content };
        let mut missing = self.call_members(&primary.members, |_| apply.clone()).await.err();
        if planted!("dfs.acked-without-a-member") {
            missing = None;
        }
        if let Some(missing) = missing {
            self.give_up(handle, &mut primary, missing).await;
            return Reply::Failed;
        }
        let mut has_expired = self.end_of(handle) <= time::now();
        if has_expired && planted!("dfs.writes-after-its-lease") {
            has_expired = false;
        }
        if has_expired {
            reachable!("dfs: a lease ends during a write");
            return Reply::Failed;
        }
        observe!(Acked { handle, version, serial });
        primary.served.insert(id, reply.clone());
        reply
    }

    /// The end of the lease; now or before if there is none.
    fn end_of(&self, handle: Handle) -> Instant {
        self.leases.borrow().get(&handle).copied().unwrap_or_else(time::now)
    }

    /// Acquires or extends the lease, unless more than half of it is left.
    async fn acquire_lease(self: &Rc<Self>, handle: Handle, primary: &mut Primary) -> Result<(), Reply> {
        let sent = time::now();
        let lease = drift_adjusted(self.params.policy().lease);
        let until = self.end_of(handle);
        let mut leads = primary.version > 0 && sent < until;
        if planted!("dfs.writes-after-its-lease") {
            leads = primary.version > 0;
        }
        sometimes!(primary.version > 0 && !leads, "dfs: a primary finds its lease expired");
        if leads && sent + lease / 2 < until {
            return Ok(());
        }
        if leads && planted!("dfs.writes-after-its-lease") {
            return Ok(());
        }
        let claim = Command::Claim { handle, by: (self.me, self.incarnation), has: primary.version };
        let claimed = self.masters.execute(claim, self.master_deadline()).await;
        let Ok(Answer::Claimed(claimed)) = claimed else {
            sometimes!(leads, "dfs: the extension of a lease times out");
            sometimes!(!leads, "dfs: the claim of a lease times out");
            return if leads { Ok(()) } else { Err(Reply::Failed) };
        };
        match claimed {
            Claimed::Granted { version, members, file, origin, is_begun } => {
                self.hold_lease(handle, sent + lease);
                if version == primary.version {
                    return Ok(());
                }
                *primary = Primary { version, file, members, ..Primary::default() };
                self.begin(handle, primary, origin, is_begun).await
            }
            Claimed::Held(other) => Err(Reply::Primary(other)),
            Claimed::Later if leads && time::now() < until => Ok(()),
            Claimed::Later => {
                sometimes!(leads, "dfs: a lease expires while its extension is refused");
                Err(Reply::Failed)
            }
            Claimed::Shared | Claimed::Lost => Err(Reply::AskMaster),
        }
    }

    fn hold_lease(&self, handle: Handle, until: Instant) {
        if self.is_over.get() {
            return;
        }
        self.leases.borrow_mut().insert(handle, until);
        let left = until.saturating_duration_since(time::now());
        observe!(HoldsLease { handle, left_ns: left.as_nanos() as u64 });
    }

    /// Has all members adopt the version of a new lease.
    async fn begin(
        self: &Rc<Self>,
        handle: Handle,
        primary: &mut Primary,
        origin: Origin,
        is_begun: bool,
    ) -> Result<(), Reply> {
        let version = primary.version;
        let adopt = |incarnation| Request::Adopt { handle, version, origin, incarnation };
        if let Err(missing) = self.call_members(&primary.members, adopt).await {
            self.give_up(handle, primary, missing).await;
            return Err(Reply::Failed);
        }
        if !is_begun {
            let complete = Command::Complete(handle, version);
            let done = self.masters.execute(complete, self.master_deadline()).await;
            sometimes!(done.is_err(), "dfs: the confirmation of a new lease times out");
            if done != Ok(Answer::Done) {
                self.give_up(handle, primary, Vec::new()).await;
                return Err(Reply::Failed);
            }
        }
        Ok(())
    }

    /// Sends a request to all members. The error names those that failed, except those that have a later version.
    async fn call_members(
        self: &Rc<Self>,
        members: &[(NodeId, u64)],
        request: impl Fn(u64) -> Request,
    ) -> Result<(), Vec<NodeId>> {
        let attempt = self.params.attempt();
        let options = CallOptions::timeout(ATTEMPTS * attempt).retry(attempt);
        let mut tasks = Tasks::default();
        for &(member, incarnation) in members {
            let this = self.clone();
            let request = request(incarnation);
            tasks.spawn(async move {
                if member == this.me {
                    return (member, this.execute(request).await);
                }
                let call = async |request| rpc::call::<ChunkService>(member.port(PORT), request, options).await;
                let mut reply = call(&request).await;
                // The client's push was lost, or the member is newer than what the client knows.
                if reply == Ok(Reply::NoData)
                    && let Some(push) = this.push_for(&request)
                {
                    reachable!("dfs: a primary pushes data that a member lacks");
                    let _ = call(&push).await;
                    reply = call(&request).await;
                }
                let is_adopt = matches!(request, Request::Adopt { .. });
                sometimes!(reply.is_err() && is_adopt, "dfs: a member times out when a lease begins");
                sometimes!(reply.is_err() && !is_adopt, "dfs: a member times out in a mutation");
                (member, reply.unwrap_or(Reply::Failed))
            });
        }
        let mut replies = tasks.join().await;
        replies.retain(|(_, reply)| *reply != Reply::Done);
        if replies.is_empty() {
            return Ok(());
        }
        replies.retain(|(_, reply)| !matches!(reply, Reply::Version(_)));
        Err(replies.into_iter().map(|(member, _)| member).collect())
    }

    /// The push of the data that a mutation needs.
    fn push_for(&self, request: &Request) -> Option<Request> {
        let Request::Apply { content: Content::Pushed(id, _), .. } = request else { return None };
        Some(Request::Push { id: *id, data: self.pushed(*id)?, next: Vec::new() })
    }

    /// Gives up the lease, and names the members that failed to apply a mutation.
    async fn give_up(&self, handle: Handle, primary: &mut Primary, missing: Vec<NodeId>) {
        sometimes!(!missing.is_empty(), "dfs: a primary gives its lease up because a member is silent");
        let version = std::mem::take(&mut primary.version);
        self.hold_lease(handle, time::now());
        let resign = Command::Resign { handle, version, missing };
        let resigned = self.masters.execute(resign, self.master_deadline()).await;
        sometimes!(resigned.is_err(), "dfs: a primary's resignation times out");
    }

    /// The deadline of a request to the master.
    fn master_deadline(&self) -> Instant {
        time::now() + ATTEMPTS * self.params.attempt()
    }

    /// Gives up the lease after the mutation that is under way.
    pub(super) async fn resign(self: Rc<Self>, handle: Handle) {
        let Some(primary) = self.primary.borrow().get(&handle).cloned() else { return };
        let mut primary = primary.lock().await;
        if primary.version > 0 {
            self.give_up(handle, &mut primary, Vec::new()).await;
        }
    }
}

/// The id of a record: that of the request, as a number.
fn hash_of(id: RequestId) -> u64 {
    kit::hash::of(&seedbed::codec::encode(&id).expect("it is a few numbers"))
}
