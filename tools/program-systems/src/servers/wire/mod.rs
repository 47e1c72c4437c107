//! The ways to exchange a request and a reply with a server, and the classification of replies.
//!
//! | file | contents |
//! |---|---|
//! | `stream`, `http`, `command` | the three transports: bytes on a connection, HTTP, and the output of a command |
//! | `program`, `process` | the protocol of client programs, which classify the replies themselves; their processes |
//! | `pattern` | the regular expressions that classify a reply |
//! | `unmatched` | replies that match no pattern |

mod command;
pub(crate) mod http;
pub(crate) mod pattern;
pub(crate) mod process;
pub(crate) mod program;
pub(crate) mod stream;
pub(crate) mod unmatched;

use std::fmt;

use check::recording::{Cause, Failure};
use seedbed::OpError;

pub(crate) use command::{Command, LastLines, SHELL, execute};
pub(crate) use unmatched::{Unmatched, is_unprintable};

use crate::servers::base::template::Values;
use pattern::Extremes;

/// A reply that `ok` or `empty` has accepted.
#[derive(Default)]
pub(crate) struct Reply {
    /// The part that contains the result: the group `value`, the body of an HTTP response, or else all the text that
    /// the pattern has searched.
    pub result: String,
    /// Whether `result` is the group `value`.
    pub has_group: bool,
    /// Whether `result` is that group or a body, and so contains nothing of the protocol's framing.
    pub is_delimited: bool,
    /// Whether a fault may have truncated the reply, because nothing but the end of the connection marked its end.
    pub may_be_cut: bool,
    /// Whether `empty` has accepted it, or a client program has returned no value.
    pub is_empty: bool,
    /// Whether the request of an operation has the pattern `empty`.
    pub has_empty_pattern: bool,
    /// During the smoke test, the other results that a reply on a stream could have had.
    pub extremes: Option<Extremes>,
    /// The named groups of the pattern.
    pub groups: Values,
    /// The whole reply, for messages.
    pub text: String,
}

/// Why a request has not succeeded. The text of `Failed`, `Rejected` and `Ambiguous` is the reply. The other texts are
/// explanations in the form of a clause.
pub(crate) enum Problem {
    /// The request has reached no server.
    NotSent(String),
    /// The pattern `fail` of the request has matched the reply.
    Failed(String),
    /// The pattern `connect.fail` has matched the reply.
    Rejected(String),
    /// The request was sent, and nothing came back.
    NoReply(String),
    /// The reply leaves the outcome unknown, for example because `connect.unknown` has matched it.
    Ambiguous(String),
    /// No pattern has matched the reply, or the command has exited with an error.
    Unmatched(Unmatched),
    /// `ok` has matched the reply, but its result cannot be right.
    Wrong(String),
    /// A client program has answered `fail` or `unknown`, with this error.
    Reported(OpError, String),
    /// A client program has answered that the condition of the operation does not hold.
    Mismatch,
    /// A client program has answered that a transaction was aborted, and that its connection is still usable.
    Aborted,
}

impl Problem {
    /// Converts the problem to an entry of the recording, for an operation with this outcome.
    pub(crate) fn failure(&self, outcome: OpError) -> Failure {
        let cause = match self {
            Problem::NotSent(_) => Cause::Unreachable,
            Problem::NoReply(_) => Cause::Silence,
            Problem::Failed(_) | Problem::Rejected(_) | Problem::Ambiguous(_) | Problem::Reported(..) => Cause::Refusal,
            Problem::Aborted => Cause::Refusal,
            Problem::Mismatch => Cause::Mismatch,
            Problem::Unmatched(_) => Cause::Unrecognized,
            Problem::Wrong(_) => Cause::Corrupt,
        };
        Failure { cause, may_take_effect: outcome == OpError::Unknown, text: self.to_string() }
    }

    /// The outcome of a client program's operation.
    pub(crate) fn outcome(&self) -> OpError {
        if let Problem::Reported(outcome, _) = self { *outcome } else { OpError::Unknown }
    }

    /// Whether a server has replied.
    pub(crate) fn is_an_answer(&self) -> bool {
        !matches!(self, Problem::NotSent(_) | Problem::NoReply(_))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::NotSent(why) | Problem::NoReply(why) | Problem::Wrong(why) => f.write_str(why),
            Problem::Unmatched(unmatched) => f.write_str(&unmatched.why),
            Problem::Ambiguous(reply) => write!(f, "the reply {} leaves the outcome unknown", quoted(reply)),
            Problem::Failed(reply) | Problem::Rejected(reply) => {
                write!(f, "`fail` matches the reply {}", quoted(reply))
            }
            Problem::Mismatch => f.write_str("its condition does not hold"),
            Problem::Aborted => f.write_str("it was aborted"),
            Problem::Reported(outcome, error) => {
                let kind = if *outcome == OpError::Failed { "fail" } else { "unknown" };
                write!(f, "the client program has answered `{kind}` with the error {}", quoted(error))
            }
        }
    }
}

/// A request or a reply in one line, with the escapes of a TOML string. The middle of a long one is left out.
pub(crate) fn readable(text: &str) -> String {
    /// The number of characters that are shown at each end.
    const HALF: usize = 300;
    let mut offsets = text.char_indices().map(|(offset, _)| offset);
    if let Some(head_end) = offsets.nth(HALF)
        && let Some(tail_start) = offsets.nth_back(HALF - 1)
    {
        return format!("{} … {}", escape_controls(&text[..head_end]), escape_controls(&text[tail_start..]));
    }
    escape_controls(text)
}

fn escape_controls(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\r' | '\n' | '\t' => shown.extend(c.escape_default()),
            _ if c.is_control() => shown += &format!("\\u{:04x}", u32::from(c)),
            _ => shown.push(c),
        }
    }
    shown
}

pub(crate) fn quoted(text: &str) -> String {
    format!("`{}`", readable(text))
}
