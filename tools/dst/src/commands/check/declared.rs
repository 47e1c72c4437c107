//! Validates the declarations of systems: each oracle and scenario that a planted bug names must exist.

use std::collections::BTreeSet;
use std::path::Path;

use check::sort;
use seedbed::probe::{PROBES, Probe, ProbeKind};
use seedbed::scenario::{Diagnostic, ScenarioError, Source, suggest};
use seedbed::system::PlantedInfo;

use crate::base::command_line::DST;
use crate::catalog::registry::{Entry, Registry};
use crate::catalog::{omitted, scenarios};

/// The errors of each system that has any.
pub(crate) fn errors(registry: &Registry<'_>) -> Vec<ScenarioError> {
    registry.entries().iter().filter_map(of_system).chain(of_sites(registry)).collect()
}

/// Reports the `planted!` sites that nothing can enable, because no system declares a bug of their name.
///
/// A crate is skipped if none of its sites is declared, because its systems then belong to another program.
fn of_sites(registry: &Registry<'_>) -> Option<ScenarioError> {
    // A system that was left out may declare the other bugs of a shared library.
    if !omitted::names().is_empty() {
        return None;
    }
    let declared = registry.entries().iter().flat_map(|entry| &entry.description.planted);
    let problems = undeclared(&PROBES, &declared.map(|bug| bug.name.as_str()).collect::<Vec<_>>());
    (!problems.is_empty()).then(|| ScenarioError::new(Source::new("planted bugs", ""), problems))
}

fn undeclared(probes: &[Probe], declared: &[&str]) -> Vec<Diagnostic> {
    let crate_of = |site: &Probe| site.module.split("::").next().unwrap_or_default();
    let (known, unknown): (Vec<&Probe>, Vec<&Probe>) =
        probes.iter().filter(|site| site.kind == ProbeKind::Planted).partition(|site| declared.contains(&site.name));
    let here: BTreeSet<&str> = known.into_iter().map(crate_of).collect();
    let mut wrong: Vec<&Probe> = unknown.into_iter().filter(|site| here.contains(crate_of(site))).collect();
    sort::by_key(&mut wrong, |site| (site.file, site.line));
    let problem = |Probe { name, file, line, .. }: &Probe| {
        let title = format!("no system declares the planted bug `{name}` at {file}:{line}");
        Diagnostic::error(title).help(suggest(name, "planted bugs", declared.iter().copied()))
    };
    wrong.into_iter().map(problem).collect()
}

fn of_system(entry: &Entry<'_>) -> Option<ScenarioError> {
    let description = &entry.description;
    let mut problems: Vec<Diagnostic> = description.errors().into_iter().map(Diagnostic::error).collect();
    // The scenarios are checked only if this project has some for the system. They are not checked in an installed
    // `dst`, which runs in other projects, where a directory such as `scenarios/kv` is unrelated to its systems.
    if scenarios::has_directory(&description.name) && DST.is_alias() {
        problems.extend(description.planted.iter().flat_map(|bug| scenarios_of(bug, &description.name)));
    }
    let name = format!("system {}", description.name);
    (!problems.is_empty()).then(|| ScenarioError::new(Source::new(&name, ""), problems))
}

/// Reports the scenarios in a bug's `found_by` that do not exist, or that belong to another system.
fn scenarios_of(bug: &PlantedInfo, system: &str) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    for search in &bug.found_by {
        let path = scenarios::path_of(system, &search.scenario);
        let shown = path.display();
        let bug = &bug.name;
        if !path.is_file() {
            let there = names_beside(&path);
            let help = suggest(&search.scenario, "scenarios there", there.iter().map(String::as_str));
            let title = format!("the scenario `{shown}`, which finds the planted bug `{bug}`, does not exist");
            problems.push(Diagnostic::error(title).help(help));
        } else if let Ok(scenario) = scenarios::read(&path)
            && scenario.system() != system
        {
            let of = scenario.system();
            let title = format!("the planted bug `{bug}` of `{system}` is found by `{shown}`, a scenario of `{of}`");
            problems.push(Diagnostic::error(title));
        }
    }
    problems
}

/// The names of the scenarios in the directory of that file.
fn names_beside(path: &Path) -> Vec<String> {
    let files = path.parent().and_then(|directory| std::fs::read_dir(directory).ok()).into_iter().flatten().flatten();
    let stems = files.filter_map(|file| Some(file.path().file_stem()?.to_str()?.to_owned()));
    stems.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_planted_line_without_a_declared_bug_is_an_error_in_a_crate_that_declares_others() {
        let site = |kind, name, module, line| Probe { kind, name, module, file: "x.rs", line };
        let probes = [
            site(ProbeKind::Planted, "kv.stale", "ours::kv", 3),
            site(ProbeKind::Planted, "kv.stael", "ours::server", 2),
            site(ProbeKind::Failpoint, "kv.slow", "ours::server", 1),
            site(ProbeKind::Planted, "other.bug", "theirs", 7),
        ];
        let [problem] = &undeclared(&probes, &["kv.stale", "kv.lost"])[..] else { panic!("one") };
        let text = format!("{problem:?}");
        assert!(text.contains("no system declares the planted bug `kv.stael` at x.rs:2"), "{text}");
        assert!(text.contains("did you mean `kv.stale`?"), "{text}");
    }
}
