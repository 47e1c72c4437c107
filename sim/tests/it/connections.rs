//! Connections: order without gaps, and breaks that both ends see.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use seedbed::fault::{Fault, InFlight};
use seedbed::net::ConnectionEvent::{Broken, Message, Opened};
use seedbed::net::{ConnectionEvent, Connections, LinkConfig};
use seedbed::{NodeId, Sim, Simulation, Time, codec, node, select, time};

const TIMEOUT: Duration = Duration::from_millis(100);
const A: NodeId = NodeId::new(0);
const B: NodeId = NodeId::new(1);

/// Each incarnation of two nodes sends `count` numbers to the other node, 5 ms apart. `strike` acts after 300 ms, and
/// the run ends with it. Returns the events of both nodes.
fn talk(seed: u64, network: LinkConfig, count: u64, strike: impl FnOnce(&Sim) + Send) -> [Vec<ConnectionEvent>; 2] {
    let run = Simulation::builder().seed(seed).network(network).build().unwrap().run(|sim| {
        let events = [("a", B), ("b", A)].map(|(name, peer)| {
            let events = Rc::new(RefCell::new(Vec::new()));
            let shared = events.clone();
            sim.node(name, move || speak(peer, count, shared.clone()));
            events
        });
        sim.run_for(3 * TIMEOUT);
        strike(sim);
        events.map(|events| events.take())
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    run.value
}

async fn speak(peer: NodeId, count: u64, events: Rc<RefCell<Vec<ConnectionEvent>>>) {
    let mut port = Connections::bind(1, TIMEOUT).unwrap();
    let (mut ticks, mut sent) = (time::interval(Duration::from_millis(5)), 0);
    loop {
        select! {
            event = port.recv() => events.borrow_mut().push(event),
            _ = ticks.tick(), if sent < count => {
                port.send_to(codec::encode(&(u64::from(node::incarnation()) << 32 | sent)).unwrap(), peer.port(1));
                sent += 1;
            }
        }
    }
}

/// The events as `(`, `m` and `)`, with one `m` for consecutive numbers. Panics if a number does not rise.
fn shape(events: &[ConnectionEvent]) -> String {
    let (mut shape, mut last) = (String::new(), 0);
    for event in events {
        match event {
            Opened(_) => shape.push('('),
            Broken(_) => shape.push(')'),
            Message(datagram) => {
                let number: u64 = codec::decode(&datagram.payload).unwrap();
                assert!(number > last, "{number} after {last}");
                if number != last + 1 || !shape.ends_with('m') {
                    shape.push('m');
                }
                last = number;
            }
        }
    }
    shape
}

fn shapes(count: u64, strike: impl FnOnce(&Sim) + Send) -> [String; 2] {
    talk(1, LinkConfig::default(), count, strike).map(|events| shape(&events))
}

#[test]
fn duplicates_reordering_and_idleness_break_nothing() {
    let network = LinkConfig { duplicate: 0.3, reorder: 0.3, ..LinkConfig::default() };
    for events in talk(1, network, 100, |sim| sim.run_for(20 * TIMEOUT)) {
        assert_eq!((shape(&events).as_str(), events.len()), ("(m", 101));
    }
}

#[test]
fn both_ends_hear_of_a_partition_while_it_lasts() {
    let shapes = shapes(1, |sim| {
        let _cut = sim.partition([[A], [B]]);
        sim.run_for(TIMEOUT * 13 / 10);
    });
    assert_eq!(shapes, ["(m)", "(m)"]);
}

#[test]
fn both_ends_hear_that_the_last_message_is_lost() {
    // The last of 62 messages leaves at 305 ms.
    let shapes = shapes(62, |sim| {
        let cut = sim.inject(Fault::OneWay { from: vec![A], to: vec![B], in_flight: InFlight::Deliver });
        sim.run_for(TIMEOUT / 10);
        drop(cut);
        sim.run_for(5 * TIMEOUT);
    });
    assert_eq!(shapes, ["(m)(", "(m)("]);
}

#[test]
fn a_restart_within_the_timeout_breaks_the_connection() {
    let shapes = shapes(1000, |sim| {
        sim.crash(B);
        sim.boot(B);
        sim.run_for(TIMEOUT / 2);
    });
    assert_eq!(shapes, ["(m)(m", "(m(m"]);
}

#[test]
fn each_gap_lies_between_connections() {
    let reorder_by = Time::new(3 * TIMEOUT);
    let network = LinkConfig { loss: 0.03, duplicate: 0.2, reorder: 0.05, reorder_by, ..LinkConfig::default() };
    for seed in 0..30 {
        let restarts = |sim: &Sim| {
            for node in [A, B, B, A] {
                sim.crash(node);
                sim.boot(node);
                sim.run_for(7 * TIMEOUT);
            }
        };
        for shape in talk(seed, network, 1000, restarts).map(|events| shape(&events)) {
            let stretches = shape.matches('m').count();
            assert!(stretches > 5 && stretches == shape.matches("(m").count(), "seed {seed}: {shape}");
        }
    }
}
