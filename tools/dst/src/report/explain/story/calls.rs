//! The calls between the services of an application, which are recovered from its TCP segments.
//!
//! No protocol is decoded. A request is what the end that has opened a connection sends until the other end sends, and
//! the reply lasts until the next request.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::LazyLock;

use regex_lite::Regex;
use seedbed::Addr;
use seedbed::trace::{Kind, Record, Segment};

use crate::base::text;

/// A request with its reply. The handshake of a connection is a call whose request has no bytes.
pub(super) struct Call {
    pub caller: Addr,
    pub callee: Addr,
    /// The address to which the caller has connected.
    pub address: SocketAddr,
    pub request: Transfer,
    pub reply: Option<Transfer>,
    /// The index of the previous call on the connection.
    pub previous: Option<usize>,
}

/// Consecutive data in one direction.
#[derive(Default)]
pub(super) struct Transfer {
    /// The sending of the first segment.
    pub event: usize,
    pub bytes: Vec<u8>,
    /// The [`printable`] parts of the bytes.
    pub text: String,
    /// Whether the last byte has reached an open socket.
    pub has_arrived: bool,
}

impl Call {
    /// The event of the reply, or else of the request.
    pub(super) fn end(&self) -> usize {
        self.reply.as_ref().unwrap_or(&self.request).event
    }

    /// Whether the caller has got no reply.
    pub(super) fn has_failed(&self) -> bool {
        self.reply.as_ref().is_none_or(|reply| !reply.has_arrived)
    }

    /// The texts of the request and of the reply.
    pub(super) fn texts(&self) -> [&str; 2] {
        [&self.request.text, self.reply.as_ref().map_or("", |reply| &reply.text)]
    }
}

/// The calls between different nodes, in the order of their beginnings.
pub(super) fn of(records: &[Record]) -> Vec<Call> {
    let mut calls: Vec<Call> = Vec::new();
    let mut listeners = BTreeSet::new();
    // The latest call on each connection, and the end of the data that has been sent in each direction.
    let mut latest = BTreeMap::new();
    let mut ends = BTreeMap::new();
    for (event, record) in records.iter().enumerate() {
        let Some(message) = record.message().filter(|it| it.from.node != it.to.node) else { continue };
        let Some(segment) = message.segment.filter(|it| it.len > 0 || it.is_syn()) else { continue };
        let from = message.from;
        let to = message.to;
        let Segment { seq, len, .. } = segment;
        let opens = segment.is_syn() && segment.ack == 0;
        listeners.extend(opens.then_some(to));
        // The recording of a long run may lack the handshake.
        let is_request = listeners.contains(&to) || (!listeners.contains(&from) && to.port < from.port);
        let connection = if is_request { (from, to) } else { (to, from) };
        let end = ends.entry((from, to)).or_insert(seq);
        let is_new = record.kind == Kind::Send && (segment.is_syn() || seq.wrapping_add(len) > *end);

        let previous: Option<usize> = latest.get(&connection).copied().filter(|_| !opens);
        if is_new && is_request && previous.is_none_or(|it| calls[it].reply.is_some()) {
            let address = (segment.destination, to.port).into();
            let request = Transfer { event, ..Transfer::default() };
            latest.insert(connection, calls.len());
            calls.push(Call { caller: from, callee: to, address, request, reply: None, previous });
        }
        let Some(call) = latest.get(&connection).map(|it| &mut calls[*it]) else { continue };
        if is_new && !is_request {
            call.reply.get_or_insert(Transfer { event, ..Transfer::default() });
        }
        let Some(transfer) = (if is_request { Some(&mut call.request) } else { call.reply.as_mut() }) else { continue };
        if is_new {
            transfer.bytes.extend(message.payload.iter().skip(end.saturating_sub(seq) as usize));
            transfer.has_arrived = false;
            *end = seq.wrapping_add(len);
        } else if record.kind == Kind::Recv && seq.wrapping_add(len) == *end {
            let answer = records.get(event + 1).filter(|next| next.kind == Kind::Send).and_then(Record::message);
            transfer.has_arrived |=
                !answer.is_some_and(|it| it.to == from && it.segment.is_some_and(|segment| segment.is_reset()));
        }
    }
    for transfer in calls.iter_mut().flat_map(|call| call.reply.iter_mut().chain([&mut call.request])) {
        transfer.text = printable(&transfer.bytes);
    }
    calls
}

/// The text in some bytes, much as strings(1) finds it, or their number if they are encrypted or compressed.
///
/// Framing would leave no room for the content. So lines that are only a header or a length are left out, and so are
/// lone characters in binary data, which are mostly tags. A digit that follows its length is a value, and stays.
fn printable(bytes: &[u8]) -> String {
    static FRAMING: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"^([*$]\d+|[A-Za-z][\w-]*: .*)\r\n").expect("it is valid"));
    let text = String::from_utf8_lossy(bytes);
    if text.matches(char::REPLACEMENT_CHARACTER).count() * 3 > bytes.len() {
        return format!("<{}>", text::count(bytes.len() as u64, "byte"));
    }
    let is_framing = |line: &str| line.len() < text.len() && line.ends_with("\r\n") && FRAMING.is_match(line);
    let content = String::from_iter(text.split_inclusive('\n').filter(|line| !is_framing(line)));
    let is_unprintable = |c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER;
    let is_binary = bytes.contains(&0);
    let mut follows_one = false;
    let mut words = Vec::new();
    for piece in content.split_inclusive(is_unprintable) {
        let run = piece.trim_end_matches(is_unprintable);
        if !is_binary || run.len() > 1 || (follows_one && run.contains(char::is_numeric)) {
            words.extend(run.split_whitespace());
        }
        follows_one = piece.ends_with('\x01');
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::printable;

    #[test]
    fn content_stays_and_framing_goes() {
        assert_eq!(printable(b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"), "GET k");
        assert_eq!(printable(b"*0\r\n"), "*0");
        assert_eq!(printable(b"HTTP/1.1 500 Oops\r\nServer: x\r\n\r\nerror: no\n"), "HTTP/1.1 500 Oops error: no");
        assert_eq!(printable(b"2\0\0\0\x04D\0\x017\0C\0\0\0\x0dSELECT 1\0Z\0\0\0\x05I"), "7 SELECT 1");
        assert_eq!(printable(b"\x17\x03ab\xff\x91\xfe\x80"), "<8 bytes>");
    }
}
