//! The key `depends_on` of a role: the order in which servers first start.

use schemars::JsonSchema;
use seedbed::scenario::{Diagnostic, suggest};
use serde::{Deserialize, Serialize};

use super::params::Params;
use crate::programs::base::template::CLIENT;

/// What a server waits for in each node of another role.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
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
            self.visit(role, &[], &mut order)?;
        }
        Ok(order)
    }

    fn server_roles(&self) -> impl Iterator<Item = &str> {
        self.roles.keys().map(String::as_str).filter(|role| *role != CLIENT)
    }

    /// Adds a role to the order after its dependencies. `waiting` is the chain of roles that has led to it.
    fn visit<'a>(&'a self, role: &'a str, waiting: &[&str], order: &mut Vec<&'a str>) -> Result<(), Diagnostic> {
        if order.contains(&role) {
            return Ok(());
        }
        let waiting = [waiting, &[role]].concat();
        for (other, condition) in &self.roles[role].depends_on {
            let error = if !self.server_roles().any(|known| known == other) {
                Diagnostic::error(format!("expected the role of a server, found `{other}`")).help(suggest(
                    other,
                    "roles",
                    self.server_roles(),
                ))
            } else if let Some(first) = waiting.iter().position(|known| known == other) {
                Diagnostic::error(format!(
                    "the dependencies form a cycle: {} -> {other}",
                    waiting[first..].join(" -> ")
                ))
                .help("remove one of them")
            } else if matches!(condition, Condition::Ready) && self.roles[other].ready.is_none() {
                Diagnostic::error(format!("the role `{other}` has no key `ready`")).help("add it, or write \"started\"")
            } else {
                self.visit(other, &waiting, order)?;
                continue;
            };
            return Err(error.key(format!("roles.{role}.depends_on.{other}")));
        }
        order.push(role);
        Ok(())
    }
}
