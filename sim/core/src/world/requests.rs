//! The [mutations](Mutation) of the network, on sockets that do not say what a request or a reply is.
//!
//! A datagram is a reply if its receiver has sent an unanswered datagram to its sender, and a request otherwise. On a
//! TCP connection, a request is all that the connecting end has written since the other end last wrote, and the next
//! write of the accepting end is its reply.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use super::mutation::{REPEAT_WITHIN_NS, REPEATED};
use super::{Mutation, World};
use crate::base::ports::REPLY_PORT;
use crate::base::{Addr, Errno, NodeId};
use crate::devices::net::tcp::{Socket, SocketId};
use crate::devices::net::{Loss, Message};

/// A stream that is never answered is one endless request, of which only this many bytes are kept.
const MAX_REQUEST: usize = 1 << 20;

/// A request on a TCP connection.
struct Request {
    client: NodeId,
    server: SocketAddr,
    bytes: Vec<u8>,
}

/// What the sockets of a run have sent. It is only kept while a mutation of the network is on.
#[derive(Default)]
pub(super) struct Requests {
    /// The unanswered requests, by their sender and their receiver.
    datagrams: BTreeMap<(Addr, Addr), Message>,
    streams: BTreeMap<(Addr, Addr), Request>,
    /// The last requests that each node has answered on a stream, newest first.
    answered: BTreeMap<NodeId, VecDeque<Request>>,
    /// The streams whose last write was short, so that the next one continues it.
    unfinished: BTreeSet<(Addr, Addr)>,
}

impl World {
    /// Puts a datagram on its link, unless a mutation takes it or adds others.
    #[cold]
    pub(super) fn transmit_mutated(&mut self, message: Message) {
        let request = self.request_answered_by(&message);
        if (request.is_some() || message.to.port == REPLY_PORT) && self.mutates(Mutation::RepliesLost) {
            return self.lose(&message, Loss::Random);
        }
        if let Some(request) = request
            && self.mutates(Mutation::CallsRetried)
        {
            self.lose(&message, Loss::Random);
            self.mutations.requests.datagrams.insert((request.from, request.to), request.clone());
            return self.transmit(request, 0);
        }
        if self.mutates(Mutation::Duplicates) {
            self.transmit(message.clone(), 0);
        }
        self.transmit(message, 0);
    }

    /// Returns the request if this datagram is a reply, and else notes it as a request. The client of `rpc` knows its
    /// calls, so they are left out.
    fn request_answered_by(&mut self, message: &Message) -> Option<Message> {
        if [message.from.port, message.to.port].contains(&REPLY_PORT) {
            return None;
        }
        let unanswered = &mut self.mutations.requests.datagrams;
        let request = unanswered.remove(&(message.to, message.from));
        if request.is_none() {
            unanswered.insert((message.from, message.to), message.clone());
        }
        request
    }

    /// Writes to a TCP socket, unless a mutation takes the bytes or repeats them.
    #[cold]
    pub(crate) fn write_mutated(&mut self, node: NodeId, id: SocketId, data: &[u8]) -> Result<usize, Errno> {
        let write = |world: &mut World| world.tcp(node, |stack, cx| stack.with(id, cx, |tcp, cx| tcp.send(data, cx)));
        let (local, peer, is_accepted) = self.tcp(node, |stack, _| {
            let socket = stack.socket(id);
            (socket.local, socket.peer(), socket.is_accepted)
        });
        let Some(peer) = peer.ok().filter(|_| !data.is_empty()) else { return write(self) };
        let from = node.port(local.port());
        let to = self.node_at(peer.ip()).unwrap_or(node).port(peer.port());

        if let Some(request) = self.mutations.requests.streams.remove(&(to, from)) {
            if self.mutates(Mutation::RepliesLost) {
                // A stream cannot have a gap, so the reply is lost with its connection.
                self.tcp(node, |stack, cx| stack.with(id, cx, Socket::reset));
                return Ok(data.len());
            }
            if self.mutates(Mutation::CallsRetried) {
                self.send_again(&request, 0);
            }
            let answered = self.mutations.requests.answered.entry(node).or_default();
            answered.truncate(REPEATED - 1);
            answered.push_front(request);
        }

        let taken = write(self)?;
        let Requests { streams, unfinished, .. } = &mut self.mutations.requests;
        if !is_accepted {
            let request =
                streams.entry((from, to)).or_insert(Request { client: node, server: peer, bytes: Vec::new() });
            request.bytes.extend(&data[..taken.min(MAX_REQUEST - request.bytes.len())]);
        }
        if taken < data.len() {
            unfinished.insert((from, to));
        } else if !unfinished.remove(&(from, to)) && self.mutates(Mutation::Duplicates) {
            self.tcp(node, |stack, cx| stack.with(id, cx, |tcp, cx| tcp.enqueue_all(data, cx)));
        }
        Ok(taken)
    }

    /// Performs [`Mutation::OldMessages`] for the TCP connections of a node that boots.
    pub(super) fn repeat_old_requests(&mut self, node: NodeId) {
        let Requests { streams, answered, .. } = &mut self.mutations.requests;
        let unanswered = streams.extract_if(.., |(_, to), _| to.node == node).map(|(_, request)| request);
        let all = unanswered.collect::<Vec<_>>().into_iter().chain(answered.remove(&node).unwrap_or_default());
        for request in all.filter(|request| request.client != node).take(REPEATED) {
            if self.node(request.client).net_stack.is_on
                && let Some(draw) = self.draw_mutation(Mutation::OldMessages)
            {
                self.send_again(&request, draw.below(REPEAT_WITHIN_NS));
            }
        }
    }

    /// Sends a request on a connection of its own, as a proxy would that retries it.
    fn send_again(&mut self, Request { client, server, bytes }: &Request, delay: u64) {
        if self.node(*client).net_stack.is_on {
            self.tcp(*client, |stack, cx| stack.send_alone(*server, bytes, delay, cx));
        }
    }
}
