//! The times and modes of files, free space, and the calls that get past the page cache.
//!
//! The tests inject a fault from 100 to 200 ms.

use std::fs::{self, File, Permissions};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use crate::result;

pub fn status(what: &str) {
    match what {
        "times" => times(),
        "space" => space(),
        "syncfs" => syncfs(),
        way => failed_sync(way),
    }
}

/// After each step, prints the seconds at which a file was created, modified and changed, and its directory modified.
fn times() {
    let start = SystemTime::now();
    let steps: [fn() -> std::io::Result<()>; _] = [
        || fs::write("f", "a"),
        || File::options().write(true).open("f")?.write_all_at(b"b", 0),
        || fs::read("f").map(drop),
        || fs::set_permissions("f", Permissions::from_mode(0o600)),
        || fs::hard_link("f", "g"),
    ];
    for step in steps {
        sleep(Duration::from_millis(1001));
        step().unwrap();
        let file = fs::metadata("f").unwrap();
        let root = fs::metadata("/").unwrap();
        let changed = SystemTime::UNIX_EPOCH + Duration::new(file.ctime() as u64, file.ctime_nsec() as u32);
        let times = [file.created().unwrap(), file.modified().unwrap(), changed, root.modified().unwrap()];
        println!("{:?}", times.map(|time| time.duration_since(start).unwrap().as_secs()));
    }
}

/// Prints the total and the available blocks at first, after a reservation, and during the fault; then the type.
fn space() {
    let file = File::create("f").unwrap();
    unsafe {
        let (mut by_path, mut by_file): (libc::statvfs, libc::statfs) = std::mem::zeroed();
        let mut print_blocks = || {
            assert_eq!((libc::statvfs(c"/".as_ptr(), &raw mut by_path), by_path.f_frsize), (0, 4096));
            println!("{} {}", by_path.f_blocks, by_path.f_bavail);
        };
        print_blocks();
        assert_eq!(libc::posix_fallocate(file.as_raw_fd(), 0, 10 * 4096), 0);
        print_blocks();
        sleep(Duration::from_millis(150));
        assert_eq!(libc::posix_fallocate(file.as_raw_fd(), 0, 12 * 4096), libc::ENOSPC);
        print_blocks();
        assert_eq!(libc::fstatfs(file.as_raw_fd(), &raw mut by_file), 0);
        println!("{:#x}", by_file.f_type);
    }
}

/// Prints the result of `syncfs` before the fault and during it, and whether the call took 10 ms.
fn syncfs() {
    for pause in [0, 100] {
        let file = File::create("f").unwrap();
        file.write_all_at(b"text", 0).unwrap();
        sleep(Duration::from_millis(pause));
        let start = Instant::now();
        let synced = result(unsafe { libc::syncfs(file.as_raw_fd()) });
        println!("{synced} {}", start.elapsed() >= Duration::from_millis(10));
    }
}

/// Prints the first byte of a page whose sync has failed: at once, and after an attempt to bypass the page cache.
fn failed_sync(way: &str) {
    #[repr(align(4096))]
    struct Page([u8; 4096]);
    let file = File::options().read(true).write(true).create_new(true).open("f").unwrap();
    file.write_all_at(&[1; 4096], 0).and(file.sync_all()).unwrap();
    sleep(Duration::from_millis(100));
    file.write_all_at(&[2; 4096], 0).unwrap();
    file.sync_all().unwrap_err();
    let mut page = Page([0; 4096]);
    let mut print_first = || {
        file.read_exact_at(&mut page.0, 0).unwrap();
        println!("{}", page.0[0]);
    };
    print_first();
    match way {
        "cached" => {}
        "advised" => _ = unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) },
        "direct" => _ = unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETFL, libc::O_DIRECT) },
        _ => panic!("unknown way `{way}`"),
    }
    print_first();
}
