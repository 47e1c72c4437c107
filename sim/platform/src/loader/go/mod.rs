//! Go executables, which call no C library and have no counted atomics.
//!
//! | file | contents |
//! |---|---|
//! | `pclntab` | the table of functions |
//! | `frames` | the functions and source lines at an address |
//! | `goroutines` | the numbers, states and stacks of goroutines |
//!
//! This file changes their code once they are loaded.
//!
//! | change | purpose |
//! |---|---|
//! | Each `syscall` of the standard library goes to the gate. | Speed: a trap costs twenty times as much. |
//! | The calls of two functions of the runtime count as steps. | Its loops that wait for another thread end. |
//! | In a test executable, so does allocation. | Computation takes virtual time. |
//!
//! All lead to stubs in pages that follow the executable. An executable of an unknown release is left as it is.
//! All changes are made before the program starts, so its processes can share their code.

mod frames;
mod goroutines;
mod pclntab;

pub use frames::GOROOT;
pub use goroutines::{Goroutine, GoroutineStatus};
use libc::{PROT_EXEC, PROT_READ};
pub(crate) use pclntab::{FunctionTable, Line};
use rangemap::RangeSet;

use crate::loader::{AddressSpace, BUDGET, GATE, MapRequest, MappedFile, PAGE, SYS_PREEMPT, Source};

/// The runtime calls one of these in each round of a loop that otherwise waits without a system call and without the
/// clock. The first is behind `runtime.Gosched`. The background sweeper calls the second while it waits for a span that
/// a suspended thread is sweeping. Each call takes the steps of a system call.
const WAITING: [(&str, u32); 2] = [("runtime.goschedImpl", 16), ("runtime.freeSomeWbufs", 16)];

/// The allocator calls this function whenever it has used up a span, which mostly has 8 KiB. That is a deterministic
/// measure of computation, since most Go code allocates as it works. If computation were free, a test that works as
/// fast as it can for a fixed time would do many times the work that it does on a host, and might never end. These
/// steps are 256 µs, with which such tests of key/value stores make about as many operations as on a small, busy host.
const ALLOCATING: (&str, u32) = ("runtime.(*mcache).refill", 8192);

/// The function behind `t.Error`, `t.Fatal` and their relatives.
const TEST_FAILURE: &str = "testing.(*common).Fail";

/// The beginning of the names in the cryptographic module, which verifies a checksum of its code. It must therefore
/// have no breakpoints.
pub(crate) const CHECKSUMMED: &str = "crypto/internal/fips140";

/// The beginnings of the names of the functions that are searched for `syscall` instructions.
const WITH_CALLS: [&str; 4] = ["runtime.", "syscall.", "runtime/internal/syscall", "internal/runtime/syscall"];

/// The room for the stubs of one process, in bytes. The runtime has fewer than a hundred `syscall` instructions.
pub(crate) const STUBS: usize = 4 * PAGE;

const CALL: u8 = 0xE8;
const JUMP: u8 = 0xE9;
const SYSCALL: [u8; 2] = [0x0F, 0x05];

/// The length of a call or a jump with a displacement of 32 bits.
const BRANCH_LEN: usize = 5;

/// What is to be changed in an executable, by the addresses that the file states.
#[derive(Debug)]
pub(crate) struct Sites {
    /// The address of the moves in front of each `syscall`, and their bytes.
    calls: Vec<(usize, Vec<u8>)>,
    /// The address of each call that counts as steps, and its function.
    counted: Vec<(usize, Counted)>,
    test_failure: Option<u64>,
    /// See [`goroutines::status_offset`].
    status_offset: Option<usize>,
}

/// A function whose calls count as steps.
#[derive(Clone, Copy, Debug)]
struct Counted {
    address: usize,
    steps: u32,
}

impl Sites {
    /// `None` unless a known release of Go has built the file.
    pub(crate) fn of(file: &MappedFile) -> Option<Sites> {
        let table = FunctionTable::of(file)?;
        let code = table.code()?;
        let bytes = file.elf().ok()?.bytes_at(file, code.start)?.get(..code.end.checked_sub(code.start)? as usize)?;
        let code = code.start as usize..code.end as usize;
        let entry = |name| table.function_named(name).map(|function| function.addresses.start);
        let test_failure = entry(TEST_FAILURE);
        // A server works only as fast as its simulated clients ask.
        let names = WAITING.into_iter().chain(test_failure.map(|_| ALLOCATING));
        let find = |(name, steps)| Some(Counted { address: entry(name)? as usize, steps });
        let functions = Vec::from_iter(names.filter_map(find));
        // No decoder is needed: other bytes look like a call of exactly this function with a chance of 2⁻⁴⁰.
        let call_at = |(site, bytes): (usize, &[u8])| {
            let [CALL, displacement @ ..] = bytes else { return None };
            let displacement = i32::from_le_bytes(displacement.try_into().ok()?);
            let target = (site + BRANCH_LEN).wrapping_add_signed(displacement as isize);
            functions.iter().find(|function| function.address == target).map(|function| (site, *function))
        };
        let counted = code.clone().zip(bytes.windows(BRANCH_LEN)).filter_map(call_at).collect();

        let has_calls = |name: &[u8]| WITH_CALLS.iter().any(|start| name.starts_with(start.as_bytes()));
        let moves_at = |address: usize| {
            let (before, after) = bytes.split_at_checked(address.checked_sub(code.start)?)?;
            let moves = moves_before(before.last_chunk().filter(|_| after.starts_with(&SYSCALL))?)?;
            Some((address - moves.len(), moves.to_vec()))
        };
        let searched = table.functions().filter(|it| has_calls(it.name)).flat_map(|it| it.addresses);
        let calls = searched.filter_map(|address| moves_at(address as usize)).collect();
        Some(Sites { calls, counted, test_failure, status_offset: goroutines::status_offset(&table, file) })
    }

    /// The addresses of the instructions that [`AddressSpace::patch_go`] overwrites or bypasses.
    pub(crate) fn replaced(&self) -> RangeSet<u64> {
        let calls = self.calls.iter().map(|(site, moves)| (*site, moves.len() + SYSCALL.len()));
        let counted = self.counted.iter().map(|(site, _)| (*site, BRANCH_LEN));
        calls.chain(counted).map(|(site, len)| site as u64..(site + len) as u64).collect()
    }

    /// The address of the function that marks a test as failed, if the executable has tests.
    pub(crate) fn test_failure(&self) -> Option<u64> {
        self.test_failure
    }
}

/// A call or a jump from one address to another.
fn branch(opcode: u8, from: usize, to: usize) -> Vec<u8> {
    let displacement = i32::try_from(to as isize - (from + BRANCH_LEN) as isize).expect("the stubs are near the code");
    [&[opcode][..], &displacement.to_le_bytes()].concat()
}

/// The instructions that load the registers of a system call and end just before its `syscall`, if they are one of the
/// forms that Go's assembly uses. None of them depends on its own address.
fn moves_before(before: &[u8; 7]) -> Option<&[u8]> {
    const REX_B: u8 = 0x41;
    let loads_number = matches!(before, [.., 0 | 1, 0, 0]);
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

/// A stub at an address that takes some steps, goes to the gate if they end the budget, and then on to a function. That
/// must have at most two arguments, since the gate takes the register of the third.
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

/// A stub that repeats the moves at a site, and makes their system call through the gate.
///
/// The `syscall` itself stays, so that an interrupted call can be restarted. The gate clears the vector registers,
/// which Go keeps in no call.
fn calling_stub(site: usize, moves: &[u8]) -> Vec<u8> {
    let after = site + moves.len() + SYSCALL.len();
    // movabs rcx, after; movabs r11, GATE; jmp [r11]
    [moves, &[0x48, 0xB9], &after.to_le_bytes(), &[0x49, 0xBB], &GATE.to_le_bytes(), &[0x41, 0xFF, 0x23]].concat()
}

impl AddressSpace {
    /// Prepares the Go executable that has just been loaded at `base`, with its stubs at the address `stubs`. Only the
    /// pages that are changed become private.
    pub(crate) fn patch_go(&mut self, base: usize, stubs: usize, sites: &Sites) -> Result<(), i32> {
        let (mut code, mut branches) = (Vec::new(), Vec::new());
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
