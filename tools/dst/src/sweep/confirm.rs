//! Repeats the best example of each bug in a fresh process before its replay line is printed. A run that differs
//! depends on more than its seed, so a replay would not reproduce it. Any other is saved with its inputs.

use std::collections::BTreeSet;

use seedbed::{Outcome, Report};

use super::bugs::{Example, bugs_of};
use super::tally::Tally;
use crate::base::observer::Observer;
use crate::base::stop::Stop;
use crate::exec::pool::verify;
use crate::exec::worker::runners::Runners;
use crate::exec::worker::{Run, RunResult, Runner, Side, death};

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
}

/// Repeats the run of each bug, and counts differing runs as nondeterministic.
pub(crate) fn confirm(tally: &mut Tally<'_>, runners: &Runners<'_>, stop: &Stop, observer: &dyn Observer) {
    // The retraction of a hang gives that bug another best run, and may add a bug.
    let mut repeated = BTreeSet::new();
    while let Some((key, bug)) = (tally.totals.bugs.by_identity.iter())
        .find(|(key, bug)| repeated.insert((key.1.clone(), bug.best.scenario, bug.best.seed)))
    {
        let key = key.clone();
        let run = Run { scenario: bug.best.scenario, seed: bug.best.seed };
        match repeat(&key.1, &bug.best, run, runners, stop) {
            None => {}
            Some(Repetition::Same(again)) => tally.save(&key, &again, observer),
            Some(Repetition::Differs(how)) => tally.add_differing(run, how),
            Some(Repetition::OnlySlow(again)) => tally.retract_hang(&key, *again),
            Some(Repetition::Broken(why)) => tally.add_broken(run, format!("it could not be repeated: {why}")),
        }
    }
}

/// Repeats a failing run in a fresh process. Returns `None` if that neither confirms nor contradicts its failure.
///
/// A run that has reached a limit is not repeated, because it has no verdict that could be confirmed.
fn repeat(identity: &str, best: &Example, run: Run, runners: &Runners<'_>, stop: &Stop) -> Option<Repetition> {
    if best.kind.is_limit() {
        return None;
    }
    let mut fresh = runners.runner_on(Side::First, stop);
    let (ran, _) = fresh.run(run)?;
    let what = match ran {
        RunResult::Ended(again) => {
            let Some(what) = compare(identity, best, &again) else { return Some(Repetition::Same(again)) };
            if best.kind.is_hang() {
                return Some(Repetition::OnlySlow(again));
            } else if death::is_cut_short(&again) {
                // The repetition did not get as far as the failure, so it does not contradict it.
                return None;
            } else if death::is_death(&again) {
                what
            } else {
                format!("{what}\n{}", first_event(&mut *fresh, run, runners, stop).unwrap_or_else(|why| why))
            }
        }
        RunResult::Broken(why)
        | RunResult::NoWorker(why)
        | RunResult::NotCopied { why, .. }
        | RunResult::Differs { how: why, .. } => {
            return Some(Repetition::Broken(why));
        }
        RunResult::BadScenario(_) => "its scenario was invalid".to_owned(),
    };
    let how = format!("it is not reproducible: in the sweep it failed with {identity}; in a fresh process {what}");
    Some(Repetition::Differs(how))
}

/// Describes how the repetition `again` differs from the run `best`. Returns `None` if it has failed in the same way.
fn compare(identity: &str, best: &Example, again: &Report) -> Option<String> {
    match bugs_of(again).find(|it| it.identity == identity).or(again.violations().next()) {
        None if again.outcome == Outcome::Pass => Some("it passed".to_owned()),
        None => Some("a check gave up".to_owned()),
        Some(other) if other.identity != identity => Some(format!("it failed with {}", other.identity)),
        Some(_) if death::is_death(again) || best.record.digest.as_ref() == Some(&again.digest) => None,
        Some(_) => Some("it failed in the same way, but not at the same time or place".to_owned()),
    }
}

/// Describes the first event in which the run differs between a fresh process and one that has made other runs before.
/// This points to state that survives from one run to the next.
fn first_event(fresh: &mut dyn Runner, run: Run, runners: &Runners<'_>, stop: &Stop) -> Result<String, String> {
    let mut warm = runners.runner_on(Side::First, stop);
    for before in 1..=WARM_UP_RUNS {
        let seed = run.seed.checked_sub(before).unwrap_or(run.seed.saturating_add(before));
        warm.run(Run { seed, ..run }).ok_or("the sweep has ended")?;
    }
    verify::first_event(&mut *warm, fresh, run)
}
