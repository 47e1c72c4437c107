//! Large holes, reserved space, and very many unsynced changes.

use std::cell::Cell;
use std::io::ErrorKind;
use std::rc::Rc;

use seedbed::fault::Fault;
use seedbed::fs::{self, DiskConfig, File, FileSystem};
use seedbed::{Simulation, Size, node};

use super::crash::{durable, ms};
use super::program;

fn ext4(seed: u64) -> Simulation {
    program::prepare();
    let disks = DiskConfig { model: FileSystem::Ext4, ..DiskConfig::default() };
    Simulation::builder().seed(seed).disks(disks).build().unwrap()
}

pub(super) fn on_ext4<F: Future<Output = ()> + 'static>(main: impl Fn() -> F + Send + Sync + 'static) {
    let run = ext4(1).run(|sim| {
        sim.node("a", main);
        sim.run_for(ms(1_000_000));
    });
    assert_eq!(run.unwrap().failures, []);
}

#[test]
fn a_large_hole_adds_no_crash_states() {
    on_ext4(async || {
        durable("f", b"").await.write_all_at(b"x", 1 << 26).await.unwrap();
        // Empty; up to the page of the byte; with the byte as zero, and as written.
        assert_eq!(fs::crash_states(node::this(), 4).map(|states| states.len()), Some(4));
    });
}

#[test]
fn changes_in_a_directory_that_is_lost_are_not_all_tried() {
    let run = seedbed::simulate(1, |sim| {
        let node = sim.node("a", async || {
            fs::create_dir("d").await.unwrap();
            for name in 0..60 {
                File::create(format!("d/{name}")).await.unwrap();
            }
        });
        sim.run_for(ms(1000));
        assert_eq!(fs::crash_states(node, 3), None);
    });
    assert_eq!(run.unwrap().failures, []);
}

#[test]
fn crash_states_are_not_called_all_once_the_disk_has_forgotten_some() {
    on_ext4(async || {
        let file = durable("f", b"").await;
        let states = || fs::crash_states(node::this(), 1000).map(|states| states.len());
        for len in 1..=21 {
            assert_eq!(states(), Some(len));
            file.set_len(len as u64).await.unwrap();
        }
        assert_eq!(states(), None);
        file.sync_all().await.unwrap();
        for name in 0..64 {
            assert!(name % 21 > 0 || states() == Some(name + 1));
            File::create(name.to_string()).await.unwrap();
        }
        assert_eq!(states(), None);
        fs::sync_dir("").await.unwrap();
        assert_eq!(states(), Some(1));
    });
}

/// Reserves space and appends to it without a sync. After a restart, it fills that space and sets the flag.
async fn reserve_and_then_write(is_written: Rc<Cell<bool>>) {
    if node::incarnation() == 1 {
        let file = durable("f", b"").await;
        program::calls("reserve f 0 8192; fsync f").await;
        file.append(b"lost").await.unwrap();
        return;
    }
    let file = fs::OpenOptions::new().write(true).open("f").await.unwrap();
    file.write_all_at(&[1; 8192], 0).await.unwrap();
    assert_eq!(fs::read("f").await.unwrap(), [1; 8192]);

    // The disk is full, so only the reservation can have made room.
    let beyond = file.write_all_at(&[1; 8192], 8192).await;
    assert_eq!(beyond.unwrap_err().kind(), ErrorKind::StorageFull);
    is_written.set(true);
}

#[test]
fn space_that_was_reserved_beyond_the_end_outlasts_a_lost_append() {
    let main = |sim: &seedbed::Sim| {
        let is_written = Rc::new(Cell::new(false));
        let flag = is_written.clone();
        let node = sim.node("a", move || reserve_and_then_write(flag.clone()));
        sim.run_for(ms(100));
        sim.crash(node);
        let _full = sim.inject(Fault::DiskFull { nodes: vec![node], free: Size::from_bytes(0) });
        sim.boot(node);
        sim.run_for(ms(100));
        assert!(is_written.get());
    };
    (0..10).for_each(|seed| assert_eq!(ext4(seed).run(main).unwrap().failures, []));
}
