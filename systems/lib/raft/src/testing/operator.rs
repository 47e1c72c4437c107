//! Operator actions of every system on Raft: leadership transfers, membership changes, and waiting until servers have
//! converged.
//!
//! An action concerns one group of servers: the group that its arguments name, or a random one. The arguments name a
//! server by its position in the group, from 0: server 2 of the group `shard-1` is the node `shard-1-2`.

use std::ops::ControlFlow;
use std::time::Duration;

use kit::retry::{Attempt, Backoff, Pause, never};
use schemars::JsonSchema;
use seedbed::collections::{Map, Set};
use seedbed::scenario::Diagnostic;
use seedbed::{GroupId, NodeId, group, rand, time};
use serde::{Deserialize, Serialize};

use crate::Index;
use crate::membership::Membership;

/// Arguments of a leadership transfer.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TransferArgs {
    /// The target, by its position in the group, from 0; drawn by default.
    pub to: Option<u64>,
    /// The group of servers; drawn by default.
    pub group: Option<String>,
}

impl TransferArgs {
    /// The arguments for [`Manifest::positions`](seedbed::Manifest::positions).
    pub const POSITIONS: &[&str] = &["to"];

    /// The id of the target, drawn from the group by default.
    ///
    /// # Panics
    ///
    /// If the group has no such server.
    pub fn drawn(&self, group: GroupId) -> u64 {
        let servers = servers(group);
        self.to.map_or_else(|| any(&servers), |nth| id_of(group, &servers, nth))
    }
}

/// Arguments of a membership change.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MembershipArgs {
    /// The voters, by their positions in the group, from 0; drawn by default.
    pub voters: Option<Vec<u64>>,
    /// The learners, by their positions in the group, from 0; drawn by default.
    pub learners: Option<Vec<u64>>,
    /// The group of servers; drawn by default.
    pub group: Option<String>,
}

impl MembershipArgs {
    /// The arguments for [`Manifest::positions`](seedbed::Manifest::positions).
    pub const POSITIONS: &[&str] = &["voters", "learners"];

    /// For [`Manifest::precondition`](seedbed::Manifest::precondition).
    ///
    /// # Errors
    ///
    /// If no leader would make the change as it is named.
    pub fn check(&self) -> Result<(), Diagnostic> {
        let Some(voters) = &self.voters else { return Ok(()) };
        match self.learners.iter().flatten().find(|learner| voters.contains(learner)) {
            Some(both) => Err(Diagnostic::error(format!("server {both} is both a voter and a learner"))
                .help("remove it from one list")),
            None if voters.is_empty() => {
                Err(Diagnostic::error("a membership needs a voter").help("omit `voters` to draw them"))
            }
            None => Ok(()),
        }
    }

    /// The ids of the voters and of the learners, drawn from the group by default.
    ///
    /// # Panics
    ///
    /// If the group has no such server.
    pub fn drawn(&self, group: GroupId) -> (Vec<u64>, Vec<u64>) {
        let servers = servers(group);
        let ids = |named: &Option<Vec<u64>>, p: f64| match named {
            Some(named) => named.iter().map(|nth| id_of(group, &servers, *nth)).collect::<Vec<_>>(),
            None => servers.iter().copied().filter(|_| rand::chance(p)).collect(),
        };
        (ids(&self.voters, 0.7), ids(&self.learners, 0.3))
    }
}

/// The group of an action: the group that its arguments name, or a random one whose servers have one of these roles.
///
/// # Panics
///
/// If there is no such group. The check of a scenario has reported it, if the action is a
/// [`group_action`](seedbed::Manifest::group_action).
pub fn group_of(named: &Option<String>, roles: &[&str]) -> GroupId {
    if let Some(name) = named {
        return group::lookup(name).unwrap_or_else(|| panic!("there is no group `{name}` to act on"));
    }
    match group::of_roles(roles)[..] {
        [only] => only,
        ref groups => groups[rand::below(groups.len() as u64) as usize],
    }
}

/// The ids of the servers of a group, members or not: the numbers of their nodes.
pub fn servers(group: GroupId) -> Vec<u64> {
    group.nodes().into_iter().map(|node| node.index() as u64).collect()
}

fn id_of(group: GroupId, servers: &[u64], nth: u64) -> u64 {
    let id = servers.get(nth as usize).copied();
    id.unwrap_or_else(|| panic!("`{}` has no server {nth}: there are {}, from 0", group.name(), servers.len()))
}

/// Draws one of the servers.
pub fn any(servers: &[u64]) -> u64 {
    servers[rand::below(servers.len() as u64) as usize]
}

/// The progress of a server.
pub enum Progress {
    /// The last applied entry, and the members as far as the server knows.
    Applied(Index, Membership),
    /// The server has lost its persistent state, and does not count any more.
    Gone,
}

/// Waits until all members of a group have applied `goal`. Without a goal, it is the last entry that a server had
/// applied when all were asked for the first time. `ask` asks a server for its progress. Each round asks every server
/// that is not gone, even one that has reached the goal, because the membership may still be changing. A server
/// that has failed permanently counts as gone.
pub async fn converged(group: GroupId, goal: Option<Index>, ask: impl AsyncFn(Attempt<'_>, u64) -> Option<Progress>) {
    // Kept from round to round: on a bad network the servers hardly ever answer all at once, and applied indexes never
    // decrease.
    let mut applied: Map<u64, Index> = Map::new();
    let has_failed = |server: &u64| seedbed::system::has_failed_permanently(NodeId::new(*server as u16));
    applied.extend(servers(group).into_iter().filter(has_failed).map(|server| (server, Index::MAX)));
    let mut newest = (0, Vec::new());
    let mut goal = goal.unwrap_or(0);
    let round = async |attempt: Attempt<'_>| {
        for server in servers(group) {
            if applied.get(&server) == Some(&Index::MAX) {
                continue;
            }
            match ask(attempt, server).await {
                Some(Progress::Applied(at, membership)) => {
                    applied.insert(server, at);
                    if at >= newest.0 {
                        newest = (at, membership.members().map(|id| id.0).collect());
                    }
                }
                Some(Progress::Gone) => drop(applied.insert(server, Index::MAX)),
                None => {}
            }
        }
        goal = if goal == 0 { newest.0 } else { goal };
        let has_goal = |member: &u64| applied.get(member).is_some_and(|at| *at >= goal);
        if goal > 0 && newest.0 >= goal && newest.1.iter().all(has_goal) {
            return ControlFlow::Break(Ok::<(), ()>(()));
        }
        ControlFlow::Continue(())
    };
    backoff(group).retry(never(), Pause::Fixed(Duration::from_millis(50)), round).await;
}

fn backoff(group: GroupId) -> Backoff {
    Backoff::new(Duration::from_millis(200), group.nodes().len())
}

/// The number of attempts after which an operator may give up.
const ATTEMPTS: u32 = 10;

/// Sends a request to random servers of a group, one after another, until a server accepts it, and returns that server.
/// `ask` sends the request to a server; a server that rejects the request may name the leader.
///
/// The operator gives up after ten attempts, but not before it has asked the last named leader, or each server if none
/// was named. Ten draws alone may all hit spares, which know no leader.
pub async fn send_to_leader(
    group: GroupId,
    ask: impl AsyncFn(Attempt<'_>, u64) -> Result<(), Option<u64>>,
) -> Option<u64> {
    let servers = servers(group);
    let mut at = any(&servers);
    let mut leader = None;
    let mut asked = Set::new();
    let mut attempts = 0;
    let send = async |attempt: Attempt<'_>| {
        if attempts >= ATTEMPTS {
            let due = leader.as_ref().map_or(&servers[..], std::slice::from_ref);
            let Some(&next) = due.iter().find(|server| !asked.contains(*server)) else {
                return ControlFlow::Break(Err(()));
            };
            at = next;
        }
        attempts += 1;
        asked.insert(at);
        let Err(named) = ask(attempt, at).await else { return ControlFlow::Break(Ok(at)) };
        leader = named.or(leader);
        at = named.unwrap_or_else(|| any(&servers));
        ControlFlow::Continue(())
    };
    backoff(group).retry(never(), Pause::Fixed(Duration::from_millis(20)), send).await?.ok()
}

/// How long an operator waits for a change that a leader has accepted.
const PATIENCE: Duration = Duration::from_secs(1);

/// Asks a server again and again whether an accepted change is complete, and returns false if it is not after a second.
pub async fn is_completed(group: GroupId, is_complete: impl AsyncFn(Attempt<'_>) -> bool) -> bool {
    let ask = async |attempt: Attempt<'_>| {
        if is_complete(attempt).await { ControlFlow::Break(Ok::<(), ()>(())) } else { ControlFlow::Continue(()) }
    };
    backoff(group).retry(time::now() + PATIENCE, Pause::Fixed(Duration::from_millis(20)), ask).await.is_some()
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// The servers that an operator asks, in a group of twenty whose servers give these answers.
    fn asked(seed: u64, answer: fn(u64) -> Result<(), Option<u64>>) -> Vec<u64> {
        let run = seedbed::simulate(seed, move |sim| {
            for nth in 0..20 {
                sim.node_in_role("server", &format!("server-{nth}"), || async {});
            }
            let operator = sim.client("operator", async move {
                let asked = RefCell::new(Vec::new());
                let ask = async |_: Attempt<'_>, server| {
                    asked.borrow_mut().push(server);
                    answer(server)
                };
                send_to_leader(group::lookup("server").unwrap(), ask).await;
                asked.into_inner()
            });
            sim.wait(operator, Duration::from_secs(10))
        });
        run.unwrap().value.unwrap()
    }

    #[test]
    fn an_operator_finds_the_one_server_that_knows_the_leader() {
        for seed in 0..20 {
            let asked = asked(seed, |server| match server {
                3 => Ok(()),
                0 => Err(Some(3)),
                _ => Err(None),
            });
            assert_eq!(asked.last(), Some(&3), "{asked:?}");
        }
    }

    #[test]
    fn an_operator_gives_up_when_the_leader_refuses_or_nobody_knows_one() {
        assert_eq!(asked(1, |_| Err(Some(3))).len(), ATTEMPTS as usize);
        assert_eq!(Set::from_iter(asked(1, |_| Err(None))).len(), 20);
    }
}
