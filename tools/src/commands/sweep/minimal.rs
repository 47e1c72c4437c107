//! Shrinks the bugs of a sweep: for their bundles, and to say what the bugs of a search need.

use std::path::Path;
use std::time::Duration;

use sim::scenario::search;

use crate::report::shrink::Output;
use crate::report::sweep::screen::FULL_BUGS;
use crate::runner::batch::Batch;
use crate::runner::failing::FailingRun;
use crate::runner::shrink;
use crate::runner::sweep::failure::Failure;
use crate::runner::target::Target;

pub(super) fn target_of<'t, 'a>(failure: &Failure, targets: &'t [Target<'a>]) -> Option<&'t Target<'a>> {
    targets.iter().find(|target| target.loaded.scenario.path() == failure.scenario)
}

/// Shrinks the run of a bug, and fills in [`Failure::needs`]. Returns the text for `file`, and its replay line.
pub(super) fn minimal(
    failure: &mut Failure,
    target: &Target<'_>,
    batch: &Batch,
    file: Option<&Path>,
) -> Option<(String, String)> {
    failure.shrink()?;
    let shrunk = FailingRun::of(target, failure.seed, batch)
        .and_then(|failing| shrink::smallest(failing, target, batch, shrink::DEFAULT_RUNS, None));
    let (original, shrunk) = shrunk.map_err(|why| batch.observer.say(&format!("not shrunk: {why:#}\n"))).ok()?;
    let output = Output { target, original: &original, shrunk: &shrunk, cpu: Duration::ZERO };
    if search::SEEDS.contains(&failure.seed) {
        failure.needs = output.needs();
    }
    Some((output.scenario(file), output.replay(file)))
}

/// Fills in [`Failure::needs`] of the bugs that the screen shows in full.
pub(super) fn find_needs(failures: &mut [Failure], targets: &[Target<'_>], batch: &Batch) {
    for failure in failures.iter_mut().take(FULL_BUGS).take_while(|_| !batch.stop.is_interrupted()) {
        target_of(failure, targets).and_then(|target| minimal(failure, target, batch, None));
    }
}
