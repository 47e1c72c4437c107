//! Replies that are corrupt, that the client does not recognize, or that never come.
//!
//! An unrecognized reply makes its operation unknown, and a history of unknown operations fits any model. Under faults
//! such replies are normal, and so they are while a server recovers, for a time that the client cannot know. But a
//! server that has performed an operation has recovered. An unrecognized reply to the same operation after that, with
//! no fault in between, is a *relapse*. One relapse may be a late effect of a fault, such as a second election. If they
//! keep coming, the recording says too little for a verdict.

use std::collections::BTreeMap;

use super::{Cause, Completion, Function, Moment, Purpose, Recording, Request, START_OF_RUN, Step};
use crate::sort;
use crate::{Conclusion, Violation, Violations};

/// The number of relapses without a fault in between that leaves the verdict unknown. A reply on a stream is known to
/// be unrecognized only at its timeout, so one client sees no more than six in a run of the default length.
const RELAPSES: usize = 3;

/// Checks that no reply to a request and no notification is [corrupt](Cause::Corrupt). The violation is `bad-reply`.
pub fn check_intact(recording: &Recording) -> Violations {
    let mut violations = Violations::default();
    for request in &recording.requests {
        violations.extend(find_corruption(&request.client, request.completion.as_ref()));
    }
    for subscription in &recording.subscriptions {
        violations.extend(find_corruption(&subscription.client, subscription.end.as_ref()));
    }
    violations
}

fn find_corruption<T>(client: &str, completion: Option<&Completion<T>>) -> Option<Violation> {
    let completion = completion?;
    let failure = completion.failure()?;
    if failure.cause != Cause::Corrupt {
        return None;
    }
    Some(Violation::about("bad-reply", format!("on {client}: {}", failure.text)).at(completion.at.ns))
}

/// Checks that the servers have mostly answered in a way that the clients know while no fault was active.
///
/// The result is undecided after three relapses without a fault in between. It is also undecided if a step has had an
/// unrecognized reply, or no reply three times in a row, although the servers had recovered from the last fault.
pub fn check_understood(recording: &Recording) -> Conclusion {
    let undecided = describe_relapses(recording).or_else(|| describe_unexplained_step(recording));
    Conclusion { undecided, ..Conclusion::default() }
}

/// Describes the first [`RELAPSES`] relapses that have no fault between them, if there are that many.
fn describe_relapses(recording: &Recording) -> Option<String> {
    let mut completed = Vec::new();
    for request in &recording.requests {
        if let Some(completion) = &request.completion {
            completed.push((request, completion));
        }
    }
    sort::by_key(&mut completed, |(_, completion)| completion.at);

    let mut tracker = RelapseTracker::default();
    for (request, completion) in completed {
        let Some(failure) = completion.failure() else {
            tracker.add_success(request);
            continue;
        };
        if failure.cause == Cause::Unrecognized
            && request.purpose != Purpose::SmokeTest
            && let Some(fault_free_since) = completion.fault_free_since
        {
            tracker.add_unrecognized(request, completion.at, fault_free_since);
        }

        if tracker.relapses.len() == RELAPSES {
            let times: Vec<String> = tracker.relapses.iter().map(Moment::to_string).collect();
            return Some(format!(
                "unrecognized replies kept coming while no fault was active, at {}\n  for {request}, {}",
                times.join(", "),
                failure.text
            ));
        }
    }
    None
}

/// One kind of operation on one key of one server. The key matters because a server may recover shard by shard.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Target<'r> {
    server: Option<&'r str>,
    function: Function,
    key: &'r str,
}

fn targets(request: &Request) -> impl Iterator<Item = Target<'_>> {
    let server = request.server.as_deref();
    request.accesses().into_iter().map(move |(function, key)| Target { server, function, key })
}

/// Finds the relapses among replies that are added in order of time.
#[derive(Default)]
struct RelapseTracker<'r> {
    /// When the latest successful request for each target began, in nanoseconds.
    successes: BTreeMap<Target<'r>, u64>,
    /// The relapses since the last fault.
    relapses: Vec<Moment>,
}

impl<'r> RelapseTracker<'r> {
    fn add_success(&mut self, request: &'r Request) {
        for target in targets(request) {
            let latest = self.successes.entry(target).or_default();
            *latest = request.invoked.ns.max(*latest);
        }
    }

    fn add_unrecognized(&mut self, request: &'r Request, at: Moment, fault_free_since: u64) {
        // A fault starts the count again.
        self.relapses.retain(|relapse| relapse.ns > fault_free_since);

        let is_relapse = if fault_free_since == START_OF_RUN {
            // The reply counts unless the server may still be starting.
            self.successes.keys().any(|target| target.server == request.server.as_deref())
        } else {
            // One outage gives many clients an error. To count it once, require a success since the previous relapse.
            let since = self.relapses.last().map_or(fault_free_since, |relapse| relapse.ns);
            targets(request).all(|target| self.successes.get(&target).is_some_and(|began| *began > since))
        };
        if is_relapse {
            self.relapses.push(at);
        }
    }
}

/// Describes the first administrative step whose failure no fault explains.
///
/// A step is either a part of a server's start, or an *action* such as a compaction. One corrupt or unrecognized reply
/// is enough, whereas a step without any reply must fail [`RELAPSES`] times. The servers count as recovered from a
/// fault as soon as they have served any request.
fn describe_unexplained_step(recording: &Recording) -> Option<String> {
    // The times at which a step got no reply, by the name of the step and the end of the preceding fault.
    let mut all_silences: BTreeMap<(&str, u64), Vec<u64>> = BTreeMap::new();
    for Step { name, server, began, completion, .. } in &recording.steps {
        let Some(Completion { at, result, fault_free_since }) = completion else { continue };
        let Err(failure) = result else {
            // A success starts the count of this step again.
            all_silences.retain(|(other, _), _| other != name);
            continue;
        };

        // A fault during the step explains any failure.
        let Some(fault_ended) = *fault_free_since else { continue };
        if fault_ended > began.ns {
            continue;
        }

        let has_recovered_since = |ns| fault_ended == START_OF_RUN || has_served_between(recording, ns, *began);
        let is_unexplained = match failure.cause {
            Cause::Corrupt => true,
            // The steps of a server wait until it is ready, whereas an action can begin during a recovery.
            Cause::Unrecognized => server.is_some() || has_recovered_since(fault_ended),
            Cause::Silence => {
                // To count each outage once, require a recovery since the previous silence.
                let silences = all_silences.entry((name, fault_ended)).or_default();
                if has_recovered_since(silences.last().copied().unwrap_or(fault_ended)) {
                    silences.push(at.ns);
                }
                silences.len() == RELAPSES
            }
            Cause::Unreachable | Cause::Refusal | Cause::Mismatch => false,
        };
        if is_unexplained {
            return Some(format!("{name} did not succeed at {at}, although no fault was active\n  {}", failure.text));
        }
    }
    None
}

/// Whether some request has begun and succeeded between two times.
fn has_served_between(recording: &Recording, after_ns: u64, before: Moment) -> bool {
    let mut later = recording.requests.iter().filter(|request| request.invoked.ns > after_ns);
    later.any(|request| request.success().is_some_and(|(ended, _)| ended < before))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jepsen::Model;
    use crate::recording::Failure;

    #[test]
    fn an_action_may_get_an_unrecognized_reply_while_the_servers_recover() {
        let is_undecided = |fault_free_since| {
            let at = Moment { ns: 9, ..Moment::default() };
            let failure = Failure { cause: Cause::Unrecognized, may_take_effect: true, text: String::new() };
            let completion = Some(Completion { at, result: Err(failure), fault_free_since });
            let step = Step { name: "compact".to_owned(), server: None, began: at, setback: None, completion };
            let recording = Recording { steps: vec![step], ..Recording::new(Model::Register.into()) };
            check_understood(&recording).undecided.is_some()
        };

        // Before the first fault, nothing explains the reply.
        assert!(is_undecided(Some(START_OF_RUN)));
        // A fault has ended at 5, and no request has shown a recovery before the action at 9.
        assert!(!is_undecided(Some(5)));
    }
}
