//! One socket: its state, its events, and the calls that concern no other socket.

use std::collections::VecDeque;
use std::net::{Shutdown, SocketAddr};
use std::rc::Rc;

use super::input::Receiver;
use super::output::Sender;
use super::segment::{ACK, Header, RST};
use super::timers::{NEVER, Timers};
use super::{Context, SocketId};
use crate::base::Errno;
use crate::base::wait_queue::{ANY, ERR, Events, HUP, IN, OUT, RDHUP, WaitQueue};
use crate::devices::net::options::{Options, Setting};
use crate::trace::RecordId;

/// The states of RFC 9293, with Linux's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Established = 1,
    SynSent,
    SynReceived,
    FinWait1,
    FinWait2,
    TimeWait,
    Closed,
    CloseWait,
    LastAck,
    Listen,
    Closing,
}

/// The maximum segment size before a peer is known (RFC 9293, section 3.7.1).
const DEFAULT_MSS: u64 = 536;

/// What `TCP_INFO` and `SIOCOUTQ` tell of a socket.
#[derive(Clone, Copy, Debug)]
pub struct TcpInfo {
    /// The state, by Linux's numbers.
    pub state: u8,
    /// The smoothed round-trip time in nanoseconds.
    pub round_trip: u64,
    /// The maximum segment size in bytes.
    pub mss: u64,
    /// The bytes that were written and are not acknowledged.
    pub unacknowledged: usize,
}

/// What `connect` has told its caller so far: Linux's `socket_state`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Unconnected,
    Connecting,
    Connected,
    Disconnecting,
}

/// Who holds a socket.
pub(super) enum Owner {
    /// A process. Its handle shares the queue, so the stack never drops a waker.
    Handle(Rc<WaitQueue>),
    /// This listener, until the handshake is complete.
    Handshake(SocketId),
    AcceptQueue,
    /// The socket is an orphan: it was closed, and still sends what was written.
    Nobody,
}

pub(crate) struct Socket {
    pub local: SocketAddr,
    pub options: Options,
    /// Whether `accept` has returned it.
    pub is_accepted: bool,
    /// Reported once, to the first call that asks.
    pub error: Option<Errno>,
    /// The records that a read and a segment follow from: of the last arrival of data, and of the last write.
    pub arrival: Option<RecordId>,
    pub(super) written: Option<RecordId>,
    pub(super) remote: SocketAddr,
    pub(super) bound_to: SocketAddr,
    pub(super) state: State,
    pub(super) phase: Phase,
    pub(super) owner: Owner,
    pub(super) is_read_shut: bool,
    pub(super) is_write_shut: bool,
    pub(super) outgoing: Sender,
    pub(super) incoming: Receiver,
    pub(super) timers: Timers,
    pub(super) backlog: u32,
    pub(super) accept_queue: VecDeque<SocketId>,
}

impl Socket {
    pub(super) fn new(owner: Owner, options: Options) -> Socket {
        Socket {
            local: options.unbound(),
            options,
            is_accepted: false,
            error: None,
            arrival: None,
            written: None,
            remote: options.unbound(),
            bound_to: options.unbound(),
            state: State::Closed,
            phase: Phase::Unconnected,
            owner,
            is_read_shut: false,
            is_write_shut: false,
            outgoing: Sender::default(),
            incoming: Receiver::default(),
            timers: Timers::default(),
            backlog: 0,
            accept_queue: VecDeque::new(),
        }
    }

    /// Begins a handshake: as the answer to a `syn`, or else with one.
    pub(super) fn open(
        &mut self,
        local: SocketAddr,
        remote: SocketAddr,
        initial: u64,
        syn: Option<&Header>,
        cx: &mut Context<'_>,
    ) {
        self.local = local;
        self.remote = remote;
        self.outgoing = Sender::new(initial, self.is_loopback());
        if let Some(limit) = self.options.given(Setting::MaxSegment) {
            self.outgoing.mss = self.outgoing.mss.min(limit);
        }
        self.incoming = Receiver::new(self.receive_capacity());
        self.state = if syn.is_some() { State::SynReceived } else { State::SynSent };
        if let Some(syn) = syn {
            self.incoming.synchronize(syn);
        }
        self.send_syn(cx);
        self.restart_retries(cx.now);
    }

    pub(super) fn is_loopback(&self) -> bool {
        self.local.ip() == self.remote.ip() || self.local.ip().is_loopback() || self.remote.ip().is_loopback()
    }

    #[inline]
    pub(super) fn is_opening(&self) -> bool {
        matches!(self.state, State::SynSent | State::SynReceived)
    }

    /// For its owner, a socket in TIME_WAIT is closed.
    #[inline]
    pub(super) fn is_closed(&self) -> bool {
        matches!(self.state, State::Closed | State::TimeWait)
    }

    pub(super) fn is_orphan(&self) -> bool {
        matches!(self.owner, Owner::Nobody)
    }

    pub(crate) fn is_listening(&self) -> bool {
        self.state == State::Listen
    }

    /// The queue holds one more than the backlog.
    pub(super) fn is_backlog_full(&self) -> bool {
        self.accept_queue.len() > self.backlog as usize
    }

    pub(crate) fn peer(&self) -> Result<SocketAddr, Errno> {
        let has_peer = !self.is_closed() && !matches!(self.state, State::Listen | State::SynSent);
        has_peer.then_some(self.remote).ok_or(Errno(libc::ENOTCONN))
    }

    /// The sequence number that follows the last byte that was written.
    pub(crate) fn end_of_written(&self) -> u64 {
        self.outgoing.end()
    }

    pub(crate) fn readable_bytes(&self) -> usize {
        self.incoming.buffer.len()
    }

    #[inline]
    pub(super) fn wake(&self, events: Events, cx: &mut Context<'_>) {
        if let Owner::Handle(waiters) = &self.owner {
            waiters.wake(events, cx.wake);
        }
    }

    /// `tcp_poll`. Who sees no `OUT` gets an edge when there is room again.
    pub(crate) fn events(&mut self) -> Events {
        let when = |holds: bool, events: Events| if holds { events } else { 0 };
        if self.is_listening() {
            return when(!self.accept_queue.is_empty(), IN);
        }
        let mut events = when(self.is_closed() || self.is_read_shut && self.is_write_shut, HUP)
            | when(self.is_read_shut, IN | RDHUP)
            | when(self.error.is_some(), ERR);
        if !self.is_opening() {
            let is_writable = self.is_write_shut || self.is_writable();
            self.outgoing.awaits_room |= !is_writable;
            let is_readable = self.incoming.buffer.len() >= self.options[Setting::ReceiveLowWater] as usize;
            events |= when(is_readable, IN) | when(is_writable, OUT);
        }
        events
    }

    /// `tcp_sendmsg`.
    #[inline]
    pub(crate) fn send(&mut self, data: &[u8], cx: &mut Context<'_>) -> Result<usize, Errno> {
        if let Some(error) = self.error.take() {
            return Err(error);
        }
        if self.is_opening() {
            return Err(Errno(libc::EAGAIN));
        }
        if self.is_write_shut || !matches!(self.state, State::Established | State::CloseWait) {
            return Err(Errno(libc::EPIPE));
        }
        match self.enqueue(data, cx) {
            0 if !data.is_empty() => Err(Errno(libc::EAGAIN)),
            taken => Ok(taken),
        }
    }

    /// `tcp_recvmsg`: hands at most `limit` bytes to `take`, in parts. Data comes before an error, and an error that
    /// follows the peer's FIN is left for a write.
    #[inline]
    pub(crate) fn recv(
        &mut self,
        limit: usize,
        peek: bool,
        take: &mut dyn FnMut(&[u8]),
        cx: &mut Context<'_>,
    ) -> Result<usize, Errno> {
        if !self.incoming.buffer.is_empty() {
            let len = limit.min(self.incoming.buffer.len());
            slices(&self.incoming.buffer, 0, len).into_iter().filter(|part| !part.is_empty()).for_each(take);
            if !peek {
                self.consume(len, cx);
            }
            return Ok(len);
        }
        if self.incoming.has_ended {
            return Ok(0);
        }
        match self.error.take() {
            Some(error) => Err(error),
            None if self.is_read_shut && !self.is_listening() => Ok(0),
            None if self.is_closed() || self.is_listening() => Err(Errno(libc::ENOTCONN)),
            None => Err(Errno(libc::EAGAIN)),
        }
    }

    pub(crate) fn info(&self) -> TcpInfo {
        let state = if self.is_closed() { State::Closed } else { self.state };
        TcpInfo {
            state: state as u8,
            round_trip: self.timers.round_trip,
            mss: self.option(Setting::MaxSegment) as u64,
            unacknowledged: self.outgoing.buffer.len(),
        }
    }

    /// The value of an option. Some follow the state of the connection.
    pub(crate) fn option(&self, setting: Setting) -> i32 {
        match setting {
            Setting::SendBuffer => self.send_buffer() as i32,
            Setting::ReceiveBuffer => self.receive_buffer() as i32,
            Setting::MaxSegment if self.outgoing.mss != 0 => self.outgoing.mss as i32,
            Setting::MaxSegment => self.options.given(setting).unwrap_or(DEFAULT_MSS) as i32,
            Setting::QuickAck => (!self.incoming.is_interactive).into(),
            _ => self.options[setting],
        }
    }

    pub(crate) fn set_option(&mut self, setting: Setting, value: i32, cx: &mut Context<'_>) -> Result<(), Errno> {
        const MIN_MSS: i32 = 88;
        if setting == Setting::MaxSegment && (1..MIN_MSS).contains(&value) {
            return Err(Errno(libc::EINVAL));
        }
        let before = self.options[setting];
        self.options.set(setting, value)?;
        match setting {
            Setting::KeepAlive | Setting::KeepIdle if self.options[setting] != before => {
                self.restart_keep_alive(cx.now)
            }
            Setting::NoDelay => self.push(cx),
            Setting::QuickAck => {
                self.incoming.is_interactive = value == 0;
                if value != 0 && self.timers.acknowledge_at != NEVER {
                    self.send_ack(cx);
                }
            }
            Setting::SendBuffer => self.announce_room(cx),
            _ => {}
        }
        Ok(())
    }

    pub(super) fn shutdown(&mut self, how: Shutdown, cx: &mut Context<'_>) {
        self.is_read_shut |= how != Shutdown::Write;
        if how == Shutdown::Read {
            return;
        }
        self.is_write_shut = true;
        if self.outgoing.buffer.is_empty() {
            self.written = cx.record;
        }
        self.state = match self.state {
            State::Established => State::FinWait1,
            State::CloseWait => State::LastAck,
            _ => return,
        };
        self.push(cx);
    }

    /// `tcp_close`. Unread data, or a linger time of 0, resets the connection and drops what is unsent.
    pub(super) fn close(&mut self, cx: &mut Context<'_>) {
        self.owner = Owner::Nobody;
        if self.state == State::TimeWait {
            self.incoming.buffer = VecDeque::new();
        } else if self.is_opening() || self.is_listening() {
            self.state = State::Closed;
        } else if !self.incoming.buffer.is_empty() || self.options[Setting::Linger] == 0 {
            self.abort(cx);
        } else {
            self.shutdown(Shutdown::Both, cx);
            self.limit_fin_wait(cx.now);
        }
    }

    /// Ends the connection with a reset.
    pub(super) fn abort(&mut self, cx: &mut Context<'_>) {
        if !self.is_closed() {
            self.send_control(RST | ACK, self.outgoing.highest, cx);
        }
        self.finish(State::Closed, cx);
    }

    /// Ends the connection as a reset from the network does: both ends get ECONNRESET.
    pub(crate) fn reset(&mut self, cx: &mut Context<'_>) {
        self.error = Some(Errno(libc::ECONNRESET));
        self.abort(cx);
    }

    /// Ends the connection as if it had failed before the unread data arrived, so that the next call gets the error.
    pub(crate) fn break_with(&mut self, error: Errno, cx: &mut Context<'_>) {
        self.error = Some(error);
        self.incoming.buffer.clear();
        self.abort(cx);
    }

    /// Ends the connection with an error.
    pub(super) fn fail(&mut self, error: i32, cx: &mut Context<'_>) {
        self.error = Some(Errno(error));
        self.arrival = cx.record;
        self.finish(State::Closed, cx);
    }

    /// `tcp_done`, or `tcp_time_wait`. What has arrived can still be read.
    pub(super) fn finish(&mut self, state: State, cx: &mut Context<'_>) {
        self.state = state;
        self.is_read_shut = true;
        self.is_write_shut = true;
        self.outgoing.buffer = VecDeque::new();
        self.incoming.buffer.shrink_to_fit();
        self.stop_timers(cx.now);
        self.wake(ANY, cx);
    }
}

/// `len` bytes of a ring buffer, from the `start`-th on.
#[inline]
pub(super) fn slices(buffer: &VecDeque<u8>, start: usize, len: usize) -> [&[u8]; 2] {
    let (front, back) = buffer.as_slices();
    let split = front.len();
    let end = start + len;
    [&front[start.min(split)..end.min(split)], &back[start.saturating_sub(split)..end.saturating_sub(split)]]
}

/// Removes the first `len` bytes of a ring buffer.
#[inline]
pub(super) fn discard(buffer: &mut VecDeque<u8>, len: usize) {
    if len == buffer.len() { buffer.clear() } else { drop(buffer.drain(..len)) }
}
