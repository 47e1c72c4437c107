//! The table of system calls. A call that is not in it is refused: none ever reaches the machine.

use libc::{
    AT_EMPTY_PATH, AT_FDCWD as CWD, AT_REMOVEDIR, AT_SYMLINK_NOFOLLOW, CLOCK_MONOTONIC, O_CREAT, O_TRUNC, O_WRONLY,
};
use platform::loader::MapRequest;

use super::poll::Timeout;
use super::{
    descriptors, directories, events, files, futex, io, locks, memory, names, net, poll, signals, stat, system,
    threads, time,
};
use crate::abi::errno::*;
use crate::abi::iovec::Buffers;
use crate::abi::{Result, Sysno as S, USER};
use crate::process::Thread;

const NO_CHILDREN: &str = "a program has no child processes: switch off the feature that starts them, such as \
                           snapshots in the background, or make the other program a node of its own";
const NO_ASYNC_IO: &str =
    "io_uring and Linux AIO are not simulated: choose the program's back end for epoll or threads";
const NO_ATTRIBUTES: &str =
    "the simulated disk has no extended attributes or special files: look for a setting that avoids them";
const NOT_SIMULATED: &str = "this call is not simulated: look for a setting that avoids it";

/// Performs a system call.
pub(crate) async fn dispatch(thread: &Thread, call: S, [a, b, c, d, e, f]: [usize; 6]) -> Result {
    let one = Buffers::One([b, c]);
    match call {
        // Transfers.
        S::read => io::read(thread, a as _, one, None).await,
        S::readv => io::read(thread, a as _, Buffers::from_iovecs(thread.memory, b, c)?, None).await,
        S::pread64 => io::read(thread, a as _, one, Some(d as _)).await,
        S::preadv => io::read(thread, a as _, Buffers::from_iovecs(thread.memory, b, c)?, Some(d as _)).await,
        S::write => io::write(thread, a as _, one, None).await,
        S::writev => io::write(thread, a as _, Buffers::from_iovecs(thread.memory, b, c)?, None).await,
        S::pwrite64 => io::write(thread, a as _, one, Some(d as _)).await,
        S::pwritev => io::write(thread, a as _, Buffers::from_iovecs(thread.memory, b, c)?, Some(d as _)).await,
        // Callers fall back to reads and writes.
        S::copy_file_range => Err(EXDEV),
        S::sendfile | S::splice => Err(EINVAL),

        // Descriptors.
        S::close => thread.process.close(a as _).map(|()| 0),
        S::dup => descriptors::fcntl(thread, a as _, libc::F_DUPFD, 0).await,
        S::dup2 if a as i32 == b as i32 => thread.file(a as _).map(|_| b as i32 as usize),
        S::dup2 => descriptors::dup3(thread, a as _, b as _, 0),
        S::dup3 => descriptors::dup3(thread, a as _, b as _, c as _),
        S::fcntl => descriptors::fcntl(thread, a as _, b as _, c).await,
        S::ioctl => descriptors::ioctl(thread, a as _, b as _, c),

        // Paths.
        S::open => names::openat(thread, CWD, a, b as _, c as _).await,
        S::creat => names::openat(thread, CWD, a, O_WRONLY | O_CREAT | O_TRUNC, b as _).await,
        S::openat => names::openat(thread, a as _, b, c as _, d as _).await,
        S::readlink => names::readlinkat(thread, CWD, a, b, c as _),
        S::readlinkat => names::readlinkat(thread, a as _, b, c, d as _),
        S::link => names::linkat(thread, [(CWD, a), (CWD, b)], 0).await,
        S::linkat => names::linkat(thread, [(a as _, b), (c as _, d)], e as _).await,
        S::symlink => names::symlinkat(thread, a, CWD, b).await,
        S::symlinkat => names::symlinkat(thread, a, b as _, c).await,
        S::mkdir => names::mkdirat(thread, CWD, a, b as _).await,
        S::mkdirat => names::mkdirat(thread, a as _, b, c as _).await,
        S::unlink => names::unlinkat(thread, CWD, a, 0).await,
        S::rmdir => names::unlinkat(thread, CWD, a, AT_REMOVEDIR).await,
        S::unlinkat => names::unlinkat(thread, a as _, b, c as _).await,
        S::rename => names::renameat(thread, [(CWD, a), (CWD, b)], 0).await,
        S::renameat => names::renameat(thread, [(a as _, b), (c as _, d)], 0).await,
        S::renameat2 => names::renameat(thread, [(a as _, b), (c as _, d)], e as _).await,
        S::truncate => names::truncate(thread, a, b as _).await,
        S::getcwd => directories::getcwd(thread, a, b),
        S::chdir => directories::chdir(thread, a),
        S::fchdir => directories::fchdir(thread, a as _),

        // Status, modes and times.
        S::stat => stat::fstatat(thread, CWD, a, b, 0).await,
        S::lstat => stat::fstatat(thread, CWD, a, b, AT_SYMLINK_NOFOLLOW).await,
        S::newfstatat => stat::fstatat(thread, a as _, b, c, d as _).await,
        S::statx => stat::statx(thread, a as _, b, c as _, e).await,
        S::fstat => stat::fstat(thread, a as _, b).await,
        S::statfs => stat::stat_at(thread, CWD, a, 0).await.and_then(|_| stat::statfs(thread, b)),
        S::fstatfs => thread.file(a as _).and_then(|_| stat::statfs(thread, b)),
        S::access => stat::faccessat(thread, CWD, a, b as _, 0).await,
        S::faccessat => stat::faccessat(thread, a as _, b, c as _, 0).await,
        S::faccessat2 => stat::faccessat(thread, a as _, b, c as _, d as _).await,
        S::chmod => stat::fchmodat(thread, CWD, a, b as _, 0).await,
        S::fchmod => stat::fchmodat(thread, a as _, 0, b as _, AT_EMPTY_PATH).await,
        S::fchmodat => stat::fchmodat(thread, a as _, b, c as _, 0).await,
        S::fchmodat2 => stat::fchmodat(thread, a as _, b, c as _, d as _).await,
        S::utimensat => stat::utimensat(thread, a as _, b, c, d as _).await,
        // There is one owner, so a file only has to exist.
        S::chown => stat::stat_at(thread, CWD, a, 0).await.map(|_| 0),
        S::lchown => stat::stat_at(thread, CWD, a, AT_SYMLINK_NOFOLLOW).await.map(|_| 0),
        S::fchownat => stat::stat_at(thread, a as _, b, e as _).await.map(|_| 0),
        S::fchown => thread.file(a as _).map(|_| 0),

        // Open files and directories.
        S::lseek => files::lseek(thread, a as _, b as _, c as _).await,
        S::ftruncate => files::ftruncate(thread, a as _, b as _).await,
        S::fallocate => files::fallocate(thread, a as _, b as _, c as _, d as _).await,
        S::fsync => files::fsync(thread, a as _).await,
        S::fdatasync => files::fdatasync(thread, a as _).await,
        S::syncfs => files::syncfs(thread, a as _).await,
        S::sync => files::sync().await,
        S::fadvise64 => files::fadvise(thread, a as _, c as _, d as _).await,
        S::flock => locks::flock(thread, a as _, b as _).await,
        S::getdents64 => directories::getdents(thread, a as _, b, c as u32 as _),
        // Hints. `sync_file_range` promises no durability.
        S::readahead | S::sync_file_range => thread.file(a as _).map(|_| 0),

        // Sockets.
        S::socket => net::socket(thread, a as _, b as _, c as _),
        S::socketpair => events::socketpair(thread, a as _, b as _, d),
        S::bind => net::bind(thread, a as _, b, c as _),
        S::listen => net::listen(thread, a as _, b as _),
        S::accept => net::accept(thread, a as _, (b, c), 0).await,
        S::accept4 => net::accept(thread, a as _, (b, c), d as _).await,
        S::connect => net::connect(thread, a as _, b, c as _).await,
        S::shutdown => net::shutdown(thread, a as _, b as _),
        S::getsockname => net::getsockname(thread, a as _, (b, c)),
        S::getpeername => net::getpeername(thread, a as _, (b, c)),
        S::getsockopt => net::getsockopt(thread, a as _, (b as _, c as _), (d, e)),
        S::setsockopt => net::setsockopt(thread, a as _, (b as _, c as _), d, e as _),
        S::sendto => net::sendto(thread, a as _, one, d as _, e, f as _).await,
        S::sendmsg => net::sendmsg(thread, a as _, b, c as _).await,
        S::recvfrom => net::recvfrom(thread, a as _, one, d as _, (e, f)).await,
        S::recvmsg => net::recvmsg(thread, a as _, b, c as _).await,

        // Pipes, events, and waiting for any of them.
        S::pipe => events::pipe(thread, a, 0),
        S::pipe2 => events::pipe(thread, a, b as _),
        S::eventfd2 => events::eventfd(thread, a as _, b as _),
        S::timerfd_create => events::timerfd_create(thread, a as _, b as _),
        S::timerfd_settime => events::timerfd_settime(thread, a as _, b as _, c, d),
        S::timerfd_gettime => events::timerfd_gettime(thread, a as _, b),
        S::epoll_create if a as i32 <= 0 => Err(EINVAL),
        S::epoll_create => poll::epoll_create(thread, 0),
        S::epoll_create1 => poll::epoll_create(thread, a as _),
        S::epoll_ctl => poll::epoll_ctl(thread, a as _, b as _, c as _, d),
        S::epoll_wait => poll::epoll_wait(thread, a as _, b, c as _, Timeout::Millis(d as _), 0).await,
        S::epoll_pwait => poll::epoll_wait(thread, a as _, b, c as _, Timeout::Millis(d as _), e).await,
        S::epoll_pwait2 => poll::epoll_wait(thread, a as _, b, c as _, Timeout::Timespec(d), e).await,
        S::poll => poll::poll(thread, a, b as u32 as _, Timeout::Millis(c as _), 0).await,
        S::ppoll => poll::poll(thread, a, b as u32 as _, Timeout::Timespec(c), d).await,
        S::select => poll::select(thread, a as _, [b, c, d], Timeout::Timeval(e), 0).await,
        S::pselect6 => poll::select(thread, a as _, [b, c, d], Timeout::Timespec(e), f).await,

        // Time.
        S::clock_gettime => time::clock_gettime(thread, a as _, b),
        S::clock_getres => thread.clock(a as _).and_then(|_| thread.write_optional(b, [0u64, 1])),
        S::gettimeofday => time::gettimeofday(thread, a, b),
        S::time => time::time(thread, a),
        S::nanosleep => time::nanosleep(thread, CLOCK_MONOTONIC, 0, a, b).await,
        S::clock_nanosleep => time::nanosleep(thread, a as _, b as _, c, d).await,
        S::setitimer => time::setitimer(thread, b, c),
        S::alarm if a as u32 == 0 => Ok(0),
        S::getrusage => time::getrusage(thread, b),

        // Memory.
        S::mmap => {
            let request = MapRequest { address: a, len: b, protection: c as _, flags: d as _ };
            memory::mmap(thread, request, e as _, f as _).await
        }
        S::munmap => memory::munmap(thread, a, b),
        S::mprotect => thread.process.memory.mprotect(a, b, c as _).map(|()| 0),
        S::mremap => memory::mremap(thread, a, b, c, d as _),
        S::madvise => memory::madvise(thread, a, b, c as _),
        S::msync => memory::msync(thread, a, b, c as _).await,
        S::brk => memory::brk(thread, a),
        // Nothing is swapped out.
        S::mlock | S::munlock | S::mlockall | S::munlockall => Ok(0),

        // Threads.
        S::clone if a as i32 & libc::CLONE_THREAD != 0 => threads::clone(thread, a as _, b, c, d, e),
        S::exit => threads::exit(thread, a as u8),
        S::exit_group => threads::exit_group(thread, a as u8),
        S::futex => futex::futex(thread, a, b as _, c as _, d, e, f as _).await,
        S::sched_yield => threads::sched_yield(thread),
        S::arch_prctl => threads::arch_prctl(thread, a, b),
        S::prctl => system::prctl(thread, a as _, b),
        S::set_tid_address => threads::set_tid_address(thread, a),
        S::gettid => Ok(thread.id as usize),
        // A thread ends only by its own call or with its process, and one thread runs at a time.
        S::set_robust_list | S::sched_setaffinity | S::setpriority => Ok(0),
        // The C library and others probe for these, and do without.
        S::clone3 | S::rseq | S::membarrier | S::openat2 | S::close_range => Err(ENOSYS),

        // Signals.
        S::rt_sigaction => signals::sigaction(thread, a as _, b, c),
        S::rt_sigprocmask => signals::sigprocmask(thread, a as _, b, c),
        S::rt_sigpending => thread.write_optional(a, thread.pending_signals()),
        S::rt_sigtimedwait => signals::sigtimedwait(thread, a, b, c).await,
        S::rt_sigsuspend => signals::sigsuspend(thread, a).await,
        S::pause => signals::sigsuspend(thread, 0).await,
        // A fault never reaches a handler, so none needs a stack of its own.
        S::sigaltstack => thread.write_optional(b, [0, libc::SS_DISABLE as usize, 0]),
        S::kill => signals::kill(thread, a as _, None, b as _),
        S::tkill => signals::kill(thread, 0, Some(a as _), b as _),
        S::tgkill => signals::kill(thread, a as _, Some(b as _), c as _),

        // The machine.
        S::getrandom => system::getrandom(thread, a, b),
        S::getpid | S::getpgrp | S::getpgid | S::getsid => Ok(thread.process.id as usize),
        S::getppid => Ok(1),
        // No supplementary groups, the normal policy, and a nice value of 0, which the call returns as 20.
        S::getgroups | S::sched_getscheduler => Ok(0),
        S::getpriority => Ok(20),
        S::sched_getparam => thread.write_optional(b, 0u32),
        S::sched_setparam => system::sched_setscheduler(thread, libc::SCHED_OTHER, b),
        S::sched_setscheduler => system::sched_setscheduler(thread, b as _, c),
        S::getuid | S::geteuid | S::getgid | S::getegid => Ok(USER as usize),
        S::umask => Ok(thread.process.fs.umask.replace(a as u32 & 0o777) as usize),
        S::uname => system::uname(thread, a),
        S::sysinfo => system::sysinfo(thread, a),
        S::prlimit64 => system::prlimit(thread, b as _, c, d),
        S::getrlimit => system::prlimit(thread, a as _, 0, b),
        S::setrlimit => system::prlimit(thread, a as _, b, 0),
        S::sched_getaffinity => system::sched_getaffinity(thread, b as _, c),
        S::getcpu => thread.write_optional(a, 0u32).and(thread.write_optional(b, 0u32)),

        S::clone | S::fork | S::vfork | S::execve | S::execveat => Err(thread.refuse(NO_CHILDREN)),
        S::wait4 | S::waitid => Err(ECHILD),
        // As on a file system without extended attributes.
        S::getxattr | S::lgetxattr | S::fgetxattr => Err(EOPNOTSUPP),
        S::io_uring_setup | S::io_setup => Err(thread.refuse(NO_ASYNC_IO)),
        S::setxattr | S::fsetxattr | S::mknodat => Err(thread.refuse(NO_ATTRIBUTES)),
        _ => Err(thread.refuse(NOT_SIMULATED)),
    }
}
