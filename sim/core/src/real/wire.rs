//! The bytes on a connection between two nodes: a greeting in each direction, and then frames.
//!
//! The format may change in any release, so all nodes of a cluster must run the same one. Numbers are big-endian.

use std::io;

use bytes::{Buf, BufMut, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use twox_hash::XxHash3_64;

use crate::base::{Addr, NodeId, codec};

const MAGIC: u64 = u64::from_be_bytes(*b"seedbed1");
/// The length of a frame's payload, its checksum, and two ports.
const HEADER: usize = 12;
/// An RPC adds a small header to a value of the maximum size.
const MAX_PAYLOAD: usize = codec::LIMIT as usize + 64;

fn malformed(problem: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem)
}

/// The first bytes in each direction. Both ports are 0 on a connection for datagrams.
#[derive(Clone, Copy, Debug)]
pub(super) struct Greeting {
    pub fingerprint: u64,
    pub from: Addr,
    pub to: Addr,
}

impl Greeting {
    pub(super) async fn write(self, stream: &mut TcpStream) -> io::Result<()> {
        let mut bytes = Vec::new();
        bytes.put_u64(MAGIC);
        bytes.put_u64(self.fingerprint);
        for Addr { node, port } in [self.from, self.to] {
            bytes.put_u16(node.0);
            bytes.put_u16(port);
        }
        stream.write_all(&bytes).await
    }

    /// Fails with `InvalidData` if the other side is not a node.
    pub(super) async fn read(stream: &mut TcpStream) -> io::Result<Greeting> {
        if stream.read_u64().await? != MAGIC {
            return Err(malformed("expected the greeting of a Seedbed node, found other bytes".to_owned()));
        }
        let mut bytes = [0; 16];
        stream.read_exact(&mut bytes).await?;
        let mut bytes = &bytes[..];
        let fingerprint = bytes.get_u64();
        let [from, to] = [(); 2].map(|()| NodeId(bytes.get_u16()).port(bytes.get_u16()));
        Ok(Greeting { fingerprint, from, to })
    }
}

/// One datagram.
pub(super) struct Frame {
    pub from_port: u16,
    pub to_port: u16,
    pub payload: Vec<u8>,
}

impl Frame {
    /// Shows that the sender is alive. The port for RPC replies ignores an empty datagram.
    pub(super) const HEARTBEAT: Frame = Frame { from_port: 0, to_port: 0, payload: Vec::new() };

    fn checksum(&self) -> u32 {
        let ports = u64::from(self.from_port) << 16 | u64::from(self.to_port);
        XxHash3_64::oneshot_with_seed(ports, &self.payload) as u32
    }

    pub(super) fn append_to(&self, out: &mut Vec<u8>) {
        out.put_u32(self.payload.len() as u32);
        out.put_u32(self.checksum());
        out.put_u16(self.from_port);
        out.put_u16(self.to_port);
        out.put_slice(&self.payload);
    }

    /// Removes the first frame from `received`, if all of it is there. Nothing is allocated for a claimed length.
    ///
    /// Fails with `InvalidData` if the frame is too long, or has a wrong checksum.
    pub(super) fn take(received: &mut BytesMut) -> io::Result<Option<Frame>> {
        let Some(mut header) = received.get(..HEADER) else { return Ok(None) };
        let len = header.get_u32() as usize;
        if len > MAX_PAYLOAD {
            return Err(malformed(format!("expected a frame of at most {MAX_PAYLOAD} bytes, found a longer one")));
        }
        let Some(payload) = received.get(HEADER..HEADER + len) else { return Ok(None) };

        let checksum = header.get_u32();
        let frame = Frame { from_port: header.get_u16(), to_port: header.get_u16(), payload: payload.to_vec() };
        if frame.checksum() != checksum {
            return Err(malformed("found a frame with a wrong checksum".to_owned()));
        }
        received.advance(HEADER + len);
        Ok(Some(frame))
    }
}
