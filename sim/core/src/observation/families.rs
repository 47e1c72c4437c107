//! The families of system calls that do the same thing in slightly different ways. Which one a program makes depends on
//! its runtime, so in a trigger each name stands for its whole family.

const FAMILIES: &[&[&str]] = &[
    &["open", "openat", "openat2", "creat"],
    &["close", "close_range"],
    &["read", "readv", "pread64", "preadv", "preadv2"],
    &["write", "writev", "pwrite64", "pwritev", "pwritev2"],
    &["fsync", "fdatasync"],
    &["sync", "syncfs"],
    &["truncate", "ftruncate"],
    &["rename", "renameat", "renameat2"],
    &["link", "linkat"],
    &["symlink", "symlinkat"],
    &["readlink", "readlinkat"],
    &["unlink", "unlinkat"],
    &["mkdir", "mkdirat"],
    &["mknod", "mknodat"],
    &["chdir", "fchdir"],
    &["stat", "lstat", "fstat", "newfstatat", "statx"],
    &["statfs", "fstatfs"],
    &["access", "faccessat", "faccessat2"],
    &["chmod", "fchmod", "fchmodat", "fchmodat2"],
    &["chown", "lchown", "fchown", "fchownat"],
    &["utime", "utimes", "futimesat", "utimensat"],
    &["getxattr", "lgetxattr", "fgetxattr"],
    &["setxattr", "lsetxattr", "fsetxattr"],
    &["listxattr", "llistxattr", "flistxattr"],
    &["removexattr", "lremovexattr", "fremovexattr"],
    &["dup", "dup2", "dup3"],
    &["pipe", "pipe2"],
    &["eventfd", "eventfd2"],
    &["signalfd", "signalfd4"],
    &["inotify_init", "inotify_init1"],
    &["accept", "accept4"],
    &["sendto", "sendmsg", "sendmmsg"],
    &["recvfrom", "recvmsg", "recvmmsg"],
    &["poll", "ppoll"],
    &["select", "pselect6"],
    &["epoll_create", "epoll_create1"],
    &["epoll_wait", "epoll_pwait", "epoll_pwait2"],
    &["nanosleep", "clock_nanosleep"],
    &["mlock", "mlock2"],
    &["fork", "vfork", "clone", "clone3"],
    &["execve", "execveat"],
    &["wait4", "waitid"],
    &["kill", "tkill", "tgkill", "pidfd_send_signal", "rt_sigqueueinfo", "rt_tgsigqueueinfo"],
];

/// The names of the calls in the family of a call, including its own. The first one names the family.
pub fn family_of(call: &str) -> Vec<String> {
    match FAMILIES.iter().find(|family| family.contains(&call)) {
        Some(family) => family.iter().map(|&name| name.to_owned()).collect(),
        None => vec![call.to_owned()],
    }
}
