//! The [`Socket`] trait, through which the system calls reach sockets of all families, and its implementations.
//!
//! | file | contents |
//! |---|---|
//! | `inet` | TCP and UDP over IPv4 and IPv6, whose protocols are those of [`net`](seedbed_core::api::net) |
//! | `unix` | Unix domain sockets |
//! | `netlink` | the routing socket, which lists the interfaces |
//! | `name_server` | the node's DNS server |
//! | `interfaces` | the network interfaces of a node |

pub(crate) mod inet;
pub(crate) mod interfaces;
pub(crate) mod name_server;
pub(crate) mod netlink;
pub(crate) mod unix;

use std::net::Shutdown;
use std::rc::Rc;

use seedbed_core::api::net::socket::Setting;
use seedbed_core::base::Errno;

use super::OpenFile;
use super::stream::Pollable;
use crate::abi::Result;
use crate::abi::errno::EOPNOTSUPP;
use crate::abi::socket::{Address, Control, Ucred};

/// The arguments of socket(2).
#[derive(Clone, Copy)]
pub(crate) struct SocketKind {
    pub family: i32,
    /// The type of the socket, such as `SOCK_STREAM`. The manual of the GNU C library calls it the communication style.
    pub style: i32,
    pub protocol: i32,
}

impl SocketKind {
    pub(crate) fn is_stream(self) -> bool {
        self.style == libc::SOCK_STREAM
    }
}

/// An address that a caller has given, with the inode of the file if it is the path of a Unix socket.
pub(crate) struct Target {
    pub address: Address,
    pub inode: Option<u64>,
}

/// Everything that a send specifies apart from the data: the destination, the flags and the control messages.
#[derive(Default)]
pub(crate) struct Envelope {
    pub to: Option<Target>,
    /// The `MSG_` flags.
    pub flags: i32,
    /// The process that sends.
    pub credentials: Ucred,
    /// The files that are passed with `SCM_RIGHTS`. A socket removes them from here, and attaches them to the first
    /// bytes that it sends.
    pub rights: Vec<Rc<OpenFile>>,
    /// The other control messages.
    pub control: Vec<Control>,
}

/// Everything that a receive returns apart from the data.
#[derive(Default)]
pub(crate) struct Received {
    /// For a stream, the number of bytes that were received, which is 0 at its end. For a datagram, its full length,
    /// even if it was truncated.
    pub len: usize,
    pub from: Option<Address>,
    pub rights: Vec<Rc<OpenFile>>,
    pub control: Vec<Control>,
}

/// The level and the name of an option.
pub(crate) type OptionName = (i32, i32);

/// The operations of a socket: Linux's `struct proto_ops`. A method that would block fails with `EAGAIN` instead.
pub(crate) trait Socket: Pollable {
    fn kind(&self) -> SocketKind;

    fn bind(&self, to: Target) -> Result<()>;

    /// listen(2). `SO_PEERCRED` reports the caller to those who connect.
    fn listen(&self, _backlog: u32, _caller: Ucred) -> Result<()> {
        Err(EOPNOTSUPP)
    }

    /// The next connection, and the address of its peer.
    fn accept(&self) -> Result<(Box<dyn Socket>, Address)> {
        Err(EOPNOTSUPP)
    }

    fn connect(&self, to: &Target, caller: Ucred) -> Result<()>;

    fn shutdown(&self, _how: Shutdown) -> Result<()> {
        Err(EOPNOTSUPP)
    }

    fn name(&self) -> Address;

    fn peer(&self) -> Result<Address>;

    /// Takes some of the bytes of a stream, or a whole datagram, and returns their number.
    fn send(&self, bytes: &[u8], envelope: &mut Envelope) -> Result;

    /// Appends up to `limit` bytes to `into`. It handles `MSG_PEEK` and `MSG_ERRQUEUE`, and leaves the other flags to
    /// the caller.
    fn receive(&self, limit: usize, flags: i32, into: &mut Vec<u8>) -> Result<Received>;

    /// Returns the pending error and clears it, as `SO_ERROR` does.
    fn take_error(&self) -> Option<Errno> {
        None
    }

    fn is_listening(&self) -> bool {
        false
    }

    /// The answer to `SIOCOUTQ`.
    fn unsent_bytes(&self) -> usize {
        0
    }

    /// The value of an option that is one integer.
    fn get(&self, setting: Setting) -> Result<i32>;

    fn set(&self, setting: Setting, value: i32) -> Result<()>;

    /// Reads an option that only this family has. Returns `None` if the family has no such option.
    fn get_other(&self, _option: OptionName) -> Option<Result<Vec<u8>>> {
        None
    }

    /// Sets an option that only this family has. Returns `None` if the family has no such option.
    fn set_other(&self, _option: OptionName, _value: &[u8]) -> Option<Result<()>> {
        None
    }
}
