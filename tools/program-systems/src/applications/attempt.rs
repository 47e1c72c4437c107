//! The course of an attempt, in which the suite runs with one fault at one [point](super::points).
//!
//! The attempt takes the baseline, and then runs the suite up to the request of its point. There it makes the
//! [control experiments](super::control), and hands over to the [`Judge`], which injects the fault. The baseline and
//! these experiments are *lookaheads*: forks of the process that compute a result, and leave the run as it was. The
//! point of a [`race`] takes the same course, with other experiments and another judge.

use std::rc::Rc;

use seedbed::attempt::{Attempt, NextMove, RunOver};

use super::baseline::{Baseline, Point, Target};
use super::control::Control;
use super::experiment::{Experiment, client};
use super::judge::Judge;
use super::race::{self, Serial, Untried};
use super::{START_UP, traffic};
use crate::servers::config::params::Params;

/// The results of the control experiments for a [`Target`].
enum Measured {
    Request(Control),
    Pair(Box<Result<Serial, Untried>>),
}

/// Directs a run from the end of its setup.
pub(super) fn direct(run: &mut Attempt<'_, '_>, params: &Rc<Params>) -> Result<(), RunOver> {
    run.pause_setup(START_UP)?;
    let baseline = run.look_ahead(|run| Baseline::take(run, params).ok())?;
    if baseline.points.is_empty() {
        let why = why_no_points(run, &baseline);
        run.give_up(&format!(
            "the suite has no fault points: {why}; with `points = 0` in [swarm], all runs mix faults"
        ));
        return Err(RunOver);
    }
    try_point(run, params, &baseline)
}

fn why_no_points(run: &Attempt<'_, '_>, baseline: &Baseline) -> String {
    if baseline.has_calls {
        return "`bad_links` and `kills` allow no fault at its calls, and it has no pair that can race".to_owned();
    }
    if baseline.reaches_application {
        return "none of its requests makes a service call another".to_owned();
    }
    let mut servers = Vec::from_iter(run.nodes().application.iter().map(|node| node.name()));
    servers.push("an HTTP server on loopback".to_owned());
    format!("nothing has talked to {}, and no plugin has marked a request in its process", servers.join(" or "))
}

/// Runs the suite up to the request of this run's point, and judges the fault there.
///
/// The runs of a sweep share the execution of the suite up to their faults, through snapshots of the process. So this
/// function may enter `part_from_others` as one run, and return from it as another run with another point. For example,
/// a run with a point in request 5 may continue from a snapshot at request 2. It then goes round the loop again to
/// reach request 5. This is why `run.index`, which selects the point, is read anew each time.
fn try_point(run: &mut Attempt<'_, '_>, params: &Rc<Params>, baseline: &Baseline) -> Result<(), RunOver> {
    let positions = baseline.positions();
    run.begin(&positions)?;
    let executed = run.spawn(client(params), baseline.execute_again(params));

    loop {
        let Target { request, pair } = baseline.target(&baseline.points[run.index(positions.len())]);
        let experiment = Experiment { params, baseline, request, executed: &executed };
        experiment.run_suite_until(run, &|traffic| traffic.requests.len() > request)?;
        let name = &experiment.usual().identity.name;
        let is_as_in_baseline =
            traffic::with(|traffic| traffic.requests.len() > request && traffic.name(request) == *name);
        if !is_as_in_baseline {
            run.report_points(baseline.summary(run.index(positions.len())));
            run.give_up("the suite has not repeated the requests of its baseline");
            return Err(RunOver);
        }
        let measured = match pair {
            None => Measured::Request(Control::measure(run, &experiment)?),
            Some(pair) => Measured::Pair(Box::new(Serial::measure(run, &experiment, &baseline.pairs.all[pair]))),
        };
        // A lookahead without a result has failed the run, which must not become a snapshot then.
        run.check_alive()?;

        // Nothing so far depends on the fault, so other runs can continue from a snapshot of this moment.
        let next_move = run.part_from_others(&positions)?;
        if next_move == NextMove::AdvanceSuite {
            continue;
        }

        let index = run.index(positions.len());
        run.report_points(baseline.summary(index));
        baseline.note_evidence(experiment.usual());
        return match (&baseline.points[index], &measured) {
            (Point::Fault(point), Measured::Request(control)) => {
                Judge { params, point, control, experiment }.try_point(run)
            }
            (Point::Race(point), Measured::Pair(serial)) => race::try_race(run, &experiment, point, serial),
            _ => unreachable!("a snapshot continues only with the points of its target"),
        };
    }
}
