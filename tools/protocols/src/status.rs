//! The outcome of a call.

use std::fmt;

/// The outcome of a call, as the bytes so far show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// The protocol demands a reply, but there is none.
    NoReply,
    /// The final status code of HTTP/1 or HTTP/2.
    Http(u16),
    /// The trailers of a gRPC call.
    Grpc {
        /// The value of `grpc-status`.
        code: GrpcCode,
        /// The value of `grpc-message`, which may be empty.
        message: String,
    },
    /// Either end aborted the stream with `RST_STREAM`.
    Reset(ErrorCode),
    /// A `GOAWAY` frame said that the stream will not be processed.
    Refused,
    /// PostgreSQL or MySQL completed a command.
    SqlOk,
    /// PostgreSQL or MySQL rejected a command.
    SqlError {
        /// PostgreSQL's SQLSTATE, or MySQL's error number.
        code: String,
        /// The server's explanation.
        message: String,
    },
    /// A reply in text with its first word, such as `OK` or `-READONLY` from Redis. A bare value has no word.
    Text(Option<String>),
    /// A reply that is not understood, a stream that goes on, or no reply where the protocol may need none.
    Unknown,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Status::NoReply => f.write_str("no reply"),
            Status::Http(code) => write!(f, "{code}"),
            Status::Grpc { code, message } if message.is_empty() => write!(f, "{code}"),
            Status::Grpc { code, message } => write!(f, "{code} {message:?}"),
            Status::Reset(code) => write!(f, "RST_STREAM {code}"),
            Status::Refused => f.write_str("refused"),
            Status::SqlOk => f.write_str("OK"),
            Status::SqlError { code, message } => write!(f, "ERROR {code}: {message}"),
            Status::Text(Some(word)) => write!(f, "`{word}`"),
            Status::Text(None) => f.write_str("a reply"),
            Status::Unknown => f.write_str("an unknown status"),
        }
    }
}

/// A gRPC status code, which is displayed by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GrpcCode(pub u32);

/// The names of the gRPC codes from 0 on, each with its equivalent in HTTP according to `google/rpc/code.proto`.
const GRPC_CODES: [(&str, u16); 17] = [
    ("OK", 200),
    ("CANCELLED", 499),
    ("UNKNOWN", 500),
    ("INVALID_ARGUMENT", 400),
    ("DEADLINE_EXCEEDED", 504),
    ("NOT_FOUND", 404),
    ("ALREADY_EXISTS", 409),
    ("PERMISSION_DENIED", 403),
    ("RESOURCE_EXHAUSTED", 429),
    ("FAILED_PRECONDITION", 400),
    ("ABORTED", 409),
    ("OUT_OF_RANGE", 400),
    ("UNIMPLEMENTED", 501),
    ("INTERNAL", 500),
    ("UNAVAILABLE", 503),
    ("DATA_LOSS", 500),
    ("UNAUTHENTICATED", 401),
];

impl GrpcCode {
    /// The equivalent status of HTTP, if the code is a known one.
    pub fn http_status(self) -> Option<u16> {
        GRPC_CODES.get(self.0 as usize).map(|(_, http)| *http)
    }
}

impl fmt::Display for GrpcCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match GRPC_CODES.get(self.0 as usize) {
            Some((name, _)) => f.write_str(name),
            None => write!(f, "status {}", self.0),
        }
    }
}

/// An HTTP/2 error code, which is displayed by its name in section 7 of RFC 9113.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorCode(pub u32);

const ERROR_CODES: [&str; 14] = [
    "NO_ERROR",
    "PROTOCOL_ERROR",
    "INTERNAL_ERROR",
    "FLOW_CONTROL_ERROR",
    "SETTINGS_TIMEOUT",
    "STREAM_CLOSED",
    "FRAME_SIZE_ERROR",
    "REFUSED_STREAM",
    "CANCEL",
    "COMPRESSION_ERROR",
    "CONNECT_ERROR",
    "ENHANCE_YOUR_CALM",
    "INADEQUATE_SECURITY",
    "HTTP_1_1_REQUIRED",
];

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match ERROR_CODES.get(self.0 as usize) {
            Some(name) => f.write_str(name),
            None => write!(f, "error {}", self.0),
        }
    }
}
