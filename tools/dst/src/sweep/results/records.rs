//! Writes and reads the directory `records`, which has a small record of each sweep for the trends. A record is
//! self-contained, so it stays usable after the directory of its sweep has been removed.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::Result;
use check::sort;
use seedbed::scenario::KNOWN;

use super::{SweepDirectory, find};
use crate::analysis::metrics::Figures;
use crate::base::command_line::DST;
use crate::base::exit::BadInput;
use crate::base::{files, text};
use crate::sweep::definition::StopAfter;
use crate::sweep::summary::{ScenarioRow, Summary};
use crate::sweep::trends::record::{self, FORMAT, Metrics, Record, Scenario, Sighting, System, short_hash};
use crate::sweep::trends::{Context, Trends};

/// The directory of the records, in a results directory.
const RECORDS: &str = "records";

/// The number of bugs of a sweep that keep a long explanation. That of the others is cut to [`SHORT_BYTES`].
const EXPLAINED: usize = 10;
const SHORT_BYTES: usize = 200;

impl SweepDirectory {
    /// Records the evaluated summary of the whole sweep, and adds to it what the earlier records say. This never
    /// changes the verdict: any error becomes a warning.
    pub fn add_to_trends(&self, summary: &mut Summary) {
        let (Some(results), Some(record)) = (self.results(), self.record(summary)) else { return };
        let directory = results.join(RECORDS);
        let mut warnings = Vec::new();

        // An existing record of this sweep is kept if it is the same, or is more complete than the new one.
        let file = directory.join(format!("{}.json", self.name));
        let kept = read(&file).ok().filter(|old| *old == record || !record.replaces(old));
        let write = || {
            fs::create_dir_all(&directory)?;
            files::replace(&file, serde_json::to_string(&record)? + "\n")
        };
        if kept.is_none()
            && let Err(error) = write()
        {
            warnings.push(format!("this sweep is not recorded: cannot write `{}`: {error}", file.display()));
        }

        let mut records = read_all(&directory, &mut warnings);
        records.insert(self.name.clone(), kept.unwrap_or_else(|| record.clone()));
        summary.trends = Some(Context::new(&record, records.into_values().collect(), warnings));
    }

    /// Reduces a summary to its record. Returns `None` for a sweep without a run.
    fn record(&self, summary: &Summary) -> Option<Record> {
        if summary.counts.runs == 0 {
            return None;
        }
        let request = &self.definition.request;
        let has_harness_error = summary.nondeterministic + summary.harness_failures > 0;
        let is_clean = summary.counts.passed == summary.counts.runs && !has_harness_error;
        let may_stop = !matches!(request.stop_after, StopAfter::Never) && !is_clean;
        Some(Record {
            format: FORMAT,
            sweep: self.name.clone(),
            revision: self.revision.clone(),
            executable: summary.build.executable.clone(),
            began_ms: summary.began_ms,
            label: request.label.clone(),
            first_seed: summary.first_seed,
            seed_ranges: summary.seed_ranges.clone(),
            partial: summary.is_cut(),
            stopped: (may_stop && !summary.complete) || summary.bad_scenario.is_some(),
            harness_failures: summary.harness_failures + summary.nondeterministic,
            planted: request.planted.clone(),
            canaries: summary.canaries.iter().map(|search| (search.name.clone(), search.found)).collect(),
            systems: systems(summary),
            missed_probes: summary.missed_probes.iter().map(|probe| (probe.name.clone(), probe.at.clone())).collect(),
            held_probes: summary.sometimes.keys().map(|name| short_hash(name)).collect(),
        })
    }
}

fn systems(summary: &Summary) -> BTreeMap<String, System> {
    let mut systems: BTreeMap<String, System> = BTreeMap::new();
    // A scenario whose runs all tested nothing is left out, like one that did not run.
    for row in summary.scenarios.iter().filter(|row| row.testing_runs() > 0) {
        let system = systems.entry(row.system.clone()).or_default();
        system.scenarios.insert(row.path.clone(), record_scenario(row));
    }
    for (name, system) in &mut systems {
        system.metrics = metrics(&summary.systems[name].metrics);
        let later = summary.secondary_failures.iter().filter(|later| later.system == *name);
        system.secondary_violations = later.map(|later| record::key(&later.signature)).collect();
    }

    // Several failures may share a signature. The first one provides the replay command and the explanation, so the
    // reproducible ones come first, and among them the shortest.
    let mut failures: Vec<_> = summary.failures.iter().collect();
    sort::by_key(&mut failures, |failure| (!failure.repeats, failure.events));
    for (index, failure) in failures.into_iter().enumerate() {
        let bytes = if index < EXPLAINED { text::EXCERPT_BYTES } else { SHORT_BYTES };
        let System { bugs, scenarios, .. } = systems.entry(failure.system.clone()).or_default();
        let bug = bugs.entry(record::key(&failure.lasting_name())).or_insert_with(|| Sighting {
            scenarios: BTreeMap::new(),
            replay: failure.repeats.then(|| failure.replay.to_string()),
            explanation: text::clipped(bytes, &failure.explanation),
        });
        for (path, runs) in &failure.scenarios {
            // One run of a test can have several failures with the same signature.
            let sum = bug.scenarios.entry(path.clone()).or_default();
            *sum = (*sum + runs).min(scenarios.get(path).map_or(u64::MAX, |scenario| scenario.failed));
        }
    }
    systems
}

/// The record of one scenario.
fn record_scenario(row: &ScenarioRow) -> Scenario {
    let known = row.counters.keys().filter_map(|name| name.strip_prefix(KNOWN)).map(record::key);
    // A run that tested nothing is not evidence that a bug is fixed.
    let runs = row.testing_runs();
    Scenario {
        hash: short_hash(&row.hash),
        runs,
        failed: runs - row.counts.passed,
        no_faults: row.faults() == 0,
        no_operations: row.operations() == 0,
        frozen_seed: row.frozen_seed,
        accepted: row.fails.iter().cloned().chain(known).collect(),
    }
}

fn metrics(figures: &Figures) -> Metrics {
    let consistency = figures.consistency.as_ref().map(|consistency| consistency.latency_ns);
    let [consistency_ns, recovery_ns] = [consistency, Some(figures.recovery_of_all.time_ns)]
        .map(|times| times.filter(|times| times.count > 0).map(|times| times.p99));
    Metrics { consistency_ns, recovery_ns, balance: figures.balance.as_ref().map(|it| it.max_over_mean.p50) }
}

fn read(file: &Path) -> Result<Record, String> {
    Record::parse(&fs::read_to_string(file).map_err(|error| error.to_string())?)
}

/// The records by sweep. Adds a warning for each that cannot be read.
fn read_all(directory: &Path, warnings: &mut Vec<String>) -> BTreeMap<String, Record> {
    let files = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut files: Vec<std::path::PathBuf> = files.unwrap_or_else(|error| {
        if error.kind() != ErrorKind::NotFound {
            warnings.push(format!("cannot read the records `{}`: {error}", directory.display()));
        }
        Vec::new()
    });
    sort::ascending(&mut files);
    let mut records = BTreeMap::new();
    for file in files.iter().filter(|file| file.extension().is_some_and(|extension| extension == "json")) {
        match read(file) {
            Ok(record) => add(&mut records, record),
            Err(why) => warnings.push(format!(
                "the trends omit a sweep: `{}` is unreadable ({}); merge that sweep again, or remove the file",
                file.display(),
                text::clipped(SHORT_BYTES, &why)
            )),
        }
    }
    records
}

fn add(records: &mut BTreeMap<String, Record>, record: Record) {
    if records.get(&record.sweep).is_none_or(|old| record.replaces(old)) {
        records.insert(record.sweep.clone(), record);
    }
}

/// The trends of a results directory. Sweeps without a complete record are merged for it, and nothing is written.
///
/// # Errors
///
/// If the directory cannot be read, or has no sweep with a run.
pub(crate) fn load(results: &Path) -> Result<Trends> {
    let sweeps = find::all(results)?;
    let mut warnings = Vec::new();
    let mut records = read_all(&results.join(RECORDS), &mut warnings);
    for path in sweeps {
        let recorded = path.file_name().and_then(|name| records.get(name.to_str()?));
        if recorded.is_some_and(|record| !record.partial) {
            continue;
        }
        match SweepDirectory::open(&path).and_then(|directory| Ok(directory.record(&directory.merge()?))) {
            Ok(Some(record)) => add(&mut records, record),
            Ok(None) => warnings.push(format!("the sweep `{}` has no runs yet", path.display())),
            Err(error) => {
                let why = error.downcast_ref().map_or(error.to_string(), |bad: &BadInput| bad.title.clone());
                warnings.push(format!("the trends omit a sweep: {why}"));
            }
        }
    }

    let why = warnings.first().map_or(String::new(), |warning| format!(": {warning}"));
    Trends::new(records.into_values().collect(), warnings).ok_or_else(|| {
        let title = format!("expected the results of a sweep in `{}`, found none{why}", results.display());
        BadInput::error(
            title,
            format!("specify the directory of `{DST} sweep --results`, which contains `records` or `sweeps`"),
        )
    })
}
