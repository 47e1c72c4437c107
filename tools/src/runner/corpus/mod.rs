//! Regression tests of recorded runs, and searches for planted bugs.
//!
//! An `entry` is a small file that identifies a run and its expected outcome. A seed gives the same run only with the
//! same code, so an entry also stores digests, and has *drifted* when they differ. A `search` must survive changes of
//! the code, so it covers a range of seeds. It follows from the declaration of a planted bug, and first tries the seed
//! that `found` the bug last time.

pub(crate) mod check;
pub(crate) mod entry;
pub(crate) mod found;
pub(crate) mod search;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::{fs, thread};

use anyhow::{Context, Result};

use crate::base::exit::{BadInput, BadScenarios};
use crate::runner::batch::Batch;
use crate::runner::target::Target;
use crate::runner::worker::task::Task;
use check::{Case, Checked};
use entry::Entry;

/// The default folder of the corpus.
pub(crate) const FOLDER: &str = "seeds";

/// The files that are named, and all `*.toml` in each folder that is; [`FOLDER`] if nothing is named. Sorted, each
/// once.
pub(crate) fn find(named: &[PathBuf]) -> Result<Vec<PathBuf>> {
    let default = [PathBuf::from(FOLDER)];
    let mut found = BTreeSet::new();
    for path in if named.is_empty() { &default } else { named } {
        let path = path.strip_prefix(".").ok().filter(|rest| !rest.as_os_str().is_empty()).unwrap_or(path);
        if path.is_dir() {
            found.extend(entries_in(path)?);
        } else if path.is_file() {
            found.insert(path.to_owned());
        } else {
            let title = format!("no such entry or folder: `{}`", path.display());
            return Err(BadInput::error(
                title,
                "`cargo dst corpus add` writes entries, to `seeds` unless told otherwise",
            ));
        }
    }
    if found.is_empty() {
        return Err(BadInput::error("there is no entry here", "entries are files whose names end in `.toml`"));
    }
    Ok(found.into_iter().collect())
}

/// The entries in a folder.
pub(crate) fn entries_in(folder: &Path) -> Result<Vec<PathBuf>> {
    let cannot = || format!("cannot read the folder `{}`", folder.display());
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).with_context(cannot)? {
        let path = entry.with_context(cannot)?.path();
        // Reading anything but a file, such as a pipe, might never end.
        if path.extension().is_some_and(|extension| extension == "toml") && path.is_file() {
            found.push(path);
        }
    }
    Ok(found)
}

/// Reads entries, and reports the errors of all entries together.
pub(crate) fn load(paths: &[PathBuf]) -> Result<Vec<Entry>> {
    let (mut entries, mut errors) = (Vec::new(), Vec::new());
    for path in paths {
        match Entry::load(path) {
            Ok(entry) => entries.push(entry),
            Err(error) => errors.push(error),
        }
    }
    if errors.is_empty() { Ok(entries) } else { Err(BadScenarios(errors).into()) }
}

/// Checks the cases in parallel, and passes the results to `take` in order until it fails.
pub(crate) fn check_all(
    ready: &[(Case<'_>, Target<'_>)],
    batch: &Batch,
    mut take: impl FnMut(&Case<'_>, Result<Checked>) -> Result<()>,
) -> Result<()> {
    let tasks: Vec<Task<'_>> = ready.iter().map(|(_, target)| target.task()).collect();
    let (runners, stop) = (batch.runners(&tasks)?, &batch.stop);
    let next = AtomicUsize::new(0);
    thread::scope(|scope| {
        let (sender, results) = mpsc::channel();
        for _ in 0..batch.jobs.min(ready.len()) {
            let (sender, next, runners) = (sender.clone(), &next, &runners);
            scope.spawn(move || {
                let mut runner = runners.runner(stop);
                loop {
                    let index = next.fetch_add(1, Ordering::Relaxed);
                    let Some((case, _)) = ready.get(index) else { return };
                    let checked = check::check(case, index, &mut *runner);
                    let checked = checked.with_context(|| format!("`{}` cannot be checked", case.name()));
                    if sender.send((index, checked)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        let (mut early, mut due) = (BTreeMap::new(), 0);
        for (index, checked) in results {
            early.insert(index, checked);
            while let Some(checked) = early.remove(&due) {
                take(&ready[due].0, checked)?;
                due += 1;
            }
        }
        Ok(())
    })
}
