//! The receiving half of a socket: what a segment does to it.

use std::collections::VecDeque;
use std::net::Shutdown;

use super::Context;
use super::segment::{ACK, FIN, Header, RST, SYN};
use super::socket::{Owner, Socket, State, discard};
use super::timers::{ACK_DELAY, MS, NEVER};
use crate::base::wait_queue::{ANY, IN};
use crate::devices::net::options::Setting;

/// The default of `SO_RCVBUF`, and the bytes that such a buffer was measured to hold.
const DEFAULT_BUFFER: u64 = 131_072;
const DEFAULT_CAPACITY: u64 = 126_000;

/// `net.ipv4.tcp_invalid_ratelimit`. Without it, two confused sockets would answer each other for ever.
const CHALLENGE_GAP: u64 = 500 * MS;

/// A segment that has overtaken another.
struct Early {
    seq: u64,
    data: Vec<u8>,
    has_fin: bool,
}

#[derive(Default)]
pub(super) struct Receiver {
    /// What has arrived in order and is not read.
    pub buffer: VecDeque<u8>,
    /// The sequence number that is expected, and what it was when the last segment left.
    pub next: u64,
    pub acknowledged: u64,
    /// The end of the window.
    edge: u64,
    /// By sequence number.
    early: VecDeque<Early>,
    /// Whether the peer's FIN has arrived.
    pub has_ended: bool,
    /// Whether a fault has made up that FIN. An acknowledgement would only provoke a reset from the real peer.
    is_cut_off: bool,
    /// The time stamp to echo.
    pub stamp: u32,
    /// Data that leaves before this time is a reply.
    reply_until: u64,
    /// Whether the socket replies to what it gets, so that an acknowledgement can wait: Linux's ping-pong mode.
    pub is_interactive: bool,
    next_challenge: u64,
}

impl Receiver {
    pub(super) fn new(window: u64) -> Receiver {
        Receiver { edge: window, ..Receiver::default() }
    }

    /// Takes the peer's SYN. The window stays as it was promised.
    pub(super) fn synchronize(&mut self, syn: &Header) {
        self.edge = syn.seq + 1 + self.window();
        self.next = syn.seq + 1;
        self.stamp = syn.stamp;
    }

    #[inline]
    pub(super) fn window(&self) -> u64 {
        self.edge.saturating_sub(self.next)
    }

    #[inline]
    pub(super) fn has_gap(&self) -> bool {
        !self.early.is_empty()
    }

    #[inline]
    pub(super) fn note_reply(&mut self, now: u64) {
        self.is_interactive |= now < self.reply_until;
    }

    pub(super) fn assert_invariants(&self) {
        assert!(self.acknowledged <= self.next, "bytes were acknowledged that have not arrived");
        assert!(self.early.iter().is_sorted_by_key(|early| early.seq), "the early segments are out of order");
        assert!(self.early.front().is_none_or(|early| early.seq > self.next), "a segment waits without a gap");
    }

    /// Appends what is new of a segment that leaves no gap.
    #[inline]
    fn append(&mut self, seq: u64, data: &[u8], has_fin: bool) {
        let Some(new) = data.get((self.next - seq) as usize..) else { return };
        self.buffer.extend(new);
        self.next += new.len() as u64 + u64::from(has_fin);
        self.has_ended |= has_fin;
    }

    fn keep(&mut self, seq: u64, data: &[u8], has_fin: bool) {
        if let Err(at) = self.early.binary_search_by_key(&(seq, data.len()), |early| (early.seq, early.data.len())) {
            self.early.insert(at, Early { seq, data: data.to_vec(), has_fin });
        }
    }
}

impl Socket {
    /// The value of `SO_RCVBUF`.
    #[inline]
    pub(crate) fn receive_buffer(&self) -> u64 {
        self.options.given(Setting::ReceiveBuffer).unwrap_or(DEFAULT_BUFFER)
    }

    #[inline]
    pub(super) fn receive_capacity(&self) -> u64 {
        self.receive_buffer() * DEFAULT_CAPACITY / DEFAULT_BUFFER
    }

    /// Removes bytes that were read. The window opens in large steps, since Linux frees whole bundles of segments.
    #[inline]
    pub(super) fn consume(&mut self, len: usize, cx: &mut Context<'_>) {
        discard(&mut self.incoming.buffer, len);
        let capacity = self.receive_capacity();
        let edge = self.incoming.next - self.incoming.buffer.len() as u64 + capacity;
        if edge >= self.incoming.edge + capacity * 4 / 9 && !self.incoming.has_ended && !self.is_closed() {
            self.incoming.edge = edge;
            self.send_ack(cx);
        }
    }

    /// `tcp_rcv_state_process`.
    pub(super) fn receive(&mut self, header: &Header, data: &[u8], cx: &mut Context<'_>) {
        if self.is_opening() && !self.receive_while_opening(header, data.len(), cx) {
            return;
        }
        if !self.validate(header, data.len(), cx) {
            return;
        }
        self.receive_ack(header, cx);
        if header.has_gap && header.ack == self.outgoing.unacknowledged && self.outgoing.is_in_flight() {
            self.timers.suspect_loss(cx.now);
        }
        if (!data.is_empty() || header.has(FIN)) && self.state != State::Closed {
            self.receive_data(header, data, cx);
        }
        self.push(cx);
    }

    /// Returns whether the segment completes the handshake, and may carry more.
    #[cold]
    fn receive_while_opening(&mut self, header: &Header, len: usize, cx: &mut Context<'_>) -> bool {
        let is_active = self.state == State::SynSent;
        if header.has(RST) {
            let is_valid =
                if is_active { header.ack == self.outgoing.highest } else { header.seq == self.incoming.next };
            if is_valid {
                self.fail(if is_active { libc::ECONNREFUSED } else { libc::ECONNRESET }, cx);
            }
        } else if !header.has(ACK) {
            // A repeated SYN, or both ends have connected at once, as a socket does that connects to itself.
            self.state = State::SynReceived;
            self.incoming.synchronize(header);
            self.send_syn(cx);
        } else if header.ack != self.outgoing.highest {
            cx.refuse(header, len);
        } else if header.has(SYN) || !is_active {
            self.state = State::Established;
            if header.has(SYN) {
                self.incoming.synchronize(header);
                self.send_ack(cx);
            }
            self.receive_ack(header, cx);
            self.restart_keep_alive(cx.now);
            // A shutdown from before the handshake sends its FIN now, but only at an end that has answered a SYN, and
            // for `send_alone`.
            if (!is_active || self.is_orphan()) && self.is_write_shut {
                self.shutdown(Shutdown::Write, cx);
            }
            self.wake(ANY, cx);
            return !header.has(SYN);
        }
        false
    }

    /// `tcp_validate_incoming`, with the challenges of RFC 5961. Returns whether the segment counts.
    #[inline]
    fn validate(&mut self, header: &Header, len: usize, cx: &mut Context<'_>) -> bool {
        let Receiver { next, acknowledged, edge, has_ended, .. } = self.incoming;
        let end = header.seq + len as u64 + u64::from(header.has(FIN));
        // A FIN needs no room, so the next segment may lie just beyond the window.
        let is_in_window = end >= acknowledged && end <= edge + 1;
        if header.seq <= acknowledged {
            self.incoming.stamp = header.stamp;
        }
        if is_in_window && !header.has(RST | SYN) && header.ack <= self.outgoing.highest {
            return true;
        }
        if header.has(RST) && (header.seq == next || has_ended && header.seq + 1 == next) {
            self.receive_reset(cx);
        } else if end > header.seq {
            self.send_ack(cx);
        } else if (is_in_window || !header.has(RST)) && cx.now >= self.incoming.next_challenge {
            self.incoming.next_challenge = cx.now + CHALLENGE_GAP;
            self.send_ack(cx);
        }
        false
    }

    /// `tcp_reset`.
    pub(crate) fn receive_reset(&mut self, cx: &mut Context<'_>) {
        match self.state {
            State::TimeWait => self.state = State::Closed,
            State::CloseWait => self.fail(libc::EPIPE, cx),
            _ => self.fail(libc::ECONNRESET, cx),
        }
    }

    /// Ends the connection as a proxy does that gives up on it. If this end has opened it, it receives `last_bytes` and
    /// a FIN, and otherwise a reset.
    pub(crate) fn cut_off(&mut self, last_bytes: &[u8], cx: &mut Context<'_>) {
        let has_connected = matches!(self.owner, Owner::Handle(_)) && !self.is_accepted && !self.is_opening();
        if !has_connected || self.incoming.has_ended {
            return self.receive_reset(cx);
        }
        self.incoming.buffer.extend(last_bytes);
        self.make_up_fin(cx);
    }

    /// Receives a FIN that the peer has not sent, unless the connection is still opening or already closing.
    pub(crate) fn receive_close(&mut self, cx: &mut Context<'_>) {
        if self.state == State::Established {
            self.make_up_fin(cx);
        }
    }

    fn make_up_fin(&mut self, cx: &mut Context<'_>) {
        self.incoming.has_ended = true;
        self.incoming.is_cut_off = true;
        self.timers.acknowledge_at = NEVER;
        self.arrival = cx.record;
        self.receive_fin(cx);
    }

    /// `tcp_ack`.
    #[inline]
    fn receive_ack(&mut self, header: &Header, cx: &mut Context<'_>) {
        self.timers.hear(cx.now);
        if !self.outgoing.acknowledge(header) {
            return;
        }
        self.timers.measure(header.echo, cx.now);
        self.restart_retries(cx.now);
        self.announce_room(cx);
        if header.ack > self.outgoing.end() {
            match self.state {
                State::FinWait1 => {
                    self.state = State::FinWait2;
                    self.limit_fin_wait(cx.now);
                    self.wake(ANY, cx);
                }
                State::Closing => self.finish(State::TimeWait, cx),
                _ => self.finish(State::Closed, cx),
            }
        }
    }

    /// `tcp_data_queue`.
    #[inline]
    fn receive_data(&mut self, header: &Header, data: &[u8], cx: &mut Context<'_>) {
        let before = self.incoming.next;
        let has_fin = header.has(FIN);
        if self.incoming.is_cut_off {
            return;
        }
        if self.incoming.has_ended {
            return self.send_ack(cx);
        }
        let is_deaf = self.is_read_shut && matches!(self.state, State::FinWait1 | State::FinWait2);
        if is_deaf && !data.is_empty() && header.seq + data.len() as u64 > before {
            // Nobody will read this.
            cx.refuse(header, data.len());
            return self.fail(libc::ECONNRESET, cx);
        }
        let receiver = &mut self.incoming;
        if header.seq > before {
            receiver.keep(header.seq, data, has_fin);
            return self.send_ack(cx);
        }
        self.arrival = cx.record;
        let had_gap = receiver.has_gap();
        receiver.append(header.seq, data, has_fin);
        while let Some(early) = receiver.early.pop_front_if(|early| early.seq <= receiver.next) {
            receiver.append(early.seq, &early.data, early.has_fin);
        }
        receiver.reply_until = cx.now + ACK_DELAY;
        let is_new = receiver.next > before;
        let is_much = receiver.next - receiver.acknowledged > self.outgoing.mss;
        if !receiver.is_interactive || receiver.has_ended || had_gap || is_much || !is_new {
            self.send_ack(cx);
        } else if self.timers.acknowledge_at == NEVER {
            self.timers.acknowledge_at = cx.now + ACK_DELAY;
        }
        if self.incoming.has_ended {
            self.receive_fin(cx);
        } else if is_new {
            self.wake(IN, cx);
        }
    }

    /// `tcp_fin`.
    fn receive_fin(&mut self, cx: &mut Context<'_>) {
        self.is_read_shut = true;
        self.state = match self.state {
            State::Established => State::CloseWait,
            State::FinWait1 => State::Closing,
            _ => return self.finish(State::TimeWait, cx),
        };
        self.wake(ANY, cx);
    }
}
