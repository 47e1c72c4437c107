//! The calls on sockets: addresses, flags and blocking, around the TCP and UDP of [`net`](seedbed_core::api::net).

use std::mem::offset_of;
use std::net::{Ipv4Addr, Shutdown, SocketAddrV4};
use std::time::Duration;

use libc::{
    AF_INET, MSG_TRUNC, O_CLOEXEC, O_NONBLOCK, O_RDWR, SO_LINGER, SO_RCVTIMEO, SO_SNDTIMEO, SOL_SOCKET, msghdr,
};
use seedbed_core::api::net::socket::{Protocol, Received, Socket};
use seedbed_core::base::Errno;
use seedbed_core::base::wait_queue::{IN, OUT};

use super::io::{receive, send, until_ready};
use crate::abi::errno::*;
use crate::abi::iovec::Buffers;
use crate::abi::time::{TIME_SIZE, read_timeval, timeval};
use crate::abi::{Result, require};
use crate::fd::Object;
use crate::fd::pipe::PipeEnd;
use crate::process::Thread;

/// Where a call stores a result of variable length: the address of the buffer, and that of its length.
type Out = (usize, usize);

/// A `msghdr` in words: the name and its length, the `iovec`s and their number, control data and its length, flags.
type Header = [usize; 7];

/// The bytes of a `sockaddr_in`.
fn sockaddr(address: SocketAddrV4) -> Vec<u8> {
    [&(AF_INET as u16).to_ne_bytes()[..], &address.port().to_be_bytes(), &address.ip().octets(), &[0; 8]].concat()
}

/// Reads a `sockaddr_in`.
fn read_address(thread: &Thread, at: usize, len: u32) -> Result<SocketAddrV4> {
    require(len as usize >= size_of::<libc::sockaddr_in>(), EINVAL)?;
    let address: libc::sockaddr_in = thread.memory.read(at)?;
    require(i32::from(address.sin_family) == AF_INET, EAFNOSUPPORT)?;
    Ok(SocketAddrV4::new(Ipv4Addr::from(u32::from_be(address.sin_addr.s_addr)), u16::from_be(address.sin_port)))
}

/// Stores as much of the bytes as fits, and returns how much that is.
fn store_part(thread: &Thread, (at, len_at): Out, bytes: &[u8]) -> Result {
    let len = usize::try_from(thread.memory.read::<i32>(len_at)?).map_err(|_| EINVAL)?.min(bytes.len());
    Ok(thread.memory.write_bytes(at, &bytes[..len]).map(|()| len)?)
}

/// Stores an address with its full length, unless the caller wants none.
fn store_address(thread: &Thread, out: Out, address: &[u8]) -> Result {
    if out.0 != 0 {
        store_part(thread, out, address)?;
        thread.memory.write(out.1, address.len() as u32)?;
    }
    Ok(0)
}

/// Other families are declined as by a kernel without them: the C library probes for `AF_UNIX` and `AF_NETLINK`.
pub(super) fn socket(thread: &Thread, domain: i32, kind: i32, protocol: i32) -> Result {
    require(domain == AF_INET, EAFNOSUPPORT)?;
    let flags = kind & (O_CLOEXEC | O_NONBLOCK);
    let protocol = match (kind & !flags, protocol) {
        (libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => Protocol::Tcp,
        (libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => Protocol::Udp,
        _ => return Err(EPROTONOSUPPORT),
    };
    thread.process.install(Object::stream(Socket::new(protocol)), flags | O_RDWR)
}

pub(super) fn bind(thread: &Thread, number: i32, at: usize, len: u32) -> Result {
    let file = thread.file(number)?;
    let (socket, mut address) = (file.socket()?, read_address(thread, at, len)?);
    if address.ip().is_loopback() && thread.process.program.published.contains(&address.port()) {
        address.set_ip(Ipv4Addr::UNSPECIFIED);
    }
    socket.bind(address).map(|()| 0)
}

pub(super) fn listen(thread: &Thread, number: i32, backlog: u32) -> Result {
    thread.file(number)?.socket()?.listen(backlog.min(libc::SOMAXCONN as u32)).map(|()| 0)
}

pub(super) async fn accept(thread: &Thread, number: i32, peer: Out, flags: i32) -> Result {
    require(flags & !(O_CLOEXEC | O_NONBLOCK) == 0, EINVAL)?;
    let file = thread.file(number)?;
    let listener = file.socket()?;
    let mut attempt = || {
        let (socket, address) = listener.accept()?;
        store_address(thread, peer, &sockaddr(address))?;
        let number = thread.process.install(Object::stream(socket), flags | O_RDWR)?;
        thread.file(number as i32)?.timeouts.set(file.timeouts.get());
        Ok(number)
    };
    until_ready(thread, &file, IN, 0, &mut attempt).await
}

pub(super) async fn connect(thread: &Thread, number: i32, at: usize, len: u32) -> Result {
    let file = thread.file(number)?;
    let (socket, address) = (file.socket()?, read_address(thread, at, len)?);
    let begun = match socket.connect(address) {
        Err(begun @ (EINPROGRESS | EALREADY)) if !file.has(O_NONBLOCK) => begun,
        result => return result.map(|()| 0),
    };
    let mut attempt =
        || socket.connect(address).map(|()| 0).map_err(|error| if error == EALREADY { EAGAIN } else { error });
    until_ready(thread, &file, OUT, 0, &mut attempt).await.map_err(|error| if error == EAGAIN { begun } else { error })
}

pub(super) fn shutdown(thread: &Thread, number: i32, how: u32) -> Result {
    let file = thread.file(number)?;
    file.any_socket()?;
    let how = *[Shutdown::Read, Shutdown::Write, Shutdown::Both].get(how as usize).ok_or(EINVAL)?;
    match file.downcast::<PipeEnd>() {
        Some(end) => end.shutdown(how),
        None => file.socket()?.shutdown(how)?,
    }
    Ok(0)
}

pub(super) fn getsockname(thread: &Thread, number: i32, out: Out) -> Result {
    store_name(thread, number, out, |socket| Ok(socket.local_addr()))
}

pub(super) fn getpeername(thread: &Thread, number: i32, out: Out) -> Result {
    store_name(thread, number, out, Socket::peer_addr)
}

fn store_name(thread: &Thread, number: i32, out: Out, of: fn(&Socket) -> Result<SocketAddrV4>) -> Result {
    match thread.file(number)?.socket() {
        // The sockets of a pair have no names.
        Err(EOPNOTSUPP) => store_address(thread, out, &(libc::AF_UNIX as u16).to_ne_bytes()),
        socket => store_address(thread, out, &sockaddr(of(socket?)?)),
    }
}

fn unknown_option(thread: &Thread, (level, name): (i32, i32)) -> Errno {
    if level == libc::IPPROTO_IPV6 {
        return ENOPROTOOPT;
    }
    thread.refuse(format!("the option {name} of level {level} is not simulated: look for a setting that avoids it"))
}

pub(super) fn getsockopt(thread: &Thread, number: i32, option: (i32, i32), out: Out) -> Result {
    let file = thread.file(number)?;
    file.any_socket()?;
    let integer = || match file.socket() {
        Ok(socket) => socket.option(option.0, option.1).unwrap_or_else(|| Err(unknown_option(thread, option))),
        Err(_) if option == (SOL_SOCKET, libc::SO_ERROR) => {
            Ok(file.downcast::<PipeEnd>().and_then(|end| end.take_error().err()).map_or(0, |Errno(number)| number))
        }
        Err(_) => Err(ENOPROTOOPT),
    };
    let bytes = match option {
        (SOL_SOCKET, SO_RCVTIMEO | SO_SNDTIMEO) => {
            let timeouts = file.timeouts.get();
            let timeout = if option.1 == SO_SNDTIMEO { timeouts.send } else { timeouts.receive };
            timeval(timeout.unwrap_or_default()).map(u64::to_ne_bytes).concat()
        }
        (SOL_SOCKET, SO_LINGER) => {
            integer().map(|seconds| [(seconds >= 0).into(), seconds.max(0)])?.map(i32::to_ne_bytes).concat()
        }
        _ => integer()?.to_ne_bytes().into(),
    };
    thread.write_optional(out.1, store_part(thread, out, &bytes)? as u32)
}

pub(super) fn setsockopt(thread: &Thread, number: i32, option: (i32, i32), at: usize, len: u32) -> Result {
    let file = thread.file(number)?;
    file.any_socket()?;
    let value = match option {
        (SOL_SOCKET, SO_RCVTIMEO | SO_SNDTIMEO) => {
            require(len as usize >= TIME_SIZE, EINVAL)?;
            let mut timeouts = file.timeouts.get();
            let timeout = Some(read_timeval(thread.memory, at)?).filter(|timeout| *timeout != Duration::ZERO);
            if option.1 == SO_SNDTIMEO {
                timeouts.send = timeout;
            } else {
                timeouts.receive = timeout;
            }
            file.timeouts.set(timeouts);
            return Ok(0);
        }
        (SOL_SOCKET, SO_LINGER) if len >= 8 => {
            thread.memory.read::<[i32; 2]>(at).map(|[on, seconds]| if on == 0 { -1 } else { seconds })?
        }
        (libc::IPPROTO_IP, _) if len == 1 => thread.memory.read::<u8>(at)?.into(),
        _ if len >= 4 && option != (SOL_SOCKET, SO_LINGER) => thread.memory.read(at)?,
        _ => return Err(EINVAL),
    };
    let socket = file.socket().map_err(|_| ENOPROTOOPT)?;
    socket.set_option(option.0, option.1, value).unwrap_or_else(|| Err(unknown_option(thread, option))).map(|()| 0)
}

/// Checks that no flag asks for urgent data, the error queue, or a copy that is avoided.
fn check_flags(thread: &Thread, flags: i32) -> Result<()> {
    let unknown = flags & (libc::MSG_OOB | libc::MSG_ERRQUEUE | libc::MSG_ZEROCOPY | libc::MSG_FASTOPEN);
    if unknown == 0 { Ok(()) } else { Err(thread.refuse(format!("the flag {unknown:#x} is not simulated"))) }
}

pub(super) async fn sendto(thread: &Thread, number: i32, from: Buffers, flags: i32, at: usize, len: u32) -> Result {
    let file = thread.file(number)?;
    check_flags(thread, flags)?;
    let to = (at != 0 && len != 0).then(|| read_address(thread, at, len)).transpose()?;
    send(thread, &file, file.any_socket()?, &from, flags, to).await
}

pub(super) async fn sendmsg(thread: &Thread, number: i32, at: usize, flags: i32) -> Result {
    let [name, name_len, parts, count, _, control_len, _]: Header = thread.memory.read(at)?;
    if control_len != 0 {
        return Err(thread.refuse("control messages are not simulated"));
    }
    sendto(thread, number, Buffers::from_iovecs(thread.memory, parts, count)?, flags, name, name_len as u32).await
}

/// Returns the result of the call, and whether a datagram was truncated.
async fn receive_from(thread: &Thread, number: i32, into: Buffers, flags: i32, sender: Out) -> Result<(usize, bool)> {
    let file = thread.file(number)?;
    check_flags(thread, flags)?;
    let Received { from, len } = receive(thread, &file, file.any_socket()?, &into, flags).await?;
    store_address(thread, sender, &from.filter(|_| sender.0 != 0).map(sockaddr).unwrap_or_default())?;
    Ok((if flags & MSG_TRUNC == 0 { len.min(into.len()) } else { len }, len > into.len()))
}

pub(super) async fn recvfrom(thread: &Thread, number: i32, into: Buffers, flags: i32, sender: Out) -> Result {
    Ok(receive_from(thread, number, into, flags, sender).await?.0)
}

pub(super) async fn recvmsg(thread: &Thread, number: i32, at: usize, flags: i32) -> Result {
    let [name, _, parts, count, ..]: Header = thread.memory.read(at)?;
    let sender = (name, at + offset_of!(msghdr, msg_namelen));
    let (len, is_truncated) =
        receive_from(thread, number, Buffers::from_iovecs(thread.memory, parts, count)?, flags, sender).await?;
    // There is no control data, and the flags follow its length.
    thread
        .memory
        .write(at + offset_of!(msghdr, msg_controllen), [0, if is_truncated { MSG_TRUNC as usize } else { 0 }])?;
    Ok(len)
}
