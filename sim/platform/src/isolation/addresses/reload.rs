//! Loads the executable a second time, at a fixed address, before its `main` begins.
//!
//! personality(2) could turn address space randomisation off, but Docker's default seccomp profile forbids that. So a
//! constructor does what execve(2) has just done: it maps the executable and the dynamic linker, and jumps to the
//! linker with the original stack. The process then starts again, and never uses its first copies any more.
//!
//! The address is the one that Linux chooses without randomisation. A debugger turns randomisation off, so it sees the
//! same run, and needs no second copy.

use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_void};
use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use libc::{Elf64_Ehdr, Elf64_Phdr, PT_INTERP, PT_LOAD};

use super::executable::{load_bias, range_of, segments};
use super::{PAGE, map_zeros};

/// The variable that asks for a fixed address. Its value is the number of times that the process may still start anew
/// because the first copy is in the way. That happens to about one process in 10,000.
const REQUEST: &CStr = c"SEEDBED_FIX_ADDRESSES";
const RETRIES: u8 = 2;

/// `ELF_ET_DYN_BASE` in Linux: two thirds of the address space.
const BASE: usize = 0x5555_5555_4AAA;

const EXECUTABLE: &CStr = c"/proc/self/exe";

static WAS_REQUESTED: AtomicBool = AtomicBool::new(false);

#[used]
#[unsafe(link_section = ".init_array.00001")]
static CONSTRUCTOR: unsafe extern "C" fn(c_int, *const *const c_char) = before_main;

pub(in crate::isolation) fn request(command: &mut Command) {
    command.env(os_str(REQUEST), RETRIES.to_string());
}

pub(in crate::isolation) fn are_fixed() -> bool {
    load_bias() == 0 || load_bias() == fixed_bias()
}

/// Whether this process was started with a [`request`] that has failed.
pub(in crate::isolation) fn were_refused() -> bool {
    WAS_REQUESTED.load(Ordering::Relaxed) && !are_fixed()
}

fn fixed_bias() -> usize {
    let alignment = loads(segments()).map(|segment| segment.p_align as usize).fold(PAGE, usize::max);
    BASE / alignment * alignment
}

fn os_str(text: &CStr) -> &OsStr {
    OsStr::from_bytes(text.to_bytes())
}

fn loads(segments: &[Elf64_Phdr]) -> impl Iterator<Item = &Elf64_Phdr> {
    segments.iter().filter(|segment| segment.p_type == PT_LOAD)
}

/// The number of bytes from a file's load bias to the end of its last segment.
fn span(segments: &[Elf64_Phdr]) -> usize {
    loads(segments).map(|segment| range_of(segment, 0).end).max().unwrap_or(0).next_multiple_of(PAGE)
}

/// Starts again at the fixed address, if that was requested. If the host does not allow it, the process just goes on.
///
/// # Safety
///
/// Only the C library may call it, which passes the arguments of `main` to a constructor.
unsafe extern "C" fn before_main(count: c_int, arguments: *const *const c_char) {
    let Some(request) = std::env::var_os(os_str(REQUEST)) else { return };
    WAS_REQUESTED.store(true, Ordering::Relaxed);
    let retries: u8 = request.to_str().and_then(|text| text.parse().ok()).unwrap_or(0);
    // The constructors of shared libraries have run already, and a thread of theirs would keep the first C library.
    if std::fs::read_dir("/proc/self/task").map_or(0, Iterator::count) != 1 {
        return;
    }
    // SAFETY: there are no other threads, and nothing of the executable has run yet.
    unsafe {
        if !are_fixed() {
            if map_zeros(fixed_bias(), span(segments()), libc::PROT_NONE) {
                reload(count, arguments);
            } else if retries > 0 {
                let value = CString::new((retries - 1).to_string()).expect("a number has no NUL");
                libc::setenv(REQUEST.as_ptr(), value.as_ptr(), 1);
                libc::execv(EXECUTABLE.as_ptr(), arguments);
            }
        }
        libc::unsetenv(REQUEST.as_ptr());
    }
}

/// Maps the executable into the range that is reserved for it, and starts it. Returns only on failure.
///
/// # Safety
///
/// As [`before_main`]. The process must have only one thread.
unsafe fn reload(count: c_int, arguments: *const *const c_char) -> Option<()> {
    // A static executable has no dynamic linker, and could not intercept the C library either.
    let interpreter = segments().iter().find(|segment| segment.p_type == PT_INTERP)?;
    // SAFETY: the segment is a path that ends with a NUL.
    let linker_path = unsafe { CStr::from_ptr(range_of(interpreter, load_bias()).start as *const c_char) };

    let executable = Elf::open(EXECUTABLE)?;
    // If the user has run the dynamic linker as a command, that is what the path leads to.
    let is_this_executable = span(&executable.segments) == span(segments());
    is_this_executable.then_some(())?;
    let linker = Elf::open(linker_path)?;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    // SAFETY: the kernel chooses a free range.
    let reserved = unsafe { libc::mmap(std::ptr::null_mut(), span(&linker.segments), libc::PROT_NONE, flags, -1, 0) };
    let linker_bias = (reserved != libc::MAP_FAILED).then_some(reserved.addr())?;
    let entry = linker_bias + linker.header.e_entry as usize;

    // SAFETY: both ranges are reserved. The initial stack has the layout of the System V ABI (section 3.4.1): the
    // count, two lists that each end with a null, and the auxiliary vector. No code that uses the old frames runs
    // again.
    unsafe {
        executable.map(fixed_bias())?;
        linker.map(linker_bias)?;

        let mut word = arguments.add(count as usize + 1).cast::<usize>().cast_mut();
        while *word != 0 {
            word = word.add(1);
        }
        let mut pair = word.add(1).cast::<[usize; 2]>();
        // If a library has called unsetenv(3), a second null follows, and the linker would not find the vector.
        if (*pair)[0] == 0 {
            return None;
        }
        let distance = fixed_bias().wrapping_sub(load_bias());
        loop {
            let [key, value] = &mut *pair;
            match *key as u64 {
                libc::AT_NULL => break,
                libc::AT_PHDR | libc::AT_ENTRY => *value = value.wrapping_add(distance),
                libc::AT_BASE => *value = linker_bias,
                _ => {}
            }
            pair = pair.add(1);
        }
        // `rdx` would be a function to call at the exit.
        std::arch::asm!("mov rsp, {}; jmp {}", in(reg) arguments.sub(1), in(reg) entry, in("rdx") 0, options(noreturn))
    }
}

/// An ELF file that Linux has accepted before, so it needs no validation.
struct Elf {
    file: File,
    header: Elf64_Ehdr,
    segments: Vec<Elf64_Phdr>,
}

impl Elf {
    fn open(path: &CStr) -> Option<Elf> {
        let file = File::open(os_str(path)).ok()?;
        // SAFETY: both headers consist of integers.
        unsafe {
            let header: Elf64_Ehdr = read_at(&file, 0)?;
            let offset = |index| header.e_phoff + u64::from(index) * u64::from(header.e_phentsize);
            let segments = (0..header.e_phnum).map(|index| read_at(&file, offset(index))).collect::<Option<_>>()?;
            Some(Elf { file, header, segments })
        }
    }

    /// Maps the segments, and closes the file.
    ///
    /// # Safety
    ///
    /// The [`span`] of the file must be reserved at `load_bias`.
    unsafe fn map(self, load_bias: usize) -> Option<()> {
        for segment in loads(&self.segments) {
            let permissions =
                [(libc::PF_R, libc::PROT_READ), (libc::PF_W, libc::PROT_WRITE), (libc::PF_X, libc::PROT_EXEC)];
            let protection =
                permissions.iter().filter(|(flag, _)| segment.p_flags & flag != 0).map(|(_, bit)| bit).sum();
            let map = |pages: Range<usize>, flags, file, offset| {
                let flags = flags | libc::MAP_PRIVATE | libc::MAP_FIXED;
                // SAFETY: the pages lie in the reserved range.
                let map =
                    || unsafe { libc::mmap(pages.start as *mut c_void, pages.len(), protection, flags, file, offset) };
                (pages.is_empty() || map() != libc::MAP_FAILED).then_some(())
            };

            let memory = range_of(segment, load_bias);
            let file_end = memory.start + segment.p_filesz as usize;
            let from_file = memory.start / PAGE * PAGE..file_end.next_multiple_of(PAGE);
            let offset = segment.p_offset as usize / PAGE * PAGE;
            map(from_file.clone(), 0, self.file.as_raw_fd(), offset as i64)?;
            if memory.end > file_end {
                // SAFETY: `.bss` begins in the last page from the file, and its segment is writable.
                unsafe { (file_end as *mut u8).write_bytes(0, from_file.end - file_end) };
                map(from_file.end..memory.end.next_multiple_of(PAGE), libc::MAP_ANONYMOUS, -1, 0)?;
            }
        }
        Some(())
    }
}

/// # Safety
///
/// Any bytes must be a valid `T`.
unsafe fn read_at<T>(file: &File, offset: u64) -> Option<T> {
    let mut bytes = vec![0; size_of::<T>()];
    file.read_exact_at(&mut bytes, offset).ok()?;
    // SAFETY: the buffer has the size of a `T`, and the caller guarantees the rest.
    Some(unsafe { bytes.as_ptr().cast::<T>().read_unaligned() })
}
