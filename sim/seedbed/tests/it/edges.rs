//! Edges of the kernel's contracts that a hostile program can reach.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use seedbed::fault::Fault;
use seedbed::net::UdpSocket;
use seedbed::{Simulation, simulate, task, time};

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

struct OnDrop<F: FnMut()>(F);
impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

#[test]
fn a_task_aborted_just_before_a_crash_cannot_spawn_from_its_destructor() {
    let run = simulate(1, |sim| {
        let born = Rc::new(Cell::new(false));
        let seen = born.clone();
        let victim = sim.node("victim", move || {
            let seen = seen.clone();
            async move {
                let handle = task::spawn(async move {
                    let _guard = OnDrop(move || {
                        let seen = seen.clone();
                        task::spawn(async move { seen.set(true) });
                    });
                    std::future::pending::<()>().await;
                });
                time::sleep(ms(1)).await;
                handle.abort();
                // The rest of this poll never returns to the kernel before the crash: a panic kills the node.
                panic!("dies with an aborted task in the grave");
            }
        });
        sim.run_for(ms(50));
        assert!(!sim.is_up(victim));
        sim.boot(victim);
        sim.run_for(Duration::from_micros(900));
        born.get()
    });
    assert!(!run.unwrap().value, "a task of the dead incarnation ran");
}

#[test]
fn an_aborted_task_does_not_use_up_the_turn_of_the_next() {
    for seed in 0..300 {
        let ran = simulate(seed, |sim| {
            let ran = Rc::new(Cell::new(0));
            let count = ran.clone();
            sim.node("a", move || {
                let count = count.clone();
                async move {
                    let until = time::now() + ms(1);
                    let victim = Rc::new(task::spawn(async move { time::sleep_until(until).await }));
                    for i in 0..4 {
                        let count = count.clone();
                        let victim = victim.clone();
                        task::spawn(async move {
                            time::sleep_until(until).await;
                            if i == 0 {
                                victim.abort();
                            }
                            count.set(count.get() + 1);
                        });
                    }
                    std::future::pending::<()>().await;
                }
            });
            sim.run_for(Duration::from_secs(5));
            ran.get()
        });
        assert_eq!(ran.unwrap().value, 4, "seed {seed}");
    }
}

#[test]
fn a_panic_of_the_program_leaves_no_world_behind_and_says_where() {
    let error = simulate(1, |sim| {
        sim.node("a", || async {
            let _guard = OnDrop(|| {
                let _ = time::now();
            });
            std::future::pending::<()>().await;
        });
        sim.run_for(ms(1));
        panic!("the program's own bug");
    })
    .map(|run: seedbed::Simulated<()>| run.value)
    .unwrap_err()
    .to_string();
    assert!(error.contains("the program's own bug") && error.contains("edges.rs:"), "{error}");
}

#[test]
fn a_timer_at_the_end_of_time_never_fires_and_never_moves_time() {
    let now = simulate(1, |sim| {
        sim.node("a", || async {
            for _ in 0..20 {
                task::spawn(time::sleep(Duration::MAX));
            }
            let _ = time::timeout(ms(1), time::sleep(Duration::MAX)).await;
        });
        sim.run_until_idle();
        sim.now_ns()
    });
    assert!((1_000_000..2_000_000).contains(&now.unwrap().value));
}

#[test]
fn a_mostly_idle_node_is_no_livelock() {
    for policy in [seedbed::Policy::Fifo, seedbed::Policy::Random] {
        let run = Simulation::builder().seed(1).policy(policy).livelock_after(20_000).build().unwrap().run(|sim| {
            sim.node("a", || async {
                for _ in 0..4 {
                    task::spawn(async {
                        loop {
                            time::sleep(Duration::from_micros(10)).await;
                        }
                    });
                }
            });
            sim.run_for(Duration::from_secs(1));
        });
        assert_eq!(run.unwrap().failures, []);
    }
}

#[test]
fn an_assertion_of_the_host_program_fails_the_run() {
    let run = simulate(1, |_| seedbed::always!(1 + 1 == 3, "arithmetic"));
    assert_eq!(run.unwrap().failures[0].signature, "always:arithmetic");
    let run = simulate(1, |_| seedbed::always!(1 + 1 == 3, "arithmetic", about = "sum", "it is too small"));
    assert_eq!(run.unwrap().failures[0].signature, "always:arithmetic:sum");
}

seedbed::event! {
    /// An event whose text asks the simulator for a name.
    "test.named" => struct Named { who: Who }
}

#[derive(Clone, PartialEq, Eq, Hash, serde::Serialize)]
struct Who(seedbed::NodeId);

impl std::fmt::Debug for Who {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.name())
    }
}

#[test]
fn an_events_debug_may_call_the_simulator() {
    let run = |record: bool| {
        let mut simulation = Simulation::builder().seed(1);
        if record {
            simulation = simulation.recorder(seedbed::trace::Recorder::new(Box::new(|_| {})));
        }
        let run = simulation.build().unwrap().run(|sim| {
            sim.node("a", || async { seedbed::observe!(Named { who: Who(seedbed::node::this()) }) });
            sim.run_for(ms(1));
        });
        run.unwrap()
    };
    assert_eq!(run(true).failures, []);
    assert_eq!(run(true).digest, run(false).digest);
}

#[test]
fn a_pause_is_harmless_to_a_node_that_crashes_in_it() {
    let notes = simulate(1, |sim| {
        let notes = Rc::new(RefCell::new(Vec::new()));
        let log = notes.clone();
        let node = sim.node("a", move || {
            let log = log.clone();
            async move {
                let _socket = UdpSocket::bind(1).unwrap();
                time::sleep(ms(10)).await;
                log.borrow_mut().push(seedbed::node::incarnation());
                std::future::pending::<()>().await;
            }
        });
        let pause = sim.inject(Fault::Pause(vec![node]));
        sim.run_for(ms(20));
        sim.crash(node);
        sim.boot(node);
        sim.run_for(ms(20));
        drop(pause);
        sim.run_for(ms(20));
        notes.take()
    });
    assert_eq!(notes.unwrap().value, [2]);
}
