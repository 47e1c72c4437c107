//! PostgreSQL's protocol. A message has a tag of one byte, and four bytes of length that count themselves.

use crate::sql;
use crate::status::Status;
use crate::words::contains;

/// `ReadyForQuery` without its last byte, which is `I` outside of a transaction.
const READY_FOR_QUERY: &[u8] = b"Z\0\0\0\x05";

/// Removes the first message from some bytes, and returns its tag and its body.
fn take_message<'a>(bytes: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let ([tag, length @ ..], rest) = bytes.split_first_chunk::<5>()?;
    let body_length = (u32::from_be_bytes(*length) as usize).checked_sub(length.len())?;
    let (body, rest) = rest.split_at_checked(body_length)?;
    *bytes = rest;
    Some((*tag, body))
}

/// The bodies with a NUL between them, if the bytes are a sequence of whole messages.
pub(crate) fn bodies(mut bytes: &[u8]) -> Option<Vec<u8>> {
    let mut bodies = Vec::new();
    while !bytes.is_empty() {
        let (_, body) = take_message(&mut bytes)?;
        bodies.push(body);
    }
    Some(bodies.join(&0))
}

/// The server answers the request for TLS with one byte, and a login with a message of type `R`.
pub(crate) fn is_login(reply: &[u8]) -> bool {
    reply.len() == 1 || reply.starts_with(b"R\0\0")
}

/// Whether a reply confirms a durable change, or `None` if it is not from PostgreSQL.
pub(crate) fn is_write(reply: &[u8]) -> Option<bool> {
    let (state, rest) = reply.split_last()?;
    // The server names each command that it has completed.
    let completions = rest.strip_suffix(READY_FOR_QUERY)?;
    let mut commands = sql::WRITES.iter().map(|(verb, _)| *verb).chain(["COMMIT"]);
    Some(*state == b'I' && commands.any(|command| contains(completions, command.as_bytes())))
}

/// Whether a reply has the `CommandComplete` of a statement that changes rows, even within a transaction.
pub(crate) fn completes_write(reply: &[u8]) -> bool {
    // The middle of a long reply may be missing, so its messages cannot be followed from the beginning.
    (0..reply.len()).any(|start| match &reply[start..] {
        [b'C', 0, 0, 0, _length, tag @ ..] => sql::WRITES.iter().any(|(verb, _)| tag.starts_with(verb.as_bytes())),
        _ => false,
    })
}

/// Whether a request begins with `Bind`.
pub(crate) fn is_bind(request: &[u8]) -> bool {
    request.starts_with(b"B\0")
}

pub(crate) fn status(mut reply: &[u8]) -> Option<Status> {
    loop {
        match take_message(&mut reply)? {
            (b'E', fields) => return error(fields),
            (b'Z', [_state]) if reply.is_empty() => return Some(Status::SqlOk),
            _ => {}
        }
    }
}

/// Reads an `ErrorResponse`. Each of its fields is a C string whose first byte is its type.
fn error(fields: &[u8]) -> Option<Status> {
    let fields = String::from_utf8_lossy(fields);
    let field = |kind: char| fields.split('\0').find_map(|field| field.strip_prefix(kind));
    let message = match field('D') {
        Some(detail) => format!("{}. {detail}", field('M')?),
        None => field('M')?.to_owned(),
    };
    Some(Status::SqlError { code: field('C')?.to_owned(), message })
}
