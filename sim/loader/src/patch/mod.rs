//! The changes to the code of a program once it is loaded.
//!
//! | file | contents |
//! |---|---|
//! | `breakpoints` | permanent breakpoints |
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
use crate::base::{HLT, PAGE};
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

    /// Makes the whole area that contains an address writable, calls `write`, and restores the protection.
    pub(crate) fn with_writable(
        &mut self,
        address: usize,
        write: impl FnOnce(Memory) -> Result<(), BadAddress>,
    ) -> Result<(), i32> {
        let (range, area) = self.area_at(address).ok_or(libc::ENOEXEC)?;
        let range = range.clone();
        let protection = area.protection;
        self.mprotect(range.start, range.len(), PROT_READ | PROT_WRITE)?;
        write(self.memory()).map_err(|BadAddress| libc::ENOEXEC)?;
        self.mprotect(range.start, range.len(), protection)
    }

    /// Replaces the bytes at some addresses with `hlt`. They must all lie in the area that contains `first`.
    fn write_hlt(&mut self, first: usize, addresses: impl IntoIterator<Item = usize>) -> Result<(), i32> {
        self.with_writable(first, |memory| addresses.into_iter().try_for_each(|address| memory.write(address, HLT)))
    }

    /// Removes a breakpoint by writing the original byte in place.
    ///
    /// The write also reaches the banks that share the page. That is intended, since the breakpoint is to be removed
    /// from all of them. [`AddressSpace::with_writable`] would copy all of the code instead.
    pub(crate) fn restore_byte(&self, address: usize, byte: u8) {
        let Some((_, area)) = self.area_at(address) else { return };
        let page_start = address - address % PAGE;
        let page = page_start..page_start + PAGE;
        let is_read_only = area.protection & PROT_WRITE == 0;

        if is_read_only {
            banks::protect(&page, PROT_READ | PROT_WRITE);
        }
        // A caller that needs to know whether this has worked reads the byte again.
        _ = self.memory().write(address, byte);
        if is_read_only {
            banks::protect(&page, area.protection);
        }
    }
}
