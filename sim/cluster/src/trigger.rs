//! The moments that a fault or the test can wait for.

use std::fmt;
use std::path::PathBuf;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::channel::{Boxed, Deferred};
use crate::{Cluster, Node, Nodes, events};

/// A moment that a fault [waits for](Cluster::when), or that the test [watches](Cluster::watch) for. It fires once,
/// or [each time](Trigger::each_time). `M` is what it matches: a [`Message`], a [`Syscall`], or a node with its event.
///
/// ```
/// # use seedbed_test::{Cluster, Node, Trigger};
/// # fn test(cluster: Cluster, a: Node) {
/// cluster.when(Trigger::syscall_exit("rename").path("*/snapshot").on(a).nth(2)).crash(a);
/// # }
/// ```
#[must_use]
pub struct Trigger<M> {
    /// The value of the key `when` in a scenario.
    pub(crate) when: Value,
    pub(crate) repeats: bool,
    decode: fn(Value) -> M,
}

/// A datagram, or the bytes of one write to a TCP connection.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message {
    /// The sender.
    pub from: Node,
    /// The port of the sender's socket.
    pub from_port: u16,
    /// The receiver.
    pub to: Node,
    /// The port of the receiver's socket.
    pub to_port: u16,
    /// The whole payload, of which the pattern may have matched only a part.
    pub bytes: Vec<u8>,
}

/// A system call.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Syscall {
    /// The node that made it.
    pub node: Node,
    /// Its name in Linux. A trigger matches a family of calls, so `fsync` may have matched `fdatasync`.
    pub name: String,
    /// The absolute path of the first file on which it acts, if there is one.
    pub path: Option<PathBuf>,
}

/// Takes a field out of the simulator's description of a match.
fn field<T: DeserializeOwned>(matched: &mut Value, name: &str) -> T {
    serde_json::from_value(matched[name].take()).expect("a match has the fields of its trigger")
}

impl Message {
    fn decode(mut matched: Value) -> Message {
        Message {
            from: Node::from_json(&matched["from"]),
            from_port: field(&mut matched, "from_port"),
            to: Node::from_json(&matched["to"]),
            to_port: field(&mut matched, "to_port"),
            bytes: field(&mut matched, "bytes"),
        }
    }
}

impl Syscall {
    fn decode(mut matched: Value) -> Syscall {
        let node = Node::from_json(&matched["node"]);
        Syscall { node, name: field(&mut matched, "name"), path: field(&mut matched, "path") }
    }
}

impl Trigger<()> {
    /// A node [emits](crate::emit) an event of this type.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, Node, Trigger};
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct Compacting;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.when(Trigger::event::<Compacting>().on(a)).kill(a);
    /// # }
    /// ```
    pub fn event<E: DeserializeOwned>() -> Trigger<(Node, E)> {
        let when = json!({ "event": "test.event", "where": { "name": events::name::<E>() } });
        Trigger::new(when, |mut matched| (Node::from_json(&matched["node"]), field(&mut matched, "value")))
    }
}

impl Trigger<Message> {
    /// A node sends bytes that match a regular expression.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, MessageFault, Node, Trigger};
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.when(Trigger::sent("^OK").on(a).peer(Node::CLIENT)).message(MessageFault::Reset);
    /// # }
    /// ```
    pub fn sent(pattern: &str) -> Trigger<Message> {
        Trigger::new(json!({ "sent": pattern }), Message::decode)
    }

    /// Such bytes arrive at a node, whose code has not seen them yet.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.when(Trigger::delivered("^COMMIT").on(a)).crash_restart(a);
    /// # }
    /// ```
    pub fn delivered(pattern: &str) -> Trigger<Message> {
        Trigger::new(json!({ "delivered": pattern }), Message::decode)
    }

    /// Matches only messages whose other end is one of these nodes.
    pub fn peer(mut self, nodes: impl Nodes) -> Trigger<Message> {
        self.when["peer"] = json!(nodes.names());
        self
    }
}

impl Trigger<Syscall> {
    /// A node makes a system call such as `fsync`, which has had no effect yet.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, Trigger};
    /// # fn test(cluster: Cluster) {
    /// cluster.when(Trigger::syscall_entry("write").path("*.log")).errno("ENOSPC");
    /// # }
    /// ```
    pub fn syscall_entry(name: &str) -> Trigger<Syscall> {
        Trigger::new(json!({ "syscall_entry": name }), Syscall::decode)
    }

    /// Such a call has succeeded, and the code has not seen its result yet.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.when(Trigger::syscall_exit("rename").on(a)).crash_restart(a);
    /// # }
    /// ```
    pub fn syscall_exit(name: &str) -> Trigger<Syscall> {
        Trigger::new(json!({ "syscall_exit": name }), Syscall::decode)
    }

    /// Matches only system calls on files with such a path, in which `*` matches any characters.
    pub fn path(mut self, pattern: &str) -> Trigger<Syscall> {
        self.when["where"]["path"] = json!(pattern);
        self
    }
}

impl<M> Trigger<M> {
    fn new(when: Value, decode: fn(Value) -> M) -> Trigger<M> {
        Trigger { when, repeats: false, decode }
    }

    /// Matches only on these nodes. To match the first boot of a node, [declare](Cluster::declare) it beforehand.
    pub fn on(mut self, nodes: impl Nodes) -> Trigger<M> {
        self.when["node"] = json!(nodes.names());
        self
    }

    /// Ignores the matches before the n-th, which counts from 1.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.when(Trigger::syscall_entry("fsync").on(a).nth(3)).errno("EIO");
    /// # }
    /// ```
    pub fn nth(mut self, n: u64) -> Trigger<M> {
        self.when["nth"] = json!(n);
        self
    }

    /// Fires at every match until the fault is [healed](crate::Fault::heal), and not only at the first. With
    /// [`nth`](Trigger::nth), it begins at that match. Only a fault can wait for such a trigger.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// let crashes = cluster.when(Trigger::syscall_exit("rename").on(a).each_time()).crash_restart(a);
    /// # }
    /// ```
    pub fn each_time(self) -> Trigger<M> {
        Trigger { repeats: true, ..self }
    }
}

impl<M> Clone for Trigger<M> {
    fn clone(&self) -> Trigger<M> {
        Trigger { when: self.when.clone(), ..*self }
    }
}

impl<M> fmt::Debug for Trigger<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Trigger({}{})", self.when, if self.repeats { ", each time" } else { "" })
    }
}

impl Cluster {
    /// Watches for the next match of a trigger, from now on. Await the result for what has matched.
    ///
    /// The system keeps running while the test wakes up. To inject a fault at the very moment of a match, use
    /// [`when`](Cluster::when).
    ///
    /// # Panics
    ///
    /// If the trigger fires [each time](Trigger::each_time).
    ///
    /// Awaiting the result panics after a virtual minute without a match, and describes the closest match.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, Node, Trigger};
    /// # async fn put(key: &str) {}
    /// # async fn test(cluster: Cluster, primary: Node, backup: Node) {
    /// let copied = cluster.watch(Trigger::sent("^COPY").on(primary));
    /// put("colour").await;
    /// let message = copied.await;
    /// assert_eq!((message.to, message.to_port), (backup, 7000));
    /// # }
    /// ```
    #[track_caller]
    pub fn watch<M: 'static>(&self, trigger: Trigger<M>) -> Watch<M> {
        assert!(!trigger.repeats, "expected a trigger that fires once, since a watch has one result; omit `each_time`");
        Watch(Deferred::begin(json!({ "watch": trigger.when }), trigger.decode))
    }
}

/// A trigger that the test [watches](Cluster::watch) for. Await it for the match.
#[must_use = "it checks nothing unless it is awaited"]
pub struct Watch<M>(Deferred<M>);

impl<M: 'static> Watch<M> {
    /// Waits for the match, in a test that is not `async`.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, Trigger};
    /// # fn test(cluster: Cluster) {
    /// let sync = cluster.watch(Trigger::syscall_exit("fsync")).blocking_wait();
    /// assert_eq!(sync.path, Some("/log".into()));
    /// # }
    /// ```
    #[track_caller]
    pub fn blocking_wait(self) -> M {
        self.0.blocking_wait()
    }
}

impl<M: 'static> IntoFuture for Watch<M> {
    type Output = M;
    type IntoFuture = Boxed<M>;

    fn into_future(self) -> Boxed<M> {
        self.0.wait()
    }
}

impl<M> fmt::Debug for Watch<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").finish_non_exhaustive()
    }
}
