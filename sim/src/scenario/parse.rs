//! From a text to a [`Plan`].
//!
//! The text is parsed once, into a tree in which each key and value has its span. A plan starts from a copy of that tree: draws are
//! resolved, disabled entries are removed, and the result is deserialized and validated. A file without draws is planned only once.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::draw::{self, Choices};
use super::error::{Diagnostic, ScenarioError};
use super::plan::{FaultRule, Plan, WorkloadTable};
use super::recovery::{Recovery, Suppressed};
use super::source::Source;
use super::{entries, locate, paths, rules, translate};
use crate::base::document::{self, ErrorKind, ReadError, Table};

/// The text of a scenario, right or not.
#[derive(Clone, Debug)]
pub struct Draft {
    source: Source,
    tree: Arc<Table>,
    /// Why the file could not be read or parsed.
    problems: Arc<[Diagnostic]>,
}

/// What one look at a draft found.
pub(super) struct Reading {
    /// What could be read, if anything made sense. It may be wrong if there are problems.
    pub plan: Option<Plan>,
    /// All that is wrong.
    pub problems: Vec<Diagnostic>,
    /// What is not known because of that.
    pub suppressed: Suppressed,
    /// How many alternatives there are to probe.
    pub widest: usize,
}

/// How often to look at a file before it is called right. Only a `one_of` with more alternatives has some that are not
/// read until a seed draws them.
pub(super) const MOST_PROBES: usize = 64;

impl Draft {
    /// This text.
    pub fn new(source: Source) -> Draft {
        let (tree, problems) = parse(source.text());
        Draft { source, tree: Arc::new(tree), problems: problems.into() }
    }

    /// Reads a scenario file. That it cannot be read is a problem that [`super::examine()`] reports.
    pub fn load(path: &Path) -> Draft {
        let (source, problems) = Source::read(path);
        if problems.is_empty() {
            Draft::new(source)
        } else {
            Draft { source, tree: Arc::default(), problems: problems.into() }
        }
    }

    /// The name of the system that it is about, and where it stands, if that much can be read.
    pub fn system(&self) -> Option<(String, Range<usize>)> {
        let name = self.tree.get("system")?.get_ref().get("name")?;
        Some((name.get_ref().as_str()?.to_owned(), name.span()))
    }

    /// The file.
    pub fn source(&self) -> &Source {
        &self.source
    }

    pub(super) fn error(&self, problems: Vec<Diagnostic>) -> ScenarioError {
        ScenarioError::new(self.source.clone(), problems)
    }

    /// Makes the choices, and reads on after each mistake.
    pub(super) fn read(&self, choices: Choices) -> Reading {
        if !self.problems.is_empty() {
            return Reading {
                plan: None,
                problems: self.problems.to_vec(),
                suppressed: Suppressed::default(),
                widest: 1,
            };
        }
        let mut tree = Table::clone(&self.tree);
        let draws = draw::resolve(&mut tree, choices);
        let mut recovery = Recovery::default();
        recovery.remove_draws(&mut tree, draws.problems);
        let phases = entries::phases(&tree);
        recovery.problems.extend(entries::remove_disabled(&mut tree));
        let plan = recovery.read(&mut tree).map(|plan| Plan { draws: draws.made, phases, ..plan });
        let Recovery { mut problems, suppressed, .. } = recovery;
        if let Some(plan) = &plan {
            problems.extend(
                rules::problems(plan, &tree, &suppressed).into_iter().filter(|problem| !suppressed.hides(problem)),
            );
        }
        Reading { plan, problems, suppressed, widest: draws.widest }
    }

    /// The tree of the text, before any draw.
    pub(super) fn tree(&self) -> &Table {
        &self.tree
    }

    /// Locates an error of the table at `span` by its path. Systems read their tables without spans.
    pub(super) fn in_table(&self, span: Range<usize>, error: &ReadError) -> Diagnostic {
        let place = locate::table_at(&self.tree, &span).and_then(|table| {
            let key =
                paths::key_span(table, &error.path).filter(|_| matches!(*error.kind, ErrorKind::UnknownKey { .. }));
            // A path into a drawn value leads only as far as the draw.
            let mut prefixes = (1..=error.path.len()).rev().map(|len| &error.path[..len]);
            key.or_else(|| prefixes.find_map(|path| paths::value(table, path)).map(toml::Spanned::span))
        });
        translate::diagnostic(error).at(place.unwrap_or(span))
    }
}

/// The tree of a text, and why the text is no TOML.
fn parse(text: &str) -> (Table, Vec<Diagnostic>) {
    let (tree, errors) = document::parse(text);
    let mut lines = BTreeSet::new();
    let mut problems: Vec<Diagnostic> = errors.iter().map(translate::syntax).collect();
    problems.retain(|problem| {
        let start = problem.span.as_ref().map_or(0, |span| span.start);
        // What follows on the same line is the parser finding its way back.
        lines.insert(text.as_bytes()[..start.min(text.len())].iter().filter(|&&b| b == b'\n').count())
    });
    (tree, problems)
}

/// A scenario whose form is right. Cheap to clone and to share among threads.
#[derive(Clone, Debug)]
pub struct Scenario {
    draft: Draft,
    system: Arc<str>,
    description: Arc<str>,
    /// The plan of every seed, if the file has no draws.
    fixed: Option<Arc<Plan>>,
}

impl Scenario {
    /// Parses the text of a scenario; `path` is what errors call it.
    ///
    /// # Errors
    ///
    /// Everything that is wrong whatever the seed: text that is no TOML, unknown keys, values of the wrong kind in any
    /// alternative of any draw, rules that contradict themselves. Names that only the system knows are for
    /// [`super::check()`].
    pub fn parse(path: &str, source: &str) -> Result<Scenario, ScenarioError> {
        Scenario::of(&Draft::new(Source::new(path, source)))
    }

    /// Reads a scenario file.
    ///
    /// # Errors
    ///
    /// As [`Scenario::parse`], and if the file cannot be read.
    pub fn load(path: &Path) -> Result<Scenario, ScenarioError> {
        Scenario::of(&Draft::load(path))
    }

    /// Looks at a draft often enough to have seen every alternative.
    pub(super) fn of(draft: &Draft) -> Result<Scenario, ScenarioError> {
        let first = draft.read(Choices::Probe(0));
        let mut findings = Findings::default();
        findings.add(first.problems);
        for probe in 1..first.widest.min(MOST_PROBES) {
            findings.add(draft.read(Choices::Probe(probe)).problems);
        }
        match first.plan {
            Some(plan) if findings.all.is_empty() => Ok(Scenario::validated(draft, plan)),
            _ => Err(draft.error(findings.all)),
        }
    }

    /// The scenario of a draft that has nothing wrong.
    pub(super) fn validated(draft: &Draft, plan: Plan) -> Scenario {
        Scenario {
            system: plan.system_name().into(),
            description: plan.description.as_str().into(),
            fixed: plan.draws.is_empty().then(|| Arc::new(plan)),
            draft: draft.clone(),
        }
    }

    /// The scenario as it is with a seed: every draw made, every value typed. What its system suggests where it says nothing
    /// is not in it yet: see [`Plan::with_suggested`].
    ///
    /// # Errors
    ///
    /// If what the seed drew does not go together, such as a range whose ends are drawn apart.
    pub fn plan(&self, seed: u64) -> Result<Plan, ScenarioError> {
        if let Some(plan) = &self.fixed {
            return Ok(Plan::clone(plan));
        }
        let reading = self.draft.read(Choices::Seed(seed));
        match reading.plan {
            Some(plan) if reading.problems.is_empty() => Ok(plan),
            _ => Err(self.error(reading.problems)),
        }
    }

    /// The name of the system that it is about.
    pub fn system(&self) -> &str {
        &self.system
    }

    /// What it is about, in its own words.
    pub fn description(&self) -> &str {
        &self.description
    }

    /// The file, as errors call it.
    pub fn path(&self) -> &str {
        self.draft.source.path()
    }

    /// The text of the file.
    pub fn source(&self) -> &str {
        self.draft.source.text()
    }

    /// Its text, as it can be examined.
    pub fn draft(&self) -> &Draft {
        &self.draft
    }

    /// What the system found wrong with its parameters, with a caret.
    pub fn system_error(&self, plan: &Plan, error: &ReadError) -> ScenarioError {
        self.error(vec![self.draft.in_table(plan.system.span(), error)])
    }

    /// What the system found wrong with the arguments of a workload, with a caret.
    pub fn workload_error(&self, workload: &WorkloadTable, error: &ReadError) -> ScenarioError {
        self.error(vec![self.draft.in_table(args_span(workload), error)])
    }

    /// What the system found wrong with the parameters that a fault would give it, with a caret.
    pub fn action_error(&self, rule: &FaultRule, error: &ReadError) -> ScenarioError {
        self.error(vec![self.draft.in_table(rule.what.span(), error)])
    }

    pub(super) fn error(&self, problems: Vec<Diagnostic>) -> ScenarioError {
        self.draft.error(problems)
    }
}

/// Problems of several looks at one draft. What stands at one place is said once: drawn values make it read differently
/// each time.
#[derive(Default)]
pub(super) struct Findings {
    /// All so far.
    pub all: Vec<Diagnostic>,
}

impl Findings {
    /// Adds what another look found.
    pub fn add(&mut self, problems: Vec<Diagnostic>) {
        let known = |problem: &Diagnostic| match &problem.span {
            Some(span) => self.all.iter().any(|known| known.span.as_ref() == Some(span)),
            None => self.all.iter().any(|known| known.title == problem.title),
        };
        let new: Vec<Diagnostic> = problems.into_iter().filter(|problem| !known(problem)).collect();
        self.all.extend(new);
    }
}

/// Where the arguments of a workload stand.
pub(super) fn args_span(workload: &WorkloadTable) -> Range<usize> {
    workload.args.as_ref().map_or(workload.name.span(), toml::Spanned::span)
}
