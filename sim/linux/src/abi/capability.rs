//! The capabilities that the simulator knows, each as a set with one member: see capabilities(7).

pub(crate) const CAP_CHOWN: u64 = 1 << 0;
pub(crate) const CAP_DAC_OVERRIDE: u64 = 1 << 1;
pub(crate) const CAP_FOWNER: u64 = 1 << 3;
pub(crate) const CAP_FSETID: u64 = 1 << 4;
pub(crate) const CAP_KILL: u64 = 1 << 5;
pub(crate) const CAP_SETGID: u64 = 1 << 6;
pub(crate) const CAP_SETUID: u64 = 1 << 7;
pub(crate) const CAP_SETPCAP: u64 = 1 << 8;
/// As in a container, a port below 1024 can be bound without it.
const CAP_NET_BIND_SERVICE: u64 = 1 << 10;

/// The highest number of a capability.
pub(crate) const CAP_LAST_CAP: usize = 40;

/// The capabilities that follow the file system user id.
pub(crate) const FILE_CAPABILITIES: u64 = CAP_CHOWN | CAP_DAC_OVERRIDE | CAP_FOWNER | CAP_FSETID;

/// The capabilities of root: Docker's defaults, except those for calls that are not simulated, such as chroot(2).
pub(crate) const ROOT_CAPABILITIES: u64 =
    FILE_CAPABILITIES | CAP_KILL | CAP_SETGID | CAP_SETUID | CAP_SETPCAP | CAP_NET_BIND_SERVICE;
