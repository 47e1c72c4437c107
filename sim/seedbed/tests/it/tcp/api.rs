//! Streams as native code sees them.

use std::future::poll_fn;
use std::io::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use seedbed::net::{KeepAlive, TcpListener, TcpStream};
use seedbed::{NodeId, Policy, Sim, Simulation, time};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::streams::echo_server;

const SECOND: Duration = Duration::from_secs(1);

fn under<T: Send>(policy: Policy, program: impl FnOnce(&Sim) -> T + Send) -> T {
    let run = Simulation::builder().seed(1).policy(policy).build().unwrap().run(program).unwrap();
    assert_eq!(run.failures, []);
    run.value
}

/// Runs `client` on a connection to an echo server.
fn with_echo<T: Send + 'static>(policy: Policy, client: impl AsyncFnOnce(TcpStream) -> T + Send + 'static) -> (T, u64) {
    under(policy, |sim| {
        let server = echo_server(sim);
        let job = sim.client("client", async move { client(TcpStream::connect(server.port(80)).await.unwrap()).await });
        let node = job.node();
        (sim.wait(job, 3600 * SECOND).unwrap(), sim.received(server) + sim.received(node))
    })
}

#[test]
fn a_round_trip_is_two_segments() {
    let ((), segments) = with_echo(Policy::Fifo, async |mut stream| {
        for i in 0..1000 {
            stream.write_u64(i).await.unwrap();
            assert_eq!(stream.read_u64().await.unwrap(), i);
        }
    });
    assert!((2000..2010).contains(&segments), "{segments}");
}

#[test]
fn the_seed_makes_reads_and_writes_short_unless_the_schedule_is_fifo() {
    let count_short = async |mut stream: TcpStream| {
        let mut reads = 0;
        let mut writes = 0;
        let mut buffer = [0; 8000];
        for len in [100, 8000].repeat(200) {
            let written = stream.write(&buffer[..len]).await.unwrap();
            stream.write_all(&buffer[written..len]).await.unwrap();
            let read = stream.read(&mut buffer[..len]).await.unwrap();
            stream.read_exact(&mut buffer[read..len]).await.unwrap();
            reads += u32::from(len == 100 && read < len);
            writes += u32::from(written < len);
        }
        (reads, writes)
    };
    assert!(matches!(with_echo(Policy::Random, count_short).0, (3..40, 3..40)));
    assert_eq!(with_echo(Policy::Fifo, count_short).0, (0, 0));
}

#[test]
fn addresses_peeks_and_errors() {
    under(Policy::Random, |sim| {
        let job = sim.client("node", async {
            let listener = TcpListener::bind(0).unwrap();
            let address = listener.local_addr();
            assert_eq!(TcpListener::bind(address.port).unwrap_err().kind(), ErrorKind::AddrInUse);
            let mut client = TcpStream::connect(address).await.unwrap();
            let (mut server, peer) = listener.accept().await.unwrap();
            assert_eq!((peer, client.peer_addr().unwrap()), (client.local_addr(), address));
            client.write_u8(7).await.unwrap();
            let mut peeked = [0; 2];
            assert_eq!((server.peek(&mut peeked).await.unwrap(), peeked), (1, [7, 0]));
            client.set_zero_linger().unwrap();
            drop((client, listener));
            assert_eq!(server.read_u8().await.unwrap(), 7);
            assert_eq!(server.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
            assert_eq!(server.write_u8(0).await.unwrap_err().kind(), ErrorKind::BrokenPipe);
            assert_eq!(TcpStream::connect(address).await.unwrap_err().kind(), ErrorKind::ConnectionRefused);
            let nowhere = NodeId::new(9).port(80);
            assert_eq!(TcpStream::connect(nowhere).await.unwrap_err().kind(), ErrorKind::NetworkUnreachable);
        });
        sim.wait(job, SECOND).unwrap();
    });
}

#[test]
fn a_reader_learns_of_a_crashed_peer_only_if_it_has_asked_for_probes() {
    let probes = KeepAlive { idle: 2 * SECOND, interval: SECOND, probes: 3 };
    let cases = [(None, None, None), (Some(probes), None, Some(5)), (Some(probes), Some(9 * SECOND), Some(9))];
    for (keep_alive, user_timeout, seconds) in cases {
        under(Policy::Random, |sim| {
            let server = echo_server(sim);
            let job = sim.client("client", async move {
                let mut stream = TcpStream::connect(server.port(80)).await.unwrap();
                stream.set_keepalive(keep_alive).and(stream.set_user_timeout(user_timeout)).unwrap();
                let began = time::now();
                (stream.read_u8().await.unwrap_err().kind(), began.elapsed().as_secs())
            });
            sim.run_for(SECOND);
            sim.crash(server);
            assert_eq!(sim.wait(job, 10_000 * SECOND).ok(), seconds.map(|seconds| (ErrorKind::TimedOut, seconds)));
        });
    }
}

#[test]
fn without_nodelay_a_second_small_write_waits() {
    let rounds = |nodelay| {
        under(Policy::Fifo, move |sim| {
            let job = sim.client("node", async move {
                let listener = TcpListener::bind(80).unwrap();
                let mut client = TcpStream::connect(listener.local_addr()).await.unwrap();
                let mut server = listener.accept().await.unwrap().0;
                let began = time::now();
                client.set_nodelay(nodelay).unwrap();
                for _ in 0..3 {
                    client.write_u8(1).await.and(client.write_u8(2).await).unwrap();
                    server.read_u16().await.and(server.write_u8(3).await).and(client.read_u8().await).unwrap();
                }
                began.elapsed().as_millis()
            });
            sim.wait(job, SECOND).unwrap()
        })
    };
    assert_eq!([false, true].map(rounds), [88, 0]);
}

/// A waker that is not the simulator's, and that calls the simulator.
struct Relay(Waker);

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.0.wake_by_ref();
    }
}

#[test]
fn a_foreign_waker_is_woken_with_the_world_released() {
    let (byte, _) = with_echo(Policy::Random, async |mut stream| {
        stream.write_u8(7).await.unwrap();
        let mut read = pin!(stream.read_u8());
        poll_fn(|cx| read.as_mut().poll(&mut Context::from_waker(&Arc::new(Relay(cx.waker().clone())).into()))).await
    });
    assert_eq!(byte.unwrap(), 7);
}
