//! The messages and method names of gRPC.

use std::io::Read;

use flate2::read::{GzDecoder, ZlibDecoder};

use crate::codecs::Codecs;
use crate::protobuf;

/// A message begins with a flag for compression, and four bytes of length.
const PREFIX_BYTES: usize = 5;
/// A message that expands to more is not decoded. This is the default limit of most servers.
const MAX_INFLATED_BYTES: u64 = 4 << 20;

/// The verbs with which the names of read-only methods conventionally begin.
const READS: [&str; 9] = ["BatchGet", "Describe", "Find", "Get", "List", "Range", "Read", "Search", "Watch"];

/// Whether a content type is that of gRPC. gRPC-Web is another protocol.
pub(crate) fn is_content_type(content_type: &str) -> bool {
    content_type.split(['+', ';']).next() == Some("application/grpc")
}

/// Whether a method belongs to gRPC's own services, such as health checks and reflection.
pub(crate) fn is_built_in(method: &str) -> bool {
    method.starts_with("grpc.")
}

pub(crate) fn is_read(method: &str) -> bool {
    let name = method.rsplit('/').next().unwrap_or(method);
    READS.iter().filter_map(|verb| name.strip_prefix(verb)).any(|rest| !rest.starts_with(char::is_lowercase))
}

/// Splits one direction of a stream into messages, whose boundaries are independent of the frames.
pub(crate) struct MessageReader {
    buffer: Vec<u8>,
    /// The value of `grpc-encoding`.
    encoding: Option<String>,
}

impl MessageReader {
    pub(crate) fn new(encoding: Option<&str>) -> MessageReader {
        MessageReader { buffer: Vec::new(), encoding: encoding.map(str::to_owned) }
    }

    /// Returns the text of each message that the bytes complete.
    pub(crate) fn read(&mut self, codecs: &dyn Codecs, bytes: &[u8]) -> Vec<String> {
        self.buffer.extend(bytes);
        let mut texts = Vec::new();
        let mut rest = self.buffer.as_slice();
        while let Some(([compressed, length @ ..], body)) = rest.split_first_chunk::<PREFIX_BYTES>()
            && let Some((message, next)) = body.split_at_checked(u32::from_be_bytes(*length) as usize)
        {
            if *compressed == 0 {
                texts.push(protobuf::describe(codecs, message));
            } else if let Some(inflated) = self.inflate(message) {
                texts.push(protobuf::describe(codecs, &inflated));
            } else {
                texts.push(format!("<{} compressed bytes>", message.len()));
            }
            rest = next;
        }
        if !texts.is_empty() {
            self.buffer = rest.to_vec();
        }
        texts
    }

    fn inflate(&self, message: &[u8]) -> Option<Vec<u8>> {
        let decoder: &mut dyn Read = match self.encoding.as_deref()? {
            "gzip" => &mut GzDecoder::new(message),
            "deflate" => &mut ZlibDecoder::new(message),
            _ => return None,
        };
        let mut inflated = Vec::new();
        let length = decoder.take(MAX_INFLATED_BYTES + 1).read_to_end(&mut inflated).ok()?;
        (length as u64 <= MAX_INFLATED_BYTES).then_some(inflated)
    }
}
