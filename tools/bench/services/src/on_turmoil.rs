//! `on-turmoil SERVICE..` runs a host for each service, at 10.0.0.1 and on, until the clients are done.

mod services;

use std::net::Ipv4Addr;
use std::time::Duration;

use turmoil::net::{TcpListener, TcpStream};

fn main() {
    let latency = Duration::from_millis(1);
    let mut builder = turmoil::Builder::new();
    builder.simulation_duration(Duration::MAX).min_message_latency(latency).max_message_latency(latency).rng_seed(1);
    let mut sim = builder.build();
    for (command, host) in std::env::args().skip(1).zip(1..) {
        let address = Ipv4Addr::new(10, 0, 0, host);
        let is_client = command.contains(' ');
        let service = move || {
            let command = command.clone();
            async { Ok(services::run(command).await) }
        };
        if is_client { sim.client(address, service()) } else { sim.host(address, service) }
    }
    sim.run().unwrap();
}
