//! Tries one point of a pair, applies the [rules](super::rule), and reports a violation in one sentence.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::NodeId;
use seedbed::attempt::{Attempt, Race, RunOver};
use seedbed::existing_tests::suite::EFFECT;
use seedbed::system::{Excuse, note_excuse, note_skipped};

use super::driver::Driver;
use super::interleaving::Interleaving;
use super::pairs::{RacePoint, Rival};
use super::rule::{self, Mismatch, Ruling};
use super::serial::{Serial, Untried};
use super::writes::{self, Write};
use crate::applications::effects::{self, Difference, Dump, Kind, Table};
use crate::applications::experiment::{Experiment, on_client};
use crate::applications::status::Status;
use crate::applications::wait::{self, LONG_WAIT_STEPS, Pace, Wait};
use crate::applications::{suite, traffic};
use crate::violations::report_violation_at;

/// A job that loses a conflict may be retried much later. Celery, for example, waits three minutes by default.
const JOB_RETRY_DELAY: Duration = Duration::from_secs(600);

struct Judge<'a> {
    driver: Driver<'a>,
    serial: &'a Serial,
    /// The position of the held request in the pair, and the write before which it was held.
    held: usize,
    write: &'a Write,
    interleaving: Interleaving,
}

/// Tries a point. The suite has just begun the earlier request of its pair.
pub(in super::super) fn try_race(
    run: &mut Attempt<'_, '_>,
    experiment: &Experiment<'_>,
    point: &RacePoint,
    serial: &Result<Serial, Untried>,
) -> Result<(), RunOver> {
    let pair = &experiment.baseline.pairs.all[point.pair];
    let name = &pair.identity.name;
    let serial = match serial {
        Ok(serial) => serial,
        Err(untried) => return skip(run, name, untried),
    };

    let Some(write) = point.write_among(&serial.work[point.held].writes) else {
        return skip(run, name, &Untried::NoEffect);
    };
    let driver = Driver {
        experiment,
        pair,
        requests: &serial.requests,
        pace: serial.pace,
        expects_job: serial.expects_job,
        gap: Duration::ZERO,
    };
    let interleaving = match Interleaving::execute(run, &driver, serial, point, write)? {
        Ok(interleaving) => interleaving,
        Err(untried) => return skip(run, name, &untried),
    };
    match driver.settle_and_dump(run)? {
        Ok(found) => Judge { driver, serial, held: point.held, write, interleaving }.judge(run, &found),
        Err(error) => skip(run, name, &error.into()),
    }
}

/// Ends a run that has neither passed nor failed.
fn skip(run: &mut Attempt<'_, '_>, pair: &str, untried: &Untried) -> Result<(), RunOver> {
    match untried {
        Untried::NoEffect => note_skipped("the pair cannot race here, since one of its requests makes no such write"),
        Untried::Because(why) => {
            note_skipped("the pair of requests could not be tried");
            run.warn(format!("the pair `{pair}` was not tried, since {why}"));
            run.leave_unjudged();
        }
    }
    Err(RunOver)
}

impl Judge<'_> {
    fn judge(&self, run: &mut Attempt<'_, '_>, found: &Dump) -> Result<(), RunOver> {
        self.serial.expectation.note_comparison(run);
        let pair = &self.driver.pair.identity.name;
        let mut doubts = Vec::new();
        match self.ruling(found, &|_| true) {
            Ruling::Allowed if self.needs_merged_jobs(found) => note_excuse(Excuse::MergedJobs),
            Ruling::Allowed => doubts = self.doubts(found),
            Ruling::Partial(_) if !suite(self.driver.experiment.params).atomic => {
                note_excuse(Excuse::PartialEffect);
                run.warn(format!("the loser of `{pair}` can have a partial effect; `tests.atomic` forbids that"));
            }
            Ruling::Partial(mismatches) | Ruling::WrongData(mismatches) => {
                if !self.is_repaired_later(run, found, &mismatches)? {
                    return self.report_data(run, &mismatches);
                }
                note_excuse(Excuse::LateEffect);
                run.warn(format!("after a race of `{pair}`, the data takes longer than `recovery` to become right"));
            }
            Ruling::WrongSuccess(request, status) => {
                let name = self.name(request);
                let damage =
                    format!("both succeed, although `{name}` gets {status} in the serial order with that data");
                return self.report(run, "status", &[], damage);
            }
        }

        for (request, status) in self.interleaving.statuses.iter().enumerate().filter(|(_, status)| status.is_error()) {
            let name = self.name(request);
            // After a deadlock, later requests wait for the same locks.
            if *status == Status::no_reply()
                && self.driver.experiment.resend(run, &self.serial.requests[request])? == *status
            {
                return self.report(
                    run,
                    "no-reply",
                    &[],
                    format!("`{name}` gets no reply, even when it is sent again"),
                );
            }
            note_excuse(Excuse::ErrorInRace);
            run.warn(format!("`{name}` can get {status} when it races with another request"));
        }
        self.warn_if_single_threaded(run);
        if !doubts.is_empty() {
            let doubt = effects::describe_doubt(&doubts);
            run.leave_undecided(EFFECT, &format!("a race of `{pair}` ends almost as a serial order does, but {doubt}"));
        }
        Ok(())
    }

    /// The differences from the closest serial order that only the names of their columns excuse.
    fn doubts(&self, found: &Dump) -> Vec<Difference> {
        let expectation = &self.serial.expectation;
        let ruling = self.apply_rule(|serial| expectation.strict().differences_from_serial(serial, found));
        let Ruling::WrongData(mismatches) = ruling else { return Vec::new() };
        let is_equal = |first: usize| {
            let mut orders = self.serial.outcomes.iter().filter(|outcome| outcome.order().first() == Some(&first));
            orders.any(|outcome| expectation.differences_from_serial(&outcome.dump, found).is_empty())
        };
        let closest = mismatches.into_iter().min_by_key(|mismatch| !is_equal(mismatch.first));
        closest.map(|mismatch| mismatch.differences).unwrap_or_default()
    }

    fn name(&self, request: usize) -> &str {
        &self.serial.requests[request].name
    }

    fn ruling(&self, found: &Dump, is_compared: &dyn Fn(&Table) -> bool) -> Ruling {
        self.apply_rule(|serial| {
            let mut differences = self.serial.differences(serial, found);
            differences.retain(|difference| is_compared(&difference.table));
            differences
        })
    }

    /// Whether the data is allowed only because jobs may be merged.
    fn needs_merged_jobs(&self, found: &Dump) -> bool {
        let compare_exactly = |serial: &Dump| self.serial.expectation.differences_from_serial(serial, found);
        self.serial.expects_job && !matches!(self.apply_rule(compare_exactly), Ruling::Allowed)
    }

    fn apply_rule(&self, compare: impl Fn(&Dump) -> Vec<Difference>) -> Ruling {
        let Driver { experiment, pair, .. } = self.driver;
        let is_write = |index: usize| experiment.baseline.requests[index].is_write;
        let are_different_writes =
            matches!(pair.rival, Rival::Neighbour(neighbour) if is_write(pair.request) && is_write(neighbour));
        rule::apply(&self.serial.outcomes, &self.interleaving.statuses, are_different_writes, compare)
    }

    /// Waits longer in a fork, and applies the rules again.
    fn is_repaired_later(
        &self,
        run: &mut Attempt<'_, '_>,
        found: &Dump,
        mismatches: &[Mismatch],
    ) -> Result<bool, RunOver> {
        // Periodic jobs may change other tables in so long a time, which the serial orders have not seen.
        let differences = self.serial.outcomes.iter().flat_map(|outcome| self.serial.differences(&outcome.dump, found));
        let tables = BTreeSet::from_iter(differences.map(|difference| difference.table));
        // A long wait would excuse most stale caches.
        let is_lasting = |mismatch: &Mismatch| mismatch.differences.iter().any(|it| it.table.kind != Kind::Expiring);
        let awaits_retry = self.driver.has_job() && mismatches.iter().all(is_lasting);
        let duration = if awaits_retry { JOB_RETRY_DELAY } else { self.driver.experiment.recovery() };

        let later_dump = |run: &Attempt<'_, '_>| {
            let mut wait = Wait::new(run, Pace::Skipping).within_steps(run, LONG_WAIT_STEPS);
            wait.until(run, wait::now(run) + duration).ok()?;
            self.driver.experiment.dump_with_expiring(run).ok()?.ok()
        };
        let is_allowed = |dump: Dump| matches!(self.ruling(&dump, &|table| tables.contains(table)), Ruling::Allowed);
        run.look_ahead(|run| Some(later_dump(run).is_some_and(is_allowed)))
    }

    /// Warns if the service that has made the held call has not even begun its part of the rival.
    fn warn_if_single_threaded(&self, run: &mut Attempt<'_, '_>) {
        let Some(of_rival) = self.serial.work.get(1 - self.held) else { return };
        // A worker with several processes acknowledges its jobs in the one that fetches them, so that hold stops all.
        if self.write.is_bookkeeping {
            return;
        }
        let nodes = self.driver.experiment.params.nodes();
        let caller = self.write.key.caller;
        let role = &nodes[caller.index()].role;
        let is_only_instance = nodes.iter().filter(|node| node.role == *role).count() == 1;
        // A rival that the application has refused early, or that waits for a lock in a server, has no job yet.
        let callers = self.callers_during_hold();
        let has_reached_it = of_rival.callers.iter().all(|node| *node == caller || callers.contains(node))
            || self.serial.requests[1 - self.held].server.node == caller;
        let has_served_it_later = self.interleaving.statuses[1 - self.held].is_success();
        let is_idle = of_rival.callers.contains(&caller) && !callers.contains(&caller);
        if is_only_instance && is_idle && has_reached_it && has_served_it_later && !self.driver.is_in_process() {
            run.warn(format!(
                "`{role}` handles only one request or job at a time in some pairs, so that they cannot race; if you \
                 run several instances of it, set `count = 2` in its role"
            ));
        }
    }

    fn callers_during_hold(&self) -> BTreeSet<NodeId> {
        traffic::with(|traffic| {
            let messages = traffic.messages[self.interleaving.during_hold.clone()].iter();
            let work = messages.filter(|message| writes::is_work(traffic, message, &traffic.known.polls));
            work.map(|message| message.key.caller).collect()
        })
    }

    fn report_data(&self, run: &mut Attempt<'_, '_>, mismatches: &[Mismatch]) -> Result<(), RunOver> {
        // A table that is wrong for both orders is most likely the damaged one.
        let is_always_wrong = |difference: &&Difference| {
            mismatches.iter().all(|mismatch| mismatch.differences.iter().any(|other| other.table == difference.table))
        };
        let closest = mismatches.iter().map(|mismatch| &mismatch.differences).min_by_key(|all| all.len());
        let closest = closest.expect("a pair has a serial order");
        let main = closest.iter().find(is_always_wrong).unwrap_or(&closest[0]);

        let clause = |Mismatch { differences, .. }: &Mismatch| {
            differences.iter().find(|difference| difference.table == main.table).unwrap_or(&differences[0]).describe()
        };
        let clauses = Vec::from_iter(mismatches.iter().map(clause));
        let mut damage = match &clauses[..] {
            [forwards, backwards] if forwards != backwards => {
                let [held_first, rival_first] =
                    if mismatches[0].first == self.held { [forwards, backwards] } else { [backwards, forwards] };
                format!("{held_first}, against the order in which it comes second; against the other, {rival_first}")
            }
            _ if self.driver.pair.rival == Rival::OwnJob => clauses[0].clone(),
            _ => format!("{}, against either serial order", clauses[0]),
        };

        damage += &format!("\n  {}", main.row());
        damage += &effects::exemptions(self.driver.experiment.params, closest);
        self.report(run, &main.table.name, closest, damage)
    }

    /// Ends the attempt with a failure. `subject` ends its signature.
    fn report(
        &self,
        run: &mut Attempt<'_, '_>,
        subject: &str,
        differences: &[Difference],
        damage: String,
    ) -> Result<(), RunOver> {
        let held = self.name(self.held);
        let rival = match self.driver.pair.rival {
            Rival::OwnJob => "its job".to_owned(),
            Rival::Copy => "a copy".to_owned(),
            Rival::Neighbour(_) => format!("`{}`", self.name(1 - self.held)),
        };
        let caller = self.write.key.caller.name();
        let moment = match &self.write.previous {
            Some(previous) => format!("between {caller}'s {previous} and {}", self.write.name),
            None => format!("before {caller}'s {}", self.write.name),
        };
        let pattern = regex_lite::escape(held);
        let text = format!(
            "during `{held}`, {rival} runs {moment}, and then {damage}\n  if that request never overlaps another, add \
             this to the role `client`: tests.sequential = ['^{pattern}$']"
        );

        let status = |request: usize| self.interleaving.statuses.get(request).map(ToString::to_string);
        run.report_race(Race {
            names: [format!("`{held}`"), rival],
            statuses: [status(self.held), status(1 - self.held)],
            steps: traffic::with(|traffic| self.interleaving.steps(traffic)),
        });
        effects::note_as_witnesses(differences);
        let about = format!("race:{held}:{subject}");
        // One race may damage another column with each rival, so only the tables tell it from other races.
        let kind = |it: &Difference| format!("{}{}", it.table.name, if it.is_surplus() { " gains more" } else { "" });
        let place = Vec::from_iter(differences.iter().map(kind)).join(",");
        on_client(run, self.driver.experiment.params, async move { report_violation_at(&about, Some(&place), text) })?;
        Err(RunOver)
    }
}
