//! The arguments of faults. Their keys are those of scenario files, and the simulator checks their ranges.

use std::time::Duration;

use serde_json::{Map, Value, json};

/// Writes a duration as a scenario file would.
pub(crate) fn time(duration: Duration) -> Value {
    format!("{}ns", duration.as_nanos()).into()
}

/// Writes a distribution that always gives this latency.
fn constant(latency: Duration) -> Value {
    json!({ "constant": time(latency) })
}

fn size(bytes: u64) -> Value {
    format!("{bytes}B").into()
}

fn rate(bytes_per_second: u64) -> Value {
    format!("{bytes_per_second}B/s").into()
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
    /// The changes of [`Injector::link`](crate::Injector::link), such as `Link::new().loss(0.1)`.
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
        /// The bytes per second.
        bandwidth: u64 => rate,
        /// The bytes of the largest packet that is not lost, from 68 to 1499, headers included.
        mtu: u64 => size,
    }
}

settings! {
    /// The changes of [`Injector::disk`](crate::Injector::disk), such as `Disk::new().sync_error(1.0)`.
    Disk {
        /// The affected files, as a pattern in which `*` matches any characters. The default is the whole disk.
        files: &str => Value::from,
        /// The time that a read takes.
        read: Duration => constant,
        /// The time that a write takes.
        write: Duration => constant,
        /// The time that a sync takes.
        sync: Duration => constant,
        /// The bytes per second.
        bandwidth: u64 => rate,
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
    /// The kinds of fault of [`Cluster::swarm`](crate::Cluster::swarm), such as `Swarm::new().crashes(false)`.
    /// Those from `crashes` to `slow_disks` are on by default, and the others off.
    Swarm {
        /// The time that the system takes to detect a failure, one second by default. All durations follow it.
        timeout: Duration => time,
        /// Power losses.
        crashes: bool => Value::from,
        /// `SIGKILL` and `SIGTERM`.
        kills: bool => Value::from,
        /// Pauses and slow processors, also of the client.
        pauses: bool => Value::from,
        /// Partitions of any shape, also of the client.
        partitions: bool => Value::from,
        /// Lost, duplicated, reordered and delayed packets, and connections that are reset or closed.
        bad_links: bool => Value::from,
        /// Futures that are dropped at an await, if they are [`cancellable`](crate::cancellable).
        cancellations: bool => Value::from,
        /// Slow and stalled disks.
        slow_disks: bool => Value::from,
        /// Failing writes and syncs. [Supervise](crate::Cluster::supervise) nodes that panic or exit then.
        disk_errors: bool => Value::from,
        /// Disks without free space.
        full_disks: bool => Value::from,
        /// Bit rot, unreadable sectors and wrong bytes.
        corruption: bool => Value::from,
        /// The loss of a whole disk.
        wipes: bool => Value::from,
        /// The largest drift of a clock, in parts per million.
        drift_ppm: u32 => Value::from,
        /// The largest offset of a wall clock.
        clock_offset: Duration => time,
    }
}

settings! {
    /// The kinds of fault of [`Cluster::fault_points`](crate::Cluster::fault_points). All are on by default.
    ///
    /// ```
    /// # use seedbed_test::{Cluster, FaultPoints, Node};
    /// # fn test(cluster: Cluster, database: Node) {
    /// cluster.fault_points(FaultPoints::new().spare(database).cancellations(false));
    /// # }
    /// ```
    FaultPoints {
        /// Power losses, at each message and after each change of a file. Turn them off for a service without a disk.
        crashes: bool => Value::from,
        /// Messages that are lost or late.
        bad_links: bool => Value::from,
        /// Calls on files that fail with `EIO`.
        disk_errors: bool => Value::from,
        /// Futures that are dropped at an await, if they are [`cancellable`](crate::cancellable).
        cancellations: bool => Value::from,
        /// The longest delay of a message, 40 seconds by default. It should exceed the timeouts of the system.
        delay: Duration => time,
    }
}

impl FaultPoints {
    /// Exempts nodes from power losses, disk errors and cancellations. Their messages to and from other nodes can still
    /// be lost or late.
    pub fn spare(mut self, nodes: impl crate::Nodes) -> FaultPoints {
        if let Value::Array(spared) = self.0.entry("spare").or_insert(json!([])) {
            spared.extend(nodes.names().into_iter().map(Value::from));
        }
        self
    }
}

/// What becomes of one message. A TCP connection neither drops nor duplicates one.
#[derive(Clone, Copy, Debug)]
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
            MessageFault::Status(status) => serde_json::json!({ "status": status }),
        }
    }
}

/// How the name server treats a query.
#[derive(Clone, Copy, Debug)]
pub enum DnsAnswer {
    /// It answers with an error.
    Fail,
    /// It does not answer.
    Stall,
    /// It answers with the address that a node has had before.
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
