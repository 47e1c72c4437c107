//! Which services are imported.

use std::collections::BTreeSet;

use super::findings::Findings;
use super::project::{Project, Service};
use super::role::names_of;
use super::suite::{Origin, Suite, runs_tests};

type Names = BTreeSet<String>;

/// Keeps the servers that the tests require, and those further ones that they may need and that can be simulated.
/// `refused` has the services with a key that cannot be honoured.
pub(super) fn select(
    project: &mut Project,
    suite: Option<&Suite>,
    is_narrow: bool,
    refused: &Names,
    findings: &mut Findings,
) {
    let mut kept = suite.map(|suite| with_dependencies(project, &suite.name)).unwrap_or_default();
    let enabled = project.services.iter().filter(|(name, service)| project.is_enabled(name) && !runs_tests(service));
    let (supported, unsupported): (Names, Names) =
        enabled.map(|(name, _)| name.clone()).partition(|name| with_dependencies(project, name).is_disjoint(refused));
    while let Some(next) = supported.difference(&kept).find(|name| !is_narrow || is_related(project, name, &kept)) {
        let more = with_dependencies(project, next);
        kept.extend(more);
    }
    // Without the application, nothing would be left to test. Its refusal says what to change.
    let has_application = |names: &Names| names.iter().any(|name| project.is_application(name));
    if kept.is_empty() || (suite.is_none() && has_application(&unsupported) && !has_application(&kept)) {
        kept.extend(unsupported.iter().flat_map(|name| with_dependencies(project, name)));
    }

    for (name, _) in project.services.extract_if(.., |name, _| !kept.contains(name)) {
        let why = if unsupported.contains(&name) {
            "it or a dependency has a key that cannot be honoured, and the tests do not depend on it"
        } else if supported.contains(&name) {
            "the tests do not seem to need it; otherwise add it to `depends_on`"
        } else {
            "it has no replicas, runs other tests, or has none of the profiles in COMPOSE_PROFILES"
        };
        findings.note(format!("services.{name}"), why);
    }
    if let Some(suite) = suite.filter(|suite| suite.origin == Origin::OwnService) {
        project.services.insert(suite.name.clone(), suite.service.clone());
    }
}

fn with_dependencies(project: &Project, name: &str) -> Names {
    let mut all = Names::new();
    let mut pending = vec![name];
    while let Some(name) = pending.pop() {
        if let Some(service) = project.services.get(name).filter(|service| service.replicas() > 0)
            && all.insert(name.to_owned())
        {
            let required = service.depends_on.iter().filter(|(_, it)| it.required != Some(false));
            pending.extend(required.map(|(name, _)| name.as_str()));
        }
    }
    all
}

/// Whether a kept service refers to this one, or this is a worker: a part of the application that uses a kept store.
fn is_related(project: &Project, name: &str, kept: &Names) -> bool {
    let service = &project.services[name];
    let is_own = project.is_application(name)
        || kept.iter().any(|other| service.image.is_some() && project.services[other].image == service.image);
    kept.iter().any(|other| {
        refers_to(project, &project.services[other], name)
            || (is_own && !project.is_application(other) && refers_to(project, service, other))
    })
}

/// Whether a service depends on another, or has its host name in a variable or an argument.
fn refers_to(project: &Project, service: &Service, other: &str) -> bool {
    let hosts = names_of(project, other);
    let texts = service.environment.values().flatten().chain(service.command.iter().flatten());
    let mut words = texts.flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && !"-_.".contains(c)));
    service.depends_on.contains_key(other) || words.any(|word| hosts.contains(word))
}
