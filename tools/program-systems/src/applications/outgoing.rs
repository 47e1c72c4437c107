//! The *outgoing calls* of an application: the mails and the HTTP writes that a service without a dump has accepted.
//!
//! Nothing shows what such a service has stored, so the calls stand for its data. Those with one name form a table,
//! and each is a row of it. A service that itself calls others is left out, because the effect shows further on.

use std::collections::BTreeSet;

use percent_encoding::percent_decode_str;
use protocols::{Call, Class};
use seedbed::NodeId;
use serde_json::{Map, Value, json};

use super::effects::{Dump, Kind, Table};
use super::http::{MAX_BYTES, MAX_HEADERS};
use super::{suite, traffic};
use crate::servers::config::params::Params;
use crate::servers::wire::http::body::Codings;

/// A header or a field with this in its name is an idempotency key.
const IDEMPOTENCY: &str = "idempoten";

/// The methods that have the same effect however often they are repeated: see section 9.2.2 of RFC 9110.
const IDEMPOTENT_METHODS: [&str; 2] = ["PUT", "DELETE"];

/// A call that its service has accepted.
struct Accepted {
    row: Value,
    /// Calls with equal keys count once.
    key: Option<String>,
}

/// Returns those of some calls that are outgoing, as a dump. `relays` are the servers that call others.
pub(super) fn dump(calls: &[traffic::Call], params: &Params, relays: &BTreeSet<NodeId>) -> Dump {
    let suite = suite(params);
    let mut dump = Dump::default();
    let mut seen = BTreeSet::new();
    for call in calls.iter().filter(|call| !call.is_from_suite && !relays.contains(&call.callee.node)) {
        let callee = &params.nodes()[call.callee.node.index()];
        if !params.roles[&callee.role].dump.is_empty() {
            continue;
        }
        let Some(Accepted { row, key }) = mail(&call.decoded).or_else(|| http_write(&call.decoded)) else { continue };

        let kind = if suite.at_least_once.contains(&callee.role) { Kind::RepeatableCalls } else { Kind::Calls };
        let table = Table { server: callee.name.clone(), name: call.decoded.name(), kind };
        let is_first = key.is_none_or(|key| seen.insert((table.clone(), key)));
        if is_first && !suite.is_read(&table.name) {
            dump.add(table, &row.to_string());
        }
    }
    dump
}

/// The row of a mail has its recipients and its subject. Its body has encoded dates and links, which no mask can find.
fn mail(call: &Call) -> Option<Accepted> {
    if !call.is_mail() || !call.reply().starts_with(b"250") {
        return None;
    }
    let text = String::from_utf8_lossy(call.request());
    let fields = text.lines().take_while(|line| !line.is_empty()).filter_map(|line| line.split_once(": "));
    let fields = fields.map(|(name, value)| (name.to_ascii_lowercase(), Value::from(value)));
    let row = Map::from_iter(fields.filter(|(name, _)| name == "to" || name == "subject"));
    Some(Accepted { row: row.into(), key: None })
}

/// The row of an HTTP/1 write has its target, and its body if that is JSON or a form.
fn http_write(call: &Call) -> Option<Accepted> {
    let is_accepted = matches!(call.status(), protocols::Status::Http(200..300));
    if !is_accepted || !call.is_http1() || call.class() != Class::Write {
        return None;
    }

    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut request = httparse::Request::new(&mut headers);
    // If the call has lost the middle of very long headers, the method and the target are still there.
    let body = match request.parse(call.request()) {
        Ok(httparse::Status::Complete(end)) => Codings::of(request.headers).decode(&call.request()[end..], MAX_BYTES),
        _ => Vec::new(),
    };
    let body = String::from_utf8_lossy(&body);
    let header = |part: &str| {
        let header = request.headers.iter().find(|header| header.name.to_ascii_lowercase().contains(part))?;
        Some(String::from_utf8_lossy(header.value).into_owned())
    };
    let is_form = header("content-type").is_some_and(|kind| kind.contains("x-www-form-urlencoded"));
    let fields = json_fields(&body).or_else(|| is_form.then(|| form_fields(&body))).unwrap_or_default();

    let target = request.path?;
    let key = header(IDEMPOTENCY)
        .filter(|key| !key.is_empty())
        .or_else(|| key_among(&fields))
        .or_else(|| IDEMPOTENT_METHODS.contains(&request.method?).then(|| format!("{target} {body}")));
    let row = if fields.is_empty() { json!({ "target": target }) } else { json!({ "target": target, "body": fields }) };
    Some(Accepted { row, key })
}

/// The idempotency key in a body, at any depth. One that is null or empty has not been set.
fn key_among(fields: &Map<String, Value>) -> Option<String> {
    fields.iter().find_map(|(name, value)| match value {
        Value::Object(inner) => key_among(inner),
        Value::Null => None,
        _ => (name.to_ascii_lowercase().contains(IDEMPOTENCY) && value != "").then(|| value.to_string()),
    })
}

/// The fields of a JSON object. Other text may surround it, as when a long chunk has lost its middle, and so runs on
/// into the end of the body.
fn json_fields(body: &str) -> Option<Map<String, Value>> {
    serde_json::from_str(body.get(body.find('{')?..=body.rfind('}')?)?).ok()
}

fn form_fields(body: &str) -> Map<String, Value> {
    let decode = |text: &str| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned();
    let pairs = body.split('&').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (decode(name), decode(value).into())).collect()
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::{GzEncoder, ZlibEncoder};
    use protocols::{Content, KEPT_BYTES, Part, Side};

    use super::*;
    use crate::codecs::Libraries;

    const CHARGE: &[u8] = br#"{"cents": 10, "idempotency_key": "k1"}"#;
    const CHUNKED: &str = "Transfer-Encoding: chunked";

    fn accepted(method: &str, headers: &str, body: &[u8]) -> Accepted {
        let request = [format!("{method} /charges HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes(), body].concat();
        let mut call = Call::new(&Libraries);
        for (side, bytes) in [(Side::Caller, request), (Side::Callee, b"HTTP/1.1 200 OK\r\n\r\n".to_vec())] {
            call.add(&Part { call: Some(1), side, endpoint: None, content: Content::Bytes(bytes) });
        }
        http_write(&call).unwrap()
    }

    fn chunked(body: &[u8], size: usize) -> Vec<u8> {
        let frame = |chunk: &[u8]| [format!("{:x}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat();
        body.chunks(size).flat_map(frame).chain(*b"0\r\n\r\n").collect()
    }

    fn assert_is_the_charge(headers: &str, body: &[u8]) {
        let Accepted { row, key } = accepted("POST", headers, body);
        assert_eq!(row, json!({ "target": "/charges", "body": { "cents": 10, "idempotency_key": "k1" } }), "{headers}");
        assert_eq!(key.as_deref(), Some(r#""k1""#), "{headers}");
    }

    #[test]
    fn a_chunked_body_has_its_fields_and_its_key() {
        for size in (1..=CHARGE.len()).rev() {
            assert_is_the_charge(CHUNKED, &chunked(CHARGE, size));
        }
    }

    #[test]
    fn a_compressed_body_has_its_fields_and_its_key() {
        // A short text would be stored as it is.
        let padded = [CHARGE, &[b' '; 1000]].concat();
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(&padded).unwrap();
        let gzip = gzip.finish().unwrap();
        assert_is_the_charge("Content-Encoding: gzip", &gzip);
        assert_is_the_charge(&format!("Content-Encoding: gzip\r\n{CHUNKED}"), &chunked(&gzip, 7));

        let mut zlib = ZlibEncoder::new(Vec::new(), Compression::fast());
        zlib.write_all(&padded).unwrap();
        assert_is_the_charge("Content-Encoding: deflate", &zlib.finish().unwrap());
    }

    #[test]
    fn a_chunked_form_has_its_fields() {
        let headers = format!("Content-Type: application/x-www-form-urlencoded\r\n{CHUNKED}");
        let row = accepted("POST", &headers, &chunked(b"cents=10&to=a+b", 7)).row;
        assert_eq!(row["body"], json!({ "cents": "10", "to": "a b" }));
    }

    #[test]
    fn equal_puts_count_once_whatever_their_chunks() {
        let key = |body: &[u8], size| accepted("PUT", CHUNKED, &chunked(body, size)).key.unwrap();
        assert_eq!(key(b"green", 2), key(b"green", 3));
        assert_ne!(key(b"green", 2), key(b"great", 2));
    }

    #[test]
    fn a_body_that_has_lost_the_middle_of_a_text_keeps_its_key() {
        let body = json!({ "document": "x".repeat(KEPT_BYTES), "idempotency_key": 7 }).to_string();
        let key = accepted("POST", CHUNKED, &chunked(body.as_bytes(), body.len())).key;
        assert_eq!(key.as_deref(), Some("7"));
    }
}
