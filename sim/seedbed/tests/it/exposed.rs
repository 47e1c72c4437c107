//! The state that nodes expose.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedbed::trace::{Kind, Recorder};
use seedbed::{Simulation, node, observe, rand, task, time};

seedbed::event! {
    /// A view has had an effect.
    "exposed-tests.viewed" => struct Viewed {}
}

const STEP: Duration = Duration::from_millis(10);

/// The records of states and the digest of a run, in which a node counts to 2, pauses, and drops its counter.
fn run(view: fn(&RefCell<u64>) -> u64, is_recorded: bool) -> (Vec<String>, u128) {
    let texts: Arc<Mutex<Vec<String>>> = Arc::default();
    let sink = texts.clone();
    let mut builder = Simulation::builder();
    if is_recorded {
        let recorder = Recorder::new(Box::new(move |record| sink.lock().unwrap().push(record.text)));
        builder = builder.recorder(recorder.only([Kind::State]));
    }
    let run = builder.build().unwrap().run(move |sim| {
        sim.node("server", move || async move {
            let count = Rc::new(RefCell::new(0));
            node::expose("count", &count, view);
            for step in [1, 0, 1] {
                time::sleep(rand::duration(STEP, 2 * STEP)).await;
                *count.borrow_mut() += step;
            }
            time::sleep(STEP).await;
            *count.borrow_mut() = 99;
            drop(count);
            time::sleep(rand::duration(STEP, 2 * STEP)).await;
        });
        sim.run_until_idle();
    });
    (std::mem::take(&mut texts.lock().unwrap()), run.unwrap().digest)
}

#[test]
fn only_changes_are_recorded_and_only_while_the_source_exists() {
    assert_eq!(run(|count| *count.borrow(), true).0, ["count 0", "count 1", "count 2"]);
}

#[test]
fn no_view_changes_the_run() {
    let (_, digest) = run(|_| unreachable!("nobody has asked"), false);
    let views: [fn(&RefCell<u64>) -> u64; 4] = [
        |_| rand::below(10),
        |_| panic!("as a borrowed cell would"),
        |_| {
            observe!(Viewed {});
            0
        },
        |_| {
            task::spawn(async { observe!(Viewed {}) });
            0
        },
    ];
    for (position, view) in views.into_iter().enumerate() {
        assert_eq!(run(view, true).1, digest, "{position}");
    }
}
