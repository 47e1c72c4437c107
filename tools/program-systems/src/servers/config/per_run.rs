//! The key `per_run`: the choices of the clients, which take effect only after the setup.
//!
//! Seeds that share a setup also share the [`Params`] of its first run. So the setup sees [none of these
//! choices](Params::of_setup), and the later phases get them from [`Params::of_run`].

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use seedbed::scenario::Diagnostic;
use seedbed::system::per_run_params;

use super::no_effect;
use super::params::Params;
use crate::servers::base::template::{CLIENT, Values};

thread_local! {
    // Each run has a thread of its own.
    static OF_RUN: OnceCell<Rc<Params>> = const { OnceCell::new() };
}

impl Params {
    /// The parameters with the choices of this run, or `None` during the setup and without `per_run`.
    pub(crate) fn of_run() -> Option<Rc<Params>> {
        let table = per_run_params()?;
        let read = || Rc::new(toml::Table::clone(&table).try_into().expect("they have been validated"));
        Some(OF_RUN.with(|params| params.get_or_init(read).clone()))
    }

    /// These parameters without the keys in `per_run`, and without the clients' variables and level that use those.
    pub(crate) fn of_setup(&self) -> Params {
        let mut params = self.clone();
        for path in std::mem::take(&mut params.per_run) {
            params.remove(&path);
        }

        let values = Values::new();
        let scope = params.scope(params.named(CLIENT)[0], &values);
        let mut client = params.roles[CLIENT].clone();
        client.env.retain(|_, value| value.validate(scope).is_ok());
        if params.history().is_err() {
            client.history = client.history.map(|history| history.without_level());
        }
        params.roles.insert(CLIENT.to_owned(), client);
        params
    }

    /// Removes the key at a path of `per_run`. Returns false if it is absent, or cannot differ between runs.
    fn remove(&mut self, path: &str) -> bool {
        let client = self.roles.get_mut(CLIENT).expect("the roles have been validated");
        match path.split('.').collect::<Vec<_>>()[..] {
            ["roles", CLIENT, "env", name] => client.env.remove(name).is_some(),
            ["roles", CLIENT, "value_bytes"] => client.value_bytes.take().is_some(),
            ["settings", name] => {
                // The entries of a table of settings are named `table.entry`.
                let before = self.settings.len();
                self.settings.retain(|setting, _| setting.split('.').next() != Some(name));
                self.settings.len() < before
            }
            _ => false,
        }
    }

    /// The variables that a client program lacks at its start, and receives with a request.
    pub(crate) fn late_variables(&self) -> BTreeMap<String, String> {
        let at_start = self.of_setup();
        let values = Values::new();
        let scope = self.scope(self.this(), &values);
        let late = self.roles[CLIENT].env.iter().filter(|(name, _)| !at_start.roles[CLIENT].env.contains_key(*name));
        late.map(|(name, value)| (name.clone(), value.fill(scope))).collect()
    }

    /// Checks that the keys in `per_run` exist, and that nothing needs them during the setup.
    pub(super) fn check_per_run(&self) -> Result<(), Diagnostic> {
        if self.per_run.is_empty() {
            return Ok(());
        }
        if !self.roles[CLIENT].operations.are_calls() {
            let why = "it needs a client program with a list of `operations`";
            return Err(no_effect("per_run", why).key("per_run"));
        }

        let mut remaining = self.clone();
        for (index, path) in self.per_run.iter().enumerate() {
            if !remaining.remove(path) {
                let title = format!("expected a key of this scenario that the setup can do without, found `{path}`");
                let help = "list `settings.NAME`, `roles.client.env.NAME` or `roles.client.value_bytes`";
                return Err(Diagnostic::error(title).key(format!("per_run.{index}")).help(help));
            }
        }
        let help = "only `env` and `history.level` of the role `client` can use a setting that is in `per_run`";
        self.of_setup().validate().map_err(|error| error.help(help))
    }
}
