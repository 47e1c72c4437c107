//! The status of a request of the suite: the code or the first word of its reply.

use std::fmt;

use protocols::{Call, KEPT_BYTES, contains};
use serde::{Deserialize, Serialize};

/// The statuses that blame the client without denying the effect: two timeouts, and a failed dependency.
const AMBIGUOUS: [u16; 3] = [408, 424, 499];

/// The outcome of a request, as its reply shows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Status {
    /// An HTTP status below 400 or its equivalent in gRPC, or the first word of another reply in text.
    Answer(String),
    /// A status from 400 to 499, by which the service says that it has not done what was asked.
    Refusal(String),
    /// The service has failed to serve.
    Error(String),
    /// A reply that is not understood, or none where the protocol may need none.
    Unknown,
}

impl Status {
    /// The status of an HTTP request with a name such as `POST /orders`. `body` may begin with the headers.
    pub(super) fn from_http(name: &str, code: u16, body: &[u8]) -> Status {
        if code == 200 && name.contains("graphql") { Status::from_graphql(body) } else { Status::from_code(code) }
    }

    pub(super) fn from_code(code: u16) -> Status {
        Status::like_http(code, code.to_string())
    }

    /// The status with a name of its own that corresponds to an HTTP status.
    fn like_http(code: u16, name: String) -> Status {
        match code {
            500.. => Status::Error(name),
            400.. if !AMBIGUOUS.contains(&code) => Status::Refusal(name),
            _ => Status::Answer(name),
        }
    }

    pub(super) fn is_error(&self) -> bool {
        matches!(self, Status::Error(_))
    }

    /// Whether the service says that it has done what was asked.
    pub(super) fn is_success(&self) -> bool {
        matches!(self, Status::Answer(text) if !text.parse().is_ok_and(|code| AMBIGUOUS.contains(&code)))
    }

    /// Whether one status is 200 and the other 201, as when a repeated request finds that its work is done.
    pub(super) fn is_other_success_than(&self, usual: &Status) -> bool {
        let [ok, created] = [200, 201].map(Status::from_code);
        [self, usual] == [&ok, &created] || [self, usual] == [&created, &ok]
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

    /// The status of a request in any protocol.
    pub(super) fn of(call: &Call) -> Status {
        use protocols::Status as Decoded;
        match call.status() {
            Decoded::Http(code) => Status::from_http(&call.name(), code, call.reply()),
            // The message is left out, since it may have values that differ between executions.
            Decoded::Grpc { code, .. } => Status::like_http(code.http_status().unwrap_or(200), code.to_string()),
            Decoded::NoReply | Decoded::Reset(_) | Decoded::Refused => Status::no_reply(),
            text @ Decoded::Text(_) => Status::Answer(text.to_string()),
            // A test's own query succeeds whatever it finds, so its status says nothing about the application.
            Decoded::SqlOk | Decoded::SqlError { .. } | Decoded::Unknown => Status::Unknown,
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Status::Answer(text) | Status::Refusal(text) | Status::Error(text) => f.write_str(text),
            Status::Unknown => f.write_str("an unknown status"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_of_graphql_depends_on_the_body() {
        let status = |body: &str| Status::from_http("POST /graphql", 200, body.as_bytes()).to_string();
        assert_eq!(status(r#"{"data": 1}"#), "200");
        assert_eq!(status(r#"{"errors": [ {} ]}"#), "200 with errors");
        assert_eq!(status("gzip"), "an unknown status");
    }
}
