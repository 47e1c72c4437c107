//! The order in which the passes are applied, and the division of the budget of runs among them.
//!
//! The search first removes whole kinds of fault. It then tries simpler cases with the same seed, other seeds, and
//! finally event triggers and role names. A case is *1-minimal* if the failure is lost without any single fault, node
//! or preemption.

use anyhow::Result;
use seedbed::Report;
use toml::Value;

use super::Original;
use super::candidate::Candidate;
use super::case::Case;
use super::judge::{Cutoff, Judge};
use super::passes::{self, Context, Pass};
use super::size::Size;
use super::triggers::{self, Necessity};
use crate::base::command_line::DST;
use crate::base::exit::BadInput;

/// The result of a search.
pub(crate) struct Shrunk {
    /// The smallest case that was found.
    pub case: Case,
    /// Its run.
    pub report: Report,
    /// The planted bugs that the original failure did not need. A bug that has been switched off, but is not listed
    /// here, may have caused that failure.
    pub innocent: Vec<String>,
    /// How many candidates were run.
    pub runs: u64,
    /// How many were allowed.
    pub limit: u64,
    /// The failure rates with all faults and without each. `None` if the search ended early.
    pub necessity: Option<Necessity>,
    /// The reason why the search ended early, if it did.
    pub cutoff: Option<Cutoff>,
}

struct Search<'a> {
    case: Case,
    report: Report,
    judge: Judge<'a>,
    /// The size of the original run.
    original: Size,
    original_report: &'a Report,
    /// The last case that was within that size, or else the first case.
    fallback: (Case, Report),
    /// The maximum number of candidates to spend in a row on cases above that size.
    patience: u64,
    /// The part of the budget that is withheld from the judge while the case is above that size.
    withheld: u64,
}

/// The number of seeds that are tried if the case does not reproduce the failure with its own.
const OTHER_SEEDS: u64 = 8;

/// With at most this many preemptions, no other seed is tried. Most races need one or two.
const ENOUGH_PREEMPTIONS: usize = 2;

/// The number of seeds among which the same failure is sought, for a new start with its preemptions.
const SEEDS_PER_RESTART: u64 = 128;

/// Searches for the smallest case that reproduces the failure. `start` is the original run, perhaps with fewer
/// planted bugs.
///
/// # Errors
///
/// If the runs cannot be made.
pub(crate) fn smallest<'a>(original: &'a Original, start: &Original, mut judge: Judge<'a>) -> Result<Shrunk> {
    let limit = judge.left;
    let size = Size::of(&original.case, &original.report, judge.entry);
    judge.progress.now(original.case.size());
    let (case, report) = first_case(start, &mut judge)?;
    let fallback = (case.clone(), report.clone());
    let mut search = Search {
        case,
        report,
        judge,
        original: size,
        original_report: &original.report,
        fallback,
        patience: limit / 4,
        withheld: 0,
    };

    let exploration_cutoff = if search.report.violations().next().is_some_and(|it| it.kind.is_broken_bound()) {
        search.reduce(&passes::for_bound())?;
        search.name_by_role()?;
        None
    } else {
        search.minimize(original, limit)?
    };

    let Search { case, report, mut judge, .. } = search;
    // Failure rates are not worth their runs for an unfinished result.
    let mut necessity = None;
    if judge.cutoff().or(exploration_cutoff).is_none() {
        judge.progress.now("measuring failure rates".to_owned());
        let measured = triggers::necessity(&judge, &case, &report)?;
        if !judge.batch.stop.is_interrupted() {
            necessity = Some(measured);
        }
    }
    let cutoff = judge.cutoff().or(exploration_cutoff);
    Ok(Shrunk { case, report, innocent: Vec::new(), runs: limit - judge.left, limit, necessity, cutoff })
}

/// The case that the search starts from. Its faults have lost their exact moments, so it may need another seed.
fn first_case(original: &Original, judge: &mut Judge<'_>) -> Result<(Case, Report)> {
    let own = &original.case;
    let limit = judge.left;
    let candidates = Candidate::unchanged().with_seed_offsets(0..=OTHER_SEEDS);
    // The original seed nearly always fails, so the others are not begun beside it.
    for candidate in candidates {
        if let Some(accepted) = judge.first_failing(own, &[candidate], None)? {
            return Ok((accepted.case, accepted.report));
        }
    }
    // If the search has ended before any candidate was run, nothing speaks against the original.
    if judge.left == limit && judge.cutoff().is_some() {
        return Ok((own.clone(), original.report.clone()));
    }
    let identity = judge.identity;
    Err(BadInput::error(
        format!("shrinking cannot preserve the failure `{identity}`, which depends on the exact timing of the faults"),
        format!("shrink another failing seed, or save this run unchanged with `{DST} replay --keep FILE --freeze`"),
    ))
}

impl Search<'_> {
    /// Reduces everything in the case within `limit` runs. Returns why the exploration ended early, if it did.
    fn minimize(&mut self, original: &Original, limit: u64) -> Result<Option<Cutoff>> {
        // The reserve is for making the result 1-minimal even if the exploration uses up its budget.
        let reserve = (limit / 5).min(self.judge.left);
        self.judge.left -= reserve;
        // The way to a small run may lead through larger ones, so the bound applies only afterwards.
        self.explore()?;
        self.judge.bound = Some(self.original);
        self.judge.left += std::mem::take(&mut self.withheld);
        if !self.fits() {
            (self.case, self.report) = self.fallback.clone();
            self.explore()?;
        }
        let exploration_cutoff = self.judge.cutoff();

        self.judge.left += reserve;
        self.finish()?;
        // With fewer planted bugs, the run may have grown. The original case is then the better result.
        if !self.fits()
            && let Some(report) = self.judge.reproduce(&original.case)?
        {
            self.take(original.case.clone(), report);
        }
        Ok(exploration_cutoff)
    }

    /// Tries all passes, other seeds and event triggers. Rounding costs many runs per fault, so it waits until few
    /// faults remain.
    fn explore(&mut self) -> Result<()> {
        self.round(&passes::opening(&self.case, self.judge.left))?;
        self.reduce(&passes::structural())?;
        self.reduce(&passes::with_other_seeds())?;
        self.round(&passes::after_stall(self.judge.left))?;
        self.reduce_preemptions()?;
        self.reduce(&passes::all())?;
        if self.case.file.faults.len() > 1 && self.judge.cutoff().is_none() {
            let mut alone = triggers::alone(&self.judge, &self.case)?;
            // Half of the budget is reserved for the later passes.
            alone.truncate(usize::try_from(self.judge.left / 2).unwrap_or(usize::MAX));
            if let Some(accepted) = self.judge.first(&self.case, &alone)? {
                self.take(accepted.case, accepted.report);
                self.reduce(&passes::all())?;
            }
        }
        if triggers::follow_events(&mut self.judge, &mut self.case, &mut self.report)? {
            self.reduce(&passes::all())?;
        }
        Ok(())
    }

    /// Lists the preemptions, and removes those that the failure does not need.
    ///
    /// In some runs every preemption is needed, because each shifts the timing of all that follows. Another seed with
    /// the same failure is then a better start than any edit of the list.
    fn reduce_preemptions(&mut self) -> Result<()> {
        let drawn = self.case.clone();
        self.reduce(&passes::preemptions::quick())?;
        let listed = |case: &Case| case.file.preemptions.as_ref().map_or(0, Vec::len);
        let mut best_case = self.case.clone();
        let mut best_report = self.report.clone();

        // A quarter of the budget is kept for the later passes.
        let reserve = (self.judge.left + self.withheld) / 4;
        let mut seed = drawn.seed;
        while drawn.file.preemptions.is_none() && listed(&best_case) > ENOUGH_PREEMPTIONS && self.judge.left > reserve {
            let others = Candidate::unchanged().with_seed_offsets(1..=SEEDS_PER_RESTART);
            let Some(accepted) = self.judge.first(&drawn.with_seed(seed), &others)? else { break };
            seed = accepted.case.seed;
            self.take(accepted.case, accepted.report);
            self.reduce(&passes::preemptions::quick())?;
            if self.case.file.preemptions.is_some() && listed(&self.case) < listed(&best_case) {
                best_case = self.case.clone();
                best_report = self.report.clone();
            }
            self.take(best_case.clone(), best_report.clone());
        }
        self.reduce(&passes::preemptions::passes()).map(drop)
    }

    /// Makes the case 1-minimal and names its nodes by role. A fault that names a role no longer needs one particular
    /// node, which may then be removable, so the two steps alternate.
    fn finish(&mut self) -> Result<()> {
        self.reduce(&passes::single_removals())?;
        loop {
            self.name_by_role()?;
            if !self.reduce(&passes::single_removals())? {
                return Ok(());
            }
        }
    }

    /// Repeats the passes until a whole round has changed nothing. Returns whether anything has changed.
    fn reduce(&mut self, passes: &[Pass]) -> Result<bool> {
        let first = self.case.clone();
        loop {
            let before = self.case.clone();
            self.round(passes)?;
            if self.case == before {
                return Ok(self.case != first);
            }
        }
    }

    /// Applies each pass once.
    fn round(&mut self, passes: &[Pass]) -> Result<()> {
        for pass in passes {
            let mut from = 0;
            while self.judge.cutoff().is_none() {
                let context = Context { entry: self.judge.entry, report: &self.report, original: self.original_report };
                let proposed = pass(&self.case, &context);
                let rest = proposed.get(from..).unwrap_or_default();
                let Some(accepted) = self.judge.first(&self.case, rest)? else { break };
                self.take(accepted.case, accepted.report);
                from += accepted.index;
            }
        }
        Ok(())
    }

    /// Makes an accepted candidate the current case.
    fn take(&mut self, case: Case, report: Report) {
        self.judge.progress.now(case.size());
        self.case = case;
        self.report = report;
        if self.fits() {
            self.fallback = (self.case.clone(), self.report.clone());
            self.judge.left += std::mem::take(&mut self.withheld);
        } else if self.judge.bound.is_none() && self.judge.left > self.patience {
            // The case is larger than the original, so it gets only a part of the budget to become smaller again.
            self.withheld = self.judge.left - self.patience;
            self.judge.left = self.patience;
        }
    }

    /// Whether the run is no larger than the original.
    fn fits(&self) -> bool {
        Size::of(&self.case, &self.report, self.judge.entry).is_within(&self.original)
    }

    /// Replaces the name of a node by a selector such as `leader`, and a list of nodes by `all`, `rest` or their role,
    /// wherever the run stays the same.
    fn name_by_role(&mut self) -> Result<()> {
        let Ok(instance) = self.judge.entry.system.instantiate(self.case.params()) else { return Ok(()) };
        let nodes = instance.nodes();
        let selectors = &self.judge.entry.description.selectors;
        let text = |name: &str| Value::String(name.to_owned());
        let by_role = |value: &Value| -> Vec<Value> {
            match value {
                Value::String(name) if nodes.iter().any(|node| node.name == *name) => {
                    selectors.iter().map(|selector| text(selector)).collect()
                }
                Value::Array(names) if !names.is_empty() && names.iter().all(Value::is_str) => {
                    let has = |name: &String| names.iter().any(|known| known.as_str() == Some(name));
                    let role = nodes.iter().find(|node| has(&node.name)).map(|node| node.role.clone());
                    [text("all"), text("rest")].into_iter().chain(role.map(Value::String)).collect()
                }
                _ => Vec::new(),
            }
        };
        let mut from = 0;
        while self.judge.cutoff().is_none() {
            let proposed = passes::faults::edit_each(&self.case, &by_role);
            let rest = proposed.get(from..).unwrap_or_default();
            let world = self.report.world.clone();
            let Some(accepted) = self.judge.first_failing(&self.case, rest, Some(&world))? else { break };
            self.take(accepted.case, accepted.report);
            from += accepted.index;
        }
        Ok(())
    }
}
