//! The moments at which a fault can strike.

use serde_json::{Value, json};

use crate::{Nodes, events};

/// What a fault [waits for](crate::Injector::when). It fires once, at that very moment.
#[derive(Clone, Debug)]
#[must_use]
pub struct Trigger(pub(crate) Value);

impl Trigger {
    /// A node [emits](crate::emit) an event of this type.
    pub fn event<E>() -> Trigger {
        Trigger(json!({ "event": "test.event", "where": { "name": events::name::<E>() } }))
    }

    /// A node sends bytes that match a regular expression.
    pub fn sent(pattern: &str) -> Trigger {
        Trigger(json!({ "sent": pattern }))
    }

    /// Such bytes arrive at a node, whose code has not seen them yet.
    pub fn delivered(pattern: &str) -> Trigger {
        Trigger(json!({ "delivered": pattern }))
    }

    /// A node makes a system call such as `fsync`, which has had no effect yet.
    pub fn syscall_entry(name: &str) -> Trigger {
        Trigger(json!({ "syscall_entry": name }))
    }

    /// Such a call has succeeded, and the code has not seen its result yet.
    pub fn syscall_exit(name: &str) -> Trigger {
        Trigger(json!({ "syscall_exit": name }))
    }

    /// Matches only on these nodes.
    pub fn on(mut self, nodes: impl Nodes) -> Trigger {
        self.0["node"] = json!(nodes.names());
        self
    }

    /// Matches only messages whose other end is one of these nodes.
    pub fn peer(mut self, nodes: impl Nodes) -> Trigger {
        self.0["peer"] = json!(nodes.names());
        self
    }

    /// Matches only system calls on files with such a path, in which `*` matches any characters.
    pub fn path(mut self, pattern: &str) -> Trigger {
        self.0["where"]["path"] = json!(pattern);
        self
    }

    /// Ignores the matches before the n-th, which counts from 1.
    pub fn nth(mut self, n: u64) -> Trigger {
        self.0["nth"] = json!(n);
        self
    }
}
