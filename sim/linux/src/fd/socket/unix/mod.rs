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
use seedbed_core::base::wait_queue::{Events, IN, WaitQueue};
use zerocopy::IntoBytes;

use super::{Envelope, OptionName, Received, Socket, SocketKind, Target};
use crate::abi::errno::*;
use crate::abi::socket::{Address, Control, Credentials, UnixName, bytes_at};
use crate::abi::{Result, require};
use crate::fd::stream::{Pollable, announce};

/// The most bytes of a stream in one message: Linux's `UNIX_SKB_FRAGS_SZ` and the head of a buffer.
const MAX_STREAM_MESSAGE: usize = 36_544;

/// An open socket. Dropping it closes it.
pub(crate) struct UnixSocket(Rc<Endpoint>);

impl Drop for UnixSocket {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl UnixSocket {
    pub(crate) fn new(style: i32) -> UnixSocket {
        UnixSocket(Endpoint::new(style))
    }

    /// socketpair(2).
    pub(crate) fn pair(style: i32, process: i32) -> [UnixSocket; 2] {
        let pair = [UnixSocket::new(style), UnixSocket::new(style)];
        for (own, other) in [(&pair[0], &pair[1]), (&pair[1], &pair[0])] {
            own.0.state.replace(State::Connected(other.0.clone()));
            own.0.peer_credentials.set(Credentials::of(process));
        }
        pair
    }

    fn is_named(&self) -> bool {
        *self.0.name.borrow() != UnixName::Unnamed
    }

    fn key_of(&self, target: &Target) -> Result<Key> {
        match (&target.address, target.inode) {
            (Address::Unix(UnixName::Abstract(name)), _) => Ok(Key::Abstract(self.0.style, name.clone())),
            (Address::Unix(UnixName::Path(_)), Some(inode)) => Ok(Key::Inode(inode)),
            _ => Err(EINVAL),
        }
    }

    /// The socket that has bound an address.
    fn find(&self, target: &Target) -> Result<Rc<Endpoint>> {
        let found = Namespace::of_node().find(&self.key_of(target)?)?;
        require(found.style == self.0.style, EPROTOTYPE).map(|()| found)
    }

    fn connect_datagrams(&self, to: &Target) -> Result<()> {
        let state = match to.address {
            Address::Unspecified => State::Unconnected,
            _ => State::Connected(self.find(to)?),
        };
        if let State::Connected(peer) = &state {
            require(peer.peer().is_none() || peer.is_connected_to(&self.0), EPERM)?;
        }
        if let State::Connected(old) = self.0.state.replace(state)
            && !self.0.is_connected_to(&old)
        {
            self.forget_datagrams_of(&old);
        }
        Ok(())
    }

    /// Linux's `unix_dgram_disconnected`: a socket that leaves its peer loses its unread datagrams.
    fn forget_datagrams_of(&self, old: &Endpoint) {
        let unread = self.0.queue.take();
        if !unread.is_empty() && old.is_connected_to(&self.0) {
            old.error.set(Some(ECONNRESET));
            old.shut_down(false, false);
        }
        self.0.announce_room();
    }

    fn connect_stream(&self, to: &Target, process: i32) -> Result<()> {
        let listener = self.find(to)?;
        let (was_connected, was_listening) = (self.0.peer().is_some(), self.0.is_listening());
        let State::Listening { backlog, pending } = &mut *listener.state.borrow_mut() else { return Err(ECONNREFUSED) };
        require(!listener.is_read_shut.get(), ECONNREFUSED)?;
        // The queue holds one more than the backlog.
        if pending.len() > *backlog {
            listener.wake_on_room(&self.0);
            return Err(EAGAIN);
        }
        require(!was_connected, EISCONN)?;
        require(!was_listening, EINVAL)?;
        let accepted = UnixSocket::new(self.0.style);
        accepted.0.name.replace(listener.name.borrow().clone());
        accepted.0.passes_credentials.set(listener.passes_credentials.get());
        accepted.0.peer_credentials.set(Credentials::of(process));
        accepted.0.state.replace(State::Connected(self.0.clone()));
        self.0.peer_credentials.set(listener.peer_credentials.get());
        self.0.state.replace(State::Connected(accepted.0.clone()));
        pending.push_back(accepted);
        announce(&listener.waiters, IN);
        Ok(())
    }

    fn has_room(&self) -> bool {
        self.0.charged.get() < self.0.buffer(Setting::SendBuffer)
    }

    fn deliver(&self, to: &Rc<Endpoint>, bytes: &[u8], envelope: &mut Envelope) -> Result<()> {
        let in_flight = (!envelope.rights.is_empty()).then(|| Namespace::of_node().admit_rights(to)).transpose()?;
        let mut message = Message::new(&self.0, bytes, std::mem::take(&mut envelope.rights), envelope.process);
        message.in_flight = in_flight;
        to.queue.borrow_mut().push_back(message);
        announce(&to.waiters, IN);
        Ok(())
    }

    fn send_stream(&self, bytes: &[u8], envelope: &mut Envelope) -> Result {
        let peer = self.0.peer();
        require(envelope.to.is_none(), if peer.is_some() { EISCONN } else { EOPNOTSUPP })?;
        let peer = peer.ok_or(ENOTCONN)?;
        require(!self.0.is_write_shut.get(), EPIPE)?;
        let (mut sent, longest) = (0, MAX_STREAM_MESSAGE.min(self.0.buffer(Setting::SendBuffer) / 2 - 64));
        for part in bytes.chunks(longest).take_while(|_| self.has_room()) {
            require(!peer.is_read_shut.get(), EPIPE)?;
            self.deliver(&peer, part, envelope)?;
            sent += part.len();
        }
        require(sent > 0 || bytes.is_empty(), EAGAIN).map(|()| sent)
    }

    fn send_datagram(&self, bytes: &[u8], envelope: &mut Envelope) -> Result {
        let to = envelope.to.as_ref().filter(|_| self.0.style == SOCK_DGRAM);
        require(!self.0.has_connections() || self.0.peer().is_some(), ENOTCONN)?;
        require(bytes.len() + 32 <= self.0.buffer(Setting::SendBuffer), EMSGSIZE)?;
        self.0.error.take().map_or(Ok(()), Err)?;
        require(!self.0.is_write_shut.get(), EPIPE)?;
        require(self.has_room(), EAGAIN)?;
        let receiver = to.map_or_else(|| self.0.peer().ok_or(ENOTCONN), |to| self.find(to))?;
        if receiver.is_closed.get() {
            self.0.state.replace(State::Unconnected);
            self.forget_datagrams_of(&receiver);
            return Err(ECONNREFUSED);
        }
        require(receiver.peer().is_none() || receiver.is_connected_to(&self.0), EPERM)?;
        require(!receiver.is_read_shut.get(), EPIPE)?;
        if receiver.is_full_for(&self.0) {
            receiver.wake_on_room(&self.0);
            return Err(EAGAIN);
        }
        self.deliver(&receiver, bytes, envelope).map(|()| bytes.len())
    }

    /// What a reader learns from a message, apart from its bytes and its descriptors.
    fn describe(&self, message: &Message) -> Received {
        let name = message.sender.name.borrow().clone();
        let credentials = Control::new(SOL_SOCKET, libc::SCM_CREDENTIALS, Credentials::of(message.process).as_bytes());
        Received {
            from: (name != UnixName::Unnamed).then_some(Address::Unix(name)),
            control: Vec::from_iter(self.0.passes_credentials.get().then_some(credentials)),
            ..Received::default()
        }
    }

    /// A read joins messages, and ends after one that has descriptors. As on Linux 7.3, a peek gets the next
    /// descriptors even if its buffer is full before their message.
    fn receive_stream(&self, limit: usize, peek: bool, into: &mut Vec<u8>) -> Result<Received> {
        require(self.0.peer().is_some(), EINVAL)?;
        let mut queue = self.0.queue.borrow_mut();
        let Some(first) = queue.front() else {
            self.0.error.take().map_or(Ok(()), Err)?;
            return require(self.0.is_read_shut.get(), EAGAIN).map(|()| Received::default());
        };
        let (mut received, process) = (self.describe(first), first.process);
        for message in queue.iter_mut().take_while(|it| it.process == process || !self.0.passes_credentials.get()) {
            let len = message.unread().len().min(limit - received.len);
            into.extend(&message.unread()[..len]);
            received.len += len;
            if peek {
                received.rights.clone_from(&message.rights);
            } else {
                message.consumed += len;
                received.rights = std::mem::take(&mut message.rights);
            }
            if received.len == limit && !peek || !received.rights.is_empty() {
                break;
            }
        }
        while queue.pop_front_if(|message| message.unread().is_empty()).is_some() {}
        Ok(received)
    }

    fn receive_datagram(&self, limit: usize, peek: bool, into: &mut Vec<u8>) -> Result<Received> {
        require(self.0.style == SOCK_DGRAM || self.0.peer().is_some(), ENOTCONN)?;
        self.0.error.take().map_or(Ok(()), Err)?;
        let mut queue = self.0.queue.borrow_mut();
        let Some(message) = queue.front() else {
            return require(self.0.has_connections() && self.0.is_read_shut.get(), EAGAIN)
                .map(|()| Received::default());
        };
        into.extend(&message.bytes[..limit.min(message.bytes.len())]);
        let received = Received { len: message.bytes.len(), rights: message.rights.clone(), ..self.describe(message) };
        if !peek {
            queue.pop_front();
            self.0.announce_room();
        }
        Ok(received)
    }
}

impl Pollable for UnixSocket {
    fn events(&self) -> Events {
        self.0.events()
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.0.waiters)
    }

    fn readable_bytes(&self) -> Result {
        require(!self.0.is_listening(), EINVAL)?;
        let counted = if self.0.has_connections() { usize::MAX } else { 1 };
        Ok(self.0.queue.borrow().iter().take(counted).map(|message| message.unread().len()).sum())
    }
}

impl Socket for UnixSocket {
    fn kind(&self) -> SocketKind {
        SocketKind { family: libc::AF_UNIX, style: self.0.style, protocol: 0 }
    }

    fn bind(&self, mut to: Target) -> Result<()> {
        let namespace = Namespace::of_node();
        if to.address == Address::Unix(UnixName::Unnamed) {
            if self.is_named() {
                return Ok(());
            }
            to.address = Address::Unix(UnixName::Abstract(namespace.free_name(self.0.style)));
        }
        let (key, Address::Unix(name)) = (self.key_of(&to)?, to.address) else { return Err(EINVAL) };
        require(!self.is_named(), EINVAL)?;
        namespace.bind(key, &self.0)?;
        self.0.name.replace(name);
        Ok(())
    }

    fn listen(&self, wanted: u32, process: i32) -> Result<()> {
        require(self.0.has_connections(), EOPNOTSUPP)?;
        require(self.is_named(), EINVAL)?;
        match &mut *self.0.state.borrow_mut() {
            State::Connected(_) => return Err(EINVAL),
            State::Listening { backlog, .. } => *backlog = wanted as usize,
            state @ State::Unconnected => {
                *state = State::Listening { backlog: wanted as usize, pending: VecDeque::new() }
            }
        }
        self.0.peer_credentials.set(Credentials::of(process));
        self.0.announce_room();
        Ok(())
    }

    fn accept(&self) -> Result<(Box<dyn Socket>, Address)> {
        require(self.0.has_connections(), EOPNOTSUPP)?;
        let State::Listening { pending, .. } = &mut *self.0.state.borrow_mut() else { return Err(EINVAL) };
        let socket = pending.pop_front().ok_or(EAGAIN)?;
        self.0.announce_room();
        let peer = socket.peer()?;
        Ok((Box::new(socket), peer))
    }

    fn connect(&self, to: &Target, process: i32) -> Result<()> {
        if self.0.has_connections() { self.connect_stream(to, process) } else { self.connect_datagrams(to) }
    }

    fn shutdown(&self, how: Shutdown) -> Result<()> {
        let (reading, writing) = (how != Shutdown::Write, how != Shutdown::Read);
        self.0.shut_down(reading, writing);
        if let Some(peer) = self.0.peer().filter(|_| self.0.has_connections()) {
            peer.shut_down(writing, reading);
        }
        Ok(())
    }

    fn name(&self) -> Address {
        Address::Unix(self.0.name.borrow().clone())
    }

    fn peer(&self) -> Result<Address> {
        Ok(Address::Unix(self.0.peer().ok_or(ENOTCONN)?.name.borrow().clone()))
    }

    fn send(&self, bytes: &[u8], envelope: &mut Envelope) -> Result {
        if self.0.style == SOCK_STREAM {
            self.send_stream(bytes, envelope)
        } else {
            self.send_datagram(bytes, envelope)
        }
    }

    fn receive(&self, limit: usize, flags: i32, into: &mut Vec<u8>) -> Result<Received> {
        match self.0.style {
            SOCK_STREAM => self.receive_stream(limit, flags & MSG_PEEK != 0, into),
            _ => self.receive_datagram(limit, flags & MSG_PEEK != 0, into),
        }
    }

    fn take_error(&self) -> Option<Errno> {
        self.0.error.take()
    }

    fn is_listening(&self) -> bool {
        self.0.is_listening()
    }

    fn unsent_bytes(&self) -> usize {
        self.0.charged.get()
    }

    fn get(&self, setting: Setting) -> Result<i32> {
        require(setting.name().0 == SOL_SOCKET, EOPNOTSUPP)?;
        Ok(match setting {
            Setting::SendBuffer | Setting::ReceiveBuffer => self.0.buffer(setting) as i32,
            _ => self.0.options.get()[setting],
        })
    }

    fn set(&self, setting: Setting, value: i32) -> Result<()> {
        require(setting.name().0 == SOL_SOCKET && (setting != Setting::ReusePort || value == 0), EOPNOTSUPP)?;
        let mut options = self.0.options.get();
        options.set(setting, value).map(|()| self.0.options.set(options))
    }

    fn get_other(&self, option: OptionName) -> Option<Result<Vec<u8>>> {
        Some(Ok(match option {
            (SOL_SOCKET, SO_PEERCRED) => self.0.peer_credentials.get().as_bytes().to_vec(),
            (SOL_SOCKET, SO_PASSCRED) => i32::from(self.0.passes_credentials.get()).as_bytes().to_vec(),
            _ => return None,
        }))
    }

    fn set_other(&self, option: OptionName, value: &[u8]) -> Option<Result<()>> {
        let set = |value: [u8; 4]| self.0.passes_credentials.set(value != [0; 4]);
        (option == (SOL_SOCKET, SO_PASSCRED)).then(|| bytes_at(value, 0).map(set))
    }
}
