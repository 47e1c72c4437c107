//! The requests to chunkservers, of clients and of each other.

use bytes::Bytes;
use kit::session::RequestId;
use seedbed::NodeId;
use seedbed::rpc::Service;
use serde::{Deserialize, Serialize};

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
    /// Buffers data for a mutation, and forwards it along the chain: [`Reply::Done`] when all have it.
    Push {
        /// The mutation that it is for.
        id: RequestId,
        /// The data.
        data: Bytes,
        /// The servers that do not have it yet.
        next: Vec<NodeId>,
    },
    /// Asks the primary for a mutation: [`Reply::Written`], or [`Reply::Full`] for a record append.
    Mutate {
        /// The file that the client means: the chunk may have become part of another one.
        file: FileId,
        /// The chunk.
        handle: Handle,
        /// The version that the client knows: later leases refuse a delayed duplicate.
        version: Version,
        /// Names the pushed data.
        id: RequestId,
        /// Where the data goes; none for a record, which goes to the end.
        offset: Option<u32>,
    },
    /// Accept only mutations of this version from now on: [`Reply::Done`].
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
    /// A mutation, from the primary: [`Reply::Done`].
    Apply {
        /// The chunk.
        handle: Handle,
        /// The version of the lease.
        version: Version,
        /// The serial number of the mutation.
        serial: u64,
        /// Where it begins.
        offset: u32,
        /// The bytes.
        content: Content,
    },
    /// Reads a part of a chunk: [`Reply::Data`].
    Read {
        /// The chunk.
        handle: Handle,
        /// The first byte, within the chunk.
        offset: u32,
        /// The maximum number of bytes.
        len: u32,
    },
    /// As `Read`, of a frozen chunk, for a clone. The reply may end before a corrupt block.
    Copy {
        /// The chunk.
        handle: Handle,
        /// The version that the replica must have.
        version: Version,
        /// The first byte, within the chunk.
        offset: u32,
        /// The maximum number of bytes.
        len: u32,
    },
}

/// The bytes of a mutation.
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
    /// The chunk needs copy-on-write, or the location is out of date: the client is to ask the master.
    AskMaster,
    /// The pushed data is not there.
    NoData,
    /// Not done; another attempt may succeed.
    Failed,
}
