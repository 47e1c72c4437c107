//! The page cache of a file. Clones share their pages until they write them, and a hole takes no memory.

use std::ops::Range;
use std::rc::Rc;

use super::sector::SECTOR;

const PAGE: usize = 4096;

static HOLE: [u8; SECTOR] = [0; SECTOR];

/// A sequence of bytes. All bytes beyond its length are zeros.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pages {
    len: usize,
    /// Holes at the end are left out. A page is only one sector long as long as no other sector was written: most files
    /// are short.
    pages: Vec<Option<Rc<[u8]>>>,
}

/// Splits a range at the boundaries of pages.
fn split(range: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    let pages = range.start / PAGE..range.end.div_ceil(PAGE);
    pages.map(move |page| range.start.max(page * PAGE)..range.end.min((page + 1) * PAGE))
}

/// The bytes of a page, to be changed: at least `len`.
fn at_least(page: &mut Option<Rc<[u8]>>, len: usize) -> &mut [u8] {
    let short = page.take_if(|page| page.len() < len);
    let page = page.get_or_insert_with(|| if len <= SECTOR { Rc::new([0; SECTOR]) } else { Rc::new([0; PAGE]) });
    let bytes = Rc::make_mut(page);
    if let Some(short) = short {
        bytes[..SECTOR].copy_from_slice(&short);
    }
    bytes
}

impl Pages {
    pub fn len(&self) -> usize {
        self.len
    }

    /// A range within one sector.
    #[inline]
    pub fn get(&self, range: Range<usize>) -> &[u8] {
        let held = self.held_from(range.start);
        if held.is_empty() { &HOLE[..range.len()] } else { &held[..range.len()] }
    }

    /// The bytes in memory from `offset` on, within its page. The rest of the page is zeros.
    #[inline]
    fn held_from(&self, offset: usize) -> &[u8] {
        let page = self.pages.get(offset / PAGE).and_then(Option::as_deref);
        page.and_then(|page| page.get(offset % PAGE..)).unwrap_or_default()
    }

    pub fn read(&self, offset: usize, buf: &mut [u8]) {
        for part in split(offset..offset + buf.len()) {
            let held = self.held_from(part.start);
            let (bytes, zeros) = buf[part.start - offset..part.end - offset].split_at_mut(held.len().min(part.len()));
            bytes.copy_from_slice(&held[..bytes.len()]);
            zeros.fill(0);
        }
    }

    /// Overwrites bytes, and extends the sequence to their end.
    pub fn write(&mut self, offset: usize, data: &[u8]) {
        let end = offset + data.len();
        self.len = self.len.max(end);
        if self.pages.len() < end.div_ceil(PAGE) {
            self.pages.resize(end.div_ceil(PAGE), None);
        }
        for part in split(offset..end) {
            let page = at_least(&mut self.pages[part.start / PAGE], part.start % PAGE + part.len());
            page[part.start % PAGE..][..part.len()].copy_from_slice(&data[part.start - offset..part.end - offset]);
        }
    }

    /// Truncates the sequence, or extends it with zeros.
    pub fn resize(&mut self, len: usize) {
        if len < self.len {
            self.pages.truncate(len.div_ceil(PAGE));
            if let Some(Some(last)) = self.pages.get_mut(len / PAGE)
                && len % PAGE < last.len()
            {
                Rc::make_mut(last)[len % PAGE..].fill(0);
            }
        }
        self.len = len;
    }

    pub fn to_vec(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.len];
        self.read(0, &mut bytes);
        bytes
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Often in the first sector of a page.
    fn offset() -> impl Strategy<Value = usize> {
        (0..3usize, prop_oneof![0..SECTOR, 0..PAGE]).prop_map(|(page, within)| page * PAGE + within)
    }

    proptest! {
        #[test]
        fn pages_behave_as_a_vector_and_clones_stay_unchanged(steps in vec((offset(), prop_oneof![0..SECTOR, 0..2 * PAGE], 0..4u8), 0..12)) {
            let (mut pages, mut model, mut clones) = (Pages::default(), Vec::new(), Vec::new());
            for (at, len, byte) in steps {
                if byte == 0 {
                    pages.resize(at);
                    model.resize(at, 0);
                } else {
                    pages.write(at, &vec![byte; len]);
                    model.resize(model.len().max(at + len), 0);
                    model[at..at + len].fill(byte);
                }
                clones.push((pages.clone(), model.clone()));
            }
            prop_assert!(clones.iter().all(|(pages, model)| pages.to_vec() == *model));
        }
    }
}
