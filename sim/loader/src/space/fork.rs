//! The address spaces that share their addresses with others, and so have [banks](crate::banks).

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use super::{AddressSpace, Memory, Text};
use crate::banks::Bank;
use crate::base::{Area, FIXED, LoadError, OnFork, SLOTTED, intersection, simulator_executable, simulator_libraries};
use crate::elf::MappedFile;

/// An executable with fixed addresses, as it is before its first instruction.
pub(super) struct LoadedExecutable {
    file: Arc<MappedFile>,
    bank: Rc<Bank>,
    areas: Vec<(Range<usize>, Area)>,
    texts: Vec<Text>,
}

impl AddressSpace {
    /// A copy with the same addresses, as fork(2) makes it. Private memory is copied when either side first changes it,
    /// up to some megabytes at a time.
    ///
    /// # Errors
    ///
    /// If the host is older than Linux 5.13, or has no `/proc`.
    pub fn fork(&mut self) -> Result<AddressSpace, LoadError> {
        self.enter();
        // A slot needs no bank until its first fork.
        if self.pages.forked.get().is_none() {
            let bank = Bank::new(self.slot.registry.new_window()?);
            bank.show();
            bank.claim(self.slot.range.clone());
            self.pages.attach(&bank, &self.slot.range, &self.areas);
            _ = self.pages.forked.set(bank);
        }

        let pages = Rc::new(self.pages.fork());
        let mut child = AddressSpace {
            memory: Memory { space: self.slot.registry.add(pages.clone()), ..self.memory },
            pages,
            slot: self.slot.clone(),
            areas: self.areas.clone(),
            cursor: self.cursor,
            texts: self.texts.clone(),
            layout: self.layout.clone(),
            selection: self.selection.clone(),
        };

        for (range, area) in self.areas() {
            if area.on_fork.is_omitted {
                child.munmap(range.start, range.len()).expect("the area is mapped");
            } else if area.on_fork.is_wiped {
                child.discard(range.start, range.len()).expect("the area is mapped");
            }
        }
        Ok(child)
    }

    /// Changes how later children inherit some pages. Fails with `ENOMEM` if any of the pages is not mapped.
    pub fn set_on_fork(&mut self, address: usize, len: usize, change: impl Fn(&mut OnFork)) -> Result<(), i32> {
        if let Some(range) = self.mapped(address, len)? {
            self.update(&range, |area| change(&mut area.on_fork));
        }
        Ok(())
    }

    /// Gives this address space an executable with fixed addresses.
    ///
    /// `load` maps the executable, and is called only for its first start in a run. The result is kept as a template.
    /// All processes of the executable begin as forks of that template, so they share its code, and a switch between
    /// two of them moves only their data.
    pub(crate) fn load_fixed(
        &mut self,
        file: &Arc<MappedFile>,
        load: impl FnOnce(&mut AddressSpace) -> Result<(), LoadError>,
    ) -> Result<(), LoadError> {
        let registry = self.slot.registry.clone();
        let known = registry.loaded.borrow().iter().find(|loaded| Arc::ptr_eq(&loaded.file, file)).cloned();
        let bank = match &known {
            Some(loaded) => loaded.bank.fork(),
            None => Bank::new(registry.common_window()?),
        };
        self.enter();
        bank.show();
        bank.claim(FIXED);
        let is_first = self.pages.common.set(bank.clone()).is_ok();
        assert!(is_first, "the executable is the first to get common addresses");
        self.memory.has_fixed_addresses = true;

        if let Some(loaded) = known {
            self.areas.extend(loaded.areas.clone());
            self.texts.clone_from(&loaded.texts);
            return Ok(());
        }

        load(self)?;
        let areas = self.areas.overlapping(&FIXED).map(|(range, area)| (range.clone(), area.clone())).collect();
        let loaded = LoadedExecutable { file: file.clone(), bank: bank.fork(), areas, texts: self.texts.clone() };
        registry.loaded.borrow_mut().push(Rc::new(loaded));
        Ok(())
    }

    /// Claims a range of common addresses, which moves the mappings of other processes out of it. A range in the slot
    /// needs no claim.
    ///
    /// Fails with `ENOSYS` if the host cannot switch banks, and with `EADDRINUSE` if Linux has put the simulator at
    /// these addresses, which takes unusual settings.
    pub(super) fn claim(&self, range: &Range<usize>) -> Result<(), i32> {
        if SLOTTED.contains(&range.start) {
            return Ok(());
        }
        if [simulator_executable(), simulator_libraries()].iter().any(|own| !intersection(own, range).is_empty()) {
            return Err(libc::EADDRINUSE);
        }

        let window = self.slot.registry.common_window().map_err(|_| libc::ENOSYS)?;
        self.enter();
        let bank = self.pages.common.get_or_init(|| Bank::new(window));
        bank.show();
        bank.claim(range.clone());
        Ok(())
    }

    /// Why the host cannot switch banks, if the run has tried to. That is then the real cause of an error for which
    /// [`is_denial`](crate::is_denial) holds.
    pub fn host_error(&self) -> Option<LoadError> {
        self.slot.registry.parking_error()
    }

    /// Runs `change`, which may alter the mappings of a claimed range on the host and in the list of areas.
    ///
    /// If the range is in a bank, its segments are unshared before, so that no other process sees the change. They are
    /// rebuilt from the areas afterwards.
    pub(super) fn change<T>(&mut self, range: &Range<usize>, change: impl FnOnce(&mut AddressSpace) -> T) -> T {
        let Some(bank) = self.pages.bank_at(range.start).cloned() else { return change(self) };
        self.enter();
        let detached = bank.detach(range);
        let result = change(self);
        self.pages.attach(&bank, &detached, &self.areas);
        result
    }
}
