//! Files of `std::fs` that outlive the blocking code that opened them.

#![allow(unsafe_code)]

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{BufWriter, Seek, Write};
use std::rc::Rc;
use std::time::Duration;

use sim::fs::{DiskConfig, Loss, crash_image};
use sim::task::blocking;
use sim::{Latency, NodeId, Sim, Simulated, Simulation, Time};

const SECOND: Duration = Duration::from_secs(1);

fn buffered(path: &str) -> BufWriter<File> {
    let mut writer = BufWriter::new(File::create(path).unwrap());
    writer.write_all(b"buffered").unwrap();
    writer
}

/// Runs async code on a disk whose writes take this many nanoseconds.
fn run<R: Send + 'static>(write: u64, code: impl AsyncFnOnce() -> R + Send + 'static) -> Simulated<Option<R>> {
    let disks = DiskConfig { write: Latency::Constant(Time::from_nanos(write)), ..DiskConfig::default() };
    let simulation = Simulation::builder().disks(disks).build().unwrap();
    simulation.run(|sim| sim.wait(sim.client("a", async { code().await }), SECOND).ok()).unwrap()
}

#[test]
fn calls_that_take_no_time_work() {
    let run = run(0, async || {
        let (writer, other) = blocking(|| (buffered("/f"), File::open("/f").unwrap())).await;
        writer.get_ref().lock().unwrap();
        assert!(other.try_lock().is_err());
        drop(writer);
        other.try_lock().unwrap();
        assert_eq!((other.metadata().unwrap().len(), other.try_clone().unwrap().stream_position().unwrap()), (8, 0));
        drop(blocking(|| fs::read_dir("/").unwrap()).await);
        // SAFETY: the strings end with a NUL, and the stream is not used after its close.
        unsafe {
            let stream = blocking(|| libc::fopen(c"/f".as_ptr(), c"a".as_ptr())).await;
            assert!(libc::fputs(c" twice".as_ptr(), stream) >= 0 && libc::fclose(stream) == 0);
        }
        blocking(|| fs::read_to_string("/f").unwrap()).await
    });
    assert_eq!((run.failures, run.value.unwrap()), (vec![], "buffered twice".to_owned()));
}

#[test]
fn debug_shows_path_and_access_in_any_code() {
    let run = run(0, async || {
        let (inside, file) = blocking(|| File::create("/f").map(|file| (format!("{file:?}"), file)).unwrap()).await;
        [inside, format!("{file:?}")]
    });
    assert_eq!(run.failures, []);
    for shown in run.value.unwrap() {
        assert!(shown.ends_with(r#", path: "/f", read: false, write: true }"#), "{shown}");
    }
}

#[test]
fn a_call_that_has_to_wait_fails_the_run_by_name() {
    let sync = |writer: BufWriter<File>| drop(writer.get_ref().sync_all());
    for (call, write, outside) in [("write", 1000, drop as fn(_)), ("fsync", 0, sync)] {
        let run = run(write, async move || outside(blocking(|| buffered("/log")).await));
        let sim::Failure { signature, explanation, .. } = &run.failures[0];
        assert!(signature.starts_with(&format!("boundary:{call}:")), "{signature}");
        let parts = [&format!("called {call}(\""), "log\")", "flush and drop the file in `sim::task::blocking`"];
        assert!(parts.iter().all(|part| explanation.contains(part)), "{explanation}");
    }
}

/// Its destructor uses a path, as that of a temporary file does.
struct Removes(&'static str);

impl Drop for Removes {
    fn drop(&mut self) {
        _ = fs::remove_file(self.0);
    }
}

fn holder(sim: &Sim) -> NodeId {
    let node = sim.node("holder", || async {
        let _held = blocking(|| (buffered("/f"), fs::read_dir("/").unwrap(), Removes("/f"))).await;
        std::future::pending().await
    });
    sim.run_for(SECOND);
    node
}

#[test]
fn destructors_of_a_crashed_or_ended_node_are_no_failure_and_have_no_effect() {
    fn kill(sim: &Sim, node: NodeId) {
        std::mem::forget(sim.inject(sim::fault::Fault::Kill(vec![node])));
    }
    // As a fault does that an event of blocking code triggers.
    fn kill_from_blocking_code(sim: &Sim, node: NodeId) {
        // SAFETY: the job ends before this function does.
        let sim = unsafe { &*std::ptr::from_ref(sim) };
        sim.wait(sim.client("other", blocking(move || kill(sim, node))), SECOND).unwrap();
    }
    for end in [kill, kill_from_blocking_code, |_: &Sim, _| ()] {
        let run = sim::simulate(1, |sim| {
            let node = holder(sim);
            end(sim, node);
            (crash_image(node, Loss::Nothing).read("f").map(<[u8]>::len), sim.effect("panics_on_dead_nodes"))
        });
        let run = run.unwrap();
        assert_eq!((run.failures, run.value), (vec![], (Some(0), 0)));
    }
}

#[test]
fn a_file_of_an_earlier_incarnation_reaches_none_of_a_later_one() {
    let run = sim::simulate(1, |sim| {
        let kept = Rc::new(RefCell::new(None));
        let node = sim.node("a", move || {
            let kept = kept.clone();
            blocking(move || {
                // This drops the writer of the last incarnation. The host drops the last one.
                kept.replace(Some(buffered("/f")));
                assert_eq!(kept.borrow().as_ref().unwrap().get_ref().metadata().unwrap().len(), 0);
            })
        });
        for _ in 0..2 {
            sim.boot(node);
            sim.run_for(SECOND);
            sim.crash(node);
        }
    });
    assert_eq!(run.unwrap().failures, []);
}
