//! Compares the decoding of real gRPC traffic with that of tshark.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use e2e::{assert_has, run};
use protocols::{Connection, Content, Part, Side, Status};
use serde_json::Value;

use super::{codecs, text};

/// The fields of tshark that are compared, and the header `grpc-status`.
const COMPARED: [&str; 5] =
    ["http2.headers.path", "protobuf.field.number", "http2.rst_stream.error", "http2.goaway.error", "grpc-status"];
const INPUTS: [&str; 6] =
    ["tcp.stream", "tcp.dstport", "tcp.seq", "tcp.payload", "http2.header.name", "http2.header.value"];

fn tshark(capture: &Path, configure: impl FnOnce(&mut Command) -> &mut Command) -> String {
    run(configure(Command::new("tshark").arg("-r").arg(capture))).expect_success().out
}

/// The segments with data, as their senders saw them.
fn packets(capture: &Path, port: &str) -> Vec<Value> {
    let sent = tempfile::NamedTempFile::new().unwrap();
    tshark(capture, |command| command.args(["-Y", "frame.packet_flags_direction == 2", "-w"]).arg(sent.path()));
    let fields = COMPARED[..4].iter().chain(&INPUTS).flat_map(|field| ["-e", field]);
    let json = tshark(sent.path(), |command| {
        command.args(["-Y", "tcp.len > 0", "-T", "json", "-d", &format!("tcp.port=={port},http2")]).args(fields)
    });
    serde_json::from_str(&json).unwrap()
}

fn theirs<'a>(packet: &'a Value, field: &str) -> Vec<&'a str> {
    if field == "grpc-status" {
        let headers = theirs(packet, "http2.header.name").into_iter().zip(theirs(packet, "http2.header.value"));
        return headers.filter(|(name, _)| *name == field).map(|(_, value)| value).collect();
    }
    packet["_source"]["layers"][field].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

fn ours(part: &Part, field: &str) -> Vec<String> {
    match (field, &part.content) {
        ("http2.headers.path", Content::Request) => vec![format!("/{}", part.endpoint.as_ref().unwrap().name())],
        ("protobuf.field.number", Content::Message(text)) => outer_field_numbers(text),
        ("http2.rst_stream.error", Content::Status(Status::Reset(code))) => vec![code.0.to_string()],
        ("http2.goaway.error", Content::GoAway { code, .. }) => vec![code.0.to_string()],
        ("grpc-status", Content::Status(Status::Grpc { code, .. })) => vec![code.0.to_string()],
        _ => Vec::new(),
    }
}

/// Without a schema, tshark does not look into nested messages.
fn outer_field_numbers(message: &str) -> Vec<String> {
    let mut numbers = Vec::new();
    let mut depth = 0;
    for word in message.split(' ') {
        depth += word.matches('{').count();
        if depth == 1 && word.ends_with(':') {
            numbers.push(word.trim_matches(['{', ':']).to_owned());
        }
        depth -= word.matches('}').count();
    }
    numbers
}

/// Asserts that both decoders agree on each packet of an exported run. Returns the texts of the requests and replies.
pub(crate) fn assert_agreement(capture: &Path, port: &str) -> String {
    let mut connections = BTreeMap::new();
    let mut next_seqs = BTreeMap::new();
    for packet in &packets(capture, port) {
        let stream: u32 = theirs(packet, "tcp.stream")[0].parse().unwrap();
        let side = if theirs(packet, "tcp.dstport") == [port] { Side::Caller } else { Side::Callee };
        let hex = theirs(packet, "tcp.payload")[0].replace(':', "");
        let bytes = (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap());

        let seq: usize = theirs(packet, "tcp.seq")[0].parse().unwrap();
        let next_seq = next_seqs.entry((stream, side as usize)).or_insert(seq);
        let new_bytes = Vec::from_iter(bytes.skip(*next_seq - seq));
        *next_seq += new_bytes.len();
        if new_bytes.is_empty() {
            continue;
        }

        let (connection, all) = connections.entry(stream).or_insert((Connection::new(Some(codecs())), Vec::new()));
        let parts = connection.read(side, &new_bytes);
        for field in COMPARED {
            let decoded = Vec::from_iter(parts.iter().flat_map(|part| ours(part, field)));
            assert_eq!(decoded, theirs(packet, field), "{field} in {packet}");
        }
        all.extend(parts);
    }
    let texts = connections.values().flat_map(|(_, parts)| [text(parts, Side::Caller), text(parts, Side::Callee)]);
    Vec::from_iter(texts).join("\n")
}

/// The capture was exported from a cluster test of a small store on tonic 0.14. It has all four kinds of call, two that
/// overlap, an error, a timeout, gzip, a header that needs `CONTINUATION`, and a graceful shutdown.
#[test]
#[ignore = "needs tshark: .ci/run tshark"]
fn tshark_agrees_on_the_traffic_of_tonic() {
    let capture = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/protocols/tonic.pcapng");
    let expected = [
        r#"Store/Put {1: "colour", 2: -7};"#,
        r#"Store/Get: NOT_FOUND "no key größe""#,
        r#"Store/Sleep: OK {1: "slow", 2: 50}; Store/Sleep: OK {1: "fast", 2: 10}"#,
        r#"Store/Sleep {1: "late", 2: 900} RST_STREAM CANCEL"#,
        r#"Store/Upload {1: "a", 2: 1} {1: "b", 2: 2} END_STREAM"#,
        r#"Store/List: {1: "a", 2: 1} {1: "b", 2: 2} {1: "colour", 2: -7} OK"#,
        r#"Store/Echo {1: "ping"}; Store/Echo {1: "pong"}"#,
        r#"Store/Get: OK {1: "colour", 2: -7}"#,
        "(3000 bytes), 2: 1}",
        "GOAWAY NO_ERROR",
    ];
    assert_has(&assert_agreement(Path::new(capture), "50051"), &expected);
}
