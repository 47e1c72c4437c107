//! Lists the *findings* of a sweep: the reasons, other than failing runs, for which a scenario does not pass.
//!
//! The verdict and the reports for the screen, JUnit and Markdown all read this one list.

use seedbed::tally::Consequence;

use super::SweepVerdict;
use crate::base::command_line::CommandLine;
use crate::base::text::{self, count};
use crate::sweep::drift::FurtherSeeds;
use crate::sweep::summary::Summary;

/// The number of characters to which the explanation of a vacuous run is shortened: four lines.
const MAX_EXPLANATION: usize = 4 * text::WIDTH;

/// One reason for which a scenario does not pass.
pub struct Finding<'a> {
    pub scenario: &'a str,
    pub topic: Topic,
    /// The verdict of a sweep with only this finding.
    pub verdict: SweepVerdict,
    /// A short name, such as `expect:crash`, which reports show where a failure has its signature.
    pub name: String,
    pub explanation: String,
    /// The command that shows it again, or that deals with it.
    pub command: CommandLine,
}

/// The headings under which findings are reported.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    UnmetExpectation,
    Vacuous,
    Skipped,
    Drift,
}

impl Topic {
    /// The heading of this many findings.
    pub(crate) fn heading(self, findings: usize) -> String {
        let findings = findings as u64;
        match self {
            Topic::UnmetExpectation => count(findings, "unmet expectation"),
            Topic::Vacuous => format!("{} tested nothing in most runs", count(findings, "scenario")),
            Topic::Skipped => count(findings, "skipped test"),
            Topic::Drift => format!("{} drifted", count(findings, "corpus entry")),
        }
    }
}

impl Summary {
    /// All findings, grouped by topic.
    pub fn findings(&self) -> Vec<Finding<'_>> {
        let mut all = Vec::new();
        for unmet in &self.unmet {
            let fails = unmet.shortfall.consequence == Consequence::Fails;
            all.push(Finding {
                scenario: &unmet.scenario,
                topic: Topic::UnmetExpectation,
                verdict: if fails { SweepVerdict::UnmetExpectation } else { SweepVerdict::TooLittleTested },
                name: format!("expect:{}", unmet.shortfall.name),
                explanation: unmet.shortfall.explanation.clone(),
                command: unmet.replay.clone(),
            });
        }

        for (row, vacuous) in self.mostly_vacuous() {
            let first = text::one_line(MAX_EXPLANATION, &vacuous.explanation);
            all.push(Finding {
                scenario: &row.path,
                topic: Topic::Vacuous,
                verdict: SweepVerdict::Vacuous,
                name: vacuous.signature.clone(),
                explanation: format!("{}; seed {}: {first}", vacuous.share_of(row.counts.runs), vacuous.seed),
                command: vacuous.replay.clone(),
            });
        }

        // A skipped test does not affect the verdict of the others. But something must have been tested, and a corpus
        // entry exists to be run.
        for row in self.scenarios.iter().filter(|row| self.counts.are_all_skipped() || row.frozen_seed.is_some()) {
            all.extend(row.skipped.iter().map(|skipped| Finding {
                scenario: &row.path,
                topic: Topic::Skipped,
                verdict: SweepVerdict::TooLittleTested,
                name: skipped.signature.clone(),
                explanation: skipped.explanation.clone(),
                command: skipped.replay.clone(),
            }));
        }

        for drift in &self.drifted {
            let (verdict, command) = match &drift.further_seeds {
                FurtherSeeds::Failed { replay, .. } => (SweepVerdict::Bug, replay.clone()),
                FurtherSeeds::NotRun | FurtherSeeds::Inconclusive { .. } => {
                    (SweepVerdict::TooLittleTested, CommandLine::new("replay", &drift.scenario).word("--current-build"))
                }
                // The digests of programs differ between builds and hosts, so even --strict tolerates their drift.
                FurtherSeeds::Passed if self.strict && !drift.has_programs && !drift.has_other_bugs => {
                    (SweepVerdict::Drifted, drift.refresh_line())
                }
                FurtherSeeds::Passed => continue,
            };
            all.push(Finding {
                scenario: &drift.scenario,
                topic: Topic::Drift,
                verdict,
                name: "drifted".to_owned(),
                explanation: drift.explanation(),
                command,
            });
        }
        all
    }
}
