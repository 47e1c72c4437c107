//! How long operations of a disk take: limits, stalls and latencies.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use seedbed::fault::Fault;
use seedbed::fs::{self, DiskConfig, DiskPatch, OpenOptions};
use seedbed::{Iops, Latency, NodeId, Rate, Sim, Simulation, Time, time};

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

fn a() -> Vec<NodeId> {
    vec![NodeId::new(0)]
}

fn disk(set: DiskPatch) -> Fault<Vec<NodeId>> {
    Fault::Disk { nodes: a(), files: None, set: Box::new(set) }
}

/// When each of so many readers of one disk, which all begin at once, is through, in milliseconds.
fn readers(n: u64, config: DiskConfig, meanwhile: impl FnOnce(&Sim) + Send) -> Vec<u64> {
    let config = DiskConfig { read: Latency::Constant(Time::new(ms(1))), ..config };
    let run = Simulation::builder().seed(3).disks(config).build().unwrap().run(|sim| {
        let done: Rc<RefCell<Vec<u64>>> = Rc::default();
        let log = done.clone();
        sim.node("a", move || {
            let log = log.clone();
            async move {
                let file = OpenOptions::new().read(true).write(true).create(true).open("x").await.unwrap();
                file.write_all_at(&[7; 1000], 0).await.unwrap();
                for _ in 0..n {
                    let file = file.clone();
                    let log = log.clone();
                    seedbed::task::spawn(async move {
                        file.read_exact_at(&mut [0; 1000], 0).await.unwrap();
                        log.borrow_mut().push(time::now().as_nanos() / 1_000_000);
                    });
                }
                std::future::pending().await
            }
        });
        meanwhile(sim);
        sim.run_for(ms(60_000));
        done.take()
    });
    run.unwrap().value
}

#[test]
fn operations_wait_for_those_before_them_if_there_is_a_limit() {
    let plain = DiskConfig::default();
    assert_eq!(readers(5, plain, |_| ()), [1, 1, 1, 1, 1]);
    assert_eq!(readers(5, DiskConfig { iops: Iops::per_second(100), ..plain }, |_| ()), [1, 11, 21, 31, 41]);
    let bandwidth = Rate::from_bytes_per_second(100_000);
    assert_eq!(readers(5, DiskConfig { bandwidth, ..plain }, |_| ()), [11, 21, 31, 41, 51]);
}

#[test]
fn a_large_buffer_reads_no_more_than_there_is() {
    let read = Latency::Constant(Time::new(ms(1)));
    let disk = DiskConfig { bandwidth: Rate::from_bytes_per_second(100_000), read, ..DiskConfig::default() };
    let took = Simulation::builder().seed(1).disks(disk).build().unwrap().run(|sim| {
        let took: Rc<RefCell<Vec<u64>>> = Rc::default();
        let log = took.clone();
        sim.node("a", move || {
            let log = log.clone();
            async move {
                let file = OpenOptions::new().read(true).write(true).create(true).open("x").await.unwrap();
                file.write_all_at(&[7; 1000], 0).await.unwrap();
                for offset in [0, 500, 1_000, u64::MAX] {
                    let begun = time::now();
                    file.read_at(&mut vec![0; 1 << 20], offset).await.unwrap();
                    log.borrow_mut().push(begun.elapsed().as_millis() as u64);
                }
            }
        });
        sim.run_for(ms(60_000));
        took.take()
    });
    assert_eq!(took.unwrap().value, [11, 6, 1, 1]);
}

#[test]
fn queued_operations_follow_a_changed_limit() {
    let slow = DiskConfig { iops: Iops::per_second(1), ..DiskConfig::default() };
    let faster = |sim: &Sim| {
        sim.run_for(ms(1_500));
        let patched = sim.inject(disk(DiskPatch { iops: Some(Iops::per_second(10)), ..DiskPatch::default() }));
        std::mem::forget(patched);
    };
    // Two are through; the third was to come in half a second, and comes in fifty milliseconds.
    assert_eq!(readers(5, slow, faster), [1, 1_001, 1_551, 1_651, 1_751]);
    let free = |sim: &Sim| {
        sim.run_for(ms(1_500));
        let patched = sim.inject(disk(DiskPatch { iops: Some(Iops::UNLIMITED), ..DiskPatch::default() }));
        std::mem::forget(patched);
    };
    assert_eq!(readers(4, slow, free), [1, 1_001, 1_501, 1_501]);
}

#[test]
fn a_transfer_in_progress_follows_a_changed_bandwidth() {
    // A thousand bytes a second: one read each.
    let slow = DiskConfig { bandwidth: Rate::from_bytes_per_second(1_000), ..DiskConfig::default() };
    let becomes = |bandwidth: Rate| {
        move |sim: &Sim| {
            sim.run_for(ms(1_500));
            std::mem::forget(sim.inject(disk(DiskPatch { bandwidth: Some(bandwidth), ..DiskPatch::default() })));
        }
    };
    assert_eq!(readers(4, slow, |_| ()), [1_001, 2_001, 3_001, 4_001]);
    // The second is halfway.
    assert_eq!(readers(4, slow, becomes(Rate::from_bytes_per_second(10_000))), [1_001, 1_551, 1_651, 1_751]);
    assert_eq!(readers(4, slow, becomes(Rate::UNLIMITED)), [1_001, 1_501, 1_501, 1_501]);
    // What was promised to those who wait is kept when it gets slower.
    assert_eq!(readers(3, slow, becomes(Rate::from_bytes_per_second(1))), [1_001, 2_001, 3_001]);
}

#[test]
fn the_heal_clears_the_backlog_of_a_slow_disk() {
    let healed = |sim: &Sim| {
        let patch = DiskPatch { bandwidth: Some(Rate::from_bytes_per_second(1)), ..DiskPatch::default() };
        let slow = sim.inject(disk(patch));
        sim.run_for(ms(2_000));
        drop(slow);
    };
    assert_eq!(readers(2, DiskConfig::default(), healed), [2_001, 2_001]);
}

#[test]
fn a_latency_ends_with_its_fault() {
    let slow = |seconds, files: Option<&str>| Fault::Disk {
        nodes: a(),
        files: files.map(str::to_owned),
        set: Box::new(DiskPatch { read: Some(Latency::Constant(Time::from_secs(seconds))), ..DiskPatch::default() }),
    };
    for files in [None, Some("x")] {
        let ends = |sim: &Sim| {
            let _slow = sim.inject(slow(30, files));
            sim.run_for(ms(2_000));
        };
        assert_eq!(readers(2, DiskConfig::default(), ends), [2_000, 2_000], "{files:?}");

        // The fault that remains still applies.
        let overlaps = |sim: &Sim| {
            std::mem::forget(sim.inject(slow(5, files)));
            ends(sim);
        };
        assert_eq!(readers(2, DiskConfig::default(), overlaps), [5_000, 5_000], "{files:?}");
    }
}

#[test]
fn a_backlog_of_bytes_ends_with_its_fault_on_a_disk_with_few_iops() {
    let config = DiskConfig { iops: Iops::per_second(10), ..DiskConfig::default() };
    let run = Simulation::builder().seed(1).disks(config).build().unwrap().run(|sim| {
        let job = sim.client("a", async {
            let file = OpenOptions::new().write(true).create(true).open("x").await.unwrap();
            for _ in 0..2 {
                file.write_all_at(&vec![7; 1 << 20], 0).await.unwrap();
                file.sync_data().await.unwrap();
            }
            time::now().as_nanos() / 1_000_000
        });
        // A typical operation is still limited by the iops, but the first sync needs ten seconds.
        let bandwidth = Some(Rate::from_bytes_per_second(100_000));
        let slow = sim.inject(disk(DiskPatch { bandwidth, ..DiskPatch::default() }));
        sim.run_for(ms(1_000));
        drop(slow);
        sim.wait(job, ms(60_000)).unwrap()
    });
    assert!((1_000..1_200).contains(&run.unwrap().value));
}

#[test]
fn stalls_hold_what_is_under_way_and_end_one_by_one() {
    let stalled = |sim: &Sim| {
        sim.run_for(Duration::from_micros(500));
        let first = sim.inject(Fault::DiskStall(a()));
        let second = sim.inject(Fault::DiskStall(a()));
        sim.run_for(ms(500));
        drop(first);
        sim.run_for(ms(500));
        assert_eq!(sim.effect("disk.stalled"), 3);
        drop(second);
    };
    assert_eq!(readers(3, DiskConfig::default(), stalled), [1_000, 1_000, 1_000]);
}

#[test]
fn a_stall_holds_the_calls_that_change_a_name_or_a_length() {
    let run = Simulation::builder().seed(1).build().unwrap().run(|sim| {
        let node = sim.node("a", || async {});
        let prepare = sim.spawn(node, async {
            fs::create_dir("empty").await.unwrap();
            for name in ["old", "doomed", "contested"] {
                fs::write(name, b"text").await.unwrap();
            }
            fs::File::create("open").await.unwrap()
        });
        let file = sim.wait(prepare, ms(1_000)).unwrap();

        let stall = sim.inject(Fault::DiskStall(a()));
        let changes = [
            sim.spawn(node, fs::rename("old", "new")),
            sim.spawn(node, fs::remove_file("doomed")),
            sim.spawn(node, fs::create_dir_all("deep/er")),
            sim.spawn(node, fs::remove_dir("empty")),
            sim.spawn(node, fs::symlink("new", "link")),
            sim.spawn(node, async { fs::File::create("created").await.map(drop) }),
            sim.spawn(node, async move { file.set_len(9).await }),
        ];
        let rivals = [(); 2].map(|()| sim.spawn(node, fs::remove_file("contested")));
        let lookups = sim.spawn(node, async {
            assert!(fs::remove_file("absent").await.is_err() && fs::create_dir("empty").await.is_err());
            fs::create_dir_all("empty").await.unwrap();
            fs::File::open("old").await.unwrap();
        });
        sim.wait(lookups, ms(10)).unwrap();
        sim.run_for(ms(500));
        assert_eq!(sim.effect("disk.stalled"), 9);

        drop(stall);
        changes.into_iter().for_each(|change| sim.wait(change, ms(10)).unwrap().unwrap());
        rivals.map(|rival| sim.wait(rival, ms(10)).unwrap().is_ok())
    });
    let [first, second] = run.unwrap().value;
    assert_ne!(first, second, "only one call finds the name after the stall");
}

#[test]
fn enabling_another_property_does_not_change_the_latencies() {
    let latencies = |config: DiskConfig| {
        let run = Simulation::builder().seed(5).disks(config).build().unwrap().run(|sim| {
            let took: Rc<RefCell<Vec<Duration>>> = Rc::default();
            let log = took.clone();
            sim.node("a", move || {
                let log = log.clone();
                async move {
                    let file = OpenOptions::new().read(true).write(true).create(true).open("x").await.unwrap();
                    for _ in 0..200 {
                        let _ = file.write_at(&[1; 100], 0).await;
                        let begun = time::now();
                        let _ = file.read_at(&mut [0; 100], 0).await;
                        let _ = file.sync_all().await;
                        log.borrow_mut().push(begun.elapsed());
                    }
                }
            });
            sim.run_for(ms(2_000));
            let errors = ["disk.read_errors", "disk.write_errors", "disk.sync_errors", "disk.corrupt_reads"];
            (took.take(), errors.map(|name| sim.effect(name)))
        });
        run.unwrap().value
    };
    let plain = DiskConfig { read: Latency::Uniform(Time::new(ms(1)), Time::new(ms(2))), ..DiskConfig::default() };
    let (calm, none) = latencies(plain);
    assert_eq!((calm.len(), none), (200, [0; 4]));
    let betrayed =
        DiskConfig { read_error: 0.3, write_error: 0.3, sync_error: 0.3, corrupt_read: 0.3, misdirect: 0.1, ..plain };
    let (with, counts) = latencies(betrayed);
    assert!(counts.iter().all(|count| (20..100).contains(count)), "{counts:?}");
    // The scheduler's own jitter is keyed by wakes, which are as many.
    let differ = calm.iter().zip(&with).filter(|(a, b)| a.abs_diff(**b) > Duration::from_micros(60)).count();
    assert_eq!((with.len(), differ), (200, 0));
}
