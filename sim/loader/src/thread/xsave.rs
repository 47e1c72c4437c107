//! The vector registers of a thread in the format of `xsave`, as the [fixed processor](arch::processor) stores them.

use std::ops::Range;

use super::Context;
use crate::arch;
use crate::arch::processor::{XCR0, XSAVE_SIZE};
use crate::arch::registers::{RAX, Vectors};
use crate::space::{BadAddress, Memory};

// Offsets in the area (Intel SDM, volume 1, sections 10.5.1 and 13.4).
const FCW: usize = 0;
const LAST_X87_INSTRUCTION: Range<usize> = 6..24;
const MXCSR: usize = 24;
const MXCSR_MASK: usize = 28;
const LEGACY_REGISTERS: Range<usize> = 0..416;
const HEADER: Range<usize> = 512..576;

/// The parts of the area, each with the bits of the components to which it belongs.
const PARTS: [(u64, Range<usize>); 5] =
    [(0b001, FCW..MXCSR), (0b110, MXCSR..32), (0b001, 32..160), (0b010, 160..416), (0b100, HEADER.end..XSAVE_SIZE)];

/// The bits of MXCSR that exist. AMD's processors have one more.
const MXCSR_BITS: u32 = 0xFFFF;

impl Vectors {
    pub(super) fn set<const N: usize>(&mut self, offset: usize, bytes: [u8; N]) {
        self.0[offset..offset + N].copy_from_slice(&bytes);
    }

    fn get<const N: usize>(&self, offset: usize) -> [u8; N] {
        *self.0[offset..].first_chunk().expect("the field lies in the area")
    }

    /// The components that the area holds. The others have their initial values.
    fn components(&self) -> u64 {
        u64::from_ne_bytes(self.get(HEADER.start))
    }
}

impl Context {
    /// The vector registers. Their bytes are the same on every host, unless the thread uses registers that the fixed
    /// processor lacks, as code that was compiled for AVX-512 does.
    pub(crate) fn saved_vectors(&self) -> Vectors {
        let mut vectors = Vectors([0; _]);
        // Whether the host marks a component that has only zeros depends on when it was last saved, which differs
        // between runs.
        let mut components = XCR0;
        // A thread that has called the gate expects only its control words back. For one that a signal has stopped,
        // only the registers are copied: the rest of the saved area holds state of the host, such as protection keys.
        if self.registers.is_trapped {
            let saved = &self.registers.vectors;
            vectors.0[LEGACY_REGISTERS].copy_from_slice(&saved.0[LEGACY_REGISTERS]);
            for (bit, range) in arch::extended_components() {
                let from = &saved.0[range.clone()];
                let to = &mut vectors.0[range.clone()];
                if saved.components() & bit != 0 && from != to {
                    to.copy_from_slice(from);
                    components |= bit;
                }
            }
        }

        vectors.set(HEADER.start, components.to_ne_bytes());
        vectors.set(FCW, (self.registers.fcw as u16).to_ne_bytes());
        vectors.set(MXCSR, self.registers.mxcsr.to_ne_bytes());
        vectors.set(MXCSR_MASK, MXCSR_BITS.to_ne_bytes());
        // The last x87 instruction may be one of the simulator, whose addresses differ between processes.
        vectors.0[LAST_X87_INSTRUCTION].fill(0);
        vectors
    }

    /// Sets the vector registers from an area that the program may have written.
    pub(super) fn restore_vectors(&mut self, mut vectors: Vectors) {
        // `xrstor` faults on a reserved bit, and on a component that the processor lacks.
        let components = vectors.components() & arch::enabled_components();
        vectors.0[HEADER].fill(0);
        vectors.set(HEADER.start, components.to_ne_bytes());
        self.registers.mxcsr = u32::from_ne_bytes(vectors.get(MXCSR)) & MXCSR_BITS;
        self.registers.fcw = u16::from_ne_bytes(vectors.get(FCW)).into();
        vectors.set(MXCSR, self.registers.mxcsr.to_ne_bytes());

        *self.registers.vectors = vectors;
        // This makes the next switch restore the vector registers and the flags too.
        self.registers.is_trapped = true;
    }

    /// Performs `xsave` on the area at an address.
    pub(super) fn xsave(&self, memory: Memory, address: usize) -> Result<(), BadAddress> {
        let mut area = read_area(memory, address)?;
        self.copy_requested(&self.saved_vectors(), &mut area);
        memory.write_bytes(address, &area.0[..XSAVE_SIZE])
    }

    /// Performs `xrstor` on the area at an address.
    pub(super) fn xrstor(&mut self, memory: Memory, address: usize) -> Result<(), BadAddress> {
        let mut vectors = self.saved_vectors();
        self.copy_requested(&read_area(memory, address)?, &mut vectors);
        self.restore_vectors(vectors);
        Ok(())
    }

    /// Copies the components that eax requests, together with their bits in the header.
    fn copy_requested(&self, from: &Vectors, to: &mut Vectors) {
        let requested = self.registers.general[RAX] as u64 & XCR0;
        for (_, range) in PARTS.into_iter().filter(|(bits, _)| requested & bits != 0) {
            to.0[range.clone()].copy_from_slice(&from.0[range]);
        }
        let components = (from.components() & requested) | (to.components() & !requested);
        to.set(HEADER.start, components.to_ne_bytes());
    }
}

fn read_area(memory: Memory, address: usize) -> Result<Vectors, BadAddress> {
    let mut area = Vectors([0; _]);
    area.set::<XSAVE_SIZE>(0, memory.read(address)?);
    Ok(area)
}
