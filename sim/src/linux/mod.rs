//! Linux's system calls on the devices of a node.

pub(crate) mod abi;
pub(crate) mod exec;
pub(crate) mod fd;
pub(crate) mod machine;
pub(crate) mod monitor;
pub(crate) mod paths;
pub(crate) mod process;
pub(crate) mod syscalls;
