//! Reassembles the TCP streams of a trace, and has `seedbed-protocols` decode them.
//!
//! A sender transmits its bytes in order, so only sendings are read, and losses and reordering do not matter. They are
//! read before a long recording discards them, because HTTP/2 headers refer to all earlier ones on their connection.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use protocols::{Codecs, Connection, Content, Endpoint, Part, Side, Status};
use seedbed::Addr;
use seedbed::trace::{Data, Kind, Message, Payload, Record, Segment};

use super::secrets::Secrets;

/// The number of decoded segments among which the target of a fault is sought.
const RECENT_SEGMENTS: usize = 32;

/// What the TCP segments of a recording carry.
pub(crate) struct Segments {
    /// By the numbers of their messages.
    carried: BTreeMap<u64, Carried>,
    secrets: Secrets,
}

/// What one segment carries.
pub(crate) struct Carried {
    /// The number of its message.
    pub number: u64,
    /// Identifies the connection by the number of its first message, since ports are reused.
    pub connection: u64,
    /// The parts that its new bytes complete.
    pub parts: Vec<Part>,
    /// The earlier segments whose bytes it retransmits.
    repeats: Vec<u64>,
}

/// Identifies a call within a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CallId {
    connection: u64,
    call: u64,
}

impl Carried {
    /// The call to which one of the parts belongs.
    pub(crate) fn call_of(&self, part: &Part) -> Option<CallId> {
        Some(CallId { connection: self.connection, call: part.call? })
    }
}

impl Segments {
    /// Returns `None` for a message that is not a segment with data, or whose sending was discarded.
    pub(crate) fn get(&self, message: &Message) -> Option<&Carried> {
        self.carried.get(&message.number)
    }

    /// The segments that a segment retransmits, followed by itself.
    pub(crate) fn originals(&self, message: &Message) -> Vec<&Carried> {
        let Some(carried) = self.get(message) else { return Vec::new() };
        carried.repeats.iter().filter_map(|number| self.carried.get(number)).chain([carried]).collect()
    }

    /// The parts in a segment, including the retransmitted ones.
    pub(crate) fn parts(&self, message: &Message) -> Vec<&Part> {
        self.originals(message).into_iter().flat_map(|carried| &carried.parts).collect()
    }

    /// Renders parts as one line, without secrets.
    pub(crate) fn summarize(&self, parts: Vec<&Part>) -> String {
        self.secrets.mask(protocols::summarize(parts))
    }

    /// Releases the memory for all but the latest segments, which are those that may still arrive or be retransmitted.
    pub(super) fn forget_old(&mut self) {
        const KEPT: usize = 20_000;
        if self.carried.len() > KEPT {
            self.carried.pop_first();
        }
    }

    /// Releases the memory for a record that the recording has discarded.
    pub(super) fn forget(&mut self, record: &Record) {
        if let (Kind::Send, Some(message)) = (record.kind, record.message()) {
            self.carried.remove(&message.number);
        }
    }
}

/// Reads the records of a run in order.
pub(super) struct Reassembler {
    codecs: Option<&'static dyn Codecs>,
    /// By caller and callee.
    flows: BTreeMap<(Addr, Addr), Flow>,
    /// The excerpts of the latest decoded segments with their contents, the newest first.
    recent: VecDeque<(String, String)>,
    /// The new descriptions of faults, by their original ones.
    reworded: BTreeMap<String, String>,
    pub segments: Segments,
}

/// The state of one connection.
struct Flow {
    first_message: u64,
    connection: Connection,
    /// For each side, the segments that had new bytes.
    sent: [Vec<Sent>; 2],
}

struct Sent {
    number: u64,
    start: u32,
    end: u32,
}

impl Reassembler {
    /// `codecs` must be `None` if the trace has only excerpts.
    pub(super) fn new(codecs: Option<&'static dyn Codecs>, secrets: Secrets) -> Reassembler {
        let segments = Segments { carried: BTreeMap::new(), secrets };
        Reassembler { codecs, flows: BTreeMap::new(), recent: VecDeque::new(), reworded: BTreeMap::new(), segments }
    }

    /// Reads the next record. An HTTP/2 segment gets its decoded name and content in place of its excerpt, so that it
    /// can be shown, grouped and searched like a typed message.
    pub(super) fn read(&mut self, record: &mut Record) {
        if record.kind == Kind::Fault {
            self.reword_fault(record);
        }
        let Payload::Message(message) = &mut record.payload else { return };
        let Some(segment) = message.segment else { return };
        if record.kind == Kind::Send && opens_connection(segment) {
            self.flows.insert((message.from, message.to), Flow::new(message, self.codecs));
        }
        if segment.len == 0 {
            return;
        }
        if record.kind == Kind::Send {
            self.read_sending(message, segment);
        }

        let parts = self.segments.parts(message);
        let Some(name) = decoded_name(&parts) else { return };
        let content = self.segments.summarize(parts);
        if let Some(excerpt) = excerpt(message) {
            self.recent.truncate(RECENT_SEGMENTS - 1);
            self.recent.push_front((excerpt.to_owned(), content.clone()));
        }
        if let Some(header) = record.text.strip_suffix(&message.content) {
            record.text = format!("{header}{content}");
        }
        message.name = self.segments.secrets.mask(name);
        message.data = Some(Arc::new(Data::Verbatim(content.clone())));
        message.content = content;
    }

    /// A fault at a write quotes the same excerpt as its segment. The end of the fault must get the same description.
    fn reword_fault(&mut self, record: &mut Record) {
        if let Payload::Fault(fault) = &record.payload
            && let Some((excerpt, content)) =
                self.recent.iter().find(|(excerpt, _)| fault.description.contains(excerpt))
        {
            let description = fault.description.replace(excerpt, &format!("`{content}`"));
            self.reworded.insert(fault.description.clone(), description);
        }
        if let Payload::Fault(fault) | Payload::Undo(fault) = &mut record.payload
            && let Some(description) = self.reworded.get(&fault.description)
        {
            record.text = record.text.replace(&fault.description, description);
            fault.description.clone_from(description);
            fault.brief.clone_from(description);
        }
    }

    fn read_sending(&mut self, message: &Message, segment: Segment) {
        let is_reply = self.flows.contains_key(&(message.to, message.from));
        let side = if is_reply { Side::Callee } else { Side::Caller };
        let ends = if is_reply { (message.to, message.from) } else { (message.from, message.to) };
        let flow = self.flows.entry(ends).or_insert_with(|| Flow::new(message, None));
        self.segments.carried.insert(message.number, flow.read(side, message, segment));
    }
}

impl Flow {
    fn new(first: &Message, codecs: Option<&'static dyn Codecs>) -> Flow {
        Flow { first_message: first.number, connection: Connection::new(codecs), sent: Default::default() }
    }

    fn read(&mut self, side: Side, message: &Message, segment: Segment) -> Carried {
        let sent = &mut self.sent[side as usize];
        let end = segment.seq.saturating_add(segment.len);
        let first_repeated = sent.partition_point(|earlier| earlier.end <= segment.seq);
        let repeated = sent[first_repeated..].iter().take_while(|earlier| earlier.start < end);
        let repeats = repeated.map(|earlier| earlier.number).collect();

        // A retransmission may overlap new data. If the bytes up to 100 were sent and a segment covers 90 to 120, its
        // first 10 bytes are skipped.
        let start = sent.last().map_or(segment.seq, |last| last.end.max(segment.seq));
        let mut parts = Vec::new();
        if start < end {
            sent.push(Sent { number: message.number, start, end });
            parts =
                self.connection.read(side, message.payload.get((start - segment.seq) as usize..).unwrap_or_default());
        }
        Carried { number: message.number, connection: self.first_message, parts, repeats }
    }
}

/// Whether a segment is the first SYN of a handshake.
pub(crate) fn opens_connection(segment: Segment) -> bool {
    segment.is_syn() && segment.ack == 0
}

/// The method or the frame type after which a segment is named, or `None` if it has only bytes.
fn decoded_name(parts: &[&Part]) -> Option<String> {
    let part = parts.iter().find(|part| !part.is_routine()).or(parts.first())?;
    match (&part.content, part.endpoint.as_deref()) {
        (Content::Routine(name), _) => Some((*name).to_owned()),
        (Content::GoAway { .. }, _) => Some("GOAWAY".to_owned()),
        (Content::Status(Status::Reset(_)), _) => Some("RST_STREAM".to_owned()),
        (_, endpoint) => endpoint.map(Endpoint::name),
    }
}

fn excerpt(message: &Message) -> Option<&str> {
    match message.data.as_deref()?.parts().first() {
        Some((_, Data::Verbatim(text))) => Some(text),
        _ => None,
    }
}
