//! The start of a program, as execve(2) prepares it (System V ABI for x86-64, section 3.4).

use std::ops::Range;
use std::sync::Arc;

use libc::{PROT_EXEC, PROT_READ, PROT_WRITE};
use object::LittleEndian as Le;
use object::elf::{PF_R, PF_W, PF_X};
use object::read::elf::{FileHeader, ProgramHeader};

use crate::loader::file::Elf;
use crate::loader::{
    AddressSpace, Backing, Context, LoadError, MIN_SIGNAL_STACK, MapRequest, MappedFile, PAGE, Source, VDSO,
};

/// The size of the main thread's stack in bytes.
pub const STACK: usize = 8 << 20;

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
    /// The arguments, beginning with the program's name.
    pub args: &'a [String],
    /// The variables, as `NAME=VALUE`.
    pub env: &'a [String],
    /// The number of the user, and of the group.
    pub user: u32,
    /// The bytes of `AT_RANDOM`, from which the C library makes its stack canary.
    pub random: [u8; 16],
}

impl AddressSpace {
    /// Loads a program into this empty address space, and returns its main thread.
    pub fn exec(&mut self, exec: &Exec) -> Result<Context, LoadError> {
        let failed = |errno| match crate::loader::is_denial(errno) {
            true => LoadError::denied("mmap", &std::io::Error::from_raw_os_error(errno)),
            false => exec.executable.cannot_map(errno),
        };
        // A gap below the stack catches frames that skip a guard page.
        let top = self.reserve(STACK + (1 << 20)).map_err(failed)?.end;
        self.mmap(MapRequest::fixed(top - STACK..top, PROT_READ | PROT_WRITE), Source::Zeros).map_err(failed)?;
        self.update(&(top - STACK..top), |area| area.backing = Backing::Stack);
        let elf = exec.executable.elf()?;
        let base = self.load(exec.executable, &elf).map_err(|errno| exec.executable.cannot_map(errno))?.start;
        if let Some(sites) = exec.executable.go_sites() {
            self.patch_go(base, sites).map_err(|errno| exec.executable.cannot_map(errno))?;
        }
        let heap = self.reserve(HEAP).map_err(failed)?;
        (self.heap, self.heap_limit) = (heap.start..heap.start, heap.end);
        let entry = base.wrapping_add(elf.header.e_entry(Le) as usize);
        let mut first_instruction = entry;
        if let Some(linker) = exec.linker {
            let elf = linker.elf()?;
            self.linker = self.load(linker, &elf).map_err(|errno| linker.cannot_map(errno))?;
            first_instruction = self.linker.start.wrapping_add(elf.header.e_entry(Le) as usize);
        }
        let auxiliary = [
            (libc::AT_SYSINFO_EHDR, VDSO),
            (libc::AT_PHDR, base + elf.address_of(elf.header.e_phoff(Le)).unwrap_or(0) as usize),
            (libc::AT_PHENT, elf.header.e_phentsize(Le).into()),
            (libc::AT_PHNUM, elf.segments.len()),
            (libc::AT_BASE, self.linker.start),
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
        let stack = initial_stack(exec, top, &auxiliary).filter(|stack| stack.len() < STACK / 4);
        let stack = stack.ok_or_else(|| failed(libc::E2BIG))?;
        self.memory().write_bytes(top - stack.len(), &stack).map_err(|_| failed(libc::EFAULT))?;
        // The thread pointer tells a program from the simulator, also before the C library sets it.
        Ok(Context::new(first_instruction, top - stack.len(), self.memory().start))
    }

    /// Maps the segments of a file, and returns their range.
    fn load(&mut self, file: &Arc<MappedFile>, elf: &Elf) -> Result<Range<usize>, i32> {
        let len = elf.loads().map(|load| load.p_vaddr(Le) + load.p_memsz(Le)).max().unwrap_or(0);
        let range = self.reserve(len as usize)?;
        for load in elf.loads() {
            let start = range.start + load.p_vaddr(Le) as usize;
            let (filled, end) = (start + load.p_filesz(Le) as usize, start + load.p_memsz(Le) as usize);
            let rights = [(PF_R, PROT_READ), (PF_W, PROT_WRITE), (PF_X, PROT_EXEC)].into_iter();
            let protection = rights.filter(|(flag, _)| load.p_flags(Le) & *flag == *flag).map(|(_, right)| right).sum();
            let (page, next) = (start - start % PAGE, filled.next_multiple_of(PAGE));
            if filled > page {
                let offset = load.p_offset(Le) - (start - page) as u64;
                self.mmap(MapRequest::fixed(page..filled, protection), Source::Machine(file, offset))?;
            }
            if end > filled {
                self.memory().write_bytes(filled, &[0; PAGE][..next - filled]).map_err(|_| libc::ENOEXEC)?;
            }
            if end > next {
                self.mmap(MapRequest::fixed(next..end, protection), Source::Zeros)?;
            }
        }
        Ok(range)
    }
}

/// The bytes below `top`: the number of arguments, the pointers to arguments and variables, the auxiliary vector, and
/// what they point to. `None` if they do not fit.
fn initial_stack(exec: &Exec, top: usize, auxiliary: &[(u64, usize)]) -> Option<Vec<u8>> {
    let len: usize = exec.args.iter().chain(exec.env).map(|text| text.len() + 1).sum();
    let len = (exec.random.len() + PLATFORM.len() + len).next_multiple_of(16);
    let (start, mut data) = (top.checked_sub(len)?, [&exec.random, PLATFORM].concat());
    let mut words = vec![exec.args.len()];
    for texts in [exec.args, exec.env] {
        for text in texts {
            words.push(start + data.len());
            data.extend(text.bytes().chain([0]));
        }
        words.push(0);
    }
    let platform = start + exec.random.len();
    let pointers =
        [(libc::AT_RANDOM, start), (libc::AT_PLATFORM, platform), (libc::AT_EXECFN, words[1]), (libc::AT_NULL, 0)];
    words.extend(auxiliary.iter().chain(&pointers).flat_map(|&(key, value)| [key as usize, value]));
    words.resize(words.len().next_multiple_of(2), 0);
    data.resize(len, 0);
    Some(words.into_iter().flat_map(usize::to_ne_bytes).chain(data).collect())
}
