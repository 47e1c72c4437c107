//! Blocking code: on a stack of its own it waits, crashes, panics and overflows like other code of a node.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::Write;
use std::rc::Rc;
use std::time::Duration;

use sim::fs::DiskConfig;
use sim::task::{self, block_on, blocking};
use sim::{Latency, Simulated, Simulation, Time, node, simulate, time};

use crate::boundary::alone;

const MS: Duration = Duration::from_millis(1);

/// Lets a node do this in blocking code, at each boot.
fn on_a_node(code: fn()) -> Simulated<()> {
    simulate(1, |sim| {
        sim.node("a", move || blocking(code));
        sim.run_for(1000 * MS);
    })
    .unwrap()
}

#[test]
fn other_tasks_run_while_code_blocks() {
    let run = simulate(1, |sim| {
        let ticks = Rc::new(Cell::new(0));
        let seen = ticks.clone();
        sim.node("a", move || {
            let ticks = ticks.clone();
            async move {
                let counted = ticks.clone();
                task::spawn(async move {
                    loop {
                        time::sleep(MS).await;
                        counted.set(counted.get() + 1);
                    }
                });
                let value = blocking(|| {
                    let began = std::time::Instant::now();
                    block_on(time::sleep(10 * MS));
                    std::thread::sleep(10 * MS);
                    assert!(began.elapsed() >= 20 * MS && began.elapsed() < 21 * MS);
                    // Nested.
                    block_on(blocking(|| block_on(async { 7 })))
                });
                assert_eq!(value.await, 7);
                assert!((18..=20).contains(&ticks.get()), "{}", ticks.get());
                ticks.set(1000);
            }
        });
        sim.run_for(100 * MS);
        seen.get()
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    assert!(run.value >= 1000);
}

#[test]
fn a_crash_ends_code_in_the_middle_of_a_sync_and_runs_none_of_its_destructors() {
    struct Tells(Rc<Cell<u32>>);
    impl Drop for Tells {
        fn drop(&mut self) {
            self.0.set(self.0.get() + 1);
        }
    }
    let slow = DiskConfig { sync: Latency::Constant(Time::new(5 * MS)), ..DiskConfig::default() };
    let run = Simulation::builder().seed(1).disks(slow).build().unwrap().run(|sim| {
        let (dropped, synced) = (Rc::new(Cell::new(0)), Rc::new(Cell::new(0)));
        let (drops, syncs) = (dropped.clone(), synced.clone());
        let node = sim.node("a", move || {
            let (drops, syncs) = (drops.clone(), syncs.clone());
            blocking(move || {
                let _tells = Tells(drops);
                let mut file = File::options().append(true).create(true).open("/log").unwrap();
                file.write_all(b"x").unwrap();
                // The first one of all incarnations but the last is cut short. It must not stay in progress for the
                // next incarnation.
                file.sync_all().unwrap();
                syncs.set(syncs.get() + 1);
            })
        });
        for _ in 0..20 {
            sim.run_for(3 * MS);
            sim.crash(node);
            sim.boot(node);
        }
        let cut = (dropped.get(), synced.get());
        sim.run_for(20 * MS);
        (cut, dropped.get(), synced.get())
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    assert_eq!(run.value, ((0, 0), 1, 1));
}

#[test]
fn nothing_is_left_of_the_stacks_of_crashed_code() {
    let size = || {
        let text = fs::read_to_string("/proc/self/statm").unwrap();
        text.split(' ').next().unwrap().parse::<u64>().unwrap() * 4096
    };
    let before = size();
    for _ in 0..20 {
        let run = simulate(1, |sim| {
            let node = sim.node("a", || blocking(|| block_on(std::future::pending())));
            for _ in 0..200 {
                sim.run_for(MS);
                sim.crash(node);
                sim.boot(node);
            }
        });
        assert_eq!(run.unwrap().failures, []);
    }
    // Eight gigabytes would be left. Other tests run at the same time.
    assert!(size().saturating_sub(before) < 2 << 30);
}

#[test]
fn a_panic_is_the_nodes_own() {
    let run = on_a_node(|| {
        block_on(time::sleep(MS));
        panic!("it cannot go on");
    });
    let failure = &run.failures[0];
    assert_eq!(failure.signature, "panic:sim/tests/it/blocking.rs:it cannot go on");
    assert!(failure.explanation.starts_with("a, in the task spawned at sim/tests/it/blocking.rs:"), "{failure:?}");
    assert!(failure.at_ns >= 1_000_000);
}

#[test]
fn a_panic_that_is_caught_harms_nobody_though_a_destructor_blocks() {
    struct Closes;
    impl Drop for Closes {
        fn drop(&mut self) {
            fs::write("/closed", b"yes").unwrap();
            File::open("/closed").unwrap().sync_all().unwrap();
        }
    }
    let run = on_a_node(|| {
        let caught = std::panic::catch_unwind(|| {
            let _closes = Closes;
            panic!("to be caught");
        });
        assert!(caught.is_err() && !std::thread::panicking());
        assert_eq!(fs::read("/closed").unwrap(), b"yes");
    });
    assert_eq!(run.failures, []);
}

#[test]
fn a_crash_does_not_hide_a_panic_whose_destructor_blocks() {
    struct Waits;
    impl Drop for Waits {
        fn drop(&mut self) {
            std::thread::sleep(10 * MS);
        }
    }
    fn panics() {
        let _waits = Waits;
        panic!("it cannot go on");
    }
    let run = simulate(1, |sim| {
        let node = sim.node("a", || blocking(panics));
        sim.run_for(MS);
        sim.crash(node);
    });
    assert_eq!(run.unwrap().failures[0].signature, "panic:sim/tests/it/blocking.rs:it cannot go on");
}

#[test]
fn to_wait_elsewhere_is_an_error_that_says_so() {
    let run = simulate(1, |sim| {
        sim.node("a", || async { block_on(time::sleep(MS)) });
        sim.run_for(MS);
    });
    let failures = run.unwrap().failures;
    assert!(failures[0].explanation.contains("in `sim::task::blocking`"), "{failures:?}");
    assert!(failures[0].signature.starts_with("panic:sim/tests/it/blocking.rs:"), "{failures:?}");
    // Outside of `task::blocking` the call is refused, with a hint.
    let run = simulate(1, |sim| {
        sim.node("a", || async { drop(fs::read("/data")) });
        sim.run_for(MS);
    });
    let failures = run.unwrap().failures;
    assert!(failures[0].explanation.contains("`sim::task::blocking`"), "{failures:?}");
}

#[test]
fn a_stack_overflow_names_its_place() {
    let (output, text) = alone("blocking::overflows");
    assert!(!output.status.success());
    assert!(
        text.contains("fatal[process:stack-overflow] a, in the task spawned at sim/tests/it/blocking.rs:"),
        "{text}"
    );
    assert!(text.contains("at sim/tests/it/blocking.rs:"), "{text}");
}

#[test]
#[ignore = "ends its process"]
fn overflows() {
    fn dive(depth: u64) -> u64 {
        let room = std::hint::black_box([depth; 64]);
        if depth == u64::MAX { 0 } else { dive(depth + 1) + room[7] }
    }
    on_a_node(|| {
        std::hint::black_box(dive(0));
    });
}

#[test]
fn a_fault_that_is_no_overflow_ends_the_process_as_before() {
    let (output, text) = alone("blocking::reads_what_is_not_there");
    let signal = std::os::unix::process::ExitStatusExt::signal(&output.status);
    assert_eq!(signal, Some(libc::SIGSEGV), "{text}");
}

#[test]
#[ignore = "ends its process"]
#[allow(unsafe_code)]
fn reads_what_is_not_there() {
    on_a_node(|| {
        let nowhere = std::hint::black_box(std::ptr::without_provenance::<u8>(64));
        // SAFETY: it is not safe: that is what is tested.
        std::hint::black_box(unsafe { nowhere.read_volatile() });
    });
}

#[test]
fn each_life_of_a_node_has_a_disk_of_another_number_and_no_open_file() {
    let run = simulate(1, |sim| {
        let seen = Rc::new(Cell::new([0; 3]));
        let devices = seen.clone();
        let node = sim.node("a", move || {
            let devices = devices.clone();
            blocking(move || {
                use std::os::unix::fs::MetadataExt;
                let file = File::options().write(true).create(true).truncate(false).open("/x").unwrap();
                file.try_lock().unwrap();
                let mut all = devices.get();
                all[node::incarnation() as usize - 1] = file.metadata().unwrap().dev();
                devices.set(all);
                // The lock is held until the node dies.
                std::mem::forget(file);
                block_on(std::future::pending())
            })
        });
        for _ in 0..2 {
            sim.run_for(MS);
            sim.crash(node);
            sim.boot(node);
        }
        sim.run_for(MS);
        seen.get()
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    let [a, b, c] = run.value;
    assert!(a != b && b != c && a != c && a != 0, "{:?}", run.value);
}
