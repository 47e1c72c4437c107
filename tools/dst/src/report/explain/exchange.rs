//! The requests and replies of an operation, in readable form.
//!
//! There are two sources. A built-in client records each request and reply completely, in a trace record that is called
//! a *note* here. For a client program, the trace has only an *excerpt* with the first bytes of each TCP segment.

use std::collections::BTreeSet;

use seedbed::history::Line;
use seedbed::trace::{Data, Kind, Message, Payload, Record};

use crate::exec::recording::Recording;

/// The excerpts of several segments are joined up to about this many bytes.
const MAX_JOINED: usize = 64;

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
}

impl RequestOrReply<'_> {
    /// Whether this comes from a note, as opposed to excerpts of segments.
    pub(super) fn is_note(&self) -> bool {
        self.segment != Some(self.event)
    }
}

/// The records of an operation's client, from the invocation to the completion.
pub(super) fn during<'a>(run: &'a Recording, line: &'a Line) -> impl Iterator<Item = (usize, &'a Record)> {
    let first = run.records.partition_point(|record| record.at_ns < line.invoked_ns);
    let records = run.records.iter().enumerate().skip(first);
    let in_time = records.take_while(|(_, record)| line.ended_ns.is_none_or(|ended| record.at_ns <= ended));
    let of_client = in_time.filter(|(_, record)| record.node.as_deref() == Some(&*line.node));
    // The previous operation may end at the time of the invocation, and the next may begin at that of the completion.
    let mut has_ended = false;
    of_client.skip_while(move |(_, record)| !is_invocation(record)).take_while(move |(_, record)| {
        let is_end = record.kind == Kind::Op && !is_invocation(record) && Some(record.at_ns) == line.ended_ns;
        // Stop after the completion, which is still included.
        let is_included = !has_ended;
        has_ended = is_end;
        is_included
    })
}

/// The requests and replies of an operation, in order. They come from the client's notes if it has made any, and
/// otherwise from its TCP segments.
pub(super) fn of<'a>(run: &'a Recording, line: &'a Line) -> Vec<RequestOrReply<'a>> {
    let mut notes: Vec<RequestOrReply<'a>> = Vec::new();
    // Consecutive segments in one direction and with the same server form one piece.
    let mut pieces: Vec<RequestOrReply<'a>> = Vec::new();
    let mut seen = BTreeSet::new();
    for (event, record) in during(run, line) {
        match &record.payload {
            Payload::Request { to, text } => {
                notes.push(RequestOrReply {
                    event,
                    is_request: true,
                    server: to.as_deref(),
                    text: text.clone(),
                    segment: None,
                });
            }
            Payload::Reply { text } => {
                let request = notes.last();
                let is_reply =
                    |piece: &&RequestOrReply<'_>| !piece.is_request && request.is_none_or(|it| it.event < piece.event);
                let piece = pieces.last().filter(is_reply);
                let server = request.and_then(|request| request.server).or(piece.and_then(|piece| piece.server));
                notes.push(RequestOrReply {
                    event,
                    is_request: false,
                    server,
                    text: text.clone(),
                    segment: piece.map(|it| it.event),
                });
            }
            Payload::Message(message) if record.kind != Kind::Drop => {
                let (Some(segment), Some(text)) = (message.segment, excerpt(message)) else { continue };
                let is_request = record.kind == Kind::Send;
                let peer = if is_request { message.to } else { message.from };
                let server = Some(&*run.nodes[peer.node.index()]);
                let position = (message.from, message.to, segment.seq);
                let continues =
                    pieces.last().is_some_and(|last| (last.is_request, last.server) == (is_request, server));
                // The first segment that is sent after the note of a request carries that request.
                if is_request
                    && let Some(note) = notes.last_mut()
                    && note.is_request
                {
                    note.segment = note.segment.or(Some(event));
                    note.server = note.server.or(server);
                }
                // Skip retransmissions.
                if !seen.insert(position) {
                    continue;
                }
                match pieces.last_mut() {
                    Some(last) if continues => extend(&mut last.text, text),
                    _ => pieces.push(RequestOrReply {
                        event,
                        is_request,
                        server,
                        text: text.to_owned(),
                        segment: Some(event),
                    }),
                }
            }
            _ => {}
        }
    }
    if notes.is_empty() { pieces } else { notes }
}

/// Appends a quoted excerpt to the previous one, since a program may write a request in many small pieces. Nothing is
/// appended if the previous excerpt was truncated, and so does not end with a quote, or if it is long enough already.
fn extend(text: &mut String, next: &str) {
    if text.len() < MAX_JOINED && text.ends_with('"') {
        text.pop();
        text.push_str(next.strip_prefix('"').unwrap_or(next));
    }
}

/// The server that has replied last to an operation.
pub(super) fn server<'a>(run: &'a Recording, line: &'a Line) -> Option<&'a str> {
    if let Some(reply) = of(run, line).into_iter().rfind(|said| !said.is_request) {
        return reply.server;
    }
    let arrivals = during(run, line).filter(|(_, record)| record.kind == Kind::Recv);
    let datagram = arrivals.filter_map(|(_, record)| record.message().filter(|it| it.segment.is_none())).last()?;
    Some(&run.nodes[datagram.from.node.index()])
}

/// Whether a message only opens, closes or acknowledges on a connection.
pub(super) fn is_control(message: &Message) -> bool {
    message.segment.is_some_and(|segment| segment.len == 0)
}

/// The first bytes of a segment, in quotes. `None` for a segment without data, and for any other message.
pub(super) fn excerpt(message: &Message) -> Option<&str> {
    match message.segment.and(message.data.as_deref())?.parts().first()? {
        (_, Data::Verbatim(text)) => Some(text),
        _ => None,
    }
}

/// Whether a record is the start of an operation.
pub(super) fn is_invocation(record: &Record) -> bool {
    matches!(record.payload, Payload::Invocation { .. })
}
