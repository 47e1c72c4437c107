//! Chooses the addresses of a mapping.

use std::ops::Range;

use libc::{
    EEXIST, EINVAL, ENOMEM, MAP_32BIT, MAP_ANONYMOUS, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_STACK, PROT_NONE, PROT_READ,
    PROT_WRITE,
};

use super::{AddressSpace, MapRequest};
use crate::base::{Area, Backing, COMMON, FIXED, PAGE, contains, is_common};

/// Where Linux puts a mapping with `MAP_32BIT`: the second GiB.
const LOW: Range<usize> = 1 << 30..FIXED.end;

/// Where the search for a mapping begins that does not fit into its slot. Neighbouring slots begin at different ones,
/// so that up to six nodes can each reserve 8 TiB without being in each other's way. The first leaves the lowest TiB to
/// the runtimes that ask for it.
const OVERFLOW_STARTS: [usize; 6] =
    [0x0100_0000_0000, 0x0A00_0000_0000, 0x1600_0000_0000, 0x2000_0000_0000, 0x2C00_0000_0000, 0x3600_0000_0000];

/// The longest mapping that gets [dense](super::Layout::dense) addresses.
const MAX_DENSE: usize = 4 << 20;

/// The result of the last search in the slot: no gap of at least `len` bytes lies below `address`. Starting the next
/// search there keeps a long series of mappings from taking quadratic time.
#[derive(Clone, Copy, Default)]
pub(super) struct Cursor {
    address: usize,
    len: usize,
}

/// The room for a mapping of this length, with an unused page on each side.
fn room_for(len: usize) -> Result<usize, i32> {
    len.checked_next_multiple_of(PAGE).and_then(|len| len.checked_add(2 * PAGE)).ok_or(ENOMEM)
}

impl AddressSpace {
    /// The range of `len` bytes at an address, rounded up to whole pages.
    ///
    /// Fails with `EINVAL` if the address is not aligned or the length is 0, and with `ENOMEM` unless the range lies in
    /// the slot or in the common addresses.
    pub(super) fn pages(&self, address: usize, len: usize) -> Result<Range<usize>, i32> {
        if !address.is_multiple_of(PAGE) || len == 0 {
            return Err(EINVAL);
        }
        let end = address.checked_add(len).and_then(|end| end.checked_next_multiple_of(PAGE)).ok_or(ENOMEM)?;
        let range = address..end;
        if contains(&self.slot.range, &range) || is_common(&range) { Ok(range) } else { Err(ENOMEM) }
    }

    /// Chooses the pages for a request, by the rules of mmap(2).
    pub(super) fn place(&mut self, request: MapRequest) -> Result<Range<usize>, i32> {
        let MapRequest { address, len, protection, flags } = request;
        if flags & (MAP_FIXED | MAP_FIXED_NOREPLACE) != 0 {
            let range = self.pages(address, len)?;
            let is_refused = flags & MAP_FIXED_NOREPLACE != 0 && self.areas.overlaps(&range);
            return if is_refused { Err(EEXIST) } else { Ok(range) };
        }

        if let Ok(hint) = self.pages(address / PAGE * PAGE, len) {
            let is_ignored =
                hint.start < self.layout.ignores_hints_below && protection == PROT_NONE && is_common(&hint);
            if !is_ignored && !self.areas.overlaps(&hint) {
                return Ok(hint);
            }
        }
        if flags & MAP_32BIT != 0 {
            return self.find_in(&LOW, len);
        }
        self.find_dense(request).map_or_else(|| self.find(len), Ok)
    }

    /// The first free range among the dense addresses, if the request is for ordinary memory and fits. A stack keeps
    /// the unused page below it, which catches its overflow.
    fn find_dense(&self, request: MapRequest) -> Option<Range<usize>> {
        let MapRequest { len, protection, flags, .. } = request;
        let is_ordinary = flags & (MAP_ANONYMOUS | MAP_STACK) == MAP_ANONYMOUS && protection == PROT_READ | PROT_WRITE;
        if !is_ordinary || request.is_shared() || len > MAX_DENSE {
            return None;
        }
        let gap = self.areas.gaps(&self.layout.dense).find(|gap| gap.len() >= len)?;
        self.pages(gap.start, len).ok()
    }

    /// The first free range of this length within some addresses.
    fn find_in(&self, within: &Range<usize>, len: usize) -> Result<Range<usize>, i32> {
        let room = room_for(len)?;
        let gap = self.areas.gaps(within).find(|gap| gap.len() >= room).ok_or(ENOMEM)?;
        self.pages(gap.start + PAGE, len)
    }

    /// The first free range of this length in the slot, or else among the common addresses.
    pub(super) fn find(&mut self, len: usize) -> Result<Range<usize>, i32> {
        let room = room_for(len)?;
        let slot = &self.slot.range;
        let first = slot.start.max(self.layout.dense.end);
        let lowest = if room >= self.cursor.len { self.cursor.address.max(first) } else { first };
        if let Ok(range) = self.find_in(&(lowest..slot.end), len) {
            self.cursor = Cursor { address: range.start - PAGE, len: room };
            return Ok(range);
        }

        let (earlier, later) = OVERFLOW_STARTS.split_at(self.slot.index % OVERFLOW_STARTS.len());
        let find_from = |start: &usize| {
            let common = COMMON.iter().find(|common| common.contains(start))?;
            self.find_in(&(*start..common.end), len).ok()
        };
        later.iter().chain(earlier).find_map(find_from).ok_or(ENOMEM)
    }

    /// A free range of this length that a displacement of 32 bits reaches from an address, or else any free range.
    pub(crate) fn find_near(&mut self, address: usize, len: usize) -> Result<Range<usize>, i32> {
        /// 1.5 GiB of the 2 GiB that a displacement reaches. The rest is for the distance between the address and the
        /// data of its file.
        const REACH: usize = 3 << 29;
        // AddressSanitizer needs the addresses above those of a fixed executable.
        let end = if FIXED.contains(&address) { FIXED.end.min(address + REACH) } else { address + REACH };
        self.find_in(&(address..end), len).or_else(|_| self.find(len))
    }

    /// The last free range of this length in the slot. Other searches begin at the start of the slot, so a mapping in
    /// this range does not change where later mappings go.
    pub fn find_last(&self, len: usize) -> Result<Range<usize>, i32> {
        let room = room_for(len)?;
        let gap = self.areas.gaps(&self.slot.range).filter(|gap| gap.len() >= room).last().ok_or(ENOMEM)?;
        self.pages(gap.end - room + PAGE, len)
    }

    /// Sets addresses aside without mapping them.
    pub(crate) fn reserve(&mut self, len: usize) -> Result<Range<usize>, i32> {
        let range = self.find(len)?;
        self.areas.insert(range.clone(), Area { backing: Backing::Reserved, ..Area::anonymous(PROT_NONE) });
        Ok(range)
    }

    /// Makes the addresses of unmapped pages available again.
    pub(super) fn release(&mut self, range: Range<usize>) {
        // A new gap below the cursor invalidates it.
        let is_searched = self.slot.range.contains(&range.start) && range.end > self.layout.dense.end;
        if is_searched && range.start <= self.cursor.address {
            self.cursor = Cursor::default();
        }
        self.pages.forget_deferred(&range);
        self.areas.remove(range);
    }
}
