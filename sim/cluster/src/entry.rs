//! The start of the executable, which is one of three things: the test on the host, its body, or a node.

use std::process::{ExitCode, Termination};

use serde_json::json;

use crate::{Cluster, channel, host, node};

/// What the function of a test or a node may return: whatever `main` may, or a future of that. `Kind` is inferred.
///
/// A future runs on tokio's multi-threaded runtime, as under `#[tokio::main]`, so that the seed varies the order of its
/// tasks. For another runtime, use a function that is not `async`, and start the runtime there.
pub trait Outcome<Kind> {
    /// Runs it to its end, and returns whether it has succeeded. An error is printed.
    #[doc(hidden)]
    fn finish(self) -> bool;
}

/// The kind of an [`Outcome`] that is a value.
pub enum Returned {}

/// The kind of an [`Outcome`] that is a future.
pub enum Awaited {}

impl<T: Termination> Outcome<Returned> for T {
    fn finish(self) -> bool {
        self.report() == ExitCode::SUCCESS
    }
}

impl<F: Future<Output: Termination>> Outcome<Awaited> for F {
    fn finish(self) -> bool {
        let runtime = tokio::runtime::Runtime::new().expect("the simulator has all that tokio needs");
        let output = runtime.block_on(self);
        runtime.shutdown_background();
        Outcome::<Returned>::finish(output)
    }
}

/// What the attribute knows about its test.
#[doc(hidden)]
pub struct Test {
    /// Its path, which begins with the name of its crate.
    pub path: &'static str,
    pub package: &'static str,
    pub is_binary: bool,
    pub is_integration_test: bool,
    pub features: &'static str,
    pub seeds: u64,
}

impl Test {
    /// The name of the crate, and the name by which libtest knows the test.
    pub(crate) fn crate_and_name(&self) -> (&'static str, &'static str) {
        self.path.split_once("::").expect("a function is in a crate")
    }

    #[track_caller]
    pub fn run<R: Outcome<Kind>, Kind>(&self, body: fn(Cluster) -> R) {
        if !channel::is_simulated() {
            return host::run(self);
        }
        node::run_if_started_as_one();
        channel::call(json!({ "hello": { "version": channel::VERSION } }));

        let (_, name) = self.crate_and_name();
        let cluster = Cluster::new(name);
        assert!(body(cluster.clone()).finish(), "the test has returned an error");
        cluster.finish();
    }
}
