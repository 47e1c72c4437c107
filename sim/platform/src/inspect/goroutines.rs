//! The goroutines of a process and their stacks, which are read from its memory without help from its runtime.

use iced_x86::{Instruction, Mnemonic};

use crate::arch::registers::R14;
use crate::elf::Frame;
use crate::elf::go::FunctionTable;
use crate::space::AddressSpace;
use crate::thread::Context;

// The fields of the runtime's `g`, in words. They have been at these places since before Go 1.18.
const STACK_LOW: usize = 0;
const STACK_HIGH: usize = 1;
const SAVED_STACK: usize = 7;
const SAVED_INSTRUCTION: usize = 8;

/// The most goroutines that are read.
const MAX_GOROUTINES: usize = 100_000;

/// The function in which a goroutine that has ended was last seen. Its `g` stays in the list until it is used again.
const ENDED: &str = "runtime.goexit1";

/// The bit of `atomicstatus` that is set while the garbage collector scans the stack.
const SCANNED: u32 = 0x1000;

/// A goroutine of a process.
#[derive(Clone, Debug)]
pub struct Goroutine {
    /// Its number and its state, unless the layout of the runtime's structures is unknown.
    pub status: Option<GoroutineStatus>,
    /// Its frames, innermost first.
    pub frames: Vec<Frame>,
}

/// What Go prints in the first line of a goroutine's traceback.
#[derive(Clone, Copy, Debug)]
pub struct GoroutineStatus {
    /// The number of the goroutine, counting from 1.
    pub id: u64,
    /// `runnable`, `running`, `syscall` or `waiting`.
    pub state: &'static str,
}

impl AddressSpace {
    /// The goroutines; none unless the executable is a Go program. `threads` are those of the process, which have the
    /// registers of the goroutines that are running.
    pub fn goroutines(&self, threads: &[&Context]) -> Vec<Goroutine> {
        let Some(text) = self.texts.first() else { return Vec::new() };
        let Some(table) = FunctionTable::of(&text.file) else { return Vec::new() };
        let context_of = |address: usize| {
            let g: [usize; SAVED_INSTRUCTION + 1] = self.memory().read(address).ok()?;
            if let Some(running) = threads.iter().find(|it| (g[STACK_LOW]..g[STACK_HIGH]).contains(&it.stack())) {
                return Some(Context::clone(running));
            }
            // The saved instruction follows a call, unless the goroutine has not begun yet.
            let (_, saved) = self.locate(g[SAVED_INSTRUCTION])?;
            let has_begun = table.function_at(saved)?.addresses.start != saved;
            Some(Context::new(g[SAVED_INSTRUCTION] - usize::from(has_begun), g[SAVED_STACK], 0))
        };
        let all = self.all_goroutines().unwrap_or_default().into_iter();
        let (addresses, contexts): (Vec<_>, Vec<_>) = all.filter_map(|g| Some((g, context_of(g)?))).unzip();
        let stacks = addresses.into_iter().zip(self.backtraces(&Vec::from_iter(&contexts)));
        let alive = stacks.filter(|(_, frames)| frames.first().is_some_and(|frame| frame.function != ENDED));
        alive.map(|(g, frames)| Goroutine { status: self.status_at(g), frames }).collect()
    }

    /// The number of the goroutine that a thread is running. `None` if the executable is not a Go program, or the
    /// thread is on a stack of the runtime.
    pub fn running_goroutine(&self, thread: &Context) -> Option<u64> {
        // Go code keeps its `g` in this register. In other code, the bounds of the stack do not match.
        let g = thread.registers.state()[R14];
        let status = self.status_at(g)?;
        let stack: [usize; STACK_HIGH + 1] = self.memory().read(g).ok()?;
        ((stack[STACK_LOW]..stack[STACK_HIGH]).contains(&thread.stack()) && status.id > 0).then_some(status.id)
    }

    /// Reads the `g` at an address, in which `stackLock` and `goid` follow `atomicstatus`.
    fn status_at(&self, g: usize) -> Option<GoroutineStatus> {
        let offset = self.texts.first()?.file.go_sites()?.status_offset?;
        let [status, id]: [u64; 2] = self.memory().read(g.checked_add(offset)?).ok()?;
        let state = match status as u32 & !SCANNED {
            // `_Grunnable` and `_Gpreempted`.
            1 | 9 => "runnable",
            // `_Grunning` and `_Gcopystack`.
            2 | 8 => "running",
            3 => "syscall",
            _ => "waiting",
        };
        Some(GoroutineStatus { id, state })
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
