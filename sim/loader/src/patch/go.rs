//! The changes to the code of Go executables, which call no C library and have no counted atomics.
//!
//! | change | purpose |
//! |---|---|
//! | Each `syscall` of the standard library goes to the gate. | Speed: a trap costs twenty times as much. |
//! | The calls of two functions of the runtime count as steps. | Its loops that wait for another thread end. |
//! | In a test executable, so does allocation. | Computation takes virtual time. |
//!
//! Each change redirects an instruction to a stub in the pages that follow the executable. An executable of an unknown
//! release is left as it is. All changes are made before the program starts, so its processes can share the code.

use libc::{PROT_EXEC, PROT_READ};

use crate::base::{BUDGET, GATE, PAGE, SYS_PREEMPT};
use crate::elf::go::{BRANCH_LEN, CALL, SYSCALL, Sites};
use crate::space::{AddressSpace, MapRequest, Source};

/// The opcode of `jmp` with a displacement of 32 bits.
const JUMP: u8 = 0xE9;

/// The room for the stubs of one process, in bytes. The runtime has fewer than a hundred `syscall` instructions.
pub(crate) const STUBS: usize = 4 * PAGE;

/// A call or a jump from one address to another.
fn branch(opcode: u8, from: usize, to: usize) -> Vec<u8> {
    let displacement = i32::try_from(to as isize - (from + BRANCH_LEN) as isize).expect("the stubs are near the code");
    [&[opcode][..], &displacement.to_le_bytes()].concat()
}

/// The code of a stub at `address` that subtracts `steps` from the budget and jumps to `function`. If the budget is
/// spent, it first goes through the gate to be preempted.
///
/// The function must have at most two arguments, because Go passes the third in rcx, which the gate uses.
fn counting_stub(address: usize, function: usize, steps: u32) -> Vec<u8> {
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
        &[0x49, 0x81, 0x2B], // sub qword ptr [r11], steps
        &steps.to_le_bytes(),
        &[0x7F, preempt.len() as u8], // jg
        &preempt,
    ]
    .concat();
    code.extend(branch(JUMP, address + code.len(), function));
    code
}

/// The code of a stub that makes a system call through the gate. The jump to the stub overwrites the `moves` at `site`,
/// which precede a `syscall`, so the stub repeats them. The gate returns to the instruction after that `syscall`.
///
/// The `syscall` itself stays, so that an interrupted call can be restarted. The gate clears the vector registers,
/// which is harmless because Go keeps no values in them across a call.
fn calling_stub(site: usize, moves: &[u8]) -> Vec<u8> {
    let after = site + moves.len() + SYSCALL.len();
    // movabs rcx, after; movabs r11, GATE; jmp [r11]
    [moves, &[0x48, 0xB9], &after.to_le_bytes(), &[0x49, 0xBB], &GATE.to_le_bytes(), &[0x41, 0xFF, 0x23]].concat()
}

impl AddressSpace {
    /// Prepares the Go executable that has just been loaded at `base`, with its stubs at the address `stubs`. Only the
    /// pages that are changed become private.
    pub(crate) fn patch_go(&mut self, base: usize, stubs: usize, sites: &Sites) -> Result<(), i32> {
        let mut code = Vec::new();
        let mut branches = Vec::new();
        let mut redirect = |opcode, site, assemble: &dyn Fn(usize) -> Vec<u8>| {
            let address = stubs + code.len();
            let stub = assemble(address);
            // Without room for its stub, a site stays as it is.
            if code.len() + stub.len() <= STUBS {
                code.extend(stub);
                branches.push((site, branch(opcode, site, address)));
            }
        };
        for (site, function) in &sites.counted {
            redirect(CALL, base + site, &|address| counting_stub(address, base + function.address, function.steps));
        }
        for (site, moves) in &sites.calls {
            redirect(JUMP, base + site, &|_| calling_stub(base + site, moves));
        }

        let Some(&(first, _)) = branches.first() else { return Ok(()) };
        self.mmap(MapRequest::fixed(stubs..stubs + STUBS, PROT_READ | PROT_EXEC), Source::Zeros)?;
        self.with_writable(stubs, |memory| memory.write_bytes(stubs, &code))?;
        self.with_writable(first, |memory| {
            branches.iter().try_for_each(|(site, bytes)| memory.write_bytes(*site, bytes))
        })
    }
}
