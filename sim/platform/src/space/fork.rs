//! The address spaces that share their addresses with others, and so have [banks](crate::banks).

use std::cell::OnceCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use super::turn::Banks;
use super::{AddressSpace, Memory, Text};
use crate::banks::Bank;
use crate::base::{ADDRESSES, Area, FIXED, LoadError, OnFork};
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
        if self.banks.forked.get().is_none() {
            let bank = Bank::new(self.regions.turn.new_window()?);
            bank.show();
            bank.attach(&ADDRESSES, &self.areas);
            _ = self.banks.forked.set(bank);
        }
        let fork = |bank: &OnceCell<Rc<Bank>>| bank.get().map_or_else(OnceCell::new, |bank| bank.fork().into());
        let banks = Rc::new(Banks { fixed: fork(&self.banks.fixed), forked: fork(&self.banks.forked) });
        let mut child = AddressSpace {
            memory: Memory { space: self.regions.turn.add(banks.clone()), ..self.memory },
            banks,
            regions: self.regions.clone(),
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

    /// Changes what later children get of some pages. Fails with `ENOMEM` if they have a hole.
    pub fn set_on_fork(&mut self, address: usize, len: usize, change: impl Fn(&mut OnFork)) -> Result<(), i32> {
        if let Some(range) = self.mapped(address, len)? {
            self.update(&range, |area| change(&mut area.on_fork));
        }
        Ok(())
    }

    /// Gives this address space an executable with fixed addresses. `load` maps it, once in a run. All its processes
    /// begin as forks of that, so they share its code, and a switch between two of them moves only their data.
    pub(crate) fn load_fixed(
        &mut self,
        file: &Arc<MappedFile>,
        load: impl FnOnce(&mut AddressSpace) -> Result<(), LoadError>,
    ) -> Result<(), LoadError> {
        let turn = self.regions.turn.clone();
        let known = turn.loaded.borrow().iter().find(|loaded| Arc::ptr_eq(&loaded.file, file)).cloned();
        let bank = match &known {
            Some(loaded) => loaded.bank.fork(),
            None => Bank::new(turn.fixed_window()?),
        };
        self.enter();
        bank.show();
        assert!(self.banks.fixed.set(bank.clone()).is_ok(), "an address space has one executable");
        self.memory.has_fixed_addresses = true;
        if let Some(loaded) = known {
            self.areas.extend(loaded.areas.clone());
            self.texts.clone_from(&loaded.texts);
            return Ok(());
        }
        load(self)?;
        let areas = self.areas.overlapping(&FIXED).map(|(range, area)| (range.clone(), area.clone())).collect();
        let loaded = LoadedExecutable { file: file.clone(), bank: bank.fork(), areas, texts: self.texts.clone() };
        turn.loaded.borrow_mut().push(Rc::new(loaded));
        Ok(())
    }

    /// Changes the mappings of a range on the host and in the list of areas, so that no other process sees that.
    pub(super) fn change<T>(&mut self, range: &Range<usize>, change: impl FnOnce(&mut AddressSpace) -> T) -> T {
        let Some(bank) = self.banks.at(range.start).cloned() else { return change(self) };
        self.enter();
        let detached = bank.detach(range);
        let result = change(self);
        bank.attach(&detached, &self.areas);
        result
    }
}
