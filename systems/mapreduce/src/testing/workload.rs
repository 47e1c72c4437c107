//! What clients do: they write texts, run jobs on them, and read the output.

use std::cell::RefCell;
use std::time::Duration;

use dfs::client::Error;
use dfs::namespace::NameError;
use kit::workload::Zipf;
use seedbed::scenario::Diagnostic;
use seedbed::{Client as Context, OpError, Time, always, rand, time};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use super::checks::{JobResult, Run};
use super::metrics;
use crate::client::{Client, Submission, SubmitError};
use crate::job::{Job, sequential};
use crate::{JobId, Params, jobs};

kit::args! {
    /// Arguments of `jobs` and `last`.
    #[schemars(extend("one_of" = [{ "ops": 1 }, { "ops": 2 }]))]
    pub struct Jobs {
        /// The job; any if it is empty.
        #[serde(deserialize_with = "known_job")]
        job: String = String::new(),
        /// How many files the input has: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [1, 3]))]
        files: u32 = 3,
        /// How many chunks each of them has, the last one in part: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [1, 3]))]
        chunks: u32 = 3,
        /// The number of reduce tasks: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [1, 4]))]
        reduces: u32 = 3,
        /// The least bytes of a word: at most 10,000. Of a job's own lines, only the last word is padded.
        #[schemars(range(max = 10_000))]
        #[schemars(extend("limits" = [0, 60]))]
        word_bytes: usize = 0,
        /// Share of bad records, which some jobs cannot handle, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("one_of" = [0.0, 0.0, 0.05]))]
        bad: f64 = 0.0,
        /// Share of jobs whose files are all empty, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.3]))]
        empty: f64 = 0.0,
        /// Share of jobs that run again, 0 to 1: with the same output directory, which is emptied.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        again: f64 = 0.2,
        /// Whether the n-th jobs of all clients have the same output directory. One at a time gets it.
        #[schemars(extend("chance" = 0.5))]
        same_output: bool = false,
    } paced { think: (Time::from_millis(1), Time::from_millis(100)), deadline: Time::from_secs(20) }
}

impl Jobs {
    /// Refuses an argument of `jobs` that is set although another setting leaves it without effect.
    pub(super) fn suit_jobs(cx: &Context<Params>, args: Jobs) -> Result<(), Diagnostic> {
        match args.same_output && cx.params.dfs.clients == 1 {
            true => Err(void("same_output", "with one client")),
            false => args.suit_each_other(),
        }
    }

    /// As [`Jobs::suit_jobs`], for `last`.
    pub(super) fn suit_last(_: &Context<Params>, args: Jobs) -> Result<(), Diagnostic> {
        let argument = if args.same_output {
            "same_output"
        } else if args.ops > 1 {
            "ops"
        } else if args.think != Jobs::default().think {
            "think"
        } else {
            return args.suit_each_other();
        };
        Err(void(argument, "in `last`, which runs one job on one client"))
    }

    fn suit_each_other(&self) -> Result<(), Diagnostic> {
        if self.empty < 1.0 {
            Ok(())
        } else if self.bad > 0.0 {
            Err(void("bad", "with `empty = 1.0`"))
        } else if self.word_bytes > 0 {
            Err(void("word_bytes", "with `empty = 1.0`"))
        } else if self.chunks != Jobs::default().chunks {
            Err(void("chunks", "with `empty = 1.0`"))
        } else {
            Ok(())
        }
    }
}

fn void(argument: &str, cause: &str) -> Diagnostic {
    Diagnostic::error(format!("`{argument}` has no effect {cause}")).help(format!("remove `{argument}`"))
}

/// Reads the name of a job, or an empty one.
fn known_job<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let name = String::deserialize(from)?;
    let known = jobs::names();
    match name.is_empty() || known.contains(&name.as_str()) {
        true => Ok(name),
        false => Err(D::Error::custom(format!("expected one of {}, found `{name}`", known.join(", ")))),
    }
}

/// Runs one job after another.
pub async fn jobs(cx: Context<Params>, args: Jobs) {
    let mut client = Client::new(&cx.params);
    let pace = args.pace();
    pace.run(&cx, async |number| drop(run(&cx, &mut client, &args, number).await)).await;
}

seedbed::node_local! {
    /// The jobs of this client that have ended.
    static ENDED: RefCell<Vec<JobId>> = RefCell::default();

    /// The directories of jobs that never began.
    static FAILED: RefCell<Vec<String>> = RefCell::default();
}

/// Waits until no job is left, and nothing of those that have ended but their output. Looks for output of jobs that
/// have failed, and runs one more job. It does not give up: after the faults are healed, a job that does not end is a
/// failure.
pub async fn last(cx: Context<Params>, args: Jobs) {
    let mut client = Client::new(&cx.params);
    all_finished(&mut client).await;
    for job in ENDED.with(RefCell::take) {
        let _ = client.wait(job, args.pace().deadline()).await;
        while client.has_leftovers(job, Duration::from_secs(1)).await != Ok(false) {
            time::sleep(Duration::from_millis(50)).await;
        }
    }
    for output in FAILED.with(RefCell::take) {
        let files = loop {
            if let Ok(files) = client.files.list(&output, args.pace().deadline()).await {
                break files;
            }
        };
        always!(
            files.is_empty(),
            "mapreduce.failed-is-without-effect",
            output,
            "a job that has not begun has written {files:?}"
        );
    }
    let mut number = 1 << 40;
    while cx.index == 0 && run(&cx, &mut client, &args, number).await.is_err() {
        number += 1;
        all_finished(&mut client).await;
    }
}

async fn all_finished(client: &mut Client) {
    while client.jobs(Duration::from_secs(1)).await.map(|(_, others)| others) != Ok(0) {
        time::sleep(Duration::from_millis(50)).await;
    }
}

/// Lines for a job, of this length together at least: its own, or a few words, and now and then a line that is much
/// longer.
fn text(job: &dyn Job, bytes: usize, word: usize, bad: f64) -> String {
    let words = Zipf::new(40, 1);
    let mut text = String::new();
    while text.len() < bytes {
        let is_bad = rand::chance(bad);
        if let Some(line) = job.sample().filter(|_| !is_bad) {
            let last = line.rsplit(' ').next().map_or(0, str::len);
            text += &format!("{line}{}\n", "_".repeat(word.saturating_sub(last)));
            continue;
        }
        let count = if is_bad {
            0
        } else if text.len() + 400 < bytes && rand::chance(0.03) {
            80
        } else {
            rand::between(2, 9)
        };
        // Some words have letters of two bytes.
        let name = |nth: u64| format!("w{nth}{}", if nth % 5 == 4 { "é" } else { "" });
        let line: Vec<String> = (0..count).map(|_| format!("{:_<word$}", name(words.draw()))).collect();
        text += &(line.join(" ") + "\n");
    }
    text
}

/// A job with its input, as it was drawn.
struct Drawn {
    name: &'static str,
    argument: String,
    input: Vec<(String, String)>,
    run: Run,
}

fn draw(args: &Jobs, directory: &str, chunk: usize) -> Drawn {
    let known = jobs::names();
    let name = match args.job.as_str() {
        "" => known[rand::below(known.len() as u64) as usize],
        name => known.iter().find(|job| **job == name).expect("arguments name known jobs"),
    };
    let find = |argument| jobs::find(name, argument).expect("it is known");
    let mut input = Vec::new();
    let is_empty = rand::chance(args.empty);
    for nth in 0..args.files {
        // The last chunk may have a few bytes, or nearly all.
        let bytes = chunk * args.chunks as usize - rand::below(chunk as u64 * 7 / 8) as usize - chunk / 8;
        let bytes = if is_empty { 0 } else { bytes };
        let mut text = text(&*find(""), bytes, args.word_bytes, args.bad);
        // The last line may be without its end.
        if rand::chance(0.2) {
            text.pop();
        }
        input.push((format!("{directory}/{nth}"), text));
    }
    let argument = match name {
        "grep" => "w1 ".to_owned(),
        "sort" => bounds(&input, args.reduces),
        _ => String::new(),
    };
    let expected = sequential(&*find(&argument), &input, args.reduces);
    let expected = expected.iter().map(|file| kit::hash::of(file.as_bytes())).collect();
    let count = || input.iter().map(|(_, text)| text.split_whitespace().count() as u64).sum();
    let words = (name == "word-count").then(count);
    Drawn { name, argument, input, run: Run { job: name.to_owned(), expected, words } }
}

async fn run(cx: &Context<Params>, client: &mut Client, args: &Jobs, number: u64) -> Result<JobResult, OpError> {
    let deadline = args.pace().deadline();
    let index = cx.index;
    let Drawn { name, argument, input, run } =
        draw(args, &format!("in-{index}-{number}"), cx.params.dfs.chunk_bytes as usize);
    for (path, text) in &input {
        write(client, path, text, deadline).await?;
    }
    let files: Vec<String> = input.into_iter().map(|(path, _)| path).collect();
    let output = match args.same_output {
        true => format!("out-{number}"),
        false => format!("out-{index}-{number}"),
    };
    let submission =
        Submission { job: name, argument: &argument, input: &files, reduces: args.reduces, output: &output };
    let id = 2 * (number * cx.count.max(100) as u64 + index as u64);
    let ran = cx.record(run.clone(), run_once(client, &submission, args, id)).await?;
    if rand::chance(0.2) {
        let again = client.submit(&submission, deadline).await;
        always!(
            again.is_err(),
            "mapreduce.outputs-are-not-overwritten",
            output,
            job = ran.job,
            "a second job may write to {output}, which has the output of job {}",
            ran.job
        );
    }
    if cx.running() && rand::chance(args.again) {
        for file in client.files.list(&output, deadline).await? {
            client.files.delete(&file, deadline).await?;
        }
        cx.record(run, run_once(client, &submission, args, id + 1)).await?;
    }
    Ok(ran)
}

/// Submits a job, waits for its end, and reads its output.
async fn run_once(client: &mut Client, job: &Submission<'_>, args: &Jobs, id: u64) -> Result<JobResult, OpError> {
    let deadline = args.pace().deadline();
    metrics::begun(id);
    let submitted = client.submit(job, deadline).await;
    let is_taken = matches!(submitted, Err(SubmitError::Files(Error::Name(NameError::Exists))));
    always!(
        !is_taken || args.same_output,
        "mapreduce.a-submission-is-one-job",
        output = job.output,
        "another job writes to {}",
        job.output
    );
    let submitted = submitted.map_err(OpError::from);
    if submitted == Err(OpError::Failed) && !args.same_output {
        FAILED.with(|failed| failed.borrow_mut().push(job.output.to_owned()));
    }
    let number = submitted?;
    let status = client.wait(number, deadline).await?;
    metrics::done(id);
    ENDED.with(|ended| ended.borrow_mut().push(number));
    // The job has run, whatever keeps the client from its output.
    let output = read(client, job.output, deadline).await.map_err(|_| OpError::Unknown)?;
    let words = (job.job == "word-count").then(|| status.counters.get("words").copied().unwrap_or(0));
    Ok(JobResult { job: number, output, words })
}

/// A hash of each file in a directory, in the order of their names.
async fn read(client: &mut Client, directory: &str, within: Duration) -> Result<Vec<u64>, Error> {
    let mut hashes = Vec::new();
    for file in client.files.list(directory, within).await? {
        let len = client.files.len(&file, within).await?;
        hashes.push(kit::hash::of(&client.files.read(&file, 0, len as usize, within).await?));
    }
    Ok(hashes)
}

async fn write(client: &mut Client, path: &str, text: &str, within: Duration) -> Result<(), OpError> {
    match client.files.create(path, within).await {
        Ok(()) | Err(Error::Name(NameError::Exists)) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(client.files.write(path, 0, text.as_bytes(), within).await?)
}

/// The split points of a range partitioning, from a sample of the input.
fn bounds(input: &[(String, String)], parts: u32) -> String {
    let mut sample: Vec<&str> = input.iter().flat_map(|(_, text)| text.lines().step_by(5)).collect();
    sample.sort_unstable();
    let nth = |part| sample.get(sample.len() * part as usize / parts as usize).copied();
    (1..parts).filter_map(nth).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use serde::de::value::{Error, MapDeserializer};

    use super::*;

    #[test]
    fn a_job_that_nobody_knows_is_an_error() {
        let read = |job: &str| {
            let table = MapDeserializer::<_, Error>::new([("job", job)].into_iter());
            Jobs::deserialize(table).map(|args| args.job).map_err(|error| error.to_string())
        };
        assert_eq!(read("").unwrap(), "");
        assert_eq!(read("grep").unwrap(), "grep");
        let error = read("grpe").unwrap_err();
        assert!(error.starts_with("expected one of word-count, ") && error.ends_with(", found `grpe`"), "{error}");
    }
}
