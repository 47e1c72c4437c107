//! The handlers of system calls. Most files are named after the source file of Linux that implements the same calls.
//!
//! A handler is safe code, and reaches the memory of the calling thread by checked copies. It is `async` if it can
//! block, so a crash cancels it like any other future.
//!
//! The order of the checks in a handler matters, because it decides which error a call gets if it has several. A
//! feature that is not simulated is *declined*: `decline` lists it in the report of the run, and returns the error that
//! a kernel without the feature gives. Whatever needs a capability that `abi::capability` lacks fails even for root.
//!
//! | file | calls |
//! |---|---|
//! | `table` | one row for each call: its arguments, its handler, and how much of it is simulated |
//! | `read_write`, `splice` | read(2), write(2) and their relatives; transfers between two descriptors |
//! | `fcntl`, `ioctl`, `locks` | dup(2), fcntl(2) and ioctl(2); flock(2) and record locks |
//! | `open`, `openat2`, `namei`, `readdir` | opening and resizing files; creating, removing and moving names; directories |
//! | `stat`, `sync` | status, modes, owners and times; durability |
//! | `inotify` | watches, and the events that the other calls cause |
//! | `net` | sockets |
//! | `events`, `select`, `eventpoll` | pipes and event counters; poll(2) and select(2); epoll(7) |
//! | `mmap`, `shm` | the address space; System V shared memory |
//! | `fork`, `exec`, `exit`, `pid` | the start and the end of threads and processes; process groups and pidfds |
//! | `futex`, `sched`, `signal` | the waits of threads, their scheduling, and signals |
//! | `time`, `timers` | clocks and sleeps; timers of all kinds |
//! | `credentials`, `capability` | user ids and groups; capabilities |
//! | `sys` | the limits of a process, and the description of the node |

mod capability;
mod credentials;
mod eventpoll;
mod events;
mod exec;
mod exit;
mod fcntl;
mod fork;
mod futex;
pub(crate) mod inotify;
mod ioctl;
mod locks;
mod mmap;
mod namei;
mod net;
mod open;
mod openat2;
mod pid;
mod read_write;
mod readdir;
mod sched;
mod select;
mod shm;
mod signal;
mod splice;
mod stat;
mod sync;
mod sys;
mod table;
mod time;
mod timers;

pub(crate) use table::{describe, dispatch, files_in, names};
