//! epoll(7), with a ready list as in Linux's `fs/eventpoll.c`.
//!
//! When a watched file announces an event, its item joins the ready list. epoll_wait(2) polls each listed file again,
//! and reports the events that hold at that moment. A level-triggered item then goes back to the end of the list, so
//! that the next wait polls it too. An edge-triggered item leaves the list until the next announcement.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::{Rc, Weak};
use std::task::Waker;

use libc::{EPOLLET, EPOLLEXCLUSIVE, EPOLLONESHOT};
use loader::Memory;
use seedbed_core::base::wait_queue::{ERR, Events, HUP, IN, OUT, WaitQueue, Watcher};

use super::OpenFile;
use super::stream::{Pollable, Stream, StreamKind, when, with_aliases};
use crate::abi::errno::*;
use crate::abi::types::EpollEvent;
use crate::abi::{Fd, Ptr, Result, require};

/// The longest chain of instances that watch each other: Linux's `EP_MAX_NESTS`.
const MAX_DEPTH: usize = 4;

/// An item is identified by the number of its descriptor together with its open file. The order of these keys depends
/// on addresses of the simulator, so no result may depend on it.
type Key = (Fd, *const OpenFile);

/// An entry of the interest list: Linux's `struct epitem`.
struct Item {
    epoll: Weak<Epoll>,
    /// The reference is weak, because the item lapses when the last descriptor of the file is closed.
    file: Weak<OpenFile>,
    /// The events and the flags; 0 after a one-shot item was reported, and after its deletion.
    wanted: Cell<Events>,
    data: Cell<[u8; 8]>,
    /// Whether the item is on the ready list.
    is_listed: Cell<bool>,
}

impl Item {
    fn events(&self) -> Events {
        self.file.upgrade().map_or(0, |file| with_aliases(file.events()) & self.wanted.get())
    }

    /// Sets the interest, and lists the item if its file has some of the events already.
    fn set(self: Rc<Self>, EpollEvent { events, data }: EpollEvent) {
        // Errors and hang-ups are always reported, whether or not the caller asks for them: see epoll_ctl(2).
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
        // A file may announce events while it is being closed. By then it no longer counts as watched.
        let is_wanted = self.file.strong_count() > 0 && with_aliases(events) & self.wanted.get() != 0;
        if !is_wanted {
            return;
        }
        let Some(epoll) = self.epoll.upgrade() else { return };
        if !self.is_listed.get() {
            self.is_listed.set(true);
            epoll.ready.borrow_mut().push_back(self);
        }
        epoll.queue.wake(IN, wake);
    }
}

/// An epoll instance.
#[derive(Default)]
pub(crate) struct Epoll {
    items: RefCell<BTreeMap<Key, Rc<Item>>>,
    /// The number of items at which those of closed files are next removed. It is twice the number that the last
    /// removal left, so the amortized cost is constant.
    prune_at: Cell<usize>,
    ready: RefCell<VecDeque<Rc<Item>>>,
    pub queue: WaitQueue,
}

impl Stream for Rc<Epoll> {
    fn kind(&self) -> StreamKind {
        StreamKind::Anonymous("[eventpoll]")
    }
}

impl Pollable for Rc<Epoll> {
    /// An instance is readable if a listed item has events. As on Linux, polling it removes the items before the first
    /// such item from the ready list.
    fn events(&self) -> Events {
        let mut ready = self.ready.borrow_mut();
        while let Some(item) = ready.pop_front_if(|item| item.events() == 0) {
            item.is_listed.set(false);
        }
        if ready.is_empty() { 0 } else { IN }
    }

    /// A thread blocks only when it has emptied the ready list, and each item that joins the list is announced.
    fn announced_events(&self) -> Events {
        when(!self.ready.borrow().is_empty(), IN)
    }

    fn assert_invariants(&self) {
        let items = self.items.borrow();
        let ready = self.ready.borrow();
        let listed: BTreeSet<_> = ready.iter().map(Rc::as_ptr).collect();
        assert!(listed.len() == ready.len(), "an item is on the ready list of epoll twice");
        for ((Fd(fd), _), item) in items.iter() {
            let is_listed = listed.contains(&Rc::as_ptr(item));
            assert!(is_listed == item.is_listed.get(), "descriptor {fd} and the ready list of epoll disagree");
            // An edge-triggered item leaves the list although its events still hold.
            if !is_listed
                && item.wanted.get() & EPOLLET as Events == 0
                && let Some(file) = item.file.upgrade()
            {
                let events = with_aliases(file.announced_events()) & item.wanted.get();
                assert!(events == 0, "descriptor {fd} is ready, but is not on the ready list of epoll");
            }
        }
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
        if is_exclusive(event.events) {
            // epoll_ctl(2) allows this flag only with these others, and not for watching another instance.
            let allowed = IN | OUT | ERR | HUP | (libc::EPOLLWAKEUP | EPOLLET | EPOLLEXCLUSIVE) as Events;
            require(inner.is_none() && event.events & !allowed == 0, EINVAL)?;
        }
        if let Some(inner) = inner {
            require(!inner.reaches(self, MAX_DEPTH), ELOOP)?;
        }

        let mut items = self.items.borrow_mut();
        require(!items.contains_key(&(fd, Rc::as_ptr(file))), EEXIST)?;
        if items.len() >= self.prune_at.get() {
            items.retain(|_, item| item.file.strong_count() > 0);
            self.prune_at.set(2 * items.len());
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

    /// `EPOLL_CTL_MOD`. It can neither set `EPOLLEXCLUSIVE` nor change an item that has it.
    pub(crate) fn modify(&self, fd: Fd, file: &OpenFile, event: EpollEvent) -> Result<()> {
        require(!is_exclusive(event.events), EINVAL)?;
        let item = self.items.borrow().get(&(fd, file)).cloned().ok_or(ENOENT)?;
        require(!is_exclusive(item.wanted.get()), EINVAL)?;
        item.set(event);
        Ok(())
    }

    /// `EPOLL_CTL_DEL`. The item leaves the ready list when a wait next looks at it.
    pub(crate) fn delete(&self, fd: Fd, file: &OpenFile) -> Result<()> {
        let item = self.items.borrow_mut().remove(&(fd, file)).ok_or(ENOENT)?;
        item.wanted.set(0);
        Ok(())
    }

    /// Whether this instance is `other`, watches it directly or through further instances, or heads a chain of more
    /// than `depth` instances. In each case, `other` must not watch this instance.
    fn reaches(&self, other: &Epoll, depth: usize) -> bool {
        let items = self.items.borrow();
        let mut files = items.values().filter_map(|item| item.file.upgrade());
        let continues = |inner: &Rc<Epoll>| depth == 1 || inner.reaches(other, depth - 1);
        std::ptr::eq(self, other) || files.any(|file| file.downcast().is_some_and(continues))
    }

    /// Stores up to `most` events of the ready list in the caller's array, and returns their number.
    pub(crate) fn report(&self, memory: Memory, events_at: Ptr<EpollEvent>, most: usize) -> Result {
        let mut ready = self.ready.borrow_mut();
        let mut count = 0;
        // An item that goes back to the end of the list is not looked at again in this call.
        for _ in 0..ready.len() {
            if count == most {
                break;
            }
            let Some(item) = ready.front() else { break };
            let events = item.events();
            let wanted = item.wanted.get();
            if events != 0 {
                match memory.write(events_at.at(count).address, EpollEvent { events, data: item.data.get() }) {
                    // Like Linux's `ep_send_events`, report `EFAULT` only if no event has been stored.
                    Err(_) if count > 0 => break,
                    written => written?,
                }
                count += 1;
                if wanted & EPOLLONESHOT as Events != 0 {
                    item.wanted.set(0);
                }
            }

            let is_level_triggered = wanted & (EPOLLET | EPOLLONESHOT) as Events == 0;
            if events != 0 && is_level_triggered {
                ready.rotate_left(1);
            } else {
                item.is_listed.set(false);
                ready.pop_front();
            }
        }
        Ok(count)
    }
}
