//! The errors with which the fault `errno` can fail a system call.
//!
//! They are those that the surroundings can cause in a correct program, after section 2 of the Linux manual. Errors
//! that blame an argument, such as `EBADF`, are left out. So is `EAGAIN` on a descriptor, since it promises a later
//! event.

use Circumstance::*;
use check::sort;

use super::families::family_of;
use crate::base::NodeId;

/// A fact about one call, without which Linux does not return certain errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Circumstance {
    /// It acts on a file or a directory of a disk.
    OnDisk,
    /// It may create its file, or has it open for writing.
    Writing,
    /// It acts on a socket.
    OnSocket,
    /// That is a TCP socket without a connection.
    Unconnected,
    /// That is a TCP socket with an established connection.
    Connected,
    /// It acts on a socket, a pipe or the like that lacks `O_NONBLOCK`.
    Blocking,
}

/// Calls, each of which stands for its family; the circumstances; and the errors that are possible under all of these.
const ERRORS: &[(&[&str], &[Circumstance], &[&str])] = &[
    (
        &["open", "socket", "socketpair", "accept", "pipe", "eventfd", "epoll_create"],
        &[],
        &["EMFILE", "ENFILE", "ENOMEM"],
    ),
    (&["open", "execve"], &[], &["EACCES", "ENOENT", "EPERM"]),
    (&["open", "read", "stat", "getdents64", "execve"], &[OnDisk], &["EIO"]),
    (&["open", "write", "fallocate"], &[OnDisk, Writing], &["EDQUOT", "EIO", "ENOSPC", "EROFS"]),
    (&["close"], &[OnDisk, Writing], &["EDQUOT", "EIO", "ENOSPC"]),
    (&["fsync", "truncate", "rename", "link", "symlink", "mkdir"], &[OnDisk], &["EDQUOT", "EIO", "ENOSPC", "EROFS"]),
    (&["rename", "link", "symlink", "mkdir", "unlink", "rmdir"], &[], &["EACCES", "ENOENT", "ENOMEM", "EPERM"]),
    (&["unlink", "rmdir", "chmod", "chown"], &[OnDisk], &["EIO", "EPERM", "EROFS"]),
    (&["rename", "link"], &[], &["EXDEV"]),
    (&["flock"], &[], &["ENOLCK"]),
    (&["bind", "listen"], &[Unconnected], &["EADDRINUSE"]),
    (&["accept"], &[], &["ECONNABORTED", "ENOBUFS"]),
    (&["connect"], &[Unconnected], &["EADDRNOTAVAIL", "EHOSTUNREACH", "ENETUNREACH"]),
    (&["connect"], &[Unconnected, Blocking], &["ECONNREFUSED", "ETIMEDOUT"]),
    (&["write", "sendto"], &[OnSocket], &["ENOBUFS", "ENOMEM"]),
    (&["write", "sendto"], &[Connected], &["ECONNRESET", "EPIPE", "ETIMEDOUT"]),
    (&["read", "recvfrom"], &[Connected], &["ECONNRESET", "ETIMEDOUT"]),
    (&["read", "write", "recvfrom", "sendto", "accept"], &[Blocking], &["EINTR"]),
    (&["poll", "select", "epoll_wait"], &[], &["EINTR"]),
    (&["mmap", "mremap", "fork", "execve", "stat"], &[], &["ENOMEM"]),
    (&["fork"], &[], &["EAGAIN"]),
];

/// The names of the errors that a call can get, in alphabetical order. `holds` says which circumstances apply.
pub fn errnos_of(call: &str, holds: &dyn Fn(&Circumstance) -> bool) -> Vec<&'static str> {
    let family = family_of(call);
    let rows = ERRORS.iter().filter(|(calls, needed, _)| calls.contains(&&*family[0]) && needed.iter().all(holds));
    let mut errnos = Vec::from_iter(rows.flat_map(|(.., errnos)| errnos.iter().copied()));
    sort::ascending(&mut errnos);
    errnos.dedup();
    errnos
}

/// A system call that has had no effect yet.
#[derive(Clone)]
pub struct EnteredCall {
    /// The node on which it is made.
    pub node: NodeId,
    /// Its name, as Linux has it.
    pub name: &'static str,
    /// All that holds for it.
    pub circumstances: Vec<Circumstance>,
    /// The name of the error that a fault has chosen for it.
    pub error: Option<String>,
}
