//! Creates a process, replaces its program, and ends it. What a child inherits follows fork(2), and what survives a new
//! program follows execve(2).

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use loader::{AddressSpace, Context, MappedFile};
use seedbed_core::base::wait_queue::ANY;
use seedbed_core::trace::Kind;
use seedbed_core::world;

use super::credentials::Credentials;
use super::memory::VirtualMemory;
use super::relations::{Relations, StateChange};
use super::signals::signalfd::SignalFd;
use super::{ExitStatus, FsContext, Process, ProcessTable, ProcessTree, Thread, futex};
use crate::abi::signal::signal_name;
use crate::fd::inotify;
use crate::fd::stream::announce;
use crate::time::Clock;

/// An executable or a script.
pub(crate) struct ExecFile {
    /// The normalized path at which programs see it.
    pub path: String,
    /// Its path on the host, unless only the node has it.
    pub real: Option<PathBuf>,
    pub contents: Arc<MappedFile>,
}

/// The program that a process is executing.
pub(crate) struct Exe {
    /// The name in failures: that of the script, if there is one.
    pub name: Rc<str>,
    pub file: ExecFile,
    /// The variables with which it was started, as `NAME=VALUE`.
    pub env: Vec<Vec<u8>>,
}

/// A program that is ready for its first instruction.
pub(crate) struct Loaded {
    pub exe: Exe,
    pub space: AddressSpace,
    pub context: Context,
    pub credentials: Credentials,
}

impl Process {
    fn new(id: i32, tree: Rc<ProcessTree>, exe: Rc<Exe>, memory: Rc<VirtualMemory>) -> Process {
        Process {
            id,
            tree,
            relations: Relations::of_leader(id),
            user: Cell::default(),
            group: Cell::default(),
            descriptors: RefCell::default(),
            record_locks: Default::default(),
            fs: FsContext { directory: RefCell::default(), umask: Cell::new(0o022) },
            limits: Default::default(),
            clocks: Default::default(),
            signals: Default::default(),
            timers: Default::default(),
            settings: RefCell::default(),
            futexes: futex::Waiters::of_node(),
            inotify: inotify::Instances::of_node(),
            started: Clock::Monotonic.now(),
            oom_score_adjustment: Cell::new(0),
            reads: Default::default(),
            writes: Default::default(),
            execs: Cell::new(0),
            exiting_thread: Cell::new(None),
            has_recorded_goroutines: Cell::new(false),
            exe: RefCell::new(exe),
            memory: RefCell::new(memory),
            table: Rc::downgrade(&ProcessTable::of_node()),
            threads: RefCell::default(),
            exit_status: Cell::new(None),
        }
    }

    /// Adds a new process to the table of its node and to its tree.
    fn register(self) -> Rc<Process> {
        let process = Rc::new(self);
        process.table().insert(process.clone());
        process.tree.members.borrow_mut().push(Rc::downgrade(&process));
        process
    }

    /// The main process of a tree, without descriptors. Returns its thread, which has not been started.
    pub(crate) fn main(
        id: i32,
        tree: &Rc<ProcessTree>,
        Loaded { exe, space, context, credentials }: Loaded,
    ) -> Rc<Thread> {
        let process = Process::new(id, tree.clone(), Rc::new(exe), VirtualMemory::new(space)).register();
        tree.main.replace(Rc::downgrade(&process));
        let main = Thread::new(process, id, context);
        main.set_credentials(credentials);
        main
    }

    /// Creates a child, which has no threads yet. It inherits no record locks, timers or pending signals.
    pub(crate) fn fork(&self, id: i32, memory: Rc<VirtualMemory>) -> Rc<Process> {
        let mut settings = self.settings.borrow().clone();
        settings.retain(|setting, _| ![libc::PR_SET_PDEATHSIG, libc::PR_SET_CHILD_SUBREAPER].contains(setting));

        let mut signals = self.signals.fork();
        // A reader of a signalfd waits in the queue of the process that has created the descriptor. So a child that
        // inherits one must announce its own signals in the same queue.
        if self.descriptors.borrow().files().any(|(_, file)| file.downcast::<SignalFd>().is_some()) {
            signals.arrivals = self.signals.arrivals.clone();
        }

        let child = Process {
            relations: Relations::of_child(self),
            descriptors: self.descriptors.clone(),
            fs: self.fs.clone(),
            limits: self.limits.clone(),
            oom_score_adjustment: self.oom_score_adjustment.clone(),
            clocks: self.clocks.fork(),
            signals,
            settings: RefCell::new(settings),
            ..Process::new(id, self.tree.clone(), self.exe(), memory)
        };
        child.register()
    }

    /// Stops all threads where they are, and gives up the memory.
    pub(crate) fn halt(&self) {
        self.threads().iter().for_each(|thread| thread.task.abort());
        self.threads.take();
        self.futexes.remove_process(self.id);
        self.memory.take();
    }

    /// Ends the process at once: its threads stop where they are, its descriptors are closed, its memory is unmapped.
    /// It is a zombie until its parent waits for it.
    pub(crate) fn end(&self, status: ExitStatus) {
        if self.has_ended() {
            return;
        }
        self.exit_status.set(Some(status));
        self.tree.members.borrow_mut().retain(|member| !std::ptr::eq(member.as_ptr(), self));
        self.halt();
        self.timers.delete_all();
        drop(self.descriptors.take());
        self.record_locks.release_all();

        // After a crash of the node, there is no process left to notify.
        if world::try_with(|world| world.kernel.current.alive) == Some(true) {
            self.trace_end(status);
            self.release_parent();
            self.orphan_children();
            self.report(StateChange::Ended(status));
            if self.is_main() || self.tree.process_count() == 0 {
                self.tree.console.flush();
            }
        }
        announce(&self.tree.console.changed, ANY);
    }

    fn trace_end(&self, status: ExitStatus) {
        let text = || match status {
            ExitStatus::Exited(code) => format!("process {} +++ exited with {code} +++", self.id),
            ExitStatus::Signaled(signal) => format!("process {} +++ killed by {} +++", self.id, signal_name(signal)),
        };
        world::with(|world| world.record(world.kernel.current.node, Kind::Syscall, |_| text()));
    }
}

impl Thread {
    /// Prepares for the loss of the address space. It releases the robust mutexes of all threads, for which another
    /// process may wait in shared memory, and writes the dirty pages of shared mappings to the page cache.
    async fn leave_memory(&self) {
        for thread in self.process.threads() {
            _ = thread.release_robust_futexes();
        }
        _ = self.process.memory().save_stores(self.memory).await;
    }

    /// Ends its process, as exit_group(2) or a signal does.
    pub(crate) async fn end_process(&self, status: ExitStatus) {
        self.leave_memory().await;
        self.process.end(status);
    }

    /// Replaces the program of its process, which ends all of its threads, including this one. Returns the new main
    /// thread, which has not been started.
    pub(crate) async fn exec(&self, Loaded { exe, space, context, credentials }: Loaded) -> Rc<Thread> {
        let process = &self.process;
        self.leave_memory().await;

        // On Linux the calling thread survives, and takes the id of its process. So it adopts the children of the other
        // threads, and only these get their parent-death signal.
        for other in process.threads().into_iter().filter(|thread| thread.id != self.id) {
            other.hand_over_children(self.id);
        }
        for child in self.children() {
            child.relations.parent_thread.set(process.id);
        }

        process.halt();
        process.memory.replace(VirtualMemory::new(space));
        process.exe.replace(Rc::new(exe));
        process.execs.update(|execs| execs + 1);
        process.relations.exit_signal.set(libc::SIGCHLD);
        process.delete_posix_timers();
        process.signals.reset_handlers();
        let closing = process.descriptors.borrow().closing_on_exec();
        for fd in closing {
            process.close(fd).expect("the descriptors are open");
        }
        process.release_parent();

        let main = Thread::new(process.clone(), process.id, context);
        main.inherit_from(self);
        main.set_credentials(credentials);
        main.name.take();
        main.take_over_signals(self);
        main
    }
}
