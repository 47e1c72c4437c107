//! The changes to the code of a program once it is loaded.
//!
//! | file | contents |
//! |---|---|
//! | `breakpoints` | lasting breakpoints |
//! | `displaced` | the copies of their instructions |
//! | `entries` | the breakpoints at the entries of named functions |
//! | `first_calls` | those that announce only the first call of a function |
//! | `one_shots` | those that measure code coverage |
//! | `emulated` | those of the instructions that the simulator emulates |
//! | `go` | the stubs of a Go executable |

mod breakpoints;
mod displaced;
mod emulated;
mod entries;
mod first_calls;
pub(crate) mod go;
mod one_shots;

pub(crate) use displaced::Original;
pub(crate) use first_calls::Call;
use libc::{PROT_READ, PROT_WRITE};

use crate::banks;
use crate::base::PAGE;
use crate::space::{AddressSpace, BadAddress, MapRequest, Memory, Source};

impl AddressSpace {
    /// mmap(2). Returns the address of the mapping. The code of a library gets the selected breakpoints.
    pub fn mmap(&mut self, request: MapRequest, source: Source<'_>) -> Result<usize, i32> {
        let address = self.map(request, source, None)?;
        // The preloaded library, which has no path, is a part of the simulator.
        let is_library = matches!(source, Source::Host(file, _) if !file.path().as_os_str().is_empty());
        if is_library && request.protection & libc::PROT_EXEC != 0 {
            self.set_emulation_breakpoints()?;
            if let Some(selection) = self.selection.clone() {
                self.set_selected_breakpoints(&selection)?;
            }
        }
        Ok(address)
    }

    /// Lets a function write to the area that has an address, whatever its protection.
    pub(crate) fn with_writable(
        &mut self,
        address: usize,
        write: impl FnOnce(Memory) -> Result<(), BadAddress>,
    ) -> Result<(), i32> {
        let (range, area) = self.area_at(address).ok_or(libc::ENOEXEC)?;
        let (range, protection) = (range.clone(), area.protection);
        self.mprotect(range.start, range.len(), PROT_READ | PROT_WRITE)?;
        write(self.memory()).map_err(|BadAddress| libc::ENOEXEC)?;
        self.mprotect(range.start, range.len(), protection)
    }

    /// Writes a byte of code in place. Banks may share its page, which is right because the breakpoint is to leave all
    /// of them. [`AddressSpace::with_writable`] would copy all of the code instead.
    pub(crate) fn restore(&self, address: usize, byte: u8) {
        let Some((_, area)) = self.area_at(address) else { return };
        let (start, is_writable) = (address - address % PAGE, area.protection & PROT_WRITE != 0);
        let protect = |protection| (!is_writable).then(|| banks::protect(&(start..start + PAGE), protection));
        protect(PROT_READ | PROT_WRITE);
        // The caller sees whether this has worked.
        _ = self.memory().write(address, byte);
        protect(area.protection);
    }
}
