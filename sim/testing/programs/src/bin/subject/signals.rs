//! Handlers, masks and interrupted calls.

use std::os::unix::thread::JoinHandleExt;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;
use std::{mem, ptr, thread};

use crate::result;

static HANDLED: AtomicU32 = AtomicU32::new(0);

extern "C" fn count(signal: i32, information: &libc::siginfo_t) {
    HANDLED.fetch_add(u32::from(information.si_signo == signal), Ordering::SeqCst);
}

fn handle(signal: i32, flags: i32) {
    let mut action: libc::sigaction = unsafe { mem::zeroed() };
    action.sa_sigaction = count as *const () as usize;
    action.sa_flags = flags | libc::SA_SIGINFO;
    unsafe { libc::sigaction(signal, &action, ptr::null_mut()) };
}

fn handled() -> u32 {
    HANDLED.swap(0, Ordering::SeqCst)
}

/// Makes a call, while another thread signals this one until it returns, however late the call begins. For a call that
/// is restarted, that thread writes to a descriptor after 20 signals.
fn interrupted(writer: Option<i32>, call: impl FnOnce() -> i64) {
    static HAS_RETURNED: AtomicBool = AtomicBool::new(false);
    HAS_RETURNED.store(false, Ordering::SeqCst);
    let this = unsafe { libc::pthread_self() };
    let other = thread::spawn(move || {
        for round in (1..).take_while(|_| !HAS_RETURNED.load(Ordering::SeqCst)) {
            thread::sleep(Duration::from_millis(10));
            unsafe { libc::pthread_kill(this, libc::SIGUSR1) };
            if let Some(writer) = writer.filter(|_| round == 20) {
                unsafe { libc::write(writer, c"x".as_ptr().cast(), 1) };
            }
        }
    });
    let result = call();
    HAS_RETURNED.store(true, Ordering::SeqCst);
    other.join().unwrap();
    println!("{result} {}", handled() > 0);
}

/// Each thread waits for a futex without a timeout, but one of them has a signal. Then a thread is cancelled.
fn signals_between_threads() {
    static mut POSTED: libc::sem_t = unsafe { mem::zeroed() };
    extern "C" fn post(_: i32) {
        unsafe { libc::sem_post(&raw mut POSTED) };
    }
    unsafe {
        libc::sem_init(&raw mut POSTED, 0, 0);
        libc::signal(libc::SIGUSR2, post as *const () as usize);
        let parked = thread::spawn(thread::park);
        thread::sleep(Duration::from_millis(10));
        libc::pthread_kill(parked.as_pthread_t(), libc::SIGUSR2);
        println!("{}", result(libc::sem_wait(&raw mut POSTED)));
        parked.thread().unpark();
        parked.join().unwrap();

        // The cancellation must not unwind Rust's frames.
        let pause: extern "C" fn(*mut libc::c_void) -> *mut libc::c_void = mem::transmute(libc::pause as *const ());
        let mut paused = 0;
        let mut value = ptr::null_mut();
        libc::pthread_create(&mut paused, ptr::null(), pause, ptr::null_mut());
        thread::sleep(Duration::from_millis(10));
        println!("{} {} {value:?}", libc::pthread_cancel(paused), libc::pthread_join(paused, &mut value));
    }
}

pub fn signals() {
    signals_between_threads();
    unsafe {
        for flags in [0, libc::SA_RESTART] {
            let mut pipe = [0; 2];
            let mut byte = 0u8;
            libc::pipe(pipe.as_mut_ptr());
            handle(libc::SIGUSR1, flags);
            let writer = (flags == libc::SA_RESTART).then_some(pipe[1]);
            interrupted(writer, || result(libc::read(pipe[0], (&raw mut byte).cast(), 1)));
            interrupted(None, || result(libc::poll(ptr::null_mut(), 0, 60_000)));
        }
        let (mut set, empty): (libc::sigset_t, libc::sigset_t) = mem::zeroed();
        libc::sigaddset(&mut set, libc::SIGUSR1);
        libc::pthread_sigmask(libc::SIG_BLOCK, &set, ptr::null_mut());
        libc::raise(libc::SIGUSR1);
        println!("{} {} {}", handled(), result(libc::sigsuspend(&empty)), handled());
        libc::kill(libc::getpid(), libc::SIGUSR1);
        println!("{} {}", result(libc::sigwaitinfo(&set, ptr::null_mut())), handled());
        libc::raise(libc::SIGUSR1);
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &set, ptr::null_mut());
        println!("{}", handled());

        // Rust ignores SIGPIPE.
        let mut pipe = [0; 2];
        libc::pipe(pipe.as_mut_ptr());
        libc::close(pipe[0]);
        println!("{}", result(libc::write(pipe[1], c"x".as_ptr().cast(), 1)));
        libc::signal(libc::SIGPIPE, libc::SIG_DFL);
        libc::write(pipe[1], c"x".as_ptr().cast(), 1);
        println!("not reached");
    }
}

/// Waits for SIGTERM, works for some milliseconds, and says so in a file.
pub fn graceful(millis: u64) {
    println!("the last stop was {}", std::fs::read_to_string("stopped").unwrap_or("abrupt".into()));
    handle(libc::SIGTERM, 0);
    unsafe { libc::pause() };
    thread::sleep(Duration::from_millis(millis));
    std::fs::write("stopped", "graceful").unwrap();
}
