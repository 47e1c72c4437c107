//! The key `depends_on` of a role: the order in which servers first start.

use schemars::JsonSchema;
use seedbed::scenario::{Diagnostic, suggest};
use serde::{Deserialize, Serialize};

use super::params::Params;
use crate::servers::base::template::CLIENT;

/// What a server waits for in each node of another role.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "StartCondition")]
pub(crate) enum Condition {
    /// Its program has been started.
    Started,
    /// It meets its key `ready`.
    Ready,
}

impl Params {
    /// The roles of the servers, each after those on which it depends. Fails if there is no such order.
    pub(crate) fn start_order(&self) -> Result<Vec<&str>, Diagnostic> {
        let mut order = Vec::new();
        for role in self.server_roles() {
            self.add_to_order(role, &[], &mut order)?;
        }
        Ok(order)
    }

    fn server_roles(&self) -> impl Iterator<Item = &str> {
        self.roles.keys().map(String::as_str).filter(|role| *role != CLIENT)
    }

    /// Adds a role to the order after its dependencies. `waiting` is the chain of roles that has led to it.
    fn add_to_order<'a>(&'a self, role: &'a str, waiting: &[&str], order: &mut Vec<&'a str>) -> Result<(), Diagnostic> {
        if order.contains(&role) {
            return Ok(());
        }

        let waiting = [waiting, &[role]].concat();
        for (dependency, &condition) in &self.roles[role].depends_on {
            self.check_dependency(dependency, condition, &waiting)
                .map_err(|error| error.key(format!("roles.{role}.depends_on.{dependency}")))?;
            self.add_to_order(dependency, &waiting, order)?;
        }
        order.push(role);
        Ok(())
    }

    /// Checks that the last role in the chain `waiting` can wait for the role `dependency`.
    fn check_dependency(&self, dependency: &str, condition: Condition, waiting: &[&str]) -> Result<(), Diagnostic> {
        if !self.server_roles().any(|role| role == dependency) {
            let title = format!("expected the role of a server, found `{dependency}`");
            return Err(Diagnostic::error(title).help(suggest(dependency, "roles", self.server_roles())));
        }
        if let Some(first) = waiting.iter().position(|role| *role == dependency) {
            let title = format!("the dependencies form a cycle: {} -> {dependency}", waiting[first..].join(" -> "));
            return Err(Diagnostic::error(title).help("remove one of them"));
        }
        if matches!(condition, Condition::Ready) && self.roles[dependency].ready.is_none() {
            let title = format!("the role `{dependency}` has no key `ready`");
            return Err(Diagnostic::error(title).help("add it, or write \"started\""));
        }
        Ok(())
    }
}
