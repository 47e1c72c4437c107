//! The regular expressions with which a scenario classifies replies, such as `ok` and `fail`.

use std::borrow::Cow;
use std::cell::OnceCell;

use regex_lite::{Regex, RegexBuilder};
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use crate::servers::base::search;
use crate::servers::base::template::{Scope, Template, Values};

/// [`ReplyPattern::extremes`] splits a reply at every character within this many bytes of its beginning and its end.
const HEAD_BYTES: usize = 256;
const TAIL_BYTES: usize = 32;

/// A regular expression that is searched for in a reply. It may contain placeholders, and `.` also matches a newline.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub(crate) struct ReplyPattern {
    template: Template,
    /// The compiled form of a pattern without placeholders.
    #[serde(skip)]
    constant: OnceCell<Regex>,
}

/// A match of a pattern.
pub(crate) struct Match {
    /// The offset at which it ends.
    pub end: usize,
    /// The named groups. One that has not taken part in the match is empty.
    pub groups: Values,
}

/// The results of one reply on a stream, for the two extreme ways in which its bytes can arrive. A stream can be split
/// anywhere, so the result of a read depends on chance unless both show the same state.
pub(crate) struct Extremes {
    /// The result if the reply arrives in the smallest pieces, and so ends where the pattern first matches.
    pub piecemeal: String,
    /// The result if the reply arrives all at once.
    pub at_once: String,
}

impl Match {
    /// The match of a request without a pattern.
    pub(crate) fn whole(text: &str) -> Match {
        Match { end: text.len(), groups: Values::new() }
    }

    /// The result of the reply: the group `value`, or else all of `searched`.
    pub(crate) fn result(&self, searched: &str) -> String {
        self.groups.get("value").map_or(searched, String::as_str).to_owned()
    }
}

impl ReplyPattern {
    pub(crate) fn as_str(&self) -> &str {
        self.template.as_str()
    }

    pub(crate) fn compile(&self, scope: Scope<'_>) -> Result<Cow<'_, Regex>, Diagnostic> {
        if let Some(regex) = self.constant.get() {
            return Ok(Cow::Borrowed(regex));
        }

        let source = self.template.try_fill(scope, regex_lite::escape)?;
        let regex = RegexBuilder::new(&source)
            .dot_matches_new_line(true)
            .build()
            .map_err(|error| Diagnostic::error("expected a regular expression").label(error.to_string()))?;
        if self.template.is_constant() {
            return Ok(Cow::Borrowed(self.constant.get_or_init(|| regex)));
        }
        Ok(Cow::Owned(regex))
    }

    /// The first match. A pattern that the values of its placeholders make invalid matches nothing.
    pub(crate) fn find(&self, text: &str, scope: Scope<'_>) -> Option<Match> {
        let regex = self.compile(scope).ok()?;
        let captures = search::captures(&regex, text)?;
        let mut groups = Values::new();
        for name in regex.capture_names().flatten() {
            let value = captures.name(name).map_or("", |found| found.as_str());
            groups.insert(name.to_owned(), value.to_owned());
        }
        Some(Match { end: captures.get(0)?.end(), groups })
    }

    /// Returns the [`Extremes`] of a complete reply, or `None` if the pattern does not match it.
    pub(crate) fn extremes(&self, reply: &str, scope: Scope<'_>) -> Option<Extremes> {
        let first = self.find_in_shortest_prefix(reply, scope)?;
        let piecemeal = first.result(&reply[..first.end]);
        let at_once = self.find(reply, scope).map_or(reply.to_owned(), |found| found.result(reply));
        Some(Extremes { piecemeal, at_once })
    }

    fn find_in_shortest_prefix(&self, reply: &str, scope: Scope<'_>) -> Option<Match> {
        for (offset, c) in reply.char_indices() {
            // The cost of trying each offset would grow with the square of the length, so the middle of a long reply is
            // split only after lines.
            let is_split = c == '\n' || offset < HEAD_BYTES || offset + TAIL_BYTES > reply.len();
            if is_split && let Some(found) = self.find(&reply[..offset + c.len_utf8()], scope) {
                return Some(found);
            }
        }
        self.find(reply, scope)
    }
}
