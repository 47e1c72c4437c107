//! Splits one direction of an HTTP/2 connection into frames (RFC 9113, sections 4 and 6).
//!
//! The crate `h2` does not fit: it acts as one end of a connection, and exports its frames only as an unstable API.

use crate::codecs::{Header, HeaderDecoder};
use crate::part::Side;
use crate::status::ErrorCode;

/// The first bytes of a client.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const HEADER_BYTES: usize = 9;
const PRIORITY_BYTES: usize = 5;
const SETTING_BYTES: usize = 6;
/// The frame size that every peer accepts.
const DEFAULT_MAX_LENGTH: usize = 16_384;
/// The highest bit of a stream identifier is reserved.
const STREAM_MASK: u32 = u32::MAX >> 1;

// Frame types.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PUSH_PROMISE: u8 = 5;
const GOAWAY: u8 = 7;
const CONTINUATION: u8 = 9;
const NAMES: [&str; 10] = [
    "DATA",
    "HEADERS",
    "PRIORITY",
    "RST_STREAM",
    "SETTINGS",
    "PUSH_PROMISE",
    "PING",
    "GOAWAY",
    "WINDOW_UPDATE",
    "CONTINUATION",
];

// Flags.
const END_STREAM: u8 = 0x01;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;

/// The bytes are not HTTP/2.
pub(crate) struct Malformed;

/// Whether the first bytes of a side are those of HTTP/2. A server may send its settings before the client's preface.
pub(crate) fn is_preface(side: Side, bytes: &[u8]) -> bool {
    match (side, bytes) {
        (Side::Caller, _) => bytes.starts_with(PREFACE),
        (Side::Callee, [0, 0, length, SETTINGS, 0, 0, 0, 0, 0, ..]) => {
            usize::from(*length).is_multiple_of(SETTING_BYTES)
        }
        (Side::Callee, _) => false,
    }
}

#[derive(Clone, Copy)]
pub(super) struct FrameHeader {
    length: usize,
    kind: u8,
    flags: u8,
    pub stream: u32,
}

impl FrameHeader {
    pub(super) fn name(self) -> &'static str {
        NAMES.get(usize::from(self.kind)).unwrap_or(&"extension frame")
    }

    pub(super) fn ends_stream(self) -> bool {
        matches!(self.kind, DATA | HEADERS) && self.has(END_STREAM)
    }

    fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }
}

pub(super) struct Frame {
    pub header: FrameHeader,
    pub payload: Payload,
}

pub(super) enum Payload {
    Data(Vec<u8>),
    /// A whole header block, including its `CONTINUATION` frames.
    Headers(Vec<Header>),
    Reset(ErrorCode),
    GoAway {
        last_stream: u32,
        code: ErrorCode,
        reason: String,
    },
    Other,
}

/// What must come next.
enum Expecting {
    Preface,
    Frame,
    Continuation { first: FrameHeader, block: Vec<u8> },
}

pub(super) struct FrameReader {
    buffer: Vec<u8>,
    /// The number of bytes at the start of the buffer that were decoded.
    consumed: usize,
    expecting: Expecting,
    decode_headers: HeaderDecoder,
}

impl FrameReader {
    pub(super) fn new(side: Side, buffer: Vec<u8>, decode_headers: HeaderDecoder) -> FrameReader {
        let expecting = if side == Side::Caller { Expecting::Preface } else { Expecting::Frame };
        FrameReader { buffer, consumed: 0, expecting, decode_headers }
    }

    pub(super) fn expects_preface(&self) -> bool {
        matches!(self.expecting, Expecting::Preface)
    }

    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.buffer.drain(..self.consumed);
        self.consumed = 0;
        self.buffer.extend(bytes);
        if self.expects_preface() {
            if self.buffer.starts_with(PREFACE) {
                self.consumed = PREFACE.len();
                self.expecting = Expecting::Frame;
            } else if !PREFACE.starts_with(&self.buffer) {
                return Err(Malformed);
            }
        }
        Ok(())
    }

    /// The header of the next frame, whose payload may be incomplete.
    pub(super) fn peek(&self) -> Option<FrameHeader> {
        if self.expects_preface() {
            return None;
        }
        let [high, middle, low, kind, flags, stream @ ..] =
            *self.buffer[self.consumed..].first_chunk::<HEADER_BYTES>()?;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        Some(FrameHeader { length, kind, flags, stream: u32::from_be_bytes(stream) & STREAM_MASK })
    }

    /// Removes the next frame, if it is complete.
    pub(super) fn pop(&mut self) -> Result<Option<Frame>, Malformed> {
        let Some(header) = self.peek() else { return Ok(None) };
        // Arbitrary bytes look like a huge extension frame, which would swallow the rest of the connection.
        if header.kind > CONTINUATION && header.length > DEFAULT_MAX_LENGTH {
            return Err(Malformed);
        }
        let start = self.consumed + HEADER_BYTES;
        let Some(bytes) = self.buffer.get(start..start + header.length) else { return Ok(None) };
        let bytes = content(header, bytes).ok_or(Malformed)?.to_vec();
        self.consumed = start + header.length;
        self.decode(header, bytes).map(Some)
    }

    fn decode(&mut self, header: FrameHeader, bytes: Vec<u8>) -> Result<Frame, Malformed> {
        if let Expecting::Continuation { first, mut block } = std::mem::replace(&mut self.expecting, Expecting::Frame) {
            if header.kind != CONTINUATION || header.stream != first.stream {
                return Err(Malformed);
            }
            block.extend(bytes);
            return self.decode_block(first, header, block);
        }

        let mut rest = bytes.as_slice();
        let payload = match header.kind {
            DATA | HEADERS if header.stream == 0 => return Err(Malformed),
            DATA => Payload::Data(bytes),
            HEADERS | PUSH_PROMISE => return self.decode_block(header, header, bytes),
            CONTINUATION => return Err(Malformed),
            RST_STREAM => Payload::Reset(ErrorCode(take_u32(&mut rest)?)),
            GOAWAY => {
                let last_stream = take_u32(&mut rest)? & STREAM_MASK;
                let code = ErrorCode(take_u32(&mut rest)?);
                Payload::GoAway { last_stream, code, reason: String::from_utf8_lossy(rest).into_owned() }
            }
            _ => Payload::Other,
        };
        Ok(Frame { header, payload })
    }

    /// Decodes a header block if `latest` is its last frame.
    fn decode_block(&mut self, first: FrameHeader, latest: FrameHeader, block: Vec<u8>) -> Result<Frame, Malformed> {
        if !latest.has(END_HEADERS) {
            self.expecting = Expecting::Continuation { first, block };
            // `END_STREAM` takes effect only with the whole block.
            return Ok(Frame { header: FrameHeader { flags: 0, ..latest }, payload: Payload::Other });
        }
        // A promise is not a call, but its headers enter the table too.
        let headers = (self.decode_headers)(&block).ok_or(Malformed)?;
        let payload = if first.kind == HEADERS { Payload::Headers(headers) } else { Payload::Other };
        Ok(Frame { header: first, payload })
    }
}

/// A frame's payload without its padding, priority and promised stream. `None` if it is too short for these.
fn content(header: FrameHeader, mut bytes: &[u8]) -> Option<&[u8]> {
    if matches!(header.kind, DATA | HEADERS | PUSH_PROMISE) && header.has(PADDED) {
        let (padding, rest) = bytes.split_first()?;
        bytes = &rest[..rest.len().checked_sub(usize::from(*padding))?];
    }
    match header.kind {
        HEADERS if header.has(PRIORITY) => bytes.get(PRIORITY_BYTES..),
        PUSH_PROMISE => bytes.get(size_of::<u32>()..),
        _ => Some(bytes),
    }
}

fn take_u32(bytes: &mut &[u8]) -> Result<u32, Malformed> {
    let (number, rest) = bytes.split_first_chunk().ok_or(Malformed)?;
    *bytes = rest;
    Ok(u32::from_be_bytes(*number))
}
