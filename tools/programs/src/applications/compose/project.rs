//! The output of `docker compose config --format json`, in which files are merged, variables are replaced, and each key
//! has its long form. The fields named `other` collect the keys that are not converted.
//!
//! The import decides by these values, but writes the [texts with their references](super::written) to the scenario.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::Result;
use program_systems::environment::{Outside, Variables};
use regex_lite::Regex;
use seedbed::Time;
use seedbed::scenario::Diagnostic;
use seedbed_tools::seam::{BadInput, files};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::names::host_path;
use super::sources::Sources;
use super::written::{Uninterpolated, Written};

/// Earlier versions of Compose put the contents of each `env_file` into their output, even without interpolation.
const OLDEST_COMPOSE: (u32, u32) = (2, 26);

/// The keys of a table that are not converted, with their values.
pub(super) type Other = BTreeMap<String, serde_json::Value>;

/// A whole Compose file.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Project {
    pub name: String,
    pub services: BTreeMap<String, Service>,
    pub networks: BTreeMap<String, Other>,
    pub volumes: BTreeMap<String, Other>,
    pub secrets: BTreeMap<String, FileDefinition>,
    pub configs: BTreeMap<String, FileDefinition>,
    /// The services that have none of the active profiles.
    #[serde(skip)]
    inactive: Vec<String>,
    /// The variables that the file uses and that have no value.
    #[serde(skip)]
    pub unset: Vec<String>,
    /// See [`Sources::left_out`].
    #[serde(skip)]
    pub left_out: Vec<(String, &'static str)>,
    /// The path of the `.env` beside the file, which need not exist.
    #[serde(skip)]
    pub variables_file: String,
    #[serde(flatten)]
    pub other: Other,
}

/// An entry of `services`. The fields have the names and meanings of the Compose specification.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Service {
    pub image: Option<String>,
    pub build: Option<Other>,
    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    pub environment: BTreeMap<String, Option<String>>,
    pub user: Option<String>,
    pub working_dir: Option<String>,
    pub volumes: Vec<Mount>,
    pub tmpfs: Vec<String>,
    pub secrets: Vec<FileReference>,
    pub configs: Vec<FileReference>,
    pub depends_on: BTreeMap<String, Dependency>,
    pub healthcheck: Option<Healthcheck>,
    pub hostname: Option<String>,
    pub container_name: Option<String>,
    pub networks: BTreeMap<String, Option<Attachment>>,
    pub links: Vec<String>,
    pub ports: Vec<Port>,
    pub expose: Vec<Exposed>,
    pub restart: Option<String>,
    pub tty: bool,
    pub scale: Option<u32>,
    pub deploy: Deploy,
    pub profiles: Vec<String>,
    #[serde(skip)]
    pub written: Written,
    /// The keys whose [`written`](Service::written) texts would give other values than Compose does.
    #[serde(skip)]
    pub misread: Vec<String>,
    #[serde(flatten)]
    pub other: Other,
}

impl Service {
    /// The TCP ports in `ports` and `expose`, sorted and without duplicates.
    pub(super) fn tcp_ports(&self) -> Vec<u32> {
        let published = self.ports.iter().filter(|port| port.protocol == "tcp").map(|port| port.target.into());
        let exposed =
            self.expose.iter().filter(|entry| entry.is_tcp).flat_map(|entry| entry.ports.clone().map(u32::from));
        BTreeSet::from_iter(published.chain(exposed)).into_iter().collect()
    }

    /// Completes the written texts from the values that Compose has found, and notes where the two disagree. `of_files`
    /// has the variables in the service's `env_file`, as a run will read them.
    fn compare_texts(&mut self, of_files: &Variables) {
        let Written { entrypoint, command, environment, .. } = &mut self.written;
        for (key, values, words) in [("entrypoint", &self.entrypoint, entrypoint), ("command", &self.command, command)]
        {
            if words.as_ref().map(Vec::len) != values.as_ref().map(Vec::len) {
                self.misread.push(key.to_owned());
            }
        }
        for (name, value) in &self.environment {
            match (environment.get(name), of_files.get(name)) {
                (Some(Some(_)), _) => {}
                (_, Some(read)) if Some(read) == value.as_ref() => _ = environment.remove(name),
                (None, Some(_)) => self.misread.push(format!("env_file ({name})")),
                // The service lists the variable without a value.
                _ => _ = environment.insert(name.clone(), value.as_ref().map(|_| format!("${{{name}}}"))),
            }
        }
    }

    pub(super) fn replicas(&self) -> u32 {
        self.scale.or(self.deploy.replicas).unwrap_or(1)
    }
}

/// An entry of `expose`, such as `80` or `7000-7010/udp`.
#[derive(Clone, Deserialize)]
#[serde(try_from = "serde_json::Value")]
pub(super) struct Exposed {
    pub ports: RangeInclusive<u16>,
    pub is_tcp: bool,
}

impl TryFrom<serde_json::Value> for Exposed {
    type Error = String;

    fn try_from(entry: serde_json::Value) -> Result<Exposed, String> {
        let text = entry.as_str().map_or_else(|| entry.to_string(), str::to_owned);
        let (range, protocol) = text.split_once('/').unwrap_or((&text, "tcp"));
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        match (first.parse(), last.parse()) {
            (Ok(first), Ok(last)) if first <= last => {
                Ok(Exposed { ports: first..=last, is_tcp: protocol.eq_ignore_ascii_case("tcp") })
            }
            _ => Err(format!("expected a port or a range such as 7000-7010 in `expose`, found `{text}`")),
        }
    }
}

/// An entry of a service's `volumes`.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Mount {
    #[serde(rename = "type")]
    pub kind: String,
    pub source: Option<String>,
    pub target: String,
    pub read_only: bool,
    #[serde(flatten)]
    pub other: Other,
}

/// An entry of the top-level `secrets` or `configs`.
#[derive(Clone, Deserialize)]
pub(super) struct FileDefinition {
    pub file: Option<PathBuf>,
    /// The variable whose value is the text.
    pub environment: Option<String>,
    /// The text, with its references.
    pub content: Option<String>,
    #[serde(flatten)]
    pub other: Other,
}

/// An entry of a service's `secrets` or `configs`, whose `source` names a [`FileDefinition`].
#[derive(Clone, Deserialize)]
pub(super) struct FileReference {
    pub source: String,
    pub target: Option<String>,
    #[serde(flatten)]
    pub other: Other,
}

/// An entry of `depends_on`.
#[derive(Clone, Deserialize)]
pub(super) struct Dependency {
    pub condition: Condition,
    pub required: Option<bool>,
    #[serde(flatten)]
    pub other: Other,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
pub(super) enum Condition {
    #[serde(rename = "service_started")]
    Started,
    #[serde(rename = "service_healthy")]
    Healthy,
    #[serde(rename = "service_completed_successfully")]
    Completed,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Healthcheck {
    pub test: Vec<String>,
    pub disable: bool,
    pub interval: Option<Time>,
    pub timeout: Option<Time>,
    pub start_period: Option<Time>,
    pub start_interval: Option<Time>,
    #[serde(flatten)]
    pub other: Other,
}

impl Healthcheck {
    /// The time between the checks up to the first success, with Docker's defaults.
    pub(super) fn first_interval(&self) -> Time {
        match unless_zero(self.start_period) {
            Some(_) => unless_zero(self.start_interval).unwrap_or(Time::from_secs(5)),
            None => unless_zero(self.interval).unwrap_or(Time::from_secs(30)),
        }
    }
}

/// To Docker, a duration of zero means the default.
pub(super) fn unless_zero(duration: Option<Time>) -> Option<Time> {
    duration.filter(|duration| duration.nanos() > 0)
}

/// An entry of a service's `networks`.
#[derive(Clone, Deserialize)]
pub(super) struct Attachment {
    #[serde(default)]
    pub aliases: Vec<String>,
    #[serde(flatten)]
    pub other: Other,
}

#[derive(Clone, Deserialize)]
pub(super) struct Port {
    pub target: u16,
    /// The port on the host. Compose prints it as a text, which may also be a range.
    pub published: Option<serde_json::Value>,
    pub protocol: String,
    /// Compose adds `ingress` by itself.
    pub mode: Option<String>,
    #[serde(flatten)]
    pub other: Other,
}

impl Port {
    /// The TCP port on the host, if it is a fixed one.
    pub(super) fn on_host(&self) -> Option<u16> {
        let published = self.published.as_ref().filter(|_| self.protocol == "tcp")?;
        published.to_string().trim_matches('"').parse().ok().filter(|port| *port > 0)
    }
}

#[derive(Clone, Default, Deserialize)]
pub(super) struct Deploy {
    pub replicas: Option<u32>,
    pub restart_policy: Option<RestartPolicy>,
    #[serde(flatten)]
    pub other: Other,
}

#[derive(Clone, Deserialize)]
pub(super) struct RestartPolicy {
    pub condition: Option<String>,
    #[serde(flatten)]
    pub other: Other,
}

impl Project {
    /// Reads a Compose file, or a JSON file that Compose has printed.
    pub(super) fn read(file: &Path) -> Result<Project> {
        let shown = file.display();
        let text = files::read_text(file)
            .map_err(|error| BadInput::error(format!("cannot read `{shown}`: {error}"), "correct the path"))?;
        // Compose has already applied the profiles to what it has printed.
        if files::has_extension(file, "json") {
            return Project::parse(file, &text, &text);
        }

        let config = ["--profile", "*", "config", "--format", "json"];
        let sources = Sources::find(file, &read_variables(file)?);
        let all = run_compose(find_compose()?, file, &sources, &config)?;
        // Even without interpolation, some versions fill in the variables that a service lists without a value.
        let mut compose = find_compose()?;
        let is_needed = |name: &str| ["PATH", "HOME"].contains(&name) || name.starts_with("DOCKER_");
        compose.env_clear().envs(env::vars_os().filter(|(name, _)| is_needed(&name.to_string_lossy())));
        compose.args(["--env-file", "/dev/null"]);
        let uninterpolated = run_compose(compose, file, &sources, &[&config[..], &["--no-interpolate"]].concat())?;

        let mut project = Project::parse(file, &all.output, &uninterpolated.output)?;
        project.unset = all.unset;
        project.left_out.clone_from(&sources.left_out);
        if project.services.values().any(|service| !service.profiles.is_empty()) {
            // Compose refuses this if an active service depends on an inactive one. No profile counts as active then.
            let active = run_compose(find_compose()?, file, &sources, &["config", "--services"])
                .map(|printed| printed.output)
                .unwrap_or_default();
            for (name, service) in &project.services {
                let is_active = service.profiles.is_empty() || active.lines().any(|line| line == name);
                if !is_active {
                    project.inactive.push(name.clone());
                }
            }
        }
        Ok(project)
    }

    /// Whether `docker compose up` starts a service.
    pub(super) fn is_enabled(&self, name: &str) -> bool {
        self.services[name].replicas() > 0 && self.inactive.iter().all(|inactive| inactive != name)
    }

    /// Whether a service runs an image that the project builds.
    pub(super) fn is_application(&self, name: &str) -> bool {
        let Service { build, image, .. } = &self.services[name];
        build.is_some()
            || (image.is_some() && self.services.values().any(|other| other.build.is_some() && other.image == *image))
    }

    /// Reads what Compose has printed with and without interpolation.
    fn parse(file: &Path, json: &str, uninterpolated: &str) -> Result<Project> {
        // Compose doubles each `$`, so that it could read its own output.
        let mut project: Project = parse_json(file, &json.replace("$$", "$"))?;
        let mut written: Uninterpolated = parse_json(file, uninterpolated)?;
        project.variables_file = variables_file(file);

        let read = |path: &Path| fs::read(path);
        let outside = read_variables(file)?;
        for (name, service) in &mut project.services {
            let keys = written.services.remove(name).unwrap_or_default();
            service.written = Written::new(&keys, [&service.entrypoint, &service.command], &outside);
            service.other.remove("env_file");
            service.compare_texts(&outside.read_files(&service.written.env_files, &read).map_err(unreadable)?);
        }
        for (name, config) in &mut project.configs {
            let content = written.configs.get(name).and_then(|keys| keys.get("content")?.as_str());
            config.content = content.map(str::to_owned);
        }
        Ok(project)
    }
}

/// The path of the `.env` beside a Compose file.
fn variables_file(file: &Path) -> String {
    host_path(&files::directory(file).join(".env"))
}

/// The variables of the environment, and of that file.
fn read_variables(file: &Path) -> Result<Outside> {
    Outside::new(Some(&variables_file(file)), &|path: &Path| fs::read(path)).map_err(unreadable)
}

fn unreadable(error: Diagnostic) -> anyhow::Error {
    BadInput::error(error.title, "correct that file")
}

fn parse_json<T: DeserializeOwned>(file: &Path, json: &str) -> Result<T> {
    serde_json::from_str(json).map_err(|error| {
        let help = "expected the output of `docker compose config --format json`, from version 2 or later";
        BadInput::error(format!("cannot import `{}`: {error}", file.display()), help)
    })
}

/// What Compose has printed, and the variables that it has found unset.
struct ComposeOutput {
    output: String,
    unset: Vec<String>,
}

/// Runs Compose on the files of a project, which errors name by `file`.
fn run_compose(mut compose: Command, file: &Path, sources: &Sources, args: &[&str]) -> Result<ComposeOutput> {
    for path in &sources.merged {
        compose.arg("--file").arg(path);
    }
    let output = compose.args(args).output()?;
    let messages = String::from_utf8_lossy(&output.stderr);

    // For an unset variable, Compose only warns, and takes an empty string.
    let warning = Regex::new(r#"(\w+)\\?" variable is not set"#).expect("the pattern is valid");
    let unset = Vec::from_iter(warning.captures_iter(&messages).map(|found| found[1].to_owned()));
    if !output.status.success() {
        let errors = Vec::from_iter(messages.trim().lines().filter(|line| !line.contains("level=warning")));
        let title = format!("Compose rejects `{}`: {}", file.display(), errors.join("\n"));
        return Err(BadInput::error(title, "correct this, so that `docker compose config` accepts the file"));
    }
    Ok(ComposeOutput { output: String::from_utf8(output.stdout)?, unset })
}

/// The command of Compose, which is either a plugin of Docker or an executable of its own.
fn find_compose() -> Result<Command> {
    for (executable, args) in [("docker", &["compose"][..]), ("docker-compose", &[])] {
        let version = Command::new(executable).args(args).args(["version", "--short"]).output();
        if version.is_ok_and(|output| output.status.success() && !is_too_old(&String::from_utf8_lossy(&output.stdout)))
        {
            let mut command = Command::new(executable);
            command.args(args);
            return Ok(command);
        }
    }
    let help = "install Docker Compose, for example the package docker-compose of conda-forge; it needs no daemon";
    let (major, minor) = OLDEST_COMPOSE;
    let title =
        format!("expected `docker compose` or `docker-compose` in version {major}.{minor} or later, found neither");
    Err(BadInput::error(title, help))
}

/// Whether a version is before [`OLDEST_COMPOSE`]. Some builds have only a word, such as `dev`.
fn is_too_old(version: &str) -> bool {
    let mut numbers = version.trim().trim_start_matches('v').split('.').map_while(|number| number.parse::<u32>().ok());
    numbers.next().zip(numbers.next()).is_some_and(|version| version < OLDEST_COMPOSE)
}
