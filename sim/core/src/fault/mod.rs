//! Faults as data: every fault is one value that can be read from a scenario, applied, undone, printed, counted, and
//! recorded at an exact virtual time.
//!
//! The type parameter names the nodes: `seedbed::scenario::Targets` in a scenario file, where `"primary"` is resolved
//! when the fault fires; [`NodeId`]s after that; plain names in a frozen file.

mod apply;
mod bridge;
mod describe;
#[doc(hidden)]
pub mod nemesis;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use apply::{SystemHooks, apply, undo};
pub use bridge::Bridge;
pub use describe::describe;
pub use nemesis::Nemesis;

use crate::base::{Effects, NodeId, Offset, Size, Time};
use crate::devices::disk::DiskPatch;
use crate::devices::net::LinkPatch;

/// A fault. It is undone when its `for` is over, and at the latest when the run heals.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Fault<N> {
    /// The machines lose power, all at the same instant: memory and unsynced data are lost. Undone: they start again.
    Crash(N),
    /// The processes are killed; the machines keep their unsynced data. Undone: the processes start again.
    Kill(N),
    /// The programs that the nodes serve get `SIGTERM`, and may stop gracefully; other nodes are killed. Undone: what
    /// still runs is killed, and the processes start again.
    Terminate(N),
    /// One process of the program that each node serves gets `SIGKILL`, and its other processes go on. A main process
    /// is started again after 100 ms, beside its orphans.
    KillProcess {
        /// The nodes.
        nodes: N,
        /// A part of the command line that `ps` would show. The seed chooses among the processes that have it. Without
        /// this key, the main process is killed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        matching: Option<String>,
    },
    /// The machines lose power and boot again at once: memory and unsynced data are lost.
    PowerCycle(N),
    /// The nodes crash and lose their disks too. Undone: they restart, empty.
    Wipe(N),
    /// The nodes' tasks stop running, as in a long garbage collection pause; clocks and network continue. Undone: they
    /// resume.
    Pause(N),
    /// A network partition: only nodes of the same group reach each other; nodes in no group reach all nodes.
    Partition {
        /// The sides.
        groups: Vec<N>,
        /// What happens to messages in flight.
        #[serde(default)]
        in_flight: InFlight,
    },
    /// The nodes form a ring, in this order. Each node receives only from its nearest neighbours, up to a majority with
    /// itself (Jepsen's majorities-ring). Of three nodes, each receives only from the next.
    Ring(N),
    /// An asymmetric partition: messages from `from` to `to` are lost; the other direction works.
    OneWay {
        /// The senders.
        from: N,
        /// The receivers.
        to: N,
        /// What happens to messages in flight.
        #[serde(default)]
        in_flight: InFlight,
    },
    /// Each of the nodes is cut off from every other node.
    Isolate(N),
    /// Messages from `from` to `to` are held, and arrive in one burst when the fault is undone.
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
        /// The changed settings.
        set: LinkPatch,
    },
    /// Skews the nodes' clocks: wall clocks are stepped by `offset`, and both clocks run faster or slower by
    /// `drift_ppm`. Undone: the rate and the wall clocks are correct again; a monotonic clock keeps its gain or loss.
    Clock {
        /// The affected nodes.
        nodes: N,
        /// The step of the wall clock, forward or backward.
        #[serde(default, skip_serializing_if = "Offset::is_zero")]
        offset: Offset,
        /// The drift in parts per million: positive is fast, negative is slow.
        #[serde(default, skip_serializing_if = "is_zero")]
        drift_ppm: i64,
    },
    /// Each poll on the nodes takes this long.
    SlowCpu {
        /// The affected nodes.
        nodes: N,
        /// The virtual time of one poll.
        poll: Time,
    },
    /// Overrides settings of the nodes' disks.
    Disk {
        /// The affected nodes.
        nodes: N,
        /// The changed settings.
        set: Box<DiskPatch>,
    },
    /// No read, write or sync on the nodes' disks completes. Undone: the waiting operations complete.
    DiskStall(N),
    /// The next commit of the file system's journal fails, in the next sync, and ends the file system: all changes then
    /// fail with EROFS, or all calls with EIO. Undone: a node whose file system has ended is rebooted.
    AbortJournal(N),
    /// Limits the free space on the nodes' disks; writes beyond it fail with ENOSPC.
    DiskFull {
        /// The affected nodes.
        nodes: N,
        /// The free space that is left.
        #[serde(default)]
        free: Size,
    },
    /// Bit rot: one bit flips in each of some durable sectors. The damage stays until the sector is written again.
    BitRot {
        /// The affected nodes.
        nodes: N,
        /// The number of sectors on each node.
        #[serde(default = "one_sector")]
        sectors: u64,
        /// The affected files; `*` matches any characters.
        #[serde(default = "all_files")]
        files: String,
    },
    /// Some durable sectors become unreadable until they are overwritten as a whole (latent sector errors).
    BadSectors {
        /// The affected nodes.
        nodes: N,
        /// The number of sectors on each node.
        #[serde(default = "one_sector")]
        sectors: u64,
        /// The affected files; `*` matches any characters.
        #[serde(default = "all_files")]
        files: String,
    },
    /// The machines lose power and boot again at once with other parameters. Undone: another power cycle restores the
    /// former ones.
    Reconfigure {
        /// The affected nodes.
        nodes: N,
        /// Keys of `[system]` and their new values.
        #[schemars(with = "BTreeMap<String, serde_json::Value>")]
        with: toml::Table,
    },
    /// The processes are killed, and start again at once with another value of the system's parameter `version`. They
    /// keep the version after the heal, since few formats can be downgraded.
    RestartAs {
        /// The affected nodes.
        nodes: N,
        /// The version of their code.
        version: String,
    },
    /// An operator runs an action of the system, such as adding a server or moving a shard.
    Action {
        /// The name of the system's action.
        name: String,
        /// The action's own arguments.
        #[serde(default, skip_serializing_if = "toml::Table::is_empty")]
        #[schemars(with = "BTreeMap<String, serde_json::Value>")]
        args: toml::Table,
        /// The operators to choose from; all by default. The first one that is up runs the action.
        #[serde(default = "none::<N>", skip_serializing_if = "Option::is_none")]
        on: Option<N>,
    },
    /// Enables the failpoints whose names match; `*` matches any characters.
    Buggify(String),
}

/// Clocks run between half and twice as fast as true time.
#[doc(hidden)]
pub const MAX_DRIFT_PPM: i64 = 1_000_000;
/// See [`MAX_DRIFT_PPM`].
#[doc(hidden)]
pub const MIN_DRIFT_PPM: i64 = -500_000;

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

/// The effect of a partition on the messages in flight at its beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum InFlight {
    /// They are lost.
    #[default]
    Drop,
    /// They arrive.
    Deliver,
}

/// A counter of a fault's effects, and the explanation if the counter does not grow.
pub(crate) type Evidence = (fn(&Effects) -> u64, &'static str);

impl<N> Fault<N> {
    /// The fault's key under `do`, which is also the name of its counter.
    pub fn name(&self) -> &'static str {
        match self {
            Fault::Crash(_) => "crash",
            Fault::Kill(_) => "kill",
            Fault::Terminate(_) => "terminate",
            Fault::KillProcess { .. } => "kill_process",
            Fault::PowerCycle(_) => "power_cycle",
            Fault::Wipe(_) => "wipe",
            Fault::Pause(_) => "pause",
            Fault::Partition { .. } => "partition",
            Fault::Ring(_) => "ring",
            Fault::OneWay { .. } => "one_way",
            Fault::Isolate(_) => "isolate",
            Fault::Clog { .. } => "clog",
            Fault::Link { .. } => "link",
            Fault::Clock { .. } => "clock",
            Fault::SlowCpu { .. } => "slow_cpu",
            Fault::Disk { .. } => "disk",
            Fault::DiskStall(_) => "disk_stall",
            Fault::AbortJournal(_) => "abort_journal",
            Fault::DiskFull { .. } => "disk_full",
            Fault::BitRot { .. } => "bit_rot",
            Fault::BadSectors { .. } => "bad_sectors",
            Fault::Reconfigure { .. } => "reconfigure",
            Fault::RestartAs { .. } => "restart_as",
            Fault::Action { .. } => "action",
            Fault::Buggify(_) => "buggify",
        }
    }

    /// The names of all faults.
    pub const NAMES: [&'static str; 25] = [
        "crash",
        "kill",
        "terminate",
        "kill_process",
        "power_cycle",
        "wipe",
        "pause",
        "partition",
        "ring",
        "one_way",
        "isolate",
        "clog",
        "link",
        "clock",
        "slow_cpu",
        "disk",
        "disk_stall",
        "abort_journal",
        "disk_full",
        "bit_rot",
        "bad_sectors",
        "reconfigure",
        "restart_as",
        "action",
        "buggify",
    ];

    /// All its node lists, in the order in which they are written.
    #[doc(hidden)]
    pub fn targets(&self) -> Vec<&N> {
        match self {
            Fault::Crash(nodes)
            | Fault::Kill(nodes)
            | Fault::Terminate(nodes)
            | Fault::PowerCycle(nodes)
            | Fault::Wipe(nodes)
            | Fault::Pause(nodes)
            | Fault::Ring(nodes)
            | Fault::Isolate(nodes)
            | Fault::Clock { nodes, .. }
            | Fault::SlowCpu { nodes, .. }
            | Fault::Disk { nodes, .. }
            | Fault::DiskStall(nodes)
            | Fault::AbortJournal(nodes)
            | Fault::DiskFull { nodes, .. }
            | Fault::BitRot { nodes, .. }
            | Fault::BadSectors { nodes, .. }
            | Fault::KillProcess { nodes, .. }
            | Fault::RestartAs { nodes, .. }
            | Fault::Reconfigure { nodes, .. } => vec![nodes],
            Fault::Partition { groups, .. } => groups.iter().collect(),
            Fault::OneWay { from, to, .. } | Fault::Clog { from, to } | Fault::Link { from, to, .. } => vec![from, to],
            Fault::Action { on, .. } => on.iter().collect(),
            Fault::Buggify(_) => Vec::new(),
        }
    }

    /// Maps the targets of the fault. `rename` is called in the order of [`Fault::targets`].
    #[doc(hidden)]
    pub fn map<M>(self, mut rename: impl FnMut(N) -> M) -> Fault<M> {
        match self {
            Fault::Crash(nodes) => Fault::Crash(rename(nodes)),
            Fault::Kill(nodes) => Fault::Kill(rename(nodes)),
            Fault::Terminate(nodes) => Fault::Terminate(rename(nodes)),
            Fault::KillProcess { nodes, matching } => Fault::KillProcess { nodes: rename(nodes), matching },
            Fault::PowerCycle(nodes) => Fault::PowerCycle(rename(nodes)),
            Fault::Wipe(nodes) => Fault::Wipe(rename(nodes)),
            Fault::Pause(nodes) => Fault::Pause(rename(nodes)),
            Fault::Partition { groups, in_flight } => {
                Fault::Partition { groups: groups.into_iter().map(rename).collect(), in_flight }
            }
            Fault::Ring(nodes) => Fault::Ring(rename(nodes)),
            Fault::OneWay { from, to, in_flight } => Fault::OneWay { from: rename(from), to: rename(to), in_flight },
            Fault::Isolate(nodes) => Fault::Isolate(rename(nodes)),
            Fault::Clog { from, to } => Fault::Clog { from: rename(from), to: rename(to) },
            Fault::Link { from, to, set } => Fault::Link { from: rename(from), to: rename(to), set },
            Fault::Clock { nodes, offset, drift_ppm } => Fault::Clock { nodes: rename(nodes), offset, drift_ppm },
            Fault::SlowCpu { nodes, poll } => Fault::SlowCpu { nodes: rename(nodes), poll },
            Fault::Disk { nodes, set } => Fault::Disk { nodes: rename(nodes), set },
            Fault::DiskStall(nodes) => Fault::DiskStall(rename(nodes)),
            Fault::AbortJournal(nodes) => Fault::AbortJournal(rename(nodes)),
            Fault::DiskFull { nodes, free } => Fault::DiskFull { nodes: rename(nodes), free },
            Fault::BitRot { nodes, sectors, files } => Fault::BitRot { nodes: rename(nodes), sectors, files },
            Fault::BadSectors { nodes, sectors, files } => Fault::BadSectors { nodes: rename(nodes), sectors, files },
            Fault::Reconfigure { nodes, with } => Fault::Reconfigure { nodes: rename(nodes), with },
            Fault::RestartAs { nodes, version } => Fault::RestartAs { nodes: rename(nodes), version },
            Fault::Action { name, args, on } => Fault::Action { name, args, on: on.map(rename) },
            Fault::Buggify(points) => Fault::Buggify(points),
        }
    }

    /// The parameters of the system that the fault replaces.
    #[doc(hidden)]
    pub fn parameters(&self) -> Option<toml::Table> {
        match self {
            Fault::Reconfigure { with, .. } => Some(with.clone()),
            Fault::RestartAs { version, .. } => {
                Some(toml::Table::from_iter([("version".to_owned(), version.as_str().into())]))
            }
            _ => None,
        }
    }

    /// Whether the fault has no duration, and so nothing to undo.
    #[doc(hidden)]
    pub fn is_momentary(&self) -> bool {
        matches!(
            self,
            Fault::PowerCycle(_)
                | Fault::KillProcess { .. }
                | Fault::RestartAs { .. }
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
            Fault::Pause(_) => Some((|effects| effects.stalled, "no task was ready on the nodes")),
            // No counter shows a change of latency or bandwidth.
            Fault::Link { set, .. } if set.latency.is_none() && set.bandwidth.is_none() => Some((
                |effects| {
                    effects.lost
                        + effects.duplicated
                        + effects.reordered
                        + effects.corrupted
                        + effects.queued
                        + effects.overflowed
                },
                "no message was affected",
            )),
            // Nor a change of a disk's latency or bandwidth.
            Fault::Disk { set, .. }
                if set.read.is_none() && set.write.is_none() && set.sync.is_none() && set.bandwidth.is_none() =>
            {
                Some((
                    |effects| {
                        effects.read_errors
                            + effects.write_errors
                            + effects.sync_errors
                            + effects.corrupt_reads
                            + effects.misdirected
                            + effects.lies
                            + effects.disk_queued
                            + effects.disk_full
                            + effects.short_writes
                    },
                    "no operation was affected",
                ))
            }
            Fault::DiskStall(_) => Some((|effects| effects.disk_stalled, "no operation waited")),
            Fault::AbortJournal(_) => Some((|effects| effects.aborted, "nothing was synced")),
            Fault::DiskFull { .. } => {
                Some((|effects| effects.disk_full + effects.short_writes, "no write ran out of space"))
            }
            Fault::Buggify(_) => Some((|effects| effects.buggified, "no such failpoint fired")),
            _ => None,
        }
    }
}

impl Fault<Vec<NodeId>> {
    /// The nodes that it takes down for as long as it lasts, which the fault budget counts.
    #[doc(hidden)]
    pub fn takes_down(&self) -> &[NodeId] {
        match self {
            Fault::Crash(nodes)
            | Fault::Kill(nodes)
            | Fault::Terminate(nodes)
            | Fault::Wipe(nodes)
            | Fault::AbortJournal(nodes) => nodes,
            _ => &[],
        }
    }

    /// The nodes whose disks may lose data silently.
    #[doc(hidden)]
    pub fn damages(&self) -> &[NodeId] {
        match self {
            Fault::Wipe(nodes) | Fault::BitRot { nodes, .. } | Fault::BadSectors { nodes, .. } => nodes,
            Fault::Disk { nodes, set } if set.can_lose_silently() => nodes,
            _ => &[],
        }
    }

    /// The nodes that lose their memory, which protected nodes must not.
    #[doc(hidden)]
    pub fn destroys(&self) -> &[NodeId] {
        match self {
            Fault::Crash(nodes)
            | Fault::Kill(nodes)
            | Fault::Terminate(nodes)
            | Fault::PowerCycle(nodes)
            | Fault::Wipe(nodes)
            | Fault::AbortJournal(nodes)
            | Fault::KillProcess { nodes, .. }
            | Fault::RestartAs { nodes, .. }
            | Fault::Reconfigure { nodes, .. } => nodes,
            _ => &[],
        }
    }
}
