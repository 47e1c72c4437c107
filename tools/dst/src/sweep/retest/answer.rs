//! Decides whether a search in which no seed has failed shows that the bug is fixed.

use std::time::Duration;

use seedbed::Failure;
use seedbed::system::Witness;

use super::budget::Rest;
use super::evidence::Evidence;
use super::sample::{OtherScenario, Sampled};
use crate::analysis::rate::{MIN_SEEDS, Rate};
use crate::base::command_line::CommandLine;

/// The factor by which the advice on `--for` exceeds the estimate, so that the next command does not just fall short.
const TIME_MARGIN: f64 = 1.5;

/// Whether a bug is fixed.
pub(crate) enum Answer {
    Fixed,
    /// A seed has the bug, or has hung.
    Fails(Failed),
    /// No seed has failed, but a sweep of them would, for the given reason.
    UnmetExpectation(String),
    Inconclusive(Doubt),
    /// No seed has failed, but the budget has ended before the search.
    Unfinished(Unfinished),
}

/// Why the runs allow no conclusion, although no seed has failed.
#[derive(Debug, PartialEq)]
pub(crate) enum Doubt {
    UnknownRate,
    /// The rate is unknown because the original scenario, which had this path, is gone.
    LostOriginal(String),
    /// The scenario may pass without a fix, for the given reason.
    Milder(String),
    Interrupted,
    /// The runs could not have shown the bug, for the given reason.
    NoEvidence(String),
    SkippedWitness(Witness),
    SkippedPoints(usize),
    MissingSites,
    /// Another scenario that had the bug is gone.
    MissingScenario(String),
    /// The sample of that scenario is not complete.
    UnfinishedSample(String),
    InconclusiveSample {
        scenario: String,
        why: String,
    },
}

/// What a complete search would take.
pub(crate) struct Unfinished {
    pub rest: Rest,
    /// A value of `--for` with which the whole command should end in time.
    pub real: Duration,
}

/// A run of today's code that has failed.
pub(crate) struct Failed {
    pub seed: u64,
    pub failure: Box<Failure>,
    /// How often today's code has that failure, if that is known.
    pub rate: Option<Rate>,
    pub replay: CommandLine,
}

/// The time that the search of the original scenario has taken.
#[derive(Clone, Copy)]
pub(crate) struct Effort {
    pub cpu: Duration,
    pub real: Duration,
}

/// All that the answer depends on if no seed has failed.
pub(crate) struct Facts<'a> {
    pub evidence: &'a Evidence<'a>,
    pub others: &'a [OtherScenario],
    /// The number of seeds that must pass, if the old rate is known.
    pub needed: Option<u64>,
    pub lost_original: Option<&'a str>,
    /// Why a sweep of the same runs would fail.
    pub unmet_expectation: Option<String>,
    pub why_milder: Option<&'a str>,
    pub why_inconclusive: Option<String>,
    /// A witness that some runs have left out, and the number of skipped fault points, unless the old code did so too.
    pub skipped_witness: Option<&'a Witness>,
    pub skipped_points: usize,
    /// With `--label`, the user confirms that sites and scenarios were removed on purpose.
    pub has_label: bool,
    pub is_interrupted: bool,
    pub is_out_of_time: bool,
    pub effort: Effort,
    /// The real time of the whole command so far.
    pub elapsed: Duration,
}

/// The answer "fixed", or else the first obstacle to it. What more time would not mend comes before a lack of time.
pub(crate) fn decide(facts: &Facts<'_>) -> Answer {
    if let Some(why) = &facts.unmet_expectation {
        return Answer::UnmetExpectation(why.clone());
    }
    let Some(needed) = facts.needed else {
        let lost = facts.lost_original.map(|path| Doubt::LostOriginal(path.to_owned()));
        return Answer::Inconclusive(lost.unwrap_or(Doubt::UnknownRate));
    };
    if let Some(doubt) = doubt_about_search(facts) {
        return Answer::Inconclusive(doubt);
    }
    if let Some(rest) = Rest::of(facts.evidence, needed, facts.effort.cpu) {
        return Answer::Unfinished(unfinished(rest, facts));
    }
    let doubt = facts.others.iter().find_map(|other| doubt_about_sample(other, facts.has_label));
    doubt.map_or(Answer::Fixed, Answer::Inconclusive)
}

fn doubt_about_search(facts: &Facts<'_>) -> Option<Doubt> {
    // A few runs may lack a fault or a witness by chance.
    let is_cut_very_short = facts.evidence.runs < MIN_SEEDS && facts.is_out_of_time;
    let lacks_sites = !facts.evidence.missing_sites().is_empty() && !facts.has_label;
    let doubts = [
        facts.why_milder.map(|why| Doubt::Milder(why.to_owned())),
        facts.is_interrupted.then_some(Doubt::Interrupted),
        facts.why_inconclusive.clone().filter(|_| !is_cut_very_short).map(Doubt::NoEvidence),
        facts.skipped_witness.cloned().map(Doubt::SkippedWitness),
        (facts.skipped_points > 0).then_some(Doubt::SkippedPoints(facts.skipped_points)),
        lacks_sites.then_some(Doubt::MissingSites),
    ];
    doubts.into_iter().flatten().next()
}

fn doubt_about_sample(other: &OtherScenario, has_label: bool) -> Option<Doubt> {
    let scenario = other.scenario.clone();
    match &other.outcome {
        Sampled::Passed | Sampled::Failed => None,
        Sampled::Missing if has_label => None,
        Sampled::Missing => Some(Doubt::MissingScenario(scenario)),
        Sampled::Unfinished => Some(Doubt::UnfinishedSample(scenario)),
        Sampled::Inconclusive(why) => Some(Doubt::InconclusiveSample { scenario, why: why.clone() }),
    }
}

/// Estimates what the rest of the search and of the samples would cost, at the pace of the search.
fn unfinished(rest: Rest, facts: &Facts<'_>) -> Unfinished {
    let effort = facts.effort;
    let unfinished = facts.others.iter().filter(|other| other.outcome == Sampled::Unfinished);
    let unsampled: u64 = unfinished.map(|other| other.needed.saturating_sub(other.passed)).sum();
    let cpu = rest.cpu + effort.cpu.mul_f64(unsampled as f64 / facts.evidence.runs.max(1) as f64);

    // A very short search may not have used a whole tick of the CPU clock.
    let slowdown = if effort.cpu.is_zero() { 1.0 } else { effort.real.div_duration_f64(effort.cpu) };
    let real = (facts.elapsed + cpu.mul_f64(slowdown)).mul_f64(TIME_MARGIN);
    Unfinished { rest: Rest { cpu, ..rest }, real }
}

#[cfg(test)]
mod tests {
    use seedbed::scenario::Replay;

    use super::*;
    use crate::sweep::retest::budget::{Lack, MIN_SEARCH};
    use crate::sweep::retest::evidence::Goal;

    fn passing(bug: &Replay, runs: u64) -> Evidence<'_> {
        let mut evidence = Evidence::new(bug, Goal::Fix, 0);
        evidence.runs = runs;
        evidence.passed = runs;
        evidence
    }

    /// The facts of a search that needs 100 seeds, on a host that has given it half of a core.
    fn facts<'a>(evidence: &'a Evidence<'a>) -> Facts<'a> {
        Facts {
            evidence,
            others: &[],
            needed: Some(100),
            lost_original: None,
            unmet_expectation: None,
            why_milder: None,
            why_inconclusive: None,
            skipped_witness: None,
            skipped_points: 0,
            has_label: false,
            is_interrupted: false,
            is_out_of_time: false,
            effort: Effort { cpu: MIN_SEARCH, real: 2 * MIN_SEARCH },
            elapsed: 4 * MIN_SEARCH,
        }
    }

    fn sample(outcome: Sampled) -> [OtherScenario; 1] {
        let before = Rate { failed: 1, runs: 10 };
        [OtherScenario { scenario: "other.toml".to_owned(), before, needed: 60, passed: 10, outcome }]
    }

    fn doubt(facts: &Facts<'_>) -> Option<Doubt> {
        if let Answer::Inconclusive(doubt) = decide(facts) { Some(doubt) } else { None }
    }

    #[test]
    fn a_bug_is_fixed_only_after_the_needed_seeds() {
        let bug = Replay::default();
        assert!(matches!(decide(&facts(&passing(&bug, 100))), Answer::Fixed));
        assert!(matches!(decide(&facts(&passing(&bug, 99))), Answer::Unfinished(_)));
    }

    #[test]
    fn each_obstacle_hides_the_later_ones() {
        let bug = Replay { sites: vec!["send".to_owned()], ..Replay::default() };
        let evidence = passing(&bug, 50);
        let witness = Witness::Test("pays".into());
        let others = sample(Sampled::Unfinished);
        let mut facts = Facts { others: &others, ..facts(&evidence) };
        assert_eq!(doubt(&facts), Some(Doubt::MissingSites));

        facts.skipped_points = 2;
        assert_eq!(doubt(&facts), Some(Doubt::SkippedPoints(2)));
        facts.skipped_witness = Some(&witness);
        assert_eq!(doubt(&facts), Some(Doubt::SkippedWitness(witness.clone())));
        facts.why_inconclusive = Some("idle".to_owned());
        assert_eq!(doubt(&facts), Some(Doubt::NoEvidence("idle".to_owned())));
        facts.is_interrupted = true;
        assert_eq!(doubt(&facts), Some(Doubt::Interrupted));
        facts.why_milder = Some("shorter");
        assert_eq!(doubt(&facts), Some(Doubt::Milder("shorter".to_owned())));
        facts.needed = None;
        assert_eq!(doubt(&facts), Some(Doubt::UnknownRate));
        facts.lost_original = Some("gone.toml");
        assert_eq!(doubt(&facts), Some(Doubt::LostOriginal("gone.toml".to_owned())));
        facts.unmet_expectation = Some("too few".to_owned());
        assert!(matches!(decide(&facts), Answer::UnmetExpectation(_)));
    }

    #[test]
    fn a_few_runs_without_evidence_only_lack_time() {
        let bug = Replay::default();
        let answer = |runs, is_out_of_time| {
            decide(&Facts { why_inconclusive: Some("idle".to_owned()), is_out_of_time, ..facts(&passing(&bug, runs)) })
        };
        assert!(matches!(answer(MIN_SEEDS - 1, true), Answer::Unfinished(_)));
        assert!(matches!(answer(MIN_SEEDS - 1, false), Answer::Inconclusive(Doubt::NoEvidence(_))));
        assert!(matches!(answer(MIN_SEEDS, true), Answer::Inconclusive(Doubt::NoEvidence(_))));
    }

    #[test]
    fn a_label_excuses_only_what_was_removed() {
        let bug = Replay { sites: vec!["send".to_owned()], ..Replay::default() };
        let evidence = passing(&bug, 100);
        let labelled = |outcome| decide(&Facts { others: &sample(outcome), has_label: true, ..facts(&evidence) });
        assert!(matches!(labelled(Sampled::Missing), Answer::Fixed));
        assert!(matches!(labelled(Sampled::Unfinished), Answer::Inconclusive(Doubt::UnfinishedSample(_))));
        let idle = Sampled::Inconclusive("idle".to_owned());
        assert!(matches!(labelled(idle), Answer::Inconclusive(Doubt::InconclusiveSample { .. })));

        let unlabelled =
            doubt(&Facts { others: &sample(Sampled::Missing), ..facts(&passing(&Replay::default(), 100)) });
        assert_eq!(unlabelled, Some(Doubt::MissingScenario("other.toml".to_owned())));
    }

    #[test]
    fn the_estimate_includes_the_samples_and_the_load_of_the_host() {
        let bug = Replay::default();
        let answer = decide(&Facts { others: &sample(Sampled::Unfinished), ..facts(&passing(&bug, 50)) });
        let Answer::Unfinished(Unfinished { rest, real }) = answer else { panic!("the search is not complete") };
        assert!(matches!(rest.lack, Lack::Seeds));
        // The search and the sample each lack as many seeds as have run.
        assert_eq!(rest.cpu, 2 * MIN_SEARCH);
        assert_eq!(real, (8 * MIN_SEARCH).mul_f64(TIME_MARGIN));
    }
}
