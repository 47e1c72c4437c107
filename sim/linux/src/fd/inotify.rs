//! inotify(7): queues of events about the files that a process watches. Watches are on inodes, as on Linux.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use libc::{IN_IGNORED, IN_ISDIR, IN_MASK_ADD, IN_MASK_CREATE, IN_ONESHOT, IN_Q_OVERFLOW};
use seedbed_core::base::wait_queue::{Events, IN, WaitQueue};
use seedbed_core::devices::disk::path_to_bytes;
use zerocopy::IntoBytes;

use super::stream::{CallingThread, Pollable, Stream, StreamKind, announce, when};
use crate::abi::errno::*;
use crate::abi::{Result, require};

/// The default of `/proc/sys/fs/inotify/max_queued_events`.
const MAX_QUEUED: usize = 16_384;

/// The size of `struct inotify_event` without its name. The name is padded to a multiple of that.
const HEADER: usize = 16;

/// The watch descriptor of `IN_Q_OVERFLOW`, which belongs to no watch.
const NO_WATCH: i32 = -1;

/// The inotify instances of a node.
#[derive(Default)]
pub(crate) struct Instances {
    all: RefCell<Vec<Weak<Inotify>>>,
    /// The last cookie that was issued. A cookie connects the `IN_MOVED_FROM` and the `IN_MOVED_TO` of one rename.
    cookie: Cell<u32>,
}

seedbed_core::node_local! {
    static INSTANCES: Rc<Instances> = Rc::default();
}

/// The file that an event is about, together with the name by which it was reached.
#[derive(Clone)]
pub(crate) struct AffectedFile {
    pub inode: u64,
    pub is_directory: bool,
    /// The inode of its directory, and its name there.
    pub entry: Option<(u64, String)>,
}

impl AffectedFile {
    /// `IN_ISDIR` for a directory, and otherwise 0.
    fn directory_flag(&self) -> u32 {
        if self.is_directory { IN_ISDIR } else { 0 }
    }
}

impl Instances {
    pub(crate) fn of_node() -> Rc<Instances> {
        INSTANCES.with(Rc::clone)
    }

    /// Whether no process of the node has created an instance, so that no call needs to report anything.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.all.borrow().is_empty()
    }

    pub(crate) fn create(&self) -> Rc<Inotify> {
        let instance = Rc::<Inotify>::default();
        self.all.borrow_mut().retain(|known| known.strong_count() > 0);
        self.all.borrow_mut().push(Rc::downgrade(&instance));
        instance
    }

    pub(crate) fn next_cookie(&self) -> u32 {
        self.cookie.update(|cookie| cookie.wrapping_add(1));
        self.cookie.get()
    }

    fn each(&self, act: impl Fn(&Inotify)) {
        let all = Vec::from_iter(self.all.borrow().iter().filter_map(Weak::upgrade));
        for instance in &all {
            act(instance);
        }
    }

    /// Reports an event to the watchers of a file's directory, and then to those of the file.
    pub(crate) fn notify(&self, subject: &AffectedFile, mask: u32) {
        self.notify_directory(subject, mask, 0);
        self.notify_file(subject, mask | subject.directory_flag());
    }

    /// Reports an event to the watchers of a file's directory.
    pub(crate) fn notify_directory(&self, subject: &AffectedFile, mask: u32, cookie: u32) {
        let mask = mask | subject.directory_flag();
        if let Some((directory, name)) = &subject.entry {
            self.each(|instance| instance.report(*directory, mask, cookie, name));
        }
    }

    /// Reports an event to the watchers of a file itself.
    pub(crate) fn notify_file(&self, subject: &AffectedFile, mask: u32) {
        self.each(|instance| instance.report(subject.inode, mask, 0, ""));
    }

    /// Reports that a file has lost its last name, and removes its watches.
    pub(crate) fn notify_deletion(&self, subject: &AffectedFile) {
        self.notify_file(subject, libc::IN_DELETE_SELF);
        self.each(|instance| instance.remove_watch_of(subject.inode));
    }
}

/// Reports the closing of an open file when it is dropped together with that file.
pub(crate) struct CloseNotice {
    pub instances: Rc<Instances>,
    pub subject: AffectedFile,
    /// `IN_CLOSE_WRITE` or `IN_CLOSE_NOWRITE`.
    pub mask: u32,
}

impl Drop for CloseNotice {
    fn drop(&mut self) {
        self.instances.notify(&self.subject, self.mask);
    }
}

#[derive(Clone, Copy)]
struct Watch {
    descriptor: i32,
    mask: u32,
}

/// An inotify instance.
#[derive(Default)]
pub(crate) struct Inotify {
    /// The watches, by the inode that each one watches.
    watches: RefCell<BTreeMap<u64, Watch>>,
    last_descriptor: Cell<i32>,
    /// The queued events, each encoded as a `struct inotify_event`.
    unread: RefCell<VecDeque<Vec<u8>>>,
    /// Whether `IN_Q_OVERFLOW` is among them.
    has_overflowed: Cell<bool>,
    queue: WaitQueue,
}

impl Inotify {
    /// inotify_add_watch(2). Returns the watch descriptor.
    pub(crate) fn add_watch(&self, inode: u64, mask: u32) -> Result<i32> {
        let mut watches = self.watches.borrow_mut();
        require(mask & IN_MASK_CREATE == 0 || !watches.contains_key(&inode), EEXIST)?;
        let watch = watches.entry(inode).or_insert_with(|| {
            self.last_descriptor.update(|last| last + 1);
            Watch { descriptor: self.last_descriptor.get(), mask: 0 }
        });
        // A second watch of an inode replaces the mask of the first, unless it has `IN_MASK_ADD`.
        if mask & IN_MASK_ADD == 0 {
            watch.mask = mask;
        } else {
            watch.mask |= mask;
        }
        Ok(watch.descriptor)
    }

    /// inotify_rm_watch(2).
    pub(crate) fn remove_watch(&self, descriptor: i32) -> Result<()> {
        let inode =
            self.watches.borrow().iter().find(|(_, watch)| watch.descriptor == descriptor).map(|(inode, _)| *inode);
        self.remove_watch_of(inode.ok_or(EINVAL)?);
        Ok(())
    }

    /// Removes the watch of an inode. As inotify(7) says, that queues `IN_IGNORED`, whatever the reason for the
    /// removal.
    fn remove_watch_of(&self, inode: u64) {
        let removed = self.watches.borrow_mut().remove(&inode);
        if let Some(watch) = removed {
            self.push(watch.descriptor, IN_IGNORED, 0, "");
        }
    }

    /// Queues an event if the instance watches the inode for it.
    fn report(&self, inode: u64, mask: u32, cookie: u32, name: &str) {
        let watch = self.watches.borrow().get(&inode).copied();
        if let Some(watch) = watch.filter(|watch| watch.mask & mask & libc::IN_ALL_EVENTS != 0) {
            self.push(watch.descriptor, mask, cookie, name);
            if watch.mask & IN_ONESHOT != 0 {
                self.remove_watch_of(inode);
            }
        }
    }

    fn push(&self, descriptor: i32, mask: u32, cookie: u32, name: &str) {
        let mut unread = self.unread.borrow_mut();
        if unread.len() < MAX_QUEUED {
            // Linux merges an event with the last unread one if the two are equal.
            let event = encode(descriptor, mask, cookie, name);
            if unread.back() != Some(&event) {
                unread.push_back(event);
            }
        } else if !self.has_overflowed.get() {
            // Linux has a single overflow event for each instance, which is queued again only after it has been read.
            self.has_overflowed.set(true);
            unread.push_back(encode(NO_WATCH, IN_Q_OVERFLOW, 0, ""));
        }
        drop(unread);
        announce(&self.queue, IN);
    }
}

/// Builds a `struct inotify_event`.
fn encode(descriptor: i32, mask: u32, cookie: u32, name: &str) -> Vec<u8> {
    let mut name = path_to_bytes(name);
    if !name.is_empty() {
        name.resize((name.len() + 1).next_multiple_of(HEADER), 0);
    }
    [[descriptor as u32, mask, cookie, name.len() as u32].as_bytes(), &name].concat()
}

impl Stream for Rc<Inotify> {
    fn kind(&self) -> StreamKind {
        StreamKind::Anonymous("inotify")
    }

    fn read(&self, _: &dyn CallingThread, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        let mut unread = self.unread.borrow_mut();
        let end = into.len() + limit;
        // A read returns only whole events, and fails if the buffer is too small for the first one.
        let first = unread.front().ok_or(EAGAIN)?;
        require(first.len() <= limit, EINVAL)?;
        while let Some(event) = unread.pop_front_if(|event| into.len() + event.len() <= end) {
            if event.starts_with(NO_WATCH.as_bytes()) {
                self.has_overflowed.set(false);
            }
            into.extend(event);
        }
        Ok(())
    }
}

impl Pollable for Rc<Inotify> {
    fn events(&self) -> Events {
        when(!self.unread.borrow().is_empty(), IN)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }

    fn readable_bytes(&self) -> Result {
        Ok(self.unread.borrow().iter().map(Vec::len).sum())
    }
}
