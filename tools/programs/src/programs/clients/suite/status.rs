//! The status of a request of the suite: the part of its reply that an attempt compares with the baseline.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::protocols::{KEPT_BYTES, contains, http_name, http_status, words};

/// The outcome of a request, as its reply shows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Status {
    /// A status of HTTP below 500, or the first word of another reply in text.
    Answer(String),
    /// The service has failed to serve.
    Error(String),
    /// A reply that is not understood, or none where the protocol may need none.
    Unknown,
}

impl Status {
    /// The status of an HTTP request with a name such as `POST /orders`. `body` may begin with the headers.
    pub(super) fn from_http(name: &str, code: u16, body: &[u8]) -> Status {
        match code {
            500.. => Status::Error(code.to_string()),
            200 if name.contains("graphql") => Status::from_graphql(body),
            _ => Status::Answer(code.to_string()),
        }
    }

    /// GraphQL reports its errors in the body, which may be compressed or too long.
    fn from_graphql(body: &[u8]) -> Status {
        let compact = Vec::from_iter(body.iter().copied().filter(|byte| !byte.is_ascii_whitespace()));
        if contains(&compact, br#""errors":[{"#) {
            Status::Error("200 with errors".to_owned())
        } else if contains(&compact, br#""data":"#) && body.len() < KEPT_BYTES {
            Status::Answer("200".to_owned())
        } else {
            Status::Unknown
        }
    }

    pub(super) fn no_reply() -> Status {
        Status::Error("no reply".to_owned())
    }

    /// The status of a request in any protocol, given the bytes in both directions.
    pub(super) fn from_bytes(request: &[u8], reply: &[u8]) -> Status {
        if let Some(name) = http_name(request) {
            let Some(code) = http_status(reply) else { return Status::no_reply() };
            return Status::from_http(&name, code, reply);
        }

        let is_text = str::from_utf8(reply).is_ok_and(|text| !text.is_empty() && !text.contains('\0'));
        if !is_text {
            return Status::Unknown;
        }
        match words(reply).next() {
            Some(word) => Status::Answer(format!("`{word}`")),
            None => Status::Answer("a reply".to_owned()),
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Status::Answer(text) | Status::Error(text) => f.write_str(text),
            Status::Unknown => f.write_str("an unknown status"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_of_http_has_the_status_of_its_response() {
        let request = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n";
        assert_eq!(Status::from_bytes(request, b"HTTP/1.0 404 No\r\n"), Status::Answer("404".to_owned()));
        assert_eq!(Status::from_bytes(request, b""), Status::no_reply());
    }

    #[test]
    fn the_status_of_graphql_depends_on_the_body() {
        let status = |body: &str| Status::from_http("POST /graphql", 200, body.as_bytes()).to_string();
        assert_eq!(status(r#"{"data": 1}"#), "200");
        assert_eq!(status(r#"{"errors": [ {} ]}"#), "200 with errors");
        assert_eq!(status("gzip"), "an unknown status");
    }
}
