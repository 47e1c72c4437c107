//! What the cluster adapters share: requests and replies as lines of JSON over TCP, settings, and a log.

use std::{env, io, time::Duration};

use serde::{Serialize, de::DeserializeOwned};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;

/// As `eprintln!`, but with one `write`, so that a crash leaves no half line.
#[macro_export]
macro_rules! log {
    ($($arguments:tt)*) => { eprint!("{}", format!($($arguments)*) + "\n") };
}

/// A variable of the environment, in JSON.
pub fn setting<T: DeserializeOwned>(name: &str, default: T) -> T {
    env::var(name).map_or(default, |text| serde_json::from_str(&text).expect(name))
}

/// A variable of the environment that is a duration with its unit, such as `50ms`.
pub fn duration(name: &str, default: Duration) -> Duration {
    env::var(name).map_or(default, |text| humantime::parse_duration(&text).expect(name))
}

/// Runs a future on the calling thread, with as many further workers as the setting `workers` says.
pub fn run<T>(future: impl Future<Output = T>) -> T {
    let workers = setting("workers", 0);
    let mut builder = if workers == 0 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    builder.worker_threads(workers.max(1)).enable_all().build().unwrap().block_on(future)
}

pub fn json(value: impl Serialize) -> String {
    serde_json::to_string(&value).unwrap()
}

struct Connection(BufReader<TcpStream>);

impl Connection {
    async fn send(&mut self, line: String) -> io::Result<()> {
        self.0.write_all((line + "\n").as_bytes()).await
    }

    async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        Ok(serde_json::from_str(line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?).expect(&line))
    }
}

/// Answers each request with a line of JSON. `None` closes the connection.
pub async fn serve<T, F>(address: &str, answer: impl Fn(T) -> F + Copy + Send + 'static) -> io::Result<()>
where
    T: DeserializeOwned + Send,
    F: Future<Output = Option<String>> + Send,
{
    let listener = TcpListener::bind(address).await?;
    log!("listening");
    loop {
        let mut connection = Connection(BufReader::new(listener.accept().await?.0));
        tokio::spawn(async move {
            while let Ok(request) = connection.receive().await
                && let Some(reply) = answer(request).await
                && connection.send(reply).await.is_ok()
            {}
        });
    }
}

/// A server, to which a call connects if need be.
pub struct Peer {
    address: String,
    idle: Option<Connection>,
}

impl Peer {
    pub fn new(address: &str) -> Peer {
        Peer { address: address.into(), idle: None }
    }

    /// A call that fails or is dropped takes its connection along, so the next one reads no stale reply.
    pub async fn call<T: DeserializeOwned>(&mut self, request: impl Serialize, limit: Duration) -> io::Result<T> {
        let exchange = async {
            let mut connection = match self.idle.take() {
                Some(connection) => connection,
                None => Connection(BufReader::new(TcpStream::connect(&self.address).await?)),
            };
            connection.send(json(request)).await?;
            connection.receive().await.inspect(|_| self.idle = Some(connection))
        };
        tokio::time::timeout(limit, exchange).await?
    }
}

/// The addresses of a list of `HOST:PORT` with commas, in numbers: tokio would start a thread to resolve a name.
pub fn resolve(list: &str) -> Vec<String> {
    let first = |name| std::net::ToSocketAddrs::to_socket_addrs(name).expect(name).next().expect(name);
    list.split(',').map(|name| first(name).to_string()).collect()
}
