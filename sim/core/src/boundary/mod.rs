//! The boundary between a run and the host: which C library calls are simulated, and which are refused.
//!
//! Native code under test should interact with its environment only through `seedbed`, because any other call would
//! make the run depend on the host. Most such calls go through the C library, so Seedbed interposes its own versions of
//! these functions (some of them are defined by madsim). Each run has its own thread, and only calls on that thread are
//! affected. Code that needs files, threads or sockets should run as a program instead, which has its own copy of the C
//! library.
//!
//! | call | behaviour in a run |
//! |---|---|
//! | std's `Instant::now` and `SystemTime::now`; `time`, `gettimeofday`, `clock_gettime`, `timespec_get` | simulated: they follow the simulator's own time, which only moves forward. A node's skewed clock is visible only through [`crate::api::time`] |
//! | a busy wait on these clocks; `rdtsc` | simulated on x86-64: after 100 readings in one poll, these clocks advance by a microsecond, and faster in a long wait. They keep that lead, and [`crate::api::time`] does not move. The counter runs at 1 GHz |
//! | CPU time: `clock_gettime` with another clock, `clock`, `times`, `getrusage`; timer signals; setting a clock | refused |
//! | random bytes: `getrandom`, `getentropy`, `arc4random`, `syscall(SYS_getrandom)`, `/dev/urandom`, `/dev/random` | simulated: derived from the seed |
//! | the hash keys of std's `HashMap` | simulated: derived from the seed. With equal keys, the order of iteration still differs between x86-64 and ARM |
//! | `std::process::id`, `gettid`, the host name, `uname`, the number of processors and their limits, the processor in use, user and group, `getrlimit` | simulated |
//! | the host's memory, load, users, groups and settings: `sysinfo`, `getloadavg`, `getpwnam`, `setrlimit` | refused |
//! | files and directories, the working directory, standard input | refused |
//! | system calls made by number, through `syscall` or directly (`rustix`) on x86-64 with Linux 5.11 or later | calls for files, random bytes and clocks are handled as above; calls for the process's memory and signals are passed through; all others are refused |
//! | sockets, pipes, `poll`, `select`, name resolution, network interfaces | refused |
//! | threads | refused |
//! | child processes, `exec`, `syslog`, signals to processes, and inter-process communication | refused |
//! | `pthread_atfork` | ignored: the handlers are never called |
//! | blocking in real time: `std::thread::sleep`, `park_timeout`, `recv_timeout`, `Condvar::wait_timeout`, the timed waits of pthreads and semaphores | refused |
//! | `std::process::exit` and `abort` | the run terminates with a failure that identifies the caller |
//! | `std::panic::set_hook` and `take_hook` | a hook that replaces the simulator's hook is dropped; a hook that wraps it lasts until the next run |
//! | standard output and standard error, `/dev/null`, and the files that a backtrace reads | passed through |
//! | `static` variables that outlive a run, the C library's `rand`, `Thread::id` (which seeds `fastrand`), and the addresses that seed `hashbrown`, `foldhash` and `ahash` | passed through. If two runs of a seed differ, `dst` and `cargo test` *isolate* the runs: each is made in a fork of a process that has made no run, with addresses that the seed determines. Direct calls of `seedbed::run` and `seedbed::simulate` are not isolated |
//! | environment variables, the time zone, other heap addresses, `rdrand`; `rdtsc`, raw system calls, `vfork`, `execl` and `syslog` on architectures other than x86-64 | passed through; a sweep that notices a dependence on them reports nondeterminism |
//! | waiting for a lock that another task holds | passed through: the run hangs, and the hang report shows the source line |
//!
//! A refused call returns "permission denied" and fails the run with the signature `boundary:CALL:FILE`. The failure
//! reports the node, the task, the call, its caller, and what to use instead. A call that terminates the process prints
//! the same information to standard error, or passes it to the function set by [`report_fatal_failures_to`].
//!
//! Test code that drives a simulation from outside any node may use files and similar resources, but must not start
//! threads. A refused call in a destructor of a crashed node does not fail the run. Interception requires Linux with
//! glibc; on other platforms, only the functions that madsim defines are intercepted.
//!
//! Further limits follow from madsim's design:
//!
//! - std initialises its `HashMap` keys once per thread, so the runtime must start before anything else on its thread.
//!   Otherwise, `HashMap` order would be random. Seedbed detects this and reports a harness error.
//! - Except on x86-64 Linux, reading a refused clock terminates the process that executes the run.
//! - Crates that call `tokio::time` or `tokio::spawn` are not supported, because there is no tokio runtime. Use
//!   [`crate::node_local!`] instead of a `static` for per-node state.

mod hang;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod intercept;
/// Elsewhere nothing is intercepted.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
mod intercept {
    pub(super) fn install(_: crate::base::seed::Seed) {}
}
#[doc(hidden)]
pub mod isolation;
mod refuse;

use std::hash::{BuildHasher, Hasher};
use std::path::PathBuf;

use crate::base::seed::Purpose;
#[doc(hidden)]
pub use crate::world::Traffic;
#[doc(hidden)]
pub use crate::world::fatal::report_fatal_failures_to;
#[doc(hidden)]
pub use crate::world::hook::is_panic_hook_taken;
use crate::world::host::HostError;
use crate::world::panics::{self, Panic};
#[doc(hidden)]
pub use crate::world::profile::{Consumer, Profile};
use crate::world::{self, Config, hook};
#[doc(hidden)]
pub use hang::{Activity, activity, report_hangs_on};

/// An error in the harness itself. It gives no information about the system under test.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HarnessError {
    /// The thread for the run could not be started.
    #[error("cannot start a thread for the run: {0}")]
    Thread(String),
    /// std's `HashMap` keys did not come from the seed.
    #[error(
        "std's HashMap keys were initialised before the run began, so HashMap order would not be deterministic; \
         something created a HashMap on the run's thread first"
    )]
    HashKeys,
    /// The host denied a call or lacks a file that a program needs. The message explains how to fix the problem.
    #[error("{0}")]
    Host(String),
    /// The programs run from a copy, and have read this file, of which the copy has only the name and the length.
    #[error(
        "this run reads {}, which is not in the bundle because the original run did not read it: use --current-build",
        .0.display()
    )]
    NotCopied(PathBuf),
    /// The simulator's own code panicked.
    #[error("the simulator panicked: {0}")]
    Panic(String),
}

/// The stack size of a run's thread. Futures are polled on it, so it bounds the recursion depth of a system.
const STACK: usize = 8 << 20;

/// Runs `program` in a fresh world on a fresh thread. However the program ends, all destructors run while the world
/// still exists.
#[doc(hidden)]
pub fn enter<R: Send>(config: Config, program: impl FnOnce() -> R + Send) -> Result<R, HarnessError> {
    let mut program = Some(program);
    let mut value = None;
    on_new_thread(config, &mut || value = program.take().map(|program| program()))?;
    Ok(value.expect("the program has run"))
}

/// Not generic, since each copy of its callees costs the compiler seconds.
fn on_new_thread(config: Config, program: &mut (dyn FnMut() + Send)) -> Result<(), HarnessError> {
    let name = format!("seed {}", config.seed.0);
    let addresses = config.seed.key(Purpose::Host, "addresses").draw(0, 0).0;
    let mut config = Some(config);
    let mut result = None;
    let mut run = || result = config.take().map(|config| in_new_world(config, program));
    let started = platform::isolation::run_thread(name, STACK, addresses, &mut run);
    let ended = started.map_err(|error| HarnessError::Thread(error.to_string()))?;
    ended.map_err(|payload| HarnessError::Panic(Panic::caught(payload).message()))?;
    result.expect("the thread has run")
}

fn in_new_world(config: Config, program: &mut dyn FnMut()) -> Result<(), HarnessError> {
    let mut runtime = madsim::runtime::Runtime::with_seed_and_config(config.seed.0, madsim::Config::default());
    // madsim would refuse a thread with a panic and advice of its own. `intercept` refuses all threads.
    runtime.set_allow_system_thread(cfg!(all(target_os = "linux", target_env = "gnu")));
    intercept::install(config.seed);
    if !hash_keys_come_from(config.seed.0) {
        return Err(HarnessError::HashKeys);
    }
    hook::install();
    let _running = hang::Running::begin();
    runtime.block_on(async {
        let _entered = world::enter(config);
        let ended = panics::catch(program);
        world::end();
        match world::with(|world| world.host.error.take()) {
            Some(HostError::Denied(why)) => Err(HarnessError::Host(why)),
            Some(HostError::NotCopied(path)) => Err(HarnessError::NotCopied(path)),
            Some(HostError::Panic(message)) => Err(HarnessError::Panic(message)),
            None => ended.map_err(|panic| HarnessError::Panic(panic.message())),
        }
    })
}

/// std hands out keys (k0 + n, k1) to the n-th `RandomState` of a thread; madsim sets both to the seed. A few are taken
/// before this check.
fn hash_keys_come_from(seed: u64) -> bool {
    let mut ours = std::hash::RandomState::new().build_hasher();
    ours.write_u64(0);
    let found = ours.finish();
    (0..64).any(|n| {
        let mut expected = siphasher::sip::SipHasher13::new_with_keys(seed.wrapping_add(n), seed);
        expected.write_u64(0);
        expected.finish() == found
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_hashed_before_is_a_harness_failure() {
        std::thread::spawn(|| {
            let _early = std::hash::RandomState::new();
            let _runtime = madsim::runtime::Runtime::with_seed_and_config(7, madsim::Config::default());
            assert!(!hash_keys_come_from(7));
        })
        .join()
        .unwrap();
        assert_eq!(enter(Config::default(), || hash_keys_come_from(0)), Ok(true));
    }
}
