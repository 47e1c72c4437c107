//! Tests of the boundary, which intercepts the calls by which native code could bypass the simulator.
//!
//! In a run, such a call is either refused, which fails the run, or gets a virtual answer. Some calls end the whole
//! process. The code that makes them is in an ignored test, which another test starts with [`run_in_own_process`].

use std::fs::{self, File};
use std::io::Read;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime};

use seedbed::trace::{Kind, Recorder};
use seedbed::{Sim, Simulated, Simulation, simulate, time};

/// Runs a simulation in which the node `server-1` calls `code` once, after 1 ms.
fn on_a_node(seed: u64, code: fn()) -> Simulated<()> {
    simulate(seed, |sim| {
        sim.node("server-1", move || async move {
            time::sleep(Duration::from_millis(1)).await;
            code();
        });
        sim.run_for(Duration::from_secs(1));
    })
    .unwrap()
}

/// Asserts that `code` fails its run because it calls `call`, and that the failure repeats. The explanation must name
/// the node and the caller, and contain `hint`.
#[track_caller]
fn assert_refused(call: &str, hint: &str, code: fn()) {
    let run = on_a_node(1, code);
    let failure = run.failures.first().expect("the call is refused");
    let text = &failure.explanation;
    assert_eq!(failure.signature, format!("boundary:{call}:seedbed/tests/it/boundary.rs"), "{text}");
    assert!(text.starts_with("server-1, in its main task"), "{text}");
    assert!(text.contains(" at seedbed/tests/it/boundary.rs:") && text.contains(hint), "{text}");
    assert_eq!(failure.at_ns / 1_000_000, 1, "{text}");
    assert_eq!(on_a_node(1, code).failures, run.failures);
}

/// Calls `code` on a node, and returns its result. The run must not fail.
fn result_on_node(seed: u64, code: fn() -> String) -> String {
    let run = simulate(seed, |sim| {
        let (sender, value) = mpsc::channel();
        sim.node("server-1", move || {
            let sender = sender.clone();
            async move { sender.send(code()).unwrap() }
        });
        sim.run_for(Duration::from_secs(1));
        value.try_recv().unwrap()
    })
    .unwrap();
    assert_eq!(run.failures, []);
    run.value
}

#[test]
fn files_are_refused() {
    assert_refused("open", "(\"/etc/hostname\")", || drop(File::open("/etc/hostname")));
    assert_refused("open", "use `seedbed::fs`", || drop(fs::write("/tmp/never-written-by-a-run", b"x")));
    assert_refused("statx", "use `seedbed::fs`", || drop(fs::metadata("/etc/hostname")));
    assert_refused("opendir", "use `seedbed::fs`", || drop(fs::read_dir("/etc")));
    assert_refused("mkdir", "use `seedbed::fs`", || drop(fs::create_dir("/tmp/never-made-by-a-run")));
    assert_refused("unlink", "use `seedbed::fs`", || drop(fs::remove_file("/tmp/never-there")));
    assert_refused("symlink", "(\"/never/there\")", || drop(std::os::unix::fs::symlink("/dev/null", "/never/there")));
    assert_refused("rename", "use `seedbed::fs`", || drop(fs::rename("/tmp/never-there", "/tmp/never-here")));
    assert_refused("readlink", "use `seedbed::fs`", || drop(fs::read_link("/proc/self/exe")));
    assert_refused("getcwd", "use `seedbed::fs`", || drop(std::env::current_dir()));
    assert_refused("read", "use `seedbed::fs`", || drop(std::io::stdin().read(&mut [0])));
    assert!(!fs::exists("/tmp/never-written-by-a-run").unwrap());
    assert!(!fs::exists("/tmp/never-made-by-a-run").unwrap());
}

#[test]
fn sockets_are_refused() {
    assert_refused("socket", "use `seedbed::net`", || drop(std::net::UdpSocket::bind("127.0.0.1:0")));
    assert_refused("socket", "use `seedbed::net`", || drop(std::net::TcpStream::connect("127.0.0.1:9")));
    assert_refused("socketpair", "use `seedbed::net`", || drop(std::os::unix::net::UnixStream::pair()));
    assert_refused("pipe2", "use `seedbed::net`", || drop(std::io::pipe()));
    assert_refused("getaddrinfo", "use `seedbed::net`", || {
        drop(std::net::ToSocketAddrs::to_socket_addrs("example.invalid:1"))
    });
}

#[test]
fn threads_and_processes_are_refused() {
    assert_refused("pthread_create", "use `seedbed::task::spawn`", || drop(std::thread::Builder::new().spawn(|| ())));
    // Here the refusal is the first failure, and std's panic the second.
    assert_refused("pthread_create", "use `seedbed::task::spawn`", || drop(std::thread::spawn(|| ())));
    assert_refused("posix_spawnp", "add a node", || {
        drop(Command::new("true").stdin(std::process::Stdio::null()).status())
    });
}

/// Covers the functions of the C library that Rust programs seldom or never call.
#[test]
#[allow(unsafe_code)]
#[allow(clippy::undocumented_unsafe_blocks, reason = "all are refused before they look at more than a path")]
fn other_functions_of_the_c_library_are_refused() {
    use std::ptr::{null, null_mut};
    assert_refused("statvfs", "(\"/\")", || unsafe { _ = libc::statvfs(c"/".as_ptr(), null_mut()) });
    assert_refused("statfs", "use `seedbed::fs`", || unsafe { _ = libc::statfs(c"/".as_ptr(), null_mut()) });
    assert_refused("chown", "use `seedbed::fs`", || drop(std::os::unix::fs::chown("/tmp/never-there", None, None)));
    assert_refused("lchown", "use `seedbed::fs`", || drop(std::os::unix::fs::lchown("/tmp/never-there", None, None)));
    assert_refused("shm_open", "use `seedbed::fs`", || unsafe {
        _ = libc::shm_open(c"/never".as_ptr(), libc::O_CREAT, 0o600)
    });
    assert_refused("mkdtemp", "use `seedbed::fs`", || unsafe { _ = libc::mkdtemp(null_mut()) });
    assert_refused("poll", "use `seedbed::net`", || unsafe { _ = libc::poll(null_mut(), 0, 3_600_000) });
    assert_refused("select", "use `seedbed::net`", || unsafe {
        _ = libc::select(0, null_mut(), null_mut(), null_mut(), null_mut());
    });
    assert_refused("getifaddrs", "use `seedbed::net`", || unsafe { _ = libc::getifaddrs(null_mut()) });
    assert_refused("popen", "add a node", || unsafe { _ = libc::popen(c"true".as_ptr(), c"r".as_ptr()) });
    assert_refused("execv", "add a node", || unsafe { _ = libc::execv(c"/bin/true".as_ptr(), null()) });
    assert_refused("execvpe", "add a node", || unsafe { _ = libc::execvpe(c"true".as_ptr(), null(), null()) });
    assert_refused("fexecve", "add a node", || unsafe { _ = libc::fexecve(0, null(), null()) });
    assert_refused("sem_timedwait", "use `seedbed::time::sleep`", || unsafe {
        _ = libc::sem_timedwait(null_mut(), null())
    });
    assert_refused("alarm", "use `seedbed::time", || unsafe { _ = libc::alarm(1) });
    assert_refused("sysinfo", "a parameter of the system", || unsafe { _ = libc::sysinfo(null_mut()) });
    assert_refused("getloadavg", "a parameter of the system", || unsafe { _ = libc::getloadavg(null_mut(), 3) });
    assert_refused("getpwnam", "a parameter of the system", || unsafe { _ = libc::getpwnam(c"root".as_ptr()) });
}

#[test]
#[cfg(target_arch = "x86_64")]
#[allow(
    unsafe_code,
    deprecated,
    clippy::undocumented_unsafe_blocks,
    reason = "the arguments are C strings, with a null at the end"
)]
fn variadic_calls_and_vfork_are_refused_in_a_run_and_keep_their_arguments_outside() {
    use std::os::unix::process::CommandExt;
    const END: *const libc::c_char = std::ptr::null();
    const FALSE: *const libc::c_char = c"/bin/false".as_ptr();
    assert_refused("execl", "add a node", || unsafe { assert_eq!(libc::execl(FALSE, FALSE, END), -1) });
    assert_refused("execlp", "add a node", || unsafe { assert_eq!(libc::execlp(FALSE, FALSE, END), -1) });
    assert_refused("execle", "add a node", || unsafe { assert_eq!(libc::execle(FALSE, FALSE, END, END), -1) });
    assert_refused("vfork", "add a node", || unsafe { assert_eq!(libc::vfork(), -1) });
    assert_refused("syslog", "add a node", || unsafe {
        libc::syslog(libc::LOG_DEBUG, c"%f".as_ptr(), 0.5);
        // This prevents a tail call, which would remove the caller that the failure must name from the stack.
        std::hint::black_box(());
    });

    // Outside of a run, the arguments must be passed on. There are so many here that the last ones are on the stack.
    let echo = || {
        let args = [c"/bin/echo", c"1", c"2", c"3", c"4", c"5", c"6"].map(|text| text.as_ptr());
        unsafe { libc::execl(args[0], args[0], args[1], args[2], args[3], args[4], args[5], args[6], END) };
        Ok(())
    };

    // The boundary looks up the C library's `execl` on the first call. That is not safe between fork and exec, so this
    // failing call does it beforehand.
    assert_eq!(unsafe { libc::execl(c"/never/there".as_ptr(), FALSE, END) }, -1);
    assert_eq!(unsafe { Command::new("/bin/false").pre_exec(echo).output() }.unwrap().stdout, b"1 2 3 4 5 6\n");
}

/// Makes a system call with zeros as its arguments, without the C library.
#[cfg(target_arch = "x86_64")]
#[allow(unsafe_code)]
fn raw_syscall(number: i64) -> i64 {
    let result;
    // SAFETY: the calls of these tests take null pointers.
    unsafe {
        std::arch::asm!("syscall", inlateout("rax") number => result, in("rdi") 0, in("rsi") 0, in("rdx") 0,
            out("rcx") _, out("r11") _);
    }
    result
}

#[test]
#[cfg(target_arch = "x86_64")]
fn raw_system_calls_are_refused_with_their_caller() {
    assert_refused("io_uring_setup", "use `seedbed::fs`", || _ = raw_syscall(libc::SYS_io_uring_setup));
    assert_refused("sync", "use `seedbed::fs`", || _ = raw_syscall(libc::SYS_sync));
    assert_refused("socket", "use `seedbed::net`", || _ = raw_syscall(libc::SYS_socket));
    assert_refused("setxattr", "is not simulated", || _ = raw_syscall(libc::SYS_setxattr));
    assert_refused("syscall-9999", "is not simulated", || _ = raw_syscall(9999));
}

/// Outside of a run, the functions are the C library's.
#[test]
#[allow(unsafe_code)]
fn refused_functions_work_outside_of_a_run() {
    let file = File::open("/dev/null").unwrap();
    let mut wait = libc::pollfd { fd: std::os::fd::AsRawFd::as_raw_fd(&file), events: libc::POLLIN, revents: 0 };
    // SAFETY: there is one file to wait for.
    assert_eq!(unsafe { libc::poll(&raw mut wait, 1, 0) }, 1);
    // SAFETY: all fields may be zero.
    let mut found: libc::statvfs = unsafe { std::mem::zeroed() };
    // SAFETY: the result pointer is valid.
    assert_eq!(unsafe { libc::statvfs(c"/".as_ptr(), &raw mut found) }, 0);
    assert!(found.f_blocks > 0);
    // SAFETY: the result is a stream or null.
    unsafe {
        let stream = libc::popen(c"exit 3".as_ptr(), c"r".as_ptr());
        assert_eq!(libc::WEXITSTATUS(libc::pclose(stream)), 3);
    }
}

#[test]
fn blocking_in_real_time_is_refused() {
    let began = Instant::now();
    assert_refused("clock_nanosleep", "use `seedbed::time::sleep`", || std::thread::sleep(Duration::from_secs(3600)));
    assert_refused("futex", "use `seedbed::time::sleep`", || std::thread::park_timeout(Duration::from_secs(3600)));
    assert!(began.elapsed() < Duration::from_secs(3000), "a call has really waited for its hour");

    // `recv_timeout` retries until its deadline. Virtual time stands still meanwhile, so the process has to be ended.
    let (output, text) = run_in_own_process("boundary::waits_for_a_message_in_real_time");
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("fatal[process:boundary:futex:seedbed/tests/it/boundary.rs] server-1"), "{text}");
}

#[test]
#[ignore = "ends its process"]
fn waits_for_a_message_in_real_time() {
    on_a_node(1, || {
        let (_sender, receiver) = mpsc::channel::<()>();
        let _ = receiver.recv_timeout(Duration::from_secs(3600));
    });
}

#[test]
fn randomness_comes_from_the_seed() {
    let sources: [fn() -> String; 5] = [
        || {
            let mut bytes = [0; 16];
            File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
            format!("{bytes:x?}")
        },
        || format!("{:x?}", getrandom_by_number(16)),
        || format!("{:x?}", getrandom_by_number(3)),
        || format!("{:x?}", [(); 4].map(|()| arc4random())),
        || format!("{:x?}", [(); 4].map(|()| arc4random_below(1_000_000))),
    ];
    for source in sources {
        assert_eq!(result_on_node(1, source), result_on_node(1, source));
        assert_ne!(result_on_node(1, source), result_on_node(2, source));
        assert!(result_on_node(1, source).len() > 6, "the text has several random numbers");
    }

    // Outside of a run, the random bytes come from the host.
    assert_ne!(getrandom_by_number(16), getrandom_by_number(16));
}

/// Gets random bytes through syscall(2), as `rand` 0.8 does.
#[allow(unsafe_code)]
fn getrandom_by_number(length: usize) -> Vec<u8> {
    let mut bytes = vec![0_u8; length];
    // SAFETY: the buffer has this length.
    let found = unsafe { libc::syscall(libc::SYS_getrandom, bytes.as_mut_ptr(), bytes.len(), 0) };
    assert_eq!(found, length as i64);
    bytes
}

#[allow(unsafe_code)]
fn arc4random() -> u32 {
    unsafe extern "C" {
        safe fn arc4random() -> u32;
    }
    arc4random()
}

#[allow(unsafe_code)]
fn arc4random_below(end: u32) -> u32 {
    unsafe extern "C" {
        safe fn arc4random_uniform(end: u32) -> u32;
    }
    let drawn = arc4random_uniform(end);
    assert!(drawn < end);
    drawn
}

#[test]
#[allow(unsafe_code)]
fn thread_and_user_ids_are_virtual() {
    // SAFETY: they have no arguments, and cannot fail.
    let numbers = || unsafe {
        // The system calls must agree with the functions of the C library.
        let by_number = (libc::syscall(libc::SYS_gettid), libc::syscall(libc::SYS_getpid));
        format!("{} {by_number:?} {} {} {}", libc::gettid(), libc::getppid(), libc::getuid(), libc::sched_getcpu())
    };

    // In a run, the thread and the process have the id 1, and the parent, the user and the CPU have 0.
    assert_eq!(result_on_node(1, numbers), "1 (1, 1) 0 0 0");
    assert_ne!(numbers(), "1 (1, 1) 0 0 0");
}

#[test]
#[allow(unsafe_code)]
fn uname_is_virtual() {
    let name = || {
        // SAFETY: all fields are text, which may be empty, and the result pointer is valid.
        let system = unsafe {
            let mut system: libc::utsname = std::mem::zeroed();
            assert_eq!(libc::uname(&raw mut system), 0);
            system
        };
        [system.sysname, system.nodename, system.release, system.version]
            .map(|text| text.iter().take_while(|c| **c != 0).map(|c| *c as u8 as char).collect::<String>())
            .join(" ")
    };
    assert_eq!(result_on_node(1, name), "Linux madsim-main 3.2.0 #1");
    assert_ne!(name(), "Linux madsim-main 3.2.0 #1");
}

#[test]
#[allow(unsafe_code)]
fn a_fork_handler_of_a_run_does_not_see_the_forks_of_the_simulator() {
    static RUN_HANDLER_CALLED: AtomicBool = AtomicBool::new(false);
    static HOST_HANDLER_CALLED: AtomicBool = AtomicBool::new(false);
    extern "C" fn run_handler() {
        RUN_HANDLER_CALLED.store(true, Ordering::Relaxed);
    }
    extern "C" fn host_handler() {
        HOST_HANDLER_CALLED.store(true, Ordering::Relaxed);
    }
    fn register(handler: extern "C" fn()) -> i32 {
        // SAFETY: the handler only stores to an atomic, which is allowed around a fork.
        unsafe { libc::pthread_atfork(Some(handler), None, None) }
    }

    // One handler is registered in a run, and one outside. A fork must call only the second.
    assert_eq!(result_on_node(1, || register(run_handler).to_string()), "0");
    assert_eq!(register(host_handler), 0);
    // SAFETY: the child ends at once, without running any code of this process.
    unsafe {
        match libc::fork() {
            0 => libc::_exit(0),
            child => assert_eq!(libc::waitpid(child, std::ptr::null_mut(), 0), child),
        }
    }
    assert!(!RUN_HANDLER_CALLED.load(Ordering::Relaxed));
    assert!(HOST_HANDLER_CALLED.load(Ordering::Relaxed));
}

#[test]
fn the_process_id_and_the_cpu_count_do_not_depend_on_the_host() {
    assert_eq!(result_on_node(1, || std::process::id().to_string()), "1");
    assert_ne!(std::process::id(), 1);
    let parallelism = || std::thread::available_parallelism().unwrap().to_string();
    assert_eq!(result_on_node(1, parallelism), result_on_node(2, parallelism));
}

#[test]
fn all_wall_clocks_show_virtual_time() {
    let seconds = || {
        let std = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
        format!("{std} {} {}", c_time(), c11_time())
    };
    let shown = result_on_node(1, seconds);
    let shown: Vec<_> = shown.split(' ').collect();
    assert_eq!(shown, [shown[0]; 3]);
}

#[cfg(target_arch = "x86_64")]
#[allow(unsafe_code)]
mod clocks {
    use std::arch::x86_64::{__rdtscp, _rdtsc};

    use super::*;

    /// The ways to read a clock, each in nanoseconds.
    const CLOCKS: [fn() -> u64; 5] = [
        || c_clock(libc::CLOCK_MONOTONIC_COARSE).unwrap(),
        || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos() as u64,
        || {
            let mut now = libc::timeval { tv_sec: 0, tv_usec: 0 };
            // SAFETY: the result pointer is valid.
            unsafe { libc::gettimeofday(&raw mut now, std::ptr::null_mut()) };
            (now.tv_sec * 1_000_000 + now.tv_usec) as u64 * 1000
        },
        // SAFETY: the instruction has no preconditions.
        || unsafe { _rdtsc() },
        // SAFETY: the result pointer is valid.
        || unsafe { __rdtscp(&mut 0) },
    ];

    fn c_clock(id: libc::clockid_t) -> Option<u64> {
        let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: the result pointer is valid.
        let result = unsafe { libc::clock_gettime(id, &raw mut now) };
        (result == 0).then_some((now.tv_sec * 1_000_000_000 + now.tv_nsec) as u64)
    }

    #[test]
    fn a_busy_wait_ends_and_a_later_sleep_still_takes_its_time() {
        for read in CLOCKS {
            let wait_and_sleep = || async move {
                let own = time::now();
                let start = read();
                while read() - start < 50_000 {}
                assert_eq!(time::now(), own);
                let waited = read();
                time::sleep(Duration::from_secs(1)).await;
                [start, waited - start, read() - waited]
            };
            let run =
                || simulate(1, |sim| sim.wait(sim.client("a", wait_and_sleep()), Duration::from_secs(9))).unwrap();
            let [_, waited, slept] = run().value.unwrap();
            assert_eq!(waited, 50_000);
            assert!((1_000_000_000..1_001_000_000).contains(&slept), "{slept}");
            assert_eq!(run().value.unwrap(), run().value.unwrap());
        }
    }

    #[test]
    fn a_few_readings_in_one_poll_are_equal_and_a_long_wait_accelerates() {
        let equal = || Vec::from_iter((0..100).map(|_| Instant::now())).is_sorted_by(Instant::eq).to_string();
        let readings_in_a_second = || {
            let start = Instant::now();
            (0..).take_while(|_| start.elapsed() < Duration::from_secs(1)).count().to_string()
        };
        assert_eq!(result_on_node(1, equal), "true");
        assert!(result_on_node(1, readings_in_a_second).parse::<u64>().unwrap() < 1_000_000);
    }

    #[test]
    fn the_monotonic_clock_starts_where_the_seed_says() {
        let now = || format!("{:?}", Instant::now());
        assert_eq!(result_on_node(1, now), result_on_node(1, now));
        assert_ne!(result_on_node(1, now), result_on_node(2, now));
    }

    #[test]
    fn cpu_time_is_refused() {
        assert_refused("clock_gettime", "use `seedbed::time", || _ = c_clock(libc::CLOCK_PROCESS_CPUTIME_ID));
    }

    #[test]
    fn a_run_cannot_find_the_vdso() {
        let vdso = || {
            const PR_GET_AUXV: libc::c_int = 0x4155_5856;
            let mut vector = [0_u64; 64];
            // SAFETY: the buffer has this length.
            let len =
                unsafe { libc::syscall(libc::SYS_prctl, PR_GET_AUXV, &raw mut vector, size_of_val(&vector), 0, 0) };
            assert!(len > 0 && vector.contains(&libc::AT_PAGESZ) && !vector.contains(&libc::AT_SYSINFO_EHDR));
            assert!(File::open("/proc/self/auxv").is_err());
            // SAFETY: the call only reads a value of the process.
            unsafe { libc::getauxval(libc::AT_SYSINFO_EHDR) }.to_string()
        };
        assert_eq!(result_on_node(1, vdso), "0");
    }

    #[test]
    fn a_process_that_the_driver_starts_can_read_the_counter() {
        let counter_afterwards = |sim: &Sim| {
            assert!(Command::new("true").status().unwrap().success());
            sim.wait(sim.client("a", async { CLOCKS[3]() }), Duration::from_secs(1)).unwrap()
        };
        assert_eq!(simulate(1, counter_afterwards).unwrap().value, simulate(1, counter_afterwards).unwrap().value);
    }
}

#[allow(unsafe_code)]
fn c_time() -> i64 {
    // SAFETY: the answer is only returned.
    unsafe { libc::time(std::ptr::null_mut()) }
}

#[allow(unsafe_code)]
fn c11_time() -> i64 {
    unsafe extern "C" {
        fn timespec_get(into: *mut libc::timespec, base: std::ffi::c_int) -> std::ffi::c_int;
    }
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the result pointer is valid.
    assert_eq!(unsafe { timespec_get(&raw mut now, 1) }, 1);
    now.tv_sec
}

#[test]
fn printing_and_backtraces_are_allowed() {
    let text = result_on_node(1, || {
        println!("a run may print");
        std::backtrace::Backtrace::force_capture().to_string()
    });
    assert!(text.contains("boundary.rs"), "{text}");
}

#[test]
fn the_host_program_may_read_a_file() {
    let run = simulate(1, |_| fs::read("/proc/self/stat").unwrap().len()).unwrap();
    assert!(run.failures.is_empty() && run.value > 0);
}

/// Runs the ignored test with this full name in a new process. Returns its output, and its standard error as text.
pub(crate) fn run_in_own_process(test: &str) -> (Output, String) {
    let program = std::env::current_exe().unwrap();
    let output =
        Command::new(program).args(["--exact", test, "--ignored", "--nocapture", "--test-threads=1"]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    (output, text)
}

#[test]
fn an_exit_does_not_pass_for_success() {
    let (output, text) = run_in_own_process("boundary::exits");
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("fatal[process:exit-0] server-1, in its main task"), "{text}");
    assert!(text.contains("called exit(0) at seedbed/tests/it/boundary.rs:"), "{text}");
}

#[test]
#[ignore = "ends its process"]
fn exits() {
    on_a_node(1, || std::process::exit(0));
}

#[test]
fn an_abort_names_its_caller() {
    let (output, text) = run_in_own_process("boundary::aborts");
    assert!(!output.status.success());
    assert!(text.contains("fatal[process:abort] server-1"), "{text}");
}

#[test]
#[ignore = "ends its process"]
fn aborts() {
    on_a_node(1, || std::process::abort());
}

#[test]
fn a_refused_clock_names_its_caller() {
    let (output, text) = run_in_own_process("boundary::reads_a_refused_clock");
    assert!(!output.status.success());
    assert!(text.contains("fatal[process:boundary:clock_gettime:seedbed/tests/it/boundary.rs] server-1"), "{text}");
    assert!(text.contains("use `seedbed::time::Instant::now`"), "{text}");
}

#[test]
#[ignore = "ends its process"]
fn reads_a_refused_clock() {
    on_a_node(1, || {
        crate::vendor::clocks::refuse();
        unreachable!("the process has ended");
    });
}

/// madsim, on which the simulator is built, replaces `clock_gettime`. The boundary recognises a refused clock by the
/// name of that source file, so a new release of madsim must not move the code unnoticed.
#[test]
fn the_clocks_of_madsim_are_in_the_expected_source_file() {
    let mut files = Vec::new();
    // `resolve` expects a return address, and looks one byte before it.
    let inside = (libc::clock_gettime as *mut std::ffi::c_void).wrapping_byte_add(1);
    backtrace::resolve(inside, |symbol| files.extend(symbol.filename().map(|file| file.display().to_string())));
    assert!(files.iter().any(|file| file.contains("madsim") && file.ends_with("/time/system_time.rs")), "{files:?}");
}

#[test]
fn a_hang_names_its_place() {
    for test in ["boundary::loops_for_ever", "boundary::waits_for_a_lock_that_another_task_holds"] {
        let (output, text) = run_in_own_process(test);
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert!(text.contains("fatal[process:hang] server-1, in its main task"), "{text}");
        assert!(text.contains("it is at seedbed/tests/it/boundary.rs:"), "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_stall_in_the_simulator_is_a_timeout_and_not_a_hang() {
    for (test, what) in [
        ("boundary::takes_for_ever_over_a_system_call", "the system call `"),
        ("boundary::takes_for_ever_over_a_timer", "an event of the network, a disk or a fault"),
    ] {
        let (_, text) = run_in_own_process(test);
        assert!(text.contains(&format!("fatal[unknown:timeout] it was handling {what}")), "{text}");
    }
}

/// Makes the simulator itself hang, through a trace recorder that loops forever at the first record of this kind.
fn stall_at(kind: Kind, drive: impl FnOnce(&Sim) + Send) {
    let stall = |_| {
        IS_STUCK.store(true, Ordering::Relaxed);
        loop {
            std::hint::spin_loop();
        }
    };
    request_report_when_stuck();
    let recorder = Recorder::new(Box::new(stall)).only([kind]);
    Simulation::builder().recorder(recorder).build().unwrap().run(drive).unwrap();
}

#[test]
#[ignore = "ends its process"]
fn takes_for_ever_over_a_system_call() {
    // The recorder stalls at the program's first system call, so it does not matter what the program does.
    let program = crate::programs::subject("deadlock");
    stall_at(Kind::Syscall, |sim| {
        sim.client("a", crate::programs::output(program));
        sim.run_for(Duration::from_secs(1));
    });
}

#[test]
#[ignore = "ends its process"]
fn takes_for_ever_over_a_timer() {
    stall_at(Kind::Timer, |sim| {
        sim.client("a", async { time::sleep(Duration::from_millis(1)).await });
        sim.run_for(Duration::from_secs(1));
    });
}

/// Set by a run when it has reached the place where it hangs, which on a busy host may take any time.
static IS_STUCK: AtomicBool = AtomicBool::new(false);

/// Starts a thread that requests the report of a hang by a signal, from the moment that [`IS_STUCK`] is set.
fn request_report_when_stuck() {
    seedbed::boundary::report_hangs_on(libc::SIGUSR2).unwrap();
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(Duration::from_millis(50));
            if IS_STUCK.load(Ordering::Relaxed) {
                // A small installation has `kill` only in its shell.
                Command::new("sh").args(["-c", "kill -USR2 $PPID"]).status().unwrap();
            }
        }
    });
}

#[test]
#[ignore = "ends its process"]
fn loops_for_ever() {
    request_report_when_stuck();
    on_a_node(1, || {
        IS_STUCK.store(true, Ordering::Relaxed);
        // The allocator's lock is held now and then. The loop must not call `memset` or `memcpy`: the linker's stubs
        // for them have no unwind tables, so a signal that happens to arrive there finds no caller.
        loop {
            std::hint::black_box(Box::new(1_u8));
        }
    });
}

#[test]
#[ignore = "ends its process"]
fn waits_for_a_lock_that_another_task_holds() {
    request_report_when_stuck();
    on_a_node(1, || {
        let lock = std::sync::Mutex::new(());
        let _held = lock.lock();
        IS_STUCK.store(true, Ordering::Relaxed);
        drop(lock.lock());
    });
}
