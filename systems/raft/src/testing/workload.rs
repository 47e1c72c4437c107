//! What clients and operators do.

use std::ops::ControlFlow;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use kit::retry::{Attempt, Backoff, Pause, Route};
use raft::membership::{NewMembers, Overview};
use raft::testing::operator::{MembershipArgs, Progress, TransferArgs};
use raft::testing::{metrics, operator};
use raft::{Id, Index, events};
use seedbed::history::Op;
use seedbed::{Client, GroupId, NoArgs, NodeId, OpError, Time, group, rand, time};
use serde::Serialize;

use crate::Params;
use crate::server::{GROUP, LogService, PORTS, Reply, Request};

/// How long a client waits for one answer at first.
const ATTEMPT: Duration = Duration::from_millis(500);
/// The pause before a retry.
const PAUSE: Pause = Pause::Millis(1, 20);

/// A client operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub(super) enum LogOp {
    /// Append a unique command.
    Append(u64),
    /// Read the last applied index.
    Read,
}

impl Op for LogOp {
    /// The index: of the command, or up to which everything is applied.
    type Ret = Index;
    const KINDS: &'static [&'static str] = &["append", "read"];

    fn kind(&self) -> &'static str {
        match self {
            LogOp::Append(_) => "append",
            LogOp::Read => "read",
        }
    }

    fn model(&self) -> Option<&'static str> {
        Some("log")
    }
}

kit::args! {
    /// Arguments of `mixed`.
    pub struct Mixed {
        /// Share of reads, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.9]))]
        reads: f64 = 0.3,
        /// Share of reads that go to any server, not just to the leader.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        anywhere: f64 = 0.3,
        /// Share of reads that are entries of the log.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        by_log: f64 = 0.1,
        /// The least and the most bytes of a command.
        #[serde(deserialize_with = "kit::workload::sizes")]
        #[schemars(extend("one_of" = [[8, 8], [8, 200], [8, 200], [8, 200], [8, 10_000]]))]
        bytes: (u64, u64) = (8, 200),
    } paced { think: (Time::from_millis(5), Time::from_millis(60)), deadline: Time::from_secs(2) }
}

/// Appends and reads.
pub(super) async fn mixed(cx: Client<Params>, args: Mixed) {
    let mut client = LogClient::new();
    let pace = args.pace();
    let one = async |number| {
        let op = if rand::chance(args.reads) { LogOp::Read } else { LogOp::Append((cx.index as u64) << 32 | number) };
        let mut to = Recipient::Leader;
        if op == LogOp::Read && rand::chance(args.anywhere) {
            client.route.anywhere();
            to = Recipient::AnyServer;
        }
        let request = match op {
            LogOp::Append(id) => Request::Append(command(id, rand::between(args.bytes.0, args.bytes.1))),
            LogOp::Read if rand::chance(args.by_log) => Request::ReadByLog,
            LogOp::Read => Request::Read,
        };
        let call = cx.invoke(op);
        // Without the no-op, a new leader cannot serve reads until some client has appended.
        if !cx.params.raft.noop && matches!(request, Request::Read) {
            call.expect_failure();
        }
        call.end_with(client.perform_at(to, &request, pace.deadline()).await);
    };
    pace.run(&cx, one).await;
}

/// Appends and reads once. The first client then waits until all members have applied what it read. There is no
/// deadline: a cluster that does not converge after the faults have healed is a liveness failure.
pub(super) async fn read_all(cx: Client<Params>, _: NoArgs) {
    let mut client = LogClient::new();
    let within = Duration::from_secs(2);
    let last = (cx.index as u64) << 32 | u64::from(u32::MAX);
    // An append could repair what a read would show.
    while cx.params.raft.noop && cx.record(LogOp::Read, client.perform(&Request::Read, within)).await.is_err() {}
    let mut tries = 0;
    let read = loop {
        // Each try appends a command of its own: the previous one may still commit. A new leader that commits no entry
        // by itself answers no reads before somebody appends.
        let id = last - tries;
        tries += 1;
        let append = Request::Append(command(id, 8));
        if cx.record(LogOp::Append(id), client.perform(&append, within)).await.is_err() {
            continue;
        }
        if let Ok(index) = cx.record(LogOp::Read, client.perform(&Request::Read, within)).await {
            break index;
        }
    };
    if cx.index == 0 {
        let status = async |attempt: Attempt<'_>, server| match ask(attempt, server, &Request::Status).await? {
            Reply::Status(applied, raft) => Some(Progress::Applied(applied, raft.membership)),
            Reply::Gone => Some(Progress::Gone),
            _ => None,
        };
        let mut converged = pin!(operator::converged(servers(), Some(read), status));
        if cx.params.raft.noop {
            return converged.await;
        }
        // Without `noop`, a leader that is elected after the last append commits nothing before another one.
        while time::timeout(within, converged.as_mut()).await.is_err() {
            tries += 1;
            let id = last - tries;
            let append = Request::Append(command(last - tries, 8));
            let _ = cx.record(LogOp::Append(id), client.perform(&append, within)).await;
        }
    }
}

/// A unique command of at least that many bytes.
fn command(id: u64, bytes: u64) -> Bytes {
    let mut command = id.to_le_bytes().to_vec();
    command.resize(bytes.max(8) as usize, 0);
    command.into()
}

fn servers() -> GroupId {
    group::lookup(GROUP).expect("the system has servers")
}

/// The server that a request is meant for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Recipient {
    Leader,
    /// Only for reads, since the request is hedged.
    AnyServer,
}

struct LogClient {
    route: Route,
    backoff: Backoff,
}

impl LogClient {
    fn new() -> LogClient {
        let servers = servers().addrs(PORTS[1]);
        LogClient { backoff: Backoff::new(ATTEMPT, servers.len()), route: Route::new(servers).ejecting(ATTEMPT) }
    }

    /// Retries until a server has executed the request, or may have. Returns the index.
    async fn perform(&mut self, request: &Request, within: Duration) -> Result<Index, OpError> {
        self.perform_at(Recipient::Leader, request, within).await
    }

    async fn perform_at(&mut self, to: Recipient, request: &Request, within: Duration) -> Result<Index, OpError> {
        let LogClient { route, backoff } = self;
        let is_append = match request {
            Request::Append(command) => {
                seedbed::event::note_of(servers(), metrics::Asked { hash: events::hash_of(command) });
                true
            }
            _ => false,
        };
        let done = backoff.retry(time::now() + within, PAUSE, async |attempt| {
            let server = route.next();
            let is_answer = |reply: &Reply| matches!(reply, Reply::Read(_));
            let reply = match to {
                Recipient::Leader => attempt.call::<LogService>(server, request).await,
                Recipient::AnyServer => attempt.hedge::<LogService>(route, server, request, is_answer).await,
            };
            match reply {
                Some(Reply::Appended(index) | Reply::Read(index)) => return ControlFlow::Break(Ok(index)),
                // The server is the leader, but cannot answer yet.
                Some(Reply::Refused(Some(leader))) if leader == route.next_id() => {}
                Some(Reply::Refused(leader)) => route.redirect(leader),
                Some(_) => route.anywhere(),
                // The silent servers are ejected already, and this one may not be among them.
                None if to == Recipient::AnyServer => route.anywhere(),
                None => route.fail_over(),
            }
            // An append without a reply may have been committed.
            if is_append && matches!(reply, Some(Reply::Unknown) | None) {
                return ControlFlow::Break(Err(OpError::Unknown));
            }
            ControlFlow::Continue(())
        });
        done.await.unwrap_or(Err(OpError::Failed))
    }
}

async fn ask(attempt: Attempt<'_>, server: u64, request: &Request) -> Option<Reply> {
    attempt.call::<LogService>(NodeId::new(server as u16).port(PORTS[1]), request).await
}

/// Transfers leadership.
pub(super) async fn transfer(_: Client<Params>, args: TransferArgs) -> bool {
    let group = operator::group_of(&args.group, &[GROUP]);
    let to = args.drawn(group);
    change(group, Request::Transfer(to), &|overview| overview.leader == Some(Id(to))).await
}

/// Changes the membership.
pub(super) async fn members(_: Client<Params>, args: MembershipArgs) -> bool {
    let group = operator::group_of(&args.group, &[GROUP]);
    let (voters, learners) = args.drawn(group);
    let target = NewMembers::of(&voters, &learners);
    change(group, Request::Members(voters, learners), &|overview| overview.has_reached(&target)).await
}

/// Asks the leader for a change, and waits until its status shows that the change is done.
async fn change(group: GroupId, request: Request, is_done: &dyn Fn(&Overview) -> bool) -> bool {
    let leader = operator::send_to_leader(group, async |attempt, server| match ask(attempt, server, &request).await {
        Some(Reply::Accepted) => Ok(()),
        Some(Reply::Refused(other)) => Err(other),
        _ => Err(None),
    });
    let Some(leader) = leader.await else { return false };
    let is_complete = async |attempt: Attempt<'_>| {
        let reply = ask(attempt, leader, &Request::Status).await;
        matches!(reply, Some(Reply::Status(_, raft)) if is_done(&raft))
    };
    operator::is_completed(group, is_complete).await
}
