//! Regular expressions for replies.

use std::borrow::Cow;
use std::cell::OnceCell;

use regex_lite::{Regex, RegexBuilder};
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use crate::programs::base::search;
use crate::programs::base::template::{Scope, Template, Values};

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
    /// The offsets at which it begins and ends.
    pub start: usize,
    pub end: usize,
    /// The named groups. One that has not taken part in the match is empty.
    pub groups: Values,
}

impl Match {
    /// The match of a request without a pattern.
    pub(crate) fn whole(text: &str) -> Match {
        Match { start: 0, end: text.len(), groups: Values::new() }
    }

    /// The part of the reply that has the result.
    pub(crate) fn result(&self, judged: &str) -> String {
        self.groups.get("value").map_or(judged, String::as_str).to_owned()
    }
}

impl ReplyPattern {
    pub(crate) fn as_str(&self) -> &str {
        self.template.as_str()
    }

    /// Whether it has a group of this name.
    pub(crate) fn has_group(&self, name: &str) -> bool {
        ["(?<", "(?P<"].iter().any(|opening| self.as_str().contains(&format!("{opening}{name}>")))
    }

    pub(crate) fn compile(&self, scope: Scope<'_>) -> Result<Cow<'_, Regex>, Diagnostic> {
        if let Some(regex) = self.constant.get() {
            return Ok(Cow::Borrowed(regex));
        }
        let regex = RegexBuilder::new(&self.template.try_fill(scope, regex_lite::escape)?)
            .dot_matches_new_line(true)
            .build()
            .map_err(|error| Diagnostic::error("expected a regular expression").label(error.to_string()))?;
        Ok(if self.template.is_constant() {
            Cow::Borrowed(self.constant.get_or_init(|| regex))
        } else {
            Cow::Owned(regex)
        })
    }

    /// The first match. A pattern that the values of its placeholders make invalid matches nothing.
    pub(crate) fn find(&self, text: &str, scope: Scope<'_>) -> Option<Match> {
        let regex = self.compile(scope).ok()?;
        let captures = search::captures(&regex, text)?;
        let group = |name: &str| (name.to_owned(), captures.name(name).map_or("", |found| found.as_str()).to_owned());
        let (whole, groups) = (captures.get(0)?, regex.capture_names().flatten().map(group).collect());
        Some(Match { start: whole.start(), end: whole.end(), groups })
    }

    /// The results of a complete reply on a stream: if it is cut where the pattern first matches, and if it is not cut.
    /// They must agree, since a stream can be split anywhere, or with `by_lines` after any line.
    pub(crate) fn extremes(&self, reply: &str, by_lines: bool, scope: Scope<'_>) -> Option<[String; 2]> {
        // The cost of trying each offset would grow with the square of the length.
        let is_near_an_end = |at: usize| !by_lines && (at < 256 || at + 32 > reply.len());
        let ends = reply.char_indices().filter(|(at, c)| *c == '\n' || is_near_an_end(*at));
        let ends = ends.map(|(at, c)| at + c.len_utf8());
        let first = ends.chain([reply.len()]).find_map(|end| self.find(&reply[..end], scope))?;
        let whole = self.find(reply, scope).map_or(reply.to_owned(), |found| found.result(reply));
        Some([first.result(&reply[..first.end]), whole])
    }
}
