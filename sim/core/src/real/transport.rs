//! Carries datagrams between processes over TCP, since they may be far larger than a UDP datagram.
//!
//! A node connects to each server that it sends to. Clients do not listen, so a server sends to a client over the
//! client's own connection. The API allows any datagram to be lost, so a failed connection or a full queue simply drops
//! datagrams, and nothing is ever sent again.
//!
//! TCP's retransmission timer doubles during a partition, and would keep a connection silent for 23 s after a partition
//! of 30 s. Both sides therefore send heartbeats, and replace a connection that has been silent for a second.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::{sleep, timeout};

use super::wire::{Frame, Greeting};
use super::{lookup, net, world};
use crate::base::ports::Datagram;
use crate::base::{Addr, NodeId};

/// How long a connection may be idle before it carries a heartbeat.
const HEARTBEAT: Duration = Duration::from_millis(250);
/// How long to wait for a lookup, a connection, a greeting, or any bytes on an open connection.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after a connection has failed.
const RECONNECT_DELAY: Duration = Duration::from_millis(20);
/// The queue for one peer drops further datagrams once it has this many bytes.
const QUEUE_BYTES: usize = 32 << 20;
/// The most connections that may be open without having sent their greeting.
const MAX_UNGREETED: usize = 64;
/// The most distinct problems with peers that are logged.
const MAX_PROBLEMS: usize = 100;
const READ_BYTES: usize = 64 << 10;

/// The frames that wait to be sent to one peer.
#[derive(Default)]
struct Queue {
    frames: RefCell<Vec<u8>>,
    filled: Notify,
}

#[derive(Default)]
pub(super) struct Links {
    queues: BTreeMap<NodeId, Rc<Queue>>,
    /// The task for the latest connection from each peer. It replaces the earlier one.
    accepted: BTreeMap<NodeId, AbortHandle>,
    /// The problems that have been logged. A peer that tries again and again must not flood the log.
    problems: BTreeSet<String>,
    foreign_peer: Rc<Notify>,
    /// Whether a server of this cluster has ever answered a connection.
    has_reached_server: bool,
}

/// Completes if this node has found something other than its own cluster at a server's address, and has not reached any
/// real server soon afterwards. The log has the details.
pub async fn foreign_cluster() {
    world::with(|world| world.links.foreign_peer.clone()).notified().await;
    sleep(2 * TIMEOUT).await;
    if world::with(|world| world.links.has_reached_server) {
        std::future::pending().await
    }
}

/// Logs a problem with a peer once, unless the connection has merely failed.
fn report(peer: &str, error: &io::Error) {
    if error.kind() != ErrorKind::InvalidData {
        return tracing::debug!("no connection with {peer}: {error}");
    }
    let problem = format!("closed the connection with {peer}: {error}");
    let is_new = world::with(|world| {
        let problems = &mut world.links.problems;
        problems.len() < MAX_PROBLEMS && problems.insert(problem.clone())
    });
    if is_new {
        tracing::error!("{problem}");
    }
}

/// Queues a datagram for another node, or drops it.
pub(super) fn send(to: NodeId, frame: &Frame) {
    let queue = world::with(|world| {
        let is_server = world.nodes.get(to.index())?.address.is_some();
        if is_server && !world.links.queues.contains_key(&to) {
            let queue = Rc::new(Queue::default());
            world.links.queues.insert(to, queue.clone());
            spawn_local(stay_connected(to, queue));
        }
        world.links.queues.get(&to).cloned()
    });
    if let Some(queue) = queue.filter(|queue| queue.frames.borrow().len() < QUEUE_BYTES) {
        frame.append_to(&mut queue.frames.borrow_mut());
        queue.filled.notify_one();
    }
}

/// Connects to a server whenever there is something to send to it.
async fn stay_connected(server: NodeId, queue: Rc<Queue>) {
    loop {
        while queue.frames.borrow().is_empty() {
            queue.filled.notified().await;
        }
        let error = match connect(0, server.port(0)).await {
            Ok((stream, _)) => exchange(stream, server, &queue).await,
            Err(error) => error,
        };
        let (peer, foreign_peer) = world::with(|world| {
            let node = &world.nodes[server.index()];
            let address = node.address.as_deref().unwrap_or_default();
            (format!("{} at {address}", node.name), world.links.foreign_peer.clone())
        });
        report(&peer, &error);
        if error.kind() == ErrorKind::InvalidData {
            foreign_peer.notify_one();
        }
        queue.frames.take();
        sleep(RECONNECT_DELAY).await;
    }
}

fn greeting(from_port: u16, to: Addr) -> Greeting {
    world::with(|world| Greeting { fingerprint: world.fingerprint, from: world.kernel.here().port(from_port), to })
}

/// Refuses a greeting from another cluster, or one that is meant for another node.
fn check(theirs: Greeting) -> io::Result<()> {
    let problem = world::with(|world| {
        if theirs.fingerprint != world.fingerprint || theirs.from.node.index() >= world.nodes.len() {
            return Some("it belongs to another cluster, or has other settings".to_owned());
        }
        let [meant, this] = [theirs.to.node, world.kernel.here()].map(|node| world.name_of(node));
        (meant != this).then(|| format!("it expected {meant} at this address, found {this}"))
    });
    let Some(problem) = problem else { return Ok(()) };
    Err(io::Error::new(ErrorKind::InvalidData, format!("{problem}; all nodes need the same cluster file")))
}

/// Connects to a server, and returns the connection with the server's greeting.
pub(super) async fn connect(from_port: u16, to: Addr) -> io::Result<(TcpStream, Greeting)> {
    let address = world::with(|world| world.nodes.get(to.node.index())?.address.clone());
    let address = address.ok_or(ErrorKind::NetworkUnreachable)?;
    let candidates = timeout(TIMEOUT, lookup::resolve(&address)).await??;
    let mut stream = timeout(TIMEOUT, TcpStream::connect(&candidates[..])).await??;
    greeting(from_port, to).write(&mut stream).await?;
    let theirs = timeout(TIMEOUT, Greeting::read(&mut stream)).await??;
    check(theirs)?;
    if theirs.from.node != to.node {
        let found = world::with(|world| world.name_of(theirs.from.node));
        let problem = format!("found {found} there; all nodes need the same cluster file");
        return Err(io::Error::new(ErrorKind::InvalidData, problem));
    }
    world::with(|world| world.links.has_reached_server = true);
    Ok((stream, theirs))
}

/// Starts the task that accepts the connections of other nodes.
pub(super) fn start_accepting(listener: std::net::TcpListener) -> io::Result<()> {
    let address = listener.local_addr()?;
    listener.set_nonblocking(true)?;
    spawn_local(accept(TcpListener::from_std(listener)?));
    tracing::info!("listening on {address}, without TLS or authentication (process {})", std::process::id());
    Ok(())
}

async fn accept(listener: TcpListener) {
    let mut ungreeted = VecDeque::<AbortHandle>::new();
    loop {
        let Ok((stream, source)) = listener.accept().await else {
            // The process may be out of descriptors.
            sleep(RECONNECT_DELAY).await;
            continue;
        };
        // The oldest connection makes room, so that silent ones cannot lock the peers out.
        ungreeted.retain(|task| !task.is_finished());
        if ungreeted.len() == MAX_UNGREETED
            && let Some(oldest) = ungreeted.pop_front()
        {
            oldest.abort();
        }
        let task = spawn_local(async move {
            if let Err(error) = welcome(stream).await {
                report(&source.ip().to_string(), &error);
            }
        });
        ungreeted.push_back(task.abort_handle());
        // A burst of connections must not displace those whose greetings have already arrived.
        tokio::task::yield_now().await;
    }
}

/// Answers the greeting on a new connection, and hands the connection to whoever serves it.
async fn welcome(mut stream: TcpStream) -> io::Result<()> {
    let theirs = timeout(TIMEOUT, Greeting::read(&mut stream)).await??;
    let checked = check(theirs);
    let backlog = checked.as_ref().ok().and_then(|()| super::tcp::reserve_backlog(theirs.to.port));
    // Even a refused peer is greeted, so that it can report what is wrong. The port 0 refuses a stream.
    let port = if backlog.is_some() { theirs.to.port } else { 0 };
    greeting(port, theirs.from).write(&mut stream).await?;
    checked?;

    if let Some(backlog) = backlog {
        backlog.send((stream, theirs.from));
    } else if theirs.to.port == 0 {
        let peer = theirs.from.node;
        let task = spawn_local(serve(stream, peer)).abort_handle();
        if let Some(replaced) = world::with(|world| world.links.accepted.insert(peer, task)) {
            replaced.abort();
        }
    }
    Ok(())
}

/// Serves a peer's connection for datagrams until it fails.
async fn serve(stream: TcpStream, peer: NodeId) {
    let queue = Rc::new(Queue::default());
    let is_client = world::with(|world| world.node(peer).address.is_none());
    if is_client {
        world::with(|world| world.links.queues.insert(peer, queue.clone()));
    }
    let error = exchange(stream, peer, &queue).await;
    if is_client {
        world::with(|world| world.links.queues.remove(&peer));
    }
    report(&world::with(|world| world.name_of(peer)), &error);
}

/// Sends and receives frames until the connection fails, and returns the reason.
async fn exchange(mut stream: TcpStream, peer: NodeId, queue: &Queue) -> io::Error {
    if let Err(error) = stream.set_nodelay(true) {
        return error;
    }
    let (reader, writer) = stream.split();
    // If the reader came first, a peer that sends without a pause would use up tokio's budget for this task.
    let Err(error) = crate::select! {
        result = write_frames(writer, queue) => result,
        result = read_frames(reader, peer) => result,
    };
    error
}

async fn write_frames(mut writer: WriteHalf<'_>, queue: &Queue) -> io::Result<std::convert::Infallible> {
    loop {
        if queue.frames.borrow().is_empty() && timeout(HEARTBEAT, queue.filled.notified()).await.is_err() {
            Frame::HEARTBEAT.append_to(&mut queue.frames.borrow_mut());
        }
        let frames = queue.frames.take();
        writer.write_all(&frames).await?;
    }
}

async fn read_frames(mut reader: ReadHalf<'_>, peer: NodeId) -> io::Result<std::convert::Infallible> {
    let mut received = BytesMut::new();
    loop {
        received.reserve(READ_BYTES);
        if timeout(TIMEOUT, reader.read_buf(&mut received)).await?? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        while let Some(Frame { from_port, to_port, payload }) = Frame::take(&mut received)? {
            net::deliver(to_port, Datagram { from: peer.port(from_port), payload });
        }
    }
}
