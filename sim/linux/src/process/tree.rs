//! A program that the simulator has started, with all its descendants: what a service manager keeps in a control group.

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use super::credentials::Credentials;
use super::test::TestState;
use super::{ExitStatus, Process, Spawn};
use crate::abi::signal::{SigInfo, SignalSet};
use crate::fd::OpenFile;
use crate::fd::console::Console;
use crate::fd::pipe::PipeEnd;
use crate::host::owners::Owners;

/// What the processes of one program share.
#[derive(Default)]
pub(crate) struct ProcessTree {
    pub program: Spawn,
    pub console: Rc<Console>,
    /// The writing end of standard input, until that is closed.
    pub input: RefCell<Option<PipeEnd>>,
    /// Standard output. The reference is weak, so that its count shows when the last process has closed it.
    pub output: RefCell<Weak<OpenFile>>,
    /// The process that the simulator has started. The program counts as ended when this process ends.
    pub main: RefCell<Weak<Process>>,
    /// The signals that faults have sent to any of its processes since the main process was started.
    pub sent_by_faults: Cell<SignalSet>,
    /// The number of its system calls that have blocked or had an effect. It stands still in a livelock.
    pub progress: Cell<u64>,
    /// The [lower layer](crate::paths::lower). The first entry that covers a path provides it.
    pub lower: RefCell<Vec<LowerEntry>>,
    /// The owners and the modes in the lower layer, if it states them.
    pub owners: Option<Arc<Owners>>,
    /// Those with which the main process starts.
    pub credentials: Credentials,
    /// Present if the program is a test.
    pub test: Option<TestState>,
    /// The processes that have not ended, oldest first.
    pub(super) members: RefCell<Vec<Weak<Process>>>,
}

/// A file or a directory tree of the host in the lower layer.
pub(crate) struct LowerEntry {
    /// The normalized path at which the program sees it.
    pub at: String,
    /// Its path on the host.
    pub real: PathBuf,
}

impl ProcessTree {
    pub(crate) fn new(program: Spawn) -> Rc<ProcessTree> {
        let console = Rc::new(Console::new(program.stdout_use()));
        let test = program.is_test.then(TestState::default);
        Rc::new(ProcessTree { program, console, test, ..ProcessTree::default() })
    }

    /// The settings of a tree that is still being set up.
    pub(crate) fn settings(tree: &mut Rc<ProcessTree>) -> &mut Spawn {
        &mut Rc::get_mut(tree).expect("no process has started").program
    }

    /// The processes that have not ended, oldest first.
    pub(crate) fn processes(&self) -> Vec<Rc<Process>> {
        self.members.borrow().iter().filter_map(Weak::upgrade).collect()
    }

    pub(crate) fn process_count(&self) -> usize {
        self.members.borrow().len()
    }

    /// Sends `SIGTERM` to all its processes, and waits until they have ended. There is no timeout, and processes that
    /// start meanwhile are not included.
    pub(crate) async fn terminate(&self) {
        let processes = self.processes();
        for process in &processes {
            process.send(SigInfo::from_init(libc::SIGTERM));
        }
        for process in processes {
            process.ended().await;
        }
    }

    /// Ends all its processes at once.
    pub(crate) fn kill(&self) {
        self.processes().iter().for_each(|process| process.end(ExitStatus::Signaled(libc::SIGKILL)));
    }
}
