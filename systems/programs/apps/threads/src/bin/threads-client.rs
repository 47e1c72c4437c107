//! Sends the lines of stdin to the server over one connection, and over a new one after an error.

use std::io::{self, BufReader, ErrorKind, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(1);

fn main() -> io::Result<()> {
    let mut kept = None;
    for request in io::stdin().lines() {
        let request = request?;
        match kept.take().map_or_else(connect, Ok) {
            Err(error) => println!("failed {error}"),
            Ok(mut stream) => match exchange(&mut stream, &request) {
                Err(error) => println!("unknown {error}"),
                Ok(reply) => {
                    println!("{reply}");
                    kept = Some(stream);
                }
            },
        }
    }
    Ok(())
}

fn connect() -> io::Result<BufReader<TcpStream>> {
    let address = store::server_address().to_socket_addrs()?.next().ok_or(ErrorKind::NotFound)?;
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
