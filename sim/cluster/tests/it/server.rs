//! A server that performs one command for each connection, and its client.
//!
//! A request is one line, such as `write hello`. The reply is `OK VALUE`, or the text of an error.
//!
//! | command | effect |
//! |---|---|
//! | `count` | returns 1, 2, 3 and so on; the counter is in memory, so `1` shows that the process is new |
//! | `write TEXT`, `read`, `sync` | write, read and sync the file `value` |
//! | `relay NODE` | sends `count` to another node, and returns the value in its reply |
//! | `time` | returns the wall clock in seconds |
//! | `emit NUMBER` | emits an event of the type `u64` |
//! | `panic` | panics |

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use seedbed_test::{Cluster, Node};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn three_servers(cluster: &Cluster) -> [Node; 3] {
    ["a", "b", "c"].map(|name| cluster.node(name, serve))
}

pub(crate) fn serve() -> io::Result<()> {
    for stream in TcpListener::bind("0.0.0.0:7000")?.incoming().flatten() {
        std::thread::spawn(move || answer(&stream));
    }
    Ok(())
}

fn answer(mut stream: &TcpStream) -> io::Result<()> {
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line)?;
    println!("got {}", line.trim());

    let reply = match perform(line.trim()) {
        Ok(value) => format!("OK {value}\n"),
        Err(error) => format!("{error}\n"),
    };
    stream.write_all(reply.as_bytes())
}

fn perform(line: &str) -> io::Result<String> {
    static COUNT: AtomicU64 = AtomicU64::new(1);
    let (command, argument) = line.split_once(' ').unwrap_or((line, ""));
    match command {
        "count" => return Ok(COUNT.fetch_add(1, Ordering::Relaxed).to_string()),
        "read" => return fs::read_to_string("value"),
        "relay" => return call(argument, "count", SECOND),
        "time" => return Ok(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs().to_string()),
        "write" => fs::write("value", argument)?,
        "sync" => {
            File::open("value")?.sync_all()?;
            File::open(".")?.sync_all()?;
        }
        "emit" => seedbed_test::emit(argument.parse::<u64>().unwrap()),
        "panic" => panic!("as asked"),
        _ => return Err(io::Error::other("no such command")),
    }
    Ok(String::new())
}

pub(crate) fn call(host: &str, command: &str, timeout: Duration) -> io::Result<String> {
    let address = (host, 7000).to_socket_addrs()?.find(|address| address.is_ipv4()).unwrap();
    let mut stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(format!("{command}\n").as_bytes())?;

    let mut reply = String::new();
    BufReader::new(stream).read_line(&mut reply)?;
    match reply.strip_prefix("OK ") {
        Some(value) => Ok(value.trim().to_owned()),
        None => Err(io::Error::other(reply)),
    }
}

/// Sends a command to a node, and returns the value in its reply.
pub(crate) fn ask(node: Node, command: &str) -> io::Result<String> {
    call(node.name(), command, 3 * SECOND)
}

/// Whether the node `from` gets a reply from the node `to`.
pub(crate) fn reaches(from: Node, to: Node) -> bool {
    ask(from, &format!("relay {to}")).is_ok()
}
