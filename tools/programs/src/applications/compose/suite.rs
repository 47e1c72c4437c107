//! Finds the service that runs the tests of a Compose file, unless they run on the host. It becomes the client of the
//! scenario.

use std::collections::BTreeMap;
use std::env;

use anyhow::Result;
use regex_lite::Regex;
use seedbed::scenario::suggest;
use seedbed_tools::seam::{BadInput, SuiteArgs};

use super::junit::{has_runner, request_report};
use super::project::{Project, Service};
use super::written::{Written, literal};
use crate::test::sweep::suite::search_path;

/// The values of [`Suite::points_per_swarm`].
const POINTS_FOR_COMPILED_TESTS: u8 = 7;
const POINTS_FOR_INTERPRETED_TESTS: u8 = 63;

/// The tests of a project.
pub(super) struct Suite {
    /// The name of the service from which it was made. It is empty for tests on the host.
    pub name: String,
    pub service: Service,
    /// The path of the JUnit report in the container, if the command is known to write one.
    pub report: Option<String>,
    pub origin: Origin,
}

/// How the tests relate to the service from which the suite was made.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Origin {
    /// The service only runs tests.
    OwnService,
    /// The service is a server too, and the tests run beside it.
    Run,
    /// As `Run`, and the tests reach the server on the loopback address.
    Exec,
    /// The tests run on the host, and reach the published ports of all services on the loopback address.
    Host,
}

impl Suite {
    /// The suite that the arguments describe, or else the first service that runs tests.
    pub(super) fn find(project: &Project, args: &SuiteArgs, command: &[String]) -> Result<Option<Suite>> {
        let Some(name) = args.service() else {
            if !command.is_empty() {
                return Ok(Some(Suite::new("", on_host(command)?, Origin::Host)));
            }
            let found = project.services.iter().find(|(_, service)| service.replicas() > 0 && runs_tests(service));
            return Ok(found.map(|(name, service)| Suite::new(name, service.clone(), Origin::OwnService)));
        };
        let Some(original) = project.services.get(name) else {
            let help = suggest(name, "services", project.services.keys().map(String::as_str));
            return Err(BadInput::error(format!("unknown service `{name}`"), help));
        };
        let origin = match args.exec {
            Some(_) => Origin::Exec,
            None if runs_tests(original) || !project.is_enabled(name) => Origin::OwnService,
            None => Origin::Run,
        };

        Ok(Some(Suite::new(name, one_off_container(original, command), origin)))
    }

    /// The value of `points` in `[swarm]`. A sweep alternates between this many runs with a single fault each, and one
    /// run with a random mix of faults.
    ///
    /// The values leave about a quarter of the time to the mixes. A mix starts the test runner several times, which is
    /// slow for interpreted tests, so these get fewer mixes.
    pub(super) fn points_per_swarm(&self) -> u8 {
        let mut words = self.service.entrypoint.iter().chain(&self.service.command).flatten();
        if words.any(|word| word.contains("gotestsum")) {
            POINTS_FOR_COMPILED_TESTS
        } else {
            POINTS_FOR_INTERPRETED_TESTS
        }
    }

    /// Makes a suite from a service, whose command writes a JUnit report if its runner is a known one.
    fn new(name: &str, mut service: Service, origin: Origin) -> Suite {
        let report = request_report(&mut service);
        Suite { name: name.to_owned(), report, service, origin }
    }
}

/// Whether the command of a service is recognized as a test suite.
pub(super) fn runs_tests(service: &Service) -> bool {
    has_runner(service) || has_test_command(service)
}

/// Whether a command ends like `npm test`, `npm run test:e2e` or `manage.py test`.
fn has_test_command(service: &Service) -> bool {
    let line = Vec::from_iter(service.entrypoint.iter().chain(&service.command).flatten().cloned()).join(" ");
    let runners = r"\b(npm|pnpm|yarn|bun|go|cargo|make|mix|rails|dotnet|mvnw?|gradlew?|manage\.py)";
    Regex::new(&format!(r"{runners}( run)? test\b")).expect("the pattern is valid").is_match(&line)
}

/// A service that runs `command` in the working directory, with the whole file system of the host as its image.
fn on_host(command: &[String]) -> Result<Service> {
    // Nothing else is taken from the environment, which may hold secrets.
    let mut environment = BTreeMap::new();
    for (name, value) in [("HOME", env::var("HOME").ok()), ("PATH", search_path())] {
        environment.extend(value.map(|value| (name.to_owned(), Some(literal(&value)))));
    }
    Ok(Service {
        entrypoint: Some(command.to_vec()),
        image: Some("/".to_owned()),
        written: Written { environment, ..written_command(command) },
        working_dir: Some(env::current_dir()?.display().to_string()),
        ..Service::default()
    })
}

/// A service that runs `command` with the image, the environment and the files of `original`, but without its ports,
/// names and health check.
fn one_off_container(original: &Service, command: &[String]) -> Service {
    let Service { image, environment, user, working_dir, volumes, tmpfs, secrets, configs, depends_on, .. } =
        original.clone();
    let Written { environment: variables, env_files, .. } = original.written.clone();
    Service {
        written: Written { environment: variables, env_files, ..written_command(command) },
        entrypoint: Some(command.to_vec()),
        image,
        environment,
        user,
        working_dir,
        volumes,
        tmpfs,
        secrets,
        configs,
        depends_on,
        ..Service::default()
    }
}

/// The texts of a service that only runs a command from the command line.
fn written_command(command: &[String]) -> Written {
    Written { entrypoint: Some(command.iter().map(|word| literal(word)).collect()), ..Written::default() }
}
