//! A server with a bug: after SIGTERM its lock file stays, and it does not start again. See `examples/ticking.rs`.

use std::time::Duration;
use std::{env, fs, process, thread};

fn main() {
    if fs::File::create_new("lock").is_err() {
        eprintln!("the lock is taken");
        process::exit(3);
    }
    print!("{}", fs::read_to_string("/etc/ticker/greeting").unwrap());
    println!("{} files", fs::read_dir("/etc/ticker").unwrap().count());
    match env::args().nth(1).as_deref() {
        Some("spin") => spin(),
        // Addresses without memory, as allocators and runtimes reserve them.
        Some("reserve") => reserve(8 << 30),
        _ => {}
    }
    thread::Builder::new().name("clock".to_owned()).spawn(|| (1..).for_each(tick)).unwrap().join().unwrap();
}

fn tick(number: u32) {
    thread::sleep(Duration::from_millis(100));
    println!("tick {number}");
}

#[inline(never)]
fn spin() {
    // A loop that did not count would be preempted.
    let mut rounds = 0u64;
    loop { rounds = std::hint::black_box(rounds).wrapping_add(1) }
}

fn reserve(len: usize) {
    unsafe extern "C" {
        fn mmap(address: usize, len: usize, protection: i32, flags: i32, file: i32, offset: i64) -> isize;
    }
    const PRIVATE_ANONYMOUS: i32 = 0x22;
    // SAFETY: the call replaces no mapping.
    assert!(unsafe { mmap(0, len, 0, PRIVATE_ANONYMOUS, -1, 0) } > 0);
}
