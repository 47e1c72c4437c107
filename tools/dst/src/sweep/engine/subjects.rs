//! Loads and validates the scenarios of a sweep.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Result;

use crate::base::build::Build;
use crate::base::command_line::DST;
use crate::base::exit::BadInput;
use crate::base::observer::Observer;
use crate::base::text;
use crate::catalog::executables::{self, Built};
use crate::catalog::registry::Registry;
use crate::catalog::scenarios::{self, Loaded, Scope};
use crate::catalog::shard_inputs::ShardInputs;
use crate::exec::subject::RunSubject;
use crate::sweep::canary;
use crate::sweep::definition::{Definition, Request};
use crate::sweep::results::SweepDirectory;

/// Shows the warnings of the first scenario that has any. A fault that never happens would otherwise leave nothing but
/// a passing sweep.
fn warn<'a>(scenarios: impl Iterator<Item = &'a Loaded<'a>>, observer: &dyn Observer) {
    let mut warnings = scenarios.map(|loaded| &loaded.warnings).filter(|it| !it.diagnostics().is_empty());
    if let Some(first) = warnings.next() {
        observer.say(&format!("{}\n", first.render(true)));
    }
    let more = warnings.count();
    if more > 0 {
        let more = text::count(more as u64, "more scenario");
        observer.say(&format!("`{DST} check` shows the warnings of {more}\n"));
    }
}

/// The scenarios that the options of a sweep name.
///
/// # Errors
///
/// If a scenario is wrong, or none can show a planted bug of the request.
pub(super) fn named<'a>(
    paths: &[PathBuf],
    request: &Request,
    registry: &'a Registry<'_>,
    observer: &dyn Observer,
) -> Result<Vec<RunSubject<'a>>> {
    let Request { planted, canaries, .. } = request;
    // The scenarios come first, because they may pass the command to a `dst` with further systems.
    let mut subjects = load(&scenarios::find(paths, Scope::Ordinary)?, request, registry)?;
    registry.check_planted(planted)?;
    registry.check_planted(canaries)?;
    let ordinary = subjects.iter().map(|subject| &subject.loaded).filter(|loaded| loaded.saved_run().is_none());
    warn(ordinary.clone(), observer);
    if request.seeds.is_some() && ordinary.clone().next().is_none() {
        observer.say(&format!("note: --seeds does not apply to a saved run; `{DST} retest` searches for its bug\n"));
    }
    for Loaded { scenario, replay, .. } in ordinary {
        if let Some(replay) = replay
            && planted.is_empty()
            && !replay.planted.is_empty()
        {
            let path = scenario.path();
            let flags =
                String::from_iter(replay.planted.iter().map(|name| format!(" --planted {}", text::quoted(name))));
            observer.say(&format!("a sweep ignores `[replay]` of {path}; for its planted bugs add{flags}\n"));
        }
    }

    // With `--planted`, only the scenarios whose systems have one of those bugs are swept.
    let all = subjects.len();
    subjects.retain(|subject| planted.is_empty() || subject.planted.iter().any(|name| planted.contains(name)));
    let not_planted = planted.iter().filter(|name| subjects.iter().all(|subject| !subject.planted.contains(name)));
    let without_scenario = canaries.iter().filter(|name| canary::subjects(name, &subjects).is_empty());
    if let Some(name) = not_planted.chain(without_scenario).next() {
        let has_it = registry.entries().iter().filter(|entry| entry.planted_info(name).is_some());
        let systems: Vec<&str> = has_it.map(|entry| entry.description.name.as_str()).collect();
        let help = if systems.is_empty() {
            "specify a planted bug, not a mutation".to_owned()
        } else {
            format!("it is a bug of {}; specify a scenario of that system", systems.join(" and of "))
        };
        return Err(BadInput::error(format!("none of these scenarios can trigger the planted bug `{name}`"), help));
    }
    if subjects.len() < all {
        let left_out = text::count((all - subjects.len()) as u64, "scenario");
        observer.say(&format!("{left_out} skipped: their systems do not have these planted bugs\n"));
    }
    Ok(subjects)
}

/// The files that programs use when this process continues a sweep that another process has defined.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Files {
    /// Those of this host.
    Host,
    /// The copies in the directory of the sweep.
    Copies,
}

/// The scenarios of a sweep that another process has defined.
///
/// # Errors
///
/// If this program, an executable or a scenario is not the one of the sweep.
pub(super) fn of<'a>(
    directory: &SweepDirectory,
    files: Files,
    registry: &'a Registry<'_>,
    observer: &dyn Observer,
) -> Result<Vec<RunSubject<'a>>> {
    let Definition { build, executables: expected, request, scenarios: swept } = &directory.definition;
    let sweep = directory.path.display();
    if request.is_of_tests {
        let title = format!("expected a sweep of scenario files, but `{sweep}` is one of `{DST} test`");
        return Err(BadInput::error(title, "to finish a shard or to write bundles, run that command again"));
    }
    if let Some(difference) = build.difference(&Build::this()) {
        let help = "use the executable that started the sweep, or build it from the same commit without changes";
        return Err(BadInput::error(format!("the sweep `{sweep}` belongs to a different build: {difference}"), help));
    }

    let help =
        format!("run this in the project's directory, with the scenarios of commit {}", directory.revision.commit);
    let paths: Vec<PathBuf> = swept.iter().map(|swept| swept.path.clone().into()).collect();
    if let Some(path) = paths.iter().find(|path| !path.is_file()) {
        return Err(BadInput::error(
            format!("expected the scenario `{}` of `{sweep}`, found none", path.display()),
            help,
        ));
    }
    // This comes first, because loading a scenario looks for its commands.
    if files == Files::Copies {
        let inputs = ShardInputs::open(&directory.path)?;
        inputs.check_copies()?;
        inputs.provide();
    }
    let subjects = load(&paths, request, registry)?;
    if let Some((swept, subject)) =
        swept.iter().zip(&subjects).find(|(swept, subject)| swept.hash != subject.loaded.hash())
    {
        let hashes = format!("expected the hash {}, found {}", swept.hash, subject.loaded.hash());
        return Err(BadInput::error(format!("`{}` is not the scenario of `{sweep}`: {hashes}", swept.path), help));
    }

    if files == Files::Copies {
        return Ok(subjects);
    }
    executables::adopt(expected);
    for (name, found) in executables(&subjects, observer)? {
        if let Some(Built { hash, .. }) = expected.get(&name).filter(|built| built.hash != found.hash) {
            let path = found.path.display();
            let hashes = format!("expected the hash {hash}, found {}", found.hash);
            let help = "give all machines the same file at the same path, or start a new sweep";
            return Err(BadInput::error(format!("`{path}` is not the executable of `{sweep}`: {hashes}"), help));
        }
    }
    Ok(subjects)
}

/// Builds or finds the executables of the scenarios' systems.
///
/// # Errors
///
/// If one cannot be built, found or loaded.
pub(super) fn executables(subjects: &[RunSubject<'_>], observer: &dyn Observer) -> Result<BTreeMap<String, Built>> {
    executables::identify(executables::prepare(subjects.iter().map(|subject| subject.loaded.entry.system), observer)?)
}

/// Loads scenarios with their planted bugs. Each gets the requested bugs that its system has, and a saved run also
/// those that it names.
fn load<'a>(paths: &[PathBuf], request: &Request, registry: &'a Registry<'_>) -> Result<Vec<RunSubject<'a>>> {
    let subject = |loaded: Loaded<'a>| {
        let mut planted = loaded.saved_run().map(|kept| kept.planted.clone()).unwrap_or_default();
        loaded.entry.check_planted(&planted)?;
        let mut requested = loaded.entry.planted(&request.planted);
        requested.retain(|name| !planted.contains(name));
        planted.extend(requested);
        Ok(RunSubject { loaded, planted })
    };
    scenarios::load(paths, registry)?.into_iter().map(subject).collect()
}
