//! Runs unmodified programs as nodes. A program is an ordinary executable or script, which can use threads, child
//! processes, sockets and files.
//!
//! A [`Program`] is loaded into the simulator's process with its own C library, heap and static variables. Each of its
//! threads becomes a task of its node, and its system calls use the node's clocks, disk and network. As a result, every
//! fault affects the program, and a run can be replayed from its seed. A crash unmaps the program without running any
//! destructors.
//!
//! A system declares an [`Executable`], and one of its roles [serves](Program::serve) it. A workload is either native
//! code, or drives a client program through a [`Child`]. For an example and a description of what can run, see "Testing
//! a program" in the Seedbed book.
//!
//! ```
//! use std::time::Duration;
//! use seedbed_programs::program::{Executable, Program};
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
//! The chapter "System calls" in the Seedbed book lists each call and its limitations. No call is passed to the host.
//! The trace shows calls in the style of strace, so `dst replay --kind syscall` can reveal, for example, which file a
//! server failed to find.
//!
//! A call or option that is not simulated is *declined*: it fails with the errno that it would return on a kernel or in
//! a container that lacks it, and the program continues. The report of a failing run lists everything that was
//! declined.
//!
//! | family | simulated | declined |
//! |---|---|---|
//! | files | the node's [disk](#files), [mappings](#mappings), FIFOs, `memfd_create`, `sendfile`, `splice`, `copy_file_range`, inotify, the settings of the terminal | extended attributes, io_uring, Linux AIO, pseudoterminals |
//! | sockets | TCP and UDP over IPv4 and IPv6 (see [`net`](seedbed_core::api::net)), Unix sockets of all types with `SCM_RIGHTS`, listing network interfaces | urgent data, raw sockets, rarely used options |
//! | readiness | epoll, `poll`, `select`, pipes, eventfd, timerfd, signalfd, `O_ASYNC` | |
//! | threads | `clone`, futexes, robust mutexes, cancellation | `clone3`, `rseq` |
//! | [processes](#processes) | `fork`, `vfork`, `execve`, waits, pidfds, process groups, job control, System V shared memory | namespaces, `ptrace`, seccomp, `CLONE_FILES` between processes, System V semaphores and queues |
//! | signals | handlers with Linux's signal frames, `sigaltstack`, faults, queued signals, `alarm`, `setitimer`, POSIX timers | |
//! | time, randomness | the node's skewed clocks, sleeps, `rdtsc`, `getrandom` | |
//!
//! The wall clock starts at the [date](seedbed_core::base::Date) of the run. As on Linux, a wait for an absolute
//! wall-clock time is affected when that clock is stepped, so the `clock` fault can make such a wait longer or shorter.
//!
//! # The processor
//!
//! So that programs choose the same code paths on every host, they see one fixed processor, with x86-64-v3 and AES.
//! The instructions `cpuid`, `xgetbv`, `xsave`, `xrstor`, `rdpid`, `lsl`, `rdrand` and `rdseed` are emulated in
//! executables and libraries. The processor's number is always 0, and its random numbers come from the seed.
//!
//! Generated code, functions without an unwind table, and libraries that check their own code are out of reach. The
//! variables `JAVA_TOOL_OPTIONS` and `OPENSSL_ia32cap` therefore hide AVX and later features from the JVM and from
//! BoringSSL. A value given with [`Program::env`] is appended to the first, but replaces the second.
//!
//! Two readings of `rdtsc` always differ, and a loop that only counts `pause` instructions takes virtual time. So a
//! runtime that calibrates its timer or its spin waits gets a plausible result.
//!
//! # Addresses
//!
//! As on Linux, the stack, the heap and the mappings of a program are shifted by a random number of pages. The seed and
//! the boot determine that number, so the order of a hasher that is seeded by addresses varies between runs.
//!
//! A process can have most addresses that it could have on a machine of its own. `mmap` follows hints, `MAP_FIXED` and
//! `MAP_32BIT`, even if another process has the same addresses. A reservation costs nothing until it is used, also in a
//! fork. Only the addresses of the simulator itself are not available, which are mainly those from 0x5540_0000_0000 on.
//! Go and Java get their heaps elsewhere than they ask for, which makes a switch between two of their nodes cheaper.
//!
//! Go's race detector and AddressSanitizer therefore work, the latter without its check for leaks. ThreadSanitizer,
//! MemorySanitizer and LeakSanitizer need the simulator's addresses or `ptrace`, and a program that was built with one
//! of them is refused.
//!
//! # The node
//!
//! A program runs on a node with the network interfaces `lo` and `eth0`. In addition to the node's disk, it sees these
//! files:
//!
//! | path | contents |
//! |---|---|
//! | [mounts](Program::mount) | directories of the host, for reading only, with their real modification times |
//! | `/usr`, with `/bin`, `/lib` and the like; the installation of the executable; [overlays](Program::overlay) | the host's files, unless the disk has files with the same names; a file is copied to the disk before it changes |
//! | `/`, with a [root directory](Program::root) | that directory, in the same way and in place of the previous row |
//! | `/dev` | `null`, `zero`, `full`, `random`, `urandom`, `stdin`, `stdout`, `stderr`, `fd`, and `shm`, which is kept in memory |
//! | `/etc` | `hosts`, which lists all nodes, `hostname`, `passwd`, `group`, `nsswitch.conf`, `resolv.conf`, `services` and a few more; the host's data of packages, such as the root certificates and `alternatives` |
//! | `/proc`, `/sys` | the information that runtimes and tools read about processes, sockets, the processors, the memory, the disk, the interfaces and the control group |
//!
//! The *installation* of an executable is its directory in `/opt`, or else the conventional entries of the directory
//! above its `bin`, `sbin`, `libexec` or `lib`: these, `lib64`, `libs`, `share`, `etc`, `conf` and `include`. It is all
//! of that directory if that is an environment of conda or Python, a JDK, Go, or the root of a version manager. Such an
//! executable keeps its real path. Any other executable, such as the result of a build, is at `/opt/NAME/NAME`, so that
//! a run does not depend on where it was built. The files beside it come with it, unless they are those of a home
//! directory, `/tmp` or the like.
//!
//! Symbolic links of the host are links on the node too. Those of an installation or an overlay make their targets
//! visible, unless these are in `/etc`. Those of a mount or a root directory lead only to what the node has anyway. A
//! file of the host's `/etc` that not every user may read is visible only if it is mounted itself.
//!
//! Each node has a name server at 127.0.0.53. It resolves the name of a node to its IPv4 address, the name of a role to
//! the addresses of all its nodes, and an address to its name.
//!
//! # Users
//!
//! A program runs as user 1000, unless it is given a [user](Program::user). Threads have Linux's user ids, groups and
//! capabilities, which decide their access to files, shared memory and the signals of other processes. So a program can
//! start as root, change owners, and drop its privileges. As in a container, root cannot mount, set the clock or raise
//! a hard limit. Nor can it create devices, open raw sockets or call `chroot`.
//!
//! A file has an owner if a program with a user has created it or called `chown` on it, or if it is in a root directory
//! with a [table of owners](OWNERS). Any other file, and `/` itself, belongs to whoever uses it.
//!
//! Unlike on Linux, a write does not clear the set-user-ID bit, and anyone may read a process's files in `/proc` or
//! change its limits and its priority. A relative path to a file that is not on the disk may need search permission
//! above the working directory too.
//!
//! # Files
//!
//! The root directory of a program is its node's disk. See [`fs`](seedbed_core::api::fs) for what survives a crash.
//! Random sequences of file system calls produce the same results in the simulator as on Linux 7.3.
//!
//! | subject | behaviour |
//! |---|---|
//! | hard and symbolic links, `renameat2`, `O_TMPFILE` with `linkat` | These are directory operations, which a crash may lose until the directory is synced. Exchanging two names is atomic. |
//! | the order of a directory listing | The order is drawn from the seed. Like a hash order, it stays the same throughout the run. |
//! | times | Timestamps follow the node's wall clock with nanosecond resolution. Reads do not change the access time, as with `noatime`. |
//! | modes, owners and times in a crash | They always survive, although Linux may lose an unsynced `chmod`. |
//! | `fallocate` | It can reserve space, punch holes and zero ranges. It cannot collapse or insert ranges. |
//! | `O_DIRECT` | Offsets, lengths and addresses must be multiples of 512, or the call fails with `EINVAL`. A write is still not durable until it is synced. |
//! | `POSIX_FADV_DONTNEED`, a direct read | Both evict the pages that a failed sync left in the cache, for the whole file. |
//! | `statfs`, `statvfs` | The result reflects `capacity` and the `disk_full` fault, and an unlimited disk reports 1 TiB. The file system type corresponds to `model`; `posix` has its own type number. |
//! | `syncfs`, `sync` | They sync each dirty file and then all directories, one after another. |
//! | `/proc/self/fd/N` | It is a link to an open file or directory, as needed by `linkat` and by the `Debug` output of a `File`. |
//! | `/tmp` | The directory is created, durably, when an absolute path first refers to it. |
//!
//! # Mappings
//!
//! A `MAP_SHARED` mapping of a file is backed by the page cache. Reads, writes and the mappings of all programs on the
//! node therefore see the same bytes, and can share futexes in them. A store dirties its page just as a write does. The
//! store survives a kill, but a power loss may discard it until `fsync`, or `msync` with `MS_SYNC`, has made it
//! durable.
//!
//! An access beyond the end of the file fails the node with `program:NAME:SIGBUS`, and so does a store for which the
//! disk has no space. On ext4 and XFS, this can also happen for a page that was already written, because Linux reserves
//! space for the holes around it.
//!
//! If a thread stores to a page several times between two system calls or preemptions, a crash sees only the final
//! state of that page. Loads and stores take no time and are not subject to device errors; an unreadable sector reads
//! as zeros. In a private mapping, each page reflects changes to the file until the program stores to that page.
//!
//! # Processes
//!
//! The descendants of a program share its mounts, its output and its other settings. They can execute the host's
//! commands, mounted files, and files on the node's disk. They are all terminated when the node crashes or the
//! [`Child`] is dropped.
//!
//! If a child process exits or is killed by another process, its parent is responsible for handling that. If it panics,
//! aborts or faults, the node fails under the child's name, unless [`Program::allow_panics`] is set. System V shared
//! memory and files in `/dev/shm` survive a kill of the node, but not a power loss.
//!
//! No process is created on the host. After a fork, the first store to a region copies all used pages in the
//! surrounding 8 MiB or more, so forking a process with a large heap takes more real time and memory than on Linux.
//!
//! # Threads
//!
//! Only one thread runs at a time, and it can be preempted after any system call. In a program built by
//! [`Executable::cargo`], a thread can also be preempted before each atomic operation, and therefore at each lock and
//! channel operation. These *counted atomics* expose races whose window contains no system call. For any other
//! executable, *breakpoints* on atomic instructions have the same effect; enable them with `breakpoints` in a
//! scenario's `[run]` table. The [`Policy`](seedbed_core::kernel::Policy) and the seed determine where a thread is
//! preempted. The key `memory_breakpoints` adds plain loads and stores. Weak memory orderings are not explored.
//!
//! A system call or a breakpoint costs the same virtual time as a poll, and a counted atomic costs one sixteenth of
//! that. All other code takes no time. The accumulated time passes when the thread is preempted; if the thread blocks
//! first, it is not charged.
//!
//! # Polling
//!
//! A thread may busy-wait by polling a channel, the clock, or a system call that keeps returning nothing. The simulator
//! detects a loop that does not change memory, and suspends the thread for up to a millisecond between iterations.
//! Other threads can then run, and a virtual second takes only a few milliseconds of real time. Polling is not a
//! failure in itself. If it prevents the system from making progress, the liveness checks report that and list the
//! threads.
//!
//! The same applies to a loop that only reads memory. However, a loop that changes a counter and contains no system
//! call, counted atomic or breakpoint never returns to the simulator. The run then ends with `process:hang`, and `dst`
//! repeats it with a breakpoint in that loop. The hang counts only if no thread leaves the loop in the repetition.
//!
//! # Failures
//!
//! | signature | cause | the explanation includes |
//! |---|---|---|
//! | `program:NAME:exit-CODE` | a server exited unexpectedly; see also [`Program::exit_cause`] | its last output |
//! | `program:NAME:panic:FILE` | a thread [panicked](#panics); the identity adds `:LINE` | the message, the backtrace and the last output |
//! | `program:NAME:fatal:MESSAGE`, `exception:CLASS` | [a fatal error in Go, or an uncaught exception in Java](#go-and-the-jvm) | the message and the stack |
//! | `program:NAME:SIGSEGV`, `SIGABRT`, `stack-overflow`, … | the program was terminated by a signal | the backtrace and the last output |
//! | `program:NAME:race:FILE`, `sanitizer:KIND` | Go's race detector or another sanitizer reported an error; the identity adds the lines | the report |
//! | `always:MESSAGE` | an [assertion](#assertions) failed | its location and details |
//! | `program:NAME:bad-assertion` | the program wrote an invalid line to the assertion file | the line, and what is wrong with it |
//! | `program:NAME:cannot-load` | the file is neither an x86-64 executable nor a script | how to fix the problem |
//! | `deadlock:NAME` | the program is a single process whose threads are all waiting for each other, or [a test](Program::as_test) that stays blocked | each thread, what it waits for, and its backtrace |
//! | `livelock:NAME` | the program spun without progress for the time set by [`Program::livelock_after`] | each thread and its backtrace |
//! | `process:hang` | a thread counts for ever in a loop without system calls, counted atomics or breakpoints | the location of the loop |
//!
//! The first five are node failures, which `panics = "restart"` turns into restarts. [`Program::restart_on_exit`] does
//! the same for exits only. A liveness failure also lists the threads and connections of the programs.
//!
//! A deadlock appears as a liveness failure if it involves only some of the threads, or if the program has a handler
//! for a signal such as `SIGTERM`, because the handler could still wake a thread.
//!
//! A problem with the host does not count as a failure of the program. If the host denies a call that the simulator
//! needs, refuses to map a file as executable code, or lacks a library, the run produces no report and returns
//! [`HarnessError::Host`](seedbed_core::boundary::HarnessError::Host).
//!
//! # Panics
//!
//! A panic in any thread or task of a Rust program fails its node immediately, even if the program would catch it.
//! [`Program::allow_panics`] turns this off.
//!
//! Seedbed stops the thread in std's own handling of the panic, so it does not matter what the panic hook prints, or
//! whether the program unwinds. That needs the symbol table, but no debug information.
//!
//! In a stripped executable, a panic is detected when a thread prints `panicked at` and a source location in std's
//! format, while its stack points to std's record of that location. A program that merely logs these words is therefore
//! not affected. If a hook prints different text or nothing there, the node fails only if an exit or an abort follows.
//!
//! # Go and the JVM
//!
//! Go programs and the JVM run with their default settings. A Go program may be position-independent or stripped. Its
//! goroutines are preempted at system calls, at breakpoints, when they read the clock, and in `runtime.Gosched`. This
//! requires Go 1.18 or later. Programs built with an older release run more slowly, and their garbage collector may
//! cause a `process:hang` failure.
//!
//! A Java thread that spins is preempted too. HotSpot counts the rounds of a loop that it has not fully compiled, so
//! its library gets a breakpoint in the function that receives those counts. That requires the library's symbols, which
//! the builds of Debian and conda-forge have.
//!
//! A Go panic has the signature `program:NAME:panic:FILE`, where the file is taken from the first frame outside the
//! runtime. A fatal error has the signature `program:NAME:fatal:MESSAGE`. An exception that reaches the default handler
//! of any Java thread has the signature `program:NAME:exception:CLASS`, and its identity adds the first method outside
//! the JDK. Each of these fails the node, unless [`Program::allow_panics`] is set. A recovered panic is not a failure,
//! and neither is an exception that the program handles itself.
//!
//! # Assertions
//!
//! Assertions written with the Antithesis SDK (the crate `antithesis_sdk`) work unchanged; see "Using assertions and
//! panics" in the Seedbed book. For every program, the environment variable `ANTITHESIS_SDK_LOCAL_OUTPUT` points to the
//! device `/dev/antithesis`. Faults do not affect this device, and each line takes effect during the `write` that
//! produces it. To ignore a program's assertions, set the variable to `/dev/null`.
//!
//! | line | result |
//! |---|---|
//! | an `always` that does not hold, or an `unreachable` that is reached | the violation `always:MESSAGE`, as for [`always!`](seedbed_core::always) |
//! | a catalogue entry | the probe `antithesis:MESSAGE`, which is reported as missed if it must be hit but never is |
//! | an assertion that passes for the first time in a process | a hit of that probe, and the event `antithesis.passed { message, with }` |
//! | `setup_complete` | the event `antithesis.setup_complete { with }`, and a line for the [watcher](Child::watch) |
//! | `send_event` | the event `antithesis.event { name, with }`, and a line for the watcher |
//!
//! These events are available in every system that declares an executable. The field `with` holds the details as JSON.
//! The SDK's guidance messages are ignored. Text that is not Unicode is replaced by U+FFFD. Programs cannot open or
//! `stat` the path `/usr/lib/libvoidstar.so`, because the SDK would use that library instead of the file. A program
//! that is linked with the library still loads.
//!
//! # Limits
//!
//! - Programs require Linux 5.13 or later on x86-64, but no privileges. Linux 5.11 is sufficient for programs that
//!   neither fork nor use fixed addresses.
//! - The simulator is not a sandbox. A wild pointer can reach other nodes and the simulator, and hostile code can reach
//!   the host.
//! - A node can have at most 512 processes, and a mapping at most 20 TiB.
//! - The maximum file size is 16 GiB.
//! - A digest is reproducible only with the same executables, libraries and other files of the host that the run has
//!   read. See [`HostFiles`](seedbed_core::programs::HostFiles).
//! - A host process can execute only one run with programs at a time, because programs are loaded at fixed addresses.
//!   Other runs wait for their turn.

mod child;
mod command;
mod debugger;
mod executable;
mod initial_disk;

pub use child::{Child, MainProcessKilled};
pub use command::Program;
pub use debugger::{running_thread, stop_debugger};
pub use executable::{Executable, code_map, files_of, interpreter_of, read_host_file};
pub use initial_disk::InitialDisk;
pub use loader::ATOMICS_OBJECT;
pub use seedbed_core::programs::ExecutableError;
pub use toolchains::build::{BuildOptions, GoCommand, GoPackage, TestTarget};

pub use crate::host::owners::OWNERS;

#[doc(hidden)]
pub use crate::fd::control::{Replies, handle_requests};
