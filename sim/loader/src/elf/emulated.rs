//! The instructions of a file that the simulator emulates, because the processor would show a run something of the
//! host.
//!
//! None of them can be made to fault on every host, so they get breakpoints. Decoding all code of every library would
//! take seconds. So the code is searched for their bytes, and only the functions that have those are decoded. Code
//! without an unwind table, and code that a program generates, is out of reach.

use std::collections::BTreeMap;

use iced_x86::{Instruction, Mnemonic, OpKind, Register};
use memchr::memmem;
use object::LittleEndian as Le;
use object::elf::PF_X;
use object::read::elf::ProgramHeader;

use super::go::CHECKSUMMED;
use super::{MappedFile, Object};

/// The most bytes of a delay loop. Compilers unroll it up to eight times.
const MAX_LOOP: u64 = 64;

/// The FIPS builds of BoringSSL and AWS-LC print this if their code in memory differs from its checksum.
const SELF_CHECK: &[u8] = b"FIPS integrity test failed";

/// What an emulated instruction does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Emulation {
    /// `cpuid`.
    Identify,
    /// `xgetbv`, which reads the components that `xsave` stores.
    Components,
    /// `xsave`. The dynamic linker sizes its area by `cpuid`, so the further components of the host would overflow it.
    Save,
    /// `xrstor`, which may access those components even if the area does not hold them.
    Restore,
    /// `rdpid`, or `lsl`, which reads the number of the processor from the limit of a segment.
    ProcessorNumber,
    /// `rdrand` or `rdseed`.
    Random,
    /// The first `pause` of a loop that only counts. Runtimes time such a loop, in order to size their spin waits.
    Delay,
}

/// An instruction that is emulated.
#[derive(Debug)]
pub(crate) struct Emulated {
    pub kind: Emulation,
    /// The instruction, decoded at its link-time address.
    pub instruction: Instruction,
    /// The byte that its breakpoint replaces.
    pub first_byte: u8,
}

/// The first two bytes of an opcode, and a test of the byte after them.
type Opcode = ([u8; 2], fn(&u8) -> bool);

const OPCODES: [Opcode; 6] = [
    // `cpuid`.
    ([0x0F, 0xA2], |_| true),
    // `xgetbv`.
    ([0x0F, 0x01], |next| *next == 0xD0),
    // These ModR/M bytes select `xsave` or `xrstor` among the instructions with this opcode.
    ([0x0F, 0xAE], |next| matches!(next >> 4, 0x2 | 0x6 | 0xA)),
    // `lsl`. A ModR/M byte from 0xC0 on names a register.
    ([0x0F, 0x03], |next| *next >= 0xC0),
    // A ModR/M byte from 0xF0 on selects `rdrand`, `rdseed` or `rdpid`.
    ([0x0F, 0xC7], |next| *next >= 0xF0),
    // `pause`.
    ([0xF3, 0x90], |_| true),
];

/// The emulated instructions of a file, in the order of their addresses.
pub(super) fn find(file: &MappedFile) -> Vec<Emulated> {
    let (Ok(elf), Some(object)) = (file.elf(), Object::read(file)) else { return Vec::new() };

    // The candidates are the functions that contain the bytes of an opcode, perhaps only within another instruction.
    let mut functions = BTreeMap::new();
    for load in elf.loads().filter(|load| load.p_flags(Le) & PF_X == PF_X) {
        let code = load.data(Le, file.bytes()).unwrap_or_default();
        for (opcode, is_next) in &OPCODES {
            let offsets = memmem::find_iter(code, opcode).filter(|offset| code.get(offset + 2).is_some_and(is_next));
            let found = offsets.filter_map(|offset| object.function_at(load.p_vaddr(Le) + offset as u64));
            functions.extend(found.map(|function| (function.addresses.start, function)));
        }
    }
    functions.retain(|_, function| !function.symbol.is_some_and(|name| name.starts_with(CHECKSUMMED.as_bytes())));

    let mut all = BTreeMap::new();
    for code in functions.values().filter_map(|function| function.pure_code()) {
        for (kind, instruction) in (0..code.len()).filter_map(|index| classify(&code[..=index])) {
            let first_byte = elf.bytes_at(file, instruction.ip()).map_or(0, |bytes| bytes[0]);
            all.insert(instruction.ip(), Emulated { kind, instruction, first_byte });
        }
    }

    // Breakpoints would make a library that checks its own code fail that check.
    if !all.is_empty() && memmem::find(file.bytes(), SELF_CHECK).is_some() {
        return Vec::new();
    }
    all.into_values().collect()
}

/// Examines the last instruction of `code`. Returns that instruction if it needs emulation, or the first `pause` of the
/// loop if it is the branch that closes a delay loop.
fn classify(code: &[Instruction]) -> Option<(Emulation, Instruction)> {
    let (last, before) = code.split_last()?;
    match last.mnemonic() {
        Mnemonic::Cpuid => Some((Emulation::Identify, *last)),
        Mnemonic::Xgetbv => Some((Emulation::Components, *last)),
        Mnemonic::Xsave | Mnemonic::Xsave64 => Some((Emulation::Save, *last)),
        Mnemonic::Xrstor | Mnemonic::Xrstor64 => Some((Emulation::Restore, *last)),
        Mnemonic::Rdpid | Mnemonic::Lsl => Some((Emulation::ProcessorNumber, *last)),
        Mnemonic::Rdrand | Mnemonic::Rdseed => Some((Emulation::Random, *last)),
        // A loop without a condition waits for something else than a count.
        Mnemonic::Jmp | Mnemonic::Call => None,
        _ if last.op0_kind() == OpKind::NearBranch64 => Some((Emulation::Delay, delay_in_loop(before, last)?)),
        _ => None,
    }
}

/// The first `pause` of the loop that a conditional branch closes, if that loop does nothing but count.
fn delay_in_loop(before: &[Instruction], branch: &Instruction) -> Option<Instruction> {
    let start = branch.near_branch_target();
    let is_short_loop = start < branch.ip() && branch.ip() - start <= MAX_LOOP;
    if !is_short_loop {
        return None;
    }

    let body = &before[before.partition_point(|instruction| instruction.ip() < start)..];
    let pause = body.iter().find(|instruction| instruction.mnemonic() == Mnemonic::Pause)?;
    body.iter().all(only_counts).then_some(*pause)
}

/// Whether an instruction touches nothing but registers, and the stack, where unoptimised code keeps its counters.
fn only_counts(instruction: &Instruction) -> bool {
    let is_local = matches!(instruction.memory_base(), Register::RSP | Register::RBP);
    let accesses_memory = !matches!(instruction.mnemonic(), Mnemonic::Lea | Mnemonic::Nop)
        && instruction.op_kinds().any(|kind| kind == OpKind::Memory);
    !matches!(instruction.mnemonic(), Mnemonic::Call | Mnemonic::Syscall) && (is_local || !accesses_memory)
}
