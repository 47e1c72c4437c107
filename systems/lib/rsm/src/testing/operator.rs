//! Actions of operators: transfers of leadership, changes of the membership, and waiting until the replicas have
//! converged.

use std::time::Duration;

use raft::Id;
use raft::membership::{NewMembers, Overview};
use raft::testing::operator;
use raft::testing::operator::{MembershipArgs, Progress, TransferArgs, group_of};
use schemars::JsonSchema;
use seedbed::task::boxed;
use seedbed::{Addr, Client, GroupId, Manifest, NodeId, System, time};
use serde::{Deserialize, Serialize};

use crate::service::{Admin, Reply, Request, Service};
use crate::{At, PORT, StateMachine, replacement};

/// Declares the actions `SYSTEM.transfer` and `SYSTEM.members` on groups of replicas: those whose servers have one of
/// these roles.
pub fn declare<S: System>(m: &mut Manifest<S>, system: &str, roles: &'static [&'static str]) {
    let transfers = format!("{system}.transfer");
    let changes = format!("{system}.members");
    m.group_action(&transfers, roles, move |_: Client<S::Params>, args| transfer(args, roles))
        .positions(&transfers, TransferArgs::POSITIONS)
        .group_action(&changes, roles, move |_: Client<S::Params>, args| members(args, roles))
        .positions(&changes, MembershipArgs::POSITIONS)
        .precondition(&changes, |_, args: MembershipArgs| args.check());
}

/// Transfers leadership of the group that the arguments name, or of a random one of these roles. Returns whether the
/// former leader has learned of the new one.
#[boxed(?Send)]
pub async fn transfer(args: TransferArgs, roles: &[&str]) -> bool {
    let group = group_of(&args.group, roles);
    let to = args.drawn(group);
    change(group, Admin::Transfer(to), &|overview| overview.leader == Some(Id(to))).await
}

/// Changes the membership of the group that the arguments name, or of a random one of these roles. Returns whether the
/// leader has committed the new membership.
#[boxed(?Send)]
pub async fn members(args: MembershipArgs, roles: &[&str]) -> bool {
    let group = group_of(&args.group, roles);
    let (voters, learners) = args.drawn(group);
    let target = NewMembers::of(&voters, &learners);
    change(group, Admin::Members { voters, learners }, &|overview| overview.has_reached(&target)).await
}

/// Arguments of a replacement.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ReplaceArgs {
    /// The server that is replaced, by its position in the group, from 0; drawn by default.
    pub old: Option<u64>,
    /// The server that takes its place, by its position in the group, from 0; drawn by default.
    pub new: Option<u64>,
    /// The group of servers; drawn by default.
    pub group: Option<String>,
}

/// How long an operator pursues a replacement.
const PATIENCE: Duration = Duration::from_secs(3);

/// Declares the action `SYSTEM.replace`, which performs a [replacement] by a spare.
pub fn declare_replacement<S: System>(m: &mut Manifest<S>, system: &str, roles: &'static [&'static str]) {
    let name = format!("{system}.replace");
    m.group_action(&name, roles, move |_: Client<S::Params>, args| replace(args, roles))
        .positions(&name, &["old", "new"]);
}

/// Returns whether the replacement is complete.
#[boxed(?Send)]
async fn replace(args: ReplaceArgs, roles: &[&str]) -> bool {
    let group = group_of(&args.group, roles);
    let servers = operator::servers(group);
    let server =
        |position: Option<u64>| Id(position.map_or_else(|| operator::any(&servers), |nth| servers[nth as usize]));
    let old = server(args.old).node();
    let new = server(args.new);
    let deadline = time::now() + PATIENCE;
    replacement::commits_without::<Any>(group, old, deadline).await
        && replacement::replace::<Any>(group, old, new, deadline).await
}

/// Waits until all members have applied what a server had applied at the beginning: see [`operator::converged`].
pub async fn converged(group: GroupId) {
    let request = Request::Admin(Admin::Status);
    operator::converged(group, None, async |attempt, server| {
        match attempt.call::<Service<Any>>(address(server), &request).await? {
            Reply::Status { applied, raft } => Some(Progress::Applied(applied, raft.membership)),
            Reply::Gone => Some(Progress::Gone),
            _ => None,
        }
    })
    .await;
}

fn address(server: u64) -> Addr {
    NodeId::new(server as u16).port(PORT)
}

/// Asks the leader for a change, and waits until its status shows that the change is done.
async fn change(group: GroupId, request: Admin, is_done: &dyn Fn(&Overview) -> bool) -> bool {
    let request = Request::Admin(request);
    let status = Request::Admin(Admin::Status);
    let leader = operator::send_to_leader(group, async |attempt, server| {
        match attempt.call::<Service<Any>>(address(server), &request).await {
            Some(Reply::Begun) => Ok(()),
            Some(Reply::Elsewhere(other)) => Err(other),
            _ => Err(None),
        }
    });
    let Some(leader) = leader.await else { return false };
    operator::is_completed(group, async |attempt| {
        let reply = attempt.call::<Service<Any>>(address(leader), &status).await;
        matches!(reply, Some(Reply::Status { raft, .. }) if is_done(&raft))
    })
    .await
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
