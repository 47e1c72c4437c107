//! The scenario that `dst new scenario` writes for a Compose file. "Compose files" in the book describes the rules.
//!
//! | file | contents |
//! |---|---|
//! | `sources`, `project` | finds the files that Compose merges; runs it, and reads its output |
//! | `written`, `variables` | the texts with their references to variables; the placeholders for those |
//! | `unsupported` | the keys that are left out or refused |
//! | `suite`, `selection` | the service or the command of the tests; the servers that are imported |
//! | `junit` | makes the tests write a report |
//! | `names` | the spelling of names, paths and texts in a scenario |
//! | `role`, `volumes`, `dumps` | the role of a service, its files, and its dump |
//!
//! Each service becomes a *role* of the scenario, and the service that runs the test *suite* becomes the client. A key
//! that a scenario cannot express is either left out with a *note*, or *refused*, which stops the import.

mod dumps;
mod junit;
mod names;
mod project;
mod role;
mod selection;
mod sources;
mod suite;
mod unsupported;
mod variables;
mod volumes;
mod written;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use seedbed::scenario::{Part, ScenarioFile};
use seedbed_tools::seam::{BadInput, SuiteArgs, files};
use toml::{Table, toml};

use self::names::{CLIENT, role_name};
use self::project::{Healthcheck, Project};
use self::role::Converter;
use self::selection::Extent;
use self::suite::{Origin, Suite};
use self::unsupported::UnsupportedKeys;
use self::variables::Variables;
use crate::servers::command::{SYSTEM, tomorrow};

const NO_SUITE: &str = "\
No service runs tests, so the role `client` is only a placeholder that checks no answer.
Import the file again with their command, as in `-- npm test` on the host, or `--service api -- pytest tests`.";

const ON_HOST: &str = "\
The tests see the files of this host, and their changes go to a simulated disk. Of the environment they get only
HOME and PATH. On another host, import the file again.";

const SWARM: &str = "\
With a test suite, `points` runs each try one fault at one call between services, and then one draws a mix of faults.
System calls fail only in the roles of `application`.";

const RUN: &str = "\
Each group of `seeds_per_setup` runs starts the services only once. TLS certificates must be valid on the `date`.
`quiet` is how long the services may take to recover and to pass the tests after the last fault.";

/// The number of runs that share one start of the services. With a suite, one start should last for all its points.
const SEEDS_PER_SETUP: i64 = 50;
const SEEDS_PER_SETUP_WITH_SUITE: i64 = 1000;

/// Converts a Compose file. The comment of [`Part::System`] says what the scenario lacks.
///
/// # Errors
///
/// If Compose is missing or rejects the file, or a key is refused.
pub(super) fn scenario(file: &Path, args: &SuiteArgs, command: &[String]) -> Result<ScenarioFile> {
    let mut project = Project::read(file)?;
    let mut unsupported = UnsupportedKeys::default();
    let directory = files::directory(file);
    let suite = Suite::find(&project, args, command)?;
    let suite = suite.as_ref();

    // Find the services that run the user's own code. Several may share an image that only one of them builds, and the
    // selection may remove that one, so this must come first.
    let built = BTreeSet::from_iter(project.services.keys().filter(|name| project.is_application(name)).cloned());
    let refused = refused_services(&project, directory);
    let extent = if args.service().is_some() { Extent::RelatedToTests } else { Extent::AllServers };
    if let Some(suite) = suite
        && args.service().is_some()
        && suite.origin == Origin::OwnService
    {
        note_replaced_service(&project, &suite.name, &mut unsupported);
    }
    selection::select(&mut project, suite, extent, &refused, &mut unsupported);
    check_top_level(&project, &mut unsupported);

    let mut roles = convert_services(&project, directory, suite, &built, &mut unsupported);
    if !unsupported.refusals.is_empty() {
        let title = format!(
            "`{}` has keys that cannot be honoured{}",
            file.display(),
            unsupported::list(&unsupported.refusals)
        );
        return Err(BadInput::error(
            title,
            "change or remove these keys or their services, in a copy of the file if need be",
        ));
    }

    let mut remarks = Vec::new();
    if !unsupported.notes.is_empty() {
        remarks.push(format!("These keys were left out or approximated.{}", unsupported::list(&unsupported.notes)));
    }
    if suite.is_some_and(|suite| suite.origin == Origin::Host) {
        remarks.push(ON_HOST.to_owned());
    }
    if suite.is_none() {
        remarks.push(NO_SUITE.to_owned());
        roles.tables.insert(CLIENT.to_owned(), placeholder_client(&project).into());
    }

    let Roles { tables, application, variables } = roles;
    let has_files = tables.values().any(|role| role.get("env_file").is_some());
    let mut system = toml! { name = SYSTEM };
    if has_files || !variables.0.is_empty() {
        system.insert("variables_file".to_owned(), project.variables_file.clone().into());
    }
    if !variables.0.is_empty() {
        system.insert("variables".to_owned(), variables.0.into());
    }
    system.insert("roles".to_owned(), tables.into());

    let mut swarm = toml! { application = application };
    if let Some(suite) = suite {
        swarm.insert("points".to_owned(), suite.points_per_swarm().into());
    }
    let date = tomorrow();
    let seeds_per_setup = if suite.is_some() { SEEDS_PER_SETUP_WITH_SUITE } else { SEEDS_PER_SETUP };
    let setup_timeout = format!("{}s", setup_timeout(&project).as_secs());
    Ok(ScenarioFile {
        description: format!("The services of {}", file.display()),
        system,
        swarm: Some(swarm),
        run: toml! { setup_timeout = setup_timeout seeds_per_setup = seeds_per_setup quiet = "120s" date = date },
        comments: [(Part::System, remarks.join("\n")), (Part::Swarm, SWARM.into()), (Part::Run, RUN.into())].into(),
        ..ScenarioFile::default()
    })
}

/// The roles of a scenario.
#[derive(Default)]
struct Roles {
    /// The table of each role, by name.
    tables: Table,
    /// The names of the roles that run the user's own code.
    application: Vec<String>,
    variables: Variables,
}

/// Converts the suite and each server into a role. `built` names the services whose images the project builds.
fn convert_services(
    project: &Project,
    directory: &Path,
    suite: Option<&Suite>,
    built: &BTreeSet<String>,
    unsupported: &mut UnsupportedKeys,
) -> Roles {
    let mut roles = Roles::default();
    if let Some(suite) = suite {
        let Suite { name, service, .. } = suite;
        let converter = Converter { project, directory, name, service, unsupported, variables: &mut roles.variables };
        roles.tables.insert(CLIENT.to_owned(), converter.client(suite).into());
    }

    for (name, service) in &project.services {
        let own_suite = suite.filter(|suite| suite.name == *name);
        if own_suite.is_some_and(|suite| suite.origin == Origin::OwnService) {
            // This service has become the client.
            continue;
        }
        let role = role_name(name);
        if built.contains(name) || own_suite.is_some() {
            roles.application.push(role.clone());
        }
        if roles.tables.contains_key(&role) {
            unsupported.refuse(format!("services.{name}"), "its role would have the name of another; rename it");
        }
        let converter = Converter { project, directory, name, service, unsupported, variables: &mut roles.variables };
        roles.tables.insert(role, converter.server(suite).into());
    }
    roles
}

/// Two minutes, and time for two health checks of each service, since each service may wait for the previous one.
fn setup_timeout(project: &Project) -> Duration {
    let default_check = Healthcheck::default();
    let checks = project.services.values().map(|service| service.healthcheck.as_ref().unwrap_or(&default_check));
    Duration::from_secs(120) + checks.map(|check| 2 * check.first_interval().duration()).sum::<Duration>()
}

/// Converts each service on trial, and returns the names of those that have a refused key.
fn refused_services(project: &Project, directory: &Path) -> BTreeSet<String> {
    let mut refused = BTreeSet::new();
    for (name, service) in &project.services {
        let mut unsupported = UnsupportedKeys::default();
        let variables = &mut Variables::default();
        Converter { project, directory, name, service, unsupported: &mut unsupported, variables }.server(None);
        if !unsupported.refusals.is_empty() {
            refused.insert(name.clone());
        }
    }
    refused
}

/// Notes a service that is no server, and of which the command of `--service` takes only a part.
fn note_replaced_service(project: &Project, name: &str, unsupported: &mut UnsupportedKeys) {
    let why = "the tests get only the image, the variables, the user, the directory and the files of their service";
    unsupported.note(format!("services.{name}"), why);
    for key in unsupported::significant_keys(&project.services[name].other) {
        unsupported.note(format!("services.{name}.{key}"), why);
    }
}

/// Notes or refuses the keys outside of the services.
fn check_top_level(project: &Project, unsupported: &mut UnsupportedKeys) {
    unsupported.add("", "", &project.other);
    for name in &project.unset {
        unsupported.note(format!("${name}"), "the variable is not set; a run needs it, unless you give it a default");
    }
    for (name, why) in &project.left_out {
        unsupported.note(name.clone(), why);
    }
    if project.services.is_empty() {
        unsupported.refuse("services".to_owned(), "no service would start; check COMPOSE_PROFILES");
    }
    for (name, network) in &project.networks {
        if project.networks.len() > 1 || unsupported::significant_keys(network).next().is_some() {
            unsupported.note(format!("networks.{name}"), "all nodes are on one network, which has no other hosts");
        }
    }
    for (name, volume) in &project.volumes {
        for key in unsupported::significant_keys(volume) {
            unsupported.note(format!("volumes.{name}.{key}"), "each volume is a new directory on the disk of its node");
        }
    }
}

/// A client that connects to a published port, preferably of a service that the user builds. Without such a port, it
/// only lets the services run.
fn placeholder_client(project: &Project) -> Table {
    let mut built = Vec::new();
    let mut others = Vec::new();
    for (name, service) in &project.services {
        let Some(port) = service.ports.iter().find(|port| port.protocol == "tcp") else { continue };
        let addresses = if service.build.is_some() { &mut built } else { &mut others };
        addresses.push((role_name(name), port.target));
    }

    let candidates = if built.is_empty() { others } else { built };
    match candidates.into_iter().min() {
        Some((server, port)) => toml! { connect = { server = server, port = port } },
        None => toml! { command = "sleep" args = ["10"] history.model = "none" },
    }
}
