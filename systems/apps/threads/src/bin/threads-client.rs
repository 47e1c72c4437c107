//! Sends requests to the server over one connection, and over a new one after an error.

use std::io::{self, BufReader, ErrorKind, Write};
use std::net::{TcpStream, ToSocketAddrs};

use workload::{NoReply, TIMEOUT};

fn main() {
    let mut kept = None;
    workload::run(|request| {
        let mut stream = kept.take().map_or_else(connect, Ok).map_err(|error| NoReply::NotSent(error.into()))?;
        let reply = exchange(&mut stream, request).map_err(|error| NoReply::Lost(error.into()))?;
        kept = Some(stream);
        Ok(reply)
    });
}

fn connect() -> io::Result<BufReader<TcpStream>> {
    let address = workload::server_address().to_socket_addrs()?.next().ok_or(ErrorKind::NotFound)?;
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    // A planted bug: a host that loses power closes no connection, and TCP never tells a peer that only reads.
    if !store::has_flag("--no-read-timeout") {
        stream.set_read_timeout(Some(TIMEOUT))?;
    }
    Ok(BufReader::new(stream))
}

fn exchange(stream: &mut BufReader<TcpStream>, request: &str) -> io::Result<String> {
    stream.get_mut().write_all(format!("{request}\n").as_bytes())?;
    Ok(threads::read_line(stream)?.ok_or(ErrorKind::UnexpectedEof)?)
}
