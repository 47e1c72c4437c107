//! Actions of operators: transfers of leadership, changes of the membership, and waiting until the replicas have
//! converged.

use raft::testing::operator;
use raft::testing::operator::{MembershipArgs, Progress, TransferArgs, group_of};
use seedbed::task::boxed;
use seedbed::{Addr, Client, GroupId, Manifest, NodeId, System};
use serde::{Deserialize, Serialize};

use crate::service::{Admin, Reply, Request, Service};
use crate::{At, PORT, StateMachine};

/// Declares the actions `SYSTEM.transfer` and `SYSTEM.members` on groups of replicas: those whose servers have one of
/// these roles.
pub fn declare<S: System>(m: &mut Manifest<S>, system: &str, roles: &'static [&'static str]) {
    let (transfers, changes) = (format!("{system}.transfer"), format!("{system}.members"));
    m.group_action(&transfers, roles, move |_: Client<S::Params>, args| transfer(args, roles))
        .positions(&transfers, TransferArgs::POSITIONS)
        .group_action(&changes, roles, move |_: Client<S::Params>, args| members(args, roles))
        .positions(&changes, MembershipArgs::POSITIONS)
        .precondition(&changes, |_, args: MembershipArgs| args.check());
}

/// Transfers leadership of the group that the arguments name, or of a random one of these roles.
#[boxed(?Send)]
pub async fn transfer(args: TransferArgs, roles: &[&str]) {
    let group = group_of(&args.group, roles);
    send_to_leader(group, Admin::Transfer(args.drawn(group))).await;
}

/// Changes the membership of the group that the arguments name, or of a random one of these roles.
#[boxed(?Send)]
pub async fn members(args: MembershipArgs, roles: &[&str]) {
    let group = group_of(&args.group, roles);
    let (voters, learners) = args.drawn(group);
    send_to_leader(group, Admin::Members { voters, learners }).await;
}

/// Waits until all members have applied what a server had applied at the beginning: see [`operator::converged`].
pub async fn converged(group: GroupId) {
    let request = Request::Admin(Admin::Status);
    operator::converged(group, None, async |attempt, server| {
        match attempt.call::<Service<Any>>(address(server), &request).await? {
            Reply::Status { applied, members } => Some(Progress::Applied(applied, members)),
            Reply::Gone => Some(Progress::Gone),
            _ => None,
        }
    })
    .await;
}

fn address(server: u64) -> Addr {
    NodeId::new(server as u16).port(PORT)
}

async fn send_to_leader(group: GroupId, request: Admin) {
    let request = Request::Admin(request);
    operator::send_to_leader(group, async |attempt, server| {
        match attempt.call::<Service<Any>>(address(server), &request).await {
            Some(Reply::Begun) => Ok(()),
            Some(Reply::Elsewhere(other)) => Err(other),
            _ => Err(None),
        }
    })
    .await;
}

/// Stands for the state machine of any group. An operator's requests, and the replies to them, have nothing of a state
/// machine, so their encoding is the same for all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Any;

impl StateMachine for Any {
    type Command = ();
    type Reply = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &At, (): ()) {}
    fn query(&self, (): &()) {}
}
