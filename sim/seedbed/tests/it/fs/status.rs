//! The times of files, free space, and the calls that get past the page cache. `subject status` makes the calls.

use std::time::Duration;

use seedbed::fault::Fault;
use seedbed::fs::{DiskConfig, DiskPatch, FileSystem};
use seedbed::{Capacity, Latency, NodeId, Simulation, Size, Time};

use super::crash::ms;
use crate::programs::{output, subject};

/// The lines that `subject status WHAT` prints under a fault from 100 to 200 ms.
fn printed(what: &str, seed: u64, disks: DiskConfig, fault: fn(Vec<NodeId>) -> Fault<Vec<NodeId>>) -> Vec<String> {
    let program = subject("status").arg(what);
    let run = Simulation::builder().seed(seed).disks(disks).build().unwrap().run(move |sim| {
        let node = sim.node("a", std::future::pending::<()>);
        let job = sim.spawn(node, output(program));
        sim.run_for(ms(100));
        let fault = sim.inject(fault(vec![node]));
        sim.run_for(ms(100));
        drop(fault);
        sim.wait(job, Duration::from_secs(10))
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    run.value.unwrap().0
}

fn failing_syncs(nodes: Vec<NodeId>) -> Fault<Vec<NodeId>> {
    Fault::Disk { nodes, files: None, set: Box::new(DiskPatch { sync_error: Some(1.0), ..DiskPatch::default() }) }
}

#[test]
fn times_advance_with_the_clock() {
    let expected = ["[1, 1, 1, 1]", "[1, 2, 2, 1]", "[1, 2, 2, 1]", "[1, 2, 4, 1]", "[1, 2, 5, 5]"];
    assert_eq!(printed("times", 1, DiskConfig::default(), failing_syncs), expected);
}

#[test]
fn statvfs_follows_the_capacity_the_files_and_a_full_disk() {
    let disks =
        DiskConfig { model: FileSystem::Xfs, capacity: Capacity::from_bytes(100 * 4096), ..DiskConfig::default() };
    let found = printed("space", 1, disks, |nodes| Fault::DiskFull { nodes, free: Size::from_bytes(4096) });
    assert_eq!(found, ["100 100", "100 90", "100 1", &format!("{:#x}", libc::XFS_SUPER_MAGIC)]);
}

#[test]
fn syncfs_waits_for_the_device_and_reports_its_errors() {
    let disks = DiskConfig { sync: Latency::Constant(Time::new(ms(10))), ..DiskConfig::default() };
    assert_eq!(printed("syncfs", 1, disks, failing_syncs), ["0 true", &format!("-{} true", libc::EIO)]);
}

#[test]
fn advice_and_direct_reads_show_what_a_failed_sync_has_lost() {
    let instant = DiskConfig { read: Latency::Constant(Time::new(ms(0))), ..DiskConfig::default() };
    let sees_loss = |way| (0..10).any(|seed| printed(way, seed, instant, failing_syncs) == ["2", "1"]);
    assert_eq!(["cached", "advised", "direct"].map(sees_loss), [false, true, true]);
}
