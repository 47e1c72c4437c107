//! Repeats the best example of each bug in a fresh process before its replay line is printed. A run that differs
//! depends on more than its seed, so a replay would not reproduce it.

use sim::{Outcome, Report};

use super::bugs::Example;
use super::tally::Tally;
use crate::base::stop::Stop;
use crate::runner::pool::verify;
use crate::runner::worker::process::Side;
use crate::runner::worker::runners::Runners;
use crate::runner::worker::{Run, RunResult, Runner, death};

/// The number of runs that warm up a process before the comparison with a fresh process.
const WARM_UP_RUNS: u64 = 3;

/// Repeats the run of each bug, and counts differing runs as nondeterministic.
pub(crate) fn confirm(tally: &mut Tally<'_>, runners: &Runners<'_>, stop: &Stop) {
    let bugs = tally.totals.bugs.by_identity.iter().map(|((_, identity), bug)| {
        let run = Run { scenario: bug.best.scenario, seed: bug.best.seed };
        (run, differs(identity, &bug.best, run, runners, stop))
    });
    let differing: Vec<(Run, String)> = bugs.filter_map(|(run, how)| Some((run, how?))).collect();
    for (run, how) in differing {
        tally.add_differing(run, how);
    }
}

/// How the run differs in a fresh process, if it does.
fn differs(identity: &str, best: &Example, run: Run, runners: &Runners<'_>, stop: &Stop) -> Option<String> {
    if was_killed_externally(&best.signature) {
        return None;
    }
    let mut fresh = runners.runner_on(Side::First, stop);
    let (ran, _) = fresh.run(run)?;
    let what = match ran {
        RunResult::Ended(again) => {
            let what = compare(identity, best, &again)?;
            if death::is_death(&again) {
                what
            } else {
                format!("{what}\n{}", first_event(&mut *fresh, run, runners, stop).unwrap_or_else(|why| why))
            }
        }
        RunResult::Broken(why) | RunResult::NoWorker(why) | RunResult::Differs { how: why, .. } => {
            format!("it could not be made: {why}")
        }
        RunResult::BadScenario(_) => "its scenario was invalid".to_owned(),
    };
    Some(format!("it is not reproducible: in the sweep it failed with {identity}; in a fresh process {what}"))
}

/// Whether the run's process was killed from outside, which cannot be reproduced.
fn was_killed_externally(signature: &str) -> bool {
    ["process:signal-9", "process:signal-15"].contains(&signature)
}

/// How the run in a fresh process differs.
fn compare(identity: &str, best: &Example, again: &Report) -> Option<String> {
    match again.violations().next() {
        None if again.outcome == Outcome::Pass => Some("it passed".to_owned()),
        None => Some("a check of it gave up".to_owned()),
        Some(other) if other.identity != identity => Some(format!("it failed with {}", other.identity)),
        Some(_) if death::is_death(again) || again.digest == best.digest => None,
        Some(_) => Some("it failed in the same way, but not at the same time or place".to_owned()),
    }
}

/// The first event that differs between a process that made other runs before and a fresh one.
fn first_event(fresh: &mut dyn Runner, run: Run, runners: &Runners<'_>, stop: &Stop) -> Result<String, String> {
    let mut warm = runners.runner_on(Side::First, stop);
    for before in 1..=WARM_UP_RUNS {
        let seed = run.seed.checked_sub(before).unwrap_or(run.seed.saturating_add(before));
        warm.run(Run { seed, ..run }).ok_or("the sweep has ended")?;
    }
    verify::first_event(&mut *warm, fresh, run)
}
