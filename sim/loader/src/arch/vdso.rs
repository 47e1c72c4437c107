//! The vDSO (see vdso(7)): a shared library without a file, through which a program reads the clocks without a trap.
//!
//! Go and static executables call it directly, so the preloaded library does not reach them. It is written out as an
//! ELF file, since Go expects one segment whose offsets are its addresses, and linkers differ in that.

use std::arch::global_asm;

use crate::base::{BUDGET, CLOCK, GATE};

global_asm!(
    r#"
    .pushsection .rodata.seedbed_vdso, "a"
    .balign 8
    .globl seedbed_vdso
    .hidden seedbed_vdso
seedbed_vdso:
    .quad 9f - 0f

    // The ELF header of a shared object for x86-64, with two program headers and no sections.
0:  .byte 0x7F, 0x45, 0x4C, 0x46, 2, 1, 1, 0
    .quad 0
    .short 3, 62
    .long 1
    .quad 0, 2f - 0b, 0
    .long 0
    .short 64, 56, 2, 64, 0, 0

    // PT_LOAD for all of the vDSO, readable and executable, and PT_DYNAMIC.
2:  .long 1, 5
    .quad 0, 0, 0, 9f - 0b, 9f - 0b, 4096
    .long 2, 4
    .quad 3f - 0b, 3f - 0b, 3f - 0b, 4f - 3f, 4f - 3f, 8

    // DT_HASH, DT_STRTAB, DT_SYMTAB, DT_STRSZ, DT_SYMENT and DT_SONAME. Then DT_VERSYM, DT_VERDEF, DT_VERDEFNUM, and
    // the end.
3:  .quad 4, 5f - 0b,  5, 6f - 0b,  6, 4f - 0b,  10, 7f - 6f,  11, 24,  14, .Lvdso_name - 6f
    .quad 0x6FFFFFF0, .Lvdso_symbol_versions - 0b,  0x6FFFFFFC, .Lvdso_versions - 0b,  0x6FFFFFFD, 2,  0, 0

    // The symbols: the null symbol, and three global functions.
4:  .quad 0, 0, 0
    .irp function, clock_gettime, gettimeofday, time
    .long .Lvdso_name_\function - 6f
    .short 0x12, 1
    .quad .Lvdso_\function - 0b, 0
    .endr

    // The hash table has one bucket, whose chain leads through all symbols.
5:  .long 1, 4,  1,  0, 2, 3, 0

    // The version of the file itself, and the one that the three functions have. Each has the hash of its name.
.Lvdso_versions:
    .short 1, 1, 1, 1
    .long 0x0DEEBFA1, 20, 28,  .Lvdso_name - 6f, 0
    .short 1, 0, 2, 1
    .long 0x03AE75F6, 20, 0,  .Lvdso_version_name - 6f, 0
.Lvdso_symbol_versions:
    .short 0, 2, 2, 2

6:  .byte 0
.Lvdso_version_name:
    .asciz "LINUX_2.6"
.Lvdso_name:
    .asciz "linux-vdso.so.1"
    .irp function, clock_gettime, gettimeofday, time
.Lvdso_name_\function:
    .asciz "__vdso_\function"
    .endr
7:

    // As in the preloaded library, a reading of the monotonic clock takes 16 steps and adds a nanosecond.
    // Other clocks than CLOCK_MONOTONIC (1) go to the gate, as does a reading that would use up the budget. 228, 96 and
    // 201 are the numbers of the three system calls.
.Lvdso_clock_gettime:
    movabs r11, {budget}
    mov eax, 228
    cmp edi, 1; jne 8f
    cmp qword ptr [r11], 16; jle 8f
    sub qword ptr [r11], 16
    mov rax, [r11 + {clock}]; inc rax; mov [r11 + {clock}], rax
    xor edx, edx; mov ecx, 1000000000; div rcx
    mov [rsi], rax; mov [rsi + 8], rdx
    xor eax, eax; ret
.Lvdso_gettimeofday:
    mov eax, 96; jmp 8f
.Lvdso_time:
    mov eax, 201
    // The gate returns to the caller, so no thread is ever suspended in the vDSO, and it needs no unwind tables.
8:  pop rcx; movabs r11, {gate}; jmp [r11]
9:
    .popsection
    "#,
    budget = const BUDGET,
    clock = const CLOCK - BUDGET,
    gate = const GATE,
);

/// The bytes of the vDSO. They take less than a page, and may be mapped at any address.
pub(super) fn bytes() -> &'static [u8] {
    unsafe extern "C" {
        /// The length of the vDSO, which follows it.
        static seedbed_vdso: [usize; 1];
    }
    // SAFETY: the assembler has put that many bytes after the length, in a read-only section of the executable.
    unsafe { std::slice::from_raw_parts((&raw const seedbed_vdso).add(1).cast(), seedbed_vdso[0]) }
}
