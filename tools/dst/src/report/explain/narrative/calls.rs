//! The calls between the services of an application, which are recovered from its TCP segments.
//!
//! [`protocols`] has framed them. This module adds their events, and whether their requests and replies have arrived.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use protocols::{Part, Side};
use seedbed::Addr;
use seedbed::trace::{Kind, Message, Record, Segment};

use crate::exec::segments::{CallId, Carried, Segments, opens_connection};
use crate::report::explain::exchange::is_answered_by_reset;

/// A request with its reply. The handshake of a connection is a call whose request has no parts.
pub(super) struct Call {
    pub caller: Addr,
    pub callee: Addr,
    /// The address to which the caller has connected.
    pub address: SocketAddr,
    pub request: Transfer,
    pub reply: Option<Transfer>,
    /// The index of the previous call on the connection.
    pub previous: Option<usize>,
}

/// Consecutive data in one direction.
#[derive(Default)]
pub(super) struct Transfer {
    /// The sending of the first segment.
    pub event: usize,
    parts: Vec<Part>,
    /// The sequence number at which its last segment ends.
    end: u32,
    /// The readable content of the parts.
    pub text: String,
    pub delivery: Delivery,
}

/// What has become of the last byte of a transfer.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Delivery {
    /// It has not reached its node, at least so far.
    #[default]
    Lost,
    /// It has reached a closed socket, which has answered with a reset.
    Refused,
    /// It has reached an open socket.
    Accepted,
}

impl Call {
    /// The event of the reply, or else of the request.
    pub(super) fn end(&self) -> usize {
        self.reply.as_ref().unwrap_or(&self.request).event
    }

    /// Whether this call only opens a connection.
    pub(super) fn is_handshake(&self) -> bool {
        self.request.parts.is_empty()
    }

    /// Whether this call is an HTTP/2 stream.
    pub(super) fn is_stream(&self) -> bool {
        self.request.parts.first().is_some_and(|part| part.endpoint.is_some())
    }

    /// Whether the caller has got no reply.
    pub(super) fn has_failed(&self) -> bool {
        self.reply.as_ref().is_none_or(|reply| reply.delivery != Delivery::Accepted)
    }

    /// The texts of the request and of the reply.
    pub(super) fn texts(&self) -> [&str; 2] {
        [&self.request.text, self.reply.as_ref().map_or("", |reply| &reply.text)]
    }
}

/// Recovers the calls between different nodes, in the order in which they began.
pub(super) fn recover(records: &[Record], segments: &Segments) -> Vec<Call> {
    let mut tracker = CallTracker::default();
    for (event, record) in records.iter().enumerate() {
        let Some(message) = record.message() else { continue };
        let Some(segment) = message.segment else { continue };
        let is_loopback = message.from.node == message.to.node;
        if is_loopback || (segment.len == 0 && !segment.is_syn()) {
            continue;
        }
        match (record.kind, segments.get(message)) {
            (Kind::Send, Some(carried)) => tracker.add_data(event, message, segment, carried),
            (Kind::Send, None) => tracker.add_handshake(event, message, segment),
            (Kind::Recv, _) => {
                let is_refused = is_answered_by_reset(records, event, message);
                let delivery = if is_refused { Delivery::Refused } else { Delivery::Accepted };
                tracker.add_arrival(message, segment, delivery);
            }
            _ => {}
        }
    }

    for call in &mut tracker.calls {
        call.request.text = protocols::describe(&call.request.parts);
        if let Some(reply) = &mut call.reply {
            reply.text = protocols::describe(&reply.parts);
        }
    }
    tracker.calls
}

/// Assembles calls from the segments of a run. Calls are given by their indices.
#[derive(Default)]
struct CallTracker {
    calls: Vec<Call>,
    by_id: BTreeMap<CallId, usize>,
    /// The latest call on each connection, by caller and callee.
    latest_call: BTreeMap<(Addr, Addr), usize>,
    /// The calls with data under way, by sender and receiver.
    in_transit: BTreeMap<(Addr, Addr), Vec<usize>>,
}

impl CallTracker {
    fn add_handshake(&mut self, event: usize, message: &Message, segment: Segment) {
        if opens_connection(segment) {
            // An earlier connection may have had the same ports.
            self.latest_call.remove(&(message.from, message.to));
            self.in_transit.remove(&(message.from, message.to));
            self.in_transit.remove(&(message.to, message.from));
            let index = self.begin_call(event, message, segment);
            self.extend_transfer(index, event, message, segment);
        } else if let Some(&index) = self.latest_call.get(&(message.to, message.from))
            && self.calls[index].is_handshake()
        {
            self.extend_transfer(index, event, message, segment);
        }
    }

    fn add_data(&mut self, event: usize, message: &Message, segment: Segment, carried: &Carried) {
        for part in carried.parts.iter().filter(|part| !part.is_routine()) {
            let Some(id) = carried.call_of(part) else { continue };
            let index = match self.by_id.get(&id) {
                Some(index) => *index,
                None if part.side == Side::Caller => self.begin_call(event, message, segment),
                // This is a server's greeting, or a long recording has discarded the request.
                None => continue,
            };
            self.by_id.insert(id, index);
            self.extend_transfer(index, event, message, segment).parts.push(part.clone());
        }
    }

    fn begin_call(&mut self, event: usize, message: &Message, segment: Segment) -> usize {
        let index = self.calls.len();
        let previous = self.latest_call.insert((message.from, message.to), index);
        self.calls.push(Call {
            caller: message.from,
            callee: message.to,
            address: SocketAddr::new(segment.destination, message.to.port),
            request: Transfer { event, ..Transfer::default() },
            reply: None,
            previous,
        });
        index
    }

    /// Notes that a segment with a call's request or reply is under way.
    fn extend_transfer(&mut self, index: usize, event: usize, message: &Message, segment: Segment) -> &mut Transfer {
        let in_transit = self.in_transit.entry((message.from, message.to)).or_default();
        if !in_transit.contains(&index) {
            in_transit.push(index);
        }
        let call = &mut self.calls[index];
        let transfer = if message.from == call.caller {
            &mut call.request
        } else {
            call.reply.get_or_insert(Transfer { event, ..Transfer::default() })
        };
        transfer.end = segment.seq.saturating_add(segment.len);
        transfer.delivery = Delivery::Lost;
        transfer
    }

    /// Marks the transfers whose last byte is in a segment that has reached its node.
    fn add_arrival(&mut self, message: &Message, segment: Segment, delivery: Delivery) {
        let Some(in_transit) = self.in_transit.get_mut(&(message.from, message.to)) else { return };
        let end = segment.seq.saturating_add(segment.len);
        for index in std::mem::take(in_transit) {
            let call = &mut self.calls[index];
            let transfer = if message.from == call.caller { Some(&mut call.request) } else { call.reply.as_mut() };
            let Some(transfer) = transfer else { continue };
            // A SYN has no bytes, and a retransmission may join several segments.
            let has_last_byte = transfer.end == end || (segment.seq < transfer.end && transfer.end < end);
            if has_last_byte {
                transfer.delivery = delivery;
            }
            if transfer.delivery != Delivery::Accepted {
                in_transit.push(index);
            }
        }
    }
}
