//! `dst merge`: merges the shards of a sweep into the summary of the whole sweep.
//!
//! Shards are written on different machines and at different times, so everything is validated: a shard that is
//! missing, is there twice, or comes from another build, other seeds, scenarios or planted bugs is refused.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Args;
use serde::Deserialize;
use serde_json::Value;

use crate::base::exit::{BadInput, Exit};
use crate::base::text;
use crate::commands::console::Console;
use crate::commands::flags::several_expected;
use crate::commands::reports::Reports;
use crate::runner::pool::shard::Shard;
use crate::runner::registry::Registry;
use crate::runner::sweep::summary::{Demands, Summary};

/// `dst merge`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MergeArgs {
    /// The outputs of `cargo dst sweep --seeds N --shard slice:I/N --json`, one file per shard
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// Exit with 0 if every planted bug of the sweep was found, and with 1 if one was not
    #[arg(long)]
    pub expect_found: bool,
    /// Judge every minimum of `[expect.sweep]`, however few runs there are
    #[arg(long, conflicts_with = "expect_found")]
    pub strict: bool,
    #[command(flatten)]
    pub reports: Reports,
}

const EXAMPLES: &str = "\
Examples:
  # on two machines
  cargo dst sweep --seeds 1000 --shard slice:1/2 --json > 1.json
  cargo dst sweep --seeds 1000 --shard slice:2/2 --json > 2.json
  # on one of them: the summary and the exit code of the whole sweep
  cargo dst merge 1.json 2.json

The files must cover all shards, from the same build, with the same seeds, scenarios and planted bugs. \
`merge` also judges `[expect.sweep]`.";

/// Merges.
///
/// # Errors
///
/// If the files are not the shards of one sweep, or the output cannot be written.
pub(crate) fn run(args: &MergeArgs, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    args.reports.of(registry, console, |_| merge(args))
}

fn merge(args: &MergeArgs) -> Result<Summary> {
    let mut parts = Vec::new();
    for file in &args.files {
        parts.push(Part::read(file)?);
    }
    check(&parts)?;
    parts.sort_by_key(|part| part.shard.index);
    let unfinished: Vec<String> = parts.iter().filter_map(Part::unfinished).collect();
    let mut summary =
        Summary::merge(parts.into_iter().map(|part| part.summary).collect()).context("no shard to merge")?;
    if args.expect_found && summary.planted.is_empty() {
        let help = "give each shard `--planted NAME`, or leave out --expect-found";
        return Err(BadInput::error("these shards searched for no planted bug", help));
    }
    if let Some(row) = summary.scenarios.iter().find(|row| args.expect_found && row.planted.len() > 1) {
        return Err(several_expected(&row.planted));
    }
    summary.unfinished = unfinished;
    summary.judge(Demands { expect_found: args.expect_found, strict: args.strict });
    Ok(summary)
}

/// A shard, and where it was read.
struct Part {
    file: PathBuf,
    shard: Shard,
    summary: Summary,
}

impl Part {
    fn read(file: &Path) -> Result<Part> {
        let name = file.display();
        let write = "write it with: cargo dst sweep --seeds N --shard slice:I/N --json > FILE";
        let bad = |what: String| BadInput::error(format!("`{name}` is not a shard: {what}"), write);
        let text = fs::read_to_string(file)
            .map_err(|error| BadInput::error(format!("cannot read the shard `{name}`: {error}"), write))?;
        let mut last = None;
        for (number, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
            let object: Value = serde_json::from_str(line).map_err(|error| {
                bad(format!(
                    "expected a JSON object in line {}, found something else or a part of one: {error}",
                    number + 1
                ))
            })?;
            last = Some(object);
        }
        let last = last.ok_or_else(|| bad("expected lines of JSON, found nothing".to_owned()))?;
        match last.get("type").and_then(Value::as_str) {
            Some("summary") => {}
            Some(other) => {
                return Err(bad(format!("expected a summary in its last line, found a {other}: it may be cut short")));
            }
            None => return Err(bad("expected a summary in its last line, found JSON of another kind".to_owned())),
        }
        let summary = Summary::deserialize(last)
            .map_err(|error| bad(format!("expected a summary of this version, found another: {error}")))?;
        let shard = summary.shard.ok_or_else(|| bad("expected a shard, found a whole sweep".to_owned()))?;
        if let Some(row) = summary.scenarios.iter().find(|row| row.histograms.is_none()) {
            return Err(bad(format!("expected `histograms` in the row of `{}`, found none", row.path)));
        }
        Ok(Part { file: file.to_owned(), shard, summary })
    }

    fn error(&self, what: impl std::fmt::Display, help: &str) -> anyhow::Error {
        BadInput::error(format!("`{}` does not belong to this sweep: {what}", self.file.display()), help)
    }

    /// Describes the missing runs of an incomplete shard.
    fn unfinished(&self) -> Option<String> {
        let Summary { counts, harness_failures, complete, .. } = self.summary;
        let asked = self.summary.asked().unwrap_or_default();
        let done = counts.runs + harness_failures;
        let name = self.file.display();
        (!complete).then(|| format!("{} (`{name}`) made {done} of its {}", self.shard, text::count(asked, "run")))
    }

    /// Rejects a shard that belongs to another sweep than `first`.
    fn check_like(&self, first: &Part) -> Result<()> {
        let (ours, other) = (&self.summary, &first.summary);
        let than = format!("as in `{}`", first.file.display());
        if self.shard.of != first.shard.of {
            let what = format!("expected one of {} shards {than}, found {}", first.shard.of, self.shard);
            return Err(self.error(what, "sweep with the same N in `--shard slice:I/N` everywhere"));
        }
        if let Some(difference) = other.build.difference(&ours.build) {
            let what = format!("it comes from another build than `{}`: {difference}", first.file.display());
            return Err(self.error(what, "build all shards from the same commit, without changes on top of it"));
        }
        if ours.seeds != other.seeds {
            let seeds = |summary: &Summary| summary.seeds.map_or("none".to_owned(), |[a, b]| format!("{a}..{b}"));
            let what = format!("expected seeds {} {than}, found {}", seeds(other), seeds(ours));
            return Err(self.error(what, "sweep with the same --seeds everywhere"));
        }
        let paths = |summary: &Summary| summary.scenarios.iter().map(|row| row.path.clone()).collect::<Vec<_>>();
        let (expected, found) = (paths(other), paths(ours));
        if expected != found {
            let odd = |a: &[String], b: &[String]| a.iter().find(|path| !b.contains(path)).cloned();
            let what = match (odd(&expected, &found), odd(&found, &expected)) {
                (Some(path), _) => format!("expected the scenario `{path}` {than}, found none"),
                (None, Some(path)) => format!("expected no scenario `{path}`, {than}, found it"),
                (None, None) => format!("expected the scenarios in the same order {than}"),
            };
            return Err(self.error(what, "sweep the same scenarios everywhere"));
        }
        for (expected, found) in other.scenarios.iter().zip(&ours.scenarios) {
            if expected.hash != found.hash {
                let what = format!(
                    "expected `{}` with the hash {} {than}, found {}: the file or --known was another",
                    found.path, expected.hash, found.hash
                );
                return Err(self.error(what, "sweep the same version of every scenario everywhere"));
            }
        }
        let planted = |summary: &Summary| {
            let names: Vec<String> = summary.planted.iter().map(|search| search.name.clone()).collect();
            if names.is_empty() { "no planted bug".to_owned() } else { format!("planted {}", names.join(", ")) }
        };
        if planted(ours) != planted(other) {
            let what = format!("expected {} {than}, found {}", planted(other), planted(ours));
            return Err(self.error(what, "sweep with the same --planted everywhere"));
        }
        Ok(())
    }
}

/// Rejects shards that do not form exactly one sweep.
fn check(parts: &[Part]) -> Result<()> {
    let Some((first, others)) = parts.split_first() else { return Ok(()) };
    for part in others {
        part.check_like(first)?;
    }
    for (i, part) in parts.iter().enumerate() {
        if let Some(earlier) = parts[..i].iter().find(|earlier| earlier.shard == part.shard) {
            let what = format!("expected each shard once, found {} in `{}` too", part.shard, earlier.file.display());
            return Err(part.error(what, "name one file for each shard"));
        }
    }
    let of = first.shard.of;
    match (1..=of).find(|index| parts.iter().all(|part| part.shard.index != *index)) {
        None => Ok(()),
        Some(missing) => {
            let found = text::count(parts.len() as u64, "file");
            Err(BadInput::error(
                format!("shard {missing} of {of} is missing: expected {of} shards, found {found}"),
                "name the files of all shards; one that failed must be swept again",
            ))
        }
    }
}
