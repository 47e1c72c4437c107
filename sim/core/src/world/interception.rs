//! Shows messages to the triggers of faults, and applies the faults that act on one message.
//!
//! To *announce* a message means to call the listener that evaluates the triggers, which may inject a fault. The world
//! must not be borrowed during that call. So a watched message is taken out of the normal path, waits in
//! [`Interception::intercepted`] while the listener runs, and goes on afterwards unless a fault has taken it.
//!
//! For example, a datagram is delayed in these steps:
//!
//! 1. [`World::intercept_send`] queues it, because the sender still borrows the world.
//! 2. The sender releases the world and calls [`announce_sends`], which runs the listener.
//! 3. A trigger fires, and its fault calls [`World::fault_message`], which takes the datagram and withholds it.
//! 4. When the fault is undone, [`World::release_message`] puts the datagram on its link.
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
enum Intercepted {
    Datagram(Message),
    Write(StreamPosition, Write),
}

/// The bytes of one write to a connection.
#[derive(Clone)]
struct Write {
    message_type: Option<MessageType>,
    bytes: Vec<u8>,
}

/// The data that a fault keeps from the receiver until it is undone.
enum Withheld {
    Datagram(Message),
    /// A datagram that is released early if a later incarnation of the receiver opens its port.
    UntilBoot {
        message: Message,
        incarnation: u32,
    },
    /// The segments with data from a position on, in the order of their arrival.
    Stream(StreamPosition, Vec<Message>),
}

/// The state of a run whose messages are watched.
#[derive(Default)]
pub(crate) struct Interception {
    /// The message that is being announced.
    intercepted: Option<Intercepted>,
    /// The datagrams that the current call has sent, and that the listener has not seen yet.
    unannounced: Vec<Message>,
    /// The writes whose first byte has not arrived yet, by the position of that byte.
    undelivered: BTreeMap<StreamPosition, Write>,
    /// The data that each active fault withholds, by the id of the fault.
    withheld: BTreeMap<u32, Withheld>,
    /// The segments that [`World::hold_stream`] keeps back, by sender and receiver.
    held: BTreeMap<(Addr, Addr), Vec<Message>>,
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

/// The properties that a datagram and a write have in common.
struct Envelope<'a> {
    from: Addr,
    to: Addr,
    message_type: Option<MessageType>,
    bytes: &'a [u8],
}

impl Intercepted {
    fn envelope(&self) -> Envelope<'_> {
        match self {
            Intercepted::Datagram(Message { from, to, message_type, payload, .. }) => {
                Envelope { from: *from, to: *to, message_type: *message_type, bytes: payload }
            }
            Intercepted::Write(position, write) => {
                Envelope { from: position.from, to: position.to, message_type: write.message_type, bytes: &write.bytes }
            }
        }
    }
}

/// The moment at which a message is announced.
#[derive(Clone, Copy)]
enum Stage {
    Sent,
    Delivered,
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
        if self.listeners.watch.sends {
            self.interception().unannounced.push(message);
        } else {
            self.mutate_and_transmit(message);
        }
    }

    /// The message that has triggered the fault with this id. Without an id, or if that fault has not been applied yet,
    /// it is the message that is being announced now.
    pub fn faulted_message(&self, fault: Option<u32>) -> Option<FaultedMessage> {
        let interception = self.interception.as_ref()?;
        if let Some(known) = fault.and_then(|fault| interception.faulted.get(&fault)) {
            return Some(known.clone());
        }

        let intercepted = interception.intercepted.as_ref()?;
        let Envelope { from, to, message_type, bytes } = intercepted.envelope();
        let is_on_tcp = matches!(intercepted, Intercepted::Write(..));
        let number = match intercepted {
            Intercepted::Datagram(message) => message.number.map(|number| number.get().into()),
            Intercepted::Write(..) => None,
        };
        let name = message_type.map_or_else(|| excerpt(bytes), |known| known.name().to_string());
        Some(FaultedMessage { from: from.node, to: to.node, name, is_on_tcp, is_http: begins_http(bytes), number })
    }

    /// Applies a fault to the message that is being announced. Without one, it has no effect.
    pub(crate) fn fault_message(&mut self, id: u32, fault: MessageFault) {
        let Some(faulted) = self.faulted_message(None) else { return };
        self.interception().faulted.insert(id, faulted);
        let intercepted = self.interception().intercepted.take().expect("a message is being announced");
        match intercepted {
            Intercepted::Datagram(message) => self.fault_datagram(id, fault, message),
            Intercepted::Write(position, _) => self.fault_write(id, fault, position),
        }
    }

    fn fault_datagram(&mut self, id: u32, fault: MessageFault, message: Message) {
        // To duplicate a datagram, one copy is put back so that it goes on now, and the other is withheld.
        if matches!(fault, MessageFault::Duplicate | MessageFault::DuplicateAfterBoot) {
            self.interception().intercepted = Some(Intercepted::Datagram(message.clone()));
        }
        match fault {
            MessageFault::Drop => self.lose(&message, Loss::Fault),
            MessageFault::Delay | MessageFault::Duplicate => self.withhold(id, Withheld::Datagram(message)),
            MessageFault::DuplicateAfterBoot => {
                let incarnation = self.kernel.incarnation(message.to.node);
                self.withhold(id, Withheld::UntilBoot { message, incarnation });
            }
            _ => unreachable!("the injector skips the faults that do not fit the protocol"),
        }
    }

    fn fault_write(&mut self, id: u32, fault: MessageFault, position: StreamPosition) {
        let StreamPosition { from, to, .. } = position;
        match fault {
            MessageFault::Delay => self.withhold(id, Withheld::Stream(position, Vec::new())),
            MessageFault::Reset => self.reset_connection(from, to),
            MessageFault::Close => self.cut_off_connection(from, to, b""),
            MessageFault::Status(status) => {
                let response = format!("HTTP/1.1 {status} Error\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
                self.cut_off_connection(from, to, response.as_bytes());
            }
            _ => unreachable!("the injector skips the faults that do not fit the protocol"),
        }
    }

    fn withhold(&mut self, id: u32, withheld: Withheld) {
        self.interception().withheld.insert(id, withheld);
    }

    /// Undoes the fault with this id: what it has withheld goes on its way.
    pub(crate) fn release_message(&mut self, id: u32) {
        let Some(interception) = &mut self.interception else { return };
        let withheld = interception.withheld.remove(&id);
        match withheld {
            // A datagram takes its link again, so that it cannot cross a partition that has begun in the meantime.
            Some(Withheld::Datagram(message) | Withheld::UntilBoot { message, .. }) => self.transmit(message, 0),
            Some(Withheld::Stream(_, segments)) => self.deliver_withheld(segments),
            None => {}
        }
    }

    fn deliver_withheld(&mut self, segments: Vec<Message>) {
        for segment in segments {
            // A segment has crossed its link already. The constant draw keeps the segments in order.
            let message_id = self.net.requeue(segment);
            self.kernel.deliver_at(self.kernel.now, Draw(0), message_id.cast());
        }
    }

    /// Keeps the data in one direction of a TCP connection from its receiver, including that which is on its way. This
    /// is no fault, and needs a [tap](set_tap).
    pub fn hold_stream(&mut self, from: Addr, to: Addr) {
        self.interception().held.entry((from, to)).or_default();
    }

    /// Delivers the data that [`World::hold_stream`] has kept back, if any.
    pub fn release_stream(&mut self, from: Addr, to: Addr) {
        let segments = self.interception().held.remove(&(from, to));
        self.deliver_withheld(segments.unwrap_or_default());
    }

    /// Releases the datagrams that have waited for a new incarnation of a node to open this port.
    pub(crate) fn note_open_port(&mut self, port: Addr) {
        let Some(interception) = &self.interception else { return };
        let now_running = self.kernel.incarnation(port.node);
        let mut due = Vec::new();
        for (&id, withheld) in &interception.withheld {
            if let Withheld::UntilBoot { message, incarnation } = withheld
                && message.to == port
                && *incarnation < now_running
            {
                due.push(id);
            }
        }

        for id in due {
            self.release_message(id);
        }
    }

    /// Keeps a segment if a fault delays some of its data, and else gives it back.
    fn withhold_segment(&mut self, segment: Message) -> Option<Message> {
        let (header, data) = Header::decode(segment.from.port, segment.to.port, &segment.payload);
        // A FIN takes one sequence number.
        let len = data.len() as u64 + u64::from(header.flags & FIN != 0);
        // A bare acknowledgement belongs to the data of the other direction, which goes on flowing.
        if len == 0 {
            return Some(segment);
        }

        if let Some(segments) = self.interception().held.get_mut(&(segment.from, segment.to)) {
            segments.push(segment);
            return None;
        }
        for withheld in self.interception().withheld.values_mut() {
            if let Withheld::Stream(start, segments) = withheld
                && (start.from, start.to) == (segment.from, segment.to)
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
        let start = StreamPosition { from: segment.from, to: segment.to, sequence: header.seq };
        let end = StreamPosition { sequence: header.seq + data.len() as u64, ..start };
        let undelivered = &mut self.interception().undelivered;
        let (&position, _) = undelivered.range(start..end).next()?;
        undelivered.remove_entry(&position)
    }

    /// The position of the last `len` bytes that a socket has taken, unless it has lost its peer.
    fn position_of_write(&mut self, node: NodeId, socket: SocketId, len: usize) -> Option<StreamPosition> {
        let peer = self.tcp(node, |stack, _| stack.socket(socket).peer()).ok()?;
        let to = self.node_at(peer.ip()).unwrap_or(node).port(peer.port());
        self.tcp(node, |stack, _| {
            let socket = stack.socket(socket);
            let from = node.port(socket.local.port());
            Some(StreamPosition { from, to, sequence: socket.end_of_written() - len as u64 })
        })
    }
}

/// Whether the first line is a request line or a status line of HTTP/1.
fn begins_http(bytes: &[u8]) -> bool {
    let first_line = bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
    first_line.split(|byte| *byte == b' ').any(|word| word.starts_with(b"HTTP/1."))
}

/// Shows a message to the listener on one of its ends. Returns it unless a fault has taken it.
fn announce(intercepted: Intercepted, stage: Stage) -> Option<Intercepted> {
    let Envelope { from, to, message_type, bytes } = intercepted.envelope();
    let bytes = bytes.to_vec();

    expose_to_faults(Some(intercepted), || match stage {
        Stage::Sent => {
            let seen = SeenMessage { peer: to.node, from, to, message_type, bytes: &bytes };
            announce_occurrence(from.node, Occurrence::Sent(&seen));
        }
        Stage::Delivered => {
            let seen = SeenMessage { peer: from.node, from, to, message_type, bytes: &bytes };
            announce_occurrence(to.node, Occurrence::Delivered(&seen));
        }
    })
}

/// Lets the faults that `listener` injects act on a message. Returns it unless one of them has taken it.
fn expose_to_faults(intercepted: Option<Intercepted>, listener: impl FnOnce()) -> Option<Intercepted> {
    // Announcements can nest: a fault may crash a node, whose destructors then try to send.
    let outer = with(|world| std::mem::replace(&mut world.interception().intercepted, intercepted));
    listener();
    with(|world| std::mem::replace(&mut world.interception().intercepted, outer))
}

/// Announces the datagrams that the running node has just sent, and puts them on their links.
#[cold]
pub(crate) fn announce_sends() {
    let sent = try_with(|world| std::mem::take(&mut world.interception().unannounced));
    for message in sent.unwrap_or_default() {
        let remaining = announce(Intercepted::Datagram(message), Stage::Sent);
        if let Some(Intercepted::Datagram(message)) = remaining {
            with(|world| world.mutate_and_transmit(message));
        }
    }
}

/// Announces the bytes that a socket has just taken.
#[cold]
pub(crate) fn announce_write(node: NodeId, socket: SocketId, bytes: &[u8]) {
    let write = Write { message_type: MessageType::of(bytes), bytes: bytes.to_vec() };
    let Some(position) = with(|world| world.position_of_write(node, socket, bytes.len())) else { return };
    with(|world| {
        if world.listeners.watch.deliveries {
            world.interception().undelivered.insert(position, write.clone());
        }
    });

    // The tap sees the write first. The triggers see it only if no fault of the tap has taken it.
    let mut intercepted = Some(Intercepted::Write(position, write));
    if let Some(tap) = with(|world| world.interception().tap) {
        let is_reply = with(|world| world.tcp(node, |stack, _| stack.socket(socket).is_accepted));
        intercepted =
            expose_to_faults(intercepted, || tap(&SeenWrite { from: position.from, to: position.to, is_reply, bytes }));
    }
    if let Some(intercepted) = intercepted
        && with(|world| world.listeners.watch.sends)
    {
        announce(intercepted, Stage::Sent);
    }
}

/// As [`World::deliver`], in a run whose messages are watched.
pub(super) fn deliver(id: MessageId) -> Option<Waker> {
    let arrival = with(|world| world.arrive(id));
    let is_watched = with(|world| world.listeners.watch.deliveries);
    let remaining = match arrival {
        Arrival::Delivered(message) if is_watched && !message.was_announced => announce_datagram(message),
        Arrival::AtMachine(segment) if segment.packet == Packet::Tcp => {
            announce_segment(segment).map(Arrival::AtMachine)
        }
        other => Some(other),
    };
    let arrival = remaining?;
    with(|world| world.dispatch(arrival))
}

/// Announces the delivery of a datagram. Returns `None` if a fault has taken it.
fn announce_datagram(mut message: Message) -> Option<Arrival> {
    let receiver = message.to.node;
    let incarnation = with(|world| world.kernel.live_incarnation(receiver));
    // Otherwise a rule that fires several times would delay the same message again and again.
    message.was_announced = true;
    let Intercepted::Datagram(message) = announce(Intercepted::Datagram(message), Stage::Delivered)? else {
        return None;
    };

    // The announcement may have triggered a crash of the receiver.
    let has_survived = with(|world| world.kernel.live_incarnation(receiver)) == incarnation;
    Some(if has_survived { Arrival::Delivered(message) } else { Arrival::Lost(message, Loss::NodeDown) })
}

/// Announces the delivery of each write that begins in a segment. Returns `None` if a fault withholds the segment.
fn announce_segment(segment: Message) -> Option<Message> {
    // An earlier delay may cover this segment. Its writes are then announced when it is released.
    let mut segment = with(|world| world.withhold_segment(segment))?;
    if !with(|world| world.kernel.is_up(segment.to.node)) {
        return Some(segment);
    }
    while let Some((position, write)) = with(|world| world.take_delivered_write(&segment)) {
        announce(Intercepted::Write(position, write), Stage::Delivered);
        // The announcement may have triggered a delay of this very segment.
        segment = with(|world| world.withhold_segment(segment))?;
    }
    Some(segment)
}
