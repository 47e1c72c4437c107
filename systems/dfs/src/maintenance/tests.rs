//! The master's instructions, without a cluster.

use super::*;
use crate::master::tests::{Fixture, ids, listed};
use crate::master::{Command, Reply};

#[test]
fn what_nobody_needs_is_dropped_and_old_versions_are_replaced() {
    Fixture::with(3, 9, |fixture| {
        let handle = fixture.file("f");
        let id = NodeId::new(1);
        let (version, _) = fixture.lead(0, handle);
        fixture.servers.get_mut(&id).unwrap().replicas.insert(999, listed(999, 1));
        let instructions = fixture.report(id, 900);
        assert_eq!((instructions.drop, instructions.adopt), (vec![999], vec![(handle, version)]));
        let instructions = fixture.report(id, 900);
        assert_eq!((instructions.drop, instructions.adopt), (vec![], vec![]));
    });
}

#[test]
fn a_repeated_report_has_the_same_answer_and_an_older_one_none() {
    Fixture::with(1, 9, |fixture| {
        let report = |number, replicas: &[Handle]| {
            let replicas = replicas.iter().map(|handle| listed(*handle, 1)).collect();
            Command::Report(Report { server: NodeId::new(7), number, since: 0, zone: 0, space: 900, replicas })
        };
        let Reply::Instructions(first) = fixture.apply(report(5, &[999])) else { panic!("it has an answer") };
        assert_eq!(first.drop, [999]);
        assert_eq!(fixture.apply(report(5, &[999])), Reply::Instructions(first));
        assert_eq!(fixture.apply(report(4, &[999])), Reply::Instructions(Instructions::default()));
    });
}

#[test]
fn the_replicas_of_a_dead_server_are_made_elsewhere() {
    Fixture::with(4, 9, |fixture| {
        let handle = fixture.file("f");
        fixture.rounds(3);
        assert!(fixture.is_healthy());
        let dead = fixture.servers.remove(&NodeId::new(2)).unwrap();
        fixture.rounds(11);
        assert!(!fixture.is_healthy());
        fixture.rounds(9);
        assert!(fixture.is_healthy());
        assert!(fixture.servers[&NodeId::new(3)].replicas.contains_key(&handle));
        // It is back, and one of the four is too much.
        fixture.servers.insert(NodeId::new(2), dead);
        fixture.rounds(9);
        assert!(fixture.is_healthy() && fixture.chunk(handle).members.len() == 3);
    });
}

#[test]
fn a_copy_whose_server_dies_is_made_by_another() {
    Fixture::with(5, 9, |fixture| {
        let handle = fixture.file("f");
        fixture.servers.remove(&NodeId::new(2));
        while fixture.chunk(handle).joining.is_none() {
            fixture.rounds(1);
        }
        let copier = fixture.chunk(handle).joining.unwrap().server;
        fixture.servers.remove(&copier);
        fixture.rounds(30);
        assert!(fixture.is_healthy(), "{:?}", fixture.chunk(handle));
    });
}

#[test]
fn a_copy_begins_when_the_lease_is_over() {
    Fixture::with(4, 9, |fixture| {
        let handle = fixture.file("f");
        let (version, _) = fixture.lead(0, handle);
        fixture.servers.remove(&NodeId::new(2));
        while fixture.chunk(handle).joining.is_none() {
            fixture.rounds(1);
            fixture.claim(0, handle, version);
        }
        let chunk = fixture.chunk(handle);
        assert_eq!(chunk.joining.unwrap().since, chunk.lease.unwrap().until);
    });
}

#[test]
fn a_late_copy_does_not_join() {
    Fixture::with(4, 9, |fixture| {
        let handle = fixture.file("f");
        let last = NodeId::new(3);
        fixture.servers.remove(&NodeId::new(2));
        while !fixture.servers[&last].replicas.contains_key(&handle) {
            fixture.rounds(1);
        }
        // The chunk is changed before the server reports.
        fixture.wait(500);
        fixture.lead(0, handle);
        assert_eq!(fixture.report(last, 900).drop, [handle]);
        assert!(!fixture.chunk(handle).members.contains_key(&last));
    });
}

#[test]
fn a_damaged_replica_is_made_anew_in_its_place() {
    Fixture::with(3, 9, |fixture| {
        let handle = fixture.file("f");
        let id = NodeId::new(1);
        fixture.servers.get_mut(&id).unwrap().replicas.get_mut(&handle).unwrap().is_damaged = true;
        for _ in 0..9 {
            fixture.rounds(1);
            assert!(fixture.servers[&id].replicas.contains_key(&handle), "it may have what others lose");
        }
        assert!(fixture.is_healthy() && !fixture.servers[&id].replicas[&handle].is_damaged);
    });
}

#[test]
fn a_replica_moves_to_a_zone_that_has_none() {
    Fixture::with(4, 9, |fixture| {
        let handle = fixture.file("f");
        // The members are 0, 1 and 2.
        fixture.servers.values_mut().zip([0, 1, 1, 2]).for_each(|(server, zone)| server.zone = zone);
        fixture.rounds(1);
        assert!(!fixture.is_healthy());
        for _ in 0..9 {
            fixture.rounds(1);
            let holders = fixture.servers.values().filter(|server| server.replicas.contains_key(&handle));
            assert!(holders.count() >= 3, "the copy comes first");
        }
        assert!(fixture.is_healthy());
        assert_eq!(fixture.chunk(handle).members.keys().copied().collect::<Vec<_>>(), ids(&[0, 1, 3]));
    });
}

#[test]
fn a_zone_is_rebalanced_although_the_fullest_server_must_keep_its_replicas() {
    Fixture::with(3, 99, |fixture| {
        (0..8).for_each(|nth| _ = fixture.file(&format!("f{nth}")));
        fixture.servers.insert(NodeId::new(3), Default::default());
        fixture.servers.values_mut().zip([0, 1, 2, 0]).for_each(|(server, zone)| server.zone = zone);
        fixture.rounds(30);
        let counts: Vec<usize> = fixture.servers.values().map(|server| server.replicas.len()).collect();
        assert!(counts[0].abs_diff(counts[3]) < 3 && counts[1..3] == [8, 8] && fixture.is_healthy(), "{counts:?}");
    });
}
