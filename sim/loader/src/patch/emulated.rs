//! The breakpoints of the [emulated instructions](crate::elf::emulated). They need no copies, since no thread executes
//! these instructions.

use crate::elf::emulated::{Emulated, Emulation};
use crate::space::AddressSpace;

impl AddressSpace {
    /// Sets these breakpoints in the code that was mapped last.
    pub(crate) fn set_emulation_breakpoints(&mut self) -> Result<(), i32> {
        let Some(text) = self.texts.last() else { return Ok(()) };
        let linked = text.file.emulated().iter().map(|emulated| emulated.instruction.ip());
        let addresses = Vec::from_iter(linked.filter_map(|address| text.loaded_address(address)));
        let Some(&first) = addresses.first() else { return Ok(()) };
        self.write_hlt(first, addresses)
    }

    /// The emulated instruction at an address.
    pub(crate) fn emulated_at(&self, address: usize) -> Option<&Emulated> {
        let (file, linked) = self.locate(address)?;
        let all = file.emulated();
        let index = all.binary_search_by_key(&linked, |emulated| emulated.instruction.ip()).ok()?;
        Some(&all[index])
    }

    /// Removes the breakpoint of a [`Trap::Delay`](crate::Trap::Delay), so that its loop runs at full speed
    /// from now on. That also holds for the processes that share this code.
    pub fn release_delay_loop(&self, address: usize) {
        let pause = self.emulated_at(address).filter(|emulated| emulated.kind == Emulation::Delay);
        self.restore_byte(address, pause.expect("a thread has stopped in a delay loop").first_byte);
    }
}
