//! The course of an attempt, in which the suite runs with one fault at one [point](super::points).
//!
//! The attempt takes the baseline, and then runs the suite up to the request of its point. There it dumps the data with
//! and without that request, and hands over to the [`Judge`], which injects the fault. The baseline and the dumps come
//! from *lookaheads*: forks of the process that compute a result, and leave the run as it was.

use std::rc::Rc;

use seedbed::attempt::{Attempt, NextMove, RunOver};

use super::baseline::Baseline;
use super::experiment::{Experiment, client, on_client};
use super::judge::Judge;
use super::{START_UP, traffic, workloads};
use crate::programs::config::params::Params;

/// Directs a run from the end of its setup.
pub(super) fn direct(run: &mut Attempt<'_, '_>, params: &Rc<Params>) -> Result<(), RunOver> {
    run.pause_setup(START_UP)?;
    let baseline = run.look_ahead(|run| Baseline::take(run, params).ok())?;
    if !baseline.reaches_application {
        let names = Vec::from_iter(run.nodes().application.iter().map(|node| node.name()));
        let application = if names.is_empty() { "a server".to_owned() } else { names.join(" or ") };
        run.give_up(&format!(
            "nothing has talked to {application}, and no plugin has marked a request in the suite's process"
        ));
        return Err(RunOver);
    }
    if baseline.points.is_empty() {
        // There is nothing to try, so the run goes on with ordinary faults.
        let shared = params.clone();
        return on_client(run, params, async move { workloads::try_without_faults(&shared).await });
    }

    try_point(run, params, &baseline)
}

/// Runs the suite up to the request of this run's point, and judges the fault there.
///
/// The runs of a sweep share the execution of the suite up to their faults, through snapshots of the process. So this
/// function may enter `part_from_others` as one run, and return from it as another run with another point. For example,
/// a run with a point in request 5 may continue from a snapshot at request 2. It then goes round the loop again to
/// reach request 5. This is why `run.index`, which selects the point, is read anew each time.
fn try_point(run: &mut Attempt<'_, '_>, params: &Rc<Params>, baseline: &Baseline) -> Result<(), RunOver> {
    // For each point, the index of the request in which it lies.
    let point_requests = Vec::from_iter(baseline.points.iter().map(|point| point.request));
    run.begin(&point_requests)?;
    let has_dumps = params.replicas().next().is_some();
    let executed = run.spawn(client(params), baseline.execute_again(params));

    loop {
        let request = point_requests[run.index(point_requests.len())];
        let usual = &baseline.requests[request];
        let name = &usual.identity.name;
        let experiment = Experiment { params, request, executed: &executed };
        experiment.run_suite_until(run, &|traffic| traffic.requests.len() > request)?;
        let is_as_in_baseline =
            traffic::with(|traffic| traffic.requests.len() > request && traffic.name(request) == *name);
        if !is_as_in_baseline {
            run.give_up("the suite has not repeated the requests of its baseline");
            return Err(RunOver);
        }

        // The difference between these two dumps is the usual effect of the request, unless other requests overlap it.
        let mut dumps = None;
        if has_dumps && !usual.is_concurrent {
            let before = run.look_ahead(|run| experiment.without_request(run).ok())?;
            let after = run.look_ahead(|run| experiment.without_fault(run).ok())?;
            dumps = Some([before, after]);
        }

        // Nothing so far depends on the fault, so other runs can continue from a snapshot of this moment.
        let next_move = run.part_from_others(&point_requests)?;
        if next_move == NextMove::AdvanceSuite {
            continue;
        }

        let index = run.index(point_requests.len());
        run.report_points(baseline.summary(index));
        baseline.note_evidence(usual);
        let judge = Judge { params, baseline, usual, point: &baseline.points[index], experiment };
        if let Some(dumps) = dumps {
            judge.check_effect(run, dumps)?;
        } else if has_dumps {
            run.warn(format!("the effect of `{name}` was not compared, since other requests overlap it"));
        }
        return judge.check_tests(run);
    }
}
