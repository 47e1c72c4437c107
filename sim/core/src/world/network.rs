//! The network in the world: the kernel schedules its messages, and they go into counters, digest and trace.

use std::sync::Arc;
use std::task::Waker;

use super::{Mutation, World};
use crate::base::seed::Draw;
use crate::base::{Addr, NodeId, content};
use crate::devices::net::tcp::Header;
use crate::devices::net::{Arrival, Loss, Message, MessageId, Packet};
use crate::trace::digest::Tag;
use crate::trace::segment::{Segment, excerpt};
use crate::trace::{self, Data, Fields, Kind, Payload};

impl World {
    /// Sends a datagram from the running node. On a crashed node it has no effect. Returns whether the caller must
    /// [announce](super::announce_sends) it.
    #[must_use]
    pub(crate) fn send(&mut self, from_port: u16, to: Addr, payload: Vec<u8>) -> bool {
        let from = self.kernel.here().port(from_port);
        if !self.kernel.current.alive {
            return false;
        }
        assert!(to.node.index() < self.nodes.len(), "seedbed: sent to {to}, which is not a node of the cluster");
        self.send_datagram(Message::new(from, self.kernel.current.incarnation, to, payload));
        self.listeners.watch.sends
    }

    #[inline(always)]
    pub(super) fn send_datagram(&mut self, mut message: Message) {
        self.announce_send(&mut message);
        if self.watches_messages() { self.intercept_send(message) } else { self.transmit_datagram(message) }
    }

    /// Whether a trigger waits for a message to be sent or delivered.
    #[inline(always)]
    pub(crate) fn watches_messages(&self) -> bool {
        self.listeners.watch.sends | self.listeners.watch.deliveries
    }

    #[inline(always)]
    pub(super) fn transmit_datagram(&mut self, message: Message) {
        if self.mutations.affect_network() { self.transmit_mutated(message) } else { self.transmit(message, 0) }
    }

    /// Puts a new message into digest and trace.
    #[inline(always)]
    pub(super) fn announce_send(&mut self, message: &mut Message) {
        self.kernel.hash(Tag::Send, route(message), message.checksum);
        if self.halts.outputs.is_some() {
            self.count_message(message);
        }
        if let Some(recorder) = &mut self.kernel.recorder {
            message.number = recorder.next_message();
            if message.packet == Packet::Tcp && !recorder.wants_acks() && segment_of(message).0.is_bare_ack() {
                message.number = 0;
            } else {
                self.record_message(Kind::Send, message, None);
            }
        }
    }

    /// Puts a message on its link. `delay` adds to its latency.
    #[inline(always)]
    pub(super) fn transmit(&mut self, message: Message, delay: u64) {
        let now = self.kernel.now;
        let schedule =
            |at: u64, order, id: MessageId| self.kernel.deliver_at(at.saturating_add(delay), order, id.cast());
        if let Err((message, loss)) = self.net.send(now, message, &mut self.effects, schedule) {
            self.lose(&message, loss);
        }
    }

    /// Delivers a message. Returns the receiver's waker if it is foreign.
    #[inline(never)]
    pub(super) fn deliver(&mut self, id: MessageId) -> Option<Waker> {
        let arrival = self.arrive(id);
        self.complete_arrival(arrival)
    }

    #[inline(always)]
    pub(super) fn arrive(&mut self, id: MessageId) -> Arrival {
        self.net.arrive(id, |node| self.kernel.live_incarnation(node))
    }

    #[inline(always)]
    pub(super) fn complete_arrival(&mut self, arrival: Arrival) -> Option<Waker> {
        match arrival {
            Arrival::Delivered(message) => return self.receive(message),
            Arrival::AtMachine(message) => self.receive_packet(message),
            Arrival::Held => self.effects.held += 1,
            Arrival::Behind(id) => self.kernel.deliver_at(self.kernel.now, Draw(0), id.cast()),
            Arrival::Lost(message, Loss::NodeDown) => self.refuse_datagram(&message, Loss::NodeDown),
            Arrival::Lost(message, loss) => self.lose(&message, loss),
        }
        None
    }

    #[inline]
    fn receive(&mut self, mut message: Message) -> Option<Waker> {
        self.kernel.hash(Tag::Deliver, route(&message), message.checksum);
        if self.mutations.is_on(Mutation::OldMessages) {
            self.mutations.remember(&message);
        }
        let arrival = if message.number == 0 { 0 } else { self.record_arrival(&message) };
        match self.node(message.to.node).sockets.receive(message.from, message.to.port, message.payload, arrival) {
            Ok(waker) => self.kernel.wake_waker(waker?),
            Err(payload) => {
                message.payload = payload;
                self.receive_udp(message, arrival);
                None
            }
        }
    }

    /// Undoes one clog. After the last clog, the held messages arrive in one burst, in their order.
    pub(crate) fn unclog(&mut self, from: NodeId, to: NodeId) {
        let link = self.net.link(from, to);
        link.clogged -= 1;
        if link.clogged == 0 {
            link.held.drain(..).for_each(|id| self.kernel.deliver_at(self.kernel.now, Draw(0), id.cast()));
        }
    }

    pub(super) fn lose(&mut self, message: &Message, loss: Loss) {
        *loss.counter(&mut self.effects) += 1;
        self.kernel.hash(Tag::Drop, route(message), loss as u64);
        if message.number != 0 {
            self.record_message(Kind::Drop, message, Some(loss));
        }
    }

    /// Returns the number of the record, which the mailbox keeps for the causes of the receiving task.
    #[cold]
    pub(super) fn record_arrival(&mut self, message: &Message) -> u32 {
        self.record_message(Kind::Recv, message, None);
        self.last_record()
    }

    /// The number of the last record, from 1; 0 unless causes are recorded.
    #[inline]
    pub(super) fn last_record(&mut self) -> u32 {
        self.kernel.recorder.as_mut().and_then(|recorder| recorder.causes()).map_or(0, |causes| causes.arrival())
    }

    /// `#17 -> server-0:2 request Put { key: "k", value: "v" }`
    #[cold]
    fn record_message(&mut self, kind: Kind, message: &Message, loss: Option<Loss>) {
        if !self.kernel.shows(kind) {
            return;
        }
        let Message { from, to, number, packet, .. } = *message;
        let (segment, payload) = (packet == Packet::Tcp).then(|| segment_of(message)).unzip();
        let payload = payload.unwrap_or(&message.payload);
        let (arrow, peer) = if kind == Kind::Recv { ("<-", from) } else { ("->", to) };
        let Described { name, content, data } = describe(message, segment, payload);
        let lost = loss.map(|loss| loss.why().to_owned());
        let why = lost.as_ref().map_or(String::new(), |why| format!("{why}: "));
        let text = format!("#{number} {arrow} {}:{} {why}{content}", self.name_of(peer.node), peer.port);
        let keeps =
            kind == Kind::Send && self.kernel.recorder.as_ref().is_some_and(|recorder| recorder.wants_payloads());
        let payload = if keeps { payload.to_vec() } else { Vec::new() };
        let message = trace::Message { number: number.into(), from, to, name, content, data, lost, payload, segment };
        let node = if kind == Kind::Recv { to.node } else { from.node };
        self.kernel.write(node, kind, text, Payload::Message(Box::new(message)));
    }
}

/// The header of a segment as the trace shows it, and its data.
pub(super) fn segment_of(message: &Message) -> (Segment, &[u8]) {
    let (Header { from, to, flags, seq, ack, window, .. }, data) =
        Header::decode(message.from.port, message.to.port, &message.payload);
    let (source, destination, len) = (from.ip(), to.ip(), data.len() as u32);
    (Segment { source, destination, flags, seq: seq as u32, ack: ack as u32, window, len }, data)
}

/// Sender, receiver and port, as they enter the digest.
#[inline]
pub(super) fn route(message: &Message) -> u64 {
    u64::from(message.from.node.0) << 32 | u64::from(message.to.node.0) << 16 | u64::from(message.to.port)
}

/// What the trace shows of the contents of a message.
struct Described {
    /// The kind of segment or the type of the encoded value; empty for plain bytes.
    name: String,
    content: String,
    data: Option<Arc<Data>>,
}

/// Describes a message, whose `payload` is without the header of its `segment`.
fn describe(message: &Message, segment: Option<Segment>, payload: &[u8]) -> Described {
    let port = message.from.port;
    if let Some(segment) = segment {
        let data = Some(segment.body(payload).into());
        return Described { name: segment.name().to_owned(), content: segment.describe(port, payload), data };
    }
    if message.packet == Packet::Unreachable {
        let data = Some(Data::named("Unreachable", Fields::Unit).into());
        return Described { name: "Unreachable".to_owned(), content: format!("Unreachable, port {port}"), data };
    }
    if let Some(decoded) = content::of(payload).filter(|decoded| !decoded.text.is_empty()) {
        return Described {
            name: decoded.name.clone(),
            content: decoded.text.clone(),
            data: Some(decoded.data.clone()),
        };
    }
    let content = match message.packet {
        Packet::Datagram => format!("{} bytes", payload.len()),
        _ => format!("{} bytes: {}", payload.len(), excerpt(payload)),
    };
    Described { name: String::new(), content, data: None }
}
