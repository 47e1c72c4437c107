//! Connects the network to the rest of the world. The kernel schedules the arrival of each message, and each send,
//! delivery and loss is added to the digest and the trace.
//!
//! A message passes these stages. Only datagrams pass the second and the third.
//!
//! | stage | function | what happens |
//! |---|---|---|
//! | 1 | `record_send` | It enters digest and trace. |
//! | 2 | `intercept_send` | A trigger sees it, if any waits for messages. |
//! | 3 | `mutate_and_transmit` | A mutation may lose or repeat it. |
//! | 4 | `transmit` | Its link loses it, or schedules its arrival. |
//! | 5 | `arrive` | It leaves its link, unless a clog holds it. |
//! | 6 | `dispatch` | It goes to a mailbox, to the UDP sockets of programs, or to the node's network stack. |

use std::num::NonZeroU32;
use std::sync::Arc;
use std::task::Waker;

use super::{Mutation, World};
use crate::base::collections::Map;
use crate::base::seed::Draw;
use crate::base::{Addr, NodeId, content};
use crate::devices::net::tcp::Header;
use crate::devices::net::{Arrival, LinkPatch, Loss, Message, MessageId, Packet};
use crate::trace::digest::Tag;
use crate::trace::segment::{Segment, excerpt};
use crate::trace::{self, Data, Fields, Kind, Payload, RecordId};

/// A random draw orders the deliveries of one nanosecond. With this constant in its place, they keep the order in which
/// they were scheduled.
const IN_ORDER: Draw = Draw(0);

impl World {
    /// Sends a datagram of native code from the running node. On a crashed node it has no effect. Returns whether the
    /// caller must [announce](super::announce_sends) it.
    #[must_use]
    pub(crate) fn send_native(&mut self, from_port: u16, to: Addr, payload: Vec<u8>) -> bool {
        let from = self.kernel.here().port(from_port);
        if !self.kernel.current.alive {
            return false;
        }
        assert!(to.node.index() < self.nodes.len(), "seedbed: sent to {to}, which is not a node of the cluster");
        self.send_datagram(Message::new(from, self.kernel.current.incarnation, to, payload));
        self.listeners.watch.sends
    }

    /// Sends a datagram of native code or of a program.
    #[inline(always)]
    pub(super) fn send_datagram(&mut self, mut message: Message) {
        self.record_send(&mut message);
        if self.watches_messages() { self.intercept_send(message) } else { self.mutate_and_transmit(message) }
    }

    /// Whether a trigger waits for a message to be sent or delivered.
    #[inline(always)]
    pub(crate) fn watches_messages(&self) -> bool {
        self.listeners.watch.sends | self.listeners.watch.deliveries
    }

    #[inline(always)]
    pub(super) fn mutate_and_transmit(&mut self, message: Message) {
        if self.mutations.affect_network() { self.transmit_mutated(message) } else { self.transmit(message, 0) }
    }

    /// Puts a new message into digest and trace.
    #[inline(always)]
    pub(super) fn record_send(&mut self, message: &mut Message) {
        self.kernel.hash(Tag::Send, route(message), message.checksum);
        // A run that enumerates crash states may halt at a message, to examine the disk of the sender.
        if self.halts.outputs.is_some() {
            self.count_message(message);
        }
        if let Some(recorder) = &mut self.kernel.recorder {
            // An acknowledgement that is not shown uses up a number too, so that the others keep theirs.
            let number = recorder.next_message();
            if recorder.wants_acks() || !is_bare_ack(message) {
                message.number = Some(number);
                self.record_message(Kind::Send, number, message, None);
            }
        }
    }

    /// Puts a message on its link. `delay` adds to its latency.
    #[inline(always)]
    pub(super) fn transmit(&mut self, message: Message, delay: u64) {
        let now = self.kernel.now;
        let schedule =
            |at: u64, order, id: MessageId| self.kernel.deliver_at(at.saturating_add(delay), order, id.cast());
        let sent = self.net.send(now, message, &mut self.effects, schedule);
        if let Err((message, loss)) = sent {
            self.lose(&message, loss);
        }
    }

    /// Delivers a message. If the receiver's waker does not belong to the kernel, it is returned, and the caller must
    /// wake it after releasing the world.
    #[inline(never)]
    pub(super) fn deliver(&mut self, id: MessageId) -> Option<Waker> {
        let arrival = self.arrive(id);
        self.dispatch(arrival)
    }

    #[inline(always)]
    pub(super) fn arrive(&mut self, id: MessageId) -> Arrival {
        self.net.arrive(id, |node| self.kernel.live_incarnation(node))
    }

    #[inline(always)]
    pub(super) fn dispatch(&mut self, arrival: Arrival) -> Option<Waker> {
        match arrival {
            Arrival::Delivered(message) => return self.pass_to_mailbox(message),
            // TCP and ICMP are handled by the operating system, even if the process is down.
            Arrival::AtMachine(message) => self.pass_to_stack(message),
            Arrival::Held => self.effects.held += 1,
            // The message must not overtake those that a clog has just released, so it is queued again.
            Arrival::Behind(id) => self.kernel.deliver_at(self.kernel.now, IN_ORDER, id.cast()),
            Arrival::Lost(message, Loss::NodeDown) => self.refuse_datagram(&message, Loss::NodeDown),
            Arrival::Lost(message, loss) => self.lose(&message, loss),
        }
        None
    }

    /// Gives a datagram to the native socket on its port. The result is as for [`World::deliver`].
    #[inline]
    fn pass_to_mailbox(&mut self, mut message: Message) -> Option<Waker> {
        let arrival = self.record_delivery(&message);
        if self.mutations.is_on(Mutation::OldMessages) {
            self.mutations.remember(&message);
        }
        let sockets = &mut self.nodes[message.to.node.index()].sockets;
        sockets.received.count(self.kernel.now);
        match sockets.receive(message.from, message.to.port, message.payload, arrival) {
            Ok(Some(waker)) => self.kernel.wake_waker(waker),
            // The datagram is in the mailbox, but no task is waiting for it.
            Ok(None) => None,
            // No native socket has the port, so the payload comes back, and the sockets of programs are tried.
            Err(payload) => {
                message.payload = payload;
                self.pass_to_udp(message, arrival);
                None
            }
        }
    }

    /// Applies the patch of a fault to these links, or removes it with `None`. On a link that becomes faster, the
    /// queued packets are transmitted at the new rate.
    pub(crate) fn patch_links(&mut self, links: &[(NodeId, NodeId)], fault: u32, patch: Option<LinkPatch>) {
        let now = self.kernel.now;
        let mut former_rates = Map::new();
        for &(from, to) in links {
            let link = self.net.link(from, to);
            let before = link.bandwidth();
            let has_queue = link.has_queue(now);
            link.patch(now, fault, patch);
            if has_queue && link.bandwidth() > before {
                link.forget_arrivals();
                former_rates.insert((from, to), before);
            }
        }
        if former_rates.is_empty() {
            return;
        }
        self.kernel.hasten_deliveries(&mut |at, id| match former_rates.get(&self.net.ends_of(id.cast())) {
            Some(&before) => self.net.hasten(id.cast(), now, at, before),
            None => at,
        });
    }

    /// Undoes one clog. After the last clog, the held messages arrive in one burst, in their order.
    pub(crate) fn unclog(&mut self, from: NodeId, to: NodeId) {
        let link = self.net.link(from, to);
        link.clogged -= 1;
        if link.clogged == 0 {
            for id in link.held.drain(..) {
                self.kernel.deliver_at(self.kernel.now, IN_ORDER, id.cast());
            }
        }
    }

    /// Counts a lost message, and puts the loss into digest and trace.
    pub(super) fn lose(&mut self, message: &Message, loss: Loss) {
        *loss.counter(&mut self.effects) += 1;
        self.kernel.hash(Tag::Drop, route(message), loss as u64);
        // Only a message whose send is in the trace has a number.
        if let Some(number) = message.number {
            self.record_message(Kind::Drop, number, message, Some(loss));
        }
    }

    /// Puts a delivery into digest and trace. Returns its record, which becomes a cause of the receiving task.
    #[inline(always)]
    pub(super) fn record_delivery(&mut self, message: &Message) -> Option<RecordId> {
        self.kernel.hash(Tag::Deliver, route(message), message.checksum);
        let number = message.number?;
        self.record_message(Kind::Recv, number, message, None);
        self.kernel.causes()?.last_record()
    }

    /// Adds a record to the trace, with a text such as `#17 -> server-0:2 request Put { key: "k", value: "v" }`.
    #[cold]
    fn record_message(&mut self, kind: Kind, number: NonZeroU32, message: &Message, loss: Option<Loss>) {
        if !self.kernel.shows(kind) {
            return;
        }
        let Message { from, to, packet, .. } = *message;
        let (segment, payload) = if packet == Packet::Tcp {
            let (segment, data) = segment_of(message);
            (Some(segment), data)
        } else {
            (None, &message.payload[..])
        };
        let Described { name, content, data } = describe(message, segment, payload);

        // A delivery is recorded on the receiver. A send and a loss are recorded on the sender.
        let (node, peer) = if kind == Kind::Recv { (to.node, from) } else { (from.node, to) };
        let arrow = if kind == Kind::Recv { "<-" } else { "->" };
        let lost = loss.map(|loss| loss.why().to_owned());
        let why = lost.as_ref().map_or(String::new(), |why| format!("{why}: "));
        let text = format!("#{number} {arrow} {}:{} {why}{content}", self.name_of(peer.node), peer.port);

        let wants_bytes =
            self.kernel.recorder.as_ref().is_some_and(|recorder| recorder.wants_bytes(kind, packet == Packet::Tcp));
        let payload = if wants_bytes { payload.to_vec() } else { Vec::new() };
        let number = number.get().into();
        let message = trace::Message { number, from, to, name, content, data, lost, payload, segment };
        self.kernel.write(node, kind, text, Payload::Message(Box::new(message)));
    }
}

/// Whether a message is a TCP segment that only acknowledges.
pub(super) fn is_bare_ack(message: &Message) -> bool {
    if message.packet != Packet::Tcp {
        return false;
    }
    let (segment, _) = segment_of(message);
    segment.is_bare_ack()
}

/// The header of a segment as the trace shows it, and its data.
fn segment_of(message: &Message) -> (Segment, &[u8]) {
    let (header, data) = Header::decode(message.from.port, message.to.port, &message.payload);
    let segment = Segment {
        source: header.from.ip(),
        destination: header.to.ip(),
        flags: header.flags,
        seq: header.seq as u32,
        ack: header.ack as u32,
        window: header.window,
        len: data.len() as u32,
    };
    (segment, data)
}

/// Sender, receiver and port, as they enter the digest.
#[inline]
fn route(message: &Message) -> u64 {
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
