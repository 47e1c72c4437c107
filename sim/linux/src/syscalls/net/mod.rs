//! The calls on sockets of any family. This file creates, binds and connects sockets. The handlers copy addresses and
//! block, and leave the protocol to the [`Socket`].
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
use crate::paths;
use crate::process::Thread;

/// Where a call stores a result of variable length: a buffer, and a pointer to its length. The length is a value-result
/// argument, which holds the size of the buffer before the call and that of the result afterwards.
#[derive(Clone, Copy)]
pub(super) struct OutBuffer(pub Ptr<u8>, pub Ptr<i32>);

impl OutBuffer {
    /// Stores as many of the bytes as fit, and returns their number.
    fn store_part(self, thread: &Thread, bytes: &[u8]) -> Result {
        let OutBuffer(buffer, len_at) = self;
        let capacity = usize::try_from(thread.read(len_at)?).map_err(|_| EINVAL)?;
        let len = capacity.min(bytes.len());
        thread.write_bytes(buffer, &bytes[..len])?;
        Ok(len)
    }

    fn store_len(self, thread: &Thread, len: usize) -> Result<()> {
        let OutBuffer(_, len_at) = self;
        thread.write(len_at, len as i32)
    }

    /// Stores an address. The stored length is the full one even if the address was truncated, and is 0 if there is no
    /// address.
    fn store_address(self, thread: &Thread, address: Option<&Address>) -> Result<()> {
        let bytes = address.map(Address::to_bytes).unwrap_or_default();
        self.store_part(thread, &bytes)?;
        self.store_len(thread, bytes.len())
    }

    /// As [`OutBuffer::store_address`], unless the caller wants no address.
    #[inline]
    fn store_optional(self, thread: &Thread, address: Option<&Address>) -> Result<()> {
        let OutBuffer(buffer, _) = self;
        if buffer.is_null() { Ok(()) } else { self.store_address(thread, address) }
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

/// Resolves the address of a peer. As unix(7) says, reaching a Unix socket through its file needs write permission on
/// that file.
async fn find_peer(thread: &Thread, socket: &dyn Socket, address: Address) -> Result<Target> {
    let Some(path) = path_in(socket, &address) else { return Ok(Target { address, inode: None }) };
    let found = paths::resolve(thread, Fd::CWD, &path, Follow::Always)?.metadata().await?;
    thread.caller().may(libc::W_OK, found.attributes)?;
    Ok(Target { address, inode: Some(found.inode) })
}

/// Splits the `type` argument of socket(2) into the type itself and the flags of the new descriptor.
fn split_type(kind: i32) -> Result<(i32, i32)> {
    /// The highest type that Linux has.
    const SOCK_PACKET: i32 = 10;
    let style = kind & !DESCRIPTOR_FLAGS;
    require((0..=SOCK_PACKET).contains(&style), EINVAL)?;
    Ok((style, (kind & DESCRIPTOR_FLAGS) | O_RDWR))
}

/// Checks the type and the protocol of a Unix socket, and returns the type. Linux treats `SOCK_RAW` as `SOCK_DGRAM`.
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
        // This is not listed as declined, because Go tries Multipath TCP for each listener, and falls back to TCP.
        (AF_INET | AF_INET6, SOCK_STREAM, libc::IPPROTO_MPTCP) => return Err(EPROTONOSUPPORT),
        // A raw socket needs `CAP_NET_RAW`.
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
    match family {
        AF_UNIX => {}
        // These families exist, but have no pairs.
        AF_INET | AF_INET6 | AF_NETLINK => return Err(EOPNOTSUPP),
        _ => return Err(EAFNOSUPPORT),
    }
    let pair = UnixSocket::pair(unix_style(style, protocol)?, thread.as_peer());
    open_pair(thread, into, pair.map(Object::socket), [flags; 2])
}

pub(super) async fn bind(thread: &Thread, fd: Fd, at: Ptr<u8>, len: i32) -> Result<()> {
    let file = thread.open_file(fd)?;
    let socket = file.socket()?;
    let mut address = read_address(thread, at, len)?;
    // `Program::publish` makes a port on loopback reachable from other nodes, by binding it on all addresses.
    if let Address::Inet(local) = &mut address
        && local.ip().to_canonical().is_loopback()
        && thread.process.program().published.contains(&local.port())
    {
        let all = if local.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        *local = SocketAddr::new(all, local.port());
    }
    let Some(path) = path_in(socket, &address) else { return socket.bind(Target { address, inode: None }) };

    // Binding a Unix socket creates its file, and fails if the name exists. The file outlives the socket, and is as
    // durable as any other new name.
    let name = paths::new_name(thread, Fd::CWD, &path, EADDRINUSE)?;
    require(paths::resolve(thread, Fd::CWD, &path, Follow::BeforeSlash)?.metadata().await.is_err(), EADDRINUSE)?;
    require(socket.name() == Address::Unix(UnixName::Unnamed), EINVAL)?;
    let permissions = 0o777 & !thread.process.fs.umask.get();
    let inode = create_node(thread, name, libc::S_IFSOCK | permissions).await?;
    socket.bind(Target { address, inode: Some(inode) })
}

pub(super) fn listen(thread: &Thread, fd: Fd, backlog: u32) -> Result<()> {
    // listen(2) silently caps the backlog at `net.core.somaxconn`.
    thread.open_file(fd)?.socket()?.listen(backlog.min(libc::SOMAXCONN as u32), thread.as_peer())
}

pub(super) async fn accept(thread: &Thread, fd: Fd, peer: OutBuffer, flags: i32) -> Result<Fd> {
    let file = thread.open_file(fd)?;
    require(flags & !DESCRIPTOR_FLAGS == 0, EINVAL)?;
    let listener = file.socket()?;
    let mut attempt = || {
        // Without a free descriptor the connection stays in the queue.
        thread.process.free_descriptor(0)?;
        let (socket, address) = match listener.accept() {
            // A listener that is readable without a connection has been shut down. A call that would block then fails.
            Err(EAGAIN) if super::read_write::blocks(&file, 0) && listener.events() & IN != 0 => return Err(EINVAL),
            accepted => accepted?,
        };
        peer.store_optional(thread, Some(&address))?;

        // A TCP connection inherits `SO_RCVTIMEO` and `SO_SNDTIMEO` from its listener, but a Unix one does not.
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
    // Linux reads the address before it checks that the file is a socket.
    let address = read_address(thread, at, len)?;
    let socket = file.socket()?;
    let target = find_peer(thread, socket, address).await?;
    let in_progress = match socket.connect(&target, thread.as_peer()) {
        // A handshake of TCP has begun, or the backlog of a Unix socket is full.
        Err(error @ (EINPROGRESS | EALREADY | EAGAIN)) if !file.has(O_NONBLOCK) => error,
        result => return result,
    };

    // A blocking call repeats the attempt until that has an outcome.
    let mut attempt = || match socket.connect(&target, thread.as_peer()) {
        Err(EALREADY) => Err(EAGAIN),
        outcome => outcome,
    };
    match until_ready(thread, &file, OUT, 0, &mut attempt).await {
        // When `SO_SNDTIMEO` expires, the call fails as a non-blocking one would have: see socket(7).
        Err(EAGAIN) => Err(in_progress),
        outcome => outcome,
    }
}

pub(super) fn shutdown(thread: &Thread, fd: Fd, how: i32) -> Result<()> {
    let file = thread.open_file(fd)?;
    let socket = file.socket()?;
    socket.shutdown(match how {
        libc::SHUT_RD => Shutdown::Read,
        libc::SHUT_WR => Shutdown::Write,
        libc::SHUT_RDWR => Shutdown::Both,
        _ => return Err(EINVAL),
    })
}

pub(super) fn getsockname(thread: &Thread, fd: Fd, into: OutBuffer) -> Result<()> {
    into.store_address(thread, Some(&thread.open_file(fd)?.socket()?.name()))
}

pub(super) fn getpeername(thread: &Thread, fd: Fd, into: OutBuffer) -> Result<()> {
    into.store_address(thread, Some(&thread.open_file(fd)?.socket()?.peer()?))
}
