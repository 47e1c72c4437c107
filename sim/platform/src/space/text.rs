//! The code of an address space that was mapped from files.

use std::ops::Range;
use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use object::LittleEndian as Le;
use object::elf::PF_X;
use object::read::elf::ProgramHeader;

use super::AddressSpace;
use crate::base::Area;
use crate::breakpoints::Breakpoints;
use crate::code::OneShots;
use crate::elf::MappedFile;

/// Code that was mapped from a file.
#[derive(Clone)]
pub(crate) struct Text {
    pub range: Range<usize>,
    pub file: Arc<MappedFile>,
    pub offset: u64,
    pub breakpoints: Rc<Breakpoints>,
    /// Present if its coverage is measured.
    pub one_shots: Option<Arc<OneShots>>,
}

impl Text {
    /// Where this mapping has the byte for which its file states this address.
    pub(crate) fn loaded_address(&self, address: u64) -> Option<usize> {
        let Range { start, end } = self.range;
        let within = self.file.elf().ok()?.offset_of(address)?.checked_sub(self.offset)?;
        Some(start + within as usize).filter(|loaded| *loaded < end)
    }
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

    /// The [areas](AddressSpace::areas) that the program may learn of, for example from `/proc/self/maps`.
    pub fn visible_areas(&self) -> impl Iterator<Item = (&Range<usize>, &Area)> {
        let is_hidden = |start: usize| self.texts.iter().any(|text| text.breakpoints.of_entries == Some(start));
        self.areas().filter(move |(range, _)| !is_hidden(range.start))
    }
}
