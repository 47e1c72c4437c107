//! Connects a replica to its disk, its timer and the network.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use crate::acceptor::Acceptor;
use crate::replica::{Caller, Replica};
use crate::wire::{Ballot, Id, Request, frame, read_frame};

const LINK_TIMEOUT: Duration = Duration::from_millis(300);

/// Runs the server `servers[id]` until its disk fails, and calls `on_elected` whenever it becomes the leader.
pub async fn serve(id: Id, servers: &[SocketAddr], directory: &Path, on_elected: fn(Ballot)) -> io::Result<()> {
    let mut replica = Replica::new(id, servers.len(), Acceptor::recover(directory)?, on_elected);
    let listener = TcpListener::bind(servers[id]).await?;
    let (requests, mut inbox) = mpsc::channel(256);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(receive(stream, requests.clone()));
        }
    });
    let links: Vec<_> = servers.iter().map(|address| link(*address)).collect();
    loop {
        if let Ok(received) = timeout_at(replica.deadline, inbox.recv()).await {
            let (request, caller) = received.ok_or(io::Error::other("the listener has failed"))?;
            replica.on_request(request, caller);
        }
        if Instant::now() >= replica.deadline {
            replica.on_deadline();
        }
        while let Some(own) = replica.messages.iter().position(|(to, _)| *to == id) {
            let (_, message) = replica.messages.remove(own);
            replica.on_message(id, message);
        }

        // An acceptor records its response before it sends it (section 2.5). It has nothing else to do meanwhile.
        replica.acceptor.journal.save()?;
        for (to, message) in replica.messages.drain(..) {
            // Paxos tolerates lost messages, so a slow peer need not hold up the others.
            _ = links[to].try_send(frame(&Request::Peer(id, message)));
        }
        for (caller, reply) in replica.replies.drain(..) {
            _ = caller.send(reply);
        }
    }
}

async fn receive(stream: TcpStream, requests: mpsc::Sender<(Request, Caller)>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::new(stream);
    loop {
        let request = read_frame(&mut stream).await?;
        let is_from_client = !matches!(request, Request::Peer(..));
        let (caller, reply) = oneshot::channel();
        requests.send((request, caller)).await.map_err(io::Error::other)?;
        if is_from_client {
            stream.write_all(&frame(&reply.await.map_err(io::Error::other)?)).await?;
        }
    }
}

/// Returns a queue of frames for a peer. Its task connects on demand, and drops the frames that it cannot send.
fn link(address: SocketAddr) -> mpsc::Sender<Vec<u8>> {
    let (sender, mut queue) = mpsc::channel(64);
    tokio::spawn(async move {
        let mut connection = None;
        let mut frames = Vec::<Vec<u8>>::new();
        while queue.recv_many(&mut frames, 64).await > 0 {
            let sent = send(connection.take(), address, std::mem::take(&mut frames).concat());
            connection = timeout(LINK_TIMEOUT, sent).await.ok().and_then(Result::ok);
        }
    });
    sender
}

/// Sends bytes over the given connection, or else over a new one, and returns the connection if it still works.
pub async fn send(connection: Option<TcpStream>, address: SocketAddr, bytes: Vec<u8>) -> io::Result<TcpStream> {
    let mut stream = match connection {
        Some(stream) => stream,
        None => {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            stream
        }
    };
    stream.write_all(&bytes).await?;
    Ok(stream)
}
