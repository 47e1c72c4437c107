//! Interception of the C library's functions that would let a run observe or change the host.
//!
//! Symbol interposition: a function that the program defines overrides the C library's function of the same name, for
//! all code in the program. Each function here checks whether its thread is in a run, and otherwise calls the original.
//! The C library's internal calls are not intercepted. `raw` catches the system calls that bypass the C library.
//!
//! Many functions declare their arguments as plain registers. Those on which std relies, such as `read` and `exit`,
//! have their real signatures, since the compiler checks them.

#![allow(unsafe_code)]

use std::ffi::{CStr, c_char, c_int, c_long, c_uint, c_ulong, c_void};
use std::sync::atomic::{AtomicPtr, Ordering};

use syscalls::x86_64::Sysno;

use super::refuse::{Kind, is_inside, is_refused};
use crate::base::seed::Seed;

/// One register: a number, a pointer or a size.
type Word = c_long;

/// Fails a call with EPERM.
fn denied<R>(result: R) -> R {
    fail_with(libc::EPERM, result)
}

fn fail_with<R>(errno: c_int, result: R) -> R {
    // SAFETY: the pointer is to this thread's own `errno`.
    unsafe { *libc::__errno_location() = errno };
    result
}

/// Finds the C library's own function, once.
fn original(known: &AtomicPtr<c_void>, name: &CStr) -> *mut c_void {
    let found = known.load(Ordering::Relaxed);
    if !found.is_null() {
        return found;
    }
    // SAFETY: the name ends with a NUL, and `RTLD_NEXT` asks for the definition after the one in this program.
    let found = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
    if found.is_null() {
        // Without the original the program cannot continue.
        std::process::abort();
    }
    known.store(found, Ordering::Relaxed);
    found
}

/// Calls the C library's own function, which must have this signature.
macro_rules! pass_on {
    ($name:ident ($($arg:ident: $type:ty),*) -> $result:ty) => {{
        static ORIGINAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
        let name = concat!(stringify!($name), "\0");
        let name = CStr::from_bytes_with_nul(name.as_bytes()).unwrap_or_default();
        let original: unsafe extern "C" fn($($type),*) -> $result = std::mem::transmute(original(&ORIGINAL, name));
        original($($arg),*)
    }};
}

/// Defines interposed functions: `name(..) -> result, handler`. In a run, a handler that returns `Some` gives the
/// result; otherwise the call goes to the original.
macro_rules! calls {
    ($($(#[$attribute:meta])* $name:ident ($($arg:ident: $type:ty),*) -> $result:ty, $answer:expr;)*) => {
        $(
            /// As the function of this name in the C library.
            $(#[$attribute])*
            #[unsafe(no_mangle)]
            unsafe extern "C" fn $name($($arg: $type),*) -> $result {
                if is_inside() {
                    let answer: Option<$result> = $answer;
                    if let Some(answer) = answer {
                        return answer;
                    }
                }
                // SAFETY: the C library's function of this name has this signature, and takes what the caller passed.
                unsafe { pass_on!($name($($arg: $type),*) -> $result) }
            }
        )*

        /// A reference to this list links the functions above.
        pub(in crate::boundary) static LINKED: &[(&str, Function)] = &[$((stringify!($name), Function($name as *const c_void))),*];
    };
}

/// The address of a function.
pub(super) struct Function(#[expect(dead_code, reason = "what refers to a function links it")] *const c_void);

// SAFETY: the address of a function is never dereferenced, and is the same in every thread.
unsafe impl Sync for Function {}

/// Refuses a call.
macro_rules! refused {
    ($kind:ident, $name:expr, $result:expr) => {
        is_refused(Kind::$kind, $name, None).then(|| denied($result))
    };
    ($kind:ident, $name:expr, $path:ident, $result:expr) => {
        // SAFETY: the caller passes a C string, as the C function requires.
        unsafe { on_path(Kind::$kind, $name, $path) }.map(|errno| fail_with(errno, $result))
    };
}

// These modules use the macros above.
#[cfg(target_arch = "x86_64")]
mod clocks;
mod exits;
mod files;
#[cfg(target_arch = "x86_64")]
mod raw;
mod refused;
#[cfg(target_arch = "x86_64")]
mod trampolines;

use files::on_path;

/// Makes the linker keep the intercepting functions, and catches the raw system calls of this thread and its readings
/// of the processor's counter.
#[cfg_attr(not(target_arch = "x86_64"), allow(unused_variables))]
pub(super) fn install(seed: Seed) {
    std::hint::black_box([LINKED, files::LINKED, files::checked::LINKED, refused::LINKED, refused::paths::LINKED]);
    std::hint::black_box(exits::LINKED);
    #[cfg(target_arch = "x86_64")]
    {
        std::hint::black_box(trampolines::LINKED);
        raw::catch();
        clocks::catch(seed);
    }
}

/// Random bytes from the seed: madsim intercepts `getrandom`.
///
/// # Safety
///
/// The buffer is writable for `length` bytes.
unsafe fn random(buffer: *mut c_void, length: usize) -> isize {
    // SAFETY: guaranteed by the caller.
    unsafe { libc::getrandom(buffer, length, 0) }
}

/// The virtual wall-clock time.
fn wall_clock() -> libc::timespec {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` is valid for writing.
    unsafe { libc::clock_gettime(libc::CLOCK_REALTIME, &raw mut now) };
    now
}

/// The clocks that show virtual time.
fn is_virtual(clock: c_int) -> bool {
    use libc::*;
    [
        CLOCK_REALTIME,
        CLOCK_REALTIME_COARSE,
        CLOCK_MONOTONIC,
        CLOCK_MONOTONIC_RAW,
        CLOCK_MONOTONIC_COARSE,
        CLOCK_BOOTTIME,
    ]
    .contains(&clock)
}

/// In a run each node is alone on its machine.
const PROCESS: c_int = 1;

/// The one clock of `timespec_get` that all systems have.
const TIME_UTC: c_int = 1;

/// The option of prctl(2) that reads the auxiliary vector, from `linux/prctl.h`.
const PR_GET_AUXV: Word = 0x4155_5856;

/// The auxiliary vector of a run. It has no vDSO, whose clocks show real time, so `rustix` makes system calls instead.
const AUXILIARY_VECTOR: [[c_ulong; 2]; 3] = [[libc::AT_PAGESZ, 4096], [libc::AT_CLKTCK, 100], [libc::AT_NULL, 0]];

const NO_LIMIT: libc::rlimit = libc::rlimit { rlim_cur: libc::RLIM_INFINITY, rlim_max: libc::RLIM_INFINITY };

/// The result of `uname`: the oldest kernel that std supports, and the name from `gethostname`.
fn system() -> libc::utsname {
    // SAFETY: all fields of the struct are text, which may be empty.
    let mut system: libc::utsname = unsafe { std::mem::zeroed() };
    // SAFETY: the buffer has this length.
    unsafe { libc::gethostname(system.nodename.as_mut_ptr(), system.nodename.len()) };
    let texts = [
        (&mut system.sysname, "Linux"),
        (&mut system.release, "3.2.0"),
        (&mut system.version, "#1"),
        (&mut system.machine, std::env::consts::ARCH),
    ];
    for (into, text) in texts {
        for (to, from) in into.iter_mut().zip(text.bytes()) {
            *to = from as c_char;
        }
    }
    system
}

calls! {
    // The identity of the process.
    getpid() -> c_int, Some(PROCESS);
    gettid() -> c_int, Some(PROCESS);
    getppid() -> c_int, Some(0);

    // The simulated computer: one processor, a fixed `uname`, and no resource limits.
    getuid() -> c_uint, Some(0);
    geteuid() -> c_uint, Some(0);
    getgid() -> c_uint, Some(0);
    getegid() -> c_uint, Some(0);
    sched_getcpu() -> c_int, Some(0);
    getcpu(processor: *mut c_uint, memory: *mut c_uint) -> c_int, {
        for into in [processor, memory] {
            // SAFETY: the caller passes null or valid pointers.
            if let Some(into) = unsafe { into.as_mut() } {
                *into = 0;
            }
        }
        Some(0)
    };
    uname(into: *mut libc::utsname) -> c_int, {
        // SAFETY: the caller passes a valid pointer for the result.
        unsafe { *into = system() };
        Some(0)
    };
    getrlimit(what: c_int, into: *mut libc::rlimit) -> c_int, {
        // SAFETY: the caller passes a valid pointer for the result.
        unsafe { *into = NO_LIMIT };
        Some(0)
    };
    getrlimit64(what: c_int, into: *mut libc::rlimit) -> c_int, {
        // SAFETY: the caller passes a valid pointer for the result.
        unsafe { *into = NO_LIMIT };
        Some(0)
    };

    // Sleeps and clocks.
    nanosleep(time: *const libc::timespec, left: *mut c_void) -> c_int, refused!(Sleeps, "nanosleep", 0);
    clock_nanosleep(clock: c_int, flags: c_int, time: *const libc::timespec, left: *mut c_void) -> c_int,
        is_refused(Kind::Sleeps, "clock_nanosleep", None).then_some(0);
    sleep(seconds: c_uint) -> c_uint, refused!(Sleeps, "sleep", 0);
    usleep(micros: c_uint) -> c_int, refused!(Sleeps, "usleep", 0);
    getauxval(key: c_ulong) -> c_ulong, (key == libc::AT_SYSINFO_EHDR).then(|| fail_with(libc::ENOENT, 0));
    time(into: *mut libc::time_t) -> libc::time_t, {
        let now = wall_clock().tv_sec;
        if !into.is_null() {
            // SAFETY: the caller passes a valid pointer for the result.
            unsafe { *into = now };
        }
        Some(now)
    };
    timespec_get(into: *mut libc::timespec, base: c_int) -> c_int, match base {
        TIME_UTC => {
            // SAFETY: the caller passes a valid pointer for the result.
            unsafe { *into = wall_clock() };
            Some(base)
        }
        _ => refused!(Clocks, "timespec_get", 0),
    };

    // Randomness from the seed.
    arc4random() -> c_uint, {
        let mut bytes = [0; 4];
        // SAFETY: the buffer has this length.
        unsafe { random(bytes.as_mut_ptr().cast(), bytes.len()) };
        Some(c_uint::from_ne_bytes(bytes))
    };
    arc4random_buf(into: *mut c_void, size: usize) -> (), {
        // SAFETY: the caller passes a buffer of this length.
        unsafe { random(into, size) };
        Some(())
    };
    arc4random_uniform(below: c_uint) -> c_uint, {
        let mut bytes = [0; 8];
        // SAFETY: the buffer has this length.
        unsafe { random(bytes.as_mut_ptr().cast(), bytes.len()) };
        Some((u64::from_ne_bytes(bytes) % u64::from(below.max(1))) as c_uint)
    };

    // `pthread_atfork` calls this. A run cannot fork, so its handlers would only see the simulator's own snapshots.
    // That of `rand` 0.8 makes every later `thread_rng` of the process reseed, so runs would depend on those before
    // them.
    __register_atfork(prepare: *mut c_void, parent: *mut c_void, child: *mut c_void, object: *mut c_void) -> c_int,
        Some(0);

    // System calls by number.
    syscall(number: Word, a: Word, b: Word, c: Word, d: Word, e: Word, f: Word) -> Word, {
        // SAFETY: the caller passes the arguments that this system call requires.
        unsafe { by_number(number, [a, b, c, d, e, f]) }
    };
}

/// Handles a system call by number. One that is not known here is refused.
///
/// # Safety
///
/// The arguments have the types that the system call requires.
unsafe fn by_number(number: Word, arguments: [Word; 6]) -> Option<Word> {
    use Sysno as S;
    let [a, b, c, d, ..] = arguments;
    // The tables name the calls of x86-64, which has some that other architectures lack.
    #[cfg(target_arch = "x86_64")]
    let call = Sysno::new(number as usize);
    #[cfg(not(target_arch = "x86_64"))]
    let call = syscalls::Sysno::new(number as usize)
        .and_then(|call| call.name().replace("fstatat", "newfstatat").parse().ok());
    let Some(call) = call else { return refused!(Unknown, &format!("syscall {number}"), -1) };
    let kind = match call {
        // SAFETY: the caller passes a buffer of this length.
        S::getrandom => return Some(unsafe { random(a as *mut c_void, b as usize) } as Word),
        S::gettid | S::getpid => return Some(Word::from(PROCESS)),
        S::getuid | S::geteuid | S::getgid | S::getegid | S::getppid => return Some(0),
        S::time => return Some(wall_clock().tv_sec),
        S::clock_gettime if is_virtual(a as c_int) => {
            // SAFETY: the caller passes a valid pointer for the result.
            return Some(Word::from(unsafe { libc::clock_gettime(a as c_int, b as *mut libc::timespec) }));
        }
        S::prctl if a == PR_GET_AUXV => {
            let len = size_of_val(&AUXILIARY_VECTOR);
            // SAFETY: the caller passes a buffer of this length.
            unsafe { (b as *mut u8).copy_from(AUXILIARY_VECTOR.as_ptr().cast(), len.min(c as usize)) };
            return Some(len as Word);
        }
        // A wait with a timeout waits in real time. A wait without one belongs to a lock.
        S::futex if is_wait(b as c_int) && d != 0 => {
            return is_refused(Kind::Sleeps, "futex", None).then(|| fail_with(libc::ETIMEDOUT, -1));
        }
        S::nanosleep | S::clock_nanosleep => return refused!(Sleeps, "nanosleep", 0),
        // SAFETY: guaranteed by the caller.
        _ if files::operand(call).is_some() => return unsafe { files::handle(call, arguments) },
        // These concern only the memory and the signals of this process.
        S::futex
        | S::munmap
        | S::mprotect
        | S::mremap
        | S::madvise
        | S::brk
        | S::mlock
        | S::munlock
        | S::membarrier
        | S::sched_yield
        | S::rt_sigaction
        | S::rt_sigprocmask
        | S::rt_sigreturn
        | S::sigaltstack => return None,
        S::clock_gettime => Kind::Clocks,
        S::socket | S::pipe2 | S::ppoll | S::pselect6 | S::epoll_pwait => Kind::Sockets,
        S::clone | S::clone3 | S::fork | S::vfork | S::execve | S::execveat => Kind::Processes,
        S::sysinfo => Kind::Host,
        S::memfd_create | S::io_uring_setup | S::io_setup | S::getcwd => Kind::Files,
        _ => Kind::Unknown,
    };
    is_refused(kind, call.name(), None).then(|| denied(-1))
}

fn is_wait(operation: c_int) -> bool {
    let command = operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
    command == libc::FUTEX_WAIT || command == libc::FUTEX_WAIT_BITSET
}
