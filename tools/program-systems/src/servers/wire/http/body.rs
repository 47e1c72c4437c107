//! The decoder of HTTP/1 bodies. The sections in the comments are those of RFC 9112.
//!
//! A body that is cut off or damaged still yields its beginning, and the caller decides whether that is of any use.

use std::io::Read;

use flate2::read::{MultiGzDecoder, ZlibDecoder};
use httparse::{Header, Status};

/// The codings that the headers of a message declare, each in the order of their application.
pub(crate) struct Codings {
    content: Vec<String>,
    pub(super) transfer: Vec<String>,
}

/// How the chunks of a body end.
#[derive(PartialEq)]
pub(crate) enum End<'a> {
    /// These bytes follow the body.
    Complete(&'a [u8]),
    /// The last chunk or the trailer has not arrived yet.
    Incomplete,
    Invalid,
}

impl Codings {
    pub(crate) fn of(headers: &[Header<'_>]) -> Codings {
        let list = |name: &str| -> Vec<String> {
            let named = headers.iter().filter(|header| header.name.eq_ignore_ascii_case(name));
            named.flat_map(|header| elements(&String::from_utf8_lossy(header.value))).collect()
        };
        Codings { content: list("content-encoding"), transfer: list("transfer-encoding") }
    }

    pub(crate) fn is_chunked(&self) -> bool {
        self.transfer.last().is_some_and(|coding| coding == "chunked")
    }

    /// As much of the content of a body as can be decoded. Compressed content is cut at `limit` bytes.
    pub(crate) fn decode(&self, raw: &[u8], limit: usize) -> Vec<u8> {
        let mut body = if self.is_chunked() { join_chunks(raw).0 } else { raw.to_vec() };
        self.decompress(&mut body, limit as u64);
        body
    }

    /// Decompresses at most `limit` bytes of a body that is no longer chunked. Returns whether it was intact.
    pub(super) fn decompress(&self, body: &mut Vec<u8>, limit: u64) -> bool {
        let mut is_intact = true;
        for coding in self.content.iter().chain(&self.transfer).rev() {
            let mut decoded = Vec::new();
            let read = match coding.as_str() {
                _ if body.is_empty() => break,
                "gzip" | "x-gzip" => MultiGzDecoder::new(&body[..]).take(limit).read_to_end(&mut decoded),
                "deflate" => ZlibDecoder::new(&body[..]).take(limit).read_to_end(&mut decoded),
                // `chunked` and `identity` need no decoding. An unknown coding is left in place, because a store may
                // only be repeating the `Content-Encoding` with which the value was written.
                _ => continue,
            };
            is_intact &= read.is_ok();
            *body = decoded;
        }
        is_intact
    }
}

/// The elements of a field's value, in lower case (RFC 9110, section 5.6.1).
pub(super) fn elements(value: &str) -> Vec<String> {
    value.split(',').map(str::trim).filter(|element| !element.is_empty()).map(str::to_ascii_lowercase).collect()
}

/// The data of a chunked body so far (section 7.1).
pub(crate) fn join_chunks(mut bytes: &[u8]) -> (Vec<u8>, End<'_>) {
    let mut body = Vec::new();
    loop {
        let Ok(size) = httparse::parse_chunk_size(bytes) else { return (body, End::Invalid) };
        let Status::Complete((start, len)) = size else { return (body, End::Incomplete) };
        bytes = &bytes[start..];
        if len == 0 {
            break;
        }

        // The data of a chunk is followed by a line break.
        let (data, rest) = bytes.split_at(len.min(bytes.len() as u64) as usize);
        body.extend(data);
        match rest {
            [b'\r', b'\n', next @ ..] => bytes = next,
            [] | [b'\r'] => return (body, End::Incomplete),
            _ => return (body, End::Invalid),
        }
    }

    // The trailer ends with an empty line.
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        bytes = &bytes[line.len()..];
        if matches!(line, b"\r\n" | b"\n") {
            return (body, End::Complete(bytes));
        }
    }
    (body, End::Incomplete)
}
