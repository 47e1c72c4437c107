//! Classifies a reply by the patterns of its request (`ok`, `empty` and `fail`), and by those of the table `connect`
//! (`redirect`, `fail` and `unknown`).

use super::{Answer, Session};
use crate::servers::base::template::Scope;
use crate::servers::config::request::Request;
use crate::servers::wire::pattern::{Match, ReplyPattern};
use crate::servers::wire::unmatched::repaired;
use crate::servers::wire::{Problem, Reply, Unmatched, quoted};

/// What it means if a pattern matches a reply. If several match, and nothing else decides, the first in this order
/// wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Meaning {
    Redirect,
    Empty,
    Ok,
    /// The pattern `fail` of the request.
    Fail,
    /// The pattern `connect.fail`.
    Reject,
    Unknown,
}

/// A match of one pattern in a reply.
pub(super) struct Classified {
    pub meaning: Meaning,
    pub found: Match,
}

impl Classified {
    /// Accepts the whole reply to a request that has no pattern `ok`.
    pub(super) fn accept_all(text: &str) -> Classified {
        Classified { meaning: Meaning::Ok, found: Match::whole(text) }
    }
}

impl<'a> Session<'a> {
    /// Classifies a complete reply. The patterns search `text`, and messages quote `shown`.
    ///
    /// `transport_outcome` is the outcome that the exit code or the HTTP status implies. If it is an error, `ok` cannot
    /// override it, but the other patterns can, unless the command has timed out.
    pub(super) fn judge(
        &mut self,
        request: &Request,
        scope: Scope<'_>,
        text: &str,
        shown: &str,
        transport_outcome: Result<(), Problem>,
    ) -> Result<Answer<'a>, Problem> {
        for classified in self.matches(request, text, scope) {
            let applies = match &transport_outcome {
                Ok(()) => true,
                // The exit code or the status is an error, which a pattern such as `fail` may explain.
                Err(Problem::Unmatched(_)) => classified.meaning != Meaning::Ok,
                // The command has timed out, so its output may be incomplete.
                Err(_) => false,
            };
            if applies {
                return self.answer(classified, text, shown);
            }
        }

        transport_outcome?;
        match &request.ok {
            Some(ok) => Err(mismatch(ok, scope, text, shown)),
            None => self.answer(Classified::accept_all(text), text, shown),
        }
    }

    /// Returns a match for each pattern that has one, in the order of their meanings.
    pub(super) fn matches(&self, request: &Request, text: &str, scope: Scope<'_>) -> Vec<Classified> {
        let connect = self.params.connect();
        let patterns = [
            (Meaning::Redirect, &connect.redirect),
            (Meaning::Empty, &request.empty),
            (Meaning::Ok, &request.ok),
            (Meaning::Fail, &request.fail),
            (Meaning::Reject, &connect.fail),
            (Meaning::Unknown, &connect.unknown),
        ];

        let mut all = Vec::new();
        for (meaning, pattern) in patterns {
            let is_from_connect = matches!(meaning, Meaning::Redirect | Meaning::Reject | Meaning::Unknown);
            // A local step, such as a command or a health check, ignores the table `connect`.
            if self.is_local && is_from_connect {
                continue;
            }
            if let Some(pattern) = pattern
                && let Some(found) = pattern.find(text, scope)
            {
                all.push(Classified { meaning, found });
            }
        }
        all
    }

    /// Turns the winning match into the outcome of the request. It was found in `text`, and messages quote `shown`.
    pub(super) fn answer(&mut self, winner: Classified, text: &str, shown: &str) -> Result<Answer<'a>, Problem> {
        let Classified { meaning, found } = winner;
        let mut reply = Reply { text: shown.to_owned(), ..Reply::default() };
        match meaning {
            Meaning::Redirect => self.address_in(&found.groups).map(Answer::Redirected),
            Meaning::Empty => Ok(Answer::Accepted(Reply { is_empty: true, ..reply })),
            Meaning::Ok => {
                reply.result = found.result(text);
                reply.has_group = found.groups.contains_key("value");
                reply.is_delimited = reply.has_group;
                reply.groups = found.groups;
                Ok(Answer::Accepted(reply))
            }
            Meaning::Fail => Err(Problem::Failed(reply.text)),
            Meaning::Reject => Err(Problem::Rejected(reply.text)),
            Meaning::Unknown => Err(Problem::Ambiguous(reply.text)),
        }
    }
}

/// The problem of a reply that no pattern matches. The patterns have searched `text`, and messages quote `shown`.
pub(super) fn mismatch(ok: &ReplyPattern, scope: Scope<'_>, text: &str, shown: &str) -> Problem {
    let why = format!("expected a reply that matches {}, found {}", quoted(ok.as_str()), quoted(shown));
    // If only unprintable bytes keep `ok` from matching, the reply is damaged data and not an error message.
    let is_corrupt = repaired(text).is_some_and(|repaired| ok.find(&repaired, scope).is_some());
    Problem::Unmatched(Unmatched { is_corrupt, ..Unmatched::new(why, shown) })
}
