//! The events of the scheduler and of workers. Each replica of the scheduler reports those that have an index.

use seedbed::{NodeId, event};

use crate::JobId;
use crate::scheduler::Reason;

event! {
    /// The scheduler has accepted a job.
    "mapreduce.submitted" => pub struct Submitted {
        /// The entry of the scheduler's log.
        pub index: u64,
    }

    /// The scheduler has given a task to a worker. The wait for a straggler begins here.
    "mapreduce.started" => pub struct Started {
        /// The entry of the scheduler's log.
        pub index: u64,
        /// The job.
        pub job: JobId,
        /// Whether it is a map task.
        pub is_map: bool,
        /// The number of the task.
        pub task: u32,
        /// The number of the attempt.
        pub attempt: u32,
        /// The worker.
        pub worker: NodeId,
        /// Why there is another attempt.
        pub reason: Reason,
    }

    /// The scheduler has a heartbeat of a worker, and waits for `heartbeat_timeout` before the worker counts as failed.
    /// The worker reports this when it has the reply.
    "mapreduce.heard" => pub struct Heard {
        /// Whether the worker has a task.
        pub is_working: bool,
    }

    /// An attempt is committed: its output is the task's.
    "mapreduce.committed" => pub struct Committed {
        /// The entry of the scheduler's log.
        pub index: u64,
        /// The job.
        pub job: JobId,
        /// Whether it is a map task.
        pub is_map: bool,
        /// The number of the task.
        pub task: u32,
        /// The number of the attempt.
        pub attempt: u32,
    }

    /// A bad record is skipped from now on.
    "mapreduce.skipped" => pub struct Skipped {
        /// The entry of the scheduler's log.
        pub index: u64,
        /// The job.
        pub job: JobId,
        /// The map task.
        pub task: u32,
        /// Where the record begins in its file.
        pub offset: u64,
    }

    /// A job is done, and its output is there.
    "mapreduce.finished" => pub struct Finished {
        /// The entry of the scheduler's log.
        pub index: u64,
        /// The job.
        pub job: JobId,
    }

    /// A worker has run a data-local map task: the split is on its own disk.
    "mapreduce.mapped_locally" => pub struct MappedLocally {
        /// The job.
        pub job: JobId,
        /// The map task.
        pub task: u32,
    }

    /// A worker has run a map task whose split is elsewhere.
    "mapreduce.mapped" => pub struct Mapped {
        /// The job.
        pub job: JobId,
        /// The map task.
        pub task: u32,
    }

    /// The shuffle: a reduce task has fetched the output of a map task.
    "mapreduce.fetched" => pub struct Fetched {
        /// The job.
        pub job: JobId,
        /// The map task.
        pub task: u32,
        /// The attempt.
        pub attempt: u32,
    }

    /// The output of a reduce task has its final name.
    "mapreduce.renamed" => pub struct Renamed {
        /// The job.
        pub job: JobId,
        /// The reduce task.
        pub task: u32,
        /// The attempt.
        pub attempt: u32,
    }
}
