//! A worker: it does one task at a time, and keeps the outputs of its map tasks.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use dfs::Client;
use dfs::client::Error;
use dfs::namespace::NameError;
use seedbed::collections::Set;
use seedbed::rpc::{CallOptions, Incoming, RpcError, Server};
use seedbed::sync::Notify;
use seedbed::task::JoinHandle;
use seedbed::{NodeId, always, buggify, node, observe, planted, reachable, rpc, select, sometimes, task, time};

use crate::events::{Fetched, Heard, Mapped, MappedLocally};
use crate::job::{Counters, Pair, Pairs, Record};
use crate::messages::{Fetch, PORT, WorkerService};
use crate::scheduler::{Answer, Attempt, Command, Instruction, Query, Reply, Scheduler, Split, TaskId, Work};
use crate::server::scheduler_client;
use crate::{JobId, Params, commit, input, intermediate, job, jobs};

/// An operation on a file times out after this time, and so is the attempt.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How often a worker looks for intermediate files of finished jobs.
const COLLECTION: Duration = Duration::from_millis(500);

/// So many records are processed between two sleeps, which stand for CPU time.
const STEP: usize = 8;

/// Runs a worker.
pub async fn boot(params: Rc<Params>) {
    storage::restart(intermediate::open).await;
    let here = Rc::new(Worker { me: node::this(), params, working: RefCell::new(None), news: Notify::new() });
    task::spawn(here.clone().report());
    task::spawn(here.clone().collect_garbage());
    let mut server = Server::<WorkerService>::bind(PORT).expect("the port is free");
    loop {
        let Incoming { request: Fetch { attempt, part }, responder, .. } = server.recv().await;
        task::spawn(async move { responder.send(&intermediate::read(attempt, part).await) });
    }
}

struct Worker {
    me: NodeId,
    params: Rc<Params>,
    /// The task under way.
    working: RefCell<Option<(Attempt, JoinHandle<()>)>>,
    /// The task is done.
    news: Notify,
}

/// Why an attempt has failed: on a record, or otherwise.
struct Failed(Option<u64>);

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        sometimes!(matches!(error, Error::Op(_)), "mapreduce: a file operation of a task times out");
        Failed(None)
    }
}

impl Worker {
    /// Sends heartbeats to the scheduler, and follows its instructions.
    async fn report(self: Rc<Self>) {
        let mut scheduler = scheduler_client(&self.params);
        // The scheduler ignores a heartbeat with a lower number than the last one, even that of an earlier boot.
        let mut number = self.register(&mut scheduler).await << 32;
        loop {
            number += 1;
            let attempt = self.working.borrow().as_ref().map(|(attempt, _)| *attempt);
            let report = Command::Report { worker: self.me, number, attempt };
            let deadline = time::now() + self.params.policy().silence;
            let reply = scheduler.command(report, deadline).await;
            sometimes!(reply.is_err(), "mapreduce: a heartbeat times out");
            if let Ok(Reply::Instruction(instruction)) = reply {
                match instruction {
                    Instruction::Map(attempt, ..) | Instruction::Reduce(attempt, _) => {
                        let work = self.clone().work(attempt, instruction);
                        *self.working.borrow_mut() = Some((attempt, task::spawn(work)));
                    }
                    Instruction::Stop => self.stop(),
                    Instruction::Continue => {}
                    Instruction::Stale => {
                        always!(
                            false,
                            "mapreduce.no-report-is-stale",
                            number,
                            "the scheduler knows a later report than the last"
                        );
                    }
                }
                let is_working = self.working.borrow().is_some();
                observe!(Heard { is_working });
            }
            let _ = time::timeout(self.params.report_interval.duration(), self.news.notified()).await;
        }
    }

    /// Asks the scheduler for a number that is higher than those of all earlier boots.
    async fn register(&self, scheduler: &mut rsm::Client<Scheduler>) -> u64 {
        loop {
            let deadline = time::now() + self.params.policy().silence;
            if let Ok(Reply::Incarnation(incarnation)) = scheduler.command(Command::Register, deadline).await {
                return incarnation;
            }
        }
    }

    fn stop(&self) {
        if let Some((_, task)) = self.working.borrow_mut().take() {
            task.abort();
        }
    }

    /// Deletes the intermediate files of finished jobs.
    async fn collect_garbage(self: Rc<Self>) {
        let mut scheduler = scheduler_client(&self.params);
        loop {
            time::sleep(COLLECTION).await;
            for job in intermediate::jobs().await {
                let status = scheduler.query(Query::Status(job), time::now() + TIMEOUT).await;
                sometimes!(status.is_err(), "mapreduce: the query of a worker's garbage collection times out");
                if let Ok(Answer::Status(Some(status))) = status
                    && status.is_finished
                {
                    intermediate::remove(job).await;
                }
            }
        }
    }

    async fn work(self: Rc<Self>, attempt: Attempt, instruction: Instruction) {
        let done = match &instruction {
            _ if buggify!("mapreduce.attempt-fails") => Err(Failed(None)),
            Instruction::Map(_, work, split, skipped) => self.map(attempt, work, split, skipped).await,
            Instruction::Reduce(_, work) => self.reduce(attempt, work).await.map(|()| Counters::new()),
            _ => return,
        };
        let command = match done {
            Ok(counters) => Command::Complete(self.me, attempt, counters),
            Err(Failed(record)) => Command::Fail(attempt, record),
        };
        let mut scheduler = scheduler_client(&self.params);
        // The scheduler recognises a duplicate by the attempt.
        while scheduler.command(command.clone(), time::now() + TIMEOUT).await.is_err() {
            reachable!("mapreduce: the report of an attempt's end times out");
        }
        let ended = self.working.borrow_mut().take().map(|(attempt, _)| attempt);
        always!(
            ended == Some(attempt),
            "mapreduce.one-task-at-a-time",
            task = attempt.task.nth,
            job = attempt.task.job,
            expected = attempt,
            actual = ended,
            "the attempt that ends is not the one that is under way"
        );
        self.news.notify_one();
    }

    async fn map(&self, attempt: Attempt, work: &Work, split: &Split, skipped: &Set<u64>) -> Result<Counters, Failed> {
        let job = jobs::find(&work.job, &work.argument).ok_or(Failed(None))?;
        let mut client = Client::new(&Rc::new(self.params.dfs.clone()));
        let lines = input::lines(&mut client, split, self.params.dfs.chunk_bytes.into(), TIMEOUT).await?;
        let mut pairs = Pairs::default();
        for lines in lines.chunks(STEP) {
            time::sleep(self.params.record_time.duration() * lines.len() as u32).await;
            for (offset, line) in lines.iter().filter(|(offset, _)| !skipped.contains(offset)) {
                job.map(&Record { file: &split.file, line }, &mut pairs).map_err(|_| Failed(Some(*offset)))?;
            }
        }
        let mapped = job::partition(&*job, pairs, work.reduces);
        intermediate::write(attempt, &mapped).await.map_err(|_| Failed(None))?;
        let job = attempt.task.job;
        let task = attempt.task.nth;
        match split.hosts.contains(&self.me) {
            true => observe!(MappedLocally { job, task }),
            false => observe!(Mapped { job, task }),
        }
        Ok(mapped.counters)
    }

    async fn reduce(&self, attempt: Attempt, work: &Work) -> Result<(), Failed> {
        let job = jobs::find(&work.job, &work.argument).ok_or(Failed(None))?;
        let pairs = self.shuffle(attempt).await?;
        let steps = pairs.len().div_ceil(STEP);
        for _ in 0..steps {
            time::sleep(self.params.record_time.duration()).await;
        }
        let output = job::reduce(&*job, pairs);
        let mut client = Client::new(&Rc::new(self.params.dfs.clone()));
        let path = commit::temp_file(attempt);
        match client.create(&path, TIMEOUT).await {
            Ok(()) | Err(Error::Name(NameError::Exists)) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(client.write(&path, 0, output.as_bytes(), TIMEOUT).await?)
    }

    /// The shuffle: fetches a reduce task's partition from all map tasks, in their order. If one is missing, the
    /// attempt fails: this worker may be needed to re-execute that map task.
    async fn shuffle(&self, Attempt { task, .. }: Attempt) -> Result<Vec<Pair>, Failed> {
        let mut scheduler = scheduler_client(&self.params);
        let outputs = scheduler.query(Query::Outputs(task.job), time::now() + TIMEOUT).await;
        sometimes!(outputs.is_err(), "mapreduce: the query for map outputs times out");
        let Ok(Answer::Outputs(outputs)) = outputs else { return Err(Failed(None)) };
        // A worker that has timed out is not asked again: each further request would cost a timeout.
        let mut pairs = Vec::new();
        let mut is_whole = true;
        let mut silent = Set::new();
        for (nth, output) in (0..).zip(outputs) {
            let Some((number, worker)) = output else {
                is_whole = false;
                continue;
            };
            let attempt = Attempt { task: TaskId { is_map: true, nth, ..task }, number };
            let mut part = None;
            sometimes!(silent.contains(&worker), "mapreduce: a reduce task skips a silent worker");
            if !silent.contains(&worker) {
                let fetched = select! {
                    fetched = self.fetch(worker, Fetch { attempt, part: task.nth }) => fetched,
                    () = self.blacklisted(&mut scheduler, task.job, worker) => return Err(Failed(None)),
                };
                match fetched {
                    Ok(found) => part = found,
                    Err(_) => {
                        reachable!("mapreduce: a fetch times out");
                        silent.insert(worker);
                    }
                }
            }
            match part {
                Some(part) => {
                    observe!(Fetched { job: task.job, task: nth, attempt: number });
                    pairs.extend(part);
                }
                None => {
                    is_whole = false;
                    let reported = scheduler.command(Command::Lost(attempt), time::now() + TIMEOUT).await;
                    sometimes!(reported.is_err(), "mapreduce: the report of a lost output times out");
                }
            }
        }
        if planted!("mapreduce.missing-outputs-left-out") {
            return Ok(pairs);
        }
        if is_whole { Ok(pairs) } else { Err(Failed(None)) }
    }

    /// Reports a worker as slow once a fetch from it is overdue. Completes only if the scheduler blacklists it.
    async fn blacklisted(&self, scheduler: &mut rsm::Client<Scheduler>, job: JobId, worker: NodeId) {
        if self.params.straggler_percent > 0 {
            time::sleep(self.params.straggler_delay.duration()).await;
            if let Ok(Reply::Blacklisted) = scheduler.command(Command::Slow(job, worker), time::now() + TIMEOUT).await {
                return;
            }
        }
        std::future::pending().await
    }

    /// None if the worker does not have it; an error if it does not answer.
    async fn fetch(&self, worker: NodeId, fetch: Fetch) -> Result<Option<Vec<Pair>>, RpcError> {
        let options = CallOptions::timeout(self.params.policy().silence).retry(self.params.policy().silence / 8);
        rpc::call::<WorkerService>(worker.port(PORT), &fetch, options).await
    }
}
