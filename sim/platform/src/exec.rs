//! The start of a program, as execve(2) prepares it (System V ABI for x86-64, section 3.4).

use std::rc::Rc;
use std::sync::Arc;

use libc::{PROT_EXEC, PROT_READ, PROT_WRITE};
use object::LittleEndian as Le;
use object::elf::{PF_R, PF_W, PF_X, PT_GNU_RELRO};
use object::read::elf::{FileHeader, ProgramHeader};

use crate::base::{Backing, LoadError, PAGE, VDSO, is_denial};
use crate::breakpoints::Selection;
use crate::code::{CodeMeter, OneShots};
use crate::elf::{Elf, MappedFile};
use crate::patch::go;
use crate::space::{AddressSpace, MapRequest, Source};
use crate::thread::{Context, MIN_SIGNAL_STACK};

/// The usual size of the main thread's stack in bytes, and the least.
pub const STACK: usize = 8 << 20;

/// The size of that stack if it has no limit.
const MAX_STACK: usize = 1 << 30;

/// The most bytes of arguments and variables, with their pointers.
pub const MAX_ARGUMENTS: usize = STACK / 4;

/// How far the program break can move. The C library maps further memory.
const HEAP: usize = 1 << 30;

/// The text of `AT_PLATFORM`.
const PLATFORM: &[u8] = b"x86_64\0";

/// What a process starts with.
pub struct Exec<'a> {
    /// The program.
    pub executable: &'a Arc<MappedFile>,
    /// The file that [`MappedFile::interpreter`] names.
    pub linker: Option<&'a Arc<MappedFile>>,
    /// The text of `AT_EXECFN`.
    pub path: &'a [u8],
    /// The arguments, beginning with the program's name.
    pub args: &'a [Vec<u8>],
    /// The variables, as `NAME=VALUE`.
    pub env: &'a [Vec<u8>],
    /// The soft value of `RLIMIT_STACK`, in bytes.
    pub stack_limit: u64,
    /// The number of the user, and of the group.
    pub user: u32,
    /// The bytes of `AT_RANDOM`, from which the C library makes its stack canary.
    pub random: [u8; 16],
    /// The breakpoints. Executables with fixed addresses keep those of their first start in a run.
    pub breakpoints: Rc<Selection>,
    /// Measures the code coverage of the executable.
    pub meter: Option<&'a CodeMeter>,
}

impl AddressSpace {
    /// Loads a program into this empty address space, and returns its main thread.
    pub fn exec(&mut self, exec: &Exec) -> Result<Context, LoadError> {
        let failed = |errno| match is_denial(errno) {
            true => LoadError::denied("mmap", &std::io::Error::from_raw_os_error(errno)),
            false => exec.executable.cannot_map(errno),
        };
        let size = (exec.stack_limit as usize).clamp(STACK, MAX_STACK).next_multiple_of(PAGE);
        // A gap below the stack catches frames that skip a guard page.
        let top = self.reserve(size + (1 << 20)).map_err(failed)?.end;
        self.mmap(MapRequest::fixed(top - size..top, PROT_READ | PROT_WRITE), Source::Zeros).map_err(failed)?;
        self.update(&(top - size..top), |area| area.backing = Backing::Stack);
        // Every Go program asks for the same addresses for its heap, and all of that would move at each switch between
        // two of them. Only the race detector needs those addresses.
        self.layout.ignores_hints = exec.executable.go_sites().is_some_and(|sites| !sites.has_race_detector);
        let elf = exec.executable.elf()?;
        let base = self.load_executable(exec, &elf)?;
        let heap = self.reserve(HEAP).map_err(failed)?;
        (self.layout.heap, self.layout.heap_limit) = (heap.start..heap.start, heap.end);
        let entry = base.wrapping_add(elf.header.e_entry(Le) as usize);
        let (mut linker_base, mut first_instruction) = (0, entry);
        if let Some(linker) = exec.linker {
            let elf = linker.elf()?;
            let range = self.reserve(elf.end()).map_err(failed)?;
            self.load(linker, &elf, range.start, None).map_err(|errno| linker.cannot_map(errno))?;
            (linker_base, first_instruction) = (range.start, range.start.wrapping_add(elf.header.e_entry(Le) as usize));
            // The dynamic linker of musl is also its C library, so its system calls are those of the program.
            let is_musl = exec.executable.interpreter()?.is_some_and(|path| path.contains("ld-musl"));
            self.layout.linker = if is_musl { 0..0 } else { range };
        }
        self.selection = Some(exec.breakpoints.clone());
        let auxiliary = [
            (libc::AT_SYSINFO_EHDR, VDSO),
            (libc::AT_PHDR, base + elf.address_of(elf.header.e_phoff(Le)).unwrap_or(0) as usize),
            (libc::AT_PHENT, elf.header.e_phentsize(Le).into()),
            (libc::AT_PHNUM, elf.segments.len()),
            (libc::AT_BASE, linker_base),
            (libc::AT_ENTRY, entry),
            (libc::AT_PAGESZ, PAGE),
            (libc::AT_CLKTCK, 100),
            (libc::AT_SECURE, 0),
            (libc::AT_UID, exec.user as usize),
            (libc::AT_EUID, exec.user as usize),
            (libc::AT_GID, exec.user as usize),
            (libc::AT_EGID, exec.user as usize),
            (libc::AT_MINSIGSTKSZ, MIN_SIGNAL_STACK),
        ];
        let stack = initial_stack(exec, top, &auxiliary).filter(|stack| stack.len() < STACK / 2);
        let stack = stack.ok_or_else(|| failed(libc::E2BIG))?;
        self.memory().write_bytes(top - stack.len(), &stack).map_err(|_| failed(libc::EFAULT))?;
        let [_count, first]: [usize; 2] = self.memory().read(top - stack.len()).expect("the stack was just written");
        self.layout.arguments = first..first + exec.args.iter().map(|arg| arg.len() + 1).sum::<usize>();
        // The thread pointer tells a program from the simulator, also before the C library sets it.
        Ok(Context::new(first_instruction, top - stack.len(), self.memory().start))
    }

    /// Maps an executable, and returns the difference between its addresses and those that its file states.
    fn load_executable(&mut self, exec: &Exec, elf: &Elf) -> Result<usize, LoadError> {
        let file = exec.executable;
        let cannot_map = |errno| file.cannot_map(errno);
        // A report could not read the symbols of a file that the host does not have.
        let one_shots = exec.meter.filter(|_| !file.is_in_memory).map(|meter| meter.one_shots(file)).transpose()?;
        let load = |space: &mut AddressSpace, base| {
            space.load(file, elf, base, one_shots.as_ref())?;
            file.go_sites().map_or(Ok(()), |sites| space.patch_go(base, base + elf.end(), sites))?;
            space.set_breakpoints_in_executable(&exec.breakpoints)
        };
        if elf.has_fixed_addresses() {
            self.load_fixed(file, |space| load(space, 0).and_then(|()| space.unite_data(elf)).map_err(cannot_map))?;
            return Ok(0);
        }
        let base = self.reserve(elf.end() + file.go_sites().map_or(0, |_| go::STUBS)).map_err(cannot_map)?.start;
        load(self, base).map(|()| base).map_err(cannot_map)
    }

    /// Makes the data of an executable with fixed addresses one mapping instead of three, since a switch between its
    /// processes moves each. The executable then behaves as if it had been linked with `-z norelro`.
    fn unite_data(&mut self, elf: &Elf) -> Result<(), i32> {
        for load in elf.loads().filter(|load| load.p_flags(Le) == PF_R | PF_W && load.p_memsz(Le) > 0) {
            let (start, mut bytes) = (load.p_vaddr(Le) as usize / PAGE * PAGE, Vec::new());
            let [filled, end] = [load.p_filesz(Le), load.p_memsz(Le)].map(|len| (load.p_vaddr(Le) + len) as usize);
            self.memory().read_bytes(start, filled - start, &mut bytes).map_err(|_| libc::ENOEXEC)?;
            self.mmap(MapRequest::fixed(start..end, PROT_READ | PROT_WRITE), Source::Zeros)?;
            self.memory().write_bytes(start, &bytes).map_err(|_| libc::ENOEXEC)?;
        }
        let relro = elf.segments.iter().position(|segment| segment.p_type(Le) == PT_GNU_RELRO);
        let Some((index, headers)) = relro.zip(elf.address_of(elf.header.e_phoff(Le))) else { return Ok(()) };
        let header = headers as usize + size_of_val(&elf.segments[..index]);
        self.with_writable(header, |memory| memory.write(header, libc::PT_NULL))
    }

    /// Maps the segments of a file, this far from the addresses that it states.
    fn load(
        &mut self,
        file: &Arc<MappedFile>,
        elf: &Elf,
        base: usize,
        one_shots: Option<&Arc<OneShots>>,
    ) -> Result<(), i32> {
        for load in elf.loads() {
            let start = base + load.p_vaddr(Le) as usize;
            let (filled, end) = (start + load.p_filesz(Le) as usize, start + load.p_memsz(Le) as usize);
            let rights = [(PF_R, PROT_READ), (PF_W, PROT_WRITE), (PF_X, PROT_EXEC)].into_iter();
            let protection = rights.filter(|(flag, _)| load.p_flags(Le) & *flag == *flag).map(|(_, right)| right).sum();
            let (page, next) = (start - start % PAGE, filled.next_multiple_of(PAGE));
            if filled > page {
                let offset = load.p_offset(Le) - (start - page) as u64;
                let one_shots = one_shots.filter(|_| protection & PROT_EXEC != 0);
                self.map(MapRequest::fixed(page..filled, protection), Source::Host(file, offset), one_shots)?;
                if protection & PROT_EXEC != 0 {
                    self.set_emulation_breakpoints()?;
                }
            }
            if end > filled {
                self.memory().write_bytes(filled, &[0; PAGE][..next - filled]).map_err(|_| libc::ENOEXEC)?;
            }
            if end > next {
                self.mmap(MapRequest::fixed(next..end, protection), Source::Zeros)?;
            }
        }
        Ok(())
    }
}

/// The bytes below `top`: the number of arguments, the pointers to arguments and variables, the auxiliary vector, and
/// what they point to. `None` if they do not fit.
fn initial_stack(exec: &Exec, top: usize, auxiliary: &[(u64, usize)]) -> Option<Vec<u8>> {
    let len: usize = exec.args.iter().chain(exec.env).map(|text| text.len() + 1).sum();
    // As on Linux, a null word ends the stack.
    let len =
        (exec.random.len() + PLATFORM.len() + len + exec.path.len() + 1 + size_of::<usize>()).next_multiple_of(16);
    let (start, mut data) = (top.checked_sub(len)?, [&exec.random, PLATFORM].concat());
    let mut words = vec![exec.args.len()];
    for texts in [exec.args, exec.env] {
        for text in texts {
            words.push(start + data.len());
            data.extend(text.iter().chain(&[0]));
        }
        words.push(0);
    }
    let (platform, path) = (start + exec.random.len(), start + data.len());
    data.extend(exec.path);
    let pointers =
        [(libc::AT_RANDOM, start), (libc::AT_PLATFORM, platform), (libc::AT_EXECFN, path), (libc::AT_NULL, 0)];
    words.extend(auxiliary.iter().chain(&pointers).flat_map(|&(key, value)| [key as usize, value]));
    words.resize(words.len().next_multiple_of(2), 0);
    data.resize(len, 0);
    Some(words.into_iter().flat_map(usize::to_ne_bytes).chain(data).collect())
}
