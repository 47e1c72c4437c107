//! Nodes, and how a new process finds the function of its node.
//!
//! A node is a new process of the test's executable, which may be loaded at another address. The distances within the
//! executable stay the same, so the test passes the node's function as an offset from a fixed static.
//!
//! The new process does not know the type of that function. So the test also passes the offset of a *starter*: an
//! instance of a generic function that casts the address back to the right type, and calls it.

#![allow(unsafe_code, reason = "an address from another process must become a function again")]

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::{env, fmt, mem, process};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::Outcome;

/// The environment variable that makes the executable a node. Its value is the JSON array `[STARTER_OFFSET,
/// FUNCTION_OFFSET, ARGUMENT]`.
const VARIABLE: &str = "SEEDBED_NODE";

/// A simulated computer. Its name, which `Display` prints, is also its host name.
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

/// Calls the function at an address with an argument, and returns whether it has succeeded.
type Starter = unsafe fn(*const (), Value) -> bool;

/// The address from which the offsets count. It is that of a static, because a function may have several addresses.
fn base() -> *const () {
    static BASE: u8 = 0;
    (&raw const BASE).cast()
}

/// Describes to the simulator how to start a node that calls `main`. `test` is the name of the running test.
pub(crate) fn code<R: Outcome<Kind>, Kind>(test: &str, main: fn() -> R) -> Value {
    unsafe fn start<R: Outcome<Kind>, Kind>(main: *const (), _: Value) -> bool {
        // SAFETY: This starter is only ever paired with the `main` of the enclosing function, which has this type.
        let main = unsafe { mem::transmute::<*const (), fn() -> R>(main) };
        main().finish()
    }
    describe(test, start::<R, Kind>, main as *const (), Value::Null)
}

/// As [`code`], for a function with an argument.
#[track_caller]
pub(crate) fn code_with<A, R, Kind>(test: &str, argument: &A, main: fn(A) -> R) -> Value
where
    A: Serialize + DeserializeOwned,
    R: Outcome<Kind>,
{
    unsafe fn start<A: DeserializeOwned, R: Outcome<Kind>, Kind>(main: *const (), argument: Value) -> bool {
        // SAFETY: As in `code`.
        let main = unsafe { mem::transmute::<*const (), fn(A) -> R>(main) };
        main(serde_json::from_value(argument).expect("the test has read the argument back")).finish()
    }

    // The round trip is tried here, so that a mistake is reported at the line of the test.
    let argument = serde_json::to_value(argument).and_then(|json| A::deserialize(&json).map(|_| json));
    let argument = argument.expect("the argument of a node must survive a conversion to JSON and back");
    describe(test, start::<A, R, Kind>, main as *const (), argument)
}

/// The arguments and the environment of a node. The arguments make libtest run only this test, which then finds
/// [`VARIABLE`] and becomes the node.
fn describe(test: &str, starter: Starter, main: *const (), argument: Value) -> Value {
    let offset = |function: *const ()| function.expose_provenance().wrapping_sub(base().addr());
    let entry = json!([offset(starter as *const ()), offset(main), argument]);
    let args = ["--exact", "--include-ignored", "--nocapture", "--test-threads=1", "--quiet", "--", test];
    json!({ "args": args, "env": { VARIABLE: entry.to_string() } })
}

/// If this process is a node, runs its function and exits.
pub(crate) fn run_and_exit_if_node() {
    let Ok(entry) = env::var(VARIABLE) else { return };
    let (starter, main, argument): (usize, usize, Value) = serde_json::from_str(&entry).expect("the test wrote it");
    let address = |offset| std::ptr::with_exposed_provenance(base().addr().wrapping_add(offset));

    // SAFETY: This is reached only in the simulator, which has set the variable to what `describe` has computed in
    // this very executable. So the addresses are those of a starter and of its function.
    let has_succeeded = unsafe {
        let starter = mem::transmute::<*const (), Starter>(address(starter));
        starter(address(main), argument)
    };
    process::exit(if has_succeeded { 0 } else { 1 });
}
