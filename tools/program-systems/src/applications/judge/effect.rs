//! The first rule of an attempt: a request that gets its usual reply must have its usual effect, a request that is
//! refused must not have that effect, and any other request must have that effect or none.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::attempt::{Attempt, RunOver};
use seedbed::existing_tests::suite::EFFECT;
use seedbed::system::{Excuse, Witness, note_excuse, with_evidence};
use serde::{Deserialize, Serialize};

use super::damage::{Damage, describe_wait};
use super::{Hold, Judge};
use crate::applications::control::ExpectedEffect;
use crate::applications::effects::{
    Comparison, Difference, DumpError, Effect, Effects, Expectation, Kind, Table, Timing, describe_doubt,
};
use crate::applications::experiment::Reply;
use crate::applications::points::Fault;
use crate::applications::status::Status;
use crate::applications::wait;
use crate::applications::{suite, traffic};

/// The differences that only the names of their columns excuse.
pub(super) type Doubts = Vec<Difference>;

/// What the dumps after the fault have shown.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Finding {
    Right(Doubts),
    /// It was wrong at first, and right at this time after the request.
    Late {
        waited: Duration,
        at_first: Difference,
        doubts: Doubts,
    },
    /// A failed request has a part of its effect, which is hard to avoid with this fault.
    Partial(Difference),
    Wrong(Damage),
    DumpFailed(DumpError),
}

impl Judge<'_> {
    /// Checks the rule. With [`Hold::InRun`], the run has settled already.
    pub(super) fn check_effect(&self, run: &mut Attempt<'_, '_>, reply: &Reply, hold: Hold) -> Result<Doubts, RunOver> {
        match &self.control.effect {
            ExpectedEffect::Known(_) if reply.is_unfinished => {
                self.skip_effect(run, "the suite has gone on while its own process was still serving it");
            }
            ExpectedEffect::Known(expectation) => return self.compare_effect(run, expectation, reply, hold),
            ExpectedEffect::NothingToDump => {
                run.warn(
                    "no effect was compared, since no role has a `dump` and no call leaves the application".into(),
                );
            }
            ExpectedEffect::Overlapped => self.skip_effect(run, "other requests overlap it"),
            ExpectedEffect::DumpFailed(error) => self.skip_after_failed_dump(run, error),
        }
        Ok(Doubts::new())
    }

    fn compare_effect(
        &self,
        run: &mut Attempt<'_, '_>,
        expectation: &Expectation,
        reply: &Reply,
        hold: Hold,
    ) -> Result<Doubts, RunOver> {
        let name = self.request_name();
        let finding = self.examine(run, expectation, reply, hold)?;
        if !matches!(finding, Finding::DumpFailed(_)) {
            expectation.note_comparison(run);
        }
        match finding {
            Finding::Right(doubts) => return Ok(doubts),
            Finding::Late { waited, at_first, doubts } => {
                note_excuse(Excuse::LateEffect);
                let table = at_first.table.name;
                let waited = describe_wait(waited);
                run.warn(format!("after a fault, `{name}` can take up to {waited} to get `{table}` right"));
                return Ok(doubts);
            }
            Finding::Partial(difference) => {
                note_excuse(Excuse::PartialEffect);
                let part = difference.describe();
                run.warn(format!(
                    "a failed `{name}` can have a partial effect, in which {part}; `tests.atomic` forbids that"
                ));
            }
            Finding::DumpFailed(error) => self.skip_after_failed_dump(run, &error),
            Finding::Wrong(damage) => {
                if hold == Hold::InFork {
                    // The trace must show what the fork has seen.
                    self.settle(run, reply)?;
                }
                self.report_damage(run, reply, &damage)?;
            }
        }
        Ok(Doubts::new())
    }

    fn examine(
        &self,
        run: &mut Attempt<'_, '_>,
        expectation: &Expectation,
        reply: &Reply,
        hold: Hold,
    ) -> Result<Finding, RunOver> {
        if hold == Hold::InFork {
            return run.look_ahead(|run| {
                self.settle(run, reply).ok()?;
                match self.compare_now(run, expectation, reply, None).ok()? {
                    Finding::Wrong(damage) => Some(self.reconsider(run, expectation, reply, damage)),
                    other => Some(other),
                }
            });
        }
        match self.compare_now(run, expectation, reply, None)? {
            Finding::Wrong(damage) => {
                run.look_ahead(|run| Some(self.reconsider(run, expectation, reply, damage.clone())))
            }
            Finding::Right(mut doubts) if self.may_repeat_job() => {
                let after_repetition = |run: &Attempt<'_, '_>| self.compare_after_repetition(run, expectation, reply);
                match run.look_ahead(|run| Some(after_repetition(run).ok()))? {
                    // The trace must show what the fork has seen.
                    Some(Finding::Wrong(_)) => return after_repetition(run),
                    None | Some(Finding::DumpFailed(_)) => run.warn(format!(
                        "a repeated job of `{}` would not be noticed, since a service or its dump fails in a long wait",
                        self.request_name()
                    )),
                    Some(Finding::Right(later)) if doubts.is_empty() => doubts = later,
                    Some(_) => {}
                }
                Ok(Finding::Right(doubts))
            }
            other => Ok(other),
        }
    }

    pub(super) fn request_began(&self) -> Duration {
        traffic::with(|traffic| traffic.requests[self.experiment.request].began)
    }

    /// Dumps the servers, and applies the rule to all tables or only to some.
    pub(super) fn compare_now(
        &self,
        run: &Attempt<'_, '_>,
        expectation: &Expectation,
        reply: &Reply,
        only: Option<&BTreeSet<Table>>,
    ) -> Result<Finding, RunOver> {
        let waited = wait::now(run) - self.request_began();
        let is_on_time = wait::now(run) == self.experiment.usual_end() && !self.point.fault.is_lasting();
        let dump = match self.experiment.dump(run)? {
            Ok(dump) => dump,
            Err(error) => return Ok(Finding::DumpFailed(error)),
        };
        let compare = |expectation: &Expectation| {
            let mut effects = expectation.effects(&dump, if is_on_time { Timing::Usual } else { Timing::Other });
            for effect in [&mut effects.usual, &mut effects.found] {
                effect.retain(|table| only.is_none_or(|tables| tables.contains(table)));
            }
            self.apply_rule(effects, reply, waited)
        };
        let finding = compare(expectation);
        if matches!(finding, Finding::Right(_))
            && let Finding::Wrong(damage) = compare(expectation.strict())
        {
            return Ok(Finding::Right(damage.differences));
        }
        Ok(finding)
    }

    fn apply_rule(&self, Effects { mut usual, found }: Effects, reply: &Reply, waited: Duration) -> Finding {
        let tables = BTreeSet::from_iter(usual.tables().chain(found.tables()).cloned());
        let wrong = |differences, is_despite_refusal| {
            Finding::Wrong(Damage { differences, is_despite_refusal, waited, is_wait_interrupted: false, tables })
        };
        let has_failed = !reply.promises_effect();
        // A refused request rightly makes some of its calls, such as that for an access token.
        let is_substantial =
            found.compare(&usual) == Comparison::Usual || found.tables().any(|table| table.kind == Kind::Stored);
        if has_failed {
            usual.drop_calls_missing_from(&found);
        }

        // After a try without a clear answer, a refusal such as 409 rightly says that the work is done already.
        let is_refused = has_failed && reply.tries == 1 && matches!(reply.status, Status::Refusal(_));
        let has_succeeded_usually = matches!(self.experiment.usual().status, Status::Answer(_));
        let comparison = found.compare(&usual);
        // By default, a failed request need not be atomic across a kill of its caller, or across several servers.
        let is_hard_to_avoid = self.point.fault == Fault::KilledCaller || comparison == Comparison::OnSomeServers;
        match comparison {
            Comparison::Usual if is_refused && has_succeeded_usually && is_substantial && !found.is_empty() => {
                wrong(found.differences(&Effect::default()), true)
            }
            Comparison::Usual => Finding::Right(Doubts::new()),
            Comparison::Nothing if has_failed => Finding::Right(Doubts::new()),
            _ if has_failed && is_hard_to_avoid && !suite(self.params).atomic => {
                Finding::Partial(found.differences(&usual).swap_remove(0))
            }
            _ => wrong(found.differences(&usual), false),
        }
    }

    /// Ends the run without a verdict if there are doubts. The other rules must have had their turn.
    pub(super) fn report_doubts(&self, run: &mut Attempt<'_, '_>, reply: &Reply, doubts: &Doubts) {
        if !doubts.is_empty() {
            run.leave_undecided(EFFECT, &format!("{}, but {}", self.describe(reply), describe_doubt(doubts)));
        }
    }

    /// A dump may fail if the held suite has locked a table.
    fn skip_after_failed_dump(&self, run: &mut Attempt<'_, '_>, error: &DumpError) {
        with_evidence(|evidence| evidence.skipped.insert(Witness::Check(EFFECT.to_owned())));
        self.skip_effect(run, &format!("a dump of {} failed", error.role));
    }

    fn skip_effect(&self, run: &mut Attempt<'_, '_>, why: &str) {
        run.warn(format!("the effect of `{}` was not compared, since {why}", self.request_name()));
        run.leave_unjudged();
    }
}
