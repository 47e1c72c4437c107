//! The commands and queries of the master, and its replies.

use std::time::Duration;

use seedbed::NodeId;
use serde::{Deserialize, Serialize};

use crate::chunk::Origin;
use crate::namespace::NameError;
use crate::{FileId, Handle, Version};

/// The master's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Policy {
    /// The replication goal of a chunk.
    pub replicas: usize,
    /// A chunk with fewer live, intact replicas is re-replicated before its next mutation.
    pub least: usize,
    /// How long a lease is.
    pub lease: Duration,
    /// A chunkserver that has not reported for so long serves nothing.
    pub silence: Duration,
    /// How long a chunk may be frozen while it is cloned, or while a snapshot waits for it.
    pub freeze: Duration,
    /// How long a deleted file can be restored before it is garbage-collected.
    pub trash: Duration,
    /// The bytes of a chunk.
    pub chunk_bytes: u64,
}

/// What changes the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A chunkserver has opened its disk: [`Reply::Incarnation`].
    Register,
    /// Makes an empty file: [`Reply::Done`].
    Create(String),
    /// Deletes a file or a directory: [`Reply::Done`].
    Delete(String),
    /// Gives a file or a directory another name: [`Reply::Done`].
    Rename(String, String),
    /// Makes a copy-on-write snapshot of a file or a directory: [`Reply::Done`], or [`Reply::Later`] until its leases
    /// are revoked.
    Snapshot(String, String),
    /// A client wants to write the chunk of that number: [`Reply::Located`]. The next chunk of a file is made, and a
    /// chunk that a snapshot shares is copied; one after the next is [`Reply::TooFar`]. [`Reply::Full`], or
    /// [`Reply::Later`] if too few servers are live.
    Prepare(String, u32),
    /// A chunkserver asks for the lease of a chunk, or for its extension: [`Reply::Claimed`].
    Claim {
        /// The chunk.
        handle: Handle,
        /// The server, and its incarnation.
        by: (NodeId, u64),
        /// The version of the lease that it has; 0 if it has none, whatever the master knows.
        has: Version,
    },
    /// All members have adopted the version: the chunk is complete, and unreachable members are excluded.
    /// [`Reply::Done`].
    Complete(Handle, Version),
    /// The primary gives its lease up: [`Reply::Done`].
    Resign {
        /// The chunk.
        handle: Handle,
        /// The version of the lease.
        version: Version,
        /// The members that failed to apply a mutation.
        missing: Vec<NodeId>,
    },
    /// A chunkserver's heartbeat: [`Reply::Instructions`].
    Report(Report),
}

/// The reply to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// A number that is higher than any that was given out before.
    Incarnation(u64),
    /// Done.
    Done,
    /// Not yet: the same command may do it soon.
    Later,
    /// The name is refused.
    Refused(NameError),
    /// The file has only so many chunks: those that come before are to be made first.
    TooFar(u32),
    /// There is no space for another chunk on enough servers.
    Full,
    /// Where the chunk is.
    Located(Located),
    /// The answer to a claim.
    Claimed(Claimed),
    /// The answer to a report.
    Instructions(Instructions),
}

/// Where a chunk is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Located {
    /// The file.
    pub file: FileId,
    /// The chunk.
    pub handle: Handle,
    /// The version of its last lease.
    pub version: Version,
    /// The live members, the primary first.
    pub servers: Vec<NodeId>,
}

/// The answer to a claim.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Claimed {
    /// The server is the primary for [`Policy::lease`] from now on.
    Granted {
        /// The version of the lease.
        version: Version,
        /// The members, and the incarnation of each as the master knows it: a server that has crashed since may have
        /// lost the chunk.
        members: Vec<(NodeId, u64)>,
        /// The file that has the chunk.
        file: FileId,
        /// Where the content comes from.
        origin: Origin,
        /// Whether the server may mutate the chunk as soon as all members have adopted the version. Otherwise it sends
        /// [`Command::Complete`] first.
        is_begun: bool,
    },
    /// Another server is the primary.
    Held(NodeId),
    /// A snapshot shares the chunk: the client must ask for copy-on-write.
    Shared,
    /// The server is no member, or there is no such chunk.
    Lost,
    /// The chunk is frozen, or has too few live, intact replicas.
    Later,
}

/// A chunkserver's heartbeat, which lists its replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The server.
    pub server: NodeId,
    /// The number of the report; the upper half is the server's incarnation, and each incarnation has a greater one.
    pub number: u64,
    /// The index of the last instructions that the server had before it made the list.
    pub since: u64,
    /// The zone of the server.
    pub zone: u16,
    /// The bytes that it has for chunks.
    pub space: u64,
    /// Its replicas, by handle.
    pub replicas: Vec<ReportedReplica>,
}

/// A replica in a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedReplica {
    /// The chunk.
    pub handle: Handle,
    /// The version that the server has adopted.
    pub version: Version,
    /// Its length.
    pub len: u32,
    /// Whether it has a corrupt block.
    pub is_damaged: bool,
}

/// The master's reply to a heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instructions {
    /// The entry of the report.
    pub index: u64,
    /// Stale, orphaned or surplus replicas, to delete at once if they still have the reported version.
    pub drop: Vec<Handle>,
    /// Versions to adopt: mutations of earlier leases are refused then.
    pub adopt: Vec<(Handle, Version)>,
    /// Leases that are revoked.
    pub resign: Vec<Handle>,
    /// Chunks to clone from other servers.
    pub copy: Vec<Located>,
}

/// A query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// How many chunks a file has: [`Answer::Chunks`].
    Stat(String),
    /// The files below a directory: [`Answer::Names`].
    List(String),
    /// Whether a file or a directory may have that name: [`Answer::IsFree`].
    IsFree(String),
    /// Where to read the chunk of that number: [`Answer::Found`].
    Locate(String, u32),
    /// Whether all chunks are fully replicated: [`Answer::Healthy`].
    Health,
}

/// The answer to a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// None if there is no such file.
    Chunks(Option<u32>),
    /// The names, in order.
    Names(Vec<String>),
    /// Why not, if it may not.
    IsFree(Result<(), NameError>),
    /// Where the chunk is; none if there is no such file.
    Found(Option<Found>),
    /// Whether each chunk belongs to a file and has as many replicas as it should, or as there is space for, spread
    /// evenly over the zones, and no live server has others.
    Healthy(bool),
}

/// Where to read a chunk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Found {
    /// The file has fewer chunks.
    Nowhere,
    /// Nothing was written: it has zeros.
    Empty,
    /// There.
    At(Located),
}
