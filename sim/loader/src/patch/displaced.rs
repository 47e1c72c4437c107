//! Displaced copies of instructions.
//!
//! A thread that passes a breakpoint executes a copy of the instruction at another address, and then jumps back to the
//! original code. An instruction that depends on its own address is rewritten so that the copy has the same effect.

use iced_x86::{ConstantOffsets, Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};

use crate::base::HLT;
use crate::space::AddressSpace;

/// The room for one copy, in bytes.
pub(super) const COPY_SIZE: usize = 32;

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

/// The length of the code that [`jump`] returns.
const JUMP_LEN: u8 = 14;

/// A jump that reaches any address and changes no register: `jmp [rip]`, followed by the address.
fn jump(to: u64) -> Vec<u8> {
    [&[0xFF, 0x25, 0, 0, 0, 0][..], &to.to_le_bytes()].concat()
}

impl Original {
    /// Decodes the instruction at an address, as it would be if no code coverage were measured.
    pub(crate) fn at(space: &AddressSpace, address: usize) -> Option<Original> {
        let memory = space.memory();
        let mut bytes = Vec::new();
        // The longest read that succeeds fills `bytes`. The last instruction of a mapping has fewer bytes after it.
        let mut len = MAX_LEN;
        while memory.read_bytes(address, len, &mut bytes).is_err() {
            len -= 1;
            if len == 0 {
                return None;
            }
        }

        // The `hlt` of an emulated instruction or of code coverage hides the real first byte.
        let emulated = space.emulated_at(address).filter(|_| bytes[0] == HLT);
        if let Some(emulated) = emulated {
            bytes[0] = emulated.first_byte;
        } else if bytes[0] == HLT && space.breakpoint_at(address).is_none() {
            bytes[0] = space.one_shot_at(address).map_or(HLT, |one_shot| one_shot.original());
        }

        let mut decoder = Decoder::with_ip(64, &bytes, address as u64, DecoderOptions::NONE);
        let instruction = decoder.decode();
        if instruction.is_invalid() {
            return None;
        }
        let offsets = decoder.get_constant_offsets(&instruction);
        bytes.truncate(instruction.len());
        Some(Original { instruction, bytes, offsets, is_emulated: emulated.is_some() })
    }

    /// The byte that a breakpoint replaces.
    pub(super) fn first_byte(&self) -> u8 {
        self.bytes[0]
    }

    /// Whether a copy of it would work at any address, however distant.
    pub(crate) fn can_be_displaced(&self) -> bool {
        !self.instruction.is_ip_rel_memory_operand() && self.displaced(0).is_some()
    }

    /// The code of its copy at an address. There is none for an instruction that reveals its own address in a way that
    /// is not emulated here, or whose operand is out of reach from there.
    pub(super) fn displaced(&self, address: usize) -> Option<Vec<u8>> {
        let Original { instruction, bytes, offsets, is_emulated } = self;
        if *is_emulated {
            return None;
        }

        let next = instruction.next_ip();
        let target = instruction.near_branch_target();
        let is_relative_branch = instruction.op0_kind() == OpKind::NearBranch64;
        let code = match instruction.mnemonic() {
            Mnemonic::Jmp if is_relative_branch => jump(target),
            // `push [rip + JUMP_LEN]` pushes the word after the jump. That is the return address that the original
            // would push, so stacks can be unwound.
            Mnemonic::Call if is_relative_branch => {
                [&[0xFF, 0x35, JUMP_LEN, 0, 0, 0][..], &jump(target), &next.to_le_bytes()].concat()
            }
            // A conditional jump becomes a short one with the same condition, which selects one of two absolute jumps.
            // Both encodings of `jcc` have the condition in the low four bits of the opcode. Other branches, such as
            // `loop` and `jrcxz`, are not supported.
            _ if is_relative_branch => {
                let condition = match bytes[..offsets.immediate_offset()] {
                    [.., 0x0F, opcode @ 0x80..=0x8F] | [.., opcode @ 0x70..=0x7F] => opcode & 0x0F,
                    _ => return None,
                };
                [&[0x70 | condition, JUMP_LEN][..], &jump(next), &jump(target)].concat()
            }
            // An indirect call would push the address of the copy, and the others would trap there.
            Mnemonic::Call | Mnemonic::Syscall | Mnemonic::Rdtsc | Mnemonic::Rdtscp => return None,
            Mnemonic::Hlt | Mnemonic::Int | Mnemonic::Int3 => return None,
            _ => {
                let mut copy = bytes.clone();
                if instruction.is_ip_rel_memory_operand() {
                    // The displacement counts from the end of the instruction, and has 32 bits.
                    let distance = instruction.ip_rel_memory_address().wrapping_sub((address + copy.len()) as u64);
                    let field = &mut copy[offsets.displacement_offset()..][..size_of::<i32>()];
                    field.copy_from_slice(&i32::try_from(distance as i64).ok()?.to_le_bytes());
                }
                [copy, jump(next)].concat()
            }
        };
        assert!(code.len() <= COPY_SIZE);
        Some(code)
    }
}
