//! Tasks: spawning and aborting, and the running task.

use std::any::Any;
use std::future::Future;
use std::future::poll_fn;
use std::panic::Location;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Poll, Waker};

use check::sort;

use super::Kernel;
use crate::base::NodeId;
use crate::base::slab::Id;

/// A future that the kernel can poll.
pub type BoxFuture = Pin<Box<dyn Future<Output = ()>>>;

pub(crate) type TaskId = Id<Task>;

/// The running task, set during one poll or one destructor.
#[derive(Clone, Copy, Debug)]
pub struct Current {
    pub node: NodeId,
    pub incarnation: u32,
    pub task: TaskId,
    /// False once the incarnation has crashed: from then on the running code has no effect.
    pub alive: bool,
}

impl Current {
    /// The test driver, between polls.
    pub(crate) const HOST: Current = Current { node: NodeId::HOST, incarnation: 0, task: TaskId::NONE, alive: false };
}

/// A value whose destructor may be code under test. Its drop is deferred until the kernel is no longer borrowed.
pub enum DeferredDrop {
    Future(Current, BoxFuture),
    Waker(Waker),
    /// A foreign waker that is woken as it is dropped.
    Wake(Waker),
    Local(Current, Rc<dyn Any>),
}

pub struct Task {
    pub node: NodeId,
    pub incarnation: u32,
    /// Its number among the tasks of its incarnation, from 1.
    pub ordinal: u32,
    /// Node, incarnation and ordinal in one number: the task's identity in draws and in the digest.
    pub entity: u64,
    pub spawned_at: &'static Location<'static>,
    /// Whether the simulator started it, as a server's main function or a client's workload. `spawned_at` is then a
    /// line of the simulator, which means nothing to the user.
    pub is_main: bool,
    /// Absent while the task is being polled.
    pub future: Option<BoxFuture>,
    /// Whether the task is in a run queue, or its wake is scheduled. Further wakes have no effect.
    pub scheduled: bool,
    /// Whether the task was woken while its CPU was busy, and only jitter delays it.
    pub held_back: bool,
    pub aborted: bool,
    /// The number of wakes so far: the index of the next scheduling draw.
    pub wakes: u64,
    /// The number of time slices so far, if it is a thread.
    pub slices: u32,
    /// Its priority under [`Policy::Pct`](super::Policy::Pct), once a change point has lowered it.
    pub lowered: Option<u32>,
}

impl Kernel {
    /// The node whose code is running. Panics in the driver.
    #[track_caller]
    #[inline]
    pub fn here(&self) -> NodeId {
        if self.current.node == NodeId::HOST {
            panic!("seedbed: called by the test driver, outside of any node; call it from a node's task");
        }
        self.current.node
    }

    /// Starts a task on the running node. On a crashed node the future is only dropped.
    pub(crate) fn spawn(&mut self, future: BoxFuture, spawned_at: &'static Location<'static>) -> Option<TaskId> {
        let node = self.here();
        if !self.current.alive {
            self.deferred_drops.push(DeferredDrop::Future(self.current, future));
            return None;
        }
        let is_main = false;
        Some(self.start_task(node, future, spawned_at, is_main))
    }

    /// Starts a task on a node that is up, from outside of the node.
    pub(crate) fn spawn_on(
        &mut self,
        node: NodeId,
        future: BoxFuture,
        spawned_at: &'static Location<'static>,
    ) -> TaskId {
        let is_main = true;
        self.start_task(node, future, spawned_at, is_main)
    }

    fn start_task(
        &mut self,
        node: NodeId,
        future: BoxFuture,
        spawned_at: &'static Location<'static>,
        is_main: bool,
    ) -> TaskId {
        let owner = &mut self.cpus[node.index()];
        owner.spawned += 1;
        let task = Task {
            node,
            incarnation: owner.incarnation,
            ordinal: owner.spawned,
            entity: u64::from(node.0) << 48 | u64::from(owner.incarnation & 0xFFFF) << 32 | u64::from(owner.spawned),
            spawned_at,
            is_main,
            future: Some(future),
            scheduled: false,
            held_back: false,
            aborted: false,
            wakes: 0,
            slices: 0,
            lowered: None,
        };
        let id = self.tasks.insert(task);
        self.wake(id);
        id
    }

    /// Aborts a task: its future is dropped as soon as it is not being polled.
    pub(crate) fn abort(&mut self, id: TaskId) {
        let Some(task) = self.tasks.get_mut(id) else { return };
        task.aborted = true;
        if let Some(future) = task.future.take() {
            let owner = Current { node: task.node, incarnation: task.incarnation, task: id, alive: true };
            self.tasks.remove(id);
            self.deferred_drops.push(DeferredDrop::Future(owner, future));
        }
    }

    /// Removes a task whose poll has panicked. Unwinding has dropped its future.
    pub(crate) fn remove_task(&mut self, id: TaskId) {
        self.tasks.remove(id);
    }

    /// How a message refers to a task, such as `the task spawned at src/server.rs:12:5`; `None` once it has ended.
    pub(crate) fn describe_task(&self, id: TaskId) -> Option<String> {
        let task = self.tasks.get(id)?;
        if task.is_main {
            return Some("its main task".to_owned());
        }
        Some(format!("the task spawned at {}", task.spawned_at))
    }

    /// Whether a task has not ended.
    pub(crate) fn has_task(&self, id: TaskId) -> bool {
        self.tasks.contains(id)
    }

    /// The number of tasks, for leak checks.
    pub(crate) fn live_tasks(&self) -> usize {
        self.tasks.len()
    }

    /// Suspends the present tasks of a node until [`Kernel::release_tasks`]. They keep what they own, such as their
    /// connections. Unlike in a pause, tasks that are spawned later can run.
    pub fn hold_tasks(&mut self, node: NodeId) {
        let is_held = self.cpus[node.index()].is_held.clone();
        is_held.set(true);
        for id in self.tasks_of(node) {
            let task = self.tasks.get_mut(id).expect("the task was just listed");
            let Some(future) = task.future.take() else { continue };
            let is_held = is_held.clone();
            task.future = Some(Box::pin(async move {
                poll_fn(|_| if is_held.get() { Poll::Pending } else { Poll::Ready(()) }).await;
                future.await;
            }));
        }
    }

    /// Lets the tasks of [`Kernel::hold_tasks`] go on. All are woken, since they may have missed a wake.
    pub fn release_tasks(&mut self, node: NodeId) {
        self.cpus[node.index()].is_held.set(false);
        for id in self.tasks_of(node) {
            self.wake(id);
        }
    }

    /// One line for each task of a node.
    pub fn describe_tasks(&self, node: NodeId) -> String {
        let tasks = self.tasks_of(node).into_iter().filter_map(|id| self.tasks.get(id));
        let describe = |task: &Task| format!("task {}, spawned at {}\n", task.ordinal, task.spawned_at);
        tasks.map(describe).collect()
    }

    /// The tasks of `node`, in spawn order.
    pub fn tasks_of(&self, node: NodeId) -> Vec<TaskId> {
        let of_node = self.tasks.iter().filter(|(_, task)| task.node == node);
        let mut found: Vec<(u32, TaskId)> = of_node.map(|(id, task)| (task.ordinal, id)).collect();
        sort::by_key(&mut found, |&(ordinal, _)| ordinal);
        found.into_iter().map(|(_, id)| id).collect()
    }
}
