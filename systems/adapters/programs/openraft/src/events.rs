//! The events that the servers emit, and Raft's invariants over these events.

use std::collections::BTreeMap;

use seedbed_test::{Cluster, Node};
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

/// The facts that the servers have reported so far.
#[derive(Default)]
struct Observed {
    /// The latest durable term of each server.
    terms: BTreeMap<Node, u64>,
    /// The hash of the payload of each log entry.
    payloads: BTreeMap<LogId, u64>,
    /// The digest of the state machine after each index.
    digests: BTreeMap<u64, u64>,
    /// The last index that each server has applied since its start.
    applied: BTreeMap<Node, u64>,
}

impl Observed {
    /// Records an event, and panics if it contradicts an earlier one.
    fn check(&mut self, node: Node, event: Event) {
        match event {
            Event::Started => {
                self.applied.remove(&node);
            }
            Event::Term(term) => {
                let previous = self.terms.insert(node, term).unwrap_or(0);
                assert!(previous <= term, "a durable term is lost");
            }
            Event::Appended(entries) => {
                for (id, payload) in entries {
                    let first = *self.payloads.entry(id).or_insert(payload);
                    assert_eq!(first, payload, "log matching");
                }
            }
            Event::Applied { index, digest } => {
                let first = *self.digests.entry(index).or_insert(digest);
                assert_eq!(first, digest, "state machine safety");
                let previous = self.applied.insert(node, index).unwrap_or(0);
                assert!(previous <= index, "entries are applied out of order");
            }
        }
    }
}

pub fn check_invariants(cluster: &Cluster) {
    let mut observed = Observed::default();
    cluster.invariant(move |node, event| observed.check(node, event));
}
