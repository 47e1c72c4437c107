//! The ways to exchange a request and a reply with a server, and the classification of replies.
//!
//! | file | contents |
//! |---|---|
//! | `stream`, `http`, `command` | the three transports: bytes on a connection, HTTP, and the output of a command |
//! | `pattern` | the regular expressions that classify a reply |
//! | `unmatched` | replies that match no pattern |

mod command;
pub(crate) mod http;
pub(crate) mod pattern;
pub(crate) mod stream;
pub(crate) mod unmatched;

use std::fmt;

pub(crate) use command::{Command, SHELL, execute};
pub(crate) use unmatched::{Unmatched, is_unprintable};

use crate::programs::base::template::Values;

/// A reply that `ok` or `empty` has accepted.
#[derive(Default)]
pub(crate) struct Reply {
    /// The part that contains the result: the group `value`, the body of an HTTP response, or else all the text that
    /// was evaluated.
    pub result: String,
    /// Whether that is the group `value`.
    pub has_group: bool,
    /// Whether that is such a group or a body, and so contains nothing of the protocol's framing.
    pub is_delimited: bool,
    /// Whether a fault may have cut it short, since only the end of the connection has ended it.
    pub may_be_cut: bool,
    /// Whether `empty` has accepted it.
    pub is_empty: bool,
    /// In a trial, two other results: if the reply had arrived byte by byte, and if it had arrived all at once.
    pub extremes: Option<[String; 2]>,
    /// The named groups of the pattern.
    pub groups: Values,
    /// The whole reply, for messages.
    pub text: String,
}

/// Why a request has not succeeded. Each text is a whole clause, or a reply.
pub(crate) enum Problem {
    /// It has reached no server.
    NotSent(String),
    /// `fail` of the request has matched the reply.
    Failed(String),
    /// `fail` of `connect` has matched it.
    Rejected(String),
    /// It was sent, and nothing came back.
    NoReply(String),
    /// The reply leaves the outcome open, as the scenario has foreseen.
    Ambiguous(String),
    /// No pattern has matched the reply, or the command has exited with an error.
    Unmatched(Unmatched),
    /// `ok` has matched the reply, but its result cannot be right.
    Wrong(String),
}

impl Problem {
    /// Whether a server has said anything.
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
        }
    }
}

/// A request or a reply in one line, with the escapes of a TOML string. The middle of a long one is left out.
pub(crate) fn readable(text: &str) -> String {
    const HALF: usize = 300;
    let escaped = |text: &str| {
        let mut shown = String::with_capacity(text.len());
        for c in text.chars() {
            match c {
                '\r' | '\n' | '\t' => shown.extend(c.escape_default()),
                _ if c.is_control() => shown += &format!("\\u{:04x}", u32::from(c)),
                _ => shown.push(c),
            }
        }
        shown
    };
    let mut offsets = text.char_indices().map(|(at, _)| at);
    match (offsets.nth(HALF), offsets.nth_back(HALF - 1)) {
        (Some(head), Some(tail)) => format!("{} … {}", escaped(&text[..head]), escaped(&text[tail..])),
        _ => escaped(text),
    }
}

pub(crate) fn quoted(text: &str) -> String {
    format!("`{}`", readable(text))
}
