//! Finds the service that runs the tests of a Compose file. It becomes the client of the scenario.

use anyhow::Result;
use clap::Args;
use seedbed::scenario::suggest;

use super::junit::{ask_for_report, report_path};
use super::project::{Project, Service};
use crate::base::exit::BadInput;

/// The values of [`Suite::points_per_swarm`].
const POINTS_FOR_COMPILED_TESTS: u8 = 7;
const POINTS_FOR_INTERPRETED_TESTS: u8 = 63;

/// The arguments for a Compose file.
#[derive(Debug, Args)]
#[command(next_help_heading = "Options for a Compose file")]
pub(crate) struct SuiteArgs {
    /// Run COMMAND as the test suite in a new container of this service, as `docker compose run --entrypoint` does
    #[arg(long, group = "place", requires = "command")]
    service: Option<String>,
    /// The same, for tests that reach the ports of this service on 127.0.0.1, as they do under `docker compose exec`
    #[arg(long, value_name = "SERVICE", group = "place", requires = "command")]
    exec: Option<String>,
}

impl SuiteArgs {
    pub(crate) fn service(&self) -> Option<&String> {
        self.service.as_ref().or(self.exec.as_ref())
    }
}

/// The tests of a project.
pub(super) struct Suite {
    /// The name of the service from which it was made.
    pub name: String,
    pub service: Service,
    /// The path of the JUnit report in the container.
    pub report: String,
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
}

impl Suite {
    /// The suite that the arguments describe, or else the first service that runs tests.
    pub(super) fn find(project: &Project, args: &SuiteArgs, command: &[String]) -> Result<Option<Suite>> {
        let Some(name) = args.service() else {
            let mut services = project.services.iter().filter(|(_, service)| service.replicas() > 0);
            return Ok(services.find_map(|(name, service)| Suite::new(name, service.clone(), Origin::OwnService)));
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

        let Some(suite) = Suite::new(name, one_off_container(original, command), origin) else {
            let title =
                format!("expected a command that is known to write a JUnit report, found `{}`", command.join(" "));
            let help = "call pytest, gotestsum, node --test, vitest, mocha, jest or phpunit directly, or begin the \
                        command with `env JUNIT_REPORT=PATH` to name the report that it writes";
            return Err(BadInput::error(title, help));
        };
        Ok(Some(suite))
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

    /// Makes a suite from a service, unless its command cannot be made to write a JUnit report.
    fn new(name: &str, mut service: Service, origin: Origin) -> Option<Suite> {
        if report_path(&service).is_none() {
            ask_for_report(&mut service);
        }
        let report = report_path(&service)?;
        Some(Suite { name: name.to_owned(), report, service, origin })
    }
}

/// Whether the command of a service is recognized as a test suite.
pub(super) fn runs_tests(service: &Service) -> bool {
    Suite::new("", service.clone(), Origin::OwnService).is_some()
}

/// A service that runs `command` with the image, the environment and the files of `original`, but without its ports,
/// names and health check.
fn one_off_container(original: &Service, command: &[String]) -> Service {
    let Service { image, environment, user, working_dir, volumes, tmpfs, secrets, configs, depends_on, .. } =
        original.clone();
    Service {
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
