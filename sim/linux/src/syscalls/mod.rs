//! The handlers of system calls.
//!
//! A handler is safe code, and reaches the memory of the calling thread by checked copies. It is `async` if it can
//! block, so a crash ends it as it ends any future.
//!
//! | file | calls |
//! |---|---|
//! | `table` | each call by its number: answered, declined with Linux's errno, or refused |
//! | `io` | read(2), write(2) and their relatives, on any descriptor |
//! | `descriptors`, `terminal` | dup(2), fcntl(2) and ioctl(2) |
//! | `names`, `directories` | open(2), rename(2) and the other calls on paths; listings, and the working directory |
//! | `files`, `stat`, `locks` | syncs, lengths and offsets; status, modes and times; flock(2) and record locks |
//! | `net` | sockets |
//! | `events`, `poll` | pipes, eventfd and timerfd; epoll(7), poll(2) and select(2) |
//! | `memory` | mmap(2) and its relatives |
//! | `threads`, `futex`, `signals` | the start and the end of threads, their waits, and signals |
//! | `time`, `system` | clocks and sleeps; the description of the machine, and limits |

mod descriptors;
mod directories;
mod events;
mod files;
mod futex;
mod io;
mod locks;
mod memory;
mod names;
mod net;
mod poll;
mod signals;
mod stat;
mod system;
mod table;
mod terminal;
mod threads;
mod time;

pub(crate) use table::dispatch;
