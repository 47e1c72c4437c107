//! The requests to chunkservers, of clients and of each other.

use bytes::Bytes;
use kit::session::RequestId;
use serde::{Deserialize, Serialize};
use sim::NodeId;
use sim::rpc::Service;

use crate::chunk::Origin;
use crate::{FileId, Handle, Version};

/// The port of a chunkserver.
pub const PORT: u16 = 3;

/// The service of a chunkserver.
pub struct ChunkService;

impl Service for ChunkService {
    type Request = Request;
    type Reply = Reply;
}

/// A request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Keeps data for a change, and passes it on: [`Reply::Done`] when all have it.
    Push {
        /// The change that it is for.
        id: RequestId,
        /// The data.
        data: Bytes,
        /// The servers that do not have it yet.
        next: Vec<NodeId>,
    },
    /// Changes a chunk, by its primary: [`Reply::Written`], or [`Reply::Full`] for a record.
    Change {
        /// The file that the client means: the chunk may have become part of another one.
        file: FileId,
        /// The chunk.
        handle: Handle,
        /// The version that the client knows: a late copy of a request is refused by later leases.
        version: Version,
        /// Names the pushed data.
        id: RequestId,
        /// Where the data goes; none for a record, which goes to the end.
        offset: Option<u32>,
    },
    /// Takes changes of this version from now on: [`Reply::Done`].
    Adopt {
        /// The chunk.
        handle: Handle,
        /// The version.
        version: Version,
        /// Where the content comes from, if the server has no replica yet.
        origin: Origin,
        /// The incarnation of the server that this is meant for.
        incarnation: u64,
    },
    /// A change, from the primary: [`Reply::Done`].
    Apply {
        /// The chunk.
        handle: Handle,
        /// The version of the lease.
        version: Version,
        /// The number of the change.
        serial: u64,
        /// Where it begins.
        offset: u32,
        /// The bytes.
        content: Content,
    },
    /// Reads up to so many bytes of a chunk from an offset on: [`Reply::Data`].
    Read(Handle, u32, u32),
    /// As `Read`, of a still chunk with this version, for a copy.
    Copy(Handle, Version, u32, u32),
}

/// The bytes of a change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Content {
    /// The pushed data of that name, after a header if it is a record.
    Pushed(RequestId, Bytes),
    /// So many zeros.
    Padding(u32),
}

/// A reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// Done.
    Done,
    /// The data is there, from this offset on.
    Written(u32),
    /// The record does not fit: the chunk is full now.
    Full,
    /// What was asked for, and the length of the replica.
    Data(Bytes, u32),
    /// That server is the primary.
    Primary(NodeId),
    /// The chunk has this version by now.
    Version(Version),
    /// The chunk must be copied first, or is another one by now: the client is to ask the master.
    AskMaster,
    /// The pushed data is not there.
    NoData,
    /// Not done; another attempt may succeed.
    Failed,
}
