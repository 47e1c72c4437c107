//! Replaces a server that has lost its data, by two membership changes.
//!
//! The new server has an id that no server has had before: that of a spare, or that of another
//! [generation](raft::Id::new) on the old server's node. So it has made no promises that it could forget, and the old
//! server counts as one that is down for good. The new server first copies the log as a learner, and then takes the old
//! one's vote. Both changes need a quorum of the remaining servers.
//!
//! The operator keeps no state, so a replacement may be interrupted and repeated at any point.

use std::ops::ControlFlow;
use std::time::Duration;

use kit::retry::{Backoff, Pause, Route};
use raft::Id;
use seedbed::time::Instant;
use seedbed::{Addr, GroupId, NodeId};

use crate::service::{Admin, Reply, Request, Service};
use crate::{Outcome, PORT, StateMachine, Timeouts, session};

/// The pause between two requests.
const PAUSE: Duration = Duration::from_millis(20);

/// Returns whether the group commits an entry before the deadline. The server on the node `down` is not asked.
pub async fn commits_without<S: StateMachine>(group: GroupId, down: NodeId, deadline: Instant) -> bool {
    let mut others = group.addrs(PORT);
    others.retain(|server| server.node != down);
    // Every state machine has this entry, and an unused session expires.
    let open = Request::<S>::Client(session::Request::Open);
    let opened = |reply| matches!(reply, Reply::Done(Outcome::Opened(_))).then_some(());
    !others.is_empty() && ask_until(others, &open, deadline, opened).await.is_some()
}

/// Puts the running server `new` in the place of all other servers on the node `old`, and waits until it has applied
/// what the leader had applied by then. Returns false at the deadline.
pub async fn replace<S: StateMachine>(group: GroupId, old: NodeId, new: Id, deadline: Instant) -> bool {
    let step = Request::<S>::Admin(Admin::Replace { old, new });
    let completed = |reply| match reply {
        Reply::Status { applied, raft } => Some((applied, raft.membership)),
        _ => None,
    };
    let Some((goal, membership)) = ask_until(group.addrs(PORT), &step, deadline, completed).await else { return false };
    // If the old server was not a member, neither is the new one, and it gets no entries.
    if !membership.has(new) {
        return true;
    }
    let caught_up = |reply| matches!(reply, Reply::Status { applied, .. } if applied >= goal).then_some(());
    ask_until(vec![new.node().port(PORT)], &Request::<S>::Admin(Admin::Status), deadline, caught_up).await.is_some()
}

/// Repeats a request, and follows redirections, until `accept` takes a reply. Returns `None` at the deadline.
async fn ask_until<S: StateMachine, T>(
    servers: Vec<Addr>,
    request: &Request<S>,
    deadline: Instant,
    accept: impl Fn(Reply<S>) -> Option<T>,
) -> Option<T> {
    let timeout = Timeouts::default().attempt;
    let backoff = Backoff::new(timeout, servers.len());
    let mut route = Route::from_any(servers).ejecting(timeout);
    let result = backoff.retry(deadline, Pause::Fixed(PAUSE), async |attempt| {
        match attempt.call::<Service<S>>(route.next(), request).await {
            None | Some(Reply::Gone) => route.fail_over(),
            Some(Reply::Elsewhere(leader)) => route.redirect(leader),
            Some(reply) => {
                if let Some(accepted) = accept(reply) {
                    return ControlFlow::Break(Ok::<T, ()>(accepted));
                }
            }
        }
        ControlFlow::Continue(())
    });
    result.await?.ok()
}
