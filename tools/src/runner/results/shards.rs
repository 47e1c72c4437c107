//! The files of shards: bincode in gzip, whose checksum detects a file that was cut or damaged.
//!
//! A file holds the totals of the first runs of each scenario, never with a gap. So any file is a state to resume
//! from, and two attempts of one shard can replace each other's. The first attempt that ends writes a file of another
//! name, which is never replaced and takes precedence.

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

use super::SweepFolder;
use crate::base::exit::BadInput;
use crate::base::{files, text};
use crate::runner::sweep::summary::Summary;
use crate::runner::sweep::totals::{Counts, Totals};

/// The extension of the file of a shard that has ended.
const DONE: &str = "done";
/// The extension of the file of a shard that has not.
const PART: &str = "part";

/// The most bytes of a [`Head`].
const HEAD_BYTES: u64 = 256;

/// A summary has a line for so many unfinished shards.
const LISTED: usize = 5;

/// The start of a file.
#[derive(Serialize, Deserialize)]
struct Head {
    sweep: String,
    index: u64,
    counts: Counts,
}

/// How far a shard is, with its totals or its counts.
pub(crate) enum State<T> {
    /// It has written nothing.
    Missing,
    /// Its file cannot be read, for this reason. The shard starts again.
    Damaged(String),
    /// It is running, or was cut.
    Partial(T),
    /// It has made its runs, or has stopped by a limit of its own.
    Ended(T),
}

impl SweepFolder {
    fn file(&self, index: u64, extension: &str) -> PathBuf {
        self.path.join(format!("{index}.{extension}"))
    }

    /// The shards that have a file.
    pub(crate) fn begun(&self) -> BTreeSet<u64> {
        let files = fs::read_dir(&self.path).into_iter().flatten().flatten();
        files.filter_map(|file| file.path().file_stem()?.to_str()?.parse().ok()).collect()
    }

    /// Saves the totals of a shard, unless another attempt has ended.
    ///
    /// # Errors
    ///
    /// If the file cannot be written. The previous file is then unchanged.
    pub(crate) fn save(&self, index: u64, totals: &Totals, has_ended: bool) -> Result<()> {
        let (done, part) = (self.file(index, DONE), self.file(index, PART));
        if done.exists() {
            return Ok(());
        }
        let head = Head { sweep: self.name.clone(), index, counts: totals.counts };
        let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
        gzip.write_all(&bincode::options().serialize(&(head, totals))?)?;
        let file = if has_ended { &done } else { &part };
        let written = files::write(file, gzip.finish()?, !has_ended);
        written.with_context(|| format!("cannot write the results to `{}`", file.display()))?;
        if has_ended {
            // A file that stays is ignored.
            let _ = fs::remove_file(part);
        }
        Ok(())
    }

    /// Removes the files of a damaged shard.
    ///
    /// # Errors
    ///
    /// If one cannot be removed.
    pub(crate) fn discard(&self, index: u64) -> Result<()> {
        [DONE, PART].map(|extension| self.file(index, extension)).iter().try_for_each(|file| {
            match fs::remove_file(file) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                removed => removed.with_context(|| format!("cannot remove `{}`", file.display())),
            }
        })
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
    /// As [`SweepFolder::load`].
    pub(crate) fn peek(&self, index: u64) -> Result<State<Counts>> {
        self.read(index, |gzip| {
            let head: Head = bincode::options().with_limit(HEAD_BYTES).deserialize_from(gzip)?;
            let counts = head.counts;
            Ok((head, counts))
        })
    }

    fn read<T>(&self, index: u64, decode: impl Fn(GzDecoder<File>) -> bincode::Result<(Head, T)>) -> Result<State<T>> {
        // The shard may end between the first two, and remove its partial file.
        for extension in [DONE, PART, DONE] {
            let file = self.file(index, extension);
            let (head, value) = match File::open(&file).map(GzDecoder::new).map(&decode) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(unreadable(&file, &error)),
                Ok(Err(error)) => return Ok(State::Damaged(error.to_string())),
                Ok(Ok(decoded)) => decoded,
            };
            if (&head.sweep, head.index) != (&self.name, index) {
                let found = format!("found shard {} of the sweep {}", head.index, head.sweep);
                let title = format!("`{}`: expected shard {index} of the sweep {}, {found}", file.display(), self.name);
                return Err(BadInput::error(
                    title,
                    "remove the file: it is of another build, other seeds or scenarios",
                ));
            }
            return Ok(if extension == DONE { State::Ended(value) } else { State::Partial(value) });
        }
        Ok(State::Missing)
    }

    /// Adds up all shards, as far as they are. One shard at a time is in memory. The summary is yet to be judged.
    ///
    /// # Errors
    ///
    /// As [`SweepFolder::load`].
    pub(crate) fn merge(&self) -> Result<Summary> {
        let (mut sum, of) = (Totals::new(&self.definition), self.definition.request.shards);
        let mut unfinished = Vec::new();
        for index in 1..=of {
            match self.load(index)? {
                State::Missing => unfinished.push((index, "is missing".to_owned())),
                State::Damaged(why) => unfinished.push((index, format!("is damaged ({why})"))),
                State::Partial(totals) => {
                    let runs = text::count(totals.made(), "run");
                    unfinished.push((index, format!("is still running, or was cut after {runs}")));
                    sum.add(totals);
                }
                State::Ended(totals) => sum.add(totals),
            }
        }
        let mut summary = Summary::new(&self.definition, None, sum);
        let line = |(index, what): &(u64, String)| {
            format!("shard {index} of {of} {what}: cargo dst resume {} {index}", self.quoted())
        };
        summary.unfinished = unfinished.iter().take(LISTED).map(line).collect();
        summary.unfinished_shards = unfinished.iter().map(|(index, _)| *index).collect();
        if let Some(rest) = summary.unfinished_shards.get(LISTED..).filter(|rest| !rest.is_empty()) {
            summary.unfinished.push(format!("nor have these shards ended: {}", text::ranges(rest)));
        }
        Ok(summary)
    }
}

fn unreadable(file: &Path, error: &io::Error) -> anyhow::Error {
    BadInput::error(format!("cannot read `{}`: {error}", file.display()), "make the folder of results readable")
}
