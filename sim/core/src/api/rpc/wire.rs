//! The wire format: a header of fixed size, then the encoded body.

use serde::Serialize;

use crate::base::codec::{self, CodecError};
use crate::base::content;

/// The header of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Frame {
    /// A request without a reply.
    OneWay,
    /// A request; the reply goes to this slot of the caller's call table.
    Request(CallId),
    /// The reply to the call of that slot.
    Reply(CallId),
    /// The server could not decode the request.
    Malformed(CallId),
}

/// An entry of a call table: incarnation, slot and generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CallId {
    pub incarnation: u32,
    pub slot: u32,
    pub generation: u32,
}

// The first four bytes of a message. They are part of a run's digest.
const ONE_WAY: u32 = 0;
const REQUEST: u32 = 1;
const REPLY: u32 = 4;
const MALFORMED: u32 = 6;

impl Frame {
    fn write(self, out: &mut Vec<u8>) {
        let (kind, call) = match self {
            Frame::OneWay => (ONE_WAY, None),
            Frame::Request(call) => (REQUEST, Some(call)),
            Frame::Reply(call) => (REPLY, Some(call)),
            Frame::Malformed(call) => (MALFORMED, Some(call)),
        };
        out.extend_from_slice(&kind.to_le_bytes());
        if let Some(CallId { incarnation, slot, generation }) = call {
            for part in [incarnation, slot, generation] {
                out.extend_from_slice(&part.to_le_bytes());
            }
        }
    }
}

/// Encodes a frame with a body.
pub(super) fn encode<T: Serialize>(frame: Frame, body: &T) -> Result<Vec<u8>, CodecError> {
    let bytes = codec::with_scratch(&mut |out| {
        frame.write(out);
        codec::encode_into(out, body)
    })?;
    if content::is_wanted() {
        note(&bytes);
    }
    Ok(bytes)
}

/// Notes the type of a message, and its description for the trace: `request Put { key: "k" }`.
#[cold]
fn note(bytes: &[u8]) {
    let Some((frame, body)) = split(bytes) else { return };
    let what = match frame {
        Frame::OneWay => "",
        Frame::Request(_) => "request",
        Frame::Reply(_) => "reply",
        Frame::Malformed(_) => "malformed",
    };
    content::note_framed(bytes, what, body);
}

/// Splits a message into frame and body. `None` if it has no frame.
pub(super) fn split(bytes: &[u8]) -> Option<(Frame, &[u8])> {
    let (kind, rest) = number(bytes)?;
    if kind == ONE_WAY {
        return Some((Frame::OneWay, rest));
    }
    let (incarnation, rest) = number(rest)?;
    let (slot, rest) = number(rest)?;
    let (generation, body) = number(rest)?;
    let call = CallId { incarnation, slot, generation };
    let frame = match kind {
        REQUEST => Frame::Request(call),
        REPLY => Frame::Reply(call),
        MALFORMED => Frame::Malformed(call),
        _ => return None,
    };
    Some((frame, body))
}

fn number(bytes: &[u8]) -> Option<(u32, &[u8])> {
    bytes.split_first_chunk().map(|(number, rest)| (u32::from_le_bytes(*number), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_frame_splits_from_its_body() {
        let call = CallId { incarnation: 3, slot: 4, generation: 5 };
        for frame in [Frame::OneWay, Frame::Request(call), Frame::Reply(call), Frame::Malformed(call)] {
            let bytes = encode(frame, &7_u32).unwrap();
            assert_eq!(split(&bytes), Some((frame, [7, 0, 0, 0].as_slice())));
            for cut in 0..bytes.len() - 4 {
                assert_eq!(split(&bytes[..cut]), None);
            }
        }
        assert_eq!(split(&[99; 20]), None);
    }
}
