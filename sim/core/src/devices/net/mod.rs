//! The network: directed links, the messages in flight on them, and the sockets at their ends.

pub(crate) mod ip;
mod link;
mod mtu;
pub(crate) mod options;
mod sockets;
pub(crate) mod tcp;
#[cfg(test)]
mod tests;
pub(crate) mod udp;

use std::num::NonZeroU32;

use ip::IpHeader;
use link::Link;
pub use link::{LinkConfig, LinkPatch, Order};
pub(crate) use sockets::{Arrived, Sockets};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::message_type::MessageType;
use crate::base::seed::{Draw, Key, Purpose, Seed};
use crate::base::slab::{Id, Slab};
use crate::base::{Addr, Effects, NodeId, Phase, Rate};
use crate::trace::digest::hash_bytes;

/// Latency of a native datagram from a node to itself. TCP and UDP have none: Linux delivers them within the call.
const LOOPBACK_NS: u64 = 10_000;

/// A message in flight.
pub(crate) type MessageId = Id<Message>;

/// The protocol of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Packet {
    /// A datagram of a native node.
    Datagram,
    /// A datagram of a program, whose sender learns if nobody takes it.
    Udp,
    /// ICMP's "port unreachable", in answer to that.
    Unreachable,
    /// A segment.
    Tcp,
}

impl Packet {
    /// Whether the receiver is the operating system, which outlives its process.
    #[inline]
    fn is_for_machine(self) -> bool {
        matches!(self, Packet::Unreachable | Packet::Tcp)
    }
}

#[derive(Clone)]
pub(crate) struct Message {
    pub packet: Packet,
    pub from: Addr,
    pub to: Addr,
    pub payload: Vec<u8>,
    /// The addresses of a datagram of a program, and of the answer to one. A segment has its own in the payload.
    pub header: Option<Box<IpHeader>>,
    /// The hash of the payload, for the digest.
    pub checksum: u64,
    /// The message's number in the trace, if the trace shows it.
    pub number: Option<NonZeroU32>,
    /// The type of a datagram, if the messages of the run are watched.
    pub message_type: Option<MessageType>,
    /// See [`tcp::Outgoing::split_off`].
    pub split_off: u16,
    /// Whether a trigger has seen its delivery.
    pub was_announced: bool,
    /// Whether the message counts in [`Link::backlog`].
    was_held: bool,
    /// The sender's incarnation: a message on loopback does not outlive it.
    incarnation: u32,
    /// [`Link::severed`] at the time of sending.
    severed: u32,
    /// The time at which it leaves the queue of its link, in nanoseconds.
    departure: u64,
}

impl Message {
    #[inline]
    pub(crate) fn new(from: Addr, incarnation: u32, to: Addr, payload: Vec<u8>) -> Message {
        Message {
            packet: Packet::Datagram,
            from,
            to,
            checksum: hash_bytes(&payload),
            payload,
            header: None,
            number: None,
            message_type: None,
            split_off: 0,
            was_announced: false,
            was_held: false,
            incarnation,
            severed: 0,
            departure: 0,
        }
    }
}

/// What a fault does to the one message that has triggered it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MessageFault {
    /// The message is lost.
    Drop,
    /// The message is held back until the fault is undone. Later datagrams overtake it, whereas later data on a TCP
    /// connection waits behind it.
    Delay,
    /// The message arrives as usual, and a copy of it follows when the fault is undone.
    Duplicate,
    /// As `duplicate`, but the copy follows earlier if the receiver restarts: as soon as it has opened its port again.
    DuplicateAfterBoot,
    /// The TCP connection of the message is reset at both ends, so the message is lost.
    Reset,
    /// The message is lost, and its TCP connection ends as if a proxy had given up on it: the end that has opened the
    /// connection reads the end of the stream, and the other end is reset.
    Close,
    /// As `close`, but the end that has opened the connection first reads an HTTP response with this status, from 400
    /// to 599. The message must be the beginning of a request or a response of HTTP/1.
    Status(u16),
}

impl MessageFault {
    /// Returns its name in a scenario.
    pub fn name(self) -> &'static str {
        match self {
            MessageFault::Drop => "drop",
            MessageFault::Delay => "delay",
            MessageFault::Duplicate => "duplicate",
            MessageFault::DuplicateAfterBoot => "duplicate_after_boot",
            MessageFault::Reset => "reset",
            MessageFault::Close => "close",
            MessageFault::Status(_) => "status",
        }
    }

    /// Returns whether it ends the TCP connection of the message.
    pub fn ends_connection(self) -> bool {
        matches!(self, MessageFault::Reset | MessageFault::Close | MessageFault::Status(_))
    }
}

impl std::fmt::Display for MessageFault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            MessageFault::Status(status) => write!(f, "status {status} for"),
            _ => f.write_str(self.name()),
        }
    }
}

/// Why a datagram did not arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Partition,
    Random,
    QueueFull,
    // The numbers enter the digests, so they stay as they are when a reason is removed.
    NodeDown = 4,
    NotBound,
    OldIncarnation,
    BufferFull,
    /// [`MessageFault::Drop`]
    Fault,
    TooLarge,
    Forgotten,
}

impl Loss {
    pub(crate) fn why(self) -> &'static str {
        match self {
            Loss::Partition => "partitioned",
            Loss::Random => "lost",
            Loss::QueueFull => "queue full",
            Loss::NodeDown => "node down",
            Loss::NotBound => "port not bound",
            Loss::OldIncarnation => "from an earlier incarnation",
            Loss::BufferFull => "receive buffer full",
            Loss::Fault => "dropped by a fault",
            Loss::TooLarge => "larger than the MTU",
            Loss::Forgotten => "connection forgotten by a firewall",
        }
    }

    /// The counter of this kind of loss.
    pub(crate) fn counter(self, effects: &mut Effects) -> &mut u64 {
        match self {
            Loss::Partition => &mut effects.partitioned,
            Loss::Random | Loss::Fault => &mut effects.lost,
            Loss::QueueFull => &mut effects.overflowed,
            Loss::NodeDown => &mut effects.node_down,
            Loss::NotBound => &mut effects.not_bound,
            Loss::OldIncarnation => &mut effects.old_incarnation,
            Loss::BufferFull => &mut effects.buffer_full,
            Loss::TooLarge => &mut effects.too_large,
            Loss::Forgotten => &mut effects.forgotten,
        }
    }
}

/// The outcome of a delivery attempt.
pub(crate) enum Arrival {
    Delivered(Message),
    /// The message is for the node, whether its process is up or not.
    AtMachine(Message),
    /// A clog holds the message, in [`Link::held`].
    Held,
    /// The message must follow those that a clog has released in this nanosecond.
    Behind(MessageId),
    Lost(Message, Loss),
}

/// All links, and all messages in flight.
pub struct Net {
    seed: Seed,
    /// The settings of every link, as they were given.
    config: LinkConfig,
    phase: Phase,
    names: Vec<String>,
    /// For each node, whether its links have the settings of [`LinkConfig::clients`].
    is_client: Vec<bool>,
    /// The zone of each node that is in one.
    zones: Vec<Option<u16>>,
    /// `links[from][to]`. A link is created at its first use: most pairs of a large cluster never talk.
    links: Vec<Vec<Option<Box<Link>>>>,
    messages: Slab<Message>,
    /// Set by each packet that is due at once. The thread that has sent it resets it.
    pub has_looped_back: bool,
}

fn link_key(seed: Seed, from: &str, to: &str) -> Key {
    seed.key(Purpose::Link, &[from, "->", to].concat())
}

impl Net {
    pub(crate) fn new(seed: Seed, config: LinkConfig) -> Net {
        Net {
            seed,
            config,
            phase: Phase::Main,
            names: Vec::new(),
            is_client: Vec::new(),
            zones: Vec::new(),
            links: Vec::new(),
            messages: Slab::default(),
            has_looped_back: false,
        }
    }

    pub(crate) fn add_node(&mut self, name: &str) {
        self.names.push(name.to_owned());
        self.is_client.push(false);
        self.zones.push(None);
        self.links.push(Vec::new());
    }

    /// Gives the links of a node the settings of [`LinkConfig::clients`]. The node must not have used them yet.
    pub fn mark_as_client(&mut self, node: NodeId) {
        self.is_client[node.index()] = true;
    }

    /// Sets the zone of a node, for [`LinkConfig::cross_zone_latency`]. The node must not have used its links yet.
    pub fn set_zone(&mut self, node: NodeId, zone: Option<u16>) {
        self.zones[node.index()] = zone;
    }

    /// The seed of the network's draws, which reseeding changes.
    pub(crate) fn seed(&self) -> Seed {
        self.seed
    }

    /// See [`LinkConfig::delay_loopback`].
    pub(crate) fn is_loopback_a_link(&self) -> bool {
        self.config.delay_loopback
    }

    /// Reseeds every link.
    pub fn reseed(&mut self, seed: Seed) {
        self.seed = seed;
        for (row, from) in self.links.iter_mut().zip(&self.names) {
            for (link, to) in row.iter_mut().zip(&self.names) {
                if let Some(link) = link {
                    link.reseed(link_key(seed, from, to));
                }
            }
        }
    }

    /// Gives all links the settings of a phase.
    pub(crate) fn begin_phase(&mut self, now: u64, phase: Phase) {
        self.phase = phase;
        let mut links = std::mem::take(&mut self.links);
        for (from, row) in links.iter_mut().enumerate() {
            for (to, link) in row.iter_mut().enumerate() {
                if let Some(link) = link {
                    link.rebase(now, self.base(from, to));
                }
            }
        }
        self.links = links;
    }

    /// The settings of a link in this phase, while no fault is active.
    fn base(&self, from: usize, to: usize) -> LinkConfig {
        let mut config = self.config;
        if let Some(latency) = config.cross_zone_latency
            && self.zones[from].zip(self.zones[to]).is_some_and(|(from, to)| from != to)
        {
            config.latency = latency;
        }
        if self.is_client[from] || self.is_client[to] {
            config = config.patched(&self.config.clients);
        }
        // Programs rely on the order of loopback traffic, however slow it is. No router limits its packets.
        if from == to {
            config.order = Order::Fifo;
            config.mtu = None;
        }
        config.during(self.phase)
    }

    /// The number of datagrams sent on each link: `[from][to]`.
    pub fn sent(&self) -> Vec<Vec<u64>> {
        let sent = |link: Option<&Option<Box<Link>>>| link.and_then(Option::as_deref).map_or(0, Link::sent);
        self.links.iter().map(|row| (0..self.names.len()).map(|to| sent(row.get(to))).collect()).collect()
    }

    #[inline]
    pub(crate) fn link(&mut self, from: NodeId, to: NodeId) -> &mut Link {
        let from = from.index();
        let to = to.index();
        if !matches!(self.links[from].get(to), Some(Some(_))) {
            self.connect(from, to);
        }
        self.links[from][to].as_mut().expect("the nodes are connected")
    }

    #[cold]
    fn connect(&mut self, from: usize, to: usize) {
        let key = link_key(self.seed, &self.names[from], &self.names[to]);
        self.links[from].resize_with(self.names.len(), || None);
        let base = self.base(from, to);
        self.links[from][to] = Some(Box::new(Link::new(key, base)));
    }

    /// Puts a message on its link, or gives it back with the reason for its loss. For each copy in flight, `schedule`
    /// gets the time for [`Net::arrive`] and a draw that breaks ties.
    #[inline(always)]
    pub(crate) fn send(
        &mut self,
        now: u64,
        mut message: Message,
        effects: &mut Effects,
        mut schedule: impl FnMut(u64, Draw, MessageId),
    ) -> Result<(), (Message, Loss)> {
        if message.from.node == message.to.node && !self.config.delay_loopback {
            let latency = if message.packet == Packet::Datagram { LOOPBACK_NS } else { 0 };
            self.has_looped_back |= latency == 0;
            schedule(now + latency, Draw(0), self.messages.insert(message));
            return Ok(());
        }
        let link = self.link(message.from.node, message.to.node);
        let fate = link.next_fate(mtu::fragments(&message));
        message.severed = link.severed;
        if link.cut > 0 {
            return Err((message, Loss::Partition));
        }
        if link.mtu().is_some_and(|mtu| mtu::exceeds(&message, mtu)) {
            return Err((message, Loss::TooLarge));
        }
        let Some((on_wire, waited)) = link.enqueue(now, message.payload.len()) else {
            return Err((message, Loss::QueueFull));
        };
        effects.queued += u64::from(waited > 0);
        if fate.lost {
            return Err((message, Loss::Random));
        }
        effects.reordered += u64::from(fate.reordered);
        let departure = now.saturating_add(on_wire);
        message.departure = departure;
        let (at, order) = link.arrival(departure.saturating_add(fate.latency), fate.order, fate.reordered);
        if let Some(latency) = fate.duplicate {
            effects.duplicated += 1;
            let (at, order) = link.arrival(departure.saturating_add(latency), fate.order.again(), false);
            schedule(at, order, self.messages.insert(message.clone()));
        }
        schedule(at, order, self.messages.insert(message));
        Ok(())
    }

    /// The sender and the receiver of a message in flight.
    pub(crate) fn ends_of(&self, id: MessageId) -> (NodeId, NodeId) {
        let message = self.messages.get(id).expect("the message is in flight");
        (message.from.node, message.to.node)
    }

    /// Returns the new arrival of a message that was due `at`, after the bandwidth of its link has risen from `before`.
    /// It must be called for all messages on that link, in the order of their arrival.
    pub(crate) fn hasten(&mut self, id: MessageId, now: u64, at: u64, before: Rate) -> u64 {
        let (from, to) = self.ends_of(id);
        let bandwidth = self.link(from, to).bandwidth();
        let message = self.messages.get_mut(id).expect("the message is in flight");
        let wait = message.departure.saturating_sub(now);
        let saved = wait.saturating_sub(bandwidth.time_for(before.bytes_in(wait)));
        message.departure -= saved;
        let (at, _) = self.link(from, to).arrival(at - saved, Draw(0), false);
        at
    }

    /// Puts a message that has arrived back at the end of its link, so that it can arrive again.
    pub(crate) fn requeue(&mut self, message: Message) -> MessageId {
        self.messages.insert(message)
    }

    /// Takes a message off its link. `incarnation_of` gives `None` for a node that is down.
    #[inline]
    pub(crate) fn arrive(&mut self, id: MessageId, incarnation_of: impl FnOnce(NodeId) -> Option<u32>) -> Arrival {
        let mut message = self.messages.remove(id).expect("a message arrives once");
        let from = message.from.node;
        let to = message.to.node;
        if from != to {
            let link = self.link(from, to);
            link.backlog -= u32::from(message.was_held);
            if link.severed != message.severed {
                return Arrival::Lost(message, Loss::Partition);
            }
            let is_behind = link.backlog as usize > link.held.len() && link.is_fifo() && !message.was_held;
            if is_behind || link.clogged > 0 {
                link.backlog += 1;
                let id = self.messages.insert(Message { was_held: true, ..message });
                if is_behind {
                    return Arrival::Behind(id);
                }
                self.link(from, to).held.push(id);
                return Arrival::Held;
            }
        }
        message.was_held = false;
        let loss = match incarnation_of(to) {
            _ if message.packet.is_for_machine() => return Arrival::AtMachine(message),
            None => Loss::NodeDown,
            Some(incarnation) if from == to && incarnation != message.incarnation => Loss::OldIncarnation,
            _ => return Arrival::Delivered(message),
        };
        Arrival::Lost(message, loss)
    }
}
