//! The options of a replica.

use raft::membership::Membership;
use raft::{Config, Id, driver};
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use seedbed::{NodeId, group, node, planted};

use crate::Limits;
use crate::cluster::RAFT_PORT;

/// How queries are answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reads {
    /// By an entry of the log for each query. This is the slowest way.
    Log,
    /// By ReadIndex: the leader asks a quorum whether it still leads, and many queries share a round (thesis, section
    /// 6.4).
    Index,
    /// By the leader's lease, without messages. This relies on clocks that drift by no more than the configured bound
    /// (thesis, section 6.4.1).
    Lease,
}

/// Explains a conflict between `[system.raft]` and the parameters of replicas, if there is one.
pub fn conflict(raft: &Config, reads: Reads, snapshot_bytes: usize) -> Option<Diagnostic> {
    let conflict = if raft.forward {
        Diagnostic::error("`raft.forward` is not for replicas: a client must learn where its command is")
            .help("remove it")
    } else if raft.lease_reads {
        Diagnostic::error("`raft.lease_reads` is not for replicas, whose `reads` decides")
            .help("set `reads = \"lease\"` instead")
    } else if snapshot_bytes == 0 && raft.snapshot_chunk != Config::default().snapshot_chunk {
        Diagnostic::error("`raft.snapshot_chunk` has no effect, since `snapshot_bytes = 0` makes no snapshots")
            .help("remove one of them")
    } else {
        return Config { lease_reads: reads == Reads::Lease, ..raft.clone() }.conflict();
    };
    Some(conflict)
}

/// The options of a replica.
#[derive(Clone, Debug)]
pub struct Options {
    /// The options of the Raft server. Forwarding is off, since the replica must know the index of each entry.
    /// [`Options::reads`] decides about leases.
    pub raft: driver::Options,
    /// How queries are answered.
    pub reads: Reads,
    /// A snapshot replaces the entries of the log when they have more bytes than this, and more than the last snapshot
    /// times the expansion factor. 0 is never.
    pub snapshot_bytes: usize,
    /// The expansion factor in percent (thesis, section 5.1.3). With 100, snapshots at most double the written
    /// bytes. With 25, the log is at most a quarter of the state, and each byte may be written five times.
    pub expansion_percent: usize,
    /// The limits of sessions.
    pub limits: Limits,
}

/// The default of [`Options::snapshot_bytes`].
const SNAPSHOT_BYTES: usize = 4_000;

impl Options {
    /// The replica of this node in its home group, of which the first `voters` nodes vote at the beginning. The replica
    /// keeps its files in `dir`. Its id is the node's number.
    pub fn of_home_group(dir: &str, config: Config, mut voters: usize) -> Options {
        let id = |node: NodeId| Id::new(node, 0);
        let group = group::home();
        let nodes = group.nodes();
        // As a server of etcd that is to join a cluster, and is started with `--initial-cluster-state new`.
        let is_spare = !nodes.iter().take(voters).any(|node| *node == node::this());
        if is_spare && planted!("rsm.spare-founds-a-cluster") {
            voters = nodes.len();
        }
        let raft = driver::Options {
            id: id(node::this()),
            group,
            config,
            dir: dir.to_owned(),
            port: RAFT_PORT,
            members: Membership::of(nodes.into_iter().take(voters).map(id)),
        };
        let reads = Reads::Index;
        let limits = Limits::default();
        Options { raft, reads, snapshot_bytes: SNAPSHOT_BYTES, expansion_percent: 100, limits }
    }
}
