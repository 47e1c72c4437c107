//! The output commit: the temporary file of each committed reduce attempt is renamed atomically to its final name.

use std::rc::Rc;
use std::time::Duration;

use dfs::Client;
use dfs::client::Error;
use dfs::namespace::NameError;
use rsm::{Replica, StateMachine};
use seedbed::{observe, planted, reachable, sometimes, time};

use crate::events::Renamed;
use crate::scheduler::{Answer, Attempt, Command, Query, Scheduler};
use crate::{JobId, Params};

/// How often the leader looks for outputs without a final name.
const POLL: Duration = Duration::from_millis(20);

/// How often the leader looks for files that are not needed any more.
const CLEANING: Duration = Duration::from_millis(500);

/// An operation on a file times out after this time.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The directory of the files that are not committed.
const ATTEMPTS: &str = ".attempts";

/// The temporary file of a reduce attempt.
pub(super) fn temp_file(Attempt { task, number }: Attempt) -> String {
    format!("{ATTEMPTS}/{}-{}-{number}", task.job, task.nth)
}

/// The job of such a file.
fn job_of(draft: &str) -> Option<JobId> {
    draft.strip_prefix(ATTEMPTS)?.strip_prefix('/')?.split('-').next()?.parse().ok()
}

/// The temporary files of all attempts, each with its job.
///
/// # Errors
///
/// As [`Client::list`].
pub(super) async fn temp_files(client: &mut Client, within: Duration) -> Result<Vec<(JobId, String)>, Error> {
    let files = client.list(ATTEMPTS, within).await?;
    Ok(files.into_iter().filter_map(|file| Some((job_of(&file)?, file))).collect())
}

/// The final name of an output.
pub fn output_of(output: &str, nth: u32) -> String {
    format!("{output}/part-{nth:05}")
}

/// Renames outputs whenever this replica leads, and removes what other attempts have left.
pub(super) async fn rename_outputs(params: Rc<Params>, replica: Replica<Scheduler>) {
    let files = Rc::new(params.dfs.clone());
    let work = async || {
        let mut client = Client::new(&files);
        let mut cleaned = time::now();
        loop {
            time::sleep(POLL).await;
            if time::now() > cleaned + CLEANING {
                clean_up(&mut client, &replica).await;
                cleaned = time::now();
            }
            let Answer::ToRename(to_rename) = replica.peek(|state| state.state().query(&Query::ToRename)) else {
                continue;
            };
            for (attempt, output) in to_rename {
                if rename(&mut client, attempt, &output).await {
                    let _ = replica.execute(Command::Renamed(attempt.task)).await;
                }
            }
        }
    };
    replica.while_leading(work).await;
}

/// Removes the files of finished jobs. An attempt may end after its job, so there is no last time.
async fn clean_up(client: &mut Client, replica: &Replica<Scheduler>) {
    let files = temp_files(client, TIMEOUT).await;
    sometimes!(files.is_err(), "mapreduce: the listing of temporary files times out");
    for (job, file) in files.unwrap_or_default() {
        let is_late = replica.peek(|state| state.state().is_finished(job));
        if is_late && planted!("mapreduce.late-files-stay") {
            continue;
        }
        if is_late {
            reachable!("mapreduce: the file of a late attempt is removed");
            let _ = client.delete(&file, TIMEOUT).await;
        }
    }
}

/// Whether the output has its final name now.
async fn rename(client: &mut Client, attempt: Attempt, output: &str) -> bool {
    let Attempt { task, number } = attempt;
    match client.rename(&temp_file(attempt), &output_of(output, task.nth), TIMEOUT).await {
        Ok(()) => observe!(Renamed { job: task.job, task: task.nth, attempt: number }),
        // An earlier leader has done it.
        Err(Error::Name(NameError::NotFound | NameError::Exists)) => {
            reachable!("mapreduce: an output is renamed already")
        }
        Err(error) => {
            sometimes!(matches!(error, Error::Op(_)), "mapreduce: the rename of an output times out");
            return false;
        }
    }
    true
}
