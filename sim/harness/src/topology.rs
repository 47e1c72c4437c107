//! The nodes that a system creates for its parameters.

use seedbed_core::base::{Diagnostic, NodeSpec};

/// The maximum size of a cluster. Each ordered pair of nodes has a link of about 300 bytes, so more nodes would exceed
/// a run's memory.
pub(crate) const MAX_NODES: usize = 2_000;

/// The nodes of a cluster, which [`System::build`](crate::System::build) adds in order. A cluster can have at most
/// 2,000 nodes.
///
/// ```
/// use seedbed::Topology;
///
/// let mut cluster = Topology::default();
/// cluster.nodes("worker", 2).group("shard-1", "shard", 3).group("shard-2", "shard", 3);
/// assert_eq!(cluster.list()[0].name, "worker-0");
/// assert_eq!(cluster.list()[0].group, "worker");
/// assert_eq!(cluster.list()[2].name, "shard-1-0");
/// assert_eq!(cluster.list()[2].role, "shard");
/// ```
#[derive(Clone, Debug, Default)]
pub struct Topology {
    pub(crate) nodes: Vec<NodeSpec>,
    pub(crate) operators: Option<usize>,
    /// The number of requested nodes, which may exceed the maximum.
    pub(crate) asked: usize,
    /// Why the parameters are invalid.
    pub(crate) refused: Option<Diagnostic>,
}

impl Topology {
    /// Adds `count` nodes of a role. They are named `ROLE-0`, `ROLE-1` and so on, and belong to a group that is named
    /// after the role.
    pub fn nodes(&mut self, role: &str, count: usize) -> &mut Self {
        self.group(role, role, count)
    }

    /// Adds `count` nodes of a role to a group, which is created if necessary. The nodes are named `GROUP-0`, `GROUP-1`
    /// and so on.
    pub fn group(&mut self, group: &str, role: &str, count: usize) -> &mut Self {
        let first = self.nodes.iter().filter(|node| node.group == group).count();
        self.asked = self.asked.saturating_add(count);
        // A cluster that is too large is an error of the scenario, and need not be built.
        let count = count.min((MAX_NODES + 1).saturating_sub(self.nodes.len()));
        self.nodes.extend((first..first + count).map(|i| NodeSpec::new(format!("{group}-{i}"), role, group)));
        self
    }

    /// Sets the number of operators, named `operator-0` and so on. A system with actions has one by default.
    pub fn operators(&mut self, count: usize) -> &mut Self {
        self.operators = Some(count);
        self
    }

    /// Rejects an invalid combination of parameters. The diagnostic is reported as an error in the scenario, and
    /// [`Diagnostic::key`] makes it point to a parameter. To restrict a single parameter, use bounds in its schema
    /// instead.
    ///
    /// ```
    /// use seedbed::Topology;
    /// use seedbed::scenario::Diagnostic;
    ///
    /// fn build(servers: usize, quorum: usize, cluster: &mut Topology) {
    ///     cluster.nodes("server", servers);
    ///     if quorum > servers {
    ///         let problem = Diagnostic::error(format!("a quorum of {quorum} needs more than {servers} servers"));
    ///         cluster.refuse(problem.key("quorum").help("raise `servers`"));
    ///     }
    /// }
    /// # build(3, 5, &mut Topology::default());
    /// ```
    pub fn refuse(&mut self, problem: Diagnostic) -> &mut Self {
        self.refused.get_or_insert(problem);
        self
    }

    /// Returns all nodes, in the order in which they were added.
    pub fn list(&self) -> &[NodeSpec] {
        &self.nodes
    }
}
