//! Divides the functions of a file into blocks.
//!
//! Unlike the basic block of a compiler, a block also ends at each call. A call need not return, least of all on a node
//! that crashes, and the code after it must then not count as reached.

use std::ops::Range;

use iced_x86::{Instruction, Mnemonic, OpKind};
use object::LittleEndian as Le;
use object::elf::SHF_EXECINSTR;
use object::read::elf::SectionHeader;

use crate::elf::MappedFile;
use crate::elf::functions::Function;
use crate::elf::go::{self, CHECKSUMMED};

/// The functions of a file, without the stubs through which it calls its libraries. They do not overlap.
pub(super) fn functions(file: &MappedFile) -> Vec<Function<'_>> {
    let sections = file.sections().unwrap_or_default();
    let mut code = Vec::new();
    for section in sections.iter() {
        let is_executable = section.sh_flags(Le) & SHF_EXECINSTR == SHF_EXECINSTR;
        let has_stubs = sections.section_name(Le, section).is_ok_and(|name| name.starts_with(b".plt"));
        if is_executable && !has_stubs {
            let start = section.sh_addr(Le);
            code.push(start..start.saturating_add(section.sh_size(Le)));
        }
    }

    let mut functions = file.functions();
    let mut previous_end = 0;
    functions.retain(|Function { addresses, .. }| {
        let is_kept = addresses.start >= previous_end && code.iter().any(|section| section.contains(&addresses.start));
        if is_kept {
            previous_end = addresses.end;
        }
        is_kept
    });
    functions
}

/// The addresses of all blocks of these [`functions`], in order. A function that a breakpoint might corrupt has none.
pub(super) fn blocks(file: &MappedFile, functions: &[Function<'_>]) -> Vec<Range<u64>> {
    let replaced = file.go_sites().map(go::Sites::replaced).unwrap_or_default();
    let is_checksummed = |it: &Function<'_>| it.symbol.is_some_and(|name| name.starts_with(CHECKSUMMED.as_bytes()));

    // The first pass finds the runs of instructions that end with a branch or a call, and the targets of all branches.
    let mut runs = Vec::<Range<u64>>::new();
    let mut instructions = Vec::new();
    let mut targets = Vec::new();
    for code in functions.iter().filter(|function| !is_checksummed(function)).filter_map(Function::pure_code) {
        // Whether the next instruction continues the last run.
        let mut is_open = false;
        // Whether the previous instruction can fall through to the next.
        let mut is_reachable = true;
        for instruction in code {
            let start = instruction.ip();
            let end = instruction.next_ip();
            let is_padding = match instruction.mnemonic() {
                Mnemonic::Int3 | Mnemonic::Hlt => true,
                Mnemonic::Nop => !is_reachable,
                _ => false,
            };
            // The loader would overwrite the breakpoint of an instruction that it replaces.
            if is_padding || replaced.contains(&start) {
                is_open = false;
                is_reachable = !is_padding;
                continue;
            }

            match runs.last_mut() {
                Some(run) if is_open => run.end = end,
                _ => runs.push(start..end),
            }
            instructions.push(start);
            let target = target_of(&instruction);
            if let Some(target) = target {
                targets.push(target);
            }

            is_reachable = !matches!(instruction.mnemonic(), Mnemonic::Jmp | Mnemonic::Ret | Mnemonic::Ud2);
            let may_not_return = matches!(instruction.mnemonic(), Mnemonic::Call | Mnemonic::Syscall);
            is_open = is_reachable && !may_not_return && target.is_none();
        }
    }

    // The second pass begins a new block at each target.
    targets.sort_unstable();
    targets.dedup();
    // A branch may skip the prefix of an instruction, and a breakpoint after that prefix would corrupt it.
    targets.retain(|target| instructions.binary_search(target).is_ok());
    split(runs, &targets)
}

/// The target of a direct jump or call.
fn target_of(instruction: &Instruction) -> Option<u64> {
    (instruction.op0_kind() == OpKind::NearBranch64).then(|| instruction.near_branch_target())
}

/// Divides sorted ranges at sorted addresses.
fn split(ranges: Vec<Range<u64>>, addresses: &[u64]) -> Vec<Range<u64>> {
    let mut parts = Vec::new();
    let mut addresses = addresses.iter().copied().peekable();
    for Range { mut start, end } in ranges {
        while let Some(address) = addresses.next_if(|address| *address < end) {
            if address > start {
                parts.push(start..address);
                start = address;
            }
        }
        parts.push(start..end);
    }
    parts
}
