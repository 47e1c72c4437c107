//! A server of lists that misbehaves on request. It serves every model of the built-in client, and is correct unless
//! its arguments name [quirks](quirks). `tools/dst/tests/verdicts` says which of them a sweep must reject or accept.
//!
//! | port | protocol | file |
//! |---|---|---|
//! | 7000 | lines of words: `get k` is answered with `VALUES a b END` | `tcp` |
//! | 6379 | the same commands in the style of Redis: `GET k` is answered with `$2\r\nab\r\n` | `tcp` |
//! | 80 | HTTP, with the words of the command in the path and the body | `http` |
//!
//! The commands on lists are in `data`, and those on registers with revisions in `changes`.
//!
//! If the file `/leader` names another host, requests are redirected there. With the variable `PASSWORD`, a connection
//! to port 7000 must begin with that word.

mod changes;
mod data;
mod http;
mod quirks;
mod tcp;

use std::net::{TcpListener, TcpStream};
use std::time::Duration;
use std::{fs, io, process, thread};

fn main() {
    quirks::start();
    if quirks::now("exits-at-start") || (quirks::now("exits-at-some-starts") && quirks::coin()) {
        eprintln!("cannot open the data directory");
        process::exit(1);
    }
    if quirks::now("starts-slowly") {
        thread::sleep(Duration::from_secs(2));
    }
    data::recover();
    changes::recover();
    listen(80, http::serve);
    listen(6379, |stream| tcp::serve(stream, tcp::Dialect::Redis));
    listen(7000, |stream| tcp::serve(stream, tcp::Dialect::Lines)).join().unwrap();
}

fn listen(port: u16, serve: fn(&TcpStream) -> io::Result<()>) -> thread::JoinHandle<()> {
    let listener = TcpListener::bind(("0.0.0.0", port)).unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            if !quirks::now("drops-new-connections") {
                thread::spawn(move || serve(&stream));
            }
        }
    })
}

fn hostname() -> String {
    fs::read_to_string("/proc/sys/kernel/hostname").unwrap().trim().to_owned()
}

/// The host to which this one redirects.
fn leader() -> Option<String> {
    fs::read_to_string("/leader").ok().filter(|leader| *leader != hostname())
}
