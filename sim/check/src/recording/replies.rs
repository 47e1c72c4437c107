//! Replies that are corrupt, that the client does not recognize, or that never come.
//!
//! An unrecognized reply makes its operation unknown, and a history of unknown operations fits any model. Under faults
//! such replies are normal, and so they are while a server recovers, for a time that the client cannot know. But a
//! server that has performed an operation has recovered. An unrecognized reply to the same operation after that, with
//! no fault in between, is a *relapse*. One relapse may be a late effect of a fault, such as a second election. If they
//! keep coming, the recording says too little for a verdict.

use std::collections::BTreeMap;

use super::{Cause, Completion, Failure, Moment, Purpose, Recording, Request, Step};
use crate::sort;
use crate::{Findings, Violation, Violations};

/// The number of relapses without a fault in between that leaves the verdict unknown. A reply on a stream is known to
/// be unrecognized only at its timeout, so one client sees no more than six in a run of the default length.
const RELAPSES: usize = 3;

/// Checks that no reply to a request and no notification is [corrupt](Cause::Corrupt). The violation is `bad-reply`.
pub fn intact(recording: &Recording) -> Violations {
    let of_requests = recording.requests.iter().filter_map(|it| Some((failure(&it.completion)?, &it.client)));
    let of_watches = recording.subscriptions.iter().filter_map(|it| Some((failure(&it.end)?, &it.client)));
    let mut violations = Violations::default();
    for ((at, failure), client) in of_requests.chain(of_watches).filter(|((_, it), _)| it.cause == Cause::Corrupt) {
        violations.add(Violation::about("bad-reply", format!("on {client}: {}", failure.text)).at(at.ns));
    }
    violations
}

/// Checks that the servers have mostly answered in a way that the clients know while no fault was active.
///
/// The result is undecided after three relapses without a fault in between. So it is if a step has had an
/// unrecognized reply, or no reply three times in a row, although the servers had recovered from the last fault.
pub fn understood(recording: &Recording) -> Findings {
    let undecided = relapses(recording).map(|relapses| {
        let times: Vec<String> = relapses.iter().map(|(at, _)| at.to_string()).collect();
        let (_, last) = relapses[RELAPSES - 1];
        let why = last.failure().map_or("", |failure| &failure.text);
        format!(
            "unrecognized replies kept coming while no fault was active, at {}\n  for {last}, {why}",
            times.join(", ")
        )
    });
    Findings { undecided: undecided.or_else(|| undisturbed_failure(recording)), ..Findings::default() }
}

fn failure<T>(completion: &Option<Completion<T>>) -> Option<(Moment, &Failure)> {
    completion.as_ref().and_then(|completion| Some((completion.at, completion.result.as_ref().err()?)))
}

/// The first [`RELAPSES`] relapses that have no fault between them.
fn relapses(recording: &Recording) -> Option<Vec<(Moment, &Request)>> {
    let mut completed: Vec<_> =
        recording.requests.iter().filter_map(|it| Some((it.completion.as_ref()?, it))).collect();
    sort::by_key(&mut completed, |(completion, _)| completion.at);

    // When the last success of each server, function and key began. A server may recover one shard after another.
    let mut successes = BTreeMap::new();
    let mut relapses: Vec<(Moment, &Request)> = Vec::new();
    for (completion, request) in completed {
        let mut attempts = request.accesses().into_iter().map(|access| (&request.server, access));
        let since = match (&completion.result, completion.fault_free_since) {
            (Ok(_), _) => {
                for attempt in attempts {
                    let last = successes.entry(attempt).or_default();
                    *last = request.invoked.ns.max(*last);
                }
                continue;
            }
            (Err(Failure { cause: Cause::Unrecognized, .. }), Some(since)) if request.purpose != Purpose::Trial => {
                since
            }
            _ => continue,
        };

        relapses.retain(|(at, _)| at.ns > since);
        let is_relapse = if since == 0 {
            // There has been no fault yet, so the reply counts unless the server may still be starting.
            successes.keys().any(|(server, _)| **server == request.server)
        } else {
            // An outage gives many clients an error, and must count once.
            let since = relapses.last().map_or(since, |(at, _)| at.ns);
            attempts.all(|attempt| successes.get(&attempt).is_some_and(|began| *began > since))
        };
        relapses.extend(is_relapse.then_some((completion.at, request)));
        if relapses.len() == RELAPSES {
            return Some(relapses);
        }
    }
    None
}

/// Describes a step whose failure no fault explains.
fn undisturbed_failure(recording: &Recording) -> Option<String> {
    let has_served = |after_ns: u64, before: Moment| {
        let mut later = recording.requests.iter().filter(|request| request.invoked.ns > after_ns);
        later.any(|request| request.success().is_some_and(|(at, _)| at < before))
    };
    // The times of the silences of each step since each fault.
    let mut silences: BTreeMap<(&str, u64), Vec<u64>> = BTreeMap::new();
    for Step { name, server, began, completion, .. } in &recording.steps {
        if completion.as_ref().is_some_and(|completion| completion.result.is_ok()) {
            silences.retain(|(other, _), _| other != name);
        }
        let Some(Completion { at, result: Err(failure), fault_free_since: Some(since) }) = completion else { continue };
        if *since > began.ns {
            continue;
        }
        let silences = silences.entry((name, *since)).or_default();
        // After a fault, the servers may be recovering, and one outage must count once.
        if failure.cause == Cause::Silence && (*since == 0 || has_served(*silences.last().unwrap_or(since), *began)) {
            silences.push(at.ns);
        }
        // The steps of a server wait until it is ready, whereas an action can begin during a recovery.
        let has_recovered = || server.is_some() || *since == 0 || has_served(*since, *began);
        let is_unexplained = failure.cause == Cause::Corrupt || failure.cause == Cause::Unrecognized && has_recovered();
        if silences.len() == RELAPSES || is_unexplained {
            return Some(format!("{name} did not succeed at {at}, although no fault was active\n  {}", failure.text));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jepsen::Model;

    #[test]
    fn an_action_may_get_an_unrecognized_reply_while_the_servers_recover() {
        let is_undecided = |fault_free_since| {
            let at = Moment { ns: 9, ..Moment::default() };
            let failure = Failure { cause: Cause::Unrecognized, may_take_effect: true, text: String::new() };
            let completion = Some(Completion { at, result: Err(failure), fault_free_since });
            let step = Step { name: "compact".to_owned(), server: None, began: at, setback: None, completion };
            understood(&Recording { steps: vec![step], ..Recording::new(Model::Register.into()) }).undecided.is_some()
        };
        assert!(is_undecided(Some(0)));
        assert!(!is_undecided(Some(5)));
    }
}
