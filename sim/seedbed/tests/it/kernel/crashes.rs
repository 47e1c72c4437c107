//! What a crash takes away, and what it leaves.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use seedbed::net::UdpSocket;
use seedbed::{Policy, Simulation, simulate, task, time};

use super::{Notes, OnDrop, ms};

#[test]
fn a_crash_drops_all_futures_of_the_node_at_once_in_spawn_order() {
    let notes = Notes::default();
    simulate(1, |sim| {
        let log = notes.clone();
        let node = sim.node("a", move || {
            let log = log.clone();
            async move {
                for i in 0..5 {
                    let log = log.clone();
                    task::spawn(async move {
                        let _guard = OnDrop(|| log.add(format!("{i}")));
                        std::future::pending::<()>().await;
                    });
                }
                let _guard = OnDrop(|| log.add("main"));
                std::future::pending::<()>().await;
            }
        });
        sim.run_for(ms(1));
        assert!(notes.all().is_empty());
        sim.crash(node);
        assert_eq!(notes.all(), ["main", "0", "1", "2", "3", "4"]);
        assert_eq!(sim.live_tasks(), 0);
    })
    .unwrap();
}

#[test]
fn destructors_on_a_dead_node_that_send_spawn_sleep_or_panic_are_harmless() {
    let run = simulate(1, |sim| {
        let other = sim.node("other", || async {
            let socket = UdpSocket::bind(1).unwrap();
            socket.recv_from().await;
            panic!("a crashed node must not be heard");
        });
        let node = sim.node("a", move || async move {
            let socket = Rc::new(UdpSocket::bind(1).unwrap());
            for what in 0..4 {
                let socket = socket.clone();
                task::spawn(async move {
                    let _guard = OnDrop(move || match what {
                        0 => socket.send_to(*b"boo", other.port(1)),
                        1 => drop(task::spawn(async { panic!("spawned by a crashed node") })),
                        2 => {
                            let mut sleep = Box::pin(time::sleep(ms(1)));
                            let waker = std::task::Waker::noop();
                            let poll = sleep.as_mut().poll(&mut std::task::Context::from_waker(waker));
                            assert!(poll.is_pending());
                        }
                        _ => panic!("in the grave"),
                    });
                    std::future::pending::<()>().await;
                });
            }
            std::future::pending::<()>().await;
        });
        sim.run_for(ms(1));
        sim.crash(node);
        sim.run_for(ms(100));
        sim.boot(node);
        sim.run_for(ms(100));
        assert!(sim.is_up(other));
        // Not swallowed either: it is counted.
        assert_eq!(sim.effect("panics_on_dead_nodes"), 1);
    })
    .unwrap();
    assert_eq!(run.failures, []);
}

#[test]
fn nothing_of_an_old_incarnation_reaches_the_new_one() {
    let notes = Notes::default();
    Simulation::builder()
        .seed(3)
        .policy(Policy::Fifo)
        .build()
        .unwrap()
        .run(|sim| {
            let log = notes.clone();
            let node = sim.node("a", move || {
                let log = log.clone();
                async move {
                    let incarnation = seedbed::node::incarnation();
                    let socket = UdpSocket::bind(1).unwrap();
                    if incarnation == 1 {
                        // A timer, a message to itself, a spawned task and a sync, all in progress at the crash.
                        let log = log.clone();
                        task::spawn(async move {
                            time::sleep(ms(5)).await;
                            log.add("the timer of incarnation 1 fired");
                        });
                        task::spawn(async {
                            let file = seedbed::fs::File::create("f").await.unwrap();
                            seedbed::fs::sync_dir("").await.unwrap();
                            file.write_at(b"old", 0).await.unwrap();
                            time::sleep(ms(4)).await;
                            file.sync_all().await.unwrap();
                        });
                        time::sleep(Duration::from_micros(4_990)).await;
                        socket.send_to(*b"from incarnation 1", seedbed::node::this().port(1));
                    } else {
                        let bytes = seedbed::fs::read("f").await.unwrap();
                        log.add(format!("incarnation {incarnation} finds {} bytes", bytes.len()));
                    }
                    loop {
                        let datagram = socket.recv_from().await;
                        log.add(format!(
                            "incarnation {incarnation} got {}",
                            String::from_utf8(datagram.payload).unwrap()
                        ));
                    }
                }
            });
            sim.run_for(Duration::from_micros(4_995));
            sim.crash(node);
            sim.boot(node);
            sim.run_for(ms(100));
            assert_eq!(sim.effect("net.old_incarnation"), 1);
        })
        .unwrap();
    assert_eq!(notes.all(), ["incarnation 2 finds 0 bytes"]);
}

#[test]
fn a_datagram_of_a_peer_outlives_the_crash_of_its_receiver() {
    let got = simulate(1, |sim| {
        let got = Rc::new(Cell::new(0));
        let count = got.clone();
        let a = sim.node("a", move || {
            let count = count.clone();
            async move {
                let socket = UdpSocket::bind(1).unwrap();
                socket.recv_from().await;
                count.set(seedbed::node::incarnation());
            }
        });
        sim.node("b", move || async move {
            UdpSocket::bind(1).unwrap().send_to(*b"x", a.port(1));
        });
        sim.run_for(Duration::from_micros(50));
        sim.crash(a);
        sim.boot(a);
        sim.run_for(ms(10));
        got.get()
    });
    assert_eq!(got.unwrap().value, 2);
}

#[test]
fn everything_is_dropped_at_the_end_of_a_run() {
    struct Counted(Arc<()>);
    let alive = Arc::new(());
    for _ in 0..10 {
        let counted = alive.clone();
        simulate(1, |sim| {
            for name in ["a", "b"] {
                let counted = Counted(counted.clone());
                let counted = Rc::new(counted);
                sim.node(name, move || {
                    let counted = counted.clone();
                    async move {
                        seedbed::node_local! { static KEPT: RefCell<Vec<Rc<Counted>>> = RefCell::new(Vec::new()); }
                        KEPT.with(|kept| kept.borrow_mut().push(counted.clone()));
                        // A cycle through a spawned task and its handle, a channel with a message in it, a leaked loop.
                        let (send, mut receive) = seedbed::sync::mpsc::unbounded_channel();
                        let _ = send.send(counted.clone());
                        let inner = counted.clone();
                        let handle = task::spawn(async move {
                            let _keep = (inner, send);
                            std::future::pending::<()>().await;
                        });
                        time::sleep(ms(1)).await;
                        let _ = receive.try_recv();
                        let _ = (handle.await, &counted.0);
                    }
                });
            }
            sim.run_for(ms(5));
        })
        .unwrap();
    }
    assert_eq!(Arc::strong_count(&alive), 1);
}
