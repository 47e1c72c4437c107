//! What all address spaces of a run share, and the switch from one of them to another.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rangemap::RangeSet;

use super::fork::LoadedExecutable;
use crate::arch;
use crate::banks::{Bank, Parking, Window};
use crate::base::{FIXED, LoadError};

thread_local! {
    static HELD: RefCell<Weak<Turn>> = const { RefCell::new(Weak::new()) };
    /// The address space whose banks are shown, and the one that was created last.
    static CURRENT: Cell<SpaceId> = const { Cell::new(SpaceId::NONE) };
    static LAST: Cell<SpaceId> = const { Cell::new(SpaceId::NONE) };
}

/// The right of one thread to have address spaces. Addresses are fixed, so other threads wait until its last address
/// space is gone.
pub(crate) struct Turn {
    /// The slots and the parts of the pool that belong to an address space.
    pub(super) taken: RefCell<RangeSet<usize>>,
    /// The executables with fixed addresses that have been started.
    pub(super) loaded: RefCell<Vec<Rc<LoadedExecutable>>>,
    spaces: RefCell<BTreeMap<SpaceId, Rc<Banks>>>,
    parking: OnceCell<Result<Rc<Parking>, LoadError>>,
    fixed_window: OnceCell<Rc<Window>>,
    _ticks: arch::Ticks,
    /// It comes last, so that it is released when all pages are unmapped.
    _lock: MutexGuard<'static, ()>,
}

impl Turn {
    pub(super) fn take(interrupt: Option<i32>) -> Result<Rc<Turn>, LoadError> {
        static LOCK: Mutex<()> = Mutex::new(());
        if let Some(turn) = HELD.with_borrow(Weak::upgrade) {
            return Ok(turn);
        }
        let lock = LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        let turn = Rc::new(Turn {
            taken: RefCell::default(),
            loaded: RefCell::default(),
            spaces: RefCell::default(),
            parking: OnceCell::new(),
            fixed_window: OnceCell::new(),
            // SAFETY: this thread holds the lock.
            _ticks: unsafe { arch::prepare_thread(interrupt) }?,
            _lock: lock,
        });
        HELD.set(Rc::downgrade(&turn));
        Ok(turn)
    }

    /// A new window. Only a run that has one depends on what the host must offer for that.
    pub(super) fn new_window(&self) -> Result<Rc<Window>, LoadError> {
        self.parking.get_or_init(|| Parking::new().map(Rc::new)).clone().map(Window::new)
    }

    /// The window of the executables with fixed addresses.
    pub(super) fn fixed_window(&self) -> Result<Rc<Window>, LoadError> {
        let window = self.new_window()?;
        Ok(self.fixed_window.get_or_init(|| window).clone())
    }

    pub(super) fn add(&self, banks: Rc<Banks>) -> SpaceId {
        LAST.set(SpaceId(LAST.get().0 + 1));
        self.spaces.borrow_mut().insert(LAST.get(), banks);
        LAST.get()
    }

    pub(super) fn remove(&self, id: SpaceId) {
        self.spaces.borrow_mut().remove(&id);
        CURRENT.set(SpaceId::NONE);
    }
}

/// The banks of an address space. Most have none.
#[derive(Default)]
pub(super) struct Banks {
    /// For the addresses of its executable, if those are fixed.
    pub fixed: OnceCell<Rc<Bank>>,
    /// For all other addresses, once it has forked or if it is a child.
    pub forked: OnceCell<Rc<Bank>>,
}

impl Banks {
    pub(super) fn at(&self, address: usize) -> Option<&Rc<Bank>> {
        if address < FIXED.end { self.fixed.get() } else { self.forked.get() }
    }
}

/// Tells an address space from all others of its thread, also from those that are gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpaceId(u64);

impl SpaceId {
    /// The id that no address space has.
    const NONE: SpaceId = SpaceId(0);

    fn banks(self) -> Option<Rc<Banks>> {
        HELD.with_borrow(Weak::upgrade)?.spaces.borrow().get(&self).cloned()
    }

    /// Makes the addresses of this address space show its memory. Returns false if it is gone.
    #[inline(always)]
    pub(crate) fn enter(self) -> bool {
        CURRENT.get() == self || self.switch()
    }

    #[inline(never)]
    fn switch(self) -> bool {
        let Some(banks) = self.banks() else { return false };
        [&banks.fixed, &banks.forked].into_iter().filter_map(OnceCell::get).for_each(Bank::show);
        CURRENT.set(self);
        true
    }

    /// Copies the pages of a range that the address space, which must be entered, still shares with another one after a
    /// fork. Returns whether there were any, and so whether a store that has faulted should be repeated.
    #[cold]
    pub(crate) fn copy_on_write(self, range: Range<usize>) -> bool {
        self.banks().is_some_and(|banks| banks.at(range.start).is_some_and(|bank| bank.copy_on_write(&range)))
    }
}
