//! The errors with which the fault `errno` can fail a system call.
//!
//! Only errors that the environment can cause in a correct program are listed, following section 2 of the Linux manual.
//! Errors that blame an argument, such as `EBADF`, are left out. So is `EAGAIN` on a descriptor, since it promises a
//! later event.

use Circumstance::*;
use check::sort;

use super::families::family_of;
use crate::base::NodeId;

/// A fact about one call, without which Linux does not return certain errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Circumstance {
    /// The call acts on a file or a directory of a disk.
    OnDisk,
    /// The call may create its file, or has it open for writing.
    Writing,
    /// The call acts on a socket.
    OnSocket,
    /// The call acts on a TCP socket without a connection.
    Unconnected,
    /// The call acts on a TCP socket with an established connection.
    Connected,
    /// The call acts on a socket, a pipe or the like that lacks `O_NONBLOCK`.
    Blocking,
}

/// Some errors that Linux can return from some calls.
struct Rule {
    /// Each call stands for its [family](family_of).
    calls: &'static [&'static str],
    /// The circumstances that must all hold.
    needs: &'static [Circumstance],
    errnos: &'static [&'static str],
}

const RULES: &[Rule] = &[
    Rule {
        calls: &["open", "socket", "socketpair", "accept", "pipe", "eventfd", "epoll_create"],
        needs: &[],
        errnos: &["EMFILE", "ENFILE", "ENOMEM"],
    },
    Rule { calls: &["open", "execve"], needs: &[], errnos: &["EACCES", "ENOENT", "EPERM"] },
    Rule { calls: &["open", "read", "stat", "getdents64", "execve"], needs: &[OnDisk], errnos: &["EIO"] },
    Rule {
        calls: &["open", "write", "fallocate"],
        needs: &[OnDisk, Writing],
        errnos: &["EDQUOT", "EIO", "ENOSPC", "EROFS"],
    },
    Rule { calls: &["close"], needs: &[OnDisk, Writing], errnos: &["EDQUOT", "EIO", "ENOSPC"] },
    Rule {
        calls: &["fsync", "truncate", "rename", "link", "symlink", "mkdir"],
        needs: &[OnDisk],
        errnos: &["EDQUOT", "EIO", "ENOSPC", "EROFS"],
    },
    Rule {
        calls: &["rename", "link", "symlink", "mkdir", "unlink", "rmdir"],
        needs: &[],
        errnos: &["EACCES", "ENOENT", "ENOMEM", "EPERM"],
    },
    Rule { calls: &["unlink", "rmdir", "chmod", "chown"], needs: &[OnDisk], errnos: &["EIO", "EPERM", "EROFS"] },
    Rule { calls: &["rename", "link"], needs: &[], errnos: &["EXDEV"] },
    Rule { calls: &["flock"], needs: &[], errnos: &["ENOLCK"] },
    Rule { calls: &["bind", "listen"], needs: &[Unconnected], errnos: &["EADDRINUSE"] },
    Rule { calls: &["accept"], needs: &[], errnos: &["ECONNABORTED", "ENOBUFS"] },
    Rule { calls: &["connect"], needs: &[Unconnected], errnos: &["EADDRNOTAVAIL", "EHOSTUNREACH", "ENETUNREACH"] },
    Rule { calls: &["connect"], needs: &[Unconnected, Blocking], errnos: &["ECONNREFUSED", "ETIMEDOUT"] },
    Rule { calls: &["write", "sendto"], needs: &[OnSocket], errnos: &["ENOBUFS", "ENOMEM"] },
    Rule { calls: &["write", "sendto"], needs: &[Connected], errnos: &["ECONNRESET", "EPIPE", "ETIMEDOUT"] },
    Rule { calls: &["read", "recvfrom"], needs: &[Connected], errnos: &["ECONNRESET", "ETIMEDOUT"] },
    Rule { calls: &["read", "write", "recvfrom", "sendto", "accept"], needs: &[Blocking], errnos: &["EINTR"] },
    Rule { calls: &["poll", "select", "epoll_wait"], needs: &[], errnos: &["EINTR"] },
    Rule { calls: &["mmap", "mremap", "fork", "execve", "stat"], needs: &[], errnos: &["ENOMEM"] },
    Rule { calls: &["fork"], needs: &[], errnos: &["EAGAIN"] },
];

/// The names of the errors that a call can get, in alphabetical order. `holds` says which circumstances apply.
pub fn errnos_of(call: &str, holds: &dyn Fn(&Circumstance) -> bool) -> Vec<&'static str> {
    let family = family_of(call);
    let family_name = family[0].as_str();

    let mut errnos = Vec::new();
    for rule in RULES {
        if rule.calls.contains(&family_name) && rule.needs.iter().all(holds) {
            errnos.extend_from_slice(rule.errnos);
        }
    }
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
    /// The circumstances that hold for the call.
    pub circumstances: Vec<Circumstance>,
    /// The name of the error that a fault has chosen for it.
    pub error: Option<String>,
}
