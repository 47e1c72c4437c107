//! `dst corpus prune`: finds obsolete entries.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Args;
use owo_colors::OwoColorize;

use crate::base::exit::{BadScenarios, Exit};
use crate::commands::console::Console;
use crate::commands::flags::Parallel;
use crate::runner::corpus;
use crate::runner::corpus::check::{Case, Status};
use crate::runner::corpus::entry::{Entry, PASS, Unready};
use crate::runner::registry::Registry;
use crate::runner::worker::Workers;

/// `dst corpus prune`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct PruneArgs {
    /// Entries, or folders of them [default: seeds]
    #[arg(value_name = "FILE|FOLDER")]
    pub entries: Vec<PathBuf>,
    #[command(flatten)]
    pub parallel: Parallel,
    /// Delete the listed entries
    #[arg(long)]
    pub yes: bool,
}

const EXAMPLES: &str = "\
Examples:
  cargo dst corpus prune
  cargo dst corpus prune --yes

`prune` lists drifted entries, entries whose scenario does not exist, and duplicates: entries with the \
same run as an earlier entry, or with the same failure of the same scenario and planted bugs.";

const DRIFTED: &str = "drifted";

/// Lists obsolete entries, and deletes them with `--yes`.
pub(crate) fn run(args: &PruneArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let entries = corpus::load(&corpus::find(&args.entries)?)?;
    let mut obsolete: BTreeMap<String, String> = BTreeMap::new();
    let (mut ready, mut errors) = (Vec::new(), Vec::new());
    for entry in entries {
        match entry.ready(registry) {
            Ok(target) => ready.push((Case::Run(entry), target)),
            Err(Unready::Gone(_)) => {
                let why = format!("its scenario `{}` is gone", entry.scenario());
                obsolete.insert(entry.path, why);
            }
            Err(Unready::Wrong(error)) => errors.push(error),
        }
    }
    if !errors.is_empty() {
        return Err(BadScenarios(errors).into());
    }
    let (mut broken, mut unknown, mut duplicates) = (Vec::new(), Vec::new(), Vec::new());
    let mut identities = BTreeMap::new();
    corpus::check_all(&ready, &args.parallel.batch(workers, console), |case, checked| {
        let (path, checked) = (case.name(), checked?);
        let failure = checked.report.as_ref().and_then(|report| report.violations().next());
        identities.insert(path.clone(), failure.map(|failure| failure.identity.clone()));
        match checked.status {
            Status::Held => {}
            Status::Drifted => drop(obsolete.insert(path, format!("{DRIFTED}: {}", checked.what))),
            Status::Broken => broken.push(format!("{path}  {}", checked.what)),
            Status::Unknown => {
                console.print(&format!("{}  {path}  {}\n", "unknown".yellow().bold(), checked.what))?;
                unknown.push(path);
            }
        }
        Ok(())
    })?;
    // An entry is redundant only if its duplicate stays.
    let mut kept: Vec<&Entry> = Vec::new();
    let entries = ready.iter().filter_map(|(case, _)| match case {
        Case::Run(entry) => Some(entry),
        Case::Search(_) => None,
    });
    for entry in entries
        .filter(|entry| !obsolete.contains_key(&entry.path) && !unknown.contains(&entry.path))
        .collect::<Vec<_>>()
    {
        let is_same_bug = |other: &Entry| identities.get(&other.path) == identities.get(&entry.path);
        match kept.iter().find(|earlier| is_duplicate(earlier, entry) && is_same_bug(earlier)) {
            Some(earlier) => duplicates.push((entry.path.clone(), format!("duplicate of {}", earlier.path))),
            None => kept.push(entry),
        }
    }
    obsolete.extend(duplicates);
    for (path, why) in &obsolete {
        if args.yes {
            fs::remove_file(path).with_context(|| format!("cannot delete `{path}`"))?;
        }
        let word = if args.yes { "deleted" } else { "obsolete" };
        console.print(&format!("{}  {path}  {why}\n", word.yellow().bold()))?;
    }
    for line in &broken {
        console.print(&format!("{}   {line}: not deleted, because its check failed\n", "broken".red().bold()))?;
    }
    if obsolete.values().any(|why| why.starts_with(DRIFTED)) {
        console.print("to update drifted entries instead: cargo dst corpus add --refresh FILE...\n")?;
    }
    let found = if obsolete.len() == 1 { "1 entry".to_owned() } else { format!("{} entries", obsolete.len()) };
    let hint = if args.yes || obsolete.is_empty() { "" } else { "; to delete them: cargo dst corpus prune --yes" };
    console.print(&format!("{found} to prune{hint}\n"))?;
    Ok(Exit::Passed)
}

/// Two runs that fail in the same way are one example too many; two that pass are two, unless they are the same run.
fn is_duplicate(a: &Entry, b: &Entry) -> bool {
    let same_ending = a.expect == b.expect && (a.expect != PASS || a.seed == b.seed);
    same_ending && a.scenario() == b.scenario() && a.planted() == b.planted()
}
