//! Shared mappings of files.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use libc::{MAP_FIXED, MAP_SHARED, MS_ASYNC, MS_SYNC, PROT_READ, PROT_WRITE, c_void};

use crate::result;

const PAGE: usize = 4096;
const BOTH: i32 = PROT_READ | PROT_WRITE;

/// Opens a file, which is created if need be, and sets its length.
pub fn create(name: &str, len: usize) -> File {
    let file = File::options().read(true).write(true).create(true).truncate(false).open(name).unwrap();
    file.set_len(len as u64).unwrap();
    file
}

fn byte(file: &File, offset: usize) -> u8 {
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset as u64).unwrap();
    byte[0]
}

#[derive(Clone, Copy)]
pub struct Map(*mut c_void);

impl Map {
    fn new(file: &File, offset: usize, len: usize, protection: i32) -> Map {
        Map(unsafe { libc::mmap(std::ptr::null_mut(), len, protection, MAP_SHARED, file.as_raw_fd(), offset as i64) })
    }

    pub fn of(file: &File, len: usize) -> Map {
        Map::new(file, 0, len, BOTH)
    }

    fn at(self, offset: usize) -> *mut c_void {
        self.0.wrapping_byte_add(offset)
    }

    fn get(self, offset: usize) -> u8 {
        unsafe { self.at(offset).cast::<u8>().read_volatile() }
    }

    pub fn set(self, offset: usize, byte: u8) {
        unsafe { self.at(offset).cast::<u8>().write_volatile(byte) }
    }

    fn sync(self, offset: usize, len: usize, flags: i32) -> i64 {
        result(unsafe { libc::msync(self.at(offset), len, flags) })
    }

    fn protect(self, offset: usize, protection: i32) -> i64 {
        result(unsafe { libc::mprotect(self.at(offset), PAGE, protection) })
    }

    /// Lets Linux store the first two bytes of a file.
    fn read_into(self, offset: usize, file: &File) -> i64 {
        result(unsafe { libc::pread(file.as_raw_fd(), self.at(offset), 2, 0) })
    }
}

pub fn mappings() {
    coherence();
    lengths();
    rights();
    moves();
    lifetime();
}

fn coherence() {
    let file = create("coherence", 600 * PAGE);
    file.write_all_at(&[1, 2], 0).unwrap();
    let map = Map::of(&file, 600 * PAGE);
    let other = Map::new(&File::open("coherence").unwrap(), PAGE, PAGE, PROT_READ);
    map.set(PAGE, 3);
    println!("store: {:?}", [map.get(0), other.get(0), byte(&file, PAGE)]);
    map.set(PAGE, 4);
    file.write_all_at(&[5], PAGE as u64 + 1).unwrap();
    println!("write: {:?}", [other.get(0), other.get(1), byte(&file, PAGE), byte(&file, PAGE + 1)]);
    println!("read: {} {:?}", map.read_into(2 * PAGE - 1, &file), [2 * PAGE - 1, 2 * PAGE].map(|at| byte(&file, at)));
    // Each instruction needs two pages at once.
    (1..600).for_each(|page| unsafe { map.at(page * PAGE - 1).cast::<u16>().write_unaligned(0x0707) });
    println!("many: {}", fs::read("coherence").unwrap().iter().filter(|byte| **byte == 7).count());
    map.set(0, 8);
    let advised = [libc::MADV_DONTNEED, libc::MADV_FREE].map(|how| result(unsafe { libc::madvise(map.0, PAGE, how) }));
    println!("madvise: {advised:?} {}", map.get(0));
}

fn lengths() {
    let file = create("lengths", 10);
    let map = Map::of(&file, 4 * PAGE);
    map.set(9, 1);
    map.set(10, 2);
    println!(
        "beyond: {} {} {}",
        map.sync(0, 4 * PAGE, MS_SYNC),
        map.read_into(PAGE, &file),
        file.metadata().unwrap().len()
    );
    file.write_all_at(&[3], PAGE as u64).unwrap();
    file.set_len(3 * PAGE as u64).unwrap();
    map.set(2 * PAGE, 4);
    println!("grown: {:?}", [map.get(9), byte(&file, 10), map.get(PAGE), byte(&file, 2 * PAGE)]);
    map.set(2 * PAGE, 5);
    file.set_len(9).and_then(|()| file.set_len(3 * PAGE as u64)).unwrap();
    println!("cut: {:?}", [map.get(9), map.get(PAGE), map.get(2 * PAGE), byte(&file, 2 * PAGE)]);
}

fn rights() {
    let file = create("rights", 3 * PAGE);
    let reader = File::open("rights").unwrap();
    let read_only = Map::new(&reader, 0, PAGE, PROT_READ);
    println!("reader: {} {}", result(Map::of(&reader, PAGE).0 as i64), read_only.protect(0, BOTH));
    let map = Map::new(&file, 0, 3 * PAGE, PROT_READ);
    println!("mprotect: {} {}", map.read_into(PAGE, &file), map.protect(PAGE, BOTH));
    map.set(PAGE, 1);
    println!("one page: {:?} {}", [0, 2 * PAGE].map(|at| map.read_into(at, &file)), byte(&file, PAGE));
    map.set(PAGE, 2);
    println!("again: {} {} {}", map.protect(PAGE, PROT_READ), map.read_into(PAGE, &file), byte(&file, PAGE));
    let flags = [0, MS_ASYNC, MS_SYNC | libc::MS_INVALIDATE, MS_SYNC | MS_ASYNC, 8];
    println!("msync: {:?} {}", flags.map(|flags| map.sync(0, 1, flags)), map.sync(1, 1, MS_SYNC));
}

fn moves() {
    let file = create("moves", 8 * PAGE);
    let map = Map::of(&file, 5 * PAGE);
    map.set(PAGE, 1);
    println!("munmap: {} {}", result(unsafe { libc::munmap(map.at(PAGE), 1) }), map.sync(0, 3 * PAGE, MS_SYNC));
    let private = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    unsafe { libc::mmap(map.at(2 * PAGE), PAGE, BOTH, private | MAP_FIXED, -1, 0) };
    map.protect(2 * PAGE, BOTH);
    [0, 2, 3].into_iter().for_each(|page| map.set(page * PAGE, 2));
    let grown = Map(unsafe { libc::mremap(map.at(3 * PAGE), 2 * PAGE, 5 * PAGE, libc::MREMAP_MAYMOVE) });
    grown.set(4 * PAGE, 3);
    Map(unsafe { libc::mremap(grown.0, 5 * PAGE, 2 * PAGE, 0) }).set(PAGE, 4);
    println!("pages: {:?}", [0, 1, 2, 3, 4, 5, 6, 7].map(|page| byte(&file, page * PAGE)));
}

/// A mapping keeps its open file, and that keeps its lock.
fn lifetime() {
    let file = create("lifetime", 1);
    let other = File::open("lifetime").unwrap();
    let map = Map::of(&file, 1);
    file.lock().unwrap();
    drop(file);
    fs::remove_file("lifetime").unwrap();
    map.set(0, 1);
    println!("closed: {} {:?}", byte(&other, 0), other.try_lock());
    unsafe { libc::munmap(map.0, 1) };
    println!("unmapped: {:?}", other.try_lock());
}

fn rest() {
    std::thread::sleep(Duration::MAX);
}

/// Prints the first byte of each page that an earlier incarnation has left. Or else grows a durable file from one page
/// to two, stores 1 in both, and goes on as `then` says.
pub fn stores(then: &str) {
    if let Ok(bytes) = fs::read("stores") {
        println!("{:?}", Vec::from_iter(bytes.iter().step_by(PAGE)));
        return rest();
    }
    let file = create("stores", 0);
    file.write_all_at(&[0; PAGE], 0).and_then(|()| file.sync_all()).and_then(|()| File::open(".")?.sync_all()).unwrap();
    file.set_len(2 * PAGE as u64).unwrap();
    let map = Map::of(&file, 3 * PAGE);
    map.set(0, 1);
    map.set(PAGE, 1);
    match then {
        "nothing" => {}
        "fsync" => file.sync_data().unwrap(),
        "msync" => assert_eq!(map.sync(0, 2 * PAGE, MS_SYNC), 0),
        "msync-second" => assert_eq!(Map::new(&file, PAGE, 1, BOTH).sync(0, 1, MS_SYNC), 0),
        "msync-async" => assert_eq!(map.sync(0, 2 * PAGE, MS_ASYNC), 0),
        "msync-reader" => {
            _ = Map::new(&File::open("stores").unwrap(), 0, 2 * PAGE, PROT_READ).sync(0, 2 * PAGE, MS_SYNC)
        }
        "munmap" => unsafe { _ = libc::munmap(map.0, 3 * PAGE) },
        "overwrite" => {
            std::thread::yield_now();
            map.set(0, 2);
        }
        "exit" => unsafe { libc::_exit(0) },
        "fault" => {
            map.protect(0, PROT_READ);
            map.set(PAGE, 2);
            map.set(0, 2);
        }
        "load-beyond" => _ = map.get(2 * PAGE),
        "store-beyond" => map.set(2 * PAGE + 5, 1),
        "fill" => {
            file.set_len(1000 * PAGE as u64).unwrap();
            let map = Map::of(&file, 1000 * PAGE);
            (0..1000).for_each(|page| map.set(page * PAGE, 1));
        }
        "full" | "full-near-hole" => {
            file.set_len(if then == "full" { 2 } else { 20 } * PAGE as u64).and_then(|()| file.sync_all()).unwrap();
            let filler = create("filler", 0);
            while filler.write_all_at(&[0; 512], filler.metadata().unwrap().len()).is_ok() {}
            map.set(PAGE, 2);
        }
        _ => unreachable!(),
    }
    rest();
}

/// Obeys each line of input on a file that another program has too, and prints the result.
pub fn neighbour() {
    let file = create("shared", PAGE);
    let map = Map::of(&file, PAGE);
    let futex = |how: i32, value: i32| result(unsafe { libc::syscall(libc::SYS_futex, map.0, how, value, 0usize) });
    let lock = |operation, kind| {
        let mut lock = libc::flock { l_type: kind as i16, l_whence: 0, l_start: 3, l_len: 4, l_pid: 0 };
        let result = result(unsafe { libc::fcntl(file.as_raw_fd(), operation, &mut lock) });
        println!("{result} {} {}+{} {}", lock.l_type, lock.l_start, lock.l_len, lock.l_pid > 0);
    };
    for line in io::stdin().lines() {
        match &*line.unwrap() {
            "add" => {
                map.set(0, map.get(0) + 1);
                println!("{} {}", map.get(0), byte(&file, 0));
            }
            "wait" => println!("{}", futex(libc::FUTEX_WAIT, i32::from(map.get(0)))),
            "wake" => {
                while futex(libc::FUTEX_WAKE, 1) == 0 {
                    std::thread::sleep(Duration::from_millis(1));
                }
                println!("woke one");
            }
            "share" => lock(libc::F_SETLK, libc::F_RDLCK),
            "try" => lock(libc::F_SETLK, libc::F_WRLCK),
            "lock" => lock(libc::F_SETLKW, libc::F_WRLCK),
            "test" => lock(libc::F_GETLK, libc::F_WRLCK),
            "close" => println!("{:?}", File::open("shared").map(drop)),
            _ => return println!("ends"),
        }
    }
}

/// Maps 16 GiB, of which the file has one, and the disk two pages.
pub fn sparse() {
    let file = create("sparse", 1 << 30);
    let map = Map::of(&file, 16 << 30);
    map.set(0, 1);
    map.set((1 << 30) - 1, 1);
    assert_eq!((map.sync(0, 16 << 30, MS_SYNC), byte(&file, (1 << 30) - 1)), (0, 1));
    rest();
}
