//! Converts a service into a role.

use std::collections::BTreeSet;
use std::path::Path;

use regex_lite::Regex;
use seedbed::scenario::Presets;
use seedbed::system::TARGET_KEYWORDS;
use toml::{Table, Value, toml};

use super::dumps;
use super::findings::Findings;
use super::project::{Condition, Healthcheck, Other, Project, Service, unless_zero};
use super::suite::{Origin, Suite};

pub(super) const CLIENT: &str = "client";

/// The path of the script for a dump on its node.
const DUMP: &str = "/seedbed/dump.sh";

pub(super) struct Converter<'a> {
    pub project: &'a Project,
    /// The directory of the Compose file.
    pub directory: &'a Path,
    pub name: &'a str,
    pub service: &'a Service,
    pub findings: &'a mut Findings,
}

impl Converter<'_> {
    pub(super) fn server(mut self, suite: Option<&Suite>) -> Table {
        let mut role = self.common(&role_name(self.name));
        let mut depends_on = Table::new();
        for (name, dependency) in self.service.depends_on.iter().filter(|it| self.project.services.contains_key(it.0)) {
            let condition = if dependency.condition == Condition::Started { "started" } else { "ready" };
            depends_on.insert(role_name(name), condition.into());
            self.add_findings("depends_on.", &dependency.other);
        }
        set(&mut role, "depends_on", Some(depends_on));
        set(&mut role, "ready", self.ready());
        set(&mut role, "restart_on_exit", self.restarts().then_some(true));
        set(&mut role, "terminal", Some(self.service.tty));
        if suite.is_some_and(|suite| suite.origin == Origin::Exec && suite.name == self.name) {
            set(&mut role, "publish", Some(self.service.tcp_ports()));
        }
        if let Some(script) = suite.and_then(|_| dumps::script_for(self.service)) {
            let mut files = self.files();
            let include = format!("{}/dumps/{script}", Presets::DIRECTORY);
            files.insert(DUMP.to_owned(), toml! { include = include }.into());
            role.extend(toml! { files = files dump = { run = ["sh", DUMP], timeout = "10s" } });
        }
        role
    }

    /// The role of the test suite. It needs no `depends_on`, since it starts when all servers are ready.
    pub(super) fn client(mut self, suite: &Suite) -> Table {
        let mut role = self.common(CLIENT);
        let report = Path::new(self.service.working_dir.as_deref().unwrap_or_default()).join(&suite.report);
        if report.is_relative() {
            self.findings.refuse(
                self.key("command"),
                "the path of the JUnit report must be absolute, unless `working_dir` is set",
            );
        }
        if suite.origin == Origin::OwnService {
            for (name, _) in self.project.services.iter().filter(|(_, it)| it.depends_on.contains_key(self.name)) {
                self.findings.refuse(format!("services.{name}.depends_on"), "the tests start after all other services");
            }
        } else {
            // These names belong to the server.
            role.remove("aliases");
        }
        for (key, is_set) in [("restart", self.restarts()), ("healthcheck", self.service.healthcheck.is_some())] {
            if is_set {
                self.findings.note(self.key(key), "the scenario decides when the tests run");
            }
        }
        let report = report.display().to_string();
        set(&mut role, "terminal", self.service.tty.then_some(true));
        let mut tests = toml! { report = report };
        if suite.origin == Origin::Exec {
            let ports = self.project.services.get(self.name).map(Service::tcp_ports).unwrap_or_default();
            if ports.is_empty() {
                self.findings
                    .note(self.key("expose"), "the tests reach only the ports in `ports` and `expose` on 127.0.0.1");
            }
            set(&mut tests, "forward", Some(Table::from_iter([(role_name(self.name), ports.into())])));
        }
        set(&mut role, "tests", Some(tests));
        role
    }

    /// The full name of a key of the service.
    pub(super) fn key(&self, key: &str) -> String {
        format!("services.{}.{key}", self.name)
    }

    pub(super) fn add_findings(&mut self, table: &str, other: &Other) {
        self.findings.add(&self.key(""), table, other);
    }

    fn common(&mut self, role_name: &str) -> Table {
        let service = self.service;
        self.add_findings("", &service.other);
        self.add_findings("deploy.", &service.deploy.other);
        if !service.ports.is_empty() {
            self.findings.note(self.key("ports"), "nodes reach all ports of each other, and the host reaches none");
        }
        let image = match &service.image {
            Some(path) if path.starts_with('.') => {
                Path::new(".").join(host_path(&self.directory.join(path))).display().to_string()
            }
            Some(reference) => reference.clone(),
            // This is the name that `docker compose build` gives it.
            None => format!("{}-{}", self.project.name, self.name),
        };
        let mut env = Table::new();
        for (name, value) in &service.environment {
            match value {
                Some(value) => _ = env.insert(name.clone(), literal(value).into()),
                None => self.findings.note(self.key(&format!("environment.{name}")), "it has no value"),
            }
        }

        let mut role = toml! { image = image };
        let mut words = service.entrypoint.iter().chain(&service.command).flatten();
        if service.entrypoint.is_some() {
            match words.next() {
                Some(command) => set(&mut role, "command", Some(command.clone())),
                None => self.findings.refuse(self.key("entrypoint"), "an empty entry point needs a `command`"),
            }
        }
        set(&mut role, "args", Some(Vec::from_iter(words.map(|word| literal(word)))));
        set(&mut role, "count", Some(service.replicas()).filter(|count| *count != 1));
        set(&mut role, "env", Some(env));
        set(&mut role, "user", service.user.clone());
        set(&mut role, "working_dir", service.working_dir.clone());
        set(&mut role, "hostname", service.hostname.clone());
        set(&mut role, "aliases", Some(self.aliases(role_name)));
        set(&mut role, "files", Some(self.files()));
        set(&mut role, "shared_volumes", Some(self.shared_volumes()));
        role
    }

    fn aliases(&mut self, role_name: &str) -> Vec<String> {
        for attachment in self.service.networks.values().flatten() {
            self.add_findings("networks.", &attachment.other);
        }
        let mut names = names_of(self.project, self.name);
        // The name of the role resolves by itself, unless an alias of another service hides it.
        let mut others = self.project.services.keys().filter(|other| *other != self.name);
        if !others.any(|other| names_of(self.project, other).contains(role_name)) {
            names.remove(role_name);
        }
        names.into_iter().filter(|&name| self.service.hostname.as_deref() != Some(name)).map(str::to_owned).collect()
    }

    fn is_awaited(&self, condition: Condition) -> bool {
        self.project.services.values().filter_map(|it| it.depends_on.get(self.name)).any(|it| it.condition == condition)
    }

    fn ready(&mut self) -> Option<Value> {
        let of_image = self.is_awaited(Condition::Healthy).then(Healthcheck::default);
        let health = self.service.healthcheck.as_ref().or(of_image.as_ref());
        let health = health.filter(|it| !it.disable && it.test.first().is_none_or(|form| form != "NONE"));
        if self.is_awaited(Condition::Completed) {
            if health.is_some() {
                self.findings.note(self.key("healthcheck"), "a job is ready when it has exited");
            }
            return Some("exit".into());
        }
        if health.is_none() && self.is_awaited(Condition::Healthy) {
            self.findings.refuse(self.key("healthcheck"), "it is disabled, but another service waits for it");
        }
        let health = health?;
        self.add_findings("healthcheck.", &health.other);

        let run = health.test.split_first().map(|(form, words)| match form.as_str() {
            "CMD-SHELL" => Value::from(literal(&words.join(" "))),
            _ => Vec::from_iter(words.iter().map(|word| literal(word))).into(),
        });
        let interval = health.first_interval().to_string();
        let mut check = toml! { retry = interval };
        set(&mut check, "run", run);
        set(&mut check, "timeout", unless_zero(health.timeout).map(|it| it.to_string()));
        Some(toml! { check = check }.into())
    }

    fn restarts(&mut self) -> bool {
        let (key, policy) = match &self.service.deploy.restart_policy {
            Some(policy) => {
                self.add_findings("deploy.restart_policy.", &policy.other);
                ("deploy.restart_policy", policy.condition.as_deref().unwrap_or("any"))
            }
            None => ("restart", self.service.restart.as_deref().unwrap_or("no")),
        };
        if policy.starts_with("on-failure") {
            self.findings.note(self.key(key), "restarts have no limit, and a server also restarts after exit code 0");
        }
        !["no", "none"].contains(&policy)
    }
}

/// All names that Docker resolves to a service.
pub(super) fn names_of<'a>(project: &'a Project, name: &'a str) -> BTreeSet<&'a str> {
    let Some(service) = project.services.get(name) else { return BTreeSet::new() };
    let aliases = service.networks.values().flatten().flat_map(|attachment| &attachment.aliases);
    let links = project.services.values().flat_map(|other| &other.links);
    let linked = links.filter_map(|link| link.strip_prefix(name)?.strip_prefix(':'));
    let own = aliases.chain(&service.container_name).chain(&service.hostname);
    own.map(String::as_str).chain(linked).chain([name]).collect()
}

/// The role of a service that is a server. `db-0` could also be a node, so it becomes `db_0`.
pub(super) fn role_name(service: &str) -> String {
    let name = pattern(r"\.|-(\d+)$").replace_all(service, "_$1");
    let is_reserved = TARGET_KEYWORDS.iter().chain(&[CLIENT, "operator"]).any(|it| *it == name);
    if is_reserved || !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        format!("service_{name}")
    } else {
        name.into_owned()
    }
}

/// Doubles the braces that a scenario would take for the start of a placeholder or of an escape.
pub(super) fn literal(text: &str) -> String {
    let special = pattern(r"^\{(\{|([\w.-]*\.)?[a-z][a-z0-9_]*[}:])");
    let times = |at: usize| if special.is_match(&text[at..]) { 2 } else { 1 };
    text.char_indices().flat_map(|(at, c)| std::iter::repeat_n(c, times(at))).collect()
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// A path of the host, which is relative if it lies in the working directory, so that other clones can use it.
pub(super) fn host_path(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or(path.to_owned());
    match std::env::current_dir().ok().and_then(|here| path.strip_prefix(here).ok()) {
        Some(relative) if relative.as_os_str().is_empty() => ".".to_owned(),
        relative => relative.unwrap_or(&path).display().to_string(),
    }
}

/// Sets a key, unless its value is absent or empty.
fn set(table: &mut Table, key: &str, value: Option<impl Into<Value>>) {
    let is_empty = |it: &Value| it.as_array().is_some_and(Vec::is_empty) || it.as_table().is_some_and(Table::is_empty);
    table.extend(value.map(Into::into).filter(|value| !is_empty(value)).map(|value| (key.to_owned(), value)));
}
