//! The commands and queries of the scheduler, and its replies.

use std::time::Duration;

use seedbed::NodeId;
use seedbed::collections::Set;
use serde::{Deserialize, Serialize};

use crate::JobId;
use crate::job::Counters;

/// The scheduler's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Policy {
    /// The heartbeat timeout, after which a worker counts as failed.
    pub silence: Duration,
    /// A task that takes this percentage of the mean time is a straggler, and gets a backup task; 0 is never.
    pub straggler_percent: u32,
    /// But not before this time.
    pub straggler_least: Duration,
}

/// A part of the input: a chunk of a file.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Split {
    /// The file.
    pub file: String,
    /// The length of the file.
    pub len: u64,
    /// The number of the chunk.
    pub nth: u32,
    /// Machines that have it.
    pub hosts: Vec<NodeId>,
}

/// What a job is to do.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Spec {
    /// The name of the job: see [`crate::jobs`].
    pub job: String,
    /// Its argument.
    pub argument: String,
    /// The input, in order: a map task for each split.
    pub splits: Vec<Split>,
    /// The number of reduce tasks, and of files in the output.
    pub reduces: u32,
    /// The directory of the output.
    pub output: String,
    /// How many jobs were finished before the directory was found free.
    pub finished: u64,
}

/// A task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TaskId {
    /// Its job.
    pub job: JobId,
    /// Whether it is a map task.
    pub is_map: bool,
    /// Its number among those of its kind.
    pub nth: u32,
}

/// An attempt to do a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Attempt {
    /// The task.
    pub task: TaskId,
    /// The number of the attempt, from 1.
    pub number: u32,
}

/// Why a task is given to a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reason {
    /// It has not been tried yet.
    First,
    /// Re-execution: earlier attempts have failed, or their output is lost.
    Again,
    /// A backup task: another attempt is a straggler, or its output is on a slow worker.
    Backup,
}

/// What changes the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Begins a job: [`Reply::Submitted`], or [`Reply::Taken`].
    Submit(Spec),
    /// A worker has booted: [`Reply::Incarnation`].
    Register,
    /// A worker's heartbeat: [`Reply::Instruction`].
    Report {
        /// The worker.
        worker: NodeId,
        /// The number of the report, greater than all before.
        number: u64,
        /// What it works on.
        attempt: Option<Attempt>,
    },
    /// A worker has done a task: [`Reply::Done`].
    Complete(NodeId, Attempt, Counters),
    /// An attempt has failed, with the offset of the bad record if there was one: [`Reply::Done`].
    Fail(Attempt, Option<u64>),
    /// The output of a map task cannot be fetched: [`Reply::Done`].
    Lost(Attempt),
    /// A worker is slow to serve its map outputs of a job: [`Reply::Blacklisted`], or [`Reply::Done`] if the reduce
    /// task must wait for it.
    Slow(JobId, NodeId),
    /// The output of a reduce task has its final name: [`Reply::Done`].
    Renamed(TaskId),
}

/// The reply to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// Done.
    Done,
    /// A number that is higher than any that was given out before.
    Incarnation(u64),
    /// The number of the job.
    Submitted(JobId),
    /// Another job writes its output there.
    Taken,
    /// Other workers will repeat the map tasks of the slow one.
    Blacklisted,
    /// What the worker is to do.
    Instruction(Instruction),
}

/// What a worker is to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Instruction {
    /// To go on, or to wait.
    Continue,
    /// Nothing: the report is older than another one.
    Stale,
    /// To stop: somebody else has done the task.
    Stop,
    /// A map task: the split, and the records to skip.
    Map(Attempt, Work, Split, Set<u64>),
    /// A reduce task: see [`Query::Outputs`].
    Reduce(Attempt, Work),
}

/// What tasks of a job have in common.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Work {
    /// The name of the job.
    pub job: String,
    /// Its argument.
    pub argument: String,
    /// The number of reduce tasks.
    pub reduces: u32,
}

/// A query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// How far a job is: [`Answer::Status`].
    Status(JobId),
    /// Where the outputs of map tasks are: [`Answer::Outputs`].
    Outputs(JobId),
    /// Reduce tasks that are done and whose output does not have its final name: [`Answer::ToRename`].
    ToRename,
    /// How many jobs there are: [`Answer::Jobs`].
    Jobs,
}

/// The answer to a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// None if there is no such job.
    Status(Option<Status>),
    /// For each map task the attempt that has done it, and the worker; none for those to be done.
    Outputs(Vec<Option<(u32, NodeId)>>),
    /// The attempts, with the directories of their outputs.
    ToRename(Vec<(Attempt, String)>),
    /// How many are finished, and how many are not.
    Jobs(u64, u64),
}

/// The progress of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// How many map tasks are done, and how many there are.
    pub maps: (u32, u32),
    /// The same of reduce tasks.
    pub reduces: (u32, u32),
    /// Whether all of the output is there.
    pub is_finished: bool,
    /// What the tasks have counted.
    pub counters: Counters,
}
