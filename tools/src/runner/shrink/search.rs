//! The search: first simpler cases with the same seed, then other seeds, then event triggers and role names.

use anyhow::{Result, anyhow};
use sim::Report;
use toml::Value;

use super::Original;
use super::case::Case;
use super::judge::{Cutoff, Judge};
use super::passes::{self, Context, Pass};
use super::triggers::{self, Necessity};

/// The result of a search.
pub(crate) struct Shrunk {
    /// The smallest case that was found.
    pub case: Case,
    /// Its run.
    pub report: Report,
    /// How many candidates were run.
    pub runs: u64,
    /// The failure rates with all faults and without each. `None` if the search ended early.
    pub necessity: Option<Necessity>,
    /// The reason why the search ended early, if it did.
    pub cutoff: Option<Cutoff>,
}

struct Search<'a> {
    case: Case,
    report: Report,
    judge: Judge<'a>,
}

/// Searches for the smallest case that reproduces the failure.
///
/// # Errors
///
/// If the runs cannot be made.
pub(crate) fn smallest(original: &Original, mut judge: Judge<'_>) -> Result<Shrunk> {
    let (case, limit) = (&original.case, judge.left);
    judge.progress.now(case.size());
    let report = match judge.first(std::slice::from_ref(case))? {
        Some((_, report)) => report,
        None if judge.left == limit && judge.cutoff().is_some() => original.report.clone(),
        None => return Err(anyhow!("without the exact moments of its faults the run does not fail in the same way")),
    };
    let mut search = Search { case: case.clone(), report, judge };
    // The reserve makes the result 1-minimal even if the exploration uses up its budget.
    let reserve = limit / 5;
    search.judge.left -= reserve;
    search.explore()?;
    let exploration_cutoff = search.judge.cutoff();
    search.judge.left += reserve;
    search.finish()?;
    let Search { case, report, mut judge } = search;
    // Failure rates are not worth their runs for an unfinished result.
    let necessity = judge.cutoff().is_none().then(|| triggers::necessity(&mut judge, &case)).transpose()?;
    let necessity = necessity.filter(|_| !judge.batch.stop.is_interrupted());
    Ok(Shrunk { case, report, runs: limit - judge.left, necessity, cutoff: judge.cutoff().or(exploration_cutoff) })
}

impl Search<'_> {
    /// Tries all passes, other seeds and event triggers. Rounding costs many runs per fault, so it waits until few
    /// faults remain.
    fn explore(&mut self) -> Result<()> {
        self.reduce(&passes::structural())?;
        self.reduce(&passes::with_other_seeds())?;
        self.reduce(&passes::all())?;
        if self.case.faults.len() > 1 && self.judge.cutoff().is_none() {
            let mut alone = triggers::alone(&self.judge, &self.case)?;
            // Half of the budget is reserved for the later passes.
            alone.truncate(usize::try_from(self.judge.left / 2).unwrap_or(usize::MAX));
            if let Some((taken, report)) = self.judge.first(&alone)? {
                self.take(alone.swap_remove(taken), report);
                self.reduce(&passes::all())?;
            }
        }
        if triggers::follow_events(&mut self.judge, &mut self.case, &mut self.report)? {
            self.reduce(&passes::all())?;
        }
        Ok(())
    }

    /// Makes the case 1-minimal and names its nodes by role. A role can outlive its node, so the two steps alternate.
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
    fn reduce(&mut self, passes: &[Box<dyn Pass>]) -> Result<bool> {
        let first = self.case.clone();
        loop {
            let before = self.case.clone();
            for pass in passes {
                let mut from = 0;
                loop {
                    let context = Context { entry: self.judge.entry, report: &self.report };
                    let proposed = pass.propose(&self.case, &context);
                    let rest = proposed.get(from..).unwrap_or_default();
                    let Some((taken, report)) = self.judge.first(rest)? else { break };
                    self.take(rest[taken].clone(), report);
                    from += taken;
                }
            }
            if self.case == before {
                return Ok(self.case != first);
            }
        }
    }

    fn take(&mut self, case: Case, report: Report) {
        self.judge.progress.now(case.size());
        (self.case, self.report) = (case, report);
    }

    /// Writes `leader` for `server-3` where that is the same run, and `server` for a list of all servers.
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
        loop {
            let proposed = self.case.with_faults(&by_role);
            let rest = proposed.get(from..).unwrap_or_default();
            let world = self.report.world.clone();
            let Some((taken, report)) = self.judge.first_with_world(rest, Some(&world))? else { return Ok(()) };
            self.take(rest[taken].clone(), report);
            from += taken;
        }
    }
}
