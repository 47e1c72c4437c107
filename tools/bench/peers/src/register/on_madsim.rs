//! The register on madsim. Each seed has a thread of its own, as with `#[madsim::test]`.

use std::cell::RefCell;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use check::models::{Register, RegisterOp, RegisterRet};
use check::{BUDGET, Operation, linearizable};
use madsim::net::{Endpoint, NetSim};
use madsim::rand::random;
use madsim::runtime::{Handle, Runtime};
use madsim::task::{self, NodeId};
use madsim::time::{self, Instant};

use crate::protocol::{self, CLIENTS, Client, PORT, SERVERS, Socket};

const LENGTH: Duration = Duration::from_secs(5);
const CRASH_PERIOD: Duration = Duration::from_secs(1);
const ISOLATION_PERIOD: Duration = Duration::from_millis(1300);
const FAULT_LENGTH: Duration = Duration::from_millis(300);

thread_local! {
    static HISTORY: RefCell<Vec<Operation<RegisterOp, RegisterRet>>> = RefCell::default();
}

/// Returns the number of successful operations.
pub(crate) fn run(seed: u64) -> u64 {
    let thread = std::thread::spawn(move || {
        let mut config = madsim::Config::default();
        config.net.packet_loss_rate = 0.01;
        config.net.send_latency = Duration::from_millis(1)..Duration::from_millis(10);
        Runtime::with_seed_and_config(seed, config).block_on(simulate());
        HISTORY.take()
    });
    let history = thread.join().expect("the run does not panic");
    let verdict = linearizable::check::<Register>(&history, BUDGET);
    assert!(verdict.is_linearizable(), "{verdict}");
    history.iter().filter_map(|operation| operation.outcome.ret()).count() as u64
}

async fn simulate() {
    let start = Instant::now();
    let node = |index: usize| Handle::current().create_node().ip(address(index).ip()).build();
    let servers = Vec::from_iter((0..SERVERS).map(|index| {
        let serve = move || async move { protocol::serve(bind(index).await, index).await };
        Handle::current().create_node().ip(address(index).ip()).init(serve).build().id()
    }));
    let clients = Vec::from_iter((0..CLIENTS).map(|index| node(SERVERS + index).spawn(client(index, start))));

    let crash = |server| Handle::current().kill(server);
    let restart = |server| Handle::current().restart(server);
    task::spawn(repeat_fault(CRASH_PERIOD, servers.clone(), crash, restart));
    let isolate = |server| NetSim::current().clog_node(server);
    let reconnect = |server| NetSim::current().unclog_node(server);
    task::spawn(repeat_fault(ISOLATION_PERIOD, servers, isolate, reconnect));

    for client in clients {
        client.await.expect("no client crashes");
    }
}

async fn repeat_fault(period: Duration, servers: Vec<NodeId>, begin: fn(NodeId), end: fn(NodeId)) {
    let mut ticks = time::interval_at(Instant::now() + period, period);
    loop {
        ticks.tick().await;
        let server = servers[random::<usize>() % SERVERS];
        begin(server);
        time::sleep(FAULT_LENGTH).await;
        end(server);
    }
}

async fn client(index: usize, start: Instant) {
    let now = || start.elapsed().as_nanos() as u64;
    let mut client = Client::new(bind(SERVERS + index).await, (0..SERVERS).map(address).collect(), index);
    while start.elapsed() < LENGTH {
        let operation = client.next_operation();
        let invoked = now();
        let entry = match client.perform(&operation).await {
            Some(result) => Operation::ok(index as u32, invoked..now(), operation, result),
            None => Operation::unknown(index as u32, invoked, operation),
        };
        HISTORY.with_borrow_mut(|history| history.push(entry));
    }
}

fn address(node: usize) -> SocketAddr {
    (Ipv4Addr::new(10, 0, 0, node as u8 + 1), PORT).into()
}

async fn bind(node: usize) -> Endpoint {
    Endpoint::bind(address(node)).await.expect("a node has one socket")
}

/// The raw calls move the bytes, as Seedbed does. madsim's `UdpSocket` would copy them twice.
impl Socket for Endpoint {
    type Address = SocketAddr;

    async fn send(&self, bytes: Vec<u8>, to: SocketAddr) {
        self.send_to_raw(to, 0, Box::new(bytes)).await.expect("a datagram is sent or lost");
    }

    async fn receive(&self) -> (Vec<u8>, SocketAddr) {
        let (payload, from) = self.recv_from_raw(0).await.expect("the socket is open");
        (*payload.downcast().expect("all messages are bytes"), from)
    }

    async fn timeout<T>(limit: Duration, future: impl Future<Output = T>) -> Option<T> {
        time::timeout(limit, future).await.ok()
    }
}
