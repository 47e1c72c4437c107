//! The service that runs the tests, and the option that makes its runner write a JUnit report.

use std::path::Path;

use anyhow::Result;
use clap::Args;
use regex_lite::Regex;
use seedbed::scenario::suggest;

use super::project::{Project, Service};
use crate::base::exit::BadInput;

/// The options and variables by which runners are told where to write a JUnit report.
const NAMES_REPORT: &str = concat!(
    "(?:--junit-?xml|--junitfile|--test-reporter-destination|JEST_JUNIT_OUTPUT_FILE|GOTESTSUM_JUNITFILE|JUNIT_REPORT",
    r#"|--outputFile.junit|--reporter-option=output|--log-junit)[= ]["']?([^\s"';&|]+)"#
);

/// The word by which each runner is recognized, and the arguments that are inserted after it. Tests run one at a time,
/// since the effects of concurrent requests cannot be told apart.
const RUNNERS: [(&str, &[&str]); 7] = [
    ("pytest", &["--junitxml=/tmp/report.xml"]),
    ("gotestsum", &["--junitfile=/tmp/report.xml"]),
    ("--test", &["--test-concurrency=1", "--test-reporter=junit", "--test-reporter-destination=/tmp/report.xml"]),
    ("vitest", &["--no-file-parallelism", "--reporter=junit", "--outputFile.junit=/tmp/report.xml"]),
    ("mocha", &["--reporter=xunit", "--reporter-option=output=/tmp/report.xml"]),
    // The list of reporters would take the next word too, if that were no option.
    ("jest", &["--reporters=jest-junit", "--runInBand"]),
    ("phpunit", &["--log-junit=/tmp/report.xml"]),
];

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
    pub report: String,
    pub origin: Origin,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Origin {
    /// The service only runs tests.
    OwnService,
    /// The service is a server too, and the tests run beside it.
    Run,
    /// The same, and the tests reach it on loopback.
    Exec,
}

impl Suite {
    /// The suite that the arguments describe, or else the first service that runs tests.
    pub(super) fn of(project: &Project, args: &SuiteArgs, command: &[String]) -> Result<Option<Suite>> {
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
        let Service { image, environment, user, working_dir, volumes, tmpfs, secrets, configs, depends_on, .. } =
            original.clone();
        let entrypoint = Some(command.to_vec());
        let service = Service {
            entrypoint,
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
        };
        Suite::new(name, service, origin).map(Some).ok_or_else(|| {
            let title =
                format!("expected a command that is known to write a JUnit report, found `{}`", command.join(" "));
            let help = "call pytest, gotestsum, node --test, vitest, mocha, jest or phpunit directly, or begin the \
                        command with `env JUNIT_REPORT=PATH` to name the report that it writes";
            BadInput::error(title, help)
        })
    }

    /// The value of `points` in `[swarm]` that leaves about a quarter of the time to mixes of faults. Unlike an
    /// attempt, a mix starts the runner several times, which is cheap only for compiled tests.
    pub(super) fn points_per_swarm(&self) -> u8 {
        let mut words = self.service.entrypoint.iter().chain(&self.service.command).flatten();
        if words.any(|word| word.contains("gotestsum")) { 7 } else { 63 }
    }

    fn new(name: &str, mut service: Service, origin: Origin) -> Option<Suite> {
        if report_of(&service).is_none() {
            ask_for_report(&mut service);
        }
        Some(Suite { name: name.to_owned(), report: report_of(&service)?, service, origin })
    }
}

pub(super) fn runs_tests(service: &Service) -> bool {
    Suite::new("", service.clone(), Origin::OwnService).is_some()
}

fn ask_for_report(service: &mut Service) {
    let mut lists = service.entrypoint.iter_mut().chain(&mut service.command);
    let runner = lists.find_map(|words| match words.as_mut_slice() {
        [.., option, line] if option == "-c" && line.contains(' ') => {
            let mut words = Vec::from_iter(line.split(' ').map(str::to_owned));
            let runner = add_options(&mut words);
            *line = words.join(" ");
            runner
        }
        _ => add_options(words),
    });
    if runner == Some("jest") {
        service.environment.insert("JEST_JUNIT_OUTPUT_FILE".to_owned(), Some("/tmp/report.xml".to_owned()));
    }
}

/// Adds the options for the runner in a command, and returns its word. An earlier mention may only install it.
fn add_options(words: &mut Vec<String>) -> Option<&'static str> {
    let position = |name: &str| words.iter().rposition(|word| Path::new(word).ends_with(name));
    let mut runners = RUNNERS.iter().filter(|(runner, _)| *runner != "--test" || position("node").is_some());
    let (at, runner, options) = runners.find_map(|(runner, options)| Some((position(runner)?, *runner, *options)))?;
    let mut command = words[..at].iter().rev().take_while(|word| !word.ends_with([';', '&']));
    if command.any(|word| word == "install") {
        return None;
    }
    let mut rest = words.split_off(at + 1);
    // Node.js needs a destination for each reporter once it has two.
    rest.retain(|word| !word.starts_with("--test-reporter="));
    words.extend(options.iter().map(|option| (*option).to_owned()).chain(rest));
    Some(runner)
}

/// The path of the JUnit report that a service writes, if it is a test suite.
fn report_of(service: &Service) -> Option<String> {
    let variables = service.environment.iter().filter_map(|(name, value)| Some(format!("{name}={}", value.as_ref()?)));
    let words = Vec::from_iter(service.entrypoint.iter().chain(&service.command).flatten().cloned().chain(variables));
    let pattern = Regex::new(NAMES_REPORT).expect("the pattern is valid");
    let line = words.join(" ");
    pattern.captures_iter(&line).map(|found| found[1].to_owned()).find(|path| path != "stdout" && path != "stderr")
}
