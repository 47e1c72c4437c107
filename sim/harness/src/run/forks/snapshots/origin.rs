//! Which runs begin in the same way.

use seedbed_core::base::Phase;
use seedbed_core::observation::occurrence::Watch;
use twox_hash::XxHash3_128;

use crate::run::injector::watch_of;
use crate::run::options::Variant;
use crate::run::prepare::Run;
use crate::scenario::point::PointTable;
use crate::scenario::{Plan, RunTable};

/// The most seeds of a shared setup whose triggers are looked up in advance. A later seed that needs further ones
/// replaces the snapshot.
const MAX_LOOKAHEAD: u64 = 64;

/// The beginning of a run, up to the moment of a snapshot.
#[derive(Clone)]
pub(in crate::run) struct Origin {
    /// A hash of all that the run has read by then.
    pub(super) key: u128,
    pub(super) moment: Moment,
    pub(super) is_attempt: bool,
}

#[derive(Clone)]
pub(super) enum Moment {
    /// The setup has just ended. The run has prepared for triggers that wait for these occurrences.
    EndOfSetup(Watch),
    /// The run is about to be reseeded at this virtual time.
    Reseeding(u64),
}

impl Origin {
    /// The beginning that a run could share. A run with crash states has none, since those depend on all of its plan.
    pub(super) fn of(run: &Run<'_>) -> Option<Origin> {
        // The reseeding of an attempt also takes place in its lookaheads.
        let is_attempt = run.plan.run.point.is_some();
        if run.plan.crash_states.is_some() || (is_attempt && run.variant.reseed.is_some()) {
            return None;
        }
        // The plan already has the model of the file system.
        let Variant { planted, checks, reseed, lossless, spin_loops, model: _ } = &run.variant;
        let mut key =
            format!("{:?} {}", (checks, lossless, planted, spin_loops, run.setup_seed()), setup_of(&run.plan));
        let moment = match reseed {
            Some(reseed) => {
                key += &format!("{:?}", (run.scenario.path(), run.scenario.source(), run.seed));
                Moment::Reseeding(reseed.at_ns)
            }
            // By the time of a mark, the run has read all of its plan, and its rules have drawn from its own seed.
            None if run.shares_up_to_mark() && !run.plan.faults.is_empty() => return None,
            None if run.shares_up_to_mark() => {
                key += &format!("{:?}", (run.scenario.source(), &run.plan.draws));
                Moment::EndOfSetup(Watch::default())
            }
            None => Moment::EndOfSetup(watch_of(&run.plan.faults)),
        };
        Some(Origin { key: XxHash3_128::oneshot(key.as_bytes()), moment, is_attempt })
    }

    /// Whether a snapshot with this origin can go on as a run with another.
    pub(super) fn leads_to(&self, other: &Origin) -> bool {
        self.key == other.key
            && match (&self.moment, &other.moment) {
                (Moment::EndOfSetup(prepared), Moment::EndOfSetup(needed)) => prepared.covers(needed),
                (Moment::Reseeding(now), Moment::Reseeding(then)) => now <= then,
                _ => false,
            }
    }

    /// Also prepares for the triggers of the later seeds that share the setup of a run.
    pub(super) fn for_all_seeds_of(mut self, run: &Run<'_>) -> Origin {
        if let Moment::EndOfSetup(watch) = &mut self.moment
            && !run.shares_up_to_mark()
        {
            let end = run.setup_seed().saturating_add(run.plan.run.seeds_per_setup);
            let seeds = (run.seed..end).skip(1).take(MAX_LOOKAHEAD as usize);
            let plans = seeds.filter_map(|seed| run.scenario.plan_for(run.system, &run.description, seed).ok());
            plans.for_each(|plan| watch.add(&watch_of(&plan.faults)));
        }
        self
    }

    /// The occurrences that the run must prepare for, beside those of its own triggers.
    pub(in crate::run) fn watch(&self) -> Watch {
        match &self.moment {
            Moment::EndOfSetup(watch) => watch.clone(),
            Moment::Reseeding(_) => Watch::default(),
        }
    }
}

/// The parts of a plan that a run reads before its main phase, as text.
fn setup_of(plan: &Plan) -> String {
    // The pattern names all fields, so that a new one is not forgotten.
    let Plan {
        faults_off: _,
        system: _,
        run,
        network,
        disk,
        workloads,
        expect,
        faults: _,
        listed: _,
        crash_states: _,
        description: _,
        swarm: _,
        replay: _,
        inputs: _,
        draws: _,
        phases: _,
    } = plan;
    let RunTable { main, quiet, max_down, restart_budget, .. } = RunTable::default();
    let point = run.point.clone().map(|point| PointTable { number: 0, ..point });
    let run = RunTable { main, quiet, max_down, restart_budget, point, ..run.clone() };
    let workloads = Vec::from_iter(workloads.iter().filter(|workload| workload.phase == Phase::Setup));
    let parts = (plan.system_of_setup(), &run, network, disk, workloads, expect.harmless_signatures());
    serde_json::to_string(&parts).expect("what was read from TOML can be written as JSON")
}
