//! A server for GET, SET and APPEND of Redis' protocol, which executes at most two requests at once.
//!
//! With `--waits-once` a request that was woken does not look again whether there is room.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Condvar, Mutex};
use std::thread;
use std::time::Duration;

use antithesis_sdk::prelude::*;
use serde_json::json;
use store::Store;

const LIMIT: usize = 2;

static RUNNING: Mutex<usize> = Mutex::new(0);
static HAS_ROOM: Condvar = Condvar::new();

fn main() -> io::Result<()> {
    antithesis_init();
    let store = Store::open()?;
    let listener = TcpListener::bind("0.0.0.0:6379")?;
    let bytes = std::fs::metadata("log")?.len();
    assert_sometimes_greater_than!(bytes, 0, "a start finds data");
    lifecycle::setup_complete(&json!({ "bytes": bytes }));
    thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            lifecycle::send_event("accepted", &json!({ "peer": stream.peer_addr().ok() }));
            scope.spawn(|| serve(&store, &{ stream }));
        }
    });
    Ok(())
}

fn serve(store: &Store, mut stream: &TcpStream) -> Option<()> {
    // The end of a connection may cut a line short.
    let mut lines = BufReader::new(stream)
        .split(b'\n')
        .map_while(|line| String::from_utf8(line.ok()?).ok()?.strip_suffix('\r').map(str::to_owned));
    loop {
        let count = lines.next()?.strip_prefix('*')?.parse().ok()?;
        let mut words: Vec<String> = (0..count).map(|_| lines.nth(1)).collect::<Option<_>>()?;
        words.first_mut()?.make_ascii_lowercase();
        let reply = in_turn(|| store.commit(&words.join(" ")));
        let reply = match (words[0].as_str(), reply.split_once(' ')) {
            (_, Some(("value", value))) => format!("${}\r\n{value}\r\n", value.len()),
            ("set", None) => "+OK\r\n".to_owned(),
            ("append", None) => {
                assert_reachable!("a value is appended");
                ":1\r\n".to_owned()
            }
            _ => {
                assert_unreachable!("a request is unknown", &json!({ "words": words }));
                format!("-{reply}\r\n")
            }
        };
        stream.write_all(reply.as_bytes()).ok()?;
    }
}

fn in_turn(execute: impl FnOnce() -> String) -> String {
    let mut running = RUNNING.lock().unwrap();
    while *running >= LIMIT {
        assert_reachable!("a request waits");
        running = HAS_ROOM.wait(running).unwrap();
        if store::has_flag("--waits-once") {
            break;
        }
    }
    *running += 1;
    assert_always_less_than_or_equal_to!(*running, LIMIT, "the limit holds");
    drop(running);
    thread::sleep(Duration::from_micros(random::get_random() % 5000));
    let reply = execute();
    *RUNNING.lock().unwrap() -= 1;
    HAS_ROOM.notify_one();
    reply
}
