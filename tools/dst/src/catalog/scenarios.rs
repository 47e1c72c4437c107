//! Finds scenario files, reads them, and validates them against their systems.
//!
//! A [`Draft`] is the text of a file, merged with the files that it extends. *Examining* a draft collects its errors
//! and warnings, and *loading* it gives a scenario that can be run, unless there are errors.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use seedbed::host::DynExecutable;
use seedbed::host::image::image_named;
use seedbed::scenario::{Diagnostic, Draft, Replay, ScenarioError, suggest};
use seedbed::system::Description;
use seedbed::tally::Expectations;
use seedbed::{DynSystem, Scenario};
use twox_hash::XxHash3_128;

use crate::base::command_line::DST;
use crate::base::exit::{BadInput, BadScenarios};
use crate::catalog::executables::{MissingMount, SUPPORTED_HOSTS, help_to_install, missing_mount};
use crate::catalog::inputs;
use crate::catalog::omitted;
use crate::catalog::presets::presets;
use crate::catalog::programs;
use crate::catalog::registry::{Entry, Registry};
use crate::catalog::spin_loops;

/// The default directory of scenarios.
pub(crate) const DIRECTORY: &str = "scenarios";

/// The name of directories with scenarios whose runs are large.
const LARGE: &str = "large";

/// A subdirectory that has a file of this name is left out, unless the command line names it.
const IGNORE: &str = ".dst-ignore";

/// Which of the scenarios below a directory to include.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All scenarios.
    All,
    /// The scenarios outside subdirectories named `large`.
    Ordinary,
}

/// The path of a system's scenario `name`, relative to the directory that contains [`DIRECTORY`].
pub(crate) fn path_of(system: &str, name: &str) -> PathBuf {
    Path::new(DIRECTORY).join(system).join(format!("{name}.toml"))
}

/// Whether the system has a directory of scenarios here.
pub(crate) fn has_directory(system: &str) -> bool {
    Path::new(DIRECTORY).join(system).is_dir()
}

/// A scenario that can be run.
#[derive(Clone)]
pub struct Loaded<'a> {
    /// The file.
    pub scenario: Scenario,
    /// The system under test.
    pub entry: &'a Entry<'a>,
    /// The `[replay]` table.
    pub replay: Option<Replay>,
    /// The table `[inputs]`.
    pub inputs: BTreeMap<String, String>,
    /// The `[expect]` table, with its implied bounds.
    pub expect: seedbed::scenario::Expect,
    /// What the file expects of a sweep.
    pub expectations: Expectations,
    /// Warnings about settings that can have no effect.
    pub warnings: ScenarioError,
}

impl Loaded<'_> {
    /// The plan that the run of a seed follows.
    ///
    /// # Errors
    ///
    /// If the values that the seed draws contradict each other.
    pub(crate) fn plan(&self, seed: u64) -> Result<seedbed::scenario::Plan, ScenarioError> {
        self.scenario.plan_for(self.entry.system, &self.entry.description, seed)
    }

    /// The `[replay]` table, if the file is a frozen run.
    pub fn frozen(&self) -> Option<&Replay> {
        self.replay.as_ref().filter(|replay| replay.frozen.is_some())
    }

    /// The `[replay]` table, if the file is a [saved run](crate::catalog::saved).
    pub(crate) fn saved_run(&self) -> Option<&Replay> {
        self.replay.as_ref().filter(|replay| replay.is_saved_run())
    }

    /// The `[replay]` table, if the file is a regression scenario.
    pub fn regression(&self) -> Option<&Replay> {
        self.replay.as_ref().filter(|replay| replay.is_regression())
    }

    /// The seed of a saved run, which is the only one that a sweep runs unless the file is a regression scenario.
    pub(crate) fn only_seed(&self) -> Option<u64> {
        self.saved_run().map(|replay| replay.seed)
    }

    /// See [`hash_of`].
    pub(crate) fn hash(&self) -> String {
        hash_of(&self.scenario)
    }
}

/// Identifies the version of a scenario: XXH3-128 of its text, with its bases and included files, in hexadecimal.
pub(crate) fn hash_of(scenario: &Scenario) -> String {
    format!("{:032x}", XxHash3_128::oneshot(scenario.source().as_bytes()))
}

/// Expands the paths of a command line into a sorted list of distinct scenario files. A directory stands for all
/// `*.toml` files below it, and an empty list stands for [`DIRECTORY`].
///
/// # Errors
///
/// If something is not there, a directory holds no scenario, or it cannot be read.
pub(crate) fn find(named: &[PathBuf], scope: Scope) -> Result<Vec<PathBuf>> {
    let default = [PathBuf::from(DIRECTORY)];
    let mut found = BTreeSet::new();
    let paths = if named.is_empty() { &default } else { named };
    for path in paths {
        // Remove a leading `./`, so that `./scenarios` and `scenarios` give the same paths.
        let path = path.strip_prefix(".").ok().filter(|rest| !rest.as_os_str().is_empty()).unwrap_or(path);
        if path.is_dir() {
            let before = found.len();
            walk(path, scope, &mut found)?;
            // If several paths are named, it is enough that one of them has a scenario.
            if found.len() == before && named.len() < 2 {
                let title = format!("there are no scenarios in the directory `{}`", path.display());
                return Err(BadInput::error(title, help_if_none()));
            }
        } else if path.exists() {
            found.insert(path.to_owned());
        } else if named.is_empty() {
            let help = format!(
                "specify a scenario file or directory, or create a scenario, for example with `{DST} new \
                        scenario etcd NAME`; to run existing Rust or Go tests, use `{DST} test`"
            );
            return Err(BadInput::error(format!("there is no directory `{DIRECTORY}` here"), help));
        } else {
            let title = format!("no such scenario or directory: `{}`", path.display());
            return Err(BadInput::error(title, format!("`{DST} list scenarios` lists all scenarios")));
        }
    }
    if found.is_empty() {
        return Err(BadInput::error("there are no scenarios in these directories", help_if_none()));
    }
    Ok(found.into_iter().collect())
}

fn help_if_none() -> String {
    format!("a scenario is a file whose name ends in `.toml`; create one with `{DST} new scenario`")
}

/// The files of the regression scenarios in the corpus of the project, each with its text.
///
/// # Errors
///
/// If the corpus cannot be read.
pub fn regressions() -> Result<Vec<(PathBuf, String)>> {
    let corpus = Path::new(Replay::CORPUS);
    let mut files = BTreeSet::new();
    if corpus.is_dir() {
        walk(corpus, Scope::All, &mut files)?;
    }
    let mut found = Vec::new();
    for file in files {
        let text = crate::base::files::read_text(&file)?;
        found.extend(super::saved::file::has_seeds(&text).then_some((file, text)));
    }
    Ok(found)
}

/// Whether [`DIRECTORY`] is here and has a scenario.
///
/// # Errors
///
/// If the directory is unreadable.
pub(crate) fn are_here() -> Result<bool> {
    let directory = Path::new(DIRECTORY);
    let mut found = BTreeSet::new();
    if directory.is_dir() {
        walk(directory, Scope::All, &mut found)?;
    }
    Ok(!found.is_empty())
}

/// Adds the scenario files in and below a directory to `found`.
fn walk(directory: &Path, scope: Scope, found: &mut BTreeSet<PathBuf>) -> Result<()> {
    let enters = |path: &Path| {
        // Skip a bundle's copies of host files, whose names may end in `.toml` too.
        let has_copies = path.ends_with(inputs::FILES) && path.with_file_name(inputs::MANIFEST).exists();
        let is_out_of_scope = scope != Scope::All && path.file_name().is_some_and(|name| name == LARGE);
        !has_copies && !is_out_of_scope && !path.join(IGNORE).exists()
    };
    let files = seedbed::scenario::files_below(directory, &enters)
        .with_context(|| format!("cannot read the directory `{}`", directory.display()))?;
    found.extend(files.iter().map(|file| directory.join(file)));
    Ok(())
}

/// Reads a scenario file and its bases.
pub(crate) fn draft(path: &Path) -> Draft {
    // Another `dst` could not read it again, so it takes over before the system is known. A failure matters only if
    // that system turns out to be missing, and is reported then.
    if is_pipe(path) {
        let _ = omitted::prefer_all("this scenario");
    }
    Draft::load(path, presets())
}

/// Whether a file can be read only once.
fn is_pipe(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|file| !file.is_file() && !file.is_dir())
}

/// Reads a scenario file without validating it against its system.
///
/// # Errors
///
/// The errors that do not depend on the system.
pub(crate) fn read(path: &Path) -> Result<Scenario, ScenarioError> {
    Scenario::of(&draft(path))
}

/// Reads scenario files and validates each against its system.
///
/// # Errors
///
/// All errors of all files.
pub(crate) fn load<'a>(paths: &[PathBuf], registry: &'a Registry<'_>) -> Result<Vec<Loaded<'a>>, BadScenarios> {
    let mut errors = Vec::new();
    let mut loaded = Vec::new();
    for path in paths {
        match load_one(path, registry) {
            Ok(scenario) => loaded.push(scenario),
            Err(error) => errors.push(error),
        }
    }
    if errors.is_empty() { Ok(loaded) } else { Err(BadScenarios(errors)) }
}

/// Reads a scenario file and validates it against its system.
///
/// # Errors
///
/// All errors of the file.
pub fn load_one<'a>(path: &Path, registry: &'a Registry<'_>) -> Result<Loaded<'a>, ScenarioError> {
    load_draft(&draft(path), registry)
}

/// Reads a scenario file as if its `[system]` table named `system`.
///
/// # Errors
///
/// Everything that is wrong with it as a scenario of that system.
pub(crate) fn load_as<'a>(path: &Path, system: &str, registry: &'a Registry<'_>) -> Result<Loaded<'a>, ScenarioError> {
    let draft = draft(path);
    let Some((_, place)) = draft.system() else { return load_draft(&draft, registry) };
    load_draft(&Draft::new(draft.source().replacing(place, &format!("{system:?}"))), registry)
}

/// As [`load_one`], for a text that has been read.
pub fn load_draft<'a>(draft: &Draft, registry: &'a Registry<'_>) -> Result<Loaded<'a>, ScenarioError> {
    let Examined { entry, scenario, findings } = examine_draft(draft, registry, seedbed::scenario::examine_to_run);
    if findings.has_errors() {
        return Err(findings);
    }
    let Some(entry) = entry else { return Err(findings) };
    let Some(scenario) = scenario else { return Err(findings) };
    assemble(scenario, entry, findings)
}

/// Loads a text that was derived from a loaded scenario, and does not compare it with its system again. A frozen run
/// may have bounds on the counters of faults that it has lost, which would be errors in any other file.
pub fn load_derived<'a>(draft: &Draft, from: Loaded<'a>) -> Result<Loaded<'a>, ScenarioError> {
    assemble(Scenario::of(draft)?, from.entry, from.warnings)
}

fn assemble<'a>(
    scenario: Scenario,
    entry: &'a Entry<'a>,
    warnings: ScenarioError,
) -> Result<Loaded<'a>, ScenarioError> {
    // The tables that describe the whole sweep are taken from the plan of an arbitrary seed.
    let plan = scenario.plan(0)?;
    let expectations = Expectations::of(&plan);
    let expect = seedbed::scenario::Expect { sweep: plan.expect_sweep(), ..plan.expect };
    spin_loops::remember(plan.replay.iter().flat_map(|replay| &replay.spin_loops));
    Ok(Loaded { scenario, entry, replay: plan.replay, inputs: plan.inputs, expect, expectations, warnings })
}

/// The result of validating a scenario file.
pub(crate) struct Examined<'a> {
    /// The scenario's system, if it exists.
    pub entry: Option<&'a Entry<'a>>,
    /// The scenario, if nothing is wrong with its form.
    pub scenario: Option<Scenario>,
    /// All errors, or else all warnings.
    pub findings: ScenarioError,
}

/// Reads a scenario file and validates it against its system.
pub(crate) fn examine<'a>(path: &Path, registry: &'a Registry<'_>) -> Examined<'a> {
    examine_draft(&draft(path), registry, seedbed::scenario::examine)
}

/// Returns an error for each command of a scenario that this host cannot run. The first missing mount is reported only
/// if all commands exist, because a package that is not installed would cause both errors. Nothing is built.
fn check_host(draft: &Draft, system: &Description) -> Vec<Diagnostic> {
    let mut errors = Vec::new();
    for executable in &system.executables {
        if !executable.is_built() {
            errors.extend(check_command(executable.as_ref(), draft, system));
        }
    }
    if errors.is_empty()
        && let Some(MissingMount { path, title, help }) = missing_mount(system)
        && let Some(place) = locate(&path.to_string_lossy(), draft)
    {
        errors.push(Diagnostic::error(title).at(place).label("not found").help(help));
    }
    errors
}

/// Returns an error if an installed command or a container image cannot be run.
fn check_command(executable: &dyn DynExecutable, draft: &Draft, system: &Description) -> Option<Diagnostic> {
    let Err(error) = executable.prepare() else { return None };
    let image = image_named(executable.name());
    let place = locate(image.unwrap_or(executable.name()), draft)?;
    let help = if executable.runtime().check_host().is_err() {
        SUPPORTED_HOSTS.to_owned()
    } else if image.is_some() {
        "build, pull or save the image anew; a path begins with `/`, or with `.` for the working directory\n\
         to run a program of the host instead, replace `image` with `command`"
            .to_owned()
    } else {
        let general = "specify a command in PATH, or a path relative to the working directory";
        help_to_install(system).unwrap_or(general.to_owned())
    };
    Some(Diagnostic::error(error.to_string()).at(place).label("cannot run").help(help))
}

/// The place at which a scenario names a command or a mount, or else the place of its system's name.
fn locate(name: &str, draft: &Draft) -> Option<Range<usize>> {
    if let Some(place) = draft.place_of(name) {
        return Some(place);
    }
    // A mount may be written as "PATH:AT".
    if let Some(quote) = draft.source().text().find(&format!("\"{name}:")) {
        let start = quote + 1;
        return Some(start..start + name.len());
    }
    draft.system().map(|(_, place)| place)
}

/// The error for a system that this `dst` does not have. Another `dst` may take over instead.
fn missing_system(name: &str, draft: &Draft, registry: &Registry<'_>) -> Diagnostic {
    // The other `dst` must read the scenario again, which is impossible if it came from a pipe.
    if is_pipe(draft.source().path().as_ref()) && registry.is_built_in(name) && programs::are_delegated() {
        let error = Diagnostic::error("expected a scenario for programs in a regular file, found a pipe");
        return error.label("another executable must read it again").help("write the scenario to a file");
    }
    if registry.is_built_in(name)
        && let Err(BadInput { title, help }) = programs::require("this scenario")
    {
        return Diagnostic::error(title).label("this system runs programs").help(help.as_str());
    }
    if let Err(BadInput { title, help }) = omitted::prefer(name) {
        return Diagnostic::error(title).label("this system is built on demand").help(help.as_str());
    }
    let names = registry.names_on_demand().chain(programs::SYSTEMS);
    let help = omitted::help_for(name).unwrap_or_else(|| suggest(name, "systems", names));
    Diagnostic::error(format!("unknown system `{name}`")).label("no system has this name").help(help)
}

fn examine_draft<'a>(
    draft: &Draft,
    registry: &'a Registry<'_>,
    examine: fn(&Draft, Option<&dyn DynSystem>) -> seedbed::scenario::Examined,
) -> Examined<'a> {
    let entry = registry.of(draft);
    let seedbed::scenario::Examined { scenario, mut findings } = examine(draft, entry.map(|entry| entry.system));

    // The commands of a valid scenario must exist on this host, unless a bundle has copies of them.
    let is_in_bundle = || Path::new(draft.source().path()).with_file_name(inputs::MANIFEST).exists();
    if let Some(entry) = entry
        && registry.is_built_in(&entry.description.name)
        && !findings.has_errors()
        && !is_in_bundle()
    {
        let errors = check_host(draft, &entry.description);
        if !errors.is_empty() {
            findings = ScenarioError::new(draft.source().clone(), errors);
        }
    }

    if entry.is_none()
        && let Some((name, place)) = draft.system()
        && !name.is_empty()
    {
        let problem = missing_system(&name, draft, registry).at(place);
        let all = findings.diagnostics().iter().cloned().chain([problem]);
        findings = ScenarioError::new(draft.source().clone(), all.collect());
    }
    Examined { entry, scenario, findings }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "the tests make files")]
mod tests {
    use std::sync::Arc;

    use seedbed::scenario::Source;

    use super::*;

    #[test]
    fn large_scenarios_are_left_out_unless_they_are_named() {
        let directory = tempfile::tempdir().unwrap();
        let at = |path: &str| directory.path().join(path);
        for path in ["kv/crash.toml", "large/kv/many.toml"] {
            fs::create_dir_all(at(path).parent().unwrap()).unwrap();
            fs::write(at(path), "").unwrap();
        }
        let find = |path: &str, below| find(&[at(path)], below).unwrap();
        assert_eq!(find("", Scope::All), [at("kv/crash.toml"), at("large/kv/many.toml")]);
        assert_eq!(find("", Scope::Ordinary), [at("kv/crash.toml")]);
        assert_eq!(find("large", Scope::Ordinary), [at("large/kv/many.toml")]);
        assert_eq!(find("large/kv/many.toml", Scope::Ordinary), [at("large/kv/many.toml")]);
    }

    #[test]
    fn an_ignored_directory_is_left_out_unless_it_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let at = |path: &str| directory.path().join(path);
        fs::create_dir_all(at("servers/etcd")).unwrap();
        for path in ["crash.toml", "servers/etcd/crash.toml", "servers/.dst-ignore"] {
            fs::write(at(path), "").unwrap();
        }
        assert_eq!(find(&[at("")], Scope::All).unwrap(), [at("crash.toml")]);
        assert_eq!(find(&[at("servers")], Scope::All).unwrap(), [at("servers/etcd/crash.toml")]);
    }

    #[test]
    fn a_missing_command_or_mount_is_one_error_that_names_the_packages() {
        programs::provide(&program_systems::Plugin, &program_systems::Libraries);
        let draft = Draft::new(Source::new("s.toml", "[system]\nname = \"programs\"\n"));
        let mut system = Registry::new(&[]).of(&draft).unwrap().description.clone();
        system.packages = vec!["one".to_owned(), "two".to_owned()];
        system.mounts = vec!["/no/such/directory".into(), "/no/other/directory".into()];

        // At first only the mounts are missing. Once a command is missing too, it is reported in their place.
        for (command, title) in
            [(None, "cannot mount `/no/such/directory`"), (Some("no-such-command"), "no-such-command")]
        {
            if let Some(command) = command {
                system.executables.push(Arc::new(program_systems::program::Executable::installed(command)));
            }
            let error = ScenarioError::new(draft.source().clone(), check_host(&draft, &system)).to_string();
            assert!(error.contains(title), "{error}");
            assert_eq!(error.matches("install the packages of the scenario: one two").count(), 1, "{error}");
        }
    }
}
