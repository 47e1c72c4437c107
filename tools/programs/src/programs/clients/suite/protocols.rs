//! Guesses the name and the class of a call between services from its first bytes.
//!
//! HTTP/1, PostgreSQL, MySQL and Redis are recognized. A name, such as `INSERT INTO orders`, appears in reports, and a
//! [`Class`] decides how early faults are tried at the call. Faults are also tried in a protocol that is unknown or
//! encrypted.
//!
//! A message is split into *tokens* at punctuation. A token that may differ between executions, such as a number or a
//! random name, is a *value*. The other tokens are *words*.

/// The most bytes of a request or a reply that are looked at.
pub(super) const KEPT_BYTES: usize = 4096;

/// A longer word is taken for a random name.
const MAX_WORD: usize = 24;

/// The most tokens in a [`shape`].
const SHAPE_TOKENS: usize = 24;

/// The length of the header of a message of PostgreSQL or MySQL, including the byte for its type.
const HEADER_BYTES: usize = 5;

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

pub(super) fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// The code of a reply that begins like `HTTP/1.1 200`.
pub(super) fn http_status(reply: &[u8]) -> Option<u16> {
    let rest = reply.strip_prefix(b"HTTP/1.")?;
    // The minor version and a space precede the three digits.
    let code = str::from_utf8(rest.get(2..5)?).ok()?;
    code.parse().ok()
}

/// The [`route`] of a request of HTTP/1.
pub(super) fn http_name(request: &[u8]) -> Option<String> {
    let mut parsed = httparse::Request::new(&mut []);
    // The first line is parsed before the lack of room for headers is noticed.
    _ = parsed.parse(request);
    let httparse::Request { method: Some(method), path: Some(path), version: Some(_), .. } = parsed else {
        return None;
    };
    Some(route(method, path))
}

/// A method and a path, without the query, and with `*` for each segment that looks like an identifier.
pub(super) fn route(method: &str, target: &str) -> String {
    let path = target.split('?').next().unwrap_or_default();
    let segments: Vec<&str> =
        path.split('/').map(|segment| if is_identifier(segment) { "*" } else { segment }).collect();
    format!("{method} {}", segments.join("/"))
}

/// Whether a segment of a path is a value or an email address. The version of an API, such as `v1`, is neither.
fn is_identifier(segment: &str) -> bool {
    let is_version = segment.strip_prefix('v').is_some_and(|number| number.parse::<u8>().is_ok());
    !is_version && (is_value(segment) || segment.contains('@'))
}

fn is_word(token: &str) -> bool {
    token.len() > 1 && !is_value(token)
}

fn is_value(word: &str) -> bool {
    word.contains(|c: char| c.is_ascii_digit()) || word.split(['_', '-']).any(|part| part.len() > MAX_WORD)
}

fn tokens(bytes: &[u8]) -> impl Iterator<Item = &str> {
    // The header of PostgreSQL or MySQL may end in a byte that is a letter.
    let has_header = bytes.get(..HEADER_BYTES).is_some_and(|header| header.contains(&0));
    let body = if has_header { &bytes[HEADER_BYTES..] } else { bytes };
    body.split(|byte| !byte.is_ascii_alphanumeric() && !b"_-".contains(byte))
        .filter_map(|word| str::from_utf8(word).ok())
}

/// The words of a message, without its values.
pub(super) fn words(bytes: &[u8]) -> impl Iterator<Item = &str> {
    tokens(bytes).filter(|token| is_word(token))
}

/// Returns a text that is equal for messages which differ only in their values. A zero is kept, since it distinguishes
/// an idle poll from one that has found work.
pub(super) fn shape(bytes: &[u8]) -> String {
    if let Some(name) = http_name(bytes) {
        return name;
    }
    if let Some(code) = http_status(bytes) {
        return code.to_string();
    }
    let kept = tokens(bytes).filter(|token| *token == "0" || is_word(token));
    Vec::from_iter(kept.take(SHAPE_TOKENS)).join(" ")
}

/// A short name for a request.
pub(super) fn name(request: &[u8]) -> String {
    let known = http_name(request).or_else(|| sql_write(request));
    let name = known.unwrap_or_else(|| Vec::from_iter(words(request).take(2)).join(" "));
    if name.is_empty() { "a message".to_owned() } else { name }
}

/// The beginning of a statement that changes rows, such as `INSERT INTO orders`.
pub(super) fn sql_write(request: &[u8]) -> Option<String> {
    // The protocols of SQL servers are binary, unlike a `DELETE` of HTTP.
    if !request.contains(&0) {
        return None;
    }
    let (_, length) = SQL_WRITES.iter().find(|(verb, _)| begins_with(request, &[verb]))?;
    Some(Vec::from_iter(words(request).take(*length)).join(" "))
}

pub(super) fn begins_with(request: &[u8], commands: &[&str]) -> bool {
    words(request).next().is_some_and(|first| commands.iter().any(|command| first.eq_ignore_ascii_case(command)))
}

pub(super) fn classify(request: &[u8], reply: &[u8]) -> Class {
    // PostgreSQL answers the request for TLS with one byte, and a login with a message of type `R`.
    let is_postgres_login = reply.len() == 1 || reply.starts_with(b"R\0\0");
    // A packet of MySQL begins with three bytes of length and a sequence number. That number is 1 in the reply to a
    // command, and higher during the login.
    let is_mysql_login = matches!(reply, [1..=255, 0, 0, 2..=6, ..]);
    // Only a text protocol has these commands. In a binary message, which has NUL bytes, the word could be data.
    let is_greeting = !request.contains(&0) && begins_with(request, &HANDSHAKES);
    // A binary protocol ends a connection with a message that has no words, and gets no reply.
    let is_farewell = reply.is_empty() && words(request).next().is_none();

    if request.is_empty() || is_postgres_login || is_mysql_login || is_greeting || is_farewell {
        Class::Routine
    } else if is_write(request, reply) {
        Class::Write
    } else {
        Class::Other
    }
}

/// Whether a call makes a change durable. In an unknown protocol, any call may do so.
fn is_write(request: &[u8], reply: &[u8]) -> bool {
    match reply {
        // PostgreSQL names the command that it has completed, and then the state of the transaction.
        [message @ .., state] if message.ends_with(READY_FOR_QUERY) => {
            let mut tags = SQL_WRITES.iter().map(|(verb, _)| *verb).chain(["COMMIT"]);
            *state == b'I' && tags.any(|tag| contains(message, tag.as_bytes()))
        }
        // A packet of MySQL has three bytes of length, a sequence number and a kind. In an OK packet (kind 0), the
        // number of changed rows and the last id follow, in one byte each if they are at most 250. The lowest bit of
        // the status is set within a transaction.
        [_length, 0, 0, 1, 0, 1..=250, 0..=250, status, ..] => status & 1 == 0,
        // In any other reply of MySQL, the status is not examined. A commit counts, and so does any changed row.
        [_length, 0, 0, 1, kind, rows, ..] => begins_with(request, &["COMMIT"]) || (*kind == 0 && *rows > 0),
        _ => !begins_with(request, &READS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_is_a_write_only_where_it_becomes_durable() {
        // PostgreSQL: the last byte of the reply is `I` after an autocommit, and `T` within a transaction.
        let insert = b"Q\0\0\0RINSERT INTO \"orders\" VALUES (1)\0";
        assert_eq!(name(insert), "INSERT INTO orders");
        assert_eq!(classify(insert, b"C\0\0\0\x0fINSERT 0 1\0Z\0\0\0\x05I"), Class::Write);
        assert_eq!(classify(insert, b"C\0\0\0\x0fINSERT 0 1\0Z\0\0\0\x05T"), Class::Other);

        // MySQL: a commit, and its OK packet.
        assert_eq!(classify(b"\x07\0\0\0\x03COMMIT", b"\x07\0\0\x01\0\0\0\x02\0\0\0"), Class::Write);

        // Redis: a read, and a check of the connection.
        assert_eq!(classify(b"*2\r\n$3\r\nget\r\n$1\r\nk\r\n", b"$-1\r\n"), Class::Other);
        assert_eq!(classify(b"*1\r\n$4\r\nPING\r\n", b"+PONG\r\n"), Class::Routine);
    }

    #[test]
    fn a_request_of_http_is_named_without_its_values() {
        let request = b"PUT /api/v1/carts/cart-7f?x=1 HTTP/1.1\r\nHost: a\r\n\r\n";
        assert_eq!(name(request), "PUT /api/v1/carts/*");
    }
}
