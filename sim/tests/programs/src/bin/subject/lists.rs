//! A server of lists in memory, for the templates of the built-in client.
//!
//! A request is a line of words on port 7000, or the path and the body of an HTTP request on port 80. If `/leader`
//! names another host, requests are redirected there. With the variable `PASSWORD`, a connection must begin with that
//! word. With `UNISOLATED`, transactions do not exclude each other.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;
use std::{env, fs, thread};

static LISTS: Mutex<BTreeMap<String, Vec<String>>> = Mutex::new(BTreeMap::new());
static TRANSACTION: Mutex<()> = Mutex::new(());

pub fn lists() {
    let listen = |port: u16, serve: fn(&TcpStream) -> io::Result<()>| {
        let listener = TcpListener::bind(("0.0.0.0", port)).unwrap();
        thread::spawn(move || listener.incoming().for_each(|it| _ = thread::spawn(move || serve(&it.unwrap()))))
    };
    listen(80, serve_http);
    listen(7000, serve_lines).join().unwrap();
}

/// The host to which this one redirects.
fn leader() -> Option<String> {
    let own = fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    fs::read_to_string("/leader").ok().filter(|leader| leader != own.trim())
}

fn answer(words: &[&str]) -> String {
    let [command, key, values @ ..] = words else { return "ERROR no key".to_owned() };
    let mut lists = LISTS.lock().unwrap();
    let list = lists.entry((*key).to_owned()).or_default();
    match (*command, values) {
        ("get", []) => return format!("VALUES {} END", list.join(" ")),
        ("sum", []) => return format!("SUM {}", list.iter().map(|it| it.parse::<i64>().unwrap()).sum::<i64>()),
        ("pop", []) if list.is_empty() => return "EMPTY".to_owned(),
        ("pop", []) => return format!("VALUES {} END", list.remove(0)),
        ("put", [value]) => *list = vec![(*value).to_owned()],
        ("push", [value]) => list.push((*value).to_owned()),
        ("cas", [old, new]) if list[..] == [*old] => *list = vec![(*new).to_owned()],
        ("lock", [owner]) if list.is_empty() => list.push((*owner).to_owned()),
        ("unlock", [owner]) if list[..] == [*owner] => list.clear(),
        ("cas" | "lock" | "unlock", _) => return "NO".to_owned(),
        _ => return format!("ERROR unknown command {command}"),
    }
    "OK".to_owned()
}

fn serve_lines(mut stream: &TcpStream) -> io::Result<()> {
    let (mut password, mut transaction) = (env::var("PASSWORD").ok(), None);
    for line in BufReader::new(stream).lines() {
        let line = line?;
        let reply = match (Vec::from_iter(line.split(' ')).as_slice(), leader()) {
            _ if password.take_if(|password| *password == line).is_some() => "WELCOME session-7".to_owned(),
            _ if password.is_some() => "ERROR no password".to_owned(),
            (["leader"], _) => format!("LEADER {}", fs::read_to_string("/leader")?),
            (_, Some(leader)) => format!("MOVED {leader}"),
            (["begin"], _) => {
                transaction = env::var_os("UNISOLATED").is_none().then(|| TRANSACTION.lock().unwrap());
                "OK".to_owned()
            }
            (["commit"], _) => {
                drop(transaction.take());
                "OK".to_owned()
            }
            (words, _) => answer(words),
        };
        stream.write_all((reply + "\n").as_bytes())?;
    }
    Ok(())
}

fn serve_http(mut stream: &TcpStream) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let head: Vec<_> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) else { return Ok(()) };
        let len = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let body = io::read_to_string(reader.by_ref().take(len.unwrap_or(0)))?;
        let response = match leader() {
            Some(leader) => format!("307 Moved\r\nLocation: http://{leader}{path}\r\nContent-Length: 0\r\n\r\n"),
            None => {
                let reply = answer(&Vec::from_iter(path.split('/').skip(1).chain(body.split_whitespace())));
                let status = if reply.starts_with(['N', 'E']) { "409 Conflict" } else { "200 OK" };
                format!("{status}\r\nTransfer-Encoding: chunked\r\n\r\n{:x}\r\n{reply}\r\n0\r\n\r\n", reply.len())
            }
        };
        stream.write_all(format!("HTTP/1.1 {response}").as_bytes())?;
    }
}
