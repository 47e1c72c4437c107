//! pipe(2) and eventfd(2), and helpers for all calls that create descriptors.

use libc::{EFD_SEMAPHORE, O_CLOEXEC, O_NONBLOCK, O_RDONLY, O_RDWR, O_WRONLY};

use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::Object;
use crate::fd::eventfd::EventFd;
use crate::fd::pipe::PipeEnd;
use crate::host::declined::decline;
use crate::process::Thread;

/// The flags that most calls which create a descriptor accept. `SOCK_CLOEXEC`, `EFD_NONBLOCK` and the like have the
/// same values.
pub(super) const DESCRIPTOR_FLAGS: i32 = O_CLOEXEC | O_NONBLOCK;

pub(super) fn pipe(thread: &Thread, into: Ptr<[i32; 2]>, flags: i32) -> Result<()> {
    // This flag asks for packet mode, in which the pipe keeps the boundaries between writes.
    if flags & !DESCRIPTOR_FLAGS == libc::O_DIRECT {
        return Err(decline("pipe2(O_DIRECT)", EINVAL));
    }
    require(flags & !DESCRIPTOR_FLAGS == 0, EINVAL)?;
    open_pair(thread, into, PipeEnd::pair().map(Object::stream), [flags | O_RDONLY, flags | O_WRONLY])
}

/// Opens the two ends of a pipe or a socket pair, and stores their descriptors at `into`. After an error neither is
/// open.
pub(super) fn open_pair(
    thread: &Thread,
    into: Ptr<[i32; 2]>,
    [first, second]: [Object; 2],
    [first_flags, second_flags]: [i32; 2],
) -> Result<()> {
    let process = &thread.process;
    // Everything that can fail comes first. The two ends then get exactly the numbers that were found here.
    let Fd(lower) = process.free_descriptor(0)?;
    let Fd(higher) = process.free_descriptor(lower as usize + 1)?;
    thread.write(into, [lower, higher])?;
    process.install(first, first_flags)?;
    process.install(second, second_flags)?;
    Ok(())
}

pub(super) fn eventfd(thread: &Thread, count: u32, flags: i32) -> Result<Fd> {
    require(flags & !(DESCRIPTOR_FLAGS | EFD_SEMAPHORE) == 0, EINVAL)?;
    let status_flags = (flags & !EFD_SEMAPHORE) | O_RDWR;
    thread.process.install(Object::stream(EventFd::new(count.into(), flags)), status_flags)
}
