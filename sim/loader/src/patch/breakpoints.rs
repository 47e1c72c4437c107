//! Sets breakpoints, which stop a thread at an instruction of a program that was not built for the simulator.
//!
//! A breakpoint replaces the first byte of an instruction with `hlt`, which faults in user mode. Unlike `int3`, it
//! leaves the instruction pointer at the instruction, and a debugger that is attached to the simulator passes it on.
//! The thread continues in a copy of the instruction, as with the displaced stepping of gdb and of Linux's uprobes. The
//! code is therefore written only once, and processes can share it.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use libc::{PROT_EXEC, PROT_READ};

use super::displaced::{COPY_SIZE, Original};
use crate::base::HLT;
use crate::breakpoints::{Access, AccessFilter, Breakpoint, Breakpoints, Installed, Selection};
use crate::elf::sites;
use crate::space::{AddressSpace, MapRequest, Source};

/// The hits after which the breakpoint of a load or a store is removed. A loop that computes would otherwise take a
/// thousand times as long.
const MAX_ACCESS_HITS: u32 = 128;

impl AddressSpace {
    /// Sets the selected breakpoints in the library that was mapped last.
    pub(crate) fn set_selected_breakpoints(&mut self, selection: &Selection) -> Result<(), i32> {
        self.add_selected_breakpoints(selection, BTreeMap::new())
    }

    /// Sets the selected breakpoints in the code that was mapped last, together with those that are already wanted
    /// there. The keys of `wanted` are link-time addresses.
    fn add_selected_breakpoints(
        &mut self,
        selection: &Selection,
        mut wanted: BTreeMap<u64, Breakpoint>,
    ) -> Result<(), i32> {
        let Some(text) = self.texts.last() else { return Ok(()) };

        // An instruction has only one breakpoint, so each kind replaces the earlier ones. In particular, a spin loop
        // needs a permanent breakpoint, and that of an access is removed after some hits.
        for address in sites::named(&text.file, &selection.spin_loops) {
            wanted.insert(address, Breakpoint::SpinLoop);
        }
        if let Some(is_chosen) = &selection.synchronization {
            for site in text.file.synchronization_sites().iter().filter(|site| is_chosen(&site.name)) {
                let name = Rc::from(&*site.name);
                let is_in_go_library = site.is_in_go_library;
                wanted.insert(site.address, Breakpoint::Synchronization { name, is_in_go_library });
            }
        }
        if let Some(sites) = text.file.go_sites() {
            for &(address, event) in &sites.test_events {
                wanted.insert(address, Breakpoint::Test(event));
            }
        }

        let to_loaded = |(address, breakpoint)| Some((text.loaded_address(address)?, breakpoint));
        let loaded = wanted.into_iter().filter_map(to_loaded).collect();
        let index = self.texts.len() - 1;
        self.set_breakpoints_nearby(index, loaded)?;
        if let Some(functions) = &selection.functions {
            self.set_entry_breakpoints(index, functions)?;
        }
        Ok(())
    }

    /// Like [`AddressSpace::set_selected_breakpoints`], for an executable, which also gets the breakpoints of loads and
    /// stores, and those of first calls. Libraries do not: they have little of interest, and every short-lived process
    /// would pay for setting them.
    pub(crate) fn set_breakpoints_in_executable(&mut self, selection: &Selection) -> Result<(), i32> {
        let accesses = selection.accesses.as_ref().and_then(|filter| self.selected_accesses(filter));
        self.add_selected_breakpoints(selection, accesses.unwrap_or_default())?;
        match (self.texts.len().checked_sub(1), &selection.functions) {
            (Some(index), Some(functions)) => self.set_first_call_breakpoints(index, &functions.first_calls),
            _ => Ok(()),
        }
    }

    /// The breakpoints for the loads and stores that a filter chooses in the code that was mapped last.
    fn selected_accesses(&self, filter: &AccessFilter) -> Option<BTreeMap<u64, Breakpoint>> {
        let text = self.texts.last()?;
        let all = text.file.accesses();
        let count = all.len();
        let breakpoint = |(address, name)| {
            let first_byte = Original::at(self, text.loaded_address(address)?)?.first_byte();
            Some((address, Breakpoint::Access(Rc::new(Access { name, hits: Cell::new(0), first_byte }))))
        };
        let selected = all.select(|address| (filter.is_chosen)(address, count), &filter.named);
        Some(selected.into_iter().filter_map(breakpoint).collect())
    }

    /// Counts a hit of the breakpoint of a load or a store, and returns whether the hit is to take effect.
    ///
    /// Once the limit of hits is reached, this removes the breakpoint and returns false. The caller must ignore such a
    /// hit: whether a fork has one too depends on whether it still shares the page, which must not affect the run.
    pub fn pass_access(&self, address: usize, access: &Access) -> bool {
        if access.hits.get() == MAX_ACCESS_HITS {
            self.restore_byte(address, access.first_byte);
            return false;
        }
        access.hits.update(|hits| hits + 1);
        true
    }

    /// Sets a breakpoint at the instruction of a [`Trap::Spin`](crate::Trap::Spin). Returns false if that is
    /// not code of a file, since a just-in-time compiler may move or replace its own.
    pub fn break_spin_loop(&mut self, address: usize) -> Result<bool, i32> {
        if let Some(text) = self.texts.iter().rposition(|text| text.range.contains(&address)) {
            self.set_breakpoints_nearby(text, vec![(address, Breakpoint::SpinLoop)])?;
        }
        Ok(self.breakpoint_at(address).is_some())
    }

    /// Sets breakpoints whose copies are near enough to reach the operands of their instructions.
    fn set_breakpoints_nearby(&mut self, text: usize, wanted: Vec<(usize, Breakpoint)>) -> Result<(), i32> {
        let Some(&(first, _)) = wanted.first() else { return Ok(()) };
        let copies = self.find_near(first, wanted.len() * COPY_SIZE)?;
        self.set_breakpoints(text, wanted, copies)
    }

    /// Sets breakpoints in the text with this index, and maps the copies of their instructions at the free range
    /// `copies`. An instruction that cannot be displaced gets no breakpoint. `wanted` must not be empty.
    pub(super) fn set_breakpoints(
        &mut self,
        text: usize,
        wanted: Vec<(usize, Breakpoint)>,
        copies: Range<usize>,
    ) -> Result<(), i32> {
        let (first, _) = wanted[0];
        // Forks may share the table, so a clone of it is changed.
        let mut breakpoints = Breakpoints::clone(&self.texts[text].breakpoints);
        let mut code = Vec::new();
        for (address, breakpoint) in wanted {
            let copy = copies.start + code.len();
            let Some(displaced) = Original::at(self, address).and_then(|it| it.displaced(copy)) else {
                continue;
            };
            code.extend(displaced);
            code.resize(code.len().next_multiple_of(COPY_SIZE), HLT);
            breakpoints.by_address.insert(address, Installed { breakpoint, copy });
            breakpoints.by_copy.insert(copy, address);
        }

        self.mmap(MapRequest::fixed(copies.clone(), PROT_READ | PROT_EXEC), Source::Zeros)?;
        self.with_writable(copies.start, |memory| memory.write_bytes(copies.start, &code))?;
        breakpoints.mappings.push(copies.clone());

        let new_addresses = breakpoints.by_copy.range(copies).map(|(_, address)| *address);
        self.write_hlt(first, new_addresses)?;
        self.texts[text].breakpoints = Rc::new(breakpoints);
        Ok(())
    }

    fn find_breakpoint(&self, address: usize) -> Option<&Installed> {
        self.text_at(address)?.breakpoints.by_address.get(&address)
    }

    /// The breakpoint of the instruction at an address.
    pub fn breakpoint_at(&self, address: usize) -> Option<&Breakpoint> {
        self.find_breakpoint(address).map(|installed| &installed.breakpoint)
    }

    /// The address of the copy of an instruction that has a breakpoint. A thread continues there to pass it.
    pub(crate) fn copy_of(&self, address: usize) -> Option<usize> {
        self.find_breakpoint(address).map(|installed| installed.copy)
    }

    /// The address of the instruction whose copy begins at this address.
    pub(crate) fn original_of(&self, copy: usize) -> Option<usize> {
        self.texts.iter().find_map(|text| text.breakpoints.by_copy.get(&copy).copied())
    }
}
