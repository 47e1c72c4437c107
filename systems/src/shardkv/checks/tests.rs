//! For each check, a history that it accepts and histories that it rejects.

use std::time::Duration;

use sim::observe;

use super::super::groups::SHARD;
use super::*;

/// The events of one moment, and the number of their group.
type Step = (usize, Box<dyn FnOnce() + Send>);

macro_rules! at {
    ($gid:expr, $event:expr) => {
        ($gid, Box::new(move || observe!($event)))
    };
}

fn rejects<I: Invariant>(history: Vec<Step>) -> bool {
    let run = sim::simulate(1, move |sim| {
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
    at!(gid, Served { index: number, config, shard: 0, client: 7, number, now_ns: 100 })
}

fn installed(gid: usize, config: u64, hash: u64) -> Step {
    at!(gid, Installed { index: 1, config, shard: 0, hash })
}

/// The first group gives the shard to the second by configuration 2.
fn gave_up(hash: u64) -> Step {
    at!(1, GaveUp { index: 9, config: 2, shard: 0, to: 2, hash })
}

fn configured(number: u64, cause: Cause, owners: [Gid; 4], pinned: &[ShardId]) -> Step {
    let (gids, weights, owners, pinned) = (vec![1, 2], vec![1, 1], owners.to_vec(), pinned.to_vec());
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
    let forgot = || -> Step { at!(1, Forgot { index: 10, config: 2, shard: 0 }) };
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
fn a_report_of_more_than_was_served_is_rejected() {
    let reports =
        |ops| rejects::<LoadCountedOnce>(vec![served(1, 1, 1), at!(2, LoadReported { index: 1, gid: 1, ops })]);
    assert_eq!([1, 2].map(reports), [false, true]);
}

#[test]
fn a_move_beyond_the_budget_or_during_another_move_is_rejected() {
    let moved = |now_ns| -> Step { at!(1, LoadMoved { index: now_ns, shard: 0, to: 2, most: 1, now_ns }) };
    let again = |now_ns| rejects::<MovesBounded>(vec![moved(0), moved(now_ns)]);
    assert_eq!([MINUTE_NS - 1, MINUTE_NS].map(again), [true, false]);
    assert!(rejects::<MovesBounded>(vec![first(), configured(2, Cause::Move, [2, 1, 2, 2], &[0]), moved(0)]));
}

#[test]
fn a_session_that_ends_early_at_the_next_owner_is_rejected() {
    // The session has been idle for 30 of its 50 ns when it moves.
    let ends_at = |now_ns| {
        rejects::<SessionsEndLate>(vec![
            served(1, 1, 1),
            at!(2, ChunkInstalled { index: 1, config: 2, shard: 0, keys: 0, sent_ns: 130, now_ns: 1_000 }),
            installed(2, 2, 5),
            at!(2, SessionEnded { index: 2, shard: 0, client: 7, idle_ns: 50, now_ns }),
        ])
    };
    assert_eq!([1_019, 1_020].map(ends_at), [true, false]);
}

#[test]
fn a_shard_too_few_or_too_many_at_rest_is_rejected() {
    let holds = |held| rejects::<HeldOnce>(vec![first(), at!(1, Settled { gid: 1, config: 1, held })]);
    assert_eq!([vec![0], vec![0, 1], vec![0, 1, 2]].map(holds), [true, false, true]);
}
