//! Detects the protocol of a connection, and frames its calls.
//!
//! HTTP/2 has a stream for each call. In all other protocols the ends take turns: all that the caller sends until the
//! callee answers is one request, and all that the callee sends until the next request is the reply. That also works
//! for protocols that are unknown or encrypted. A pipeline of commands is one call.

use crate::codecs::Codecs;
use crate::http1;
use crate::http2::{self, PREFACE, Session};
use crate::part::{CallCounter, Content, Part, Side, Turn};

/// Reads both directions of one TCP connection. See the [crate] for an example.
pub struct Connection {
    codecs: Option<&'static dyn Codecs>,
    framing: Framing,
    counter: CallCounter,
    turn: Turn,
}

enum Framing {
    /// The bytes of each side so far, which are too few to rule out HTTP/2. Meanwhile, they are framed by turns.
    Undecided([Vec<u8>; 2]),
    Turns,
    Http2(Box<Session>),
}

impl Connection {
    /// A connection on which nothing was sent yet. Without codecs, HTTP/2 is an unknown protocol.
    pub fn new(codecs: Option<&'static dyn Codecs>) -> Connection {
        let mut counter = CallCounter::default();
        let turn = Turn::begin(&mut counter);
        Connection { codecs, framing: Framing::Undecided(Default::default()), counter, turn }
    }

    /// Reads the next bytes that a side sends, and returns the parts that they complete. The bytes may end anywhere,
    /// but none may be missing or repeated.
    pub fn read(&mut self, side: Side, bytes: &[u8]) -> Vec<Part> {
        self.detect_http2(side, bytes);
        let mut parts = Vec::new();
        if let Framing::Http2(session) = &mut self.framing {
            if session.read(side, bytes, &mut self.counter, &mut parts).is_ok() {
                return parts;
            }
            // Neither the frame boundaries nor the header table can be found again.
            parts.extend(session.abandon());
            self.framing = Framing::Turns;
        }
        parts.push(self.read_turn(side, bytes));
        parts
    }

    fn read_turn(&mut self, side: Side, bytes: &[u8]) -> Part {
        let data = if side == Side::Callee { http1::skip_interim_responses(bytes) } else { bytes };
        if data.is_empty() && !bytes.is_empty() {
            return Part::without_call(side, Content::Routine("interim response"));
        }
        self.turn.advance(side, &mut self.counter);
        Part { call: Some(self.turn.call), side, endpoint: None, content: Content::Bytes(data.to_vec()) }
    }

    fn detect_http2(&mut self, side: Side, bytes: &[u8]) {
        let Some(codecs) = self.codecs else { return };
        match &mut self.framing {
            Framing::Undecided(earlier) => {
                let mut start = earlier[side as usize].clone();
                start.extend(bytes.iter().take(PREFACE.len()));
                if http2::is_preface(side, &start) {
                    self.framing = Framing::Http2(Box::new(Session::new(codecs, std::mem::take(earlier))));
                } else if start.len() < PREFACE.len() && (side == Side::Callee || PREFACE.starts_with(&start)) {
                    earlier[side as usize] = start;
                } else {
                    self.framing = Framing::Turns;
                }
            }
            Framing::Http2(session) if session.expects_preface() => {}
            // A later preface follows a proxy's handshake, or begins another connection between the same ports.
            _ if side == Side::Caller && bytes.starts_with(PREFACE) => {
                self.framing = Framing::Http2(Box::new(Session::new(codecs, Default::default())));
            }
            _ => {}
        }
    }
}
