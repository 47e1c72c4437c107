//! Starts programs, and runs their threads.
//!
//! | file | contents |
//! |---|---|
//! | `run` | the loop that resumes a thread and handles its traps |
//! | `polling` | tells a thread that polls from one that computes |
//! | `slices` | the time slices of a thread, and the virtual time that they take |

mod polling;
mod run;
mod slices;

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use platform::loader::{AddressSpace, Exec, LoadError, MappedFile, SLOTS};
use seedbed_core::api::node;
use seedbed_core::devices::disk::Follow;
use seedbed_core::trace::OutputStream;
use seedbed_core::world::{self, Passthrough, fatal};

use crate::abi::{self, Fd, USER};
use crate::fd::Object;
use crate::fd::console::{Output, StdoutUse};
use crate::fd::pipe::PipeEnd;
use crate::machine::files::{self, Root};
use crate::paths;
use crate::process::{Process, Spawn, Thread, next_id, random_words};

/// The number of programs that a node can run at once.
const PER_NODE: usize = 4;

/// The index in the random stream of the main thread from which `AT_RANDOM` is drawn. No thread draws that far.
const AT_RANDOM_INDEX: u64 = u64::MAX - 2;

/// The files that make up a program, before it loads any library.
pub(crate) struct Binary {
    executable: Arc<MappedFile>,
    /// Absent for a static executable.
    linker: Option<Arc<MappedFile>>,
}

impl Binary {
    /// Opens an executable and its dynamic linker, and checks that it can be loaded.
    pub(crate) fn open(root: &Root, path: &Path) -> Result<Binary, LoadError> {
        let executable = open_file(root, path)?;
        let linker = executable.interpreter()?.map(|linker| open_file(root, linker.as_ref())).transpose()?;
        Ok(Binary { executable, linker })
    }
}

fn open_file(root: &Root, path: &Path) -> Result<Arc<MappedFile>, LoadError> {
    let unreadable = |error| LoadError::Program(format!("{} cannot be read: {error}", path.display()));
    match files::open(root, path).map_err(unreadable)? {
        Some(file) => file.read().cloned().map_err(unreadable),
        None => Err(LoadError::Program(format!("{} is a folder, expected an executable", path.display()))),
    }
}

/// Loads a program on the running node, and starts its main thread.
pub(crate) fn spawn(spawn: Spawn) -> Result<Rc<Process>, LoadError> {
    let _passthrough = Passthrough::begin();
    let Binary { executable, linker } = Binary::open(&spawn.root, &spawn.path)?;
    for (folder, _) in &spawn.mounts {
        let missing = |error| format!("cannot mount `{}`: {error}; correct the path", folder.display());
        files::open(&spawn.root, folder).map_err(|error| LoadError::Machine(missing(error)))?;
    }
    let args = paths::command_line(&spawn);
    let id = next_id();
    let mut space = new_address_space()?;
    let mut bytes = random_words(id, AT_RANDOM_INDEX).flat_map(u64::to_le_bytes);
    let random = std::array::from_fn(|_| bytes.next().expect("the stream has three more words"));
    let context = space.exec(&Exec {
        executable: &executable,
        linker: linker.as_ref(),
        args: &args,
        env: &spawn.env,
        user: USER,
        random,
    })?;
    let memory = space.memory().with_unprotect(make_dirty);

    let process = Process::new(id, spawn, space);
    let main = Thread::new(process.clone(), id, memory, context);
    if let Some(path) = &process.program.directory {
        enter_directory(&main, path)
            .map_err(|error| LoadError::Program(format!("its working directory `{path}`: {error}")))?;
    }
    open_standard_streams(&process).expect("a new process has free descriptors");
    run::start(&main);
    world::with(|world| {
        let programs = &mut world.node(world.kernel.here()).programs;
        programs.retain(|program| program.strong_count() > 0);
        programs.push(Rc::<Process>::downgrade(&process));
    });
    Ok(process)
}

/// A system call writes to clean pages of a shared mapping, which must become dirty first.
fn make_dirty(address: usize, len: usize) -> bool {
    Thread::running().is_some_and(|thread| thread.process.memory.make_dirty(address, len))
}

fn enter_directory(main: &Thread, path: &str) -> abi::Result<()> {
    paths::enter(main, paths::resolve(main, Fd::CWD, path, Follow::Always)?.directory()?)
}

fn open_standard_streams(process: &Process) -> abi::Result<Fd> {
    let [reader, writer] = PipeEnd::pair();
    process.input.replace(Some(writer));
    process.install(Object::stream(reader), libc::O_RDONLY)?;

    let program = &process.program;
    let is_terminal = program.has_terminal.unwrap_or(program.is_server && program.stdout_use() == StdoutUse::Log);
    let stdout = Output { console: process.console.clone(), stream: OutputStream::Stdout, is_terminal };
    process.install(Object::stream(stdout), libc::O_WRONLY)?;
    let stderr = Output { console: process.console.clone(), stream: OutputStream::Stderr, is_terminal: false };
    process.install(Object::stream(stderr), libc::O_WRONLY)
}

/// An address space in a free slot of the running node. Slots belong to nodes, so that no fault of one node moves the
/// programs of the others.
fn new_address_space() -> Result<AddressSpace, LoadError> {
    let (node, nodes) = (node::this().index(), SLOTS / PER_NODE);
    if node >= nodes {
        let text = format!("only the first {nodes} nodes can run programs: add those before the others");
        return Err(LoadError::Program(text));
    }
    for slot in (node..SLOTS).step_by(nodes) {
        if let Some(space) = AddressSpace::new(slot, fatal::hang_signal())? {
            return Ok(space);
        }
    }
    Err(LoadError::Program(format!("a node runs at most {PER_NODE} programs at once: use more nodes")))
}
