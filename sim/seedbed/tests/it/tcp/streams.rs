//! A stream is intact, whatever the network does.

use std::io;
use std::time::Duration;

use seedbed::fault::{Fault, InFlight};
use seedbed::net::{LinkConfig, Order, TcpListener, TcpStream};
use seedbed::{Latency, NodeId, Rate, Sim, Simulation, Size, Time, rand};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const LENGTH: usize = 600_000;

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// A node that sends each connection's bytes back.
pub(super) fn echo_server(sim: &Sim) -> NodeId {
    sim.node("server", || async {
        let listener = TcpListener::bind(80).unwrap();
        loop {
            let (mut from, mut to) = tokio::io::split(listener.accept().await.unwrap().0);
            seedbed::task::spawn(async move { tokio::io::copy(&mut from, &mut to).await.ok() });
        }
    })
}

/// A length from 1 byte to 128 KiB.
fn some_length() -> usize {
    1 + rand::below(1 << rand::below(18)) as usize
}

async fn write_in_pieces(mut to: impl AsyncWrite + Unpin, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        bytes = &bytes[to.write(&bytes[..some_length().min(bytes.len())]).await?..];
    }
    to.shutdown().await
}

#[derive(Clone, Copy, PartialEq)]
enum Reader {
    Prompt,
    /// It pauses at times, which closes the window.
    Slow,
}

async fn read_in_pieces(mut from: impl AsyncRead + Unpin, reader: Reader) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut piece = vec![0; 1 << 17];
    loop {
        match from.read(&mut piece[..some_length()]).await? {
            0 => return Ok(bytes),
            len => bytes.extend_from_slice(&piece[..len]),
        }
        if reader == Reader::Slow && rand::below(20) == 0 {
            seedbed::time::sleep(ms(300)).await;
        }
    }
}

type Strike = fn(NodeId, NodeId) -> Fault<Vec<NodeId>>;

/// Has bytes echoed while a fault comes and goes. Returns the count of `effect`, and that of retransmissions.
fn echo(seed: u64, network: LinkConfig, strike: Option<Strike>, reader: Reader, effect: &str) -> (u64, u64) {
    let run = Simulation::builder().seed(seed).network(network).build().unwrap().run(|sim| {
        let server = echo_server(sim);
        let job = sim.client("client", async move {
            let bytes = (0..LENGTH as u32 / 4).map(u32::to_le_bytes).collect::<Vec<_>>().into_flattened();
            let (from, to) = tokio::io::split(TcpStream::connect(server.port(80)).await?);
            let (_, echoed) = tokio::try_join!(write_in_pieces(to, &bytes), read_in_pieces(from, reader))?;
            io::Result::Ok(echoed == bytes)
        });
        for strike in [strike; 5].into_iter().flatten() {
            sim.run_for(ms(2));
            let fault = sim.inject(strike(job.node(), server));
            sim.run_for(ms(700));
            drop(fault);
        }
        assert!(sim.wait(job, Duration::from_secs(3600)).unwrap().unwrap(), "seed {seed}, {effect}: other bytes");
        // Nothing of the connection keeps the world busy.
        sim.run_until_idle();
        (sim.effect(effect), sim.effect("tcp.retransmits"))
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    run.value
}

#[test]
fn a_stream_is_intact_under_each_fault_of_the_network() {
    let lan = LinkConfig::default();
    let narrow = LinkConfig { bandwidth: Rate::from_bytes_per_second(1 << 20), queue: Size::from_bytes(20_000), ..lan };
    let far = LinkConfig { latency: Latency::Constant(Time::new(ms(300))), order: Order::Fifo, ..lan };
    let all = LinkConfig { loss: 0.1, duplicate: 0.1, reorder: 0.1, ..narrow };
    let cut: Strike = |a, b| Fault::Partition { groups: vec![vec![a], vec![b]], in_flight: InFlight::Drop };
    let one_way: Strike = |a, b| Fault::OneWay { from: vec![b], to: vec![a] };
    let clog: Strike = |a, b| Fault::Clog { from: vec![a], to: vec![b] };
    // The effect that shows that the fault bites, and whether it makes TCP retransmit.
    let cases = [
        (lan, None, "tcp.connections", false),
        (far, None, "tcp.connections", false),
        (LinkConfig { duplicate: 0.3, ..lan }, None, "net.duplicated", false),
        (lan, Some((|_, b| Fault::Pause(vec![b])) as Strike), "cpu.stalled", false),
        (LinkConfig { loss: 0.1, ..lan }, None, "net.lost", true),
        (LinkConfig { reorder: 0.3, ..lan }, None, "net.reordered", true),
        (narrow, None, "net.overflowed", true),
        (lan, Some(cut), "net.partitioned", true),
        (lan, Some(one_way), "net.partitioned", true),
        (lan, Some(clog), "net.held", true),
        (all, Some(cut), "net.lost", true),
    ];
    for (case, (network, strike, effect, retransmits)) in cases.into_iter().enumerate() {
        let echo = |seed, reader| echo(seed, network, strike, reader, effect);
        let shows = |(bites, repeats)| bites > 0 && (repeats > 0) == retransmits;
        seeds::find(effect, 20, |seed| shows(echo(seed, Reader::Slow)).then_some(()));
        for seed in seeds::sample(2, 40) {
            echo(seed, Reader::Slow);
            // A sender cannot tell three duplicated acknowledgements from a loss.
            let may_retransmit = retransmits || network.duplicate > 0.0;
            if may_retransmit {
                continue;
            }
            // A slow reader can cause a retransmission too. A delayed acknowledgement may leave with a zero window
            // probe, which the peer discards because of its old sequence number (RFC 9293, section 3.10.7.4).
            let (_, repeats) = echo(seed, Reader::Prompt);
            assert_eq!(repeats, 0, "case {case}, {effect}, seed {seed}");
        }
    }
}
