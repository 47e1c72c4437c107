//! `fs::blocking::File`, and the open files of blocking code in a crash.

use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use sim::fs::{self, DiskConfig, OpenOptions, blocking::File};
use sim::task::blocking;
use sim::{Simulation, node, simulate};

use super::std_files::on_a_node;

fn create() -> io::Result<File> {
    File::open("data", OpenOptions::new().read(true).write(true).create(true))
}

/// Runs the code in three incarnations, and returns the numbers of failed operations and of failed syncs.
fn thrice_on(disk: &str, code: fn()) -> (u64, u64) {
    let disk: DiskConfig = toml::from_str(disk).unwrap();
    let run = Simulation::builder().seed(1).disks(disk).build().unwrap().run(|sim| {
        let node = sim.node("a", move || blocking(code));
        for _ in 0..3 {
            sim.run_for(Duration::from_millis(20));
            sim.crash(node);
            sim.boot(node);
        }
        (fs::failed_operations(), fs::failed_syncs())
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    run.value
}

#[test]
fn a_blocking_file_is_on_the_nodes_disk() {
    let run = on_a_node(|| {
        let (file, mut read) = (create().unwrap(), [9; 4]);
        file.write_all_at(b"abc", 1).unwrap();
        file.set_len(5).unwrap();
        file.read_exact_at(&mut read, 1).unwrap();
        (read, file.metadata().unwrap().len(), std::fs::read("/data").unwrap())
    });
    assert_eq!(run.value, (*b"abc\0", 5, b"\0abc\0".to_vec()));
}

#[test]
fn a_blocking_file_fails_in_async_code_on_other_threads_and_in_other_runs() {
    let shared = Arc::new(OnceLock::new());
    let slot = shared.clone();
    let run = simulate(1, move |sim| {
        sim.node("a", move || {
            let slot = slot.clone();
            async move {
                assert_eq!(create().unwrap_err().kind(), io::ErrorKind::Unsupported);
                slot.set(blocking(create).await.unwrap()).unwrap();
            }
        });
        sim.run_for(Duration::from_secs(1));
    });
    assert_eq!(run.unwrap().failures, []);
    assert!(shared.get().unwrap().sync_data().unwrap_err().to_string().contains("`sim::task::blocking`"));
    let later = on_a_node(move || {
        let _own = create().unwrap();
        shared.get().unwrap().sync_data().unwrap_err().raw_os_error()
    });
    assert_eq!(later.value, Some(libc::EBADF));
}

#[test]
fn a_crash_in_the_middle_of_a_call_frees_a_removed_file() {
    let failed = thrice_on("capacity = '4KiB'", || {
        let mut file = std::fs::File::create("/data").unwrap();
        std::fs::remove_file("/data").unwrap();
        std::fs::File::open("/").unwrap().sync_all().unwrap();
        file.write_all(&[1; 4096]).unwrap();
        loop {
            file.sync_all().unwrap();
        }
    });
    assert_eq!(failed, (0, 0));
}

#[test]
fn failed_operations_are_counted() {
    let failed = thrice_on("write_error = 1.0\nsync_error = 1.0", || {
        let file = create().unwrap();
        file.write_all_at(&[1; 5000], 0).unwrap_err();
        file.sync_data().unwrap_err();
    });
    assert_eq!(failed, (6, 3));
}

#[test]
fn a_short_write_counts_as_failed_and_so_does_a_refused_one() {
    // The other file systems may refuse a write of which a part fits.
    let failed = thrice_on("model = 'btrfs'\ncapacity = '4KiB'", || {
        let mut file = std::fs::File::create("/data").unwrap();
        assert_eq!(file.write(&[1; 5000]).unwrap(), 4096);
        file.write(&[1]).unwrap_err();
    });
    assert_eq!(failed, (6, 0));
}

#[test]
fn a_write_with_o_sync_is_durable() {
    for (flags, is_durable) in [(0, false), (libc::O_DSYNC, true), (libc::O_SYNC, true)] {
        let run = on_a_node(move || {
            let file = std::fs::File::options().append(true).create(true).custom_flags(flags).open("/log");
            std::fs::File::open("/").unwrap().sync_all().unwrap();
            file.unwrap().write_all(b"line").unwrap();
            fs::survives(node::this(), "log", 0, 4)
        });
        assert_eq!(run.value, is_durable);
    }
}
