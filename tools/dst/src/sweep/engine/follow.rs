//! Waits for a job on a cluster, and shows its progress and its bugs from the results directory.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use check::sort;

use super::listener::{Gauge, Listener};
use crate::base::stop::Stop;
use crate::base::text;
use crate::exec::batch::Batch;
use crate::exec::pool::shard::Shard;
use crate::sweep::bugs::BugKey;
use crate::sweep::cluster::{Engine, Status};
use crate::sweep::results::SweepDirectory;
use crate::sweep::results::shards::State;
use crate::sweep::totals::Counts;

/// The time between two polls is a tenth of the job's age, within these bounds: other users share the scheduler.
const MIN_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// How long NFS may hide a new file by default (`acdirmax`), and a little more.
const LATE_FILES: Duration = Duration::from_secs(70);

/// How long tasks may take to end. Both schedulers kill a task 30 seconds after they have told it to end.
const ENDING: Duration = Duration::from_secs(40);

/// The most shards whose whole totals one poll reads, in search of new bugs.
const LOADS: usize = 16;

/// The length of the bar.
const STEPS: f64 = 1000.0;

/// Waits until the job is over or has been cancelled. Returns the reason, if one is known, why a shard has not ended.
pub(super) fn follow(
    engine: &mut dyn Engine,
    directory: &SweepDirectory,
    shards: &[u64],
    timeout: Duration,
    batch: &Batch,
    listener: &dyn Listener,
) -> Option<String> {
    let stop = &batch.stop;
    let all = (1..=directory.definition.request.shards).map(|index| Seen { index, ..Seen::default() }).collect();
    let gauge = listener.gauge(STEPS as u64);
    let mut follower = Follower { directory, listener, gauge, all, bugs: BTreeSet::new(), began: Instant::now() };
    let problem = match follower.until_over(engine, timeout, stop) {
        Waited::Over => return follower.until_results(engine, shards, timeout.min(LATE_FILES), stop),
        Waited::Cancel { problem } => problem,
    };

    batch.observer.say("cancelling the job\n");
    if let Err(error) = engine.cancel() {
        return Some(format!(
            "{}\nthe job may still be running, because {error:#}",
            problem.as_deref().unwrap_or("it was interrupted")
        ));
    }

    // Tasks save their totals when they are told to end, so wait for them even after an interruption.
    let since = Instant::now();
    let unstoppable = Stop::default();
    while follower.ended() < follower.all.len()
        && since.elapsed() < ENDING
        && engine.status(&unstoppable).is_ok_and(|status| !matches!(status, Status::Over))
    {
        thread::sleep(MIN_PAUSE.max(since.elapsed() / 10));
    }
    problem
}

/// How the wait for a job has ended.
enum Waited {
    /// No task will run again.
    Over,
    /// The job must be cancelled. There is no `problem` if the user has interrupted it, or all shards have ended.
    Cancel { problem: Option<String> },
}

/// The state of a shard, as last read from the results directory.
#[derive(Default)]
struct Seen {
    index: u64,
    counts: Counts,
    has_ended: bool,
    /// When its first file was seen.
    since: Option<Instant>,
    /// The number of runs that had not passed when its bugs were last read.
    shown: u64,
}

struct Follower<'a> {
    directory: &'a SweepDirectory,
    listener: &'a dyn Listener,
    gauge: Box<dyn Gauge + 'a>,
    all: Vec<Seen>,
    /// The bugs that were shown, by system and identity.
    bugs: BTreeSet<BugKey>,
    began: Instant,
}

impl Follower<'_> {
    /// Polls until the job is over, or must be cancelled.
    fn until_over(&mut self, engine: &mut dyn Engine, timeout: Duration, stop: &Stop) -> Waited {
        // When the job was last running or queued, and when a shard last advanced.
        let mut last_unblocked = Instant::now();
        let mut last_progress = Instant::now();
        while !stop.is_interrupted() {
            let status = engine.status(stop).unwrap_or_else(|error| Status::Blocked(format!("{error:#}")));
            if self.read() {
                last_progress = Instant::now();
            }
            let note = match status {
                Status::Over => return Waited::Over,
                // All shards have ended, so any remaining task is a second attempt, or is on a lost node.
                _ if self.ended() == self.all.len() && last_progress.elapsed() > timeout.min(ENDING) => break,
                Status::Blocked(why) => {
                    let blocked_for = last_unblocked.max(last_progress).elapsed();
                    if blocked_for > timeout && !stop.is_interrupted() {
                        let timeout = humantime::format_duration(timeout);
                        let problem = format!("no progress for {timeout} (--scheduler-timeout): {why}");
                        return Waited::Cancel { problem: Some(problem) };
                    }
                    why
                }
                Status::Queued(why) => {
                    last_unblocked = Instant::now();
                    why
                }
                Status::Running(tasks) => {
                    last_unblocked = Instant::now();
                    format!("{tasks} running")
                }
            };
            self.pause(self.began.elapsed() / 10, &note, stop);
        }
        Waited::Cancel { problem: None }
    }

    /// Waits up to `most` for results that a shared file system shows late. If a shard still has not ended, returns the
    /// reason for the first such shard.
    fn until_results(&mut self, engine: &dyn Engine, shards: &[u64], most: Duration, stop: &Stop) -> Option<String> {
        let since = Instant::now();
        while !stop.is_interrupted() {
            let task = shards.iter().position(|index| !self.all[*index as usize - 1].has_ended)?;
            if let Some(failure) = engine.failure(task) {
                return Some(format!("shard {} has not finished:\n{failure}", shards[task]));
            }
            if since.elapsed() > most {
                let question =
                    format!("do the cluster's machines and this host share `{}`?", self.directory.path.display());
                return Some(format!("the job has ended, but shard {} has not finished: {question}", shards[task]));
            }
            self.pause(since.elapsed() / 4, "the job has ended, waiting for its results", stop);
            self.read();
        }
        None
    }

    fn ended(&self) -> usize {
        self.all.iter().filter(|seen| seen.has_ended).count()
    }

    /// Reads the results, and shows new bugs. Returns whether a shard has advanced. Errors are left to the merge.
    fn read(&mut self) -> bool {
        let mut has_moved = false;
        for seen in self.all.iter_mut().filter(|seen| !seen.has_ended) {
            let (counts, has_ended) = match self.directory.peek(seen.index) {
                Ok(State::Partial(counts)) => (counts, false),
                Ok(State::Ended(counts)) => (counts, true),
                _ => continue,
            };
            has_moved |= has_ended || counts != seen.counts;
            seen.counts = counts;
            seen.has_ended = has_ended;
            seen.since.get_or_insert_with(Instant::now);
        }

        // Only the whole totals name the bugs, so they are loaded for shards that have new failures.
        let not_passed = |seen: &Seen| seen.counts.failed + seen.counts.unknown;
        let mut failing: Vec<&mut Seen> = self.all.iter_mut().filter(|seen| not_passed(seen) > seen.shown).collect();
        sort::by_key(&mut failing, |seen| seen.shown);
        for seen in failing.into_iter().take(LOADS) {
            seen.shown = not_passed(seen);
            let Ok(State::Partial(totals) | State::Ended(totals)) = self.directory.load(seen.index) else { continue };
            for (key, bug) in totals.bugs.by_identity {
                if self.bugs.insert(key) {
                    self.listener.found(&bug.best.signature, bug.best.seed, &bug.best.replay);
                }
            }
        }
        has_moved
    }

    /// Shows the progress until the next poll.
    fn pause(&mut self, time: Duration, note: &str, stop: &Stop) {
        let definition = &self.directory.definition;
        let shards = self.all.len();
        let runs = definition.plan(Shard { index: 1, of: shards as u64 }).total();

        // A shard's progress is the larger of two fractions: that of its runs, and that of its time budget.
        let mut counts = Counts::default();
        let mut done = 0.0;
        for seen in &self.all {
            counts += seen.counts;
            let by_time = seen.since.zip(definition.request.budget).map(|(at, all)| at.elapsed().div_duration_f64(all));
            let part = (seen.counts.runs as f64 / runs as f64).max(by_time.unwrap_or(0.0));
            done += if seen.has_ended { 1.0 } else { part.min(1.0) };
        }

        let ended = format!("{} of {shards} shards finished", self.ended());
        let note = text::one_line(300, note);
        let line = format!("{ended}, {}; {note}", counts.line());
        // A bar has little room.
        let label = if counts.runs == 0 { note } else { format!("{ended}, {} runs; {note}", counts.runs) };

        let until = Instant::now() + time.clamp(MIN_PAUSE, MAX_PAUSE);
        while Instant::now() < until && !stop.is_interrupted() {
            self.gauge.show((done / shards as f64 * STEPS) as u64, &label, self.began.elapsed(), &line);
            thread::sleep(MIN_PAUSE / 5);
        }
    }
}
