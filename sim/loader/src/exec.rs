//! Loads a program as execve(2) does: maps the executable and its dynamic linker, and builds the initial stack that the
//! System V ABI for x86-64 specifies in section 3.4.
//!
//! All programs live in the simulator's own process. If two of them need the same addresses, as after a fork, their
//! mappings are moved in and out at each *switch* between them. Each mapping adds to the cost of a switch, so several
//! choices in this file serve to keep them few. Errors of the type `i32` are errnos.

use std::rc::Rc;
use std::sync::Arc;

use libc::{PROT_EXEC, PROT_READ, PROT_WRITE};
use object::LittleEndian as Le;
use object::elf::{PF_R, PF_W, PF_X, PT_GNU_RELRO, ProgramHeader64};
use object::read::elf::{FileHeader, ProgramHeader};

use crate::base::{Backing, LoadError, PAGE, VDSO, is_denial};
use crate::breakpoints::Selection;
use crate::code::OneShots;
use crate::elf::{Elf, MappedFile};
use crate::patch::go;
use crate::space::{AddressSpace, MapRequest, Source};
use crate::thread::{Context, MIN_SIGNAL_STACK};
use platform::code::CodeMeter;

/// The usual size of the main thread's stack in bytes. A lower `RLIMIT_STACK` does not reduce it.
pub const STACK: usize = 8 << 20;

/// The maximum size of the main thread's stack, which it gets if `RLIMIT_STACK` is unlimited.
const MAX_STACK: usize = 1 << 30;

/// The unmapped bytes below the stack, which catch frames that would skip a single guard page. Linux's default
/// `stack_guard_gap` has the same size.
const STACK_GUARD_GAP: usize = 1 << 20;

/// The maximum size in bytes of the arguments and the environment, with their pointers. As in execve(2), it is a
/// quarter of the stack.
pub const MAX_ARGUMENTS: usize = STACK / 4;

/// How far the program break can move. When brk(2) fails, the C library gets further memory from mmap(2).
const HEAP: usize = 1 << 30;

/// The size of the range for small anonymous mappings.
const DENSE: usize = 64 << 20;

/// The text of `AT_PLATFORM`.
const PLATFORM: &[u8] = b"x86_64\0";

/// The user ids or the group ids that a process finds in its auxiliary vector.
#[derive(Clone, Copy)]
pub struct ProcessIds {
    /// The real id.
    pub real: u32,
    /// The effective id.
    pub effective: u32,
}

/// The files, the arguments and the settings with which a process starts.
pub struct Exec<'a> {
    /// The program.
    pub executable: &'a Arc<MappedFile>,
    /// The file that [`MappedFile::interpreter`] names.
    pub linker: Option<&'a Arc<MappedFile>>,
    /// The text of `AT_EXECFN`.
    pub path: &'a [u8],
    /// The arguments, beginning with the program's name.
    pub args: &'a [Vec<u8>],
    /// The environment variables, as `NAME=VALUE`.
    pub env: &'a [Vec<u8>],
    /// The soft value of `RLIMIT_STACK`, in bytes.
    pub stack_limit: u64,
    /// The real and the effective user id.
    pub user: ProcessIds,
    /// The real and the effective group id.
    pub group: ProcessIds,
    /// The bytes of `AT_RANDOM`, from which the C library makes its stack canary.
    pub random: [u8; 16],
    /// The breakpoints. Executables with fixed addresses keep those of their first start in a run.
    pub breakpoints: Rc<Selection>,
    /// Measures the code coverage of the executable.
    pub meter: Option<&'a CodeMeter>,
}

impl Exec<'_> {
    /// Explains an errno that has occurred while the address space was set up.
    fn load_error(&self, errno: i32) -> LoadError {
        if is_denial(errno) {
            LoadError::denied("mmap", &std::io::Error::from_raw_os_error(errno))
        } else {
            self.executable.cannot_map(errno)
        }
    }
}

/// The addresses of a loaded ELF file.
#[derive(Clone, Copy)]
struct Placement {
    /// The load bias: the difference between its addresses in memory and its link-time addresses.
    base: usize,
    entry: usize,
}

impl Placement {
    fn new(elf: &Elf, base: usize) -> Placement {
        Placement { base, entry: base.wrapping_add(elf.header.e_entry(Le) as usize) }
    }
}

impl AddressSpace {
    /// Loads a program into this empty address space, and returns its main thread.
    pub fn exec(&mut self, exec: &Exec) -> Result<Context, LoadError> {
        let top = self.map_stack(exec.stack_limit).map_err(|errno| exec.load_error(errno))?;
        self.layout.dense = top..top + DENSE;
        self.layout.ignores_hints_below = limit_of_ignored_hints(exec.executable);
        self.layout.has_atomic_sites = exec.breakpoints.synchronization.is_some() && exec.executable.counts_atomics();

        let elf = exec.executable.elf()?;
        let base = self.load_executable(exec, &elf)?;
        let executable = Placement::new(&elf, base);
        let linker = self.load_linker(exec)?;
        // Libraries that are mapped from now on get their breakpoints from this selection.
        self.selection = Some(exec.breakpoints.clone());

        let auxiliary = auxiliary_vector(exec, &elf, executable, linker);
        let stack_pointer = self.write_stack(exec, top, &auxiliary).map_err(|errno| exec.load_error(errno))?;

        // A dynamically linked program starts in its dynamic linker, which finds the entry point in `AT_ENTRY`.
        let first_instruction = linker.unwrap_or(executable).entry;
        // The signal handlers recognize a program by its thread pointer. So that must lie in the address space even
        // before the C library sets it.
        let thread_pointer = self.memory().start;
        Ok(Context::new(first_instruction, stack_pointer, thread_pointer))
    }

    /// Maps the stack of the main thread above a guard gap, and returns its top.
    fn map_stack(&mut self, limit: u64) -> Result<usize, i32> {
        let size = (limit as usize).clamp(STACK, MAX_STACK).next_multiple_of(PAGE);
        let top = self.reserve(size + STACK_GUARD_GAP)?.end;
        let range = top - size..top;
        self.mmap(MapRequest::fixed(range.clone(), PROT_READ | PROT_WRITE), Source::Zeros)?;
        self.update(&range, |area| area.backing = Backing::Stack);
        Ok(top)
    }

    /// Writes the [initial stack](initial_stack), and returns the stack pointer.
    fn write_stack(&mut self, exec: &Exec, top: usize, auxiliary: &[(u64, usize)]) -> Result<usize, i32> {
        let stack = initial_stack(exec, top, auxiliary).ok_or(libc::E2BIG)?;
        if stack.len() >= STACK / 2 {
            return Err(libc::E2BIG);
        }
        let stack_pointer = top - stack.len();
        self.memory().write_bytes(stack_pointer, &stack).map_err(|_| libc::EFAULT)?;

        // `/proc/PID/cmdline` reads the arguments from the stack.
        let [_argc, argv0]: [usize; 2] = self.memory().read(stack_pointer).expect("the stack was just written");
        let arguments_len: usize = exec.args.iter().map(|arg| arg.len() + 1).sum();
        self.layout.arguments = argv0..argv0 + arguments_len;

        // As on Linux, `/proc/PID/auxv` is a copy. It follows `argc` and two lists, each of which ends in a null.
        let start = size_of::<usize>() * (exec.args.len() + exec.env.len() + 3);
        let (entries, _) = stack[start..].as_chunks::<{ size_of::<[usize; 2]>() }>();
        let last = entries.iter().position(|entry| *entry == [0; _]).expect("`AT_NULL` ends the vector");
        self.layout.auxiliary_vector = entries[..=last].as_flattened().into();
        Ok(stack_pointer)
    }

    /// Maps the dynamic linker, if the program has one.
    fn load_linker(&mut self, exec: &Exec) -> Result<Option<Placement>, LoadError> {
        let Some(linker) = exec.linker else { return Ok(None) };
        let elf = linker.elf()?;
        let range = self.reserve(elf.end()).map_err(|errno| exec.load_error(errno))?;
        let base = range.start;
        self.map_segments(linker, &elf, base, None).map_err(|errno| linker.cannot_map(errno))?;

        // System calls from the range `layout.linker` are left out of the trace and the digest. The dynamic linker of
        // musl is also its C library, and makes the program's own calls, so it gets an empty range.
        let is_musl = exec.executable.interpreter()?.is_some_and(|path| path.contains("ld-musl"));
        self.layout.linker = if is_musl { 0..0 } else { range };
        Ok(Some(Placement::new(&elf, base)))
    }

    /// Reserves room for the heap, and for `before` bytes directly below it. Returns the first address.
    fn reserve_heap(&mut self, before: usize) -> Result<usize, i32> {
        let range = self.reserve(before + HEAP)?;
        let start = range.end - HEAP;
        self.layout.heap = start..start;
        self.layout.heap_limit = range.end;
        Ok(range.start)
    }

    /// Maps an executable, sets its breakpoints and places its heap. Returns the [load bias](Placement::base).
    fn load_executable(&mut self, exec: &Exec, elf: &Elf) -> Result<usize, LoadError> {
        let file = exec.executable;
        let cannot_map = |errno| file.cannot_map(errno);
        // Coverage is measured with one-shot breakpoints. A file that the host does not have gets none, because a
        // report could not read its symbols.
        let one_shots = match exec.meter {
            Some(meter) if !file.is_in_memory => Some(OneShots::of(meter, file)?),
            _ => None,
        };
        let map_and_patch = |space: &mut AddressSpace, base| {
            space.map_segments(file, elf, base, one_shots.as_ref())?;
            if let Some(sites) = file.go_sites() {
                space.patch_go(base, base + elf.end(), sites)?;
            }
            space.set_breakpoints_in_executable(&exec.breakpoints)
        };

        // An executable with fixed addresses has a load bias of 0, and its heap lies elsewhere. It is mapped only at
        // its first start in a run, and later processes are forked from that copy.
        if elf.has_fixed_addresses() {
            self.load_fixed(file, |space| {
                map_and_patch(space, 0).map_err(cannot_map)?;
                space.merge_data_mappings(elf).map_err(cannot_map)
            })?;
            self.reserve_heap(0).map_err(cannot_map)?;
            return Ok(0);
        }

        // The code that `patch_go` adds to a Go executable lies between its segments and its heap.
        let stubs_len = if file.is_go() { go::STUBS } else { 0 };
        // As on Linux without randomization, the heap continues `.bss`. A switch between two processes with the same
        // addresses can then move both at once.
        let base = self.reserve_heap(elf.end() + stubs_len).map_err(cannot_map)?;
        map_and_patch(self, base).map_err(cannot_map)?;
        Ok(base)
    }

    /// Makes the data of an executable with fixed addresses one anonymous mapping. It would otherwise be three (the
    /// RELRO part, `.data` and `.bss`), and a switch between its processes would have to move each of them. The
    /// executable then behaves as if it had been linked with `-z norelro`.
    fn merge_data_mappings(&mut self, elf: &Elf) -> Result<(), i32> {
        for segment in elf.loads().filter(|segment| segment.p_flags(Le) == PF_R | PF_W && segment.p_memsz(Le) > 0) {
            let start = segment.p_vaddr(Le) as usize / PAGE * PAGE;
            let file_end = (segment.p_vaddr(Le) + segment.p_filesz(Le)) as usize;
            let end = (segment.p_vaddr(Le) + segment.p_memsz(Le)) as usize;

            let mut bytes = Vec::new();
            self.memory().read_bytes(start, file_end - start, &mut bytes).map_err(|_| libc::ENOEXEC)?;
            self.mmap(MapRequest::fixed(start..end, PROT_READ | PROT_WRITE), Source::Zeros)?;
            self.memory().write_bytes(start, &bytes).map_err(|_| libc::ENOEXEC)?;
        }

        // The C library would split the mapping again by making the range of `PT_GNU_RELRO` read-only. So the type of
        // that program header, which is its first field, is erased in memory.
        let Some(relro) = elf.segments.iter().position(|segment| segment.p_type(Le) == PT_GNU_RELRO) else {
            return Ok(());
        };
        let Some(headers) = elf.address_of(elf.header.e_phoff(Le)) else { return Ok(()) };
        let header = headers as usize + size_of_val(&elf.segments[..relro]);
        self.with_writable(header, |memory| memory.write(header, libc::PT_NULL))
    }

    /// Maps the `PT_LOAD` segments of a file, each at its link-time address plus `base`.
    fn map_segments(
        &mut self,
        file: &Arc<MappedFile>,
        elf: &Elf,
        base: usize,
        one_shots: Option<&Arc<OneShots>>,
    ) -> Result<(), i32> {
        for segment in elf.loads() {
            let start = base + segment.p_vaddr(Le) as usize;
            let file_end = start + segment.p_filesz(Le) as usize;
            let end = start + segment.p_memsz(Le) as usize;
            let first_page = start - start % PAGE;
            let file_pages_end = file_end.next_multiple_of(PAGE);
            let protection = protection_of(segment);
            let is_code = protection & PROT_EXEC != 0;

            if file_end > first_page {
                let offset = segment.p_offset(Le) - (start - first_page) as u64;
                let one_shots = if is_code { one_shots } else { None };
                self.map(MapRequest::fixed(first_page..file_end, protection), Source::Host(file, offset), one_shots)?;
                if is_code {
                    self.set_emulation_breakpoints()?;
                }
            }

            // The bytes from `p_filesz` to `p_memsz` are zeros (see elf(5)). They begin within the last page that is
            // mapped from the file, and continue in anonymous pages.
            if end > file_end {
                let zeros = &[0; PAGE][..file_pages_end - file_end];
                self.memory().write_bytes(file_end, zeros).map_err(|_| libc::ENOEXEC)?;
            }
            if end > file_pages_end {
                self.mmap(MapRequest::fixed(file_pages_end..end, protection), Source::Zeros)?;
            }
        }
        Ok(())
    }
}

/// The `PROT_` flags that correspond to the `PF_` flags of a segment.
fn protection_of(segment: &ProgramHeader64<Le>) -> i32 {
    let mut protection = 0;
    for (flag, permission) in [(PF_R, PROT_READ), (PF_W, PROT_WRITE), (PF_X, PROT_EXEC)] {
        if segment.p_flags(Le) & flag == flag {
            protection |= permission;
        }
    }
    protection
}

/// The address below which the hints of mmap(2) are ignored, because the executable also works without them.
///
/// All processes of a runtime ask for the same addresses for their heaps. If they got them, the heaps would have to be
/// moved at each switch between two of these processes.
fn limit_of_ignored_hints(executable: &MappedFile) -> usize {
    /// HotSpot tries addresses up to 320 GiB for its heap and its classes, but only for speed. Those that ZGC needs lie
    /// far above.
    const PREFERRED_BY_JAVA: usize = 512 << 30;
    const IGNORE_NONE: usize = 0;
    const IGNORE_ALL: usize = usize::MAX;

    if let Some(go) = executable.go_sites() {
        // Go accepts any address for its heap, unless it runs with the race detector.
        if go.has_race_detector { IGNORE_NONE } else { IGNORE_ALL }
    } else {
        let is_java_launcher = executable.dynamic_symbols().any(|name| name == b"JLI_Launch");
        if is_java_launcher { PREFERRED_BY_JAVA } else { IGNORE_NONE }
    }
}

/// The keys and values of the auxiliary vector, except for those that point into the stack: see getauxval(3).
fn auxiliary_vector(exec: &Exec, elf: &Elf, executable: Placement, linker: Option<Placement>) -> Vec<(u64, usize)> {
    let is_set_id = exec.user.real != exec.user.effective || exec.group.real != exec.group.effective;
    vec![
        (libc::AT_SYSINFO_EHDR, VDSO),
        (libc::AT_PHDR, executable.base + elf.address_of(elf.header.e_phoff(Le)).unwrap_or(0) as usize),
        (libc::AT_PHENT, elf.header.e_phentsize(Le).into()),
        (libc::AT_PHNUM, elf.segments.len()),
        (libc::AT_BASE, linker.map_or(0, |linker| linker.base)),
        (libc::AT_ENTRY, executable.entry),
        (libc::AT_PAGESZ, PAGE),
        (libc::AT_CLKTCK, 100),
        (libc::AT_SECURE, usize::from(is_set_id)),
        (libc::AT_UID, exec.user.real as usize),
        (libc::AT_EUID, exec.user.effective as usize),
        (libc::AT_GID, exec.group.real as usize),
        (libc::AT_EGID, exec.group.effective as usize),
        (libc::AT_MINSIGSTKSZ, MIN_SIGNAL_STACK),
    ]
}

/// The initial contents of a stack that ends at `top`, or `None` if they do not fit below that address.
///
/// From the stack pointer upwards they are `argc`, the pointers to the arguments, the pointers to the environment
/// variables, the auxiliary vector, and the data that all of these point to.
fn initial_stack(exec: &Exec, top: usize, auxiliary: &[(u64, usize)]) -> Option<Vec<u8>> {
    let strings_len: usize = exec.args.iter().chain(exec.env).map(|text| text.len() + 1).sum();
    let path_len = exec.path.len() + 1;
    // As on Linux, a null word ends the stack.
    let unpadded_len = exec.random.len() + PLATFORM.len() + strings_len + path_len + size_of::<usize>();
    let data_len = unpadded_len.next_multiple_of(16);
    let data_start = top.checked_sub(data_len)?;

    // The two parts are built side by side: `data` gets each string, and `words` gets its future address. A null
    // pointer ends each of the two lists.
    let mut data = [&exec.random, PLATFORM].concat();
    let mut words = vec![exec.args.len()];
    for texts in [exec.args, exec.env] {
        for text in texts {
            words.push(data_start + data.len());
            data.extend(text);
            data.push(0);
        }
        words.push(0);
    }

    let pointers = [
        (libc::AT_RANDOM, data_start),
        (libc::AT_PLATFORM, data_start + exec.random.len()),
        (libc::AT_EXECFN, data_start + data.len()),
        (libc::AT_NULL, 0),
    ];
    data.extend(exec.path);
    for &(key, value) in auxiliary.iter().chain(&pointers) {
        words.extend([key as usize, value]);
    }

    // The ABI requires a stack pointer that is a multiple of 16.
    words.resize(words.len().next_multiple_of(2), 0);
    // This adds the NUL of the path, the padding and the null word.
    data.resize(data_len, 0);
    Some(words.into_iter().flat_map(usize::to_ne_bytes).chain(data).collect())
}
