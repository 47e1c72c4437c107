//! Adds up the sweeps of single tests to the sweep of the whole command, from which the exit code, the report files and
//! the results directory follow.

use std::path::Path;

use anyhow::Result;
use seedbed::host::Executables;
use seedbed::tally::Expectations;

use super::result::TestResult;
use super::suite::Case;
use crate::base::exit::BadScenarios;
use crate::catalog::executables;
use crate::exec::batch::Batch;
use crate::exec::pool::shard::Shard;
use crate::sweep::definition::{Definition, Request, Swept};
use crate::sweep::engine::meter::Meter;
use crate::sweep::engine::symbols::{self, Store};
use crate::sweep::results::SweepDirectory;
use crate::sweep::summary::{Minimums, Summary};
use crate::sweep::tally::Tally;
use crate::sweep::totals::{Cost, Totals, Warning};

/// The totals of the tests that have ended.
pub(crate) struct Whole {
    definition: Definition,
    totals: Totals,
    meter: Meter,
    /// Whether this host can make no further run.
    pub has_no_worker: bool,
}

impl Whole {
    /// Defines a sweep with a row for each of the cases, which include those of other shards and the ignored ones.
    ///
    /// # Errors
    ///
    /// If the scenario of a case is invalid.
    pub(crate) fn new(request: Request, cases: &[Case<'_>], batch: &Batch) -> Result<Whole> {
        let mut definition = Definition::new(request, &[]);
        for case in cases {
            let scenario = case.scenario()?;
            let plan = scenario.plan(0).map_err(BadScenarios::from)?;
            definition.scenarios.push(Swept::of_scenario(&scenario, Expectations::of(&plan)));
        }
        let meter = Meter::new(Cost::default(), batch.jobs);
        Ok(Whole { totals: Totals::new(&definition), definition, meter, has_no_worker: false })
    }

    pub(super) fn add(&mut self, tally: Tally<'_>, result: &TestResult) {
        let swept = &tally.definition.scenarios[0];
        let row = self.definition.scenarios.iter().position(|row| row.test == swept.test);
        let row = row.expect("the sweep has a row for each test");
        self.totals.add_scenario(row, tally.totals);
        self.totals.rows[row].took = result.took;
        self.has_no_worker |= tally.has_no_worker;
        for warning in &result.warnings {
            let text = format!("{}\n{}{}", warning.explanation, warning.note_lines(), warning.replay);
            self.totals.warnings.insert(Warning { system: swept.path.clone(), text });
        }
    }

    /// Returns the evaluated summary. With a results directory, also saves the totals for `dst merge` and the trends.
    pub(crate) fn summary(
        mut self,
        results: Option<&Path>,
        shard: Option<Shard>,
        minimums: Minimums,
        batch: &Batch,
    ) -> Summary {
        batch.end_idle_workers();
        self.totals.cost = self.meter.read();
        let is_interrupted = batch.stop.is_interrupted();
        let saved = results.map(|results| self.save(results, shard, is_interrupted)).transpose();

        let mut summary = Summary::new(&self.definition, None, self.totals);
        summary.interrupted = is_interrupted;
        let directory = saved.unwrap_or_else(|error| {
            summary.errors.push(format!("{error:#}"));
            None
        });
        symbols::add_code_coverage(
            &mut summary,
            &self.definition,
            directory.as_ref().map_or(Store::None, Store::Shard),
        );
        summary.judge(minimums);
        if let Some(directory) = directory.filter(|_| shard.is_none()) {
            directory.add_to_trends(&mut summary);
        }
        summary
    }

    fn save(&self, results: &Path, shard: Option<Shard>, is_interrupted: bool) -> Result<SweepDirectory> {
        // The executables tell the sweeps of one commit apart. Shards build only those of their own tests, and must
        // still agree on the definition.
        let mut definition = self.definition.clone();
        if shard.is_none() {
            definition.executables = executables::identify(Executables::provided().paths)?;
        }
        let directory = SweepDirectory::create(results, definition)?;

        // Tests are never resumed, so these totals replace any earlier ones.
        let index = shard.unwrap_or(Shard::WHOLE).index;
        directory.discard(index)?;
        if is_interrupted {
            directory.save_partial(index, &self.totals)?;
        } else {
            directory.save_final(index, &self.totals)?;
        }
        Ok(directory)
    }
}
