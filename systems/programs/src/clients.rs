//! Three ways to a server: through a client program, and from native code over TCP or UDP.

use std::io;
use std::time::Duration;

use sim::net::{TcpStream, UdpSocket};
use sim::program::Child;
use sim::{Addr, node, time};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use crate::workload::Connection;

pub(crate) const SERVER: &str = "server-0";
const PORT: u16 = 7000;
const TIMEOUT: Duration = Duration::from_secs(1);

fn server() -> Addr {
    node::lookup(SERVER).expect("each system has a server").port(PORT)
}

/// A client program. Timeouts are its own job: if it waits for ever, so does the operation.
impl Connection for Child {
    async fn ask(&mut self, request: &str) -> String {
        self.write_line(request);
        self.next_line().await.expect("a client program ends only with its input")
    }
}

/// One TCP connection, and a new one after an error.
#[derive(Default)]
pub(crate) struct Tcp(Option<BufReader<TcpStream>>);

impl Connection for Tcp {
    async fn ask(&mut self, request: &str) -> String {
        let mut stream = match self.0.take() {
            Some(stream) => stream,
            None => match time::timeout(TIMEOUT, TcpStream::connect(server())).await {
                Ok(Ok(stream)) => BufReader::new(stream),
                _ => return "failed".into(),
            },
        };
        let exchange = async {
            stream.write_all(format!("{request}\n").as_bytes()).await?;
            read_line(&mut stream).await
        };
        let Ok(Ok(reply)) = time::timeout(TIMEOUT, exchange).await else { return "unknown".into() };
        self.0 = Some(stream);
        reply
    }
}

/// The next whole line, without its end.
async fn read_line(stream: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut line = Vec::new();
    stream.read_until(b'\n', &mut line).await?;
    let line = line.strip_suffix(b"\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(String::from_utf8_lossy(line).into_owned())
}

/// A datagram for each request.
pub(crate) struct Datagrams;

sim::node_local! {
    /// The number of the next request. Numbers ascend, also across crashes.
    static NUMBER: std::cell::Cell<u64> = (u64::from(node::incarnation()) << 32).into();
}

impl Connection for Datagrams {
    async fn ask(&mut self, request: &str) -> String {
        let socket = UdpSocket::bind(PORT).expect("a client has one request at a time");
        let number = format!("{} ", NUMBER.with(|next| next.replace(next.get() + 1)));
        socket.send_to(format!("{number}{request}"), server());
        let reply = async {
            loop {
                if let Some(reply) = socket.recv_from().await.payload.strip_prefix(number.as_bytes()) {
                    break String::from_utf8_lossy(reply).into_owned();
                }
            }
        };
        time::timeout(TIMEOUT, reply).await.unwrap_or_else(|_| "unknown".into())
    }
}
