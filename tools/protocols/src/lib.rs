//! Recovers calls from the bytes of TCP connections, names them, and reads their status.
//!
//! This crate is internal to Seedbed. `dst explain` feeds it the segments of a trace, and the attempts of a test suite
//! feed it the writes of running programs. It knows HTTP/1, HTTP/2, gRPC, PostgreSQL, MySQL, Redis and SMTP, without
//! TLS. No input is an error: bytes that cannot be decoded remain bytes, and their status is [`Status::Unknown`].
//!
//! A [`Connection`] splits bytes into [`Part`]s, and assigns these to calls. [`describe`] renders parts as text, and a
//! [`Call`] collects them to tell its name, class and status.
//!
//! ```
//! use seedbed_protocols::{Connection, Side, describe};
//!
//! let mut connection = Connection::new(None);
//! let request = connection.read(Side::Caller, b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n");
//! let reply = connection.read(Side::Callee, b"$5\r\ngreen\r\n");
//! assert_eq!(request[0].call, reply[0].call);
//! assert_eq!([describe(&request), describe(&reply)], ["GET k", "green"]);
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `call`, `text` | the name, class and status of a call; parts as text |
//! | `connection` | detects the protocol, and frames calls |
//! | `http1`, `http2`, `grpc`, `protobuf`, `postgres`, `mysql`, `sql`, `smtp`, `tls` | what is known about each protocol |
//! | `maelstrom` | the envelope of Maelstrom's messages, which travel as datagrams |
//! | `words` | the words of a message, which suffice for Redis and for unknown protocols |
//! | `part`, `status` | the decoded data |
//! | `codecs` | the interface to third-party decoders |

mod call;
mod codecs;
mod connection;
mod grpc;
mod http1;
mod http2;
pub mod maelstrom;
mod mysql;
mod part;
mod postgres;
mod protobuf;
mod smtp;
mod sql;
mod status;
mod text;
mod tls;
mod words;

pub use call::{Call, Class, KEPT_BYTES};
pub use codecs::{Codecs, Field, Header, HeaderDecoder, Value};
pub use connection::Connection;
pub use http1::route;
pub use part::{Content, Endpoint, Part, Side};
pub use status::{ErrorCode, GrpcCode, Status};
pub use text::{describe, summarize};
pub use words::contains;
