//! Breakpoints that remove themselves at their first hit.
//!
//! The code of a measured executable is mapped from a copy in memory, in which each block begins with `hlt`. The first
//! hit of a block restores its byte in that copy. All processes and all later runs map the same pages, so a block
//! traps once, and then runs at full speed.
//!
//! The thread repeats the instruction without returning to the caller of the loader, and the program's list of
//! mappings stays the same. So a run notices nothing, unless its program reads its own instructions as data.

use std::any::Any;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicU64};

use libc::{PROT_READ, PROT_WRITE};
use object::LittleEndian as Le;
use object::elf::PF_X;
use object::read::elf::ProgramHeader;
use platform::code::{CodeMeter, Measured, ReachedBlocks, ReachedCode};

use super::{blocks, hash_of};
use crate::base::{HLT, LoadError, PAGE, memory_file};
use crate::elf::MappedFile;

/// The breakpoints of all blocks of one executable.
pub(crate) struct OneShots {
    file: Arc<MappedFile>,
    hash: String,
    /// The copy from which the code is mapped. It has holes in place of the other segments.
    pub copy: File,
    /// The address of the simulator's own, writable mapping of the copy.
    address: usize,
    /// The link-time address of each block, in ascending order.
    starts: Vec<u64>,
    /// One bit for each block that has been hit.
    hits: Vec<AtomicU64>,
}

impl OneShots {
    /// The breakpoints with which a meter measures an executable. The first call for a file decodes all of its code.
    pub(crate) fn of(meter: &CodeMeter, file: &Arc<MappedFile>) -> Result<Arc<OneShots>, LoadError> {
        let mut all = meter.executables();
        let mut own = all.iter().filter_map(|known| Arc::<dyn Any + Send + Sync>::downcast(known.clone()).ok());
        if let Some(known) = own.find(|known: &Arc<OneShots>| Arc::ptr_eq(&known.file, file)) {
            return Ok(known);
        }
        let new = Arc::new(OneShots::new(file)?);
        all.push(new.clone());
        Ok(new)
    }

    fn new(file: &Arc<MappedFile>) -> Result<OneShots, LoadError> {
        let elf = file.elf()?;
        let original = file.bytes();
        let starts = Vec::from_iter(blocks::blocks(file, &blocks::functions(file)).into_iter().map(|it| it.start));

        let denied = |error| LoadError::denied("a shared mapping of a memfd_create file for --coverage", &error);
        let copy = memory_file().map_err(denied)?;
        copy.set_len(original.len() as u64).map_err(denied)?;
        // SAFETY: without `MAP_FIXED`, the kernel chooses addresses that are not in use.
        let address = unsafe {
            libc::mmap(0 as _, original.len(), PROT_READ | PROT_WRITE, libc::MAP_SHARED, copy.as_raw_fd(), 0)
        };
        if address == libc::MAP_FAILED {
            return Err(denied(io::Error::last_os_error()));
        }
        // SAFETY: the new mapping has this length, and nothing else refers to it yet.
        let bytes = unsafe { std::slice::from_raw_parts_mut(address.cast::<u8>(), original.len()) };

        // Programs map whole pages, so the copy also needs the bytes around each executable segment.
        for load in elf.loads().filter(|load| load.p_flags(Le) & PF_X == PF_X) {
            let start = load.p_offset(Le) as usize;
            let len = load.p_filesz(Le) as usize;
            let end = (start + len).next_multiple_of(PAGE).min(original.len());
            let pages = (start - start % PAGE).min(end)..end;
            bytes[pages.clone()].copy_from_slice(&original[pages]);
        }
        for offset in starts.iter().filter_map(|start| elf.offset_of(*start)) {
            bytes[offset as usize] = HLT;
        }

        let hits = (0..starts.len().div_ceil(u64::BITS as usize)).map(|_| AtomicU64::new(0)).collect();
        Ok(OneShots { file: file.clone(), hash: hash_of(file), copy, address: address as usize, starts, hits })
    }

    /// The breakpoint of the block that begins at an offset in the file.
    pub(crate) fn at(&self, offset: u64) -> Option<OneShot<'_>> {
        let address = self.file.elf().ok()?.address_of(offset)?;
        let block = self.starts.binary_search(&address).ok()?;
        Some(OneShot { all: self, block, offset: offset as usize })
    }
}

impl Measured for OneShots {
    fn reached(&self) -> ReachedCode {
        let bits = self.hits.iter().map(|word| word.load(Relaxed)).collect();
        let blocks = ReachedBlocks { path: self.file.path().to_owned(), bits };
        ReachedCode { executables: BTreeMap::from([(self.hash.clone(), blocks)]) }
    }
}

impl Drop for OneShots {
    fn drop(&mut self) {
        // SAFETY: this value owns the mapping, and no borrow of it is left.
        unsafe { libc::munmap(self.address as _, self.file.bytes().len()) };
    }
}

/// The breakpoint of one block, which may have been removed.
pub(crate) struct OneShot<'a> {
    all: &'a OneShots,
    block: usize,
    /// The offset of its instruction in the file.
    offset: usize,
}

impl OneShot<'_> {
    /// The byte that the breakpoint replaces.
    pub(crate) fn original(&self) -> u8 {
        self.all.file.bytes()[self.offset]
    }

    /// Records the hit, and restores the instruction in the copy. That reaches all processes, except those that have a
    /// private version of the page.
    pub(crate) fn remove(&self) {
        const BITS: usize = u64::BITS as usize;
        let original = self.original();
        self.all.hits[self.block / BITS].fetch_or(1 << (self.block % BITS), Relaxed);
        // SAFETY: the mapping is as long as the file, which has this offset. Since `OneShots::new` has returned, the
        // simulator accesses the mapping only by these atomic stores.
        unsafe { AtomicU8::from_ptr((self.all.address + self.offset) as *mut u8) }.store(original, Relaxed);
    }
}
