//! The address space of a process: mmap(2) and its relatives, within ranges of this process.
//!
//! Each address space has a slot, in which the simulator places its mappings. An address there depends only on the slot
//! and on the program's own calls, so it is the same in every run and under any layout of the simulator. A mapping gets
//! [common](crate::base::COMMON) addresses if it asks for them, or if it is too large for the slot. Errors are Linux's
//! numbers.
//!
//! | file | contents |
//! |---|---|
//! | `slot` | the range that an address space has to itself and its forks |
//! | `placement` | chooses the addresses of a mapping |
//! | `mmap` | the system calls |
//! | `host_pages` | how the host holds the pages: in banks, or not at all until they are used |
//! | `memory` | reads and writes through a program's pointers, which may be bad |
//! | `text` | the code that was mapped from files |
//! | `fork` | the address spaces that share their addresses: forks, and the users of common addresses |
//! | `memory_files` | gives the child of a snapshot its own copies of the memory that programs share |
//! | `registry` | what all address spaces of a run share, and the switch between them |

mod fork;
mod host_pages;
mod memory;
mod memory_files;
mod mmap;
mod placement;
mod registry;
mod slot;
#[cfg(test)]
mod tests;
mod text;

use std::ops::Range;
use std::rc::Rc;

use host_pages::HostPages;
pub use memory::{BadAddress, Memory, Plain};
pub use mmap::{MapRequest, Source};
use placement::Cursor;
use rangemap::RangeMap;
pub(crate) use registry::Registry;
pub use registry::SpaceId;
pub use slot::SLOTS;
use slot::Slot;
pub(crate) use text::Text;

use crate::base::{Area, Backing, LoadError, PAGE, intersection};
use crate::breakpoints::Selection;

/// Where the start of a program has put its parts.
#[derive(Clone, Default)]
pub(crate) struct Layout {
    /// From the start of the heap to the program break.
    pub heap: Range<usize>,
    /// The highest address to which the program break can move.
    pub heap_limit: usize,
    /// The addresses above the stack, in which small anonymous mappings lie without gaps, as all mappings do on Linux.
    /// The host can then keep them and the top of the stack in one mapping, and a switch of banks moves only that.
    pub dense: Range<usize>,
    /// See [`AddressSpace::linker`].
    pub linker: Range<usize>,
    /// The strings of the arguments. Those of the environment follow them.
    pub arguments: Range<usize>,
    /// See [`AddressSpace::auxiliary_vector`].
    pub auxiliary_vector: Rc<[u8]>,
    /// A mapping with `PROT_NONE` is placed elsewhere if its hint is a common address below this one. It is 0 unless
    /// the program is known to work without these addresses.
    pub ignores_hints_below: usize,
    /// See [`AddressSpace::has_atomic_sites`].
    pub has_atomic_sites: bool,
}

/// The memory of one process. Dropping it unmaps all of it, and runs none of its code.
pub struct AddressSpace {
    memory: Memory,
    /// This field precedes `slot`, so that the pages are dropped before the slot in which they lie.
    pages: Rc<HostPages>,
    slot: Rc<Slot>,
    /// The mappings as the program sees them, and the reserved ranges.
    areas: RangeMap<usize, Area>,
    /// Where the search for a free range may begin.
    cursor: Cursor,
    /// The mappings of code, in the order in which they were made. The executable comes first.
    pub(crate) texts: Vec<Text>,
    pub(crate) layout: Layout,
    /// The breakpoints that libraries get when they are mapped.
    pub(crate) selection: Option<Rc<Selection>>,
}

impl AddressSpace {
    /// Creates an empty address space. It gets the first free slot of `slots`, which must be below [`SLOTS`], or
    /// another slot if all of those are taken. `random` shifts all addresses in the slot. The call blocks while another
    /// thread has address spaces.
    ///
    /// From now on the calling thread blocks asynchronous signals, except for `interrupt`. If that arrives while a
    /// program runs, [`Context::resume`](crate::Context::resume) returns. Otherwise it goes to the handler that
    /// was installed before.
    pub fn new(
        slots: impl Iterator<Item = usize>,
        random: u64,
        interrupt: Option<i32>,
    ) -> Result<AddressSpace, LoadError> {
        let exhausted = || LoadError::Host("no address space is left for another program: run fewer at a time".into());
        let slot = Slot::take(Registry::take(interrupt)?, slots, random).ok_or_else(exhausted)?;
        let pages = Rc::<HostPages>::default();
        Ok(AddressSpace {
            memory: Memory::new(slot.registry.add(pages.clone()), slot.range.clone()),
            pages,
            slot: Rc::new(slot),
            areas: RangeMap::new(),
            cursor: Cursor::default(),
            texts: Vec::new(),
            layout: Layout::default(),
            selection: None,
        })
    }

    /// A handle for reading and writing the program's memory.
    #[inline]
    pub fn memory(&self) -> Memory {
        self.memory
    }

    /// Puts its mappings at their addresses, where they stay until another address space is entered.
    #[inline(always)]
    pub(crate) fn enter(&self) {
        assert!(self.memory.space.enter(), "an address space is known as long as it exists");
    }

    /// The addresses of the dynamic linker; empty for a static executable, and for one that uses musl.
    #[inline]
    pub fn linker(&self) -> Range<usize> {
        self.layout.linker.clone()
    }

    /// The arguments as proc_pid_cmdline(5) shows them, each followed by a NUL. A program may have written a title over
    /// them, and on into its environment.
    pub fn command_line(&self) -> Vec<u8> {
        let Range { start, end } = self.layout.arguments;
        let mut bytes = Vec::new();
        let is_readable = self.memory.read_bytes(start, end - start, &mut bytes).is_ok();
        // As in Linux's `get_mm_cmdline`, an overwritten final NUL indicates a title, which has at most a page.
        if is_readable && !bytes.ends_with(&[0]) {
            bytes = self.memory.read_string(start, PAGE - 1).unwrap_or_default();
            bytes.push(0);
        }
        bytes
    }

    /// The auxiliary vector with which the program has started, in the format of `/proc/PID/auxv`.
    pub fn auxiliary_vector(&self) -> &[u8] {
        &self.layout.auxiliary_vector
    }

    /// The mapped areas, in the order of their addresses.
    pub fn areas(&self) -> impl Iterator<Item = (&Range<usize>, &Area)> {
        self.areas.iter().filter(|(_, area)| area.backing != Backing::Reserved)
    }

    /// The writable pages that are in the host's memory. They include all that the program has recently used.
    pub fn resident_pages(&self) -> Vec<usize> {
        self.enter();
        let mut pages = Vec::new();
        // mincore(2) sets the lowest bit in the byte of each resident page.
        let mut states = vec![0u8; 64 << 10];
        let step = states.len() * PAGE;

        let writable = self.areas().filter(|(_, area)| area.protection & libc::PROT_WRITE != 0);
        for range in writable.flat_map(|(range, _)| self.pages.undeferred(range)) {
            for start in range.clone().step_by(step) {
                let part = start..range.end.min(start + step);
                // SAFETY: the buffer has a byte for each page of the part.
                if unsafe { libc::mincore(start as _, part.len(), states.as_mut_ptr()) } != 0 {
                    // If the host cannot tell, all pages count as resident.
                    states.fill(1);
                }
                for (page, state) in part.step_by(PAGE).zip(&states) {
                    if state & 1 == 1 {
                        pages.push(page);
                    }
                }
            }
        }
        pages
    }

    /// The mapped area that contains an address.
    pub fn area_at(&self, address: usize) -> Option<(&Range<usize>, &Area)> {
        self.areas.get_key_value(&address).filter(|(_, area)| area.backing != Backing::Reserved)
    }

    /// Changes the recorded properties of a range, which must be mapped. It leaves the host's mappings as they are.
    pub(crate) fn update(&mut self, range: &Range<usize>, change: impl Fn(&mut Area)) {
        let clip = |(part, area): (&Range<usize>, &Area)| (intersection(part, range), area.clone());
        for (part, mut area) in Vec::from_iter(self.areas.overlapping(range).map(clip)) {
            change(&mut area);
            self.areas.insert(part, area);
        }
    }

    /// From the start of the heap to the program break.
    pub fn heap(&self) -> Range<usize> {
        self.layout.heap.clone()
    }
}

impl Drop for AddressSpace {
    fn drop(&mut self) {
        self.slot.registry.remove(self.memory.space);
    }
}
