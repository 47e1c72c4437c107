//! The primary of a chunk: it has a lease, gives changes their order, and acknowledges each when all members have it
//! (section 3.1 of the paper).
//!
//! It performs one change of a chunk after another. If a member does not take a change, the primary gives the lease up
//! and says so: the next lease goes without that member.

use std::rc::Rc;

use bytes::Bytes;
use kit::session::{Replies, RequestId, Seen};
use kit::tasks::Tasks;
use sim::rpc::CallOptions;
use sim::time::Instant;
use sim::{NodeId, observe, planted, reachable, rpc, sometimes, time};
use twox_hash::XxHash3_64;

use crate::chunk::Origin;
use crate::chunkserver::ChunkServer;
use crate::events::{Acked, Leads};
use crate::master::{Claimed, Command, Reply as Answer};
use crate::messages::{ChunkService, Content, PORT, Reply, Request};
use crate::record::{ALIGN, header, len_of};
use crate::{FileId, Handle, Version, counted};

/// What a server knows of a chunk that it leads.
#[derive(Default)]
pub(super) struct Led {
    /// The version of its lease; 0 if it has none.
    version: Version,
    /// The file that has the chunk.
    file: FileId,
    members: Vec<(NodeId, u64)>,
    /// The number of the last change.
    serial: u64,
    /// The changes of this lease, so that none is made twice.
    served: Replies<Reply>,
}

/// A member that has not answered for so many attempts is left out.
const ATTEMPTS: u32 = 6;

impl ChunkServer {
    /// Changes a chunk.
    pub async fn change(
        self: &Rc<Self>,
        (file, handle): (FileId, Handle),
        version: Version,
        id: RequestId,
        offset: Option<u32>,
    ) -> Reply {
        let led = self.led.borrow_mut().entry(handle).or_default().clone();
        let mut led = led.lock().await;
        if let Err(refused) = self.lead(handle, &mut led).await {
            return refused;
        }
        match led.served.seen(id) {
            Seen::Answered(reply) => return reply.clone(),
            Seen::Stale => return Reply::Failed,
            Seen::New => {}
        }
        if file != led.file {
            return Reply::AskMaster;
        }
        if version != led.version {
            return Reply::Version(led.version);
        }
        let Some(data) = self.pushed(id) else { return Reply::NoData };
        // Since the lease was granted the master may have taken the replica away. Where it ended, nobody knows here.
        let len = self.store.len_of(handle).or(planted!("dfs.appends-without-its-replica").then_some(0));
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
        led.serial += 1;
        let serial = led.serial;
        let apply = Request::Apply { handle, version, serial, offset, content };
        if let Err(missing) = self.tell(&led.members, |_| apply.clone()).await
            && !planted!("dfs.acked-without-a-member")
        {
            self.give_up(handle, &mut led, missing).await;
            return Reply::Failed;
        }
        if self.end_of(handle) <= time::now() && !planted!("dfs.writes-after-its-lease") {
            reachable!("dfs: a lease ends during a write");
            return Reply::Failed;
        }
        observe!(Acked { handle, version, serial });
        led.served.insert(id, reply.clone());
        reply
    }

    /// The end of the lease; now or before if there is none.
    fn end_of(&self, handle: Handle) -> Instant {
        self.leases.borrow().get(&handle).copied().unwrap_or_else(time::now)
    }

    /// Sees to it that this server leads the chunk, for half of a lease at least if it can.
    async fn lead(self: &Rc<Self>, handle: Handle, led: &mut Led) -> Result<(), Reply> {
        let (sent, lease) = (time::now(), counted(self.params.policy().lease));
        let until = self.end_of(handle);
        let leads = led.version > 0 && (sent < until || planted!("dfs.writes-after-its-lease"));
        if leads && (sent + lease / 2 < until || planted!("dfs.writes-after-its-lease")) {
            return Ok(());
        }
        let claim = Command::Claim { handle, by: (self.me, self.incarnation), has: led.version };
        let claimed = self.masters.execute(claim, self.patience()).await;
        let Ok(Answer::Claimed(claimed)) = claimed else { return if leads { Ok(()) } else { Err(Reply::Failed) } };
        match claimed {
            Claimed::Granted { version, members, file, origin, is_begun } => {
                self.count_on(handle, sent + lease);
                if version == led.version {
                    return Ok(());
                }
                *led = Led { version, file, members, ..Led::default() };
                self.begin(handle, led, origin, is_begun).await
            }
            Claimed::Held(other) => Err(Reply::Primary(other)),
            Claimed::Later if leads && time::now() < until => Ok(()),
            Claimed::Later => Err(Reply::Failed),
            Claimed::Shared | Claimed::Lost => Err(Reply::AskMaster),
        }
    }

    fn count_on(&self, handle: Handle, until: Instant) {
        if self.is_over.get() {
            return;
        }
        self.leases.borrow_mut().insert(handle, until);
        let left = until.saturating_duration_since(time::now());
        observe!(Leads { handle, left_ns: left.as_nanos() as u64 });
    }

    /// Has all members adopt the version of a new lease.
    async fn begin(
        self: &Rc<Self>,
        handle: Handle,
        led: &mut Led,
        origin: Origin,
        is_begun: bool,
    ) -> Result<(), Reply> {
        let version = led.version;
        let adopt = |incarnation| Request::Adopt { handle, version, origin, incarnation };
        if let Err(missing) = self.tell(&led.members, adopt).await {
            self.give_up(handle, led, missing).await;
            return Err(Reply::Failed);
        }
        if !is_begun {
            let complete = Command::Complete(handle, version);
            let done = self.masters.execute(complete, self.patience()).await;
            if done != Ok(Answer::Done) {
                self.give_up(handle, led, Vec::new()).await;
                return Err(Reply::Failed);
            }
        }
        Ok(())
    }

    /// Has all members do something. The error names those that have not, but for those that know a later version.
    async fn tell(
        self: &Rc<Self>,
        members: &[(NodeId, u64)],
        request: impl Fn(u64) -> Request,
    ) -> Result<(), Vec<NodeId>> {
        let attempt = self.params.attempt();
        let options = CallOptions::timeout(ATTEMPTS * attempt).retry(attempt);
        let mut tasks = Tasks::default();
        for &(member, incarnation) in members {
            let (this, request) = (self.clone(), request(incarnation));
            tasks.spawn(async move {
                if member == this.me {
                    return (member, this.obey(request).await);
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

    /// The data that a member needs to apply a change.
    fn push_for(&self, request: &Request) -> Option<Request> {
        let Request::Apply { content: Content::Pushed(id, _), .. } = request else { return None };
        Some(Request::Push { id: *id, data: self.pushed(*id)?, next: Vec::new() })
    }

    /// Gives the lease up, and names the members that have not taken a change.
    async fn give_up(&self, handle: Handle, led: &mut Led, missing: Vec<NodeId>) {
        sometimes!(!missing.is_empty(), "dfs: a primary gives its lease up because a member is silent");
        let version = std::mem::take(&mut led.version);
        self.count_on(handle, time::now());
        let resign = Command::Resign { handle, version, missing };
        let _ = self.masters.execute(resign, self.patience()).await;
    }

    /// Until when the master is asked.
    fn patience(&self) -> Instant {
        time::now() + ATTEMPTS * self.params.attempt()
    }

    /// Gives the lease up after the change that is under way.
    pub async fn resign(self: Rc<Self>, handle: Handle) {
        let Some(led) = self.led.borrow().get(&handle).cloned() else { return };
        let mut led = led.lock().await;
        if led.version > 0 {
            self.give_up(handle, &mut led, Vec::new()).await;
        }
    }
}

/// The id of a record: that of the request, as a number.
fn hash_of(id: RequestId) -> u64 {
    XxHash3_64::oneshot(&sim::codec::encode(&id).expect("it is a few numbers"))
}
