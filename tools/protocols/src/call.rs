//! The name, the class and the status of a call.

use std::sync::Arc;

use crate::codecs::Codecs;
use crate::part::{Content, Endpoint, Part, Side};
use crate::status::Status;
use crate::words::{self, begins_with, words};
use crate::{grpc, http1, mysql, postgres, smtp, sql, text, tls};

/// The most bytes of a request or a reply that a [`Call`] keeps.
pub const KEPT_BYTES: usize = 4096;

/// A longer request or reply loses its middle, and keeps this many bytes at its end.
const TAIL_BYTES: usize = 64;

/// The commands of HTTP, SQL and Redis that change nothing.
const READS: [&str; 27] = [
    "BEGIN",
    "EXISTS",
    "GET",
    "HEAD",
    "HGET",
    "HGETALL",
    "HMGET",
    "KEYS",
    "LLEN",
    "LRANGE",
    "MGET",
    "OPTIONS",
    "RELEASE",
    "ROLLBACK",
    "SAVEPOINT",
    "SCAN",
    "SELECT",
    "SHOW",
    "SISMEMBER",
    "SMEMBERS",
    "START",
    "TTL",
    "WATCH",
    "XLEN",
    "XRANGE",
    "ZRANGE",
    "ZSCORE",
];

/// The commands of Redis and SMTP that set up, check or end a connection.
const HANDSHAKES: [&str; 8] = ["AUTH", "CLIENT", "EHLO", "HELLO", "HELO", "INFO", "PING", "QUIT"];

/// The commands with which a client of Redis waits for a job or a message.
const WAITS: [&str; 11] = [
    "BLMOVE",
    "BLMPOP",
    "BLPOP",
    "BRPOP",
    "BRPOPLPUSH",
    "BZPOPMAX",
    "BZPOPMIN",
    "PSUBSCRIBE",
    "SUBSCRIBE",
    "XREAD",
    "XREADGROUP",
];

/// How likely a fault at a call is to do damage, in descending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// A commit, a write that needs none, or a call that is not understood.
    Write,
    /// A read, or a statement in a transaction.
    Other,
    /// A handshake or a poll.
    Routine,
}

/// A request with its reply, as far as they have been sent.
pub struct Call {
    codecs: &'static dyn Codecs,
    /// What was called, if the call is an HTTP/2 stream.
    endpoint: Option<Arc<Endpoint>>,
    request: Vec<u8>,
    reply: Vec<u8>,
    has_request: bool,
    has_reply: bool,
    /// The first status of the stream. A caller that has cancelled it does not see a later one.
    stream_status: Option<Status>,
}

impl Call {
    /// A call without any part.
    pub fn new(codecs: &'static dyn Codecs) -> Call {
        Call {
            codecs,
            endpoint: None,
            request: Vec::new(),
            reply: Vec::new(),
            has_request: false,
            has_reply: false,
            stream_status: None,
        }
    }

    /// Adds the next part of this call.
    pub fn add(&mut self, part: &Part) {
        self.endpoint.clone_from(&part.endpoint);
        match &part.content {
            Content::Routine(_) => return,
            Content::Bytes(bytes) => {
                let kept = if part.side == Side::Caller { &mut self.request } else { &mut self.reply };
                kept.extend(bytes);
                if kept.len() > KEPT_BYTES {
                    kept.drain(KEPT_BYTES - TAIL_BYTES..kept.len() - TAIL_BYTES);
                }
            }
            Content::Status(_) if self.stream_status.is_some() => {}
            // A caller cancels when it has waited too long, or when it has read enough of a stream.
            Content::Status(_) if part.side == Side::Caller => self.stream_status = Some(self.status()),
            Content::Status(status) => self.stream_status = Some(status.clone()),
            _ => {}
        }
        match part.side {
            Side::Caller => self.has_request = true,
            Side::Callee => self.has_reply = true,
        }
    }

    /// Whether a side has sent anything but routine parts.
    pub fn has_data_from(&self, side: Side) -> bool {
        if side == Side::Caller { self.has_request } else { self.has_reply }
    }

    /// Whether the call was neither answered nor cancelled.
    pub fn is_pending(&self) -> bool {
        !self.has_reply && self.stream_status.is_none()
    }

    /// At most [`KEPT_BYTES`] of the request. For HTTP/2, that is only the body, and for gRPC nothing.
    pub fn request(&self) -> &[u8] {
        &self.request
    }

    /// At most [`KEPT_BYTES`] of the reply. For HTTP/2, that is only the body, and for gRPC nothing.
    pub fn reply(&self) -> &[u8] {
        &self.reply
    }

    /// Whether the request begins with an HTTP/1 request line.
    pub fn is_http1(&self) -> bool {
        self.endpoint.is_none() && self.codecs.request_line(&self.request).is_some()
    }

    /// Whether the request is one of HTTP in any version, including gRPC.
    pub fn is_http(&self) -> bool {
        self.endpoint.is_some() || self.is_http1()
    }

    /// Whether the request is a command of Redis, in the encoding that client libraries use.
    pub fn is_redis(&self) -> bool {
        self.endpoint.is_none() && matches!(self.request[..], [b'*', b'1'..=b'9', ..])
    }

    /// Whether the request waits for a job or a message.
    pub fn awaits_work(&self) -> bool {
        begins_with(&self.request, &WAITS)
    }

    /// Whether the request executes a prepared SQL statement, and so has only values.
    pub fn is_execution(&self) -> bool {
        postgres::is_bind(&self.request) || mysql::is_execute(&self.request)
    }

    /// Whether the call is a [write](Class::Write), or changes rows within a transaction.
    pub fn changes_data(&self) -> bool {
        self.class() == Class::Write || postgres::completes_write(&self.reply) || mysql::has_changed_rows(&self.reply)
    }

    /// The request and the reply as texts.
    pub fn texts(&self) -> [String; 2] {
        if self.is_http() {
            return [self.name(), self.status().to_string()];
        }
        [&self.request, &self.reply].map(|bytes| text::printable(bytes))
    }

    /// Whether the request is the text of a mail in SMTP.
    pub fn is_mail(&self) -> bool {
        !self.is_http() && smtp::is_mail(&self.request)
    }

    /// Whether the reply ends with the number zero, by which SQL and Redis say that a write has changed nothing.
    pub fn has_zero_result(&self) -> bool {
        !self.is_http() && words::shape(&self.reply).rsplit(' ').next() == Some("0")
    }

    /// A short name without values, such as `POST /orders/*`, `INSERT INTO orders` or `etcdserverpb.KV/Put`.
    pub fn name(&self) -> String {
        let known = self.route().or_else(|| self.write_statement());
        let name = known.unwrap_or_else(|| Vec::from_iter(words(&self.request).take(2)).join(" "));
        if name.is_empty() { "a message".to_owned() } else { name }
    }

    /// The name of an HTTP or gRPC call. A mail and an encrypted call have fixed names, since their words vary.
    fn route(&self) -> Option<String> {
        match self.endpoint.as_deref() {
            Some(endpoint) => Some(endpoint.name()),
            None if tls::is_record(&self.request) => Some("TLS".to_owned()),
            None if smtp::begins_mail(&self.request) => Some("mail".to_owned()),
            None => self.codecs.request_line(&self.request).map(|(method, target)| http1::route(method, target)),
        }
    }

    /// A text that is equal for requests which differ only in their values.
    pub fn request_shape(&self) -> String {
        self.route().unwrap_or_else(|| words::shape(&self.request))
    }

    /// The same for a part of a reply.
    pub fn reply_shape(part: &Part) -> String {
        match &part.content {
            Content::Bytes(bytes) if tls::is_record(bytes) => String::new(),
            Content::Bytes(bytes) => http1::status(bytes).map_or_else(|| words::shape(bytes), |code| code.to_string()),
            Content::Message(text) => words::shape(text.as_bytes()),
            Content::Status(Status::Grpc { code, .. }) => code.to_string(),
            Content::Status(status) => status.to_string(),
            _ => String::new(),
        }
    }

    /// The beginning of the request, if it is an SQL statement that changes rows.
    pub fn write_statement(&self) -> Option<String> {
        if self.endpoint.is_some() { None } else { sql::write_statement(&self.request) }
    }

    /// Whether the request is SQL's `COMMIT`.
    pub fn is_commit(&self) -> bool {
        begins_with(&self.request, &["COMMIT"])
    }

    /// Whether the call commits or aborts an SQL transaction.
    pub fn ends_transaction(&self) -> bool {
        postgres::is_write(&self.reply) == Some(true) || begins_with(&self.request, &["COMMIT", "ROLLBACK"])
    }

    /// The outcome so far.
    pub fn status(&self) -> Status {
        if self.endpoint.is_some() {
            let so_far = if self.has_reply { Status::Unknown } else { Status::NoReply };
            return self.stream_status.clone().unwrap_or(so_far);
        }
        let reply = self.reply.as_slice();
        if self.is_http1() {
            return http1::status(reply).map_or(Status::NoReply, Status::Http);
        }
        if str::from_utf8(reply).is_ok_and(|text| !text.is_empty() && !text.contains('\0')) {
            return Status::Text(words(reply).next().map(str::to_owned));
        }
        postgres::status(reply).or_else(|| mysql::status(reply)).unwrap_or(Status::Unknown)
    }

    /// Guesses whether the call makes a change durable. In an unknown protocol, any call may do so.
    pub fn class(&self) -> Class {
        let is_write = match self.endpoint.as_deref() {
            Some(Endpoint::Grpc(method)) if grpc::is_built_in(method) => return Class::Routine,
            Some(Endpoint::Grpc(method)) => !grpc::is_read(method),
            Some(Endpoint::Http { method, .. }) => !READS.contains(&method.as_str()),
            None if self.manages_connection() => return Class::Routine,
            None if smtp::is_envelope(&self.request) => false,
            None => postgres::is_write(&self.reply)
                .or_else(|| mysql::is_write(&self.request, &self.reply))
                .unwrap_or_else(|| !begins_with(&self.request, &READS)),
        };
        if is_write { Class::Write } else { Class::Other }
    }

    fn manages_connection(&self) -> bool {
        let Call { request, reply, .. } = self;
        // Only a text protocol has these commands. In a binary message, which has NUL bytes, the word could be data.
        let is_greeting = !request.contains(&0) && begins_with(request, &HANDSHAKES);
        // A binary protocol ends a connection with a message that has no words, and gets no reply.
        let is_farewell = reply.is_empty() && words(request).next().is_none();
        let is_login = postgres::is_login(reply) || mysql::is_login(reply) || tls::is_handshake(request);
        request.is_empty() || is_login || is_greeting || is_farewell
    }
}
