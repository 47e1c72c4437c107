//! Each mutation breaks its assumption, and the assumption holds without the mutation.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use seedbed::net::{TcpListener, TcpStream, UdpSocket};
use seedbed::time::{self, SystemTime};
use seedbed::{Mutation, NodeId, Sim, Simulation, fs, node, rpc, task};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::programs::subject;

const SECOND: Duration = Duration::from_secs(1);

#[track_caller]
fn breaks(mutation: Mutation, holds: impl Fn(&Sim) -> bool + Sync) {
    let with = |planted: Option<&str>| {
        let run = Simulation::builder().plant(planted).build().unwrap().run(&holds).unwrap();
        assert_eq!(run.failures, []);
        run.value
    };
    assert_eq!((with(None), with(Some(mutation.name()))), (true, false), "{}", mutation.assumption());
}

fn on_a_node<T: 'static>(sim: &Sim, code: impl Future<Output = T> + 'static) -> T {
    sim.wait(sim.client("client", code), 1_000 * SECOND).unwrap()
}

async fn save(path: &str, byte: u8) {
    let file = fs::File::create(path).await.unwrap();
    file.write_all_at(&[byte; 2048], 0).await.unwrap();
    file.sync_all().await.unwrap();
    fs::sync_dir("").await.unwrap();
}

fn is_durable(path: &str, byte: u8) -> bool {
    fs::crash_state(node::this(), fs::Loss::Everything).read(path) == Some(&[byte; 2048])
}

#[test]
fn mutations_of_syncs_break_durability() {
    let saves = async || {
        let mut holds = true;
        for byte in 1..50 {
            save("f", byte).await;
            holds &= is_durable("f", byte);
        }
        holds
    };
    for mutation in [Mutation::SyncDoesNothing, Mutation::SyncWritesAPart, Mutation::DirSyncDoesNothing] {
        breaks(mutation, |sim| on_a_node(sim, saves()));
    }
}

#[test]
fn mutations_of_renames_and_reads_break_their_guarantees() {
    let replaces = async || {
        save("f", 1).await;
        save("new", 2).await;
        fs::rename("new", "f").await.unwrap();
        assert_eq!(fs::read("f").await.unwrap(), [2; 2048]);
        is_durable("f", 1) || is_durable("f", 2)
    };
    breaks(Mutation::RenameInTwoSteps, |sim| on_a_node(sim, replaces()));
    let reads = async || {
        fs::write("f", b"new").await.unwrap();
        fs::read("f").await.unwrap() == b"new"
    };
    breaks(Mutation::StaleReads, |sim| on_a_node(sim, reads()));
}

struct Counter;

impl rpc::Service for Counter {
    type Request = ();
    type Reply = u64;
}

/// Makes 50 calls to a server that numbers its requests. Returns the server and the replies.
fn calls(sim: &Sim) -> (NodeId, Vec<u64>) {
    let server = sim.node("server", || async {
        let mut requests = rpc::Server::<Counter>::bind(1).unwrap();
        for count in 0.. {
            requests.recv().await.responder.send(&count);
        }
    });
    on_a_node(sim, async move {
        let mut replies = Vec::new();
        for _ in 0..50 {
            replies.extend(rpc::call::<Counter>(server.port(1), &(), SECOND).await);
        }
        (server, replies)
    })
}

#[test]
fn mutations_of_messages_break_their_guarantees() {
    breaks(Mutation::Duplicates, |sim| sim.received(calls(sim).0) <= 50);
    breaks(Mutation::RepliesLost, |sim| calls(sim).1.len() == 50);
    breaks(Mutation::CallsRetried, |sim| calls(sim).1[49] == 49);
    breaks(Mutation::OldMessages, |sim| {
        let (server, _) = calls(sim);
        sim.crash(server);
        sim.boot(server);
        sim.run_for(SECOND);
        sim.received(server) == 50
    });
}

/// Checks the mutations of the network against a server that answers each request with the number of requests that its
/// incarnation has had before. `ask` makes so many calls, and returns the replies that came.
fn break_sockets(
    server: impl Fn(&Sim) -> NodeId + Sync,
    ask: impl AsyncFn(NodeId, usize) -> Vec<u8> + Copy + Sync + 'static,
) {
    let replies = |sim: &Sim, server: NodeId, calls: usize| {
        sim.run_for(SECOND);
        sim.wait(sim.client(&format!("client-{calls}"), async move { ask(server, calls).await }), 1_000 * SECOND)
            .unwrap()
    };
    let in_order = Vec::from_iter(0..50);
    breaks(Mutation::Duplicates, |sim| replies(sim, server(sim), 50).windows(2).all(|pair| pair[0] != pair[1]));
    breaks(Mutation::RepliesLost, |sim| replies(sim, server(sim), 50).len() == 50);
    breaks(Mutation::CallsRetried, |sim| {
        let replies = replies(sim, server(sim), 50);
        assert!(replies.len() == 50 && replies.is_sorted_by(|a, b| a < b), "each call has one reply: {replies:?}");
        replies == in_order
    });
    breaks(Mutation::OldMessages, |sim| {
        let server = server(sim);
        assert_eq!(replies(sim, server, 50), in_order);
        sim.crash(server);
        sim.boot(server);
        replies(sim, server, 1) == [0]
    });
}

fn program(command: &str) -> impl Fn(&Sim) -> NodeId + Sync + use<> {
    let program = subject(command);
    move |sim| {
        let program = program.clone();
        sim.node("server", move || program.clone().serve())
    }
}

#[test]
fn mutations_of_udp_sockets_break_their_guarantees() {
    let ask = async |server: NodeId, calls| {
        let socket = UdpSocket::bind(2).unwrap();
        let mut replies = Vec::new();
        for _ in 0..calls {
            socket.send_to([0], server.port(1));
            replies.extend(time::timeout(SECOND, socket.recv_from()).await.map(|reply| reply.payload[0]));
        }
        replies
    };
    let serve = || async {
        let socket = UdpSocket::bind(1).unwrap();
        for count in 0.. {
            socket.send_to([count], socket.recv_from().await.from);
        }
    };
    break_sockets(|sim| sim.node("server", serve), ask);
    break_sockets(program("count-udp"), ask);
}

#[test]
fn mutations_of_tcp_connections_break_their_guarantees() {
    let ask = async |server: NodeId, calls| {
        let mut stream = TcpStream::connect(server.port(1)).await.unwrap();
        let mut replies = Vec::new();
        for _ in 0..calls {
            stream.write_u8(0).await.unwrap();
            match stream.read_u8().await {
                Ok(reply) => replies.push(reply),
                Err(_) => stream = TcpStream::connect(server.port(1)).await.unwrap(),
            }
        }
        replies
    };
    let serve = || async {
        let listener = TcpListener::bind(1).unwrap();
        let count = Rc::new(Cell::new(0));
        loop {
            let mut stream = listener.accept().await.unwrap().0;
            let count = count.clone();
            task::spawn(async move {
                while stream.read_u8().await.is_ok() {
                    _ = stream.write_u8(count.replace(count.get() + 1)).await;
                }
            });
        }
    };
    break_sockets(|sim| sim.node("server", serve), ask);
    break_sockets(program("count-tcp"), ask);
}

#[test]
fn mutations_of_time_break_their_guarantees() {
    let sleeps = async || {
        let began = time::now();
        let wall = SystemTime::now();
        time::sleep(SECOND * 3 / 4).await;
        (began.elapsed() >= SECOND * 3 / 4, wall.elapsed().is_ok())
    };
    breaks(Mutation::SleepEndsEarly, |sim| on_a_node(sim, sleeps()).0);
    breaks(Mutation::ClockStepsBack, |sim| on_a_node(sim, sleeps()).1);
}
