//! The table of functions that Go's runtime keeps for its own tracebacks, and which stripping therefore leaves.
//!
//! The format is that of Go 1.18 and later: see `pcHeader`, `_func`, `inlinedCall` and `moduledata` in the sources of
//! the package `runtime`.

use std::cell::OnceCell;
use std::ops::Range;

use addr2line::gimli::{self, EndianSlice, Reader};
use object::LittleEndian as Le;
use object::elf::{FileHeader64, R_X86_64_RELATIVE};
use object::read::elf::{Rela, SectionHeader, SectionTable};

use crate::elf::MappedFile;

/// What differs between the two formats. The offsets are in bytes.
struct Format {
    /// The first bytes of the header: a magic number, and the sizes for x86-64.
    header: [u8; 8],
    /// The size of `_func`. Its last bytes are the flags, a byte of padding, and `nfuncdata`.
    function_size: usize,
    /// The size of `inlinedCall`, and the offset of its name. The field `parentPc` follows the name.
    inlined_size: usize,
    inlined_name: usize,
}

/// The formats of Go 1.18 and of Go 1.20.
const FORMATS: [Format; 2] = [
    Format { header: [0xF0, 0xFF, 0xFF, 0xFF, 0, 0, 1, 8], function_size: 40, inlined_size: 20, inlined_name: 12 },
    Format { header: [0xF1, 0xFF, 0xFF, 0xFF, 0, 0, 1, 8], function_size: 44, inlined_size: 16, inlined_name: 4 },
];

/// The sections that may have the table. That depends on the release, the linker and the build mode.
const SECTIONS: [&str; 3] = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro"];

/// The sections that may have `moduledata`.
const MODULE_SECTIONS: [&str; 2] = [".go.module", ".noptrdata"];

// The offsets in words of `nfunc`, `funcnameOffset`, `cuOffset`, `filetabOffset`, `pctabOffset` and `pclnOffset` in
// `pcHeader`.
const FUNCTION_COUNT: usize = 1;
const NAMES: usize = 4;
const UNITS: usize = 5;
const FILES: usize = 6;
const VALUES: usize = 7;
const FUNCTIONS: usize = 8;

/// The offset in words of the field `text` of `moduledata`.
const MODULE_TEXT: usize = 22;

/// The words of `moduledata` that are read. They reach well beyond `gofunc`, which is word 43 in Go 1.27.
const MODULE_WORDS: usize = 64;

/// The number of functions whose inlined calls must be plausible before a pointer is taken for `gofunc`.
const SAMPLES: usize = 32;

// The offsets of `nameOff`, `pcsp`, `pcfile`, `pcln`, `npcdata` and `cuOffset` in `_func`, in units of four bytes.
const NAME: usize = 1;
const STACK_TABLE: usize = 4;
const FILE_TABLE: usize = 5;
const LINE_TABLE: usize = 6;
const TABLE_COUNT: usize = 7;
const UNIT: usize = 8;

/// `PCDATA_UnsafePoint`, `PCDATA_InlTreeIndex` and `FUNCDATA_InlTree`.
const UNSAFE_POINT: usize = 0;
const INLINED_INDEX: usize = 2;
const INLINED_TREE: usize = 3;

/// `FuncFlagTopFrame` and `FuncFlagSPWrite`: the function has no caller, or it switches stacks.
const ENDS_STACK: u8 = 0b11;

/// The most calls that are followed within one function. It ends a cycle in a damaged table.
const MAX_INLINED: usize = 64;

/// Looks up an address in one of a function's pc-value tables, which is given by the index of its field in `_func`.
type Lookup<'a> = &'a dyn Fn(usize, u64) -> Option<usize>;

type Sections<'a> = SectionTable<'a, FileHeader64<Le>>;

/// The table of one executable. All addresses are link-time addresses.
pub(crate) struct FunctionTable<'a> {
    file: &'a MappedFile,
    format: &'static Format,
    /// The table from its header on.
    bytes: &'a [u8],
    /// The first words of `moduledata`.
    module: Vec<u64>,
    /// The address from which the offsets of the functions count.
    text: u64,
    /// The number of functions.
    count: usize,
    /// The runtime's `functab`. Each function has two numbers of four bytes: its offset from `text`, and the offset of
    /// its `_func` in this slice. A final number is the offset at which the last function ends.
    functions: &'a [u8],
    /// The data that the offsets of `funcdata` refer to.
    function_data: OnceCell<Option<&'a [u8]>>,
    /// The directory that had the sources of the standard library.
    pub(super) standard_library: OnceCell<Option<&'a str>>,
}

/// A function of the table.
pub(crate) struct GoFunction<'a> {
    /// Its name, such as `runtime.main`.
    pub name: &'a [u8],
    pub addresses: Range<u64>,
    /// Its `_func`, and what follows that.
    description: &'a [u8],
}

/// A line of source code, and the function that it belongs to.
pub(crate) struct Line<'a> {
    pub function: &'a [u8],
    pub file: &'a [u8],
    pub number: u32,
}

/// The fields of an `inlinedCall` that are needed.
struct InlinedCall {
    /// The offset of the name of the function that was inlined.
    name: usize,
    /// An address that has the line of the call.
    parent: u64,
}

/// Reads the element with this index from an array of little-endian numbers of `N` bytes.
fn number<const N: usize>(bytes: &[u8], index: usize) -> Option<usize> {
    let bytes = bytes.get(index.checked_mul(N)?..)?.first_chunk::<N>()?;
    Some(bytes.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte)))
}

/// The address and the value of each pointer that the dynamic linker relocates.
fn relocated<'a>(file: &'a MappedFile, sections: &Sections<'a>) -> impl Iterator<Item = (u64, u64)> + use<'a> {
    let tables = sections.iter().filter_map(|section| section.rela(Le, file.bytes()).ok()?);
    let relative =
        tables.flat_map(|(relocations, _)| relocations).filter(|it| it.r_type(Le, false) == R_X86_64_RELATIVE);
    relative.map(|relocation| (relocation.r_offset(Le), relocation.r_addend(Le) as u64))
}

/// The first words of the `moduledata` at an address, as they would be if the file were loaded at 0.
fn read_module(file: &MappedFile, sections: &Sections<'_>, address: u64) -> Option<Vec<u64>> {
    let (stored, _) = file.elf().ok()?.bytes_at(file, address)?.as_chunks();
    let mut words = Vec::from_iter(stored.iter().take(MODULE_WORDS).copied().map(u64::from_le_bytes));
    for (at, value) in relocated(file, sections) {
        if let Some(word) = at.checked_sub(address).and_then(|offset| words.get_mut(offset as usize / 8)) {
            *word = value;
        }
    }
    Some(words)
}

/// The address of `moduledata`, which begins with a pointer to the header of the table.
fn find_module(file: &MappedFile, sections: &Sections<'_>, header: u64) -> Option<u64> {
    let stored = |name: &str| {
        let (_, section) = sections.section_by_name(Le, name.as_bytes())?;
        let (words, _) = section.data(Le, file.bytes()).ok()?.as_chunks();
        let index = words.iter().position(|word| *word == header.to_le_bytes())?;
        section.sh_addr(Le).checked_add(8 * index as u64)
    };
    let by_relocation = || relocated(file, sections).find(|(_, value)| *value == header).map(|(at, _)| at);
    MODULE_SECTIONS.into_iter().find_map(stored).or_else(by_relocation)
}

/// Searches a section for the header of the table, and returns the offset and the format of the first one.
fn find_header(section: &[u8]) -> Option<(usize, &'static Format)> {
    let (words, _) = section.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        if let Some(format) = FORMATS.iter().find(|format| format.header == *word) {
            return Some((8 * index, format));
        }
    }
    None
}

impl<'a> FunctionTable<'a> {
    /// The table of an executable, unless Go has not built it or its format is unknown.
    pub(crate) fn of(file: &'a MappedFile) -> Option<FunctionTable<'a>> {
        let sections = file.sections()?;
        let named = |name: &str| sections.section_by_name(Le, name.as_bytes()).map(|(_, section)| section);
        // Only Go executables have this section, so no other file is searched for a header.
        named(".go.buildinfo")?;

        let (address, bytes, format) = SECTIONS.into_iter().filter_map(named).find_map(|section| {
            let bytes = section.data(Le, file.bytes()).ok()?;
            let (offset, format) = find_header(bytes)?;
            let address = section.sh_addr(Le).checked_add(offset as u64)?;
            Some((address, &bytes[offset..], format))
        })?;
        let module = read_module(file, &sections, find_module(file, &sections, address)?)?;
        let text = *module.get(MODULE_TEXT)?;
        let count = number::<8>(bytes, FUNCTION_COUNT)?;
        let functions = bytes.get(number::<8>(bytes, FUNCTIONS)?..)?;
        Some(FunctionTable {
            file,
            format,
            bytes,
            module,
            text,
            count,
            functions,
            function_data: OnceCell::new(),
            standard_library: OnceCell::new(),
        })
    }

    /// The bytes from `offset` on in one of the subtables. `field` is the field of the header that locates it.
    fn part(&self, field: usize, offset: usize) -> Option<&'a [u8]> {
        self.bytes.get(number::<8>(self.bytes, field)?.checked_add(offset)?..)
    }

    /// The NUL-terminated string at an offset in one of the subtables.
    fn string(&self, field: usize, offset: usize) -> Option<&'a [u8]> {
        self.part(field, offset)?.split(|byte| *byte == 0).next()
    }

    /// The address at which the function with this index begins, and the previous one ends.
    fn entry(&self, index: usize) -> Option<u64> {
        self.text.checked_add(number::<4>(self.functions, index.checked_mul(2)?)? as u64)
    }

    fn function(&self, index: usize) -> Option<GoFunction<'a>> {
        let description = self.functions.get(number::<4>(self.functions, 2 * index + 1)?..)?;
        let name = self.string(NAMES, number::<4>(description, NAME)?)?;
        Some(GoFunction { name, addresses: self.entry(index)?..self.entry(index + 1)?, description })
    }

    /// The addresses of all Go code.
    pub(crate) fn code(&self) -> Option<Range<u64>> {
        Some(self.entry(0)?..self.entry(self.count)?)
    }

    /// The functions, in the order of their addresses.
    pub(crate) fn functions(&self) -> impl Iterator<Item = GoFunction<'a>> {
        (0..self.count).map_while(|index| self.function(index))
    }

    pub(crate) fn function_named(&self, name: &str) -> Option<GoFunction<'a>> {
        self.functions().find(|function| function.name == name.as_bytes())
    }

    pub(crate) fn function_at(&self, address: u64) -> Option<GoFunction<'a>> {
        let (entries, _) = self.functions.as_chunks::<8>();
        let entries = entries.get(..self.count)?;
        let offset = address.checked_sub(self.text)? as usize;
        let after = entries.partition_point(|entry| number::<4>(entry, 0) <= Some(offset));
        self.function(after.checked_sub(1)?).filter(|function| function.addresses.contains(&address))
    }

    /// Decodes a pc-value table of a function, like the runtime's `step`. Returns each value with the address at which
    /// it ceases to apply. `field` is the field of `_func` that has the offset of the table, or 0 if there is none.
    ///
    /// The table consists of pairs of varints: the change of the value in zigzag encoding, and that of the address. The
    /// value begins at -1.
    fn table(&self, function: &GoFunction<'_>, field: usize) -> impl Iterator<Item = (u64, i64)> {
        let offset = number::<4>(function.description, field).filter(|offset| *offset != 0);
        let bytes = offset.and_then(|offset| self.part(VALUES, offset)).unwrap_or_default();
        let mut pairs = EndianSlice::new(bytes, gimli::LittleEndian);
        let start = function.addresses.start;
        let mut value = -1i64;
        let mut end = start;
        std::iter::from_fn(move || {
            let zigzag = pairs.read_uleb128().ok()?;
            // A change of 0 ends the table, except in the first pair.
            if zigzag == 0 && end != start {
                return None;
            }
            let change = ((zigzag >> 1) as i64) ^ -((zigzag & 1) as i64);
            value = value.checked_add(change)?;
            end = end.checked_add(pairs.read_uleb128().ok()?)?;
            Some((end, value))
        })
    }

    /// The value that a pc-value table of a function has for an address.
    fn signed_value(&self, function: &GoFunction<'_>, field: usize, address: u64) -> Option<i64> {
        self.table(function, field).find(|(end, _)| address < *end).map(|(_, value)| value)
    }

    /// Like [`FunctionTable::signed_value`], but a negative value, which stands for "none", gives `None`.
    fn value(&self, function: &GoFunction<'_>, field: usize, address: u64) -> Option<usize> {
        self.signed_value(function, field, address)?.try_into().ok()
    }

    /// The field that has the offset of the `pcdata` table with this index, if the function has that table. These
    /// offsets follow the fixed part of `_func`.
    fn optional_table(&self, function: &GoFunction<'_>, index: usize) -> Option<usize> {
        let count = number::<4>(function.description, TABLE_COUNT)?;
        (index < count).then_some(self.format.function_size / 4 + index)
    }

    /// Whether the runtime refuses to preempt a goroutine at an instruction, as it does within a write barrier.
    pub(crate) fn is_unsafe_point(&self, address: u64) -> bool {
        /// `UnsafePointSafe`.
        const SAFE: i64 = -1;
        let Some(function) = self.function_at(address) else { return false };
        let Some(field) = self.optional_table(&function, UNSAFE_POINT) else { return false };
        self.signed_value(&function, field, address).is_some_and(|kind| kind != SAFE)
    }

    /// The distance from the stack pointer to the return address at an instruction, if the function has a caller there.
    pub(crate) fn frame_size(&self, function: &GoFunction<'_>, address: u64) -> Option<usize> {
        let flags = function.description.get(self.format.function_size - 3)?;
        if flags & ENDS_STACK != 0 {
            return None;
        }
        self.value(function, STACK_TABLE, address)
    }

    /// The source line of an instruction, followed by those of the calls by which it was inlined into its function.
    pub(crate) fn lines(&self, function: &GoFunction<'a>, address: u64) -> Vec<Line<'a>> {
        self.lines_by(function, address, &|field, address| self.value(function, field, address))
    }

    /// The instructions of a function in ranges that have the same [lines](FunctionTable::lines), with these lines.
    pub(crate) fn rows(&self, function: &GoFunction<'a>) -> Vec<(Range<u64>, Vec<Line<'a>>)> {
        // Each table is decoded once, because a search from its start for each row would take quadratic time.
        let fields = [FILE_TABLE, LINE_TABLE].into_iter().chain(self.optional_table(function, INLINED_INDEX));
        let tables = Vec::from_iter(fields.map(|field| (field, Vec::from_iter(self.table(function, field)))));
        let value = |field, address| {
            let (_, table) = tables.iter().find(|(known, _)| *known == field)?;
            let (_, value) = table.get(table.partition_point(|(end, _)| *end <= address))?;
            usize::try_from(*value).ok()
        };

        // A new row begins wherever the value of any table changes.
        let ends = tables.iter().flat_map(|(_, table)| table).map(|(end, _)| *end);
        let mut bounds = Vec::from_iter(ends.chain([function.addresses.start]));
        bounds.sort_unstable();
        bounds.dedup();
        bounds.windows(2).map(|pair| (pair[0]..pair[1], self.lines_by(function, pair[0], &value))).collect()
    }

    /// Like [`FunctionTable::lines`], but reads the tables through `value`.
    fn lines_by(&self, function: &GoFunction<'a>, mut address: u64, value: Lookup<'_>) -> Vec<Line<'a>> {
        let mut lines = Vec::new();
        for _ in 0..MAX_INLINED {
            let Some((name, call)) = self.inlined_call(function, address, value) else {
                lines.extend(self.line(function, function.name, address, value));
                break;
            };
            lines.extend(self.line(function, name, address, value));
            address = call;
        }
        lines
    }

    fn line(&self, function: &GoFunction<'_>, name: &'a [u8], address: u64, value: Lookup<'_>) -> Option<Line<'a>> {
        // Files are numbered within each compilation unit, and the table of units has the offsets of their names.
        let index = number::<4>(function.description, UNIT)? + value(FILE_TABLE, address)?;
        let name_offset = number::<4>(self.part(UNITS, 0)?, index)?;
        let file = self.string(FILES, name_offset)?;
        Some(Line { function: name, file, number: value(LINE_TABLE, address)? as u32 })
    }

    /// If an instruction belongs to an inlined function: its name, and an address that has the line of its call.
    fn inlined_call(&self, function: &GoFunction<'_>, address: u64, value: Lookup<'_>) -> Option<(&'a [u8], u64)> {
        let index = value(self.optional_table(function, INLINED_INDEX)?, address)?;
        let data = (*self.function_data.get_or_init(|| self.find_function_data()))?;
        let call = self.read_call(data, function, index)?;
        Some((self.string(NAMES, call.name)?, call.parent))
    }

    /// The call with this index in a function's tree of inlined calls, which lies in `data`.
    fn read_call(&self, data: &[u8], function: &GoFunction<'_>, index: usize) -> Option<InlinedCall> {
        let Format { function_size, inlined_size, inlined_name, .. } = *self.format;
        let tables = number::<4>(function.description, TABLE_COUNT)?;
        // The offsets of `funcdata` follow those of the `pcdata` tables.
        let tree = number::<4>(function.description, function_size / 4 + tables + INLINED_TREE)?;

        // These bytes begin with the name of an `inlinedCall`, and continue with its `parentPc`.
        let call = data.get(tree + index.checked_mul(inlined_size)? + inlined_name..)?;
        let name = number::<4>(call, 0)?;
        let parent = function.addresses.start.checked_add(number::<4>(call, 1)? as u64)?;
        function.addresses.contains(&parent).then_some(InlinedCall { name, parent })
    }

    /// The bytes at the field `gofunc` of `moduledata`.
    ///
    /// Go moves that field without changing the magic number of the table. So it is recognised by what it points to: it
    /// is the word with which the first functions that have inlined calls get plausible ones.
    fn find_function_data(&self) -> Option<&'a [u8]> {
        let with_call = |function: GoFunction<'a>| {
            let field = self.optional_table(&function, INLINED_INDEX)?;
            let index = self.table(&function, field).find_map(|(_, index)| usize::try_from(index).ok())?;
            Some((function, index))
        };
        let samples = Vec::from_iter(self.functions().filter_map(with_call).take(SAMPLES));

        let has_their_calls = |data: &&[u8]| {
            let names = samples.iter().map(|(function, index)| self.plausible_name(data, function, *index));
            // Zeros would pass for calls of the first function from the first instruction.
            names.collect::<Option<Vec<usize>>>().is_some_and(|names| names.iter().any(|name| *name != 0))
        };
        let elf = self.file.elf().ok()?;
        let words = self.module.iter().skip(MODULE_TEXT);
        words.filter_map(|word| elf.bytes_at(self.file, *word)).find(has_their_calls)
    }

    /// The offset of the name of an inlined call, if the call agrees with the other tables when it is read from `data`.
    fn plausible_name(&self, data: &[u8], function: &GoFunction<'_>, index: usize) -> Option<usize> {
        let InlinedCall { name, parent } = self.read_call(data, function, index)?;
        let begins_name = name == 0 || self.part(NAMES, name - 1)?.first() == Some(&0);
        // In a tree, each call follows the one that contains it.
        let outer = self.value(function, self.optional_table(function, INLINED_INDEX)?, parent);
        (begins_name && outer.is_none_or(|outer| outer < index)).then_some(name)
    }
}
