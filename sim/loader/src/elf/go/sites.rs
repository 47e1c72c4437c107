//! The places in a Go executable that the loader changes or reads.

use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, Instruction, MemorySize, Mnemonic, OpKind, Register};
use rangemap::RangeSet;

use super::FunctionTable;
use crate::elf::MappedFile;

/// The runtime calls one of these in each round of a loop that otherwise waits without a system call and without the
/// clock. The first is behind `runtime.Gosched`. The background sweeper calls the second while it waits for a span that
/// a suspended thread is sweeping. Each call takes the steps of a system call.
const WAITING: [(&str, u32); 2] = [("runtime.goschedImpl", 16), ("runtime.freeSomeWbufs", 16)];

/// The allocator calls this function whenever it has used up a span, which mostly has 8 KiB. That is a deterministic
/// measure of computation, since most Go code allocates as it works. If computation were free, a test that works as
/// fast as it can for a fixed time would do many times the work that it does on a host, and might never end. These
/// steps are 256 µs, with which such tests of key/value stores make about as many operations as on a small, busy host.
const ALLOCATING: (&str, u32) = ("runtime.(*mcache).refill", 8192);

/// A moment in the life of a test executable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestEvent {
    /// The packages are initialised, and the first test is about to begin.
    Start,
    /// A test is being marked as failed, by `t.Error`, `t.Fatal` or one of their relatives.
    Failure,
    /// The time of `-test.timeout` is over, and the process is about to panic.
    Timeout,
    /// A goroutine has called `os.Exit`.
    Exit,
    /// A goroutine is being started, or is about to wait for a timer.
    Schedule,
    /// The runtime's generator of random numbers is about to decide something, without a system call.
    Draw,
}

/// A function that only a test executable has.
const TEST_FAIL: &str = "testing.(*common).Fail";

/// The function that begins at each of these moments.
const TEST_EVENTS: [(&str, TestEvent); 12] = [
    (TEST_FAIL, TestEvent::Failure),
    ("testing.(*M).Run", TestEvent::Start),
    ("testing.(*M).startAlarm.func1", TestEvent::Timeout),
    ("os.Exit", TestEvent::Exit),
    ("runtime.newproc", TestEvent::Schedule),
    // The framework starts the goroutines of parallel subtests, and the runtime that of finalizers.
    ("testing.(*T).Parallel", TestEvent::Schedule),
    ("runtime.GC", TestEvent::Schedule),
    ("time.Sleep", TestEvent::Schedule),
    ("time.AfterFunc", TestEvent::Schedule),
    ("time.NewTimer", TestEvent::Schedule),
    ("time.NewTicker", TestEvent::Schedule),
    ("runtime.selectgo", TestEvent::Draw),
];

/// The prefixes of the further functions that begin with a [`TestEvent::Draw`]. The first three iterate over a map.
const DRAWING: [&str; 5] =
    ["runtime.mapiterinit", "runtime.mapIterStart", "reflect.mapIterStart", "math/rand", "hash/maphash."];

/// The function through which Go calls its race detector.
const RACE_DETECTOR: &str = "runtime.racecall";

/// The prefix of the names in the cryptographic module, which verifies a checksum of its code. It must therefore
/// have no breakpoints.
pub(crate) const CHECKSUMMED: &str = "crypto/internal/fips140";

/// The prefixes of the names of the functions that are searched for `syscall` instructions.
const WITH_CALLS: [&str; 4] = ["runtime.", "syscall.", "runtime/internal/syscall", "internal/runtime/syscall"];

/// The opcode of `call` with a displacement of 32 bits.
pub(crate) const CALL: u8 = 0xE8;
pub(crate) const SYSCALL: [u8; 2] = [0x0F, 0x05];

/// The length of a call or a jump with a displacement of 32 bits.
pub(crate) const BRANCH_LEN: usize = 5;

/// The places in an executable that the loader changes or reads, by their link-time addresses.
#[derive(Debug)]
pub(crate) struct Sites {
    /// The address of the moves in front of each `syscall`, and their bytes.
    pub calls: Vec<(usize, Vec<u8>)>,
    /// The address of each call that counts as steps, and its function.
    pub counted: Vec<(usize, Counted)>,
    /// The function that begins at each moment of a test. There are none unless the executable has tests.
    pub test_events: Vec<(u64, TestEvent)>,
    /// The function `time.Sleep`.
    pub sleep: Option<u64>,
    /// See [`all_goroutines`].
    pub all_goroutines: Option<u64>,
    pub status_fields: Option<StatusFields>,
    /// Whether it was built with `-race`.
    pub has_race_detector: bool,
}

/// A function whose calls count as steps.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Counted {
    pub address: usize,
    pub steps: u32,
}

/// The offsets in bytes of the fields of `g` that have the status of a goroutine. They differ between releases.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StatusFields {
    /// `atomicstatus`.
    pub state: usize,
    /// `goid`.
    pub id: usize,
    /// `waitsince`.
    pub waiting_since: usize,
}

impl Sites {
    /// `None` unless a known release of Go has built the file.
    pub(crate) fn of(file: &MappedFile) -> Option<Sites> {
        let table = FunctionTable::of(file)?;
        let code = table.code()?;
        let bytes = file.elf().ok()?.bytes_at(file, code.start)?.get(..code.end.checked_sub(code.start)? as usize)?;
        let code = code.start as usize..code.end as usize;
        let entry = |name| table.function_named(name).map(|function| function.addresses.start);
        let has_tests = entry(TEST_FAIL).is_some();

        let mut test_events = Vec::new();
        let mut counted_names = Vec::from(WAITING);
        if has_tests {
            test_events.extend(TEST_EVENTS.into_iter().filter_map(|(name, event)| Some((entry(name)?, event))));
            let drawing =
                table.functions().filter(|it| DRAWING.iter().any(|name| it.name.starts_with(name.as_bytes())));
            test_events.extend(drawing.map(|function| (function.addresses.start, TestEvent::Draw)));
            // Only a test needs this. A server works only as fast as its simulated clients ask.
            counted_names.push(ALLOCATING);
        }
        let find = |(name, steps)| Some(Counted { address: entry(name)? as usize, steps });
        let counted_functions = Vec::from_iter(counted_names.into_iter().filter_map(find));

        Some(Sites {
            counted: counted_calls(&code, bytes, &counted_functions),
            calls: system_calls(&table, &code, bytes),
            test_events,
            sleep: entry("time.Sleep"),
            all_goroutines: all_goroutines(&table, file),
            status_fields: status_fields(&table, file),
            has_race_detector: entry(RACE_DETECTOR).is_some(),
        })
    }

    /// The addresses of the instructions that the loader overwrites or bypasses.
    pub(crate) fn replaced(&self) -> RangeSet<u64> {
        let calls = self.calls.iter().map(|(site, moves)| (*site, moves.len() + SYSCALL.len()));
        let counted = self.counted.iter().map(|(site, _)| (*site, BRANCH_LEN));
        calls.chain(counted).map(|(site, len)| site as u64..(site + len) as u64).collect()
    }
}

/// Finds the calls of some functions in `bytes`, the code at the addresses `code`.
///
/// It needs no decoder: other bytes look like a call of a particular function with a chance of 2⁻⁴⁰.
fn counted_calls(code: &Range<usize>, bytes: &[u8], functions: &[Counted]) -> Vec<(usize, Counted)> {
    let mut calls = Vec::new();
    for (site, window) in code.clone().zip(bytes.windows(BRANCH_LEN)) {
        let &[CALL, a, b, c, d] = window else { continue };
        let displacement = i32::from_le_bytes([a, b, c, d]);
        let target = (site + BRANCH_LEN).wrapping_add_signed(displacement as isize);
        if let Some(function) = functions.iter().find(|function| function.address == target) {
            calls.push((site, *function));
        }
    }
    calls
}

/// Finds the `syscall` instructions of the standard library in `bytes`, the code at the addresses `code`. Returns the
/// address and the bytes of the [moves](moves_before) in front of each.
fn system_calls(table: &FunctionTable<'_>, code: &Range<usize>, bytes: &[u8]) -> Vec<(usize, Vec<u8>)> {
    let has_calls = |name: &[u8]| WITH_CALLS.iter().any(|prefix| name.starts_with(prefix.as_bytes()));
    let moves_at = |address: usize| {
        let (before, after) = bytes.split_at_checked(address.checked_sub(code.start)?)?;
        if !after.starts_with(&SYSCALL) {
            return None;
        }
        let moves = moves_before(before.last_chunk()?)?;
        Some((address - moves.len(), moves.to_vec()))
    };
    let searched = table.functions().filter(|it| has_calls(it.name)).flat_map(|it| it.addresses);
    searched.filter_map(|address| moves_at(address as usize)).collect()
}

/// The instructions that load the registers of a system call and end just before its `syscall`, if they are one of the
/// forms that Go's assembly uses.
///
/// `syscall` itself is too short for a jump to a stub, so the jump replaces these instructions. Each form has at least
/// [`BRANCH_LEN`] bytes, and none depends on its own address.
fn moves_before(before: &[u8; 7]) -> Option<&[u8]> {
    /// With this prefix, the opcode of `mov eax` would load r8d.
    const REX_B: u8 = 0x41;
    // The instruction ends with an immediate of 32 bits whose value is below 512.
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

/// Finds the fields in the code of the scheduler. `atomicstatus` is the only word on which `runtime.casgstatus` does a
/// compare-and-swap. `runtime.execute` clears `waitsince` right after it has called that function.
fn status_fields(table: &FunctionTable<'_>, file: &MappedFile) -> Option<StatusFields> {
    const SET_STATUS: &str = "runtime.casgstatus";
    /// The fields follow the bounds of the stack and the saved registers, which take at least this many bytes.
    const SAVED_REGISTERS: usize = 64;
    /// `goid` and `schedlink` precede `waitsince`.
    const ID_TO_WAITING_SINCE: usize = 16;

    let swap = instructions(table, file, SET_STATUS)?.find(|it| it.mnemonic() == Mnemonic::Cmpxchg)?;
    let state = swap.memory_displacement64() as usize;

    let set_status = table.function_named(SET_STATUS)?.addresses.start;
    let sets_status = |it: &Instruction| it.mnemonic() == Mnemonic::Call && it.near_branch_target() == set_status;
    // Depending on the release, the zero is an immediate or comes from a vector register.
    let stores_word = |it: &Instruction| {
        let is_store = matches!(it.mnemonic(), Mnemonic::Mov | Mnemonic::Movq) && it.op0_kind() == OpKind::Memory;
        let is_word = matches!(it.memory_size(), MemorySize::UInt64 | MemorySize::Int64);
        is_store && is_word && it.memory_base() != Register::RSP
    };
    let clear = instructions(table, file, "runtime.execute")?.skip_while(|it| !sets_status(it)).find(stores_word)?;
    let waiting_since = clear.memory_displacement64() as usize;

    let id = waiting_since.checked_sub(ID_TO_WAITING_SINCE)?;
    (SAVED_REGISTERS < state && state < id).then_some(StatusFields { state, id, waiting_since })
}

/// The address of the slice `runtime.allgs`. A stripped file has no symbol for it, but the pointer and the length of
/// that slice are the only variables that `runtime.forEachG` loads.
fn all_goroutines(table: &FunctionTable<'_>, file: &MappedFile) -> Option<u64> {
    let is_load = |it: &Instruction| it.mnemonic() == Mnemonic::Mov && it.is_ip_rel_memory_operand();
    instructions(table, file, "runtime.forEachG")?.filter(is_load).map(|load| load.ip_rel_memory_address()).min()
}

/// The instructions of the function with a name.
fn instructions<'a>(
    table: &FunctionTable<'_>,
    file: &'a MappedFile,
    name: &str,
) -> Option<impl Iterator<Item = Instruction> + use<'a>> {
    let addresses = table.function_named(name)?.addresses;
    let len = addresses.end.checked_sub(addresses.start)? as usize;
    let code = file.elf().ok()?.bytes_at(file, addresses.start)?.get(..len)?;
    Some(Decoder::with_ip(64, code, addresses.start, DecoderOptions::NONE).into_iter())
}
