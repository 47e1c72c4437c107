//! Finds the errors in `[system]` that involve several keys.

use seedbed::scenario::{Diagnostic, suggest};

use super::events::READY;
use super::folds::Use;
use super::params::{BASE, Params};
use super::request::Place;
use crate::programs::base::template::{self, CLIENT, Node, Scope, Settings, Template, Values};

impl Params {
    /// Returns the first error.
    pub(crate) fn first_error(&self) -> Option<Diagnostic> {
        (self.bad_name().or_else(|| self.bad_role()).or_else(|| self.bad_version()))
            .or_else(|| self.bad_setting())
            .or_else(|| self.bad_history())
            .or_else(|| self.bad_event())
            .or_else(|| self.bad_fold())
            .or_else(|| self.nodes().iter().filter(|node| node.index == 0).find_map(|it| self.check_texts(it).err()))
            .or_else(|| self.check_requests().err())
            .or_else(|| self.unused_key_of_client())
            .or_else(|| self.unused_dump())
    }

    /// The final workload of the built-in client compares the dumps.
    fn unused_dump(&self) -> Option<Diagnostic> {
        let (name, _) = self.roles.iter().find(|(_, role)| !role.dump.is_empty())?;
        let replicas = self.nodes().iter().filter(|node| !self.roles[&node.role].dump.is_empty());
        let help = if self.roles[CLIENT].operations.is_empty() {
            "it needs `operations` in the role `client`"
        } else if replicas.count() < 2 {
            "it needs at least two servers with this key, whose replies are compared"
        } else {
            return None;
        };
        Some(Diagnostic::error("`dump` has no effect here").key(format!("roles.{name}.dump")).help(help))
    }

    /// Without `operations`, some keys of the role `client` serve only the steps.
    fn unused_key_of_client(&self) -> Option<Diagnostic> {
        let client = self.roles.get(CLIENT).filter(|client| client.operations.is_empty())?;
        let after_starts = || self.roles.values().map(|role| &role.after_start);
        let steps = || self.actions.values().chain([&self.setup]).chain(after_starts()).flat_map(|steps| steps.iter());
        let of_requests = self.connect().key_of_requests().filter(|_| steps().all(|step| step.run.is_some()));
        if !self.trial {
            let error = Diagnostic::error("`trial` has no effect here").key("trial");
            return Some(error.help("it needs `operations` in the role `client`"));
        }
        let of_operations = self.connect().leader_only.then_some(("connect.leader_only", "it needs `operations`"));
        let runs_nothing = client.executable().is_none() && steps().next().is_none();
        let of_programs = [
            ("env", !client.env.is_empty()),
            ("files", !client.files.is_empty()),
            ("mounts", !client.mounts.is_empty()),
            ("terminal", client.terminal.is_some()),
        ];
        let of_programs = of_programs.into_iter().find_map(|(key, is_set)| (is_set && runs_nothing).then_some(key));
        let (key, help) = (of_requests.map(|key| (key, "it needs `operations`, or a step with `send` or `http`")))
            .or(of_operations)
            .or(of_programs.map(|key| (key, "a client that only connects runs no program")))?;
        Some(Diagnostic::error(format!("`{key}` has no effect here")).key(format!("roles.client.{key}")).help(help))
    }

    /// Fills the placeholders of a role, for one of its nodes.
    fn check_texts(&self, node: &Node) -> Result<(), Diagnostic> {
        let (role, table, values) = (&self.roles[&node.role], format!("roles.{}", node.role), Values::new());
        let scope = self.scope(node, &values);
        let check = |key: &str, text: &Template| {
            text.try_fill(scope, str::to_owned).map(drop).map_err(|error| error.key(format!("{table}.{key}")))
        };
        let versions =
            role.versions.iter().filter_map(|(name, it)| Some((format!("versions.{name}."), it.args.as_ref()?)));
        for (version, args) in versions.chain([(String::new(), &role.args)]) {
            args.iter().enumerate().try_for_each(|(index, arg)| check(&format!("{version}args.{index}"), arg))?;
        }
        role.env.iter().try_for_each(|(name, value)| check(&format!("env.{name}"), value))?;
        // A path may have dots, so it cannot be a part of a key.
        role.files.values().try_for_each(|text| check("files", text))?;
        role.disk.values().try_for_each(|entry| entry.validate(scope)).map_err(|it| it.key(format!("{table}.disk")))?;
        role.after_start.validate(&format!("{table}.after_start"), Place::OnServer, self.connect(), scope)?;
        role.dump.validate(&format!("{table}.dump"), Place::OnServer, self.connect(), scope)?;
        role.init.validate(&format!("{table}.init"), Place::Init, self.connect(), scope).map(drop)
    }

    fn check_requests(&self) -> Result<(), Diagnostic> {
        let (client, connect, none) = (&self.roles[CLIENT], self.connect(), Values::new());
        let scope = self.scope(self.named(CLIENT)[0], &none);
        if client.connect.is_some() || !client.operations.is_empty() {
            let values = connect.validate("roles.client.connect", scope)?;
            if !client.operations.is_empty() {
                let model = client.history.clone().unwrap_or_default().model();
                client.operations.validate(model, connect, self.scope(scope.this, &values))?;
            }
        }
        self.setup.validate("setup", Place::Step, connect, scope)?;
        let mut actions = self.actions.iter();
        actions
            .try_for_each(|(name, it)| it.validate(&format!("actions.{name}"), Place::Step, connect, scope).map(drop))
    }

    fn bad_name(&self) -> Option<Diagnostic> {
        let tables: [(_, Vec<_>); 5] = [
            ("roles", self.roles.keys().collect()),
            ("actions", self.actions.keys().collect()),
            ("events", self.events.keys().collect()),
            ("selectors", self.selectors.keys().collect()),
            ("invariants", self.invariants.keys().collect()),
        ];
        let is_plain = |name: &str| {
            name.starts_with(|c: char| c.is_ascii_alphabetic())
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        };
        tables.into_iter().find_map(|(table, names)| {
            let name = names.into_iter().find(|name| !is_plain(name))?;
            let title = format!("expected a name of letters, digits, `-` and `_`, found {name:?}");
            Some(Diagnostic::error(title).key(format!("{table}.{name}")))
        })
    }

    fn bad_role(&self) -> Option<Diagnostic> {
        let error = self.roles.iter().find_map(|(name, role)| {
            let (key, problem) = role.first_error(name == CLIENT)?;
            Some(problem.key(format!("roles.{name}.{key}")))
        });
        let help = "add [system.roles.client] with `operations`, `connect`, `command` or `bin`";
        let missing = || Diagnostic::error("expected the role `client`, found none").key("roles").help(help);
        error.or_else(|| (!self.roles.contains_key(CLIENT)).then(missing))
    }

    fn bad_setting(&self) -> Option<Diagnostic> {
        let (values, settings) = (Values::new(), Settings::new());
        let scope = Scope { settings: &settings, ..self.scope(&self.nodes()[0], &values) };
        self.settings.iter().find_map(|(name, text)| {
            let error = template::check_name(name).and_then(|()| text.try_fill(scope, str::to_owned)).err()?;
            Some(error.key(format!("settings.{name}")))
        })
    }

    fn bad_history(&self) -> Option<Diagnostic> {
        let error = self.history().map_or_else(Some, |settings| settings.first_error())?;
        Some(error.key("roles.client.history"))
    }

    fn bad_version(&self) -> Option<Diagnostic> {
        let known = || self.roles.values().flat_map(|role| role.versions.keys().map(String::as_str)).chain([BASE]);
        if known().any(|known| known == self.version) {
            return None;
        }
        let problem = Diagnostic::error(format!("no role has the version `{}`", self.version));
        Some(problem.key("version").help(suggest(&self.version, "versions", known())))
    }

    fn bad_event(&self) -> Option<Diagnostic> {
        self.events.iter().find_map(|(name, event)| {
            let problem = if name == READY {
                Diagnostic::error("the event `ready` is built in").help("set the key `ready` in a role instead")
            } else if event.line.is_none() && event.json.is_none() {
                Diagnostic::error("expected `line` or `json`, found neither")
            } else {
                return None;
            };
            Some(problem.key(format!("events.{name}")))
        })
    }

    fn bad_fold(&self) -> Option<Diagnostic> {
        let selectors = self.selectors.iter().map(|(name, it)| (format!("selectors.{name}"), it.uses(), None));
        let invariants =
            self.invariants.iter().map(|(name, it)| (format!("invariants.{name}"), it.uses(), it.first_error()));
        let metrics = self.metrics.iter().map(|it| ("metrics".to_owned(), it.uses(), None));
        selectors.chain(invariants).chain(metrics).find_map(|(table, uses, error)| {
            let unknown = |used: &Use<'_>| Some(self.unknown(used)?.key(format!("{table}.{}", used.key)));
            error.map(|title| Diagnostic::error(title).key(table.as_str())).or_else(|| uses.iter().find_map(unknown))
        })
    }

    /// The error for an event or a field that is not declared.
    fn unknown(&self, &Use { event, field, .. }: &Use<'_>) -> Option<Diagnostic> {
        let Some(declared) = self.events.get(event) else {
            let help = suggest(event, "events in [system.events]", self.events.keys().map(String::as_str));
            return Some(Diagnostic::error(format!("unknown event `{event}`")).help(help));
        };
        let fields = declared.field_names();
        let field = field.filter(|field| fields.iter().all(|known| known != field))?;
        let help = suggest(field, "its fields", fields.iter().map(String::as_str));
        Some(Diagnostic::error(format!("the event `{event}` has no field `{field}`")).help(help))
    }
}
