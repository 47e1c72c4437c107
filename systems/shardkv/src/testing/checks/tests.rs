//! For each check, a history that it accepts and histories that it rejects.

use std::time::Duration;

use kit::session::Latest;
use kv::store;
use rsm::At;
use seedbed::event::note;
use seedbed::{OpError, Time, observe, time};

use super::*;
use crate::config::Config;
use crate::controller::{Change, Command, Refusal, Reply};
use crate::groups::SHARD;
use crate::load::Report;
use crate::notes::*;
use crate::session::Sessions;
use crate::shard::{Chunk, Cursor};
use crate::{Params, group};

/// The events of one moment, and the number of their group.
type Step = (usize, Box<dyn FnOnce() + Send>);

macro_rules! at {
    ($gid:expr, $event:expr) => {
        ($gid, Box::new(move || observe!($event)))
    };
}

fn rejects<I: Invariant>(history: Vec<Step>) -> bool {
    let run = seedbed::simulate(1, move |sim| {
        sim.watch::<I>();
        let servers = ["shard-1", "shard-2"]
            .map(|group| sim.node_in_group(group, SHARD, &format!("{group}-0"), std::future::pending::<()>));
        for (gid, step) in history {
            let _job = sim.spawn(servers[gid - 1], async { step() });
            sim.run_for(Duration::from_millis(1));
        }
    });
    let failures = run.expect("the world runs").failures;
    assert!(failures.iter().all(|failure| failure.signature.contains(I::NAME)), "{failures:?}");
    !failures.is_empty()
}

fn served(gid: usize, config: u64, number: u64) -> Step {
    at!(gid, Served { index: number, config, shard: 0, client: 7, number })
}

fn installed(gid: usize, config: u64, hash: u64) -> Step {
    at!(gid, Installed { index: 1, config, shard: 0, hash })
}

/// The first group gives the shard to the second by configuration 2.
fn gave_up(hash: u64) -> Step {
    at!(1, Released { index: 9, config: 2, shard: 0, to: 2, hash })
}

fn configured(number: u64, cause: Cause, owners: [Gid; 4], pinned: &[ShardId]) -> Step {
    let gids = vec![1, 2];
    let weights = vec![1, 1];
    let owners = owners.to_vec();
    let pinned = pinned.to_vec();
    at!(1, Configured { index: number, number, cause, gids, weights, owners, pinned })
}

fn first() -> Step {
    configured(1, Cause::First, [1, 1, 2, 2], &[])
}

#[test]
fn a_late_write_of_the_old_owner_is_rejected() {
    let returns_in = |config| rejects::<OneOwner>(vec![served(1, 1, 1), served(2, 2, 2), served(1, config, 3)]);
    assert_eq!([1, 2, 3].map(returns_in), [true, true, false]);
}

#[test]
fn only_the_owner_serves_and_it_does_not_refuse() {
    let read = |config| -> Step { at!(1, ReadServed { config, shard: 0 }) };
    let refused = || -> Step { at!(1, Refused { config: 2, shard: 0 }) };
    assert!(!rejects::<ServedByOwner>(vec![installed(1, 1, 0), read(1), gave_up(5), refused()]));
    assert!(rejects::<ServedByOwner>(vec![installed(1, 1, 0), gave_up(5), read(2)]));
    assert!(rejects::<ServedByOwner>(vec![installed(1, 1, 0), gave_up(5), served(2, 2, 1)]));
    assert!(rejects::<ServedByOwner>(vec![installed(1, 1, 0), refused()]));
}

#[test]
fn a_command_that_the_next_owner_executes_again_is_rejected() {
    let then = |number| rejects::<ExecutedOnce>(vec![served(1, 1, 5), served(2, 2, number)]);
    assert_eq!([4, 5, 6].map(then), [true, true, false]);
}

#[test]
fn a_shard_that_is_lost_changed_or_duplicated_is_rejected() {
    let forgot = || -> Step { at!(1, GarbageCollected { index: 10, config: 2, shard: 0 }) };
    assert!(!rejects::<Handover>(vec![gave_up(5), installed(2, 2, 5), forgot()]));
    assert!(rejects::<Handover>(vec![gave_up(5), forgot()]));
    assert!(rejects::<Handover>(vec![gave_up(5), installed(2, 2, 6)]));
    assert!(rejects::<Handover>(vec![installed(2, 2, 0)]));
}

#[test]
fn a_skipped_configuration_is_rejected() {
    let adopted = |config| -> Step { at!(1, Adopted { index: config, config }) };
    assert_eq!([2, 3].map(|next| rejects::<InOrder>(vec![adopted(1), adopted(next)])), [false, true]);
}

#[test]
fn imbalance_needless_moves_and_moves_of_pinned_shards_are_rejected() {
    let weighed = |owners| rejects::<Balanced>(vec![first(), configured(2, Cause::Weigh, owners, &[])]);
    assert_eq!([[1, 1, 2, 2], [1, 2, 1, 2]].map(weighed), [false, true]);
    assert!(rejects::<Balanced>(vec![configured(1, Cause::First, [1, 1, 1, 2], &[])]));
    let pin = || configured(2, Cause::Move, [2, 1, 2, 2], &[0]);
    let by_load = |owners| rejects::<Balanced>(vec![first(), pin(), configured(3, Cause::Load, owners, &[0])]);
    assert_eq!([[2, 1, 1, 2], [1, 1, 2, 2]].map(by_load), [false, true]);
}

#[test]
fn a_move_beyond_the_budget_or_during_another_move_is_rejected() {
    let moved = |now_ns| -> Step { at!(1, LoadMoved { index: now_ns, shard: 0, to: 2, most: 1, now_ns }) };
    let again = |now_ns| rejects::<MovesBounded>(vec![moved(0), moved(now_ns)]);
    assert_eq!([MINUTE_NS - 1, MINUTE_NS].map(again), [true, false]);
    assert!(rejects::<MovesBounded>(vec![first(), configured(2, Cause::Move, [2, 1, 2, 2], &[0]), moved(0)]));
}

#[test]
fn a_shard_too_few_or_too_many_at_rest_is_rejected() {
    let holds = |held| rejects::<HeldOnce>(vec![first(), at!(1, Settled { gid: 1, config: 1, held })]);
    assert_eq!([vec![0], vec![0, 1], vec![0, 1, 2]].map(holds), [true, false, true]);
}

fn noted(gid: Gid, value: impl Send + 'static) -> Step {
    (gid.into(), Box::new(|| note(value)))
}

fn booted(shards: ShardId) -> Step {
    let params = Params { shards, session_timeout: Time::from_millis(50), moves_per_minute: 1, ..Params::default() };
    (1, Box::new(|| note(Booted(params.into()))))
}

/// An entry whose index is its time in milliseconds.
fn entry(index: u64) -> At {
    At { index, now: Duration::from_millis(index) }
}

fn applied(gid: Gid, index: u64, command: group::Command, reply: group::Reply) -> Step {
    let sessions = Some(if let group::Reply::Stale(floor) = reply { (0, floor) } else { (1, 0) });
    noted(gid, GroupStep { at: entry(index), gid, command, reply, sessions, contents: None })
}

#[test]
fn a_shard_that_is_missing_or_stray_during_a_move_is_rejected() {
    let holds = |held| rejects::<HeldOnce>(vec![first(), noted(1, Holding { gid: 1, config: 1, held })]);
    let whole = vec![(0, 1), (1, 1)];
    let missing = vec![(0, 1)];
    let stray = vec![(0, 1), (1, 1), (2, 2)];
    assert_eq!([whole, missing, stray].map(holds), [false, true, true]);
}

const DONE: group::Reply = group::Reply::Executed(store::Reply::Done);

fn put(gid: Gid, index: u64, reply: group::Reply) -> Step {
    let command = store::Command::Put("k".into(), "v".into());
    applied(gid, index, group::Command::Execute { client: 7, number: 5, command }, reply)
}

fn decided(index: u64, command: Command, reply: Reply) -> Step {
    noted(1, ControllerStep { at: entry(index), command, reply, made: None })
}

#[test]
fn a_session_that_ends_early_or_late_at_the_next_owner_is_rejected() {
    let adopts = |gid, index, number: u64| {
        let config = Config { number, owners: vec![Some(number as Gid)], ..Config::none(1) };
        applied(gid, index, group::Command::Adopt(config), group::Reply::Adopted(number))
    };
    // The command is repeated at 100, so its session has been idle for 30 of its 50 ms when it moves.
    let then = |index, reply| {
        let mut sessions = Sessions::default();
        let mut chunk = Chunk::default();
        sessions.record(7, Latest::new(5, store::Reply::Done), entry(100).now, 1);
        chunk.sent = entry(130).now;
        chunk.sessions = sessions.moving(0, chunk.sent).collect();
        let install = group::Command::Install { config: 2, shard: 0, from: Cursor::START, chunk };
        let mut history = vec![booted(1), adopts(1, 1, 1), put(1, 90, DONE), put(1, 100, DONE), adopts(1, 130, 2)];
        let arrives = applied(2, 1_000, install, group::Reply::Progress(group::Progress::Installed));
        history.extend([adopts(2, 1, 1), adopts(2, 2, 2), arrives, put(2, index, reply)]);
        rejects::<ShardModel>(history)
    };
    assert_eq!([1_020, 1_021].map(|at| then(at, DONE)), [false, true]);
    assert_eq!([1_020, 1_021].map(|at| then(at, group::Reply::Stale(5))), [true, false]);
}

fn leave(gid: Gid) -> Command {
    Command::Change { change: Change::Leave([gid].into()), after: Some(1) }
}

#[test]
fn the_refusal_of_a_valid_change_is_rejected() {
    let refuses = |gid| {
        rejects::<ControllerModel>(vec![booted(4), first(), decided(1, leave(gid), Reply::Refused(Refusal::Members))])
    };
    assert_eq!([2, 3].map(refuses), [true, false]);
}

#[test]
fn any_move_by_load_but_the_best_is_rejected() {
    let chooses = |reports: u64, chosen: Option<(ShardId, Gid)>| {
        let report = |index| {
            let ops = (0..).zip([50, 60, 10, 10]).collect();
            let report = Report { gid: 1 + index as Gid % 2, config: Some(1), millis: 1_000, ops };
            decided(index, Command::Report(report), Reply::Noted)
        };
        let checked = BalanceChecked {
            applied: 99,
            is_due: chosen.is_some(),
            moves: vec![(entry(99).now, chosen)],
            ..BalanceChecked::default()
        };
        rejects::<ControllerModel>(
            [booted(4), first()].into_iter().chain((1..=reports).map(report)).chain([noted(1, checked)]).collect(),
        )
    };
    assert_eq!(
        [Some((0, 2)), Some((1, 2)), Some((2, 1)), None].map(|chosen| chooses(16, chosen)),
        [false, true, true, true]
    );
    assert_eq!([Some((0, 2)), None].map(|chosen| chooses(15, chosen)), [true, false]);
}

#[test]
fn a_client_that_denies_its_command_or_gives_up_early_is_rejected() {
    let returns = |error, is_early| {
        let numbered = || note(ClientStep::Numbered { client: 7, number: 5, wall_us: 5, now: time::now() });
        let returned = noted(1, ClientStep::Returned { client: 7, result: Err(error), is_early });
        rejects::<ClientRules>(vec![(1, Box::new(numbered)), put(1, 1, DONE), returned])
    };
    assert_eq!(
        [returns(OpError::Unknown, false), returns(OpError::Unknown, true), returns(OpError::Failed, false)],
        [false, true, true]
    );
    assert!(rejects::<ClientRules>(vec![noted(1, ClientStep::Created(7)), noted(2, ClientStep::Created(7))]));
}

#[test]
fn an_action_that_changes_twice_or_gives_up_early_is_rejected() {
    let sends = || noted(2, OperatorStep::Sends(1, leave(1)));
    let ends = || noted(2, OperatorStep::Finished(1));
    let made = |index| decided(index, leave(1), Reply::Configured(2));
    let overtaken = |index| decided(index, leave(1), Reply::Refused(Refusal::Overtaken(2)));
    assert!(!rejects::<ChangedOnce>(vec![sends(), overtaken(1), sends(), made(2), ends()]));
    assert!(rejects::<ChangedOnce>(vec![sends(), made(1), overtaken(2)]));
    assert!(rejects::<ChangedOnce>(vec![sends(), made(1), sends()]));
    assert!(rejects::<ChangedOnce>(vec![sends(), overtaken(1), ends()]));
}

#[test]
fn a_false_or_repeated_report_is_rejected() {
    let reports = |ops, millis, times| {
        let report = move || Report { gid: 1, config: None, millis, ops: [(0, ops)].into() };
        let sends = move || note(Reporting { report: report(), now: time::now(), applied: 1, leads: true });
        let mut history: Vec<Step> =
            vec![(1, Box::new(|| note(Counting(time::now())))), served(1, 1, 1), (1, Box::new(sends))];
        history.extend((0..times).map(|index| decided(index, Command::Report(report()), Reply::Noted)));
        rejects::<LoadCountedOnce>(history)
    };
    assert_eq!([reports(1, 2, 1), reports(2, 2, 1), reports(1, 9, 1), reports(1, 2, 2)], [false, true, true, true]);
}

#[test]
fn a_client_that_loses_its_configuration_is_rejected() {
    let routes = |config| noted(1, ClientStep::Routes { client: 7, config });
    assert_eq!([0, 2, 3].map(|next| rejects::<ClientRules>(vec![routes(2), routes(next)])), [true, false, false]);
}
