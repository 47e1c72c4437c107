//! What servers are told, without a cluster.

use super::*;
use crate::master::tests::{Desk, listed};
use crate::master::{Command, Reply};

#[test]
fn what_nobody_needs_is_dropped_and_old_versions_are_replaced() {
    Desk::with(3, 9, |desk| {
        let (handle, id) = (desk.file("f"), NodeId::new(1));
        let (version, _) = desk.lead(0, handle);
        desk.servers.get_mut(&id).unwrap().replicas.insert(999, listed(999, 1));
        let orders = desk.report(id, 900);
        assert_eq!((orders.drop, orders.adopt), (vec![999], vec![(handle, version)]));
        let orders = desk.report(id, 900);
        assert_eq!((orders.drop, orders.adopt), (vec![], vec![]));
    });
}

#[test]
fn a_repeated_report_has_the_same_answer_and_an_older_one_none() {
    Desk::with(1, 9, |desk| {
        let report = |number, replicas: &[Handle]| {
            let replicas = replicas.iter().map(|handle| listed(*handle, 1)).collect();
            Command::Report(Report { server: NodeId::new(7), number, since: 0, zone: 0, space: 900, replicas })
        };
        let Reply::Orders(first) = desk.apply(report(5, &[999])) else { panic!("it has an answer") };
        assert_eq!(first.drop, [999]);
        assert_eq!(desk.apply(report(5, &[999])), Reply::Orders(first));
        assert_eq!(desk.apply(report(4, &[999])), Reply::Orders(Orders::default()));
    });
}

#[test]
fn the_replicas_of_a_dead_server_are_made_elsewhere() {
    Desk::with(4, 9, |desk| {
        let handle = desk.file("f");
        desk.rounds(3);
        assert!(desk.is_healthy());
        let dead = desk.servers.remove(&NodeId::new(2)).unwrap();
        desk.rounds(11);
        assert!(!desk.is_healthy());
        desk.rounds(9);
        assert!(desk.is_healthy());
        assert!(desk.servers[&NodeId::new(3)].replicas.contains_key(&handle));
        // It is back, and one of the four is too much.
        desk.servers.insert(NodeId::new(2), dead);
        desk.rounds(9);
        assert!(desk.is_healthy() && desk.chunk(handle).members.len() == 3);
    });
}

#[test]
fn a_copy_whose_server_dies_is_made_by_another() {
    Desk::with(5, 9, |desk| {
        let handle = desk.file("f");
        desk.servers.remove(&NodeId::new(2));
        while desk.chunk(handle).joining.is_none() {
            desk.rounds(1);
        }
        let copier = desk.chunk(handle).joining.unwrap().server;
        desk.servers.remove(&copier);
        desk.rounds(30);
        assert!(desk.is_healthy(), "{:?}", desk.chunk(handle));
    });
}

#[test]
fn a_copy_begins_when_the_lease_is_over() {
    Desk::with(4, 9, |desk| {
        let handle = desk.file("f");
        let (version, _) = desk.lead(0, handle);
        desk.servers.remove(&NodeId::new(2));
        while desk.chunk(handle).joining.is_none() {
            desk.rounds(1);
            desk.claim(0, handle, version);
        }
        let chunk = desk.chunk(handle);
        assert_eq!(chunk.joining.unwrap().since, chunk.lease.unwrap().until);
    });
}

#[test]
fn a_late_copy_does_not_join() {
    Desk::with(4, 9, |desk| {
        let (handle, last) = (desk.file("f"), NodeId::new(3));
        desk.servers.remove(&NodeId::new(2));
        while !desk.servers[&last].replicas.contains_key(&handle) {
            desk.rounds(1);
        }
        // The chunk is changed before the server reports.
        desk.wait(500);
        desk.lead(0, handle);
        assert_eq!(desk.report(last, 900).drop, [handle]);
        assert!(!desk.chunk(handle).members.contains_key(&last));
    });
}

#[test]
fn a_damaged_replica_is_made_anew_in_its_place() {
    Desk::with(3, 9, |desk| {
        let (handle, id) = (desk.file("f"), NodeId::new(1));
        desk.servers.get_mut(&id).unwrap().replicas.get_mut(&handle).unwrap().is_damaged = true;
        for _ in 0..9 {
            desk.rounds(1);
            assert!(desk.servers[&id].replicas.contains_key(&handle), "it may have what others lose");
        }
        assert!(desk.is_healthy() && !desk.servers[&id].replicas[&handle].is_damaged);
    });
}
