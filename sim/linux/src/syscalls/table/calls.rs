//! The table of system calls, with one row for each call. A call without a row is declined with `ENOSYS`.
//!
//! A row has the form `LEVEL name(parameters) => handler;`. The level is a variant of [`Support`]. The
//! [type](super::arguments) of a parameter says how it is read from its register, and how the trace shows it. The
//! handler is an expression, in which `thread` is the calling thread.
//!
//! The doc comment of a row becomes its note in `system-calls.md`. The note also applies to any following rows of the
//! same level that have no comment, unless they are `Full`.

use libc::{AT_REMOVEDIR, AT_SYMLINK_NOFOLLOW as NOFOLLOW, CLOCK_MONOTONIC, O_CREAT, O_TRUNC, O_WRONLY};
use loader::{MapRequest, SignalStack};
use seedbed_core::base::Errno;

use super::arguments::*;
use super::{Parameter, Returned, Row, Support, table};
use crate::abi::errno::*;
use crate::abi::iovec::{Buffers, IoVec};
use crate::abi::signal::{Action, SigEvent, SigInfo};
use crate::abi::socket::MultiMessageHeader;
use crate::abi::stat::{Stat, Statfs, Statx};
use crate::abi::time::{Itimerspec, Itimerval, TICK, Timespec, Timeval};
use crate::abi::types::{EpollEvent, Rlimit, SegmentStatus};
use crate::abi::{Fd, Ptr, Result, Sysno, require};
use crate::host::declined::decline;
use crate::paths::{PathArg, of_descriptor};
use crate::process::Thread;
use crate::syscalls::credentials::Kind::{Group, User};
use crate::syscalls::futex::Operands;
use crate::syscalls::net::{OutBuffer, messages, options};
use crate::syscalls::read_write::optional_offset;
use crate::syscalls::select::{Mask, Timeout};
use crate::syscalls::stat::{named_file, open_file};
use crate::syscalls::{
    capability, credentials, eventpoll, events, exec, exit, fcntl, fork, futex, inotify, ioctl, locks, mmap, namei,
    net, open, openat2, pid, read_write, readdir, sched, select, shm, signal, splice, stat, sync, sys, time, timers,
};

fn at(at: Fd, path: Ptr<u8>) -> PathArg {
    PathArg { at, path }
}

fn cwd(path: Ptr<u8>) -> PathArg {
    at(Fd::CWD, path)
}

fn buffers(thread: &Thread, array: Ptr<IoVec>, count: u32) -> Result<Buffers> {
    Buffers::from_iovecs(thread.memory, array, count as usize)
}

fn fail(error: Errno) -> Result<()> {
    Err(error)
}

table! {
    thread;

    "Reading and writing" {
        Full read(fd: Fd, into: OutBytes, len: usize) => read_write::read(thread, fd, Buffers::one(into, len), None, 0).await;
        Full write(fd: Fd, from: InBytes, len: usize)
            => read_write::write(thread, fd, Buffers::one(from, len), None, 0).await;
        Full pread64(fd: Fd, into: OutBytes, len: usize, offset: i64)
            => read_write::read(thread, fd, Buffers::one(into, len), Some(offset), 0).await;
        Full pwrite64(fd: Fd, from: InBytes, len: usize, offset: i64)
            => read_write::write(thread, fd, Buffers::one(from, len), Some(offset), 0).await;
        Full readv(fd: Fd, into: Vectors, count: u32) => read_write::read(thread, fd, buffers(thread, into, count)?, None, 0).await;
        Full writev(fd: Fd, from: Vectors, count: u32)
            => read_write::write(thread, fd, buffers(thread, from, count)?, None, 0).await;
        Full preadv(fd: Fd, into: Vectors, count: u32, offset: i64)
            => read_write::read(thread, fd, buffers(thread, into, count)?, Some(offset), 0).await;
        Full pwritev(fd: Fd, from: Vectors, count: u32, offset: i64)
            => read_write::write(thread, fd, buffers(thread, from, count)?, Some(offset), 0).await;
        /// `RWF_NOWAIT` on a file, `RWF_ATOMIC` and `RWF_DONTCACHE` are declined.
        Partial preadv2(fd: Fd, into: Vectors, count: u32, offset: i64, _high: u64, flags: TransferFlags)
            => read_write::read(thread, fd, buffers(thread, into, count)?, optional_offset(offset), flags).await;
        Partial pwritev2(fd: Fd, from: Vectors, count: u32, offset: i64, _high: u64, flags: TransferFlags)
            => read_write::write(thread, fd, buffers(thread, from, count)?, optional_offset(offset), flags).await;
        Full lseek(fd: Fd, offset: i64, whence: Whence) => read_write::lseek(thread, fd, offset, whence).await;
        /// The data is copied immediately, so later changes to the source do not affect what is sent.
        Partial sendfile(to: Fd, from: Fd, offset: In<i64>, len: usize) => splice::sendfile(thread, to, from, offset, len).await;
        Partial splice(from: Fd, from_offset: In<i64>, to: Fd, to_offset: In<i64>, len: usize, flags: SpliceFlags)
            => splice::splice(thread, (from, from_offset), (to, to_offset), len, flags).await;
        Partial vmsplice(fd: Fd, vectors: Vectors, count: u32, flags: SpliceFlags)
            => splice::vmsplice(thread, fd, buffers(thread, vectors, count)?, flags).await;
        Full tee(from: Fd, to: Fd, len: usize, flags: SpliceFlags) => splice::tee(thread, from, to, len, flags).await;
        /// As on ext4, the copy does not share extents with the original, and is not durable until it is synced.
        Full copy_file_range(from: Fd, from_offset: In<i64>, to: Fd, to_offset: In<i64>, len: usize, flags: u32)
            => splice::copy_file_range(thread, (from, from_offset), (to, to_offset), len, flags).await;
        /// Fails with `ENOSYS`. Configure the program to use epoll or threads instead.
        Declined io_setup(_events: u32, _context: Hex) => fail(ENOSYS);
        /// Fails with `ENOSYS`. libuv tries this call for each event loop.
        Probed io_uring_setup(_entries: u32, _parameters: Hex) => fail(ENOSYS);
    }

    "Descriptors" {
        Full close(fd: Fd) => thread.process.close(fd);
        /// `CLOSE_RANGE_UNSHARE` is declined if the process has other threads.
        Partial close_range(first: u32, last: u32, flags: u32) => fcntl::close_range(thread, first, last, flags);
        Full dup(old: Fd) => fcntl::dup(thread, old);
        Full dup2(old: Fd, new: Fd) => fcntl::dup2(thread, old, new);
        Full dup3(old: Fd, new: Fd, flags: DescriptorFlags) => fcntl::dup3(thread, old, new, flags);
        /// Leases, `F_SETSIG` and `F_NOTIFY` are declined. `O_ASYNC` signals only input events.
        Partial fcntl(fd: Fd, operation: FcntlOperation, argument: Hex) => fcntl::fcntl(thread, fd, operation, argument).await;
        /// The supported requests are the generic ones for all files, `SIOCOUTQ`, those that read or change the
        /// settings of a terminal, which have no effect, and those that describe a network interface.
        Partial ioctl(fd: Fd, request: IoctlRequest, argument: Ptr<i32>) => ioctl::ioctl(thread, fd, request, argument).await;
        Full flock(fd: Fd, operation: LockOperation) => locks::flock(thread, fd, operation).await;
        Full pipe(into: Out<[i32; 2]>) => events::pipe(thread, into, 0);
        /// `O_DIRECT` is declined.
        Partial pipe2(into: Out<[i32; 2]>, flags: DescriptorFlags) => events::pipe(thread, into, flags);
        Full eventfd(count: u32) => events::eventfd(thread, count, 0);
        Full eventfd2(count: u32, flags: DescriptorFlags) => events::eventfd(thread, count, flags);
        /// Huge pages, `MFD_EXEC` and `MFD_NOEXEC_SEAL` are declined, as on Linux 6.1.
        Partial memfd_create(name: Text, flags: MemfdFlags) => open::memfd_create(thread, name, flags);
    }

    "Files and directories" {
        Full open(path: Text, flags: OpenFlags, mode: Mode) => open::openat(thread, cwd(path), flags, mode).await;
        Full openat(dir: Fd, path: Text, flags: OpenFlags, mode: Mode) => open::openat(thread, at(dir, path), flags, mode).await;
        Full creat(path: Text, mode: Mode) => open::openat(thread, cwd(path), O_WRONLY | O_CREAT | O_TRUNC, mode).await;
        /// The maximum size of a file on the disk is 16 GiB. Truncating or writing beyond that fails with `EFBIG`.
        Partial truncate(path: Text, len: i64) => open::truncate(thread, cwd(path), len).await;
        Partial ftruncate(fd: Fd, len: i64) => open::ftruncate(thread, fd, len).await;
        /// Collapsing and inserting a range are declined, as on Btrfs.
        Partial fallocate(fd: Fd, mode: FallocateMode, offset: i64, len: i64)
            => open::fallocate(thread, fd, mode, offset, len).await;
        Full readlink(path: Text, into: OutBytes, size: i32) => namei::readlinkat(thread, cwd(path), into, size);
        Full readlinkat(dir: Fd, path: Text, into: OutBytes, size: i32) => namei::readlinkat(thread, at(dir, path), into, size);
        Full link(from: Text, to: Text) => namei::linkat(thread, cwd(from), cwd(to), 0).await;
        Full linkat(from_dir: Fd, from: Text, to_dir: Fd, to: Text, flags: AtFlags)
            => namei::linkat(thread, at(from_dir, from), at(to_dir, to), flags).await;
        Full symlink(target: Text, path: Text) => namei::symlinkat(thread, target, cwd(path)).await;
        Full symlinkat(target: Text, dir: Fd, path: Text) => namei::symlinkat(thread, target, at(dir, path)).await;
        Full mkdir(path: Text, mode: Mode) => namei::mkdirat(thread, cwd(path), mode).await;
        Full mkdirat(dir: Fd, path: Text, mode: Mode) => namei::mkdirat(thread, at(dir, path), mode).await;
        Full mknod(path: Text, mode: Mode, _device: u32) => namei::mknodat(thread, cwd(path), mode).await;
        Full mknodat(dir: Fd, path: Text, mode: Mode, _device: u32) => namei::mknodat(thread, at(dir, path), mode).await;
        Full unlink(path: Text) => namei::unlinkat(thread, cwd(path), 0).await;
        Full unlinkat(dir: Fd, path: Text, flags: AtFlags) => namei::unlinkat(thread, at(dir, path), flags).await;
        Full rmdir(path: Text) => namei::unlinkat(thread, cwd(path), AT_REMOVEDIR).await;
        Full rename(from: Text, to: Text) => namei::renameat(thread, cwd(from), cwd(to), 0).await;
        Full renameat(from_dir: Fd, from: Text, to_dir: Fd, to: Text)
            => namei::renameat(thread, at(from_dir, from), at(to_dir, to), 0).await;
        Full renameat2(from_dir: Fd, from: Text, to_dir: Fd, to: Text, flags: RenameFlags)
            => namei::renameat(thread, at(from_dir, from), at(to_dir, to), flags).await;
        /// A listing of the root directory omits `dev`, `proc`, `sys` and the host's software, unless the program has a
        /// root directory of its own.
        Partial getdents64(fd: Fd, into: Ptr<u8>, size: u32) => readdir::getdents(thread, fd, into, size);
        Full getcwd(into: OutBytes, size: usize) => readdir::getcwd(thread, into, size);
        Full chdir(path: Text) => readdir::chdir(thread, cwd(path));
        Full fchdir(fd: Fd) => readdir::fchdir(thread, fd);
        Full umask(mask: Mode) => Ok(thread.process.fs.umask.replace(mask & 0o777));
        Full openat2(dir: Fd, path: Text, how: Ptr<[u64; 3]>, size: usize) => Box::pin(openat2::openat2(thread, at(dir, path), how, size)).await;
        Full inotify_init() => inotify::init(thread, 0);
        Full inotify_init1(flags: DescriptorFlags) => inotify::init(thread, flags);
        /// Only system calls cause events, and faults do not. A file that is deleted while it is open is reported at
        /// once, and has no further events.
        Partial inotify_add_watch(fd: Fd, path: Text, mask: u32) => inotify::add_watch(thread, fd, cwd(path), mask).await;
        Full inotify_rm_watch(fd: Fd, watch: i32) => inotify::rm_watch(thread, fd, watch);
        Full chroot(_path: Text) => fail(EPERM);
        Full mount(_source: Text, _target: Text) => fail(EPERM);
    }

    "Status, modes and times" {
        Full stat(path: Text, into: Out<Stat>) => stat::fstatat(thread, cwd(path), into, 0).await;
        Full lstat(path: Text, into: Out<Stat>) => stat::fstatat(thread, cwd(path), into, NOFOLLOW).await;
        Full fstat(fd: Fd, into: Out<Stat>) => stat::fstat(thread, fd, into).await;
        Full newfstatat(dir: Fd, path: Text, into: Out<Stat>, flags: AtFlags)
            => stat::fstatat(thread, at(dir, path), into, flags).await;
        Full statx(dir: Fd, path: Text, flags: AtFlags, _mask: u32, into: Out<Statx>)
            => stat::statx(thread, at(dir, path), flags, into).await;
        Full statfs(path: Text, into: Ptr<Statfs>) => stat::statfs(thread, named_file(thread, cwd(path), 0)?, into);
        Full fstatfs(fd: Fd, into: Ptr<Statfs>) => stat::statfs(thread, thread.file(fd).and(of_descriptor(thread, fd))?, into);
        Full access(path: Text, wanted: Access) => stat::faccessat(thread, cwd(path), wanted, 0).await;
        Full faccessat(dir: Fd, path: Text, wanted: Access) => stat::faccessat(thread, at(dir, path), wanted, 0).await;
        Full faccessat2(dir: Fd, path: Text, wanted: Access, flags: AtFlags)
            => stat::faccessat(thread, at(dir, path), wanted, flags).await;
        Full chmod(path: Text, mode: Mode) => stat::chmod(thread, named_file(thread, cwd(path), 0)?, mode).await;
        /// Changes to the mode of an open pipe or socket are not stored.
        Partial fchmod(fd: Fd, mode: Mode) => stat::chmod(thread, open_file(thread, fd)?, mode).await;
        Full fchmodat(dir: Fd, path: Text, mode: Mode) => stat::chmod(thread, named_file(thread, at(dir, path), 0)?, mode).await;
        Full fchmodat2(dir: Fd, path: Text, mode: Mode, flags: AtFlags)
            => stat::chmod(thread, named_file(thread, at(dir, path), flags)?, mode).await;
        Full chown(path: Text, user: i32, group: i32)
            => stat::chown(thread, named_file(thread, cwd(path), 0)?, user, group).await;
        Full lchown(path: Text, user: i32, group: i32)
            => stat::chown(thread, named_file(thread, cwd(path), NOFOLLOW)?, user, group).await;
        Full fchown(fd: Fd, user: i32, group: i32) => stat::chown(thread, open_file(thread, fd)?, user, group).await;
        Full fchownat(dir: Fd, path: Text, user: i32, group: i32, flags: AtFlags)
            => stat::chown(thread, named_file(thread, at(dir, path), flags)?, user, group).await;
        Full utime(path: Text, times: Ptr<[i64; 2]>) => stat::utime(thread, cwd(path), times).await;
        Full utimes(path: Text, times: Ptr<[Timeval; 2]>) => stat::futimesat(thread, cwd(path), times).await;
        Full futimesat(dir: Fd, path: Text, times: Ptr<[Timeval; 2]>) => stat::futimesat(thread, at(dir, path), times).await;
        Full utimensat(dir: Fd, path: Text, times: Ptr<[Timespec; 2]>, flags: AtFlags)
            => stat::utimensat(thread, at(dir, path), thread.read_optional(times)?, flags).await;
        /// Fails with `EOPNOTSUPP`, as on a file system without extended attributes.
        Declined getxattr(_path: Text, _name: Text) => fail(EOPNOTSUPP);
        Declined lgetxattr(_path: Text, _name: Text) => fail(EOPNOTSUPP);
        Declined fgetxattr(_fd: Fd, _name: Text) => fail(EOPNOTSUPP);
        Declined setxattr(_path: Text, _name: Text) => fail(EOPNOTSUPP);
        Declined lsetxattr(_path: Text, _name: Text) => fail(EOPNOTSUPP);
        Declined fsetxattr(_fd: Fd, _name: Text) => fail(EOPNOTSUPP);
        Declined removexattr(_path: Text, _name: Text) => fail(EOPNOTSUPP);
        Declined lremovexattr(_path: Text, _name: Text) => fail(EOPNOTSUPP);
        Declined fremovexattr(_fd: Fd, _name: Text) => fail(EOPNOTSUPP);
        Full listxattr(path: Text) => named_file(thread, cwd(path), 0).map(drop);
        Full llistxattr(path: Text) => named_file(thread, cwd(path), NOFOLLOW).map(drop);
        Full flistxattr(fd: Fd) => open_file(thread, fd).map(drop);
    }

    "Durability" {
        Full fsync(fd: Fd) => sync::fsync(thread, fd).await;
        Full fdatasync(fd: Fd) => sync::fdatasync(thread, fd).await;
        Full syncfs(fd: Fd) => sync::syncfs(thread, fd).await;
        Full sync() => sync::sync().await;
        /// The call does not write anything to the disk. It does not guarantee durability on Linux either.
        Partial sync_file_range(fd: Fd, offset: i64, len: i64, flags: u32) => sync::sync_file_range(thread, fd, offset, len, flags);
        /// Only `POSIX_FADV_DONTNEED` has an effect. It evicts the pages that a failed sync left in the cache, for the
        /// whole file.
        Partial fadvise64(fd: Fd, _offset: i64, len: i64, advice: FileAdvice) => sync::fadvise(thread, fd, len, advice).await;
        Full readahead(fd: Fd, _offset: i64, _len: usize) => sync::readahead(thread, fd);
    }

    "Sockets" {
        /// TCP and UDP over IPv4 and IPv6 are supported, as are Unix sockets of all types, and `NETLINK_ROUTE` for
        /// listing network interfaces.
        Partial socket(family: Family, kind: SocketType, protocol: i32) => net::socket(thread, family, kind, protocol);
        Full socketpair(family: Family, kind: SocketType, protocol: i32, into: Out<[i32; 2]>)
            => net::socketpair(thread, family, kind, protocol, into);
        /// As in a container, ports below 1024 do not require privileges. Addresses outside the cluster are declined.
        Partial bind(fd: Fd, address: InAddress, len: i32) => net::bind(thread, fd, address, len).await;
        Partial connect(fd: Fd, address: InAddress, len: i32) => net::connect(thread, fd, address, len).await;
        Full listen(fd: Fd, backlog: u32) => net::listen(thread, fd, backlog);
        Full accept(fd: Fd, peer: OutAddress, len: In<i32>) => net::accept(thread, fd, OutBuffer(peer, len), 0).await;
        Full accept4(fd: Fd, peer: OutAddress, len: In<i32>, flags: DescriptorFlags)
            => net::accept(thread, fd, OutBuffer(peer, len), flags).await;
        Full shutdown(fd: Fd, how: Direction) => net::shutdown(thread, fd, how);
        Full getsockname(fd: Fd, into: OutAddress, len: In<i32>) => net::getsockname(thread, fd, OutBuffer(into, len));
        Full getpeername(fd: Fd, into: OutAddress, len: In<i32>) => net::getpeername(thread, fd, OutBuffer(into, len));
        /// The supported options are those in `sim/core/src/devices/net/options.rs`, plus timeouts, credentials,
        /// multicast groups, `TCP_INFO` (without counters) and `TCP_CONGESTION`. `TCP_CORK` does not delay data, and
        /// closing a socket does not wait for the `SO_LINGER` timeout.
        Partial getsockopt(fd: Fd, level: Level, name: SocketOption, into: OptionValue, len: In<i32>)
            => options::getsockopt(thread, fd, (level, name), OutBuffer(into, len));
        Partial setsockopt(fd: Fd, level: Level, name: SocketOption, value: OptionValue, len: i32)
            => options::setsockopt(thread, fd, (level, name), value, len);
        /// Urgent data, TCP Fast Open and UDP segmentation offload are declined. `MSG_MORE` delays only datagrams.
        Partial sendto(fd: Fd, from: InBytes, len: usize, flags: MessageFlags, to: InAddress, to_len: i32)
            => messages::sendto(thread, fd, Buffers::one(from, len), flags, (to, to_len)).await;
        Partial sendmsg(fd: Fd, message: Message, flags: MessageFlags) => messages::sendmsg(thread, fd, message, flags).await;
        Partial sendmmsg(fd: Fd, array: Ptr<MultiMessageHeader>, count: u32, flags: MessageFlags)
            => messages::sendmmsg(thread, fd, array, count, flags).await;
        /// Entries in the error queue do not include the payload of the original datagram.
        Partial recvfrom(fd: Fd, into: OutBytes, len: usize, flags: MessageFlags, sender: OutAddress, sender_len: In<i32>)
            => messages::recvfrom(thread, fd, Buffers::one(into, len), flags, OutBuffer(sender, sender_len)).await;
        Partial recvmsg(fd: Fd, message: Message, flags: MessageFlags) => messages::recvmsg(thread, fd, message, flags).await;
        Partial recvmmsg(fd: Fd, array: Ptr<MultiMessageHeader>, count: u32, flags: MessageFlags, timeout: In<Timespec>)
            => messages::recvmmsg(thread, fd, (array, count), flags, timeout).await;
    }

    "Waiting for descriptors" {
        Full poll(entries: Polled, count: u32, timeout: i32)
            => select::poll(thread, entries, count, Timeout::Millis(timeout), Mask::NONE).await;
        Full ppoll(entries: Polled, count: u32, timeout: In<Timespec>, mask: Signals, size: usize)
            => select::poll(thread, entries, count, Timeout::Timespec(timeout), Mask(mask, size)).await;
        Full select(count: i32, read: Ptr<u8>, write: Ptr<u8>, urgent: Ptr<u8>, timeout: In<Timeval>)
            => select::select(thread, count, [read, write, urgent], Timeout::Timeval(timeout), Mask::NONE).await;
        Full pselect6(count: i32, read: Ptr<u8>, write: Ptr<u8>, urgent: Ptr<u8>, timeout: In<Timespec>, mask: Ptr<[usize; 2]>)
            => select::select(thread, count, [read, write, urgent], Timeout::Timespec(timeout), Mask::behind(thread, mask)?).await;
        Full epoll_create(size: i32) => require(size > 0, EINVAL).and_then(|()| eventpoll::create(thread, 0));
        Full epoll_create1(flags: DescriptorFlags) => eventpoll::create(thread, flags);
        /// `EPOLLEXCLUSIVE` wakes every epoll instance, which its man page allows.
        Full epoll_ctl(instance: Fd, operation: EpollOperation, fd: Fd, event: In<EpollEvent>)
            => eventpoll::control(thread, instance, operation, fd, event);
        Full epoll_wait(instance: Fd, into: Ready, most: i32, timeout: i32)
            => eventpoll::wait(thread, instance, into, most, Timeout::Millis(timeout), Mask::NONE).await;
        Full epoll_pwait(instance: Fd, into: Ready, most: i32, timeout: i32, mask: Signals, size: usize)
            => eventpoll::wait(thread, instance, into, most, Timeout::Millis(timeout), Mask(mask, size)).await;
        Full epoll_pwait2(instance: Fd, into: Ready, most: i32, timeout: In<Timespec>, mask: Signals, size: usize)
            => eventpoll::wait(thread, instance, into, most, Timeout::Timespec(timeout), Mask(mask, size)).await;
    }

    "Clocks and timers" {
        Full clock_gettime(clock: ClockId, into: Out<Timespec>) => time::clock_gettime(thread, clock, into);
        Full clock_getres(clock: ClockId, into: Out<Timespec>) => time::clock_getres(thread, clock, into);
        Full clock_settime(clock: ClockId, time: In<Timespec>) => time::clock_settime(thread, clock, time);
        Full gettimeofday(into: Out<Timeval>, zone: Ptr<[i32; 2]>) => time::gettimeofday(thread, into, zone);
        Full settimeofday(_time: In<Timeval>, _zone: Hex) => fail(EPERM);
        Full time(into: Ptr<u64>) => time::time(thread, into);
        Full nanosleep(span: In<Timespec>, left: Ptr<Timespec>) => time::nanosleep(thread, CLOCK_MONOTONIC, 0, span, left).await;
        Full clock_nanosleep(clock: ClockId, flags: TimerFlags, time: In<Timespec>, left: Ptr<Timespec>)
            => time::nanosleep(thread, clock, flags, time, left).await;
        /// CPU time is computed from the number of system calls, counted atomics and breakpoints. The reported memory
        /// usage is constant.
        Partial getrusage(who: i32, into: Ptr<time::Usage>) => time::getrusage(thread, who, into);
        Partial times(into: Ptr<[u64; 4]>) => time::times(thread, into);
        Full alarm(seconds: u32) => timers::alarm(thread, seconds);
        Full setitimer(which: IntervalTimer, new: In<Itimerval>, old: Out<Itimerval>) => timers::setitimer(thread, which, new, old);
        Full getitimer(which: IntervalTimer, into: Out<Itimerval>) => timers::getitimer(thread, which, into);
        Full timer_create(clock: ClockId, event: Ptr<SigEvent>, id: Out<i32>) => timers::timer_create(thread, clock, event, id);
        Full timer_settime(id: i32, flags: TimerFlags, new: In<Itimerspec>, old: Out<Itimerspec>)
            => timers::timer_settime(thread, id, flags, new, old);
        Full timer_gettime(id: i32, into: Out<Itimerspec>) => timers::timer_gettime(thread, id, into);
        Full timer_getoverrun(id: i32) => thread.process.timers.posix(id).map(|timer| timer.overrun.get());
        Full timer_delete(id: i32) => timers::timer_delete(thread, id);
        Full timerfd_create(clock: ClockId, flags: DescriptorFlags) => timers::timerfd_create(thread, clock, flags);
        Full timerfd_settime(fd: Fd, flags: TimerFlags, new: In<Itimerspec>, old: Out<Itimerspec>)
            => timers::timerfd_settime(thread, fd, flags, new, old);
        Full timerfd_gettime(fd: Fd, into: Out<Itimerspec>) => timers::timerfd_gettime(thread, fd, into);
    }

    "Memory" {
        /// A hint or a fixed address must lie outside of the ranges that the simulator keeps for itself, and a mapping
        /// can have at most 20 TiB. Huge pages are declined, and a `MAP_GROWSDOWN` mapping does not grow.
        Partial mmap(address: Hex, len: usize, protection: Protection, flags: MapFlags, fd: Fd, offset: u64)
            => mmap::mmap(thread, MapRequest { address, len, protection, flags }, fd, offset).await;
        Full munmap(address: Hex, len: usize) => mmap::munmap(thread, address, len);
        Full mprotect(address: Hex, len: usize, protection: Protection) => mmap::mprotect(thread, address, len, protection);
        /// `MREMAP_DONTUNMAP` is declined. The old range must lie within a single mapping, as it had to before Linux
        /// 6.17.
        Partial mremap(address: Hex, len: usize, new_len: usize, flags: RemapFlags, target: Hex)
            => mmap::mremap(thread, (address, len), new_len, flags, target);
        /// `MADV_FREE` discards pages immediately. `MADV_POPULATE_WRITE` does not reserve space, and `MADV_REMOVE`
        /// requires a file on the disk.
        Partial madvise(address: Hex, len: usize, advice: MemoryAdvice) => mmap::madvise(thread, address, len, advice).await;
        Full msync(address: Hex, len: usize, flags: SyncFlags) => mmap::msync(thread, address, len, flags).await;
        Full brk(wanted: Hex) => mmap::brk(thread, wanted);
        /// Every mapped page counts as resident, and nothing is ever swapped out.
        Partial mincore(address: Hex, len: usize, into: Ptr<u8>) => mmap::mincore(thread, address, len, into);
        Partial mlock(address: Hex, len: usize) => mmap::mlock(thread, address, len);
        Partial mlock2(address: Hex, len: usize, _flags: u32) => mmap::mlock(thread, address, len);
        Partial munlock(address: Hex, len: usize) => mmap::mlock(thread, address, len);
        Partial mlockall(flags: i32) => require((1..8).contains(&flags) && flags != libc::MCL_ONFAULT, EINVAL);
        Partial munlockall() => Ok(());
        /// A node can have at most 128 segments. Huge pages are declined, and so are all operations except `IPC_STAT`,
        /// `IPC_SET` and `IPC_RMID`.
        Partial shmget(key: i32, len: u64, flags: Mode) => shm::shmget(thread, key, len, flags as i32);
        Partial shmctl(id: i32, operation: i32, status: Ptr<SegmentStatus>) => shm::shmctl(thread, id, operation, status);
        Full shmat(id: i32, address: Hex, flags: i32) => shm::shmat(thread, id, address, flags);
        Full shmdt(address: Hex) => shm::shmdt(thread, address);
        Full membarrier(command: i32, flags: u32) => sched::membarrier(command, flags);
        /// These calls fail as they do on a system without protection keys or NUMA.
        Probed pkey_alloc(_flags: u32, _rights: u32) => fail(ENOSPC);
        Probed get_mempolicy() => fail(ENOSYS);
    }

    "Threads and processes" {
        /// Memory is the only resource that a new process can share with its parent. Namespaces and `CLONE_PARENT` are
        /// declined.
        Partial clone(flags: CloneFlags, stack: Hex, parent_tid: Ptr<i32>, child_tid: Ptr<i32>, tls: Hex)
            => fork::clone(thread, flags, stack, [parent_tid, child_tid], tls);
        /// Fails with `ENOSYS`. Configure the program to use POSIX semaphores or futexes instead.
        Declined semget(_key: i32, _count: i32, _flags: Mode) => fail(ENOSYS);
        /// Fails with `ENOSYS`. The C library tries these calls for each new thread.
        Probed clone3(_arguments: Hex, _size: usize) => fail(ENOSYS);
        Probed rseq(_area: Hex, _size: u32) => fail(ENOSYS);
        /// A node can have at most 512 processes. Beyond that, the call fails with `EAGAIN`.
        Full fork() => fork::fork(thread, 0);
        Full vfork() => fork::fork(thread, libc::CLONE_VM | libc::CLONE_VFORK);
        /// An executable on the node's disk must also be readable. It is copied when it starts, so writing to it does
        /// not fail with `ETXTBSY`.
        Partial execve(path: Text, args: Texts, env: Ptr<usize>)
            => Box::pin(exec::execveat(thread, cwd(path), [args, env], 0)).await;
        Partial execveat(dir: Fd, path: Text, args: Texts, env: Ptr<usize>, flags: AtFlags)
            => Box::pin(exec::execveat(thread, at(dir, path), [args, env], flags)).await;
        /// Children belong to the process rather than to one of its threads, so `__WNOTHREAD` has no effect.
        Partial wait4(process: i32, status: Out<i32>, options: WaitOptions, usage: Ptr<time::Usage>)
            => exit::wait4(thread, process, status, options, usage).await;
        Partial waitid(kind: u32, id: i32, into: Out<SigInfo>, options: WaitOptions, usage: Ptr<time::Usage>)
            => exit::waitid(thread, (kind, id), into, options, usage).await;
        Full pidfd_open(process: i32, flags: DescriptorFlags) => pid::pidfd_open(thread, process, flags);
        Full exit(code: i32) => exit::exit(thread, code).await;
        Full exit_group(code: i32) => exit::exit_group(thread, code).await;
        Full gettid() => Ok(thread.id);
        Full set_tid_address(word: Ptr<u32>) => fork::set_tid_address(thread, word);
        /// Only setting and getting the FS base is supported.
        Partial arch_prctl(operation: i32, address: Hex) => fork::arch_prctl(thread, operation, address);
        /// Priority-inheritance locks behave like ordinary locks. Requeuing to such a lock is declined.
        Partial futex(word: Ptr<u32>, operation: FutexOperation, value: u32, timeout: Ptr<Timespec>, other: Ptr<u32>, last: u32)
            => futex::futex(thread, word, operation, Operands { value, timeout, other, last }).await;
        /// Robust mutexes are released when a thread or its process terminates, but not when a fault kills the whole
        /// node.
        Partial set_robust_list(head: Ptr<[usize; 3]>, len: usize) => futex::set_robust_list(thread, head, len);
        Full get_robust_list(id: i32, head: Ptr<usize>, len: Ptr<usize>) => futex::get_robust_list(thread, id, head, len);
    }

    "Scheduling" {
        Full sched_yield() => sched::sched_yield(thread);
        Full getcpu(cpu: Out<u32>, node: Out<u32>) => sched::getcpu(thread, cpu, node);
        Full sched_getaffinity(id: i32, len: u32, into: Ptr<u64>) => sched::getaffinity(thread, id, len, into);
        Full sched_getscheduler(id: i32) => sched::parameters(thread, id).map(|target| target.policy);
        Full sched_getparam(id: i32, into: Out<i32>) => sched::getparam(thread, id, into);
        Full sched_get_priority_min(policy: Policy) => sched::priorities(policy).map(|[lowest, _]| lowest);
        Full sched_get_priority_max(policy: Policy) => sched::priorities(policy).map(|[_, highest]| highest);
        Full sched_rr_get_interval(id: i32, into: Out<Timespec>)
            => sched::target(thread, id).and_then(|_| thread.write(into, TICK.into()));
        Full getpriority(which: i32, who: i32) => sched::getpriority(thread, which, who);
        Full ioprio_get(which: i32, who: i32) => sched::ioprio_get(thread, which, who);
        /// The setting can be read back, but has no effect. Only the seed determines which thread runs.
        Partial sched_setaffinity(id: i32, len: u32, mask: Ptr<u8>) => sched::setaffinity(thread, id, len, mask);
        Partial sched_setscheduler(id: i32, policy: Policy, priority: In<i32>)
            => sched::setscheduler(thread, id, Some(policy), priority);
        Partial sched_setparam(id: i32, priority: In<i32>) => sched::setscheduler(thread, id, None, priority);
        Partial setpriority(which: i32, who: i32, nice: i32) => sched::setpriority(thread, which, who, nice);
        Partial ioprio_set(which: i32, who: i32, priority: i32) => sched::ioprio_set(thread, which, who, priority);
    }

    "Signals" {
        /// Signals are delivered after a system call, at a preemption, or at a fault. There is no controlling
        /// terminal to send any. The `SIGBUS` caused by a store to a full disk is never delivered
        /// to a handler.
        Partial rt_sigaction(signal: Signal, new: In<Action>, old: Out<Action>, size: usize)
            => signal::sigaction(thread, signal, new, old, size);
        Full rt_sigreturn() => thread.leave_handler();
        Full rt_sigprocmask(how: MaskOperation, new: Signals, old: Signals, size: usize)
            => signal::sigprocmask(thread, how, new, old, size);
        Full rt_sigpending(into: Signals, size: usize) => signal::sigpending(thread, into, size);
        Full rt_sigsuspend(mask: Signals, size: usize) => signal::sigsuspend(thread, mask, size).await;
        Full pause() => signal::pause(thread).await;
        Full rt_sigtimedwait(set: Signals, into: Out<SigInfo>, timeout: In<Timespec>, size: usize)
            => signal::sigtimedwait(thread, signal::read_set(thread, set, size)?, into, timeout).await;
        Full sigaltstack(new: In<SignalStack>, old: Out<SignalStack>) => signal::sigaltstack(thread, new, old);
        Full signalfd(fd: Fd, set: Signals, size: usize) => signal::signalfd(thread, fd, signal::read_set(thread, set, size)?, 0);
        Full signalfd4(fd: Fd, set: Signals, size: usize, flags: DescriptorFlags)
            => signal::signalfd(thread, fd, signal::read_set(thread, set, size)?, flags);
        Full kill(process: i32, signal: Signal) => signal::kill(thread, process, signal);
        Full tkill(target: i32, signal: Signal) => signal::tgkill(thread, None, target, signal);
        Full tgkill(process: i32, target: i32, signal: Signal) => signal::tgkill(thread, Some(process), target, signal);
        Full pidfd_send_signal(fd: Fd, signal: Signal, info: In<SigInfo>, flags: u32)
            => signal::pidfd_send_signal(thread, fd, signal, info, flags);
        Full rt_sigqueueinfo(process: i32, signal: Signal, info: In<SigInfo>) => signal::queue(thread, process, None, signal, info);
        Full rt_tgsigqueueinfo(process: i32, target: i32, signal: Signal, info: In<SigInfo>)
            => signal::queue(thread, process, Some(target), signal, info);
    }

    "Process and system information" {
        Full getpid() => Ok(thread.process.id);
        Full getppid() => Ok(thread.process.relations.parent.get());
        /// Like a system service, a program is the leader of its own session and process group.
        Full getsid(process: i32) => pid::getsid(thread, process);
        Full getpgid(process: i32) => pid::getpgid(thread, process);
        Full getpgrp() => pid::getpgid(thread, 0);
        Full setpgid(process: i32, group: i32) => pid::setpgid(thread, process, group);
        Full setsid() => pid::setsid(thread);
        /// A program runs as user 1000 and group 1000, unless it is given another user.
        Full getuid() => Ok(User.ids(thread).real);
        Full getgid() => Ok(Group.ids(thread).real);
        Full geteuid() => Ok(User.ids(thread).effective);
        Full getegid() => Ok(Group.ids(thread).effective);
        Full getresuid(real: Out<u32>, effective: Out<u32>, saved: Out<u32>)
            => credentials::getresid(thread, User, [real, effective, saved]);
        Full getresgid(real: Out<u32>, effective: Out<u32>, saved: Out<u32>)
            => credentials::getresid(thread, Group, [real, effective, saved]);
        Full setuid(id: i32) => credentials::setid(thread, User, id);
        Full setgid(id: i32) => credentials::setid(thread, Group, id);
        Full setreuid(real: i32, effective: i32) => credentials::setreid(thread, User, [real, effective]);
        Full setregid(real: i32, effective: i32) => credentials::setreid(thread, Group, [real, effective]);
        Full setresuid(real: i32, effective: i32, saved: i32)
            => credentials::setresid(thread, User, [real, effective, saved]);
        Full setresgid(real: i32, effective: i32, saved: i32)
            => credentials::setresid(thread, Group, [real, effective, saved]);
        Full setfsuid(id: i32) => credentials::setfsid(thread, User, id);
        Full setfsgid(id: i32) => credentials::setfsid(thread, Group, id);
        Full getgroups(size: i32, into: Ptr<u32>) => credentials::getgroups(thread, size, into);
        Full setgroups(size: i32, groups: Ptr<i32>) => credentials::setgroups(thread, size, groups);
        /// Root has `CAP_CHOWN`, `CAP_DAC_OVERRIDE`, `CAP_FOWNER`, `CAP_FSETID`, `CAP_KILL`, `CAP_SETGID`,
        /// `CAP_SETUID`, `CAP_SETPCAP` and `CAP_NET_BIND_SERVICE`.
        Full capget(header: Ptr<[i32; 2]>, into: Ptr<[u32; 3]>) => capability::capget(thread, header, into);
        Full capset(header: Ptr<[i32; 2]>, sets: Ptr<[u32; 3]>) => capability::capset(thread, header, sets);
        /// Any change is declined.
        Partial personality(persona: u32) => sys::personality(persona);
        Full sethostname(_name: InBytes, _len: usize) => fail(EPERM);
        /// Thread names, subreapers, the parent-death signal, capabilities and `PR_SET_NO_NEW_PRIVS` are supported. The
        /// settings for core dumps and huge pages are stored but have no effect. Timer slack extends only sleeps that
        /// are shorter than the slack. In Go's runtime, a series of such sleeps grows to a millisecond each.
        Partial prctl(operation: PrctlOperation, first: Hex, second: Hex)
            => sys::prctl(thread, operation, first, second);
        /// The limits on file descriptors, file size, CPU time, address space, data size, threads and queued signals
        /// are enforced. The stack of the main thread has from 8 MiB to 1 GiB, as the limit was at the `execve`.
        Partial prlimit64(process: i32, resource: Resource, new: In<Rlimit>, old: Out<Rlimit>)
            => sys::prlimit(thread, process, resource, new, old);
        Partial setrlimit(resource: Resource, new: In<Rlimit>)
            => require(!new.is_null(), EFAULT).and_then(|()| sys::prlimit(thread, 0, resource, new, Ptr::NULL));
        Full getrlimit(resource: Resource, into: Out<Rlimit>) => thread.write(into, thread.process.limits.get(resource)?);
        Full getrandom(into: OutBytes, len: usize, flags: u32) => sys::getrandom(thread, into, len, flags);
        Full uname(into: Ptr<[[u8; 65]; 6]>) => sys::uname(thread, into);
        /// A node reports 4 GiB of memory, of which 3.5 GiB is always free.
        Partial sysinfo(into: Ptr<sys::SystemInformation>) => sys::sysinfo(thread, into);
    }
}
