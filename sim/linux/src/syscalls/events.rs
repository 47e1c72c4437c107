//! The calls that create pipes and event counters.

use libc::{EFD_SEMAPHORE, O_CLOEXEC, O_NONBLOCK, O_RDONLY, O_RDWR, O_WRONLY};

use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::Object;
use crate::fd::eventfd::EventFd;
use crate::fd::pipe::PipeEnd;
use crate::host::declined::decline;
use crate::process::Thread;

/// The flags that each call which creates a descriptor takes.
pub(super) const DESCRIPTOR_FLAGS: i32 = O_CLOEXEC | O_NONBLOCK;

pub(super) fn pipe(thread: &Thread, into: Ptr<[i32; 2]>, flags: i32) -> Result<()> {
    if flags & !DESCRIPTOR_FLAGS == libc::O_DIRECT {
        return Err(decline("pipe2(O_DIRECT)", EINVAL));
    }
    require(flags & !DESCRIPTOR_FLAGS == 0, EINVAL)?;
    open_pair(thread, into, PipeEnd::pair().map(Object::stream), [flags | O_RDONLY, flags | O_WRONLY])
}

/// Opens two ends with their flags, and stores both descriptors. After an error neither is open.
pub(super) fn open_pair(
    thread: &Thread,
    into: Ptr<[i32; 2]>,
    [first, second]: [Object; 2],
    flags: [i32; 2],
) -> Result<()> {
    let process = &thread.process;
    let Fd(lower) = process.free_descriptor(0)?;
    let Fd(higher) = process.free_descriptor(lower as usize + 1)?;
    thread.write(into, [lower, higher])?;
    process.install(first, flags[0]).and(process.install(second, flags[1])).map(drop)
}

pub(super) fn eventfd(thread: &Thread, count: u32, flags: i32) -> Result<Fd> {
    require(flags & !(DESCRIPTOR_FLAGS | EFD_SEMAPHORE) == 0, EINVAL)?;
    thread.process.install(Object::stream(EventFd::new(count.into(), flags)), flags & !EFD_SEMAPHORE | O_RDWR)
}
