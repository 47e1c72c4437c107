//! The checks of the clients. Each hands the [recording](record) to a pure function of the crate `check`, and counts
//! what that has examined and excused.
//!
//! A check has one name, which is the beginning of its signatures. So each checker of a model is a check of its own,
//! with the name that native systems use for it, and passes if the scenario has selected another one.

use check::Violations;
use check::jepsen::{Options, Rejected};
use check::recording::replicas::{self, Agreement};
use check::recording::{
    Cause, Completion, Function, Purpose, Recording, Request, durability, replies, restarts, service, versions, watches,
};
use seedbed::check::{Check, Findings, Finished, Verdict};
use seedbed::system::{Excuse, ObligationKind, note_attempts, note_effects, note_excuse, note_inapplicable};

use super::history::Printed;

use crate::programs::base::record;
use crate::programs::config::history::Checker;

/// The names of the obligations that these checks count.
pub(crate) const DELETE: &str = "delete";
pub(crate) const WATCH: &str = "watch";
pub(crate) const DUMP: &str = "dump";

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
    HistoryIsLinearizable = "linearizable", is_safety: true, |run| model(run, Self::NAME, Checker::Linearizability);
    TransactionsAreIsolated = "isolation", is_safety: true, |run| model(run, Self::NAME, Checker::Isolation);
    /// The eventual models evaluate the final reads, so they cannot judge the beginning of a history.
    HistoryFitsModel = "history", is_safety: false, |run| model(run, Self::NAME, Checker::Other);
    RepliesAreIntact = "program", is_safety: true, |run| judge(run, intact);
    RepliesAreUnderstood = "replies", is_safety: false, |run| judge(run, understood);
    VersionsHold = "version", is_safety: true, |run| judge(run, numbered);
    WatchesHold = "watch", is_safety: false, |run| judge(run, delivered);
    ReplicasAgree = "replicas", is_safety: false, |run| judge(run, compared);
    RestartsChangeNothing = "restart", is_safety: true, |run| judge(run, restarted);
    ServersServe = "servers", is_safety: false, |run| judge(run, served);
}

fn judge<T: Into<Verdict>>(run: &Finished, check: impl FnOnce(&Recording) -> T) -> Result<Verdict, String> {
    record::with(|recording| {
        recording.options.budget = run.budget;
        Ok(check(recording).into())
    })
}

/// Checks the history against its model, if the scenario has selected this checker.
fn model(run: &Finished, name: &'static str, checker: Checker) -> Result<Verdict, String> {
    let operations = run.history.of::<Printed>();
    let options = record::with(|recording| Options { budget: run.budget, ..recording.options.clone() });
    let Some(model) = options.model.filter(|_| Checker::of(&options) == Some(checker)) else {
        note_inapplicable(name);
        return Ok(Verdict::Pass);
    };
    if let Some(verdict) = run.without_a_success::<Printed>() {
        return Ok(verdict);
    }

    let process_of = |nth: usize| operations.get(nth).map_or(u32::MAX, |operation| operation.process);
    match record::with(|recording| recording.recorder())?.check(&options, &process_of) {
        Ok(hidden) => {
            (0..hidden.losses).for_each(|_| note_excuse(Excuse::PossibleLoss));
            (0..hidden.reorderings).for_each(|_| note_excuse(Excuse::PossibleReordering));
            judge(run, |recording| durability::lost(recording, |read| read.purpose == Purpose::FinalRead))
        }
        Err(Rejected::Violated(violations)) => Ok(Verdict::Fail(violations)),
        Err(Rejected::Vacuous(why)) => Ok(Verdict::Vacuous(why)),
        Err(Rejected::Unknown(why)) => Ok(Verdict::Unknown(why)),
        Err(Rejected::Invalid(why)) => {
            Err(format!("a client's output is not a valid {} history: {why}", model.names()[0]))
        }
    }
}

/// Counts the attempts at an obligation. Each item says whether one has taken effect.
fn count(kind: ObligationKind, name: &str, attempts: impl Iterator<Item = bool>) {
    for is_effective in attempts {
        note_attempts(kind, name, 1);
        note_effects(kind, name, is_effective.into());
    }
}

/// Counts one run for a check that applies to it, but may have found nothing to examine.
fn count_run<C: Check>(has_evidence: bool) {
    count(ObligationKind::Check, C::NAME, [has_evidence].into_iter());
}

fn intact(recording: &Recording) -> Violations {
    count_run::<RepliesAreIntact>(recording.requests.iter().any(|request| request.success().is_some()));
    replies::intact(recording)
}

fn numbered(recording: &Recording) -> Findings {
    let mut replies = recording.requests.iter().filter_map(Request::success);
    if replies.all(|(_, reply)| reply.numbers.revision.or(reply.numbers.version).is_none()) {
        note_inapplicable(VersionsHold::NAME);
    }
    versions::check(recording)
}

fn understood(recording: &Recording) -> Findings {
    // The history of the run shows a deletion as a write, so the harness cannot count it.
    let deletions = recording.requests.iter().filter(|request| request.function == Function::Delete);
    count(ObligationKind::Operation, DELETE, deletions.map(|request| request.success().is_some()));

    let help =
        "if the server is right, classify its reply as `fail` if the request had no effect, or else as `unknown`";
    let findings = with_help(replies::understood(recording), help);
    for Request { completion, invoked, .. } in recording.requests.iter().filter(|it| it.purpose != Purpose::Trial) {
        let Some(Completion { result: Err(failure), fault_free_since, .. }) = completion else { continue };
        // Only before the first fault is it certain that no server is recovering.
        let is_undisturbed = *fault_free_since == Some(0);
        let is_after_heal = recording.recovery.as_ref().is_some_and(|recovery| *invoked > recovery.began);
        match failure.cause {
            Cause::Unrecognized if findings.undecided.is_none() => note_excuse(Excuse::UnrecognizedReply),
            Cause::Mismatch => {}
            _ if is_after_heal => note_excuse(Excuse::RetriedAfterHeal),
            _ if is_undisturbed && failure.may_take_effect => note_excuse(Excuse::UnknownOutcome),
            _ => {}
        }
    }
    findings
}

fn delivered(recording: &Recording) -> Findings {
    count(ObligationKind::Watch, WATCH, recording.subscriptions.iter().map(|it| !it.notifications.is_empty()));
    for subscription in recording.subscriptions.iter().filter(|subscription| subscription.confirmed.is_some()) {
        if subscription.end.as_ref().is_some_and(|end| end.result.is_err()) {
            note_excuse(Excuse::EndedWatch);
        }
    }
    count_run::<WatchesHold>(recording.subscriptions.iter().any(|it| it.confirmed.is_some()));
    watches::check(recording)
}

fn compared(recording: &Recording) -> Findings {
    for rounds in &recording.comparisons {
        let Some((last, earlier)) = rounds.split_last() else { continue };
        earlier.iter().for_each(|_| note_excuse(Excuse::RepeatedDump));
        match last.agreement() {
            Agreement::Alone => note_excuse(Excuse::LoneReplica),
            agreement => count(ObligationKind::Comparison, DUMP, [agreement == Agreement::Equal].into_iter()),
        }
    }
    if recording.comparisons.is_empty() {
        note_inapplicable(ReplicasAgree::NAME);
    } else {
        let mut last_rounds = recording.comparisons.iter().filter_map(|rounds| rounds.last());
        count_run::<ReplicasAgree>(
            last_rounds.any(|it| matches!(it.agreement(), Agreement::Equal | Agreement::Different)),
        );
    }
    replicas::check(recording)
}

fn restarted(recording: &Recording) -> Violations {
    let undisturbed = recording.restarts.iter().map(|restart| restarts::is_undisturbed(recording, restart));
    count_run::<RestartsChangeNothing>(undisturbed.clone().any(|is_undisturbed| is_undisturbed));
    count(ObligationKind::Comparison, DUMP, undisturbed);
    restarts::check(recording)
}

fn served(recording: &Recording) -> Findings {
    count_run::<ServersServe>(recording.recovery.is_some());
    recording.recovery.iter().flat_map(|it| &it.stuck_locks).for_each(|_| note_excuse(Excuse::StuckLock));
    let help = "if that is intended, list only the serving nodes in `connect.server`, or set `connect.leader_only`";
    with_help(service::check(recording), help)
}

/// Adds a line to the explanation of an unknown verdict. The checkers do not know the keys of a scenario.
fn with_help(findings: Findings, line: &str) -> Findings {
    Findings { undecided: findings.undecided.map(|why| format!("{why}\n  {line}")), ..findings }
}
