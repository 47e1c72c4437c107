//! Backtraces of suspended threads, from the call frame information and the debug information of their files.

use std::sync::PoisonError;

use addr2line::gimli::{self, CfaRule, EhFrame, RegisterRule, UnwindSection};

use crate::elf::{Frame, Object, UnwindTables};
use crate::space::{AddressSpace, Memory};
use crate::thread::Context;

/// A recursion that overflows the stack has far more frames.
const MAX_FRAMES: usize = 128;

/// The place of each register of DWARF's numbering among those of a thread. The last is the return address.
const DWARF: [usize; 17] = [13, 12, 14, 11, 9, 8, 10, 15, 0, 1, 2, 3, 4, 5, 6, 7, 16];
const STACK: usize = 7;
const RETURN: usize = 16;

impl AddressSpace {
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
            let Some(caller) = unwind(object, address, &registers, self.memory()) else { break };
            registers = caller;
            // The call precedes its return address.
            registers[RETURN] = registers[RETURN].wrapping_sub(1);
        }
        frames
    }
}

/// The registers of the caller.
fn unwind(object: &Object<'_>, address: u64, registers: &[usize; 17], memory: Memory) -> Option<[usize; 17]> {
    if let Some(table) = &object.go
        && let Some(function) = table.function_at(address)
    {
        let (mut caller, slot) = (*registers, registers[STACK].wrapping_add(table.frame_size(&function, address)?));
        (caller[STACK], caller[RETURN]) = (slot.wrapping_add(size_of::<usize>()), memory.read(slot).ok()?);
        return Some(caller);
    }
    let (UnwindTables { index, frames, bases }, mut context) = (object.unwind_tables()?, gimli::UnwindContext::new());
    let row =
        index.table()?.unwind_info_for_address(frames, bases, &mut context, address, EhFrame::cie_from_offset).ok()?;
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
