//! No panic is lost.

use seedbed::{simulate, task, time};

use super::{OnDrop, ms, only_failure};

#[test]
fn a_panic_in_a_task_is_never_lost() {
    // In the main task, in a spawned task whose handle was dropped, and in one whose handle is awaited.
    for place in 0..3 {
        let run = simulate(1, |sim| {
            sim.node("a", move || async move {
                time::sleep(ms(3)).await;
                if place == 0 {
                    panic!("number {} of \"it\"", 7);
                }
                let handle = task::spawn(async { panic!("number {} of \"it\"", 7) });
                if place == 2 {
                    let _: Result<(), _> = handle.await;
                }
            });
            sim.run_for(ms(10));
        })
        .unwrap();
        let failure = only_failure(&run);
        assert_eq!(failure.signature, "panic:seedbed/tests/it/kernel/panics.rs:number # of _");
        let task = if place == 0 { "a, in its main task" } else { "a, in the task spawned at sim/seedbed/tests/" };
        assert!(failure.explanation.starts_with(task), "{}", failure.explanation);
        assert!((3_000_000..3_200_000).contains(&failure.at_ns));
    }
}

#[test]
fn a_panic_in_a_destructor_on_a_live_node_is_never_lost() {
    // When an aborted task's future is dropped, when a finished one's is, and when a value is dropped in a poll.
    for how in 0..3 {
        let run = simulate(1, |sim| {
            sim.node("a", move || async move {
                let guard = OnDrop(|| panic!("no clean end"));
                match how {
                    0 => {
                        let handle = task::spawn(async move {
                            let _guard = guard;
                            std::future::pending::<()>().await;
                        });
                        time::sleep(ms(1)).await;
                        handle.abort();
                        time::sleep(ms(1)).await;
                    }
                    1 => drop(task::spawn(async move {
                        let _guard = guard;
                    })),
                    _ => drop(guard),
                }
            });
            sim.run_for(ms(10));
        })
        .unwrap();
        assert_eq!(only_failure(&run).signature, "panic:seedbed/tests/it/kernel/panics.rs:no clean end", "{how}");
    }
}

#[test]
fn a_panic_in_a_dependency_has_a_backtrace() {
    let run = simulate(1, |sim| {
        sim.node("a", async || assert!(crate::vendor::fragile::call()));
        sim.run_for(ms(1));
    })
    .unwrap();
    let failure = only_failure(&run);
    assert_eq!(failure.signature, "panic:fragile/src/lib.rs:the dependency fails");
    assert!(failure.explanation.contains("\n  at seedbed/tests/it/kernel/panics.rs:"), "{}", failure.explanation);
}
