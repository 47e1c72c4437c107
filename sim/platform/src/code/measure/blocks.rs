//! Divides the functions of a file into blocks.
//!
//! Unlike the basic block of a compiler, a block also ends at each call. A call need not return, least of all on a node
//! that crashes, and the code after it must then not count as reached.

use std::ops::Range;

use iced_x86::{Instruction, Mnemonic, OpKind};
use object::LittleEndian as Le;
use object::elf::SHF_EXECINSTR;
use object::read::elf::{FileHeader, SectionHeader};

use crate::elf::MappedFile;
use crate::elf::functions::Function;
use crate::elf::go::{self, CHECKSUMMED};

/// The functions of a file, without the stubs through which it calls its libraries. They do not overlap.
pub(super) fn functions(file: &MappedFile) -> Vec<Function<'_>> {
    let sections = file.elf().ok().and_then(|elf| elf.header.sections(Le, file.bytes()).ok()).unwrap_or_default();
    let code = sections.iter().filter(|section| {
        let has_stubs = sections.section_name(Le, section).is_ok_and(|name| name.starts_with(b".plt"));
        section.sh_flags(Le) & SHF_EXECINSTR == SHF_EXECINSTR && !has_stubs
    });
    let code = Vec::from_iter(code.map(|it| it.sh_addr(Le)..it.sh_addr(Le).saturating_add(it.sh_size(Le))));
    let (mut functions, mut end) = (file.functions(), 0);
    functions.retain(|Function { addresses, .. }| {
        let is_kept = addresses.start >= end && code.iter().any(|section| section.contains(&addresses.start));
        end = if is_kept { addresses.end } else { end };
        is_kept
    });
    functions
}

/// The addresses of all blocks of these [`functions`], in order. A function that a breakpoint might corrupt has none.
pub(super) fn blocks(file: &MappedFile, functions: &[Function<'_>]) -> Vec<Range<u64>> {
    let replaced = file.go_sites().map(go::Sites::replaced).unwrap_or_default();
    let is_checksummed = |it: &Function<'_>| it.symbol.is_some_and(|name| name.starts_with(CHECKSUMMED.as_bytes()));
    let (mut runs, mut instructions, mut targets) = (Vec::<Range<u64>>::new(), Vec::new(), Vec::new());
    for code in functions.iter().filter(|function| !is_checksummed(function)).filter_map(Function::pure_code) {
        let (mut is_open, mut is_reachable) = (false, true);
        for instruction in code {
            let (start, end) = (instruction.ip(), instruction.next_ip());
            let is_padding = match instruction.mnemonic() {
                Mnemonic::Int3 | Mnemonic::Hlt => true,
                Mnemonic::Nop => !is_reachable,
                _ => false,
            };
            // The loader would overwrite the breakpoint of an instruction that it replaces.
            if is_padding || replaced.contains(&start) {
                (is_open, is_reachable) = (false, !is_padding);
                continue;
            }
            match runs.last_mut() {
                Some(run) if is_open => run.end = end,
                _ => runs.push(start..end),
            }
            instructions.push(start);
            targets.extend(target_of(&instruction));
            is_reachable = !matches!(instruction.mnemonic(), Mnemonic::Jmp | Mnemonic::Ret | Mnemonic::Ud2);
            let may_leave = matches!(instruction.mnemonic(), Mnemonic::Call | Mnemonic::Syscall);
            is_open = is_reachable && !may_leave && target_of(&instruction).is_none();
        }
    }
    targets.sort_unstable();
    targets.dedup();
    // A branch may skip the prefix of an instruction, and a breakpoint after that prefix would corrupt it.
    targets.retain(|target| instructions.binary_search(target).is_ok());
    split(runs, &targets)
}

fn target_of(instruction: &Instruction) -> Option<u64> {
    (instruction.op0_kind() == OpKind::NearBranch64).then(|| instruction.near_branch_target())
}

/// Divides sorted ranges at sorted addresses.
fn split(ranges: Vec<Range<u64>>, addresses: &[u64]) -> Vec<Range<u64>> {
    let (mut parts, mut addresses) = (Vec::new(), addresses.iter().copied().peekable());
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
