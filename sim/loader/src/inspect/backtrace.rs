//! Backtraces of suspended threads, from the call frame information and the debug information of their files.

use std::sync::PoisonError;

use addr2line::gimli::{self, CfaRule, EhFrame, RegisterRule, UnwindSection};

use crate::arch::registers::*;
use crate::elf::{Frame, Object, UnwindTables};
use crate::space::{AddressSpace, Memory};
use crate::thread::Context;

/// The most frames that are unwound. It cuts the backtrace of a recursion that has overflowed its stack.
const MAX_FRAMES: usize = 128;

/// The index in [`Registers::general`] of each register, in DWARF's numbering (System V ABI for x86-64, "DWARF Register
/// Number Mapping"). The last is the return address.
const BY_DWARF_NUMBER: [usize; 17] =
    [RAX, RDX, RCX, RBX, RSI, RDI, RBP, RSP, R8, R9, R10, R11, R12, R13, R14, R15, RIP];

// The DWARF numbers of the stack pointer and the return address.
const STACK: usize = 7;
const RETURN: usize = 16;

impl AddressSpace {
    /// The frames of each thread, innermost first. A stack ends where it is damaged, or has no unwind tables.
    pub fn backtraces(&self, threads: &[&Context]) -> Vec<Vec<Frame>> {
        let mut objects = Vec::new();
        threads.iter().map(|thread| self.backtrace(thread, &mut objects, |_| false)).collect()
    }

    /// The innermost frame of a thread for which `is_wanted` holds. Frames are cached by address, so repeated calls are
    /// cheap.
    pub fn find_frame(&self, thread: &Context, is_wanted: fn(&Frame) -> bool) -> Option<Frame> {
        self.backtrace(thread, &mut Vec::new(), is_wanted).into_iter().find(is_wanted)
    }

    /// Unwinds the stack of a thread, up to the first address that has a frame for which `is_last` holds. `objects` is
    /// a cache of the files that have been parsed.
    fn backtrace<'a>(
        &'a self,
        thread: &Context,
        objects: &mut Vec<Object<'a>>,
        is_last: fn(&Frame) -> bool,
    ) -> Vec<Frame> {
        let mut registers = BY_DWARF_NUMBER.map(|index| thread.registers.general[index]);
        if self.locate(registers[RETURN]).is_none() {
            // The thread is not in the code of any file, as after a call through a bad pointer. Such a call has only
            // pushed its return address, so the backtrace begins there.
            registers[RETURN] = self.memory().read::<usize>(registers[STACK]).unwrap_or(0).wrapping_sub(1);
            registers[STACK] = registers[STACK].wrapping_add(8);
        }

        let mut frames = Vec::new();
        for _ in 0..MAX_FRAMES {
            let Some((file, address)) = self.locate(registers[RETURN]) else { break };
            if objects.iter().all(|object| !std::ptr::eq(object.file, file)) {
                objects.extend(Object::read(file));
            }
            let Some(object) = objects.iter().find(|object| std::ptr::eq(object.file, file)) else { break };

            // The preloaded library, which has no path, is a part of the simulator, so its frames are left out.
            if !file.path().as_os_str().is_empty() {
                let mut known = file.frames.lock().unwrap_or_else(PoisonError::into_inner);
                let is_in_executable = std::ptr::eq(file, &*self.texts[0].file);
                let here = known.entry(address).or_insert_with(|| object.frames(address, is_in_executable));
                frames.extend_from_slice(here);
                if here.iter().any(is_last) {
                    break;
                }
            }

            let Some(caller) = unwind(object, address, &registers, self.memory()) else { break };
            registers = caller;
            // The return address may already belong to the next line or function, so an address in the call is used.
            registers[RETURN] = registers[RETURN].wrapping_sub(1);
        }
        frames
    }
}

/// Computes the registers of the caller from those of a frame. `address` is the link-time address of its instruction.
fn unwind(object: &Object<'_>, address: u64, registers: &[usize; 17], memory: Memory) -> Option<[usize; 17]> {
    if let Some(table) = &object.go
        && let Some(function) = table.function_at(address)
    {
        let return_slot = registers[STACK].wrapping_add(table.frame_size(&function, address)?);
        let mut caller = *registers;
        caller[STACK] = return_slot.wrapping_add(size_of::<usize>());
        caller[RETURN] = memory.read(return_slot).ok()?;
        return Some(caller);
    }

    let UnwindTables { index, frames, bases } = object.unwind_tables()?;
    let mut context = gimli::UnwindContext::new();
    let row =
        index.table()?.unwind_info_for_address(frames, bases, &mut context, address, EhFrame::cie_from_offset).ok()?;
    // The canonical frame address (CFA) is the caller's stack pointer. DWARF expressions are not supported.
    let CfaRule::RegisterAndOffset { register, offset } = *row.cfa() else { return None };
    let cfa = registers.get(usize::from(register.0))?.wrapping_add_signed(offset as isize);

    let mut caller = *registers;
    caller[STACK] = cfa;
    // Without a rule for the return address, this ends the backtrace.
    caller[RETURN] = 0;
    for (register, rule) in row.registers() {
        if let (Some(value), RegisterRule::Offset(offset)) = (caller.get_mut(usize::from(register.0)), rule) {
            *value = memory.read(cfa.wrapping_add_signed(*offset as isize)).ok()?;
        }
    }
    Some(caller)
}
