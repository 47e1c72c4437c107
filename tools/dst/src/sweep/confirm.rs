//! Repeats the best example of each bug in a fresh process before the summary names it. A run that differs
//! depends on more than its seed, so a replay would not reproduce it. A run that is the same is saved with its inputs.

use seedbed::{Outcome, Report};

use super::bugs::{BugKey, Example, bugs_of};
use super::tally::Tally;
use crate::base::observer::Observer;
use crate::base::stop::Stop;
use crate::exec::pool::verify;
use crate::exec::subject::RunSubject;
use crate::exec::worker::runners::Runners;
use crate::exec::worker::{Isolation, Run, RunResult, Side, death};

/// The number of runs that warm up a process before the comparison with a fresh process.
const WARM_UP_RUNS: u64 = 3;

/// What the repetition of a failing run has shown.
enum Repetition {
    /// It is the same run, and has this report.
    Same(Box<Report>),
    /// The run depends on more than its seed.
    Differs(String),
    /// The run seemed to hang, but is only slow. This is the report of its repetition.
    OnlySlow(Box<Report>),
    /// The harness could not repeat the run.
    Broken(String),
    /// The repetition neither confirms nor contradicts the failure.
    Inconclusive,
}

/// Repeats the best run of each bug in each scenario, and counts differing runs as nondeterministic.
pub(crate) fn confirm(tally: &mut Tally<'_>, runners: &Runners<'_>, stop: &Stop, observer: &dyn Observer) {
    // The retraction of a hang gives that bug another best run, and may add a bug. So the bugs are searched anew after
    // each repetition.
    let mut repeated = Vec::new();
    while let Some((key, run)) = next_to_repeat(tally, &repeated) {
        let subjects = tally.subjects;
        confirm_bug(tally, &key, &subjects[run.scenario], runners, stop, observer);
        repeated.push((key, run));
    }

    let bugs = tally.totals.bugs.by_identity.iter();
    let elsewhere = bugs.flat_map(|(key, bug)| bug.elsewhere.values().map(|example| (key.clone(), example.clone())));
    for (key, example) in Vec::from_iter(elsewhere) {
        let subjects = tally.subjects;
        confirm_example(tally, &key, &example, &subjects[example.scenario], runners, stop, observer);
    }
}

/// Repeats the best run of one bug, a run of `subject`. The runners have its task at the index of its scenario.
pub fn confirm_bug(
    tally: &mut Tally<'_>,
    key: &BugKey,
    subject: &RunSubject<'_>,
    runners: &Runners<'_>,
    stop: &Stop,
    observer: &dyn Observer,
) {
    let best = tally.totals.bugs.by_identity[key].best.clone();
    confirm_example(tally, key, &best, subject, runners, stop, observer);
}

fn confirm_example(
    tally: &mut Tally<'_>,
    key: &BugKey,
    example: &Example,
    subject: &RunSubject<'_>,
    runners: &Runners<'_>,
    stop: &Stop,
    observer: &dyn Observer,
) {
    let run = Run { scenario: example.scenario, seed: example.seed };
    match repeat(&key.identity, example, run, runners, stop) {
        Repetition::Same(again) => tally.save(key, run.scenario, subject, &again, observer),
        Repetition::Differs(how) => tally.add_differing(run, how),
        Repetition::OnlySlow(again) => tally.retract_hang(key, subject, *again),
        Repetition::Broken(why) => tally.add_broken(run, format!("it could not be repeated: {why}")),
        Repetition::Inconclusive => {}
    }
}

/// The first bug whose best run has not been repeated yet, with that run.
fn next_to_repeat(tally: &Tally<'_>, repeated: &[(BugKey, Run)]) -> Option<(BugKey, Run)> {
    for (key, bug) in &tally.totals.bugs.by_identity {
        let run = Run { scenario: bug.best.scenario, seed: bug.best.seed };
        let is_repeated = repeated.iter().any(|(other_key, other_run)| *other_run == run && other_key == key);
        if !is_repeated {
            return Some((key.clone(), run));
        }
    }
    None
}

/// Repeats a failing run in a fresh process.
fn repeat(identity: &str, best: &Example, run: Run, runners: &Runners<'_>, stop: &Stop) -> Repetition {
    // A run that has reached a limit has no verdict that could be confirmed.
    if best.kind.is_limit() {
        return Repetition::Inconclusive;
    }

    let Some((result, _)) = runners.isolating(Side::First, stop).run(run) else { return Repetition::Inconclusive };
    let again = match result {
        RunResult::Ended(again) => again,
        RunResult::BadScenario(_) => return not_reproducible(identity, "its scenario was invalid"),
        RunResult::NeedsIsolation { .. } => unreachable!("a single runner compares nothing"),
        RunResult::Broken(why)
        | RunResult::NoWorker(why)
        | RunResult::NotCopied { why, .. }
        | RunResult::Differs { how: why, .. } => return Repetition::Broken(why),
    };

    let Some(difference) = compare(identity, best, &again) else { return Repetition::Same(again) };
    if best.kind.is_hang() {
        Repetition::OnlySlow(again)
    } else if death::is_cut_short(&again) {
        // The repetition did not get as far as the failure, so it does not contradict it.
        Repetition::Inconclusive
    } else if death::is_death(&again) {
        not_reproducible(identity, &difference)
    } else {
        let event = first_event(run, runners, stop);
        not_reproducible(identity, &format!("{difference}\n{event}"))
    }
}

fn not_reproducible(identity: &str, difference: &str) -> Repetition {
    let how =
        format!("it is not reproducible: in the sweep it failed with {identity}; in a fresh process {difference}");
    Repetition::Differs(how)
}

/// Describes how the repetition `again` differs from the run `best`. Returns `None` if it has failed in the same way.
fn compare(identity: &str, best: &Example, again: &Report) -> Option<String> {
    let same_bug = bugs_of(again).find(|failure| failure.identity == identity);
    match same_bug.or(again.violations().next()) {
        None if again.outcome == Outcome::Pass => Some("it passed".to_owned()),
        None => Some("a check gave up".to_owned()),
        Some(other) if other.identity != identity => Some(format!("it failed with {}", other.identity)),
        // A run that has ended its process has no digest, so the same identity must suffice.
        Some(_) if death::is_death(again) || best.record.digest.as_ref() == Some(&again.digest) => None,
        Some(_) => Some("it failed in the same way, but not at the same time or place".to_owned()),
    }
}

/// Describes the first event in which the run differs between two processes. Unless runs are isolated, one of them has
/// made other runs before, which points to state that survives from one run to the next.
fn first_event(run: Run, runners: &Runners<'_>, stop: &Stop) -> String {
    let mut first = runners.isolating(Side::First, stop);
    let mut fresh = runners.isolating(Side::First, stop);
    if runners.isolation(run) != Isolation::Impossible {
        let diagnosis = verify::diagnose(&mut *first, run).and_then(|(_, diagnosis)| diagnosis);
        return verify::with_help(verify::first_event(&mut *first, &mut *fresh, run, runners), diagnosis);
    }
    for before in 1..=WARM_UP_RUNS {
        // Use the seeds that preceded the run in the sweep, or the following ones if there are none.
        let seed = run.seed.checked_sub(before).unwrap_or(run.seed.saturating_add(before));
        first.run(Run { seed, ..run });
    }
    verify::first_event(&mut *first, &mut *fresh, run, runners)
}
