//! The calls on sockets: addresses, flags and blocking, around the TCP and UDP of [`crate::net`].

use std::net::{Ipv4Addr, Shutdown, SocketAddrV4};
use std::time::Duration;

use libc::{AF_INET, MSG_TRUNC, O_CLOEXEC, O_NONBLOCK, O_RDWR, SO_LINGER, SO_RCVTIMEO, SO_SNDTIMEO, SOL_SOCKET};

use super::pipes::End;
use super::{Stream, announce};
use crate::api::net::socket::{Protocol, Received, Socket};
use crate::base::Errno;
use crate::base::wait_queue::{Events, IN, OUT, WaitQueue};
use crate::linux::descriptors::{Object, OpenFile};
use crate::linux::errno::*;
use crate::linux::process::time::timeval;
use crate::linux::transfer::Buffers;
use crate::linux::{Result, Thread, require};

/// Where a call stores a result of variable length: the address of the buffer, and that of its length.
type Out = (usize, usize);

/// A `msghdr` in words: the name and its length, the `iovec`s and their number, control data and its length, flags.
type Header = [usize; 7];

impl Stream for Socket {
    fn read(&self, _: &Thread, limit: usize, peek: bool, into: &mut Vec<u8>) -> Result<Received> {
        self.recv(limit, peek, into)
    }

    fn write(&self, _: &Thread, bytes: &[u8], to: Option<SocketAddrV4>) -> Result {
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
    fn any_socket(&self) -> Result<&dyn Stream> {
        self.stream().filter(|stream| stream.file_type() == libc::S_IFSOCK).ok_or(ENOTSOCK)
    }

    /// A socket of the Internet.
    pub(crate) fn socket(&self) -> Result<&Socket> {
        self.any_socket()?;
        self.downcast().ok_or(EOPNOTSUPP)
    }
}

/// The bytes of a `sockaddr_in`.
fn sockaddr(address: SocketAddrV4) -> Vec<u8> {
    [&(AF_INET as u16).to_ne_bytes()[..], &address.port().to_be_bytes(), &address.ip().octets(), &[0; 8]].concat()
}

impl Thread {
    fn address(&self, at: usize, len: u32) -> Result<SocketAddrV4> {
        require(len as usize >= size_of::<libc::sockaddr_in>(), EINVAL)?;
        let address: libc::sockaddr_in = self.memory.read(at)?;
        require(i32::from(address.sin_family) == AF_INET, EAFNOSUPPORT)?;
        Ok(SocketAddrV4::new(Ipv4Addr::from(u32::from_be(address.sin_addr.s_addr)), u16::from_be(address.sin_port)))
    }

    /// Stores as much of the bytes as fits, and returns how much that is.
    fn store_part(&self, (at, len_at): Out, bytes: &[u8]) -> Result {
        let len = usize::try_from(self.memory.read::<i32>(len_at)?).map_err(|_| EINVAL)?.min(bytes.len());
        Ok(self.memory.write_bytes(at, &bytes[..len]).map(|()| len)?)
    }

    /// Stores an address with its full length, unless the caller wants none.
    fn store_address(&self, out: Out, address: &[u8]) -> Result {
        if out.0 != 0 {
            self.store_part(out, address)?;
            self.memory.write(out.1, address.len() as u32)?;
        }
        Ok(0)
    }

    /// Other families are declined as by a kernel without them: the C library probes for `AF_UNIX` and `AF_NETLINK`.
    pub(crate) fn socket(&self, domain: i32, kind: i32, protocol: i32) -> Result {
        require(domain == AF_INET, EAFNOSUPPORT)?;
        let flags = kind & (O_CLOEXEC | O_NONBLOCK);
        let protocol = match (kind & !flags, protocol) {
            (libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => Protocol::Tcp,
            (libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => Protocol::Udp,
            _ => return Err(Errno(libc::EPROTONOSUPPORT)),
        };
        self.install(Object::Stream(Box::new(Socket::new(protocol))), flags | O_RDWR)
    }

    pub(crate) fn bind(&self, number: i32, at: usize, len: u32) -> Result {
        let file = self.file(number)?;
        let (socket, mut address) = (file.socket()?, self.address(at, len)?);
        if address.ip().is_loopback() && self.process.program.published.contains(&address.port()) {
            address.set_ip(Ipv4Addr::UNSPECIFIED);
        }
        socket.bind(address).map(|()| 0)
    }

    pub(crate) fn listen(&self, number: i32, backlog: u32) -> Result {
        self.file(number)?.socket()?.listen(backlog.min(libc::SOMAXCONN as u32)).map(|()| 0)
    }

    pub(crate) async fn accept(&self, number: i32, peer: Out, flags: i32) -> Result {
        require(flags & !(O_CLOEXEC | O_NONBLOCK) == 0, EINVAL)?;
        let file = self.file(number)?;
        let listener = file.socket()?;
        let mut attempt = || {
            let (socket, address) = listener.accept()?;
            self.store_address(peer, &sockaddr(address))?;
            let number = self.install(Object::Stream(Box::new(socket)), flags | O_RDWR)?;
            self.file(number as i32)?.timeouts.set(file.timeouts.get());
            Ok(number)
        };
        self.until_ready(&file, IN, 0, &mut attempt).await
    }

    pub(crate) async fn connect(&self, number: i32, at: usize, len: u32) -> Result {
        let file = self.file(number)?;
        let (socket, address) = (file.socket()?, self.address(at, len)?);
        let begun = match socket.connect(address) {
            Err(begun @ (EINPROGRESS | EALREADY)) if !file.has(O_NONBLOCK) => begun,
            result => return result.map(|()| 0),
        };
        let mut attempt =
            || socket.connect(address).map(|()| 0).map_err(|error| if error == EALREADY { EAGAIN } else { error });
        self.until_ready(&file, OUT, 0, &mut attempt).await.map_err(|error| if error == EAGAIN { begun } else { error })
    }

    pub(crate) fn shutdown(&self, number: i32, how: u32) -> Result {
        let file = self.file(number)?;
        file.any_socket()?;
        let how = *[Shutdown::Read, Shutdown::Write, Shutdown::Both].get(how as usize).ok_or(EINVAL)?;
        match file.downcast::<End>() {
            Some(end) => end.shutdown(how),
            None => file.socket()?.shutdown(how)?,
        }
        Ok(0)
    }

    pub(crate) fn getsockname(&self, number: i32, out: Out) -> Result {
        self.name(number, out, |socket| Ok(socket.local_addr()))
    }

    pub(crate) fn getpeername(&self, number: i32, out: Out) -> Result {
        self.name(number, out, Socket::peer_addr)
    }

    fn name(&self, number: i32, out: Out, of: fn(&Socket) -> Result<SocketAddrV4>) -> Result {
        match self.file(number)?.socket() {
            // The sockets of a pair have no names.
            Err(EOPNOTSUPP) => self.store_address(out, &(libc::AF_UNIX as u16).to_ne_bytes()),
            socket => self.store_address(out, &sockaddr(of(socket?)?)),
        }
    }

    fn unknown_option(&self, (level, name): (i32, i32)) -> Errno {
        if level == libc::IPPROTO_IPV6 {
            return ENOPROTOOPT;
        }
        self.refuse(format!("the option {name} of level {level} is not simulated: look for a setting that avoids it"))
    }

    pub(crate) fn getsockopt(&self, number: i32, option: (i32, i32), out: Out) -> Result {
        let file = self.file(number)?;
        file.any_socket()?;
        let integer = || match file.socket() {
            Ok(socket) => socket.option(option.0, option.1).unwrap_or_else(|| Err(self.unknown_option(option))),
            Err(_) if option == (SOL_SOCKET, libc::SO_ERROR) => {
                Ok(file.downcast::<End>().and_then(|end| end.take_error().err()).map_or(0, |Errno(number)| number))
            }
            Err(_) => Err(ENOPROTOOPT),
        };
        let bytes = match option {
            (SOL_SOCKET, SO_RCVTIMEO | SO_SNDTIMEO) => {
                let timeout = file.timeouts.get()[usize::from(option.1 == SO_SNDTIMEO)];
                timeval(timeout.unwrap_or_default()).map(u64::to_ne_bytes).concat()
            }
            (SOL_SOCKET, SO_LINGER) => {
                integer().map(|seconds| [(seconds >= 0).into(), seconds.max(0)])?.map(i32::to_ne_bytes).concat()
            }
            _ => integer()?.to_ne_bytes().into(),
        };
        self.put(out.1, self.store_part(out, &bytes)? as u32)
    }

    pub(crate) fn setsockopt(&self, number: i32, option: (i32, i32), at: usize, len: u32) -> Result {
        let file = self.file(number)?;
        file.any_socket()?;
        let value = match option {
            (SOL_SOCKET, SO_RCVTIMEO | SO_SNDTIMEO) => {
                require(len >= 16, EINVAL)?;
                let mut timeouts = file.timeouts.get();
                let timeout = Some(self.duration_of_timeval(at)?).filter(|timeout| *timeout != Duration::ZERO);
                timeouts[usize::from(option.1 == SO_SNDTIMEO)] = timeout;
                file.timeouts.set(timeouts);
                return Ok(0);
            }
            (SOL_SOCKET, SO_LINGER) if len >= 8 => {
                self.memory.read::<[i32; 2]>(at).map(|[on, seconds]| if on == 0 { -1 } else { seconds })?
            }
            (libc::IPPROTO_IP, _) if len == 1 => self.memory.read::<u8>(at)?.into(),
            _ if len >= 4 && option != (SOL_SOCKET, SO_LINGER) => self.memory.read(at)?,
            _ => return Err(EINVAL),
        };
        let socket = file.socket().map_err(|_| ENOPROTOOPT)?;
        socket.set_option(option.0, option.1, value).unwrap_or_else(|| Err(self.unknown_option(option))).map(|()| 0)
    }

    /// Checks that no flag asks for urgent data, the error queue, or a copy that is avoided.
    fn check_flags(&self, flags: i32) -> Result<()> {
        let unknown = flags & (libc::MSG_OOB | libc::MSG_ERRQUEUE | libc::MSG_ZEROCOPY | libc::MSG_FASTOPEN);
        if unknown == 0 { Ok(()) } else { Err(self.refuse(format!("the flag {unknown:#x} is not simulated"))) }
    }

    pub(crate) async fn sendto(&self, number: i32, from: Buffers, flags: i32, at: usize, len: u32) -> Result {
        let file = self.file(number)?;
        self.check_flags(flags)?;
        let to = (at != 0 && len != 0).then(|| self.address(at, len)).transpose()?;
        self.send(&file, file.any_socket()?, &from, flags, to).await
    }

    pub(crate) async fn sendmsg(&self, number: i32, at: usize, flags: i32) -> Result {
        let [name, name_len, parts, count, _, control_len, _]: Header = self.memory.read(at)?;
        if control_len != 0 {
            return Err(self.refuse("control messages are not simulated"));
        }
        self.sendto(number, self.buffers(parts, count)?, flags, name, name_len as u32).await
    }

    /// Returns the result of the call, and whether a datagram was truncated.
    async fn receive_from(&self, number: i32, into: Buffers, flags: i32, sender: Out) -> Result<(usize, bool)> {
        let file = self.file(number)?;
        self.check_flags(flags)?;
        let Received { from, len } = self.receive(&file, file.any_socket()?, &into, flags).await?;
        self.store_address(sender, &from.filter(|_| sender.0 != 0).map(sockaddr).unwrap_or_default())?;
        Ok((if flags & MSG_TRUNC == 0 { len.min(into.len()) } else { len }, len > into.len()))
    }

    pub(crate) async fn recvfrom(&self, number: i32, into: Buffers, flags: i32, sender: Out) -> Result {
        Ok(self.receive_from(number, into, flags, sender).await?.0)
    }

    pub(crate) async fn recvmsg(&self, number: i32, at: usize, flags: i32) -> Result {
        let [name, _, parts, count, ..]: Header = self.memory.read(at)?;
        let (len, is_truncated) = self.receive_from(number, self.buffers(parts, count)?, flags, (name, at + 8)).await?;
        self.memory.write(at + 40, [0, if is_truncated { MSG_TRUNC as usize } else { 0 }])?;
        Ok(len)
    }
}
