//! The arguments of faults. Their keys are those of scenario files, and the simulator checks their ranges.

use std::time::Duration;

use serde_json::{Map, Value, json};

use crate::units::{rate, size, time};
use crate::{Bytes, BytesPerSecond, Node, Nodes, events};

/// Writes a distribution that always gives this latency.
fn constant(latency: Duration) -> Value {
    json!({ "constant": time(latency) })
}

fn affected(nodes: impl Into<Affected>) -> Value {
    nodes.into().0
}

/// Adds nodes to those that a table of settings spares.
fn add_spared(settings: &mut Map<String, Value>, nodes: impl Nodes) {
    if let Value::Array(spared) = settings.entry("spare").or_insert(json!([])) {
        spared.extend(nodes.names().into_iter().map(Value::from));
    }
}

/// Defines a builder for a table. Each line `key: Type => encode` becomes a method `key(Type)`, which stores the result
/// of the function `encode` under that key.
macro_rules! settings {
    ($(#[$doc:meta])* $name:ident { $($(#[$key_doc:meta])* $key:ident: $type:ty => $encode:expr,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default)]
        #[must_use]
        pub struct $name(pub(crate) Map<String, Value>);

        impl $name {
            /// Returns the defaults.
            pub fn new() -> $name {
                $name::default()
            }

            $($(#[$key_doc])*
            pub fn $key(mut self, value: $type) -> $name {
                self.0.insert(stringify!($key).to_owned(), $encode(value));
                self
            })+
        }
    };
}

settings! {
    /// The changes of [`Cluster::link`](crate::Cluster::link). Probabilities range from 0 to 1.
    ///
    /// ```
    /// # use seedbed_test::{BytesPerSecond, Cluster, Link, Node};
    /// # fn test(cluster: Cluster, a: Node, b: Node) {
    /// cluster.link(a, b, Link::new().loss(0.1).bandwidth(BytesPerSecond(10_000)));
    /// # }
    /// ```
    Link {
        /// The time that a packet takes.
        latency: Duration => constant,
        /// The probability that a packet is lost.
        loss: f64 => Value::from,
        /// The probability that it arrives twice.
        duplicate: f64 => Value::from,
        /// The probability that it is delayed, so that others overtake it.
        reorder: f64 => Value::from,
        /// The longest such delay.
        reorder_by: Duration => time,
        /// The bandwidth.
        bandwidth: BytesPerSecond => rate,
        /// The size of the largest packet that is not lost, from 68 to 1499 bytes, headers included.
        mtu: Bytes => size,
    }
}

settings! {
    /// The changes of [`Cluster::disk`](crate::Cluster::disk). Probabilities range from 0 to 1.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, Disk, Node};
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.disk(a, Disk::new().files("*.log").sync_error(0.5));
    /// # }
    /// ```
    Disk {
        /// The affected files, as a pattern in which `*` matches any characters. The default is the whole disk.
        files: &str => Value::from,
        /// The time that a read takes.
        read: Duration => constant,
        /// The time that a write takes.
        write: Duration => constant,
        /// The time that a sync takes.
        sync: Duration => constant,
        /// The bandwidth.
        bandwidth: BytesPerSecond => rate,
        /// The probability that a read fails.
        read_error: f64 => Value::from,
        /// The probability that a write fails.
        write_error: f64 => Value::from,
        /// The probability that a sync fails.
        sync_error: f64 => Value::from,
        /// The probability that a read returns wrong bytes.
        corrupt_read: f64 => Value::from,
        /// The probability that a write reaches the wrong place.
        misdirect: f64 => Value::from,
        /// Whether a sync succeeds without making anything durable.
        lying_sync: bool => Value::from,
    }
}

settings! {
    /// The error of the clocks in [`Cluster::clock`](crate::Cluster::clock).
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use seedbed_test::{Clock, Cluster, Node};
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.clock(a, Clock::new().behind(Duration::from_secs(2)).drift_ppm(50_000));
    /// # }
    /// ```
    Clock {
        /// Lets the wall clock and the monotonic clock run fast by this many parts per million, or slow if the number
        /// is negative. It ranges from -500,000 to 1,000,000.
        drift_ppm: i32 => Value::from,
    }
}

impl Clock {
    /// Steps the wall clock forward.
    pub fn ahead(mut self, offset: Duration) -> Clock {
        self.0.insert("offset".to_owned(), time(offset));
        self
    }

    /// Steps the wall clock back.
    pub fn behind(mut self, offset: Duration) -> Clock {
        self.0.insert("offset".to_owned(), format!("-{}ns", offset.as_nanos()).into());
        self
    }
}

settings! {
    /// The kinds of fault of [`Cluster::swarm`](crate::Cluster::swarm). Those from `crashes` to `slow_disks` are on by
    /// default, and the others off. Most take `true`, `false`, or [the only nodes](Affected) that they may hit.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, Node, Swarm};
    /// # fn test(cluster: Cluster, cache: Node) {
    /// cluster.swarm(Swarm::new().partitions(false).wipes(cache));
    /// # }
    /// ```
    Swarm {
        /// The time that the system takes to detect a failure, one second by default. All durations follow it.
        timeout: Duration => time,
        /// Power losses.
        crashes: impl Into<Affected> => affected,
        /// `SIGKILL` and `SIGTERM`.
        kills: impl Into<Affected> => affected,
        /// Pauses and slow processors, also of clients.
        pauses: impl Into<Affected> => affected,
        /// Partitions of any shape, also of clients.
        partitions: impl Into<Affected> => affected,
        /// Lost, duplicated, reordered and delayed packets, and connections that are reset or closed.
        bad_links: impl Into<Affected> => affected,
        /// Futures that are dropped at an await, if they are [`cancellable`](crate::cancellable).
        cancellations: bool => Value::from,
        /// Slow and stalled disks.
        slow_disks: impl Into<Affected> => affected,
        /// Failing writes and syncs. [Supervise](crate::Cluster::supervise) nodes that panic or exit then.
        disk_errors: impl Into<Affected> => affected,
        /// Disks without free space.
        full_disks: impl Into<Affected> => affected,
        /// Bit rot, unreadable sectors and wrong bytes.
        corruption: impl Into<Affected> => affected,
        /// The loss of a whole disk.
        wipes: impl Into<Affected> => affected,
        /// In up to a tenth of the seeds, a minority of the nodes loses power, is isolated or is paused, and
        /// [stays so](crate::Cluster::has_failed_permanently) after the heal. The others must make progress.
        permanent_failures: impl Into<Affected> => affected,
        /// The largest drift of a clock, in parts per million.
        drift_ppm: u32 => Value::from,
        /// The largest offset of a wall clock.
        clock_offset: Duration => time,
    }
}

impl Swarm {
    /// Exempts nodes from power losses, kills, pauses and disk faults, for example a database that is not under test.
    /// Their links can still be disturbed, and their clocks skewed.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, Node, Swarm};
    /// # fn test(cluster: Cluster, database: Node) {
    /// cluster.swarm(Swarm::new().spare(database));
    /// # }
    /// ```
    pub fn spare(mut self, nodes: impl Nodes) -> Swarm {
        add_spared(&mut self.0, nodes);
        self
    }

    /// Aims a part of the faults at the leader, which is the node that has last [emitted](crate::emit) an event of this
    /// type, before or during the swarm. With 20 seeds or more, the test has no verdict unless some run has a leader.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, Swarm};
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct Elected;
    /// # fn test(cluster: Cluster) {
    /// cluster.swarm(Swarm::new().leader::<Elected>());
    /// # }
    /// ```
    pub fn leader<E>(mut self) -> Swarm {
        self.0.insert("leader".to_owned(), events::name::<E>().into());
        self
    }
}

/// The nodes that a kind of fault of a [`Swarm`] may hit: `true` for the usual ones, `false` for none, or some nodes. A
/// fault of the network needs both of its ends among them. No node can be added while a swarm with such a list is
/// active, so [declare](crate::Cluster::declare) it beforehand.
#[derive(Clone, Debug)]
pub struct Affected(Value);

impl From<bool> for Affected {
    fn from(is_on: bool) -> Affected {
        Affected(is_on.into())
    }
}

// A blanket implementation for `Nodes` would overlap with that for `bool`.
macro_rules! affected_from {
    ($($nodes:ty),+) => {$(
        impl From<$nodes> for Affected {
            fn from(nodes: $nodes) -> Affected {
                Affected(nodes.names().into())
            }
        }
    )+};
}

affected_from!(Node, &[Node], Vec<Node>, &Vec<Node>);

impl<const N: usize> From<[Node; N]> for Affected {
    fn from(nodes: [Node; N]) -> Affected {
        Affected(nodes.names().into())
    }
}

settings! {
    /// The kinds of fault of [`Cluster::fault_points`](crate::Cluster::fault_points). All but `read_errors` are on by
    /// default.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, FaultPoints, Node};
    /// # fn test(cluster: Cluster, database: Node) {
    /// cluster.fault_points(FaultPoints::new().spare(database).cancellations(false));
    /// # }
    /// ```
    FaultPoints {
        /// Power losses and kills, at each message and after each change of a file. Turn them off for a service without
        /// a disk.
        crashes: bool => Value::from,
        /// Messages that are late, or lost in a reset or an orderly close of their connection.
        bad_links: bool => Value::from,
        /// Calls that change or sync a file, and fail with `EIO`.
        disk_errors: bool => Value::from,
        /// Calls that read a file or open it for reading, and fail with `EIO`. On Linux that takes a damaged disk and
        /// data that is not in the page cache, so a [`Swarm`] counts it as `corruption`.
        read_errors: bool => Value::from,
        /// Futures that are dropped at an await, if they are [`cancellable`](crate::cancellable).
        cancellations: bool => Value::from,
        /// The longest delay of a message, 40 seconds by default. It should exceed the timeouts of the system.
        delay: Duration => time,
    }
}

impl FaultPoints {
    /// Exempts nodes from power losses, kills, disk errors and cancellations. Their messages to and from other nodes
    /// can still be lost or late.
    pub fn spare(mut self, nodes: impl Nodes) -> FaultPoints {
        add_spared(&mut self.0, nodes);
        self
    }
}

/// What [becomes](crate::Cluster::message) of one message. A TCP connection neither drops nor duplicates one.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum MessageFault {
    /// It is lost.
    Drop,
    /// It arrives when the fault is healed.
    Delay,
    /// It arrives once more when the fault is healed.
    Duplicate,
    /// It arrives once more after the next boot of its receiver.
    DuplicateAfterBoot,
    /// Its connection is reset.
    Reset,
    /// It is lost, and the end that has opened its connection reads the end of the stream.
    Close,
    /// As `Close`, but that end first reads an HTTP response with this status, from 400 to 599.
    Status(u16),
}

impl MessageFault {
    pub(crate) fn value(self) -> Value {
        match self {
            MessageFault::Drop => "drop".into(),
            MessageFault::Delay => "delay".into(),
            MessageFault::Duplicate => "duplicate".into(),
            MessageFault::DuplicateAfterBoot => "duplicate_after_boot".into(),
            MessageFault::Reset => "reset".into(),
            MessageFault::Close => "close".into(),
            MessageFault::Status(status) => json!({ "status": status }),
        }
    }
}

/// How the name server [treats](crate::Cluster::dns) a query.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum DnsAnswer {
    /// It answers with an error.
    Fail,
    /// It does not answer.
    Stall,
    /// It answers with the address that a node had before.
    Stale,
}

impl DnsAnswer {
    pub(crate) fn name(self) -> &'static str {
        match self {
            DnsAnswer::Fail => "fail",
            DnsAnswer::Stall => "stall",
            DnsAnswer::Stale => "stale",
        }
    }
}

/// The [model of a disk](crate::Cluster::file_system). "Disk" in the Seedbed book has a table of the differences.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum FileSystem {
    /// It promises only what POSIX does, and so allows all that the other models do.
    Posix,
    /// ext4 with `data=ordered`.
    Ext4,
    /// XFS.
    Xfs,
    /// Btrfs.
    Btrfs,
}

impl FileSystem {
    pub(crate) fn name(self) -> &'static str {
        match self {
            FileSystem::Posix => "posix",
            FileSystem::Ext4 => "ext4",
            FileSystem::Xfs => "xfs",
            FileSystem::Btrfs => "btrfs",
        }
    }
}
