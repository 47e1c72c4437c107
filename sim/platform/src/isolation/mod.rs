//! Isolated runs: each in a fork of a process that has made no run.
//!
//! Ordinary crates keep state in statics, and seed their generators and hashers from thread ids and addresses. A run
//! that uses such a crate repeats only if all of these are the same each time. An isolated run therefore has:
//!
//! | property | how |
//! |---|---|
//! | the initial values of all statics | a *template* process makes no run itself, and calls [`fork`] for each |
//! | the same addresses of code and statics | the template is started with [`fix_addresses`] |
//! | a stack and thread-locals at addresses that the seed determines | [`begin`], and then [`run_thread`] |
//! | small allocations at such addresses | the same two functions |
//! | the same [`ThreadId`](std::thread::ThreadId) | the same two functions |
//!
//! The rows on addresses need x86-64 Linux with glibc, but no privileges. Larger allocations, shared libraries and the
//! main thread's stack stay where the host has put them.

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod addresses;
/// Elsewhere all addresses are left to the host.
#[cfg(not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")))]
mod addresses {
    pub(super) fn request(_: &mut std::process::Command) {}
    pub(super) fn are_fixed() -> bool {
        false
    }
    pub(super) fn were_refused() -> bool {
        true
    }
    pub(super) fn take_over() {}
    pub(super) fn with_stack<R>(_: u64, _: usize, spawn_and_join: impl FnOnce() -> R) -> R {
        spawn_and_join()
    }
    pub(super) fn static_data() -> Vec<std::ops::Range<usize>> {
        Vec::new()
    }
}
mod process;
mod shift;

use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

pub use process::{End, anonymous_file, die_with_parent, exit_as, fork};

static IS_ISOLATED: AtomicBool = AtomicBool::new(false);

/// The least id of an isolated run's thread. std numbers threads from 1, the processes that make such runs have up to
/// two threads of their own, and it takes a further thread to learn the next id.
const THREAD_ID: u64 = 4;

/// Makes a command, which must start an executable with this crate, load that executable at a fixed address.
pub fn fix_addresses(command: &mut Command) -> &mut Command {
    addresses::request(command);
    command
}

/// Replaces this process by one with the same arguments, this standard output, and [fixed addresses](fix_addresses).
/// The function returns if the process has such addresses already, or cannot get them.
pub fn restart_with_fixed_addresses(stdout: File) {
    if addresses::are_fixed() || addresses::were_refused() {
        return;
    }
    let Ok(executable) = std::env::current_exe() else { return };
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_default();
    _ = fix_addresses(Command::new(executable).arg0(name).args(arguments).stdout(stdout)).exec();
}

/// Whether the code and the statics of this process have the same addresses each time.
pub fn are_addresses_fixed() -> bool {
    addresses::are_fixed()
}

/// Prepares this process for isolated runs. From then on it must make only one run at a time, and no other thread may
/// start threads during a run. Only the first call has an effect.
pub fn begin() {
    if !IS_ISOLATED.swap(true, Ordering::Relaxed) {
        addresses::take_over();
    }
}

/// Calls `run` on a new thread with a stack of `stack_size` bytes, and waits for it. `random` varies the addresses of
/// local variables, and after [`begin`] it determines them.
///
/// # Errors
///
/// If the thread cannot be started. The inner error is the payload of a panic in `run`.
pub fn run_thread(
    name: String,
    stack_size: usize,
    random: u64,
    run: &mut (dyn FnMut() + Send),
) -> io::Result<thread::Result<()>> {
    let builder = thread::Builder::new().name(name).stack_size(stack_size);
    if !IS_ISOLATED.load(Ordering::Relaxed) {
        return spawn_and_join(builder, &mut || shift::shifted(random, run));
    }
    while use_up_thread_id()? + 1 < THREAD_ID {}
    addresses::with_stack(random, stack_size, || spawn_and_join(builder, run))
}

fn spawn_and_join(builder: thread::Builder, run: &mut (dyn FnMut() + Send)) -> io::Result<thread::Result<()>> {
    thread::scope(|scope| Ok(builder.spawn_scoped(scope, run)?.join()))
}

/// Starts a thread that does nothing, and returns its id.
fn use_up_thread_id() -> io::Result<u64> {
    let idle = thread::Builder::new().spawn(|| {})?;
    // `ThreadId::as_u64` is unstable. If the format changes, ids are merely no longer aligned.
    let digits: String = format!("{:?}", idle.thread().id()).chars().filter(char::is_ascii_digit).collect();
    _ = idle.join();
    Ok(digits.parse().unwrap_or(THREAD_ID))
}

/// Calls `work`, and also returns the addresses of the bytes in the executable's static data that it has changed, in
/// ascending order. Thread-locals and the data of shared libraries are not compared.
pub fn changed_static_data<R>(work: impl FnOnce() -> R) -> (R, Vec<usize>) {
    let all = || addresses::static_data().into_iter().flatten();
    // SAFETY: the executable's segments stay mapped. The value is only compared, so a concurrent write does no harm.
    let read = |address: usize| unsafe { (address as *const u8).read_volatile() };
    let before: Vec<u8> = all().map(read).collect();
    let result = work();
    let changed = all().zip(before).filter(|(address, byte)| read(*address) != *byte);
    (result, changed.map(|(address, _)| address).collect())
}
