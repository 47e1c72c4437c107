//! Copies of instructions that do the same at another address, and then continue in the original code.

use iced_x86::{ConstantOffsets, Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};

use crate::base::HLT;
use crate::space::AddressSpace;

/// The room for one copy, in bytes.
pub(super) const SLOT: usize = 32;

/// The length of the longest instruction of x86-64.
const MAX_LEN: usize = 15;

/// An instruction in the memory of a process.
pub(crate) struct Original {
    pub instruction: Instruction,
    bytes: Vec<u8>,
    offsets: ConstantOffsets,
    /// Whether the simulator emulates it, so that a copy would not do the same.
    is_emulated: bool,
}

/// `jmp [rip]`, followed by the address.
fn jump(to: u64) -> Vec<u8> {
    [&[0xFF, 0x25, 0, 0, 0, 0][..], &to.to_le_bytes()].concat()
}

impl Original {
    /// Decodes the instruction at an address, as it would be if no code coverage were measured.
    pub(crate) fn at(space: &AddressSpace, address: usize) -> Option<Original> {
        let (memory, mut bytes) = (space.memory(), Vec::new());
        // The last instruction of a mapping has fewer bytes after it.
        (1..=MAX_LEN).rev().find(|len| memory.read_bytes(address, *len, &mut bytes).is_ok())?;
        let emulated = space.emulated_at(address).filter(|_| bytes[0] == HLT);
        if let Some(emulated) = emulated {
            bytes[0] = emulated.first_byte;
        } else if bytes[0] == HLT && space.breakpoint_at(address).is_none() {
            bytes[0] = space.one_shot_at(address).map_or(HLT, |one_shot| one_shot.original());
        }
        let mut decoder = Decoder::with_ip(64, &bytes, address as u64, DecoderOptions::NONE);
        let instruction = Some(decoder.decode()).filter(|instruction| !instruction.is_invalid())?;
        let offsets = decoder.get_constant_offsets(&instruction);
        bytes.truncate(instruction.len());
        Some(Original { instruction, bytes, offsets, is_emulated: emulated.is_some() })
    }

    /// The byte that a breakpoint replaces.
    pub(super) fn first_byte(&self) -> u8 {
        self.bytes[0]
    }

    /// Whether it has a copy at any address, however distant.
    pub(crate) fn can_be_displaced(&self) -> bool {
        !self.instruction.is_ip_rel_memory_operand() && self.displaced(0).is_some()
    }

    /// The code of its copy at an address. There is none for an instruction that reveals its own address in a way that
    /// is not emulated here, or whose operand is out of reach from there.
    pub(super) fn displaced(&self, address: usize) -> Option<Vec<u8>> {
        let Original { instruction, bytes, offsets, is_emulated } = self;
        let (next, target) = (instruction.next_ip(), instruction.near_branch_target());
        let code = match (instruction.mnemonic(), instruction.op0_kind() == OpKind::NearBranch64) {
            _ if *is_emulated => return None,
            (Mnemonic::Jmp, true) => jump(target),
            // `push [rip + 14]` pushes the return address that the original would, so stacks can be unwound.
            (Mnemonic::Call, true) => [&[0xFF, 0x35, 14, 0, 0, 0][..], &jump(target), &next.to_le_bytes()].concat(),
            (_, true) => {
                let condition = match bytes[..offsets.immediate_offset()] {
                    [.., 0x0F, opcode @ 0x80..=0x8F] | [.., opcode @ 0x70..=0x7F] => opcode & 0x0F,
                    _ => return None,
                };
                [&[0x70 | condition, 14][..], &jump(next), &jump(target)].concat()
            }
            (Mnemonic::Call | Mnemonic::Syscall | Mnemonic::Rdtsc | Mnemonic::Rdtscp, _) => return None,
            (Mnemonic::Hlt | Mnemonic::Int | Mnemonic::Int3, _) => return None,
            _ => {
                let mut copy = bytes.clone();
                if instruction.is_ip_rel_memory_operand() {
                    let distance = instruction.ip_rel_memory_address().wrapping_sub((address + copy.len()) as u64);
                    let field = &mut copy[offsets.displacement_offset()..][..size_of::<i32>()];
                    field.copy_from_slice(&i32::try_from(distance as i64).ok()?.to_le_bytes());
                }
                [copy, jump(next)].concat()
            }
        };
        assert!(code.len() <= SLOT);
        Some(code)
    }
}
