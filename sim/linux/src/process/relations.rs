//! Parents and children, process groups and sessions, and what a parent learns of its child: see wait(2).

use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use libc::{SA_NOCLDSTOP, SA_NOCLDWAIT, SI_USER, SIG_IGN, SIGCHLD, SIGCONT, SIGHUP};
use seedbed_core::base::wait_queue::{ANY, WaitQueue};

use super::{ExitStatus, Process, Thread};
use crate::abi::INIT;
use crate::abi::signal::SigInfo;
use crate::fd::stream::announce;

/// A change of state that a parent can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StateChange {
    Ended(ExitStatus),
    /// It was stopped by this signal.
    Stopped(i32),
    Continued,
}

impl StateChange {
    /// The status of wait(2), in the encoding that `WIFEXITED` and its relatives decode. No process dumps core.
    pub(crate) fn status(self) -> i32 {
        match self {
            StateChange::Ended(ExitStatus::Exited(code)) => i32::from(code) << 8,
            StateChange::Ended(ExitStatus::Signaled(signal)) => signal,
            StateChange::Stopped(signal) => signal << 8 | 0x7F,
            StateChange::Continued => 0xFFFF,
        }
    }

    /// The information of `SIGCHLD` and of waitid(2).
    pub(crate) fn info(self, child: &Process) -> SigInfo {
        let (code, status) = match self {
            StateChange::Ended(ExitStatus::Exited(code)) => (libc::CLD_EXITED, code.into()),
            StateChange::Ended(ExitStatus::Signaled(signal)) => (libc::CLD_KILLED, signal),
            StateChange::Stopped(signal) => (libc::CLD_STOPPED, signal),
            StateChange::Continued => (libc::CLD_CONTINUED, SIGCONT),
        };
        SigInfo { value: status as u64, ..SigInfo::from_process(SIGCHLD, code, child.id, child.user.get().real) }
    }
}

/// The parent, the process group and the session of a process, as ids, and the state that wait(2) needs.
#[derive(Default)]
pub(crate) struct Relations {
    pub parent: Cell<i32>,
    /// The thread in the parent process that counts as its parent. At first, that is the thread that has created it.
    pub parent_thread: Cell<i32>,
    pub group: Cell<i32>,
    pub session: Cell<i32>,
    /// The signal that its parent gets at its end, or 0.
    pub exit_signal: Cell<i32>,
    /// Whether it comes from vfork(2), and has neither ended nor started another program.
    pub suspends_parent: Cell<bool>,
    /// Its last change of state, until its parent has collected it with wait(2).
    pub unreported: Cell<Option<StateChange>>,
    /// Announces its end, its reaping, and the end of a vfork.
    pub changed: WaitQueue,
    /// Announces each change of state of one of its children.
    pub child_changed: WaitQueue,
    /// The steps of the children that it has waited for, and of theirs.
    pub steps_of_children: Cell<u64>,
    /// How often it has been stopped.
    pub stops: Cell<u64>,
    is_stopped: Cell<bool>,
}

impl Relations {
    /// The relations of a process that the simulator starts. Like a service, it is a child of init, and leads its own
    /// session.
    pub(super) fn of_leader(id: i32) -> Relations {
        Relations { parent: INIT.into(), group: id.into(), session: id.into(), ..Relations::default() }
    }

    pub(super) fn of_child(parent: &Process) -> Relations {
        let Relations { group, session, .. } = &parent.relations;
        Relations { parent: parent.id.into(), group: group.clone(), session: session.clone(), ..Relations::default() }
    }
}

impl Process {
    /// Its parent, or `None` if the parent is init.
    fn parent(&self) -> Option<Rc<Process>> {
        self.table().get(self.relations.parent.get()).ok()
    }

    #[inline]
    pub(crate) fn is_stopped(&self) -> bool {
        self.relations.is_stopped.get()
    }

    /// Stops all threads, as the default action of this signal. A call that waits for the disk still completes.
    pub(super) fn stop(&self, signal: i32) {
        // As POSIX requires, the signals of job control do not stop an orphaned group, which no shell would continue.
        let is_discarded = signal != libc::SIGSTOP && self.is_in_orphaned_group();
        if is_discarded || self.is_stopped() {
            return;
        }
        self.relations.is_stopped.set(true);
        self.relations.stops.update(|stops| stops + 1);
        // Its futex waiters must not use up the wakes of other processes. They later return as if they had been woken.
        self.futexes.remove_process(self.id);
        self.report(StateChange::Stopped(signal));
    }

    /// Whether this process is in the same session as another, but in a different group, as a shell is to its jobs.
    fn is_in_other_group_of_session(&self, other: &Process) -> bool {
        self.relations.session == other.relations.session && self.relations.group != other.relations.group
    }

    /// Whether no member of its group has a parent in another group of the same session: see setpgid(2).
    fn is_in_orphaned_group(&self) -> bool {
        let is_controlled = |member: &Rc<Process>| {
            !member.has_ended() && member.parent().is_some_and(|parent| parent.is_in_other_group_of_session(member))
        };
        !self.table().group(self.relations.group.get()).iter().any(is_controlled)
    }

    /// Sends `SIGHUP` and `SIGCONT` to its group, if the group is orphaned and has a stopped member: see _exit(2).
    fn hang_up_if_orphaned(&self) {
        let members = self.table().group(self.relations.group.get());
        if members.iter().any(|member| member.is_stopped() && !member.has_ended()) && self.is_in_orphaned_group() {
            for signal in [SIGHUP, SIGCONT] {
                for member in &members {
                    member.send(SigInfo::from_kernel(signal));
                }
            }
        }
    }

    /// Sends the signal that it has asked for with `PR_SET_PDEATHSIG`, if any.
    fn send_parent_death_signal(&self, parent: &Process) {
        let signal = self.setting(libc::PR_SET_PDEATHSIG);
        if signal != 0 {
            self.send(SigInfo::from_process(signal as i32, SI_USER, parent.id, parent.user.get().real));
        }
    }

    /// Lets its threads run again, and returns whether it was stopped.
    pub(super) fn resume(&self) -> bool {
        let was_stopped = self.relations.is_stopped.take();
        if was_stopped {
            self.relations.unreported.set(None);
            self.threads().iter().for_each(|thread| thread.task.wake());
        }
        was_stopped
    }

    /// Notifies its parent of a change of state. If the process has ended, it stays a zombie, unless the parent is init
    /// or does not want to wait for its children.
    pub(super) fn report(&self, change: StateChange) {
        self.relations.unreported.set(Some(change));
        let mut is_reaped = self.has_ended();
        if let Some(parent) = self.parent() {
            let action = parent.signals.action(SIGCHLD);
            let signal = match change {
                StateChange::Ended(_) => self.relations.exit_signal.get(),
                _ if action.has(SA_NOCLDSTOP) => 0,
                _ => SIGCHLD,
            };
            // Both `SIG_IGN` and `SA_NOCLDWAIT` prevent zombies, but only the former also suppresses the signal: see
            // sigaction(2).
            let is_ignored = signal == SIGCHLD && action.handler == SIG_IGN;
            let wants_no_zombie = is_ignored || (signal == SIGCHLD && action.has(SA_NOCLDWAIT));
            is_reaped &= wants_no_zombie;
            if signal != 0 && !is_ignored {
                parent.send(SigInfo { signal, ..change.info(self) });
            }
            announce(&parent.relations.child_changed, ANY);
        }
        if is_reaped {
            self.reap();
        }
    }

    /// Removes a zombie.
    pub(crate) fn reap(&self) {
        assert!(self.has_ended(), "a process is reaped before its end");
        self.table().remove(self.id);
        announce(&self.relations.changed, ANY);
    }

    /// Gives its children to the nearest subreaper above it, or else to init.
    pub(super) fn orphan_children(&self) {
        let mut ancestors = std::iter::successors(self.parent(), |process| process.parent());
        let reaper = ancestors.find(|process| process.setting(libc::PR_SET_CHILD_SUBREAPER) != 0);
        for child in self.table().children_of(self.id) {
            child.relations.parent.set(reaper.as_ref().map_or(INIT, |reaper| reaper.id));
            child.relations.parent_thread.set(child.relations.parent.get());
            child.relations.exit_signal.set(SIGCHLD);
            match child.exit_status.get() {
                Some(status) => child.report(StateChange::Ended(status)),
                None => child.send_parent_death_signal(self),
            }
            if self.is_in_other_group_of_session(&child) {
                child.hang_up_if_orphaned();
            }
        }
        // It may also have been the last member of its own group with a parent outside.
        if self.parent().is_some_and(|parent| parent.is_in_other_group_of_session(self)) {
            self.hang_up_if_orphaned();
        }
    }

    /// If it was created by vfork(2), lets its suspended parent run again.
    pub(super) fn release_parent(&self) {
        self.relations.suspends_parent.set(false);
        announce(&self.relations.changed, ANY);
    }
}

impl Thread {
    /// The processes whose parent is this thread.
    pub(crate) fn children(&self) -> Vec<Rc<Process>> {
        let mut children = self.process.table().children_of(self.process.id);
        children.retain(|child| child.relations.parent_thread.get() == self.id);
        children
    }

    /// Gives its children to another thread of its process, because it ends. They get their parent-death signal
    /// although the process lives on, which surprises the programs that start children from a pool of threads.
    pub(super) fn hand_over_children(&self, heir: i32) {
        for child in self.children() {
            child.relations.parent_thread.set(heir);
            child.send_parent_death_signal(&self.process);
        }
    }

    /// Waits while the child of a vfork(2) uses the thread's stack. No handler may run meanwhile.
    pub(crate) async fn wait_for_vfork(&self, child: &Process) {
        poll_fn(|cx| {
            if !child.relations.suspends_parent.get() || self.process.is_dying() {
                return Poll::Ready(());
            }
            child.relations.changed.sleep(ANY, cx.waker());
            Poll::Pending
        })
        .await;
    }
}
