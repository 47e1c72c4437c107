//! Files of the host that programs read: executables, libraries and others.
//!
//! A [`MappedFile`] is shared by all runs of a process. It also caches the analyses of its code, which the other
//! modules of this directory perform. A *link-time address* is an address as the ELF file states it, before the file is
//! loaded.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use object::LittleEndian as Le;
use object::elf::{EM_X86_64, ET_DYN, ET_EXEC, FileHeader64, PT_LOAD, ProgramHeader64, SHT_DYNSYM};
use object::read::elf::{FileHeader, ProgramHeader, SectionTable, Sym};
use rustc_hash::FxBuildHasher;

use super::Frame;
use super::accesses::Accesses;
use super::emulated::{self, Emulated};
use super::functions::Entry;
use super::go::Sites;
use super::panics::{self, PanicStage};
use super::sanitizer::{self, Sanitizer};
use super::sites::{self, Site};
use crate::base::{FIXED, LoadError, PAGE, is_denial, memory_file};

/// The link-time address below which all segments must end. It is 8 GiB, half of a [slot](crate::SLOTS).
const MAX_ADDRESS: u64 = 1 << 33;

/// A file that is mapped for reading. It keeps its contents if its name is given to another file, which is how
/// linkers and package managers replace files.
#[derive(Debug)]
pub struct MappedFile {
    path: PathBuf,
    /// Only ELF files stay open: a process may have few descriptors, and a mounted directory many files.
    pub(crate) file: Option<File>,
    /// Whether it is a copy in memory, so that its path does not exist on the host.
    pub(crate) is_in_memory: bool,
    /// The numbers of its device and its inode.
    identity: (u64, u64),
    /// The address of the simulator's mapping of the file.
    address: usize,
    len: usize,
    /// A cache of the frames at each address that has occurred in a backtrace.
    pub(crate) frames: Mutex<BTreeMap<u64, Vec<Frame>>>,
    /// A cache of [`MappedFile::site_of_call`], by the offset of the return address in the file.
    pub(crate) sites_of_calls: Mutex<HashMap<u64, Option<Arc<str>>, FxBuildHasher>>,
    /// A cache of the normalized names of its functions.
    pub(crate) names: OnceLock<Vec<(String, Entry)>>,
    /// A cache of the functions with each name that a run has asked for.
    pub(crate) entries: Mutex<BTreeMap<String, Vec<Entry>>>,
    /// A cache of [`MappedFile::instructions_named`].
    instructions: Mutex<BTreeMap<String, Vec<u64>>>,

    // The cached results of analyses. The methods that fill them describe them.
    defect: OnceLock<Option<&'static str>>,
    go_sites: OnceLock<Option<Sites>>,
    synchronization_sites: OnceLock<Vec<Site>>,
    counts_atomics: OnceLock<bool>,
    /// The addresses and the name of each function that [`MappedFile::site_of_call`] can return, sorted by address.
    callers_of_atomics: OnceLock<Vec<(Range<u64>, String)>>,
    accesses: OnceLock<Accesses>,
    dispatches: OnceLock<Accesses>,
    python_runtime: OnceLock<Option<Range<u64>>>,
    jvm_loop_events: OnceLock<Vec<u64>>,
    panic_entries: OnceLock<Vec<(u64, PanicStage)>>,
    emulated: OnceLock<Vec<Emulated>>,
    sanitizer: OnceLock<Option<Sanitizer>>,
}

/// The headers of an ELF file.
pub(crate) struct Elf<'a> {
    pub header: &'a FileHeader64<Le>,
    pub segments: &'a [ProgramHeader64<Le>],
}

impl Elf<'_> {
    pub(crate) fn has_fixed_addresses(&self) -> bool {
        self.header.e_type(Le) == ET_EXEC
    }

    /// Why a file with these headers and these bytes cannot be loaded.
    fn defect(&self, bytes: &[u8]) -> Option<&'static str> {
        if ![ET_DYN, ET_EXEC].contains(&self.header.e_type(Le)) {
            return Some("is an object file, expected an executable: link it");
        }
        if self.loads().next().is_none() || !self.loads().all(|load| is_valid_segment(load, bytes)) {
            return Some("is truncated or damaged: build or install it again");
        }
        if self.has_fixed_addresses() && self.end() > FIXED.end {
            return Some("has fixed addresses above 2 GiB: build it as a position-independent executable");
        }
        None
    }

    /// The link-time address at which its last page ends.
    pub(crate) fn end(&self) -> usize {
        let end = self.loads().map(|load| load.p_vaddr(Le) + load.p_memsz(Le)).max().unwrap_or(0);
        (end as usize).next_multiple_of(PAGE)
    }

    /// The `PT_LOAD` segments.
    pub(crate) fn loads(&self) -> impl Iterator<Item = &ProgramHeader64<Le>> {
        self.segments.iter().filter(|segment| segment.p_type(Le) == PT_LOAD)
    }

    /// The bytes of a file from a virtual address to the end of its segment.
    pub(crate) fn bytes_at<'a>(&self, file: &'a MappedFile, address: u64) -> Option<&'a [u8]> {
        self.loads().find_map(|load| {
            let within = address.checked_sub(load.p_vaddr(Le)).filter(|within| *within < load.p_filesz(Le))?;
            load.data(Le, file.bytes()).ok()?.get(within as usize..)
        })
    }

    /// The offset in the file of the byte at a virtual address.
    pub(crate) fn offset_of(&self, address: u64) -> Option<u64> {
        self.loads().find_map(|load| {
            let within = address.checked_sub(load.p_vaddr(Le)).filter(|within| *within < load.p_filesz(Le))?;
            load.p_offset(Le).checked_add(within)
        })
    }

    /// The virtual address of the byte at an offset.
    pub(crate) fn address_of(&self, offset: u64) -> Option<u64> {
        self.loads().find_map(|load| {
            let within = offset.checked_sub(load.p_offset(Le)).filter(|within| *within < load.p_filesz(Le))?;
            load.p_vaddr(Le).checked_add(within)
        })
    }
}

impl MappedFile {
    /// Opens a regular file.
    pub fn open(path: &Path) -> io::Result<MappedFile> {
        MappedFile::map(path, File::open(path)?)
    }

    /// The library that makes frequent system calls by a direct jump to the simulator, without a trap: see
    /// `guest/preload.rs`.
    pub fn preloaded_library() -> io::Result<MappedFile> {
        MappedFile::in_memory(Path::new(""), include_bytes!(concat!(env!("OUT_DIR"), "/preload.so")))
    }

    /// A copy of an executable that the host does not have. The path only names it.
    pub fn in_memory(path: &Path, bytes: &[u8]) -> io::Result<MappedFile> {
        let mut file = memory_file()?;
        file.write_all(bytes)?;
        let mut mapped = MappedFile::map(path, file)?;
        mapped.is_in_memory = true;
        Ok(mapped)
    }

    fn map(path: &Path, file: File) -> io::Result<MappedFile> {
        let metadata = file.metadata()?;
        let len = metadata.len() as usize;
        let identity = (metadata.dev(), metadata.ino());
        // mmap(2) refuses a length of 0, so an empty file gets a mapping of one byte, which is never read.
        // SAFETY: without `MAP_FIXED`, the kernel chooses addresses that are not in use.
        let address =
            unsafe { libc::mmap(0 as _, len.max(1), libc::PROT_READ, libc::MAP_PRIVATE, file.as_raw_fd(), 0) };
        if address == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let mut mapped = MappedFile {
            path: path.to_owned(),
            file: None,
            is_in_memory: false,
            identity,
            address: address as usize,
            len,
            frames: Mutex::default(),
            names: OnceLock::new(),
            entries: Mutex::default(),
            instructions: Mutex::default(),
            defect: OnceLock::new(),
            go_sites: OnceLock::new(),
            synchronization_sites: OnceLock::new(),
            counts_atomics: OnceLock::new(),
            callers_of_atomics: OnceLock::new(),
            sites_of_calls: Mutex::default(),
            accesses: OnceLock::new(),
            dispatches: OnceLock::new(),
            python_runtime: OnceLock::new(),
            jvm_loop_events: OnceLock::new(),
            panic_entries: OnceLock::new(),
            emulated: OnceLock::new(),
            sanitizer: OnceLock::new(),
        };
        if mapped.is_elf() {
            mapped.file = Some(file);
        }
        Ok(mapped)
    }

    fn is_elf(&self) -> bool {
        self.bytes().starts_with(b"\x7fELF")
    }

    /// The places in the code that the loader patches, if the file is a Go executable.
    pub(crate) fn go_sites(&self) -> Option<&Sites> {
        self.go_sites.get_or_init(|| Sites::of(self)).as_ref()
    }

    /// The instructions at which its threads synchronize. The first call decodes all of its code.
    pub(crate) fn synchronization_sites(&self) -> &[Site] {
        self.synchronization_sites.get_or_init(|| sites::synchronizing(self))
    }

    /// The plain loads and stores of its own code. The first call decodes that code.
    pub(crate) fn accesses(&self) -> &Accesses {
        self.accesses.get_or_init(|| Accesses::of(self))
    }

    /// The jumps with which its interpreters, if it has any, go on to the next bytecode.
    pub(crate) fn dispatches(&self) -> &Accesses {
        self.dispatches.get_or_init(|| Accesses::dispatches_of(self))
    }

    /// The link-time addresses of the global state of CPython, if it has that interpreter.
    pub(crate) fn python_runtime(&self) -> Option<Range<u64>> {
        self.python_runtime.get_or_init(|| self.range_of_symbol(b"_PyRuntime")).clone()
    }

    /// The link-time addresses at which the JVM, if this is its library, learns that a loop has made many rounds.
    pub(crate) fn jvm_loop_events(&self) -> &[u64] {
        self.jvm_loop_events.get_or_init(|| sites::jvm_loop_events(self))
    }

    /// The link-time addresses of the instructions with a name such as `main.vote+0x4a`.
    pub(crate) fn instructions_named(&self, name: &str) -> Vec<u64> {
        let mut known = self.instructions.lock().unwrap_or_else(PoisonError::into_inner);
        known.entry(name.to_owned()).or_insert_with(|| sites::named(self, name)).clone()
    }

    /// The link-time addresses of the functions through which each panic of its Rust code passes.
    pub(crate) fn panic_entries(&self) -> &[(u64, PanicStage)] {
        self.panic_entries.get_or_init(|| panics::entries(self))
    }

    /// The link-time addresses of the object that a dynamic symbol names.
    fn range_of_symbol(&self, wanted: &[u8]) -> Option<Range<u64>> {
        let table = self.sections()?.symbols(Le, self.bytes(), SHT_DYNSYM).ok()?;
        let symbol = table.iter().find(|symbol| table.symbol_name(Le, symbol).is_ok_and(|name| name == wanted))?;
        let start = symbol.st_value(Le);
        let end = start.checked_add(symbol.st_size(Le))?;
        Some(start..end)
    }

    /// Whether it was built with *counted atomics*, so that each atomic operation first calls a hook of the simulator.
    pub(crate) fn counts_atomics(&self) -> bool {
        *self.counts_atomics.get_or_init(|| sites::counts_atomics(self))
    }

    /// Names the call that returns to this address, as in `cache::Cache::get+0x4a`. Returns `None` if the caller only
    /// wraps a counted atomic, as the functions of Rust's standard library do.
    pub(crate) fn site_of_call(&self, address: u64) -> Option<String> {
        let callers = self.callers_of_atomics.get_or_init(|| sites::callers_of_atomics(self));
        // A return address follows its call, so it can be the end of a function, but not its start.
        let index = callers.partition_point(|(range, _)| range.end < address);
        let (range, function) = callers.get(index)?;
        (range.start < address).then(|| format!("{function}+{:#x}", address - range.start))
    }

    /// Whether it is a Go executable of a known release.
    pub fn is_go(&self) -> bool {
        self.go_sites().is_some()
    }

    /// The instructions that the simulator emulates, in the order of their addresses.
    pub(crate) fn emulated(&self) -> &[Emulated] {
        self.emulated.get_or_init(|| emulated::find(self))
    }

    /// The sanitizer with which it was built, if any.
    pub fn sanitizer(&self) -> Option<Sanitizer> {
        *self.sanitizer.get_or_init(|| sanitizer::find(self))
    }

    /// Fails if it was built with a sanitizer that cannot work in the simulator.
    fn check_sanitizer(&self) -> Result<(), LoadError> {
        const LAYOUT: &str = "needs its program at addresses that the simulator itself has";
        let refuse = |name: &str, why: &str, flag: &str| {
            Err(self.error(&format!("is built with {name}, which {why}: build it without `-fsanitize={flag}`")))
        };
        match self.sanitizer() {
            None | Some(Sanitizer::Address | Sanitizer::Undefined | Sanitizer::GoRace) => Ok(()),
            Some(Sanitizer::Thread) => refuse("ThreadSanitizer", LAYOUT, "thread"),
            Some(Sanitizer::Memory) => refuse("MemorySanitizer", LAYOUT, "memory"),
            Some(Sanitizer::Leak) => refuse("LeakSanitizer", "needs ptrace(2)", "leak"),
        }
    }

    /// The name of an address for which it has no symbol.
    pub(crate) fn name_of(&self, address: u64) -> String {
        format!("{}+{address:#x}", self.path.file_name().unwrap_or_default().display())
    }

    /// Opens the file again. Fails with `ESTALE` if its path refers to another file by now.
    pub(crate) fn reopen(&self) -> io::Result<File> {
        let file = File::open(&self.path)?;
        let metadata = file.metadata()?;
        let is_same = (metadata.dev(), metadata.ino()) == self.identity;
        if is_same { Ok(file) } else { Err(io::Error::from_raw_os_error(libc::ESTALE)) }
    }

    /// The path by which it was opened; empty for the preloaded library.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The contents.
    pub fn bytes(&self) -> &[u8] {
        // SAFETY: the mapping lives as long as `self`. Nobody writes to an executable while it runs.
        unsafe { std::slice::from_raw_parts(self.address as *const u8, self.len) }
    }

    /// Checks that the file is a program that can be loaded, and returns its dynamic linker unless it is static.
    pub fn interpreter(&self) -> Result<Option<&str>, LoadError> {
        self.check_sanitizer()?;

        // Each segment gives `Ok(None)`, except for `PT_INTERP`, which has the path.
        let mut paths = self.elf()?.segments.iter().map(|segment| segment.interpreter(Le, self.bytes()));
        let Some(path) = paths.find_map(Result::transpose) else { return Ok(None) };
        match path.map(str::from_utf8) {
            Ok(Ok(path)) => Ok(Some(path)),
            _ => Err(self.error("is damaged: the path of its dynamic linker is invalid")),
        }
    }

    fn error(&self, what: &str) -> LoadError {
        LoadError::Program(format!("{} {what}", self.path.display()))
    }

    /// Explains an error of [`AddressSpace::mmap`](crate::AddressSpace::mmap) with this file.
    pub fn cannot_map(&self, errno: i32) -> LoadError {
        let error = io::Error::from_raw_os_error(errno);
        if matches!(errno, libc::ESTALE | libc::EMFILE) {
            return LoadError::denied(&format!("to open {} again", self.path.display()), &error);
        }
        if !is_denial(errno) {
            return self.error(&format!("cannot be mapped: {error}"));
        }
        if self.is_in_memory {
            return LoadError::denied("an executable mmap of a memfd_create file", &error);
        }
        let help = "move it to a file system that is not mounted with `noexec`, or change the security policy";
        LoadError::Host(format!("the host refuses to map {} as code: {error}; {help}", self.path.display()))
    }

    /// Its section headers, or `None` if it is not a valid ELF file.
    pub(crate) fn sections(&self) -> Option<SectionTable<'_, FileHeader64<Le>>> {
        self.elf().ok()?.header.sections(Le, self.bytes()).ok()
    }

    /// The names of the symbols that it imports or exports.
    pub(crate) fn dynamic_symbols(&self) -> impl Iterator<Item = &[u8]> {
        let table = self.sections().and_then(|sections| sections.symbols(Le, self.bytes(), SHT_DYNSYM).ok());
        table.into_iter().flat_map(|table| table.iter().filter_map(move |symbol| table.symbol_name(Le, symbol).ok()))
    }

    /// Parses its ELF headers, and checks that its segments can be loaded.
    pub(crate) fn elf(&self) -> Result<Elf<'_>, LoadError> {
        let bytes = self.bytes();
        let header = FileHeader64::<Le>::parse(bytes).ok().filter(|header| header.e_machine(Le) == EM_X86_64);
        let Some(header) = header else {
            return Err(self.error("is not an ELF executable for x86-64: build it for x86_64-unknown-linux-gnu"));
        };
        let elf = Elf { header, segments: header.program_headers(Le, bytes).unwrap_or_default() };
        // Each breakpoint of each process comes here, so the segments are validated only once.
        match self.defect.get_or_init(|| elf.defect(bytes)) {
            Some(defect) => Err(self.error(defect)),
            None => Ok(elf),
        }
    }
}

/// Whether a `PT_LOAD` segment can be mapped from a file with these bytes.
fn is_valid_segment(load: &ProgramHeader64<Le>, bytes: &[u8]) -> bool {
    let is_small = load.p_vaddr(Le).saturating_add(load.p_memsz(Le)) < MAX_ADDRESS;
    // elf(5) requires the address and the offset to be congruent modulo the size of a page.
    let is_aligned = load.p_vaddr(Le).wrapping_sub(load.p_offset(Le)).is_multiple_of(PAGE as u64);
    is_small && is_aligned && load.p_filesz(Le) <= load.p_memsz(Le) && load.data(Le, bytes).is_ok()
}

impl Drop for MappedFile {
    fn drop(&mut self) {
        // SAFETY: this value owns the mapping, and no borrow of it is left.
        unsafe { libc::munmap(self.address as _, self.len.max(1)) };
    }
}
