//! The state that all address spaces of a run share, and the switch from one address space to another.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::fork::LoadedExecutable;
use super::host_pages::HostPages;
use super::memory_files;
use crate::arch;
use crate::banks::{Parking, Window};
use crate::base::LoadError;

thread_local! {
    /// The registry, while this thread has address spaces.
    static HELD: RefCell<Weak<Registry>> = const { RefCell::new(Weak::new()) };
    /// The address space whose banks are shown.
    static CURRENT: Cell<SpaceId> = const { Cell::new(SpaceId::NONE) };
    /// The address space that was created last. Ids are never reused.
    static LAST: Cell<SpaceId> = const { Cell::new(SpaceId::NONE) };
}

/// All address spaces of the process, and what they share. Their addresses are fixed, so only one thread can have a
/// registry at a time, and the others wait until its last address space is gone.
pub(crate) struct Registry {
    /// The indices of the slots that belong to an address space.
    pub(super) slots: RefCell<BTreeSet<usize>>,
    /// The executables with fixed addresses that have been started.
    pub(super) loaded: RefCell<Vec<Rc<LoadedExecutable>>>,
    spaces: RefCell<BTreeMap<SpaceId, Rc<HostPages>>>,
    parking: OnceCell<Result<Rc<Parking>, LoadError>>,
    common_window: OnceCell<Rc<Window>>,
    ticks: arch::Ticks,
    /// This field comes last, so that the lock is released only after all pages are unmapped.
    _lock: MutexGuard<'static, ()>,
}

impl Registry {
    /// Returns the registry of this thread. If it has none, this waits until no other thread has one, and creates it.
    pub(super) fn take(interrupt: Option<i32>) -> Result<Rc<Registry>, LoadError> {
        static LOCK: Mutex<()> = Mutex::new(());
        if let Some(registry) = HELD.with_borrow(Weak::upgrade) {
            return Ok(registry);
        }
        let lock = LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        platform::snapshot::call_in_children(restore_after_fork);
        let registry = Rc::new(Registry {
            slots: RefCell::default(),
            loaded: RefCell::default(),
            spaces: RefCell::default(),
            parking: OnceCell::new(),
            common_window: OnceCell::new(),
            // SAFETY: only a thread with a registry runs programs, and the lock excludes all others until this registry
            // is dropped.
            ticks: unsafe { arch::prepare_thread(interrupt) }?,
            _lock: lock,
        });
        HELD.set(Rc::downgrade(&registry));
        Ok(registry)
    }

    /// Creates a window. The first call also creates the parking area, so only a run that switches banks depends on the
    /// features of the host that this needs.
    pub(super) fn new_window(&self) -> Result<Rc<Window>, LoadError> {
        let parking = self.parking.get_or_init(|| Parking::new().map(Rc::new)).clone()?;
        Ok(Window::new(parking))
    }

    /// The window of the common addresses.
    pub(super) fn common_window(&self) -> Result<Rc<Window>, LoadError> {
        let window = self.new_window()?;
        Ok(self.common_window.get_or_init(|| window).clone())
    }

    /// Why the host cannot switch banks, if the run has tried to.
    pub(super) fn parking_error(&self) -> Option<LoadError> {
        self.parking.get()?.as_ref().err().cloned()
    }

    pub(super) fn add(&self, pages: Rc<HostPages>) -> SpaceId {
        let id = SpaceId(LAST.get().0 + 1);
        LAST.set(id);
        self.spaces.borrow_mut().insert(id, pages);
        id
    }

    pub(super) fn remove(&self, id: SpaceId) {
        self.spaces.borrow_mut().remove(&id);
        CURRENT.set(SpaceId::NONE);
    }
}

/// Gives the child of a snapshot what fork(2) does not inherit, or would share with the parent. Returns whether that
/// has worked.
fn restore_after_fork() -> bool {
    if memory_files::unshare().is_err() {
        return false;
    }
    let Some(registry) = HELD.with_borrow(Weak::upgrade) else { return true };
    let has_pagemap = match registry.parking.get() {
        Some(Ok(parking)) => parking.reopen_pagemap().is_ok(),
        Some(Err(_)) | None => true,
    };
    has_pagemap && registry.ticks.restart().is_ok()
}

/// Identifies an address space among all that its thread has ever created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpaceId(u64);

impl SpaceId {
    /// The id that no address space has.
    const NONE: SpaceId = SpaceId(0);

    fn pages(self) -> Option<Rc<HostPages>> {
        HELD.with_borrow(Weak::upgrade)?.spaces.borrow().get(&self).cloned()
    }

    /// Puts the mappings of this address space at their addresses. Returns false if it no longer exists.
    #[inline(always)]
    pub(crate) fn enter(self) -> bool {
        CURRENT.get() == self || self.switch()
    }

    #[inline(never)]
    fn switch(self) -> bool {
        let Some(pages) = self.pages() else { return false };
        pages.show();
        CURRENT.set(self);
        true
    }

    /// Whether these are common addresses that the address space has claimed.
    pub(super) fn has_claimed(self, range: Range<usize>) -> bool {
        self.pages().is_some_and(|pages| pages.common.get().is_some_and(|bank| bank.has_claimed(&range)))
    }

    /// Handles a page fault in a range of this address space, which must be entered. It maps deferred memory, and for a
    /// store it copies the pages that a fork has left shared. Returns whether the access should be repeated.
    #[cold]
    pub(crate) fn handle_fault(self, range: Range<usize>, is_store: bool) -> bool {
        let Some(pages) = self.pages() else { return false };
        if range.is_empty() {
            return false;
        }
        let has_mapped = pages.map_deferred(&range);
        let has_copied = is_store && pages.copy_on_write(&range);
        has_mapped || has_copied
    }
}
