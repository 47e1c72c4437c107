//! Searches a shrunk file for its bug.
//!
//! A file that fails with one seed in five is far cheaper evidence than a swarm that fails with one in a thousand. But
//! its faults fit the timing of the old code. If an edit only doubles a timeout, a partition may end too early to cause
//! an election. So the file is also searched *stretched*, with all times of its faults multiplied by a factor.

use anyhow::Result;
use seedbed::Time;
use seedbed::scenario::{Draft, Every, Replay, RunTable, ScenarioFile, Source};

use super::evidence::{Failing, Goal};
use super::seeds::Seeds;
use super::{Search, scenario};
use crate::analysis::rate::Rate;
use crate::base::exit::BadScenarios;
use crate::catalog::scenarios;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;

/// The factors, in percent. The first is the file itself.
const STRETCHES: [u64; 4] = [100, 150, 250, 500];

/// What the seeds of a shrunk file have shown.
pub(crate) enum Finding<'a> {
    /// A run of this version of the file has the bug.
    Fails(Box<(RunSubject<'a>, Failing)>),
    /// The file itself has passed this many seeds, which are enough for its old rate. So has each stretched version.
    Passes(u64),
    /// The runs say nothing about the bug, for this reason.
    Inconclusive(String),
}

/// Searches `file`, for as long as `has_time` allows. Returns `None` unless it is a shrunk file with a known rate.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn search<'a>(
    file: &RunSubject<'a>,
    bug: &Replay,
    first_seed: u64,
    batch: &Batch,
    has_time: impl Fn() -> bool,
) -> Result<Option<Finding<'a>>> {
    let Some(needed) = bug.shrunk_rate.and_then(|[failed, runs]| Rate { failed, runs }.seeds_to_refute()) else {
        return Ok(None);
    };
    // The rate of a pinned file is that of one schedule.
    if scenario::is_pinned(&file.loaded) {
        return Ok(None);
    }
    let text = ScenarioFile::read(file.loaded.scenario.path(), file.loaded.scenario.source())?;

    let mut passed = 0;
    for percent in STRETCHES {
        // A stretch that does not fit the code may miss the target of a fault, even if the code is unchanged.
        let faults = if percent == 100 { fault_names(&text) } else { Vec::new() };
        let bug = &Replay { faults, ..bug.clone() };
        let subject = stretched(file, text.clone(), percent)?;
        let seeds = &Seeds::for_bug(&subject, bug, batch)?;
        // Shrinking has removed settings that other seeds may need to pass, so other failures are ignored.
        let search = Search { subject: &subject, bug, goal: Goal::OnlyBug, seeds, first_seed, batch };
        let wants_more = |evidence: &super::Evidence<'_>, _: &_| {
            evidence.failing.is_none() && !evidence.suffices(needed) && !evidence.is_futile(needed) && has_time()
        };
        let evidence = search.run(wants_more)?.evidence;
        if let Some(failing) = evidence.failing {
            return Ok(Some(Finding::Fails(Box::new((subject, failing)))));
        }
        if !evidence.suffices(needed) {
            let why = evidence.why_inconclusive().unwrap_or_else(|| "the time ran out".to_owned());
            return Ok(Some(Finding::Inconclusive(why)));
        }
        // The stretched versions repeat the same seeds and have no known rate, so they must not lower the bound.
        if percent == 100 {
            passed = evidence.passed;
        }
    }
    Ok(Some(Finding::Passes(passed)))
}

/// The names under which a report lists the faults of a file. The failure needs each of them.
fn fault_names(file: &ScenarioFile) -> Vec<String> {
    (1..).zip(&file.faults).map(|(number, fault)| fault.name.clone().unwrap_or(format!("fault-{number}"))).collect()
}

/// The file with a longer main phase, in which its faults are later and last longer.
fn stretched<'a>(subject: &RunSubject<'a>, mut file: ScenarioFile, percent: u64) -> Result<RunSubject<'a>> {
    let stretch = |time: Time| Time::from_nanos(time.nanos().saturating_mul(percent) / 100);
    for fault in &mut file.faults {
        fault.at = fault.at.map(stretch);
        fault.delay = fault.delay.map(stretch);
        if let Some(Every::Fixed(time)) = &mut fault.lasts {
            *time = stretch(*time);
        }
    }
    let main = file.run.get("main").and_then(|main| main.as_str()?.parse().ok()).unwrap_or(RunTable::default().main);
    file.run.insert("main".to_owned(), stretch(main).to_string().into());
    file.replay = None;

    let draft = Draft::new(Source::new(subject.loaded.scenario.path(), &file.to_string()));
    let loaded = scenarios::load_derived(&draft, subject.loaded.clone()).map_err(BadScenarios::from)?;
    Ok(RunSubject { loaded, planted: subject.planted.clone() })
}
