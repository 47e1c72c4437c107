//! HTTP/2 and gRPC, with handmade frames for what common libraries rarely send.

use protocols::Side::{self, Callee, Caller};
use protocols::{Class, Content, Part};

use super::{calls, read, text};

type Write = (Side, Vec<u8>);

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PUSH_PROMISE: u8 = 5;
const GOAWAY: u8 = 7;
const CONTINUATION: u8 = 9;

const END_STREAM: u8 = 0x01;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;

const GRPC: (&str, &str) = ("content-type", "application/grpc");

fn frame(side: Side, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Write {
    let length = (payload.len() as u32).to_be_bytes();
    (side, [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat())
}

/// Encodes each header as a literal that enters the dynamic table.
fn block(headers: &[(&str, &str)]) -> Vec<u8> {
    let string = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
    headers.iter().flat_map(|(name, value)| [vec![0x40], string(name), string(value)].concat()).collect()
}

fn request(stream: u32, path: &str) -> Write {
    frame(Caller, HEADERS, END_HEADERS, stream, &block(&[(":method", "POST"), (":path", path), GRPC]))
}

fn response(stream: u32) -> Write {
    frame(Callee, HEADERS, END_HEADERS, stream, &block(&[(":status", "200"), GRPC]))
}

fn message(side: Side, stream: u32, bytes: &[u8]) -> Write {
    frame(side, DATA, 0, stream, &[&[0][..], &(bytes.len() as u32).to_be_bytes(), bytes].concat())
}

fn trailers(stream: u32, code: &str) -> Write {
    frame(Callee, HEADERS, END_HEADERS | END_STREAM, stream, &block(&[("grpc-status", code)]))
}

fn after_prefaces(writes: &[Write]) -> Vec<Write> {
    [&[frame(Callee, SETTINGS, 0, 0, b""), (Caller, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec())], writes].concat()
}

fn statuses(writes: &[Write]) -> Vec<String> {
    calls(&read(&after_prefaces(writes))).iter().map(|call| call.status().to_string()).collect()
}

/// Two overlapping calls, with every optional part of a frame.
fn unusual_session() -> Vec<Write> {
    let headers = block(&[(":method", "POST"), (":path", "/a.v1.Kv/Put"), GRPC]);
    after_prefaces(&[
        frame(Caller, HEADERS, PADDED | PRIORITY, 1, &[b"\x02\0\0\0\0\x10", &headers[..7], b"\0\0"].concat()),
        frame(Caller, CONTINUATION, END_HEADERS, 1, &headers[7..]),
        frame(Caller, DATA, PADDED, 1, b"\x01\0\0\0\0\x03\x0a\0"),
        request(3, "/a.v1.Kv/Get"),
        frame(Caller, 0x42, 0xff, 1, b"an extension"),
        frame(Caller, DATA, END_STREAM, 1, b"\x01k"),
        // The trailers refer to the table entry that the promise has made.
        frame(Callee, PUSH_PROMISE, END_HEADERS, 1, &[vec![0, 0, 0, 2], block(&[("grpc-status", "5")])].concat()),
        frame(Callee, HEADERS, END_HEADERS | END_STREAM, 3, &[0x80 | 62]),
        response(1),
        message(Callee, 1, b"\x08\x07"),
        trailers(1, "0"),
        frame(Callee, RST_STREAM, 0, 1, &[0; 4]),
    ])
}

#[test]
fn padding_continuations_and_promises_do_not_disturb_overlapping_calls() {
    let parts = read(&unusual_session());
    assert_eq!(text(&parts, Caller), r#"Kv/Put {1: "k"}; Kv/Get"#);
    assert_eq!(text(&parts, Callee), "Kv/Put: OK {1: 7}; Kv/Get: NOT_FOUND");
    let summaries = Vec::from_iter(calls(&parts).iter().map(|call| (call.name(), call.class())));
    assert_eq!(summaries, [("a.v1.Kv/Put".to_owned(), Class::Write), ("a.v1.Kv/Get".to_owned(), Class::Other)]);
}

#[test]
fn frames_may_be_split_anywhere() {
    let whole = unusual_session();
    let of_streams = |parts: Vec<Part>| Vec::from_iter(parts.into_iter().filter(|part| part.endpoint.is_some()));
    for size in 1..30 {
        let pieces = whole.iter().flat_map(|(side, bytes)| bytes.chunks(size).map(|piece| (*side, piece)));
        assert_eq!(of_streams(read(&Vec::from_iter(pieces))), read(&whole), "{size}");
    }
}

#[test]
fn any_damaged_byte_gives_printable_text() {
    let whole = unusual_session();
    for (write, (side, bytes)) in whole.iter().enumerate() {
        for bit in 0..bytes.len() * 8 {
            let mut damaged = whole.clone();
            damaged[write].1[bit / 8] ^= 1 << (bit % 8);
            assert!(!text(&read(&damaged), *side).contains(char::is_control), "bit {bit} of write {write}");
        }
    }
}

#[test]
fn the_first_ending_of_a_stream_is_its_status() {
    let open = || request(1, "/Kv/Put");
    let cancel = |side| frame(side, RST_STREAM, 0, 1, &[0, 0, 0, 8]);
    assert_eq!(statuses(&[open(), response(1)]), ["no reply"]);
    assert_eq!(statuses(&[open(), cancel(Caller), trailers(1, "0")]), ["no reply"]);
    assert_eq!(statuses(&[open(), trailers(1, "14"), cancel(Caller)]), ["UNAVAILABLE"]);
    assert_eq!(statuses(&[open(), cancel(Callee)]), ["RST_STREAM CANCEL"]);
    assert_eq!(statuses(&[open(), response(1), message(Callee, 1, b""), cancel(Caller)]), ["an unknown status"]);
    assert_eq!(statuses(&[open(), frame(Callee, HEADERS, END_HEADERS, 1, &block(&[(":status", "502")]))]), ["502"]);

    let go_away = frame(Callee, GOAWAY, 0, 0, &[0, 0, 0, 1, 0, 0, 0, 0]);
    assert_eq!(statuses(&[open(), request(3, "/Kv/Put"), go_away, trailers(1, "0")]), ["OK", "refused"]);
}

#[test]
fn after_undecodable_bytes_a_status_is_unknown_and_not_missing() {
    let writes = [request(1, "/Kv/Put"), (Callee, vec![0xff; 20]), trailers(1, "0")];
    assert_eq!(statuses(&writes), ["an unknown status"; 2]);
    assert!(read(&after_prefaces(&writes)).iter().any(|part| part.content == Content::Bytes(vec![0xff; 20])));
}

#[test]
fn plain_http2_has_a_route_a_status_and_a_body() {
    let parts = read(&after_prefaces(&[
        frame(Caller, HEADERS, END_HEADERS | END_STREAM, 1, &block(&[(":method", "GET"), (":path", "/carts/7")])),
        frame(Callee, HEADERS, END_HEADERS, 1, &block(&[(":status", "103")])),
        frame(Callee, HEADERS, END_HEADERS, 1, &block(&[(":status", "404")])),
        frame(Callee, DATA, END_STREAM, 1, b"no cart"),
    ]));
    assert_eq!(calls(&parts)[0].name(), "GET /carts/*");
    assert_eq!(text(&parts, Callee), "GET /carts/7: 404 no cart");
}

#[test]
fn protobuf_fields_are_shown_without_a_schema() {
    let shown = |write: Write| text(&read(&after_prefaces(&[request(1, "/M"), write])), Caller);
    let cases: [(&[u8], &str); 5] = [
        // `hi` is also a valid message.
        (b"\x0a\x02hi\x12\x02\x08\x07", r#"M {1: "hi", 2: {1: 7}}"#),
        (b"\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", "M {1: -1}"),
        (b"\x0d\0\0\xc0\x3f\x11\x07\0\0\0\0\0\0\0", "M {1: 1.5, 2: 7}"),
        (b"\x0a\x02\xff\x00", "M {1: 0xff00}"),
        (b"\x0a\x05\x01", "M 0x0a0501"),
    ];
    for (bytes, expected) in cases {
        assert_eq!(shown(message(Caller, 1, bytes)), expected);
    }
    assert_eq!(shown(frame(Caller, DATA, 0, 1, b"\x01\0\0\0\x02ab")), "M <2 compressed bytes>");
}
