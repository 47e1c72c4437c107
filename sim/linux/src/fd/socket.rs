//! TCP and UDP sockets as open files. The protocols are those of [`net`](seedbed_core::api::net).

use std::net::SocketAddrV4;

use libc::SOL_SOCKET;
use seedbed_core::api::net::socket::{Received, Socket};
use seedbed_core::base::wait_queue::{ERR, Events, OUT, WaitQueue};

use super::OpenFile;
use super::stream::{CallingThread, Stream, announce};
use crate::abi::errno::*;
use crate::abi::{Result, require};

impl Stream for Socket {
    fn read(&self, _: &dyn CallingThread, limit: usize, peek: bool, into: &mut Vec<u8>) -> Result<Received> {
        self.recv(limit, peek, into)
    }

    fn write(&self, _: &dyn CallingThread, bytes: &[u8], to: Option<SocketAddrV4>) -> Result {
        let sent = self.send(bytes, to)?;
        // Linux 7.3 gives an edge for each datagram that has left, though the buffer never was full.
        if self.option(SOL_SOCKET, libc::SO_TYPE) == Some(Ok(libc::SOCK_DGRAM)) {
            announce(self.wait_queue(), OUT);
        }
        Ok(sent)
    }

    fn events(&self) -> Events {
        Socket::events(self)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(Socket::wait_queue(self))
    }

    fn readable_bytes(&self) -> Result {
        require(self.option(SOL_SOCKET, libc::SO_ACCEPTCONN) != Some(Ok(1)), EINVAL)?;
        Ok(Socket::readable_bytes(self))
    }

    fn file_type(&self) -> u32 {
        libc::S_IFSOCK
    }
}

impl OpenFile {
    /// A socket of any family.
    pub(crate) fn any_socket(&self) -> Result<&dyn Stream> {
        self.stream().filter(|stream| stream.file_type() == libc::S_IFSOCK).ok_or(ENOTSOCK)
    }

    /// A socket of the Internet.
    pub(crate) fn socket(&self) -> Result<&Socket> {
        self.any_socket()?;
        self.downcast().ok_or(EOPNOTSUPP)
    }

    /// Whether TCP has an error to report. A call that has transferred something leaves it for the next one.
    pub(crate) fn has_error(&self) -> bool {
        self.socket().is_ok_and(|socket| socket.events() & ERR != 0)
    }
}
