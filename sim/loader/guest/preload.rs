//! The library that each dynamically linked program preloads. It replaces frequent functions of the C library that are
//! exactly one system call, and takes them to the gate. That is an optimisation: a trap costs forty times as much. It
//! also makes the locks of the C library take steps, so that a loop around one of them lets other threads run.

#![no_std]
#![allow(dead_code)]

include!("abi.rs");

unsafe extern "C" {
    fn __errno_location() -> *mut i32;
    fn pthread_setcanceltype(kind: i32, old: *mut i32) -> i32;
    fn pthread_spin_trylock(lock: *mut i32) -> i32;
    // glibc has had these second names since its first release for x86-64.
    fn __pthread_mutex_lock(mutex: *mut u8) -> i32;
    fn __pthread_mutex_trylock(mutex: *mut u8) -> i32;
}

// A Go executable may have the dynamic linker, but no C library. It calls none of the functions here.
core::arch::global_asm!(".weak __errno_location, pthread_setcanceltype, pthread_spin_trylock");
core::arch::global_asm!(".weak __pthread_mutex_lock, __pthread_mutex_trylock");

/// Takes the registers of a system call, and returns as a function of the C library does.
///
/// A call that a signal has interrupted is restarted two bytes before its return address, so `syscall` stands there.
#[unsafe(naked)]
unsafe extern "C" fn enter() {
    core::arch::naked_asm!(
        ".cfi_startproc",
        "lea rcx, [rip + 2f]; movabs r11, {gate}; jmp [r11]; syscall",
        "2: jmp {finish}",
        ".cfi_endproc",
        gate = const GATE,
        finish = sym finish,
    )
}

/// As [`enter`], for a cancellation point. As in the C library, cancellation is asynchronous during the call.
#[unsafe(naked)]
unsafe extern "C" fn enter_cancellable() {
    core::arch::naked_asm!(
        ".cfi_startproc",
        "sub rsp, 72; .cfi_adjust_cfa_offset 72",
        "mov [rsp + 8], rax; mov [rsp + 16], rdi; mov [rsp + 24], rsi; mov [rsp + 32], rdx",
        "mov [rsp + 40], r10; mov [rsp + 48], r8; mov [rsp + 56], r9",
        "mov edi, 1; mov rsi, rsp; call [rip + {set_type}@GOTPCREL]",
        "mov rax, [rsp + 8]; mov rdi, [rsp + 16]; mov rsi, [rsp + 24]; mov rdx, [rsp + 32]",
        "mov r10, [rsp + 40]; mov r8, [rsp + 48]; mov r9, [rsp + 56]",
        "lea rcx, [rip + 2f]; movabs r11, {gate}; jmp [r11]; syscall",
        "2: mov [rsp + 8], rax; mov edi, [rsp]; mov rsi, rsp; call [rip + {set_type}@GOTPCREL]",
        "mov rax, [rsp + 8]; add rsp, 72; .cfi_adjust_cfa_offset -72",
        "jmp {finish}",
        ".cfi_endproc",
        gate = const GATE,
        set_type = sym pthread_setcanceltype,
        finish = sym finish,
    )
}

/// Returns the result in `rax`, or sets `errno` and returns -1.
#[unsafe(naked)]
unsafe extern "C" fn finish() {
    core::arch::naked_asm!(
        ".cfi_startproc",
        "cmp rax, -4095; jae 3f; ret",
        "3: push rax; .cfi_adjust_cfa_offset 8",
        "call {errno}@PLT",
        "pop rcx; .cfi_adjust_cfa_offset -8",
        "neg ecx; mov [rax], ecx; mov rax, -1; ret",
        ".cfi_endproc",
        errno = sym __errno_location,
    )
}

/// `NAME = NUMBER`, the instructions that move the arguments of the function to those of the call, and what follows.
macro_rules! functions {
    ($($($name:ident = $number:literal)* => $moves:literal, $enter:ident;)*) => {$($(
        #[unsafe(no_mangle)]
        #[unsafe(naked)]
        unsafe extern "C" fn $name() {
            core::arch::naked_asm!(concat!("mov eax, ", $number), $moves, "jmp {}", sym $enter)
        }
    )*)*};
}

functions! {
    lseek = 8 lseek64 = 8 sched_yield = 24 setsockopt = 54 gettimeofday = 96 time = 201 epoll_ctl = 233
        => "mov r10, rcx", enter;
    read = 0 write = 1 close = 3 poll = 7 pread = 17 pread64 = 17 pwrite = 18 pwrite64 = 18 readv = 19 writev = 20
    select = 23 nanosleep = 35 sendto = 44 recvfrom = 45 sendmsg = 46 recvmsg = 47 fsync = 74 fdatasync = 75
    epoll_wait = 232 accept4 = 288 getrandom = 318 => "mov r10, rcx", enter_cancellable;
    send = 44 recv = 45 => "mov r10, rcx; xor r8d, r8d; xor r9d, r9d", enter_cancellable;
    // Rust's futexes come this way.
    syscall = 0
        => "mov rax, rdi; mov rdi, rsi; mov rsi, rdx; mov rdx, rcx; mov r10, r8; mov r8, r9; mov r9, [rsp + 8]", enter;
}

/// Defines functions with one argument that take a step, as a counted atomic does, and then go on to the C library.
///
/// A thread may wait by taking a mutex again and again to look at a flag. If it also counts something meanwhile, no
/// timer can prove that it spins, and nothing else in such a loop returns to the simulator.
macro_rules! counted {
    ($($name:ident => $original:ident,)*) => {$(
        #[unsafe(no_mangle)]
        #[unsafe(naked)]
        unsafe extern "C" fn $name() {
            core::arch::naked_asm!(
                ".cfi_startproc",
                "movabs r11, {budget}; dec qword ptr [r11]; jg 3f",
                "push rdi; .cfi_adjust_cfa_offset 8",
                "mov eax, {preempt}; lea rcx, [rip + 2f]; movabs r11, {gate}; jmp [r11]",
                "2: pop rdi; .cfi_adjust_cfa_offset -8",
                "3: jmp [rip + {original}@GOTPCREL]",
                ".cfi_endproc",
                budget = const BUDGET,
                preempt = const SYS_PREEMPT,
                gate = const GATE,
                original = sym $original,
            )
        }
    )*};
}

counted! {
    pthread_mutex_lock => __pthread_mutex_lock,
    pthread_mutex_trylock => __pthread_mutex_trylock,
}

/// The C library's own loop makes no call, so the thread that holds the lock would never run again.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_spin_lock(lock: *mut i32) -> i32 {
    // SAFETY: the caller passes a spin lock, and `sched_yield` has no arguments.
    unsafe {
        while pthread_spin_trylock(lock) != 0 {
            sched_yield();
        }
    }
    0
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
