//! Finds the errors in `[system]` that deserialization cannot find: keys that contradict each other or would have no
//! effect, and references to placeholders, versions and events that do not exist.

use seedbed::scenario::{Diagnostic, suggest};

use super::events::{Pattern, READY};
use super::folds::{Metrics, Reference};
use super::operations::{COMMAND, Kind};
use super::params::{BASE, Params};
use super::request::{Place, Request, Requests};
use super::role::Ready;
use super::{first_set, no_effect};
use crate::servers::base::template::{self, CLIENT, Node, Scope, Settings, Template, Values};

impl Params {
    /// Returns the first error, if there is one.
    pub(crate) fn validate(&self) -> Result<(), Diagnostic> {
        self.check_names()?;
        // The later checks rely on the role `client` being there.
        self.check_roles()?;
        self.start_order()?;
        self.check_version()?;
        self.check_outside()?;
        self.check_settings()?;
        self.check_releases()?;
        self.check_history()?;
        self.check_events()?;
        self.check_selectors_and_invariants()?;
        for first_of_role in self.nodes().iter().filter(|node| node.index == 0) {
            self.check_texts(first_of_role)?;
        }
        self.check_requests()?;
        self.check_client_without_requests()?;
        self.check_calls()?;
        if let Some(suite) = &self.roles[CLIENT].tests {
            suite.validate(&self.roles)?;
        }
        self.check_dump()?;
        self.check_per_run()
    }

    fn check_names(&self) -> Result<(), Diagnostic> {
        check_names_in("roles", self.roles.keys())?;
        check_names_in("actions", self.actions.keys())?;
        check_names_in("events", self.events.keys())?;
        check_names_in("selectors", self.selectors.keys())?;
        check_names_in("invariants", self.invariants.keys())
    }

    fn check_roles(&self) -> Result<(), Diagnostic> {
        for (name, role) in &self.roles {
            role.validate(&format!("roles.{name}"), name == CLIENT)?;
        }
        if !self.roles.contains_key(CLIENT) {
            let help = "add [system.roles.client] with `operations`, `connect`, `command` or `bin`";
            return Err(Diagnostic::error("expected the role `client`, found none").key("roles").help(help));
        }
        Ok(())
    }

    fn check_version(&self) -> Result<(), Diagnostic> {
        let mut versions: Vec<&str> =
            self.roles.values().flat_map(|role| role.versions.keys()).map(String::as_str).collect();
        versions.push(BASE);
        if versions.contains(&self.version.as_str()) {
            return Ok(());
        }
        let error = Diagnostic::error(format!("no role has the version `{}`", self.version));
        Err(error.key("version").help(suggest(&self.version, "versions", versions.iter().copied())))
    }

    fn check_releases(&self) -> Result<(), Diagnostic> {
        for (name, Pattern(regex)) in &self.releases {
            // The whole match counts as a group.
            if regex.captures_len() < 2 {
                let error = Diagnostic::error("expected a group for the version, found none");
                let help = r"put it in parentheses, as in 'version (\S+)'";
                return Err(error.key(format!("releases.{name}")).help(help));
            }
        }
        Ok(())
    }

    fn check_settings(&self) -> Result<(), Diagnostic> {
        // A setting cannot refer to other settings, so this scope has none.
        let values = Values::new();
        let settings = Settings::new();
        let scope = Scope { settings: &settings, ..self.scope(&self.nodes()[0], &values) };
        for (name, text) in &self.settings {
            let at_setting = |error: Diagnostic| error.key(format!("settings.{name}"));
            template::check_name(name).map_err(at_setting)?;
            text.validate(scope).map_err(at_setting)?;
        }
        Ok(())
    }

    fn check_history(&self) -> Result<(), Diagnostic> {
        self.history().and_then(|settings| settings.validate()).map_err(|error| error.key("roles.client.history"))
    }

    fn check_events(&self) -> Result<(), Diagnostic> {
        if self.events.contains_key(READY) {
            let error = Diagnostic::error("the event `ready` is built in").key(format!("events.{READY}"));
            return Err(error.help("set the key `ready` in a role instead"));
        }
        for (name, event) in &self.events {
            event.validate().map_err(|error| error.key(format!("events.{name}")))?;
        }
        Metrics::from_events(&self.events).map(drop)
    }

    fn check_selectors_and_invariants(&self) -> Result<(), Diagnostic> {
        for (name, selector) in &self.selectors {
            self.check_references(&format!("selectors.{name}"), selector.references())?;
        }
        for (name, invariant) in &self.invariants {
            let table = format!("invariants.{name}");
            if let Some(title) = invariant.first_error() {
                return Err(Diagnostic::error(title).key(table));
            }
            self.check_references(&table, invariant.references())?;
        }
        Ok(())
    }

    /// Checks that the events and the fields to which a table refers are declared.
    fn check_references(&self, table: &str, references: Vec<Reference<'_>>) -> Result<(), Diagnostic> {
        for Reference { key, event, field } in references {
            let key = format!("{table}.{key}");
            let Some(declared) = self.events.get(event) else {
                let help = suggest(event, "events in [system.events]", self.events.keys().map(String::as_str));
                return Err(Diagnostic::error(format!("unknown event `{event}`")).key(key).help(help));
            };
            let fields = declared.field_names();
            if let Some(field) = field
                && !fields.iter().any(|known| known == field)
            {
                let help = suggest(field, "its fields", fields.iter().map(String::as_str));
                let error = Diagnostic::error(format!("the event `{event}` has no field `{field}`"));
                return Err(error.key(key).help(help));
            }
        }
        Ok(())
    }

    /// Checks the placeholders in the texts and the steps of a role, by filling them in for one of its nodes.
    fn check_texts(&self, node: &Node) -> Result<(), Diagnostic> {
        let role = &self.roles[&node.role];
        let table = format!("roles.{}", node.role);
        let values = Values::new();
        let scope = self.scope(node, &values);
        let check =
            |key: &str, text: &Template| text.validate(scope).map_err(|error| error.key(format!("{table}.{key}")));

        for (index, arg) in role.args.iter().enumerate() {
            check(&format!("args.{index}"), arg)?;
        }
        for (name, value) in &role.env {
            check(&format!("env.{name}"), value)?;
        }

        if let Some(Ready::Check(request)) = &role.ready {
            let steps = Requests::from(Request::clone(request));
            steps.validate(&format!("{table}.ready.check"), Place::HealthCheck, self.connect(), scope)?;
        }

        // A path may have dots, so it cannot be a part of an error's key.
        for (path, entry) in &role.files {
            entry.validate(path, scope).map_err(|error| error.key(format!("{table}.files")))?;
        }

        role.after_start.validate(&format!("{table}.after_start"), Place::OnServer, self.connect(), scope)?;
        role.before_restart.validate(
            &format!("{table}.before_restart"),
            Place::BeforeRestart,
            self.connect(),
            scope,
        )?;
        role.dump.validate(&format!("{table}.dump"), Place::OnServer, self.connect(), scope)?;
        role.init.validate(&format!("{table}.init"), Place::Init, self.connect(), scope)?;
        Ok(())
    }

    /// Checks the requests that a client sends: its handshake, its operations, and the steps of `setup` and of actions.
    fn check_requests(&self) -> Result<(), Diagnostic> {
        let client = &self.roles[CLIENT];
        let connect = self.connect();
        let no_values = Values::new();
        let scope = self.scope(self.named(CLIENT)[0], &no_values);

        if client.connect.is_some() || !client.operations.is_empty() {
            let connection_values = connect.validate("roles.client.connect", scope)?;
            if !client.operations.is_empty() {
                let model = client.history.clone().unwrap_or_default().model();
                self.operations().validate(model, connect, self.scope(scope.this, &connection_values))?;
            }
        }
        if self.operations().has(Kind::Ack) && !self.history()?.is_eventual() {
            let error = Diagnostic::error("a queue with `ack` may deliver a message again, so it is not linearizable");
            let help = "set `history.level` to \"eventual\", \"ordered\" or \"strict\"";
            return Err(error.key("roles.client.history").help(help));
        }

        self.setup.validate("setup", Place::Step, connect, scope)?;
        for (name, steps) in &self.actions {
            steps.validate(&format!("actions.{name}"), Place::Step, connect, scope)?;
        }
        Ok(())
    }

    /// Rejects the keys that have no effect unless the client has requests for its `operations`. Some of them also
    /// apply to steps, and are allowed if the scenario has such a step.
    fn check_client_without_requests(&self) -> Result<(), Diagnostic> {
        let client = &self.roles[CLIENT];
        let unused = |key: &str, why: &str| Err(no_effect(key, why).key(format!("roles.client.{key}")));

        let operations_have_requests = !client.operations.is_empty() && !client.operations.are_calls();
        let steps_use_connection = self.steps().any(|step| step.send.is_some() || step.http.is_some());
        if !operations_have_requests
            && !steps_use_connection
            && let Some(key) = self.connect().key_of_requests()
        {
            return unused(key, "it needs an operation or a step with `send` or `http`");
        }
        if !client.operations.is_empty() {
            return Ok(());
        }

        // From here on, the client has no operations of either form.
        if !self.smoke_test {
            return Err(no_effect("smoke_test", "it needs `operations` in the role `client`").key("smoke_test"));
        }
        if self.connect().leader_only {
            return unused("connect.leader_only", "it needs `operations`");
        }

        let runs_nothing = !client.has_program() && self.steps().next().is_none();
        let key_of_programs = first_set([
            ("env", !client.env.is_empty()),
            ("files", !client.files.is_empty()),
            ("image", client.image.is_some()),
            ("user", client.user.is_some()),
            ("working_dir", client.working_dir.is_some()),
            ("hostname", client.hostname.is_some()),
            ("aliases", !client.aliases.is_empty()),
        ]);
        if runs_nothing && let Some(key) = key_of_programs {
            return unused(key, "a client that only connects runs no program");
        }
        Ok(())
    }

    /// The lists of steps that can send requests, each with its key.
    fn lists_of_steps(&self) -> Vec<(String, &Requests)> {
        let mut lists = Vec::new();
        for (name, steps) in &self.actions {
            lists.push((format!("actions.{name}"), steps));
        }
        lists.push(("setup".to_owned(), &self.setup));
        for (name, role) in &self.roles {
            lists.push((format!("roles.{name}.after_start"), &role.after_start));
            lists.push((format!("roles.{name}.dump"), &role.dump));
        }
        lists
    }

    fn steps(&self) -> impl Iterator<Item = &Request> {
        self.lists_of_steps().into_iter().flat_map(|(_, steps)| steps.iter())
    }

    /// Rejects a `call` that no client program would perform.
    fn check_calls(&self) -> Result<(), Diagnostic> {
        if self.roles[CLIENT].operations.are_calls() {
            return Ok(());
        }
        for (key, steps) in self.lists_of_steps() {
            if steps.iter().any(|step| step.call.is_some()) {
                let help = "give the role `client` a `command`, and a list of its `operations`";
                return Err(Diagnostic::error("`call` needs a client program, found none").key(key).help(help));
            }
        }
        Ok(())
    }

    /// Rejects a `dump` that would never be compared. Only the built-in client and test suites compare dumps.
    fn check_dump(&self) -> Result<(), Diagnostic> {
        let Some((name, _)) = self.roles.iter().find(|(_, role)| !role.dump.is_empty()) else { return Ok(()) };
        let client = &self.roles[CLIENT];
        if client.tests.is_some() {
            return Ok(());
        }

        let key = format!("roles.{name}.dump");
        if client.operations.is_empty() {
            return Err(no_effect("dump", "it needs `operations` or `tests` in the role `client`").key(key));
        }
        let compares_restarts = client.custom.iter().any(|operation| operation == COMMAND);
        if self.replicas().count() < 2 && !compares_restarts {
            let why = "it needs at least two servers with this key, or the `custom` operation `command` for restarts";
            return Err(no_effect("dump", why).key(key));
        }
        Ok(())
    }
}

/// Checks the names of the entries of a table in `[system]`.
fn check_names_in<'a>(table: &str, names: impl Iterator<Item = &'a String>) -> Result<(), Diagnostic> {
    for name in names {
        let is_valid = name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
        if !is_valid {
            let title = format!("expected a name of letters, digits, `-` and `_`, found {name:?}");
            return Err(Diagnostic::error(title).key(format!("{table}.{name}")));
        }
    }
    Ok(())
}
