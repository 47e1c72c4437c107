//! The system calls that concern more than one socket. None blocks.

use std::net::{Shutdown, SocketAddr};
use std::rc::Rc;

use super::socket::{Owner, Phase, Socket, State};
use super::{Context, SocketId, Stack, pair};
use crate::base::Errno;
use crate::base::wait_queue::{ANY, ERR, WaitQueue};
use crate::devices::net::ip;
use crate::devices::net::options::{Family, Options, Setting};

/// `net.core.somaxconn`.
const MAX_BACKLOG: u32 = 4096;

impl Stack {
    pub(crate) fn create(&mut self, waiters: Rc<WaitQueue>, options: Options) -> SocketId {
        self.sockets.insert(Socket::new(Owner::Handle(waiters), options))
    }

    pub(crate) fn bind(&mut self, id: SocketId, address: SocketAddr, cx: &mut Context<'_>) -> Result<(), Errno> {
        let Socket { state, options, .. } = *self.socket(id);
        ip::check_bindable(self.host, address.ip(), &options)?;
        if state != State::Closed || self.bound.contains(&id) {
            return Err(Errno(libc::EINVAL));
        }
        if address.port() == 0 && options.is_on(Setting::BindWithoutPort) {
            let socket = self.socket(id);
            socket.local = address;
            socket.bound_to = address;
            return Ok(());
        }
        self.take_port(id, address, cx)
    }

    /// Binds a socket to an address whose port is given, or else drawn.
    fn take_port(&mut self, id: SocketId, address: SocketAddr, cx: &mut Context<'_>) -> Result<(), Errno> {
        self.serial += 1;
        let mut options = self.socket(id).options;
        if address.port() == 0 {
            // A port that is drawn is never one that another socket has.
            options.set(Setting::ReuseAddress, 0)?;
            options.set(Setting::ReusePort, 0)?;
        }
        let is_free = |port| self.is_free(id, SocketAddr::new(address.ip(), port), &options);
        let port = ip::port_to_bind(address.port(), cx.key.draw(0, self.serial), is_free)?;
        let socket = self.socket(id);
        let local = SocketAddr::new(address.ip(), port);
        socket.local = local;
        socket.bound_to = local;
        self.bound.push(id);
        Ok(())
    }

    /// Whether no other socket keeps a socket with these options from an address: `inet_csk_bind_conflict`.
    fn is_free(&self, id: SocketId, address: SocketAddr, options: &Options) -> bool {
        !self.sockets.iter().any(|(other_id, other)| {
            let both = |setting| options.is_on(setting) && other.options.is_on(setting);
            other_id != id
                && other.local.port() == address.port()
                && (other.state != State::Closed || other.bound_to.port() != 0)
                && ip::overlap((address.ip(), options), (other.local.ip(), &other.options))
                && !(both(Setting::ReusePort) || both(Setting::ReuseAddress) && other.state != State::Listen)
        })
    }

    pub(crate) fn listen(&mut self, id: SocketId, backlog: u32, cx: &mut Context<'_>) -> Result<(), Errno> {
        let Socket { state, phase, local, bound_to, options, .. } = *self.socket(id);
        if phase != Phase::Unconnected || !matches!(state, State::Closed | State::Listen) {
            return Err(Errno(libc::EINVAL));
        }
        if !self.bound.contains(&id) {
            self.take_port(id, bound_to, cx)?;
        } else if state == State::Closed && !self.is_free(id, local, &options) {
            return Err(Errno(libc::EADDRINUSE));
        }
        let socket = self.socket(id);
        socket.state = State::Listen;
        socket.backlog = backlog.min(MAX_BACKLOG);
        Ok(())
    }

    /// Returns the oldest connection of the accept queue, even if it was reset, and the address of its peer.
    pub(crate) fn accept(&mut self, id: SocketId) -> Result<(SocketId, Rc<WaitQueue>, SocketAddr), Errno> {
        let listener = self.socket(id);
        if listener.state != State::Listen {
            return Err(Errno(libc::EINVAL));
        }
        let id = listener.accept_queue.pop_front().ok_or(Errno(libc::EAGAIN))?;
        let socket = self.socket(id);
        let waiters = Rc::<WaitQueue>::default();
        socket.owner = Owner::Handle(waiters.clone());
        socket.phase = Phase::Connected;
        socket.is_accepted = true;
        Ok((id, waiters, socket.remote))
    }

    /// `__inet_stream_connect`. `to` is an address that has a route, or the error of the search for one.
    pub(crate) fn connect(
        &mut self,
        id: SocketId,
        to: Result<SocketAddr, Errno>,
        cx: &mut Context<'_>,
    ) -> Result<(), Errno> {
        let socket = self.socket(id);
        match socket.phase {
            Phase::Unconnected if socket.state == State::Closed => {
                self.begin_handshake(id, to?, cx)?;
                Err(Errno(libc::EINPROGRESS))
            }
            Phase::Unconnected | Phase::Connected => Err(Errno(libc::EISCONN)),
            Phase::Disconnecting => Err(Errno(libc::EINVAL)),
            Phase::Connecting if socket.is_opening() => Err(Errno(libc::EALREADY)),
            Phase::Connecting if socket.is_closed() => {
                let error = socket.error.take().unwrap_or(Errno(libc::ECONNABORTED));
                self.disconnect(id, cx);
                Err(error)
            }
            Phase::Connecting => {
                socket.phase = Phase::Connected;
                Ok(())
            }
        }
    }

    /// Opens a connection after `delay` nanoseconds, sends these bytes and ends it. No process owns the socket, so
    /// nobody reads the answer or learns of an error.
    pub(crate) fn send_alone(&mut self, to: SocketAddr, bytes: &[u8], delay: u64, cx: &mut Context<'_>) {
        let family = if to.is_ipv4() { Family::Ipv4 } else { Family::Ipv6 };
        let id = self.sockets.insert(Socket::new(Owner::Nobody, Options::new(family)));
        if self.begin_handshake(id, to, cx).is_err() {
            return self.settle(id, cx);
        }
        cx.outbox.segments.last_mut().expect("a handshake begins with a segment").delay += delay;
        let socket = self.socket(id);
        socket.outgoing.buffer.extend(bytes);
        socket.is_write_shut = true;
    }

    fn begin_handshake(&mut self, id: SocketId, to: SocketAddr, cx: &mut Context<'_>) -> Result<(), Errno> {
        let Socket { bound_to, options, .. } = *self.socket(id);
        let ip = ip::source(self.host, bound_to.ip(), &options, to.ip())?;
        let is_new = |port| !self.connections.contains_key(&pair(SocketAddr::new(ip, port), to));
        let port = match bound_to.port() {
            0 => ip::ephemeral_ports(self.next_port).find(|&port| is_new(port) && !self.is_bound(port)),
            port => is_new(port).then_some(port),
        };
        let local = SocketAddr::new(ip, port.ok_or(Errno(libc::EADDRNOTAVAIL))?);
        let initial = self.initial_sequence();
        self.next_port += 2 * cx.key.draw(0, self.serial).between(1, 8);
        self.connections.insert(pair(local, to), id);
        self.with(id, cx, |socket, cx| {
            socket.phase = Phase::Connecting;
            socket.error = None;
            socket.open(local, to, initial, None, cx);
        });
        Ok(())
    }

    fn is_bound(&self, port: u16) -> bool {
        self.bound.iter().filter_map(|&id| self.sockets.get(id)).any(|socket| socket.bound_to.port() == port)
    }

    /// Ends what the socket is doing, with a reset if it has a connection.
    pub(crate) fn reset(&mut self, id: SocketId, cx: &mut Context<'_>) {
        let socket = self.socket(id);
        let was_open = !socket.is_closed() && !socket.is_listening();
        if was_open && socket.state != State::SynSent {
            self.with(id, cx, Socket::abort);
        }
        self.disconnect(id, cx);
        self.socket(id).error = was_open.then_some(Errno(libc::ECONNRESET));
    }

    /// Makes a socket as good as new, apart from its options and its address: `tcp_disconnect`.
    fn disconnect(&mut self, id: SocketId, cx: &mut Context<'_>) {
        self.stop_listening(id, cx);
        self.with(id, cx, |socket, _| socket.state = State::Closed);
        let old = self.socket(id);
        let mut new = Socket::new(std::mem::replace(&mut old.owner, Owner::Nobody), old.options);
        let ip = old.bound_to.ip();
        new.local = SocketAddr::new(ip, old.local.port());
        new.bound_to = old.bound_to;
        *old = new;
        old.wake(ERR, cx);
    }

    /// Resets the connections that nobody has accepted, and forgets those in their handshake.
    fn stop_listening(&mut self, id: SocketId, cx: &mut Context<'_>) {
        if self.socket(id).state != State::Listen {
            return;
        }
        for child in self.owned(|owner| matches!(owner, Owner::Handshake(listener) if *listener == id)) {
            self.with(child, cx, |child, _| child.state = State::Closed);
        }
        for child in std::mem::take(&mut self.socket(id).accept_queue) {
            self.with(child, cx, |child, cx| {
                child.owner = Owner::Nobody;
                child.abort(cx);
            });
        }
    }

    fn owned(&self, by: impl Fn(&Owner) -> bool) -> Vec<SocketId> {
        self.sockets.iter().filter(|(_, socket)| by(&socket.owner)).map(|(id, _)| id).collect()
    }

    /// `inet_shutdown`. On a closed socket it fails, and takes effect all the same.
    pub(crate) fn shutdown(&mut self, id: SocketId, how: Shutdown, cx: &mut Context<'_>) -> Result<(), Errno> {
        let socket = self.socket(id);
        let state = socket.state;
        let is_closed = socket.is_closed();
        if socket.phase == Phase::Connecting {
            socket.phase = if is_closed || socket.is_opening() { Phase::Disconnecting } else { Phase::Connected };
        }
        match state {
            State::Listen if how == Shutdown::Write => {}
            State::Listen | State::SynSent => {
                self.disconnect(id, cx);
                self.socket(id).error = (state == State::SynSent).then_some(Errno(libc::ECONNRESET));
            }
            _ => self.with(id, cx, |socket, cx| socket.shutdown(how, cx)),
        }
        self.socket(id).wake(ANY, cx);
        if is_closed { Err(Errno(libc::ENOTCONN)) } else { Ok(()) }
    }

    pub(crate) fn close(&mut self, id: SocketId, cx: &mut Context<'_>) {
        self.stop_listening(id, cx);
        self.with(id, cx, Socket::close);
    }

    /// Closes the sockets of a process that has ended.
    pub(crate) fn close_all(&mut self, cx: &mut Context<'_>) {
        for id in self.owned(|owner| matches!(owner, Owner::Handle(_))) {
            self.close(id, cx);
        }
    }
}
