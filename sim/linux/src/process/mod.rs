//! The state of processes and threads. Nothing here decodes a system call or reports a failure.
//!
//! | file | contents |
//! |---|---|
//! | `spawn` | the settings with which a program is started |
//! | `thread` | a thread and its parts |
//! | `memory`, `mappings` | the address space, and the mappings of files in it |
//! | `clocks` | the node's clocks as a program reads them |
//! | `signals` | the actions, masks and delivery of signals, and the timers that send them |
//! | `futex` | the threads of a node that wait for futexes |
//! | `limits` | resource limits |

pub(crate) mod clocks;
pub(crate) mod futex;
pub(crate) mod limits;
pub(crate) mod mappings;
pub(crate) mod memory;
pub(crate) mod signals;
mod spawn;
mod thread;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::task::Poll;

use platform::loader::AddressSpace;
use seedbed_core::base::wait_queue::{ANY, IN};
use seedbed_core::world;
pub(crate) use spawn::Spawn;
pub(crate) use thread::{Scheduling, Thread, random_words};

use crate::abi::errno::ESRCH;
use crate::abi::{Fd, Result};
use crate::fd::console::Console;
use crate::fd::directory::Directory;
use crate::fd::locks::RecordLocks;
use crate::fd::pipe::PipeEnd;
use crate::fd::stream::announce;
use crate::fd::table::{Descriptor, Descriptors};
use crate::fd::{Object, OpenFile};
use crate::machine::files::Root;

/// How a process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExitStatus {
    Exited(u8),
    Signaled(i32),
}

pub(crate) struct Process {
    pub id: i32,
    pub program: Spawn,
    pub memory: memory::VirtualMemory,
    pub descriptors: RefCell<Descriptors>,
    pub record_locks: RecordLocks,
    pub fs: FsContext,
    pub limits: limits::Limits,
    pub clocks: clocks::Clocks,
    pub signals: signals::OfProcess,
    pub timers: signals::timers::Timers,
    /// The values that it has set with prctl(2), by the operation that sets them.
    pub settings: RefCell<BTreeMap<i32, usize>>,
    /// The number of its calls that have had an effect.
    pub progress: Cell<u64>,
    /// The waiters of all processes of the node.
    pub futexes: Rc<futex::Waiters>,
    pub console: Rc<Console>,
    /// The writing end of its standard input, until that is closed.
    pub input: RefCell<Option<PipeEnd>>,
    /// Whether a fault has asked it to stop.
    pub is_terminating: Cell<bool>,
    /// In the order of their creation. Their tasks own them.
    threads: RefCell<Vec<Weak<Thread>>>,
    exit_status: Cell<Option<ExitStatus>>,
}

/// What the lookup and the creation of files depend on.
pub(crate) struct FsContext {
    /// The working directory.
    pub directory: RefCell<Directory>,
    pub umask: Cell<u32>,
    /// The paths in its overlays that were looked for on the machine.
    pub copied: RefCell<BTreeSet<PathBuf>>,
}

seedbed_core::node_local! {
    /// The last id of a process or a thread in this incarnation.
    static LAST_ID: Cell<i32> = Cell::new(99);
}

pub(crate) fn next_id() -> i32 {
    LAST_ID.with(|last| last.replace(last.get() + 1) + 1)
}

impl Process {
    /// A process without threads and descriptors.
    pub(crate) fn new(id: i32, program: Spawn, space: AddressSpace) -> Rc<Process> {
        Rc::new(Process {
            id,
            memory: memory::VirtualMemory::new(space),
            descriptors: RefCell::default(),
            record_locks: RecordLocks::default(),
            fs: FsContext { directory: RefCell::default(), umask: Cell::new(0o022), copied: RefCell::default() },
            limits: limits::Limits::default(),
            clocks: clocks::Clocks::default(),
            signals: signals::OfProcess::default(),
            timers: signals::timers::Timers::default(),
            settings: RefCell::default(),
            progress: Cell::new(0),
            futexes: futex::Waiters::of_node(),
            console: Rc::new(Console::new(program.stdout_use())),
            input: RefCell::new(None),
            is_terminating: Cell::new(false),
            threads: RefCell::default(),
            exit_status: Cell::new(None),
            program,
        })
    }

    /// The name of the program.
    pub(crate) fn name(&self) -> &str {
        &self.program.name
    }

    pub(crate) fn root(&self) -> &Root {
        &self.program.root
    }

    pub(crate) fn threads(&self) -> Vec<Rc<Thread>> {
        self.threads.borrow().iter().filter_map(Weak::upgrade).collect()
    }

    /// Its thread with this id.
    pub(crate) fn thread(&self, id: i32) -> Result<Rc<Thread>> {
        self.threads.borrow().iter().filter_map(Weak::upgrade).find(|thread| thread.id == id).ok_or(ESRCH)
    }

    pub(crate) fn thread_count(&self) -> usize {
        self.threads.borrow().len()
    }

    /// The lowest free descriptor from `lowest` on. A call that would have an effect asks for it first, so that it has
    /// none if it fails with `EMFILE`.
    pub(crate) fn free_descriptor(&self, lowest: usize) -> Result<Fd> {
        self.descriptors.borrow_mut().lowest_free(lowest..self.limits.max_descriptors())
    }

    /// Opens an object under the lowest free descriptor.
    pub(crate) fn install(&self, object: Object, flags: i32) -> Result<Fd> {
        self.install_from(0, Descriptor::new(OpenFile::new(object, flags), flags))
    }

    /// Adds a descriptor under the lowest free number from `lowest` on.
    pub(crate) fn install_from(&self, lowest: usize, descriptor: Descriptor) -> Result<Fd> {
        self.free_descriptor(lowest).inspect(|fd| self.install_at(*fd, descriptor))
    }

    /// Sets a descriptor, and closes the one that had its number.
    pub(crate) fn install_at(&self, fd: Fd, descriptor: Descriptor) {
        let closed = self.descriptors.borrow_mut().replace(fd, descriptor);
        if let Some(closed) = closed {
            self.finish_closing(closed);
        }
    }

    pub(crate) fn close(&self, fd: Fd) -> Result<()> {
        let closed = self.descriptors.borrow_mut().remove(fd)?;
        self.finish_closing(closed);
        Ok(())
    }

    /// A process loses its record locks on a file when it closes any descriptor of that file.
    fn finish_closing(&self, closed: Descriptor) {
        match &closed.file.object {
            Object::Regular(regular) => self.record_locks.release_file(regular.file.number()),
            Object::Memory(file) => self.record_locks.release_file(file.inode),
            _ => {}
        }
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.exit_status.get().is_some()
    }

    /// Stops all threads where they are.
    pub(crate) fn abort_threads(&self) {
        for thread in self.threads() {
            thread.task.abort();
        }
    }

    /// Ends the process at once: its threads stop where they are, its descriptors are closed, its memory is unmapped.
    pub(crate) fn end(&self, status: ExitStatus) {
        if self.has_ended() {
            return;
        }
        self.exit_status.set(Some(status));
        self.abort_threads();
        self.timers.delete_all();
        drop(self.descriptors.take());
        self.memory.unmap_all();
        self.memory.mappings.remove(&(0..usize::MAX));
        self.record_locks.release_all();
        self.futexes.remove_process(self.id);
        if world::try_with(|world| world.kernel.current.alive) == Some(true) {
            self.console.flush();
        }
        announce(&self.console.changed, ANY);
    }

    /// Waits until `ready` has a value. It is asked at each line of output, and at the end.
    async fn until<T>(&self, ready: impl Fn() -> Option<T>) -> T {
        poll_fn(|cx| match ready() {
            Some(value) => Poll::Ready(value),
            None => {
                self.console.changed.sleep(IN, cx.waker());
                Poll::Pending
            }
        })
        .await
    }

    pub(crate) async fn ended(&self) -> ExitStatus {
        self.until(|| self.exit_status.get()).await
    }

    /// The next line of standard output; `None` after the last.
    pub(crate) async fn next_line(&self) -> Option<String> {
        self.until(|| {
            let line = self.console.unread.borrow_mut().pop_front();
            (line.is_some() || self.has_ended()).then_some(line)
        })
        .await
    }
}
