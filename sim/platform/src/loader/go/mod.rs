//! Changes to the code of a loaded Go executable, which calls no C library and has no counted atomics.
//!
//! | change | purpose |
//! |---|---|
//! | A `syscall` goes to the gate once it has trapped. | Speed: a trap costs twenty times as much. |
//! | The calls of two functions of the runtime count as steps. | Its loops that wait for another thread end. |
//!
//! Both lead to stubs in pages that follow the executable. An executable of an unknown release is left as it is.

mod pclntab;

use std::cell::Cell;
use std::ops::Range;

use libc::{PROT_EXEC, PROT_READ, PROT_WRITE};
use pclntab::FunctionTable;

use crate::loader::{
    AddressSpace, BUDGET, BadAddress, GATE, MapRequest, MappedFile, Memory, PAGE, SYS_PREEMPT, Source,
};

/// The runtime calls one of these in each round of a loop that otherwise waits without a system call and without the
/// clock. The first is behind `runtime.Gosched`. The background sweeper calls the second while it waits for a span that
/// a suspended thread is sweeping.
const WAITING: [&str; 2] = ["runtime.goschedImpl", "runtime.freeSomeWbufs"];

/// The room for the stubs of one process, in bytes. The runtime has fewer than a hundred `syscall` instructions.
const STUBS: usize = 4 * PAGE;

const CALL: u8 = 0xE8;
const JUMP: u8 = 0xE9;

/// The length of a call or a jump with a displacement of 32 bits, and that of `syscall`.
const BRANCH_LEN: usize = 5;
const SYSCALL_LEN: usize = 2;

/// What is to be changed in an executable, by the addresses that the file states.
#[derive(Debug)]
pub(crate) struct Sites {
    code: Range<usize>,
    /// The address of each call of a function of [`WAITING`], and that of the function.
    waiting: Vec<(usize, usize)>,
}

impl Sites {
    /// `None` unless a known release of Go has built the file.
    pub(crate) fn of(file: &MappedFile) -> Option<Sites> {
        let table = FunctionTable::of(file)?;
        let code = table.code()?;
        let bytes = file.elf().ok()?.bytes_at(file, code.start)?.get(..code.end.checked_sub(code.start)? as usize)?;
        let code = code.start as usize..code.end as usize;
        let functions: Vec<usize> = WAITING.iter().filter_map(|name| Some(table.find(name)? as usize)).collect();
        // No decoder is needed: other bytes look like a call of exactly this function with a chance of 2⁻⁴⁰.
        let call_at = |(site, bytes): (usize, &[u8])| {
            let [CALL, displacement @ ..] = bytes else { return None };
            let displacement = i32::from_le_bytes(displacement.try_into().ok()?);
            let target = (site + BRANCH_LEN).wrapping_add_signed(displacement as isize);
            functions.contains(&target).then_some((site, target))
        };
        let waiting = code.clone().zip(bytes.windows(BRANCH_LEN)).filter_map(call_at).collect();
        Some(Sites { code, waiting })
    }
}

/// The Go code of a process, and the room that is left for stubs. Both are empty for other programs.
#[derive(Default)]
pub(crate) struct Patches {
    code: Range<usize>,
    next_stub: Cell<usize>,
    stubs_end: usize,
}

/// A call or a jump from one address to another.
fn branch(opcode: u8, from: usize, to: usize) -> Vec<u8> {
    let displacement = i32::try_from(to as isize - (from + BRANCH_LEN) as isize).expect("the stubs are near the code");
    [&[opcode][..], &displacement.to_le_bytes()].concat()
}

/// The instructions that load the registers of a system call and end just before its `syscall`, if they are one of the
/// forms that Go's assembly uses. None of them depends on its own address.
fn moves_before(before: &[u8; 7], number: usize) -> Option<&[u8]> {
    const REX_B: u8 = 0x41;
    let loads_number = before[3..] == (number as u32).to_le_bytes();
    match before {
        // `mov rsi, rcx; mov rdi, rbx`, in `Syscall6`.
        [_, 0x48, 0x89, 0xCE, 0x48, 0x89, 0xDF] => Some(&before[1..]),
        // `mov rax, [rsp + 8]`, in the same before Go 1.19.
        [_, _, 0x48, 0x8B, 0x44, 0x24, 0x08] => Some(&before[2..]),
        // `mov rax, NUMBER` and `mov eax, NUMBER`, in the runtime.
        [0x48, 0xC7, 0xC0, ..] if loads_number => Some(before),
        [_, prefix, 0xB8, ..] if loads_number && *prefix != REX_B => Some(&before[2..]),
        _ => None,
    }
}

impl Patches {
    /// Stores the code that `assemble` gives for the address of a new stub, and makes the site call it or jump to it.
    fn redirect(
        &self,
        memory: Memory,
        (opcode, site): (u8, usize),
        assemble: impl FnOnce(usize) -> Vec<u8>,
    ) -> Result<(), BadAddress> {
        let stub = self.next_stub.get();
        let code = assemble(stub);
        if stub + code.len() > self.stubs_end {
            return Err(BadAddress);
        }
        self.next_stub.set((stub + code.len()).next_multiple_of(16));
        memory.write_bytes(stub, &code)?;
        memory.write_bytes(site, &branch(opcode, site, stub))
    }

    /// Lets a call of a function take the 16 steps of a system call, and go to the gate if they end the budget. The
    /// function must have at most two arguments, since the gate takes the register of the third.
    fn count_call(&self, memory: Memory, site: usize, function: usize) -> Result<(), BadAddress> {
        self.redirect(memory, (CALL, site), |stub| {
            let preempt = [
                &[0x50, 0xB8][..], // push rax; mov eax, SYS_PREEMPT
                &(SYS_PREEMPT as u32).to_le_bytes(),
                &[0x48, 0x8D, 0x0D, 4, 0, 0, 0],            // lea rcx, [rip + 4]
                &[0x41, 0xFF, 0x63, (GATE - BUDGET) as u8], // jmp [GATE]
                &[0x58],                                    // pop rax
            ]
            .concat();
            let mut code = [
                &[0x49, 0xBB][..], // movabs r11, BUDGET
                &BUDGET.to_le_bytes(),
                &[0x49, 0x83, 0x2B, 16],      // sub qword ptr [r11], 16
                &[0x7F, preempt.len() as u8], // jg
                &preempt,
            ]
            .concat();
            code.extend(branch(JUMP, stub + code.len(), function));
            code
        })
    }

    /// Takes the system call that has just trapped past the trap from now on, if it is Go's. `after` is the address
    /// behind its instruction.
    ///
    /// A jump replaces the moves in front of that instruction, and its stub repeats them. The `syscall` itself stays,
    /// so a thread that waits there can return or be restarted. The gate clears the vector registers, which Go keeps
    /// in no call.
    #[inline]
    pub(crate) fn bypass_trap(&self, memory: Memory, after: usize, number: usize) {
        if !self.code.contains(&after) {
            return;
        }
        let Ok(before) = memory.read::<[u8; 7]>(after - SYSCALL_LEN - 7) else { return };
        let Some(moves) = moves_before(&before, number) else { return };
        // movabs rcx, after; movabs r11, GATE; jmp [r11]
        let code =
            [moves, &[0x48, 0xB9], &after.to_le_bytes(), &[0x49, 0xBB], &GATE.to_le_bytes(), &[0x41, 0xFF, 0x23]];
        // Without room for a stub the call goes on trapping.
        _ = self.redirect(memory, (JUMP, after - SYSCALL_LEN - moves.len()), |_| code.concat());
    }
}

impl AddressSpace {
    /// Prepares the Go executable that has just been loaded at `base`. Only the pages that are changed become private.
    pub(crate) fn patch_go(&mut self, base: usize, sites: &Sites) -> Result<(), i32> {
        const ALL: i32 = PROT_READ | PROT_WRITE | PROT_EXEC;
        let (code, stubs) = (base + sites.code.start..base + sites.code.end, self.reserve(STUBS)?);
        self.mmap(MapRequest::fixed(stubs.clone(), ALL), Source::Zeros)?;
        let first_page = code.start / PAGE * PAGE;
        self.mprotect(first_page, code.end - first_page, ALL)?;
        self.patches = Patches { code, next_stub: Cell::new(stubs.start), stubs_end: stubs.end };
        let count =
            |(site, function): &(usize, usize)| self.patches.count_call(self.memory(), base + site, base + function);
        sites.waiting.iter().try_for_each(count).map_err(|BadAddress| libc::ENOEXEC)
    }
}
