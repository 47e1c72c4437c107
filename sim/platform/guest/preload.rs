//! The library that each dynamically linked program preloads. It replaces frequent functions of the C library that are
//! exactly one system call, and takes them to the gate. That is an optimisation: a trap costs forty times as much.

#![no_std]
#![allow(dead_code)]

include!("abi.rs");

unsafe extern "C" {
    fn __errno_location() -> *mut i32;
}

/// Takes the registers of a system call, and returns as a function of the C library does.
#[unsafe(naked)]
unsafe extern "C" fn enter() {
    core::arch::naked_asm!(
        ".cfi_startproc",
        "lea rcx, [rip + 2f]; movabs r11, {gate}; jmp [r11]",
        "2: cmp rax, -4095; jae 3f; ret",
        "3: push rax; .cfi_adjust_cfa_offset 8",
        "call {errno}@PLT",
        "pop rcx; .cfi_adjust_cfa_offset -8",
        "neg ecx; mov [rax], ecx; mov rax, -1; ret",
        ".cfi_endproc",
        gate = const GATE,
        errno = sym __errno_location,
    )
}

/// `NAME = NUMBER`, and the instructions that move the arguments of the function to those of the call.
macro_rules! functions {
    ($($($name:ident = $number:literal)* => $moves:literal;)*) => {$($(
        #[unsafe(no_mangle)]
        #[unsafe(naked)]
        unsafe extern "C" fn $name() {
            core::arch::naked_asm!(concat!("mov eax, ", $number), $moves, "jmp {}", sym enter)
        }
    )*)*};
}

functions! {
    read = 0 write = 1 close = 3 poll = 7 lseek = 8 lseek64 = 8 pread = 17 pread64 = 17 pwrite = 18 pwrite64 = 18
    readv = 19 writev = 20 sched_yield = 24 sendto = 44 recvfrom = 45 sendmsg = 46 recvmsg = 47 setsockopt = 54
    fsync = 74 fdatasync = 75 gettimeofday = 96 time = 201 epoll_wait = 232 epoll_ctl = 233
    accept4 = 288 getrandom = 318 => "mov r10, rcx";
    send = 44 recv = 45 => "mov r10, rcx; xor r8d, r8d; xor r9d, r9d";
    // Rust's futexes come this way.
    syscall = 0 => "mov rax, rdi; mov rdi, rsi; mov rsi, rdx; mov rdx, rcx; mov r10, r8; mov r8, r9; mov r9, [rsp + 8]";
}

/// Reads the monotonic clock without leaving the program, as Linux's vDSO does: that is half of tokio's calls. A
/// reading takes 16 steps, as any call, and advances the clock by a nanosecond.
#[unsafe(no_mangle)]
#[unsafe(naked)]
unsafe extern "C" fn clock_gettime() {
    core::arch::naked_asm!(
        ".cfi_startproc",
        "movabs r11, {budget}; mov eax, 228",
        "cmp edi, 1; jne {enter}; cmp qword ptr [r11], 16; jle {enter}",
        "sub qword ptr [r11], 16",
        "mov rax, [r11 + {clock}]; inc rax; mov [r11 + {clock}], rax",
        "xor edx, edx; mov ecx, 1000000000; div rcx",
        "mov [rsi], rax; mov [rsi + 8], rdx; xor eax, eax; ret",
        ".cfi_endproc",
        budget = const BUDGET,
        clock = const CLOCK - BUDGET,
        enter = sym enter,
    )
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo) -> ! {
    loop {}
}
