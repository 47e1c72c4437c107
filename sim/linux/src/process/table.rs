//! The process table of a node, which assigns ids and finds processes, groups and threads by them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use super::{Process, Thread};
use crate::abi::errno::{EAGAIN, EPERM, ESRCH};
use crate::abi::{INIT, Result, require};
use crate::host::declined::decline;
use crate::time::cpu_time;

/// The most processes of a node, with zombies. It stands for the `pids.max` of a container, but counts no threads.
const MAX_PROCESSES: usize = 512;

/// The first id of each incarnation.
const FIRST_ID: i32 = 100;

/// The table has each process from its creation until it is reaped. Init is not simulated, and has no entry.
#[derive(Default)]
pub(crate) struct ProcessTable {
    processes: RefCell<BTreeMap<i32, Rc<Process>>>,
    used_ids: Cell<i32>,
    /// The steps of the processes that have been reaped.
    steps_of_reaped: Cell<u64>,
}

seedbed_core::node_local! {
    static TABLE: Rc<ProcessTable> = Rc::default();
}

impl ProcessTable {
    pub(crate) fn of_node() -> Rc<ProcessTable> {
        TABLE.with(Rc::clone)
    }

    /// Assigns the id of a new process or thread. Ids are never reused within an incarnation.
    pub(crate) fn next_id(&self) -> i32 {
        let id = FIRST_ID + self.used_ids.get();
        self.used_ids.update(|used| used + 1);
        id
    }

    /// Checks that `RLIMIT_NPROC` of a process allows one more thread on the node.
    pub(crate) fn check_room_for_thread(&self, creator: &Process) -> Result<()> {
        require((self.thread_count() as u64) < creator.limits.soft(libc::RLIMIT_NPROC), EAGAIN)
    }

    pub(crate) fn check_room_for_process(&self) -> Result<()> {
        if self.processes.borrow().len() >= MAX_PROCESSES {
            return Err(decline(format_args!("more than {MAX_PROCESSES} processes on a node"), EAGAIN));
        }
        Ok(())
    }

    pub(super) fn insert(&self, process: Rc<Process>) {
        let previous = self.processes.borrow_mut().insert(process.id, process);
        assert!(previous.is_none(), "two processes have one id");
    }

    pub(super) fn remove(&self, id: i32) -> Option<Rc<Process>> {
        let process = self.processes.borrow_mut().remove(&id)?;
        self.steps_of_reaped.update(|steps| steps + process.clocks.steps.get());
        Some(process)
    }

    /// The number of processes and threads that have been created.
    pub(crate) fn created(&self) -> i32 {
        self.used_ids.get()
    }

    /// The id that was assigned last.
    pub(crate) fn last_id(&self) -> i32 {
        FIRST_ID + self.used_ids.get() - 1
    }

    /// The number of threads. A zombie has none, but still counts as one.
    pub(crate) fn thread_count(&self) -> usize {
        self.processes.borrow().values().map(|process| process.thread_count().max(1)).sum()
    }

    /// The processor time of all processes that there have been.
    pub(crate) fn cpu_time(&self) -> Duration {
        let of_present: u64 = self.processes.borrow().values().map(|process| process.clocks.steps.get()).sum();
        cpu_time(of_present + self.steps_of_reaped.get())
    }

    /// The process with an id, which may be a zombie. Nobody may act on init.
    pub(crate) fn get(&self, id: i32) -> Result<Rc<Process>> {
        self.processes.borrow().get(&id).cloned().ok_or(if id == INIT { EPERM } else { ESRCH })
    }

    /// The processes with a property, oldest first.
    pub(crate) fn select(&self, is_wanted: impl Fn(&Process) -> bool) -> Vec<Rc<Process>> {
        self.processes.borrow().values().filter(|process| is_wanted(process)).cloned().collect()
    }

    pub(crate) fn group(&self, id: i32) -> Vec<Rc<Process>> {
        self.select(|process| process.relations.group.get() == id)
    }

    /// For a positive id, that process. For a negative one, the members of the process group `-id`.
    pub(crate) fn process_or_group(&self, id: i32) -> Vec<Rc<Process>> {
        if id < 0 { self.group(id.saturating_neg()) } else { Vec::from_iter(self.get(id)) }
    }

    pub(crate) fn children_of(&self, id: i32) -> Vec<Rc<Process>> {
        self.select(|process| process.relations.parent.get() == id)
    }

    /// The thread with an id, in any process.
    pub(crate) fn thread(&self, id: i32) -> Result<Rc<Thread>> {
        self.processes.borrow().values().find_map(|process| process.thread(id).ok()).ok_or(ESRCH)
    }
}
