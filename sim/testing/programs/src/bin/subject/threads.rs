//! Threads that work together, and threads that race.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Barrier, Condvar, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

struct Loud;

impl Drop for Loud {
    fn drop(&mut self) {
        thread::sleep(Duration::from_millis(1));
        println!("a thread-local of {:?} is dropped", thread::current().name());
    }
}

thread_local!(static LOCAL: Loud = const { Loud });

fn cpu_time() -> (i64, i64) {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut time) };
    (time.tv_sec, time.tv_nsec)
}

/// What a crate does to set the priority of a thread.
fn priorities() {
    let mut policy = -1;
    let mut param = libc::sched_param { sched_priority: -1 };
    let got = unsafe { libc::pthread_getschedparam(libc::pthread_self(), &mut policy, &mut param) };
    println!("{got} {policy} {}", param.sched_priority);
    for (policy, sched_priority) in [(libc::SCHED_OTHER, 0), (libc::SCHED_OTHER, 1), (libc::SCHED_FIFO, 0), (77, 0)] {
        let param = libc::sched_param { sched_priority };
        let set = unsafe { libc::pthread_setschedparam(libc::pthread_self(), policy, &param) };
        println!("{set} {}", crate::result(unsafe { libc::sched_setparam(0, &param) }));
    }
}

pub fn threads() {
    priorities();
    let sum = Mutex::new(0);
    let barrier = Barrier::new(4);
    let changed = Condvar::new();
    let (sender, receiver) = mpsc::sync_channel(1);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                barrier.wait();
                (0..200).for_each(|_| *sum.lock().unwrap() += 1);
                changed.notify_all();
                sender.send(1).unwrap();
            });
        }
        println!("{}", changed.wait_while(sum.lock().unwrap(), |sum| *sum < 800).unwrap());
        println!("{}", receiver.iter().take(4).sum::<i32>());
    });
    println!("{:?}", receiver.recv_timeout(Duration::from_millis(5)));
    thread::Builder::new().name("named".into()).spawn(|| LOCAL.with(|_| ())).unwrap().join().unwrap();
    println!("{}", thread::spawn(|| std::panic::resume_unwind(Box::new(1))).join().is_err());

    // Each loop waits for a thread that sleeps.
    let waits: [fn(); 3] = [std::hint::spin_loop, thread::yield_now, || _ = Instant::now()];
    for wait in waits {
        let flag = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| {
                thread::sleep(Duration::from_millis(2));
                flag.store(true, Ordering::Release);
            });
            while !flag.load(Ordering::Acquire) {
                wait();
            }
        });
    }
    // Other threads find a loop at each of its places. Otherwise they might never get a lock that it takes.
    let toggled = AtomicBool::new(false);
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            for wanted in [false, true, false] {
                while toggled.load(Ordering::Acquire) != wanted {
                    thread::sleep(Duration::from_millis(1));
                }
            }
            is_done.store(true, Ordering::Release);
        });
        while !is_done.load(Ordering::Acquire) {
            toggled.fetch_not(Ordering::AcqRel);
        }
    });
    let began = Instant::now();
    while began.elapsed() < Duration::from_millis(1) {}
    // Readings of one clock must not turn another back.
    for _ in 0..5 {
        (0..1500).for_each(|_| _ = Instant::now());
        let before = cpu_time();
        thread::sleep(Duration::from_millis(1));
        assert!(before <= cpu_time());
    }
    // It is still waiting when the process ends.
    thread::spawn(thread::park);
}

/// Prints 40 unless an update is lost. No system call lies between the read and the write.
pub fn race() {
    let count = Mutex::new(0);
    let barrier = Barrier::new(2);
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                barrier.wait();
                for _ in 0..20 {
                    let read = *count.lock().unwrap();
                    *count.lock().unwrap() = read + 1;
                }
            });
        }
    });
    println!("{}", count.lock().unwrap());
}

/// Prints the order in which three threads first run.
pub fn order() {
    let order = &Mutex::new(String::new());
    thread::scope(|scope| ['a', 'b', 'c'].map(|name| drop(scope.spawn(move || order.lock().unwrap().push(name)))));
    println!("{}", order.lock().unwrap());
}
