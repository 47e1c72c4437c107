//! Breakpoints at the entries of functions, for faults that are aimed at them.
//!
//! Such a breakpoint must leave no mark on the program, so that a run can be repeated without it. Its copy therefore
//! lies at the far end of the address space, where no other mapping moves because of it, and `/proc` omits it.

use std::rc::Rc;

use iced_x86::Mnemonic;

use super::displaced::{Original, SLOT};
use crate::breakpoints::{Breakpoint, Functions};
use crate::space::AddressSpace;

/// Go's check for room on the stack has at most this many instructions, including its one or two branches.
const STACK_CHECK: usize = 6;

impl AddressSpace {
    /// Sets breakpoints at the entries of the selected functions in the text with this index.
    pub(super) fn set_entry_breakpoints(&mut self, index: usize, functions: &Functions) -> Result<(), i32> {
        let (text, mut wanted) = (&self.texts[index], Vec::<(usize, Breakpoint)>::new());
        for (entry, name) in functions.search(&text.file) {
            let start = text.loaded_address(entry.address);
            let Some(address) = start.and_then(|start| first_stop(self, start, entry.is_go)) else { continue };
            // Two names may be those of one function.
            match wanted.iter_mut().find(|(known, _)| *known == address) {
                Some((_, Breakpoint::Function(names))) => names.push(name),
                _ => wanted.push((address, Breakpoint::Function(vec![name]))),
            }
        }
        if wanted.is_empty() {
            return Ok(());
        }
        let copies = self.find_last(wanted.len() * SLOT)?;
        Rc::make_mut(&mut self.texts[index].breakpoints).of_entries = Some(copies.start);
        self.set_breakpoints(index, wanted, copies)
    }
}

/// The first instruction that each call of a function executes exactly once, and whose copy can be far away.
pub(super) fn first_stop(space: &AddressSpace, start: usize, is_go: bool) -> Option<usize> {
    let from = |address| {
        let next = move |previous: &Original| Original::at(space, previous.instruction.next_ip() as usize);
        std::iter::successors(Original::at(space, address), next)
    };
    // A Go function starts again after its stack has grown, or after the runtime has preempted it at that check.
    let stack_check = from(start).take(STACK_CHECK).find(|it| is_go && it.instruction.mnemonic() == Mnemonic::Jbe);
    let body = stack_check.map_or(start, |branch| branch.instruction.next_ip() as usize);
    let leaves =
        |it: &Original| matches!(it.instruction.mnemonic(), Mnemonic::Call | Mnemonic::Jmp | Mnemonic::Syscall);
    let stop = from(body).find(|it| it.can_be_displaced() || leaves(it))?;
    stop.can_be_displaced().then(|| stop.instruction.ip() as usize)
}
