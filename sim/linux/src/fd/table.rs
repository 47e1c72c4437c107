//! The file descriptor table of a process, which maps numbers to open file descriptions.

use std::ops::Range;
use std::rc::Rc;

use super::OpenFile;
use crate::abi::errno::{EBADF, EMFILE};
use crate::abi::{Fd, Result};

/// An entry of the table.
#[derive(Clone)]
pub(crate) struct Descriptor {
    pub file: Rc<OpenFile>,
    /// `FD_CLOEXEC`.
    pub closes_on_exec: bool,
}

impl Descriptor {
    /// A descriptor that is opened with these flags, of which only `O_CLOEXEC` concerns it.
    pub(crate) fn new(file: Rc<OpenFile>, flags: i32) -> Descriptor {
        Descriptor { file, closes_on_exec: flags & libc::O_CLOEXEC != 0 }
    }
}

/// The descriptors of a process, by number.
#[derive(Clone, Default)]
pub(crate) struct Descriptors {
    entries: Vec<Option<Descriptor>>,
    /// A hint that speeds up the search for a free number: all lower numbers are in use.
    first_free: usize,
}

impl Descriptors {
    #[inline]
    pub(crate) fn get(&mut self, Fd(number): Fd) -> Result<&mut Descriptor> {
        self.entries.get_mut(number as usize).and_then(Option::as_mut).ok_or(EBADF)
    }

    /// The lowest free number of a range.
    pub(crate) fn lowest_free(&mut self, numbers: Range<usize>) -> Result<Fd> {
        let is_free = |number: &usize| self.entries.get(*number).is_none_or(Option::is_none);
        let number = (numbers.start.max(self.first_free)..numbers.end).find(is_free).ok_or(EMFILE)?;
        // A search that began above the hint says nothing about the numbers that it skipped.
        if numbers.start <= self.first_free {
            self.first_free = number;
        }
        Ok(Fd(number as i32))
    }

    /// Sets a descriptor, and returns the one that had its number.
    pub(crate) fn replace(&mut self, Fd(number): Fd, descriptor: Descriptor) -> Option<Descriptor> {
        self.entries.resize(self.entries.len().max(number as usize + 1), None);
        self.entries[number as usize].replace(descriptor)
    }

    pub(crate) fn remove(&mut self, Fd(number): Fd) -> Result<Descriptor> {
        let removed = self.entries.get_mut(number as usize).and_then(Option::take).ok_or(EBADF)?;
        self.first_free = self.first_free.min(number as usize);
        Ok(removed)
    }

    /// The descriptors that have `FD_CLOEXEC`.
    pub(crate) fn closing_on_exec(&self) -> Vec<Fd> {
        let entries = (0..).zip(&self.entries);
        entries.filter_map(|(number, entry)| entry.as_ref()?.closes_on_exec.then_some(Fd(number))).collect()
    }

    /// Checks the table, and the files in it.
    pub(crate) fn assert_invariants(&self) {
        let leading = self.entries.iter().take_while(|entry| entry.is_some()).count();
        assert!(self.first_free <= leading, "descriptor {leading} is free, but would not be used again");
        for file in self.files().filter_map(|(_, file)| file.pollable()) {
            file.assert_invariants();
        }
    }

    /// The open files, each with its descriptor.
    pub(crate) fn files(&self) -> impl Iterator<Item = (Fd, &OpenFile)> {
        (0..).zip(&self.entries).filter_map(|(number, entry)| Some((Fd(number), &*entry.as_ref()?.file)))
    }
}
