//! TCP and UDP in the world: a node's stack gets the time, and the kernel and the links get what it asks for.

use std::net::{Ipv4Addr, SocketAddrV4};

use super::World;
use super::network::route;
use crate::base::seed::{Draw, Key, Purpose, Seed};
use crate::base::slab::Id;
use crate::base::{Addr, Errno, NodeId};
use crate::devices::net::tcp::{Context, Header, NEVER, Outbox, Outgoing, SocketId, Stack};
use crate::devices::net::udp::Queued;
use crate::devices::net::{Loss, Message, Packet};
use crate::kernel::{Policy, TimerId};
use crate::trace::digest::Tag;
use crate::trace::record::Kind;

/// What the TCP stacks of all nodes share.
pub(super) struct Transport {
    /// What a stack asks for in the current call.
    outbox: Outbox,
    /// Whether the seed splits segments and shortens writes.
    splits_segments: bool,
}

impl Transport {
    pub(super) fn new(policy: Policy) -> Transport {
        Transport { outbox: Outbox::default(), splits_segments: policy != Policy::Fifo }
    }
}

/// What a node's operating system has of the network. It outlives a killed process, but not a loss of power.
#[derive(Default)]
pub struct NetStack {
    pub(super) is_on: bool,
    /// Created at the first use.
    tcp: Option<Box<Tcp>>,
}

struct Tcp {
    stack: Stack,
    key: Key,
    /// By the slot of the socket.
    alarms: Vec<(SocketId, TimerId)>,
}

impl NetStack {
    pub(super) fn assert_invariants(&self) {
        if let Some(tcp) = &self.tcp {
            tcp.stack.assert_invariants();
        }
    }

    pub fn reseed(&mut self, seed: Seed, name: &str) {
        if let Some(tcp) = &mut self.tcp {
            tcp.key = seed.key(Purpose::Transport, name);
        }
    }
}

impl World {
    /// Calls `act` with the stack of a node, and then does what the stack asks for.
    #[inline]
    pub(crate) fn tcp<R>(&mut self, node: NodeId, act: impl FnOnce(&mut Stack, &mut Context<'_>) -> R) -> R {
        if self.nodes[node.index()].net_stack.tcp.is_none() {
            self.start_tcp(node);
        }
        let record = self.last_record();
        let Tcp { stack, key, .. } = self.nodes[node.index()].net_stack.tcp.as_deref_mut().expect("it was started");
        let mut cx = Context {
            now: self.kernel.now,
            record,
            key: *key,
            splits: self.transport.splits_segments,
            splits_loopback: self.net.is_loopback_a_link(),
            outbox: &mut self.transport.outbox,
            effects: &mut self.effects,
            wake: &mut |waker| self.kernel.wake_or_defer(waker),
        };
        let result = act(stack, &mut cx);
        #[cfg(test)]
        stack.assert_invariants();
        if !self.transport.outbox.segments.is_empty() {
            self.send_segments(node);
        }
        if !self.transport.outbox.alarms.is_empty() {
            self.set_alarms(node);
        }
        result
    }

    #[cold]
    fn start_tcp(&mut self, node: NodeId) {
        let key = self.net.seed().key(Purpose::Transport, &self.nodes[node.index()].name);
        let stack = Stack::new(node.ip(), key.draw(u64::MAX, self.kernel.incarnation(node).into()));
        self.node(node).net_stack.tcp = Some(Box::new(Tcp { stack, key, alarms: Vec::new() }));
    }

    fn send_segments(&mut self, node: NodeId) {
        let mut segments = std::mem::take(&mut self.transport.outbox.segments);
        for Outgoing { from_port, to, bytes, delay, cause } in segments.drain(..) {
            let to = NodeId::with_ip(*to.ip()).unwrap_or(node).port(to.port());
            self.note_cause(cause);
            self.send_packet(Packet::Tcp, node.port(from_port), to, bytes, delay);
        }
        self.transport.outbox.segments = segments;
        // The last segment may have left no record.
        self.note_cause(0);
    }

    #[inline]
    fn note_cause(&mut self, record: u32) {
        if let Some(causes) = self.kernel.recorder.as_mut().and_then(|recorder| recorder.causes()) {
            causes.follows(record);
        }
    }

    fn set_alarms(&mut self, node: NodeId) {
        let alarms = &mut self.nodes[node.index()].net_stack.tcp.as_mut().expect("a stack has asked").alarms;
        for (socket, at) in self.transport.outbox.alarms.drain(..) {
            let slot = socket.slot() as usize;
            alarms.resize(alarms.len().max(slot + 1), (Id::NONE, Id::NONE));
            self.kernel.cancel_timer(alarms[slot].1, 0);
            if at != NEVER {
                alarms[slot] = (socket, self.kernel.add_alarm(at, Id::new(socket.slot(), node.0.into())));
            }
        }
    }

    /// An alarm is due. Its token has the slot of the socket, and the node in place of a generation.
    #[inline(never)]
    pub(super) fn alarm(&mut self, token: Id<()>) {
        let node = NodeId(token.generation() as u16);
        let tcp = self.node(node).net_stack.tcp.as_ref().expect("alarms end with their stack");
        let (socket, _) = tcp.alarms[token.slot() as usize];
        self.record(node, Kind::Timer, |_| "a timer of TCP fires".to_owned());
        self.tcp(node, |stack, cx| stack.alarm(socket, cx));
    }

    /// The process has ended, and its operating system closes its connections.
    pub(super) fn close_connections(&mut self, node: NodeId) {
        if self.node(node).net_stack.tcp.is_some() {
            self.tcp(node, Stack::close_all);
        }
    }

    /// The machine forgets its connections without a word, and is silent until it boots.
    pub(super) fn power_off(&mut self, node: NodeId) {
        if let Some(tcp) = std::mem::take(&mut self.node(node).net_stack).tcp {
            tcp.alarms.iter().for_each(|&(_, timer)| self.kernel.cancel_timer(timer, 0));
        }
    }

    /// Where packets from `node` to an address go: the node, and the address with 0.0.0.0 replaced.
    pub(crate) fn route_to(&self, node: NodeId, to: SocketAddrV4) -> Result<(NodeId, SocketAddrV4), Errno> {
        match *to.ip() {
            Ipv4Addr::UNSPECIFIED => Ok((node, SocketAddrV4::new(Ipv4Addr::LOCALHOST, to.port()))),
            ip if ip.is_loopback() => Ok((node, to)),
            ip => match NodeId::with_ip(ip) {
                Some(peer) if peer.index() < self.nodes.len() => Ok((peer, to)),
                _ => Err(Errno(libc::ENETUNREACH)),
            },
        }
    }

    /// The draw for the ephemeral port of a UDP socket.
    pub(crate) fn draw_port(&self, node: NodeId, socket: Id<()>) -> Draw {
        let key = self.net.seed().key(Purpose::Transport, &self.nodes[node.index()].name);
        let socket = u64::from(socket.generation()) << 32 | u64::from(socket.slot());
        key.draw(u64::MAX - 1 - u64::from(self.kernel.incarnation(node)), socket)
    }

    #[inline]
    pub(crate) fn send_packet(&mut self, packet: Packet, from: Addr, to: Addr, payload: Vec<u8>, delay: u64) {
        let mut message = Message::new(from, self.kernel.incarnation(from.node), to, payload);
        message.packet = packet;
        self.announce_send(&mut message);
        if self.mutations.affect_network() && matches!(packet, Packet::Udp | Packet::LocalUdp) {
            return self.transmit_mutated(message);
        }
        self.transmit(message, delay);
    }

    /// Takes a packet that is for the machine, whether its process is up or not.
    #[inline(never)]
    pub(super) fn receive_packet(&mut self, message: Message) {
        let Message { from, to, .. } = message;
        if !self.node(to.node).net_stack.is_on {
            return self.lose(&message, Loss::NodeDown);
        }
        self.kernel.hash(Tag::Deliver, route(&message), message.checksum);
        let arrival = if message.number == 0 { 0 } else { self.record_arrival(&message) };
        if message.packet == Packet::Tcp {
            self.node(to.node).sockets.received += 1;
            let (header, data) = Header::decode(from.port, to.port, &message.payload);
            self.tcp(to.node, |stack, cx| {
                cx.record = arrival;
                stack.receive(&header, data, cx);
            });
            return self.transport.outbox.recycle(message.payload);
        }
        let (peer, local) = addresses(&message);
        if let Some(socket) = self.nodes[to.node.index()].sockets.udp_for(peer, local).filter(|udp| udp.peer.is_some())
        {
            socket.refuse(&mut |waker| self.kernel.wake_or_defer(waker));
        }
    }

    /// Takes a datagram for a port without a mailbox.
    #[cold]
    pub(super) fn receive_udp(&mut self, mut message: Message, arrival: u32) {
        let (from, to) = addresses(&message);
        let Some(socket) = self.nodes[message.to.node.index()].sockets.udp_for(from, to) else {
            return self.refuse_datagram(&message, Loss::NotBound);
        };
        let datagram = Queued { from, arrival, payload: message.payload };
        if let Err(payload) = socket.receive(datagram, &mut |waker| self.kernel.wake_or_defer(waker)) {
            message.payload = payload;
            self.lose(&message, Loss::BufferFull);
        }
    }

    /// Drops a datagram that no socket takes. A machine that is on tells the sender, if that can use the news.
    pub(super) fn refuse_datagram(&mut self, message: &Message, loss: Loss) {
        self.lose(message, loss);
        let answer = match message.packet {
            Packet::Udp => Packet::Unreachable,
            Packet::LocalUdp => Packet::LocalUnreachable,
            _ => return,
        };
        if self.node(message.to.node).net_stack.is_on {
            self.send_packet(answer, message.to, message.from, Vec::new(), 0);
        }
    }
}

/// The source and the destination of a datagram.
fn addresses(message: &Message) -> (SocketAddrV4, SocketAddrV4) {
    let is_local = matches!(message.packet, Packet::LocalUdp | Packet::LocalUnreachable);
    let of = |addr: Addr| SocketAddrV4::new(if is_local { Ipv4Addr::LOCALHOST } else { addr.node.ip() }, addr.port);
    (of(message.from), of(message.to))
}
