//! What the servers report, and Raft's invariants over it.

use std::collections::BTreeMap;

use seedbed_test::Cluster;
use serde::{Deserialize, Serialize};

use crate::api::LogId;

#[derive(Serialize, Deserialize)]
pub enum Event {
    Started,
    /// This term is durable.
    Term(u64),
    /// These entries are durable. Each has the hash of its payload.
    Appended(Vec<(LogId, u64)>),
    Applied {
        index: u64,
        digest: u64,
    },
}

/// A follower begins to install a snapshot.
#[derive(Serialize, Deserialize)]
pub struct Installing;

/// A server has stopped because of a known bug.
#[derive(Serialize, Deserialize)]
pub struct Stopped;

pub fn check_invariants(cluster: &Cluster) {
    let mut terms = BTreeMap::new();
    let mut payloads = BTreeMap::new();
    let mut digests = BTreeMap::new();
    let mut applied = BTreeMap::new();
    cluster.invariant(move |node, event| match event {
        Event::Started => _ = applied.remove(&node),
        Event::Term(term) => assert!(terms.insert(node, term) <= Some(term), "a durable term is lost"),
        Event::Appended(entries) => {
            for (id, payload) in entries {
                assert_eq!(*payloads.entry(id).or_insert(payload), payload, "log matching");
            }
        }
        Event::Applied { index, digest } => {
            assert_eq!(*digests.entry(index).or_insert(digest), digest, "state machine safety");
            assert!(applied.insert(node, index) <= Some(index), "entries are applied out of order");
        }
    });
}
