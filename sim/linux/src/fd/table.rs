//! The table of descriptors of a process.

use std::rc::Rc;

use super::OpenFile;
use crate::abi::Result;
use crate::abi::errno::{EBADF, EMFILE};

/// An entry of the table.
#[derive(Clone)]
pub(crate) struct Descriptor {
    pub file: Rc<OpenFile>,
    /// `FD_CLOEXEC`. Nothing depends on it, since there is no `exec`.
    pub closes_on_exec: bool,
}

impl Descriptor {
    /// A descriptor that is opened with these flags, of which only `O_CLOEXEC` concerns it.
    pub(crate) fn new(file: Rc<OpenFile>, flags: i32) -> Descriptor {
        Descriptor { file, closes_on_exec: flags & libc::O_CLOEXEC != 0 }
    }
}

/// The descriptors of a process, by number.
#[derive(Default)]
pub(crate) struct Descriptors(Vec<Option<Descriptor>>);

impl Descriptors {
    #[inline]
    pub(crate) fn get(&mut self, number: i32) -> Result<&mut Descriptor> {
        self.0.get_mut(number as usize).and_then(Option::as_mut).ok_or(EBADF)
    }

    /// Adds a descriptor under the lowest free number of a range, and returns that number.
    pub(crate) fn add(&mut self, mut numbers: std::ops::Range<usize>, descriptor: Descriptor) -> Result {
        let number = numbers.find(|&number| self.0.get(number).is_none_or(Option::is_none)).ok_or(EMFILE)?;
        self.replace(number, descriptor);
        Ok(number)
    }

    /// Sets a descriptor, and returns the one that had its number.
    pub(crate) fn replace(&mut self, number: usize, descriptor: Descriptor) -> Option<Descriptor> {
        self.0.resize(self.0.len().max(number + 1), None);
        self.0[number].replace(descriptor)
    }

    pub(crate) fn remove(&mut self, number: i32) -> Result<Descriptor> {
        self.0.get_mut(number as usize).and_then(Option::take).ok_or(EBADF)
    }

    /// The open files, each with the number of its descriptor.
    pub(crate) fn files(&self) -> impl Iterator<Item = (i32, &OpenFile)> {
        (0..).zip(&self.0).filter_map(|(number, entry)| Some((number, &*entry.as_ref()?.file)))
    }
}
