//! What the leader of a group does besides answering clients: it adopts configurations, migrates the shards that its
//! group no longer owns, and reports the group's load.
//!
//! Each step is an idempotent command, which is validated when it is applied. So a leader may stop at any point, two
//! leaders may act at once, and a step may be repeated.

use std::rc::Rc;
use std::time::Duration;

use kit::tasks::Tasks;
use rsm::{Outcome, Replica, Request};
use seedbed::collections::Map;
use seedbed::event::note;
use seedbed::{Time, buggify, observe, planted, rand, reachable, sometimes, time};

use crate::controller::Controller;
use crate::events::{ReceiverBehind, Throttled};
use crate::group::{Answer, Group, LOAD, Progress, Query, Reply};
use crate::load::Report;
use crate::notes::{Counting, Reporting, Sending};
use crate::shard::Cursor;
use crate::{Gid, Params, ShardId, controller, group, groups};

/// The timeout of one step, after which it is retried.
const STEP: Duration = Duration::from_secs(2);

/// Adopts configurations and migrates shards, whenever this replica leads.
pub(super) async fn move_shards(params: Rc<Params>, replica: Replica<Group>) {
    replica.while_leading(async || follow(&params, &replica).await).await;
}

/// Reports the load, whenever this replica leads. What it applies as a follower is counted by the leader, so the report
/// of one that is not the leader any more must not be sent.
pub(super) async fn report_load(params: Rc<Params>, gid: Gid, replica: Replica<Group>) {
    replica.while_leading(async || report(&params, gid, &replica).await).await;
}

/// Adopts one configuration after another, and migrates the shards that each takes away.
async fn follow(params: &Rc<Params>, replica: &Replica<Group>) {
    let mut controller = groups::controller_client(params);
    loop {
        let leaving = replica.peek(|state| state.state().leaving());
        if leaving.is_empty() {
            if !adopt_next(&mut controller, replica).await {
                time::sleep(params.poll()).await;
            }
        } else {
            migrate_all(params, replica, leaving).await;
            if !replica.peek(|state| state.state().leaving()).is_empty() {
                time::sleep(params.poll()).await;
            }
        }
    }
}

/// Proposes the next configuration, if there is one. Whether the group has adopted it.
async fn adopt_next(controller: &mut rsm::Client<Controller>, replica: &Replica<Group>) -> bool {
    let (number, mut is_settled) = replica.peek(|state| (state.state().config().number, state.state().is_settled()));
    if planted!("shardkv.adopted-in-the-middle") {
        is_settled = true;
    }
    if !is_settled {
        return false;
    }
    let mut query = controller::Query::Numbered(number + 1);
    if planted!("shardkv.configuration-skipped") {
        query = controller::Query::Latest;
    }
    match controller.query(query, time::now() + STEP).await {
        Ok(controller::Answer::Config(Some(config))) if config.number > number => {
            submit(replica, group::Command::Adopt(config)).await;
            replica.peek(|state| state.state().config().number) > number
        }
        Ok(_) => false,
        Err(_) => {
            reachable!("shardkv: a poll for the next configuration times out");
            false
        }
    }
}

async fn submit(replica: &Replica<Group>, command: group::Command) -> Option<Reply> {
    match replica.submit(Request::Command(command)).await {
        Ok(Outcome::Executed(reply)) => Some(reply),
        _ => None,
    }
}

/// The number of concurrent migrations to one group.
const LANES: usize = 4;

/// Migrates these shards: to several groups at once, and to each group a few shards at once.
async fn migrate_all(params: &Rc<Params>, replica: &Replica<Group>, leaving: Vec<(ShardId, Gid)>) {
    let config = replica.peek(|state| state.state().config().number);
    let mut lanes: Map<(Gid, usize), Vec<ShardId>> = Map::new();
    for (nth, (shard, to)) in leaving.into_iter().enumerate() {
        lanes.entry((to, nth % LANES)).or_default().push(shard);
    }
    let mut tasks = Tasks::default();
    for ((to, _), shards) in lanes {
        let params = params.clone();
        let replica = replica.clone();
        tasks.spawn(async move {
            for shard in shards {
                migrate(&params, &replica, config, shard, to).await;
            }
        });
    }
    tasks.join().await;
}

/// Sends a shard to its new owner until that has all of it, and then deletes it here. Resumes at the cursor of the new
/// owner, which may have chunks from an earlier leader.
async fn migrate(params: &Params, replica: &Replica<Group>, config: u64, shard: ShardId, to: Gid) {
    let Some(mut client) = groups::group_client(params, to) else { return };
    let mut progress = None;
    loop {
        let from = match progress {
            Some(Progress::Installed) => break,
            Some(Progress::At(from)) => from,
            Some(Progress::Behind) | None => {
                if progress.is_some() {
                    observe!(ReceiverBehind { shard, to });
                    time::sleep(params.poll()).await;
                }
                progress = arrived(&mut client, config, shard).await;
                continue;
            }
        };
        if planted!("shardkv.deleted-before-acknowledgement") {
            break;
        }
        progress = send(params, replica, &mut client, config, shard, from).await;
    }
    submit(replica, group::Command::Forget { config, shard }).await;
}

/// Sends the chunk that begins at `from`. Returns the new owner's progress; `None` without a reply.
async fn send(
    params: &Params,
    replica: &Replica<Group>,
    client: &mut rsm::Client<Group>,
    config: u64,
    shard: ShardId,
    from: Cursor,
) -> Option<Progress> {
    note(Sending(replica.peek(|state| state.now())));
    let bytes = if buggify!("shardkv.small-chunks") { 1 } else { params.chunk_bytes };
    let chunk = replica.peek(|state| state.state().chunk(config, shard, &from, bytes, state.now()))?;
    let is_last = chunk.next.is_none();
    let install = group::Command::Install { config, shard, from, chunk };
    let result = client.command(install, time::now() + STEP).await;
    sometimes!(result.is_err(), "shardkv: a chunk times out");
    sometimes!(result.is_err() && is_last, "shardkv: the last chunk of a shard times out");
    if params.chunk_pause > Time::ZERO {
        observe!(Throttled { shard });
        time::sleep(params.chunk_pause.duration()).await;
    }
    match result {
        Ok(Reply::Progress(progress)) => Some(progress),
        Err(_) if is_last && planted!("shardkv.silence-taken-for-installed") => Some(Progress::Installed),
        _ => None,
    }
}

/// The progress of a migration, by the state that its new owner has applied.
async fn arrived(client: &mut rsm::Client<Group>, config: u64, shard: ShardId) -> Option<Progress> {
    match client.query(Query::Progress(config, shard), time::now() + STEP).await {
        Ok(Answer::Progress(progress)) => Some(progress),
        _ => {
            reachable!("shardkv: a query for the progress of a migration times out");
            None
        }
    }
}

/// Periodically reports to the controller how many operations this server has served on each shard. A report whose
/// outcome is unknown is not repeated: its operations may have been counted.
async fn report(params: &Params, gid: Gid, replica: &Replica<Group>) {
    let mut controller = groups::controller_client(params);
    LOAD.with(|load| load.borrow_mut().clear());
    let mut since = time::now();
    note(Counting(time::now()));
    loop {
        let pause = params.report_interval.duration();
        // Jitter keeps leaders that were elected together from reporting together.
        time::sleep(pause + rand::duration(Duration::ZERO, pause / 10)).await;
        let ops = LOAD.with(|load| std::mem::take(&mut *load.borrow_mut()));
        let millis = (time::now().duration_since(since).as_millis() as u64).max(1);
        since = time::now();
        let config = replica.peek(|state| state.state().is_settled().then(|| state.state().config().number));
        let report = Report { gid, config, millis, ops };
        let applied = replica.applied();
        let leads = replica.raft().leads().is_some();
        note(Reporting { report: report.clone(), now: time::now(), applied, leads });
        let result = controller.execute(controller::Command::Report(report.clone()), time::now() + pause).await;
        sometimes!(result.is_err(), "shardkv: a report of the load times out");
        if result.is_err() && planted!("shardkv.load-counted-twice") {
            LOAD.with(|load| *load.borrow_mut() = report.ops);
        }
    }
}
