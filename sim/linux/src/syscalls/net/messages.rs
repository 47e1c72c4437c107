//! send(2), recv(2) and their relatives, with control messages.

use std::mem::offset_of;
use std::rc::Rc;

use libc::{
    AF_UNIX, MSG_CTRUNC, MSG_DONTWAIT, MSG_ERRQUEUE, MSG_NOSIGNAL, MSG_OOB, MSG_PEEK, MSG_TRUNC, MSG_WAITALL,
    SCM_RIGHTS, SOL_SOCKET,
};
use seedbed_core::api::net::socket::Setting;
use seedbed_core::base::wait_queue::{ERR, IN, OUT, RDHUP};
use zerocopy::IntoBytes;

use super::{OutBuffer, find_peer, read_address};
use crate::abi::errno::*;
use crate::abi::iovec::{Buffers, Bytes};
use crate::abi::socket::{Control, MAX_ADDRESS, MessageHeader, MultiMessageHeader, Ucred};
use crate::abi::time::Timespec;
use crate::abi::{Fd, Ptr, Result, names, require};
use crate::fd::OpenFile;
use crate::fd::socket::{Envelope, Received, Socket, Target};
use crate::fd::table::Descriptor;
use crate::host::declined::decline;
use crate::process::Thread;
use crate::syscalls::read_write::{blocks, has_error, until_ready, write_all};

/// No socket accepts a datagram of this length. A longer one is cut to it, which limits the copy and still fails.
const TOO_LONG: usize = 1 << 20;

/// The longest control buffer of sendmsg(2): `net.core.optmem_max`.
const MAX_CONTROL: usize = 128 << 10;

/// The most descriptors in one message: Linux's `SCM_MAX_FD`.
const MAX_RIGHTS: usize = 253;

/// Sends a datagram, or bytes of a stream.
pub(in crate::syscalls) async fn send(
    thread: &Thread,
    file: &Rc<OpenFile>,
    socket: &dyn Socket,
    bytes: Bytes<'_>,
    mut envelope: Envelope,
) -> Result {
    let flags = envelope.flags;
    if !socket.kind().is_stream() {
        let mut scratch = Vec::new();
        let datagram = bytes.part(0, TOO_LONG, &mut scratch)?;
        return until_ready(thread, file, OUT, flags, &mut || socket.send(datagram, &mut envelope)).await;
    }

    let unsupported = flags & (MSG_OOB | libc::MSG_FASTOPEN);
    if unsupported != 0 {
        return Err(decline(names::MESSAGE.show(unsupported), EOPNOTSUPP));
    }
    let sent = write_all(thread, file, bytes, flags, &mut |part| socket.send(part, &mut envelope)).await;
    if sent == Err(EPIPE) && flags & MSG_NOSIGNAL == 0 {
        thread.raise(libc::SIGPIPE);
    }
    sent
}

/// Receives a datagram, or bytes of a stream.
pub(in crate::syscalls) async fn receive(
    thread: &Thread,
    file: &Rc<OpenFile>,
    socket: &dyn Socket,
    into: &Buffers,
    flags: i32,
) -> Result<Received> {
    // Reading the error queue never blocks.
    let flags = if flags & MSG_ERRQUEUE == 0 { flags } else { flags | MSG_DONTWAIT };
    let mut bytes = thread.call.scratch.take();
    let received = if socket.kind().is_stream() {
        receive_stream(thread, file, socket, into, flags, &mut bytes).await
    } else {
        receive_datagram(thread, file, socket, into, flags, &mut bytes).await
    };
    thread.call.scratch.set(bytes);
    received
}

/// Receives one datagram. `bytes` is a scratch buffer.
async fn receive_datagram(
    thread: &Thread,
    file: &Rc<OpenFile>,
    socket: &dyn Socket,
    into: &Buffers,
    flags: i32,
    bytes: &mut Vec<u8>,
) -> Result<Received> {
    bytes.clear();
    let mut attempt = || match socket.receive(into.len(), flags, bytes) {
        // After a shutdown, a call that would block returns 0, whereas a non-blocking one still gets `EAGAIN`.
        Err(EAGAIN) if blocks(file, flags) && socket.events() & RDHUP != 0 => Ok(Received::default()),
        received => received,
    };
    let received = until_ready(thread, file, IN, flags, &mut attempt).await?;
    into.scatter(thread.memory, 0, bytes)?;
    Ok(received)
}

/// Receives bytes of a stream, until there are as many as `MSG_WAITALL` or `SO_RCVLOWAT` asks for. `bytes` is a scratch
/// buffer.
async fn receive_stream(
    thread: &Thread,
    file: &Rc<OpenFile>,
    socket: &dyn Socket,
    into: &Buffers,
    flags: i32,
    bytes: &mut Vec<u8>,
) -> Result<Received> {
    // Linux gives this error if there is no urgent data, and none ever arrives here.
    require(flags & MSG_OOB == 0, EINVAL)?;
    // A call that fails with `EFAULT` must leave the bytes in the socket, so it only peeks.
    let flags = if into.is_writable(thread.memory) { flags } else { flags | MSG_PEEK };
    let limit = into.len();
    let enough = || {
        if flags & MSG_WAITALL != 0 {
            limit
        } else if blocks(file, flags) {
            socket.get(Setting::ReceiveLowWater).map_or(1, |least| least as usize)
        } else {
            1
        }
    };

    let mut all = Received::default();
    let mut attempt = || loop {
        // If an error follows some bytes, TCP keeps it for the next call. A Unix socket consumes it, and it is lost.
        if all.len > 0 && has_error(file) && socket.readable_bytes() == Ok(0) && socket.kind().family != AF_UNIX {
            return Ok(());
        }

        // Each peek begins at the first byte again.
        let done = if flags & MSG_PEEK == 0 { all.len } else { 0 };
        bytes.clear();
        let part = socket.receive(limit - done, flags, bytes)?;
        // With `MSG_TRUNC`, TCP discards the bytes instead of storing them: see tcp(7).
        if flags & MSG_TRUNC == 0 || socket.kind().family == AF_UNIX {
            into.scatter(thread.memory, done, bytes)?;
        }
        if part.len == 0 {
            return Ok(());
        }

        all = Received { len: done + part.len, ..part };
        // Descriptors end a read even with `MSG_WAITALL`.
        if all.len == limit || !all.rights.is_empty() || all.len >= enough() {
            return Ok(());
        }
        if flags & MSG_PEEK != 0 {
            // Peeking again at once would find the same bytes. Wait for more, unless none can come.
            return require(socket.events() & (RDHUP | ERR) != 0, EAGAIN);
        }
    };
    let result = until_ready(thread, file, IN, flags, &mut attempt).await;
    // A call that has transferred something returns that, even if a signal or a timeout has ended it.
    if all.len > 0 { Ok(all) } else { result.map(|()| all) }
}

/// Creates the envelope of a send. `name` points to the address of the destination, or is null.
async fn new_envelope(
    thread: &Thread,
    socket: &dyn Socket,
    (name, len): (Ptr<u8>, i32),
    flags: i32,
) -> Result<Envelope> {
    let mut envelope = Envelope { flags, credentials: thread.as_sender(), ..Envelope::default() };
    if !name.is_null() && len != 0 {
        let address = read_address(thread, name, len)?;
        // A connection-oriented socket rejects or ignores the address, so a path in it is not resolved.
        envelope.to = Some(match socket.kind().style {
            libc::SOCK_DGRAM => find_peer(thread, socket, address).await?,
            _ => Target { address, inode: None },
        });
    }
    // Only streams have out-of-band data.
    require(flags & MSG_OOB == 0 || socket.kind().is_stream(), EOPNOTSUPP)?;
    Ok(envelope)
}

pub(in crate::syscalls) async fn sendto(
    thread: &Thread,
    fd: Fd,
    from: Buffers,
    flags: i32,
    to: (Ptr<u8>, i32),
) -> Result {
    let file = thread.open_file(fd)?;
    let socket = file.socket()?;
    let envelope = new_envelope(thread, socket, to, flags).await?;
    send(thread, &file, socket, Bytes::Caller(thread.memory, &from), envelope).await
}

/// Checks a `struct msghdr`, and reads its array of buffers.
fn buffers_of(thread: &Thread, header: &MessageHeader) -> Result<Buffers> {
    require(header.name == 0 || header.name_len as i32 >= 0, EINVAL)?;
    // readv(2) and writev(2) give `EINVAL` for too many buffers, but the socket calls give `EMSGSIZE`.
    require(header.iovec_count <= libc::UIO_MAXIOV as usize, EMSGSIZE)?;
    Buffers::from_iovecs(thread.memory, Ptr::new(header.iovecs), header.iovec_count)
}

pub(in crate::syscalls) async fn sendmsg(thread: &Thread, fd: Fd, at: Ptr<MessageHeader>, flags: i32) -> Result {
    let file = thread.open_file(fd)?;
    let socket = file.socket()?;
    let header = thread.read(at)?;
    let from = buffers_of(thread, &header)?;
    // Unlike sendto(2), sendmsg(2) truncates an address that is too long.
    let to = (Ptr::new(header.name), header.name_len.min(MAX_ADDRESS as u32) as i32);
    let mut envelope = new_envelope(thread, socket, to, flags).await?;

    require(header.control_len <= MAX_CONTROL, ENOBUFS)?;
    for message in Control::parse_all(&thread.read_bytes(Ptr::new(header.control), header.control_len)?)? {
        add_control_message(thread, socket, message, &mut envelope)?;
    }
    send(thread, &file, socket, Bytes::Caller(thread.memory, &from), envelope).await
}

/// Adds a control message to an envelope. Those of the level `SOL_SOCKET` are handled here, and all others are left to
/// the socket.
fn add_control_message(thread: &Thread, socket: &dyn Socket, message: Control, envelope: &mut Envelope) -> Result<()> {
    match (message.level, message.kind) {
        // TCP and UDP ignore these two.
        (SOL_SOCKET, SCM_RIGHTS | libc::SCM_CREDENTIALS) if socket.kind().family != AF_UNIX => {}
        (SOL_SOCKET, SCM_RIGHTS) => {
            let (numbers, _) = message.data.as_chunks();
            require(envelope.rights.len() + numbers.len() <= MAX_RIGHTS, EINVAL)?;
            for number in numbers {
                envelope.rights.push(thread.file(Fd(i32::from_ne_bytes(*number)))?);
            }
        }
        // A process can send only its real ids. Linux also accepts those that it could switch to: see unix(7).
        (SOL_SOCKET, libc::SCM_CREDENTIALS) => {
            require(message.data.len() == size_of::<Ucred>(), EINVAL)?;
            require(message.data == thread.as_sender().as_bytes(), EPERM)?;
        }
        (SOL_SOCKET, _) => return Err(EINVAL),
        _ => envelope.control.push(message),
    }
    Ok(())
}

/// The return value of a receive: the number of bytes that were stored, or with `MSG_TRUNC` the full length of the
/// datagram.
fn length(received: &Received, into: &Buffers, flags: i32) -> usize {
    if flags & MSG_TRUNC == 0 { received.len.min(into.len()) } else { received.len }
}

pub(in crate::syscalls) async fn recvfrom(
    thread: &Thread,
    fd: Fd,
    into: Buffers,
    flags: i32,
    sender: OutBuffer,
) -> Result {
    let file = thread.open_file(fd)?;
    let received = receive(thread, &file, file.socket()?, &into, flags).await?;
    sender.store_optional(thread, received.from.as_ref())?;
    Ok(length(&received, &into, flags))
}

pub(in crate::syscalls) async fn recvmsg(thread: &Thread, fd: Fd, at: Ptr<MessageHeader>, flags: i32) -> Result {
    let file = thread.open_file(fd)?;
    let socket = file.socket()?;
    let header = thread.read(at)?;
    let into = buffers_of(thread, &header)?;
    let received = receive(thread, &file, socket, &into, flags).await?;
    let sender = OutBuffer(Ptr::new(header.name), at.field(offset_of!(MessageHeader, name_len)));
    sender.store_optional(thread, received.from.as_ref())?;

    let capacity = if header.control == 0 { 0 } else { header.control_len };
    let mut control = Vec::new();
    let mut is_whole = true;
    for message in &received.control {
        is_whole &= message.append_to(&mut control, capacity);
    }
    is_whole &= install_rights(thread, &received.rights, flags, &mut control, capacity);
    thread.write_bytes(Ptr::new(header.control), &control)?;
    thread.write(at.field(offset_of!(MessageHeader, control_len)), control.len())?;

    // Linux passes these two flags of the call on to `msg_flags`.
    let mut result_flags = flags & (MSG_ERRQUEUE | libc::MSG_CMSG_CLOEXEC);
    if received.len > into.len() {
        result_flags |= MSG_TRUNC;
    }
    if !is_whole {
        result_flags |= MSG_CTRUNC;
    }
    thread.write(at.field(offset_of!(MessageHeader, flags)), result_flags)?;
    Ok(length(&received, &into, flags))
}

/// Opens as many of the passed files as the control buffer and the table of descriptors have room for, and appends the
/// message with their numbers. Returns whether that was all of them. The others are closed.
fn install_rights(
    thread: &Thread,
    rights: &[Rc<OpenFile>],
    flags: i32,
    control: &mut Vec<u8>,
    capacity: usize,
) -> bool {
    let room = capacity.saturating_sub(control.len() + Control::HEADER) / size_of::<i32>();
    let flags = if flags & libc::MSG_CMSG_CLOEXEC == 0 { 0 } else { libc::O_CLOEXEC };
    let mut numbers = Vec::new();
    for file in rights.iter().take(room) {
        let Ok(Fd(number)) = thread.process.install_from(0, Descriptor::new(file.clone(), flags)) else { break };
        numbers.push(number);
    }
    if !numbers.is_empty() {
        Control::new(SOL_SOCKET, SCM_RIGHTS, numbers.as_bytes()).append_to(control, capacity);
    }
    numbers.len() == rights.len()
}

/// The two fields of an element of the array of sendmmsg(2) and recvmmsg(2).
fn element(array: Ptr<MultiMessageHeader>, index: usize) -> (Ptr<MessageHeader>, Ptr<u32>) {
    (array.at(index).cast(), array.at(index).field(offset_of!(MultiMessageHeader, len)))
}

/// sendmmsg(2). An error after the first message ends the call, which then returns the number of messages that were
/// sent. The error itself is lost.
pub(in crate::syscalls) async fn sendmmsg(
    thread: &Thread,
    fd: Fd,
    array: Ptr<MultiMessageHeader>,
    count: u32,
    flags: i32,
) -> Result {
    // The descriptor is checked even if there are no messages.
    thread.open_file(fd)?.socket()?;
    let count = count.min(libc::UIO_MAXIOV as u32) as usize;
    for index in 0..count {
        let (header, len) = element(array, index);
        let sent = sendmsg(thread, fd, header, flags).await.and_then(|sent| thread.write(len, sent as u32));
        if let Err(error) = sent {
            return if index > 0 { Ok(index) } else { Err(error) };
        }
    }
    Ok(count)
}

/// recvmmsg(2). As on Linux, the timeout is checked only after each message, so it does not end a wait: see BUGS in the
/// man page.
pub(in crate::syscalls) async fn recvmmsg(
    thread: &Thread,
    fd: Fd,
    (array, count): (Ptr<MultiMessageHeader>, u32),
    mut flags: i32,
    timeout: Ptr<Timespec>,
) -> Result {
    let span = thread.read_optional(timeout)?.map(Timespec::duration).transpose()?;
    let file = thread.open_file(fd)?;
    let deadline = span.map(|span| thread.process.clocks.after(span));
    file.socket()?;

    let mut done = 0;
    // Once there is a message to return, a pending error of the socket is left for the next call.
    while done < count as usize && (done == 0 || !has_error(&file)) {
        let (header, len) = element(array, done);
        match recvmsg(thread, fd, header, flags).await.and_then(|received| thread.write(len, received as u32)) {
            Err(_) if done > 0 => break,
            received => received?,
        }
        done += 1;
        if flags & libc::MSG_WAITFORONE != 0 {
            flags |= MSG_DONTWAIT;
        }
        if deadline.as_ref().is_some_and(|deadline| deadline.remaining().is_zero()) {
            break;
        }
    }

    if let Some(deadline) = deadline {
        thread.write(timeout, deadline.remaining().into())?;
    }
    Ok(done)
}
