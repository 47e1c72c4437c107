//! Finds the sweep that a command refers to in a results directory. An ambiguity is an error, because guessing could
//! report the verdict of another sweep.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::Result;
use check::sort;

use super::{DEFINITION, SWEEPS, SweepDirectory, prefix};
use crate::base::build::{Build, Revision};
use crate::base::command_line::{CommandLine, DST};
use crate::base::exit::BadInput;
use crate::base::lines::Lines;
use crate::base::text;

/// An error names at most this many sweeps.
const LISTED: usize = 5;

/// The directories of the sweeps in a results directory, sorted.
///
/// # Errors
///
/// If the directory cannot be read.
pub(crate) fn all(results: &Path) -> Result<Vec<PathBuf>> {
    // The results directory must be readable, but it need not have any sweeps yet.
    let entries = fs::read_dir(results).and_then(|_| match fs::read_dir(results.join(SWEEPS)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.map(|entry| Ok(entry?.path())).collect(),
    });
    let mut paths = entries.map_err(|error| {
        let title = format!("expected a results directory, but cannot read `{}`: {error}", results.display());
        BadInput::error(title, format!("specify the directory that was passed to `{DST} sweep --results`"))
    })?;
    paths.retain(|path| path.join(DEFINITION).exists());
    sort::ascending(&mut paths);
    Ok(paths)
}

/// Opens the sweep that the user has named. `named` is either the directory of a sweep, or a results directory that has
/// exactly one sweep of this build with this label.
///
/// # Errors
///
/// If there is none or several, or if another build ran one of its shards.
pub(crate) fn one(named: &Path, label: Option<&str>) -> Result<SweepDirectory> {
    let is_named = named.join(DEFINITION).exists();
    let paths = if is_named { vec![named.to_owned()] } else { all(named)? };
    let build = Build::this();
    let commit = Revision::here().commit;

    let mut sweeps = Vec::new();
    let mut unreadable = None;
    for path in paths {
        // An unreadable sweep is ignored if its name shows that it belongs to another commit.
        let may_be_meant =
            is_named || path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&prefix(&commit)));
        match SweepDirectory::open(&path) {
            Ok(sweep) => sweeps.push(sweep),
            Err(error) if may_be_meant && unreadable.is_none() => unreadable = Some(error),
            Err(_) => {}
        }
    }
    sweeps.retain(|sweep| label.is_none() || sweep.definition.request.label.as_deref() == label);
    // The unreadable sweep may be the intended one, unless the label has selected another.
    if let Some(error) = unreadable
        && (label.is_none() || sweeps.is_empty())
    {
        return Err(error);
    }

    let with_label = label.map_or(String::new(), |label| format!(" with the label {}", text::quoted(label)));
    let place = format!("{with_label} in `{}`", named.display());
    if sweeps.is_empty() {
        let help = "pass this directory to each shard with `--results`, or copy the shards' directories into it";
        return Err(BadInput::error(format!("expected a sweep{place}, found none"), help));
    }

    let is_ours =
        |sweep: &SweepDirectory| sweep.revision.commit == commit && sweep.definition.build.difference(&build).is_none();
    let (mut ours, others): (Vec<_>, Vec<_>) = sweeps.into_iter().partition(|sweep| is_named || is_ours(sweep));
    match ours.len() {
        0 => {
            let latest = &others[others.len() - 1];
            latest.definition.prefer_its_executable()?;
            let difference = build_difference(&build, &commit, latest);
            Err(ask_to_choose(format!("expected a sweep of this build{place}, found others: {difference}"), &others))
        }
        1 => {
            let sweep = ours.remove(0);
            for other in &others {
                reject_stray(&sweep, other)?;
            }
            Ok(sweep)
        }
        n => {
            let one = ours[0].definition.runs_identity();
            let other = ours[n - 1].definition.runs_identity();
            let differing = one.keys().chain(other.keys()).find(|key| one.get(*key) != other.get(*key));
            let differing = differing.map_or(String::new(), |what| format!(", which differ in {what}"));
            Err(ask_to_choose(format!("expected one sweep of this build{place}, found {n}{differing}"), &ours))
        }
    }
}

/// Describes how the build or the commit of a sweep differs from the given ones.
fn build_difference(build: &Build, commit: &str, sweep: &SweepDirectory) -> String {
    let commits = || format!("expected commit {commit}, found {}", sweep.revision.commit);
    build.difference(&sweep.definition.build).unwrap_or_else(commits)
}

/// The error that asks to name one of these sweeps.
fn ask_to_choose(title: String, sweeps: &[SweepDirectory]) -> anyhow::Error {
    let mut sweeps: Vec<&SweepDirectory> = sweeps.iter().collect();
    sweeps.sort_by_cached_key(|sweep| std::cmp::Reverse(fs::metadata(&sweep.path).and_then(|it| it.modified()).ok()));
    let line = |sweep: &&SweepDirectory| {
        let request = &sweep.definition.request;
        let label = request.label.as_ref().map_or(String::new(), |label| format!(", label {}", text::quoted(label)));
        let scenarios = text::count(sweep.definition.scenarios.len() as u64, "scenario");
        format!("\n    {}  {scenarios}, {}{label}", sweep.quoted(), text::count(request.shards, "shard"))
    };
    let lines: String = sweeps.iter().take(LISTED).map(line).collect();
    BadInput::error(title, format!("specify the directory of one sweep (latest first):{lines}"))
}

/// Rejects a sweep whose missing shards were run by another build, and so are in another directory.
fn reject_stray(ours: &SweepDirectory, other: &SweepDirectory) -> Result<()> {
    if ours.definition.runs_identity() != other.definition.runs_identity() {
        return Ok(());
    }
    let here = ours.begun();
    let there = other.begun();
    // If both have begun the same shard, they are two separate sweeps.
    if !here.is_disjoint(&there) {
        return Ok(());
    }
    let Some(index) = there.first() else { return Ok(()) };
    let difference = build_difference(&ours.definition.build, &ours.revision.commit, other);
    let title = format!("shard {index} in `{}` belongs to a different build: {difference}", other.path.display());
    Err(BadInput::error(
        title,
        Lines::from("run it with this build: ") + CommandLine::new("resume", &ours.path).word(index),
    ))
}
