//! The running executable as it lies in memory.

use std::ops::Range;

use libc::{Elf64_Phdr, PF_W, PT_GNU_RELRO, PT_LOAD, PT_PHDR};

use super::PAGE;

/// The program headers of the executable.
pub(super) fn segments() -> &'static [Elf64_Phdr] {
    // SAFETY: the auxiliary vector has the address and the number of the headers, which stay mapped and unchanged.
    unsafe {
        let first = libc::getauxval(libc::AT_PHDR) as *const Elf64_Phdr;
        std::slice::from_raw_parts(first, libc::getauxval(libc::AT_PHNUM) as usize)
    }
}

/// The difference between the executable's addresses in memory and its link-time addresses. It is 0 unless the
/// executable is position-independent.
pub(super) fn load_bias() -> usize {
    let headers = segments().iter().find(|segment| segment.p_type == PT_PHDR);
    headers.map_or(0, |headers| segments().as_ptr().addr() - headers.p_vaddr as usize)
}

/// The addresses of a segment in memory.
pub(super) fn range_of(segment: &Elf64_Phdr, load_bias: usize) -> Range<usize> {
    let start = load_bias + segment.p_vaddr as usize;
    start..start + segment.p_memsz as usize
}

/// The addresses of the segments that are written at run time, or by the dynamic linker.
pub(in crate::isolation) fn static_data() -> Vec<Range<usize>> {
    let writable = segments().iter().filter(|segment| segment.p_type == PT_LOAD && segment.p_flags & PF_W != 0);
    writable.map(|segment| range_of(segment, load_bias())).collect()
}

/// Makes the executable call other functions in place of some from shared libraries, and returns whether it can. Each
/// pair has the address of an original and that of its replacement.
///
/// Unlike symbol interposition, this costs nothing in the processes that make no isolated runs. It replaces the
/// addresses in the global offset table, and in function pointers. Shared libraries keep calling the originals.
///
/// # Safety
///
/// Each replacement must have the signature of its original, and be safe to call wherever that is.
pub(super) unsafe fn redirect(functions: &[(usize, usize)]) -> bool {
    // The dynamic linker makes whole pages of this segment read-only once it has filled in the table.
    let Some(relro) = segments().iter().find(|segment| segment.p_type == PT_GNU_RELRO) else { return false };
    let relro = range_of(relro, load_bias());
    let start = relro.start / PAGE * PAGE;
    let len = relro.end / PAGE * PAGE - start;
    // SAFETY: these pages are read-only data, which stays readable.
    let protect = |protection| unsafe { libc::mprotect(start as *mut libc::c_void, len, protection) == 0 };

    // The list may itself be a constant in the data that is about to change.
    let functions = std::hint::black_box(functions.to_vec());
    let segments = static_data();
    if !protect(libc::PROT_READ | libc::PROT_WRITE) {
        return false;
    }
    for segment in &segments {
        let words = segment.start.div_ceil(size_of::<usize>())..segment.end / size_of::<usize>();
        for word in words.map(|index| (index * size_of::<usize>()) as *mut usize) {
            // SAFETY: the word is aligned and writable, so another thread reads either function's address from it.
            unsafe {
                let found = word.read_volatile();
                if let Some((_, replacement)) = functions.iter().find(|(original, _)| *original == found) {
                    word.write_volatile(*replacement);
                }
            }
        }
    }
    protect(libc::PROT_READ);
    true
}

/// Declares the C library's own version of each function in a module `original`, for use after [`redirect`].
macro_rules! originals {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        mod original {
            use super::*;

            $(
                /// As the function of this name in the C library.
                pub(super) unsafe fn $name($($argument: $type),*) -> $result {
                    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
                    // The complement, so that a later `redirect` does not recognise the address.
                    static COMPLEMENT: AtomicUsize = AtomicUsize::new(0);
                    // SAFETY: the name ends with a NUL, and the function of that name has this signature.
                    unsafe {
                        if COMPLEMENT.load(Relaxed) == 0 {
                            let name = concat!(stringify!($name), "\0");
                            COMPLEMENT.store(!libc::dlsym(libc::RTLD_DEFAULT, name.as_ptr().cast()).addr(), Relaxed);
                        }
                        let function: unsafe extern "C" fn($($type),*) -> $result =
                            std::mem::transmute(!COMPLEMENT.load(Relaxed));
                        function($($argument),*)
                    }
                }
            )*
        }
    };
}
pub(super) use originals;
