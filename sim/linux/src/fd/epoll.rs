//! epoll(7), with a ready list as in Linux's `fs/eventpoll.c`.
//!
//! An announcement of a file puts its item on the list. A wait looks at the listed files again, and reports the events
//! that hold then. A level-triggered item goes back to the end of the list.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::task::Waker;

use libc::{EPOLLET, EPOLLONESHOT, epoll_event};
use platform::loader::Memory;
use seedbed_core::base::wait_queue::{ERR, Events, HUP, IN, WaitQueue, Watcher};

use super::OpenFile;
use super::stream::{Stream, with_aliases};
use crate::abi::errno::*;
use crate::abi::{Result, require};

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

    /// Sets the interest, and lists the item if its file has some of the events already.
    fn set(self: Rc<Self>, epoll_event { events, u64: data }: epoll_event) {
        self.wanted.set(events | ERR | HUP);
        self.data.set(data);
        let events = self.events();
        if !self.is_listed.get() {
            self.notify(events, &mut Waker::wake);
        }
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
pub(crate) struct Epoll {
    items: RefCell<Vec<Rc<Item>>>,
    ready: RefCell<VecDeque<Rc<Item>>>,
    pub queue: WaitQueue,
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
    /// `EPOLL_CTL_ADD`. An item is identified by the number of its descriptor together with its open file.
    pub(crate) fn add(self: &Rc<Self>, number: i32, file: &Rc<OpenFile>, event: epoll_event) -> Result<()> {
        require(self.position(number, file).is_err(), EEXIST)?;
        require(file.downcast::<Rc<Epoll>>().is_none_or(|inner| !inner.reaches(self)), ELOOP)?;
        let item = Rc::new(Item {
            epoll: Rc::downgrade(self),
            number,
            file: Rc::downgrade(file),
            wanted: Cell::new(0),
            data: Cell::new(0),
            is_listed: Cell::new(false),
        });
        if let Some(queue) = file.stream().and_then(Stream::wait_queue) {
            queue.watch(Rc::<Item>::downgrade(&item));
        }
        self.items.borrow_mut().retain(|item| item.file.strong_count() > 0);
        self.items.borrow_mut().push(item.clone());
        item.set(event);
        Ok(())
    }

    /// `EPOLL_CTL_MOD`.
    pub(crate) fn modify(&self, number: i32, file: &OpenFile, event: epoll_event) -> Result<()> {
        let item = self.items.borrow()[self.position(number, file)?].clone();
        item.set(event);
        Ok(())
    }

    /// `EPOLL_CTL_DEL`.
    pub(crate) fn delete(&self, number: i32, file: &OpenFile) -> Result<()> {
        let index = self.position(number, file)?;
        let item = self.items.borrow_mut().swap_remove(index);
        self.ready.borrow_mut().retain(|listed| !Rc::ptr_eq(listed, &item));
        Ok(())
    }

    fn position(&self, number: i32, file: &OpenFile) -> Result {
        self.items.borrow().iter().position(|item| item.number == number && item.file.as_ptr() == file).ok_or(ENOENT)
    }

    /// Whether it watches `other`, directly or through further instances.
    fn reaches(&self, other: &Epoll) -> bool {
        let items = self.items.borrow();
        let mut files = items.iter().filter_map(|item| item.file.upgrade());
        std::ptr::eq(self, other)
            || files.any(|file| file.downcast::<Rc<Epoll>>().is_some_and(|inner| inner.reaches(other)))
    }

    /// Writes up to `most` events, and returns their number.
    pub(crate) fn report(&self, memory: Memory, address: usize, most: usize) -> Result {
        let mut ready = self.ready.borrow_mut();
        let mut count = 0;
        // An item that goes back to the end of the list is not looked at again in this call.
        for _ in 0..ready.len() {
            let Some(item) = ready.front().filter(|_| count < most) else { break };
            let (events, wanted) = (item.events(), item.wanted.get());
            if events != 0 {
                let event = epoll_event { events, u64: item.data.get() };
                memory.write(address.wrapping_add(count * size_of::<epoll_event>()), event)?;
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
