//! The register as a system with a scenario.

use std::rc::Rc;
use std::time::Duration;

use seedbed::check::Linearizable;
use seedbed::models::{Register, RegisterOp};
use seedbed::net::{Datagram, UdpSocket};
use seedbed::{Addr, Manifest, NoArgs, Outcome, RunOptions, Scenario, System, Topology, node, time};

use crate::protocol::{self, CLIENTS, Client, PORT, SERVERS, Socket};

const SCENARIO: &str = r#"
[system]
name = "register"

[run]
main = "5s"

[network]
latency = { uniform = ["1ms", "10ms"] }
loss = "1%"

[[fault]]
every = "1s"
for = "300ms"
do = { crash = "random(server)" }

[[fault]]
every = "1300ms"
for = "300ms"
do = { isolate = "random(server)" }
"#;

pub(crate) fn scenario() -> Scenario {
    Scenario::parse("register.toml", SCENARIO).unwrap_or_else(|error| panic!("{error}"))
}

/// Returns the number of successful operations.
pub(crate) fn run(scenario: &Scenario, seed: u64) -> u64 {
    let report = seedbed::run(&Abd, scenario, seed, RunOptions::default()).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(report.outcome, Outcome::Pass, "{:?}", report.failure);
    report.counters["ops_ok"]
}

struct Abd;

impl System for Abd {
    type Params = NoArgs;

    fn describe(m: &mut Manifest<Self>) {
        m.name("register", "A register on a majority of its servers").role("server", server).client_role("client");
        m.ops::<RegisterOp>().workload("mixed", client).check::<Linearizable<Register>>();
    }

    fn build(&self, _: &NoArgs, cluster: &mut Topology) {
        cluster.nodes("server", SERVERS).nodes("client", CLIENTS);
    }
}

async fn server(_: Rc<NoArgs>) {
    let index = node::of_role("server").iter().position(|server| *server == node::this()).expect("this is a server");
    protocol::serve(bind(), index).await;
}

async fn client(context: seedbed::Client<NoArgs>, _: NoArgs) {
    let servers = node::of_role("server").iter().map(|server| server.port(PORT)).collect();
    let mut client = Client::new(bind(), servers, context.index);
    while context.running() {
        let operation = client.next_operation();
        let call = context.invoke(operation.clone());
        match client.perform(&operation).await {
            Some(result) => call.ok(result),
            None => call.unknown(),
        }
    }
}

fn bind() -> UdpSocket {
    UdpSocket::bind(PORT).expect("a node has one socket")
}

impl Socket for UdpSocket {
    type Address = Addr;

    async fn send(&self, bytes: Vec<u8>, to: Addr) {
        self.send_to(bytes, to);
    }

    async fn receive(&self) -> (Vec<u8>, Addr) {
        let Datagram { payload, from, .. } = self.recv_from().await;
        (payload, from)
    }

    async fn timeout<T>(limit: Duration, future: impl Future<Output = T>) -> Option<T> {
        time::timeout(limit, future).await.ok()
    }
}
