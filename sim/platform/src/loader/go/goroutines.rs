//! The stacks of the goroutines of a process, which are read from its memory without any help from its runtime.

use iced_x86::{Instruction, Mnemonic};

use super::FunctionTable;
use crate::loader::{AddressSpace, Context, Frame};

// The fields of the runtime's `g`, in words. They have been at these places since before Go 1.18.
const STACK_LOW: usize = 0;
const STACK_HIGH: usize = 1;
const SAVED_STACK: usize = 7;
const SAVED_INSTRUCTION: usize = 8;

/// The most goroutines that are read.
const MAX_GOROUTINES: usize = 100_000;

/// The function in which a goroutine that has ended was last seen. Its `g` stays in the list until it is used again.
const ENDED: &str = "runtime.goexit1";

impl AddressSpace {
    /// The frames of each goroutine, innermost first; none unless the executable is a Go program. `threads` are those
    /// of the process, which have the registers of the goroutines that are running.
    pub fn goroutines(&self, threads: &[&Context]) -> Vec<Vec<Frame>> {
        let Some(text) = self.texts.first() else { return Vec::new() };
        let Some(table) = FunctionTable::of(&text.file) else { return Vec::new() };
        let context_of = |g: [usize; SAVED_INSTRUCTION + 1]| {
            if let Some(running) = threads.iter().find(|it| (g[STACK_LOW]..g[STACK_HIGH]).contains(&it.stack())) {
                return Some(Context::clone(running));
            }
            // The saved instruction follows a call, unless the goroutine has not begun yet.
            let (_, saved) = self.locate(g[SAVED_INSTRUCTION])?;
            let has_begun = table.function_at(saved)?.addresses.start != saved;
            Some(Context::new(g[SAVED_INSTRUCTION] - usize::from(has_begun), g[SAVED_STACK], 0))
        };
        let all = self.all_goroutines().unwrap_or_default().into_iter();
        let contexts = Vec::from_iter(all.filter_map(|g| context_of(self.memory().read(g).ok()?)));
        let mut stacks = self.backtraces(&Vec::from_iter(&contexts));
        stacks.retain(|frames| frames.first().is_some_and(|frame| frame.function != ENDED));
        stacks
    }

    /// The contents of the slice `runtime.allgs`. A stripped file has no symbol for it, but the pointer and the length
    /// of that slice are the only variables that `runtime.forEachG` loads.
    fn all_goroutines(&self) -> Option<Vec<usize>> {
        let text = self.texts.first()?;
        let function = text.file.functions().into_iter().find(|it| it.symbol == Some(b"runtime.forEachG"))?;
        let is_load = |it: &Instruction| it.mnemonic() == Mnemonic::Mov && it.is_ip_rel_memory_operand();
        let slice = function.instructions().filter(is_load).map(|load| load.ip_rel_memory_address()).min()?;
        let (_, stated) = self.locate(text.range.start)?;
        let address = text.range.start.wrapping_add(slice.wrapping_sub(stated) as usize);
        let [first, len]: [usize; 2] = self.memory().read(address).ok()?;
        let pointer = |index| self.memory().read(first.wrapping_add(index * size_of::<usize>())).ok();
        (0..len.min(MAX_GOROUTINES)).map(pointer).collect()
    }
}
