//! What happens to an effect long after the fault. A queue may deliver a job again only after an hour, which can repair
//! an effect that was wrong, and double one that was right.
//!
//! These waits are made in a fork. The run itself ends after `recovery` if that already shows the damage, so that its
//! trace has little else.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::attempt::{Attempt, RunOver};

use super::Judge;
use super::damage::Damage;
use super::effect::{Doubts, Finding};
use crate::applications::effects::{self, Expectation, Table};
use crate::applications::experiment::Reply;
use crate::applications::points::Fault;
use crate::applications::suite;
use crate::applications::traffic::{self, Traffic};
use crate::applications::wait::{self, LONG_WAIT_STEPS, Pace, Wait};

const LONGEST_WAIT: Duration = Duration::from_secs(2 * 3600);

/// The data is compared at these times after the request, unless the disturbed call is repeated before.
const STAGES: [Duration; 4] =
    [Duration::from_secs(180), Duration::from_secs(720), Duration::from_secs(2880), LONGEST_WAIT];

impl Judge<'_> {
    /// Looks for an innocent cause of an effect that is wrong after `recovery`.
    pub(super) fn reconsider(
        &self,
        run: &Attempt<'_, '_>,
        expectation: &Expectation,
        reply: &Reply,
        first: Damage,
    ) -> Finding {
        let finding = self.wait_longer(run, expectation, reply, first);
        let Finding::Wrong(mut damage) = finding else { return finding };
        if self.point.fault == Fault::KilledCaller {
            let of_restart = self.tables_of_restart(run).unwrap_or_default();
            damage.differences.retain(|difference| !of_restart.contains(&difference.table));
        }
        if damage.differences.is_empty() { Finding::Right(Doubts::new()) } else { Finding::Wrong(damage) }
    }

    /// Waits until the effect is right, or a limit is reached.
    fn wait_longer(&self, run: &Attempt<'_, '_>, expectation: &Expectation, reply: &Reply, first: Damage) -> Finding {
        if !expectation.can_heal(&first.differences) {
            return Finding::Wrong(first);
        }
        let mut wait = Wait::new(run, Pace::Skipping).within_steps(run, LONG_WAIT_STEPS);
        let mut waited = first.waited;
        let mut has_repeated = false;
        for stage in STAGES {
            while waited < stage && wait.has_steps_left(run) {
                let mut look = || {
                    // Data ages, so it is best compared soon after the work was done again. One such look is enough.
                    if has_repeated {
                        wait.until(run, self.request_began() + stage)?;
                    } else {
                        has_repeated = self.await_repetition(run, &mut wait, stage)?;
                    }
                    // Periodic jobs may change other tables in so long a time, which the baselines have not seen.
                    self.compare_now(run, expectation, reply, Some(&first.tables))
                };
                match look() {
                    Ok(Finding::Wrong(damage)) => waited = damage.waited,
                    Ok(Finding::Right(doubts)) => {
                        return Finding::Late { waited: stage, at_first: first.differences[0].clone(), doubts };
                    }
                    Ok(partial @ Finding::Partial(_)) => return partial,
                    // A service may not survive long pauses. That ends the wait, and is no failure of the run itself.
                    _ => return Finding::Wrong(Damage { waited, is_wait_interrupted: true, ..first }),
                }
            }
        }
        Finding::Wrong(Damage { waited, ..first })
    }

    /// Whether the fault may have left a job unacknowledged that has done its work.
    pub(super) fn may_repeat_job(&self) -> bool {
        let is_poll = traffic::with(|traffic| traffic.known.polls.contains(&self.point.key));
        self.point.is_background && !is_poll && matches!(self.point.fault, Fault::KilledCaller | Fault::LostRequest)
    }

    /// Waits for the job to be delivered again, and compares the tables of its usual effect if it is.
    pub(super) fn compare_after_repetition(
        &self,
        run: &Attempt<'_, '_>,
        expectation: &Expectation,
        reply: &Reply,
    ) -> Result<Finding, RunOver> {
        let mut wait = Wait::new(run, Pace::Skipping).within_steps(run, LONG_WAIT_STEPS);
        if !self.await_repetition(run, &mut wait, LONGEST_WAIT)? {
            return Ok(Finding::Right(Doubts::new()));
        }
        self.compare_now(run, expectation, reply, Some(&expectation.usual_tables()))
    }

    /// Waits until some time after the request, or until the disturbed call is made again and its consequences have
    /// settled. Returns whether it was.
    fn await_repetition(&self, run: &Attempt<'_, '_>, wait: &mut Wait, limit: Duration) -> Result<bool, RunOver> {
        let first = traffic::with(|traffic| traffic.messages.len());
        let is_repeated =
            |traffic: &Traffic| traffic.messages[first..].iter().any(|message| message.key == self.point.key);
        wait.until_or(run, self.request_began() + limit, &is_repeated)?;
        if !traffic::with(|traffic| is_repeated(traffic)) {
            return Ok(false);
        }
        Wait::new(run, Pace::Skipping).until(run, wait::now(run) + self.experiment.recovery())?;
        Ok(true)
    }

    /// Kills the caller once more, and returns the tables that its start changes, such as a registry of workers.
    fn tables_of_restart(&self, run: &Attempt<'_, '_>) -> Option<BTreeSet<Table>> {
        let recovery = self.experiment.recovery();
        let before = self.experiment.dump(run).ok()?.ok()?;
        run.prepare_fault(&self.point.injected(), self.point.lasts(recovery))();
        Wait::new(run, Pace::Steady).until(run, wait::now(run) + recovery).ok()?;
        let after = self.experiment.dump(run).ok()?.ok()?;
        Some(effects::changed_tables(&before, &after, &suite(self.params).exempt))
    }
}
