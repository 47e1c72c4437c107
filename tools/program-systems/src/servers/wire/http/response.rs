//! The parser of complete HTTP responses. The sections in the comments are those of RFC 9112.

use httparse::Status;

use super::body::{Codings, End, elements, join_chunks};

/// A complete response.
pub(crate) struct Response {
    pub status: u16,
    /// The status code and the reason phrase, as in `200 OK`.
    status_line: String,
    headers: Vec<(String, String)>,
    codings: Codings,
    /// The content, without any transfer coding or content coding.
    pub body: String,
    /// Whether only the end of the connection has ended the body. It may then have been cut short.
    pub lacks_length: bool,
    /// Whether the connection can take another request.
    pub keeps_alive: bool,
}

/// What the parser must know besides the bytes of a response, in order to find its end.
#[derive(Clone, Copy, Default)]
pub(super) struct Context {
    /// Whether the method of the request was `HEAD`.
    pub is_head: bool,
    /// Whether the server has closed the connection after these bytes.
    pub is_closed: bool,
}

/// What makes a response invalid, as a clause.
#[derive(Debug)]
pub(super) struct Malformed(pub &'static str);

/// How the end of a body is found (section 6.3).
#[derive(Clone, Copy, PartialEq)]
enum Framing {
    Length(usize),
    Chunked,
    UntilClose,
}

impl Response {
    /// The response, or `None` if it is not complete yet. Interim responses before it are skipped.
    pub(super) fn parse(mut bytes: &[u8], context: Context) -> Result<Option<Response>, Malformed> {
        let mut response = loop {
            let Some((response, len)) = Response::parse_head(bytes)? else { return Ok(None) };
            bytes = &bytes[len..];
            if response.status >= 200 {
                break response;
            }
        };

        let framing = response.framing(context)?;
        let framed = match framing {
            Framing::Length(len) => bytes.split_at_checked(len).map(|(body, rest)| (body.to_vec(), rest)),
            Framing::Chunked => match join_chunks(bytes) {
                (body, End::Complete(rest)) => Some((body, rest)),
                (_, End::Incomplete) => None,
                (_, End::Invalid) => return Err(Malformed("the response has an invalid chunk")),
            },
            Framing::UntilClose if context.is_closed => Some((bytes.to_vec(), &[][..])),
            Framing::UntilClose => None,
        };
        let Some((mut body, rest)) = framed else { return Ok(None) };
        // Old servers end a body with a line break that its length omits (section 2.2).
        if !rest.trim_ascii().is_empty() {
            return Err(Malformed("further bytes follow the response"));
        }

        response.lacks_length = framing == Framing::UntilClose;
        response.keeps_alive &= !context.is_closed;
        if !response.codings.decompress(&mut body, u64::MAX) {
            return Err(Malformed("the body of the response cannot be decompressed"));
        }
        response.body = String::from_utf8_lossy(&body).into_owned();
        Ok(Some(response))
    }

    /// A response without its body, and the length of its head.
    fn parse_head(bytes: &[u8]) -> Result<Option<(Response, usize)>, Malformed> {
        // The number of fields has no limit, but each takes a line.
        let line_count = bytes.iter().filter(|byte| **byte == b'\n').count();
        let mut fields = vec![httparse::EMPTY_HEADER; line_count];
        let mut head = httparse::Response::new(&mut fields);
        let parsed = httparse::ParserConfig::default()
            .allow_multiple_spaces_in_response_status_delimiters(true) // Section 4.
            .allow_spaces_after_header_name_in_responses(true) // Section 5.1.
            .allow_obsolete_multiline_headers_in_responses(true) // Section 5.2.
            .parse_response(&mut head, bytes);
        let Status::Complete(len) = parsed.map_err(|_| Malformed("the response is not HTTP/1"))? else {
            return Ok(None);
        };

        let status = head.code.expect("a complete head has a status");
        let mut response = Response {
            status,
            status_line: format!("{status} {}", head.reason.unwrap_or_default()),
            headers: head.headers.iter().map(|field| (field.name.to_owned(), unfold(field.value))).collect(),
            codings: Codings::of(head.headers),
            body: String::new(),
            lacks_length: false,
            keeps_alive: false,
        };
        response.keeps_alive = head.version == Some(1) && response.list("connection").all(|option| option != "close");
        Ok(Some((response, len)))
    }

    fn framing(&self, context: Context) -> Result<Framing, Malformed> {
        if context.is_head || matches!(self.status, 204 | 304) {
            return Ok(Framing::Length(0));
        }
        if !self.codings.transfer.is_empty() {
            return Ok(if self.codings.is_chunked() { Framing::Chunked } else { Framing::UntilClose });
        }

        // A length may be repeated, also within one field.
        const INVALID: Malformed = Malformed("the response has an invalid Content-Length");
        let mut length = None;
        for text in self.list("content-length") {
            let given: usize = text.parse().map_err(|_| INVALID)?;
            if length.is_some_and(|earlier| earlier != given) {
                return Err(INVALID);
            }
            length = Some(given);
        }
        Ok(length.map_or(Framing::UntilClose, Framing::Length))
    }

    fn fields(&self, name: &str) -> impl Iterator<Item = &str> {
        self.headers.iter().filter(move |(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// The value of the first field with this name.
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.fields(name).next()
    }

    /// The elements of all fields with this name, in lower case.
    fn list(&self, name: &str) -> impl Iterator<Item = String> {
        self.fields(name).flat_map(elements)
    }

    /// The text that the patterns search: the status, the headers, an empty line and the body.
    pub(crate) fn text(&self) -> String {
        let headers: String = self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        format!("{}\r\n{headers}\r\n{}", self.status_line, self.body)
    }

    /// The response without its headers, for traces and messages.
    pub(crate) fn summary(&self) -> String {
        format!("{} {}", self.status_line, self.body)
    }
}

/// Joins the lines of a field's value with spaces (section 5.2).
fn unfold(value: &[u8]) -> String {
    let value = String::from_utf8_lossy(value);
    let lines: Vec<&str> = value.lines().map(str::trim).collect();
    lines.join(" ").trim().to_owned()
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn parse(bytes: &[u8]) -> Result<Option<Response>, Malformed> {
        Response::parse(bytes, Context::default())
    }

    #[test]
    fn a_response_is_complete_only_with_its_last_byte() {
        let many = format!("{}Content-Length: 5\r\n\r\nhello", "A: b\r\n".repeat(200));
        for (rest, keeps_alive) in [
            ("Content-Length: 5\r\n\r\nhello", true),
            // A repeated length, with bare line feeds and a folded line.
            ("Content-Length : 005, 5\nContent-Length:\r\n 5\n\nhello", true),
            ("Connection: TE, Close\r\nContent-Length: 5\r\n\r\nhello", false),
            // Chunks with an extension, leading zeros and a trailer.
            ("Transfer-Encoding: chunked\r\n\r\n2;a=\"b\"\r\nhe\r\n03\r\nllo\r\n000\r\nA: b\r\n\r\n", true),
            // The chunked coding overrides a length.
            ("Content-Length: 1\r\nTransfer-Encoding: , Chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n", true),
            (&many, true),
        ] {
            for interim in ["", "\r\n", "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 \r\nLink: </a>\r\n\r\n"] {
                let text = format!("{interim}HTTP/1.1 200 OK\r\n{rest}");
                assert!((0..text.len()).all(|len| parse(&text.as_bytes()[..len]).unwrap().is_none()), "{text}");
                let response = parse(text.as_bytes()).unwrap().unwrap();
                assert_eq!((response.summary().as_str(), response.keeps_alive), ("200 OK hello", keeps_alive));

                // Only white space may follow a response.
                assert!(parse(format!("{text}\r\n").as_bytes()).is_ok());
                assert!(parse(format!("{text}x").as_bytes()).is_err());
            }
        }
    }

    #[test]
    fn a_body_without_a_length_ends_with_the_connection() {
        let bytes = b"HTTP/1.1 404 Not Found\r\n\r\nno";
        assert!(parse(bytes).unwrap().is_none());
        let response = Response::parse(bytes, Context { is_head: false, is_closed: true }).unwrap().unwrap();
        assert_eq!((response.text().as_str(), response.lacks_length), ("404 Not Found\r\n\r\nno", true));
    }

    #[test]
    fn a_compressed_body_is_decoded() {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        encoder.write_all(b"hello").unwrap();
        let body = encoder.finish().unwrap();
        let head = format!("HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: {}\r\n\r\n", body.len());
        assert_eq!(parse(&[head.as_bytes(), &body].concat()).unwrap().unwrap().body, "hello");
    }

    #[test]
    fn an_invalid_response_is_rejected() {
        assert!(parse(b"-ERR unknown command\r\n").is_err());
        for rest in [
            "Content-Length: 5, 6\r\n\r\nhello!",
            "Content-Length: five\r\n\r\nhello",
            "Transfer-Encoding: chunked\r\n\r\n3\r\nhello\r\n0\r\n\r\n",
            "Content-Encoding: gzip\r\nContent-Length: 5\r\n\r\nhello",
        ] {
            assert!(parse(format!("HTTP/1.1 200 OK\r\n{rest}").as_bytes()).is_err(), "{rest}");
        }
    }
}
