//! HTTP/1, PostgreSQL, MySQL, Redis and unknown protocols.

use protocols::Side::{Callee, Caller};
use protocols::{Call, Class, Status};

use super::{calls, read, text};

fn call(request: &[u8], reply: &[u8]) -> Call {
    calls(&read(&[(Caller, request), (Callee, reply)])).remove(0)
}

#[test]
fn a_statement_is_a_write_only_where_it_becomes_durable() {
    // PostgreSQL: the last byte of the reply is `I` after an autocommit, and `T` within a transaction.
    let insert = b"Q\0\0\0RINSERT INTO \"orders\" VALUES (1)\0";
    assert_eq!(call(insert, b"").name(), "INSERT INTO orders");
    assert_eq!(call(insert, b"C\0\0\0\x0fINSERT 0 1\0Z\0\0\0\x05I").class(), Class::Write);
    assert_eq!(call(insert, b"C\0\0\0\x0fINSERT 0 1\0Z\0\0\0\x05T").class(), Class::Other);

    // MySQL: a commit, and its OK packet.
    assert_eq!(call(b"\x07\0\0\0\x03COMMIT", b"\x07\0\0\x01\0\0\0\x02\0\0\0").class(), Class::Write);

    // Redis: a read, and a check of the connection.
    assert_eq!(call(b"*2\r\n$3\r\nget\r\n$1\r\nk\r\n", b"$-1\r\n").class(), Class::Other);
    assert_eq!(call(b"*1\r\n$4\r\nPING\r\n", b"+PONG\r\n").class(), Class::Routine);
}

#[test]
fn an_http_request_is_named_without_its_values_and_has_its_final_status() {
    let request = b"PUT /api/v1/carts/cart-7f?x=1 HTTP/1.1\r\nHost: a\r\n\r\n";
    assert_eq!(call(request, b"").name(), "PUT /api/v1/carts/*");
    assert_eq!(call(request, b"HTTP/1.1 100 Continue\r\n\r\n").status(), Status::NoReply);
    assert_eq!(call(request, b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 404 No\r\n").status(), Status::Http(404));
}

#[test]
fn the_replies_of_databases_have_a_status() {
    let status = |reply: &[u8]| call(b"request", reply).status().to_string();
    assert_eq!(status(b"C\0\0\0\x0bCOMMIT\0Z\0\0\0\x05I"), "OK");
    assert_eq!(status(b"E\0\0\0\x1aSERROR\0C40001\0Mretry\0\0Z\0\0\0\x05E"), "ERROR 40001: retry");
    assert_eq!(status(b"\x07\0\0\x01\0\0\0\x02\0\0\0"), "OK");
    assert_eq!(status(b"\x11\0\0\x01\xff\xbd\x04#40001Deadlock"), "ERROR 1213: Deadlock");
    assert_eq!(status(b"-READONLY replica\r\n"), "`-READONLY`");
    assert_eq!(status(b"\x17\x03ab\xff\x91\xfe\x80"), "an unknown status");
}

#[test]
fn a_summary_has_short_binary_data_in_hexadecimal() {
    let summary = |bytes: &[u8]| protocols::summarize(&read(&[(Callee, bytes)]));
    assert_eq!(summary(b"\0\0\0\x02\x01A"), "000000020141");
    assert_eq!(summary(b"\0\x03key\0\xff"), "0003 \"key\" 00ff");
    assert_eq!(summary(&[0; 49]), "<49 bytes>");
    assert_eq!(summary(b"+OK\r\n"), "+OK");
}

#[test]
fn content_stays_and_framing_goes() {
    let printable = |bytes: &[u8]| text(&read(&[(Callee, bytes)]), Callee);
    // Redis: the lengths are removed, unless the message has nothing else.
    assert_eq!(printable(b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"), "GET k");
    assert_eq!(printable(b"*0\r\n"), "*0");
    // HTTP: the header is removed, but a similar line of the body stays.
    assert_eq!(printable(b"HTTP/1.1 500 Oops\r\nServer: x\r\n\r\nerror: no\n"), "HTTP/1.1 500 Oops error: no");
    // PostgreSQL: the tags `2`, `D`, `C`, `Z` and the status `I` are removed, and the value 7 stays.
    assert_eq!(printable(b"2\0\0\0\x04D\0\x017\0C\0\0\0\x0dSELECT 1\0Z\0\0\0\x05I"), "7 SELECT 1");
    assert_eq!(printable(b"Q\0\0\0#DELETE FROM orders WHERE n = 1\0"), "DELETE FROM orders WHERE n = 1");
    // TLS: half of the bytes are not UTF-8.
    assert_eq!(printable(b"\x17\x03ab\xff\x91\xfe\x80"), "<8 bytes>");
}
