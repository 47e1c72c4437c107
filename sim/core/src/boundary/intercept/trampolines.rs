//! Refused calls that no Rust function can pass on: variadic functions, and `vfork`, whose child must not return
//! through a frame.
//!
//! Each function is a trampoline. It saves the argument registers of the System V ABI, asks for its target, restores
//! the registers and jumps. The target finds the stack as the caller left it.

use std::arch::naked_asm;

use super::*;

/// The target of a refused call.
extern "C" fn refusal() -> c_int {
    denied(-1)
}

macro_rules! trampolines {
    ($($kind:ident: $($name:ident)*;)*) => {
        $($(
            /// As the function of this name in the C library.
            #[unsafe(no_mangle)]
            #[unsafe(naked)]
            unsafe extern "C" fn $name() {
                // The call frame information lets a backtrace find the caller. 184 bytes realign the stack to 16.
                naked_asm!(
                    ".cfi_startproc",
                    ".irp register, rdi, rsi, rdx, rcx, r8, r9, rax; push \\register; .endr",
                    "sub rsp, 128",
                    ".cfi_adjust_cfa_offset 184",
                    ".irp n, 0, 1, 2, 3, 4, 5, 6, 7; movaps [rsp + 16 * \\n], xmm\\n; .endr",
                    "call {target}",
                    "mov r11, rax",
                    ".irp n, 0, 1, 2, 3, 4, 5, 6, 7; movaps xmm\\n, [rsp + 16 * \\n]; .endr",
                    "add rsp, 128",
                    ".irp register, rax, r9, r8, rcx, rdx, rsi, rdi; pop \\register; .endr",
                    ".cfi_adjust_cfa_offset -184",
                    "jmp r11",
                    ".cfi_endproc",
                    target = sym targets::$name,
                )
            }
        )*)*

        mod targets {
            use super::*;

            $($(pub(super) extern "C" fn $name() -> *const c_void {
                static ORIGINAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
                if is_inside() && is_refused(Kind::$kind, stringify!($name), None) {
                    return refusal as *const c_void;
                }
                original(&ORIGINAL, CStr::from_bytes_with_nul(concat!(stringify!($name), "\0").as_bytes()).unwrap_or_default())
            })*)*
        }

        /// A reference to this list links the trampolines.
        pub(super) static LINKED: &[Function] = &[$($(Function($name as *const c_void),)*)*];
    };
}

trampolines! {
    Processes: vfork execl execle execlp syslog __syslog_chk;
}
