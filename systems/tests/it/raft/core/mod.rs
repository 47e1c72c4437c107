//! The core of Raft, alone: elections, replication, memberships, snapshots and reads under random schedules.

mod cluster;

use bytes::Bytes;
use raft::membership::NewMembers;
use raft::{Config, Id};

use self::cluster::{Cluster, Rng};

#[test]
fn a_leader_is_elected_and_stays() {
    let mut cluster = Cluster::new(3, Config::default(), 1);
    assert!(cluster.until(100, |cluster| cluster.leader().is_some()));
    let leader = cluster.leader().unwrap();
    let term = cluster.core(leader).term();
    (0..500).for_each(|_| cluster.step());
    assert_eq!((cluster.leader(), cluster.core(leader).term()), (Some(leader), term));
}

#[test]
fn proposals_are_committed_everywhere_once_and_in_order() {
    let mut cluster = Cluster::new(5, Config::default(), 2);
    assert!(cluster.agree(b"a", 100) && cluster.agree(b"b", 100));
    for server in cluster.servers.values() {
        let commands: Vec<&[u8]> = server.applied.iter().map(|(_, bytes)| &bytes[..]).collect();
        assert_eq!(commands, [b"a", b"b"]);
    }
}

/// Everything at once: loss, reordering, duplicates, crashes with unfinished writes, partitions, snapshots, membership
/// changes, transfers and reads; then all is healed and must agree.
fn chaos(seed: u64) -> Cluster {
    let mut rng = Rng::new(seed ^ 0xC0FFEE);
    let n = 3 + rng.below(3);
    let config = Config {
        pre_vote: rng.chance(70),
        check_quorum: rng.chance(80),
        noop: rng.chance(80),
        lease_reads: rng.chance(30),
        forward: rng.chance(50),
        max_append_bytes: [1, 100, 10_000][rng.below(3) as usize],
        max_inflight: 1 + rng.below(8) as usize,
        snapshot_chunk: [16, 64, 1000][rng.below(3) as usize],
        ..Config::default()
    };
    let mut cluster = Cluster::new(n, config, seed);
    cluster.lost = rng.below(15);
    cluster.duplicated = rng.below(15);
    cluster.delivered = 30 + rng.below(71);
    cluster.written = 10 + rng.below(91);
    cluster.compact_every = [5, 20, u64::MAX][rng.below(3) as usize];
    let ids: Vec<Id> = cluster.servers.keys().copied().collect();
    let mut next = 0u64;
    let mut asked: Vec<(Id, u64, u64)> = Vec::new();
    for _ in 0..400 {
        let id = ids[rng.below(n) as usize];
        let up = cluster.servers[&id].core.is_some();
        match rng.below(40) {
            0 if up => cluster.crash(id),
            0 | 1 if !up => cluster.boot(id),
            2 => cluster.partition(&[id]),
            3 => cluster.partition(&[id, ids[rng.below(n) as usize]]),
            4..=6 => cluster.cut.clear(),
            7 if up => {
                let voters = ids.iter().copied().filter(|_| rng.chance(70)).collect();
                let learners = ids.iter().copied().filter(|_| rng.chance(30)).collect();
                let _ = cluster.core(id).change_membership(&NewMembers { voters, learners });
            }
            8 if up => {
                cluster.core(id).transfer_leadership(ids[rng.below(n) as usize]);
            }
            9..=12 if up => {
                next += 1;
                let committed = cluster.committed.keys().last().copied().unwrap_or(0);
                asked.push((id, next, committed));
                cluster.core(id).read(next);
            }
            13..=30 if up => {
                next += 1;
                let _ = cluster.core(id).propose(Bytes::from(next.to_le_bytes().to_vec()));
            }
            _ => {}
        }
        cluster.take(id);
        cluster.step();
    }
    for (id, request, committed) in asked {
        if let Some(Some(index)) = cluster.servers[&id].reads.get(&request) {
            // Nobody's clock drifts here, so leases hold, too.
            assert!(*index >= committed, "read {request} at {index} does not see {committed}");
        }
    }
    cluster.heal();
    cluster
}

#[seedbed::test(seeds = 200)]
fn whatever_happens_servers_agree_and_go_on_when_all_is_healed(sim: &seedbed::Sim) {
    let mut cluster = chaos(sim.seed());
    if !goes_on(&mut cluster) {
        for (id, server) in &cluster.servers {
            let core = server.core.as_ref().unwrap();
            println!(
                "{id:?} t{} {:?} last {:?} durable {} committed {} members {:?}",
                core.term(),
                core.role(),
                core.log().last(),
                core.log().durable(),
                core.log().commit_index(),
                core.membership()
            );
        }
        panic!("no progress after the heal");
    }
}

/// Whether new commands are committed, and applied by all members.
fn goes_on(cluster: &mut Cluster) -> bool {
    let committed = cluster.committed.len();
    cluster.until(2_000, |cluster| {
        let Some(leader) = cluster.leader() else { return false };
        // Without an entry of its own term a leader that commits none at its start does not commit what it found.
        let stuck = !cluster.config.noop && cluster.rng.chance(3);
        if cluster.committed.len() < committed + 5 || stuck {
            let _ = cluster.core(leader).propose(Bytes::from_static(b"after"));
            cluster.take(leader);
            return false;
        }
        let last = cluster.core(leader).log().last().index;
        let members: Vec<Id> = cluster.core(leader).membership().members().collect();
        members.iter().all(|&id| cluster.core(id).log().last_applied() == last)
    })
}

/// A burst of small appends that overtake each other costs about as many messages as one in order.
#[test]
fn a_pipeline_out_of_order_sends_nothing_twice() {
    let sent = |delivered| {
        let config = Config { max_append_bytes: 1, ..Config::default() };
        let mut cluster = Cluster::new(3, config, 7);
        assert!(cluster.agree(b"first", 100));
        let leader = cluster.leader().unwrap();
        let before = cluster.sent;
        cluster.delivered = delivered;
        (0..40).for_each(|_| assert!(cluster.core(leader).propose(Bytes::from_static(b"burst")).is_ok()));
        cluster.take(leader);
        assert!(cluster.until(20, |cluster| cluster.servers.values().all(|server| server.applied.len() == 41)));
        cluster.sent - before
    };
    let in_order = sent(100);
    let out_of_order = sent(95);
    assert!(out_of_order < 2 * in_order, "{out_of_order} messages, {in_order} in order");
}
