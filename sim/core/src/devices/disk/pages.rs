//! The page cache of a file. Clones share their pages until they write them, and a hole takes no memory.

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::rc::{Rc, Weak};

use crate::base::seed::{GOLDEN_RATIO, fold};
use crate::trace::digest::ValueHasher;

/// The size of a page, and of a block of the file system, in bytes.
pub(super) const PAGE: usize = 4096;

static HOLE: [u8; PAGE] = [0; PAGE];

/// A sequence of bytes. All bytes beyond its length are zeros.
#[derive(Clone, Debug, Default)]
pub struct Pages {
    len: usize,
    /// Holes at the end are left out.
    pages: Vec<Option<Rc<Page>>>,
    mirror: Mirror,
}

/// The bytes of a page, and their hash once it has been computed. All clones of a file share that.
#[derive(Clone, Debug)]
struct Page {
    bytes: [u8; PAGE],
    hash: Cell<Option<u64>>,
}

impl Page {
    /// The bytes of a page that no clone has, for a change.
    fn make_mut(page: &mut Rc<Page>) -> &mut [u8; PAGE] {
        let page = Rc::make_mut(page);
        page.hash.set(None);
        &mut page.bytes
    }

    /// It is 0 for a page of zeros.
    fn hash(&self) -> u64 {
        let compute = || if self.bytes == HOLE { 0 } else { ValueHasher::hash(&self.bytes) };
        let hash = self.hash.get().unwrap_or_else(compute);
        self.hash.set(Some(hash));
        hash
    }
}

/// A file in the host's memory that follows each change of the bytes, as long as programs map it. A clone has none.
#[derive(Debug, Default)]
struct Mirror(Weak<File>);

impl Clone for Mirror {
    fn clone(&self) -> Mirror {
        Mirror::default()
    }
}

impl Mirror {
    #[inline]
    fn follow(&self, change: impl FnOnce(&File) -> io::Result<()>) {
        if let Some(file) = self.0.upgrade() {
            change(&file).expect("the host has memory for a mapped file");
        }
    }
}

/// Splits a range at the boundaries of pages.
fn split(range: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    let pages = range.start / PAGE..range.end.div_ceil(PAGE);
    pages.map(move |page| range.start.max(page * PAGE)..range.end.min((page + 1) * PAGE))
}

impl Pages {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// A range within one page, such as a part of a sector.
    #[inline]
    pub(crate) fn get(&self, range: Range<usize>) -> &[u8] {
        let page = self.pages.get(range.start / PAGE).and_then(Option::as_deref).map_or(&HOLE, |page| &page.bytes);
        &page[range.start % PAGE..][..range.len()]
    }

    pub(crate) fn read(&self, offset: usize, buf: &mut [u8]) {
        for part in split(offset..offset + buf.len()) {
            buf[part.start - offset..part.end - offset].copy_from_slice(self.get(part));
        }
    }

    /// Overwrites bytes, and extends the sequence to their end.
    pub(crate) fn write(&mut self, offset: usize, data: &[u8]) {
        self.mirror.follow(|file| file.write_all_at(data, offset as u64));
        let end = offset + data.len();
        self.len = self.len.max(end);
        if self.pages.len() < end.div_ceil(PAGE) {
            self.pages.resize(end.div_ceil(PAGE), None);
        }
        for part in split(offset..end) {
            let zeros = || Rc::new(Page { bytes: HOLE, hash: Cell::new(None) });
            let page = Page::make_mut(self.pages[part.start / PAGE].get_or_insert_with(zeros));
            page[part.start % PAGE..][..part.len()].copy_from_slice(&data[part.start - offset..part.end - offset]);
        }
    }

    /// Truncates the sequence, or extends it with zeros.
    pub(crate) fn resize(&mut self, len: usize) {
        self.mirror.follow(|file| file.set_len(len as u64));
        if len < self.len {
            self.pages.truncate(len.div_ceil(PAGE));
            if let Some(Some(last)) = self.pages.get_mut(len / PAGE) {
                Page::make_mut(last)[len % PAGE..].fill(0);
            }
        }
        self.len = len;
    }

    /// The file that follows these bytes. If there is none, `create` provides an empty one.
    pub(crate) fn mirror(&mut self, create: fn() -> io::Result<File>) -> io::Result<Rc<File>> {
        if let Some(file) = self.mirror.0.upgrade() {
            return Ok(file);
        }
        let file = Rc::new(create()?);
        for (offset, page) in (0..).step_by(PAGE).zip(&self.pages) {
            if let Some(page) = page {
                file.write_all_at(&page.bytes, offset)?;
            }
        }
        file.set_len(self.len as u64)?;
        self.mirror = Mirror(Rc::downgrade(&file));
        Ok(file)
    }

    pub(super) fn assert_invariants(&self) {
        assert!(self.pages.len() <= self.len.div_ceil(PAGE), "a page lies beyond the end of its file");
        let rest = self.get(self.len..self.len.next_multiple_of(PAGE));
        assert!(*rest == HOLE[..rest.len()], "the last page has bytes beyond the end of its file");
    }

    pub(crate) fn to_vec(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.len];
        // Memory that is left untouched costs nothing.
        for (to, page) in bytes.chunks_mut(PAGE).zip(&self.pages) {
            if let Some(page) = page {
                to.copy_from_slice(&page.bytes[..to.len()]);
            }
        }
        bytes
    }

    /// A hash of the length and the bytes, in which a hole and a page of zeros are equal. It reads only the pages that
    /// have changed since the last call.
    pub(super) fn hash(&self) -> u64 {
        let pages = (0..).zip(&self.pages).filter_map(|(number, page)| Some((number, page.as_deref()?.hash())));
        let start = fold(self.len as u64 ^ GOLDEN_RATIO, GOLDEN_RATIO);
        let add = |all, (number, hash): (u64, u64)| fold(fold(all ^ number, GOLDEN_RATIO) ^ hash, GOLDEN_RATIO);
        pages.filter(|(_, hash)| *hash != 0).fold(start, add)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        #[test]
        fn pages_behave_as_a_vector_and_clones_stay_unchanged(steps in vec((0..3 * PAGE, 0..2 * PAGE, 0..4u8), 0..12)) {
            let mut pages = Pages::default();
            let mut model = Vec::new();
            let mut clones = Vec::new();
            for (at, len, byte) in steps {
                if byte == 0 {
                    pages.resize(at);
                    model.resize(at, 0);
                } else {
                    pages.write(at, &vec![byte; len]);
                    model.resize(model.len().max(at + len), 0);
                    model[at..at + len].fill(byte);
                }
                pages.assert_invariants();
                let mut at_once = Pages::default();
                at_once.write(0, &model);
                prop_assert_eq!(pages.hash(), at_once.hash());
                clones.push((pages.clone(), model.clone()));
            }
            prop_assert!(clones.iter().all(|(pages, model)| pages.to_vec() == *model));
        }
    }
}
