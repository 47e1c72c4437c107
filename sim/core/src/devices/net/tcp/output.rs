//! The sending half of a socket: its buffer, the windows, and the segments that leave.

use std::collections::VecDeque;

use super::segment::{ACK, FIN, Header, SYN};
use super::socket::{Socket, State, discard, slices};
use super::timers::{NEVER, stamp};
use super::{Context, Part};
use crate::base::seed::Draw;
use crate::base::wait_queue::OUT;
use crate::devices::net::options::Setting;

/// The maximum segment size of Ethernet, and that of a young connection on loopback.
const MSS: u64 = 1448;
const LOOPBACK_MSS: u64 = 32_768;

/// Segments travel in bundles of up to this many bytes, as with segmentation offload. A bundle fits an IP packet.
const MAX_BUNDLE: u64 = 45 * MSS;

/// The send buffer grows from the first size to the second while data is acknowledged. Both are measured.
const FIRST_BUFFER: u64 = 46_080;
const FULL_BUFFER: u64 = 371_000;

/// On loopback the buffer has this size from the start, because it follows the size of a segment.
const LOOPBACK_BUFFER: u64 = 2_626_560;

/// The seed splits one segment in this many, and shortens as many of the long writes.
const SPLIT_ONE_IN: u64 = 16;

/// The second part of a split segment leaves this much later, so that a reader can see the first part alone.
const SPLIT_GAP_NS: u64 = 50_000;

/// A short write takes at least a page.
const PAGE: u64 = 4096;

/// The fields are sequence numbers, unless they are sizes in bytes.
#[derive(Default)]
pub(super) struct Sender {
    /// What was written and is not acknowledged, from `start` on.
    pub buffer: VecDeque<u8>,
    start: u64,
    pub unacknowledged: u64,
    /// The next to send. A loss sets it back.
    next: u64,
    /// The first that was never sent.
    pub highest: u64,
    /// The end of the peer's window.
    edge: u64,
    /// The end of the last segment that was not full.
    small: u64,
    pub mss: u64,
    /// The congestion window, and the threshold of slow start. Without them a slow link would never drain its queue.
    congestion: u64,
    threshold: u64,
    /// The size of the buffer, unless `SO_SNDBUF` is set; 0 without a connection.
    capacity: u64,
    /// Whether a writer has found no room: `SOCK_NOSPACE`.
    pub awaits_room: bool,
    /// Whether the seed has cut a write short. As under memory pressure, there is no room until data is acknowledged.
    is_squeezed: bool,
}

impl Sender {
    pub(super) fn new(initial: u64, is_loopback: bool) -> Sender {
        let first = initial + 1;
        let mss = if is_loopback { LOOPBACK_MSS } else { MSS };
        Sender {
            start: first,
            unacknowledged: initial,
            next: first,
            highest: first,
            mss,
            congestion: 10 * mss,
            threshold: u64::MAX,
            capacity: if is_loopback { LOOPBACK_BUFFER } else { FIRST_BUFFER },
            ..Sender::default()
        }
    }

    /// Follows the last byte that was written. The FIN has this number.
    #[inline]
    pub(super) fn end(&self) -> u64 {
        self.start + self.buffer.len() as u64
    }

    #[inline]
    pub(super) fn is_in_flight(&self) -> bool {
        self.unacknowledged < self.highest
    }

    /// Takes an acknowledgement and a window. Returns whether anything new is acknowledged.
    #[inline]
    pub(super) fn acknowledge(&mut self, header: &Header) -> bool {
        self.edge = self.edge.max(header.ack + u64::from(header.window));
        if header.ack <= self.unacknowledged {
            return false;
        }
        let bytes = header.ack.min(self.end()) - self.start;
        discard(&mut self.buffer, bytes as usize);
        self.start += bytes;
        self.unacknowledged = header.ack;
        self.next = self.next.max(header.ack);
        let gain = if self.congestion < self.threshold { bytes } else { bytes * self.mss / self.congestion };
        self.congestion = (self.congestion + gain).min(FULL_BUFFER);
        self.capacity = self.capacity.max((self.capacity + 3 * bytes).min(FULL_BUFFER));
        self.is_squeezed = false;
        true
    }

    /// Checks the order of the sequence numbers, as in figure 3 of RFC 9293.
    pub(super) fn assert_invariants(&self) {
        assert!(self.unacknowledged <= self.next, "acknowledged bytes would be sent again");
        assert!(self.next <= self.highest, "bytes would be skipped");
        // The SYN and the FIN each take a number, but have no byte in the buffer.
        assert!(self.highest <= self.end() + 1, "bytes were sent that nobody has written");
        assert!(self.start.abs_diff(self.unacknowledged) <= 1, "the buffer does not begin at the unacknowledged bytes");
    }

    /// After a loss, sending begins again at the first byte that is not acknowledged, with one segment.
    pub(super) fn go_back(&mut self) {
        self.threshold = ((self.highest - self.unacknowledged) / 2).max(10 * self.mss);
        self.next = self.unacknowledged;
        self.congestion = self.mss;
    }
}

impl Socket {
    /// The capacity of the send buffer, in bytes.
    #[inline]
    pub(crate) fn send_buffer(&self) -> u64 {
        self.options.given(Setting::SendBuffer).unwrap_or(self.outgoing.capacity.max(FIRST_BUFFER))
    }

    /// `sk_stream_is_writeable`: a third of the buffer is free.
    #[inline]
    pub(super) fn is_writable(&self) -> bool {
        !self.outgoing.is_squeezed && self.outgoing.buffer.len() as u64 * 3 <= self.send_buffer() * 2
    }

    #[inline]
    pub(super) fn announce_room(&mut self, cx: &mut Context<'_>) {
        if self.outgoing.awaits_room && self.is_writable() {
            self.outgoing.awaits_room = false;
            self.wake(OUT, cx);
        }
    }

    /// Takes what fits into the buffer, and sends what may be sent. An edge of `OUT` follows each short write.
    pub(super) fn enqueue(&mut self, data: &[u8], cx: &mut Context<'_>) -> usize {
        let room = self.send_buffer().saturating_sub(self.outgoing.buffer.len() as u64);
        let mut len = if self.outgoing.is_squeezed { 0 } else { room.min(data.len() as u64) };
        // Only a write that the peer has room for: its acknowledgement must not depend on a reader.
        if len > PAGE
            && self.outgoing.end() + len <= self.outgoing.edge
            && let Some(draw) = self.draw_split(1, self.outgoing.end(), cx)
        {
            len = draw.between(PAGE, len - 1);
            self.outgoing.is_squeezed = true;
        }
        self.outgoing.awaits_room |= len < data.len() as u64;
        self.written = cx.record;
        self.outgoing.buffer.extend(&data[..len as usize]);
        self.push(cx);
        len as usize
    }

    /// As [`Socket::enqueue`], whether the bytes fit or not.
    pub(crate) fn enqueue_all(&mut self, data: &[u8], cx: &mut Context<'_>) {
        self.outgoing.buffer.extend(data);
        self.push(cx);
    }

    /// A draw, if the seed cuts what begins at `seq`.
    #[inline]
    fn draw_split(&self, purpose: u64, seq: u64, cx: &Context<'_>) -> Option<Draw> {
        let draw = cx.splits.then(|| cx.key.draw(purpose, seq))?;
        (draw.below(SPLIT_ONE_IN) == 0 && (cx.splits_loopback || !self.is_loopback())).then(|| draw.again())
    }

    /// `tcp_write_xmit`: sends what the windows and Nagle's algorithm allow.
    pub(super) fn push(&mut self, cx: &mut Context<'_>) {
        let is_ending = matches!(self.state, State::FinWait1 | State::Closing | State::LastAck);
        if !is_ending && self.outgoing.buffer.is_empty() {
            return;
        }
        let was_in_flight = self.outgoing.is_in_flight();
        while let Some(unsent) = self.outgoing.end().checked_sub(self.outgoing.next) {
            let Sender { next, unacknowledged, highest, edge, congestion, small, mss, .. } = self.outgoing;
            let mut len = unsent.min(edge.min(unacknowledged + congestion).saturating_sub(next)).min(MAX_BUNDLE);
            let has_fin = is_ending && len == unsent;
            // Minshall's form of Nagle's algorithm: one small segment may be in flight.
            let nagles = small > unacknowledged && next == highest && !self.options.is_on(Setting::NoDelay);
            if !has_fin && (nagles || len < unsent && (next > unacknowledged || len > mss)) {
                len -= len % mss;
            }
            if len == 0 && !has_fin {
                break;
            }
            self.send_data(len, has_fin, cx);
        }
        // With nothing in flight and data left, the window is closed: the same timer then sends probes.
        if !was_in_flight && (self.outgoing.is_in_flight() || self.timers.retry_at == NEVER) {
            self.restart_retries(cx.now);
        }
    }

    #[inline]
    fn send_data(&mut self, len: u64, has_fin: bool, cx: &mut Context<'_>) {
        let Sender { next, start, highest, mss, .. } = self.outgoing;
        cx.effects.tcp_retransmits += u64::from(next < highest);
        self.incoming.note_reply(cx.now);
        let mut header = self.header(ACK, next, cx.now);
        let first = self.draw_split(2, next, cx).map_or(0, |draw| draw.below(len));
        let data =
            |from: u64, to: u64| slices(&self.outgoing.buffer, (next - start + from) as usize, (to - from) as usize);
        if first > 0 {
            cx.transmit(&header, data(0, first), Part { delay: 0, split_off: (len - first) as u16 }, self.written);
        }
        header.seq += first;
        header.flags |= if has_fin { FIN } else { 0 };
        let part = if first > 0 { Part { delay: SPLIT_GAP_NS, split_off: first as u16 } } else { Part::WHOLE };
        cx.transmit(&header, data(first, len), part, self.written);
        let sender = &mut self.outgoing;
        sender.next += len + u64::from(has_fin);
        sender.highest = highest.max(sender.next);
        if !len.is_multiple_of(mss) {
            sender.small = sender.next;
        }
    }

    /// The header of a segment that leaves now. It acknowledges all that has arrived.
    #[inline]
    fn header(&mut self, flags: u8, seq: u64, now: u64) -> Header {
        self.timers.acknowledge_at = NEVER;
        self.incoming.acknowledged = self.incoming.next;
        let ack = self.incoming.next;
        let has_gap = self.incoming.has_gap();
        let echo = self.incoming.stamp;
        let window = self.incoming.window() as u32;
        Header { from: self.local, to: self.remote, seq, ack, flags, has_gap, window, stamp: stamp(now), echo }
    }

    pub(super) fn send_control(&mut self, flags: u8, seq: u64, cx: &mut Context<'_>) {
        let header = self.header(flags, seq, cx.now);
        cx.transmit(&header, [&[], &[]], Part::WHOLE, cx.record);
    }

    pub(super) fn send_syn(&mut self, cx: &mut Context<'_>) {
        let flags = if self.state == State::SynSent { SYN } else { SYN | ACK };
        self.send_control(flags, self.outgoing.unacknowledged, cx);
    }

    pub(super) fn send_ack(&mut self, cx: &mut Context<'_>) {
        self.send_control(ACK, self.outgoing.highest, cx);
    }

    /// An old sequence number makes the peer answer with its window, or with a reset.
    pub(super) fn send_probe(&mut self, cx: &mut Context<'_>) {
        self.send_control(ACK, self.outgoing.unacknowledged - 1, cx);
    }
}
