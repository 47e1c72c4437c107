//! Timers, and the clocks that go by them.

use std::time::Duration;

use seedbed::{Policy, Simulation, simulate, time};

#[test]
fn timers_cancel_on_drop() {
    let polls = simulate(1, |sim| {
        sim.node("a", || async {
            for _ in 0..1_000 {
                assert!(time::timeout(Duration::from_secs(3_600), async {}).await.is_ok());
                let mut sleep = Box::pin(time::sleep(Duration::from_secs(3_600)));
                let polled = std::future::poll_fn(|cx| std::task::Poll::Ready(sleep.as_mut().poll(cx))).await;
                assert!(polled.is_pending());
            }
        });
        sim.run_until_idle();
        assert!(sim.now_ns() < 1_000_000, "a cancelled timer moved time to {}", sim.now_ns());
        sim.polls()
    });
    assert_eq!(polls.unwrap().value, 1);
}

#[test]
fn time_has_nanosecond_resolution_and_no_minimum() {
    let run = Simulation::builder().seed(1).policy(Policy::Fifo).build().unwrap().run(|sim| {
        sim.node("a", || async {
            for ns in [1, 2, 3, 999, 1_000_001] {
                let before = time::now();
                time::sleep(Duration::from_nanos(ns)).await;
                assert_eq!(before.elapsed(), Duration::from_nanos(ns));
            }
        });
        sim.run_until_idle();
    });
    assert_eq!(run.unwrap().failures, []);
}

#[test]
fn std_clocks_agree_to_the_nanosecond() {
    let run = simulate(1, |sim| {
        sim.node("a", || async {
            let std_instant = std::time::Instant::now();
            let std_system = std::time::SystemTime::now();
            let ours = time::now();
            for i in 1..50 {
                time::sleep(Duration::from_nanos(i * 12_345)).await;
                assert_eq!(std_instant.elapsed(), ours.elapsed());
                assert_eq!(std_system.elapsed().unwrap(), ours.elapsed());
            }
        });
        sim.run_until_idle();
    });
    assert_eq!(run.unwrap().failures, []);
}
