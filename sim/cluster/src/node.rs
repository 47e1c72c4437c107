//! Nodes, and how a new process finds the function of its node.
//!
//! A node is a new process of the test's executable. It runs the same test, whose entry point finds the
//! [function](crate::portable) of the node in the environment, and calls it in place of the body.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::{env, fmt, process};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{Outcome, portable};

/// The environment variable that makes the executable a node. Its value is the call of the node's function.
const VARIABLE: &str = "SEEDBED_NODE";

/// A simulated computer. Its name, which `Display` prints, is also its host name.
///
/// ```
/// # fn serve() {}
/// # fn test(cluster: seedbed_test::Cluster) {
/// let a = cluster.node("a", serve);
/// let stream = std::net::TcpStream::connect((a.name(), 7000));
/// # }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Node(&'static str);

impl Node {
    /// The node on which the body of the test runs. Name it in a fault to disturb the links of the client.
    pub const CLIENT: Node = Node("test-0");

    /// Returns the node with this name. Each distinct name is leaked once, so that `Node` can be `Copy`.
    pub(crate) fn named(name: &str) -> Node {
        static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
        let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
        let name = names.get(name).copied().unwrap_or_else(|| name.to_owned().leak());
        names.insert(name);
        Node(name)
    }

    /// Returns the node whose name is in a reply of the simulator.
    pub(crate) fn from_json(name: &Value) -> Node {
        Node::named(name.as_str().expect("a node is given by its name"))
    }

    /// Returns its name.
    pub fn name(self) -> &'static str {
        self.0
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.0)
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.0)
    }
}

/// One [`Node`], or an array, a slice or a vector of them.
///
/// ```
/// # fn test(cluster: seedbed_test::Cluster, nodes: Vec<seedbed_test::Node>) {
/// cluster.partition(nodes[0], &nodes[1..]);
/// # }
/// ```
pub trait Nodes {
    /// Returns their names.
    fn names(&self) -> Vec<&'static str>;
}

impl Nodes for Node {
    fn names(&self) -> Vec<&'static str> {
        vec![self.0]
    }
}

impl<T: AsRef<[Node]>> Nodes for T {
    fn names(&self) -> Vec<&'static str> {
        self.as_ref().iter().map(|node| node.0).collect()
    }
}

/// Describes to the simulator how to start a node that calls `main`. `test` is the name of the running test.
pub(crate) fn code<R: Outcome<Kind>, Kind>(test: &str, main: fn() -> R) -> Value {
    describe(test, &portable::pack(main, &(), |main, (), _| main().finish().into()))
}

/// As [`code`], for a function with an argument.
#[track_caller]
pub(crate) fn code_with<A, R, Kind>(test: &str, argument: &A, main: fn(A) -> R) -> Value
where
    A: Serialize + DeserializeOwned,
    R: Outcome<Kind>,
{
    describe(test, &portable::pack(main, argument, |main, argument, _| main(argument).finish().into()))
}

/// The arguments and the environment of a node. The arguments make libtest run only this test, which then finds
/// [`VARIABLE`] and becomes the node.
fn describe(test: &str, call: &Value) -> Value {
    let args = ["--exact", "--include-ignored", "--nocapture", "--test-threads=1", "--quiet", "--", test];
    json!({ "args": args, "env": { VARIABLE: call.to_string() } })
}

/// If this process is a node, runs its function and exits. It must be called only in the simulator.
pub(crate) fn run_and_exit_if_node() {
    let Ok(call) = env::var(VARIABLE) else { return };
    let has_succeeded = portable::run(call.parse().expect("the test wrote it"), &()) == true;
    process::exit(if has_succeeded { 0 } else { 1 });
}
