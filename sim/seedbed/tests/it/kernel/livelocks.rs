//! Livelocks end the run, and name their source line.

use std::time::Duration;

use seedbed::{Policy, Simulation, task, time};

use super::{ms, only_failure};

#[test]
fn a_livelock_ends_and_names_the_await() {
    thread_local!(static LINE: std::cell::Cell<u32> = const { std::cell::Cell::new(0) });
    for policy in [Policy::Random, Policy::Fifo] {
        let run = Simulation::builder()
            .seed(1)
            .policy(policy)
            .livelock_after(10_000)
            .build()
            .unwrap()
            .run(|sim| {
                sim.node("spinner", || async {
                    loop {
                        LINE.set(line!() + 1);
                        task::yield_now().await;
                    }
                });
                sim.run_for(Duration::from_secs(3_600));
                LINE.get()
            })
            .unwrap();
        let failure = only_failure(&run);
        assert_eq!(failure.signature, "livelock:spinner");
        // The line of the await.
        let place = format!(", which awaits something at seedbed/tests/it/kernel/livelocks.rs:{}", run.value);
        assert!(failure.explanation.ends_with(&place), "{}", failure.explanation);
    }
}

/// What is always ready, and goes through the kernel.
type Spin = fn() -> std::pin::Pin<Box<dyn Future<Output = ()>>>;

#[test]
fn a_loop_that_waits_for_a_past_deadline_is_a_livelock() {
    let ways: [(&str, Spin); 5] = [
        ("sleep", || Box::pin(async { time::sleep(Duration::ZERO).await })),
        ("sleep_until", || Box::pin(async { time::sleep_until(time::now()).await })),
        ("timeout", || {
            Box::pin(async { assert!(time::timeout(Duration::ZERO, std::future::pending::<()>()).await.is_err()) })
        }),
        ("interval", || Box::pin(async { assert!(time::interval(ms(1)).tick().await <= time::now()) })),
        ("spawn", || Box::pin(async { assert!(task::spawn(async {}).await.is_ok()) })),
    ];
    for (way, spin) in ways {
        for policy in [Policy::Random, Policy::Fifo] {
            let run = Simulation::builder()
                .seed(1)
                .policy(policy)
                .livelock_after(10_000)
                .build()
                .unwrap()
                .run(|sim| {
                    sim.node("spinner", move || async move {
                        loop {
                            spin().await;
                        }
                    });
                    sim.run_for(Duration::from_secs(3_600));
                })
                .unwrap();
            let failure = only_failure(&run);
            assert_eq!(failure.signature, "livelock:spinner", "{way}");
            assert!(failure.explanation.contains("spinner was polled 10000 times"), "{}", failure.explanation);
            assert!(failure.explanation.contains("seedbed/tests/it/kernel/livelocks.rs:"), "{}", failure.explanation);
        }
    }
}

#[test]
fn an_interval_that_cannot_catch_up_is_a_livelock() {
    let run = Simulation::builder().seed(1).livelock_after(10_000).build().unwrap().run(|sim| {
        sim.node("spinner", || async {
            let mut interval = time::interval(Duration::from_nanos(1));
            loop {
                interval.tick().await;
            }
        });
        sim.run_for(Duration::from_secs(1));
    });
    assert_eq!(only_failure(&run.unwrap()).signature, "livelock:spinner");
}

#[test]
fn a_busy_node_that_idles_now_and_then_is_no_livelock() {
    let run = Simulation::builder().seed(1).livelock_after(10_000).build().unwrap().run(|sim| {
        sim.node("busy", || async {
            for _ in 0..100 {
                for _ in 0..1_000 {
                    task::yield_now().await;
                }
                time::sleep(ms(1)).await;
            }
        });
        sim.run_until_idle();
    });
    assert_eq!(run.unwrap().failures, []);
}
