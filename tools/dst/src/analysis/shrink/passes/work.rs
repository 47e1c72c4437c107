//! The passes that reduce the work of a run: they remove workloads, limit operations, and shorten the main phase.
//!
//! A *case* is a scenario with a seed. A pass returns simpler *candidates* for a failing case, in the order in which
//! they are tried, and the first that still fails replaces the case.

use check::sort;
use seedbed::scenario::{FaultEntry, RunTable, ScenarioFile};
use seedbed::{Report, Time};
use toml::Value;

use super::{Context, halvings};
use crate::analysis::shrink::candidate::Candidate;
use crate::analysis::shrink::case::{Case, workloads_to_write};
use crate::analysis::shrink::values::without_each;

/// Leaves out single workloads.
///
/// A system suggests default workloads, which a file need not list. Removing one of those takes an entry that disables
/// it, and makes the file longer. So a candidate must have fewer entries to write than before, or none.
pub(super) fn workloads(case: &Case, context: &Context<'_>) -> Vec<Candidate> {
    // The last workload stays: a run without operations is vacuous.
    if case.file.workloads.len() < 2 {
        return Vec::new();
    }
    let suggested = &context.entry.description.suggested;
    let written_before = workloads_to_write(&case.file.workloads, suggested).len();
    let mut all = Vec::new();
    for workloads in without_each(&case.file.workloads).rev() {
        let written = workloads_to_write(&workloads, suggested).len();
        if written < written_before || written == 0 {
            all.push(Candidate::of_file(move |file| file.workloads.clone_from(&workloads)));
        }
    }
    all
}

/// The numbers of operations to try.
const OPERATIONS: [i64; 10] = [1, 2, 3, 5, 8, 12, 20, 35, 60, 100];

/// Ends a client's workload after fewer operations, where the workload has `ops` among its arguments.
pub(super) fn fewer_operations(case: &Case, context: &Context<'_>) -> Vec<Candidate> {
    let Ok(instance) = context.entry.system.instantiate(case.params()) else { return Vec::new() };

    let mut all = Vec::new();
    for (index, workload) in case.file.workloads.iter().enumerate() {
        let current = operation_count(&workload.args, context.report);
        for ops in OPERATIONS.into_iter().filter(|ops| *ops < current) {
            let mut args = workload.args.clone();
            args.insert("ops".to_owned(), Value::Integer(ops));
            // A workload rejects an argument that it does not have.
            if instance.workload_args(&workload.name, args.clone()).is_err() {
                break;
            }
            all.push(with_args(index, args));
        }
    }
    all
}

/// Leaves out chunks of the operations of a workload that has `omit` among its arguments. That argument lists the
/// positions of the operations to skip.
pub(super) fn omitted_operations(case: &Case, context: &Context<'_>) -> Vec<Candidate> {
    let Ok(instance) = context.entry.system.instantiate(case.params()) else { return Vec::new() };
    let mut all = Vec::new();
    for (index, workload) in case.file.workloads.iter().enumerate() {
        let omitted = workload.args.get("omit").and_then(Value::as_array).cloned().unwrap_or_default();
        let count = operation_count(&workload.args, context.report);
        let positions = (0..count).map(Value::Integer);
        let kept = Vec::from_iter(positions.filter(|position| !omitted.contains(position)));

        let largest_chunk = kept.len().div_ceil(2).max(1);
        for chunk in halvings(largest_chunk).flat_map(|size| kept.chunks(size)) {
            let mut omitted = [&omitted, chunk].concat();
            sort::by_key(&mut omitted, Value::as_integer);
            let mut args = workload.args.clone();
            args.insert("omit".to_owned(), omitted.into());
            if instance.workload_args(&workload.name, args.clone()).is_err() {
                break;
            }
            all.push(with_args(index, args));
        }
    }
    all
}

/// The candidate in which the workload at `index` has these arguments.
pub(super) fn with_args(index: usize, args: toml::Table) -> Candidate {
    Candidate::of_file(move |file| file.workloads[index].args.clone_from(&args))
}

/// An upper bound on the operations of a workload: its argument `ops`, or all operations of the run if `ops` is missing
/// or 0, which both mean that there is no limit.
fn operation_count(args: &toml::Table, report: &Report) -> i64 {
    match args.get("ops").and_then(Value::as_integer) {
        Some(ops) if ops > 0 => ops,
        _ => operations(report) as i64,
    }
}

/// The number of operations in a run, with any outcome.
pub(crate) fn operations(report: &Report) -> u64 {
    ["ops_ok", "ops_failed", "ops_unknown"].into_iter().filter_map(|name| report.counters.get(name)).sum()
}

const NS_PER_MS: u64 = 1_000_000;

/// The lengths of the main phase to try, in milliseconds.
const LENGTHS: [u64; 9] = [100, 500, 1_000, 2_000, 3_000, 5_000, 8_000, 12_000, 20_000];

/// Shortens the main phase, with and without scaling the times of the faults.
pub(super) fn main_phase(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    let old_length_ns = main_ns(case);
    let mut all = Vec::new();
    for length_ns in shorter_lengths(case) {
        all.push(Candidate::of_file(move |file| set_main(file, length_ns)));
        if case.file.faults.iter().any(|fault| fault.at.is_some_and(|at| at.nanos() > 0)) {
            all.push(Candidate::of_file(move |file| {
                set_main(file, length_ns);
                scale_times(&mut file.faults, old_length_ns, length_ns);
            }));
        }
    }
    all
}

/// Moves the faults so that they keep their relative positions when the main phase changes its length.
fn scale_times(faults: &mut [FaultEntry], old_length_ns: u64, new_length_ns: u64) {
    for fault in faults {
        let Some(at) = fault.at else { continue };
        let scaled_ns = (u128::from(at.nanos()) * u128::from(new_length_ns) / u128::from(old_length_ns)) as u64;
        // Whole milliseconds are precise enough for a guess.
        fault.at = Some(Time::from_nanos(scaled_ns / NS_PER_MS * NS_PER_MS));
    }
}

/// Ends the main phase earlier, and removes the faults that would begin after its end.
///
/// A violation in the history may be detected only at the end of a run, however early it has occurred. Removing the
/// later faults together with the time in which they occur makes all further runs cheaper.
pub(super) fn truncation(case: &Case, _: &Context<'_>) -> Vec<Candidate> {
    truncations(case)
}

fn truncations(case: &Case) -> Vec<Candidate> {
    let mut all = Vec::new();
    for length_ns in shorter_lengths(case) {
        let is_kept = move |fault: &FaultEntry| fault.at.is_none_or(|at| at.nanos() < length_ns);
        // Other passes try the candidates that keep no fault or all faults.
        if case.file.faults.iter().any(is_kept) && !case.file.faults.iter().all(is_kept) {
            all.push(Candidate::of_file(move |file| {
                set_main(file, length_ns);
                file.faults.retain(is_kept);
            }));
        }
    }
    all
}

/// The length of the main phase.
pub(crate) fn main_ns(case: &Case) -> u64 {
    let given = case.file.run.get("main").and_then(|main| main.as_str()?.parse::<Time>().ok());
    given.unwrap_or(RunTable::default().main).nanos()
}

/// The [`LENGTHS`] below that of the main phase, in nanoseconds.
fn shorter_lengths(case: &Case) -> impl Iterator<Item = u64> {
    let current = main_ns(case);
    LENGTHS.into_iter().map(|ms| ms * NS_PER_MS).filter(move |ns| *ns < current)
}

/// Sets the length of the main phase.
pub(crate) fn set_main(file: &mut ScenarioFile, ns: u64) {
    file.run.insert("main".to_owned(), Time::from_nanos(ns).to_string().into());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncation_keeps_the_faults_that_begin_before_its_end() {
        let faults = ["700ms", "1s", "2500ms"].map(|at| format!("{{ at = '{at}', do.crash = 'server-0' }}")).join(",");
        let file = ScenarioFile::read("in.toml", &format!("run.main = '4s'\nfault = [{faults}]")).unwrap();
        let base = Case { seed: 0, planted: Vec::new(), file };
        let all = Vec::from_iter(truncations(&base).iter().map(|candidate| candidate.build(&base)));
        let sizes = Vec::from_iter(all.iter().map(|case| (main_ns(case) / 1_000_000, case.file.faults.len())));
        // Each pair is a length in milliseconds and a number of faults. 500 ms would keep no fault, and 3 s all three.
        assert_eq!(sizes, [(1_000, 1), (2_000, 2)]);
    }
}
