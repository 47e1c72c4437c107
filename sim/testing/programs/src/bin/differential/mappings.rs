//! Scripts on the mappings of one file, within a reserved range of addresses.
//!
//! They load and store through a pipe, so that a page without the right gives `EFAULT` and no signal.

use std::fs::File;
use std::os::fd::AsRawFd;

use libc::{MAP_ANONYMOUS, MAP_FIXED, MAP_PRIVATE, MAP_SHARED, PROT_NONE, PROT_READ, PROT_WRITE};

use crate::script::{self, Script, Weighted, data};

const PAGE: usize = 4096;
const PAGES: usize = 8;

const STEPS: &[Weighted] = &[
    (5, map),
    (1, unmap),
    (2, protect),
    (2, discard),
    (1, remap),
    (12, load),
    (8, store),
    (3, write),
    (3, read),
    (1, resize),
];

/// The start of the range, and the descriptor of the file.
#[derive(Clone, Copy, Default)]
pub struct Arena {
    start: usize,
    file: i32,
}

pub fn run(s: &mut Script) {
    script::in_new_directory(s, |s| {
        let file = File::options().read(true).write(true).create_new(true).open("file").unwrap();
        file.set_len(3 * PAGE as u64 + 100).unwrap();
        let start = sys!(mmap(0usize, PAGES * PAGE, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)).unwrap();
        s.arena = Arena { start, file: file.as_raw_fd() };
        s.run(&[map, map, map], STEPS);
        sys!(munmap(start, PAGES * PAGE)).unwrap();
    });
}

/// One to three pages: their address, their length, and their numbers for the transcript.
fn pages(s: &mut Script) -> (usize, usize, String) {
    let first = s.below(PAGES);
    let count = s.pick(&[1, 2, 3, 3]).min(PAGES - first);
    (s.arena.start + first * PAGE, count * PAGE, format!("{first}..{}", first + count))
}

fn protection(s: &mut Script) -> (i32, &'static str) {
    let both = (PROT_READ | PROT_WRITE, "rw");
    s.pick(&[both, both, both, both, (PROT_READ, "r"), (PROT_NONE, "none")])
}

/// An offset within the first so many pages.
fn offset(s: &mut Script, pages: usize) -> usize {
    s.below(pages) * PAGE + s.pick(&[0, 0, 98, PAGE - 4])
}

fn map(s: &mut Script) -> Option<()> {
    let (address, len, pages) = pages(s);
    let (protection, rights) = protection(s);
    let page = s.below(4);
    let kinds = [(MAP_SHARED, "shared"), (MAP_PRIVATE, "private"), (MAP_PRIVATE | MAP_ANONYMOUS, "anonymous")];
    let (flags, kind) = kinds[s.pick(&[0, 0, 1, 1, 2])];
    let mapped = sys!(mmap(address, len, protection, flags | MAP_FIXED, s.arena.file, page * PAGE));
    s.note(format!("mmap({pages}, {rights}, {kind}, {page})"), mapped.map(|at| at == address)).map(drop)
}

/// Unmaps pages, and reserves them again before the allocator can take them.
fn unmap(s: &mut Script) -> Option<()> {
    let (address, len, pages) = pages(s);
    let results = [sys!(munmap(address, len)), sys!(mprotect(address, len, PROT_READ)), sys!(msync(address, len, 0))];
    reserve(address, len);
    s.note(format!("munmap({pages})"), Ok(results.map(script::show).join(" "))).map(drop)
}

fn reserve(address: usize, len: usize) {
    sys!(mmap(address, len, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0)).unwrap();
}

fn protect(s: &mut Script) -> Option<()> {
    let (address, len, pages) = pages(s);
    let (protection, rights) = protection(s);
    s.note(format!("mprotect({pages}, {rights})"), sys!(mprotect(address, len, protection))).map(drop)
}

fn discard(s: &mut Script) -> Option<()> {
    let (address, len, pages) = pages(s);
    s.note(format!("madvise({pages}, MADV_DONTNEED)"), sys!(madvise(address, len, libc::MADV_DONTNEED))).map(drop)
}

/// Moves one page. Whether several can be moved at once depends on which areas the kernel has merged.
fn remap(s: &mut Script) -> Option<()> {
    let [from, to] = [s.below(PAGES), s.below(PAGES)];
    let [old, new] = [from, to].map(|page| s.arena.start + page * PAGE);
    let moved = sys!(mremap(old, PAGE, PAGE, libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED; new));
    moved.inspect(|_| reserve(old, PAGE)).ok();
    s.note(format!("mremap({from}, {to})"), moved.map(|at| at == new)).map(drop)
}

/// Calls a function with the two ends of a new pipe.
fn with_pipe<T>(call: impl FnOnce(i32, i32) -> T) -> T {
    let (reader, writer) = std::io::pipe().unwrap();
    call(reader.as_raw_fd(), writer.as_raw_fd())
}

fn load(s: &mut Script) -> Option<()> {
    let offset = offset(s, PAGES);
    let mut bytes = [0u8; 4];
    let address = s.arena.start + offset;
    let loaded =
        with_pipe(|reader, writer| sys!(write(writer, address, 4)).and_then(|_| sys!(read(reader, &raw mut bytes, 4))));
    s.note(format!("load({offset:#x})"), data(loaded, &bytes)).map(drop)
}

/// Two bytes, which never lie beyond the end of the file in its last page: what becomes of those is unspecified.
fn store(s: &mut Script) -> Option<()> {
    let offset = offset(s, PAGES);
    let bytes = [b'a' + s.below(26) as u8; 2];
    (offset % PAGE < 100).then_some(())?;
    let address = s.arena.start + offset;
    let stored = with_pipe(|reader, writer| {
        sys!(write(writer, &raw const bytes, 2)).and_then(|_| sys!(read(reader, address, 2)))
    });
    s.note(format!("store({offset:#x}, {})", bytes.escape_ascii()), stored).map(drop)
}

fn write(s: &mut Script) -> Option<()> {
    let offset = s.below(6) * PAGE + s.pick(&[98, PAGE - 4]);
    let bytes = [b'A' + s.below(26) as u8; 4];
    let written = sys!(pwrite(s.arena.file, &raw const bytes, 4, offset));
    s.note(format!("pwrite({offset:#x}, {})", bytes.escape_ascii()), written).map(drop)
}

fn read(s: &mut Script) -> Option<()> {
    let offset = offset(s, 6);
    let mut bytes = [0u8; 4];
    let read = sys!(pread(s.arena.file, &raw mut bytes, 4, offset));
    s.note(format!("pread({offset:#x})"), data(read, &bytes)).map(drop)
}

fn resize(s: &mut Script) -> Option<()> {
    let len = s.below(6) * PAGE + s.pick(&[0, 100]);
    s.note(format!("ftruncate({len:#x})"), sys!(ftruncate(s.arena.file, len))).map(drop)
}
