//! A TCP connection between each two servers, with heartbeats. A frame is a length and so many bytes.
//!
//! An end that hears nothing for [`TIMEOUT`] gives the connection up, and so falls silent for the other end. Thus both
//! learn of a break, and before any later message. The server with the lower number then connects again.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::time::Duration;

use seedbed::net::{TcpListener, TcpStream};
use seedbed::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use seedbed::{Addr, NodeId, node, select, task, time};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// About an election timeout: some outages break connections and keep the leader, and others do the reverse. TCP waits
/// longer before it retransmits, so most losses break a connection.
const TIMEOUT: Duration = Duration::from_millis(60);
/// The pause between heartbeats, and between attempts to connect.
const PAUSE: Duration = Duration::from_millis(15);
/// No message is empty.
const HEARTBEAT: &[u8] = &[];

pub enum Event {
    Message(Vec<u8>),
    /// The connection has ended, or did not open in time for waiting messages. The last messages may be lost, in both
    /// directions.
    Broken,
    /// The connection is open again after `Broken`.
    Reopened,
}

pub struct Connections {
    outboxes: BTreeMap<NodeId, UnboundedSender<Vec<u8>>>,
    /// For the messages of a server to itself.
    loopback: UnboundedSender<(NodeId, Event)>,
    events: UnboundedReceiver<(NodeId, Event)>,
}

impl Connections {
    /// Each connection has a task of its own, so that it stays open while the server waits for its disk.
    pub fn bind(port: u16, servers: &[NodeId]) -> io::Result<Connections> {
        let listener = TcpListener::bind(port)?;
        let (event_sender, events) = unbounded_channel();
        let mut outboxes = BTreeMap::new();
        let mut acceptors = BTreeMap::new();
        for &peer in servers.iter().filter(|peer| **peer != node::this()) {
            let (outbox_sender, outbox) = unbounded_channel();
            let (acceptor, accepted) = unbounded_channel();
            outboxes.insert(peer, outbox_sender);
            acceptors.insert(peer, acceptor);
            task::spawn(Peer { address: peer.port(port), outbox, accepted, events: event_sender.clone() }.run());
        }
        task::spawn(async move {
            while let Ok((stream, from)) = listener.accept().await {
                _ = acceptors[&from.node].send(stream);
            }
        });
        Ok(Connections { outboxes, loopback: event_sender, events })
    }

    /// Never blocks: the message waits until its connection is open.
    pub fn send_to(&self, message: Vec<u8>, peer: NodeId) {
        if peer == node::this() {
            _ = self.loopback.send((peer, Event::Message(message)));
        } else {
            _ = self.outboxes[&peer].send(message);
        }
    }

    /// Cancel-safe.
    pub async fn recv(&mut self) -> (NodeId, Event) {
        self.events.recv().await.expect("`loopback` is a sender")
    }
}

/// This server's end of the connections to another.
struct Peer {
    address: Addr,
    outbox: UnboundedReceiver<Vec<u8>>,
    accepted: UnboundedReceiver<TcpStream>,
    events: UnboundedSender<(NodeId, Event)>,
}

impl Peer {
    async fn run(mut self) {
        let mut was_broken = false;
        loop {
            match time::timeout(TIMEOUT, self.open()).await {
                Ok(stream) => {
                    if was_broken {
                        self.report(Event::Reopened);
                    }
                    let Err(error) = self.exchange(stream).await;
                    tracing::debug!("the connection to {} has broken: {error}", self.address);
                }
                Err(_) if self.outbox.is_empty() => continue,
                Err(_) => {}
            }
            while self.outbox.try_recv().is_ok() {}
            self.report(Event::Broken);
            was_broken = true;
        }
    }

    fn report(&self, event: Event) {
        _ = self.events.send((self.address.node, event));
    }

    async fn open(&mut self) -> TcpStream {
        loop {
            match self.try_open().await {
                Ok(stream) => return stream,
                Err(_) => time::sleep(PAUSE).await,
            }
        }
    }

    /// TCP completes a handshake without the server. So a first heartbeat says that the server knows of the connection,
    /// and will notice its end.
    async fn try_open(&mut self) -> io::Result<TcpStream> {
        if node::this() < self.address.node {
            let mut stream = configure(TcpStream::connect(self.address).await?)?;
            read_frame(&mut stream).await?;
            Ok(stream)
        } else {
            let mut stream = configure(self.accepted.recv().await.expect("the listener runs as long as the node"))?;
            write_frame(&mut stream, HEARTBEAT).await?;
            Ok(stream)
        }
    }

    /// Passes messages in both directions until the connection breaks.
    async fn exchange(&mut self, stream: TcpStream) -> io::Result<Infallible> {
        let (mut reader, mut writer) = tokio::io::split(stream);
        let receive = async {
            loop {
                let frame = time::timeout(TIMEOUT, read_frame(&mut reader)).await.map_err(io::Error::other)??;
                if frame != HEARTBEAT {
                    _ = self.events.send((self.address.node, Event::Message(frame)));
                }
            }
        };
        let send = async {
            loop {
                select! {
                    Some(message) = self.outbox.recv() => write_frame(&mut writer, &message).await?,
                    () = time::sleep(PAUSE) => write_frame(&mut writer, HEARTBEAT).await?,
                }
            }
        };
        select! {
            result = receive => result,
            result = send => result,
        }
    }
}

/// Frames leave at once, and a dropped stream resets its peer instead of retransmitting.
fn configure(stream: TcpStream) -> io::Result<TcpStream> {
    stream.set_nodelay(true)?;
    stream.set_zero_linger()?;
    Ok(stream)
}

async fn read_frame(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await?;
    Ok(frame)
}

async fn write_frame(stream: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> io::Result<()> {
    let length = u32::try_from(frame.len()).expect("messages are small");
    stream.write_all(&[&length.to_be_bytes(), frame].concat()).await
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use seedbed::Sim;
    use seedbed::fault::Fault;

    use super::*;

    const A: NodeId = NodeId::new(0);
    const B: NodeId = NodeId::new(1);

    /// Sends a message every 5 ms. Notes each event as a word, and a series of messages as one.
    async fn talk(peer: NodeId, seen: Rc<RefCell<Vec<&'static str>>>) {
        let mut connections = Connections::bind(1, &[A, B]).unwrap();
        let mut ticks = time::interval(Duration::from_millis(5));
        loop {
            select! {
                _ = ticks.tick() => connections.send_to(vec![1], peer),
                (_, event) = connections.recv() => {
                    seen.borrow_mut().push(match event {
                        Event::Message(_) => "messages",
                        Event::Broken => "broken",
                        Event::Reopened => "reopened",
                    });
                    seen.borrow_mut().dedup();
                }
            }
        }
    }

    /// What A and B see before, during and after a disturbance.
    fn events(sim: &Sim, disturb: impl FnOnce()) -> [String; 2] {
        let seen = [("a", B), ("b", A)].map(|(name, peer)| {
            let seen = Rc::new(RefCell::new(Vec::new()));
            let shared = seen.clone();
            sim.node(name, move || talk(peer, shared.clone()));
            seen
        });
        sim.run_for(3 * TIMEOUT);
        disturb();
        sim.run_for(5 * TIMEOUT);
        seen.map(|seen| seen.borrow().join(" "))
    }

    #[seedbed::test(seeds = 10)]
    fn both_ends_learn_of_a_loss_in_one_direction(sim: &Sim) {
        let seen = events(sim, || {
            let cut = sim.inject(Fault::OneWay { from: vec![A], to: vec![B] });
            sim.run_for(3 * TIMEOUT);
            drop(cut);
        });
        assert_eq!(seen, ["messages broken reopened messages"; 2]);
    }

    #[seedbed::test(seeds = 10)]
    fn a_restart_within_the_timeout_breaks_the_connection(sim: &Sim) {
        let [seen, _] = events(sim, || {
            sim.crash(B);
            sim.boot(B);
        });
        assert_eq!(seen, "messages broken reopened messages");
    }
}
