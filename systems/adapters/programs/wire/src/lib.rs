//! What the cluster tests share: requests and replies as lines of JSON over TCP, and drawn settings.

use std::hash::{BuildHasher, RandomState};
use std::net::ToSocketAddrs;
use std::{io, sync::OnceLock, time::Duration};

use seedbed_test::{Cluster, Node};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;

const PORT: u16 = 7000;

/// The settings of the test, as a JSON object. The test and each node have their own copy of this variable, which
/// [`start`] and [`run`] set. Until then, [`setting`] blocks.
static SETTINGS: OnceLock<Value> = OnceLock::new();

/// Returns a setting of the test, or `default` if the test does not set it.
pub fn setting<T: DeserializeOwned>(name: &str, default: T) -> T {
    match SETTINGS.wait().get(name) {
        Some(value) => T::deserialize(value).expect(name),
        None => default,
    }
}

/// A setting that is a duration with its unit, such as `50ms`.
pub fn duration(name: &str, default: &str) -> Duration {
    humantime::parse_duration(&setting(name, default.to_owned())).expect(name)
}

/// A new random generator that depends on the seed of the run.
///
/// fastrand would seed it from the clock. The keys of `RandomState` come from the simulator, and differ for each call.
pub fn rng() -> fastrand::Rng {
    fastrand::Rng::with_seed(RandomState::new().hash_one(0))
}

/// Picks one of the choices at random. Repeat a choice to make it likelier.
pub fn one_of<T, const N: usize>(choices: [T; N]) -> T {
    rng().choice(choices).unwrap()
}

fn server_count() -> usize {
    setting("servers", 3)
}

fn host_name(id: usize) -> String {
    format!("n{id}")
}

/// Starts as many nodes as the setting `servers` says. Each gets its index and the settings.
pub fn start(cluster: &Cluster, settings: Value, main: fn((usize, Value)) -> io::Result<()>) -> Vec<Node> {
    println!("{settings}");
    SETTINGS.set(settings.clone()).unwrap();
    let nodes = (0..server_count()).map(|id| (host_name(id), (id, settings.clone())));
    cluster.nodes(nodes, main)
}

/// The addresses of the servers. They are numeric, because tokio would start a thread to resolve a name.
pub fn addresses() -> Vec<String> {
    let address = |id| (host_name(id), PORT).to_socket_addrs().unwrap().next().unwrap().to_string();
    (0..server_count()).map(address).collect()
}

/// Runs a node on the calling thread, with as many further workers as the setting `workers` says.
pub fn run<T>(settings: Value, future: impl Future<Output = T>) -> T {
    SETTINGS.set(settings).unwrap();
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
        let text = line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(serde_json::from_str(text).expect(&line))
    }
}

/// Answers each request with a line of JSON. `None` closes the connection.
pub async fn serve<T, F>(address: &str, answer: impl Fn(T) -> F + Copy + Send + 'static) -> io::Result<()>
where
    T: DeserializeOwned + Send,
    F: Future<Output = Option<String>> + Send,
{
    let listener = TcpListener::bind(address).await?;

    loop {
        let (stream, _) = listener.accept().await?;
        let mut connection = Connection(BufReader::new(stream));
        tokio::spawn(async move {
            while let Ok(request) = connection.receive().await {
                let Some(reply) = answer(request).await else { break };
                let Ok(()) = connection.send(reply).await else { break };
            }
        });
    }
}

/// A client of one server, which connects on demand.
pub struct Peer {
    address: String,
    /// The open connection, while no call is using it.
    idle: Option<Connection>,
}

impl Peer {
    pub fn new(address: &str) -> Peer {
        Peer { address: address.into(), idle: None }
    }

    /// Sends a request and waits for its reply. A call that fails or is dropped closes its connection, so that the next
    /// call cannot read a stale reply.
    pub async fn call<T: DeserializeOwned>(&mut self, request: impl Serialize, limit: Duration) -> io::Result<T> {
        let exchange = async {
            let mut connection = match self.idle.take() {
                Some(connection) => connection,
                None => Connection(BufReader::new(TcpStream::connect(&self.address).await?)),
            };
            connection.send(json(request)).await?;
            let reply: T = connection.receive().await?;
            self.idle = Some(connection);
            io::Result::Ok(reply)
        };
        tokio::time::timeout(limit, exchange).await?
    }
}
