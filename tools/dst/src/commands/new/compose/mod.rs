//! The scenario that `dst new scenario` writes for a Compose file. "Compose files" in the book describes the rules.
//!
//! | file | contents |
//! |---|---|
//! | `project` | runs Compose, and reads its output |
//! | `findings` | the keys that are left out or refused |
//! | `role`, `volumes` | the role of a service, and its files |

mod findings;
mod project;
mod role;
mod volumes;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use regex_lite::Regex;
use seedbed::scenario::{Part, ScenarioFile};
use toml::{Table, toml};

use self::findings::Findings;
use self::project::{Healthcheck, Project, Service};
use self::role::{CLIENT, Converter, role_name};
use super::programs::{SYSTEM, tomorrow};
use crate::base::exit::BadInput;
use crate::base::files;

/// The options and variables by which pytest, gotestsum, Node.js and Jest are told where to write a JUnit report.
const REPORT: &str = concat!(
    "(?:--junit-?xml|--junitfile|--test-reporter-destination|JEST_JUNIT_OUTPUT_FILE|GOTESTSUM_JUNITFILE)",
    r#"[= ]["']?([^\s"';&|]+)"#
);

const NO_SUITE: &str = "\
No service names a JUnit report, so the role `client` is only a placeholder that checks no answer.
Add an option such as `--junitxml=/tmp/report.xml` to the command of your tests, and import the file again.";

const SWARM: &str = "Each run draws a different mix of faults. System calls fail only in the roles of `application`.";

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
/// If Compose is missing or rejects the file, a variable is not set, or a key is refused.
pub(super) fn scenario(file: &Path) -> Result<ScenarioFile> {
    let mut project = Project::read(file)?;
    let mut findings = Findings::default();
    let mut scaled_up = project.services.iter().filter(|(_, service)| service.replicas() > 0);
    let suite = scaled_up.find_map(|(name, service)| Some((name.clone(), report_of(service)?)));
    let suite_name = suite.as_ref().map(|(name, _)| name);
    select_services(&mut project, suite_name, &mut findings);
    check_top_level(&project, &mut findings);

    let mut roles = Table::new();
    let mut application = Vec::new();
    for (name, service) in &project.services {
        let directory = files::directory(file);
        let converter = Converter { project: &project, directory, name, service, findings: &mut findings };
        let (role, keys) = match &suite {
            Some((suite, report)) if suite == name => (CLIENT.to_owned(), converter.client(report)),
            _ => (role_name(name), converter.server()),
        };
        if service.build.is_some() && role != CLIENT {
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
    let date = tomorrow();
    let setup_timeout = format!("{}s", setup_timeout(&project).as_secs());
    Ok(ScenarioFile {
        description: format!("The services of {}", file.display()),
        system: toml! { name = SYSTEM roles = roles },
        swarm: Some(toml! { application = application }),
        run: toml! { setup_timeout = setup_timeout seeds_per_setup = 50 quiet = "120s" date = date },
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

/// The path of the JUnit report that a service writes, if it is a test suite.
fn report_of(service: &Service) -> Option<String> {
    let variables = service.environment.iter().filter_map(|(name, value)| Some(format!("{name}={}", value.as_ref()?)));
    let words = Vec::from_iter(service.entrypoint.iter().chain(&service.command).flatten().cloned().chain(variables));
    let (pattern, line) = (Regex::new(REPORT).expect("the pattern is valid"), words.join(" "));
    pattern.captures_iter(&line).map(|found| found[1].to_owned()).find(|path| path != "stdout" && path != "stderr")
}

/// Keeps the services that `docker compose up` would start, the test suite, and all that these require.
fn select_services(project: &mut Project, suite: Option<&String>, findings: &mut Findings) {
    let active = std::env::var("COMPOSE_PROFILES").unwrap_or_default();
    let is_active = |profile: &String| active.split(',').any(|active| active == profile || active == "*");
    let enabled = project.services.iter().filter(|(_, it)| it.profiles.is_empty() || it.profiles.iter().any(is_active));
    let mut pending = Vec::from_iter(enabled.map(|(name, _)| name).chain(suite));
    let mut kept = BTreeSet::new();
    while let Some(name) = pending.pop() {
        if let Some(service) = project.services.get(name).filter(|service| service.replicas() > 0)
            && kept.insert(name.clone())
        {
            pending
                .extend(service.depends_on.iter().filter(|(_, it)| it.required != Some(false)).map(|(name, _)| name));
        }
    }
    for (name, _) in project.services.extract_if(.., |name, _| !kept.contains(name)) {
        findings.note(format!("services.{name}"), "it has no replicas, or none of the profiles in COMPOSE_PROFILES");
    }
}

fn check_top_level(project: &Project, findings: &mut Findings) {
    findings.add("", "", &project.other);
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
