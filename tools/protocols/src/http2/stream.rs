//! Turns the frames of one HTTP/2 stream into the parts of a call.
//!
//! A bidirectional gRPC stream may carry a whole session. So a message from the caller that follows one from the callee
//! begins another call to the same endpoint.

use std::sync::Arc;

use super::frames::{Frame, Payload};
use crate::codecs::{Codecs, Header};
use crate::grpc::{self, MessageReader};
use crate::part::{CallCounter, Content, Endpoint, Part, Side, Turn};
use crate::status::{GrpcCode, Status};

pub(super) struct Stream {
    codecs: &'static dyn Codecs,
    endpoint: Arc<Endpoint>,
    turn: Turn,
    /// The reader of each side whose body consists of gRPC messages.
    messages: [Option<MessageReader>; 2],
    /// Whether the reply has ended, or the stream was aborted.
    pub is_closed: bool,
}

impl Stream {
    /// Returns `None` if the headers are not those of a request.
    pub(super) fn open(codecs: &'static dyn Codecs, headers: &[Header], counter: &mut CallCounter) -> Option<Stream> {
        let method = find(headers, ":method")?;
        // `CONNECT` has no path.
        let target = find(headers, ":path").or_else(|| find(headers, ":authority"))?;
        let messages = message_reader(headers);
        let endpoint = match messages {
            Some(_) => Endpoint::Grpc(target.trim_start_matches('/').to_owned()),
            None => Endpoint::Http { method: method.to_owned(), target: target.to_owned() },
        };
        let turn = Turn::begin(counter);
        Some(Stream { codecs, endpoint: Arc::new(endpoint), turn, messages: [messages, None], is_closed: false })
    }

    pub(super) fn part(&self, side: Side, content: Content) -> Part {
        Part { call: Some(self.turn.call), side, endpoint: Some(self.endpoint.clone()), content }
    }

    pub(super) fn read(&mut self, side: Side, frame: Frame, counter: &mut CallCounter) -> Vec<Part> {
        let mut contents = Vec::new();
        match frame.payload {
            Payload::Headers(headers) if side == Side::Callee => {
                contents.extend(self.read_response(&headers).map(Content::Status));
            }
            Payload::Data(bytes) if !bytes.is_empty() => contents = self.read_body(side, bytes, counter),
            // After a complete reply, a reset only releases the stream.
            Payload::Reset(code) if !self.is_closed => {
                self.is_closed = true;
                contents.push(Content::Status(Status::Reset(code)));
            }
            _ => {}
        }

        if frame.header.ends_stream() {
            let has_status = matches!(contents.last(), Some(Content::Status(_)));
            match side {
                Side::Caller => contents.push(Content::End),
                Side::Callee if self.messages[side as usize].is_some() && !has_status => {
                    contents.push(Content::Status(Status::Unknown));
                }
                Side::Callee => {}
            }
            self.is_closed |= side == Side::Callee;
        }
        contents.into_iter().map(|content| self.part(side, content)).collect()
    }

    /// Reads the headers or trailers of a response, and returns the status if they have the final one.
    fn read_response(&mut self, headers: &[Header]) -> Option<Status> {
        if let Some(code) = find(headers, "grpc-status") {
            let Ok(code) = code.parse() else { return Some(Status::Unknown) };
            let message = self.codecs.percent_decode(find(headers, "grpc-message").unwrap_or_default());
            return Some(Status::Grpc { code: GrpcCode(code), message });
        }
        match (find(headers, ":status")?.parse(), message_reader(headers)) {
            (Ok(100..200), _) => None,
            (Ok(200), Some(reader)) => {
                self.messages[Side::Callee as usize] = Some(reader);
                None
            }
            (Ok(code), _) => Some(Status::Http(code)),
            (Err(_), _) => Some(Status::Unknown),
        }
    }

    fn read_body(&mut self, side: Side, bytes: Vec<u8>, counter: &mut CallCounter) -> Vec<Content> {
        let Some(reader) = &mut self.messages[side as usize] else { return vec![Content::Bytes(bytes)] };
        let messages = reader.read(self.codecs, &bytes);
        // A message that crosses the end of the stream must not become a call that waits for a reply.
        if !messages.is_empty() && !self.is_closed {
            self.turn.advance(side, counter);
        }
        messages.into_iter().map(Content::Message).collect()
    }
}

fn message_reader(headers: &[Header]) -> Option<MessageReader> {
    let content_type = find(headers, "content-type")?;
    grpc::is_content_type(content_type).then(|| MessageReader::new(find(headers, "grpc-encoding")))
}

/// The value of a header, unless it is unfit for a terminal.
fn find<'a>(headers: &'a [Header], name: &str) -> Option<&'a str> {
    let (_, value) = headers.iter().find(|(key, _)| key == name.as_bytes())?;
    str::from_utf8(value).ok().filter(|value| !value.contains(char::is_control))
}
