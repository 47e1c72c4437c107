//! The system for which a swarm is generated, after its parameters have been drawn.

use seedbed_core::base::Time;
use toml::{Table, Value};

use super::scale;
use super::template::Template;
use crate::system::{Affected, Description, Instance, NodeSpec, OPERATOR, Swarm};

/// A system with the parameters of one run.
pub(super) struct ConfiguredSystem<'a> {
    pub description: &'a Description,
    pub instance: &'a dyn Instance,
    pub nodes: Vec<NodeSpec>,
    /// The system's declaration, with the keys of `[swarm]`.
    pub swarm: Swarm,
    /// The durations after which something in the system may expire.
    pub timers: Vec<Time>,
}

impl ConfiguredSystem<'_> {
    pub(super) fn runs_programs(&self) -> bool {
        !self.description.executables.is_empty()
    }

    pub(super) fn template(&self) -> &'static Template {
        if self.swarm.application.is_some() {
            Template::for_applications()
        } else {
            Template::for_system(self.runs_programs())
        }
    }

    /// The nodes on which workloads run.
    pub(super) fn clients(&self) -> impl Iterator<Item = &NodeSpec> {
        let role = self.instance.client_role();
        self.nodes.iter().filter(move |node| Some(&node.role) == role.as_ref())
    }

    /// A value of the template, with its durations scaled to the system's timeout.
    pub(super) fn scaled(&self, mut value: Value) -> Value {
        scale(&mut value, self.time_scale());
        value
    }

    /// The factor for the durations of the template, which is written for a timeout of one second.
    pub(super) fn time_scale(&self) -> f64 {
        self.swarm.timeout.duration().as_secs_f64()
    }

    /// The actions that the swarm may start.
    pub(super) fn actions(&self) -> &[String] {
        self.swarm.actions.as_deref().unwrap_or(&self.description.actions)
    }

    /// Whether an action is possible in this cluster, with its default arguments.
    pub(super) fn can_perform(&self, action: &str) -> bool {
        let has_group = |roles: &Vec<String>| self.nodes.iter().any(|node| roles.contains(&node.role));
        self.description.group_actions.get(action).is_none_or(has_group)
            && self.instance.action_args(action, Table::new()).is_ok()
            && self.instance.admits(action, 1, &Table::new()).is_ok()
    }

    /// The roles that have nodes, except those of clients and operators.
    pub(super) fn server_roles(&self) -> Vec<&str> {
        let client = self.instance.client_role();
        let is_server = |role: &&String| *role != OPERATOR && Some(*role) != client.as_ref();
        let roles = self.description.roles.iter().filter(is_server).map(String::as_str);
        roles.filter(|role| self.nodes.iter().any(|node| node.role == *role)).collect()
    }

    /// The names of the servers.
    pub(super) fn servers(&self) -> Vec<&str> {
        let roles = self.server_roles();
        self.nodes.iter().filter(|node| roles.contains(&&*node.role)).map(|node| node.name.as_str()).collect()
    }

    /// Returns a target such as `all & !client` for the nodes that a kind of fault may hit, or `None` if it is off.
    pub(super) fn nodes_of(&self, affected: &Affected, with_clients: bool) -> Option<String> {
        match affected {
            Affected::None => None,
            Affected::Only(target) => Some(target.clone()),
            Affected::All => {
                let mut target = "all".to_owned();
                if !with_clients && let Some(role) = self.instance.client_role() {
                    target += &format!(" & !{role}");
                }
                // Only a system with actions has operators.
                if !self.description.actions.is_empty() {
                    target += &format!(" & !{OPERATOR}");
                }
                Some(target)
            }
        }
    }
}
