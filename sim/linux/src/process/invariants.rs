//! The invariants of a node's processes. They are checked at the end of a run, and before a deadlock is reported.
//!
//! The main one is that no wake-up is lost: a thread that is blocked in a call, and has not been woken, has no reason
//! to continue. That also holds on a paused node, where threads are woken as usual, and only run later.

use std::rc::Weak;

use seedbed_core::api::node;
use seedbed_core::base::wait_queue::Events;
use seedbed_core::world;

use super::futex::Waiters;
use super::{Process, ProcessTable, StateChange, Thread};
use crate::abi::INIT;
use crate::abi::signal::SignalSet;
use crate::fd::OpenFile;
use crate::fd::locks::{self, Lock};
use crate::fd::stream::with_aliases;

/// Something that ends the wait of a thread, other than a signal that interrupts it, or its deadline.
pub(crate) enum Awaited {
    /// One of these events on a file. The reference is weak, because it must not keep the file open.
    File(Weak<OpenFile>, Events),
    /// The thread's removal from the waiters for futexes.
    Futex,
    /// The end of the child with this id, or of any child.
    Exit(Option<i32>),
    /// The release of all locks that conflict with this one.
    Lock(Lock),
    /// One of these signals, which the thread may have blocked.
    Signal(SignalSet),
}

impl Awaited {
    fn has_happened(&self, thread: &Thread) -> bool {
        let process = &thread.process;
        match self {
            Awaited::File(file, events) => {
                file.upgrade().is_some_and(|file| with_aliases(file.announced_events()) & events != 0)
            }
            Awaited::Futex => !process.futexes.is_waiting(thread),
            Awaited::Exit(id) => process.table().children_of(process.id).iter().any(|child| {
                let is_awaited = id.is_none_or(|id| id == child.id);
                is_awaited && child.has_ended() && child.relations.exit_signal.get() == libc::SIGCHLD
            }),
            Awaited::Lock(lock) => lock.is_available(),
            Awaited::Signal(set) => thread.pending_signals() & set != 0,
        }
    }
}

impl ProcessTable {
    /// Checks the processes of the running node, which must be up.
    pub(crate) fn assert_invariants(&self) {
        Waiters::of_node().assert_invariants(self);
        locks::assert_invariants();
        for process in self.select(|_| true) {
            process.assert_memberships(self);
            process.assert_parent(self);
            process.descriptors.borrow().assert_invariants();
            // A stopped process takes no input, and all its threads are woken when it continues.
            if !process.is_stopped() {
                process.assert_no_lost_wake_up();
            }
        }
    }
}

impl Process {
    /// Checks the process against its group, its session and its program.
    fn assert_memberships(&self, table: &ProcessTable) {
        let id = self.id;
        let relations = &self.relations;
        let group = relations.group.get();
        let session = relations.session.get();
        let is_in_one_session = table.group(group).iter().all(|member| member.relations.session.get() == session);
        assert!(is_in_one_session, "the process group {group} is in several sessions");
        assert!(session != id || group == id, "process {id} leads a session, but not a group");

        let is_member = self.tree.processes().iter().any(|member| member.id == id);
        assert!(is_member != self.has_ended(), "process {id} and its program disagree on whether it has ended");
    }

    /// Checks that a zombie can be reaped, and that a running process has a living parent or was adopted by init.
    fn assert_parent(&self, table: &ProcessTable) {
        let id = self.id;
        let relations = &self.relations;
        let parent = table.get(relations.parent.get()).ok().filter(|parent| !parent.has_ended());
        if let Some(status) = self.exit_status.get() {
            let is_released = self.thread_count() == 0 && self.descriptors.borrow().files().next().is_none();
            assert!(is_released, "process {id} has ended, but has threads or descriptors");
            let can_be_reaped = relations.unreported.get() == Some(StateChange::Ended(status));
            assert!(can_be_reaped || parent.is_none(), "the parent of the zombie {id} cannot wait for it");
        } else if let Some(parent) = parent {
            // A child belongs to one thread of its parent, which must still exist. There are two exceptions: the
            // parent's own id stands for any of its threads, and a parent that has failed the run has lost all threads.
            let thread = relations.parent_thread.get();
            let has_thread = thread == parent.id || parent.thread(thread).is_ok() || parent.thread_count() == 0;
            assert!(has_thread, "process {id} is the child of thread {thread}, which has ended");
        } else {
            assert!(relations.parent.get() == INIT, "process {id} has lost its parent, and was not adopted");
        }
    }

    fn assert_no_lost_wake_up(&self) {
        let (asleep, awake): (Vec<_>, Vec<_>) = self.threads().into_iter().partition(|thread| thread.is_asleep());

        // A signal for the process wakes only one of the threads that could take it. So it is unclaimed only if all
        // threads that are awake have blocked it.
        let mut unclaimed_signals = self.signals.pending_set();
        for thread in &awake {
            unclaimed_signals &= thread.blocked();
        }

        for thread in asleep {
            if let Some(why) = thread.lost_wake_up(unclaimed_signals) {
                let call = thread.call.number.get().map_or("a call", |call| call.name());
                panic!("thread {} on {} still sleeps in {call}, {why}", thread.id, node::this().name());
            }
        }
    }
}

impl Thread {
    /// If this sleeping thread has missed a wake-up, or will miss one, returns the end of a sentence that says why.
    fn lost_wake_up(&self, unclaimed_signals: SignalSet) -> Option<&'static str> {
        let deliverable = (self.own_pending_signals() | unclaimed_signals) & !self.blocked();
        if deliverable != 0 {
            return Some("although it has a signal");
        }
        if self.call.awaited.borrow().iter().any(|awaited| awaited.has_happened(self)) {
            return Some("although the call can continue");
        }
        // The deadline is not compared with the node's clock, which may drift past it. The kernel's own invariants
        // ensure that no timer is overdue.
        if self.call.has_deadline.get() && !world::with(|world| world.kernel.has_timer(&self.task.waker.borrow())) {
            return Some("without a timer for its deadline");
        }
        None
    }

    /// Whether it is blocked in [`Thread::wait`], and has not been woken.
    fn is_asleep(&self) -> bool {
        self.call.is_blocked.get() && world::with(|world| world.kernel.is_asleep(&self.task.waker.borrow()))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;
    use std::time::Duration;

    use libc::{SIGCHLD, SIGSTOP, SIGUSR1};
    use seedbed_core::api::time::sleep;
    use seedbed_core::base::wait_queue::{IN, WaitQueue};
    use seedbed_core::boundary::HarnessError;
    use seedbed_core::driver::Sim;
    use seedbed_core::driver::simulation::simulate;
    use seedbed_core::fault::Fault;

    use super::*;
    use crate::abi::signal::{SigInfo, set_of};
    use crate::abi::types::EpollEvent;
    use crate::abi::{Fd, Ptr};
    use crate::fd::Object;
    use crate::fd::epoll::Epoll;
    use crate::fd::stream::{Pollable, Stream, StreamKind, when};
    use crate::monitor::deadlocks;
    use crate::process::futex::{ANY_BITS, Waiter};
    use crate::program::Program;

    const SECOND: Duration = Duration::from_secs(1);

    /// The id of the first process of a node.
    const SHELL: i32 = 100;

    /// An id that no process and no thread has.
    const UNUSED_ID: i32 = 7;

    /// The shell replaces itself by `cat`, which blocks in a read of its standard input.
    const BLOCKED_READER: &str = "exec cat";

    /// The shell waits for a child that never ends. Without the second command, it might execute `cat` without a fork.
    const BLOCKED_CHILD: &str = "cat; true";

    /// Starts a shell on the node `a`. After one second, by which time its thread is blocked, `tamper` changes its
    /// state.
    fn start(sim: &Sim, script: &'static str, tamper: fn(&Thread)) -> seedbed_core::base::NodeId {
        sim.node("a", move || async move {
            let mut child = Program::new("/bin/sh").args(["-c", script]).spawn();
            sleep(SECOND).await;
            tamper(&ProcessTable::of_node().thread(SHELL).unwrap());
            child.wait().await;
        })
    }

    /// Runs [`start`] until nothing happens, and returns the message of the invariant that is then violated.
    fn error_of(script: &'static str, tamper: fn(&Thread)) -> String {
        let run = simulate(1, |sim| {
            start(sim, script, tamper);
            sim.run_until_idle();
        });
        match run {
            Err(HarnessError::Panic(message)) => message,
            other => panic!("expected an error of the harness, found {other:?}"),
        }
    }

    /// Removes a thread from a wait queue, so that it misses its wake-up.
    fn forget(thread: &Thread, queue: &WaitQueue) {
        queue.forget(&thread.task.waker.borrow());
    }

    fn write_input(thread: &Thread) {
        thread.process.tree.input.borrow().as_ref().unwrap().push(b"x");
    }

    #[test]
    fn missed_input_is_a_lost_wake_up() {
        let input = error_of(BLOCKED_READER, |thread| {
            let stdin = thread.file(Fd(0)).unwrap();
            let readers = stdin.pollable().unwrap().wait_queue().unwrap();
            forget(thread, readers);
            write_input(thread);
        });
        assert!(input.starts_with("thread 100 on a still sleeps in read, although the call can continue"), "{input}");
    }

    #[test]
    fn a_missed_exit_of_a_child_is_a_lost_wake_up() {
        // The child exits a second after the tampering. `SIGCHLD` is blocked, because it would wake the shell too.
        let child = error_of("sleep 2; true", |thread| {
            forget(thread, &thread.process.relations.child_changed);
            thread.set_blocked(set_of(SIGCHLD));
        });
        assert!(child.contains("still sleeps in wait4, although the call can continue"), "{child}");
    }

    #[test]
    fn a_missed_signal_is_a_lost_wake_up() {
        // A blocked signal wakes nobody, and neither does unblocking it from outside of the thread.
        let signal = error_of(BLOCKED_READER, |thread| {
            thread.set_blocked(set_of(SIGUSR1));
            thread.process.send(SigInfo::from_kernel(SIGUSR1));
            thread.set_blocked(0);
        });
        assert!(signal.contains("although it has a signal"), "{signal}");
    }

    #[test]
    fn a_deadline_without_a_timer_is_a_lost_wake_up() {
        let timer = error_of(BLOCKED_READER, |thread| thread.call.has_deadline.set(true));
        assert!(timer.contains("without a timer for its deadline"), "{timer}");
    }

    #[test]
    fn a_stale_waiter_is_not_reported_as_a_deadlock() {
        // The only thread is listed as waiting for a futex, which looks like a deadlock. But it is really in read(2),
        // so the simulator is to blame, and not the program.
        let error = error_of(BLOCKED_READER, |thread| {
            let key = thread.private_futex(Ptr::NULL);
            let waker = thread.task.waker.borrow().clone();
            let waiter = Waiter {
                key,
                bits: ANY_BITS,
                process: SHELL,
                thread: SHELL,
                has_timeout: false,
                has_expired: false,
                waker,
            };
            thread.process.futexes.add(waiter);
            deadlocks::check(&thread.process);
        });
        assert!(error.contains("thread 100 is listed as a waiter, but is not in futex(2)"), "{error}");
    }

    #[test]
    fn inconsistent_parents_and_sessions_are_errors_of_the_harness() {
        fn child() -> Rc<Process> {
            ProcessTable::of_node().get(SHELL + 1).unwrap()
        }
        let orphan = error_of(BLOCKED_CHILD, |_| child().relations.parent.set(UNUSED_ID));
        assert!(orphan.contains("process 101 has lost its parent"), "{orphan}");

        let thread = error_of(BLOCKED_CHILD, |_| child().relations.parent_thread.set(UNUSED_ID));
        assert!(thread.contains("process 101 is the child of thread 7"), "{thread}");

        // The child moves to a session of its own, but stays in the shell's process group.
        let session = error_of(BLOCKED_CHILD, |_| child().relations.session.set(SHELL + 1));
        assert!(session.contains("the process group 100 is in several sessions"), "{session}");
    }

    /// A file that becomes readable without announcing it.
    #[derive(Default)]
    struct Silent(Cell<bool>);

    impl Pollable for Silent {
        fn events(&self) -> Events {
            when(self.0.get(), IN)
        }
    }

    impl Stream for Silent {
        fn kind(&self) -> StreamKind {
            StreamKind::Pipe
        }
    }

    #[test]
    fn epoll_must_list_a_ready_file() {
        // The file gets descriptor 3, after the standard streams. It becomes readable only after epoll has checked it.
        let error = error_of(BLOCKED_READER, |thread| {
            let epoll = Rc::<Epoll>::default();
            let fd = thread.process.install(Object::stream(Silent::default()), 0).unwrap();
            let file = thread.file(fd).unwrap();
            epoll.add(fd, &file, EpollEvent { events: IN, data: [0; 8] }).unwrap();
            thread.process.install(Object::stream(epoll), 0).unwrap();
            file.downcast::<Silent>().unwrap().0.set(true);
        });
        assert!(error.contains("descriptor 3 is ready, but is not on the ready list of epoll"), "{error}");
    }

    #[test]
    fn a_paused_node_may_have_unread_input() {
        let run = simulate(1, |sim| {
            // The run halts right after the write, so that the node is paused before the woken thread can read.
            let node = start(sim, BLOCKED_READER, |thread| {
                write_input(thread);
                world::with(|world| world.kernel.halted = true);
            });
            world::run_to(u64::MAX);
            world::with(|world| world.kernel.halted = false);
            _ = sim.inject(Fault::Pause(vec![node]));
            sim.run_for(SECOND);
        });
        assert_eq!(run.unwrap().failures, []);
    }

    #[test]
    fn a_stopped_process_may_have_unread_input() {
        let run = simulate(1, |sim| {
            start(sim, BLOCKED_READER, |thread| {
                thread.process.send(SigInfo::from_kernel(SIGSTOP));
                write_input(thread);
            });
            sim.run_until_idle();
        });
        assert_eq!(run.unwrap().failures, []);
    }
}
