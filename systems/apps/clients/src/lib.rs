//! What the clients of installed servers share. The first argument of each lists the servers, as `HOST:PORT,..`.
//!
//! Each speaks the few requests that it needs itself. A client library would repeat a request whose reply was lost, and
//! the history would not show that.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};

use workload::{NoReply, TIMEOUT};

/// A connection that speaks the protocol of a server. It is dropped after any error.
pub trait Session: Sized {
    /// Performs the handshake, and creates what the requests need.
    fn open(connection: Connection) -> io::Result<Self>;

    /// The value of a key, which is empty at first.
    fn get(&mut self, key: &str) -> io::Result<String>;

    fn set(&mut self, key: &str, value: &str) -> io::Result<()>;

    /// Returns false if it had no effect, because another client was faster.
    fn append(&mut self, key: &str, value: &str) -> io::Result<bool>;
}

/// Runs the workload, and goes on to the next server after each error.
pub fn run<S: Session>() {
    let servers = std::env::args().nth(1).expect("the first argument lists the servers");
    // Each client begins with another server.
    let first = std::env::args().nth(2).and_then(|name| name.rsplit('-').next()?.parse().ok()).unwrap_or(0);
    let mut servers = servers.split(',').cycle().skip(first);
    let mut session = None;
    workload::run(|request| {
        let connect = || Connection::to(servers.next().unwrap()).and_then(S::open);
        let mut open = session.take().map_or_else(connect, Ok).map_err(|error| NoReply::NotSent(error.into()))?;
        let reply = perform(&mut open, request).map_err(|error| NoReply::Lost(error.into()))?;
        session = Some(open);
        Ok(reply)
    });
}

fn perform(session: &mut impl Session, request: &str) -> io::Result<String> {
    let is_done = match Vec::from_iter(request.split(' '))[..] {
        ["get", key] => return Ok(format!("value {}", session.get(key)?)),
        ["set", key, value] => session.set(key, value).map(|()| true)?,
        ["append", key, value] => session.append(key, value)?,
        _ => panic!("unexpected request `{request}`"),
    };
    Ok(if is_done { "done" } else { "failed another client was faster" }.to_owned())
}

/// A TCP connection whose reads time out.
pub struct Connection(BufReader<TcpStream>);

impl Connection {
    fn to(server: &str) -> io::Result<Connection> {
        let stream = TcpStream::connect_timeout(&server.to_socket_addrs()?.next().unwrap(), TIMEOUT)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_nodelay(true)?;
        Ok(Connection(BufReader::new(stream)))
    }

    pub fn send(&mut self, bytes: impl AsRef<[u8]>) -> io::Result<()> {
        self.0.get_mut().write_all(bytes.as_ref())
    }

    pub fn bytes(&mut self, len: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; len];
        self.0.read_exact(&mut bytes).map(|()| bytes)
    }

    /// Reads a length of 32 bits, in the byte order of the network.
    pub fn length(&mut self) -> io::Result<usize> {
        Ok(u32::from_be_bytes(self.bytes(4)?.try_into().unwrap()) as usize)
    }

    /// Reads a line, and returns it without its CRLF.
    pub fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        Ok(line.strip_suffix("\r\n").ok_or(io::ErrorKind::UnexpectedEof)?.to_owned())
    }
}
