//! The diagnostics of a scenario file, and their rendering.
//!
//! A [`ScenarioError`] holds a file and every problem that was found in it. It prints each problem as rustc does, with
//! a title, `path:line:column`, an excerpt with a caret, and a help line.

use std::fmt;
use std::ops::Range;

use annotate_snippets::renderer::DEFAULT_TERM_WIDTH;
use annotate_snippets::{AnnotationKind, Group, Level as Style, Origin, Renderer, Snippet};
use check::sort;
pub(super) use seedbed_core::base::{Diagnostic, Level};
use serde::{Deserialize, Serialize};

use super::source::Source;

/// The numbers of problems that get an excerpt on a terminal, and of further ones that get a line. A file of the wrong
/// kind has a problem in each of its lines.
const MAX_EXCERPTS: usize = 5;
const MAX_LINES: usize = 15;

/// A position in a file. Lines and columns count from one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    /// The path of the file.
    pub path: &'a str,
    /// The line, or `None` for the file as a whole.
    pub line: Option<usize>,
    /// The column, counted in characters.
    pub column: Option<usize>,
}

/// All errors and warnings of a scenario.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScenarioError {
    diagnostics: Vec<Diagnostic>,
    source: Source,
}

impl ScenarioError {
    /// Creates an error from the problems of a file. They are sorted by position, and duplicates are removed.
    pub fn new(source: Source, mut diagnostics: Vec<Diagnostic>) -> ScenarioError {
        let start = |diagnostic: &Diagnostic| diagnostic.span.as_ref().map_or(0, |span| span.start);
        sort::by_key(&mut diagnostics, start);
        let mut unique: Vec<Diagnostic> = Vec::with_capacity(diagnostics.len());
        for diagnostic in diagnostics {
            let mut at_same_place = unique.iter().rev().take_while(|earlier| start(earlier) == start(&diagnostic));
            if at_same_place.all(|earlier| *earlier != diagnostic) {
                unique.push(diagnostic);
            }
        }
        ScenarioError { diagnostics: unique, source }
    }

    /// Whether at least one problem is an error rather than a warning.
    pub fn has_errors(&self) -> bool {
        self.count(Level::Error) > 0
    }

    /// The number of problems with this severity.
    pub fn count(&self, level: Level) -> usize {
        self.diagnostics.iter().filter(|diagnostic| diagnostic.level == level).count()
    }

    /// The path of the scenario file.
    pub fn path(&self) -> &str {
        self.source.path()
    }

    /// The position of a problem, which may be in a file that the scenario extends.
    pub fn place(&self, diagnostic: &Diagnostic) -> Place<'_> {
        let Some(span) = &diagnostic.span else { return Place { path: self.path(), line: None, column: None } };
        let (file, span) = self.source.locate(span);
        let before = &file.text()[..within(file.text(), &span).start];
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        Place {
            path: file.path(),
            line: Some(file.line_at(before.len())),
            column: Some(before[line_start..].chars().count() + 1),
        }
    }

    /// The problems, in the order in which they appear in the file.
    pub fn diagnostics(&self) -> &[Diagnostic] {
        &self.diagnostics
    }

    /// Renders all problems for a terminal, with or without colour.
    pub fn render(&self, color: bool) -> String {
        self.render_with_excerpts(&self.diagnostics, color, None)
    }

    /// Like [`ScenarioError::render`], but for one screen of the given width. Only the first problems have excerpts.
    pub fn render_within(&self, color: bool, columns: Option<usize>) -> String {
        let (first, rest) = self.diagnostics.split_at(self.diagnostics.len().min(MAX_EXCERPTS));
        let mut text = self.render_with_excerpts(first, color, columns);
        if !rest.is_empty() {
            text += &format!("\n\nand {} more:", rest.len());
        }
        for diagnostic in rest.iter().take(MAX_LINES) {
            let Place { path, line, .. } = self.place(diagnostic);
            let line = line.map_or(String::new(), |line| format!(":{line}"));
            text += &format!("\n  {path}{line}: {}", diagnostic.title);
        }
        if rest.len() > MAX_LINES {
            text += "\n  ...";
        }
        text
    }

    fn render_with_excerpts(&self, diagnostics: &[Diagnostic], color: bool, columns: Option<usize>) -> String {
        let renderer = if color { Renderer::styled() } else { Renderer::plain() };
        let renderer = renderer.term_width(columns.unwrap_or(DEFAULT_TERM_WIDTH));
        let reports = Vec::from_iter(diagnostics.iter().map(|diagnostic| renderer.render(&[self.group(diagnostic)])));
        reports.join("\n\n")
    }

    fn group<'a>(&'a self, diagnostic: &'a Diagnostic) -> Group<'a> {
        let level = match diagnostic.level {
            Level::Error => Style::ERROR,
            Level::Warning => Style::WARNING,
        };
        let group = Group::with_title(level.primary_title(diagnostic.title.as_str()));
        let group = match &diagnostic.span {
            Some(span) => {
                let (file, span) = self.source.locate(span);
                let mut annotation = AnnotationKind::Primary.span(within(file.text(), &span));
                if !diagnostic.label.is_empty() {
                    annotation = annotation.label(diagnostic.label.as_str());
                }
                group.element(Snippet::source(file.text()).path(file.path()).annotation(annotation))
            }
            None => group.element(Origin::path(self.path())),
        };
        match &diagnostic.help {
            Some(help) => group.element(Style::HELP.message(help.as_str())),
            None => group,
        }
    }
}

/// The span, moved to the nearest whole characters of the text.
fn within(text: &str, span: &Range<usize>) -> Range<usize> {
    let start = text.floor_char_boundary(span.start);
    start..text.ceil_char_boundary(span.end).max(start)
}

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(false))
    }
}

impl std::error::Error for ScenarioError {}

/// Returns the help text for an unknown name: the likely intended spelling, and all names in `known`. `what`
/// introduces the list.
pub fn suggest<'a>(name: &str, what: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let mut known: Vec<&str> = known.into_iter().collect();
    if known.is_empty() {
        return format!("there are no {what}");
    }
    let nearest = nearest(name, &known);
    sort::ascending(&mut known);
    known.dedup();
    let names = known.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
    match nearest {
        Some(nearest) => format!("did you mean `{nearest}`? {what}: {names}"),
        None => format!("{what}: {names}"),
    }
}

/// Like [`suggest`], for lists that can have hundreds of names. Of a long list it shows only the closest names,
/// followed by `others`, which says where to find the rest.
pub fn suggest_closest<'a>(name: &str, what: &str, known: impl IntoIterator<Item = &'a str>, others: &str) -> String {
    /// Longer lists are hard to read.
    const MAX_COMPLETE: usize = 24;
    const CLOSEST: usize = 8;
    let mut known: Vec<&str> = known.into_iter().collect();
    sort::ascending(&mut known);
    known.dedup();
    if known.len() <= MAX_COMPLETE {
        return suggest(name, what, known);
    }
    let more = known.len() - CLOSEST;
    sort::by_key(&mut known, |known| strsim::damerau_levenshtein(name, known));
    known.truncate(CLOSEST);
    format!("{} and {more} more; {others}", suggest(name, what, known))
}

/// The known name of which `name` is probably a misspelling.
pub(super) fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    // A third of the letters may be wrong: enough for a typo, too few for another word.
    let allowed = (name.chars().count() / 3).max(1);
    let distance = |known: &&str| strsim::damerau_levenshtein(name, known);
    known.iter().copied().min_by_key(distance).filter(|known| distance(known) <= allowed)
}
