//! Converts a service of a Compose file into a role of a scenario, which is a table `[system.roles.NAME]`.
//!
//! A service becomes either a [server](Converter::server) or, if it runs the tests, the [client](Converter::client).
//! The keys that cannot be converted are collected in [`UnsupportedKeys`].

use std::collections::BTreeSet;
use std::path::Path;

use seedbed::scenario::Presets;
use toml::{Table, Value, toml};

use super::dumps::{self, Store};
use super::names::{CLIENT, host_names, host_path, role_name};
use super::project::{Condition, Healthcheck, Other, Port, Project, Service, unless_zero};
use super::suite::{Origin, Suite};
use super::unsupported::{UnsupportedKeys, significant_keys};
use super::variables::Variables;

/// The path of the script for a dump on its node.
const DUMP: &str = "/seedbed/dump.sh";

const NOTE_FIXED: &str = "it has the present values of its variables, since it must be known before a run";

const NOTE_PORTS: &str = "nodes reach all ports of each other, and the host reaches none";

const NOTE_NOT_FORWARDED: &str = "only a TCP port with one fixed number on the host is forwarded to the tests";

const NOTE_PORT_OPTIONS: &str = "a forwarded port is on 127.0.0.1, and has no options";

const MISREAD: &str =
    "a run would give it another value than Compose does; quote each variable, and let it stand for one word";

/// Converts the service `name` of a project.
pub(super) struct Converter<'a> {
    pub project: &'a Project,
    /// The directory of the Compose file.
    pub directory: &'a Path,
    pub name: &'a str,
    pub service: &'a Service,
    pub unsupported: &'a mut UnsupportedKeys,
    pub variables: &'a mut Variables,
}

impl Converter<'_> {
    /// The role of a server. `suite` is the test suite of the project, if it has one.
    pub(super) fn server(mut self, suite: Option<&Suite>) -> Table {
        let mut role = self.common_keys(&role_name(self.name));
        self.note_ports(suite);
        set(&mut role, "depends_on", self.dependencies());
        set_if_some(&mut role, "ready", self.ready());
        if self.restarts() {
            set(&mut role, "restart_on_exit", true);
        }
        set(&mut role, "terminal", self.service.tty);

        // The remaining keys serve the test suite.
        let Some(suite) = suite else { return role };
        let store = dumps::store_of(self.service);
        // The tests wait for a published port of a server that has no other sign of being ready.
        if !role.contains_key("ready") || (suite.origin == Origin::Exec && suite.name == self.name) {
            let ports = self.service.tcp_ports();
            set(
                &mut role,
                "publish",
                if ports.is_empty() { Vec::from_iter(store.map(|store| store.port)) } else { ports },
            );
        }
        if let Some(store) = store {
            let mut files = self.files();
            let include = format!("{}/dumps/{}", Presets::DIRECTORY, store.script);
            files.insert(DUMP.to_owned(), toml! { include = include }.into());
            role.extend(toml! { files = files dump = { run = ["sh", DUMP], timeout = "10s" } });
        }
        role
    }

    /// The role of the test suite. It needs no `depends_on`, since it starts when all servers are ready.
    pub(super) fn client(mut self, suite: &Suite) -> Table {
        let mut role = self.common_keys(CLIENT);
        if suite.origin == Origin::OwnService {
            self.refuse_dependents();
        } else {
            // The service is a server too, and its names belong to that server.
            role.remove("aliases");
        }

        let why = "the scenario decides when the tests run";
        if self.restarts() {
            self.note("restart", why);
        }
        if self.service.healthcheck.is_some() {
            self.note("healthcheck", why);
        }
        if suite.origin == Origin::OwnService {
            self.note_ports(None);
            for dependency in self.service.depends_on.values() {
                self.add_unsupported("depends_on.", &dependency.other);
            }
        }

        if self.service.tty {
            set(&mut role, "terminal", true);
        }
        // The table makes the command a test suite even if it is empty.
        role.insert("tests".to_owned(), self.tests(suite).into());
        role
    }

    /// Notes the entries of `ports` and `expose` that are not forwarded to the tests, or not with all their options.
    fn note_ports(&mut self, suite: Option<&Suite>) {
        let Service { ports, expose, .. } = self.service;
        if suite.is_some_and(|suite| suite.origin == Origin::Host) {
            for port in ports {
                if port.on_host().is_none() {
                    self.note(&format!("ports ({}/{})", port.target, port.protocol), NOTE_NOT_FORWARDED);
                }
                if port.mode.as_ref().is_some_and(|mode| mode != "ingress") {
                    self.note("ports.mode", NOTE_PORT_OPTIONS);
                }
                for key in significant_keys(&port.other) {
                    self.note(&format!("ports.{key}"), NOTE_PORT_OPTIONS);
                }
            }
        } else if !ports.is_empty() {
            self.note("ports", NOTE_PORTS);
        }

        // Docker needs `expose` for nothing but documentation. The import uses its TCP ports to forward and to wait.
        let is_forwarded = suite.is_some_and(|suite| suite.origin == Origin::Exec && suite.name == self.name);
        let is_awaited = suite.is_some() && self.health_check().is_none() && !self.is_awaited(Condition::Completed);
        if expose.iter().any(|entry| !entry.is_tcp || !(is_forwarded || is_awaited)) {
            self.note("expose", NOTE_PORTS);
        }
    }

    /// Refuses each service that waits for the tests.
    fn refuse_dependents(&mut self) {
        for (name, service) in &self.project.services {
            if service.depends_on.contains_key(self.name) {
                self.unsupported
                    .refuse(format!("services.{name}.depends_on"), "the tests start after all other services");
            }
        }
    }

    /// The client's table `tests`.
    fn tests(&mut self, suite: &Suite) -> Table {
        let mut tests = Table::new();
        if let Some(report) = &suite.report {
            let report = Path::new(self.service.working_dir.as_deref().unwrap_or_default()).join(report);
            if report.is_relative() {
                self.refuse("command", "the path of the JUnit report must be absolute, unless `working_dir` is set");
            }
            set(&mut tests, "report", report.display().to_string());
        }
        set(&mut tests, "forward", self.forwarded_ports(suite));

        let stores = self.project.services.values().filter_map(dumps::store_of);
        let private_tables = BTreeSet::from_iter(stores.flat_map(Store::private_tables));
        set(&mut tests, "exempt", Vec::from_iter(private_tables));
        tests
    }

    /// The ports of each role that the tests reach on the loopback address.
    fn forwarded_ports(&mut self, suite: &Suite) -> Table {
        let mut forward = Table::new();
        match suite.origin {
            Origin::OwnService | Origin::Run => {}
            Origin::Exec => {
                let ports = self.project.services.get(self.name).map(Service::tcp_ports).unwrap_or_default();
                if ports.is_empty() {
                    self.note("expose", "the tests reach only the ports in `ports` and `expose` on 127.0.0.1");
                }
                set(&mut forward, &role_name(self.name), ports);
            }
            Origin::Host => {
                for (name, service) in &self.project.services {
                    set(&mut forward, &role_name(name), Vec::from_iter(service.ports.iter().filter_map(forward_entry)));
                }
            }
        }
        forward
    }

    /// Notes that a key of the service is left out or approximated.
    pub(super) fn note(&mut self, key: &str, why: &'static str) {
        self.unsupported.note(self.key(key), why);
    }

    /// Refuses a key of the service, which stops the import.
    pub(super) fn refuse(&mut self, key: &str, why: &'static str) {
        self.unsupported.refuse(self.key(key), why);
    }

    /// The full name of a key of the service.
    fn key(&self, key: &str) -> String {
        format!("services.{}.{key}", self.name)
    }

    /// Notes or refuses the unconverted keys of a table of the service, such as `deploy.`.
    pub(super) fn add_unsupported(&mut self, table: &str, other: &Other) {
        self.unsupported.add(&self.key(""), table, other);
    }

    /// Converts the keys that servers and the client have in common.
    fn common_keys(&mut self, role_name: &str) -> Table {
        let service = self.service;
        self.add_unsupported("", &service.other);
        self.add_unsupported("deploy.", &service.deploy.other);

        let mut role = Table::new();
        set(&mut role, "image", self.image());

        for key in &service.written.fixed {
            self.note(key, NOTE_FIXED);
        }
        for key in &service.misread {
            self.refuse(key, MISREAD);
        }

        // Without an entry point, all words are arguments for the entry point of the image.
        let mut words = service.written.entrypoint.iter().chain(&service.written.command).flatten();
        if service.entrypoint.is_some() {
            words.next();
            match service.entrypoint.iter().chain(&service.command).flatten().next() {
                Some(command) => set(&mut role, "command", command.clone()),
                None => self.refuse("entrypoint", "an empty entry point needs a `command`"),
            }
        }
        set(&mut role, "args", Vec::from_iter(words.map(|word| self.template(word))));

        if service.replicas() != 1 {
            set(&mut role, "count", service.replicas());
        }
        set(&mut role, "env", self.environment());
        set(&mut role, "env_file", Value::try_from(&service.written.env_files).expect("paths and flags are values"));
        set_if_some(&mut role, "user", service.user.clone());
        set_if_some(&mut role, "working_dir", service.working_dir.clone());
        set_if_some(&mut role, "hostname", service.hostname.clone());
        set(&mut role, "aliases", self.aliases(role_name));
        set(&mut role, "files", self.files());
        set(&mut role, "shared_volumes", self.shared_volumes());
        role
    }

    /// Converts a written text, whose references become placeholders.
    pub(super) fn template(&mut self, written: &str) -> String {
        self.variables.template(written, &self.project.name)
    }

    fn image(&self) -> String {
        match &self.service.image {
            // The path is relative to the Compose file, and must become relative to the working directory.
            Some(path) if path.starts_with('.') => {
                Path::new(".").join(host_path(&self.directory.join(path))).display().to_string()
            }
            Some(reference) => reference.clone(),
            // This is the name that `docker compose build` gives the image.
            None => format!("{}-{}", self.project.name, self.name),
        }
    }

    fn environment(&mut self) -> Table {
        let mut env = Table::new();
        for (name, value) in &self.service.written.environment {
            match value {
                Some(value) => set(&mut env, name, self.template(value)),
                None => self.note(&format!("environment.{name}"), "it has no value"),
            }
        }
        env
    }

    /// The table `depends_on`, without the services that are not imported.
    fn dependencies(&mut self) -> Table {
        let mut depends_on = Table::new();
        for (name, dependency) in &self.service.depends_on {
            if !self.project.services.contains_key(name) {
                continue;
            }
            let condition = if dependency.condition == Condition::Started { "started" } else { "ready" };
            depends_on.insert(role_name(name), condition.into());
            self.add_unsupported("depends_on.", &dependency.other);
        }
        depends_on
    }

    /// The names that must resolve to the role, besides its own name and its `hostname`.
    fn aliases(&mut self, role_name: &str) -> Vec<String> {
        for attachment in self.service.networks.values().flatten() {
            self.add_unsupported("networks.", &attachment.other);
        }

        let mut names = host_names(self.project, self.name);
        // The name of the role resolves by itself, unless an alias of another service hides it.
        let mut others = self.project.services.keys().filter(|other| *other != self.name);
        if !others.any(|other| host_names(self.project, other).contains(role_name)) {
            names.remove(role_name);
        }
        if let Some(hostname) = &self.service.hostname {
            names.remove(hostname.as_str());
        }
        names.into_iter().map(str::to_owned).collect()
    }

    /// Whether another service waits for this one to meet a condition.
    fn is_awaited(&self, condition: Condition) -> bool {
        let mut dependencies = self.project.services.values().filter_map(|other| other.depends_on.get(self.name));
        dependencies.any(|dependency| dependency.condition == condition)
    }

    /// The health check that is in effect, if any.
    fn health_check(&self) -> Option<Healthcheck> {
        match &self.service.healthcheck {
            Some(check) if check.disable || check.test.first().is_some_and(|form| form == "NONE") => None,
            Some(check) => Some(check.clone()),
            // A check without a command stands for the check of the image.
            None if self.is_awaited(Condition::Healthy) => Some(Healthcheck::default()),
            None => None,
        }
    }

    /// The key `ready`, which says when the services that depend on this one may start.
    fn ready(&mut self) -> Option<Value> {
        let health = self.health_check();
        if self.is_awaited(Condition::Completed) {
            if health.is_some() {
                self.note("healthcheck", "a job is ready when it has exited");
            }
            return Some("exit".into());
        }
        let Some(health) = health else {
            if self.is_awaited(Condition::Healthy) {
                self.refuse("healthcheck", "it is disabled, but another service waits for it");
            }
            return None;
        };
        self.add_unsupported("healthcheck.", &health.other);

        let mut check = Table::new();
        set(&mut check, "retry", health.first_interval().to_string());
        // The test is `["CMD-SHELL", LINE]`, `["CMD", WORD, ...]`, or empty for the check of the image.
        match self.service.written.health_check.split_first() {
            Some((form, words)) if form == "CMD-SHELL" => set(&mut check, "run", self.template(&words.join(" "))),
            Some((_, words)) => set(&mut check, "run", Vec::from_iter(words.iter().map(|word| self.template(word)))),
            None => {}
        }
        set_if_some(&mut check, "timeout", unless_zero(health.timeout).map(|timeout| timeout.to_string()));
        Some(toml! { check = check }.into())
    }

    /// Whether the service is restarted when it exits. The details of its policy that are lost get a note.
    fn restarts(&mut self) -> bool {
        let (key, policy) = match &self.service.deploy.restart_policy {
            Some(policy) => {
                self.add_unsupported("deploy.restart_policy.", &policy.other);
                ("deploy.restart_policy", policy.condition.as_deref().unwrap_or("any"))
            }
            None => ("restart", self.service.restart.as_deref().unwrap_or("no")),
        };
        if policy.starts_with("on-failure") {
            self.note(key, "restarts have no limit, and a server also restarts after exit code 0");
        }
        !["no", "none"].contains(&policy)
    }
}

/// The entry of `tests.forward` for a published port.
fn forward_entry(port: &Port) -> Option<Value> {
    let (from, to) = (i64::from(port.on_host()?), i64::from(port.target));
    Some(if from == to { to.into() } else { toml! { from = from to = to }.into() })
}

/// Sets a key, unless its value is an empty array or table.
fn set(table: &mut Table, key: &str, value: impl Into<Value>) {
    let value: Value = value.into();
    let is_empty = value.as_array().is_some_and(Vec::is_empty) || value.as_table().is_some_and(Table::is_empty);
    if !is_empty {
        table.insert(key.to_owned(), value);
    }
}

fn set_if_some(table: &mut Table, key: &str, value: Option<impl Into<Value>>) {
    if let Some(value) = value {
        set(table, key, value);
    }
}
