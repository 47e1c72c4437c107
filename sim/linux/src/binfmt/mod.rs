//! Loads an executable or a script into a new address space, like Linux's handlers of binary formats. This is used both
//! when the simulator starts a program, and for execve(2).
//!
//! | file | contents |
//! |---|---|
//! | `breakpoints` | chooses the breakpoints of a new program |
//! | `script` | parses the `#!` line of a script |
//!
//! To start a program, the simulator calls [`set_up`], which decides what files it sees, then
//! [`Invocation::of_program`], which finds the binary, and finally [`Invocation::load`]. A file is *off the disk* if
//! the host provides it, through a mount or through the *lower layer* that lies below the node's disk.

mod breakpoints;
mod script;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

pub(crate) use breakpoints::watched_functions;
use loader::{AddressSpace, Exec, LoadError, MappedFile, ProcessIds, SLOTS, Sanitizer};
pub(crate) use script::{MAX_SCRIPTS, interpreter};
use seedbed_core::api::node;
use seedbed_core::devices::disk::{path_from_bytes, path_to_bytes};
use seedbed_core::programs::Executables;
use seedbed_core::world::progress::Busy;
use seedbed_core::world::{self, Passthrough, fatal};
use twox_hash::XxHash3_128;

use crate::host::files::{self, to_path, to_text};
use crate::paths::{installation, links, lower, mounts, normalize, search};
use crate::process::credentials::Credentials;
use crate::process::{Exe, ExecFile, Loaded, ProcessTree, Spawn, random_words};

/// How many of the loader's slots (ranges of addresses) each node prefers. Because nodes have their own, a fault of one
/// node does not change the addresses of the programs of the others. Further programs get any slot that is free.
const SLOTS_PER_NODE: usize = 4;

/// The bytes of `AT_RANDOM` come from the main thread's random stream at this index, which its own draws never reach.
const AT_RANDOM_INDEX: u64 = u64::MAX - 2;

/// The word before them randomises the addresses of the program.
const ADDRESSES_INDEX: u64 = AT_RANDOM_INDEX - 1;

/// AddressSanitizer's check for leaks needs ptrace(2), so it is off. The settings of the program follow ours, and so
/// can override them.
const ASAN_OPTIONS: &[u8] = b"ASAN_OPTIONS=";
const ASAN_DEFAULTS: &[u8] = b"detect_leaks=0:";

/// Creates the process tree of a program, with the host's files that it sees below its disk. If the program has a root
/// directory, its executable is looked up there.
pub(crate) fn set_up(mut program: Spawn) -> Result<Rc<ProcessTree>, LoadError> {
    // Some programs depend on the link by which they are started, such as Python in a virtual environment. The link is
    // kept for `argv[0]`, and its target is loaded.
    if program.root_directory.is_none() && installation::needs_own_path(&program.host, &program.path) {
        let file = links::resolve_on_host(&program.host, &program.path);
        program.started_as = Some(program.path);
        program.path = file;
    }

    // The lower layer comes first, because the path of a mount may lead through its links.
    let mut tree = ProcessTree::new(program);
    lower::set_up(&tree);
    mounts::place(&mut tree);

    if let Some(root) = &tree.program.root_directory {
        let command = to_text(&tree.program.path);
        let found = search::find_command(&tree, &command).ok_or_else(|| {
            let help = "give its absolute path within that directory, or add it there";
            LoadError::Program(format!("the root directory `{}` has no command `{command}`: {help}", root.display()))
        })?;
        let program = ProcessTree::settings(&mut tree);
        program.started_as = Some(found.named);
        program.path = found.real;
    }
    Ok(tree)
}

/// A file to execute, with its arguments and its environment.
pub(crate) struct Invocation {
    pub exe: Exe,
    /// The path by which the file was named. It is `AT_EXECFN`, or an argument of the interpreter.
    pub named: String,
    /// The arguments, beginning with `argv[0]`. The list is never empty.
    pub args: Vec<Vec<u8>>,
}

impl Invocation {
    /// The invocation with which the simulator starts a program. The interpreter of a script is looked up only among
    /// the host's files, and not on the node's disk.
    pub(crate) fn of_program(tree: &ProcessTree) -> Result<Invocation, LoadError> {
        let program = &tree.program;
        let mut invocation = match program.command.first() {
            Some(name) => Invocation::of_command(tree, name)?,
            None => Invocation::of_executable(program)?,
        };

        // The interpreter of a script may itself be a script.
        let script = program.command.first().map_or(program.path.as_path(), Path::new);
        let in_script = |why| LoadError::Program(format!("{} is a script, and {why}", script.display()));
        for _ in 0..=MAX_SCRIPTS {
            let Some(interpreter) = invocation.pass_to_interpreter() else { return Ok(invocation) };
            invocation.exe.file = open_off_disk(tree, &interpreter)
                .map_err(|error| in_script(format!("its interpreter {error}; install it, or correct the `#!` line")))?;
        }
        Err(in_script("so is each of its interpreters: specify a binary after `#!`".to_owned()))
    }

    /// The invocation of [`Spawn::command`], whose first word is `name`.
    fn of_command(tree: &ProcessTree, name: &str) -> Result<Invocation, LoadError> {
        let Some(found) = search::find_command(tree, name) else {
            let why = format!("the node has no command `{name}`; correct the name, or start it with `sh -c`");
            return Err(LoadError::Program(why));
        };
        let named = to_text(&found.named);
        let file = open_off_disk(tree, &named)?;
        let exe = Exe { name: name.into(), file, env: to_bytes(&tree.program.env) };
        Ok(Invocation { exe, named, args: to_bytes(&tree.program.command) })
    }

    /// The invocation of the program's own executable.
    fn of_executable(program: &Spawn) -> Result<Invocation, LoadError> {
        let file = open_host_file(program, mounts::executable_path(program), program.path.clone())?;
        // A script sees the path by which it was found, and may choose its behaviour by the name of that link.
        let named = mounts::path_as_started(program).unwrap_or_else(|| format!("/{}", file.path));
        let exe = Exe { name: program.name.as_str().into(), file, env: to_bytes(&program.env) };
        Ok(Invocation { exe, named, args: to_bytes(&mounts::command_line(program)) })
    }

    /// If the file is a script, rewrites the arguments for its interpreter, and returns the interpreter's path. The
    /// caller must then replace the file by the interpreter.
    pub(crate) fn pass_to_interpreter(&mut self) -> Option<String> {
        let words = interpreter(self.exe.file.contents.bytes())?;
        let script = std::mem::replace(&mut self.named, path_from_bytes(&words[0]));
        // As in execve(2), `argv[0]` is replaced by the interpreter, its optional argument, and the script's path.
        self.args.splice(..1, words.into_iter().chain([path_to_bytes(&script)]));
        Some(self.named.clone())
    }

    /// Checks that the file is an executable, and opens its dynamic linker unless it is static.
    pub(crate) fn linker(&self, tree: &ProcessTree) -> Result<Option<Arc<MappedFile>>, LoadError> {
        let program = &tree.program;
        let Some(path) = self.exe.file.contents.interpreter()? else { return Ok(None) };

        // The dynamic linker comes from the host, unless a root directory or a mount provides that path.
        let node_has_own = program.root_directory.is_some() || mounts::real_path(program, &normalize(path)).is_some();
        if node_has_own {
            let file = open_off_disk(tree, path)?;
            return Ok(Some(file.contents));
        }
        read(&program.host, path.as_ref()).map(Some)
    }

    /// Loads the executable into a new address space of the running node. `stream` is the random stream that its main
    /// thread will have, and `stack_limit` is the soft `RLIMIT_STACK`.
    pub(crate) fn load(
        mut self,
        tree: &ProcessTree,
        credentials: Credentials,
        stream: u32,
        stack_limit: u64,
    ) -> Result<Loaded, LoadError> {
        let _passthrough = Passthrough::begin();
        let _busy = Busy::in_simulator();
        let linker = self.linker(tree)?;
        if self.exe.file.contents.sanitizer() == Some(Sanitizer::Address) {
            add_asan_defaults(&mut self.exe.env);
        }

        // Node N prefers slot N, and further slots at equal distances from it.
        let preferred_slots = (node::this().index()..SLOTS).step_by(SLOTS / SLOTS_PER_NODE);
        let offset = random_words(stream, ADDRESSES_INDEX).next().expect("the stream has this word");
        let mut space = AddressSpace::new(preferred_slots, offset, fatal::hang_signal())?;
        let mut random = random_words(stream, AT_RANDOM_INDEX).flat_map(u64::to_le_bytes);
        let meter = world::with(|world| world.host.code_meter.clone());
        let context = space.exec(&Exec {
            executable: &self.exe.file.contents,
            linker: linker.as_ref(),
            path: &path_to_bytes(&self.named),
            args: &self.args,
            env: &self.exe.env,
            stack_limit,
            user: ProcessIds { real: credentials.user.real, effective: credentials.user.effective },
            group: ProcessIds { real: credentials.group.real, effective: credentials.group.effective },
            random: std::array::from_fn(|_| random.next().expect("the stream has at least 16 more bytes")),
            breakpoints: Rc::new(breakpoints::select()),
            meter: meter.as_deref(),
        })?;
        Ok(Loaded { exe: self.exe, space, context, credentials })
    }
}

fn to_bytes(texts: &[String]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

/// Puts [`ASAN_DEFAULTS`] at the start of the variable `ASAN_OPTIONS`, which is created if necessary.
fn add_asan_defaults(env: &mut Vec<Vec<u8>>) {
    match env.iter_mut().find(|variable| variable.starts_with(ASAN_OPTIONS)) {
        Some(given) => {
            let value_start = ASAN_OPTIONS.len();
            given.splice(value_start..value_start, ASAN_DEFAULTS.iter().copied());
        }
        None => env.push([ASAN_OPTIONS, ASAN_DEFAULTS].concat()),
    }
}

/// Reads an executable of the host, and notes that the run depends on it.
fn read(host: &Executables, path: &Path) -> Result<Arc<MappedFile>, LoadError> {
    let unreadable = |error| LoadError::Program(format!("{} cannot be read: {error}", path.display()));
    match files::open(host, path).map_err(unreadable)? {
        Some(file) => file.read().cloned().map_err(unreadable),
        None => Err(LoadError::Program(format!("{} is a directory, expected an executable", path.display()))),
    }
}

/// Opens the host's file `real` for execution. Programs see it at `path`, which is normalized and has no links.
pub(crate) fn open_host_file(program: &Spawn, path: String, real: PathBuf) -> Result<ExecFile, LoadError> {
    Ok(ExecFile { path, contents: read(&program.host, &real)?, real: Some(real) })
}

/// Opens the executable that a mount or the lower layer has at a path. Links are followed, since a program looks for
/// its libraries and its data beside the file itself.
fn open_off_disk(tree: &ProcessTree, path: &str) -> Result<ExecFile, LoadError> {
    let unreadable = |error| LoadError::Program(format!("{path} cannot be read: {}", std::io::Error::from(error)));
    let found = search::find_executable(tree, path).map_err(unreadable)?;
    let visible = mounts::visible_path(&tree.program, &found.real).unwrap_or(found.path);
    open_host_file(&tree.program, visible, found.real)
}

/// Prepares a file for execution that exists only on the node. The loader needs a file of the host, so the bytes are
/// copied to one in memory. All processes that execute the same file share that copy.
pub(crate) fn open_node_file(path: &str, bytes: &[u8]) -> Result<ExecFile, LoadError> {
    // The copies, by the path and the hash of the contents.
    thread_local!(static COPIES: RefCell<BTreeMap<(String, u128), Arc<MappedFile>>> = RefCell::default());
    let _passthrough = Passthrough::begin();
    let path = path.trim_start_matches('/').to_owned();
    let key = (path.clone(), XxHash3_128::oneshot(bytes));
    let contents = match COPIES.with_borrow(|copies| copies.get(&key).cloned()) {
        Some(known) => known,
        None => {
            let copy = MappedFile::in_memory(&to_path(&format!("/{path}")), bytes);
            Arc::new(copy.map_err(|error| LoadError::denied("memfd_create", &error))?)
        }
    };

    COPIES.with_borrow_mut(|copies| {
        // Each copy takes memory and a descriptor of the host, so those that no process uses are dropped.
        copies.retain(|_, copy| Arc::strong_count(copy) > 1);
        copies.insert(key, contents.clone());
    });
    Ok(ExecFile { path, real: None, contents })
}
