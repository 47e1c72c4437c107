//! The scenario that `dst new scenario` writes for a Compose file. "Compose files" in the book describes the rules.
//!
//! | file | contents |
//! |---|---|
//! | `project` | runs Compose, and reads its output |
//! | `findings` | the keys that are left out or refused |
//! | `suite`, `selection` | the service of the tests; the servers that are imported |
//! | `role`, `volumes`, `dumps` | the role of a service, its files, and its dump |

mod dumps;
mod findings;
mod project;
mod role;
mod selection;
mod suite;
mod volumes;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;

use seedbed::scenario::{Part, ScenarioFile};
use toml::{Table, toml};

use self::findings::Findings;
use self::project::{Healthcheck, Project};
use self::role::{CLIENT, Converter, role_name};
pub(super) use self::suite::SuiteArgs;
use self::suite::{Origin, Suite};
use super::programs::{SYSTEM, tomorrow};
use crate::base::exit::BadInput;
use crate::base::files;

const NO_SUITE: &str = "\
No service runs tests, so the role `client` is only a placeholder that checks no answer.
Import the file again with their service and their command, as in `--service api -- pytest tests`.";

const SWARM: &str = "\
With a test suite, `points` runs each try one fault at one call between services, and then one draws a mix of faults.
System calls fail only in the roles of `application`.";

const RUN: &str = "\
Each group of `seeds_per_setup` runs starts the services only once. TLS certificates must be valid on the `date`.
`quiet` is how long the services may take to recover and to pass the tests after the last fault.";

pub(super) fn is_compose_file(argument: &str) -> bool {
    [".yaml", ".yml", ".json"].iter().any(|extension| argument.ends_with(extension))
}

/// Converts a Compose file. The comment of [`Part::System`] says what the scenario lacks.
///
/// # Errors
///
/// If Compose is missing or rejects the file, the command is no test suite, or a key is refused.
pub(super) fn scenario(file: &Path, args: &SuiteArgs, command: &[String]) -> Result<ScenarioFile> {
    let mut project = Project::read(file)?;
    let mut findings = Findings::default();
    let directory = files::directory(file);
    let suite = Suite::of(&project, args, command)?;
    let refused = refused_services(&project, directory);
    // The service that builds an image may be left out.
    let own = BTreeSet::from_iter(project.services.keys().filter(|name| project.is_application(name)).cloned());
    selection::select(&mut project, suite.as_ref(), args.service().is_some(), &refused, &mut findings);
    check_top_level(&project, &mut findings);

    let mut roles = Table::new();
    if let Some(suite @ Suite { name, service, .. }) = &suite {
        let converter = Converter { project: &project, directory, name, service, findings: &mut findings };
        roles.insert(CLIENT.to_owned(), converter.client(suite).into());
    }
    let mut application = Vec::new();
    for (name, service) in &project.services {
        let origin = suite.as_ref().filter(|suite| suite.name == *name).map(|suite| suite.origin);
        if origin == Some(Origin::OwnService) {
            continue;
        }
        let role = role_name(name);
        let keys =
            Converter { project: &project, directory, name, service, findings: &mut findings }.server(suite.as_ref());
        if own.contains(name) || origin.is_some() {
            application.push(role.clone());
        }
        if roles.insert(role, keys.into()).is_some() {
            findings.refuse(format!("services.{name}"), "its role would have the name of another; rename it");
        }
    }
    if !findings.refusals.is_empty() {
        let title =
            format!("`{}` has keys that cannot be honoured{}", file.display(), findings::list(&findings.refusals));
        return Err(BadInput::error(
            title,
            "change or remove these keys or their services, in a copy of the file if need be",
        ));
    }

    let mut remarks = Vec::new();
    if !findings.notes.is_empty() {
        remarks.push(format!("These keys were left out or approximated.{}", findings::list(&findings.notes)));
    }
    if suite.is_none() {
        remarks.push(NO_SUITE.to_owned());
        roles.insert(CLIENT.to_owned(), placeholder_client(&project).into());
    }
    let mut swarm = toml! { application = application };
    swarm.extend(suite.iter().map(|suite| ("points".to_owned(), suite.points_per_swarm().into())));
    let date = tomorrow();
    // One setup should last for all points of a suite.
    let seeds_per_setup = if suite.is_some() { 1000 } else { 50 };
    let setup_timeout = format!("{}s", setup_timeout(&project).as_secs());
    Ok(ScenarioFile {
        description: format!("The services of {}", file.display()),
        system: toml! { name = SYSTEM roles = roles },
        swarm: Some(swarm),
        run: toml! { setup_timeout = setup_timeout seeds_per_setup = seeds_per_setup quiet = "120s" date = date },
        comments: [(Part::System, remarks.join("\n")), (Part::Swarm, SWARM.into()), (Part::Run, RUN.into())].into(),
        ..ScenarioFile::default()
    })
}

/// Two minutes, and time for two health checks of each service, since each service may wait for the previous one.
fn setup_timeout(project: &Project) -> Duration {
    let of_image = Healthcheck::default();
    let checks = project.services.values().map(|service| service.healthcheck.as_ref().unwrap_or(&of_image));
    Duration::from_secs(120) + checks.map(|check| 2 * check.first_interval().duration()).sum::<Duration>()
}

/// The services that have a key which cannot be honoured.
fn refused_services(project: &Project, directory: &Path) -> BTreeSet<String> {
    let mut refused = BTreeSet::new();
    for (name, service) in &project.services {
        let mut findings = Findings::default();
        Converter { project, directory, name, service, findings: &mut findings }.server(None);
        if !findings.refusals.is_empty() {
            refused.insert(name.clone());
        }
    }
    refused
}

fn check_top_level(project: &Project, findings: &mut Findings) {
    findings.add("", "", &project.other);
    for name in &project.unset {
        findings.note(format!("${name}"), "the variable is not set, so Compose takes an empty string");
    }
    if project.services.is_empty() {
        findings.refuse("services".to_owned(), "no service would start; check COMPOSE_PROFILES");
    }
    for (name, network) in &project.networks {
        if project.networks.len() > 1 || findings::set_keys(network).next().is_some() {
            findings.note(format!("networks.{name}"), "all nodes are on one network, which has no other hosts");
        }
    }
    for (name, volume) in &project.volumes {
        for key in findings::set_keys(volume) {
            findings.note(format!("volumes.{name}.{key}"), "each volume is a new directory on the disk of its node");
        }
    }
}

/// A client that connects to a published port, preferably of a service that the user builds. Without such a port, it
/// only lets the services run.
fn placeholder_client(project: &Project) -> Table {
    let ports = project.services.iter().filter_map(|(name, service)| {
        Some((service.build.is_none(), role_name(name), service.ports.iter().find(|it| it.protocol == "tcp")?.target))
    });
    match ports.min() {
        Some((_, server, port)) => toml! { connect = { server = server, port = port } },
        None => toml! { command = "sleep" args = ["10"] history.model = "none" },
    }
}
