//! MapReduce on a distributed file system.
//!
//! A *job* is a map and a reduce function over lines of text ([`job::Job`]). Its input is in files of [`dfs`]. Each
//! chunk is a *split*, which a *map task* turns into intermediate key/value pairs. In the *shuffle* each *reduce task*
//! fetches its partition of those, and then writes one file. The *scheduler*, the paper's master, assigns tasks to
//! *workers* ([`scheduler`]). It is a replicated state machine, so a new leader goes on where the last one was.
//!
//! # A job of your own
//!
//! A job is a value that implements [`job::Job`]. [`jobs`] has some, and the list by which workers find them. This one
//! tells for each word the longest line that it is in:
//!
//! ```
//! use mapreduce::job::{BadRecord, Job, Pairs, Record, sequential};
//!
//! struct LongestLine;
//!
//! impl Job for LongestLine {
//!     fn map(&self, record: &Record, pairs: &mut Pairs) -> Result<(), BadRecord> {
//!         record.line.split_whitespace().for_each(|word| pairs.add(word, record.line));
//!         Ok(())
//!     }
//!
//!     fn reduce(&self, key: &str, values: &[String], line: &mut dyn FnMut(String)) {
//!         let longest = values.iter().max_by_key(|value| value.len());
//!         line(format!("{key}: {}", longest.map_or("", String::as_str)));
//!     }
//! }
//!
//! // What the job does on one machine.
//! let input = [("a".to_owned(), "to be\nor not to be\n".to_owned())];
//! assert!(sequential(&LongestLine, &input, 1)[0].contains("be: or not to be\n"));
//! ```
//!
//! With a line in [`jobs::JOBS`] the system can run it. `scenarios/mapreduce/join.toml` names its job with
//! `args = { job = "join" }`, and `cargo dst sweep scenarios/mapreduce/join.toml --seeds 100` runs it while machines
//! fail. The output is compared with that of one machine.
//!
//! By default, simulations make the input of lines of a few words. A job that reads other lines draws its own: see
//! [`job::Job::sample`] and [`jobs::Join`].
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | The output of a job equals that of a sequential execution, byte for byte | [`SameAsSequential`](testing::checks::SameAsSequential) | `crashes` |
//! | Each task is committed by one attempt, whose output alone becomes visible | [`CommittedOnce`](testing::checks::CommittedOnce) | `late-workers` |
//! | A reduce task uses the output of committed map tasks only | [`CommittedOnce`](testing::checks::CommittedOnce) | `late-workers` |
//! | A worker gets a map task whose split is on its own disk before any other | [`Locality`](testing::checks::Locality) | `no-failure` |
//! | The output of a map task survives a crash of its worker, until the job is finished | [`OutputsStay`](testing::checks::OutputsStay) | `power-loss` |
//! | A worker that is no chunkserver may return with an empty disk, or with an earlier copy of it | [`SameAsSequential`](testing::checks::SameAsSequential) | `lost-outputs`, `restored-disks` |
//! | The scheduler restores all jobs, tasks and attempts from its disk | `same-state`, which compares the whole state | `schedulers` |
//! | Without a failure or a straggler no task runs twice | `[expect]` | `no-failure` |
//! | A second attempt begins only as the backup task of a straggler, on another worker, and never after the output is in the file system | `always!` in [`scheduler`] | `stragglers` |
//! | With backup tasks, a job does not wait for a slow worker, nor for the map outputs on its disk | `[[expect.window]]` | `slow-worker` |
//! | A finished job stays known, and its intermediate files are deleted | `always!` in [`client`], and [`workload::last`](testing::workload::last) | `late-losses` |
//! | A submission is one job, however often it is sent, and no job writes over the output of an earlier one | `always!` in [`workload`](testing::workload) | `same-output-swarm` |
//! | A job whose submission is reported as failed never begins | `always!` in [`workload::last`](testing::workload::last) | `lost-answers` |
//! | After the faults are healed, every job ends | [`workload::last`](testing::workload::last), the final workload | `dead-worker` |
//!
//! # Where tasks run
//!
//! A worker gets a map task whose split is on its own disk, if there is one, and reads it there. Reports have the share
//! of such tasks as `locality`: the part of the input that needs no network (section 3.4 of the paper).
//!
//! # Fault tolerance
//!
//! - Each *attempt* of a task has a number, and the scheduler's log says which one is committed. A map task's
//!   intermediate file stays on the worker's disk. A reduce task writes a temporary file in `.attempts`, which the
//!   scheduler's leader renames atomically ([`commit`]). Files of other attempts are deleted when the job is finished.
//! - A worker whose heartbeats time out counts as failed. Its tasks are re-executed, also its completed map tasks.
//! - When no other task is left, a worker gets a *backup task* for a *straggler* (section 3.6 of the paper).
//! - With backup tasks, a job *blacklists* a worker whose map tasks take twice as long as those of the others, or that
//!   leaves a fetch unanswered for `straggler_delay`. The worker gets no more tasks of that job, and others repeat its
//!   map tasks. At most a quarter of the workers, rounded up, are blacklisted. A failed map attempt clears the list.
//! - A *bad record*, on which a job has failed twice, is skipped (section 4.6).
//!
//! # Limits
//!
//! - A job whose input is deleted never ends. Other jobs come before it.
//! - Workers are compared by the duration of their tasks, so one that gets only expensive splits may count as slow.
//! - The scheduler remembers each job, with some bytes for each of its tasks.
//! - A file that somebody else puts into the output directory of a running job, under the name of an output, stays
//!   there instead of that output.
//!
//! # Sources
//!
//! Dean and Ghemawat, "MapReduce: Simplified Data Processing on Large Clusters", OSDI 2004; Zaharia et al., "Improving
//! MapReduce Performance in Heterogeneous Environments" (the LATE scheduler), OSDI 2008.

pub mod client;
pub mod commit;
pub mod events;
mod input;
mod intermediate;
pub mod job;
pub mod jobs;
pub mod messages;
mod notes;
mod params;
pub mod scheduler;
pub mod server;
mod system;
#[cfg(not(seedbed_real))]
pub mod testing;
pub mod worker;

pub use params::Params;
pub use system::MapReduce;
#[cfg(not(seedbed_real))]
pub use testing::system;

/// The number of a job: the entry of the scheduler's log that submitted it.
pub type JobId = u64;
