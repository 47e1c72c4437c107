//! Saves and loads the totals of shards. A file is bincode in gzip, whose checksum detects truncation and damage.
//!
//! A file holds the totals of the first runs of each scenario, never with a gap. So any file is a valid state to resume
//! from, and two attempts at one shard can safely replace each other's files. An attempt that ends writes a `.done`
//! file, which normally takes precedence over the `.part` file. With a time budget, however, two attempts make
//! different numbers of runs. So that no bug is lost, the file with more bugs always takes precedence.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use bincode::Options;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};

use super::SweepDirectory;
use crate::base::command_line::{CommandLine, DST};
use crate::base::exit::BadInput;
use crate::base::lines::Lines;
use crate::base::{files, text};
use crate::sweep::summary::Summary;
use crate::sweep::totals::{Counts, Totals};

/// The extension of the file of a shard that has ended.
const DONE: &str = "done";
/// The extension of the file of a shard that has not.
const PART: &str = "part";

/// The most bytes of a [`Head`].
const HEAD_BYTES: u64 = 256;

/// The most unfinished shards that get a line of their own in a summary.
const LISTED: usize = 5;

/// The header of a shard's file, which can be read without decoding the totals after it.
#[derive(Clone, Serialize, Deserialize)]
struct Head {
    sweep: String,
    index: u64,
    counts: Counts,
    /// The number of distinct bugs.
    bugs: usize,
}

/// How far a shard is, with its totals or its counts.
pub(crate) enum State<T> {
    /// It has written nothing.
    Missing,
    /// Its file cannot be read, for this reason. The shard starts again.
    Damaged(String),
    /// It is running, or was interrupted.
    Partial(T),
    /// It has made its runs, or has stopped by a limit of its own.
    Ended(T),
}

impl SweepDirectory {
    fn shard_file(&self, index: u64, extension: &str) -> PathBuf {
        self.path.join(format!("{index}.{extension}"))
    }

    /// The shards that have a file.
    pub(crate) fn begun(&self) -> BTreeSet<u64> {
        let files = fs::read_dir(&self.path).into_iter().flatten().flatten();
        files.filter_map(|file| file.path().file_stem()?.to_str()?.parse().ok()).collect()
    }

    /// Saves the totals of a shard that has not ended, unless those of another attempt take precedence.
    ///
    /// # Errors
    ///
    /// If the file cannot be written. The previous file is then unchanged.
    pub(crate) fn save_partial(&self, index: u64, totals: &Totals) -> Result<()> {
        self.save(index, totals, PART)
    }

    /// Saves the totals of a shard that has ended, unless those of another attempt take precedence.
    ///
    /// # Errors
    ///
    /// As [`SweepDirectory::save_partial`].
    pub(crate) fn save_final(&self, index: u64, totals: &Totals) -> Result<()> {
        self.save(index, totals, DONE)
    }

    fn save(&self, index: u64, totals: &Totals, extension: &str) -> Result<()> {
        let bugs = totals.bugs.by_identity.len();
        match self.read(index, |gzip| head(gzip).map(|head| (head.clone(), head))) {
            Ok(State::Ended(other)) if other.bugs >= bugs => return Ok(()),
            Ok(State::Partial(other)) if other.bugs > bugs => return Ok(()),
            _ => {}
        }
        self.write(index, totals, extension)
    }

    /// Saves the totals of a shard in place of any others.
    ///
    /// # Errors
    ///
    /// As [`SweepDirectory::save_partial`].
    pub fn replace(&self, index: u64, totals: &Totals, is_partial: bool) -> Result<()> {
        if is_partial && self.shard_file(index, DONE).exists() {
            self.discard(index)?;
        }
        self.write(index, totals, if is_partial { PART } else { DONE })
    }

    fn write(&self, index: u64, totals: &Totals, extension: &str) -> Result<()> {
        let bugs = totals.bugs.by_identity.len();
        let head = Head { sweep: self.name.clone(), index, counts: totals.counts, bugs };
        let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
        gzip.write_all(&bincode::options().serialize(&(head, totals))?)?;
        let file = self.shard_file(index, extension);
        files::replace(&file, gzip.finish()?)
            .with_context(|| format!("cannot write the results to `{}`", file.display()))?;
        if extension == DONE {
            // If the partial file cannot be removed, the final one still takes precedence.
            let _ = fs::remove_file(self.shard_file(index, PART));
        }
        Ok(())
    }

    /// Removes the files of a shard that is damaged or out of date.
    ///
    /// # Errors
    ///
    /// If one cannot be removed.
    pub(crate) fn discard(&self, index: u64) -> Result<()> {
        for extension in [DONE, PART] {
            let file = self.shard_file(index, extension);
            if let Err(error) = fs::remove_file(&file)
                && error.kind() != ErrorKind::NotFound
            {
                return Err(error).with_context(|| format!("cannot remove `{}`", file.display()));
            }
        }
        Ok(())
    }

    /// The totals of a shard.
    ///
    /// # Errors
    ///
    /// If its file belongs to another shard or sweep.
    pub(crate) fn load(&self, index: u64) -> Result<State<Totals>> {
        self.read(index, |mut gzip| {
            let mut bytes = Vec::new();
            gzip.read_to_end(&mut bytes)?;
            bincode::options().deserialize(&bytes)
        })
    }

    /// The counts of a shard. This reads only the start of its file, and so finds less damage.
    ///
    /// # Errors
    ///
    /// As [`SweepDirectory::load`].
    pub(crate) fn peek(&self, index: u64) -> Result<State<Counts>> {
        self.read(index, |gzip| head(gzip).map(|head| (head.clone(), head.counts)))
    }

    /// Reads the file of a shard that takes precedence.
    fn read<T>(&self, index: u64, decode: impl Fn(GzDecoder<File>) -> bincode::Result<(Head, T)>) -> Result<State<T>> {
        let mut state = State::Missing;
        let mut most_bugs = 0;
        // A shard that ends writes its final file before it removes the partial one. Reading them in this order thus
        // finds at least one of them, even if the shard ends meanwhile.
        for extension in [PART, DONE] {
            let file = self.shard_file(index, extension);
            let (head, value) = match File::open(&file).map(GzDecoder::new).map(&decode) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(unreadable(&file, &error)),
                Ok(Err(error)) => {
                    state = State::Damaged(error.to_string());
                    continue;
                }
                Ok(Ok(decoded)) => decoded,
            };
            if (&head.sweep, head.index) != (&self.name, index) {
                let found = format!("found shard {} of the sweep {}", head.index, head.sweep);
                let title = format!("`{}`: expected shard {index} of the sweep {}, {found}", file.display(), self.name);
                return Err(BadInput::error(
                    title,
                    "remove the file: it belongs to a sweep with a different build, seeds or scenarios",
                ));
            }
            if head.bugs >= most_bugs {
                most_bugs = head.bugs;
                state = if extension == DONE { State::Ended(value) } else { State::Partial(value) };
            }
        }
        Ok(state)
    }

    /// Adds up all shards, as far as they are. One shard at a time is in memory. The summary has not been evaluated
    /// yet.
    ///
    /// # Errors
    ///
    /// As [`SweepDirectory::load`].
    pub(crate) fn merge(&self) -> Result<Summary> {
        let of = self.definition.request.shards;
        let mut sum = Totals::new(&self.definition);
        let mut unfinished = Vec::new();
        let mut conflict = None;
        for index in 1..=of {
            let state = self.load(index)?;
            if let (State::Partial(totals) | State::Ended(totals), None) = (&state, &conflict) {
                conflict = totals.host_files.conflict_with(&sum.host_files).map(|path| {
                    let help = "run all shards again, on hosts with the same files";
                    format!(
                        "shard {index} and an earlier one have read different versions of `{}`: {help}",
                        path.display()
                    )
                });
            }
            match state {
                State::Missing => unfinished.push((index, "is missing".to_owned())),
                State::Damaged(why) => unfinished.push((index, format!("is damaged ({why})"))),
                State::Partial(totals) => {
                    let runs = text::count(totals.made(), "run");
                    unfinished.push((index, format!("is still running, or was interrupted after {runs}")));
                    sum.add(totals);
                }
                State::Ended(totals) => sum.add(totals),
            }
        }

        let mut summary = Summary::new(&self.definition, None, sum);
        summary.errors.extend(conflict);
        let line = |(index, what): &(u64, String)| {
            let remedy: Lines = if self.definition.request.is_of_tests {
                format!("run its `{DST} test` again").into()
            } else {
                CommandLine::new("resume", &self.path).word(index).into()
            };
            Lines::from(format!("shard {index} of {of} {what}: ")) + remedy
        };
        summary.unfinished = unfinished.iter().take(LISTED).map(line).collect();
        summary.unfinished_shards = unfinished.iter().map(|(index, _)| *index).collect();
        if let Some(rest) = summary.unfinished_shards.get(LISTED..).filter(|rest| !rest.is_empty()) {
            summary.unfinished.push(format!("these shards have not finished either: {}", text::ranges(rest)).into());
        }
        Ok(summary)
    }
}

fn head(gzip: GzDecoder<File>) -> bincode::Result<Head> {
    bincode::options().with_limit(HEAD_BYTES).deserialize_from(gzip)
}

fn unreadable(file: &Path, error: &io::Error) -> anyhow::Error {
    BadInput::error(format!("cannot read `{}`: {error}", file.display()), "make the results directory readable")
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    /// The totals of `runs` runs, with or without a bug.
    fn totals(runs: u64, has_bug: bool) -> Totals {
        let best = json!({
            "scenario": 0, "seed": 0, "events": 0, "digest": "", "kind": "Runaway", "signature": "", "at_ns": 0,
            "explanation": "", "record": { "seed": 0 }, "path": "", "is_reduced": false, "is_later": false,
            "mentions": check::Mentions::default(), "notes": [],
            "replay": { "variables": [], "subcommand": "replay", "words": [] },
        });
        let bug = json!({
            "count": 1, "faults": {}, "scenarios": {}, "best": best, "examples": [],
            "requests": {}, "elsewhere": {}, "other_hangs": [],
        });
        let mut totals = Totals { counts: Counts { runs, ..Counts::default() }, ..Totals::default() };
        totals.bugs.by_identity.extend(has_bug.then(|| (Default::default(), from_value(bug).unwrap())));
        totals
    }

    /// Makes each save, given as `(runs, has_bug, has_ended)`, and loads the shard. Returns its number of runs and
    /// whether it has ended.
    fn after(saves: &[(u64, bool, bool)]) -> (u64, bool) {
        let request = json!({
            "shards": 1, "planted": [], "canaries": [], "known": [], "verify": false, "stop_after": "never", "limits": {},
            "is_budget_chosen": false, "measures_code": false, "is_of_tests": false,
        });
        let definition = json!({ "build": { "commit": "", "executable": "" }, "request": request, "scenarios": [] });
        let results = tempfile::tempdir().unwrap();
        let directory = SweepDirectory::create(results.path(), from_value(definition).unwrap()).unwrap();
        for &(runs, has_bug, has_ended) in saves {
            directory.save(1, &totals(runs, has_bug), if has_ended { DONE } else { PART }).unwrap();
        }
        match directory.load(1).unwrap() {
            State::Ended(totals) => (totals.counts.runs, true),
            State::Partial(totals) => (totals.counts.runs, false),
            State::Missing | State::Damaged(_) => panic!("nothing is saved"),
        }
    }

    #[test]
    fn no_attempt_replaces_one_with_more_bugs() {
        assert_eq!(after(&[(9, true, false), (5, false, false), (6, false, true)]), (9, false));
        assert_eq!(after(&[(6, false, true), (9, true, false)]), (9, false));
        assert_eq!(after(&[(6, false, true), (9, true, false), (12, true, true)]), (12, true));
        assert_eq!(after(&[(6, true, true), (9, true, false), (12, true, true)]), (6, true));
    }
}
