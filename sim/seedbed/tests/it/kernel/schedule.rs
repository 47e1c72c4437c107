//! Which task runs next, and how long that takes.

use std::cell::Cell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use seedbed::net::UdpSocket;
use seedbed::{CpuModel, Policy, Sim, Simulation, simulate, task, time};

use super::{Notes, ms};

/// The order in which ten tasks that became ready at the same moment ran.
fn order(seed: u64, policy: Policy) -> Vec<String> {
    let notes = Notes::default();
    Simulation::builder()
        .seed(seed)
        .policy(policy)
        .build()
        .unwrap()
        .run(|sim: &Sim| {
            let log = notes.clone();
            sim.node("a", move || {
                let log = log.clone();
                async move {
                    for i in 0..10 {
                        let log = log.clone();
                        task::spawn(async move {
                            time::sleep_until(time::now() + ms(1)).await;
                            log.add(format!("{i}"));
                        });
                    }
                }
            });
            sim.run_for(ms(10));
        })
        .unwrap();
    notes.all()
}

#[test]
fn two_policies_reach_measurably_different_orders() {
    let in_order: Vec<String> = (0..10).map(|i| i.to_string()).collect();
    for seed in 0..20 {
        assert_eq!(order(seed, Policy::Fifo), in_order);
    }
    let orders: std::collections::BTreeSet<_> = (0..20).map(|seed| order(seed, Policy::Random)).collect();
    assert!(orders.len() >= 18, "only {} different orders of 20", orders.len());
    assert_eq!(order(7, Policy::Random), order(7, Policy::Random));
}

#[test]
fn a_poll_takes_cpu_time_and_the_tasks_of_a_node_queue_for_it() {
    let elapsed = |poll: u64| {
        Simulation::builder()
            .seed(1)
            .cpu(CpuModel { poll: Duration::from_micros(poll), wake_jitter: Duration::ZERO })
            .build()
            .unwrap()
            .run(|sim| {
                sim.node("a", || async {
                    for _ in 0..9 {
                        task::spawn(async {});
                    }
                });
                sim.run_until_idle();
                sim.now_ns()
            })
            .unwrap()
            .value
    };
    // Ten polls in all; the last begins when nine are over.
    assert_eq!(elapsed(10), 90_000);
    assert_eq!(elapsed(0), 0);
}

#[test]
fn a_paused_node_does_not_run_and_catches_up_when_resumed() {
    use seedbed::fault::Fault;
    let ticks = simulate(1, |sim| {
        let ticks = Rc::new(Cell::new(0));
        let count = ticks.clone();
        let node = sim.node("a", move || {
            let count = count.clone();
            async move {
                let mut tick = time::interval(ms(10));
                loop {
                    tick.tick().await;
                    count.set(count.get() + 1);
                }
            }
        });
        sim.run_for(ms(105));
        let before = ticks.get();
        let outer = sim.inject(Fault::Pause(vec![node]));
        let inner = sim.inject(Fault::Pause(vec![node]));
        sim.run_for(ms(100));
        drop(inner);
        sim.run_for(ms(100));
        let during = ticks.get();
        drop(outer);
        sim.run_for(ms(1));
        (before, during, ticks.get())
    });
    assert_eq!(ticks.unwrap().value, (11, 11, 31));
}

#[test]
fn the_digest_does_not_depend_on_a_recorder_or_on_other_runs() {
    let world = |seed: u64, record: bool| {
        let mut simulation = Simulation::builder().seed(seed);
        if record {
            simulation = simulation.recorder(seedbed::trace::Recorder::new(Box::new(|_| {})).with_causes());
        }
        let run = simulation.build().unwrap().run(|sim| {
            for me in 0..3u16 {
                sim.node(&format!("n{me}"), move || async move {
                    let socket = UdpSocket::bind(1).unwrap();
                    loop {
                        // std's HashMap order reaches behaviour here: it comes from the seed.
                        let peers: HashMap<u16, ()> = (0..3).map(|peer| (peer, ())).collect();
                        for peer in peers.keys().filter(|&&peer| peer != me) {
                            socket.send_to(vec![me as u8; 9], seedbed::NodeId::new(*peer).port(1));
                        }
                        time::sleep(ms(seedbed::rand::between(1, 9))).await;
                        while socket.try_recv_from().is_some() {}
                    }
                });
            }
            sim.run_for(ms(300));
        });
        run.unwrap().digest
    };
    let alone = world(1, false);
    assert_eq!(alone, world(1, true));
    assert_ne!(alone, world(2, false));
    let company: Vec<_> = (0..8).map(|i| std::thread::spawn(move || world(i % 2, i % 3 == 0))).collect();
    for (i, thread) in company.into_iter().enumerate() {
        let digest = thread.join().unwrap();
        assert_eq!(digest == alone, i % 2 == 1);
    }
}
