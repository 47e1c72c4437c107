//! Follows an HTTP/2 connection, and hands each frame to its stream.

mod frames;
mod stream;

use std::collections::BTreeMap;

use crate::codecs::Codecs;
use crate::part::{CallCounter, Content, Part, Side};
use crate::status::Status;
use frames::{Frame, FrameHeader, FrameReader, Malformed, Payload};
pub(crate) use frames::{PREFACE, is_preface};
use stream::Stream;

/// A closed stream is remembered for this many further identifiers, since a reply may cross its reset.
const REMEMBERED_IDS: u32 = 1024;

pub(crate) struct Session {
    codecs: &'static dyn Codecs,
    readers: [FrameReader; 2],
    streams: BTreeMap<u32, Stream>,
}

impl Session {
    /// Begins with the bytes that each side sent before the protocol was known.
    pub(crate) fn new(codecs: &'static dyn Codecs, [from_caller, from_callee]: [Vec<u8>; 2]) -> Session {
        let readers = [
            FrameReader::new(Side::Caller, from_caller, codecs.header_decoder()),
            FrameReader::new(Side::Callee, from_callee, codecs.header_decoder()),
        ];
        Session { codecs, readers, streams: BTreeMap::new() }
    }

    pub(crate) fn expects_preface(&self) -> bool {
        self.readers[Side::Caller as usize].expects_preface()
    }

    /// Appends the parts that some bytes complete, up to the first malformed frame.
    pub(crate) fn read(
        &mut self,
        side: Side,
        bytes: &[u8],
        counter: &mut CallCounter,
        parts: &mut Vec<Part>,
    ) -> Result<(), Malformed> {
        self.readers[side as usize].push(bytes)?;
        while let Some(frame) = self.readers[side as usize].pop()? {
            let header = frame.header;
            let completed = self.read_frame(side, frame, counter);
            if completed.is_empty() {
                parts.push(self.routine(side, header));
            }
            parts.extend(completed);
        }
        if let Some(incomplete) = self.readers[side as usize].peek() {
            parts.push(self.routine(side, incomplete));
        }
        if parts.is_empty() {
            parts.push(Part::without_call(side, Content::Routine("HTTP/2")));
        }
        Ok(())
    }

    /// Gives up on the open streams. Their replies may still come, so they must not count as unanswered.
    pub(crate) fn abandon(&mut self) -> Vec<Part> {
        self.close_after(0, &Status::Unknown)
    }

    fn read_frame(&mut self, side: Side, frame: Frame, counter: &mut CallCounter) -> Vec<Part> {
        let id = frame.header.stream;
        let mut parts = Vec::new();
        match &frame.payload {
            Payload::GoAway { last_stream, code, reason } => {
                parts.push(Part::without_call(side, Content::GoAway { code: *code, reason: reason.clone() }));
                // In a client's frame, the number refers to the streams that the server has pushed.
                if side == Side::Callee {
                    parts.extend(self.close_after(*last_stream, &Status::Refused));
                }
            }
            Payload::Headers(headers) if side == Side::Caller => {
                if let Some(stream) = Stream::open(self.codecs, headers, counter) {
                    parts.push(stream.part(side, Content::Request));
                    self.insert(id, stream);
                }
            }
            _ => {}
        }
        if let Some(stream) = self.streams.get_mut(&id) {
            parts.extend(stream.read(side, frame, counter));
        }
        parts
    }

    fn insert(&mut self, id: u32, stream: Stream) {
        self.streams.insert(id, stream);
        // The identifiers of a client are odd.
        if id % REMEMBERED_IDS == 1 {
            self.streams.retain(|other, stream| !stream.is_closed || other + REMEMBERED_IDS > id);
        }
    }

    fn close_after(&mut self, last_stream: u32, status: &Status) -> Vec<Part> {
        let mut parts = Vec::new();
        for (_, stream) in self.streams.range_mut(last_stream + 1..).filter(|(_, stream)| !stream.is_closed) {
            stream.is_closed = true;
            parts.push(stream.part(Side::Callee, Content::Status(status.clone())));
        }
        parts
    }

    fn routine(&self, side: Side, header: FrameHeader) -> Part {
        let content = Content::Routine(header.name());
        match self.streams.get(&header.stream) {
            Some(stream) => stream.part(side, content),
            None => Part::without_call(side, content),
        }
    }
}
