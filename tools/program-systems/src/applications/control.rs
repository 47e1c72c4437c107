//! The control experiments for one request: what happens without it, and with it but without a fault.
//!
//! All are lookaheads, and do not depend on the point. So the attempts in one request share them through a snapshot.

use seedbed::attempt::{Attempt, RunOver};

use super::content::{Content, UsualContent};
use super::effects::{self, Baselines, Dump, DumpError, Expectation};
use super::experiment::{Dumped, Experiment};
use super::resend::Recorded;
use super::wait::{self, Pace, Wait};
use super::{reads, suite, traffic};

/// What a request with a fault is compared with.
pub(super) struct Control {
    pub effect: ExpectedEffect,
    /// What its reply says, unless there is nothing to compare.
    pub content: Option<UsualContent>,
    /// The pace of the waits, which the attempt must keep.
    pub pace: Pace,
    /// The reads that follow the request in the baseline, and get no server error even if it is never made.
    pub reads: Vec<Recorded>,
}

pub(super) enum ExpectedEffect {
    Known(Box<Expectation>),
    /// No server has a dump, and there are no outgoing calls.
    NothingToDump,
    /// Other requests overlap this one.
    Overlapped,
    DumpFailed(DumpError),
}

impl Control {
    pub(super) fn measure(run: &mut Attempt<'_, '_>, experiment: &Experiment<'_>) -> Result<Control, RunOver> {
        let content = usual_content(run, experiment)?;
        let unknown = |effect, reads| Control { effect, content: content.clone(), pace: Pace::Skipping, reads };
        if experiment.usual().is_concurrent && experiment.baseline.has_effects {
            return Ok(unknown(ExpectedEffect::Overlapped, Vec::new()));
        }
        let mut reads = match experiment.usual().last_read {
            Some(last) => run.look_ahead(|run| following_reads(run, experiment, last).ok())?,
            None => Vec::new(),
        };
        if !experiment.baseline.has_effects {
            if !reads.is_empty() {
                (_, reads) = run.look_ahead(|run| without_request(run, experiment, Pace::Skipping, &reads).ok())?;
            }
            return Ok(unknown(ExpectedEffect::NothingToDump, reads));
        }

        // Pauses change how much periodic work gets done. If there is any, all dumps are taken without pauses.
        let exempt = &suite(experiment.params).exempt;
        let mut pace = Pace::Skipping;
        let mut dumps = run.look_ahead(|run| usual_and_later(run, experiment, pace).ok())?;
        if dumps.as_ref().is_ok_and(|[usual, later]| !effects::changed_tables(usual, later, exempt).is_empty()) {
            pace = Pace::Steady;
            dumps = run.look_ahead(|run| usual_and_later(run, experiment, pace).ok())?;
        }
        let (before, reads) = run.look_ahead(|run| without_request(run, experiment, pace, &reads).ok())?;
        let (before, [usual, later]) = match before.and_then(|before| Ok((before, dumps?))) {
            Ok(dumps) => dumps,
            Err(error) => return Ok(unknown(ExpectedEffect::DumpFailed(error), reads)),
        };

        let mut second = None;
        if effects::differ_strictly(&before, &usual, exempt) {
            match run.look_ahead(|run| second_baseline(run, experiment, pace).ok())? {
                Ok(dump) => second = Some(dump),
                Err(error) => return Ok(unknown(ExpectedEffect::DumpFailed(error), reads)),
            }
        }
        let expectation = Expectation::new(Baselines { before, usual, second, later }, exempt);
        Ok(Control { effect: ExpectedEffect::Known(Box::new(expectation)), content, pace, reads })
    }
}

/// What the reply says without a fault. That of the baseline would not do, since it may quote other random names.
fn usual_content(run: &mut Attempt<'_, '_>, experiment: &Experiment<'_>) -> Result<Option<UsualContent>, RunOver> {
    if !experiment.usual().is_compared_by_content {
        return Ok(None);
    }
    let content = |run: &Attempt<'_, '_>| experiment.await_reply(run, None).ok().map(|reply| reply.content);
    let first: Content = run.look_ahead(content)?;
    let second: Content = run.look_ahead(|run| {
        run.reseed_shared();
        content(run)
    })?;
    Ok(Some(UsualContent::new(&first, &second)))
}

/// Lets the suite go on to the last read after the request. Those of the baseline would not do, since the suite may
/// have chosen other names there.
fn following_reads(run: &Attempt<'_, '_>, experiment: &Experiment<'_>, last: usize) -> Result<Vec<Recorded>, RunOver> {
    experiment.run_suite_until(run, &|traffic| traffic.requests.len() > last && !traffic.is_open(last))?;
    Ok(traffic::with(|traffic| {
        reads::after(traffic, experiment.request)
            .into_iter()
            .filter_map(|index| reads::record(traffic, index))
            .collect()
    }))
}

/// The data if the request is never made, and those of the reads that work then.
fn without_request(
    run: &Attempt<'_, '_>,
    experiment: &Experiment<'_>,
    pace: Pace,
    reads: &[Recorded],
) -> Result<(Dumped, Vec<Recorded>), RunOver> {
    experiment.hold_suite(run, 0);
    experiment.settle(run, pace)?;
    let dump = experiment.dump(run)?;

    // No test reads what it has failed to create, so an application may answer that with a server error, or even crash.
    // Such a crash ends only this fork.
    _ = experiment.disconnect_suite(run, reads);
    let works = |read: &&Recorded| experiment.resend(run, read).is_ok_and(|status| !status.is_error());
    let working = reads.iter().filter(works).cloned().collect();
    Ok((dump, working))
}

/// The data after the undisturbed request.
fn without_fault(run: &Attempt<'_, '_>, experiment: &Experiment<'_>, pace: Pace) -> Result<Dumped, RunOver> {
    let reply = experiment.await_reply(run, None)?;
    experiment.hold_suite(run, reply.tries);
    experiment.settle(run, pace)?;
    experiment.dump(run)
}

fn second_baseline(run: &Attempt<'_, '_>, experiment: &Experiment<'_>, pace: Pace) -> Result<Dumped, RunOver> {
    run.reseed_shared();
    without_fault(run, experiment, pace)
}

/// As [`without_fault`], followed by a later dump that shows what changes by itself.
fn usual_and_later(
    run: &Attempt<'_, '_>,
    experiment: &Experiment<'_>,
    pace: Pace,
) -> Result<Result<[Dump; 2], DumpError>, RunOver> {
    let usual = without_fault(run, experiment, pace)?;
    // A job that sleeps many times advances by only one sleep in each pause. This wait would reveal that.
    let pace = if experiment.baseline.has_job(experiment.request) { Pace::Steady } else { pace };
    Wait::new(run, pace).until(run, wait::now(run) + experiment.recovery())?;
    let later = experiment.dump(run)?;
    Ok(usual.and_then(|usual| Ok([usual, later?])))
}
