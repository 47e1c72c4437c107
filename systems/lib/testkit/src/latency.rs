//! For the tests that a system measures consistency latency, and that the latency grows when it should.

use seedbed::metric::{Durations, Histogram, Metrics};
use seedbed::{DynSystem, Scenario};

use crate::Scenarios;

/// The metrics of a passing run of five seconds with these faults. The seed is always the same.
pub fn metrics(system: fn() -> Box<dyn DynSystem>, faults: &str) -> Metrics {
    let name = system().description().name;
    let text = format!("[system]\nname = \"{name}\"\n[run]\nmain = \"5s\"\n{faults}\n");
    let scenario = Scenario::parse("metrics.toml", &text).unwrap_or_else(|error| panic!("{error}"));
    let report = Scenarios::of(system).passes(&scenario, 3);
    assert!(!report.metrics.balance.as_ref().expect("there was work").work.is_empty());
    report.metrics
}

/// The consistency latency among the [`metrics`].
pub fn measured(system: fn() -> Box<dyn DynSystem>, faults: &str) -> Durations {
    metrics(system, faults).consistency.expect("it is declared")
}

/// A fault that lasts for the whole main phase.
pub fn fault(what: &str) -> String {
    format!("[[fault]]\nat = \"0s\"\ndo = {{ {what} }}")
}

/// A [`fault`] by which these links take 60 ms.
pub fn slow(from: &str, to: &str) -> String {
    fault(&format!("link = {{ from = \"{from}\", to = \"{to}\", set = {{ latency = {{ constant = \"60ms\" }} }} }}"))
}

/// The median in milliseconds.
pub fn p50_ms(latency: &Histogram) -> u64 {
    latency.percentile(50).expect("something was visible") / 1_000_000
}
