//! The interface of a job, and its execution: partitioning, combining, reducing.

use seedbed::collections::Map;
use serde::{Deserialize, Serialize};

/// A line of the input.
#[derive(Clone, Copy, Debug)]
pub struct Record<'r> {
    /// The path of the file that it is in.
    pub file: &'r str,
    /// The line, without its end. It may be empty.
    pub line: &'r str,
}

/// A job cannot handle a record. Pairs that it has emitted for the record do not count. A record on which two attempts
/// have failed is skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the job cannot handle the record: {0}")]
pub struct BadRecord(pub &'static str);

/// A key and a value.
pub type Pair = (String, String);

/// Collects what a map task emits.
#[derive(Debug, Default)]
pub struct Pairs {
    pairs: Vec<Pair>,
    counters: Counters,
}

/// A job's counters, by name.
pub type Counters = Map<String, u64>;

impl Pairs {
    /// Emits a pair.
    pub fn add(&mut self, key: impl Into<String>, value: impl Into<String>) {
        self.pairs.push((key.into(), value.into()));
    }

    /// Adds one to a counter.
    pub fn count(&mut self, name: &str) {
        *self.counters.entry(name.to_owned()).or_default() += 1;
    }
}

/// A job. `map`, `reduce`, `combine` and `partition` must be deterministic: a task may run several times.
pub trait Job {
    /// Emits pairs for a record, or none.
    ///
    /// # Errors
    ///
    /// If the job cannot handle the record: see [`BadRecord`].
    fn map(&self, record: &Record, pairs: &mut Pairs) -> Result<(), BadRecord>;

    /// Writes lines for a key, given all its values: in the order of the job's files, and of the lines in them. Keys
    /// come in ascending order.
    fn reduce(&self, key: &str, values: &[String], line: &mut dyn FnMut(String));

    /// The combiner: merges the values of a key into one before the shuffle. By default there is none.
    fn combine(&self, key: &str, values: &[String]) -> Option<String> {
        let _ = (key, values);
        None
    }

    /// The partitioning function: the reduce task of a key, out of `parts`. The files of the output are in the order of
    /// the tasks.
    fn partition(&self, key: &str, parts: u32) -> u32 {
        (kit::hash::of(key.as_bytes()) % u64::from(parts)) as u32
    }

    /// Draws a line such as the job expects, for the files that simulations make. By default they have lines of a few
    /// words.
    fn sample(&self) -> Option<String> {
        None
    }
}

/// The output of a map task: the pairs for each reduce task, in the order of their keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mapped {
    /// By reduce task.
    pub parts: Vec<Vec<Pair>>,
    /// What was counted.
    pub counters: Counters,
}

/// The pairs by key. Values keep their order.
fn by_key(pairs: &mut [Pair]) -> impl Iterator<Item = (&str, Vec<String>)> {
    pairs.sort_by(|(one, _), (other, _)| one.cmp(other));
    pairs.chunk_by_mut(|(one, _), (other, _)| one == other).map(|same| {
        let values = same.iter_mut().map(|(_, value)| std::mem::take(value)).collect();
        (same[0].0.as_str(), values)
    })
}

/// Partitions and combines what a map task has emitted.
pub fn partition(job: &dyn Job, Pairs { mut pairs, counters }: Pairs, parts: u32) -> Mapped {
    let mut all = vec![Vec::new(); parts as usize];
    for (key, values) in by_key(&mut pairs) {
        let part = &mut all[job.partition(key, parts) as usize];
        match job.combine(key, &values) {
            Some(value) => part.push((key.to_owned(), value)),
            None => part.extend(values.into_iter().map(|value| (key.to_owned(), value))),
        }
    }
    Mapped { parts: all, counters }
}

/// The file that a reduce task writes, given the pairs of all map tasks in their order.
pub fn reduce(job: &dyn Job, mut pairs: Vec<Pair>) -> String {
    let mut output = String::new();
    for (key, values) in by_key(&mut pairs) {
        job.reduce(key, &values, &mut |line| {
            output.push_str(&line);
            output.push('\n');
        });
    }
    output
}

/// The sequential execution of a job with `parts` reduce tasks: the files of its output, given names and texts of the
/// input. Bad records are left out.
pub fn sequential(job: &dyn Job, input: &[(String, String)], parts: u32) -> Vec<String> {
    let mut all: Vec<Map<String, Vec<String>>> = vec![Map::new(); parts as usize];
    for (file, line) in input.iter().flat_map(|(file, text)| text.split_terminator('\n').map(move |line| (file, line)))
    {
        let mut pairs = Pairs::default();
        if job.map(&Record { file, line }, &mut pairs).is_ok() {
            for (key, value) in pairs.pairs {
                all[job.partition(&key, parts) as usize].entry(key).or_default().push(value);
            }
        }
    }
    let write = |part: Map<String, Vec<String>>| {
        let mut output = String::new();
        for (key, values) in part {
            job.reduce(&key, &values, &mut |line| output += &format!("{line}\n"));
        }
        output
    };
    all.into_iter().map(write).collect()
}
