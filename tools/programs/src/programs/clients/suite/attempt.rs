//! An attempt: the suite runs with one fault, and three things must hold.
//!
//! 1. The disturbed request has an allowed [effect](super::effects).
//! 2. If it gets its usual status, no test fails.
//! 3. The application works again afterwards.
//!
//! The baseline and the [experiments](super::experiment) for the first rule are lookaheads. If that rule is broken, the
//! run repeats the experiment with the fault, so that its trace shows the damage. Otherwise it lets the suite go on.
//!
//! All functions return `None` if the run has failed.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use seedbed::attempt::Attempt;
use seedbed::system::{Excuse, ObligationKind, note_attempts, note_effects, note_excuse};
use toolchains::test::suite::{EFFECT, WRONG_EFFECT};

use super::baseline::{Baseline, UsualRequest};
use super::effects::{self, Comparison, Difference, Dump, DumpError};
use super::execution::{Executed, execute};
use super::experiment::{Dumped, Experiment, Observation, client, on_client};
use super::points::{Fault, Point};
use super::protocols::Status;
use super::traffic::{self, Key, Traffic};
use super::verdict::{self, Failed, Outage};
use super::{START_UP, suite, workloads};
use crate::programs::config::params::Params;
use crate::violations::{report_failed_test, report_violation_at};

/// An application in the process of the suite is broken if none of so many later tests gets it to work.
const TESTS_OF_OUTAGE: usize = 3;

/// Directs a run from the end of its setup.
pub(super) fn direct(run: &mut Attempt<'_, '_>, params: &Rc<Params>) -> Option<()> {
    run.pause_setup(START_UP)?;
    let baseline = run.look_ahead(|run| Baseline::take(run, params))?;
    if !baseline.reaches_application {
        let names = Vec::from_iter(run.nodes().application.iter().map(|node| node.name()));
        let application = if names.is_empty() { "a server".to_owned() } else { names.join(" or ") };
        run.give_up(&format!(
            "nothing has talked to {application}, and no plugin has marked a request in the suite's process"
        ));
        return None;
    }
    if baseline.points.is_empty() {
        let shared = params.clone();
        return on_client(run, params, async move { workloads::try_without_faults(&shared).await });
    }

    let places = Vec::from_iter(baseline.points.iter().map(|point| point.request));
    run.begin(&places)?;
    let has_dumps = params.replicas().next().is_some();
    let executed = run.spawn(client(params), execution(params, &baseline));
    loop {
        let request = places[run.index(places.len())];
        let experiment = Experiment { params, request, executed: &executed };
        experiment.run_suite_until(run, &|traffic| traffic.requests.len() > request)?;
        let usual = &baseline.requests[request];
        if traffic::with(|traffic| traffic.requests.len() <= request || traffic.name(request) != usual.identity.name) {
            run.give_up("the suite has not repeated the requests of its baseline");
            return None;
        }

        let mut dumps = None;
        if has_dumps && !usual.is_concurrent {
            let before = run.look_ahead(|run| experiment.without_request(run))?;
            let after = run.look_ahead(|run| experiment.without_fault(run))?;
            dumps = Some([before, after]);
        }
        if run.part_from_others(&places)? {
            let index = run.index(places.len());
            run.report_points(baseline.summary(index));
            let judge = Judge { params, baseline: &baseline, usual, point: &baseline.points[index], experiment };
            if let Some(dumps) = dumps {
                judge.check_effect(run, dumps)?;
            } else if has_dumps {
                run.warn(format!(
                    "the effect of `{}` was not compared, since other requests overlap it",
                    usual.identity.name
                ));
            }
            return judge.check_tests(run);
        }
    }
}

/// Executes the suite and records its traffic. The limit leaves time for a late reply and for the recovery from it.
fn execution(params: &Rc<Params>, baseline: &Baseline) -> impl Future<Output = Executed> + use<> {
    let params = params.clone();
    let limit: Duration = 2 * baseline.usual.duration + 4 * suite(&params).recovery.duration();
    traffic::record(client(&params));
    async move { execute(&params, &suite(&params).during_faults, Some(limit)).await }
}

struct Judge<'a> {
    params: &'a Rc<Params>,
    baseline: &'a Baseline,
    usual: &'a UsualRequest,
    point: &'a Point,
    experiment: Experiment<'a>,
}

impl Judge<'_> {
    fn is_usual(&self, status: &Status) -> bool {
        matches!(status, Status::Answer(_)) && *status == self.usual.status
    }

    fn is_allowed(&self, status: &Status, comparison: Comparison) -> bool {
        comparison == Comparison::Usual || (comparison == Comparison::Nothing && !self.is_usual(status))
    }

    /// The request, its status and the fault, as the beginning of a sentence.
    fn describe(&self, status: &Status) -> String {
        let usual = if self.is_usual(status) { " as usual" } else { "" };
        format!("`{}` gets {status}{usual} when {}", self.usual.identity.name, self.point.describe())
    }

    fn report(&self, run: &Attempt<'_, '_>, report: impl FnOnce() + 'static) -> Option<()> {
        on_client(run, self.params, async move { report() });
        // The failure may be a known one, but nothing can be judged after it either.
        None
    }

    fn check_effect(&self, run: &mut Attempt<'_, '_>, dumps: [Dumped; 2]) -> Option<()> {
        let Some([before, after]) = self.complete(run, dumps) else { return Some(()) };
        let usual = after.since(&before);
        let Observation { status, dump } = run.look_ahead(|run| self.experiment.with_fault(run, self.point))?;
        let Some([found]) = self.complete(run, [dump]) else { return Some(()) };
        note_attempts(ObligationKind::Check, EFFECT, 1);
        note_effects(ObligationKind::Check, EFFECT, 1);
        if self.is_allowed(&status, found.since(&before).compare(&usual)) {
            return Some(());
        }

        let dumps = run.look_ahead(|run| self.experiment.second_baseline(run))?;
        let Some([second, later]) = self.complete(run, dumps) else { return Some(()) };
        let ignored = effects::varying_tables(&before, [&after, &second, &later], &found);
        for table in ignored.iter().filter(|table| before.has(table)) {
            run.warn(format!(
                "`{}` is not compared, since it also varies without faults; see `tests.exempt`",
                table.name
            ));
        }
        let expected = usual.without(&ignored);
        let found = found.since(&before).without(&ignored);
        let comparison = found.compare(&expected);
        if self.is_allowed(&status, comparison) {
            return Some(());
        }

        let differences = found.differences(&expected);
        let is_hard_to_avoid = self.point.fault == Fault::KilledCaller || comparison == Comparison::OnSomeServers;
        if !self.is_usual(&status) && is_hard_to_avoid && !suite(self.params).atomic {
            note_excuse(Excuse::PartialEffect);
            run.warn(format!(
                "a failed `{}` can have a partial effect, in which {}; `tests.atomic` forbids that",
                self.usual.identity.name,
                differences[0].describe()
            ));
            return Some(());
        }
        self.experiment.disturb(run, self.point)?;
        self.report_effect(run, &status, &differences)
    }

    /// Returns the dumps, or else warns that one has failed, as it may if the held suite has locked a table.
    fn complete<const N: usize>(&self, run: &mut Attempt<'_, '_>, dumps: [Dumped; N]) -> Option<[Dump; N]> {
        if let Some(Err(DumpError { role, .. })) = dumps.iter().find(|dump| dump.is_err()) {
            run.warn(format!(
                "the effect of `{}` was not compared, since a dump of {role} failed",
                self.usual.identity.name
            ));
            return None;
        }
        Some(dumps.map(Result::unwrap_or_default))
    }

    fn report_effect(&self, run: &Attempt<'_, '_>, status: &Status, differences: &[Difference]) -> Option<()> {
        let list = |describe: fn(&Difference) -> String, separator| {
            Vec::from_iter(differences.iter().map(describe)).join(separator)
        };
        let conjunction = if self.is_usual(status) { "but" } else { "and has neither its usual effect nor none:" };
        let text = format!(
            "{}, {conjunction} {}\n  if that does no harm, add this to the role `client`: tests.exempt = [{}]",
            self.describe(status),
            list(Difference::describe, ", and "),
            list(|it| format!("'^{}$'", regex_lite::escape(&it.table.name)), ", "),
        );
        let about = format!("{WRONG_EFFECT}{}:{}", self.usual.identity.name, differences[0].table.name);
        let place = list(Difference::kind, ",");
        self.report(run, move || report_violation_at(&about, Some(&place), text))
    }

    fn check_tests(&self, run: &mut Attempt<'_, '_>) -> Option<()> {
        self.experiment.arm(run, self.point);
        // Without the plugin, only the report at the end tells which tests have failed.
        let is_between_tests = |traffic: &Traffic| traffic.test.is_none() && !traffic.ended_tests.is_empty();
        self.experiment.run_suite_until(run, &|traffic| is_between_tests(traffic) && self.has_recovered(traffic))?;
        let failures = match self.experiment.executed.take() {
            Some(result) => self.baseline.usual.failures(result),
            None => {
                let mut ended = traffic::with(|traffic| traffic.ended_tests.clone());
                ended.retain(|test| self.baseline.tests.contains(&test.name));
                verdict::failed_among(&ended)
            }
        };
        if traffic::with(|traffic| traffic.firing().is_none()) {
            // The call belongs to a job that outlasts the suite.
            self.experiment.recover(run, self.point)?;
        }
        let Some(firing) = traffic::with(|traffic| traffic.firing()) else {
            run.give_up("the application has not repeated the calls of its baseline");
            return None;
        };

        let status = traffic::with(|traffic| traffic.status(self.point.request));
        let is_excused = self.excuses_tests(&status, firing.request);
        let counted =
            Vec::from_iter(failures.iter().filter(|it| !is_excused || it.is_tolerant(suite(self.params))).cloned());
        if let Some(Failed { message, .. }) = counted.first().cloned() {
            let about = format!("wrong-result:{}", self.usual.identity.name);
            let text = format!("{}, and {} failed: {message}", self.describe(&status), verdict::names(&counted));
            return self.report(run, move || report_failed_test(&about, &message, text));
        }
        failures.iter().for_each(|_| note_excuse(Excuse::TestAtPoint));
        self.check_recovery(run, firing.request, failures)
    }

    /// Whether tests may fail, given the status of the disturbed request and the latest request at the time of the
    /// fault.
    fn excuses_tests(&self, status: &Status, latest: usize) -> bool {
        let Point { fault, is_background, .. } = *self.point;
        // No test can be expected to wait for a restart, or for a job that is stuck until its timeout.
        let is_delayed = fault == Fault::KilledCaller || (fault == Fault::LateReply && is_background);
        if is_delayed || !self.is_usual(status) {
            return true;
        }
        let usual = &self.baseline.usual;
        if self.usual.is_concurrent {
            // The call may have belonged to another request.
            return traffic::with(|traffic| (0..traffic.requests.len()).any(|it| !usual.has_status_of(traffic, it)));
        }
        // A fault in the background may surface in the next request that uses its connection.
        is_background && usual.outage(self.params, latest).is_some()
    }

    /// Whether the caller has reached the callee again in a request with a usual status. After a write, that must be a
    /// write too, since these may have connections of their own.
    fn has_recovered(&self, traffic: &Traffic) -> bool {
        let Some(next) = traffic.firing().and_then(|firing| traffic.requests.get(firing.request + 1)) else {
            return false;
        };
        let wanted = &self.point.key;
        let is_same_link = |key: &Key| key.caller == wanted.caller && key.callee == wanted.callee;
        let replies =
            traffic.messages[next.first_message..].iter().filter(|it| it.key.reply.is_some() && is_same_link(&it.key));
        let needs_write = traffic.is_write(self.point.request);
        replies
            .map(|reply| reply.request)
            .any(|it| self.baseline.usual.has_status_of(traffic, it) && (!needs_write || traffic.is_write(it)))
    }

    /// Usually the rest of the suite has shown that the application works again. Otherwise the suite is repeated. Its
    /// interrupted tests may have left data behind, so only an error of a service counts then, and no other failure.
    fn check_recovery(&self, run: &mut Attempt<'_, '_>, disturbed: usize, mut failures: Vec<Failed>) -> Option<()> {
        if traffic::with(|traffic| self.has_recovered(traffic)) {
            return Some(());
        }
        let outage = if self.point.key.caller == client(self.params) {
            // A new execution would also have a new application.
            let affected = traffic::with(|traffic| {
                BTreeSet::from_iter(traffic.errors(disturbed + 1).map(|it| &traffic.requests[it].test)).len()
            });
            self.baseline.usual.outage(self.params, disturbed + 1).filter(|_| affected >= TESTS_OF_OUTAGE)
        } else {
            self.experiment.recover(run, self.point)?;
            let server = traffic::with(|traffic| traffic.server(self.point.request));
            failures =
                self.baseline.usual.failures(on_client(run, self.params, execution(self.params, self.baseline))?);
            let is_reached =
                traffic::with(|traffic| (0..traffic.requests.len()).any(|it| traffic.server(it) == server));
            let role = self.params.nodes()[server.index()].role.clone();
            let unreachable = (!is_reached).then(|| Outage { role, symptom: "no request reaches it".to_owned() });
            let outage = self.baseline.usual.outage(self.params, 0).or(unreachable);
            if outage.is_none() && !failures.is_empty() {
                run.warn(format!(
                    "{} keeps failing after a fault in `{}`: either it or the application does not clean up",
                    failures[0].name(),
                    self.usual.identity.name
                ));
            }
            outage
        };
        let Some(outage) = outage.filter(|_| !failures.is_empty()) else { return Some(()) };
        let moment = format!("after {} in `{}`", self.point.describe(), self.usual.identity.name);
        self.report(run, move || outage.report(&moment, &failures))
    }
}
