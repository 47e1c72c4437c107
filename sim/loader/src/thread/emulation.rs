//! Performs the instructions that a thread does not execute itself: those that read the time-stamp counter, and the
//! [emulated](crate::elf::emulated) ones.

use iced_x86::{Instruction, Mnemonic, Register};
use platform::counter;

use super::{Context, Trap};
use crate::arch::processor;
use crate::arch::registers::*;
use crate::elf::emulated::{Emulated, Emulation};
use crate::space::{AddressSpace, BadAddress, Memory};

/// The index of each general register in [`Registers::general`], in the order of their encodings.
const BY_ENCODING: [usize; 16] = [RAX, RCX, RDX, RBX, RSP, RBP, RSI, RDI, R8, R9, R10, R11, R12, R13, R14, R15];

const CARRY_FLAG: usize = 0x1;
const ZERO_FLAG: usize = 0x40;
/// The carry, parity, auxiliary carry, zero, sign and overflow flags.
const ARITHMETIC_FLAGS: usize = 0x8D5;

impl Context {
    /// Performs an emulated instruction. Returns `None` if the thread can go on. Random numbers and delays need the
    /// simulation, so for these it returns a trap, and leaves the thread at the instruction. The simulator then calls a
    /// method such as [`Context::set_random`].
    pub(super) fn emulate(&mut self, emulated: &Emulated, memory: Memory) -> Result<Option<Trap>, BadAddress> {
        let Emulated { kind, instruction, .. } = emulated;
        let general = &mut self.registers.general;
        match kind {
            Emulation::Random => return Ok(Some(Trap::Random)),
            Emulation::Delay => return Ok(Some(Trap::Delay)),
            // `cpuid`.
            Emulation::Identify => {
                let results = processor::cpuid(general[RAX] as u32, general[RCX] as u32);
                [general[RAX], general[RBX], general[RCX], general[RDX]] = results.map(|value| value as usize);
            }
            // `xgetbv`.
            Emulation::Components => {
                general[RAX] = processor::XCR0 as usize;
                general[RDX] = 0;
            }
            Emulation::Save => self.xsave(memory, self.operand_address(instruction)?)?,
            Emulation::Restore => self.xrstor(memory, self.operand_address(instruction)?)?,
            // `rdpid` or `lsl`. A thread always seems to run on processor 0.
            Emulation::ProcessorNumber => {
                // `lsl` reports its success in this flag.
                if instruction.mnemonic() == Mnemonic::Lsl {
                    general[FLAGS] |= ZERO_FLAG;
                }
                self.set_operand(instruction, 0);
            }
        }
        self.registers.general[RIP] += instruction.len();
        Ok(None)
    }

    /// The address of the first operand of the next instruction.
    fn operand_address(&self, instruction: &Instruction) -> Result<usize, BadAddress> {
        let address = instruction.virtual_address(0, 0, |register, _, _| self.value_in_address(register));
        let address = address.ok_or(BadAddress)? as usize;
        if !instruction.is_ip_rel_memory_operand() {
            return Ok(address);
        }

        // The instruction was decoded at its link-time address, and the operand is relative to that.
        let load_bias = self.instruction().wrapping_sub(instruction.ip() as usize);
        Ok(address.wrapping_add(load_bias))
    }

    /// The value that a register contributes to an address. For a segment register, that is the base of the segment.
    fn value_in_address(&self, register: Register) -> Option<u64> {
        match register {
            Register::FS => Some(self.registers.fs as u64),
            Register::DS | Register::SS => Some(0),
            _ => {
                // The decoder numbers the 16 general registers consecutively from `RAX`. Any other gives `None`.
                let encoding = (register as usize).checked_sub(Register::RAX as usize)?;
                let index = *BY_ENCODING.get(encoding)?;
                Some(self.registers.general[index] as u64)
            }
        }
    }

    /// Completes the instruction of a [`Trap::Random`], which reports success and this value.
    pub fn set_random(&mut self, space: &AddressSpace, value: u64) {
        let emulated = space.emulated_at(self.instruction()).expect("the thread has stopped at `rdrand`");
        // `rdrand` and `rdseed` report success in the carry flag, and clear the other arithmetic flags.
        self.registers.general[FLAGS] &= !ARITHMETIC_FLAGS;
        self.registers.general[FLAGS] |= CARRY_FLAG;
        self.set_operand(&emulated.instruction, value as usize);
        self.registers.general[RIP] += emulated.instruction.len();
    }

    /// Completes the `pause` of a [`Trap::Delay`].
    pub fn skip_pause(&mut self) {
        const PAUSE_LEN: usize = 2;
        self.registers.general[RIP] += PAUSE_LEN;
    }

    /// Writes the first operand of an instruction, which is a general register.
    fn set_operand(&mut self, instruction: &Instruction, value: usize) {
        let register = instruction.op0_register();
        let general = &mut self.registers.general;
        // The decoder numbers the registers by width, and then by encoding: `AX`, `CX` and so on, then `EAX`, `ECX` and
        // so on, and then `RAX`. The distance from the first register of a width is thus the encoding.
        let index_from = |first_of_width: Register| BY_ENCODING[register as usize - first_of_width as usize];

        if register >= Register::RAX {
            general[index_from(Register::RAX)] = value;
        } else if register >= Register::EAX {
            // A write to 32 bits clears the upper half.
            general[index_from(Register::EAX)] = value & 0xFFFF_FFFF;
        } else {
            // A write to 16 bits keeps all other bits.
            let index = index_from(Register::AX);
            general[index] = (general[index] & !0xFFFF) | (value & 0xFFFF);
        }
    }

    /// The length of the next instruction, if it reads the time-stamp counter.
    pub(super) fn counter_read(&self, memory: Memory) -> Option<usize> {
        counter::instruction_len(|offset| memory.read(self.instruction().wrapping_add(offset)).ok())
    }

    /// Completes the instruction of a [`Trap::Counter`] with this value of the time-stamp counter.
    pub fn set_counter(&mut self, memory: Memory, value: u64) {
        if let Some(len) = self.counter_read(memory) {
            counter::complete(&mut self.registers.general, len, value);
        }
    }
}
