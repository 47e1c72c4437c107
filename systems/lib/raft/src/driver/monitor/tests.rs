//! Each test breaks one rule behind the back of the monitor.

use super::*;
use crate::Config;
use crate::core::Restored;
use crate::election::Cause;
use crate::membership::{Membership, NewMembers};
use crate::messages::{Entry, Payload, SnapshotMeta};

const ELECTION: u64 = 10;

/// One of three servers, with the longest possible election timeout.
fn server() -> Core {
    let membership = Membership::of([Id(0), Id(1), Id(2)]);
    let snapshot = SnapshotMeta { membership, ..SnapshotMeta::default() };
    let config = Config { election_ticks: ELECTION, pre_vote: false, ..Config::default() };
    Core::new(Id(0), config, Restored { snapshot, ..Restored::default() }, Box::new(|n| n - 1))
}

fn heartbeat() -> Message {
    let body = Body::AppendEntries { prev: Position::default(), entries: Vec::new(), commit: 0, round: 1 };
    Message { from: Id(1), to: Id(0), term: 1, body }
}

#[test]
fn an_election_between_one_timeout_and_two_is_in_time() {
    let mut core = server();
    let mut monitor = Monitor::new(GroupId::new(0));
    for tick in 0..6 * ELECTION {
        if tick == ELECTION {
            monitor.step(&mut core, heartbeat());
        }
        monitor.tick(&mut core);
        core.output();
    }
    assert!(matches!(core.role(), Role::Candidate(_)) && core.term() > 2);
}

/// A leader whose followers never answer.
fn leader(change: fn(&mut Config)) -> (Core, Monitor) {
    let mut core = server();
    change(&mut core.config);
    core.start_election(Cause::Timeout);
    core.become_leader();
    let mut monitor = Monitor::new(GroupId::new(0));
    let output = core.output();
    monitor.output(&core, &output, || 0);
    (core, monitor)
}

#[test]
#[should_panic(expected = "steps-down-without-quorum")]
fn a_leader_that_stays_without_a_quorum_is_noticed() {
    let (mut core, mut monitor) = leader(|_| {});
    for _ in 0..3 * ELECTION {
        core.timer_reset_at = core.now();
        monitor.tick(&mut core);
    }
}

#[test]
#[should_panic(expected = "heartbeats-in-time")]
fn a_missing_heartbeat_is_noticed() {
    let (mut core, mut monitor) = leader(|config| config.heartbeat_ticks = 1);
    monitor.tick(&mut core);
    monitor.output(&core, &Output::default(), || 1);
}

#[test]
#[should_panic(expected = "no-early-election")]
fn an_election_sooner_after_a_heartbeat_is_too_early() {
    let mut core = server();
    let mut monitor = Monitor::new(GroupId::new(0));
    (1..2 * ELECTION - 1).for_each(|_| monitor.tick(&mut core));
    // The server heard from a leader, and its timer was not reset.
    monitor.timer_reset_at = core.now();
    monitor.tick(&mut core);
}

#[test]
#[should_panic(expected = "election-in-time")]
fn an_election_after_more_than_two_timeouts_is_too_late() {
    let mut core = server();
    let mut monitor = Monitor::new(GroupId::new(0));
    for _ in 0..3 * ELECTION {
        monitor.tick(&mut core);
        // The timer was reset, and the monitor saw no reason.
        core.reset_election_timer();
    }
}

fn ack(index: u64, round: u64) -> Message {
    Message { body: Body::AppendEntriesReply { result: Ok(index), round }, ..heartbeat() }
}

fn entry(index: u64) -> Entry {
    Entry { term: 1, index, payload: Payload::Noop }
}

fn append(entries: u64) -> Message {
    let body = Body::AppendEntries {
        prev: Position::default(),
        entries: (1..=entries).map(entry).collect(),
        commit: 0,
        round: 1,
    };
    Message { body, ..heartbeat() }
}

/// Lets the monitor judge a follower with one entry that gets `message`, and does `instead`.
fn follower_does(message: Message, instead: fn(&mut Core)) {
    let mut core = server();
    core.step(append(1));
    let before = LogBefore::new(&core, &message);
    instead(&mut core);
    before.check(&core);
}

/// Lets the monitor judge a leader at the tick after `violate`.
fn leader_does(violate: impl FnOnce(&mut Core, &mut Monitor)) {
    let (mut core, mut monitor) = leader(|_| {});
    violate(&mut core, &mut monitor);
    monitor.tick(&mut core);
    let output = core.output();
    monitor.output(&core, &output, || 1);
}

fn change(core: &mut Core, membership: Membership) -> u64 {
    let index = core.append(Payload::Membership(Box::new(membership)));
    core.update_progress_set();
    index
}

/// Declares tests, each with the rule that must fail.
macro_rules! breaks {
    ($($name:ident: $rule:literal, $body:expr;)*) => {$(
        #[test]
        #[should_panic(expected = $rule)]
        fn $name() {
            $body;
        }
    )*};
}

breaks! {
    an_ignored_append: "accepts-matching-appends", follower_does(append(2), |_| {});
    a_commit_beyond_the_append: "commits-only-matched-entries", follower_does(heartbeat(), |core| _ = core.log.commit(1));
    an_entry_that_is_durable_at_once: "new-entries-are-not-durable", follower_does(append(2), |core| {
        core.step(append(2));
        core.log.wrote(core.log.last());
    });
    an_invented_round: "replies-echo-rounds", leader_does(|core, monitor| monitor.step(core, ack(0, 9)));
    a_quorum_without_a_commit: "commits-in-time", leader_does(|core, monitor| {
        monitor.step(core, ack(1, 1));
        core.log.wrote(core.log.last());
    });
    an_oversized_append: "appends-are-limited", leader_does(|core, _| {
        core.config.max_append_bytes = 1;
        core.send(Id(1), append(2).body);
    });
    a_removed_server_with_progress: "forgets-removed-servers", leader_does(|core, _| {
        core.append(Payload::Membership(Box::new(Membership::of([Id(0), Id(1)]))));
    });
    two_uncommitted_changes: "one-change-at-a-time", leader_does(|core, _| {
        change(core, Membership::of([Id(0), Id(1)]));
        change(core, Membership::of([Id(0)]));
    });
    a_removed_leader_that_stays: "removed-leader-steps-down", leader_does(|core, _| {
        let index = change(core, Membership::of([Id(1), Id(2)]));
        core.log.commit(index);
    });
    a_joint_membership_that_stays: "leaves-joint-membership", leader_does(|core, _| {
        let joint = core.membership().enter_joint(&NewMembers { voters: [Id(0)].into(), learners: [].into() });
        let index = change(core, joint.unwrap());
        core.log.commit(index);
    });
    an_endless_transfer: "transfer-ends", leader_does(|core, _| {
        core.config.check_quorum = false;
        core.now += ELECTION;
        core.transfer_leadership(Id(1));
    });
    an_election_before_the_deadline: "acts-at-deadlines", {
        let mut core = server();
        core.election_timeout = 1;
        Monitor::new(GroupId::new(0)).tick(&mut core)
    };
    a_leader_that_was_never_heard: "follows-the-leader", {
        let mut core = server();
        core.leader = Some(Id(1));
        Voting::default().ticked(&core, 0)
    };
    a_candidate_without_a_vote: "only-voters-campaign", {
        let mut core = server();
        core.id = Id(7);
        core.start_election(Cause::Timeout);
        Voting::default().ticked(&core, 0)
    };
}
