//! Ordinary tests. Their modules say what `dst test` must make of them.

#![cfg(test)]

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

fn connection() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("localhost:0").unwrap();
    (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
}

mod good {
    use super::*;

    #[test]
    fn runs_itself_in_a_shell() {
        let line = format!("'{}' --list | grep -c itself", env::current_exe().unwrap().display());
        assert_eq!(std::process::Command::new("sh").args(["-c", &line]).output().unwrap().stdout, b"1\n");
    }

    #[test]
    fn sleeps() {
        let began = Instant::now();
        while began.elapsed() < Duration::from_secs(6) {
            thread::yield_now();
        }
        thread::sleep(Duration::from_secs(600));
        println!("slept for {} minutes", began.elapsed().as_secs() / 60);
    }

    #[test]
    fn sees_what_cargo_gives() {
        assert!(cfg!(configured));
        assert_eq!(env::current_dir().unwrap().to_str(), Some(env!("CARGO_MANIFEST_DIR")));
        assert_eq!(["CARGO_PKG_VERSION", "CONFIGURED"].map(|name| env::var(name).unwrap()), ["1.2.3", "yes"]);
        fs::write(env::temp_dir().join("dst-test-suite"), "").unwrap();
    }

    #[test]
    fn changes_its_files() {
        assert!(fs::read_to_string("/etc/hosts").unwrap().contains("test-0"), "only a simulation may do this");
        assert!(fs::remove_dir("src").is_err());
        assert_eq!(fs::read_to_string("src/../data/greeting").unwrap(), "hello\n");
        fs::remove_file("data/greeting").unwrap();
        fs::write("data/new", "").unwrap();
        assert_eq!(fs::read_dir("data").unwrap().count(), 2);
        fs::rename("tests", "moved").unwrap();
        assert!(fs::exists("moved/own_main.rs").unwrap() && !fs::exists("tests").unwrap());
    }

    #[test]
    #[should_panic(expected = "on purpose")]
    fn panics() {
        thread::spawn(|| panic!("in a thread")).join().unwrap_err();
        panic!("on purpose");
    }

    #[test]
    fn echoes() {
        let (mut client, mut server) = connection();
        client.write_all(b"hello").unwrap();
        server.read_exact(&mut [0; 5]).unwrap();
    }

    #[test]
    #[ignore]
    fn is_ignored() {
        assert_eq!(env::var("GIVEN").unwrap(), "1");
    }
}

mod flaky {
    use super::*;

    /// It has a load and a store in place of one `fetch_add`.
    #[test]
    pub(crate) fn counts() {
        let count = AtomicU32::new(0);
        let add = || (0..100).for_each(|_| count.store(count.load(SeqCst) + 1, SeqCst));
        thread::scope(|scope| drop([scope.spawn(add), scope.spawn(add)]));
        assert_eq!(count.into_inner(), 200, "an update was lost");
    }

    #[test]
    fn locks_in_two_orders() {
        let a = Mutex::new(());
        let b = Mutex::new(());
        thread::scope(|scope| {
            scope.spawn(|| (0..20).for_each(|_| drop((a.lock(), b.lock()))));
            (0..20).for_each(|_| drop((b.lock(), a.lock())));
        });
    }

    #[test]
    fn expects_an_order() {
        assert_eq!(std::collections::HashSet::from([1, 2]).iter().next(), Some(&1));
    }

    #[test]
    fn expects_a_punctual_timer() {
        for _ in 0..20 {
            let began = Instant::now();
            thread::sleep(Duration::from_millis(1));
            assert!(began.elapsed() < Duration::from_micros(1500));
        }
    }

    #[test]
    fn reads_once() {
        let (mut client, mut server) = connection();
        for _ in 0..50 {
            client.write_all(b"hello").unwrap();
            assert_eq!(server.read(&mut [0; 9]).unwrap(), 5, "a short read");
        }
    }

    #[test]
    fn does_not_wait() {
        let (mut client, mut server) = connection();
        server.set_nonblocking(true).unwrap();
        client.write_all(b"x").unwrap();
        server.read_exact(&mut [0]).unwrap();
    }
}

/// Each of these passes alone.
mod sharing {
    use super::*;

    static MODE: AtomicU32 = AtomicU32::new(0);

    fn work_in_mode(mode: u32) {
        MODE.store(mode, SeqCst);
        thread::sleep(Duration::from_millis(20));
        assert_eq!(MODE.load(SeqCst), mode, "the mode has changed");
    }

    #[test]
    fn is_innocent() {}

    #[test]
    fn sets_one() {
        work_in_mode(1);
    }

    #[test]
    fn sets_two() {
        work_in_mode(2);
    }
}

unsafe extern "C" {
    fn syscall(number: i64, ...) -> i64;
}

/// The simulator declines Linux AIO.
fn io_setup() -> i64 {
    const SYS_IO_SETUP: i64 = 206;
    // SAFETY: the call stores its context in the variable.
    unsafe { syscall(SYS_IO_SETUP, 1, &mut 0_u64) }
}

mod bad {
    use super::*;

    #[test]
    #[should_panic]
    fn does_not_panic() {}

    #[test]
    fn fails_after_a_declined_call() {
        _ = io_setup();
        panic!("for another reason");
    }

    #[test]
    fn never_ends() {
        let (_sender, receiver) = mpsc::channel::<()>();
        while receiver.recv_timeout(Duration::from_secs(60)).is_err() {}
    }

    #[test]
    fn exits_early() {
        std::process::exit(0);
    }

    #[test]
    fn aborts() {
        std::process::abort();
    }
}

/// Each of these is run by name.
mod careless {
    use super::*;

    #[test]
    #[ignore]
    fn prints_its_token() {
        let token = env::var("TOKEN").unwrap();
        fs::write("/tmp/token", &token).and_then(|()| fs::remove_file("/tmp/token")).unwrap();
        connection().0.write_all(token.as_bytes()).unwrap();
        assert_eq!(token, "", "of {} bytes", token.len());
    }

    #[test]
    #[ignore]
    fn lists_its_package() {
        let sizes = fs::read_dir(".").unwrap().map(|entry| entry.unwrap().metadata().unwrap().len());
        panic!("{} bytes, and {}", sizes.sum::<u64>(), fs::read_to_string("data/greeting").unwrap());
    }
}

mod slow {
    #[test]
    fn spins() {
        let mut rounds = 0u64;
        while std::hint::black_box(true) {
            rounds = rounds.wrapping_add(1);
        }
    }

    /// Volatile accesses are not counted, and the state of this loop never repeats.
    #[test]
    fn tallies_while_it_waits() {
        static mut IS_DONE: bool = false;
        let mut rounds = 0u64;
        // SAFETY: the simulator runs one thread at a time.
        unsafe {
            std::thread::spawn(|| {
                std::thread::sleep(std::time::Duration::from_millis(20));
                (&raw mut IS_DONE).write_volatile(true);
            });
            while !(&raw const IS_DONE).read_volatile() {
                rounds = rounds.wrapping_add(1);
            }
        }
        assert!(rounds > 0);
    }

    #[test]
    fn sleeps_often() {
        (0..50_000).for_each(|_| std::thread::sleep(std::time::Duration::from_nanos(1)));
    }

    #[test]
    fn works_for_long() {
        // Each round takes a millisecond or so. With short rounds, a fast host would make so many within the time
        // limit that the main thread seemed to be deadlocked.
        for _ in 0..100_000_000 {
            std::hint::black_box(vec![1_u8; 64 << 10].iter().map(|byte| u64::from(*byte)).sum::<u64>());
            std::thread::sleep(std::time::Duration::from_nanos(1));
        }
    }
}

mod unsupported {
    #[test]
    fn watches_files() {
        assert!(super::io_setup() >= 0);
    }

    #[test]
    fn reads_proc() {
        assert!(std::fs::read("/proc/self/sched").is_ok());
    }
}

/// How often the real host shows the race: `cargo test rate -- --ignored --nocapture`.
#[test]
#[ignore]
fn rate() {
    let failed = (0..200_000).filter(|_| std::panic::catch_unwind(flaky::counts).is_err()).count();
    println!("{failed} of 200,000 runs have failed");
}

#[test]
#[cfg(feature = "extra")]
fn extra() {}
