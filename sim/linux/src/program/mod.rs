//! Unmodified programs as nodes: ordinary executables and scripts, with threads, child processes, sockets and files.
//!
//! A [`Program`] is loaded into the simulator's process, with a C library, a heap and statics of its own. Each of its
//! threads is a task of its node, and each of its system calls goes to the node's clocks, disk and network. So all
//! faults act on it, and a run repeats from its seed. A crash unmaps it: no destructor runs.
//!
//! A system declares an [`Executable`], and a role [serves](Program::serve) it. A workload is native code, or drives a
//! client program as a [`Child`]. `tools/guide/programs.md` has an example, and says what runs.
//!
//! ```
//! use std::time::Duration;
//! use seedbed::program::{Executable, Program};
//!
//! Executable::installed("date").prepare()?;
//! let run = seedbed::simulate(1, |sim| {
//!     let job = sim.client("a", async {
//!         seedbed::time::sleep(Duration::from_secs(3600)).await;
//!         Program::new("date").arg("+%F %T").spawn().next_line().await
//!     });
//!     sim.wait(job, Duration::from_secs(4000))
//! })?;
//! assert_eq!(run.value?.unwrap(), "2026-01-01 01:00:00");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # System calls
//!
//! `sim/linux/SYSCALLS.md` lists each call, and what is missing of it. None reaches the machine. The trace shows calls
//! as strace does, so `dst replay --kind syscall` tells which file a server has not found.
//!
//! A call or an option that is not simulated is *declined*: it gets the errno that a kernel or a container without it
//! gives, and the program goes on. The report of a failing run lists what was declined.
//!
//! | family | simulated | declined |
//! |---|---|---|
//! | files | the node's [disk](#files), [mappings](#mappings), FIFOs, `memfd_create`, `sendfile`, `splice` and `copy_file_range` | extended attributes, io_uring, inotify, pseudoterminals |
//! | sockets | TCP and UDP over IPv4 and IPv6 (see [`net`](seedbed_core::api::net)), Unix sockets of all types with `SCM_RIGHTS`, the list of interfaces | urgent data, raw sockets, rare options |
//! | readiness | epoll, `poll`, `select`, pipes, eventfd, timerfd, signalfd, `O_ASYNC` | |
//! | threads | `clone`, futexes, robust mutexes, cancellation | `clone3`, `rseq` |
//! | [processes](#processes) | `fork`, `vfork`, `execve`, waits, pidfds, process groups, System V shared memory | namespaces, `ptrace`, System V semaphores and queues |
//! | signals | handlers with Linux's frames, `sigaltstack`, faults, queues, `alarm`, `setitimer`, POSIX timers | |
//! | time, chance | the node's skewed clocks, sleeps, `rdtsc`, `getrandom` | |
//!
//! The wall clock begins at the [date](seedbed_core::base::Date) of the run. A wait for an absolute time of that clock
//! follows its steps, as on Linux, so the fault `clock` makes such a wait longer or shorter.
//!
//! # The processor
//!
//! The variables `GLIBC_TUNABLES`, `GODEBUG`, `JAVA_TOOL_OPTIONS` and `OPENSSL_ia32cap` hide AVX and later features
//! from these runtimes, so that they choose the same code on every machine. A value from [`Program::env`] is appended
//! to that of the first three, and replaces that of the last.
//!
//! The instructions `rdrand`, `rdseed` and `cpuid` cannot be trapped. A sweep with `--verify` finds a program that
//! depends on the first two, as C++'s `std::random_device` does.
//!
//! # The node
//!
//! A program is the user 1000 on a node with the interfaces `lo` and `eth0`. Besides its disk it sees these files:
//!
//! | path | contents |
//! |---|---|
//! | [mounts](Program::mount) and [overlays](Program::overlay) | folders of the machine, with their real modification times |
//! | `/bin`, `/usr/bin`, `/usr/local/bin` and their `sbin` | the commands of the machine, unless the disk has their names; no listing shows them |
//! | `/dev` | `null`, `zero`, `full`, `random`, `urandom`, `stdin`, `stdout`, `stderr`, `fd`, and `shm`, which is in memory |
//! | `/etc` | `hosts` with all nodes, `hostname`, `passwd`, `group`, `nsswitch.conf`, `services` and a few more |
//! | `/proc`, `/sys` | what runtimes read about their process, the processors, the memory and the control group |
//!
//! # Files
//!
//! The root directory of a program is the disk of its node, and [`fs`](seedbed_core::api::fs) describes what a crash
//! leaves of it. Random scripts of file system calls give the same results here and on Linux 7.3.
//!
//! | subject | behaviour |
//! |---|---|
//! | hard and symbolic links, `renameat2`, `O_TMPFILE` with `linkat` | Each is a change of names, which a crash may lose until its directory is synced. An exchange is atomic. |
//! | the order of a listing | It is drawn from the seed, and stays for the run, as an order of hashes does. |
//! | modes | A program is the user 1000 and owns all files, so the owner's bits bind it. `chown` to another user gives `EPERM`. |
//! | times | They follow the node's wall clock, to the nanosecond. Reads do not change the access time, as with `noatime`. |
//! | modes and times in a crash | They stay as they were, although Linux may lose an unsynced `chmod`. |
//! | `fallocate` | It reserves space, punches holes and zeroes ranges. It cannot collapse or insert them. |
//! | `O_DIRECT` | Offsets, lengths and addresses must be multiples of 512, or the call gives `EINVAL`. A write still needs a sync. |
//! | `POSIX_FADV_DONTNEED`, a direct read | They evict what a failed sync has left in the cache, for the whole file. |
//! | `statfs`, `statvfs` | They follow `capacity` and the fault `disk_full`; an unlimited disk shows 1 TiB. The type is that of `model`, and a number of its own for `posix`. |
//! | `syncfs`, `sync` | They sync each dirty file and then all names, one after the other. |
//! | `/proc/self/fd/N` | It is a link to an open file or directory, for `linkat` and for `Debug` of a `File`. |
//! | `/tmp` | It appears, durably, when an absolute path first names it. |
//!
//! # Mappings
//!
//! A file that is mapped with `MAP_SHARED` shows the page cache: reads, writes and the mappings of all programs of the
//! node see the same bytes, and share futexes there. A store makes its page dirty, as a write does. So a kill keeps it,
//! and a loss of power may keep it or not, until `fsync` or `msync` with `MS_SYNC` has made it durable. An access
//! beyond the end of the file is `program:NAME:SIGBUS`, as is a store for which the disk has no room. On ext4 and XFS
//! that may also be a store to a written page, since Linux reserves room for the holes around it.
//!
//! Of the stores that a thread makes between two system calls or preemptions, a crash sees each page only as they left
//! it. Loads and stores take no time, and meet no errors of the device: an unreadable sector has zeros. A private
//! mapping follows its file in each page that the program has not stored to.
//!
//! # Processes
//!
//! The descendants of a program share its mounts, its output and its other settings. They can execute the commands of
//! the machine, mounted files, and files of the node. A crash of the node ends them all, as does dropping the
//! [`Child`].
//!
//! A child that exits, or that another process kills, is left to its parent. One that panics, aborts or faults fails
//! the node under its own name, unless [`Program::allow_panics`] is set. Shared memory of System V and of `/dev/shm`
//! outlives a kill of the node, but not a loss of power.
//!
//! No process of the machine is created. After a fork, the first store copies the used pages of 8 MiB or more around
//! it, so a fork of a large heap takes more real time and memory than on Linux.
//!
//! # Threads
//!
//! One thread runs at a time. It can be preempted after each system call, and in a program from [`Executable::cargo`]
//! also before each atomic operation, and so at each lock and channel. Such *counted atomics* find races that have no
//! system call in their window. Any other executable gets that from *breakpoints* on its atomic instructions, which
//! `breakpoints` in a scenario's `[run]` sets. The [`Policy`](seedbed_core::kernel::Policy) and the seed decide where a
//! thread is preempted. Weak memory orderings and data races on plain memory are not explored.
//!
//! A system call or a breakpoint takes the virtual time of a poll, and a counted atomic a sixteenth of that. Other code
//! takes none. That time passes when the thread is preempted. A thread that waits first is not charged.
//!
//! # Polling
//!
//! A thread may poll: on a channel, on the clock, or with a system call that finds nothing. The simulator notices that
//! it repeats a loop that changes no memory, and lets it sleep for up to a millisecond between two rounds. Other
//! threads then run, and a virtual second costs a few milliseconds. Polling is no failure by itself. If it keeps the
//! system from making progress, the checks of liveness report that, and list the threads.
//!
//! That also holds for a loop that only reads memory. But a loop that changes a counter, and has no system call,
//! counted atomic or breakpoint, never returns to the simulator. It ends as `process:hang`, which names it for
//! `spin_loops`.
//!
//! # Failures
//!
//! | signature | the program | the explanation has |
//! |---|---|---|
//! | `program:NAME:exit-CODE` | is a server, and has exited unasked; see also [`Program::exit_cause`] | its last output |
//! | `program:NAME:panic:FILE` | has [panicked](#panics) in any thread; the identity adds `:LINE` | the message, the backtrace, and its last output |
//! | `program:NAME:fatal:MESSAGE`, `exception:CLASS` | has had a fatal error [of Go, or an uncaught exception of Java](#go-and-the-jvm) | the message and the stack |
//! | `program:NAME:SIGSEGV`, `SIGABRT`, `stack-overflow`, … | has died | the backtrace, and its last output |
//! | `always:MESSAGE` | has an [assertion](#assertions) that does not hold | its place and its details |
//! | `program:NAME:bad-assertion` | has written something else to the file of assertions | the line, and what is wrong |
//! | `program:NAME:cannot-load` | is neither an executable for x86-64 nor a script | what to do |
//! | `deadlock:NAME` | is one process, whose threads all wait for each other | each thread, its futex and its backtrace |
//! | `livelock:NAME` | has spun without progress for the time of [`Program::livelock_after`] | each thread and its backtrace |
//! | `process:hang` | counts in a loop without system calls, counted atomics and breakpoints | the place |
//!
//! The first four are failures of the node, which `panics = "restart"` turns into restarts.
//! [`Program::restart_on_exit`] does so for exits alone. A failure of liveness lists the threads and connections of the
//! programs too.
//! A handler of a signal such as `SIGTERM` could wake a thread, so the deadlock of such a program, like that of only
//! some threads, shows as a failure of liveness.
//!
//! Trouble on the machine is no failure of the program. If the machine denies a call that the simulator needs, does not
//! map a file as code, or lacks a library, the run has no report and ends with
//! [`HarnessError::Machine`](seedbed_core::boundary::HarnessError::Machine).
//!
//! # Panics
//!
//! A panic of a Rust program fails its node at once, in any thread or task, even if the program would catch it.
//! [`Program::allow_panics`] turns that off. A panic counts when a thread prints `panicked at` and a place in std's
//! format, while its stack points to std's record of that place. So a program that only logs such words passes, and
//! neither symbols nor unwinding are needed. A hook that prints its `PanicHookInfo`, or calls std's hook, is seen too.
//!
//! A panic escapes if a hook prints other words or none, or if the words reach neither standard output nor standard
//! error from the same thread. Then only an exit or an abort that follows is a failure.
//!
//! # Go and the JVM
//!
//! Both run with their default settings. A Go program may be position-independent or stripped. Its
//! goroutines are preempted at system calls, at breakpoints, at readings of the clock and in `runtime.Gosched`.
//! That needs Go 1.18 or later: an older release runs more slowly, and its collector may end as `process:hang`. A JVM
//! needs its home directory and its classes as [mounts](Program::mount).
//!
//! A panic of Go is `program:NAME:panic:FILE`, with the first frame outside of the runtime, and a fatal error is
//! `program:NAME:fatal:MESSAGE`. An exception that reaches the default handler of any Java thread is
//! `program:NAME:exception:CLASS`, and the identity adds the first method outside of the JDK. Each fails the node,
//! unless [`Program::allow_panics`] is set. A panic that is recovered, or an exception for which the program has a
//! handler of its own, is no failure.
//!
//! # Assertions
//!
//! The assertions of Antithesis' SDK, the crate `antithesis_sdk`, work without a change: see
//! `tools/guide/assertions.md`. Each program has the variable `ANTITHESIS_SDK_LOCAL_OUTPUT`, which names the device
//! `/dev/antithesis`. No fault acts on it, and each line takes effect inside of its `write`. Set the variable to
//! `/dev/null` to ignore the assertions.
//!
//! | line | becomes |
//! |---|---|
//! | an `always` that does not hold, an `unreachable` that is reached | the violation `always:MESSAGE`, as of [`always!`](seedbed_core::always) |
//! | an entry of the catalogue | the probe `antithesis:MESSAGE`, which is missed if it must be hit and is not |
//! | the first pass of an assertion in a process | a hit of that probe, and the event `antithesis.passed { message, with }` |
//! | `setup_complete` | the event `antithesis.setup_complete { with }`, and a line for the [watcher](Child::watch) |
//! | `send_event` | the event `antithesis.event { name, with }`, and a line for the watcher |
//!
//! Each system that declares an executable has these events. `with` has the details, as JSON. Guidance is ignored. The
//! machine's `/usr/lib/libvoidstar.so` is hidden, since the SDK would prefer it to the file.
//!
//! # Limits
//!
//! - Programs need Linux 5.13 or later on x86-64, and no privileges. 5.11 is enough without forks and fixed addresses.
//! - It is no sandbox. A wild pointer can reach other nodes and the simulator, and hostile code can reach the machine.
//! - A node has at most 256 processes. Each has 16 GiB of addresses, and larger mappings share 16 TiB.
//! - A file ends at 16 GiB.
//! - A digest holds for the same executables, libraries and `/etc/ld.so.cache`: see
//!   `Report::machine_files`.
//! - A process makes one run with programs at a time, since their addresses are fixed. Others wait.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod cargo;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod command;
mod debugger;
mod executable;
mod go;
mod image;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod test_target;
mod tool;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub use command::{Child, MainProcessKilled, Program};
pub use debugger::{RunningThread, running_thread, stop_debugger};
pub use executable::{Executable, ExecutableError, Executables};
pub use go::{GoCommand, GoPackage, scratch_directory};
pub use image::DiskImage;
pub use platform::processor::describe as processor;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub use test_target::TestTarget;
