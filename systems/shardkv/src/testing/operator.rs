//! What operators do: groups join and leave, shards are moved, groups get another weight. What the arguments leave open
//! is drawn.
//!
//! An operator decides by the latest configuration, and its change is a compare-and-swap ([`Command::Change`]): after a
//! conflict it reads the configuration again and retries. A change is one command, so an operator that is cut off
//! leaves either nothing behind, or a configuration that the groups carry out without an operator.
//!
//! An action that names a nonexistent group or shard, or the weight 0, is an error of the scenario. A change that is
//! only invalid in the present configuration, such as a join of a member, is refused by the controller.

use std::time::Duration;

use schemars::JsonSchema;
use seedbed::collections::{Map, Set};
use seedbed::event::note;
use seedbed::scenario::Diagnostic;
use seedbed::{Client, always, rand, reachable, time};
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::controller::{Answer, Change, Command, Query, Refusal, Reply};
use crate::notes::OperatorStep;
use crate::session::new_client_id;
use crate::{Gid, Params, ShardId, groups};

/// Arguments of `shardkv.join` and `shardkv.leave`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Groups {
    /// The groups, by their numbers; drawn by default: one or two that can.
    pub groups: Option<Vec<Gid>>,
}

/// Arguments of `shardkv.move`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Move {
    /// The shard; drawn by default.
    pub shard: Option<ShardId>,
    /// The new owner; by default a group other than the present owner, if there is one.
    pub to: Option<Gid>,
}

/// Arguments of `shardkv.weigh`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Weight {
    /// The group; drawn by default.
    pub group: Option<Gid>,
    /// Its weight; drawn by default, 1 to 3.
    pub weight: Option<u32>,
}

impl Groups {
    pub(super) fn fits(cx: &Client<Params>, args: Groups) -> Result<(), Diagnostic> {
        if args.groups.as_ref().is_some_and(Vec::is_empty) {
            return Err(
                Diagnostic::error("`groups` names no group").help("name one, or leave it out to have groups drawn")
            );
        }
        can_act_on(&cx.params, args.groups.iter().flatten())
    }
}

impl Move {
    pub(super) fn fits(cx: &Client<Params>, args: Move) -> Result<(), Diagnostic> {
        let last = cx.params.shards - 1;
        match args.shard.filter(|shard| *shard > last) {
            Some(shard) => Err(Diagnostic::error(format!("there is no shard {shard} to move"))
                .label(format!("expected a shard from 0 to {last}"))),
            None => can_act_on(&cx.params, &args.to),
        }
    }
}

impl Weight {
    pub(super) fn fits(cx: &Client<Params>, args: Weight) -> Result<(), Diagnostic> {
        match args.weight {
            Some(0) => Err(Diagnostic::error("a group cannot have the weight 0").help("use `shardkv.leave`")),
            _ => can_act_on(&cx.params, &args.group),
        }
    }
}

/// Whether the named groups exist, and a shard can change its owner at all.
fn can_act_on<'a>(params: &Params, named: impl IntoIterator<Item = &'a Gid>) -> Result<(), Diagnostic> {
    let groups = params.groups;
    match named.into_iter().find(|gid| !(1..=groups).contains(gid)) {
        Some(gid) => Err(Diagnostic::error(format!("there is no group {gid} to act on"))
            .label(format!("expected a group from 1 to {groups}"))),
        None if groups == 1 => Err(Diagnostic::error("the action has no effect with one group").help("raise `groups`")),
        None => Ok(()),
    }
}

/// Groups join.
pub(super) async fn join(cx: Client<Params>, args: Groups) -> bool {
    let existing = cx.params.groups;
    change(&cx, |config| {
        let can = (1..=existing).filter(|gid| !config.groups.contains_key(gid)).collect();
        let joining = args.groups.clone().unwrap_or_else(|| some(can));
        Change::Join(joining.into_iter().map(|gid| (gid, 1)).collect::<Map<_, _>>())
    })
    .await
}

/// Groups leave. By default at least one stays.
pub(super) async fn leave(cx: Client<Params>, args: Groups) -> bool {
    change(&cx, |config| {
        let mut can: Vec<Gid> = config.groups.keys().copied().collect();
        can.remove(rand::below(can.len() as u64) as usize);
        Change::Leave(args.groups.clone().unwrap_or_else(|| some(can)).into_iter().collect::<Set<_>>())
    })
    .await
}

/// A shard moves.
pub(super) async fn move_shard(cx: Client<Params>, args: Move) -> bool {
    change(&cx, |config| {
        let shard = args.shard.unwrap_or_else(|| rand::below(u64::from(config.shards())) as ShardId);
        let others: Vec<Gid> = config.groups.keys().copied().filter(|gid| config.owner(shard) != Some(*gid)).collect();
        let another =
            || if others.is_empty() { one(config) } else { others[rand::below(others.len() as u64) as usize] };
        Change::Move(shard, args.to.unwrap_or_else(another))
    })
    .await
}

/// A group gets another weight.
pub(super) async fn weigh(cx: Client<Params>, args: Weight) -> bool {
    change(&cx, |config| {
        let weight = args.weight.unwrap_or_else(|| 1 + rand::below(3) as u32);
        Change::Weigh(args.group.unwrap_or_else(|| one(config)), weight)
    })
    .await
}

/// Arguments of `shardkv.blind`: there are none.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Blind {}

/// Sends a random change without reading the configuration: also with no groups, a shard too many, or an extreme
/// weight.
pub(super) async fn blind(cx: Client<Params>, _: Blind) -> bool {
    let gid = || rand::between(1, cx.params.groups.into()) as Gid;
    let weight = || [0, 1, 1, 2, 3, 7, 1_000, u32::MAX][rand::below(8) as usize];
    let change = match rand::below(4) {
        0 => Change::Join((0..rand::below(4)).map(|_| (gid(), weight())).collect()),
        1 => Change::Leave((0..rand::below(4)).map(|_| gid()).collect()),
        2 => Change::Move(rand::between(0, cx.params.shards.into()) as ShardId, gid()),
        _ => Change::Weigh(gid(), weight()),
    };
    let command = Command::Change { change, after: rand::chance(0.2).then(|| rand::below(20)) };
    note(OperatorStep::Sends(new_client_id(), command.clone()));
    matches!(
        groups::controller_client(&cx.params).execute(command, time::now() + TIMEOUT).await,
        Ok(Reply::Configured(_))
    )
}

/// One or two of these groups, if there are so many.
fn some(mut can: Vec<Gid>) -> Vec<Gid> {
    let count = (1 + rand::below(2) as usize).min(can.len());
    (0..count).map(|_| can.swap_remove(rand::below(can.len() as u64) as usize)).collect()
}

/// A member of the configuration.
fn one(config: &Config) -> Gid {
    let nth = rand::below(config.groups.len() as u64) as usize;
    *config.groups.keys().nth(nth).expect("a configuration has a group")
}

/// The timeout of an action.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Makes the change that `decide` derives from the latest configuration. Retries after a conflict with another
/// operator, and returns whether the controller has confirmed the change.
pub(super) async fn change(cx: &Client<Params>, decide: impl Fn(&Config) -> Change) -> bool {
    let action = new_client_id();
    let began = time::now();
    let is_made = try_change(cx, action, decide).await;
    if began.elapsed() < TIMEOUT {
        note(OperatorStep::Finished(action));
    } else {
        reachable!("shardkv: an operator's action times out");
    }
    is_made
}

async fn try_change(cx: &Client<Params>, action: u64, decide: impl Fn(&Config) -> Change) -> bool {
    let mut controller = groups::controller_client(&cx.params);
    let deadline = time::now() + TIMEOUT;
    while let Ok(Answer::Config(Some(latest))) = controller.query(Query::Latest, deadline).await {
        let change = decide(&latest);
        let command = Command::Change { change: change.clone(), after: Some(latest.number) };
        note(OperatorStep::Sends(action, command.clone()));
        let reply = controller.execute(command, deadline).await;
        match reply {
            Ok(Reply::Refused(Refusal::Overtaken(_))) => {}
            Ok(Reply::Configured(number)) => {
                let expected = latest.number + 1;
                always!(
                    number == expected,
                    "shardkv.change-of-latest",
                    number,
                    expected,
                    actual = number,
                    "{change:?} was decided by configuration {}, and did not make the next one",
                    latest.number
                );
                // The new configuration must have the requested change.
                if let Ok(Answer::Config(Some(made))) = controller.query(Query::Numbered(number), deadline).await {
                    let is_made = change.is_made(&latest, &made);
                    always!(is_made, "shardkv.change-is-made", number, "{change:?} of {latest:?} made {made:?}");
                }
                return true;
            }
            _ => return false,
        }
    }
    false
}
