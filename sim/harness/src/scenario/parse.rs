//! From a text to a [`Plan`].
//!
//! The text is parsed once, into a tree in which each key and value has its span. A plan starts from a copy of that
//! tree: draws are resolved, disabled entries are removed, and the result is deserialized and validated. A file without
//! draws and without a [swarm](super::swarm) is planned only once.
//!
//! A `Draft` is the parsed text, and a `Scenario` is a draft that has been validated. Since a draw can hide an error,
//! validation reads the draft in several *passes*: the n-th pass takes the n-th alternative of each `one_of`, and one
//! end of each range. The result of one pass, or of one seed, is a `Sample`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::compose::{Composed, Presets, compose};
use super::draw::{self, Choices};
use super::error::{Diagnostic, ScenarioError};
use super::fault_rule::FaultRule;
use super::fractions::Fractions;
use super::plan::{Plan, WorkloadTable};
use super::recovery::{Recovery, Suppressed};
use super::rules::MainLength;
use super::source::Source;
use super::swarm::{self, Generator};
use super::{entries, listed, locate, paths, rules, translate};
use crate::document::{self, ErrorKind, ReadError, Table};
use crate::system::{Description, DynSystem};

/// The parsed text of a scenario, which has not been validated yet.
#[derive(Clone, Debug)]
pub struct Draft {
    source: Source,
    tree: Arc<Table>,
    fractions: Arc<Fractions>,
    /// Why the file could not be read or parsed.
    problems: Arc<[Diagnostic]>,
    length: MainLength,
}

/// A draft with one choice for each draw.
pub(super) struct Sample {
    /// The plan of the readable parts. It may be invalid if there are problems.
    pub plan: Option<Plan>,
    /// All errors.
    pub problems: Vec<Diagnostic>,
    /// The parts that the errors made unreadable.
    pub suppressed: Suppressed,
    /// The largest number of alternatives of a draw, and thus the number of passes that cover them all.
    pub widest: usize,
}

/// The limit on validation passes. Later alternatives of a longer `one_of` are validated only when a seed draws them.
pub(super) const MAX_PASSES: usize = 64;

/// The number of validation passes with which a swarm reaches both ends of each range that the system declares.
const SWARM_PASSES: usize = 4;

impl Draft {
    /// Whether some seeds may have a rule with this name: the file has such an entry, or a swarm.
    pub(crate) fn may_have_rule(&self, name: &str) -> bool {
        let entries = self.tree().get("fault").and_then(|list| list.get_ref().as_array()).unwrap_or_default();
        let mut names = entries.iter().filter_map(|entry| entry.get_ref().get("name")?.get_ref().as_str());
        names.any(|other| other == name) || self.tree().contains_key("swarm")
    }

    /// Parses a text, and reads the files that it extends or includes. Errors are reported later, by
    /// [`super::examine()`].
    pub fn new(source: Source) -> Draft {
        Draft::compose(source, Path::new(""), &Presets::default())
    }

    /// Like [`Draft::new`], for a text that may extend one of the `presets`, and whose path is relative to `home`.
    pub fn compose(source: Source, home: &Path, presets: &Presets) -> Draft {
        let Composed { source, tree, problems } = compose(source, home, presets);
        Draft::of(source, tree, problems)
    }

    fn of(source: Source, tree: Table, problems: Vec<Diagnostic>) -> Draft {
        let fractions = Arc::default();
        Draft { source, tree: Arc::new(tree), fractions, problems: problems.into(), length: MainLength::Exact }
    }

    /// Reads and parses a scenario file, which may extend one of the `presets`. An unreadable file is reported later,
    /// by [`super::examine()`].
    pub fn load(path: &Path, presets: &Presets) -> Draft {
        let (source, problems) = Source::read(path);
        if problems.is_empty() {
            Draft::compose(source, Path::new(""), presets)
        } else {
            Draft::of(source, Table::new(), problems)
        }
    }

    /// The name of the system and its span, if the file has a readable one.
    pub fn system(&self) -> Option<(String, Range<usize>)> {
        let name = self.tree.get("system")?.get_ref().get("name")?;
        Some((name.get_ref().as_str()?.to_owned(), name.span()))
    }

    /// The span of the first string with this value.
    pub fn place_of(&self, text: &str) -> Option<Range<usize>> {
        locate::Places::of(&self.tree).first_from(0, locate::Item::Text(text))
    }

    /// The span of the value at a path of keys, if the file has it.
    pub(crate) fn span_of(&self, path: &[&str]) -> Option<Range<usize>> {
        locate::value_at(&self.tree, path).map(toml::Spanned::span)
    }

    /// The path and the text of the file.
    pub fn source(&self) -> &Source {
        &self.source
    }

    pub(crate) fn error(&self, problems: Vec<Diagnostic>) -> ScenarioError {
        ScenarioError::new(self.source.clone(), problems)
    }

    /// Returns the number of consecutive seeds that share a setup, which is at least 1.
    pub fn seeds_per_setup(&self) -> u64 {
        let written = locate::value_at(&self.tree, &["run", "seeds_per_setup"]);
        written.and_then(|value| document::from_value(value).ok()).unwrap_or(1).max(1)
    }

    /// Lists the values that the draws of the file can yield, by key path and in the form of [`Plan::draws`]. Of a range
    /// it has only the ends of `limits`, and it leaves out the faults. With the system, these are the values of
    /// [`Scenario::plan_for`].
    pub fn values_of_draws(&self, system: Option<&dyn DynSystem>) -> BTreeMap<String, BTreeSet<String>> {
        draw::values(self.fractions.apply(&self.tree, system))
    }

    /// Resolves the draws and reads the plan, recovering from each error. With a system, the plan also has its swarm
    /// and the workloads that it suggests.
    pub(super) fn read(&self, choices: Choices, system: Option<(&dyn DynSystem, &Description)>) -> Sample {
        if !self.problems.is_empty() {
            return Sample {
                plan: None,
                problems: self.problems.to_vec(),
                suppressed: Suppressed::default(),
                widest: 1,
            };
        }

        let mut tree = self.fractions.apply(&self.tree, system.map(|(system, _)| system)).clone();

        let choices = choices.sharing(self.seeds_per_setup());
        let mut draws = draw::resolve(&mut tree, choices);
        draws.problems.extend(self.check_seeds_per_setup());

        // Invalid parts are removed from the tree, so that the errors in the other parts are found too.
        let mut recovery = Recovery::default();
        recovery.remove_draws(&mut tree, draws.problems);

        // A disabled workload still keeps the system from suggesting one for its phase, so the phases are noted first.
        let mut phases = entries::phases(&tree);
        recovery.problems.extend(entries::remove_disabled(&mut tree));
        let listed = listed::take(&mut tree, &mut recovery.problems);

        // The swarm adds what the file leaves open.
        let mut faults_off = Vec::new();
        if let Some((system, description)) = system
            && let Some(mut swarm) = Generator::new(&mut tree, choices, self.length)
        {
            swarm.generate(system, description, &mut phases);
            draws.made.extend(swarm.made);
            faults_off = swarm.faults_off;
            draws.widest = draws.widest.max(SWARM_PASSES);
            recovery.problems.extend(swarm.problems);
        }

        // The finished tree is deserialized and validated. Errors that only follow from a removed part are suppressed.
        let plan = recovery.read(&mut tree).map(|plan| Plan { draws: draws.made, listed, faults_off, phases, ..plan });
        let Recovery { mut problems, suppressed, .. } = recovery;
        if let Some(plan) = &plan {
            let found = rules::problems(plan, &tree, &suppressed, self.length);
            problems.extend(found.into_iter().filter(|problem| !suppressed.hides(problem)));
        }
        let plan = match system {
            Some((_, description)) => plan.map(|plan| plan.with_suggested(description)),
            None => plan,
        };
        Sample { plan, problems, suppressed, widest: draws.widest }
    }

    /// Returns an error if `seeds_per_setup` is a draw.
    fn check_seeds_per_setup(&self) -> Option<Diagnostic> {
        let written = locate::value_at(&self.tree, &["run", "seeds_per_setup"]);
        let draw = written.filter(|value| value.get_ref().as_table().is_some())?;
        let problem = Diagnostic::error("expected a number for `seeds_per_setup`, found a table");
        Some(problem.at(draw.span()).help("it decides the other draws, so it cannot be drawn"))
    }

    /// The tree of the text, before any draw.
    pub(super) fn tree(&self) -> &Table {
        &self.tree
    }

    /// Locates an error of the table at `span` by its path. Systems read their tables without spans.
    pub(super) fn in_table(&self, span: Range<usize>, error: &ReadError) -> Diagnostic {
        let place = locate::table_at(&self.tree, &span).and_then(|table| span_of_error(table, error));
        translate::diagnostic(error).at(place.unwrap_or(span))
    }
}

/// A well-formed scenario. It is cheap to clone, and can be shared between threads.
#[derive(Clone, Debug)]
pub struct Scenario {
    draft: Draft,
    system: Arc<str>,
    description: Arc<str>,
    /// The plan of every seed, if the file has no draws.
    fixed: Option<Arc<Plan>>,
    /// How a seed settles the draws.
    choices: fn(u64) -> Choices,
}

impl Scenario {
    /// Parses the text of a scenario. `path` is the file name to show in errors, and the files that the text extends or
    /// includes are relative to it.
    ///
    /// # Errors
    ///
    /// Returns all errors that do not depend on the seed: invalid TOML, unknown keys, wrong types in any alternative of
    /// a draw, and contradictory rules. Names that the system defines are checked separately, by
    /// [`validate`](crate::run::validate).
    pub fn parse(path: &str, source: &str) -> Result<Scenario, ScenarioError> {
        Scenario::of(&Draft::new(Source::new(path, source)))
    }

    /// Like [`Scenario::parse`], for faults that last until a workload heals them.
    pub(crate) fn parse_open_ended(path: &str, source: &str) -> Result<Scenario, ScenarioError> {
        Scenario::of(&Draft { length: MainLength::UpperBound, ..Draft::new(Source::new(path, source)) })
    }

    /// Reads a scenario file. For one that extends a preset, use [`Draft::load`] and [`Scenario::of`].
    ///
    /// # Errors
    ///
    /// Fails like [`Scenario::parse`], or if the file cannot be read.
    pub fn load(path: &Path) -> Result<Scenario, ScenarioError> {
        Scenario::of(&Draft::load(path, &Presets::default()))
    }

    /// Validates a draft with every alternative of its draws.
    ///
    /// # Errors
    ///
    /// Fails like [`Scenario::parse`].
    pub fn of(draft: &Draft) -> Result<Scenario, ScenarioError> {
        let first = draft.read(Choices::Pass(0), None);
        let mut problems = DistinctProblems::default();
        problems.add(first.problems);
        for pass in 1..first.widest.min(MAX_PASSES) {
            problems.add(draft.read(Choices::Pass(pass), None).problems);
        }
        match first.plan {
            Some(plan) if problems.all.is_empty() => Ok(Scenario::validated(draft, plan)),
            _ => Err(draft.error(problems.all)),
        }
    }

    /// As [`Scenario::of`], for a draft that another process has validated. It reads only one alternative of each draw.
    #[doc(hidden)]
    pub fn of_valid(draft: &Draft) -> Result<Scenario, ScenarioError> {
        let Sample { plan, problems, .. } = draft.read(Choices::Pass(0), None);
        plan.map(|plan| Scenario::validated(draft, plan)).ok_or_else(|| draft.error(problems))
    }

    /// The scenario of a valid draft. `plan` is any of its plans, made without a system.
    pub(super) fn validated(draft: &Draft, plan: Plan) -> Scenario {
        if plan.swarm.is_some() {
            swarm::read_template();
        }
        Scenario {
            system: plan.system_name().into(),
            description: plan.description.as_str().into(),
            fixed: (plan.draws.is_empty() && plan.swarm.is_none()).then(|| Arc::new(plan)),
            draft: draft.clone(),
            choices: Choices::Seed,
        }
    }

    /// Makes the draws for a seed. The plan contains only what the file itself specifies, and a parameter or an
    /// argument that is drawn from `[0, 1]` is an integer whatever its type; see also [`Scenario::plan_for`].
    ///
    /// # Errors
    ///
    /// Fails if the drawn values contradict each other, as the separately drawn ends of a range can.
    pub fn plan(&self, seed: u64) -> Result<Plan, ScenarioError> {
        match &self.fixed {
            Some(plan) => Ok(Plan::clone(plan)),
            None => self.draw(seed, None),
        }
    }

    /// Returns the plan that a run with this seed follows. Unlike [`Scenario::plan`], it includes the workloads that
    /// the system suggests and, if the file has `[swarm]`, the generated swarm. `description` must be the description
    /// of `system`.
    ///
    /// # Errors
    ///
    /// Fails like [`Scenario::plan`].
    pub fn plan_for(
        &self,
        system: &dyn DynSystem,
        description: &Description,
        seed: u64,
    ) -> Result<Plan, ScenarioError> {
        match &self.fixed {
            Some(plan) => Ok(Plan::clone(plan).with_suggested(description)),
            None => self.draw(seed, Some((system, description))),
        }
    }

    fn draw(&self, seed: u64, system: Option<(&dyn DynSystem, &Description)>) -> Result<Plan, ScenarioError> {
        let Sample { plan, problems, .. } = self.draft.read((self.choices)(seed), system);
        match plan {
            Some(plan) if problems.is_empty() => Ok(plan),
            _ => Err(self.error(problems)),
        }
    }

    /// Returns this scenario with its draws pinned to their extremes, which ordinary seeds rarely combine.
    ///
    /// Each range yields one of its ends, except that the `every` of a fault is either at its low end or drawn as
    /// usual. Consecutive seeds cycle through four kinds of corner: the lowest values, the highest values, the most
    /// frequent and longest faults, and a random mix. In the first three, all entries are enabled. The text of the
    /// scenario does not change, so `dst` can repeat such a run only from a [frozen
    /// file](crate::RunOptions::freeze).
    #[must_use]
    pub fn corners(self) -> Scenario {
        Scenario { choices: Choices::Corner, fixed: None, ..self }
    }

    /// The name of the system under test.
    pub fn system(&self) -> &str {
        &self.system
    }

    /// The `description` of the file.
    pub fn description(&self) -> &str {
        &self.description
    }

    /// The path of the file, as shown in errors.
    pub fn path(&self) -> &str {
        self.draft.source.path()
    }

    /// The text of the scenario, which needs no other file.
    pub fn source(&self) -> &str {
        self.draft.source.text()
    }

    /// The draft, for [`super::examine()`].
    pub fn draft(&self) -> &Draft {
        &self.draft
    }

    /// Converts an error in the system's parameters into an error that points to its position in the file.
    pub fn system_error(&self, plan: &Plan, error: &ReadError) -> ScenarioError {
        self.error(vec![self.draft.in_table(plan.system.span(), error)])
    }

    /// Locates an error in the arguments of a workload.
    pub(crate) fn workload_error(&self, workload: &WorkloadTable, error: &ReadError) -> ScenarioError {
        self.error(vec![self.draft.in_table(args_span(workload), error)])
    }

    /// Locates an error in the parameters or arguments of a fault.
    pub(crate) fn action_error(&self, rule: &FaultRule, error: &ReadError) -> ScenarioError {
        self.error(vec![self.draft.in_table(rule.what.span(), error)])
    }

    pub(crate) fn error(&self, problems: Vec<Diagnostic>) -> ScenarioError {
        self.draft.error(problems)
    }
}

/// The problems of several samples of a draft. Each span is reported once, because drawn values vary the message.
#[derive(Default)]
pub(super) struct DistinctProblems {
    /// The problems so far.
    pub all: Vec<Diagnostic>,
}

impl DistinctProblems {
    /// Adds the problems of another sample.
    pub(super) fn add(&mut self, problems: Vec<Diagnostic>) {
        let spans = self.all.iter().filter_map(|known| known.span.as_ref());
        let spans = BTreeSet::from_iter(spans.map(|span| (span.start, span.end)));
        let known = |problem: &Diagnostic| match &problem.span {
            Some(span) => spans.contains(&(span.start, span.end)),
            None => self.all.iter().any(|known| known.title == problem.title),
        };
        let new: Vec<Diagnostic> = problems.into_iter().filter(|problem| !known(problem)).collect();
        self.all.extend(new);
    }
}

/// The span of a workload's arguments, or else of its name.
pub(super) fn args_span(workload: &WorkloadTable) -> Range<usize> {
    workload.args.as_ref().map_or(workload.name.span(), toml::Spanned::span)
}

/// The span of the key or the value in `table` that an error is about.
fn span_of_error(table: &Table, error: &ReadError) -> Option<Range<usize>> {
    if matches!(*error.kind, ErrorKind::UnknownKey { .. })
        && let Some(key) = paths::key_span(table, &error.path)
    {
        return Some(key);
    }
    // A path into a drawn value leads only as far as the draw.
    let mut prefixes = (1..=error.path.len()).rev().map(|len| &error.path[..len]);
    prefixes.find_map(|path| paths::value(table, path)).map(toml::Spanned::span)
}
