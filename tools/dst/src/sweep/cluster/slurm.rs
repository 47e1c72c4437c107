//! A sweep as a job array of Slurm. The nodes see the current directory and the results at the same paths as this host.

use std::collections::BTreeMap;
use std::fs;
use std::path::{self, Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow};
use tempfile::TempPath;

use super::client::{call, submission_error};
use super::slurm_states::TaskState;
use super::{Engine, Job, RETRIES, Status, error_in, tail_of};
use crate::base::exit::BadInput;
use crate::base::stop::Stop;
use crate::base::{build, text};

/// The most tasks of an array. By default Slurm refuses a higher index (`MaxArraySize`), however few tasks there are.
const MAX_ARRAY: usize = 1000;

/// The directory of the tasks' logs, in the directory of the sweep.
const LOGS: &str = "logs";

/// A job on Slurm.
pub(crate) struct Slurm<'a> {
    job: Job<'a>,
    /// The absolute paths of the current directory, and of the directory of the sweep.
    project: PathBuf,
    directory: PathBuf,
    /// The copy of this program that the tasks run.
    program: TempPath,
    /// The id of each array.
    arrays: Vec<String>,
    /// The option that names the cluster, if the job is not on the default one.
    cluster: Option<String>,
    /// The state and the node of each task that has ended. Slurm forgets them after five minutes.
    ended: BTreeMap<usize, (String, String)>,
}

/// Checks that the user's options fit into a directive of the job file.
///
/// # Errors
///
/// If one has a line break, after which the rest would be a shell command. Or if one is empty, since `sbatch` ignores
/// the rest of a directive from such a word on.
pub(crate) fn check_options(options: &[String]) -> Result<()> {
    let Some(option) = options.iter().find(|option| option.is_empty() || option.contains(['\n', '\r'])) else {
        return Ok(());
    };
    let title = format!("expected an option for `sbatch`, found {option:?}");
    Err(BadInput::error(title, "an `#SBATCH` line can have neither a line break nor an empty word; remove it"))
}

impl<'a> Slurm<'a> {
    /// Copies this program into the directory of the sweep, so that a rebuild does not affect queued tasks. The copy is
    /// removed on drop, unless the job is submitted by hand.
    ///
    /// # Errors
    ///
    /// If the directory cannot be written.
    pub(crate) fn new(job: Job<'a>, is_by_hand: bool) -> Result<Slurm<'a>> {
        let project = std::env::current_dir()?;
        let directory = path::absolute(&job.directory.path)?;
        let copy = || -> Result<TempPath> {
            fs::create_dir_all(directory.join(LOGS))?;
            let copy = tempfile::Builder::new().prefix("dst-").tempfile_in(&directory)?.into_temp_path();
            fs::copy(build::running()?, &copy)?;
            if !is_by_hand {
                return Ok(copy);
            }
            copy.persist(directory.join("dst"))?;
            let mut kept = TempPath::try_from_path(directory.join("dst"))?;
            kept.disable_cleanup(true);
            Ok(kept)
        };
        let program = copy().with_context(|| format!("cannot copy this program to `{}`", directory.display()))?;
        Ok(Slurm { job, project, directory, program, arrays: Vec::new(), cluster: None, ended: BTreeMap::new() })
    }

    /// Splits the tasks into arrays. Returns the number of the first task and the option `--array` for each.
    fn parts(&self) -> Vec<(usize, String)> {
        let parts = self.job.shards.chunks(MAX_ARRAY).enumerate();
        parts.map(|(n, shards)| (n * MAX_ARRAY, format!("--array=0-{}", shards.len() - 1))).collect()
    }

    /// `squeue` or `scancel`, without the user's default filters, which would hide tasks.
    fn client(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        // The defaults come from environment variables such as `SQUEUE_PARTITION`.
        let prefix = program.to_uppercase() + "_";
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with(&prefix)) {
            command.env_remove(name);
        }
        command.args(&self.cluster);
        command
    }

    fn submit_array(&mut self, first: usize, array: &str) -> Result<()> {
        let args = ["--parsable", array, "/dev/stdin", &first.to_string()];
        let answer = call(Command::new("sbatch").args(args), &self.job_file(), &Stop::default())?;
        // `ID` or `ID;CLUSTER`. A site's wrapper may print lines before it.
        let mut fields = answer.lines().last().unwrap_or_default().trim().split(';');
        let id = fields.next().filter(|id| id.parse::<u64>().is_ok());
        let id = id.ok_or_else(|| anyhow!("expected a job id from `sbatch`, found {answer:?}"))?;
        self.arrays.push(id.to_owned());
        self.cluster = fields.next().map(|cluster| format!("--clusters={cluster}"));
        Ok(())
    }
}

impl Engine for Slurm<'_> {
    fn job_file(&self) -> String {
        let Job { directory, cpus, options, .. } = &self.job;
        let parts = self.parts();
        let (_, first_array) = &parts[0];
        let quoted = |path: &Path| text::quoted(&path.display().to_string());

        // In a directive, a backslash escapes the next character also within quotes.
        let options: Vec<String> = options.iter().map(|word| text::quoted(&word.replace('\\', r"\\"))).collect();
        let directives = [
            Some(format!("--job-name=dst-{} {first_array} --cpus-per-task={cpus}", directory.name)),
            self.job.minutes().map(|minutes| format!("--time={minutes}")),
            // The script opens its log itself, because Slurm interprets `%` and `\` in a path.
            Some("--requeue --output=/dev/null".to_owned()),
            Some(options.join(" ")).filter(|options| !options.is_empty()),
        ];
        let directives: String = directives.iter().flatten().map(|line| format!("#SBATCH {line}\n")).collect();

        let further = |(first, array): &(usize, String)| format!("# Also submit: sbatch {array} FILE {first}\n");
        let further: String = parts[1..].iter().map(further).collect();
        let sweep = quoted(&self.directory);
        let project = quoted(&self.project);
        let program = self.program.file_name().unwrap_or_default().display();
        let arguments = self.job.arguments("\"$sweep\"".to_owned()).join(" ");
        format!(
            r#"#!/bin/sh
{directives}{further}sweep={sweep}
task=${{SLURM_ARRAY_JOB_ID}}_$SLURM_ARRAY_TASK_ID
exec >"$sweep/{LOGS}/$task.log" 2>&1
cd {project} || exit
# If Slurm terminates the task, the shard has time to save its results, and Slurm decides whether to rerun it.
trap 'exit 143' TERM
"$sweep/{program}" {arguments} $((${{1:-0}} + SLURM_ARRAY_TASK_ID))
code=$?
# The shard was interrupted or killed.
if [ $code = 3 ] || [ $code -gt 128 ]; then
  [ "${{SLURM_RESTART_COUNT:-0}}" -ge {RETRIES} ] || scontrol requeue "$task"
fi
exit $code
"#
        )
    }

    fn submit_command(&self) -> String {
        "sbatch".to_owned()
    }

    fn submit(&mut self) -> Result<String> {
        for (first, array) in self.parts() {
            if let Err(error) = self.submit_array(first, &array) {
                if !self.arrays.is_empty() {
                    // If this fails, the submitted tasks still end at once, because the copy of the program is removed.
                    let _ = self.cancel();
                }
                return Err(submission_error(error));
            }
        }
        Ok(format!("Slurm job {}", self.arrays.join(",")))
    }

    fn status(&mut self, stop: &Stop) -> Result<Status> {
        let jobs = format!("--jobs={}", self.arrays.join(","));
        let args = ["--noheader", "--array", "--states=all", "--format=%F|%K|%T|%N|%r", &jobs];
        let answer = match call(self.client("squeue").args(args), "", stop) {
            // Slurm has forgotten the job.
            Err(error) if error.to_string().contains("Invalid job id") => return Ok(Status::Over),
            answer => answer?,
        };

        let mut running = 0;
        let mut queued = None;
        let mut blocked = None;
        for line in answer.lines() {
            let [id, index, state, node, reason] = line.splitn(5, '|').collect::<Vec<_>>()[..] else { continue };
            let why = || format!("{} ({reason})", state.to_lowercase());
            match TaskState::of(state, reason) {
                TaskState::Running => running += 1,
                TaskState::Queued => queued = queued.or_else(|| Some(why())),
                TaskState::Blocked => blocked = blocked.or_else(|| Some(why())),
                TaskState::Ended => {
                    if let Some(array) = self.arrays.iter().position(|array| array == id)
                        && let Ok(index) = index.parse::<usize>()
                    {
                        self.ended.insert(array * MAX_ARRAY + index, (state.to_owned(), node.to_owned()));
                    }
                }
            }
        }
        if running > 0 {
            return Ok(Status::Running(running));
        }
        Ok(queued.map(Status::Queued).or(blocked.map(Status::Blocked)).unwrap_or(Status::Over))
    }

    fn cancel(&self) -> Result<()> {
        call(self.client("scancel").args(&self.arrays), "", &Stop::default()).map(drop)
    }

    fn failure(&self, task: usize) -> Option<String> {
        let file =
            self.directory.join(LOGS).join(format!("{}_{}.log", self.arrays[task / MAX_ARRAY], task % MAX_ARRAY));
        let log = fs::read(&file).map(|log| String::from_utf8_lossy(&log).into_owned());
        if let Some(error) = log.as_deref().ok().and_then(error_in) {
            return Some(error);
        }
        let (state, node) = self.ended.get(&task).filter(|(state, _)| state != "COMPLETED")?;
        Some(match log {
            Ok(log) => {
                format!("its task ended as {state} on {node}; `{}` ends with:\n{}", file.display(), tail_of(&log))
            }
            Err(_) if node.is_empty() => format!("its task ended as {state} before it began"),
            Err(_) => {
                format!("its task ended as {state} without a log: can {node} write to `{}`?", self.directory.display())
            }
        })
    }
}
