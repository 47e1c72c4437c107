//! Backtraces of suspended threads, from the call frame information and the debug information of their files.

use std::cell::OnceCell;
use std::fmt::{self, Display, Formatter};
use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::sync::PoisonError;

use addr2line::gimli::{self, BaseAddresses, CfaRule, EhFrame, EhFrameHdr, EndianSlice, RegisterRule, UnwindSection};
use object::LittleEndian as Le;
use object::elf::{FileHeader64, PF_X, SHT_DYNSYM, SHT_SYMTAB};
use object::read::elf::{FileHeader, ProgramHeader, SectionHeader, SectionTable, Sym};

use crate::loader::functions::demangled;
use crate::loader::go::FunctionTable;
use crate::loader::{AddressSpace, Context, MappedFile, Memory};

/// A recursion that overflows the stack has far more frames.
const MAX_FRAMES: usize = 128;

/// The place of each register of DWARF's numbering among those of a thread. The last is the return address.
const DWARF: [usize; 17] = [13, 12, 14, 11, 9, 8, 10, 15, 0, 1, 2, 3, 4, 5, 6, 7, 16];
const STACK: usize = 7;
const RETURN: usize = 16;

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

/// An executable or a library, for reading.
struct Object<'a> {
    file: &'a MappedFile,
    sections: SectionTable<'a, FileHeader64<Le>>,
    debug: OnceCell<Option<Debug<'a>>>,
    go: Option<FunctionTable<'a>>,
}

pub(crate) type Debug<'a> = addr2line::Context<EndianSlice<'a, gimli::LittleEndian>>;

/// The DWARF of a file. Compressed sections count as empty.
pub(crate) fn debug_information(file: &MappedFile) -> Option<Debug<'_>> {
    Object::read(file)?.read_debug()
}

impl AddressSpace {
    /// The executable and its libraries, each with the address at which it is loaded. A debugger can open the paths.
    pub fn objects(&self) -> Vec<(PathBuf, usize)> {
        let bases = self.texts.iter().filter_map(|text| {
            // Other segments may share the pages of the code in the file.
            let file = &text.file;
            let code = *file.elf().ok()?.loads().find(|load| load.p_flags(Le) & PF_X == PF_X)?;
            let start = text.range.start.wrapping_add(code.p_offset(Le).wrapping_sub(text.offset) as usize);
            let path = match file.is_in_memory {
                true => format!("/proc/{}/fd/{}", std::process::id(), file.file.as_ref()?.as_raw_fd()).into(),
                false => file.path().to_owned(),
            };
            Some((path, start.wrapping_sub(code.p_vaddr(Le) as usize)))
        });
        bases.collect()
    }

    /// The file that has an instruction, and the address that the file states for it.
    pub(crate) fn locate(&self, instruction: usize) -> Option<(&MappedFile, u64)> {
        let text = self.texts.iter().rfind(|text| text.range.contains(&instruction))?;
        Some((&text.file, text.file.elf().ok()?.address_of(text.offset + (instruction - text.range.start) as u64)?))
    }

    /// The frames of each thread, innermost first. A stack ends where it is damaged, or has no unwind tables.
    pub fn backtraces(&self, threads: &[&Context]) -> Vec<Vec<Frame>> {
        let mut objects = Vec::new();
        threads.iter().map(|thread| self.backtrace(thread, &mut objects, |_| false)).collect()
    }

    /// The innermost frame of a thread that is wanted. It is quick at addresses that it has seen before.
    pub fn find_frame(&self, thread: &Context, is_wanted: fn(&Frame) -> bool) -> Option<Frame> {
        self.backtrace(thread, &mut Vec::new(), is_wanted).into_iter().find(is_wanted)
    }

    fn backtrace<'a>(
        &'a self,
        thread: &Context,
        objects: &mut Vec<Object<'a>>,
        is_last: fn(&Frame) -> bool,
    ) -> Vec<Frame> {
        let (mut registers, mut frames) = (DWARF.map(|place| thread.registers.general[place]), Vec::new());
        if self.locate(registers[RETURN]).is_none() {
            // A call through a bad pointer has only pushed its return address.
            registers[RETURN] = self.memory().read::<usize>(registers[STACK]).unwrap_or(0).wrapping_sub(1);
            registers[STACK] = registers[STACK].wrapping_add(8);
        }
        for _ in 0..MAX_FRAMES {
            let Some((file, address)) = self.locate(registers[RETURN]) else { break };
            if objects.iter().all(|object| !std::ptr::eq(object.file, file)) {
                objects.extend(Object::read(file));
            }
            let Some(object) = objects.iter().find(|object| std::ptr::eq(object.file, file)) else { break };
            if !file.path().as_os_str().is_empty() {
                let mut known = file.frames.lock().unwrap_or_else(PoisonError::into_inner);
                let is_in_executable = std::ptr::eq(file, &*self.texts[0].file);
                let here = known.entry(address).or_insert_with(|| object.frames(address, is_in_executable));
                frames.extend_from_slice(here);
                if here.iter().any(is_last) {
                    break;
                }
            }
            let Some(caller) = object.unwind(address, &registers, self.memory()) else { break };
            registers = caller;
            // The call precedes its return address.
            registers[RETURN] = registers[RETURN].wrapping_sub(1);
        }
        frames
    }
}

impl<'a> Object<'a> {
    fn read(file: &'a MappedFile) -> Option<Object<'a>> {
        let sections = file.elf().ok()?.header.sections(Le, file.bytes()).ok()?;
        Some(Object { file, sections, debug: OnceCell::new(), go: FunctionTable::of(file) })
    }

    fn debug(&self) -> Option<&Debug<'a>> {
        self.debug.get_or_init(|| self.read_debug()).as_ref()
    }

    fn read_debug(&self) -> Option<Debug<'a>> {
        let load = |id: gimli::SectionId| {
            let bytes = self.section(id.name()).map_or(&[][..], |(_, bytes)| bytes);
            Ok::<_, ()>(EndianSlice::new(bytes, gimli::LittleEndian))
        };
        Debug::from_dwarf(gimli::Dwarf::load(load).ok()?).ok()
    }

    /// The address and the bytes of a section, unless it is compressed.
    fn section(&self, name: &str) -> Option<(u64, &'a [u8])> {
        let (_, section) = self.sections.section_by_name(Le, name.as_bytes())?;
        let is_plain = section.compression(Le, self.file.bytes()).ok()?.is_none();
        Some((section.sh_addr(Le), section.data(Le, self.file.bytes()).ok().filter(|_| is_plain)?))
    }

    /// The registers of the caller.
    fn unwind(&self, address: u64, registers: &[usize; 17], memory: Memory) -> Option<[usize; 17]> {
        if let Some(table) = &self.go
            && let Some(function) = table.function_at(address)
        {
            let (mut caller, slot) = (*registers, registers[STACK].wrapping_add(table.frame_size(&function, address)?));
            (caller[STACK], caller[RETURN]) = (slot.wrapping_add(size_of::<usize>()), memory.read(slot).ok()?);
            return Some(caller);
        }
        let ((index_at, index), (frames_at, frames)) = (self.section(".eh_frame_hdr")?, self.section(".eh_frame")?);
        let bases = BaseAddresses::default().set_eh_frame_hdr(index_at).set_eh_frame(frames_at);
        let index = EhFrameHdr::new(index, gimli::LittleEndian).parse(&bases, 8).ok()?;
        let (frames, mut context) = (EhFrame::new(frames, gimli::LittleEndian), gimli::UnwindContext::new());
        let row =
            index.table()?.unwind_info_for_address(&frames, &bases, &mut context, address, EhFrame::cie_from_offset);
        let row = row.ok()?;
        let CfaRule::RegisterAndOffset { register, offset } = *row.cfa() else { return None };
        let frame = registers.get(usize::from(register.0))?.wrapping_add_signed(offset as isize);
        let mut caller = *registers;
        (caller[STACK], caller[RETURN]) = (frame, 0);
        for (register, rule) in row.registers() {
            if let (Some(value), RegisterRule::Offset(offset)) = (caller.get_mut(usize::from(register.0)), rule) {
                *value = memory.read(frame.wrapping_add_signed(*offset as isize)).ok()?;
            }
        }
        Some(caller)
    }

    /// The function at an address, after those that are inlined there.
    fn frames(&self, address: u64, is_in_executable: bool) -> Vec<Frame> {
        if let Some(table) = &self.go
            && let Some(function) = table.function_at(address)
        {
            return table.frames(&function, address, is_in_executable);
        }
        let mut frames = Vec::new();
        let mut inlined = self.debug().and_then(|debug| debug.find_frames(address).skip_all_loads().ok());
        while let Some(Ok(Some(frame))) = inlined.as_mut().map(addr2line::FrameIter::next) {
            let function = frame.function.map_or(String::new(), |function| demangled(&function.name));
            let site = frame.location.and_then(|location| Some((location.file?.to_owned(), location.line?)));
            frames.push(Frame { function, site, is_in_executable });
        }
        // With line tables alone, only the symbol has the path of the function.
        let site = frames.pop().and_then(|frame| frame.site);
        let function = self.symbol(address).map_or_else(|| self.file.name_of(address), demangled);
        frames.push(Frame { function, site, is_in_executable });
        frames
    }

    fn symbol(&self, address: u64) -> Option<&'a [u8]> {
        [SHT_SYMTAB, SHT_DYNSYM].into_iter().find_map(|kind| {
            let table = self.sections.symbols(Le, self.file.bytes(), kind).ok()?;
            let symbol = table.iter().find(|symbol| address.wrapping_sub(symbol.st_value(Le)) < symbol.st_size(Le))?;
            table.symbol_name(Le, symbol).ok()
        })
    }
}
