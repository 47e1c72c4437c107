//! Adds up the sweeps of single tests to the sweep of the whole command, from which the exit code, the report files and
//! the results directory follow.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Result;
use seedbed::host::Executables;
use seedbed::tally::Expectations;
use seedbed_tools::seam::{
    BadScenarios, Batch, Cost, Definition, Meter, Minimums, Request, Shard, Store, Summary, SweepDirectory, Swept,
    Tally, Totals, Warning, executables, symbols,
};

use super::result::TestResult;
use super::suite::Case;

/// The totals of all tests.
pub(crate) struct Whole {
    definition: Definition,
    /// Those of the tests that have ended.
    totals: Totals,
    /// Those of each running test that has failed, by its row, as they were at its last new failure.
    unfinished: BTreeMap<usize, Totals>,
    /// The results directory, if there is one.
    results: Option<PathBuf>,
    shard: Option<Shard>,
    /// The directory of this sweep in the results, once something has been saved.
    directory: Option<SweepDirectory>,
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
        Ok(Whole {
            totals: Totals::new(&definition),
            definition,
            unfinished: BTreeMap::new(),
            results: None,
            shard: None,
            directory: None,
            meter,
            has_no_worker: false,
        })
    }

    /// The same sweep as one of several shards, or with a results directory for `dst merge` and the trends.
    pub(crate) fn saved_in(self, results: Option<PathBuf>, shard: Option<Shard>) -> Whole {
        Whole { results, shard, ..self }
    }

    fn row_of(&self, tally: &Tally<'_>) -> usize {
        let test = &tally.definition.scenarios[0].test;
        let row = self.definition.scenarios.iter().position(|row| row.test == *test);
        row.expect("the sweep has a row for each test")
    }

    /// Saves the runs so far of a test that has failed. They count unless the test ends.
    pub(super) fn add_unfinished(&mut self, tally: Tally<'_>) -> Result<()> {
        self.unfinished.insert(self.row_of(&tally), tally.totals);
        self.save_progress()
    }

    /// Adds a test that has ended, and saves its failures.
    pub(super) fn add(&mut self, tally: Tally<'_>, result: &TestResult) -> Result<()> {
        let swept = &tally.definition.scenarios[0];
        let row = self.row_of(&tally);
        let was_saved = self.unfinished.remove(&row).is_some();
        self.totals.add_scenario(row, tally.totals);
        self.totals.rows[row].took = result.took;
        self.has_no_worker |= tally.has_no_worker;
        for warning in &result.warnings {
            let text = format!("{}\n{}{}", warning.explanation, warning.note_lines(), warning.replay);
            self.totals.warnings.insert(Warning { system: swept.path.clone(), text });
        }
        if was_saved || !result.bugs.is_empty() { self.save_progress() } else { Ok(()) }
    }

    /// The totals of all tests, whether they have ended or not.
    fn all_totals(&self) -> Totals {
        let mut totals = self.totals.clone();
        for (row, unfinished) in &self.unfinished {
            totals.add_scenario(*row, unfinished.clone());
        }
        totals
    }

    /// Returns the evaluated summary, and saves the totals. After an error, the results stay as they were at the last
    /// failure, so that a merge does not take the shard for a finished one.
    pub(crate) fn summary(mut self, has_error: bool, minimums: Minimums, batch: &Batch) -> Summary {
        batch.end_idle_workers();
        self.totals.cost = self.meter.read();
        let is_interrupted = batch.stop.is_interrupted();
        let totals = self.all_totals();
        let saved = if has_error { Ok(()) } else { self.save(&totals, is_interrupted) };

        let mut summary = Summary::new(&self.definition, None, totals);
        summary.interrupted = is_interrupted;
        let directory = self.directory.filter(|_| !has_error && saved.is_ok());
        summary.errors.extend(saved.err().map(|error| format!("{error:#}")));
        symbols::add_code_coverage(
            &mut summary,
            &self.definition,
            directory.as_ref().map_or(Store::None, Store::Shard),
        );
        summary.judge(minimums);
        if let Some(directory) = directory.filter(|_| self.shard.is_none()) {
            directory.add_to_trends(&mut summary);
        }
        summary
    }

    fn save_progress(&mut self) -> Result<()> {
        if self.results.is_none() {
            return Ok(());
        }
        let is_partial = true;
        self.save(&self.all_totals(), is_partial)
    }

    fn save(&mut self, totals: &Totals, is_partial: bool) -> Result<()> {
        let Some(results) = &self.results else { return Ok(()) };
        let index = self.shard.unwrap_or(Shard::WHOLE).index;
        let directory = match &self.directory {
            Some(directory) => directory,
            None => {
                // The executables tell the sweeps of one commit apart. Shards build only those of their own tests, and
                // must still agree on the definition.
                let mut definition = self.definition.clone();
                if self.shard.is_none() {
                    definition.executables = executables::identify(Executables::provided().paths)?;
                }
                self.directory.insert(SweepDirectory::create(results, definition)?)
            }
        };
        // Tests are never resumed, so these totals replace any earlier ones.
        directory.replace(index, totals, is_partial)
    }
}
