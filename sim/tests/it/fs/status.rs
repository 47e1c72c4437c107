//! Times, modes and free space, and the calls that get past the page cache.

#![allow(unsafe_code)]

use std::fs::{self, File, Permissions};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::thread::sleep;
use std::time::{Duration, SystemTime};

use sim::fault::Fault;
use sim::fs::{DiskConfig, DiskPatch, FileSystem};
use sim::{Capacity, Latency, NodeId, Simulation, Size, Time, task};

use super::c_files::same_as_on_the_machine;
use super::crash::ms;
use super::std_files::on_a_node;

/// Runs blocking code, under a fault from 100 to 200 ms.
fn with_fault<R: Send + 'static>(
    (seed, disks): (u64, DiskConfig),
    fault: fn(Vec<NodeId>) -> Fault<Vec<NodeId>>,
    code: fn() -> R,
) -> R {
    let run = Simulation::builder().seed(seed).disks(disks).build().unwrap().run(move |sim| {
        let node = sim.node("a", std::future::pending::<()>);
        let job = sim.spawn(node, task::blocking(code));
        sim.run_for(ms(100));
        let fault = sim.inject(fault(vec![node]));
        sim.run_for(ms(100));
        drop(fault);
        sim.wait(job, Duration::from_secs(1))
    });
    let run = run.unwrap();
    assert_eq!(run.failures, []);
    run.value.unwrap()
}

fn failing_syncs(nodes: Vec<NodeId>) -> Fault<Vec<NodeId>> {
    Fault::Disk { nodes, set: Box::new(DiskPatch { sync_error: Some(1.0), ..DiskPatch::default() }) }
}

#[test]
fn times_advance_with_the_clock() {
    let run = on_a_node(|| {
        let start = SystemTime::now();
        let steps: [fn() -> std::io::Result<()>; _] = [
            || fs::write("f", "a"),
            || File::options().write(true).open("f")?.write_all_at(b"b", 0),
            || fs::read("f").map(drop),
            || fs::set_permissions("f", Permissions::from_mode(0o600)),
            || fs::hard_link("f", "g"),
        ];
        steps.map(|step| {
            sleep(Duration::from_secs(1));
            step().unwrap();
            let (file, root) = (fs::metadata("f").unwrap(), fs::metadata("/").unwrap());
            let changed = SystemTime::UNIX_EPOCH + Duration::new(file.ctime() as u64, file.ctime_nsec() as u32);
            let times = [file.created().unwrap(), file.modified().unwrap(), changed, root.modified().unwrap()];
            times.map(|time| time.duration_since(start).unwrap().as_secs())
        })
    });
    assert_eq!(run.failures, []);
    assert_eq!(run.value, [[1, 1, 1, 1], [1, 2, 2, 1], [1, 2, 2, 1], [1, 2, 4, 1], [1, 2, 5, 5]]);
}

#[test]
fn std_sets_times_and_modes_as_on_the_machine() {
    same_as_on_the_machine(|root| {
        let file = File::options().write(true).create_new(true).mode(0o600).open(root.join("f")).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH - Duration::new(5, 7)).unwrap();
        let created = file.metadata().unwrap();
        file.set_permissions(Permissions::from_mode(0o751)).and(fs::copy(root.join("f"), root.join("g"))).unwrap();
        (created.modified().unwrap(), created.mode(), fs::metadata(root.join("g")).unwrap().mode())
    });
}

#[test]
fn blocking_code_is_root_and_has_a_umask_of_its_own() {
    let run = on_a_node(|| {
        // SAFETY: it takes a number.
        let old = unsafe { libc::umask(0o777) };
        fs::write("f", "text").unwrap();
        (old, fs::metadata("f").unwrap().mode(), fs::read("f").unwrap().len())
    });
    assert_eq!((run.failures, run.value), (vec![], (0o022, 0o100_000, 4)));
}

#[test]
fn statvfs_follows_the_capacity_the_files_and_a_full_disk() {
    let disks =
        DiskConfig { model: FileSystem::Xfs, capacity: Capacity::from_bytes(100 * 4096), ..DiskConfig::default() };
    let found = with_fault(
        (1, disks),
        |nodes| Fault::DiskFull { nodes, free: Size::from_bytes(4096) },
        || {
            let file = File::create("f").unwrap();
            // SAFETY: the structs consist of numbers, and the path is a C string.
            unsafe {
                let (mut by_path, mut by_file): (libc::statvfs, libc::statfs) = std::mem::zeroed();
                let mut blocks = || {
                    assert_eq!((libc::statvfs(c"/".as_ptr(), &raw mut by_path), by_path.f_frsize), (0, 4096));
                    (by_path.f_blocks, by_path.f_bavail)
                };
                let empty = blocks();
                assert_eq!(libc::posix_fallocate(file.as_raw_fd(), 0, 10 * 4096), 0);
                let reserved = blocks();
                sleep(ms(150));
                assert_eq!(libc::posix_fallocate(file.as_raw_fd(), 0, 12 * 4096), libc::ENOSPC);
                assert_eq!(libc::fstatfs(file.as_raw_fd(), &raw mut by_file), 0);
                ([empty, reserved, blocks()], by_file.f_type)
            }
        },
    );
    assert_eq!(found, ([(100, 100), (100, 90), (100, 1)], libc::XFS_SUPER_MAGIC));
}

#[test]
fn syncfs_waits_for_the_device_and_reports_its_errors() {
    let disks = DiskConfig { sync: Latency::Constant(Time::new(ms(10))), ..DiskConfig::default() };
    let results = with_fault((1, disks), failing_syncs, || {
        [0, 100].map(|pause| {
            let file = File::create("f").unwrap();
            file.write_all_at(b"text", 0).unwrap();
            sleep(ms(pause));
            let start = sim::time::now();
            // SAFETY: it takes a number.
            (unsafe { libc::syncfs(file.as_raw_fd()) }, start.elapsed() >= ms(10))
        })
    });
    assert_eq!(results, [(0, true), (-1, true)]);
}

/// The first byte of a page whose sync has failed: at once, and after `evict`.
fn around(evict: fn(&File)) -> [u8; 2] {
    #[repr(align(4096))]
    struct Page([u8; 4096]);
    let file = File::options().read(true).write(true).create_new(true).open("f").unwrap();
    file.write_all_at(&[1; 4096], 0).and(file.sync_all()).unwrap();
    sleep(ms(100));
    file.write_all_at(&[2; 4096], 0).unwrap();
    file.sync_all().unwrap_err();
    let mut page = Page([0; 4096]);
    [|_: &File| (), evict].map(|before| {
        before(&file);
        file.read_exact_at(&mut page.0, 0).unwrap();
        page.0[0]
    })
}

#[test]
fn advice_and_direct_reads_show_what_a_failed_sync_has_lost() {
    // SAFETY: the calls take numbers.
    let ways: [fn() -> [u8; 2]; _] = [
        || around(|_| ()),
        || around(|file| unsafe { _ = libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) }),
        || around(|file| unsafe { _ = libc::fcntl(file.as_raw_fd(), libc::F_SETFL, libc::O_DIRECT) }),
    ];
    let instant = DiskConfig { read: Latency::Constant(Time::new(ms(0))), ..DiskConfig::default() };
    let sees_loss = |way| (0..10).any(|seed| with_fault((seed, instant), failing_syncs, way) == [2, 1]);
    assert_eq!(ways.map(sees_loss), [false, true, true]);
}
