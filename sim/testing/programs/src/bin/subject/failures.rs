//! The ways in which a program fails.

use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Barrier, Mutex};
use std::thread;

#[inline(never)]
fn write_through(pointer: *mut u8) {
    unsafe { black_box(pointer).write_volatile(1) }
}

#[inline(never)]
fn recurse(depth: u64) -> u64 {
    if black_box(depth) == u64::MAX { 0 } else { black_box([recurse(depth + 1); 64])[3] }
}

#[inline(never)]
fn lock_both(first: &Mutex<()>, second: &Mutex<()>, barrier: &Barrier) {
    let _first = first.lock();
    barrier.wait();
    drop(second.lock());
}

pub fn fail(how: &str) {
    eprintln!("about to {how}");
    match how {
        "exit" => std::process::exit(3),
        "return" => {}
        "panic" => panic!("on purpose"),
        "abort" => std::process::abort(),
        "fault" => write_through(64 as *mut u8),
        "overflow" => drop(thread::spawn(|| recurse(0)).join()),
        "deadlock" => {
            let one = Mutex::new(());
            let other = Mutex::new(());
            let barrier = Barrier::new(2);
            thread::scope(|scope| {
                thread::Builder::new()
                    .name("other".into())
                    .spawn_scoped(scope, || lock_both(&other, &one, &barrier))
                    .unwrap();
                lock_both(&one, &other, &barrier);
            });
        }
        "spin" => while !black_box(&AtomicBool::new(false)).load(Ordering::Relaxed) {},
        _ => unreachable!(),
    }
}
