//! The frame of a signal on a program's stack: Linux's `struct rt_sigframe`, from `arch/x86/kernel/signal_64.c`.
//!
//! The frame holds all registers of the interrupted thread. Its handler may change them, or never return.

use std::mem::offset_of;

use zerocopy::FromZeros;
use zerocopy_derive::{FromBytes, Immutable, IntoBytes};

use super::Context;
use crate::arch::registers::{RAX, RDI, RDX, RIP, RSI, RSP, Vectors};
use crate::arch::{self, Fault};
use crate::space::{BadAddress, Memory};

/// The bytes below the stack pointer that a function may use.
const RED_ZONE: usize = 128;

/// The most bytes of stack that the delivery of a signal takes: `AT_MINSIGSTKSZ`.
pub const MIN_SIGNAL_STACK: usize = (size_of::<Frame>() + size_of::<Vectors>() + RED_ZONE + 128).next_multiple_of(16);

/// The offset of the bytes that `xsave` leaves to software.
const SOFTWARE_BYTES: usize = 464;

// Linux stores these numbers before and after the extended components, to mark them as present.
const FP_XSTATE_MAGIC1: u32 = 0x4650_5853;
const FP_XSTATE_MAGIC2: u32 = 0x4650_5845;

/// A `stack_t`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub struct SignalStack {
    /// Its lowest address.
    pub base: usize,
    /// The `SS_` flags.
    pub flags: i32,
    /// Always zero.
    pub padding: i32,
    /// Its length in bytes.
    pub size: usize,
}

/// The kernel's `struct ucontext`.
#[derive(Clone, Copy, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
struct UserContext {
    flags: usize,
    link: usize,
    stack: SignalStack,
    general: [usize; 18],
    segments: [u16; 4],
    error_code: usize,
    trap_number: usize,
    old_mask: u64,
    fault_address: usize,
    vectors: usize,
    reserved: [usize; 8],
    mask: u64,
}

/// The kernel's `struct rt_sigframe`. The vector registers lie above it on the stack.
#[derive(Clone, Copy, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
struct Frame {
    restorer: usize,
    context: UserContext,
    information: [u8; 128],
}

/// What the return of a handler restores, apart from the registers.
#[derive(Clone, Copy, Debug)]
pub struct SignalState {
    /// The blocked signals.
    pub mask: u64,
    /// The alternate stack.
    pub stack: SignalStack,
}

/// A signal for a handler.
pub struct Delivery {
    /// The number of the signal.
    pub signal: i32,
    /// The `siginfo_t`.
    pub information: [u8; 128],
    /// The fault that has caused the signal, if one has.
    pub fault: Option<Fault>,
    /// The address of the handler.
    pub handler: usize,
    /// The code to which the handler returns. It calls rt_sigreturn(2).
    pub restorer: usize,
    /// The addresses of the alternate stack, if the frame belongs there.
    pub alternate_stack: Option<std::ops::Range<usize>>,
    /// What the handler's return restores.
    pub saved: SignalState,
}

impl Context {
    /// Pushes the frame of a signal, and lets the thread continue in its handler.
    ///
    /// # Errors
    ///
    /// If the stack has no room for the frame. The thread is then unchanged.
    pub fn enter_handler(&mut self, memory: Memory, delivery: &Delivery) -> Result<(), BadAddress> {
        /// `UC_FP_XSTATE | UC_SIGCONTEXT_SS | UC_STRICT_RESTORE_SS`.
        const UC_FP_XSTATE_AND_SS: usize = 7;
        /// The selectors CS, GS, FS and SS.
        const USER_SEGMENTS: [u16; 4] = [0x33, 0, 0, 0x2B];

        // The placement follows Linux's `get_sigframe`. A thread that is already on the alternate stack stays there.
        let top = match &delivery.alternate_stack {
            Some(stack) if !stack.contains(&self.stack()) => stack.end,
            _ => self.stack().wrapping_sub(RED_ZONE),
        };
        // An `xsave` area is aligned to 64 bytes.
        let vectors_at = top.wrapping_sub(size_of::<Vectors>() + size_of_val(&FP_XSTATE_MAGIC2)) & !63;
        // At the entry of a function, the stack pointer is one word below a multiple of 16.
        let frame_at = (vectors_at.wrapping_sub(size_of::<Frame>()) & !15).wrapping_sub(size_of::<usize>());
        if delivery.alternate_stack.as_ref().is_some_and(|stack| !stack.contains(&frame_at)) {
            return Err(BadAddress);
        }

        let mut context = UserContext {
            flags: UC_FP_XSTATE_AND_SS,
            stack: delivery.saved.stack,
            general: self.registers.general,
            segments: USER_SEGMENTS,
            old_mask: delivery.saved.mask,
            vectors: vectors_at,
            mask: delivery.saved.mask,
            ..UserContext::new_zeroed()
        };
        if let Some(fault) = delivery.fault {
            context.error_code = fault.error_code;
            context.trap_number = fault.trap_number;
            context.fault_address = fault.address;
        }
        memory.write_bytes(vectors_at, &self.vectors_of_frame().0)?;
        memory.write(vectors_at + size_of::<Vectors>(), FP_XSTATE_MAGIC2)?;
        memory.write(frame_at, Frame { restorer: delivery.restorer, context, information: delivery.information })?;

        let general = &mut self.registers.general;
        general[RIP] = delivery.handler;
        general[RSP] = frame_at;
        // Linux clears rax, in case the handler was declared without a prototype.
        general[RAX] = 0;
        general[RDI] = delivery.signal as usize;
        general[RSI] = frame_at + offset_of!(Frame, information);
        general[RDX] = frame_at + offset_of!(Frame, context);
        self.registers.reset_vectors();
        Ok(())
    }

    /// The vector registers as a frame has them. The area has the same size on every processor.
    fn vectors_of_frame(&self) -> Vectors {
        let mut vectors = self.saved_vectors();
        // Linux's `struct _fpx_sw_bytes`: `magic1`, `extended_size`, the two halves of `xfeatures`, and `xstate_size`.
        let size = size_of::<Vectors>() as u32;
        let software = [FP_XSTATE_MAGIC1, size + 4, arch::COMPONENTS as u32, 0, size];
        for (index, word) in software.into_iter().enumerate() {
            vectors.set(SOFTWARE_BYTES + 4 * index, word.to_ne_bytes());
        }
        vectors
    }

    /// rt_sigreturn(2): takes all registers from the frame whose return address the handler has popped.
    ///
    /// # Errors
    ///
    /// If the frame cannot be read.
    pub fn leave_handler(&mut self, memory: Memory) -> Result<SignalState, BadAddress> {
        let context: UserContext = memory.read(self.stack())?;
        self.registers.reset_vectors();
        let mut vectors = self.saved_vectors();
        // As on Linux, a null pointer gives the vector registers their initial values.
        if context.vectors != 0 {
            vectors.0 = memory.read(context.vectors)?;
        }
        self.restore_vectors(vectors);
        self.registers.general = context.general;
        Ok(SignalState { mask: context.mask, stack: context.stack })
    }
}
