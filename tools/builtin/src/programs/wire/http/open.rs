//! Decodes an HTTP response while it arrives. The response to a `watch` may never end, so the client cannot wait until
//! it is complete. The sections in the comments are those of RFC 9112.

use httparse::Status;

use super::response::{Context, Framing, Malformed, Response};

/// The decoder of one response.
#[derive(Default)]
pub(crate) struct OpenResponse {
    /// What has arrived and cannot be decoded yet.
    pending: Vec<u8>,
    /// How the rest of the body ends. It is `None` until the head is complete.
    framing: Option<Framing>,
}

impl OpenResponse {
    pub(crate) fn is_complete(&self) -> bool {
        self.framing == Some(Framing::Length(0))
    }

    /// Adds bytes, and returns the text that they complete: first the head, and then parts of the body, with one
    /// character for each byte. An error says what makes the response invalid.
    pub(crate) fn decode(&mut self, bytes: impl Iterator<Item = u8>) -> Result<String, &'static str> {
        self.pending.extend(bytes);
        let mut text = String::new();
        while let Some(part) = self.next_part().map_err(|Malformed(why)| why)? {
            text += &part;
        }
        Ok(text)
    }

    /// Removes the head or the next part of the body from `pending`. Returns `None` if more bytes must arrive first.
    fn next_part(&mut self) -> Result<Option<String>, Malformed> {
        const INVALID: Malformed = Malformed("the response has an invalid chunk");
        if self.pending.is_empty() || self.is_complete() {
            return Ok(None);
        }
        let (body, consumed) = match self.framing {
            None => return self.head(),
            Some(Framing::UntilClose) => (0..self.pending.len(), self.pending.len()),
            Some(Framing::Length(left)) => {
                let len = left.min(self.pending.len());
                self.framing = Some(Framing::Length(left - len));
                (0..len, len)
            }
            // A chunk is decoded as a whole, with the line break that follows it (section 7.1).
            Some(Framing::Chunked) => match httparse::parse_chunk_size(&self.pending).map_err(|_| INVALID)? {
                Status::Partial => return Ok(None),
                Status::Complete((start, 0)) => {
                    self.framing = Some(Framing::Length(0));
                    (0..0, start)
                }
                Status::Complete((start, len)) => {
                    let end = usize::try_from(len).ok().and_then(|len| len.checked_add(start)).ok_or(INVALID)?;
                    match self.pending.get(end..) {
                        Some([b'\r', b'\n', ..]) => (start..end, end + 2),
                        None | Some([] | [b'\r']) => return Ok(None),
                        Some(_) => return Err(INVALID),
                    }
                }
            },
        };
        let part = self.pending[body].iter().copied().map(char::from).collect();
        self.pending.drain(..consumed);
        Ok(Some(part))
    }

    /// The text of the head, which is empty for an interim response.
    fn head(&mut self) -> Result<Option<String>, Malformed> {
        let Some((response, len)) = Response::parse_head(&self.pending)? else { return Ok(None) };
        self.pending.drain(..len);
        if response.status < 200 {
            return Ok(Some(String::new()));
        }
        self.framing = Some(response.framing(Context::default())?);
        Ok(Some(response.text()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_does_not_depend_on_how_the_bytes_are_split() {
        let head = "200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
        let bytes = format!("HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 {head}2\r\nhe\r\n3;a=b\r\nllo\r\n0\r\n\r\n");
        for size in 1..bytes.len() {
            let mut response = OpenResponse::default();
            let parts = bytes.as_bytes().chunks(size).map(|part| response.decode(part.iter().copied()).unwrap());
            assert_eq!(parts.collect::<String>(), format!("{head}hello"));
            assert!(response.is_complete());
        }
    }

    #[test]
    fn a_chunk_of_the_wrong_length_is_rejected() {
        let bytes = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nhello\r\n".bytes();
        assert!(OpenResponse::default().decode(bytes).is_err());
    }
}
