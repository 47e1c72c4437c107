//! Checks a corpus entry or a search against its expectation.

use anyhow::Result;
use serde::Serialize;
use sim::Report;

use super::entry::{Entry, PASS};
use super::search::Search;
use crate::base::text;
use crate::runner::sweep::planted;
use crate::runner::worker::{self, Run, Runner, death};

/// A corpus entry, or the search for a planted bug.
pub(crate) enum Case<'a> {
    /// That a run ends as it did.
    Run(Entry),
    /// That a planted bug is found.
    Search(Search<'a>),
}

impl Case<'_> {
    /// The name in the output: the file, or the bug and its scenario.
    pub(crate) fn name(&self) -> String {
        match self {
            Case::Run(entry) => entry.path.clone(),
            Case::Search(search) => search.name(),
        }
    }
}

/// The result of the check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    /// The outcome matches, and so do the digests if the entry has any.
    Held,
    /// The outcome matches, but a digest has changed.
    Drifted,
    /// The outcome does not match.
    Broken,
    /// A run has exceeded a limit, so its outcome is not known.
    Unknown,
}

/// An entry that was checked.
pub(crate) struct Checked {
    /// The result of the check.
    pub status: Status,
    /// A description of the result.
    pub what: String,
    /// The outcome of the deciding run: [`PASS`] or a signature. `None` if a search found nothing.
    pub found: Option<String>,
    /// That run's seed.
    pub seed: Option<u64>,
    /// That run.
    pub report: Option<Box<Report>>,
}

/// The outcome of a run, as entries store it. A declared failure counts as a failure, because the entry exists to
/// reproduce it.
pub(crate) fn ending(report: &Report) -> &str {
    report.violations().next().map_or(PASS, |failure| &failure.signature)
}

/// Runs the entry, or runs seeds until the bug is found. `task` is the index of the scenario in `runner`.
///
/// # Errors
///
/// If the scenario turns out to be wrong, or the harness fails.
pub(crate) fn check(case: &Case<'_>, task: usize, runner: &mut dyn Runner) -> Result<Checked> {
    match case {
        Case::Run(entry) => run(entry, task, runner),
        Case::Search(wanted) => search(wanted, task, runner),
    }
}

/// Makes the run of an entry.
///
/// # Errors
///
/// If the scenario turns out to be wrong, or the harness fails.
pub(crate) fn run(entry: &Entry, task: usize, runner: &mut dyn Runner) -> Result<Checked> {
    let report = worker::report(runner, Run { scenario: task, seed: entry.seed })?;
    let (status, what) = judge(entry, &report);
    let found = Some(ending(&report).to_owned());
    Ok(Checked { status, what, found, seed: Some(entry.seed), report: Some(report) })
}

fn search(search: &Search<'_>, task: usize, runner: &mut dyn Runner) -> Result<Checked> {
    let (mut others, mut undecided): (Vec<String>, _) = (Vec::new(), None);
    let unrecorded = (0..search.within).filter(|&seed| Some(seed) != search.recorded);
    for seed in search.recorded.into_iter().chain(unrecorded) {
        let report = worker::report(runner, Run { scenario: task, seed })?;
        let found = planted::shown_by(search.bug, &report);
        if let Some(signature) = found.map(|failure| failure.signature.clone()) {
            let how = match search.recorded == Some(seed) {
                true => format!("with seed {seed}, as recorded"),
                false => format!("after {} of {}", text::count(seed + 1, "seed"), search.within),
            };
            return Ok(Checked {
                status: Status::Held,
                what: format!("found by {signature} {how}"),
                found: Some(signature),
                seed: Some(seed),
                report: Some(report),
            });
        }
        undecided = undecided.or(exceeded_limit(&report).map(|why| format!("not found, but with seed {seed}: {why}")));
        others.extend(report.violations().next().map(|failure| failure.signature.clone()));
    }
    if let Some(what) = undecided {
        return Ok(Checked { status: Status::Unknown, what, found: None, seed: None, report: None });
    }
    others.sort_unstable();
    others.dedup();
    let why = match others.is_empty() {
        true => "no run failed".to_owned(),
        false => format!("runs failed otherwise: {}", others.join(", ")),
    };
    let what = format!("not found within {}: {why}", text::count(search.within, "seed"));
    Ok(Checked { status: Status::Broken, what, found: None, seed: None, report: None })
}

/// Says which limit has ended a run, and what to do.
fn exceeded_limit(report: &Report) -> Option<&str> {
    report.violations().find(|failure| death::is_limit(&failure.signature))?.explanation.lines().next()
}

/// Compares a run with the entry's expectation, and describes the result.
pub(crate) fn judge(entry: &Entry, report: &Report) -> (Status, String) {
    let ending = ending(report);
    if let Some(why) = exceeded_limit(report) {
        return (Status::Unknown, why.to_owned());
    }
    if entry.expect != ending {
        return (Status::Broken, format!("expected {}, found {ending}", entry.expect));
    }
    let Some(digests) = &entry.digests else { return (Status::Held, ending.to_owned()) };
    let (world, digest) = (digests.world.get_ref(), digests.digest.get_ref());
    if *world != report.world {
        (Status::Drifted, format!("{ending}, but in another run: world {world}, now {}", report.world))
    } else if *digest != report.digest {
        (Status::Drifted, format!("{ending}, but planned in another way: digest {digest}, now {}", report.digest))
    } else {
        (Status::Held, ending.to_owned())
    }
}
