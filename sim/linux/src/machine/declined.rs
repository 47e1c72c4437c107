//! The errors that a program gets where a real machine might succeed: see `Report::declined`.

use std::path::Path;

use libc::{EADDRNOTAVAIL, EAFNOSUPPORT, EINVAL, ENETUNREACH, ENOPROTOOPT, ENOSYS, EOPNOTSUPP, EPROTONOSUPPORT};
use seedbed_core::base::Errno;
use seedbed_core::world::{self, Passthrough};

use crate::abi::Sysno as S;

/// What std, the C library and `num_cpus` look for, and do without.
const PROBED: [&str; 7] = [
    "/proc/self/maps",
    "/proc/self/cgroup",
    "/proc/self/mountinfo",
    "/proc/cpuinfo",
    "/proc/stat",
    "/proc/sys/vm/overcommit_memory",
    "/sys/devices/system/cpu",
];

const UNIX_SOCKET: &str = "socket(AF_UNIX)";

fn note(mut what: String) {
    world::with(|world| {
        world.kernel.secrets.mask(&mut what);
        world.machine.declined.insert(what);
    });
}

/// Notes the error of a call, if it may be due to the simulator.
pub(crate) fn note_error(call: S, [first, ..]: [usize; 6], Errno(error): Errno) {
    note(match (call, error) {
        (S::socket, EAFNOSUPPORT) => match first as i32 {
            libc::AF_INET6 => "socket(AF_INET6)".to_owned(),
            libc::AF_UNIX => UNIX_SOCKET.to_owned(),
            family => format!("socket of the family {family}"),
        },
        (S::bind | S::connect | S::sendto | S::sendmsg, ENETUNREACH | EADDRNOTAVAIL | EAFNOSUPPORT) => {
            format!("{call} with an address outside of the simulation")
        }
        (S::socket | S::socketpair, EPROTONOSUPPORT | EAFNOSUPPORT | EOPNOTSUPP)
        | (S::getsockopt | S::setsockopt, ENOPROTOOPT)
        | (S::sendfile | S::splice | S::prctl | S::clock_gettime | S::renameat2, EINVAL)
        | (S::getxattr | S::lgetxattr | S::fgetxattr | S::fallocate, EOPNOTSUPP)
        | (S::membarrier | S::openat2 | S::close_range, ENOSYS) => call.to_string(),
        _ => return,
    });
}

/// Notes a path that the program does not find, if a program on the machine might.
pub(crate) fn note_hidden(path: &Path) {
    let is_in = |folders: &[&str]| folders.iter().any(|folder| path.starts_with(folder));
    let exists = || {
        let _passthrough = Passthrough::begin();
        path.exists()
    };
    if !is_in(&PROBED) && !is_in(&["/tmp", "/proc/self/fd"]) && (is_in(&["/proc"]) || exists()) {
        note(path.display().to_string());
    }
}

/// The C library reads `/etc/nsswitch.conf` after it has found no nscd, so that socket was only a probe.
pub(crate) fn forget_nscd() {
    world::with(|world| world.machine.declined.remove(UNIX_SOCKET));
}
