//! The calls on descriptors of any kind.

use libc::{FD_CLOEXEC, O_APPEND, O_CLOEXEC, O_NONBLOCK};

use super::locks::lock_range;
use super::terminal::terminal_ioctl;
use crate::abi::errno::*;
use crate::abi::{Result, require};
use crate::fd::Object;
use crate::fd::stream::Stream;
use crate::fd::table::Descriptor;
use crate::process::Thread;

pub(super) fn dup3(thread: &Thread, old: i32, new: i32, flags: i32) -> Result {
    require(old != new && flags & !O_CLOEXEC == 0, EINVAL)?;
    let file = thread.file(old)?;
    let number = new as usize;
    require(number < thread.process.limits.max_descriptors(), EBADF)?;
    thread.process.install_at(number, Descriptor::new(file, flags));
    Ok(number)
}

pub(super) async fn fcntl(thread: &Thread, number: i32, operation: i32, argument: usize) -> Result {
    let file = thread.file(number)?;
    match operation {
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => {
            let lowest = argument as u32 as usize;
            require(lowest < thread.process.limits.max_descriptors(), EINVAL)?;
            let flags = if operation == libc::F_DUPFD { 0 } else { O_CLOEXEC };
            thread.process.install_from(lowest, Descriptor::new(file, flags))
        }
        libc::F_GETFD => Ok(thread.process.descriptors.borrow_mut().get(number)?.closes_on_exec.into()),
        libc::F_SETFD => set_descriptor_flags(thread, number, argument as i32),
        libc::F_GETFL => Ok(file.flags.get() as usize),
        libc::F_SETFL => {
            let direct = if let Object::Regular(_) = file.object { libc::O_DIRECT } else { 0 };
            let changes = O_APPEND | O_NONBLOCK | direct;
            file.flags.set(file.flags.get() & !changes | argument as i32 & changes);
            Ok(0)
        }
        libc::F_GETLK | libc::F_SETLK | libc::F_SETLKW | libc::F_OFD_GETLK..=libc::F_OFD_SETLKW => {
            lock_range(thread, &file, operation, argument).await
        }
        // As a kernel that does not know the operation.
        _ => Err(EINVAL),
    }
}

/// Changes `FD_CLOEXEC` to the bit that `flags` has.
fn set_descriptor_flags(thread: &Thread, number: i32, flags: i32) -> Result {
    thread.process.descriptors.borrow_mut().get(number)?.closes_on_exec = flags & FD_CLOEXEC != 0;
    Ok(0)
}

/// Whether a request of ioctl(2) is meant for terminals. Sockets answer `TIOCOUTQ` too, under the name `SIOCOUTQ`.
fn is_for_terminals(request: libc::Ioctl) -> bool {
    let driver = |request: libc::Ioctl| request >> 8 & 0xFF;
    driver(request) == driver(libc::TCGETS) && request != libc::TIOCOUTQ
}

pub(super) fn ioctl(thread: &Thread, number: i32, request: u32, argument: usize) -> Result {
    let file = thread.file(number)?;
    match libc::Ioctl::from(request) {
        libc::FIONBIO => {
            let flag = if thread.memory.read::<i32>(argument)? == 0 { 0 } else { O_NONBLOCK };
            file.flags.set(file.flags.get() & !O_NONBLOCK | flag);
            Ok(0)
        }
        libc::FIONREAD => {
            let bytes = file.stream().ok_or(ENOTTY)?.readable_bytes()?;
            Ok(thread.memory.write(argument, bytes as i32).map(|()| 0)?)
        }
        libc::FIOCLEX => set_descriptor_flags(thread, number, FD_CLOEXEC),
        libc::FIONCLEX => set_descriptor_flags(thread, number, 0),
        request if file.stream().is_some_and(Stream::is_terminal) => terminal_ioctl(thread, request, argument),
        request if file.socket().is_err() || is_for_terminals(request) => Err(ENOTTY),
        _ => Err(thread.refuse(format!("the request {request:#x} is not simulated"))),
    }
}
