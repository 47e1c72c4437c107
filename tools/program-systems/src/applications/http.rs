//! The headers and the body of an HTTP/1 message that the suite has sent or received.

use protocols::{Content, Part, Side};

use crate::servers::wire::http::body::{Codings, End, join_chunks};

pub(super) const MAX_HEADERS: usize = 100;

/// Only this much of a message is examined.
pub(super) const MAX_BYTES: usize = 256 << 10;

/// A request or a reply, of which the body may still be incomplete.
pub(super) struct Message<'a> {
    headers: Vec<httparse::Header<'a>>,
    /// As it was sent, so it may be chunked and compressed.
    raw_body: &'a [u8],
    /// The number of all its bytes.
    length: usize,
}

impl<'a> Message<'a> {
    /// Returns `None` unless the bytes have a first line and all headers.
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Message<'a>> {
        let rest = &bytes[bytes.iter().position(|byte| *byte == b'\n')? + 1..];
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        match httparse::parse_headers(rest, &mut headers).ok()? {
            httparse::Status::Complete((end, headers)) => {
                Some(Message { headers: headers.to_vec(), raw_body: &rest[end..], length: bytes.len() })
            }
            httparse::Status::Partial => None,
        }
    }

    /// The values of all headers with this name.
    pub(super) fn values(&self, name: &str) -> impl Iterator<Item = &'a str> {
        self.headers().filter(move |(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    /// The name and the value of each header whose value is text.
    pub(super) fn headers(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.headers.iter().filter_map(|header| Some((header.name, str::from_utf8(header.value).ok()?)))
    }

    /// Whether more of the body is to come. If the headers state no length, the body is assumed to be one write.
    pub(super) fn lacks_body(&self) -> bool {
        match self.values("content-length").find_map(|length| length.parse::<usize>().ok()) {
            _ if self.length >= MAX_BYTES => false,
            Some(length) => self.raw_body.len() < length,
            None if Codings::of(&self.headers).is_chunked() => join_chunks(self.raw_body).1 == End::Incomplete,
            None => self.raw_body.is_empty() && self.values("content-type").next().is_some(),
        }
    }

    /// The body so far, decoded.
    pub(super) fn body(&self) -> Vec<u8> {
        Codings::of(&self.headers).decode(self.raw_body, MAX_BYTES)
    }
}

/// Appends a part of a call to the bytes of its reply, if it belongs there and they are below [`MAX_BYTES`].
pub(super) fn keep_reply(received: &mut Vec<u8>, part: &Part) {
    if let (Side::Callee, Content::Bytes(bytes)) = (part.side, &part.content)
        && received.len() < MAX_BYTES
    {
        received.extend(bytes);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    #[test]
    fn a_chunked_and_compressed_body_is_complete_at_its_last_chunk() {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(b"saved").unwrap();
        let mut reply = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Encoding: gzip\r\n\r\n".to_vec();
        for chunk in encoder.finish().unwrap().chunks(11) {
            reply.extend([format!("{:x}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat());
        }
        assert!(Message::parse(&reply).unwrap().lacks_body());

        reply.extend(b"0\r\n\r\n");
        let message = Message::parse(&reply).unwrap();
        assert!(!message.lacks_body());
        assert_eq!(message.body(), b"saved");
    }

    #[test]
    fn a_chunked_body_ends_with_its_trailer_and_not_with_its_data() {
        let reply = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n0\r\n\r\n0\r\nDigest: a\r\n\r\n";
        let lacks_body = |len| Message::parse(&reply[..len]).is_none_or(|message| message.lacks_body());
        assert!((0..reply.len()).all(lacks_body));
        assert!(!lacks_body(reply.len()));
    }
}
