//! HTTP/1.1. `PUT /put/k` with the body `a` is the command `put k a`, and a read has its values as the body.
//!
//! A path that begins with `/moved` is the target of a redirect, and `/done` is the page that follows a write.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use crate::data::{self, Reply, Session, bytes};
use crate::{quirks, tcp};

struct Response {
    status: &'static str,
    /// Each ends with its line break.
    headers: String,
    body: String,
}

impl Response {
    fn new(status: &'static str, body: impl Into<String>) -> Response {
        Response { status, headers: String::new(), body: body.into() }
    }

    fn redirect(status: &'static str, location: &str) -> Response {
        Response { headers: format!("Location: {location}\r\n"), ..Response::new(status, "") }
    }
}

pub fn serve(mut stream: &TcpStream) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut session = Session::default();
    loop {
        if quirks::now("announces-idle-timeout") && is_idle(&mut reader)? {
            return stream.write_all(b"HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
        }
        let head: Vec<_> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let Some(path) = head.first().and_then(|line| line.split([' ', '?']).nth(1)) else { return Ok(()) };
        let len = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok()).unwrap_or(0);
        let mut body = vec![0; len];
        reader.read_exact(&mut body)?;
        let body = String::from_utf8_lossy(&body);
        if data::hangs_up(&[&body]) {
            return Ok(());
        }
        let response = respond(&mut session, path, &body);
        if quirks::now("no-length") {
            // A kill in one of these pauses leaves a response that looks complete.
            stream.write_all(format!("HTTP/1.0 {}\r\n{}\r\n", response.status, response.headers).as_bytes())?;
            return bytes(&response.body).chunks(8).try_for_each(|piece| {
                thread::sleep(Duration::from_millis(2));
                stream.write_all(piece)
            });
        }
        if !tcp::send(stream, &encode(response))? {
            return Ok(());
        }
    }
}

/// Waits for the next request, and returns whether none has begun within 60 ms.
fn is_idle(reader: &mut BufReader<&TcpStream>) -> io::Result<bool> {
    reader.get_ref().set_read_timeout(Some(Duration::from_millis(60)))?;
    let is_idle = reader.fill_buf().is_err();
    reader.get_ref().set_read_timeout(None).map(|()| is_idle)
}

fn respond(session: &mut Session, path: &str, body: &str) -> Response {
    if path == "/done" {
        return Response::new(if quirks::now("refuses-results") { "503 Service Unavailable" } else { "200 OK" }, "");
    }
    let (path, is_moved) = path.strip_prefix("/moved").map_or((path, false), |path| (path, true));
    let command = path.split('/').nth(1).unwrap_or_default();
    match (crate::leader().filter(|_| !data::is_local(command)), location(path).filter(|_| !is_moved)) {
        (Some(_), _) if data::is_refused_by_follower(command) => return Response::new("503 Service Unavailable", ""),
        (Some(leader), _) => return Response::redirect("307 Temporary Redirect", &format!("http://{leader}{path}")),
        (_, Some(location)) if quirks::now("moved-permanently") => return Response::redirect("301 Moved", &location),
        (_, Some(location)) => return Response::redirect("307 Temporary Redirect", &location),
        _ => {}
    }
    match session.execute(&Vec::from_iter(path.split('/').skip(1).chain(body.split_whitespace()))) {
        Reply::Values(values) => of_values(&values),
        Reply::Sum(sum) => Response::new("200 OK", sum.to_string()),
        Reply::Empty if quirks::now("null") => Response::new("200 OK", "null"),
        Reply::Empty => Response::new("404 Not Found", ""),
        Reply::Ok if quirks::now("see-other") => Response::redirect("303 See Other", "http://viewer-0/done"),
        Reply::Ok if quirks::now("no-content") => Response::new("204 No Content", ""),
        Reply::Ok => Response::new("200 OK", ""),
        Reply::No => Response::new("409 Conflict", ""),
        Reply::Refused => Response::new("503 Service Unavailable", ""),
        Reply::Error(why) => Response::new("500 Internal Server Error", why),
    }
}

/// Where a request is redirected although this server could perform it.
fn location(path: &str) -> Option<String> {
    let host = crate::hostname();
    let up = "../".repeat(path.matches('/').count() - 1);
    let forms = [
        ("relative-location", format!("{up}./moved{path}?from=a b#top")),
        ("location-without-scheme", format!("//{host}/moved{path}")),
        ("location-in-upper-case", format!("HTTP://{}.:80/moved{path}", host.to_uppercase())),
        ("redirect-loop", path.to_owned()),
    ];
    forms.into_iter().find(|(quirk, _)| quirks::now(quirk)).map(|(_, location)| location)
}

fn of_values(values: &[String]) -> Response {
    let body = if quirks::now("json") {
        format!(r#"{{"took":"{}us","values":"{}"}}"#, quirks::uptime().as_micros(), values.join("\\n"))
    } else if quirks::now("null") {
        if values.is_empty() { "null".to_owned() } else { format!("{values:?}") }
    } else if quirks::now("nested-json") {
        format!(r#"{{"data":"{}"}}"#, format!("{values:?}").replace('"', "\\u0022"))
    } else if !values.is_empty() && quirks::now("words-after") {
        format!("{} internal error", values.join(","))
    } else {
        values.join(",")
    };
    let tag = values.first().filter(|_| quirks::now("value-in-header"));
    Response {
        headers: tag.map(|tag| format!("ETag: \"{tag}\"\r\n")).unwrap_or_default(),
        ..Response::new("200 OK", body)
    }
}

/// One member of a gzip file, with a single block that is not compressed. Each character stands for one byte.
fn gzip(data: &[u8]) -> String {
    let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0xedb8_8320);
    let crc = !data.iter().fold(!0, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), shift));
    let crc = crc ^ u32::from(!data.is_empty() && quirks::now("wrong-checksum"));
    let head = b"\x1f\x8b\x08\0\0\0\0\0\0\xff\x01";
    let len = data.len() as u16;
    let tail = [crc.to_le_bytes(), u32::from(len).to_le_bytes()].concat();
    [head, &len.to_le_bytes()[..], &(!len).to_le_bytes(), data, &tail].concat().into_iter().map(char::from).collect()
}

fn encode(Response { status, mut headers, body }: Response) -> Vec<u8> {
    let len = body.chars().count();
    let interim = if quirks::now("interim-responses") { "HTTP/1.1 102 \r\n\r\nHTTP/1.1 103 Hints\r\n\r\n" } else { "" };
    if quirks::now("many-headers") {
        headers += &"X-Note: folded\r\n over two lines\r\n".repeat(150);
    }
    let rest = if status.starts_with("204") {
        "\r\n".to_owned()
    } else if quirks::now("chunked") {
        let chunk = |piece: &[char]| format!("{:X};n=1\r\n{}\r\n", piece.len(), String::from_iter(piece));
        let chunks: String = Vec::from_iter(body.chars()).chunks(11).map(chunk).collect();
        format!("transfer-encoding: Chunked\r\n\r\n{chunks}0\r\nX-Trailer: 1\r\n\r\n")
    } else if quirks::now("gzip-members") {
        let members: String = bytes(&body).chunks(12).chain([&[][..]]).map(gzip).collect();
        format!("Content-Encoding: gzip\r\nContent-Length: {}\r\n\r\n{members}", members.chars().count())
    } else if len > 0 && quirks::now("conflicting-lengths") {
        format!("Content-Length: {len}\r\nContent-Length: 0\r\n\r\n{body}")
    } else if quirks::now("repeated-length") {
        format!("Content-Length: {len}, {len}\r\nConnection: keep-alive, close\r\n\r\n{body}")
    } else if len > 8 && quirks::now("length-too-short") {
        format!("Content-Length: {}\r\n\r\n{body}", len - 1)
    } else if quirks::now("length-too-long") {
        format!("Content-Length: {}\r\n\r\n{body}", len + 1)
    } else {
        format!("Content-Length: {len}\r\n\r\n{body}")
    };
    bytes(&format!("{interim}HTTP/1.1 {status}\r\n{headers}{rest}"))
}
