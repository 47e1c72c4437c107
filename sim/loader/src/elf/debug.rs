//! The sections of a file that describe its code: the symbols, the unwind tables and DWARF.

use std::cell::OnceCell;
use std::fmt::{self, Display, Formatter};
use std::ops::Range;

use addr2line::gimli::{self, BaseAddresses, EhFrame, EhFrameHdr, EndianSlice, ParsedEhFrameHdr, UnwindSection};
use object::LittleEndian as Le;
use object::elf::{FileHeader64, SHT_DYNSYM, SHT_SYMTAB};
use object::read::elf::{SectionHeader, SectionTable, Sym};

use super::MappedFile;
use super::functions::{Function, demangled};
use super::go::FunctionTable;

/// A function on a stack, which may be inlined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// Its name; without symbols, the name of its file and an address in it.
    pub function: String,
    /// The source file and the line, if there is debug information.
    pub site: Option<(String, u32)>,
    /// Whether it belongs to the executable, and not to a shared library.
    pub is_in_executable: bool,
}

impl Display for Frame {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.site {
            Some((file, line)) => write!(f, "at {file}:{line} in {}", self.function),
            None => write!(f, "in {}", self.function),
        }
    }
}

/// An executable or a library, with the tables that describe its code. Those of DWARF are parsed on first use.
pub(crate) struct Object<'a> {
    pub file: &'a MappedFile,
    sections: SectionTable<'a, FileHeader64<Le>>,
    debug: OnceCell<Option<DebugContext<'a>>>,
    unwind_tables: OnceCell<Option<UnwindTables<'a>>>,
    unwound_ranges: OnceCell<Vec<Range<u64>>>,
    pub go: Option<FunctionTable<'a>>,
}

/// The sections `.eh_frame_hdr` and `.eh_frame`.
pub(crate) struct UnwindTables<'a> {
    pub index: ParsedEhFrameHdr<EndianSlice<'a, gimli::LittleEndian>>,
    pub frames: EhFrame<EndianSlice<'a, gimli::LittleEndian>>,
    pub bases: BaseAddresses,
}

/// The parsed DWARF of a file, which maps addresses to functions and source lines.
pub(crate) type DebugContext<'a> = addr2line::Context<EndianSlice<'a, gimli::LittleEndian>>;

/// The DWARF of a file. Compressed sections count as empty.
pub(crate) fn debug_information(file: &MappedFile) -> Option<DebugContext<'_>> {
    Object::read(file)?.read_debug()
}

impl<'a> Object<'a> {
    pub(crate) fn read(file: &'a MappedFile) -> Option<Object<'a>> {
        let sections = file.sections()?;
        Some(Object {
            file,
            sections,
            debug: OnceCell::new(),
            unwind_tables: OnceCell::new(),
            unwound_ranges: OnceCell::new(),
            go: FunctionTable::of(file),
        })
    }

    fn debug(&self) -> Option<&DebugContext<'a>> {
        self.debug.get_or_init(|| self.read_debug()).as_ref()
    }

    fn read_debug(&self) -> Option<DebugContext<'a>> {
        let load = |id: gimli::SectionId| {
            let bytes = self.section(id.name()).map_or(&[][..], |(_, bytes)| bytes);
            Ok::<_, ()>(EndianSlice::new(bytes, gimli::LittleEndian))
        };
        DebugContext::from_dwarf(gimli::Dwarf::load(load).ok()?).ok()
    }

    /// The address and the bytes of a section, unless it is compressed.
    fn section(&self, name: &str) -> Option<(u64, &'a [u8])> {
        let (_, section) = self.sections.section_by_name(Le, name.as_bytes())?;
        if section.compression(Le, self.file.bytes()).ok()?.is_some() {
            return None;
        }
        Some((section.sh_addr(Le), section.data(Le, self.file.bytes()).ok()?))
    }

    /// The function that contains an address, according to Go's table or the unwind tables. The symbol is set only for
    /// a Go function.
    pub(super) fn function_at(&self, address: u64) -> Option<Function<'a>> {
        let file = self.file;
        if let Some(function) = self.go.as_ref().and_then(|table| table.function_at(address)) {
            return Some(Function { addresses: function.addresses, symbol: Some(function.name), is_go: true, file });
        }
        let addresses = if let Some(UnwindTables { index, frames, bases }) = self.unwind_tables() {
            let entry = index.table()?.fde_for_address(frames, bases, address, EhFrame::cie_from_offset).ok()?;
            entry.initial_address()..entry.end_address()
        } else {
            // GCC gives a statically linked executable no index.
            let ranges = self.unwound_ranges.get_or_init(|| file.unwound_ranges().unwrap_or_default());
            ranges.iter().find(|range| range.contains(&address))?.clone()
        };
        Some(Function { addresses, symbol: None, is_go: false, file })
    }

    pub(crate) fn unwind_tables(&self) -> Option<&UnwindTables<'a>> {
        let read = || {
            let (index_at, index) = self.section(".eh_frame_hdr")?;
            let (frames_at, frames) = self.section(".eh_frame")?;
            let bases = BaseAddresses::default().set_eh_frame_hdr(index_at).set_eh_frame(frames_at);
            let index = EhFrameHdr::new(index, gimli::LittleEndian).parse(&bases, 8).ok()?;
            Some(UnwindTables { index, frames: EhFrame::new(frames, gimli::LittleEndian), bases })
        };
        self.unwind_tables.get_or_init(read).as_ref()
    }

    /// The frames at an address, innermost first: the functions that are inlined there, and then the one that contains
    /// them.
    pub(crate) fn frames(&self, address: u64, is_in_executable: bool) -> Vec<Frame> {
        if let Some(table) = &self.go
            && let Some(function) = table.function_at(address)
        {
            return table.frames(&function, address, is_in_executable);
        }

        let mut frames = Vec::new();
        if let Some(debug) = self.debug()
            && let Ok(mut inlined) = debug.find_frames(address).skip_all_loads()
        {
            while let Ok(Some(frame)) = inlined.next() {
                let function = frame.function.map_or(String::new(), |function| demangled(&function.name));
                let site = frame.location.and_then(|location| Some((location.file?.to_owned(), location.line?)));
                frames.push(Frame { function, site, is_in_executable });
            }
        }

        // The outermost frame is named by its symbol. If the debug information has only line tables, it lacks the
        // module path of the function.
        let site = frames.pop().and_then(|frame| frame.site);
        let function = self.symbol(address).map_or_else(|| self.file.name_of(address), demangled);
        frames.push(Frame { function, site, is_in_executable });
        frames
    }

    /// The name of the symbol that covers an address.
    fn symbol(&self, address: u64) -> Option<&'a [u8]> {
        [SHT_SYMTAB, SHT_DYNSYM].into_iter().find_map(|kind| {
            let table = self.sections.symbols(Le, self.file.bytes(), kind).ok()?;
            let symbol = table.iter().find(|symbol| address.wrapping_sub(symbol.st_value(Le)) < symbol.st_size(Le))?;
            table.symbol_name(Le, symbol).ok()
        })
    }
}
