//! The breakpoints of the [emulated instructions](crate::elf::emulated). They need no copies, since no thread executes
//! these instructions.

use crate::base::HLT;
use crate::elf::emulated::{Emulated, Emulation};
use crate::space::AddressSpace;

impl AddressSpace {
    /// Sets these breakpoints in the code that was mapped last.
    pub(crate) fn set_emulation_breakpoints(&mut self) -> Result<(), i32> {
        let Some(text) = self.texts.last() else { return Ok(()) };
        let stated = text.file.emulated().iter().map(|emulated| emulated.instruction.ip());
        let addresses = Vec::from_iter(stated.filter_map(|address| text.loaded_address(address)));
        let Some(&first) = addresses.first() else { return Ok(()) };
        self.with_writable(first, |memory| addresses.iter().try_for_each(|address| memory.write(*address, HLT)))
    }

    /// The emulated instruction at an address.
    pub(crate) fn emulated_at(&self, address: usize) -> Option<&Emulated> {
        let (file, stated) = self.locate(address)?;
        let all = file.emulated();
        all.get(all.binary_search_by_key(&stated, |emulated| emulated.instruction.ip()).ok()?)
    }

    /// Removes the breakpoint of a [`Trap::Delay`](crate::loader::Trap::Delay), so that its loop runs at full speed
    /// from now on. That also holds for the processes that share this code.
    pub fn release_delay_loop(&self, address: usize) {
        let pause = self.emulated_at(address).filter(|emulated| emulated.kind == Emulation::Delay);
        self.restore(address, pause.expect("a thread has stopped in a delay loop").first_byte);
    }
}
