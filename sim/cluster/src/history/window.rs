//! Bounds on the performance that clients see around a fault. Each becomes an entry of `[[expect.window]]`.

use std::time::Duration;

use serde_json::{Value, json};

use crate::channel::call;
use crate::units::time;
use crate::{Fault, History, Nodes, PerSecond, Times};

/// A window of virtual time, with the operations of the [`History`] that began in it.
///
/// Each `assert_` method checks one bound on the operations so far, so call it after the workload. A broken bound ends
/// the test as a failure, such as `expect:p99`. Too few operations end it without a verdict. An operation that fails
/// is infinitely slow. See "Windows" in the Seedbed book.
///
/// ```
/// # use std::time::Duration;
/// # use seedbed_test::{Cluster, History, Node, Times, model::Kv};
/// # fn work(history: History<Kv>) {}
/// # fn test(cluster: Cluster, history: History<Kv>, leader: Node) {
/// work(history);
/// let crash = cluster.crash(leader);
/// work(history);
/// history.during(crash).assert_outage_at_most(Duration::from_secs(2));
/// history.during(crash).skip(Duration::from_secs(2)).of("get").assert_p90_at_most(Times(2.0));
/// # }
/// ```
///
/// # Panics
///
/// An assertion panics if its bound makes no sense, such as a multiple in a window before the fault.
#[derive(Clone, Debug)]
#[must_use = "it checks nothing until a bound is asserted"]
pub struct Window {
    fault: Option<Fault>,
    keys: Value,
}

/// A bound that is either an absolute value of the type `T`, or [`Times`] the value before the fault.
pub trait Limit<T> {
    #[doc(hidden)]
    fn to_json(&self) -> Value;
}

impl<T> Limit<T> for Times {
    fn to_json(&self) -> Value {
        json!(format!("{}x", self.0))
    }
}

impl Limit<Duration> for Duration {
    fn to_json(&self) -> Value {
        json!(time(*self))
    }
}

impl Limit<PerSecond> for PerSecond {
    fn to_json(&self) -> Value {
        json!(self.0)
    }
}

impl Limit<f64> for f64 {
    fn to_json(&self) -> Value {
        json!(self)
    }
}

/// # Windows
///
/// [`Window`] has an example.
impl<M> History<M> {
    /// Returns the window of the whole test so far.
    pub fn so_far(self) -> Window {
        Window { fault: None, keys: json!({}) }
    }

    /// Returns the window from the first success until a fault began.
    pub fn before(self, fault: Fault) -> Window {
        Window::around(fault, "before")
    }

    /// Returns the window in which a fault was active.
    pub fn during(self, fault: Fault) -> Window {
        Window::around(fault, "during")
    }

    /// Returns the window from the end of a fault until now.
    pub fn after(self, fault: Fault) -> Window {
        Window::around(fault, "after")
    }
}

impl Window {
    fn around(fault: Fault, relation: &str) -> Window {
        // A saved failure refers to its bound by this name, so it must not depend on the lines of the test.
        Window { fault: Some(fault), keys: json!({ relation: format!("fault-{}", fault.0 + 1) }) }
    }

    fn with(&self, key: &str, value: Value) -> Window {
        let mut window = self.clone();
        window.keys[key] = value;
        window
    }

    /// Leaves out this much time at the start.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(window: Window) {
    /// window.skip(Duration::from_secs(2)).lasting(Duration::from_secs(5)).assert_ok_at_least(1.0);
    /// # }
    /// ```
    pub fn skip(&self, duration: Duration) -> Window {
        self.with("skip", json!(time(duration)))
    }

    /// Limits the length, after what is [skipped](Window::skip).
    pub fn lasting(&self, duration: Duration) -> Window {
        self.with("for", json!(time(duration)))
    }

    /// Selects the operations of one function, by its name in Jepsen, such as `read` or `fetch-add`. Those of
    /// [`Model::Kafka`](crate::Model::Kafka) all have the name `other`.
    pub fn of(&self, function: &str) -> Window {
        self.with("op", json!(function))
    }

    /// Selects the operations that these nodes have recorded.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(window: Window) {
    /// window.of("put").on(Node::CLIENT).assert_outage_at_most(Duration::from_secs(3));
    /// # }
    /// ```
    pub fn on(&self, nodes: impl Nodes) -> Window {
        self.with("on", json!(nodes.names()))
    }

    /// Bounds the median latency. It needs 20 operations.
    #[track_caller]
    pub fn assert_p50_at_most(&self, limit: impl Limit<Duration>) {
        self.check("p50", json!({ "max": limit.to_json() }));
    }

    /// Bounds the 90th percentile of the latency. It needs 20 operations.
    #[track_caller]
    pub fn assert_p90_at_most(&self, limit: impl Limit<Duration>) {
        self.check("p90", json!({ "max": limit.to_json() }));
    }

    /// Bounds the 99th percentile of the latency. It needs 100 operations.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(window: Window) {
    /// window.assert_p99_at_most(Duration::from_millis(50));
    /// window.assert_p50_at_most(Times(1.5));
    /// # }
    /// ```
    #[track_caller]
    pub fn assert_p99_at_most(&self, limit: impl Limit<Duration>) {
        self.check("p99", json!({ "max": limit.to_json() }));
    }

    /// Bounds the latency of every operation.
    #[track_caller]
    pub fn assert_latency_at_most(&self, limit: impl Limit<Duration>) {
        self.check("latency", json!({ "max": limit.to_json() }));
    }

    /// Bounds the longest time in which an operation, or those of one node, key or function, waited or failed without
    /// an answer.
    #[track_caller]
    pub fn assert_outage_at_most(&self, limit: Duration) {
        self.check("outage", json!({ "max": limit.to_json() }));
    }

    /// Bounds the number of successes per virtual second.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(window: Window) {
    /// window.assert_throughput_at_least(PerSecond(100.0));
    /// # }
    /// ```
    #[track_caller]
    pub fn assert_throughput_at_least(&self, limit: impl Limit<PerSecond>) {
        self.check("throughput", json!({ "min": limit.to_json() }));
    }

    /// Bounds the share of successes, from 0 to 1. It needs 20 operations.
    #[track_caller]
    pub fn assert_ok_at_least(&self, limit: impl Limit<f64>) {
        self.check("ok", json!({ "min": limit.to_json() }));
    }

    #[track_caller]
    fn check(&self, figure: &str, limits: Value) {
        let Window { fault, keys } = self.with(figure, limits);
        call(json!({ "check_window": { "fault": fault.map(|fault| fault.0), "window": keys } }));
    }
}
