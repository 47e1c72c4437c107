//! A process: an image with threads and descriptors.
//!
//! | file | contents |
//! |---|---|
//! | `threads` | a thread as a task of the kernel: its time slices, its start and its end |
//! | `failures` | how a program fails a run, and what its threads were doing |
//! | `panics` | how the panic of a Rust program is noticed |
//! | `assertions` | the lines of Antithesis' SDK |
//! | `mappings` | shared mappings of files, and how their stores reach the disk |
//! | `futex`, `signals`, `memory`, `time`, `system` | the calls of these families |

pub(crate) mod assertions;
mod failures;
mod futex;
mod mappings;
mod memory;
mod panics;
mod signals;
mod system;
mod threads;
pub(super) mod time;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use loader::{Exec, Image, LoadError, MappedFile, SLOTS};
pub(crate) use threads::Thread;

use super::descriptors::{Descriptors, Object};
use super::files::{Directory, Owner, machine};
use super::streams::devices::{Console, Output, Watcher};
use super::streams::{announce, pipes};
use crate::api::node;
use crate::base::wait_queue::{ANY, IN};
use crate::world::{self, Passthrough, fatal};

/// The user and the group of a program. Some servers refuse to run as root.
pub(super) const USER: u32 = 1000;

/// The number of programs that a node can run at once.
const PER_NODE: usize = 4;

/// What a program is started with.
#[derive(Clone, Debug, Default)]
pub(crate) struct Spawn {
    /// The name in its arguments, and in failures.
    pub name: String,
    /// The executable on the machine, and where all paths of the machine are looked up.
    pub path: PathBuf,
    pub root: machine::Root,
    pub args: Vec<String>,
    /// `NAME=VALUE`.
    pub env: Vec<String>,
    /// Folders of the machine, each with the path at which the program sees it.
    pub mounts: Vec<(PathBuf, String)>,
    /// Folders of the machine that are copied to the disk as they are used.
    pub overlays: Vec<PathBuf>,
    /// The working directory, if it is not the root.
    pub directory: Option<String>,
    /// Read-only files: the absolute path and the text of each.
    pub files: Vec<(String, String)>,
    /// Ports for which a bind to loopback is a bind to all addresses.
    pub published: Vec<u16>,
    pub cpus: usize,
    /// A thread that runs this long without waiting is a livelock.
    pub livelock: Duration,
    /// Texts in its last output, each with the name that it adds to the signature of an exit.
    pub causes: Vec<(String, String)>,
    /// Whether it is the node's server.
    pub is_server: bool,
    /// Whether a supervisor restarts the node when its server exits.
    pub restarts_on_exit: bool,
    /// Whether standard output is a terminal. By default only that of a server whose output is a log is one.
    pub has_terminal: Option<bool>,
    /// Whether a panic is only output.
    pub allows_panics: bool,
    /// Whether its standard output has a reader.
    pub is_read: bool,
}

/// How a process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Exited(u8),
    Signaled(i32),
}

pub(crate) struct Process {
    pub(super) id: i32,
    pub(super) program: Spawn,
    /// Absent once the process has ended.
    image: RefCell<Option<Image>>,
    mappings: mappings::Mappings,
    pub(super) descriptors: RefCell<Descriptors>,
    pub(super) record_locks: RefCell<Vec<Rc<Owner>>>,
    pub(super) directory: RefCell<Directory>,
    /// The paths in its overlays that were looked for on the machine.
    pub(super) copied: RefCell<BTreeSet<PathBuf>>,
    pub(super) umask: Cell<u32>,
    limits: RefCell<system::Limits>,
    /// In the order of their creation. Their tasks own them.
    threads: RefCell<Vec<Weak<Thread>>>,
    /// Those of its node.
    futexes: futex::Waiters,
    signals: signals::OfProcess,
    /// The last reading of its monotonic clock, in nanoseconds, and the steps of all its threads.
    last_reading: Cell<u64>,
    steps: Cell<u64>,
    console: Rc<Console>,
    input: RefCell<Option<pipes::End>>,
    /// Whether a fault has asked it to stop.
    is_terminating: Cell<bool>,
    end: Cell<Option<End>>,
}

crate::node_local! {
    /// The last id of a process or a thread in this incarnation.
    static LAST_ID: Cell<i32> = Cell::new(99);
}

fn next_id() -> i32 {
    LAST_ID.with(|last| last.replace(last.get() + 1) + 1)
}

impl Process {
    fn new(id: i32, program: Spawn, image: Image) -> Rc<Process> {
        Rc::new(Process {
            id,
            console: Rc::new(Console::new(program.is_read, program.is_server)),
            program,
            image: RefCell::new(Some(image)),
            mappings: mappings::Mappings::default(),
            descriptors: RefCell::default(),
            record_locks: RefCell::default(),
            directory: RefCell::default(),
            copied: RefCell::default(),
            umask: Cell::new(0o022),
            limits: RefCell::default(),
            threads: RefCell::default(),
            futexes: futex::WAITERS.with(Rc::clone),
            signals: signals::OfProcess::default(),
            last_reading: Cell::new(0),
            steps: Cell::new(0),
            input: RefCell::new(None),
            is_terminating: Cell::new(false),
            end: Cell::new(None),
        })
    }

    /// Loads a program on the running node, and starts its main thread.
    pub(crate) fn spawn(spawn: Spawn) -> Result<Rc<Process>, LoadError> {
        let _passthrough = Passthrough::begin();
        let (executable, linker) = Process::open(&spawn.root, &spawn.path)?;
        let args: Vec<String> = [&spawn.name].into_iter().chain(&spawn.args).cloned().collect();
        let (id, mut image) = (next_id(), new_image()?);
        let random = threads::random_words(id, u64::MAX - 2).flat_map(u64::to_le_bytes);
        let random = random.take(16).collect::<Vec<u8>>().try_into().unwrap_or_default();
        let exec = Exec { executable: &executable, linker: linker.as_ref(), args: &args, env: &spawn.env, random };
        let unprotect = |address, len| Thread::running().is_some_and(|thread| thread.make_dirty(address, len));
        let (context, memory) = (image.exec(&exec)?, image.memory().with_unprotect(unprotect));
        let has_terminal = spawn.has_terminal.unwrap_or(spawn.is_server && !spawn.is_read);
        let process = Process::new(id, spawn, image);
        let main = Thread::new(process.clone(), id, memory, context);
        if let Some(path) = &process.program.directory {
            main.begin_in(path)
                .map_err(|error| LoadError::Program(format!("its working directory `{path}`: {error}")))?;
        }
        let [reader, writer] = pipes::End::pair(false);
        process.input.replace(Some(writer));
        _ = main.install(Object::Stream(Box::new(reader)), libc::O_RDONLY);
        for is_error in [false, true] {
            let output = Output { console: process.console.clone(), is_error, is_terminal: has_terminal && !is_error };
            _ = main.install(Object::Stream(Box::new(output)), libc::O_WRONLY);
        }
        main.start();
        world::with(|world| {
            let processes = &mut world.node(world.kernel.here()).processes;
            processes.retain(|process| process.strong_count() > 0);
            processes.push(Rc::<Process>::downgrade(&process));
        });
        Ok(process)
    }

    /// Opens an executable that can be loaded, and its dynamic linker.
    pub(crate) fn open(
        root: &machine::Root,
        path: &Path,
    ) -> Result<(Arc<MappedFile>, Option<Arc<MappedFile>>), LoadError> {
        let open = |path: &Path| match machine::open(root, path)
            .and_then(|file| file.map(|file| file.read().cloned()).transpose())
        {
            Ok(Some(file)) => Ok(file),
            Ok(None) => Err(LoadError::Program(format!("{} is a folder, expected an executable", path.display()))),
            Err(error) => Err(LoadError::Program(format!("{} cannot be read: {error}", path.display()))),
        };
        let executable = open(path)?;
        let linker = executable.interpreter()?.map(|linker| open(linker.as_ref())).transpose()?;
        Ok((executable, linker))
    }

    pub(super) fn root(&self) -> &machine::Root {
        &self.program.root
    }

    fn threads(&self) -> Vec<Rc<Thread>> {
        self.threads.borrow().iter().filter_map(Weak::upgrade).collect()
    }

    /// Ends the process at once: its threads stop where they are, its descriptors are closed, its image is unmapped.
    pub(crate) fn end(&self, end: End) {
        if self.end.get().is_none() {
            self.end.set(Some(end));
            self.threads().iter().for_each(|thread| thread.abort());
            drop((self.descriptors.take(), self.image.take()));
            self.mappings.remove(&(0..usize::MAX));
            self.record_locks.take();
            self.futexes.borrow_mut().retain(|waiter| waiter.process != self.id);
            if world::try_with(|world| world.kernel.current.alive) == Some(true) {
                self.console.flush();
            }
            announce(&self.console.changed, ANY);
        }
    }

    /// Waits until `ready` has a value. It is asked at each line of output, and at the end.
    async fn until<T>(&self, ready: impl Fn() -> Option<T>) -> T {
        poll_fn(|cx| {
            ready().map_or_else(
                || {
                    self.console.changed.sleep(IN, cx.waker());
                    Poll::Pending
                },
                Poll::Ready,
            )
        })
        .await
    }

    pub(crate) async fn ended(&self) -> End {
        self.until(|| self.end.get()).await
    }

    /// The next line of standard output; `None` after the last.
    pub(crate) async fn next_line(&self) -> Option<String> {
        let line = || self.console.unread.as_ref()?.borrow_mut().pop_front();
        self.until(|| line().map(Some).or(self.end.get().map(|_| None))).await
    }

    /// Sets or removes the function that sees each line of output.
    pub(crate) fn watch(&self, watcher: Option<Watcher>) {
        self.console.watcher.replace(watcher);
    }

    /// Writes to standard input, or closes it with `None`.
    pub(crate) fn feed(&self, bytes: Option<&[u8]>) {
        match bytes {
            Some(bytes) => self.input.borrow().iter().for_each(|input| input.push(bytes)),
            None => drop(self.input.take()),
        }
    }

    pub(crate) fn is_terminating(&self) -> bool {
        self.is_terminating.get()
    }
}

/// An image in a free slot of the running node. Slots belong to nodes, so that no fault of one moves the others.
fn new_image() -> Result<Image, LoadError> {
    let (node, nodes) = (node::this().index(), SLOTS / PER_NODE);
    if node >= nodes {
        return Err(LoadError::Program(format!(
            "only the first {nodes} nodes can run programs: add those before the others"
        )));
    }
    let image = (0..PER_NODE).find_map(|index| Image::new(node + index * nodes, fatal::hang_signal()).transpose());
    image.unwrap_or_else(|| {
        Err(LoadError::Program(format!("a node runs at most {PER_NODE} programs at once: use more nodes")))
    })
}
