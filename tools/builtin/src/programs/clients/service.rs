//! Tracks which servers have served the built-in client, and which replies have matched no pattern.
//!
//! A reply that matches no pattern makes its operation unknown, and a history of unknown operations satisfies any
//! model. Under faults such replies are normal, and so they are while a server recovers, for a time that the client
//! cannot know. But a server that has performed an operation has recovered. An unmatched reply to the same operation
//! after that, with no fault in between, is a *relapse*. One relapse may be a late effect of a fault, such as a second
//! election. If they keep coming, the run has no verdict.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::check::{Check, Finished, Verdict};
use seedbed::system::fault_free_since;
use seedbed::{NodeId, Stamp, history};

use super::history::log_of;
use crate::programs::config::operations::Kind;
use crate::programs::wire::Unmatched;

/// The number of relapses without a fault in between that leaves a run without a verdict. A reply on a stream is known
/// to be unmatched only at its timeout, so one client sees no more than six in a run of the default length.
const RELAPSES: usize = 3;

/// What a client has asked of a server: an operation, or a part of a transaction.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Attempt {
    /// The server that the client has chosen. It may have redirected the request.
    pub server: NodeId,
    pub kind: Kind,
    /// The key matters because a server may recover one shard after another.
    pub key: Option<String>,
}

/// What the built-in clients of a run have seen of the servers.
#[derive(Default)]
pub(crate) struct Service {
    /// When the last success of each attempt began, in virtual nanoseconds.
    successes: BTreeMap<Attempt, u64>,
    /// The times of the relapses since the last fault.
    relapses: Vec<u64>,
    /// The kinds of operation that have had an unmatched reply.
    pub(super) unmatched: BTreeSet<Kind>,
    /// The explanation for the verdict, once the relapses have reached [`RELAPSES`].
    pub(super) too_many_relapses: Option<String>,
    /// The servers that have not served since the heal, by name, each with its last problem.
    pub(super) idle_servers: BTreeMap<String, String>,
}

impl Service {
    pub(super) fn note_success(&mut self, attempt: Attempt, began: u64) {
        let last = self.successes.entry(attempt).or_default();
        *last = began.max(*last);
    }

    pub(super) fn note_unmatched(&mut self, attempt: &Attempt, reply: &Unmatched) {
        self.unmatched.insert(attempt.kind);
        let Some(since) = fault_free_since() else { return };
        self.relapses.retain(|at| *at > since);
        let is_relapse = if since == 0 {
            // There has been no fault yet, so the reply counts unless the server may still be starting.
            self.successes.keys().any(|earlier| earlier.server == attempt.server && earlier.key.is_some())
        } else {
            // An outage gives many clients an error, and must count once. So the same attempt must have succeeded since
            // the last relapse.
            let since = self.relapses.last().copied().unwrap_or(since);
            self.successes.get(attempt).is_some_and(|began| *began > since)
        };
        if !is_relapse {
            return;
        }
        self.relapses.push(history::now_ns());
        if self.relapses.len() == RELAPSES && self.too_many_relapses.is_none() {
            let times: Vec<String> = self.relapses.iter().map(|at| Stamp(*at).to_string()).collect();
            self.too_many_relapses = Some(format!(
                "replies that match no pattern kept coming while no fault was active, at {}\n  \
                 the last came from {} for `{}`: {}\n  \
                 if the server is right, match them with `fail` if the request had no effect, or else with \
                 `connect.unknown`",
                times.join(", "),
                attempt.server.name(),
                attempt.kind,
                reply.why
            ));
        }
    }

    /// When the latest successful request for a key began, in virtual nanoseconds. Requests without a key do not count,
    /// because a server that has lost its data can still begin a transaction.
    pub(super) fn last_success(&self) -> u64 {
        self.successes.iter().filter(|(attempt, _)| attempt.key.is_some()).map(|(_, began)| *began).max().unwrap_or(0)
    }

    /// Whether a server has performed an operation of one of these kinds that began at this time or later.
    pub(super) fn has_served(&self, server: NodeId, kinds: &[Kind], since: u64) -> bool {
        let mut successes = self.successes.iter().filter(|(_, began)| **began >= since);
        successes.any(|(attempt, _)| attempt.server == server && kinds.contains(&attempt.kind))
    }
}

/// Leaves a run without a verdict if unmatched replies have kept coming while no fault was active.
pub(crate) struct RepliesMatch;

impl Check for RepliesMatch {
    const NAME: &'static str = "replies";

    fn check(run: &Finished) -> Result<Verdict, String> {
        let why = log_of(run).and_then(|log| log.service.borrow().too_many_relapses.clone());
        Ok(why.map_or(Verdict::Pass, Verdict::Unknown))
    }
}

/// Leaves a run without a verdict if a server has completed no operation after the heal, or no longer takes writes.
pub(crate) struct ServersServe;

impl Check for ServersServe {
    const NAME: &'static str = "servers";

    fn check(run: &Finished) -> Result<Verdict, String> {
        let idle = log_of(run).map(|log| log.service.borrow().idle_servers.clone()).unwrap_or_default();
        if idle.is_empty() {
            return Ok(Verdict::Pass);
        }
        let names: Vec<&str> = idle.keys().map(String::as_str).collect();
        let problems: String = idle.iter().map(|(name, problem)| format!("\n  {name}: {problem}")).collect();
        Ok(Verdict::Unknown(format!(
            "{} did not serve after the heal{problems}\n  \
             if that is intended, list only the serving nodes in `connect.server`, or set `connect.leader_only`",
            names.join(", ")
        )))
    }
}
