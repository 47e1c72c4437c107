//! The table of system calls. A call that is not in it is refused: none ever reaches the machine.

use libc::{
    AT_EMPTY_PATH, AT_FDCWD as CWD, AT_REMOVEDIR, AT_SYMLINK_NOFOLLOW, CLOCK_MONOTONIC, O_CREAT, O_TRUNC, O_WRONLY,
};

use super::errno::*;
use super::process::USER;
use super::streams::poll::Timeout;
use super::transfer::Buffers;
use super::{Result, Sysno as S, Thread};

const NO_CHILDREN: &str = "a program has no child processes: switch off the feature that starts them, such as \
                           snapshots in the background, or make the other program a node of its own";
const NO_ASYNC_IO: &str =
    "io_uring and Linux AIO are not simulated: choose the program's back end for epoll or threads";
const NO_ATTRIBUTES: &str =
    "the simulated disk has no extended attributes or special files: look for a setting that avoids them";
const NOT_SIMULATED: &str = "this call is not simulated: look for a setting that avoids it";

impl Thread {
    /// Performs a system call.
    pub(crate) async fn call(&self, call: S, [a, b, c, d, e, f]: [usize; 6]) -> Result {
        let one = Buffers::One([b, c]);
        match call {
            // Transfers.
            S::read => self.read(a as _, one, None).await,
            S::readv => self.read(a as _, self.buffers(b, c)?, None).await,
            S::pread64 => self.read(a as _, one, Some(d as _)).await,
            S::preadv => self.read(a as _, self.buffers(b, c)?, Some(d as _)).await,
            S::write => self.write(a as _, one, None).await,
            S::writev => self.write(a as _, self.buffers(b, c)?, None).await,
            S::pwrite64 => self.write(a as _, one, Some(d as _)).await,
            S::pwritev => self.write(a as _, self.buffers(b, c)?, Some(d as _)).await,
            // Callers fall back to reads and writes.
            S::copy_file_range => Err(EXDEV),
            S::sendfile | S::splice => Err(EINVAL),

            // Descriptors.
            S::close => self.close(a as _),
            S::dup => self.fcntl(a as _, libc::F_DUPFD, 0).await,
            S::dup2 if a as i32 == b as i32 => self.file(a as _).map(|_| b as i32 as usize),
            S::dup2 => self.dup3(a as _, b as _, 0),
            S::dup3 => self.dup3(a as _, b as _, c as _),
            S::fcntl => self.fcntl(a as _, b as _, c).await,
            S::ioctl => self.ioctl(a as _, b as _, c),

            // Paths.
            S::open => self.openat(CWD, a, b as _, c as _).await,
            S::creat => self.openat(CWD, a, O_WRONLY | O_CREAT | O_TRUNC, b as _).await,
            S::openat => self.openat(a as _, b, c as _, d as _).await,
            S::readlink => self.readlinkat(CWD, a, b, c as _),
            S::readlinkat => self.readlinkat(a as _, b, c, d as _),
            S::link => self.linkat([(CWD, a), (CWD, b)], 0).await,
            S::linkat => self.linkat([(a as _, b), (c as _, d)], e as _).await,
            S::symlink => self.symlinkat(a, CWD, b).await,
            S::symlinkat => self.symlinkat(a, b as _, c).await,
            S::mkdir => self.mkdirat(CWD, a, b as _).await,
            S::mkdirat => self.mkdirat(a as _, b, c as _).await,
            S::unlink => self.unlinkat(CWD, a, 0).await,
            S::rmdir => self.unlinkat(CWD, a, AT_REMOVEDIR).await,
            S::unlinkat => self.unlinkat(a as _, b, c as _).await,
            S::rename => self.renameat([(CWD, a), (CWD, b)], 0).await,
            S::renameat => self.renameat([(a as _, b), (c as _, d)], 0).await,
            S::renameat2 => self.renameat([(a as _, b), (c as _, d)], e as _).await,
            S::truncate => self.truncate(a, b as _).await,
            S::getcwd => self.getcwd(a, b),
            S::chdir => self.chdir(a),
            S::fchdir => self.fchdir(a as _),

            // Status, modes and times.
            S::stat => self.stat_at(CWD, a, 0).await?.write_stat(self, b),
            S::lstat => self.stat_at(CWD, a, AT_SYMLINK_NOFOLLOW).await?.write_stat(self, b),
            S::newfstatat => self.stat_at(a as _, b, d as _).await?.write_stat(self, c),
            S::statx => self.stat_at(a as _, b, c as _).await?.write_statx(self, e),
            S::fstat => self.stat(&*self.file(a as _)?).await?.write_stat(self, b),
            S::statfs => self.stat_at(CWD, a, 0).await.and_then(|_| self.statfs(b)),
            S::fstatfs => self.file(a as _).and_then(|_| self.statfs(b)),
            S::access => self.faccessat(CWD, a, b as _, 0).await,
            S::faccessat => self.faccessat(a as _, b, c as _, 0).await,
            S::faccessat2 => self.faccessat(a as _, b, c as _, d as _).await,
            S::chmod => self.fchmodat(CWD, a, b as _, 0).await,
            S::fchmod => self.fchmodat(a as _, 0, b as _, AT_EMPTY_PATH).await,
            S::fchmodat => self.fchmodat(a as _, b, c as _, 0).await,
            S::fchmodat2 => self.fchmodat(a as _, b, c as _, d as _).await,
            S::utimensat => self.utimensat(a as _, b, c, d as _).await,
            // There is one owner, so a file only has to exist.
            S::chown => self.stat_at(CWD, a, 0).await.map(|_| 0),
            S::lchown => self.stat_at(CWD, a, AT_SYMLINK_NOFOLLOW).await.map(|_| 0),
            S::fchownat => self.stat_at(a as _, b, e as _).await.map(|_| 0),
            S::fchown => self.file(a as _).map(|_| 0),

            // Open files and directories.
            S::lseek => self.lseek(a as _, b as _, c as _).await,
            S::ftruncate => self.ftruncate(a as _, b as _).await,
            S::fallocate => self.fallocate(a as _, b as _, c as _, d as _).await,
            S::fsync | S::fdatasync => self.fsync(a as _, call == S::fdatasync).await,
            S::syncfs => self.syncfs(a as _).await,
            // It reports no error.
            S::sync => Ok(crate::api::fs::names::syncfs().await.map_or(0, |()| 0)),
            S::fadvise64 => self.fadvise(a as _, c as _, d as _).await,
            S::flock => self.flock(a as _, b as _).await,
            S::getdents64 => self.getdents(a as _, b, c as u32 as _),
            // Hints. `sync_file_range` promises no durability.
            S::readahead | S::sync_file_range => self.file(a as _).map(|_| 0),

            // Sockets.
            S::socket => self.socket(a as _, b as _, c as _),
            S::socketpair => self.socketpair(a as _, b as _, d),
            S::bind => self.bind(a as _, b, c as _),
            S::listen => self.listen(a as _, b as _),
            S::accept => self.accept(a as _, (b, c), 0).await,
            S::accept4 => self.accept(a as _, (b, c), d as _).await,
            S::connect => self.connect(a as _, b, c as _).await,
            S::shutdown => self.shutdown(a as _, b as _),
            S::getsockname => self.getsockname(a as _, (b, c)),
            S::getpeername => self.getpeername(a as _, (b, c)),
            S::getsockopt => self.getsockopt(a as _, (b as _, c as _), (d, e)),
            S::setsockopt => self.setsockopt(a as _, (b as _, c as _), d, e as _),
            S::sendto => self.sendto(a as _, one, d as _, e, f as _).await,
            S::sendmsg => self.sendmsg(a as _, b, c as _).await,
            S::recvfrom => self.recvfrom(a as _, one, d as _, (e, f)).await,
            S::recvmsg => self.recvmsg(a as _, b, c as _).await,

            // Pipes, events, and waiting for any of them.
            S::pipe => self.pipe(a, 0),
            S::pipe2 => self.pipe(a, b as _),
            S::eventfd2 => self.eventfd(a as _, b as _),
            S::timerfd_create => self.timerfd_create(a as _, b as _),
            S::timerfd_settime => self.timerfd_settime(a as _, b as _, c, d),
            S::timerfd_gettime => self.timerfd_gettime(a as _, b),
            S::epoll_create if a as i32 <= 0 => Err(EINVAL),
            S::epoll_create => self.epoll_create(0),
            S::epoll_create1 => self.epoll_create(a as _),
            S::epoll_ctl => self.epoll_ctl(a as _, b as _, c as _, d),
            S::epoll_wait => self.epoll_wait(a as _, b, c as _, Timeout::Millis(d as _), 0).await,
            S::epoll_pwait => self.epoll_wait(a as _, b, c as _, Timeout::Millis(d as _), e).await,
            S::epoll_pwait2 => self.epoll_wait(a as _, b, c as _, Timeout::Timespec(d), e).await,
            S::poll => self.poll(a, b as u32 as _, Timeout::Millis(c as _), 0).await,
            S::ppoll => self.poll(a, b as u32 as _, Timeout::Timespec(c), d).await,
            S::select => self.select(a as _, [b, c, d], Timeout::Timeval(e), 0).await,
            S::pselect6 => self.select(a as _, [b, c, d], Timeout::Timespec(e), f).await,

            // Time.
            S::clock_gettime => self.clock_gettime(a as _, b),
            S::clock_getres => self.clock(a as _).and_then(|_| self.put(b, [0u64, 1])),
            S::gettimeofday => self.gettimeofday(a, b),
            S::time => self.time(a),
            S::nanosleep => self.nanosleep(CLOCK_MONOTONIC, 0, a, b).await,
            S::clock_nanosleep => self.nanosleep(a as _, b as _, c, d).await,
            S::setitimer => self.setitimer(b, c),
            S::alarm if a as u32 == 0 => Ok(0),
            S::getrusage => self.getrusage(b),

            // Memory.
            S::mmap => self.mmap((a, b), (c as _, d as _), e as _, f as _).await,
            S::munmap => self.munmap(a, b),
            S::mprotect => self.mprotect(a, b, c as _),
            S::mremap => self.mremap(a, b, c, d as _),
            S::madvise => self.madvise(a, b, c as _),
            S::msync => self.msync(a, b, c as _).await,
            S::brk => self.brk(a),
            // Nothing is swapped out.
            S::mlock | S::munlock | S::mlockall | S::munlockall => Ok(0),

            // Threads.
            S::clone if a as i32 & libc::CLONE_THREAD != 0 => self.clone_thread(a as _, b, (c, d), e),
            S::exit => self.exit(a as u8),
            S::exit_group => self.exit_group(a as u8),
            S::futex => self.futex(a, b as _, c as _, d, e, f as _).await,
            S::sched_yield => self.sched_yield(),
            S::arch_prctl => self.arch_prctl(a, b),
            S::prctl => self.prctl(a as _, b),
            S::set_tid_address => self.set_tid_address(a),
            S::gettid => Ok(self.id as usize),
            // A thread ends only by its own call or with its process, and one thread runs at a time.
            S::set_robust_list | S::sched_setaffinity | S::setpriority => Ok(0),
            // The C library and others probe for these, and do without.
            S::clone3 | S::rseq | S::membarrier | S::openat2 | S::close_range => Err(ENOSYS),

            // Signals.
            S::rt_sigaction => self.sigaction(a as _, b, c),
            S::rt_sigprocmask => self.sigprocmask(a as _, b, c),
            S::rt_sigpending => self.put(a, self.pending_signals()),
            S::rt_sigtimedwait => self.sigtimedwait(a, b, c).await,
            S::rt_sigsuspend => self.sigsuspend(a).await,
            S::pause => self.sigsuspend(0).await,
            // A fault never reaches a handler, so none needs a stack of its own.
            S::sigaltstack => self.put(b, [0, libc::SS_DISABLE as usize, 0]),
            S::kill => self.kill(a as _, None, b as _),
            S::tkill => self.kill(0, Some(a as _), b as _),
            S::tgkill => self.kill(a as _, Some(b as _), c as _),

            // The machine.
            S::getrandom => self.getrandom(a, b),
            S::getpid | S::getpgrp | S::getpgid | S::getsid => Ok(self.process.id as usize),
            S::getppid => Ok(1),
            // No supplementary groups, the normal policy, and a nice value of 0, which the call returns as 20.
            S::getgroups | S::sched_getscheduler => Ok(0),
            S::getpriority => Ok(20),
            S::sched_getparam => self.put(b, 0u32),
            S::sched_setparam => self.sched_setscheduler(libc::SCHED_OTHER, b),
            S::sched_setscheduler => self.sched_setscheduler(b as _, c),
            S::getuid | S::geteuid | S::getgid | S::getegid => Ok(USER as usize),
            S::umask => Ok(self.process.umask.replace(a as u32 & 0o777) as usize),
            S::uname => self.uname(a),
            S::sysinfo => self.sysinfo(a),
            S::prlimit64 => self.prlimit(b as _, c, d),
            S::getrlimit => self.prlimit(a as _, 0, b),
            S::setrlimit => self.prlimit(a as _, b, 0),
            S::sched_getaffinity => self.sched_getaffinity(b as _, c),
            S::getcpu => self.put(a, 0u32).and(self.put(b, 0u32)),

            S::clone | S::fork | S::vfork | S::execve | S::execveat => Err(self.refuse(NO_CHILDREN)),
            S::wait4 | S::waitid => Err(crate::base::Errno(libc::ECHILD)),
            // As on a file system without extended attributes.
            S::getxattr | S::lgetxattr | S::fgetxattr => Err(EOPNOTSUPP),
            S::io_uring_setup | S::io_setup => Err(self.refuse(NO_ASYNC_IO)),
            S::setxattr | S::fsetxattr | S::mknodat => Err(self.refuse(NO_ATTRIBUTES)),
            _ => Err(self.refuse(NOT_SIMULATED)),
        }
    }
}
