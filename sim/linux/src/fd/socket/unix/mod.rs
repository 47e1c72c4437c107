//! Unix domain sockets of all three types, as unix(7) describes them and `net/unix/af_unix.c` implements them.
//!
//! | file | contents |
//! |---|---|
//! | `endpoint` | the state of one socket, and the messages in its queue |
//! | `namespace` | the names that the sockets of a node have bound |

mod endpoint;
mod namespace;

use std::collections::VecDeque;
use std::net::Shutdown;
use std::rc::Rc;

use endpoint::{Endpoint, Message, State};
use libc::{MSG_PEEK, SO_PASSCRED, SO_PEERCRED, SOCK_DGRAM, SOCK_STREAM, SOL_SOCKET};
use namespace::{Key, Namespace};
use seedbed_core::api::net::socket::Setting;
use seedbed_core::base::Errno;
use seedbed_core::base::wait_queue::{ANY, Events, IN, WaitQueue};
use zerocopy::IntoBytes;

use super::{Envelope, OptionName, Received, Socket, SocketKind, Target};
use crate::abi::errno::*;
use crate::abi::socket::{Address, Control, Ucred, UnixName, bytes_at};
use crate::abi::{Result, require};
use crate::fd::stream::{Pollable, announce, when};

/// The most bytes of a stream in one message: Linux's `UNIX_SKB_FRAGS_SZ` and the head of a buffer.
const MAX_STREAM_MESSAGE: usize = 36_544;

/// An open socket. Dropping it closes it.
pub(crate) struct UnixSocket {
    endpoint: Rc<Endpoint>,
}

impl Drop for UnixSocket {
    fn drop(&mut self) {
        self.endpoint.close();
    }
}

impl UnixSocket {
    pub(crate) fn new(style: i32) -> UnixSocket {
        UnixSocket { endpoint: Endpoint::new(style) }
    }

    /// socketpair(2).
    pub(crate) fn pair(style: i32, caller: Ucred) -> [UnixSocket; 2] {
        let pair = [UnixSocket::new(style), UnixSocket::new(style)];
        for (own, other) in [(&pair[0], &pair[1]), (&pair[1], &pair[0])] {
            own.endpoint.state.replace(State::Connected(other.endpoint.clone()));
            own.endpoint.peer_credentials.set(caller);
        }
        pair
    }

    fn is_named(&self) -> bool {
        *self.endpoint.name.borrow() != UnixName::Unnamed
    }

    fn key_of(&self, target: &Target) -> Result<Key> {
        match (&target.address, target.inode) {
            (Address::Unix(UnixName::Abstract(name)), _) => Ok(Key::Abstract(self.endpoint.style, name.clone())),
            (Address::Unix(UnixName::Path(_)), Some(inode)) => Ok(Key::Inode(inode)),
            _ => Err(EINVAL),
        }
    }

    /// The socket that has bound an address.
    fn find(&self, target: &Target) -> Result<Rc<Endpoint>> {
        let found = Namespace::of_node().find(&self.key_of(target)?)?;
        require(found.style == self.endpoint.style, EPROTOTYPE)?;
        Ok(found)
    }

    /// Fails with the pending error, if there is one, and clears it: Linux's `sock_error`.
    fn check_error(&self) -> Result<()> {
        match self.endpoint.error.take() {
            Some(error) => Err(error),
            None => Ok(()),
        }
    }

    /// Linux's `unix_dgram_connect`. It sets the default destination, or removes it with `AF_UNSPEC`.
    fn connect_datagrams(&self, to: &Target) -> Result<()> {
        let state = match to.address {
            Address::Unspecified => State::Unconnected,
            _ => State::Connected(self.find(to)?),
        };
        if let State::Connected(peer) = &state {
            // Linux's `unix_may_send`: a connected socket accepts datagrams only from its peer.
            require(peer.peer().is_none() || peer.is_connected_to(&self.endpoint), EPERM)?;
        }
        let old_state = self.endpoint.state.replace(state);
        if let State::Connected(old) = old_state
            && !self.endpoint.is_connected_to(&old)
        {
            self.forget_datagrams_of(&old);
        }
        Ok(())
    }

    /// Linux's `unix_dgram_disconnected`: a socket that leaves its peer loses its unread datagrams.
    fn forget_datagrams_of(&self, old: &Endpoint) {
        let unread = self.endpoint.queue.take();
        if !unread.is_empty() && old.is_connected_to(&self.endpoint) {
            old.error.set(Some(ECONNRESET));
            announce(&old.waiters, ANY);
        }
        self.endpoint.announce_room();
    }

    /// Linux's `unix_stream_connect`. There is no handshake: the connection is established at once, and the server's
    /// end waits in the listener's queue for accept(2).
    fn connect_stream(&self, to: &Target, caller: Ucred) -> Result<()> {
        let listener = self.find(to)?;
        // These are read first, because the listener whose state is borrowed below may be this very socket.
        let was_connected = self.endpoint.peer().is_some();
        let was_listening = self.endpoint.is_listening();
        let State::Listening { backlog, pending } = &mut *listener.state.borrow_mut() else { return Err(ECONNREFUSED) };
        require(!listener.is_read_shut.get(), ECONNREFUSED)?;
        // As in Linux's `unix_recvq_full`, the queue holds one connection more than the backlog.
        if pending.len() > *backlog {
            listener.wake_on_room(&self.endpoint);
            return Err(EAGAIN);
        }
        require(!was_connected, EISCONN)?;
        require(!was_listening, EINVAL)?;

        let accepted = UnixSocket::new(self.endpoint.style);
        accepted.endpoint.name.replace(listener.name.borrow().clone());
        accepted.endpoint.passes_credentials.set(listener.passes_credentials.get());
        accepted.endpoint.peer_credentials.set(caller);
        accepted.endpoint.state.replace(State::Connected(self.endpoint.clone()));
        self.endpoint.peer_credentials.set(listener.peer_credentials.get());
        self.endpoint.state.replace(State::Connected(accepted.endpoint.clone()));
        pending.push_back(accepted);
        announce(&listener.waiters, IN);
        Ok(())
    }

    fn has_room(&self) -> bool {
        self.endpoint.charged.get() < self.endpoint.buffer(Setting::SendBuffer)
    }

    /// Queues one message at another socket. The descriptors of the envelope go with it.
    fn deliver(&self, to: &Rc<Endpoint>, bytes: &[u8], envelope: &mut Envelope) -> Result<()> {
        let in_flight = if envelope.rights.is_empty() { None } else { Some(Namespace::of_node().admit_rights(to)?) };
        let mut message =
            Message::new(&self.endpoint, bytes, std::mem::take(&mut envelope.rights), envelope.credentials);
        message.in_flight = in_flight;
        to.queue.borrow_mut().push_back(message);
        announce(&to.waiters, IN);
        Ok(())
    }

    /// Linux's `unix_stream_sendmsg`. It sends as many messages as the send buffer has room for.
    fn send_stream(&self, bytes: &[u8], envelope: &mut Envelope) -> Result {
        let peer = self.endpoint.peer();
        // A stream socket takes no destination address.
        require(envelope.to.is_none(), if peer.is_some() { EISCONN } else { EOPNOTSUPP })?;
        let peer = peer.ok_or(ENOTCONN)?;
        require(!self.endpoint.is_write_shut.get(), EPIPE)?;

        // Linux limits a message to a little less than half of the buffer, so that two can be in flight.
        let longest = MAX_STREAM_MESSAGE.min(self.endpoint.buffer(Setting::SendBuffer) / 2 - 64);
        let mut sent = 0;
        for part in bytes.chunks(longest) {
            if !self.has_room() {
                break;
            }
            require(!peer.is_read_shut.get(), EPIPE)?;
            self.deliver(&peer, part, envelope)?;
            sent += part.len();
        }
        require(sent > 0 || bytes.is_empty(), EAGAIN)?;
        Ok(sent)
    }

    /// Linux's `unix_dgram_sendmsg`, which also serves `SOCK_SEQPACKET`.
    fn send_datagram(&self, bytes: &[u8], envelope: &mut Envelope) -> Result {
        // A `SOCK_SEQPACKET` socket ignores the destination address.
        let to = envelope.to.as_ref().filter(|_| self.endpoint.style == SOCK_DGRAM);
        require(!self.endpoint.has_connections() || self.endpoint.peer().is_some(), ENOTCONN)?;
        // Linux reserves 32 bytes of the send buffer: see `SO_SNDBUF` in unix(7).
        require(bytes.len() + 32 <= self.endpoint.buffer(Setting::SendBuffer), EMSGSIZE)?;
        self.check_error()?;
        require(!self.endpoint.is_write_shut.get(), EPIPE)?;
        require(self.has_room(), EAGAIN)?;

        let receiver = match to {
            Some(to) => self.find(to)?,
            None => self.endpoint.peer().ok_or(ENOTCONN)?,
        };
        // A socket learns only here that its peer has been closed, and is unconnected afterwards.
        if receiver.is_closed.get() {
            self.endpoint.state.replace(State::Unconnected);
            self.forget_datagrams_of(&receiver);
            return Err(ECONNREFUSED);
        }
        require(receiver.peer().is_none() || receiver.is_connected_to(&self.endpoint), EPERM)?;
        require(!receiver.is_read_shut.get(), EPIPE)?;
        if receiver.is_full_for(&self.endpoint) {
            receiver.wake_on_room(&self.endpoint);
            return Err(EAGAIN);
        }
        self.deliver(&receiver, bytes, envelope)?;
        Ok(bytes.len())
    }

    /// The sender's address and the control messages of a message. The caller adds the length and the descriptors.
    fn describe(&self, message: &Message) -> Received {
        let name = message.sender.name.borrow().clone();
        let from = if name == UnixName::Unnamed { None } else { Some(Address::Unix(name)) };
        let mut control = Vec::new();
        if self.endpoint.passes_credentials.get() {
            control.push(Control::new(SOL_SOCKET, libc::SCM_CREDENTIALS, message.credentials.as_bytes()));
        }
        Received { from, control, ..Received::default() }
    }

    /// Linux's `unix_stream_read_generic`. A read joins consecutive messages, and stops after one that carries
    /// descriptors. As on Linux 7.3, a peek returns the next descriptors even if its buffer is full before it reaches
    /// their message.
    fn receive_stream(&self, limit: usize, peek: bool, into: &mut Vec<u8>) -> Result<Received> {
        require(self.endpoint.peer().is_some(), EINVAL)?;
        let mut queue = self.endpoint.queue.borrow_mut();
        let Some(first) = queue.front() else {
            self.check_error()?;
            // After a shutdown, an empty queue is the end of the stream.
            require(self.endpoint.is_read_shut.get(), EAGAIN)?;
            return Ok(Received::default());
        };

        let mut received = self.describe(first);
        let first_sender = first.credentials;
        for message in queue.iter_mut() {
            // With `SO_PASSCRED`, the credentials must be right for all bytes, so a read never mixes senders.
            if self.endpoint.passes_credentials.get() && message.credentials != first_sender {
                break;
            }
            let len = message.unread().len().min(limit - received.len);
            into.extend(&message.unread()[..len]);
            received.len += len;
            if peek {
                received.rights.clone_from(&message.rights);
            } else {
                message.consumed += len;
                received.rights = std::mem::take(&mut message.rights);
            }
            if (received.len == limit && !peek) || !received.rights.is_empty() {
                break;
            }
        }

        // Remove the messages that have been read completely.
        while queue.pop_front_if(|message| message.unread().is_empty()).is_some() {}
        Ok(received)
    }

    /// Receives one datagram or packet. The part that exceeds `limit` is discarded.
    fn receive_datagram(&self, limit: usize, peek: bool, into: &mut Vec<u8>) -> Result<Received> {
        require(self.endpoint.style == SOCK_DGRAM || self.endpoint.peer().is_some(), ENOTCONN)?;
        self.check_error()?;
        let mut queue = self.endpoint.queue.borrow_mut();
        let Some(message) = queue.front() else {
            // Only a `SOCK_SEQPACKET` socket has an end of file here.
            require(self.endpoint.has_connections() && self.endpoint.is_read_shut.get(), EAGAIN)?;
            return Ok(Received::default());
        };
        into.extend(&message.bytes[..limit.min(message.bytes.len())]);
        let received = Received { len: message.bytes.len(), rights: message.rights.clone(), ..self.describe(message) };
        if !peek {
            queue.pop_front();
            self.endpoint.announce_room();
        }
        Ok(received)
    }
}

impl Pollable for UnixSocket {
    fn events(&self) -> Events {
        self.endpoint.events()
    }

    /// The room for a datagram also depends on its receiver, which does not announce every change.
    fn announced_events(&self) -> Events {
        if self.endpoint.has_connections() { self.events() } else { when(!self.endpoint.queue.borrow().is_empty(), IN) }
    }

    fn assert_invariants(&self) {
        self.endpoint.assert_invariants();
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.endpoint.waiters)
    }

    fn readable_bytes(&self) -> Result {
        require(!self.endpoint.is_listening(), EINVAL)?;
        // `FIONREAD` counts all bytes of a connection, but only the next datagram.
        let counted = if self.endpoint.has_connections() { usize::MAX } else { 1 };
        Ok(self.endpoint.queue.borrow().iter().take(counted).map(|message| message.unread().len()).sum())
    }
}

impl Socket for UnixSocket {
    fn kind(&self) -> SocketKind {
        SocketKind { family: libc::AF_UNIX, style: self.endpoint.style, protocol: 0 }
    }

    fn bind(&self, mut to: Target) -> Result<()> {
        let namespace = Namespace::of_node();
        // An address that has only the family asks for a generated name: see "Autobind feature" in unix(7).
        if to.address == Address::Unix(UnixName::Unnamed) {
            if self.is_named() {
                return Ok(());
            }
            to.address = Address::Unix(UnixName::Abstract(namespace.free_name(self.endpoint.style)));
        }
        let key = self.key_of(&to)?;
        let Address::Unix(name) = to.address else { return Err(EINVAL) };
        require(!self.is_named(), EINVAL)?;
        namespace.bind(key, &self.endpoint)?;
        self.endpoint.name.replace(name);
        Ok(())
    }

    fn listen(&self, wanted: u32, caller: Ucred) -> Result<()> {
        require(self.endpoint.has_connections(), EOPNOTSUPP)?;
        // Unlike a TCP socket, a Unix socket must be bound before it listens.
        require(self.is_named(), EINVAL)?;
        match &mut *self.endpoint.state.borrow_mut() {
            State::Connected(_) => return Err(EINVAL),
            State::Listening { backlog, .. } => *backlog = wanted as usize,
            state @ State::Unconnected => {
                *state = State::Listening { backlog: wanted as usize, pending: VecDeque::new() }
            }
        }
        self.endpoint.peer_credentials.set(caller);
        self.endpoint.announce_room();
        Ok(())
    }

    fn accept(&self) -> Result<(Box<dyn Socket>, Address)> {
        require(self.endpoint.has_connections(), EOPNOTSUPP)?;
        let State::Listening { pending, .. } = &mut *self.endpoint.state.borrow_mut() else { return Err(EINVAL) };
        let socket = pending.pop_front().ok_or(EAGAIN)?;
        self.endpoint.announce_room();
        let peer = socket.peer()?;
        Ok((Box::new(socket), peer))
    }

    fn connect(&self, to: &Target, caller: Ucred) -> Result<()> {
        if self.endpoint.has_connections() { self.connect_stream(to, caller) } else { self.connect_datagrams(to) }
    }

    fn shutdown(&self, how: Shutdown) -> Result<()> {
        self.endpoint.shut_down(how);
        // The peer of a connection is shut down in the opposite direction.
        if self.endpoint.has_connections()
            && let Some(peer) = self.endpoint.peer()
        {
            peer.shut_down(match how {
                Shutdown::Read => Shutdown::Write,
                Shutdown::Write => Shutdown::Read,
                Shutdown::Both => Shutdown::Both,
            });
        }
        Ok(())
    }

    fn name(&self) -> Address {
        Address::Unix(self.endpoint.name.borrow().clone())
    }

    fn peer(&self) -> Result<Address> {
        Ok(Address::Unix(self.endpoint.peer().ok_or(ENOTCONN)?.name.borrow().clone()))
    }

    fn send(&self, bytes: &[u8], envelope: &mut Envelope) -> Result {
        if self.endpoint.style == SOCK_STREAM {
            self.send_stream(bytes, envelope)
        } else {
            self.send_datagram(bytes, envelope)
        }
    }

    fn receive(&self, limit: usize, flags: i32, into: &mut Vec<u8>) -> Result<Received> {
        match self.endpoint.style {
            SOCK_STREAM => self.receive_stream(limit, flags & MSG_PEEK != 0, into),
            _ => self.receive_datagram(limit, flags & MSG_PEEK != 0, into),
        }
    }

    fn take_error(&self) -> Option<Errno> {
        self.endpoint.error.take()
    }

    fn is_listening(&self) -> bool {
        self.endpoint.is_listening()
    }

    fn unsent_bytes(&self) -> usize {
        self.endpoint.charged.get()
    }

    fn get(&self, setting: Setting) -> Result<i32> {
        let (level, _) = setting.name();
        require(level == SOL_SOCKET, EOPNOTSUPP)?;
        Ok(match setting {
            Setting::SendBuffer | Setting::ReceiveBuffer => self.endpoint.buffer(setting) as i32,
            _ => self.endpoint.options.get()[setting],
        })
    }

    fn set(&self, setting: Setting, value: i32) -> Result<()> {
        let (level, _) = setting.name();
        require(level == SOL_SOCKET, EOPNOTSUPP)?;
        // Recent releases of Linux allow `SO_REUSEPORT` only for IPv4 and IPv6.
        require(setting != Setting::ReusePort || value == 0, EOPNOTSUPP)?;
        let mut options = self.endpoint.options.get();
        options.set(setting, value)?;
        self.endpoint.options.set(options);
        Ok(())
    }

    fn get_other(&self, option: OptionName) -> Option<Result<Vec<u8>>> {
        Some(Ok(match option {
            (SOL_SOCKET, SO_PEERCRED) => self.endpoint.peer_credentials.get().as_bytes().to_vec(),
            (SOL_SOCKET, SO_PASSCRED) => i32::from(self.endpoint.passes_credentials.get()).as_bytes().to_vec(),
            _ => return None,
        }))
    }

    fn set_other(&self, option: OptionName, value: &[u8]) -> Option<Result<()>> {
        if option != (SOL_SOCKET, SO_PASSCRED) {
            return None;
        }
        let Ok(value) = bytes_at(value, 0) else { return Some(Err(EINVAL)) };
        self.endpoint.passes_credentials.set(i32::from_ne_bytes(value) != 0);
        Some(Ok(()))
    }
}
