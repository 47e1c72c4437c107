//! The checks of the clients. Each hands the [recording](record) to a pure function of the crate `check`, and counts
//! what that has examined and excused.
//!
//! A failure's signature begins with the name of its check. The history therefore has three checks (`linearizable`,
//! `isolation` and `history`), of which the scenario's model selects one. The other two are inapplicable.
//!
//! The counts appear in the summary of a sweep. An *obligation*, such as a check or a watch, must take effect in some
//! run. An *excuse* is a reason for which a failure was tolerated.

use check::Violations;
use check::jepsen::Rejected;
use check::recording::replicas::{self, Agreement};
use check::recording::{
    Cause, Completion, Function, Purpose, Recording, Request, durability, replies, restarts, service, versions, watches,
};
use seedbed::check::{Check, Conclusion, Finished, Verdict};
use seedbed::system::{Excuse, ObligationKind, note_attempts, note_effects, note_excuse};

use super::history::Printed;
use super::shared::record_settings;
use crate::servers::base::record;
use crate::servers::config::history::Checker;
use crate::servers::config::params::Params;

/// The names of the obligations that these checks count.
pub(crate) const DELETE: &str = "delete";
pub(crate) const WATCH: &str = "watch";
pub(crate) const DUMP: &str = "dump";

/// Defines a type that implements [`Check`] for each line `Type = NAME, is_safety: BOOL, FUNCTION;`. A safety check is
/// also applied periodically during a long run.
macro_rules! checks {
    ($($(#[$doc:meta])* $check:ident = $name:literal, is_safety: $is_safety:literal, $judge:expr;)+) => {$(
        $(#[$doc])*
        pub(crate) struct $check;

        impl Check for $check {
            const NAME: &'static str = $name;
            const IS_SAFETY: bool = $is_safety;

            fn check(run: &Finished) -> Result<Verdict, String> {
                $judge(run)
            }
        }
    )+};
}

checks! {
    HistoryIsLinearizable = "linearizable", is_safety: true, |run| check_model(run, Checker::Linearizability);
    TransactionsAreIsolated = "isolation", is_safety: true, |run| check_model(run, Checker::Isolation);
    /// The eventual models evaluate the final reads, so they cannot judge the beginning of a history.
    HistoryFitsModel = "history", is_safety: false, |run| check_model(run, Checker::Other);
    RepliesAreIntact = "program", is_safety: true, |run| judge(run, check_integrity);
    RepliesAreUnderstood = "replies", is_safety: false, |run| judge(run, check_replies);
    VersionsHold = "version", is_safety: true, |run| judge(run, check_versions);
    WatchesHold = "watch", is_safety: false, |run| judge(run, check_watches);
    ReplicasAgree = "replicas", is_safety: false, |run| judge(run, check_replicas);
    RestartsChangeNothing = "restart", is_safety: true, |run| judge(run, check_restarts);
    ServersServe = "servers", is_safety: false, |run| judge(run, check_service);
}

/// Applies a check to the recording, with the search budget of the run.
fn judge<T: Into<Verdict>>(run: &Finished, check: impl FnOnce(&Recording) -> T) -> Result<Verdict, String> {
    record_level_of_run();
    record::with(|recording| {
        recording.options.budget = run.budget;
        Ok(check(recording).into())
    })
}

/// The recording may have the level of another seed with the same setup, if no client has worked since then.
fn record_level_of_run() {
    if let Some(params) = Params::of_run() {
        record_settings(&params);
    }
}

/// Checks the history against its model, if the scenario has selected this checker.
fn check_model(run: &Finished, checker: Checker) -> Result<Verdict, String> {
    record_level_of_run();
    let operations = run.history.of::<Printed>();
    let mut options = record::with(|recording| recording.options.clone());
    options.budget = run.budget;
    let model = match options.model {
        Some(model) if Checker::for_options(&options) == Some(checker) => model,
        _ => return Ok(Verdict::Inapplicable),
    };
    if let Some(verdict) = run.without_a_success::<Printed>() {
        return Ok(verdict);
    }

    // Maps the position of an operation in the history to the process that has invoked it.
    let process_of = |nth: usize| operations.get(nth).map_or(u32::MAX, |operation| operation.process);
    let recorder = record::with(|recording| recording.recorder())?;
    match recorder.check(&options, &process_of) {
        Ok(hidden) => {
            // The history fits its model. A weak level permits stale reads, but the final ones must show all writes.
            note_excuses(Excuse::PossibleLoss, hidden.losses);
            note_excuses(Excuse::PossibleReordering, hidden.reorderings);
            judge(run, |recording| durability::check(recording, |read| read.purpose == Purpose::FinalRead))
        }
        Err(Rejected::Violated(violations)) => Ok(Verdict::Fail(violations)),
        Err(Rejected::Vacuous(why)) => Ok(Verdict::Vacuous(why)),
        Err(Rejected::Unknown(why)) => Ok(Verdict::Unknown(why)),
        Err(Rejected::Invalid(why)) => {
            Err(format!("a client's output is not a valid {} history: {why}", model.names()[0]))
        }
    }
}

fn note_excuses(excuse: Excuse, count: usize) {
    for _ in 0..count {
        note_excuse(excuse);
    }
}

/// Counts one attempt at an obligation.
fn count_attempt(kind: ObligationKind, name: &str, is_effective: bool) {
    note_attempts(kind, name, 1);
    note_effects(kind, name, is_effective.into());
}

/// Counts one run for a check that applies to it, but may have found nothing to examine.
fn count_run<C: Check>(has_evidence: bool) {
    count_attempt(ObligationKind::Check, C::NAME, has_evidence);
}

fn check_integrity(recording: &Recording) -> Violations {
    count_run::<RepliesAreIntact>(recording.requests.iter().any(|request| request.success().is_some()));
    replies::check_intact(recording)
}

fn check_versions(recording: &Recording) -> Verdict {
    let mut replies = recording.requests.iter().filter_map(Request::success);
    let has_numbers = replies.any(|(_, reply)| reply.numbers.revision.is_some() || reply.numbers.version.is_some());
    match versions::check(recording).into() {
        Verdict::Pass if !has_numbers => Verdict::Inapplicable,
        verdict => verdict,
    }
}

fn check_replies(recording: &Recording) -> Conclusion {
    count_run::<RepliesAreUnderstood>(!recording.requests.is_empty());
    // The history of the run shows a deletion as a write, so the harness cannot count it.
    for deletion in recording.requests.iter().filter(|request| request.function == Function::Delete) {
        count_attempt(ObligationKind::Operation, DELETE, deletion.success().is_some());
    }

    let help =
        "if the server is right, classify its reply as `fail` if the request had no effect, or else as `unknown`";
    let conclusion = with_help(replies::check_understood(recording), help);

    // Count the failures that the check tolerates. Those of the smoke test are expected while the servers start.
    for request in recording.requests.iter().filter(|request| request.purpose != Purpose::SmokeTest) {
        let Some(Completion { result: Err(failure), fault_free_since, .. }) = &request.completion else { continue };
        // Only before the first fault is it certain that no server is recovering.
        let is_undisturbed = *fault_free_since == Some(0);
        let is_after_heal = recording.recovery.as_ref().is_some_and(|recovery| request.invoked > recovery.began);
        match failure.cause {
            Cause::Unrecognized if conclusion.undecided.is_none() => note_excuse(Excuse::UnrecognizedReply),
            // A condition that does not hold, as in a compare-and-set, is a normal result and needs no excuse.
            Cause::Mismatch => {}
            _ if is_after_heal => note_excuse(Excuse::RetriedAfterHeal),
            _ if is_undisturbed && failure.may_take_effect => note_excuse(Excuse::UnknownOutcome),
            _ => {}
        }
    }
    conclusion
}

fn check_watches(recording: &Recording) -> Conclusion {
    for subscription in &recording.subscriptions {
        count_attempt(ObligationKind::Watch, WATCH, !subscription.notifications.is_empty());
        let has_failed = subscription.end.as_ref().is_some_and(|end| end.result.is_err());
        if subscription.confirmed.is_some() && has_failed {
            note_excuse(Excuse::EndedWatch);
        }
    }
    count_run::<WatchesHold>(recording.subscriptions.iter().any(|subscription| subscription.confirmed.is_some()));
    watches::check(recording)
}

fn check_replicas(recording: &Recording) -> Verdict {
    if recording.comparisons.is_empty() {
        return Verdict::Inapplicable;
    }
    let mut has_compared = false;
    for rounds in &recording.comparisons {
        // The dumps are repeated until they agree, so only the last round counts.
        let Some((last, earlier)) = rounds.split_last() else { continue };
        note_excuses(Excuse::RepeatedDump, earlier.len());
        let agreement = last.agreement();
        if agreement == Agreement::Alone {
            note_excuse(Excuse::LoneReplica);
        } else {
            count_attempt(ObligationKind::Comparison, DUMP, agreement == Agreement::Equal);
        }
        has_compared |= matches!(agreement, Agreement::Equal | Agreement::Different);
    }

    count_run::<ReplicasAgree>(has_compared);
    replicas::check(recording).into()
}

fn check_restarts(recording: &Recording) -> Violations {
    let mut has_compared = false;
    for restart in &recording.restarts {
        let is_undisturbed = restarts::is_undisturbed(recording, restart);
        count_attempt(ObligationKind::Comparison, DUMP, is_undisturbed);
        has_compared |= is_undisturbed;
    }
    count_run::<RestartsChangeNothing>(has_compared);
    restarts::check(recording)
}

fn check_service(recording: &Recording) -> Conclusion {
    count_run::<ServersServe>(recording.recovery.is_some());
    if let Some(recovery) = &recording.recovery {
        note_excuses(Excuse::StuckLock, recovery.stuck_locks.len());
    }
    let help = "if that is intended, list only the serving nodes in `connect.server`, or set `connect.leader_only`";
    with_help(service::check(recording), help)
}

/// Adds a line to the explanation of an unknown verdict. The checkers do not know the keys of a scenario.
fn with_help(mut conclusion: Conclusion, line: &str) -> Conclusion {
    conclusion.undecided = conclusion.undecided.map(|why| format!("{why}\n  {line}"));
    conclusion
}
