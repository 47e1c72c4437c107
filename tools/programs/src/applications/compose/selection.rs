//! Chooses the services that are imported.
//!
//! The tests and their dependencies are always imported. Other servers are imported only if they can be simulated, so
//! that an unsupported tool, such as a monitoring agent, does not stop the import.
//!
//! The *application* consists of the services whose images the project builds. Any other service, such as a database,
//! is called a *store*.

use std::collections::BTreeSet;

use super::dumps::is_console;
use super::names::host_names;
use super::project::{Project, Service};
use super::suite::{Origin, Suite, runs_tests};
use super::unsupported::UnsupportedKeys;

type Names = BTreeSet<String>;

/// Which servers are imported besides the dependencies of the tests.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Extent {
    AllServers,
    /// Only the servers that are [related](is_related) to an imported service.
    RelatedToTests,
}

/// Removes the services that are not imported from the project, with a note for each. `refused` names the services with
/// a key that cannot be honoured.
pub(super) fn select(
    project: &mut Project,
    suite: Option<&Suite>,
    extent: Extent,
    refused: &Names,
    keys: &mut UnsupportedKeys,
) {
    // Sort the servers by whether they can be simulated together with their dependencies.
    let mut supported = Names::new();
    let mut unsupported = Names::new();
    for (name, service) in &project.services {
        if !project.is_enabled(name) || runs_tests(service) || is_console(service) {
            continue;
        }
        if with_dependencies(project, name).is_disjoint(refused) {
            supported.insert(name.clone());
        } else {
            unsupported.insert(name.clone());
        }
    }

    // Keep the tests with their dependencies, and then add servers one at a time. Each server that is added may make
    // further ones related.
    let mut kept = suite.map(|suite| with_dependencies(project, &suite.name)).unwrap_or_default();
    while let Some(next) = next_server(project, extent, &supported, &kept) {
        kept.extend(with_dependencies(project, next));
    }

    // Without the application, nothing would be left to test. The unsupported servers are then kept, so that the import
    // fails and tells the user which keys to change.
    let loses_application = has_application(project, &unsupported) && !has_application(project, &kept);
    if kept.is_empty() || (suite.is_none() && loses_application) {
        kept.extend(unsupported.iter().flat_map(|name| with_dependencies(project, name)));
    }

    for (name, service) in project.services.extract_if(.., |name, _| !kept.contains(name)) {
        let why = if unsupported.contains(&name) {
            "it or a dependency has a key that cannot be honoured, and the tests do not depend on it"
        } else if is_console(&service) {
            "it is a console for a database, and the tests do not depend on it"
        } else if supported.contains(&name) {
            "the tests do not seem to need it; otherwise add it to `depends_on`"
        } else {
            "it has no replicas, runs other tests, or has none of the profiles in COMPOSE_PROFILES"
        };
        keys.note(format!("services.{name}"), why);
    }

    // A service that only runs tests is replaced by the suite's version, whose command may write a JUnit report.
    if let Some(suite) = suite
        && suite.origin == Origin::OwnService
    {
        project.services.insert(suite.name.clone(), suite.service.clone());
    }
}

/// The first of the candidates that should be imported, and is not kept yet.
fn next_server<'a>(project: &Project, extent: Extent, candidates: &'a Names, kept: &Names) -> Option<&'a String> {
    let mut remaining = candidates.iter().filter(|name| !kept.contains(*name));
    match extent {
        Extent::AllServers => remaining.next(),
        Extent::RelatedToTests => remaining.find(|name| is_related(project, name, kept)),
    }
}

fn has_application(project: &Project, names: &Names) -> bool {
    names.iter().any(|name| project.is_application(name))
}

/// A service and all services that it requires, directly or indirectly. Services without replicas are left out.
fn with_dependencies(project: &Project, name: &str) -> Names {
    let mut all = Names::new();
    let mut pending = vec![name];
    while let Some(name) = pending.pop() {
        let Some(service) = project.services.get(name) else { continue };
        if service.replicas() == 0 || all.contains(name) {
            continue;
        }
        all.insert(name.to_owned());
        for (other, dependency) in &service.depends_on {
            if dependency.required.unwrap_or(true) {
                pending.push(other.as_str());
            }
        }
    }
    all
}

/// Whether a kept service refers to this one, or this is a worker: a part of the application that uses a kept store.
fn is_related(project: &Project, name: &str, kept: &Names) -> bool {
    if kept.iter().any(|other| refers_to(project, &project.services[other], name)) {
        return true;
    }

    let service = &project.services[name];
    let shares_image =
        service.image.is_some() && kept.iter().any(|other| project.services[other].image == service.image);
    let is_application = project.is_application(name) || shares_image;
    let uses_store = kept.iter().any(|other| !project.is_application(other) && refers_to(project, service, other));
    is_application && uses_store
}

/// Whether a service depends on another, or has its host name in a variable or an argument.
fn refers_to(project: &Project, service: &Service, other: &str) -> bool {
    let hosts = host_names(project, other);
    let texts = service.environment.values().flatten().chain(service.command.iter().flatten());
    let mut words = texts.flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && !"-_.".contains(c)));
    service.depends_on.contains_key(other) || words.any(|word| hosts.contains(word))
}
