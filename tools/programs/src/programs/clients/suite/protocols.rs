//! What the bytes of a call mean, as far as their first words tell.
//!
//! The status of HTTP/1 decides a verdict. All else only names calls and puts them in order, so a protocol that is
//! unknown or encrypted still has its points.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The most bytes of a request or a reply that are looked at.
pub(super) const KEPT_BYTES: usize = 4096;

/// A longer word is taken for a random name.
const MAX_WORD: usize = 24;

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

/// The commands of SQL that change rows, with the number of words up to the name of the table.
const SQL_WRITES: [(&str, usize); 5] = [("INSERT", 3), ("UPDATE", 2), ("DELETE", 3), ("REPLACE", 3), ("MERGE", 3)];

/// `ReadyForQuery` of PostgreSQL, without its last byte, which is `I` outside of a transaction.
const READY_FOR_QUERY: &[u8] = b"Z\0\0\0\x05";

/// How likely a fault at a call is to do damage, in descending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    /// A commit, a write that needs none, or a call that is not understood.
    Write,
    /// A read, or a statement in a transaction.
    Other,
    /// A handshake or a poll.
    Routine,
}

/// What a request of the suite has been told.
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
    /// The status of the request with a name. `body` may begin with the headers.
    pub(super) fn of_http(name: &str, code: u16, body: &[u8]) -> Status {
        match code {
            500.. => Status::Error(code.to_string()),
            200 if name.contains("graphql") => Status::of_graphql(body),
            _ => Status::Answer(code.to_string()),
        }
    }

    /// GraphQL reports its errors in the body, which may be compressed or too long.
    fn of_graphql(body: &[u8]) -> Status {
        let compact = Vec::from_iter(body.iter().copied().filter(|byte| !byte.is_ascii_whitespace()));
        if contains(&compact, br#""errors":[{"#) {
            Status::Error("200 with errors".to_owned())
        } else if contains(&compact, br#""data":"#) && body.len() < KEPT_BYTES {
            Status::Answer("200".to_owned())
        } else {
            Status::Unknown
        }
    }

    pub(super) fn none() -> Status {
        Status::Error("no reply".to_owned())
    }

    pub(super) fn of(request: &[u8], reply: &[u8]) -> Status {
        if let Some(name) = http_name(request) {
            return http_status(reply).map_or_else(Status::none, |code| Status::of_http(&name, code, reply));
        }
        match str::from_utf8(reply) {
            Ok(text) if !text.is_empty() && !text.contains('\0') => {
                Status::Answer(words(reply).next().map_or("a reply".to_owned(), |word| format!("`{word}`")))
            }
            _ => Status::Unknown,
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

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

pub(super) fn http_status(reply: &[u8]) -> Option<u16> {
    str::from_utf8(reply.strip_prefix(b"HTTP/1.")?.get(2..5)?).ok()?.parse().ok()
}

/// The [`route`] of a request of HTTP/1.
pub(super) fn http_name(request: &[u8]) -> Option<String> {
    let mut parsed = httparse::Request::new(&mut []);
    // The first line is parsed before the lack of room for headers is noticed.
    _ = parsed.parse(request);
    parsed.version?;
    Some(route(parsed.method?, parsed.path?))
}

/// A method and a path, without the query, and with `*` for each segment that looks like an identifier.
pub(super) fn route(method: &str, target: &str) -> String {
    let is_version = |segment: &str| segment.strip_prefix('v').is_some_and(|number| number.parse::<u8>().is_ok());
    let segments = target.split('?').next().unwrap_or_default().split('/');
    let segments = segments.map(|it| if is_version(it) || !(is_value(it) || it.contains('@')) { it } else { "*" });
    format!("{method} {}", Vec::from_iter(segments).join("/"))
}

fn is_value(word: &str) -> bool {
    word.contains(|c: char| c.is_ascii_digit()) || word.split(['_', '-']).any(|part| part.len() > MAX_WORD)
}

fn tokens(bytes: &[u8]) -> impl Iterator<Item = &str> {
    // The header of PostgreSQL or MySQL may end in a byte that is a letter.
    let has_header = bytes.get(..5).is_some_and(|header| header.contains(&0));
    let body = if has_header { &bytes[5..] } else { bytes };
    body.split(|byte| !byte.is_ascii_alphanumeric() && !b"_-".contains(byte))
        .filter_map(|word| str::from_utf8(word).ok())
}

/// The words of a message, without its values.
fn words(bytes: &[u8]) -> impl Iterator<Item = &str> {
    tokens(bytes).filter(|word| word.len() > 1 && !is_value(word))
}

/// What is the same for messages that differ only in their values. A zero stays, since it tells an idle poll from one
/// that has found work.
pub(super) fn shape(bytes: &[u8]) -> String {
    let of_http = http_name(bytes).or_else(|| Some(http_status(bytes)?.to_string()));
    let kept = tokens(bytes).filter(|word| *word == "0" || (word.len() > 1 && !is_value(word)));
    of_http.unwrap_or_else(|| Vec::from_iter(kept.take(24)).join(" "))
}

/// A short name for a request.
pub(super) fn name(request: &[u8]) -> String {
    let known = http_name(request).or_else(|| sql_write(request));
    let name = known.unwrap_or_else(|| Vec::from_iter(words(request).take(2)).join(" "));
    if name.is_empty() { "a message".to_owned() } else { name }
}

/// The beginning of a statement that changes rows, such as `INSERT INTO orders`.
pub(super) fn sql_write(request: &[u8]) -> Option<String> {
    let (_, length) = SQL_WRITES.iter().find(|(verb, _)| begins_with(request, &[verb]) && request.contains(&0))?;
    Some(Vec::from_iter(words(request).take(*length)).join(" "))
}

pub(super) fn begins_with(request: &[u8], commands: &[&str]) -> bool {
    words(request).next().is_some_and(|first| commands.iter().any(|command| first.eq_ignore_ascii_case(command)))
}

pub(super) fn classify(request: &[u8], reply: &[u8]) -> Class {
    let is_postgres_login = reply.len() == 1 || reply.starts_with(b"R\0\0");
    // A reply to a command of MySQL has the sequence number 1, and those in the handshake have others.
    let is_mysql_login = matches!(reply, [1..=255, 0, 0, 2..=6, ..]);
    // The first word of a binary message may be any value.
    let is_greeting = !request.contains(&0) && begins_with(request, &HANDSHAKES);
    if request.is_empty() || is_postgres_login || is_mysql_login || is_greeting {
        return Class::Routine;
    }
    let is_write = match reply {
        [message @ .., state] if message.ends_with(READY_FOR_QUERY) => {
            let mut tags = SQL_WRITES.iter().map(|(verb, _)| *verb).chain(["COMMIT"]);
            *state == b'I' && tags.any(|tag| contains(message, tag.as_bytes()))
        }
        // An OK packet of MySQL has the number of rows. The lowest bit of its status is set within a transaction.
        [_, 0, 0, 1, 0, 1..=250, 0..=250, status, ..] => status & 1 == 0,
        [_, 0, 0, 1, kind, rows, ..] => begins_with(request, &["COMMIT"]) || (*kind == 0 && *rows > 0),
        // This is the farewell of a binary protocol.
        [] if words(request).next().is_none() => return Class::Routine,
        _ => !begins_with(request, &READS),
    };
    if is_write { Class::Write } else { Class::Other }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_is_a_write_only_where_it_becomes_durable() {
        let insert = b"Q\0\0\0RINSERT INTO \"orders\" VALUES (1)\0";
        assert_eq!(name(insert), "INSERT INTO orders");
        assert_eq!(classify(insert, b"C\0\0\0\x0fINSERT 0 1\0Z\0\0\0\x05I"), Class::Write);
        assert_eq!(classify(insert, b"C\0\0\0\x0fINSERT 0 1\0Z\0\0\0\x05T"), Class::Other);
        assert_eq!(classify(b"\x07\0\0\0\x03COMMIT", b"\x07\0\0\x01\0\0\0\x02\0\0\0"), Class::Write);
        assert_eq!(classify(b"*2\r\n$3\r\nget\r\n$1\r\nk\r\n", b"$-1\r\n"), Class::Other);
        assert_eq!(classify(b"*1\r\n$4\r\nPING\r\n", b"+PONG\r\n"), Class::Routine);
    }

    #[test]
    fn a_request_of_http_is_named_without_its_values() {
        let request = b"PUT /api/v1/carts/cart-7f?x=1 HTTP/1.1\r\nHost: a\r\n\r\n";
        assert_eq!(name(request), "PUT /api/v1/carts/*");
        assert_eq!(Status::of(request, b"HTTP/1.0 404 No\r\n"), Status::Answer("404".to_owned()));
        let of_graphql = |body: &str| Status::of_http("POST /graphql", 200, body.as_bytes()).to_string();
        assert_eq!(
            [r#"{"data": 1}"#, r#"{"errors": [ {} ]}"#, "gzip"].map(of_graphql),
            ["200", "200 with errors", "an unknown status"]
        );
        assert_eq!(Status::of(request, b""), Status::none());
    }
}
