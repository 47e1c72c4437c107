//! Messages on their way, as triggers see them, and the faults that act on one message.
//!
//! A listener can only be called with the world released. So a watched message is taken out of the normal path, waits
//! in [`Interception::matched`] while the listener runs, and goes on afterwards unless a fault has taken it.
//!
//! On a TCP connection, a message is the bytes that one write has handed to the socket. It counts as delivered when the
//! segment with its first byte arrives. TCP neither loses nor repeats data, so a fault there either ends the connection
//! or is a delay, which holds back all later data of that direction too.

use std::collections::BTreeMap;
use std::task::Waker;

use super::occurrences::announce_occurrence;
use super::{World, try_with, with};
use crate::base::message_type::MessageType;
use crate::base::seed::Draw;
use crate::base::{Addr, NodeId};
use crate::devices::net::tcp::{Header, SocketId};
use crate::devices::net::{Arrival, Loss, Message, MessageFault, MessageId, Packet};
use crate::observation::occurrence::{Occurrence, SeenMessage};
use crate::trace::segment::{FIN, excerpt};

/// A position in one direction of a TCP connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct StreamPosition {
    from: Addr,
    to: Addr,
    sequence: u64,
}

/// The message that the listener is looking at.
enum Matched {
    Datagram(Message),
    Write(StreamPosition, Write),
}

/// The bytes of one write to a connection.
#[derive(Clone)]
struct Write {
    message_type: Option<MessageType>,
    bytes: Vec<u8>,
}

/// What a fault keeps from the receiver until it is undone.
enum Withheld {
    Datagram(Message),
    /// A datagram that goes on earlier if an incarnation of the receiver after this one can take it.
    UntilBoot(Message, u32),
    /// The segments with data from a position on, in the order of their arrival.
    Stream(StreamPosition, Vec<Message>),
}

/// The state of a run whose messages are watched.
#[derive(Default)]
pub(crate) struct Interception {
    matched: Option<Matched>,
    /// The datagrams that the current call has sent, and that the listener has not seen yet.
    unannounced: Vec<Message>,
    /// The writes whose first byte has not arrived yet, by the position of that byte.
    undelivered: BTreeMap<StreamPosition, Write>,
    /// By the id of the fault.
    withheld: BTreeMap<u32, Withheld>,
    /// The message of each fault, by the id of the fault.
    faulted: BTreeMap<u32, FaultedMessage>,
    tap: Option<Tap>,
}

/// A function that sees each write to a TCP connection. It is called with the world released, and may inject a fault
/// for that message. A run is the same with and without a tap.
pub type Tap = fn(&SeenWrite<'_>);

/// One write to a TCP connection.
pub struct SeenWrite<'a> {
    /// The sender.
    pub from: Addr,
    /// The receiver.
    pub to: Addr,
    /// Whether the sender is the end that has accepted the connection.
    pub is_reply: bool,
    /// The bytes that the socket has taken.
    pub bytes: &'a [u8],
}

/// Sets the tap of the run, or removes it.
pub fn set_tap(tap: Option<Tap>) {
    with(|world| world.interception.get_or_insert_default().tap = tap);
}

/// A message as the description of a fault names it.
#[derive(Clone)]
pub struct FaultedMessage {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// Its type, or the beginning of its bytes.
    pub name: String,
    /// Whether it is data on a TCP connection, and not a datagram.
    pub is_on_tcp: bool,
    /// Whether it is the beginning of a request or a response of HTTP/1.
    pub is_http: bool,
    /// The number of a datagram in the trace, if the run is traced.
    pub number: Option<u64>,
}

impl Matched {
    /// Its sender, its receiver, its type and its bytes.
    fn parts(&self) -> (Addr, Addr, Option<MessageType>, &[u8]) {
        match self {
            Matched::Datagram(message) => (message.from, message.to, message.message_type, &message.payload),
            Matched::Write(position, write) => (position.from, position.to, write.message_type, &write.bytes),
        }
    }
}

impl World {
    fn interception(&mut self) -> &mut Interception {
        self.interception.as_mut().expect("the messages of the run are watched")
    }

    #[inline]
    pub(crate) fn has_tap(&self) -> bool {
        self.interception.as_ref().is_some_and(|interception| interception.tap.is_some())
    }

    /// Takes a datagram that is being sent. The caller goes on with [`announce_sends`].
    #[cold]
    pub(super) fn intercept_send(&mut self, mut message: Message) {
        message.message_type = MessageType::of(&message.payload);
        match self.listeners.watch.sends {
            true => self.interception().unannounced.push(message),
            false => self.mutate_and_transmit(message),
        }
    }

    /// The message that has triggered the fault with this id, or that is being announced now.
    pub fn faulted_message(&self, fault: Option<u32>) -> Option<FaultedMessage> {
        let interception = self.interception.as_ref()?;
        if let Some(known) = fault.and_then(|fault| interception.faulted.get(&fault)) {
            return Some(known.clone());
        }
        let matched = interception.matched.as_ref()?;
        let (from, to, message_type, bytes) = matched.parts();
        let (is_on_tcp, number) = match matched {
            Matched::Datagram(message) => (false, message.number.map(|number| number.get().into())),
            Matched::Write(..) => (true, None),
        };
        let name = message_type.map_or_else(|| excerpt(bytes), |known| known.name().to_string());
        let first_line = bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let is_http = first_line.split(|byte| *byte == b' ').any(|word| word.starts_with(b"HTTP/1."));
        Some(FaultedMessage { from: from.node, to: to.node, name, is_on_tcp, is_http, number })
    }

    /// Applies a fault to the message that is being announced. Without one, it has no effect.
    pub(crate) fn fault_message(&mut self, id: u32, fault: MessageFault) {
        let Some(faulted) = self.faulted_message(None) else { return };
        self.interception().faulted.insert(id, faulted);
        let withheld = match (self.interception().matched.take().expect("a message is being announced"), fault) {
            (Matched::Datagram(message), MessageFault::Drop) => return self.lose(&message, Loss::Fault),
            (Matched::Datagram(message), MessageFault::Delay) => Withheld::Datagram(message),
            (Matched::Datagram(message), MessageFault::Duplicate | MessageFault::DuplicateAfterBoot) => {
                self.interception().matched = Some(Matched::Datagram(message.clone()));
                let incarnation = self.kernel.incarnation(message.to.node);
                match fault {
                    MessageFault::Duplicate => Withheld::Datagram(message),
                    _ => Withheld::UntilBoot(message, incarnation),
                }
            }
            (Matched::Write(position, _), MessageFault::Delay) => Withheld::Stream(position, Vec::new()),
            (Matched::Write(StreamPosition { from, to, .. }, _), MessageFault::Reset) => {
                return self.reset_connection(from, to);
            }
            (Matched::Write(StreamPosition { from, to, .. }, _), MessageFault::Close) => {
                return self.cut_off_connection(from, to, b"");
            }
            (Matched::Write(StreamPosition { from, to, .. }, _), MessageFault::Status(status)) => {
                let response = format!("HTTP/1.1 {status} Error\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
                return self.cut_off_connection(from, to, response.as_bytes());
            }
            _ => unreachable!("the injector skips the faults that do not fit the protocol"),
        };
        self.interception().withheld.insert(id, withheld);
    }

    /// Undoes the fault with this id: what it has withheld goes on its way.
    pub(crate) fn release_message(&mut self, id: u32) {
        match self.interception.as_mut().and_then(|interception| interception.withheld.remove(&id)) {
            // It takes the link again, so that it cannot cross a partition that has begun in the meantime.
            Some(Withheld::Datagram(message) | Withheld::UntilBoot(message, _)) => self.transmit(message, 0),
            Some(Withheld::Stream(_, segments)) => {
                for segment in segments {
                    let id = self.net.requeue(segment);
                    self.kernel.deliver_at(self.kernel.now, Draw(0), id.cast());
                }
            }
            None => {}
        }
    }

    /// Releases the datagrams that have waited for a new incarnation of a node to open this port.
    pub(crate) fn note_open_port(&mut self, port: Addr) {
        let Some(interception) = &self.interception else { return };
        let now_running = self.kernel.incarnation(port.node);
        let is_due = |withheld: &Withheld| match withheld {
            Withheld::UntilBoot(message, incarnation) => message.to == port && *incarnation < now_running,
            _ => false,
        };
        let due: Vec<u32> = interception.withheld.iter().filter(|(_, it)| is_due(it)).map(|(id, _)| *id).collect();
        for id in due {
            self.release_message(id);
        }
    }

    /// Keeps a segment if a fault delays some of its data, and else gives it back.
    fn withhold_segment(&mut self, segment: Message) -> Option<Message> {
        let (header, data) = Header::decode(segment.from.port, segment.to.port, &segment.payload);
        // An acknowledgement belongs to the data of the other direction, which goes on flowing.
        let len = data.len() as u64 + u64::from(header.flags & FIN != 0);
        for withheld in self.interception().withheld.values_mut() {
            if let Withheld::Stream(start, segments) = withheld
                && (start.from, start.to) == (segment.from, segment.to)
                && len > 0
                && header.seq + len > start.sequence
            {
                segments.push(segment);
                return None;
            }
        }
        Some(segment)
    }

    /// Takes the first write that begins in a segment.
    fn take_delivered_write(&mut self, segment: &Message) -> Option<(StreamPosition, Write)> {
        let (header, data) = Header::decode(segment.from.port, segment.to.port, &segment.payload);
        let at = |sequence| StreamPosition { from: segment.from, to: segment.to, sequence };
        let undelivered = &mut self.interception().undelivered;
        let position = *undelivered.range(at(header.seq)..at(header.seq + data.len() as u64)).next()?.0;
        undelivered.remove_entry(&position)
    }
}

/// Shows a message to the listener on one of its ends. Returns it unless a fault has taken it.
fn announce(matched: Matched, is_delivery: bool) -> Option<Matched> {
    let (from, to, message_type, bytes) = matched.parts();
    let bytes = bytes.to_vec();

    let (node, peer) = if is_delivery { (to.node, from.node) } else { (from.node, to.node) };
    let seen = SeenMessage { peer, message_type, bytes: &bytes };
    let occurrence = if is_delivery { Occurrence::Delivered(&seen) } else { Occurrence::Sent(&seen) };
    while_matched(Some(matched), || announce_occurrence(node, occurrence))
}

/// Lets the faults that `listener` injects act on a message. Returns it unless one of them has taken it.
fn while_matched(matched: Option<Matched>, listener: impl FnOnce()) -> Option<Matched> {
    // A fault may crash a node, whose destructors then try to send.
    let outer = with(|world| std::mem::replace(&mut world.interception().matched, matched));
    listener();
    with(|world| std::mem::replace(&mut world.interception().matched, outer))
}

/// Announces the datagrams that the running node has just sent, and puts them on their links.
#[cold]
pub(crate) fn announce_sends() {
    let sent = try_with(|world| std::mem::take(&mut world.interception().unannounced));
    for message in sent.unwrap_or_default() {
        if let Some(Matched::Datagram(message)) = announce(Matched::Datagram(message), false) {
            with(|world| world.mutate_and_transmit(message));
        }
    }
}

/// Announces the bytes that a socket has just taken.
#[cold]
pub(crate) fn announce_write(node: NodeId, socket: SocketId, bytes: &[u8]) {
    let write = Write { message_type: MessageType::of(bytes), bytes: bytes.to_vec() };
    let position = with(|world| {
        let (local, peer, end) = world.tcp(node, |stack, _| {
            let socket = stack.socket(socket);
            (socket.local, socket.peer(), socket.end_of_written())
        });
        let peer = peer.ok()?;
        let to = world.node_at(peer.ip()).unwrap_or(node).port(peer.port());
        let position = StreamPosition { from: node.port(local.port()), to, sequence: end - bytes.len() as u64 };
        if world.listeners.watch.deliveries {
            world.interception().undelivered.insert(position, write.clone());
        }
        Some(position)
    });
    let Some(position) = position else { return };
    let mut matched = Some(Matched::Write(position, write));
    if let Some(tap) = with(|world| world.interception().tap) {
        let is_reply = with(|world| world.tcp(node, |stack, _| stack.socket(socket).is_accepted));
        matched = while_matched(matched, || tap(&SeenWrite { from: position.from, to: position.to, is_reply, bytes }));
    }
    if let Some(matched) = matched.filter(|_| with(|world| world.listeners.watch.sends)) {
        announce(matched, false);
    }
}

/// As [`World::deliver`], in a run whose messages are watched.
pub(super) fn deliver(id: MessageId) -> Option<Waker> {
    let (arrival, is_watched) = with(|world| (world.arrive(id), world.listeners.watch.deliveries));
    let arrival = match arrival {
        Arrival::Delivered(message) if is_watched && !message.was_announced => announce_datagram(message)?,
        Arrival::AtMachine(segment) if segment.packet == Packet::Tcp => {
            announce_segment(segment).map(Arrival::AtMachine)?
        }
        other => other,
    };
    with(|world| world.dispatch(arrival))
}

fn announce_datagram(mut message: Message) -> Option<Arrival> {
    let receiver = message.to.node;
    let incarnation = with(|world| world.kernel.live_incarnation(receiver));
    // Otherwise a rule that fires several times would delay the same message again and again.
    message.was_announced = true;
    let Matched::Datagram(message) = announce(Matched::Datagram(message), true)? else { return None };
    let has_survived = with(|world| world.kernel.live_incarnation(receiver)) == incarnation;
    Some(if has_survived { Arrival::Delivered(message) } else { Arrival::Lost(message, Loss::NodeDown) })
}

fn announce_segment(segment: Message) -> Option<Message> {
    let mut segment = with(|world| world.withhold_segment(segment))?;
    if !with(|world| world.kernel.is_up(segment.to.node)) {
        return Some(segment);
    }
    while let Some((position, write)) = with(|world| world.take_delivered_write(&segment)) {
        announce(Matched::Write(position, write), true);
        segment = with(|world| world.withhold_segment(segment))?;
    }
    Some(segment)
}
