//! The output of `dst replay --keep`: the text of a regression scenario, and what the user is told about the file.

use std::path::Path;

use owo_colors::OwoColorize;
use seedbed::scenario::{Part, Replay};
use serde_json::{Value, json};

use crate::analysis::generalize::Regression;
use crate::analysis::rate::Rate;
use crate::base::command_line::CommandLine;
use crate::base::lines::Lines;
use crate::base::text::{self, count, toml_comment};
use crate::sweep::drift::FurtherSeeds;

/// What has been written.
pub(crate) enum Kept {
    Frozen,
    /// The one run. `why` is set if a regression scenario was wanted, and `rate` is that of its bug in the original.
    Run {
        why: Option<WhySingle>,
        rate: Rate,
    },
    /// `today` is what its `seeds` show with today's code.
    Regression {
        found: Box<Regression>,
        seeds: u64,
        today: FurtherSeeds,
    },
}

/// Why a failure has no regression scenario.
pub(crate) enum WhySingle {
    /// The best scenario had only this rate.
    TooRare(Rate),
    Unsuitable(&'static str),
    /// The bug is fixed, and the code that had it was not saved.
    NoCode,
    Failed(anyhow::Error),
}

impl WhySingle {
    fn text(&self) -> String {
        match self {
            WhySingle::TooRare(Rate { runs: 0, .. }) => {
                "the search found no scenario that would pass after a fix".to_owned()
            }
            WhySingle::TooRare(rate) => format!("the best scenario that the search found failed only {rate}"),
            WhySingle::Unsuitable(why) => format!("no scenario was searched for, since {why}"),
            WhySingle::NoCode => "the code that had the bug is not saved on this machine".to_owned(),
            WhySingle::Failed(error) => {
                format!("the search has failed: {}", error.to_string().lines().next().unwrap_or_default())
            }
        }
    }
}

/// The scenario with its comments, but without the table `replay`.
pub(crate) fn scenario(found: &Regression, replay: &Replay) -> String {
    let signature = text::signature(replay.failure.as_deref().unwrap_or_default());
    let from = replay.from.as_deref().unwrap_or_default();
    let seeds = replay.seeds.map_or(1, u64::from);
    let head = format!(
        "A regression test for `{signature}`, which {from} has found.\n\
         With the bug, {} failed. A sweep runs {seeds}, and so finds it with a probability above 99%.\n",
        found.rate,
    );

    let mut file = found.file.clone();
    if found.draws_timers {
        file.comments.insert(Part::System, "The timeouts vary, so that the test depends on none of them.".to_owned());
    }
    for (fault, rate) in file.faults.iter_mut().zip(&found.without) {
        fault.comment = Some(format!("Without this fault, {rate} failed."));
    }
    format!("{}\n{file}", toml_comment(&head))
}

impl Kept {
    pub(crate) fn is_regression(&self) -> bool {
        matches!(self, Kept::Regression { .. })
    }

    /// The lines that say what the file has, and what to do with it.
    pub(crate) fn text(&self, file: &Path) -> Lines {
        let about = match self {
            Kept::Frozen => return Lines::from("frozen: ") + CommandLine::new("replay", file) + "\n",
            Kept::Run { why: None, .. } => String::new(),
            Kept::Run { why: Some(why), rate } => {
                let original =
                    if rate.failed == 0 { String::new() } else { format!(", of which {} failed", rate.share()) };
                format!(
                    "only this run is kept: {}\n\
                     that guards little: almost any edit changes the run, and a sweep then tries other seeds{original}\n",
                    why.text()
                )
            }
            Kept::Regression { found, seeds, .. } => {
                let faults = count(found.file.faults.len() as u64, "fault");
                format!("a scenario with {faults} fails {} with this bug, so a sweep runs {seeds}\n", found.rate)
            }
        };
        Lines::from(about) + "kept: " + CommandLine::new("sweep", file) + "\n"
    }

    /// A line that warns if a sweep of the file will not pass, or an empty text. `has_passed` refers to the replay.
    pub(crate) fn warning(&self, file: &Path, has_passed: bool, has_planted: bool) -> String {
        let path = text::quoted(&file.display().to_string());
        let remedy = if has_planted {
            "the entry keeps its planted bugs, so remove `planted` from its [replay] table"
        } else {
            "fix the cause, or declare the failure with `fails` in [expect]"
        };
        let problem = match self {
            Kept::Frozen => return String::new(),
            _ if !has_passed => {
                format!("the kept run does not pass, so with the same code a sweep of {path} will not either; {remedy}")
            }
            Kept::Regression { today: FurtherSeeds::Failed { seed, signature, replay }, .. } => {
                let signature = text::signature(signature);
                format!(
                    "seed {seed} fails with {signature} in the current code, so the fix may be incomplete: {replay}"
                )
            }
            Kept::Regression { today: FurtherSeeds::Inconclusive { reason }, .. } => {
                format!("with the current code, a sweep of {path} will be inconclusive: {reason}")
            }
            Kept::Regression { .. } | Kept::Run { .. } => return String::new(),
        };
        format!("{} {problem}\n", "warning:".yellow().bold())
    }

    pub(crate) fn json(&self) -> Value {
        match self {
            Kept::Frozen => json!({ "kind": "frozen" }),
            Kept::Run { why, .. } => json!({ "kind": "run", "reason": why.as_ref().map(WhySingle::text) }),
            Kept::Regression { found, seeds, today } => json!({
                "kind": "regression",
                "rate": found.rate,
                "seeds": seeds,
                "faults": found.file.faults.len(),
                "candidate_runs": found.runs,
                "passes": *today == FurtherSeeds::Passed,
            }),
        }
    }
}
