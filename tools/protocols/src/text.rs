//! Renders parts as one line of text.

use crate::part::{Content, Endpoint, Part, Side};
use crate::status::Status;
use crate::{mysql, postgres};

/// [`summarize`] reads at most this many bytes of each call.
const SUMMARY_BYTES: usize = 2048;
/// It shows binary data of up to this length in hexadecimal.
const SHORT_BYTES: usize = 48;

/// The content of some parts from one side, without framing and headers. It is empty for binary data without any text.
///
/// A gRPC request looks like `KV/Put {1: "k"}`, and its reply like `KV/Put: OK {}`. Semicolons separate several calls.
/// Routine parts are named only if there are no others.
pub fn describe<'a>(parts: impl IntoIterator<Item = &'a Part>) -> String {
    describe_calls(parts.into_iter().collect(), printable)
}

/// Like [`describe`], but reads only the beginning of long data, and gives the size of data without any text.
/// Short binary data is in hexadecimal.
pub fn summarize<'a>(parts: impl IntoIterator<Item = &'a Part>) -> String {
    describe_calls(parts.into_iter().collect(), |bytes| {
        let is_sql = || postgres::bodies(bytes).is_some() || sql_status(bytes).is_some();
        if bytes.len() <= SHORT_BYTES && bytes.iter().any(|byte| *byte < b'\t') && !is_sql() {
            return hexadecimal(bytes);
        }
        let start = &bytes[..bytes.len().min(SUMMARY_BYTES)];
        match strings(start) {
            Some(text) if !text.is_empty() && start.len() < bytes.len() => text + "…",
            Some(text) if !text.is_empty() => text,
            _ => sql_status(bytes).map_or_else(|| size(bytes), |status| status.to_string()),
        }
    })
}

fn describe_calls(mut parts: Vec<&Part>, describe_bytes: fn(&[u8]) -> String) -> String {
    if parts.iter().all(|part| part.is_routine()) {
        parts.dedup();
    } else {
        parts.retain(|part| !part.is_routine());
    }
    // The frames of concurrent calls may alternate.
    parts.sort_by_key(|part| part.call);
    let calls = parts.chunk_by(|one, next| one.call == next.call);
    Vec::from_iter(calls.map(|parts| describe_call(parts, describe_bytes))).join("; ")
}

fn describe_call(parts: &[&Part], describe_bytes: fn(&[u8]) -> String) -> String {
    let messages = parts.iter().filter(|part| matches!(part.content, Content::Message(_))).count();
    let is_unary = messages <= 1;
    let mut pieces = Vec::new();
    let mut body = Vec::new();
    for part in parts {
        match &part.content {
            Content::Bytes(bytes) => body.extend(bytes),
            Content::Request => {}
            Content::Message(text) => pieces.push(text.clone()),
            Content::End if is_unary && parts[0].content == Content::Request => {}
            Content::End => pieces.push("END_STREAM".to_owned()),
            // In front, the status survives if the line is shortened.
            Content::Status(status @ Status::Grpc { .. }) if is_unary => pieces.insert(0, status.to_string()),
            Content::Status(status) => pieces.push(status.to_string()),
            Content::GoAway { code, reason } if reason.is_empty() => pieces.push(format!("GOAWAY {code}")),
            Content::GoAway { code, reason } => pieces.push(format!("GOAWAY {code} {reason:?}")),
            Content::Routine(name) => pieces.push((*name).to_owned()),
        }
    }
    if !body.is_empty() {
        pieces.push(describe_bytes(&body));
    }
    if let Some(endpoint) = &parts[0].endpoint {
        let colon = if parts[0].side == Side::Callee { ":" } else { "" };
        pieces.insert(0, short_name(endpoint) + colon);
    }
    pieces.join(" ")
}

/// The package of a gRPC service is left out, since it would fill a label.
fn short_name(endpoint: &Endpoint) -> String {
    match endpoint {
        Endpoint::Http { method, target } => format!("{method} {target}"),
        Endpoint::Grpc(method) => method.rsplit('.').next().unwrap_or(method).to_owned(),
    }
}

fn sql_status(bytes: &[u8]) -> Option<Status> {
    postgres::status(bytes).or_else(|| mysql::status(bytes))
}

/// The bytes in hexadecimal, with any text among them in quotes, as in `0000000702 "key" 01`.
fn hexadecimal(bytes: &[u8]) -> String {
    let is_text = |byte: &u8| matches!(byte, b' '..=b'~');
    let mut line = String::new();
    for run in bytes.chunk_by(|one, next| is_text(one) == is_text(next)) {
        if is_text(&run[0]) && run.len() > 1 {
            line += &format!(" \"{}\" ", String::from_utf8_lossy(run));
        } else {
            line.extend(run.iter().map(|byte| format!("{byte:02x}")));
        }
    }
    line.trim().to_owned()
}

fn size(bytes: &[u8]) -> String {
    if bytes.len() == 1 { "<1 byte>".to_owned() } else { format!("<{} bytes>", bytes.len()) }
}

pub(crate) fn printable(bytes: &[u8]) -> String {
    strings(bytes).unwrap_or_else(|| size(bytes))
}

/// Extracts the text from some bytes, much as strings(1) does. Returns `None` if more than a third of them are not
/// UTF-8, since they are then probably encrypted or compressed.
fn strings(bytes: &[u8]) -> Option<String> {
    if let Some(error @ Status::SqlError { .. }) = sql_status(bytes) {
        return Some(error.to_string().replace(char::is_control, " "));
    }
    // The tag of a message is printable, and a byte of its length may be.
    let bodies = postgres::bodies(bytes);
    let text = String::from_utf8_lossy(bodies.as_deref().unwrap_or(bytes));
    if text.matches(char::REPLACEMENT_CHARACTER).count() * 3 > bytes.len() {
        return None;
    }

    let content = without_framing(&text);
    let is_binary = bytes.contains(&0);
    let is_unprintable = |c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER;
    let mut words = Vec::new();
    let mut follows_length_of_one = false;
    for piece in content.split_inclusive(is_unprintable) {
        let characters = piece.trim_end_matches(is_unprintable);
        // A lone character in binary data is usually the tag of a message, and is left out. But a digit that follows
        // the byte 1 is probably a value with its length in front, as PostgreSQL sends the number 7.
        let is_digit_value = follows_length_of_one && characters.contains(char::is_numeric);
        if !is_binary || characters.len() > 1 || is_digit_value {
            words.extend(characters.split_whitespace());
        }
        follows_length_of_one = piece.ends_with('\x01');
    }
    Some(words.join(" "))
}

/// Removes the lines that are only a header (`Server: x`) or a length (`$3`), since they would leave no room for the
/// content. A text of a single line is kept.
fn without_framing(text: &str) -> String {
    text.split_inclusive('\n').filter(|line| line.len() == text.len() || !is_framing(line)).collect()
}

fn is_framing(line: &str) -> bool {
    let Some(line) = line.strip_suffix("\r\n") else { return false };
    if let Some(length) = line.strip_prefix(['*', '$']) {
        return length.parse::<u64>().is_ok();
    }
    let Some((name, _)) = line.split_once(": ") else { return false };
    name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}
