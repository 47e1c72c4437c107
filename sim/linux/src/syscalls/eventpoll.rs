//! The system calls of epoll(7). They check their arguments and wait; [`Epoll`] keeps the interest list and the ready
//! list.

use std::rc::Rc;
use std::time::Duration;

use libc::{EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD};
use seedbed_core::base::wait_queue::IN;

use super::select::{Mask, Timeout};
use crate::abi::errno::*;
use crate::abi::types::EpollEvent;
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::Object;
use crate::fd::device::Device;
use crate::fd::epoll::Epoll;
use crate::process::{Awaited, Thread};

pub(super) fn create(thread: &Thread, flags: i32) -> Result<Fd> {
    require(flags & !libc::O_CLOEXEC == 0, EINVAL)?;
    thread.process.install(Object::stream(Rc::<Epoll>::default()), flags | libc::O_RDWR)
}

pub(super) fn control(thread: &Thread, instance: Fd, operation: i32, fd: Fd, event: Ptr<EpollEvent>) -> Result<()> {
    // The checks are in the order of Linux's `do_epoll_ctl`. `EPOLL_CTL_DEL` ignores the event, which may be null.
    let event = if operation == EPOLL_CTL_DEL { None } else { Some(thread.read(event)?) };
    let instance = thread.open_file(instance)?;
    let file = thread.open_file(fd)?;
    // Regular files, directories and devices such as `/dev/null` do not support polling.
    require(file.pollable().is_some() && file.downcast::<Device>().is_none(), EPERM)?;
    // An instance cannot watch itself.
    require(!Rc::ptr_eq(&instance, &file), EINVAL)?;
    let epoll: &Rc<Epoll> = instance.downcast().ok_or(EINVAL)?;

    match (operation, event) {
        (EPOLL_CTL_ADD, Some(event)) => epoll.add(fd, &file, event),
        (EPOLL_CTL_MOD, Some(event)) => epoll.modify(fd, &file, event),
        (EPOLL_CTL_DEL, _) => epoll.delete(fd, &file),
        _ => Err(EINVAL),
    }
}

/// epoll_wait(2) and its variants. Returns the number of events, which is 0 after a timeout.
pub(super) async fn wait(
    thread: &Thread,
    instance: Fd,
    into: Ptr<EpollEvent>,
    most: i32,
    timeout: Timeout,
    mask: Mask,
) -> Result {
    let span = timeout.read(thread)?;
    mask.apply(thread)?;
    let instance = thread.open_file(instance)?;
    // The upper bound is Linux's `EP_MAX_EVENTS`.
    require((1..=i32::MAX / size_of::<EpollEvent>() as i32).contains(&most), EINVAL)?;
    let epoll: &Rc<Epoll> = instance.downcast().ok_or(EINVAL)?;
    if span == Some(Duration::ZERO) {
        return epoll.report(thread.memory, into, most as usize);
    }

    let mut attempt = |waker: &_| match epoll.report(thread.memory, into, most as usize) {
        Ok(0) => {
            epoll.queue.sleep(IN, waker);
            thread.note_awaited(Awaited::File(Rc::downgrade(&instance), IN));
            None
        }
        result => Some(result),
    };
    let deadline = span.map(|span| thread.process.clocks.after(span));
    // signal(7) lists this call among those that are never restarted.
    let count = thread.wait_without_restart(deadline, &mut attempt).await?;
    Ok(count.unwrap_or(0))
}
