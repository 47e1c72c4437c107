//! The requests and replies of an operation, in readable form.
//!
//! There are two sources. A built-in client records each request and reply completely, in a trace record that is called
//! a *note* here. For a client program, they are [decoded](crate::exec::segments) from its TCP segments.
//!
//! An *event* is an index into the records of the run. A built-in client has both sources, in this order:
//!
//! ```text
//! event 10   note of the request    becomes { event: 10, segment: Some(11) }
//! event 11   a segment is sent
//! event 25   a segment arrives
//! event 26   note of the reply      becomes { event: 26, segment: Some(25) }
//! ```

use std::collections::BTreeSet;

use protocols::{Content, Part, Status};
use seedbed::history::Line;
use seedbed::trace::{Kind, Message, Payload, Record};

use crate::exec::recording::Recording;
use crate::exec::segments::CallId;

/// The beginning of a request or a reply is sought among this many of the latest ones.
const MAX_CONCURRENT_CALLS: usize = 8;

/// A request or a reply.
pub(super) struct RequestOrReply<'a> {
    /// The event of the note, or else of the first segment.
    pub event: usize,
    pub is_request: bool,
    /// The other end, if the trace has it.
    pub server: Option<&'a str>,
    pub text: String,
    /// The sending of a request's first segment, or the arrival of a reply's.
    pub segment: Option<usize>,
    /// The calls in its segments, of which HTTP/2 may have several. A note has none.
    pub calls: BTreeSet<CallId>,
    /// Each part with the number of its segment, since segments may arrive out of order.
    parts: Vec<(u64, &'a Part)>,
}

impl<'a> RequestOrReply<'a> {
    fn new(event: usize, is_request: bool, server: Option<&'a str>) -> Self {
        RequestOrReply {
            event,
            is_request,
            server,
            text: String::new(),
            segment: None,
            calls: BTreeSet::new(),
            parts: Vec::new(),
        }
    }

    /// Whether this comes from a note, as opposed to segments.
    pub(super) fn is_note(&self) -> bool {
        // An entry that was made from segments has its first segment as its own event.
        self.segment != Some(self.event)
    }

    /// Whether this is the rest of an earlier request or reply. A reset and each further message of a stream stand
    /// alone, because their times matter.
    fn continues(&self, earlier: &Self) -> bool {
        let has = |entry: &Self, test: fn(&Content) -> bool| entry.parts.iter().any(|(_, part)| test(&part.content));
        let has_message = |entry| has(entry, |content| matches!(content, Content::Message(_)));
        let is_reset = has(self, |content| matches!(content, Content::Status(Status::Reset(_))));
        let stands_alone = is_reset || (has_message(self) && has_message(earlier));
        self.is_request == earlier.is_request && self.calls.is_subset(&earlier.calls) && !stands_alone
    }
}

/// The records of an operation's client with their events, from the invocation to the completion.
pub(super) fn client_records<'a>(run: &'a Recording, operation: &Line) -> Vec<(usize, &'a Record)> {
    let first = run.records.partition_point(|record| record.at_ns < operation.invoked_ns);
    let mut records = Vec::new();
    for (event, record) in run.records.iter().enumerate().skip(first) {
        if operation.ended_ns.is_some_and(|ended_ns| record.at_ns > ended_ns) {
            break;
        }
        // The previous operation may end in the nanosecond in which this one is invoked.
        let has_begun = !records.is_empty() || is_invocation(record);
        if !has_begun || record.node.as_ref() != Some(&operation.node) {
            continue;
        }
        records.push((event, record));

        // Likewise, the next operation may begin in the nanosecond in which this one completes.
        let is_completion = record.kind == Kind::Op && !is_invocation(record);
        if is_completion && Some(record.at_ns) == operation.ended_ns {
            break;
        }
    }
    records
}

/// The requests and replies of an operation, in order. They come from the client's notes if it has made any, and
/// otherwise from its TCP segments.
pub(super) fn requests_and_replies<'a>(run: &'a Recording, operation: &Line) -> Vec<RequestOrReply<'a>> {
    let mut collector = Collector::default();
    for (event, record) in client_records(run, operation) {
        match &record.payload {
            Payload::Request { to, text } => collector.add_request_note(event, to.as_deref(), text),
            Payload::Reply { text } => collector.add_reply_note(event, text),
            Payload::Message(message) if record.kind != Kind::Drop => collector.add_segment(run, event, message),
            _ => {}
        }
    }
    if !collector.from_notes.is_empty() {
        return collector.from_notes;
    }
    for entry in &mut collector.from_segments {
        entry.parts.sort_by_key(|(number, _)| *number);
        entry.text = run.segments.summarize(entry.parts.iter().map(|(_, part)| *part).collect());
    }
    collector.from_segments
}

/// Collects requests and replies from both sources, and links each note to the segment that has carried it.
#[derive(Default)]
struct Collector<'a> {
    from_notes: Vec<RequestOrReply<'a>>,
    from_segments: Vec<RequestOrReply<'a>>,
    /// The message numbers of the segments that were added, so that retransmissions are skipped.
    seen_segments: BTreeSet<u64>,
}

impl<'a> Collector<'a> {
    fn add_request_note(&mut self, event: usize, server: Option<&'a str>, text: &str) {
        self.from_notes.push(RequestOrReply { text: text.to_owned(), ..RequestOrReply::new(event, true, server) });
    }

    fn add_reply_note(&mut self, event: usize, text: &str) {
        let request = self.from_notes.last();
        let server = request.and_then(|request| request.server);
        let mut reply = RequestOrReply { text: text.to_owned(), ..RequestOrReply::new(event, false, server) };

        // The last segments have carried this reply if they have arrived since the request.
        if let Some(last) = self.from_segments.last()
            && !last.is_request
            && request.is_none_or(|request| request.event < last.event)
        {
            reply.segment = Some(last.event);
            reply.server = reply.server.or(last.server);
        }
        self.from_notes.push(reply);
    }

    /// Adds a message that the client has sent or received, if it is a TCP segment with data.
    fn add_segment(&mut self, run: &'a Recording, event: usize, message: &Message) {
        if !has_data(message) {
            return;
        }
        let is_request = run.records[event].kind == Kind::Send;
        let peer = if is_request { message.to } else { message.from };
        let server = Some(run.nodes[peer.node.index()].as_str());

        // The first segment that is sent after the note of a request carries that request.
        if is_request
            && let Some(note) = self.from_notes.last_mut()
            && note.is_request
        {
            note.segment = note.segment.or(Some(event));
            note.server = note.server.or(server);
        }

        let mut entry = RequestOrReply { segment: Some(event), ..RequestOrReply::new(event, is_request, server) };
        for carried in run.segments.originals(message) {
            let is_new = self.seen_segments.insert(carried.number);
            for part in carried.parts.iter().filter(|part| is_new && !part.is_routine()) {
                entry.calls.extend(carried.call_of(part));
                entry.parts.push((carried.number, part));
            }
        }
        if entry.parts.is_empty() {
            return;
        }
        // The segments of concurrent calls may lie in between.
        let mut recent = self.from_segments.iter_mut().rev().take(MAX_CONCURRENT_CALLS);
        match recent.find(|earlier| !earlier.calls.is_disjoint(&entry.calls)) {
            Some(last) if entry.continues(last) => last.parts.extend(entry.parts),
            _ => self.from_segments.push(entry),
        }
    }
}

/// The server that has replied last to an operation.
pub(super) fn replying_server<'a>(run: &'a Recording, operation: &Line) -> Option<&'a str> {
    if let Some(reply) = requests_and_replies(run, operation).into_iter().rfind(|message| !message.is_request) {
        return reply.server;
    }
    // Without notes and without TCP, the reply is the last datagram that the client has received.
    for (_, record) in client_records(run, operation).into_iter().rev() {
        let Some(message) = record.message() else { continue };
        if record.kind == Kind::Recv && message.segment.is_none() {
            return Some(&run.nodes[message.from.node.index()]);
        }
    }
    None
}

/// Whether a message only opens, closes or acknowledges on a connection.
pub(super) fn is_control(message: &Message) -> bool {
    message.segment.is_some_and(|segment| segment.len == 0)
}

/// Whether a message is a TCP segment with data.
pub(super) fn has_data(message: &Message) -> bool {
    message.segment.is_some_and(|segment| segment.len > 0)
}

/// Whether a segment belongs to HTTP/2, so that its name and content are decoded.
pub(super) fn is_decoded(run: &Recording, message: &Message) -> bool {
    run.segments.parts(message).iter().any(|part| part.endpoint.is_some() || part.call.is_none())
}

/// Whether a record is the start of an operation.
pub(super) fn is_invocation(record: &Record) -> bool {
    matches!(record.payload, Payload::Invocation { .. })
}

/// Whether the receiver of a message sends a reset directly after its arrival, as it does if the socket is closed.
pub(super) fn is_answered_by_reset(records: &[Record], arrival: usize, message: &Message) -> bool {
    let Some(next) = records.get(arrival + 1) else { return false };
    let Some(answer) = next.message() else { return false };
    next.kind == Kind::Send && answer.to == message.from && answer.segment.is_some_and(|segment| segment.is_reset())
}
