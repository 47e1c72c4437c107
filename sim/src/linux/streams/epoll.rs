//! epoll(7), with a ready list as in Linux's `fs/eventpoll.c`.
//!
//! An announcement of a file puts its item on the list. A wait looks at the listed files again, and reports the events
//! that hold then. A level-triggered item goes back to the end of the list.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::task::Waker;

use libc::{EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD, EPOLLET, EPOLLONESHOT, epoll_event};

use super::Stream;
use super::poll::{Timeout, with_aliases};
use crate::base::wait_queue::{ERR, Events, HUP, IN, WaitQueue, Watcher};
use crate::linux::descriptors::{Object, OpenFile};
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};

/// The interest in one descriptor.
struct Item {
    epoll: Weak<Epoll>,
    number: i32,
    /// The item ends when the last descriptor of the file is closed.
    file: Weak<OpenFile>,
    /// The events and the flags; 0 after a one-shot item was reported.
    wanted: Cell<Events>,
    data: Cell<u64>,
    is_listed: Cell<bool>,
}

impl Item {
    fn events(&self) -> Events {
        self.file.upgrade().map_or(0, |file| with_aliases(file.events()) & self.wanted.get())
    }
}

impl Watcher for Item {
    fn notify(self: Rc<Self>, events: Events, wake: &mut dyn FnMut(Waker)) {
        // A file that is being closed has left the instance already.
        let is_wanted = self.file.strong_count() > 0 && with_aliases(events) & self.wanted.get() != 0;
        let Some(epoll) = self.epoll.upgrade().filter(|_| is_wanted) else { return };
        if !self.is_listed.replace(true) {
            epoll.ready.borrow_mut().push_back(self);
        }
        epoll.queue.wake(IN, wake);
    }
}

#[derive(Default)]
struct Epoll {
    items: RefCell<Vec<Rc<Item>>>,
    ready: RefCell<VecDeque<Rc<Item>>>,
    queue: WaitQueue,
}

impl Stream for Rc<Epoll> {
    /// The items before the first one with events leave the list.
    fn events(&self) -> Events {
        let mut ready = self.ready.borrow_mut();
        while let Some(item) = ready.pop_front_if(|item| item.events() == 0) {
            item.is_listed.set(false);
        }
        if ready.is_empty() { 0 } else { IN }
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }
}

impl Epoll {
    /// Whether it watches `other`, directly or through further instances.
    fn reaches(&self, other: &Epoll) -> bool {
        let items = self.items.borrow();
        let mut files = items.iter().filter_map(|item| item.file.upgrade());
        std::ptr::eq(self, other)
            || files.any(|file| file.downcast::<Rc<Epoll>>().is_some_and(|inner| inner.reaches(other)))
    }

    /// Writes up to `most` events, and returns their number.
    fn report(&self, thread: &Thread, address: usize, most: usize) -> Result {
        let (mut ready, mut count) = (self.ready.borrow_mut(), 0);
        for _ in 0..ready.len() {
            let Some(item) = ready.front().filter(|_| count < most) else { break };
            let (events, wanted) = (item.events(), item.wanted.get());
            if events != 0 {
                let event = epoll_event { events, u64: item.data.get() };
                thread.memory.write(address.wrapping_add(count * size_of::<epoll_event>()), event)?;
                count += 1;
                item.wanted.set(if wanted & EPOLLONESHOT as Events == 0 { wanted } else { 0 });
            }
            if events != 0 && wanted & (EPOLLET | EPOLLONESHOT) as Events == 0 {
                ready.rotate_left(1);
            } else {
                item.is_listed.set(false);
                ready.pop_front();
            }
        }
        Ok(count)
    }
}

impl Thread {
    pub(crate) fn epoll_create(&self, flags: i32) -> Result {
        require(flags & !libc::O_CLOEXEC == 0, EINVAL)?;
        self.install(Object::Stream(Box::new(Rc::<Epoll>::default())), flags | libc::O_RDWR)
    }

    pub(crate) fn epoll_ctl(&self, instance: i32, operation: i32, number: i32, address: usize) -> Result {
        let event: Option<epoll_event> = (operation != EPOLL_CTL_DEL).then(|| self.memory.read(address)).transpose()?;
        let (instance, file) = (self.file(instance)?, self.file(number)?);
        let stream = file.stream().filter(|stream| stream.file_type() != libc::S_IFCHR).ok_or(EPERM)?;
        let epoll: &Rc<Epoll> = instance.downcast().filter(|_| !Rc::ptr_eq(&instance, &file)).ok_or(EINVAL)?;
        let known = epoll.items.borrow().iter().position(|item| item.number == number && item.file.as_ptr() == &*file);
        let item = match (operation, known) {
            (EPOLL_CTL_ADD, None) => {
                require(file.downcast::<Rc<Epoll>>().is_none_or(|inner| !inner.reaches(epoll)), ELOOP)?;
                let (wanted, data, is_listed) = Default::default();
                let item = Rc::new(Item {
                    epoll: Rc::downgrade(epoll),
                    number,
                    file: Rc::downgrade(&file),
                    wanted,
                    data,
                    is_listed,
                });
                stream.wait_queue().inspect(|queue| queue.watch(Rc::<Item>::downgrade(&item)));
                let mut items = epoll.items.borrow_mut();
                items.retain(|item| item.file.strong_count() > 0);
                items.push(item.clone());
                item
            }
            (EPOLL_CTL_ADD, Some(_)) => return Err(EEXIST),
            (EPOLL_CTL_MOD, Some(index)) => epoll.items.borrow()[index].clone(),
            (EPOLL_CTL_DEL, Some(index)) => {
                let item = epoll.items.borrow_mut().swap_remove(index);
                epoll.ready.borrow_mut().retain(|listed| !Rc::ptr_eq(listed, &item));
                return Ok(0);
            }
            (EPOLL_CTL_MOD | EPOLL_CTL_DEL, None) => return Err(ENOENT),
            _ => return Err(EINVAL),
        };
        let epoll_event { events, u64: data } = event.ok_or(EFAULT)?;
        item.wanted.set(events | ERR | HUP);
        item.data.set(data);
        let events = item.events();
        if !item.is_listed.get() {
            item.notify(events, &mut Waker::wake);
        }
        Ok(0)
    }

    pub(crate) async fn epoll_wait(
        &self,
        instance: i32,
        address: usize,
        most: i32,
        timeout: Timeout,
        mask: usize,
    ) -> Result {
        require(most > 0, EINVAL)?;
        let instance = self.file(instance)?;
        let epoll: &Rc<Epoll> = instance.downcast().ok_or(EINVAL)?;
        let mut attempt = |waker: Option<&Waker>| {
            let count = epoll.report(self, address, most as usize)?;
            waker.filter(|_| count == 0).inspect(|waker| epoll.queue.sleep(IN, waker));
            Ok(count)
        };
        self.until_any(timeout, mask, &mut attempt).await
    }
}
