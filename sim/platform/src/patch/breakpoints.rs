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

use super::displaced::{Original, SLOT};
use crate::base::HLT;
use crate::breakpoints::{Access, AccessFilter, Breakpoint, Breakpoints, Selection};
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
    /// there. The keys are the addresses that the file states.
    fn add_selected_breakpoints(
        &mut self,
        selection: &Selection,
        mut wanted: BTreeMap<u64, Breakpoint>,
    ) -> Result<(), i32> {
        let Some(text) = self.texts.last() else { return Ok(()) };
        // A spin loop needs a breakpoint that lasts, so this replaces that of an access.
        let spin_loops = sites::named(&text.file, &selection.spin_loops);
        wanted.extend(spin_loops.into_iter().map(|address| (address, Breakpoint::SpinLoop)));
        if let Some(is_chosen) = &selection.synchronization {
            for site in text.file.synchronization_sites().iter().filter(|site| is_chosen(&site.name)) {
                let (name, is_in_go_library) = (Rc::from(&*site.name), site.is_in_go_library);
                wanted.insert(site.address, Breakpoint::Synchronization { name, is_in_go_library });
            }
        }
        let test_events = text.file.go_sites().into_iter().flat_map(|sites| &sites.test_events);
        wanted.extend(test_events.map(|(address, event)| (*address, Breakpoint::Test(*event))));
        let loaded = |(address, breakpoint)| Some((text.loaded_address(address)?, breakpoint));
        let (index, wanted) = (self.texts.len() - 1, wanted.into_iter().filter_map(loaded).collect());
        self.set_breakpoints_nearby(index, wanted)?;
        selection.functions.as_ref().map_or(Ok(()), |functions| self.set_entry_breakpoints(index, functions))
    }

    /// Like [`AddressSpace::set_selected_breakpoints`], for an executable. Only there do loads and stores get
    /// breakpoints, and are first calls announced: the libraries have little of interest, and every short-lived process
    /// would pay for all the rest.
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
        let (all, count) = (text.file.accesses(), text.file.accesses().len());
        let breakpoint = |(address, name)| {
            let first_byte = Original::at(self, text.loaded_address(address)?)?.first_byte();
            Some((address, Breakpoint::Access(Rc::new(Access { name, hits: Cell::new(0), first_byte }))))
        };
        let selected = all.select(|address| (filter.is_chosen)(address, count), &filter.named);
        Some(selected.into_iter().filter_map(breakpoint).collect())
    }

    /// Counts a hit of the breakpoint of a load or a store. After some hits it removes the breakpoint, and returns
    /// false. The caller must then ignore the hit, since a fork may or may not have such hits too, depending on whether
    /// it shares the page.
    pub fn pass_access(&self, address: usize, access: &Access) -> bool {
        if access.hits.get() == MAX_ACCESS_HITS {
            self.restore(address, access.first_byte);
            return false;
        }
        access.hits.update(|hits| hits + 1);
        true
    }

    /// Sets a breakpoint at the instruction of a [`Trap::Spin`](crate::loader::Trap::Spin). Returns false if that is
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
        let copies = self.find_near(first, wanted.len() * SLOT)?;
        self.set_breakpoints(text, wanted, copies)
    }

    /// Sets breakpoints in the text with this index, and maps their copies at a free range. An instruction that cannot
    /// be displaced gets none.
    pub(super) fn set_breakpoints(
        &mut self,
        text: usize,
        wanted: Vec<(usize, Breakpoint)>,
        copies: Range<usize>,
    ) -> Result<(), i32> {
        let (first, _) = wanted[0];
        let (mut code, mut breakpoints) = (Vec::new(), Breakpoints::clone(&self.texts[text].breakpoints));
        for (address, breakpoint) in wanted {
            let copy = copies.start + code.len();
            let Some(displaced) = Original::at(self, address).and_then(|it| it.displaced(copy)) else {
                continue;
            };
            code.extend(displaced);
            code.resize(code.len().next_multiple_of(SLOT), HLT);
            breakpoints.by_address.insert(address, (breakpoint, copy));
            breakpoints.by_copy.insert(copy, address);
        }
        self.mmap(MapRequest::fixed(copies.clone(), PROT_READ | PROT_EXEC), Source::Zeros)?;
        self.with_writable(copies.start, |memory| memory.write_bytes(copies.start, &code))?;
        breakpoints.mappings.push(copies.clone());
        let mut new = breakpoints.by_copy.range(copies).map(|(_, address)| *address);
        self.with_writable(first, |memory| new.try_for_each(|address| memory.write(address, HLT)))?;
        self.texts[text].breakpoints = Rc::new(breakpoints);
        Ok(())
    }

    /// The breakpoint of an instruction, and the address of its copy.
    fn find_breakpoint(&self, address: usize) -> Option<&(Breakpoint, usize)> {
        self.texts.iter().rfind(|text| text.range.contains(&address))?.breakpoints.by_address.get(&address)
    }

    /// The breakpoint of the instruction at an address.
    pub fn breakpoint_at(&self, address: usize) -> Option<&Breakpoint> {
        self.find_breakpoint(address).map(|(breakpoint, _)| breakpoint)
    }

    /// The address at which a thread goes on to pass a breakpoint.
    pub(crate) fn copy_of(&self, address: usize) -> Option<usize> {
        self.find_breakpoint(address).map(|(_, copy)| *copy)
    }

    /// The address of the instruction whose copy begins at this address.
    pub(crate) fn original_of(&self, copy: usize) -> Option<usize> {
        self.texts.iter().find_map(|text| text.breakpoints.by_copy.get(&copy).copied())
    }
}
