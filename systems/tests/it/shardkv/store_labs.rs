//! The behaviours of the classic lab "sharded key/value service", by their names there: data and sessions follow the
//! shards.

use std::time::Duration;

use kv::store;
use seedbed::check::linearizable::{Linearizability, Operation, Outcome, check};
use seedbed::collections::Map;
use seedbed::models::{Store, StoreOp};
use seedbed::net::LinkConfig;
use seedbed::{Job, OpError, Time, rand, time};
use shardkv::client::Client;
use shardkv::controller::Change;
use shardkv::group::{Command, NotServed, Reply};
use shardkv::{Gid, Params, groups, shard_of};

use super::lab::*;

const KEYS: usize = 10;

/// A log that is cut short after so many bytes.
fn with_snapshots(groups: Gid, snapshot_bytes: usize) -> Params {
    Params { snapshot_bytes, ..params(groups) }
}

/// How many of these keys are answered within two seconds.
fn answered(lab: &Lab, keys: usize) -> usize {
    let jobs: Vec<Job<Option<String>>> =
        (0..keys).map(|i| lab.client(async move |client| get(client, &key(i)).await)).collect();
    lab.sim.run_for(ms(2_000));
    jobs.iter().filter(|job| job.peek(|value| *value == Some(String::new())) == Some(false)).count()
}

/// How many of these keys belong to the group by the latest configuration.
fn owned(lab: &Lab, keys: usize, gid: Gid) -> Option<usize> {
    let latest = lab.latest()?;
    Some((0..keys).filter(|i| latest.owner(shard_of(&key(*i), lab.params.shards)) == Some(gid)).count())
}

#[test]
fn only_the_shards_of_a_crashed_group_are_unavailable() {
    assert_holds(LinkConfig::default(), &params(2), &Some((true, vec![])), |lab| {
        lab.join(&[2])?;
        lab.settle()?;
        lab.put_all(KEYS)?;
        lab.crash_group(1);
        let served = answered(lab, KEYS) == owned(lab, KEYS, 2)?;
        lab.boot_group(1);
        Some((served, lab.wrong(KEYS)?))
    });
}

/// The command of that number of a client without a client: it appends an `x`.
fn appending(key: &str, number: u64) -> Command {
    Command::Execute { client: 1_000, number, command: store::Command::Append(key.to_owned(), "x".to_owned()) }
}

/// A client that asks a group for shards that it does not own.
fn rejection(lab: &mut Lab) -> Option<bool> {
    lab.join(&[2])?;
    lab.settle()?;
    let latest = lab.latest()?;
    let job = lab.start(async move |params| {
        let mut right = true;
        for i in 0..3 * KEYS {
            let shard = shard_of(&key(i), params.shards);
            for gid in [1, 2] {
                let mut group = groups::group_client(&params, gid).expect("it was started");
                let reply = group.command(appending(&key(i), 1), time::now() + PATIENCE).await;
                let refused = matches!(reply, Ok(Reply::NotServed(NotServed::WrongGroup(2))));
                right &= refused != (latest.owner(shard) == Some(gid));
            }
        }
        right
    });
    lab.wait(job, PATIENCE)
}

#[test]
fn servers_reject_shards_that_they_do_not_own() {
    assert_holds(LinkConfig::default(), &params(2), &Some(true), rejection);
}

#[test]
fn data_survives_joins_and_leaves() {
    for network in [LinkConfig::default(), unreliable()] {
        assert_holds(network, &params(2), &Some((vec![], vec![])), |lab| {
            lab.put_all(KEYS)?;
            lab.join(&[2])?;
            let joined = lab.wrong(KEYS)?;
            lab.leave(&[1])?;
            lab.settle()?;
            lab.crash_group(1);
            Some((joined, lab.wrong(KEYS)?))
        });
    }
}

#[test]
fn data_survives_snapshots_and_restarts_of_all_groups() {
    assert_holds(LinkConfig::default(), &with_snapshots(3, 1_000), &Some((vec![], true)), |lab| {
        lab.put_all(30)?;
        lab.join(&[2, 3])?;
        lab.put_all(30)?;
        lab.leave(&[1])?;
        lab.put_all(30)?;
        lab.join(&[1])?;
        lab.settle()?;
        // The course allows a log of eight times the limit.
        let sizes = lab.replicas.borrow().values().map(|replica| replica.raft().size()).collect::<Vec<_>>();
        let small = sizes.iter().all(|(log, _)| *log <= 8 * 1_000);
        for gid in 1..=3 {
            lab.crash_group(gid);
        }
        for gid in 1..=3 {
            lab.boot_group(gid);
        }
        Some((lab.wrong(30)?, small))
    });
}

#[test]
fn a_server_that_missed_changes_adopts_them_one_by_one() {
    assert_holds(LinkConfig::default(), &with_snapshots(3, 1_000), &Some((vec![], vec![], vec![])), |lab| {
        lab.put_all(KEYS)?;
        lab.join(&[2])?;
        lab.settle()?;
        let away = [1, 2, 3].map(|gid| lab.group(gid)[0]);
        away.iter().for_each(|node| lab.sim.crash(*node));
        lab.join(&[3])?;
        lab.leave(&[1])?;
        lab.leave(&[2])?;
        lab.join(&[1])?;
        let without = lab.wrong(KEYS)?;
        away.iter().for_each(|node| lab.sim.boot(*node));
        // Now others are away, and those that missed it all are needed.
        [1, 2, 3].map(|gid| lab.group(gid)[1]).iter().for_each(|node| lab.sim.crash(*node));
        let with = lab.wrong(KEYS)?;
        lab.put_all(KEYS)?;
        lab.leave(&[3])?;
        Some((without, with, lab.wrong(KEYS)?))
    });
}

/// Appends to each key in turn until it is told to stop. How often it appended to each.
async fn append_all(client: &mut Client, writer: usize, keys: usize, until: time::Instant) -> Option<Vec<usize>> {
    let mut appended = vec![0; keys];
    while time::now() < until {
        for (i, count) in appended.iter_mut().enumerate() {
            append(client, &key(i), &format!("{writer}.{count};")).await?;
            *count += 1;
        }
        time::sleep(ms(10)).await;
    }
    Some(appended)
}

/// Whether a value has each append of each client once, and each client's in their order.
fn in_order(value: &str, appended: &Map<usize, usize>) -> bool {
    let mut next: Map<usize, usize> = Map::new();
    for part in value.split_terminator(';') {
        let Some((client, number)) = part.split_once('.') else { return false };
        let (Ok(client), Ok(number)) = (client.parse(), number.parse::<usize>()) else { return false };
        if *next.entry(client).or_default() != number {
            return false;
        }
        *next.entry(client).or_default() += 1;
    }
    appended.iter().all(|(client, count)| next.get(client).copied().unwrap_or(0) == *count)
}

/// Clients append while `changes` goes on. Whether all appends are there, once and in order.
fn appends_during(lab: &mut Lab, seconds: u64, mut changes: impl FnMut(&Lab) -> Option<()>) -> Option<bool> {
    const CLIENTS: usize = 3;
    let until = Duration::from_nanos(lab.sim.now_ns()) + Duration::from_secs(seconds);
    let jobs: Vec<_> = (0..CLIENTS)
        .map(|writer| {
            lab.client(async move |client| {
                let left = until.saturating_sub(Duration::from_nanos(time::now().as_nanos()));
                append_all(client, writer, KEYS, time::now() + left).await
            })
        })
        .collect();
    while Duration::from_nanos(lab.sim.now_ns()) < until {
        changes(lab)?;
    }
    let mut appended: Vec<Map<usize, usize>> = vec![Map::new(); KEYS];
    for (client, job) in jobs.into_iter().enumerate() {
        for (i, count) in lab.wait(job, PATIENCE)??.into_iter().enumerate() {
            appended[i].insert(client, count);
        }
    }
    let values = lab.client(async |client| {
        let mut values = Vec::new();
        for i in 0..KEYS {
            values.push(get(client, &key(i)).await?);
        }
        Some(values)
    });
    let values = lab.wait(values, PATIENCE)??;
    Some(values.iter().zip(&appended).all(|(value, appended)| in_order(value, appended)))
}

/// One change after another, each with a pause.
fn comings_and_goings(lab: &Lab, pause: u64) -> Option<()> {
    for change in [joining(&[2]), joining(&[3]), leaving(&[1]), leaving(&[2]), joining(&[1]), leaving(&[3])] {
        lab.change(change)?;
        lab.sim.run_for(ms(pause));
    }
    Some(())
}

#[test]
fn appends_survive_changes_and_restarts_of_all_groups() {
    for (network, bytes) in [(LinkConfig::default(), 100), (LinkConfig::default(), 0), (unreliable(), 100)] {
        assert_holds(network, &with_snapshots(3, bytes), &Some(true), |lab| {
            appends_during(lab, 6, |lab| {
                comings_and_goings(lab, 300)?;
                (1..=3).for_each(|gid| lab.crash_group(gid));
                lab.sim.run_for(ms(100));
                (1..=3).for_each(|gid| lab.boot_group(gid));
                Some(())
            })
        });
    }
}

#[test]
fn an_append_that_was_executed_before_a_move_is_not_executed_after_it() {
    let lossy = LinkConfig { loss: 0.2, ..LinkConfig::default() };
    // At this loss a configuration takes the groups two seconds. Faster changes pile up, and clients only wait.
    let experiment = |lab: &mut Lab| appends_during(lab, 20, |lab| comings_and_goings(lab, 2_000));
    assert_holds(lossy, &params(3), &Some(true), experiment);
    for bug in ["shardkv.new-session-elsewhere", "shardkv.sessions-not-moved"] {
        // By a wrong value, not by a timeout.
        assert_detects(bug, lossy, &params(3), &false, |lab| experiment(lab) == Some(false));
    }
}

/// Unreliable3 and ManyConcurrentClient.
#[test]
fn ten_clients_on_random_keys_are_linearizable() {
    let operate = async |client: &mut Client, process: u32| {
        let mut history = Vec::new();
        for number in 0..30 {
            let key = key(rand::below(KEYS as u64) as usize);
            let value = format!("{process}.{number};");
            let op = match rand::below(3) {
                0 => StoreOp::Append { key, value },
                1 => StoreOp::Put { key, value },
                _ => StoreOp::Get { key },
            };
            let invoked = time::now().as_nanos();
            let ret = client.perform(op.clone(), false, PATIENCE).await.ok()?;
            history.push(Operation::new(process, invoked, op, Outcome::Ok { at: time::now().as_nanos(), ret }));
        }
        Some(history)
    };
    let experiment = |lab: &mut Lab| {
        let jobs: Vec<_> =
            (0..10).map(|process| lab.client(async move |client| operate(client, process).await)).collect();
        comings_and_goings(lab, 300)?;
        let histories: Option<Vec<_>> = jobs.into_iter().map(|job| lab.wait(job, PATIENCE)?).collect();
        Some(matches!(check::<Store>(&histories?.concat(), 1_000_000), Linearizability::Linearizable { .. }))
    };
    assert_holds(unreliable(), &with_snapshots(3, 100), &Some(true), experiment);
    assert_detects("shardkv.reads-after-giving-up", unreliable(), &with_snapshots(3, 100), &false, |lab| {
        experiment(lab) == Some(false)
    });
}

#[test]
fn challenge_1_what_is_handed_over_is_deleted() {
    const VALUE: usize = 1_000;
    /// Bytes of live state and log entries of all servers, and bytes of their files.
    fn stored(lab: &mut Lab) -> Option<(usize, u64)> {
        const N: usize = 30;
        let put_all = |lab: &Lab| {
            let script = async |client: &mut Client| {
                for i in 0..N {
                    put(client, &key(i), &"v".repeat(VALUE)).await?;
                }
                Some(())
            };
            lab.wait(lab.client(script), PATIENCE)?
        };
        put_all(lab)?;
        lab.join(&[2])?;
        lab.join(&[3])?;
        lab.settle()?;
        for _ in 0..2 {
            lab.leave(&[1])?;
            lab.settle()?;
            lab.leave(&[3])?;
            lab.settle()?;
            lab.join(&[1, 3])?;
            lab.settle()?;
            lab.leave(&[2])?;
            lab.settle()?;
            lab.join(&[2])?;
            lab.settle()?;
        }
        lab.sim.run_for(ms(1_000));
        let on_disk = lab.bytes_on_disk()?;
        let replicas = lab.replicas.borrow();
        let sizes = replicas.values().map(|replica| {
            let (log, _) = replica.raft().size();
            log + replica.peek(|state| state.state().bytes())
        });
        Some((sizes.sum(), on_disk))
    }
    // Three replicas of thirty keys, of which three may be there twice, and 6000 bytes for each replica: the course's
    // limit.
    let limit = 3 * ((30 - 3) * VALUE + 2 * 3 * VALUE + 6_000);
    for seed in sample() {
        // As the course's limit of one byte: a snapshot after each entry.
        let params = Params { expansion_percent: 0, ..with_snapshots(3, 1) };
        let run = run(seed, None, LinkConfig::default(), &params, stored);
        assert_eq!(run.failures, []);
        let (stored, on_disk) = run.value.expect("all moves end");
        assert!(stored <= limit, "{stored} bytes, and the limit is {limit}");
        println!("seed {seed}: {stored} of {limit} bytes, {on_disk} on disk");
    }
}

#[test]
fn challenge_2_shards_that_do_not_move_are_served() {
    // The first group is down when it leaves: what the second owns already goes on.
    assert_holds(unreliable(), &with_snapshots(2, 100), &Some((true, vec![])), |lab| {
        lab.join(&[2])?;
        lab.settle()?;
        lab.put_all(KEYS)?;
        let before = owned(lab, KEYS, 2)?;
        lab.crash_group(1);
        lab.leave(&[1])?;
        lab.sim.run_for(ms(1_000));
        let served = answered(lab, KEYS) == before && owned(lab, KEYS, 2)? == KEYS;
        lab.boot_group(1);
        Some((served, lab.wrong(KEYS)?))
    });
}

#[test]
fn challenge_2_shards_are_served_as_soon_as_they_arrive() {
    // The first group is down and the third one leaves: what the second gets of the third is served.
    assert_holds(LinkConfig::default(), &with_snapshots(3, 100), &Some(true), |lab| {
        lab.join(&[2, 3])?;
        lab.settle()?;
        lab.put_all(30)?;
        let first = owned(lab, 30, 1)?;
        let all = 30;
        lab.crash_group(1);
        lab.leave(&[3])?;
        lab.sim.run_for(ms(1_500));
        // Some of the third group's shards were assigned to the first, which is down and cannot take them.
        let to_first = owned(lab, 30, 1)? - first;
        Some(answered(lab, 30) == all - first - to_first)
    });
}

#[test]
fn many_groups_join_and_leave() {
    let many = Params { shards: 12, ..params(8) };
    for network in [LinkConfig::default(), unreliable()] {
        assert_holds(network, &many, &Some((vec![], vec![])), |lab| {
            lab.put_all(24)?;
            lab.join(&[2, 3, 4, 5, 6, 7, 8])?;
            let joined = lab.wrong(24)?;
            lab.leave(&[1, 2, 3])?;
            lab.leave(&[4, 5, 6])?;
            lab.leave(&[7])?;
            lab.settle()?;
            (1..8).for_each(|gid| lab.crash_group(gid));
            Some((joined, lab.wrong(24)?))
        });
    }
}

#[test]
fn clients_make_progress_during_joins_and_leaves() {
    // Gets of shards that stay with the first group, in four seconds of changes.
    for seed in sample() {
        let run = run(seed, None, LinkConfig::default(), &params(3), |lab| {
            lab.put_all(KEYS)?;
            let reader = lab.client(async |client| {
                let mut gets = 0;
                let until = time::now() + Duration::from_secs(4);
                while time::now() < until {
                    get(client, &key(0)).await?;
                    gets += 1;
                    time::sleep(ms(10)).await;
                }
                Some(gets)
            });
            let shard = shard_of(&key(0), 10);
            for _ in 0..4 {
                lab.join(&[2])?;
                // It may have moved with its group's share.
                if lab.owner(&key(0))? != 1 {
                    lab.change(Change::Move(shard, 1))?;
                }
                lab.sim.run_for(ms(300));
                lab.leave(&[2])?;
                lab.sim.run_for(ms(300));
            }
            lab.wait(reader, PATIENCE)?
        });
        assert_eq!(run.failures, []);
        let gets = run.value.expect("they end");
        assert!(gets >= 100, "{gets} gets in four seconds");
    }
}

#[test]
fn a_join_waits_for_a_group_that_is_down() {
    // The third group joins while the first is down: shards of the first arrive soon after it is back.
    assert_holds(LinkConfig::default(), &params(3), &Some((vec![], true)), |lab| {
        lab.join(&[2])?;
        lab.settle()?;
        lab.put_all(KEYS)?;
        lab.crash_group(1);
        lab.join(&[3])?;
        lab.sim.run_for(ms(1_000));
        lab.boot_group(1);
        lab.sim.run_for(ms(2_000));
        let done = lab.client(async |client| {
            let mut wrong = Vec::new();
            for i in 0..KEYS {
                if get(client, &key(i)).await? != i.to_string() {
                    wrong.push(i);
                }
            }
            Some(wrong)
        });
        let wrong = lab.wait(done, ms(500))??;
        Some((wrong, lab.settle().is_some()))
    });
}

/// Sends the append of that number to a group.
fn send(lab: &Lab, gid: Gid, number: u64) -> Option<Reply> {
    lab.settle()?;
    let job = lab.start(async move |params| {
        groups::group_client(&params, gid)?.command(appending("a", number), time::now() + PATIENCE).await.ok()
    });
    lab.wait(job, PATIENCE)?
}

fn value(lab: &Lab) -> Option<String> {
    lab.wait(lab.client(async |client| get(client, "a").await), PATIENCE)?
}

/// A command is sent to the old owner, again after 300 ms, and then to the new owner. The replies to the repetitions,
/// and the value.
fn repeated(lab: &mut Lab) -> Option<(Reply, Reply, String)> {
    send(lab, 1, 1)?;
    lab.sim.run_for(ms(300));
    let here = send(lab, 1, 1)?;
    lab.join(&[2])?;
    lab.leave(&[1])?;
    Some((here, send(lab, 2, 1)?, value(lab)?))
}

fn short_sessions() -> Params {
    Params { session_timeout: Time::from_millis(100), ..params(2) }
}

#[test]
fn sessions_move_with_their_shard_and_a_repeated_command_is_answered_there() {
    let done = Reply::Executed(store::Reply::Done);
    assert_holds(LinkConfig::default(), &params(2), &Some((done.clone(), done, "x".to_owned())), repeated);
}

#[test]
fn no_owner_executes_a_command_again_after_its_session_has_ended() {
    let expected = Some((Reply::Stale(1), Reply::Stale(1), "x".to_owned()));
    assert_holds(LinkConfig::default(), &short_sessions(), &expected, repeated);
    for bug in ["shardkv.ended-session-comes-back", "shardkv.floor-not-moved"] {
        assert_detects(bug, LinkConfig::default(), &short_sessions(), &expected, repeated);
    }
}

#[test]
fn a_client_that_is_behind_an_ended_session_hears_unknown_once() {
    let expected = Some((Err(OpError::Unknown), "x23".to_owned()));
    assert_holds(LinkConfig::default(), &short_sessions(), &expected, |lab| {
        send(lab, 1, u64::MAX / 2)?;
        lab.sim.run_for(ms(300));
        let job = lab.client(async |client| {
            let op = StoreOp::Append { key: "a".to_owned(), value: "1".to_owned() };
            let first = client.perform(op, false, PATIENCE).await;
            append(client, "a", "2").await?;
            // The end of its own session does not concern a new command.
            time::sleep(ms(300)).await;
            append(client, "a", "3").await?;
            Some(first)
        });
        Some((lab.wait(job, PATIENCE)??, value(lab)?))
    });
}
