//! The phrases that all reports of the trends share. They are plain text, which each format must escape.

use std::time::{Duration, SystemTime};

use crate::base::text::{self, grouped, large_count};
use crate::sweep::trends::bugs::{Absence, Bug, Obstacle, State};
use crate::sweep::trends::commits::CommitId;
use crate::sweep::trends::evidence::CONFIDENCE;
use crate::sweep::trends::record::Record;
use crate::sweep::trends::{Context, Trends};

/// The states in the order of the reports.
pub(super) const STATES: [State; 4] = [State::New, State::Back, State::Ongoing, State::Fixed];

/// The last second of the year 9999. No later one can be formatted.
const MAX_TIME: u64 = 253_402_300_799;

/// `2026-12-26 10:51`, in UTC.
pub(super) fn minute(seconds: u64) -> String {
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds.min(MAX_TIME));
    humantime::format_rfc3339_seconds(time).to_string()[..16].replace('T', " ")
}

/// `2026-12-26`
pub(super) fn day(seconds: u64) -> String {
    minute(seconds)[..10].to_owned()
}

/// The start of the hash, or the time of a build whose commit is unknown.
pub(super) fn commit(id: &CommitId) -> String {
    let start = |hash: &str| hash.chars().filter(char::is_ascii_alphanumeric).take(8).collect::<String>();
    match id.hash.strip_suffix("-dirty") {
        Some(hash) => start(hash) + "-dirty",
        None if id.hash == "unknown" => minute(id.time),
        None => start(&id.hash),
    }
}

pub(super) fn state(state: State) -> &'static str {
    match state {
        State::New => "new",
        State::Back => "back",
        State::Ongoing => "ongoing",
        State::Fixed => "fixed",
    }
}

/// `365 sweeps of 290 commits, 2026-01-01 to 2026-12-31: 1,000,000 runs`
pub(super) fn extent(trends: &Trends) -> String {
    let sweeps = large_count(trends.sweeps().count() as u64, "sweep");
    let mut days = vec![day(trends.commits[0].id.time), day(trends.last().id.time)];
    days.dedup();
    let runs = large_count(trends.sweeps().map(|(_, sweep)| sweep.runs()).sum(), "run");
    format!("{sweeps} of {}, {}: {runs}", large_count(trends.commits.len() as u64, "commit"), days.join(" to "))
}

/// `1 new, 0 back, 2 ongoing, 3 fixed`
pub(super) fn tally(trends: &Trends) -> String {
    let of = |wanted| trends.bugs.iter().filter(|bug| bug.state == wanted).count();
    STATES.map(|it| format!("{} {}", of(it), state(it))).join(", ")
}

/// Describes the state of a bug that is not fixed, and its first commit. The result contains no text from the code
/// under test, so it needs no escaping.
pub(crate) fn since(bug: &Bug) -> String {
    let state = state(bug.state);
    let first = commit(&bug.first_commit);
    let since = match &bug.back_commit {
        Some(back) if bug.state != State::Back => {
            format!("{state}, back since {}, first seen at {first}", commit(back))
        }
        Some(back) => format!("{state} since {}, first seen at {first}", commit(back)),
        None => format!("{state} since {first}"),
    };
    match bug.new_scenarios.len() {
        0 => since,
        new => format!("{since}, and new in {}", large_count(new as u64, "scenario")),
    }
}

/// `3 of 2,000 seeds (0.15%)`
pub(super) fn rate(bug: &Bug) -> String {
    let percent = bug.rate * 100.0;
    // Two significant digits.
    let decimals = (1.0 - percent.log10().floor()).max(0.0) as usize;
    format!("{} of {} ({percent:.decimals$}%)", grouped(bug.failed_seeds), large_count(bug.seeds, "seed"))
}

/// Describes the evidence that a bug is fixed, or returns `None` if the last commit shows the bug. The result contains
/// no text from the code under test, so it needs no escaping.
pub(crate) fn evidence(bug: &Bug) -> Option<String> {
    let Absence { commits, seeds, missing_seeds, edited, obstacle, .. } = bug.absence.as_ref()?;
    let later = large_count(*commits, "commit");
    let has_one_scenario = bug.scenarios.len() == 1;
    let missing = large_count(*missing_seeds, "more seed") + if has_one_scenario { "" } else { " per scenario" };
    let mut text = match bug.state {
        State::Fixed => {
            format!("not seen in {} of {later}: fixed at {CONFIDENCE}% confidence", large_count(*seeds, "seed"))
        }
        _ if *commits == 0 => format!("not tested since {}, {missing} to call it fixed", commit(&bug.last_commit)),
        _ => format!("not seen for {later}, {missing} to call it fixed"),
    };
    text += match obstacle {
        None => "",
        Some(Obstacle::NotSwept) if has_one_scenario => "; its scenario was removed or left out",
        Some(Obstacle::NotSwept) => "; its scenarios were removed or left out",
        Some(Obstacle::Hidden) => "; it is hidden by another failure, counts as known, or a canary was missed",
        Some(Obstacle::SameSeeds) => "; the sweeps repeat their seeds, so use --label",
    };
    if !edited.is_empty() {
        let which = if has_one_scenario { "its scenario" } else { "a scenario" };
        text += &format!("; {which} was edited, which may hide the bug");
    }
    Some(text)
}

/// The earlier bugs that a sweep did not show, each with its [`evidence`]: the fixed ones if `is_fixed`, and otherwise
/// the others.
pub(crate) fn absent(context: &Context, is_fixed: bool) -> impl Iterator<Item = (&Bug, String)> {
    let bugs = context.bugs.iter().filter(move |bug| (bug.state == State::Fixed) == is_fixed);
    bugs.filter_map(|bug| Some((bug, evidence(bug)?)))
}

/// The shell commands that replay the most recent occurrence of a bug. Lines that begin with `#` are comments.
pub(super) fn replay(bug: &Bug) -> Vec<String> {
    let Some(replay) = &bug.replay else { return vec!["# its run was not reproducible in a fresh process".to_owned()] };
    let hash: String = bug.last_commit.hash.chars().take_while(char::is_ascii_hexdigit).take(12).collect();
    let checkout = if hash.is_empty() {
        format!("# with the build of {}, whose commit is unknown", commit(&bug.last_commit))
    } else if bug.last_commit.hash.ends_with("-dirty") {
        format!("git checkout {hash}  # and the changes that were not committed")
    } else {
        format!("git checkout {hash}")
    };
    vec![checkout, replay.replace('\n', " ")]
}

/// The *flaws* of a sweep, which make its result less reliable: it was partial, the harness failed, or it missed a
/// canary.
pub(super) fn flaws(sweep: &Record) -> Vec<String> {
    let mut flaws = Vec::new();
    if sweep.partial {
        flaws.push("partial".to_owned());
    }
    if sweep.harness_failures > 0 {
        flaws.push(format!("the harness failed in {}", large_count(sweep.harness_failures, "run")));
    }
    for name in sweep.missed_canaries() {
        flaws.push(format!("missed the canary {}", text::signature(name)));
    }
    flaws
}

/// A line for each of the last commit's flawed sweeps, up to three, and one line that counts all other flawed sweeps.
pub(super) fn attention(trends: &Trends) -> Vec<String> {
    let last = &trends.last().sweeps;
    let line = |sweep: &Record| {
        let flaws = Some(flaws(sweep)).filter(|flaws| !flaws.is_empty())?;
        Some(format!("the sweep of {}, at the last commit: {}", minute(sweep.began_ms / 1000), flaws.join(", ")))
    };
    let mut lines: Vec<String> = last.iter().rev().filter_map(line).take(3).collect();

    // `sweeps` yields the latest first, so those that already have a line can be skipped.
    let flawed = || trends.sweeps().map(|(_, sweep)| sweep).filter(|sweep| line(sweep).is_some()).skip(lines.len());
    let counts = [
        (flawed().filter(|sweep| sweep.partial).count(), "partial"),
        (flawed().filter(|sweep| sweep.missed_canaries().next().is_some()).count(), "with a missed canary"),
        (flawed().filter(|sweep| sweep.harness_failures > 0).count(), "with a harness failure"),
    ];
    let counts: Vec<String> = counts.iter().filter(|(n, _)| *n > 0).map(|(n, what)| format!("{n} {what}")).collect();
    if !counts.is_empty() {
        lines.push(format!("earlier sweeps: {}", counts.join(", ")));
    }
    lines
}

/// How many scenarios and probes are idle, if any are.
pub(super) fn idle(trends: &Trends) -> Vec<String> {
    let counts = [
        (trends.idle_scenarios.len(), "scenario", "never found a bug, and reached nothing that others did not"),
        (trends.idle_probes.len(), "probe", "not hit in any sweep"),
    ];
    counts
        .iter()
        .filter(|(n, ..)| *n > 0)
        .map(|(n, noun, what)| format!("{} {what}", large_count(*n as u64, noun)))
        .collect()
}
