//! The table of functions that Go's runtime keeps for its own tracebacks, and which stripping therefore leaves.
//!
//! The format is that of Go 1.18 and later: see `pcHeader` and `_func` in the sources of the package `runtime`.

use std::ops::Range;

use object::LittleEndian as Le;
use object::elf::{FileHeader64, R_X86_64_RELATIVE};
use object::read::elf::{FileHeader, Rela, SectionHeader, SectionTable};

use crate::loader::MappedFile;

/// The first bytes of the header in Go 1.18 and in Go 1.20: a magic number, and the sizes for x86-64.
const HEADERS: [[u8; 8]; 2] = [[0xF0, 0xFF, 0xFF, 0xFF, 0, 0, 1, 8], [0xF1, 0xFF, 0xFF, 0xFF, 0, 0, 1, 8]];

/// The sections that may have the table. That depends on the release, the linker and the build mode.
const SECTIONS: [&str; 3] = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro"];

// The fields of the header, in words.
const FUNCTION_COUNT: usize = 1;
const TEXT_START: u64 = 3;
const NAMES: usize = 4;
const FUNCTIONS: usize = 8;

/// The field `text` of `moduledata`, in words. Since Go 1.26 the header no longer has that address.
const MODULE_TEXT: u64 = 22;

type Sections<'a> = SectionTable<'a, FileHeader64<Le>>;

pub(super) struct FunctionTable<'a> {
    /// The address that the file states for the first function.
    text: u64,
    count: usize,
    names: &'a [u8],
    /// For each function its offset in the text, and the offset of its description from here. Then the end of the text.
    functions: &'a [u8],
}

fn number<const N: usize>(bytes: &[u8], index: usize) -> Option<usize> {
    let bytes = bytes.get(index.checked_mul(N)?..)?.first_chunk::<N>()?;
    Some(bytes.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte)))
}

/// The pointer at an address, as it would be if the file were loaded at 0.
fn pointer_at(file: &MappedFile, sections: &Sections<'_>, address: u64) -> Option<u64> {
    let tables = sections.iter().filter_map(|section| section.rela(Le, file.bytes()).ok()?);
    let mut relocations = tables.flat_map(|(relocations, _)| relocations);
    match relocations.find(|it| it.r_offset(Le) == address && it.r_type(Le, false) == R_X86_64_RELATIVE) {
        Some(relocation) => Some(relocation.r_addend(Le) as u64),
        None => Some(number::<8>(file.elf().ok()?.bytes_at(file, address)?, 0)? as u64),
    }
}

impl<'a> FunctionTable<'a> {
    /// The table of an executable, unless Go has not built it or its format is unknown.
    pub(super) fn of(file: &'a MappedFile) -> Option<FunctionTable<'a>> {
        let sections = file.elf().ok()?.header.sections(Le, file.bytes()).ok()?;
        let named = |name: &str| sections.section_by_name(Le, name.as_bytes()).map(|(_, section)| section);
        named(".go.buildinfo")?;
        let (address, table) = SECTIONS.into_iter().filter_map(named).find_map(|section| {
            let bytes = section.data(Le, file.bytes()).ok()?;
            let offset = 8 * bytes.as_chunks().0.iter().position(|word| HEADERS.contains(word))?;
            Some((section.sh_addr(Le) + offset as u64, &bytes[offset..]))
        })?;
        let text = match pointer_at(file, &sections, address + 8 * TEXT_START)? {
            0 => pointer_at(file, &sections, named(".go.module")?.sh_addr(Le) + 8 * MODULE_TEXT)?,
            text => text,
        };
        let part = |field| table.get(number::<8>(table, field)?..);
        let count = number::<8>(table, FUNCTION_COUNT)?;
        Some(FunctionTable { text, count, names: part(NAMES)?, functions: part(FUNCTIONS)? })
    }

    fn entry(&self, index: usize) -> Option<u64> {
        self.text.checked_add(number::<4>(self.functions, index.checked_mul(2)?)? as u64)
    }

    fn name(&self, index: usize) -> Option<&'a [u8]> {
        let description = self.functions.get(number::<4>(self.functions, 2 * index + 1)?..)?;
        self.names.get(number::<4>(description, 1)?..)?.split(|byte| *byte == 0).next()
    }

    /// The addresses of all Go code.
    pub(super) fn code(&self) -> Option<Range<u64>> {
        Some(self.entry(0)?..self.entry(self.count)?)
    }

    /// The name of each function, such as `runtime.main`, and its addresses.
    pub(super) fn functions(&self) -> impl Iterator<Item = (&'a [u8], Range<usize>)> {
        let entry = |index| self.entry(index).map(|address| address as usize);
        (0..self.count).map_while(move |index| Some((self.name(index)?, entry(index)?..entry(index + 1)?)))
    }
}
