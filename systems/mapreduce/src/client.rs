//! The client library: submits jobs, and waits for them.

use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use dfs::client::Error;
use dfs::namespace::NameError;
use kit::retry::{Pause, retry};
use seedbed::{OpError, always, planted, rpc, sometimes, time};

use crate::messages::{Fetch, PORT, WorkerService};
use crate::scheduler::{Answer, Attempt, Command, Query, Reply, Scheduler, Spec, Split, Status, TaskId};
use crate::server::scheduler_client;
use crate::{JobId, Params, commit, jobs};

/// A job to submit.
#[derive(Clone, Debug)]
pub struct Submission<'s> {
    /// The name of the job: see [`super::jobs`].
    pub job: &'s str,
    /// Its argument.
    pub argument: &'s str,
    /// The files of the input, in order.
    pub input: &'s [String],
    /// The number of files in the output.
    pub reduces: u32,
    /// The directory of the output, which must not exist.
    pub output: &'s str,
}

/// A client.
pub struct Client {
    /// The file system.
    pub files: dfs::Client,
    scheduler: rsm::Client<Scheduler>,
    chunk: u64,
}

/// Why a job was not submitted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// Workers know no such job.
    #[error("there is no job `{0}`: see `jobs::JOBS`")]
    NoJob(String),
    /// There would be no output.
    #[error("a job needs a reduce task at least")]
    NoReduces,
    /// An error of the file system: `Exists` if there is something in the place of the output, or another job writes
    /// there. After `Unknown` the job may have begun.
    #[error(transparent)]
    Files(#[from] Error),
}

impl From<SubmitError> for OpError {
    fn from(error: SubmitError) -> OpError {
        match error {
            SubmitError::NoJob(_) | SubmitError::NoReduces => OpError::Failed,
            SubmitError::Files(error) => error.into(),
        }
    }
}

/// How often a client asks whether a job is finished.
const POLL: Pause = Pause::Fixed(Duration::from_millis(50));

impl Client {
    /// A client that knows nothing yet.
    pub fn new(params: &Rc<Params>) -> Client {
        let files = dfs::Client::new(&Rc::new(params.dfs.clone()));
        Client { files, scheduler: scheduler_client(params), chunk: params.dfs.chunk_bytes.into() }
    }

    /// Submits a job, and returns its number.
    ///
    /// # Errors
    ///
    /// See [`SubmitError`].
    pub async fn submit(&mut self, submission: &Submission<'_>, within: Duration) -> Result<JobId, SubmitError> {
        if jobs::find(submission.job, submission.argument).is_none() {
            return Err(SubmitError::NoJob(submission.job.to_owned()));
        }
        if submission.reduces == 0 {
            return Err(SubmitError::NoReduces);
        }
        let deadline = time::now() + within;
        // A job that ends from here on may write to the directory after it was found free.
        let (finished, _) = self.jobs(deadline - time::now()).await.map_err(Error::from)?;
        self.files.check_free(submission.output, deadline - time::now()).await?;
        let mut splits = Vec::new();
        for file in submission.input {
            let len = self.files.len(file, deadline - time::now()).await?;
            for nth in 0..len.div_ceil(self.chunk) as u32 {
                let hosts = self.files.hosts(file, nth, deadline - time::now()).await?;
                sometimes!(
                    hosts.is_empty(),
                    "mapreduce: no live server has a part of the input when a job is submitted"
                );
                splits.push(Split { file: file.clone(), len, nth, hosts });
            }
        }
        let spec = Spec {
            job: submission.job.to_owned(),
            argument: submission.argument.to_owned(),
            splits,
            reduces: submission.reduces,
            output: submission.output.to_owned(),
            finished,
        };
        let mut reply = self.scheduler.execute(Command::Submit(spec), deadline).await;
        if reply.is_err() && planted!("mapreduce.unknown-is-failed") {
            reply = Err(OpError::Failed);
        }
        match reply.map_err(Error::from)? {
            Reply::Submitted(job) => Ok(job),
            Reply::Taken => Err(Error::from(NameError::Exists).into()),
            _ => Err(Error::from(OpError::Unknown).into()),
        }
    }

    /// How far a job is; none if there is no such job.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after `within`.
    pub async fn status(&mut self, job: JobId, within: Duration) -> Result<Option<Status>, OpError> {
        match self.scheduler.query(Query::Status(job), time::now() + within).await? {
            Answer::Status(status) => Ok(status),
            _ => Err(OpError::Failed),
        }
    }

    /// Waits until a job is finished: all of its output is there. A number that no job has fails the run.
    ///
    /// # Errors
    ///
    /// [`OpError::Unknown`] after `within`. The job goes on.
    pub async fn wait(&mut self, job: JobId, within: Duration) -> Result<Status, OpError> {
        let deadline = time::now() + within;
        let finished = retry(deadline, POLL, async || {
            match self.status(job, deadline - time::now()).await {
                Ok(Some(status)) if status.is_finished => return ControlFlow::Break(status),
                Ok(None) => always!(false, "mapreduce.jobs-are-known", job, "nobody knows of job {job}"),
                Ok(Some(_)) | Err(_) => {}
            }
            ControlFlow::Continue(())
        });
        finished.await.ok_or(OpError::Unknown)
    }

    /// Whether a finished job still has intermediate files on workers, or temporary files of attempts. They are deleted
    /// soon.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] if the scheduler does not answer, or the file system, or a worker, each after `within`.
    pub async fn has_leftovers(&mut self, job: JobId, within: Duration) -> Result<bool, OpError> {
        if commit::temp_files(&mut self.files, within).await?.iter().any(|(of, _)| *of == job) {
            return Ok(true);
        }
        let Answer::Outputs(outputs) = self.scheduler.query(Query::Outputs(job), time::now() + within).await? else {
            return Err(OpError::Failed);
        };
        for (nth, output) in (0..).zip(outputs) {
            let Some((number, worker)) = output else { continue };
            let attempt = Attempt { task: TaskId { job, is_map: true, nth }, number };
            let fetch = Fetch { attempt, part: 0 };
            let found = rpc::call::<WorkerService>(worker.port(PORT), &fetch, within).await;
            if found.map_err(|_| OpError::Failed)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// How many jobs are finished, and how many are not, of all clients.
    ///
    /// # Errors
    ///
    /// As [`Client::status`].
    pub async fn jobs(&mut self, within: Duration) -> Result<(u64, u64), OpError> {
        match self.scheduler.query(Query::Jobs, time::now() + within).await? {
            Answer::Jobs(finished, others) => Ok((finished, others)),
            _ => Err(OpError::Failed),
        }
    }
}
