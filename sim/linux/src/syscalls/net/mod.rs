//! The calls on sockets of any family.
//!
//! | file | calls |
//! |---|---|
//! | `messages` | send(2), recv(2) and their relatives, with control messages |
//! | `options` | getsockopt(2) and setsockopt(2) |

pub(super) mod messages;
pub(super) mod options;

use std::net::{Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};

use libc::{
    AF_INET, AF_INET6, AF_NETLINK, AF_UNIX, O_NONBLOCK, O_RDWR, SOCK_DGRAM, SOCK_RAW, SOCK_SEQPACKET, SOCK_STREAM,
};
pub(super) use messages::{receive, send};
use seedbed_core::api::net::socket::{self as net, Family, Protocol};
use seedbed_core::base::wait_queue::{IN, OUT};
use seedbed_core::devices::disk::{Follow, path_from_bytes};

use super::events::{DESCRIPTOR_FLAGS, open_pair};
use super::namei::create_node;
use super::read_write::until_ready;
use crate::abi::errno::*;
use crate::abi::names::{FAMILY, SOCKET_TYPE};
use crate::abi::socket::{Address, MAX_ADDRESS, UnixName};
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::Object;
use crate::fd::socket::inet::InetSocket;
use crate::fd::socket::netlink::NetlinkSocket;
use crate::fd::socket::unix::UnixSocket;
use crate::fd::socket::{Socket, Target};
use crate::host::declined::decline;
use crate::paths::{self, caller};
use crate::process::Thread;

/// Where a call stores a result of variable length: a buffer, and its length, which the call replaces.
#[derive(Clone, Copy)]
pub(super) struct OutBuffer(pub Ptr<u8>, pub Ptr<i32>);

impl OutBuffer {
    /// Stores as much of the bytes as fits, and returns how much that is.
    fn store_part(self, thread: &Thread, bytes: &[u8]) -> Result {
        let len = usize::try_from(thread.read(self.1)?).map_err(|_| EINVAL)?.min(bytes.len());
        thread.write_bytes(self.0, &bytes[..len]).map(|()| len)
    }

    /// Stores an address with its full length. Without an address that length is 0.
    fn store_address(self, thread: &Thread, address: Option<&Address>) -> Result<()> {
        let bytes = address.map(Address::to_bytes).unwrap_or_default();
        self.store_part(thread, &bytes).and_then(|_| thread.write(self.1, bytes.len() as i32))
    }

    /// As [`OutBuffer::store_address`], unless the caller wants no address.
    #[inline]
    fn store_optional(self, thread: &Thread, address: Option<&Address>) -> Result<()> {
        if self.0.is_null() { Ok(()) } else { self.store_address(thread, address) }
    }
}

fn read_address(thread: &Thread, at: Ptr<u8>, len: i32) -> Result<Address> {
    let len = usize::try_from(len).ok().filter(|len| *len <= MAX_ADDRESS).ok_or(EINVAL)?;
    Address::parse(&thread.read_bytes(at, len)?)
}

/// The path in an address, if the socket is one that has paths.
fn path_in(socket: &dyn Socket, address: &Address) -> Option<String> {
    match address {
        Address::Unix(UnixName::Path(path)) if socket.kind().family == AF_UNIX => Some(path_from_bytes(path)),
        _ => None,
    }
}

/// The peer with an address. Reaching a Unix socket through its file needs the permission to write that.
async fn find_peer(thread: &Thread, socket: &dyn Socket, address: Address) -> Result<Target> {
    let Some(path) = path_in(socket, &address) else { return Ok(Target { address, inode: None }) };
    let found = paths::resolve(thread, Fd::CWD, &path, Follow::Always)?.metadata().await?;
    caller().may(libc::W_OK, found.attributes)?;
    Ok(Target { address, inode: Some(found.inode) })
}

/// Splits the type of socket(2) into the type itself and its flags.
fn split_type(kind: i32) -> Result<(i32, i32)> {
    let (style, flags) = (kind & !DESCRIPTOR_FLAGS, kind & DESCRIPTOR_FLAGS);
    const SOCK_PACKET: i32 = 10;
    require((0..=SOCK_PACKET).contains(&style), EINVAL).map(|()| (style, flags | O_RDWR))
}

/// The type of a Unix socket. Linux takes `SOCK_RAW` for `SOCK_DGRAM`.
fn unix_style(style: i32, protocol: i32) -> Result<i32> {
    require([0, AF_UNIX].contains(&protocol), EPROTONOSUPPORT)?;
    match style {
        SOCK_RAW => Ok(SOCK_DGRAM),
        SOCK_STREAM | SOCK_DGRAM | SOCK_SEQPACKET => Ok(style),
        _ => Err(ESOCKTNOSUPPORT),
    }
}

pub(super) fn socket(thread: &Thread, family: i32, kind: i32, protocol: i32) -> Result<Fd> {
    let (style, flags) = split_type(kind)?;
    let declined = |error| {
        decline(format_args!("socket({}, {}, {protocol})", FAMILY.show(family), SOCKET_TYPE.show(style)), error)
    };
    let inet = |protocol| {
        let family = if family == AF_INET { Family::Ipv4 } else { Family::Ipv6 };
        Object::socket(InetSocket(net::Socket::new(family, protocol)))
    };
    let object = match (family, style, protocol) {
        (AF_INET | AF_INET6, SOCK_STREAM, 0 | libc::IPPROTO_TCP) => inet(Protocol::Tcp),
        (AF_INET | AF_INET6, SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => inet(Protocol::Udp),
        // Go tries Multipath TCP for each listener, and does without.
        (AF_INET | AF_INET6, SOCK_STREAM, libc::IPPROTO_MPTCP) => return Err(EPROTONOSUPPORT),
        (AF_INET | AF_INET6, SOCK_RAW, 1..) => return Err(EPERM),
        (AF_INET | AF_INET6, SOCK_STREAM | SOCK_DGRAM | SOCK_RAW, _) => return Err(declined(EPROTONOSUPPORT)),
        (AF_INET | AF_INET6, ..) => return Err(declined(ESOCKTNOSUPPORT)),
        (AF_UNIX, ..) => Object::socket(UnixSocket::new(unix_style(style, protocol)?)),
        (AF_NETLINK, SOCK_RAW | SOCK_DGRAM, libc::NETLINK_ROUTE) => {
            Object::socket(NetlinkSocket::new(style, thread.process.id))
        }
        (AF_NETLINK, ..) => return Err(declined(EPROTONOSUPPORT)),
        _ => return Err(declined(EAFNOSUPPORT)),
    };
    thread.process.install(object, flags)
}

pub(super) fn socketpair(thread: &Thread, family: i32, kind: i32, protocol: i32, into: Ptr<[i32; 2]>) -> Result<()> {
    let (style, flags) = split_type(kind)?;
    require(
        family == AF_UNIX,
        if [AF_INET, AF_INET6, AF_NETLINK].contains(&family) { EOPNOTSUPP } else { EAFNOSUPPORT },
    )?;
    open_pair(
        thread,
        into,
        UnixSocket::pair(unix_style(style, protocol)?, thread.process.id).map(Object::socket),
        [flags; 2],
    )
}

pub(super) async fn bind(thread: &Thread, fd: Fd, at: Ptr<u8>, len: i32) -> Result<()> {
    let file = thread.open_file(fd)?;
    let (socket, mut address) = (file.socket()?, read_address(thread, at, len)?);
    if let Address::Inet(local) = &mut address
        && local.ip().to_canonical().is_loopback()
        && thread.process.program().published.contains(&local.port())
    {
        let all = if local.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        *local = SocketAddr::new(all, local.port());
    }
    let Some(path) = path_in(socket, &address) else { return socket.bind(Target { address, inode: None }) };

    // The file outlives the socket, and is as durable as any other new name.
    let name = paths::new_name(thread, Fd::CWD, &path, EADDRINUSE)?;
    require(paths::resolve(thread, Fd::CWD, &path, Follow::BeforeSlash)?.metadata().await.is_err(), EADDRINUSE)?;
    require(socket.name() == Address::Unix(UnixName::Unnamed), EINVAL)?;
    let inode = create_node(name, libc::S_IFSOCK | 0o777 & !thread.process.fs.umask.get()).await?;
    socket.bind(Target { address, inode: Some(inode) })
}

pub(super) fn listen(thread: &Thread, fd: Fd, backlog: u32) -> Result<()> {
    thread.open_file(fd)?.socket()?.listen(backlog.min(libc::SOMAXCONN as u32), thread.process.id)
}

pub(super) async fn accept(thread: &Thread, fd: Fd, peer: OutBuffer, flags: i32) -> Result<Fd> {
    let file = thread.open_file(fd)?;
    require(flags & !DESCRIPTOR_FLAGS == 0, EINVAL)?;
    let listener = file.socket()?;
    let mut attempt = || {
        // Without a free descriptor the connection stays in the queue.
        thread.process.free_descriptor(0)?;
        let (socket, address) = match listener.accept() {
            Err(EAGAIN) if super::read_write::blocks(&file, 0) && listener.events() & IN != 0 => return Err(EINVAL),
            accepted => accepted?,
        };
        peer.store_optional(thread, Some(&address))?;
        let inherits_timeouts = socket.kind().family != AF_UNIX;
        let accepted = thread.process.install(Object::Socket(socket), flags | O_RDWR)?;
        if inherits_timeouts {
            thread.file(accepted)?.timeouts.set(file.timeouts.get());
        }
        Ok(accepted)
    };
    until_ready(thread, &file, IN, 0, &mut attempt).await
}

pub(super) async fn connect(thread: &Thread, fd: Fd, at: Ptr<u8>, len: i32) -> Result<()> {
    let file = thread.open_file(fd)?;
    let (address, socket) = (read_address(thread, at, len)?, file.socket()?);
    let target = find_peer(thread, socket, address).await?;
    let begun = match socket.connect(&target, thread.process.id) {
        // A handshake of TCP has begun, or the backlog of a Unix socket is full.
        Err(begun @ (EINPROGRESS | EALREADY | EAGAIN)) if !file.has(O_NONBLOCK) => begun,
        result => return result,
    };
    let mut attempt =
        || socket.connect(&target, thread.process.id).map_err(|error| if error == EALREADY { EAGAIN } else { error });
    until_ready(thread, &file, OUT, 0, &mut attempt).await.map_err(|error| if error == EAGAIN { begun } else { error })
}

pub(super) fn shutdown(thread: &Thread, fd: Fd, how: i32) -> Result<()> {
    let file = thread.open_file(fd)?;
    file.socket()?.shutdown(*[Shutdown::Read, Shutdown::Write, Shutdown::Both].get(how as usize).ok_or(EINVAL)?)
}

pub(super) fn getsockname(thread: &Thread, fd: Fd, into: OutBuffer) -> Result<()> {
    into.store_address(thread, Some(&thread.open_file(fd)?.socket()?.name()))
}

pub(super) fn getpeername(thread: &Thread, fd: Fd, into: OutBuffer) -> Result<()> {
    into.store_address(thread, Some(&thread.open_file(fd)?.socket()?.peer()?))
}
