//! epoll(7), with a ready list as in Linux's `fs/eventpoll.c`.
//!
//! An announcement of a file puts its item on the list. A wait looks at the listed files again, and reports the events
//! that hold then. A level-triggered item goes back to the end of the list.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};
use std::task::Waker;

use libc::{EPOLLET, EPOLLEXCLUSIVE, EPOLLONESHOT};
use platform::loader::Memory;
use seedbed_core::base::wait_queue::{ERR, Events, HUP, IN, OUT, WaitQueue, Watcher};

use super::OpenFile;
use super::stream::{Pollable, Stream, StreamKind, with_aliases};
use crate::abi::errno::*;
use crate::abi::types::EpollEvent;
use crate::abi::{Fd, Ptr, Result, require};

/// The longest chain of instances that watch each other: Linux's `EP_MAX_NESTS`.
const MAX_DEPTH: usize = 4;

/// An item is identified by the number of its descriptor together with its open file. The order of these keys depends
/// on addresses of the simulator, so no result may depend on it.
type Key = (Fd, *const OpenFile);

/// The interest in one descriptor.
struct Item {
    epoll: Weak<Epoll>,
    /// The item ends when the last descriptor of the file is closed.
    file: Weak<OpenFile>,
    /// The events and the flags; 0 after a one-shot item was reported, and after its deletion.
    wanted: Cell<Events>,
    data: Cell<[u8; 8]>,
    is_listed: Cell<bool>,
}

impl Item {
    fn events(&self) -> Events {
        self.file.upgrade().map_or(0, |file| with_aliases(file.events()) & self.wanted.get())
    }

    /// Sets the interest, and lists the item if its file has some of the events already.
    fn set(self: Rc<Self>, EpollEvent { events, data }: EpollEvent) {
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
    items: RefCell<BTreeMap<Key, Rc<Item>>>,
    /// The number of items at which those of closed files are removed next.
    tidy_at: Cell<usize>,
    ready: RefCell<VecDeque<Rc<Item>>>,
    pub queue: WaitQueue,
}

impl Stream for Rc<Epoll> {
    fn kind(&self) -> StreamKind {
        StreamKind::Anonymous("[eventpoll]")
    }
}

impl Pollable for Rc<Epoll> {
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

fn is_exclusive(events: Events) -> bool {
    events & EPOLLEXCLUSIVE as Events != 0
}

impl Epoll {
    /// `EPOLL_CTL_ADD`. `EPOLLEXCLUSIVE` wakes all instances, which its manual allows.
    pub(crate) fn add(self: &Rc<Self>, fd: Fd, file: &Rc<OpenFile>, event: EpollEvent) -> Result<()> {
        let inner = file.downcast::<Rc<Epoll>>();
        let fits_exclusive = IN | OUT | ERR | HUP | (libc::EPOLLWAKEUP | EPOLLET | EPOLLEXCLUSIVE) as Events;
        require(!is_exclusive(event.events) || inner.is_none() && event.events & !fits_exclusive == 0, EINVAL)?;
        require(inner.is_none_or(|inner| !inner.reaches(self, MAX_DEPTH)), ELOOP)?;
        let mut items = self.items.borrow_mut();
        require(!items.contains_key(&(fd, Rc::as_ptr(file))), EEXIST)?;
        if items.len() >= self.tidy_at.get() {
            items.retain(|_, item| item.file.strong_count() > 0);
            self.tidy_at.set(2 * items.len());
        }
        let item = Rc::new(Item {
            epoll: Rc::downgrade(self),
            file: Rc::downgrade(file),
            wanted: Cell::new(0),
            data: Cell::default(),
            is_listed: Cell::new(false),
        });
        if let Some(queue) = file.pollable().and_then(Pollable::wait_queue) {
            queue.watch(Rc::<Item>::downgrade(&item));
        }
        items.insert((fd, Rc::as_ptr(file)), item.clone());
        item.set(event);
        Ok(())
    }

    /// `EPOLL_CTL_MOD`.
    pub(crate) fn modify(&self, fd: Fd, file: &OpenFile, event: EpollEvent) -> Result<()> {
        require(!is_exclusive(event.events), EINVAL)?;
        let item = self.items.borrow().get(&(fd, file)).cloned().ok_or(ENOENT)?;
        require(!is_exclusive(item.wanted.get()), EINVAL)?;
        item.set(event);
        Ok(())
    }

    /// `EPOLL_CTL_DEL`. The item leaves the ready list when a wait next looks at it.
    pub(crate) fn delete(&self, fd: Fd, file: &OpenFile) -> Result<()> {
        self.items.borrow_mut().remove(&(fd, file)).ok_or(ENOENT)?.wanted.set(0);
        Ok(())
    }

    /// Whether it watches `other`, directly or through further instances, or has a chain of them longer than `depth`.
    fn reaches(&self, other: &Epoll, depth: usize) -> bool {
        let items = self.items.borrow();
        let mut files = items.values().filter_map(|item| item.file.upgrade());
        let continues = |inner: &Rc<Epoll>| depth == 1 || inner.reaches(other, depth - 1);
        std::ptr::eq(self, other) || files.any(|file| file.downcast().is_some_and(continues))
    }

    /// Writes up to `most` events, and returns their number.
    pub(crate) fn report(&self, memory: Memory, events_at: Ptr<EpollEvent>, most: usize) -> Result {
        let mut ready = self.ready.borrow_mut();
        let mut count = 0;
        // An item that goes back to the end of the list is not looked at again in this call.
        for _ in 0..ready.len() {
            let Some(item) = ready.front().filter(|_| count < most) else { break };
            let (events, wanted) = (item.events(), item.wanted.get());
            if events != 0 {
                match memory.write(events_at.at(count).address, EpollEvent { events, data: item.data.get() }) {
                    Err(_) if count > 0 => break,
                    written => written?,
                }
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
