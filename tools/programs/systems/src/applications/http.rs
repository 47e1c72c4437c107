//! The headers and the body of an HTTP/1 message that the suite has sent or received.

use std::io::Read;

use flate2::read::GzDecoder;
use protocols::{Content, Part, Side};

pub(super) const MAX_HEADERS: usize = 100;

/// Only this much of a reply is examined.
const MAX_BYTES: usize = 256 << 10;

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
            None if self.is_chunked() => !self.raw_body.ends_with(b"0\r\n\r\n"),
            None => self.raw_body.is_empty() && self.values("content-type").next().is_some(),
        }
    }

    /// The body so far, without chunks and without gzip.
    pub(super) fn body(&self) -> Vec<u8> {
        let body = if self.is_chunked() { join_chunks(self.raw_body) } else { self.raw_body.to_vec() };
        if !self.values("content-encoding").any(|encoding| encoding == "gzip") {
            return body;
        }
        let mut plain = Vec::new();
        // A body that is cut off still yields its beginning.
        _ = GzDecoder::new(&body[..]).take(MAX_BYTES as u64).read_to_end(&mut plain);
        plain
    }

    fn is_chunked(&self) -> bool {
        self.values("transfer-encoding").any(|encoding| encoding.contains("chunked"))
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

fn join_chunks(mut chunks: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    while let Ok(httparse::Status::Complete((start, size))) = httparse::parse_chunk_size(chunks) {
        let rest = &chunks[start..];
        let (data, rest) = rest.split_at(rest.len().min(size as usize));
        body.extend(data);
        let Some(next) = rest.strip_prefix(b"\r\n") else { break };
        chunks = next;
    }
    body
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
}
