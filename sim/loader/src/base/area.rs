//! The properties of mapped pages.

use std::os::fd::RawFd;
use std::rc::Rc;

/// Pages with the same properties: a line of proc_pid_maps(5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Area {
    /// The `PROT_` flags.
    pub protection: i32,
    /// Whether it was mapped with `MAP_SHARED`.
    pub is_shared: bool,
    /// Where the contents of the pages come from.
    pub backing: Backing,
    /// How the child of a fork inherits the pages.
    pub on_fork: OnFork,
}

impl Area {
    /// Private anonymous memory.
    pub(crate) fn anonymous(protection: i32) -> Area {
        Area { protection, is_shared: false, backing: Backing::Anonymous, on_fork: OnFork::default() }
    }
}

/// Where the contents of an [`Area`] come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Backing {
    /// Nothing: the addresses are set aside, and are not mapped.
    Reserved,
    /// Anonymous memory.
    Anonymous,
    /// The stack of the main thread.
    Stack,
    /// A file.
    File {
        /// Its path on the host, or the name that it was given.
        name: Rc<str>,
        /// The address that the first byte of the file would have. It may have wrapped around.
        origin: usize,
        /// The descriptor that identifies a file in memory, whose contents can change. The host's files never change.
        in_memory: Option<RawFd>,
    },
}

/// How the child of a fork inherits an [`Area`]: see madvise(2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OnFork {
    /// `MADV_DONTFORK`: the pages are not mapped in the child.
    pub is_omitted: bool,
    /// `MADV_WIPEONFORK`: the pages are filled with zeros in the child.
    pub is_wiped: bool,
}
