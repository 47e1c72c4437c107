//! The scheduler, the paper's master: it tracks tasks, their attempts, and workers. A replicated state machine.
//!
//! Workers send heartbeats, and the reply may assign a task. So the scheduler decides only while it applies an entry.

mod commands;
mod stragglers;

use std::hash::{Hash, Hasher};
use std::time::Duration;

pub use commands::{
    Answer, Attempt, Command, Instruction, Policy, Query, Reason, Reply, Spec, Split, Status, TaskId, Work,
};
use kit::session::{Latest, Seen};
use rsm::{At, StateMachine};
use seedbed::collections::{Map, Set};
use seedbed::event::note;
use seedbed::{NodeId, always, observe, planted, reachable, sometimes};
use serde::{Deserialize, Serialize};
use stragglers::Times;

use crate::JobId;
use crate::events::{Committed, Finished, Skipped, Started, Submitted};
use crate::job::Counters;
use crate::notes::Hosts;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Task {
    /// The attempts under way: number, worker, and since when.
    running: Vec<(u32, NodeId, Duration)>,
    /// The committed attempt.
    done: Option<Done>,
    /// How many attempts there were.
    attempts: u32,
    /// The counters of the last committed attempt.
    counters: Counters,
    /// The attempts that have failed on each record.
    failures: Map<u64, Set<u32>>,
    is_renamed: bool,
}

impl Task {
    /// Whether it must be executed or re-executed. A failed worker's map output is lost; its reduce output is in the
    /// file system.
    fn is_open(&self, is_map: bool, live: &Set<NodeId>) -> bool {
        self.done.as_ref().is_none_or(|done| is_map && !live.contains(&done.worker))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Done {
    attempt: u32,
    worker: NodeId,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct JobState {
    spec: Spec,
    maps: Vec<Task>,
    reduces: Vec<Task>,
    /// How many tasks are done, and how long they took together.
    took: Times,
    /// The number of consecutive failed attempts, not counting bad records.
    failures: u32,
    /// How long the map attempts of each worker took.
    map_times: Map<NodeId, Times>,
    /// The workers from which a fetch was overdue.
    slow_to_serve: Set<NodeId>,
    /// The workers that were too slow for this job: see `stragglers`.
    blacklist: Set<NodeId>,
    /// Its place in the order in which jobs have finished, from 1.
    finished: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Worker {
    until: Duration,
    latest: Option<Latest<Instruction>>,
}

impl Hash for Worker {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Worker { until, latest } = self;
        (until, latest.is_some()).hash(state);
    }
}

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Scheduler {
    policy: Policy,
    jobs: Map<JobId, JobState>,
    workers: Map<NodeId, Worker>,
}

/// After so many consecutive failed attempts a job's priority drops.
const DEMOTE_AFTER: u32 = 10;

/// A record that has made so many attempts fail is skipped.
const SKIP_AFTER: usize = 2;

impl StateMachine for Scheduler {
    type Command = Command;
    type Reply = Reply;
    type Query = Query;
    type Answer = Answer;

    fn apply(&mut self, at: &At, command: Command) -> Reply {
        match command {
            Command::Submit(spec) => {
                let is_taken = |job: &JobState| {
                    let mut is_later = job.finished.is_none_or(|nth| nth > spec.finished);
                    if is_later && planted!("mapreduce.output-shared") {
                        is_later = job.finished.is_none();
                    }
                    is_later && job.spec.output == spec.output
                };
                if self.jobs.values().any(is_taken) {
                    return Reply::Taken;
                }
                note(Hosts(at.index, spec.splits.iter().map(|split| split.hosts.clone()).collect()));
                let maps = vec![Task::default(); spec.splits.len()];
                let reduces = vec![Task::default(); spec.reduces as usize];
                let job = JobState {
                    spec,
                    maps,
                    reduces,
                    took: Default::default(),
                    failures: 0,
                    map_times: Map::new(),
                    slow_to_serve: Set::new(),
                    blacklist: Set::new(),
                    finished: None,
                };
                self.jobs.insert(at.index, job);
                observe!(Submitted { index: at.index });
                return Reply::Submitted(at.index);
            }
            Command::Register => return Reply::Incarnation(at.index),
            Command::Report { worker, number, attempt } => {
                return Reply::Instruction(self.report(at, worker, number, attempt));
            }
            Command::Complete(worker, attempt, counters) => self.complete(at, worker, attempt, counters),
            Command::Fail(attempt, record) => self.fail(at, attempt, record),
            Command::Lost(_) if planted!("mapreduce.lost-outputs-ignored") => {}
            Command::Lost(Attempt { task, number }) => {
                // When all reduce tasks are done, an attempt that is late may still look for outputs. Nobody needs
                // them.
                let is_reduced = |job: &JobState| job.reduces.iter().all(|task| task.done.is_some());
                let is_needed = !self.jobs.get(&task.job).is_some_and(is_reduced);
                let task = self.task(task).filter(|_| is_needed);
                let is_done = |task: &&mut Task| task.done.as_ref().is_some_and(|done| done.attempt == number);
                if let Some(task) = task.filter(is_done) {
                    reachable!("mapreduce: the output of a map task is lost");
                    task.done = None;
                }
            }
            Command::Slow(job, worker) => {
                let live = self.live(at);
                let Some(job) = self.jobs.get_mut(&job) else { return Reply::Done };
                job.slow_to_serve.insert(worker);
                job.avoid(worker, &live);
                if !job.usable(&live).contains(&worker) {
                    return Reply::Blacklisted;
                }
            }
            Command::Renamed(task) => {
                if let Some(task) = self.task(task) {
                    task.is_renamed = true;
                }
                let finished = self.finished();
                let job = self.jobs.get_mut(&task.job).filter(|job| job.finished.is_none());
                if let Some(job) = job.filter(|job| job.reduces.iter().all(|task| task.is_renamed)) {
                    job.finished = Some(finished + 1);
                    job.spec.splits.clear();
                    observe!(Finished { index: at.index, job: task.job });
                }
            }
        }
        Reply::Done
    }

    fn query(&self, query: &Query) -> Answer {
        match query {
            Query::Status(job) => Answer::Status(self.jobs.get(job).map(JobState::status)),
            Query::Outputs(job) => {
                let maps = self.jobs.get(job).map_or(&[][..], |job| &job.maps);
                let done = |task: &Task| task.done.as_ref().map(|done| (done.attempt, done.worker));
                Answer::Outputs(maps.iter().map(done).collect())
            }
            Query::ToRename => {
                let to_rename = self.jobs.iter().flat_map(|(id, job)| job.to_rename(*id));
                Answer::ToRename(to_rename.collect())
            }
            Query::Jobs => Answer::Jobs(self.finished(), self.jobs.len() as u64 - self.finished()),
        }
    }

    fn digest(&self) -> u64 {
        rsm::digest_of(self)
    }
}

impl JobState {
    fn status(&self) -> Status {
        let is_finished = self.finished.is_some();
        let progress = |tasks: &[Task]| {
            // An output may have been lost after the last reduce task had read it.
            let done = tasks.iter().filter(|task| is_finished || task.done.is_some()).count();
            (done as u32, tasks.len() as u32)
        };
        let mut counters = Counters::new();
        for (name, count) in self.maps.iter().flat_map(|task| &task.counters) {
            *counters.entry(name.clone()).or_default() += count;
        }
        let maps = progress(&self.maps);
        let reduces = progress(&self.reduces);
        Status { maps, reduces, is_finished, counters }
    }

    fn to_rename(&self, id: JobId) -> impl Iterator<Item = (Attempt, String)> {
        let tasks = (0..).zip(&self.reduces).filter(|(_, task)| !task.is_renamed);
        tasks.filter_map(move |(nth, task)| {
            let task_id = TaskId { job: id, is_map: false, nth };
            let mut number = task.done.as_ref()?.attempt;
            if planted!("mapreduce.newest-attempt-named") {
                number = task.attempts;
            }
            Some((Attempt { task: task_id, number }, self.spec.output.clone()))
        })
    }

    fn work(&self) -> Work {
        let Spec { job, argument, reduces, .. } = self.spec.clone();
        Work { job, argument, reduces }
    }
}

impl Scheduler {
    /// A scheduler without jobs.
    pub fn new(policy: Policy) -> Scheduler {
        Scheduler { policy, jobs: Map::new(), workers: Map::new() }
    }

    /// Whether all of a job's output is there.
    pub(super) fn is_finished(&self, job: JobId) -> bool {
        self.jobs.get(&job).is_some_and(|job| job.finished.is_some())
    }

    /// How many jobs are finished.
    fn finished(&self) -> u64 {
        self.jobs.values().filter(|job| job.finished.is_some()).count() as u64
    }

    /// The workers whose heartbeats have not timed out.
    fn live(&self, at: &At) -> Set<NodeId> {
        self.workers.iter().filter(|(_, worker)| at.now < worker.until).map(|(id, _)| *id).collect()
    }

    fn task(&mut self, id: TaskId) -> Option<&mut Task> {
        let job = self.jobs.get_mut(&id.job)?;
        let tasks = if id.is_map { &mut job.maps } else { &mut job.reduces };
        tasks.get_mut(id.nth as usize)
    }

    fn report(&mut self, at: &At, worker: NodeId, number: u64, attempt: Option<Attempt>) -> Instruction {
        let known = self.workers.entry(worker).or_default();
        match Latest::seen(known.latest.as_ref(), number) {
            Seen::Answered(instruction) => return instruction.clone(),
            Seen::Stale => return Instruction::Stale,
            Seen::New => known.until = at.now + self.policy.silence,
        }
        let live = self.live(at);
        for (id, job) in self.jobs.iter_mut().filter(|(_, job)| job.finished.is_none()) {
            for (is_map, tasks) in [(true, &mut job.maps), (false, &mut job.reduces)] {
                for (nth, task) in (0..).zip(tasks) {
                    let is_running = |(number, by, _): &(u32, NodeId, Duration)| {
                        let this = Attempt { task: TaskId { job: *id, is_map, nth }, number: *number };
                        sometimes!(!live.contains(by), "mapreduce: the heartbeats of a worker with a task time out");
                        // A worker that does not know of a task has crashed, or never heard of it.
                        live.contains(by) && (*by != worker || attempt == Some(this))
                    };
                    task.running.retain(is_running);
                }
            }
        }
        let instruction = match attempt {
            None => self.assign(at, worker, &live),
            Some(Attempt { task, number }) => {
                let usable = self.jobs.get(&task.job).map(|job| job.usable(&live)).unwrap_or_default();
                let is_open = |open: &&mut Task| open.is_open(task.is_map, &usable);
                match self.task(task).filter(is_open) {
                    Some(task) => {
                        // The worker was wrongly declared failed.
                        if !task.running.iter().any(|(running, ..)| *running == number) {
                            reachable!("mapreduce: a worker that counted as failed goes on");
                            task.running.push((number, worker, at.now));
                        }
                        Instruction::Continue
                    }
                    None => Instruction::Stop,
                }
            }
        };
        self.workers.get_mut(&worker).expect("it has reported").latest = Some(Latest::new(number, instruction.clone()));
        instruction
    }

    /// Finds a task for a worker that has none.
    fn assign(&mut self, at: &At, worker: NodeId, live: &Set<NodeId>) -> Instruction {
        let mut jobs: Vec<_> = self.jobs.iter_mut().filter(|(_, job)| job.finished.is_none()).collect();
        // A job that always fails must not starve the others.
        jobs.sort_by_key(|(_, job)| job.failures / DEMOTE_AFTER);
        for (id, job) in jobs {
            let usable = &job.usable(live);
            if !usable.contains(&worker) || job.reduces.iter().all(|task| task.done.is_some()) {
                continue;
            }
            let is_there = |task: &Task| !task.is_open(true, usable);
            let is_idle = |task: &Task| task.running.is_empty() && !is_there(task);
            let is_local = |nth: usize| {
                if planted!("mapreduce.locality-ignored") {
                    return false;
                }
                job.spec.splits[nth].hosts.contains(&worker)
            };
            let idle = (0..job.maps.len()).filter(|nth| is_idle(&job.maps[*nth]));
            let map = idle.min_by_key(|nth| (!is_local(*nth), *nth));
            let all_mapped = job.maps.iter().all(is_there);
            let is_left = |task: &Task| task.running.is_empty() && task.is_open(false, usable);
            let reduce = || job.reduces.iter().position(is_left).filter(|_| all_mapped);
            let found = map.map(|nth| (true, nth)).or_else(|| reduce().map(|nth| (false, nth)));
            let backup = || job.straggler(at.now, worker, &self.policy, usable).map(|found| (found, true));
            let Some(((is_map, nth), is_backup)) = found.map(|found| (found, false)).or_else(backup) else { continue };
            let task = if is_map { &mut job.maps[nth] } else { &mut job.reduces[nth] };
            let is_on_slow_worker = task.done.as_ref().is_some_and(|done| live.contains(&done.worker));
            let reason = match task.attempts {
                0 => Reason::First,
                _ if is_backup || is_on_slow_worker => Reason::Backup,
                _ => Reason::Again,
            };
            let others = task.running.len();
            sometimes!(is_backup, "mapreduce: the wait for a straggler expires");
            sometimes!(
                task.done.is_some() && !is_on_slow_worker,
                "mapreduce: a map task runs again, since its worker has timed out"
            );
            let is_elsewhere = task.running.iter().all(|(_, by, _)| *by != worker);
            let is_needed = others == usize::from(is_backup) && is_elsewhere && (is_map || task.done.is_none());
            always!(
                is_needed,
                "mapreduce.no-needless-attempts",
                task = nth,
                job = id,
                "gives task {nth} of job {id} to {}, although it is done or has {others} attempts",
                worker.name()
            );
            task.attempts += 1;
            let number = task.attempts;
            task.running.push((number, worker, at.now));
            let tasks = if is_map { &job.maps } else { &job.reduces };
            let at_once = tasks.iter().flat_map(|task| &task.running).any(|(_, by, _)| *by != worker);
            sometimes!(at_once && is_map, "mapreduce: map tasks run at the same time");
            sometimes!(at_once && !is_map, "mapreduce: reduce tasks run at the same time");
            let task = &tasks[nth];
            let skipped =
                task.failures.iter().filter(|(_, failures)| failures.len() >= SKIP_AFTER).map(|(at, _)| *at).collect();
            observe!(Started { index: at.index, job: *id, is_map, task: nth as u32, attempt: number, worker, reason });
            let attempt = Attempt { task: TaskId { job: *id, is_map, nth: nth as u32 }, number };
            return match is_map {
                true => Instruction::Map(attempt, job.work(), job.spec.splits[nth].clone(), skipped),
                false => Instruction::Reduce(attempt, job.work()),
            };
        }
        Instruction::Continue
    }

    fn complete(&mut self, at: &At, worker: NodeId, Attempt { task: id, number }: Attempt, counters: Counters) {
        let live = self.live(at);
        let Some(job) = self.jobs.get_mut(&id.job) else { return };
        if id.is_map {
            job.time_map(id.nth as usize, number, at.now);
            job.avoid_slow_workers(&self.policy, &live);
        }
        let usable = job.usable(&live);
        let Some(task) = self.task(id) else { return };
        let since = task.running.iter().find(|(running, ..)| *running == number).map(|(.., since)| *since);
        task.running.retain(|(running, ..)| *running != number);
        let is_kept = |done: &Done| !id.is_map || usable.contains(&done.worker);
        let mut is_there = task.done.as_ref().is_some_and(is_kept);
        if planted!("mapreduce.dead-workers-trusted") {
            is_there = task.done.is_some();
        }
        if is_there && planted!("mapreduce.both-attempts-committed") {
            is_there = false;
        }
        if is_there {
            reachable!("mapreduce: a second attempt completes a task");
            let is_done = task.done.as_ref().is_some_and(is_kept) || !usable.contains(&worker);
            always!(
                is_done,
                "mapreduce.work-counts",
                task = id.nth,
                job = id.job,
                "discards attempt {number} of task {} by {}, although the committed output is on the failed {}",
                id.nth,
                worker.name(),
                task.done.as_ref().unwrap().worker.name()
            );
            return;
        }
        task.done = Some(Done { attempt: number, worker });
        if !planted!("mapreduce.counters-added-again") {
            task.counters.clear();
        }
        for (name, count) in counters {
            *task.counters.entry(name).or_default() += count;
        }
        if !id.is_map {
            task.running.clear();
        }
        observe!(Committed { index: at.index, job: id.job, is_map: id.is_map, task: id.nth, attempt: number });
        if let Some((since, job)) = since.zip(self.jobs.get_mut(&id.job)) {
            job.failures = 0;
            job.took.record(at.now.saturating_sub(since));
        }
    }

    fn fail(&mut self, at: &At, Attempt { task: id, number }: Attempt, record: Option<u64>) {
        let Some(task) = self.task(id) else { return };
        task.running.retain(|(running, ..)| *running != number);
        let Some(offset) = record else {
            // Somebody may have deleted the input.
            let job = self.jobs.get_mut(&id.job).expect("it has the task");
            job.failures += 1;
            // A slow worker may be the only one that can do this task.
            if id.is_map || job.failures >= DEMOTE_AFTER {
                job.blacklist.clear();
                job.map_times.clear();
            }
            return;
        };
        let failures = task.failures.entry(offset).or_default();
        // A repeated message counts once.
        if failures.insert(number) && failures.len() == SKIP_AFTER {
            observe!(Skipped { index: at.index, job: id.job, task: id.nth, offset });
        }
    }
}

#[cfg(test)]
mod tests;
