//! Faults, represented as data. A fault is a value that can be read from a scenario, applied, undone, printed, counted,
//! and recorded at an exact virtual time.
//!
//! The type parameter determines how a fault refers to nodes. In a scenario file it is `seedbed::scenario::Targets`, in
//! which a target such as `"primary"` is resolved when the fault fires. A resolved fault holds [`NodeId`]s, and a
//! frozen scenario holds plain node names.

mod apply;
mod describe;
mod links;
#[doc(hidden)]
pub mod nemesis;
mod wipe;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use apply::{SystemHooks, apply, undo};
pub use describe::describe;
#[doc(hidden)]
pub use nemesis::Nemesis;
pub use wipe::DirectoryWipe;
#[doc(hidden)]
pub use wipe::Wipe;

use crate::base::{Effects, NodeId, Offset, Size, Time};
use crate::devices::disk::DiskPatch;
pub use crate::devices::disk::Leftover;
use crate::devices::net::LinkPatch;
pub use crate::devices::net::MessageFault;
pub use crate::world::DnsAnswer;

/// A fault. It is undone after the duration given by `for`, or at the latest when the run heals.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Fault<N> {
    /// Cuts the power to the nodes, all at the same instant. Their memory is lost, and unsynced data may be lost. The
    /// nodes restart when the fault is undone.
    Crash(N),
    /// Kills the processes on the nodes. Unsynced data survives in the page cache. The processes restart when the fault
    /// is undone.
    Kill(N),
    /// Sends `SIGTERM` to the programs on the nodes, so that they can shut down gracefully. Nodes that do not serve a
    /// program are killed. When the fault is undone, any remaining processes are killed and the nodes restart.
    Terminate(N),
    /// Kills the processes as `kill` does, and gives the nodes new IP addresses, which they keep after the heal. Their
    /// names follow, and their old addresses refuse connections.
    Readdress(N),
    /// Sends `SIGKILL` to one process of the program on each node. The program's other processes keep running. If the
    /// main process is killed, it is restarted after 100 ms alongside its orphaned children.
    KillProcess {
        /// The affected nodes.
        nodes: N,
        /// A substring of the command line, as `ps` would show it. The seed chooses one of the matching processes. By
        /// default, the main process is killed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        matching: Option<String>,
    },
    /// Crashes the nodes as `crash` does, and restarts them immediately. It does not count against `max_down`.
    CrashRestart(N),
    /// Crashes the nodes and erases their disks, or only one directory if a scenario names that. The nodes restart when
    /// the fault is undone.
    #[schemars(with = "Wipe<N>")]
    Wipe(N),
    /// Crashes the nodes and erases one directory, while the rest of their disks stays. The nodes restart when the
    /// fault is undone. A scenario writes this as `wipe` with a table.
    #[serde(rename(serialize = "wipe"), skip_deserializing)]
    WipeDirectory(DirectoryWipe<N>),
    /// Copies the nodes' disks for a later `restore_disk`, without disturbing the nodes. A snapshot holds what a power
    /// loss could leave at that moment, and replaces the node's previous snapshot.
    SnapshotDisk(N),
    /// Crashes the nodes and reverts their disks to their latest `snapshot_disk`. The nodes restart with the earlier
    /// data when the fault is undone.
    RestoreDisk(N),
    /// Suspends all tasks on the nodes, like a long garbage collection pause. Clocks and the network keep running. The
    /// tasks resume when the fault is undone.
    Pause(N),
    /// Preempts one thread of a program on each node, while its other threads keep running. That is the thread whose
    /// system call or function has triggered the rule, or else the next one that completes a system call. It resumes
    /// when the fault is undone.
    Preempt(N),
    /// Partitions the network, so that nodes in different groups cannot reach each other. Nodes that are not in any
    /// group can still reach all nodes.
    Partition {
        /// The sides of the partition.
        groups: Vec<N>,
        /// What happens to messages in flight.
        #[serde(default)]
        in_flight: InFlight,
    },
    /// Partitions the nodes into a ring in the given order, like Jepsen's majorities-ring. Each node receives messages
    /// only from enough of its nearest neighbours to form a majority with itself. With three nodes, each receives only
    /// from the next.
    Ring(N),
    /// Creates an asymmetric partition, in which messages from `from` to `to` are lost. The opposite direction still
    /// works.
    OneWay {
        /// The senders.
        from: N,
        /// The receivers.
        to: N,
    },
    /// Cuts off each of the nodes from every other node.
    Isolate(N),
    /// Holds back messages from `from` to `to`. They arrive in one burst when the fault is undone.
    Clog {
        /// The senders.
        from: N,
        /// The receivers.
        to: N,
    },
    /// Overrides settings of the links from `from` to `to`.
    Link {
        /// The senders.
        from: N,
        /// The receivers.
        to: N,
        /// The settings to override.
        set: LinkPatch,
    },
    /// Drops, delays or duplicates the one message that has triggered the rule, whose `when` must have `sent` or
    /// `delivered`. On a TCP connection, only a delay and a reset are possible.
    Message(MessageFault),
    /// Resets the TCP connections between two sets of nodes at both ends, whichever end has opened them.
    Reset {
        /// The nodes at one end.
        from: N,
        /// The nodes at the other end.
        to: N,
    },
    /// A firewall or NAT between two sets of nodes forgets their TCP connections. It silently drops the packets of
    /// these in both directions, while new connections work.
    Forget {
        /// The nodes at one end.
        from: N,
        /// The nodes at the other end.
        to: N,
    },
    /// Disturbs the name resolution of the programs on the nodes.
    Dns {
        /// The nodes whose lookups are affected.
        nodes: N,
        /// How their name servers treat a query.
        answer: DnsAnswer,
    },
    /// Fails the one system call that has triggered the rule, whose `when` must have `syscall_entry`. The value is the
    /// name of an error that Linux could return there, such as `ENOSPC`. As on Linux, a sync that fails with `EIO` drops
    /// dirty pages, so a second sync succeeds without saving them.
    Errno(String),
    /// In a cluster test, drops the cancellable future whose event `test.await` has triggered the rule, if it is on one
    /// of these nodes.
    Cancel(N),
    /// Skews the nodes' clocks. The wall clock is stepped by `offset`, and both the wall clock and the monotonic clock
    /// drift by `drift_ppm`. When the fault is undone, the rate and the wall clock are corrected, but the monotonic
    /// clock keeps the time that it gained or lost.
    Clock {
        /// The affected nodes.
        nodes: N,
        /// The amount by which the wall clock is stepped, forward or backward.
        #[serde(default, skip_serializing_if = "Offset::is_zero")]
        offset: Offset,
        /// The drift in parts per million. A positive value makes the clocks run fast, and a negative value makes them
        /// run slow.
        #[serde(default, skip_serializing_if = "is_zero")]
        drift_ppm: i64,
    },
    /// Slows down the nodes' CPUs, so that each poll of a task takes the given time.
    SlowCpu {
        /// The affected nodes.
        nodes: N,
        /// The virtual time that each poll takes.
        poll: Time,
    },
    /// Overrides settings of the nodes' disks.
    Disk {
        /// The affected nodes.
        nodes: N,
        /// A pattern for the affected files, in which `*` matches any characters. By default, the whole disk is
        /// affected.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        files: Option<String>,
        /// The settings to override.
        set: Box<DiskPatch>,
    },
    /// Stalls the nodes' disks, so that no read, write, sync, or change of a name or a length completes. The waiting
    /// operations complete when the fault is undone.
    DiskStall(N),
    /// Makes the next sync abort the file system's journal. After that, either all modifications fail with EROFS or all
    /// calls fail with EIO, depending on the file system. When the fault is undone, each node whose journal was aborted
    /// is rebooted.
    AbortJournal(N),
    /// Limits the free space on the nodes' disks. Writes that need more space fail with ENOSPC.
    DiskFull {
        /// The affected nodes.
        nodes: N,
        /// The amount of free space that remains.
        #[serde(default)]
        free: Size,
    },
    /// Flips one bit in each of a number of durable sectors (bit rot). The damage persists until the sector is
    /// overwritten.
    BitRot {
        /// The affected nodes.
        nodes: N,
        /// The number of sectors to damage on each node.
        #[serde(default = "one_sector")]
        sectors: u64,
        /// A pattern for the affected files, in which `*` matches any characters.
        #[serde(default = "all_files")]
        files: String,
    },
    /// Makes a number of durable sectors unreadable (latent sector errors). A sector stays unreadable until it is
    /// completely overwritten.
    BadSectors {
        /// The affected nodes.
        nodes: N,
        /// The number of sectors to damage on each node.
        #[serde(default = "one_sector")]
        sectors: u64,
        /// A pattern for the affected files, in which `*` matches any characters.
        #[serde(default = "all_files")]
        files: String,
    },
    /// Kills the processes and immediately restarts them with different parameters, such as another `version`. By
    /// default the nodes keep these after the run heals, because few data formats can be downgraded.
    Reconfigure {
        /// The affected nodes.
        nodes: N,
        /// Keys of `[system]` and their new values.
        #[schemars(with = "BTreeMap<String, serde_json::Value>")]
        with: toml::Table,
        /// Whether the change is undone when the fault ends, by another kill and restart.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        temporary: bool,
    },
    /// Runs one of the system's actions on an operator node, such as adding a server or moving a shard.
    Action {
        /// The name of the action.
        name: String,
        /// The arguments of the action.
        #[serde(default, skip_serializing_if = "toml::Table::is_empty")]
        #[schemars(with = "BTreeMap<String, serde_json::Value>")]
        args: toml::Table,
        /// The operator nodes that may run the action; by default, all of them. The first one that is up runs it.
        #[serde(default = "none::<N>", skip_serializing_if = "Option::is_none")]
        on: Option<N>,
    },
    /// Enables the failpoints whose names match a pattern, in which `*` matches any characters.
    Failpoints(String),
    /// Multiplies the `rate` of each open-loop workload by this factor.
    Load(f64),
}

/// Clocks run between half and twice as fast as true time.
#[doc(hidden)]
pub const MAX_DRIFT_PPM: i64 = 1_000_000;
/// See [`MAX_DRIFT_PPM`].
#[doc(hidden)]
pub const MIN_DRIFT_PPM: i64 = -500_000;

/// Unlike a plain `#[serde(default)]`, this default does not require `N: Default`.
fn none<N>() -> Option<N> {
    None
}

fn one_sector() -> u64 {
    1
}

fn all_files() -> String {
    "*".to_owned()
}

fn is_zero(n: &i64) -> bool {
    *n == 0
}

/// What happens to messages that are in flight when a partition begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum InFlight {
    /// The messages are lost.
    #[default]
    Drop,
    /// The messages are still delivered.
    Deliver,
}

/// Shows whether a fault has had any effect. The function reads a counter, which the harness compares at the start and
/// at the end of the fault. If the counter has not grown, the fault is reported as idle, with the text as the reason.
pub(crate) type Evidence = (fn(&Effects) -> u64, &'static str);

impl<N> Fault<N> {
    /// Returns the fault's key under `do`, which is also the name of its counter.
    pub fn name(&self) -> &'static str {
        match self {
            Fault::Crash(_) => "crash",
            Fault::Kill(_) => "kill",
            Fault::Terminate(_) => "terminate",
            Fault::Readdress(_) => "readdress",
            Fault::KillProcess { .. } => "kill_process",
            Fault::CrashRestart(_) => "crash_restart",
            Fault::Wipe(_) | Fault::WipeDirectory(_) => "wipe",
            Fault::SnapshotDisk(_) => "snapshot_disk",
            Fault::RestoreDisk(_) => "restore_disk",
            Fault::Pause(_) => "pause",
            Fault::Preempt(_) => "preempt",
            Fault::Partition { .. } => "partition",
            Fault::Ring(_) => "ring",
            Fault::OneWay { .. } => "one_way",
            Fault::Isolate(_) => "isolate",
            Fault::Clog { .. } => "clog",
            Fault::Link { .. } => "link",
            Fault::Message(_) => "message",
            Fault::Reset { .. } => "reset",
            Fault::Forget { .. } => "forget",
            Fault::Dns { .. } => "dns",
            Fault::Errno(_) => "errno",
            Fault::Cancel(_) => "cancel",
            Fault::Clock { .. } => "clock",
            Fault::SlowCpu { .. } => "slow_cpu",
            Fault::Disk { .. } => "disk",
            Fault::DiskStall(_) => "disk_stall",
            Fault::AbortJournal(_) => "abort_journal",
            Fault::DiskFull { .. } => "disk_full",
            Fault::BitRot { .. } => "bit_rot",
            Fault::BadSectors { .. } => "bad_sectors",
            Fault::Reconfigure { .. } => "reconfigure",
            Fault::Action { .. } => "action",
            Fault::Failpoints(_) => "failpoints",
            Fault::Load(_) => "load",
        }
    }

    /// The names of all faults.
    pub const NAMES: [&'static str; 35] = [
        "crash",
        "kill",
        "terminate",
        "readdress",
        "kill_process",
        "crash_restart",
        "wipe",
        "snapshot_disk",
        "restore_disk",
        "pause",
        "preempt",
        "partition",
        "ring",
        "one_way",
        "isolate",
        "clog",
        "link",
        "message",
        "reset",
        "forget",
        "dns",
        "errno",
        "cancel",
        "clock",
        "slow_cpu",
        "disk",
        "disk_stall",
        "abort_journal",
        "disk_full",
        "bit_rot",
        "bad_sectors",
        "reconfigure",
        "action",
        "failpoints",
        "load",
    ];

    /// All its node lists, in the order in which they are written.
    #[doc(hidden)]
    pub fn targets(&self) -> Vec<&N> {
        match self {
            Fault::Crash(nodes)
            | Fault::Kill(nodes)
            | Fault::Terminate(nodes)
            | Fault::Readdress(nodes)
            | Fault::CrashRestart(nodes)
            | Fault::Wipe(nodes)
            | Fault::WipeDirectory(DirectoryWipe { nodes, .. })
            | Fault::SnapshotDisk(nodes)
            | Fault::RestoreDisk(nodes)
            | Fault::Pause(nodes)
            | Fault::Preempt(nodes)
            | Fault::Cancel(nodes)
            | Fault::Ring(nodes)
            | Fault::Isolate(nodes)
            | Fault::Dns { nodes, .. }
            | Fault::Clock { nodes, .. }
            | Fault::SlowCpu { nodes, .. }
            | Fault::Disk { nodes, .. }
            | Fault::DiskStall(nodes)
            | Fault::AbortJournal(nodes)
            | Fault::DiskFull { nodes, .. }
            | Fault::BitRot { nodes, .. }
            | Fault::BadSectors { nodes, .. }
            | Fault::KillProcess { nodes, .. }
            | Fault::Reconfigure { nodes, .. } => vec![nodes],
            Fault::Partition { groups, .. } => groups.iter().collect(),
            Fault::OneWay { from, to }
            | Fault::Clog { from, to }
            | Fault::Link { from, to, .. }
            | Fault::Reset { from, to }
            | Fault::Forget { from, to } => vec![from, to],
            Fault::Action { on, .. } => on.iter().collect(),
            Fault::Message(_) | Fault::Errno(_) | Fault::Failpoints(_) | Fault::Load(_) => Vec::new(),
        }
    }

    /// Maps the targets of the fault. `rename` is called in the order of [`Fault::targets`].
    #[doc(hidden)]
    pub fn map<M>(self, mut rename: impl FnMut(N) -> M) -> Fault<M> {
        match self {
            Fault::Crash(nodes) => Fault::Crash(rename(nodes)),
            Fault::Kill(nodes) => Fault::Kill(rename(nodes)),
            Fault::Terminate(nodes) => Fault::Terminate(rename(nodes)),
            Fault::Readdress(nodes) => Fault::Readdress(rename(nodes)),
            Fault::KillProcess { nodes, matching } => Fault::KillProcess { nodes: rename(nodes), matching },
            Fault::CrashRestart(nodes) => Fault::CrashRestart(rename(nodes)),
            Fault::Wipe(nodes) => Fault::Wipe(rename(nodes)),
            Fault::WipeDirectory(DirectoryWipe { nodes, directory, leaves }) => {
                Fault::WipeDirectory(DirectoryWipe { nodes: rename(nodes), directory, leaves })
            }
            Fault::SnapshotDisk(nodes) => Fault::SnapshotDisk(rename(nodes)),
            Fault::RestoreDisk(nodes) => Fault::RestoreDisk(rename(nodes)),
            Fault::Pause(nodes) => Fault::Pause(rename(nodes)),
            Fault::Preempt(nodes) => Fault::Preempt(rename(nodes)),
            Fault::Partition { groups, in_flight } => {
                Fault::Partition { groups: groups.into_iter().map(rename).collect(), in_flight }
            }
            Fault::Ring(nodes) => Fault::Ring(rename(nodes)),
            Fault::OneWay { from, to } => Fault::OneWay { from: rename(from), to: rename(to) },
            Fault::Isolate(nodes) => Fault::Isolate(rename(nodes)),
            Fault::Clog { from, to } => Fault::Clog { from: rename(from), to: rename(to) },
            Fault::Link { from, to, set } => Fault::Link { from: rename(from), to: rename(to), set },
            Fault::Clock { nodes, offset, drift_ppm } => Fault::Clock { nodes: rename(nodes), offset, drift_ppm },
            Fault::SlowCpu { nodes, poll } => Fault::SlowCpu { nodes: rename(nodes), poll },
            Fault::Disk { nodes, files, set } => Fault::Disk { nodes: rename(nodes), files, set },
            Fault::DiskStall(nodes) => Fault::DiskStall(rename(nodes)),
            Fault::AbortJournal(nodes) => Fault::AbortJournal(rename(nodes)),
            Fault::DiskFull { nodes, free } => Fault::DiskFull { nodes: rename(nodes), free },
            Fault::BitRot { nodes, sectors, files } => Fault::BitRot { nodes: rename(nodes), sectors, files },
            Fault::BadSectors { nodes, sectors, files } => Fault::BadSectors { nodes: rename(nodes), sectors, files },
            Fault::Reconfigure { nodes, with, temporary } => {
                Fault::Reconfigure { nodes: rename(nodes), with, temporary }
            }
            Fault::Action { name, args, on } => Fault::Action { name, args, on: on.map(rename) },
            Fault::Message(fault) => Fault::Message(fault),
            Fault::Reset { from, to } => Fault::Reset { from: rename(from), to: rename(to) },
            Fault::Forget { from, to } => Fault::Forget { from: rename(from), to: rename(to) },
            Fault::Dns { nodes, answer } => Fault::Dns { nodes: rename(nodes), answer },
            Fault::Errno(name) => Fault::Errno(name),
            Fault::Cancel(nodes) => Fault::Cancel(rename(nodes)),
            Fault::Failpoints(points) => Fault::Failpoints(points),
            Fault::Load(factor) => Fault::Load(factor),
        }
    }

    /// Whether the fault has no duration, and so nothing to undo.
    #[doc(hidden)]
    pub fn is_momentary(&self) -> bool {
        matches!(
            self,
            Fault::CrashRestart(_)
                | Fault::SnapshotDisk(_)
                | Fault::KillProcess { .. }
                | Fault::Reconfigure { temporary: false, .. }
                | Fault::Message(
                    MessageFault::Drop | MessageFault::Reset | MessageFault::Close | MessageFault::Status(_)
                )
                | Fault::Reset { .. }
                | Fault::Errno(_)
                | Fault::Cancel(_)
                | Fault::Action { .. }
                | Fault::BitRot { .. }
                | Fault::BadSectors { .. }
        )
    }

    /// The counter of the fault's effects, if it has one.
    #[doc(hidden)]
    pub fn evidence(&self) -> Option<Evidence> {
        match self {
            Fault::Partition { .. } | Fault::Ring(_) | Fault::OneWay { .. } | Fault::Isolate(_) => {
                Some((|effects| effects.partitioned, "no message was stopped"))
            }
            Fault::Clog { .. } => Some((|effects| effects.held, "no message was held")),
            Fault::Forget { .. } => Some((|effects| effects.forgotten, "the connections were not used again")),
            Fault::Dns { .. } => Some((|effects| effects.dns_faulted, "no lookup was affected")),
            Fault::Pause(_) => Some((|effects| effects.stalled, "no task was ready on the nodes")),
            Fault::Preempt(_) => Some((|effects| effects.preempted, "no thread of a program ran on the nodes")),
            // No counter shows a change of latency or bandwidth.
            Fault::Link { set, .. } if changes_link_speed(set) => None,
            Fault::Disk { set, .. } if changes_disk_speed(set) => None,
            Fault::Link { .. } => Some((affected_messages, "no message was affected")),
            Fault::Disk { .. } => Some((affected_disk_operations, "no operation was affected")),
            Fault::RestoreDisk(_) => Some((|effects| effects.reverted, "nothing was written since the snapshot")),
            Fault::DiskStall(_) => Some((|effects| effects.disk_stalled, "no operation waited")),
            Fault::AbortJournal(_) => Some((|effects| effects.aborted, "nothing was synced")),
            Fault::DiskFull { .. } => {
                Some((|effects| effects.disk_full + effects.short_writes, "no write ran out of space"))
            }
            Fault::Failpoints(_) => Some((|effects| effects.failpoints_fired, "no such failpoint fired")),
            _ => None,
        }
    }
}

fn changes_link_speed(patch: &LinkPatch) -> bool {
    patch.latency.is_some() || patch.bandwidth.is_some()
}

fn changes_disk_speed(patch: &DiskPatch) -> bool {
    patch.read.is_some() || patch.write.is_some() || patch.sync.is_some() || patch.bandwidth.is_some()
}

fn affected_messages(effects: &Effects) -> u64 {
    effects.lost + effects.duplicated + effects.reordered + effects.queued + effects.overflowed + effects.too_large
}

fn affected_disk_operations(effects: &Effects) -> u64 {
    let failed = effects.read_errors + effects.write_errors + effects.sync_errors;
    let silently_wrong = effects.corrupt_reads + effects.misdirected + effects.lies;
    let limited = effects.disk_queued + effects.disk_full + effects.short_writes;
    failed + silently_wrong + limited
}

impl Fault<Vec<NodeId>> {
    /// The nodes that the fault makes unusable for as long as it lasts, which the fault budget counts.
    #[doc(hidden)]
    pub fn takes_down(&self) -> &[NodeId] {
        match self {
            Fault::AbortJournal(nodes) => nodes,
            _ => self.stops(),
        }
    }

    /// The nodes that the fault stops, and that boot when it ends.
    #[doc(hidden)]
    pub fn stops(&self) -> &[NodeId] {
        match self {
            Fault::Crash(nodes)
            | Fault::Kill(nodes)
            | Fault::Terminate(nodes)
            | Fault::Readdress(nodes)
            | Fault::Wipe(nodes)
            | Fault::WipeDirectory(DirectoryWipe { nodes, .. })
            | Fault::RestoreDisk(nodes) => nodes,
            _ => &[],
        }
    }

    /// The nodes whose disks may lose data silently.
    #[doc(hidden)]
    pub fn damages(&self) -> &[NodeId] {
        match self {
            Fault::Wipe(nodes)
            | Fault::WipeDirectory(DirectoryWipe { nodes, .. })
            | Fault::RestoreDisk(nodes)
            | Fault::BitRot { nodes, .. }
            | Fault::BadSectors { nodes, .. } => nodes,
            Fault::Disk { nodes, set, .. } if set.can_lose_silently() => nodes,
            _ => &[],
        }
    }

    /// The nodes that lose their memory. None of them may be a protected node.
    #[doc(hidden)]
    pub fn destroys(&self) -> &[NodeId] {
        match self {
            Fault::Crash(nodes)
            | Fault::Kill(nodes)
            | Fault::Terminate(nodes)
            | Fault::Readdress(nodes)
            | Fault::CrashRestart(nodes)
            | Fault::Wipe(nodes)
            | Fault::WipeDirectory(DirectoryWipe { nodes, .. })
            | Fault::RestoreDisk(nodes)
            | Fault::AbortJournal(nodes)
            | Fault::KillProcess { nodes, .. }
            | Fault::Reconfigure { nodes, .. } => nodes,
            _ => &[],
        }
    }
}
