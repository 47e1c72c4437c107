//! `dst corpus run`: checks the entries and searches for the planted bugs.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Args;
use owo_colors::OwoColorize;
use serde::Serialize;
use serde_json::json;

use crate::base::exit::{BadInput, BadScenarios, Exit};
use crate::base::files::Destination;
use crate::base::text;
use crate::commands::console::Console;
use crate::commands::error;
use crate::commands::flags::Parallel;
use crate::runner::corpus;
use crate::runner::corpus::check::{Case, Checked, Status};
use crate::runner::corpus::entry::Entry;
use crate::runner::corpus::found::Found;
use crate::runner::corpus::search::{self, Search};
use crate::runner::registry::Registry;
use crate::runner::scenarios;
use crate::runner::worker::Workers;

/// `dst corpus run`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RunArgs {
    /// Entries, folders of them, or planted bugs to search for [default: seeds, and all planted bugs]
    #[arg(value_name = "FILE|FOLDER|BUG")]
    pub entries: Vec<PathBuf>,
    #[command(flatten)]
    pub parallel: Parallel,
    /// Fail for drifted entries too
    #[arg(long)]
    pub strict: bool,
    /// Record the seeds that find the planted bugs in `seeds/found.lock`; later searches try them first
    #[arg(long)]
    pub record: bool,
    /// Print JSON, one object per line; the last is the summary
    #[arg(long)]
    pub json: bool,
}

const EXAMPLES: &str = "\
Examples:
  # all kept runs, and all searches
  cargo dst corpus run
  # all kept runs, and no search
  cargo dst corpus run seeds --strict
  # one run
  cargo dst corpus run seeds/primary-backup-new-backup-776.toml --json
  # the searches for one planted bug
  cargo dst corpus run rsm.executes-again
  # after a change of behaviour: let searches begin where they end now
  cargo dst corpus run --record

A planted bug declares the scenarios that find it, and the number of seeds for each. A search runs these seeds \
until an oracle that the bug breaks reports a failure; if none does, the search is broken. It begins with the seed \
that `seeds/found.lock` names: as long as the code is the same, that seed finds the bug again.

An entry is held (its expectation holds, and the run is unchanged), drifted (its expectation holds, but \
the run has changed, so the entry may no longer test what it was kept for), or broken (its expectation \
does not hold). An entry of a system that runs programs has no digests, and never drifts. Worker processes make \
the runs, as in a sweep: a run that hangs or aborts breaks its entry with `process:hang` or `process:abort`. An entry \
whose run exceeds --timeout or --memory is unknown, which is no pass either.";

/// Runs the named entries and searches, or all by default.
pub(crate) fn run(args: &RunArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let (entries, searches) = named(args, registry, console)?;
    let (mut ready, mut errors) = (Vec::new(), Vec::new());
    for entry in entries {
        match entry.ready(registry) {
            Ok(target) => ready.push((Case::Run(entry), target)),
            Err(unready) => errors.push(unready.into_error()),
        }
    }
    if !errors.is_empty() {
        return Err(BadScenarios(errors).into());
    }
    let record = if args.record { Some(place_for(&searches)?) } else { None };
    let mut found = if searches.is_empty() { Found::default() } else { Found::load()? };
    for mut search in searches {
        let target = search.ready(registry)?;
        search.recorded = found.seed(&search);
        ready.push((Case::Search(search), target));
    }
    let (mut counts, mut worst) = (Counts { entries: ready.len() as u64, ..Counts::default() }, Exit::Passed);
    corpus::check_all(&ready, &args.parallel.batch(workers, console), |case, checked| match checked {
        Ok(checked) => {
            counts.add(case, &checked);
            if let Case::Search(search) = case
                && checked.status != Status::Unknown
            {
                found.set(search, checked.seed);
            }
            let shows = !args.entries.is_empty();
            if args.json { console.json(&object(case, &checked)) } else { console.print(&line(case, &checked, shows)) }
        }
        // The other entries can still be checked.
        Err(error) => {
            counts.errors += 1;
            worst = worst.max(error::print(&error, console));
            let what = format!("{error:#}");
            let error = json!({ "type": "entry", "entry": case.name(), "status": "error", "what": what });
            if args.json { console.json(&error) } else { Ok(()) }
        }
    })?;
    if let Some(place) = record {
        found.retain(&search::all(registry));
        found.write(&place)?;
    }
    let is_bad = counts.broken + counts.unknown > 0 || (args.strict && counts.drifted > 0);
    let exit = worst.max(if is_bad { Exit::BugFound } else { Exit::Passed });
    if args.json {
        console.json(&Counts { exit_code: exit as u8, ..counts })?
    } else {
        console.print(&last_lines(&counts, exit, args.record))?
    }
    Ok(exit)
}

/// Where the seeds that these searches find will be recorded.
fn place_for(searches: &[Search<'_>]) -> Result<Destination> {
    if searches.is_empty() {
        let help = "name a planted bug, or nothing at all: then all are searched for";
        return Err(BadInput::error(
            "--record records the seeds that find planted bugs, and none is searched for",
            help,
        ));
    }
    fs::create_dir_all(corpus::FOLDER).with_context(|| format!("cannot make the folder `{}`", corpus::FOLDER))?;
    Destination::check(&Found::path())
}

/// Interprets the arguments: files and folders are entries, and other names are planted bugs.
fn named<'a>(args: &RunArgs, registry: &'a Registry<'_>, console: &Console) -> Result<(Vec<Entry>, Vec<Search<'a>>)> {
    if args.entries.is_empty() {
        let (searches, elsewhere) = search::here(registry);
        for system in elsewhere {
            let folder = scenarios::FOLDER;
            console.say(&format!("`{system}` is left out: there is no folder `{folder}/{system}` here\n"));
        }
        // A project may have planted bugs and keep no runs.
        let folder = Path::new(corpus::FOLDER);
        let has_none = !searches.is_empty() && (!folder.is_dir() || corpus::entries_in(folder)?.is_empty());
        let entries = if has_none { Vec::new() } else { corpus::load(&corpus::find(&[])?)? };
        return Ok((entries, searches));
    }
    let is_file = |path: &&PathBuf| path.exists() || path.extension().is_some_and(|extension| extension == "toml");
    let (files, bugs): (Vec<&PathBuf>, Vec<&PathBuf>) = args.entries.iter().partition(is_file);
    let mut searches = Vec::new();
    for bug in bugs {
        searches.extend(search::of_bug(&bug.to_string_lossy(), registry)?);
    }
    let files: Vec<PathBuf> = files.into_iter().cloned().collect();
    let entries = if files.is_empty() { Vec::new() } else { corpus::load(&corpus::find(&files)?)? };
    Ok((entries, searches))
}

/// The number of entries by status. In JSON, fields are added but never renamed.
#[derive(Default, Serialize)]
#[serde(tag = "type", rename = "corpus")]
struct Counts {
    entries: u64,
    held: u64,
    drifted: u64,
    broken: u64,
    unknown: u64,
    errors: u64,
    /// Planted bugs that were found with the recorded seed.
    found_as_recorded: u64,
    /// The bugs that the cached seed did not find, but a search did.
    found_by_search: u64,
    exit_code: u8,
}

impl Counts {
    fn add(&mut self, case: &Case<'_>, checked: &Checked) {
        match checked.status {
            Status::Held => self.held += 1,
            Status::Drifted => self.drifted += 1,
            Status::Broken => self.broken += 1,
            Status::Unknown => self.unknown += 1,
        }
        match case {
            Case::Search(search) if checked.seed.is_some() => match checked.seed == search.recorded {
                true => self.found_as_recorded += 1,
                false => self.found_by_search += 1,
            },
            _ => {}
        }
    }
}

/// The result in one line, followed by advice if the check failed or the search was requested by name.
fn line(case: &Case<'_>, checked: &Checked, shows: bool) -> String {
    let word = match checked.status {
        Status::Held => "held   ".green().to_string(),
        Status::Drifted => "DRIFTED".yellow().bold().to_string(),
        Status::Broken => "BROKEN ".red().bold().to_string(),
        Status::Unknown => "UNKNOWN".yellow().bold().to_string(),
    };
    let mut text = format!("{word}  {}  {}\n", case.name(), checked.what);
    let (note, shows) = match case {
        Case::Run(entry) => (entry.note.as_str(), false),
        Case::Search(_) => ("", shows),
    };
    if checked.status != Status::Held && !note.is_empty() {
        text += &format!("         kept because: {}\n", text::one_line(text::WIDTH, note));
    }
    if checked.status != Status::Held || shows {
        text += &format!("         {}\n", replay(case, checked).cyan());
    }
    text
}

/// The command that replays the run.
fn replay(case: &Case<'_>, checked: &Checked) -> String {
    match case {
        Case::Run(entry) => entry.replay(),
        Case::Search(search) => search.replay(checked.seed),
    }
}

fn last_lines(counts: &Counts, exit: Exit, has_recorded: bool) -> String {
    let Counts { entries, held, drifted, broken, unknown, errors, found_as_recorded, found_by_search, .. } = *counts;
    let mut text = String::new();
    if drifted > 0 {
        text += "\nThe digests of drifted entries have changed. If that is intended: cargo dst corpus add \
                 --refresh FILE...\n";
    }
    if found_as_recorded + found_by_search > 0 {
        text += &format!(
            "\nplanted bugs found: {found_as_recorded} with the recorded seed, {found_by_search} by searching\n"
        );
        if has_recorded {
            text += &format!("their seeds are in {}\n", Found::path().display());
        } else if found_by_search > 0 {
            text += "to find them at once next time: cargo dst corpus run --record\n";
        }
    }
    let entries = if entries == 1 { "1 entry".to_owned() } else { format!("{entries} entries") };
    let mut line = format!("{entries}: {held} held, {drifted} drifted, {broken} broken");
    if unknown > 0 {
        line += &format!(", {unknown} unknown");
    }
    if errors > 0 {
        line += &format!(", {errors} not checked");
    }
    let line = match exit {
        Exit::Passed if drifted > 0 => line.yellow().bold().to_string(),
        Exit::Passed => line.green().bold().to_string(),
        _ => line.red().bold().to_string(),
    };
    format!("{text}\n{line}\n")
}

/// The machine contract: fields are added, never renamed. Of a search, `within` is no `null`, and `entry` is the
/// planted bug.
fn object(case: &Case<'_>, checked: &Checked) -> serde_json::Value {
    let report = checked.report.as_ref();
    let mut line = json!({
        "type": "entry",
        "status": checked.status,
        "what": checked.what,
        "found": checked.found,
        "found_seed": checked.seed,
        "digest": report.map(|report| &report.digest),
        "world": report.map(|report| &report.world),
        "replay": replay(case, checked),
    });
    let own = match case {
        Case::Run(entry) => json!({
            "entry": entry.path,
            "scenario": entry.scenario(),
            "seed": entry.seed,
            "planted": entry.planted(),
            "expect": entry.expect,
            "within": null,
            "recorded_seed": null,
            "note": entry.note,
        }),
        Case::Search(search) => json!({
            "entry": search.bug.name,
            "scenario": search.scenario,
            "seed": 0,
            "planted": [search.bug.name],
            "expect": null,
            "within": search.within,
            "recorded_seed": search.recorded,
            "note": "",
        }),
    };
    if let (Some(line), serde_json::Value::Object(own)) = (line.as_object_mut(), own) {
        line.extend(own);
    }
    line
}
