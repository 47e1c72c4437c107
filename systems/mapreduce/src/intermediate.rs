//! The intermediate files on a worker's local disk: one for each map attempt, written atomically.

use seedbed::event::note;
use seedbed::fs::{self, File};
use seedbed::{always, codec, planted};
use storage::error::Context;
use storage::{StorageError, create_dir, replace};

use crate::JobId;
use crate::job::{Mapped, Pair};
use crate::notes::{Opened, Written};
use crate::scheduler::Attempt;

const DIR: &str = "map-outputs";

fn path_of(Attempt { task, number }: Attempt) -> String {
    format!("{DIR}/{}-{}-{number}", task.job, task.nth)
}

/// Prepares the directory.
///
/// # Errors
///
/// Those of the disk: another attempt may succeed.
pub(super) async fn open() -> Result<(), StorageError> {
    create_dir(DIR).await?;
    note(Opened);
    Ok(())
}

/// Writes the output of an attempt, durably.
pub(super) async fn write(attempt: Attempt, mapped: &Mapped) -> Result<(), StorageError> {
    let mut bytes = codec::encode(&mapped.parts).expect("pairs can be encoded");
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    let path = path_of(attempt);
    // There is one temporary file, so the next output replaces what a crash leaves.
    let mut draft = format!("{DIR}/draft");
    if planted!("mapreduce.temp-files-leak") {
        draft = path.replace('/', "/draft-");
    }
    let file = File::create(&draft).await.context("create", &draft)?;
    file.write_all_at(&bytes, 0).await.context("write", &draft)?;
    if planted!("mapreduce.outputs-not-synced") {
        fs::rename(&draft, &path).await.context("rename", &draft)?;
        note(Written { job: attempt.task.job, path, len: bytes.len() as u64 });
        return Ok(());
    }
    replace(&file, &draft, &path).await?;
    note(Written { job: attempt.task.job, path, len: bytes.len() as u64 });
    Ok(())
}

/// Reads the partition of a reduce task. None if the file is missing or corrupt.
pub(super) async fn read(attempt: Attempt, part: u32) -> Option<Vec<Pair>> {
    let bytes = fs::read(path_of(attempt)).await.ok()?;
    let (content, sum) = bytes.split_at_checked(bytes.len().checked_sub(4)?)?;
    let mut is_intact = crc32c::crc32c(content).to_le_bytes() == sum;
    if !is_intact && planted!("mapreduce.damaged-outputs-used") {
        is_intact = true;
    }
    if !is_intact {
        return None;
    }
    let mut parts: Vec<Vec<Pair>> = codec::decode(content).ok()?;
    (parts.len() > part as usize).then(|| parts.swap_remove(part as usize))
}

/// The jobs of which there are outputs.
pub(super) async fn jobs() -> Vec<JobId> {
    let names = fs::read_dir(DIR).await.unwrap_or_default();
    let job_of = |name: &String| name.split('-').next()?.parse().ok();
    let others = names.iter().filter(|name| job_of(name).is_none()).count();
    always!(
        others <= 1,
        "mapreduce.one-draft",
        "{others} files are no outputs, and only one may be a draft: {names:?}"
    );
    let mut jobs: Vec<JobId> = names.iter().filter_map(job_of).collect();
    jobs.sort_unstable();
    jobs.dedup();
    jobs
}

/// Removes the outputs of a job.
pub(super) async fn remove(job: JobId) {
    for name in fs::read_dir(DIR).await.unwrap_or_default() {
        if name.starts_with(&format!("{job}-")) {
            let _ = fs::remove_file(format!("{DIR}/{name}")).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheduler::TaskId;

    #[seedbed::test]
    async fn the_outputs_of_other_jobs_stay() {
        open().await.unwrap();
        let attempt = |job| Attempt { task: TaskId { job, is_map: true, nth: 0 }, number: 1 };
        for job in [7, 71] {
            write(attempt(job), &Mapped::default()).await.unwrap();
        }
        assert_eq!(jobs().await, [7, 71]);
        remove(7).await;
        assert_eq!(jobs().await, [71]);
    }
}
