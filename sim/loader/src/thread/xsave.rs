//! The vector registers of a thread in the format of `xsave`, as the [fixed processor](arch::processor) stores them.
//!
//! The instruction `xsave` writes these registers to an *area* of memory, and `xrstor` reads them back. The registers
//! are grouped into *components*, such as x87, SSE and AVX. The *header* of the area has a bit for each component that
//! is stored. FCW and MXCSR are the control words of x87 and SSE.
//!
//! The host's own area depends on its processor, so a program never sees it unfiltered.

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
const X87_REGISTERS: Range<usize> = 32..160;
const XMM_REGISTERS: Range<usize> = 160..416;
const LEGACY_REGISTERS: Range<usize> = 0..XMM_REGISTERS.end;
const HEADER: Range<usize> = 512..576;
const YMM_UPPER_HALVES: Range<usize> = HEADER.end..XSAVE_SIZE;

// The bits of the components.
const X87: u64 = 1 << 0;
const SSE: u64 = 1 << 1;
const AVX: u64 = 1 << 2;

/// The parts of the area, each with the components to which it belongs.
const PARTS: [(u64, Range<usize>); 5] = [
    (X87, FCW..MXCSR),
    (SSE | AVX, MXCSR..X87_REGISTERS.start),
    (X87, X87_REGISTERS),
    (SSE, XMM_REGISTERS),
    (AVX, YMM_UPPER_HALVES),
];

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
        // The components of the fixed processor are always marked as stored. The host's own mark for a component that
        // has only zeros depends on when it was last saved, which differs between runs.
        let mut components = XCR0;

        // A thread that has entered the simulator by a function call expects only its control words back. If a signal
        // has stopped it, its registers are copied too. The rest of the host's area, such as protection keys, is not.
        if self.registers.is_trapped {
            let saved = &self.registers.vectors;
            vectors.0[LEGACY_REGISTERS].copy_from_slice(&saved.0[LEGACY_REGISTERS]);
            // The legacy registers are those of x87 and SSE. The extended components are AVX and its successors.
            for (bit, range) in arch::extended_components() {
                let from = &saved.0[range.clone()];
                let to = &mut vectors.0[range.clone()];
                // A component counts only if the host has stored it and it has a nonzero byte. `to` still has only
                // zeros, so the comparison tests the latter.
                let is_in_use = saved.components() & bit != 0 && from != to;
                if is_in_use {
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
